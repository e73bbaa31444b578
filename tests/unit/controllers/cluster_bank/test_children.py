"""Tests when the BackupBank and the policy of a namespace are created, repaired, recreated and left alone."""

from cinderbank.controllers.cluster_bank.children import TRIGGER_ANNOTATION, delete_child, ensure_child, ensure_policy
from cinderbank.errors import CinderbankError
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import object_path
from tests.fakes.kube import FakeKube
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
    "a changed field": (bank(chunkSizeMiB=8), ["patch"]),
    "an added field": (bank(copyTo={"name": "other"}), ["patch"]),
    "an invalid field": (bank(chunkSizeMiB="many"), ["patch"]),
    "a team's own": (bank(clusterBank=None), ["ChildNameTaken"]),
    "being deleted": (bank(DELETING), ["ChildNameTaken"]),
}


@for_each_row(BANKS)
def test_a_bank_gets_the_spec_of_its_parent(raw, expected):
    assert ensure_bank(FakeKube(), raw) == expected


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
