"""Tests when the BackupBank and the policy of a namespace are created, repaired, recreated and left alone."""

from functools import cache
from itertools import product

import pytest
import yaml

from cinderbank.controllers.cluster_bank.children import (
    TRIGGER_ANNOTATION,
    changed_immutable_fields,
    delete_child,
    ensure_child,
    ensure_policy,
)
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import object_path
from tests.environment.paths import CLONE
from tests.fakes.kube import FakeKube
from tests.gitops.flux import holds
from tests.tables import for_each_row
from tests.unit.controllers.cluster_bank.objects import DELETING, NAME, bank, parent, policy

WANTED = parent().bank_for(NAME, "shop")


def store(api, raw):
    return raw and api.put(object_path(raw["kind"], "shop", NAME), raw)


def ensure_bank(api, raw):
    """Return the verbs of the successful writes, and then the reason of any error."""
    reasons = []
    try:
        assert ensure_child(api, key_of(bank()), WANTED, store(api, raw), {})["spec"] == WANTED.dump()
    except CinderbankError as error:
        reasons.append(error.reason)
    return [verb for verb, _ in api.writes] + reasons


BANKS = {
    "missing": (None, ["create"]),
    "as wanted": (bank(), []),
    "with the labels of version 0.5.0": (bank({"labels": {"cinderbank.io/cluster-bank": NAME}}), ["patch"]),
    "a changed field": (bank(chunkSizeMiB=8), ["patch"]),
    "an added field": (bank(copyTo={"name": "other"}), ["patch"]),
    "an invalid field": (bank(chunkSizeMiB="many"), ["patch"]),
    "a team's own": (bank(clusterBank=None), ["ChildNameTaken"]),
    "being deleted": (bank(DELETING), ["ChildNameTaken"]),
}


@for_each_row(BANKS)
def test_a_bank_gets_the_spec_of_its_parent(raw, expected):
    assert ensure_bank(FakeKube(), raw) == expected


REFUSED_PATCHES = {
    "an immutable field, in any words": (bank(site="other"), InvalidSpec("no"), ["delete", "Conflict"]),
    "an admission policy with our words": (
        bank(chunkSizeMiB=8),
        InvalidSpec("cannot be changed"),
        ["InvalidConfiguration"],
    ),
    "an outage": (bank(site="other"), Unavailable("down"), ["Unavailable"]),
}


@for_each_row(REFUSED_PATCHES)
def test_a_bank_is_recreated_only_for_an_immutable_field(raw, error, expected):
    api = FakeKube()
    api.failing["patch"] = error
    assert ensure_bank(api, raw) == expected


def test_a_policy_is_never_recreated():
    assert [*transition_rules(spec_schema("volumebackuppolicies"))] == []
    api = FakeKube()
    api.failing["patch"] = InvalidSpec("schedule cannot be changed")
    with pytest.raises(InvalidSpec):
        ensure_policy(api, "shop", NAME, parent().policy_for(NAME), store(api, policy()), is_stored=True)
    assert api.writes == []


@cache
def spec_schema(plural):
    crd = yaml.safe_load((CLONE / f"crds/{plural}.cinderbank.io.yaml").read_text())
    return crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]


def transition_rules(schema, path=()):
    """Yield each rule that compares with the stored object, with the path and the schema that it is attached to."""
    for rule in schema.get("x-kubernetes-validations", ()):
        if "oldSelf" in rule["rule"]:
            yield rule, path, schema
    for name, part in schema.get("properties", {}).items():
        yield from transition_rules(part, (*path, name))


def spec_with(path, part):
    for name in reversed(path):
        part = {name: part}
    return {"s3": {}} | part


def test_the_immutable_fields_are_those_of_the_crd():
    immutable = set()
    for rule, path, schema in transition_rules(spec_schema("backupbanks")):
        name = rule["fieldPath"].removeprefix(".")
        assert "default" not in schema["properties"][name], "the API server would add it to only one side"
        field = ".".join((*path, name))
        immutable.add(field)
        variants = [{name: "value"}, {name: ""}]
        if name not in schema["required"]:
            variants.append({})
        for old, new in product(variants, repeat=2):
            expected = [] if holds(rule["rule"], {"oldSelf": old, "self": new}) else [field]
            assert changed_immutable_fields(spec_with(path, old), spec_with(path, new)) == expected
    properties = spec_schema("backupbanks")["properties"]
    every_field = dict.fromkeys(properties, "value") | {"s3": dict.fromkeys(properties["s3"]["properties"], "value")}
    assert set(changed_immutable_fields(every_field, {"s3": {}})) == immutable


DELETIONS = {
    "a bank": (bank(), True),
    "a policy": (policy(), True),
    "a label does not make a bank a child": (bank(clusterBank=None), False),
    "a team's policy": (policy({"labels": {}}), False),
    "already being deleted": (bank(DELETING), False),
    "missing": (None, False),
}


@for_each_row(DELETIONS)
def test_only_a_child_is_deleted(raw, is_deleted):
    api = FakeKube()
    delete_child(api, store(api, raw))
    assert bool(api.writes) == is_deleted


TRIGGERS = {
    "a new namespace": (None, False, "parent"),
    "a namespace that returns, perhaps with empty PVCs": (None, True, None),
    "the team has set one since": (
        policy({"annotations": {TRIGGER_ANNOTATION: "parent"}}, trigger="team"),
        True,
        "team",
    ),
    "the parent has a new one": (policy({"annotations": {TRIGGER_ANNOTATION: "old"}}, trigger="team"), True, "parent"),
    "both have set the same": (policy(trigger="parent"), True, "parent"),
}


@for_each_row(TRIGGERS)
def test_the_trigger_of_the_default_policy(raw, is_stored, trigger):
    api = FakeKube()
    wanted = parent().policy_for(NAME).model_copy(update={"trigger": "parent"})
    found = ensure_policy(api, "shop", NAME, wanted, store(api, raw), is_stored=is_stored)
    assert (found["spec"].get("trigger"), found["metadata"]["annotations"]) == (trigger, {TRIGGER_ANNOTATION: "parent"})
