"""Tests policies on a real API server, with the permissions of the operator. The cloud is in memory."""

import os
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.policy.reconciler import PolicyReconciler
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import BankFacts, VolumeId
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import kind_path, object_path
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.policy.schedule import Run
from cinderbank.policy.volume_selection import RUN_LABEL, VOLUME_LABEL, read_run_label
from tests.fakes.clock import FakeClock
from tests.fakes.context import FakeContext
from tests.fakes.object_store import MemoryStore
from tests.fixtures.namespace import GROUP, Namespace, Object, Refused, condition
from tests.fixtures.site import RealSite
from tests.unit.controllers.policy.test_reconciler import TEMPLATE, ProjectClouds
from tests.unit.policy.children import volume, volume_id

ROOT = Path(__file__).resolve().parents[2]
DAY_SECONDS = 86_400.0
SCHEDULE = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
"""Half a day from now, so that a run is due only when a test advances its clock by a day."""
LIMIT_SECONDS = 180.0
"""Only what never comes is given up."""


@pytest.fixture
def namespace(site: RealSite) -> Iterator[Namespace]:
    found = site.namespace(f"policies-{os.urandom(3).hex()}")
    found.create()
    yield found
    for each in found.run("get", "vbk", "-o", "name").split():
        found.run("patch", each, "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
    found.delete("namespace", found.name)


def policy(name: str = "nightly", **spec: Any) -> Object:
    minimum = {"schedule": SCHEDULE, "selector": {"volumeNames": ["v*"]}, "template": TEMPLATE}
    return {"apiVersion": GROUP, "kind": VOLUME_BACKUP_POLICY, "metadata": {"name": name}, "spec": {**minimum, **spec}}


class MinimalOperator:
    """As much of one as a policy needs; its clock begins now, as the API server's does."""

    def __init__(self, api: KubeApi, namespace: Namespace) -> None:
        self.api, self.namespace = api, namespace.name
        self.clock = FakeClock(datetime.now(UTC))
        self.clouds, self.store = ProjectClouds(), MemoryStore()
        self.clouds.found = [volume(1, "v1"), volume(2, "v2")]
        self.writer = StatusWriter(api, KubeEvents(api, "test"))
        context = FakeContext(
            api=api, writer=self.writer, clouds=self.clouds, clock=self.clock, open_bank=self.open_bank
        )
        self.inventory, self.runs = context.inventory, PolicyReconciler(context)

    def settle(self, name: str = "nightly") -> Object:
        """Reconciliation, with what a watch would have told, until it rests; the policy then."""
        for _ in range(30):
            raw = self.api.get(object_path(VOLUME_BACKUP_POLICY, self.namespace, name))
            assert raw is not None
            made = [*self.children(), *self.children(VOLUME_RESTORE)]
            there = {key_of(each) for each in made}
            for each in [*made, raw]:
                self.inventory.see(each)
            for key in (self.inventory.keys() | self.inventory.unreported_keys()) - there - {key_of(raw)}:
                self.inventory.forget(key)
            after = self.runs.reconcile(key_of(raw), raw)
            if after is None or after > 1:
                found = self.api.get(object_path(VOLUME_BACKUP_POLICY, self.namespace, name))
                assert found is not None
                return found
        raise AssertionError("it does not come to rest")

    def children(self, kind: str = VOLUME_BACKUP) -> list[Raw]:
        listed = self.api.list_all(kind_path(kind, self.namespace))
        return [{"kind": kind, **each} for each in listed]

    def end(self, phase: str = "Completed") -> None:
        """Every backup and every drill that is at work comes to this end."""
        now = self.clock.now().replace(microsecond=0).isoformat().replace("+00:00", "Z")
        outcome = {"phase": phase, "reason": "Committed", "message": "", "time": now}
        for raw in [*self.children(), *self.children(VOLUME_RESTORE)]:
            if "outcome" in raw.get("status", {}):
                continue
            if raw["kind"] == VOLUME_RESTORE:
                self.writer.write_now(raw, {"phase": phase, "outcome": {**outcome, "final": True}, "conditions": []})
                continue
            status = {
                "phase": phase,
                "outcome": {**outcome, "final": True},
                "snapshotTime": now,
                "completionTime": now,
                "backupID": "01JD0000000000000000000000",
                "site": "site-a",
                "conditions": [],
            }
            self.writer.write_now(raw, status)

    def open_bank(self, namespace: str, name: str) -> Any:
        """A bank that has every backup."""
        facts = BankFacts(manifest=True, committed=True)
        bank: Any = StoredBank(self.store, "site-a")
        bank.observe, bank.damaged_backups = lambda site, backup_id: facts, frozenset
        return SimpleNamespace(bank=bank, spec=SimpleNamespace(cluster_bank=None))


def test_from_a_policy_to_backups_to_retention(api: KubeApi, namespace: Namespace) -> None:
    namespace.apply(policy(retention={"keepLast": 1, "failedLast": 1}, rpo="26h", trigger="now"))
    operator = MinimalOperator(api, namespace)
    operator.clock.advance(-4 * DAY_SECONDS)  # so that it never gets ahead of the API server's
    found = operator.settle()
    assert found["status"]["lastTrigger"] == "now"
    assert found["status"]["volumesSelected"] == 2
    assert condition(found, "Ready")["reason"] == "OnSchedule"
    first = operator.children()
    assert len(first) == 2
    assert [each["spec"]["set"] for each in first] == [{"name": first[0]["metadata"]["name"], "size": 2}] * 2
    assert not any(each["metadata"].get("ownerReferences") for each in first)
    operator.end()
    operator.clock.advance(DAY_SECONDS)
    found = operator.settle()
    assert len(operator.children()) == 4
    assert condition(found, "RPOMet")["status"] == "True"
    operator.clock.advance(60)
    operator.end()
    found = operator.settle()
    assert condition(found, "RetentionApplied")["reason"] == "Applied"
    assert not any("deletionTimestamp" in each["metadata"] for each in operator.children())
    operator.clock.advance(DAY_SECONDS)  # the triggered run is now more than 48 hours old
    old = {each["metadata"]["name"] for each in operator.children()}
    operator.settle()
    operator.end()
    operator.settle()
    for raw in operator.children():
        # one that goes waits for the engine, which takes its data out of the bank first
        leaving = "deletionTimestamp" in raw["metadata"]
        assert leaving == (raw["metadata"]["name"] in old)
        assert raw["spec"]["deletionPolicy"] == ("Delete" if leaving else "Retain")
        assert not leaving or raw["metadata"]["finalizers"] == ["cinderbank.io/protect"]


@pytest.mark.nightly
def test_a_drill_replaces_the_one_before(api: KubeApi, namespace: Namespace) -> None:
    namespace.apply(policy(drill={"interval": "24h", "maxConcurrent": 2}, trigger="first"))
    operator = MinimalOperator(api, namespace)

    def drills() -> set[str]:
        operator.settle()
        operator.end()
        operator.settle()
        return {each["metadata"]["name"] for each in operator.children(VOLUME_RESTORE)}

    first = drills()
    assert len(first) == 2
    operator.end()
    operator.clock.advance(2 * DAY_SECONDS)  # the last run before that is more than a day after the trigger
    second = drills() - first
    assert len(second) == 2
    operator.end()
    assert drills() == second


def test_rpo_goes_on_while_the_cloud_is_away(api: KubeApi, namespace: Namespace) -> None:
    """What it needs for that is in the status, as the API server keeps it."""
    namespace.apply(policy(rpo="26h"))
    operator = MinimalOperator(api, namespace)
    made_at = operator.clock.now().replace(microsecond=0)
    operator.clouds.found = [volume(1, "v1", created_at=made_at)]
    found = operator.settle()
    [told] = found["status"]["volumes"]
    assert datetime.fromisoformat(told["createdTime"]) == made_at
    assert condition(found, "RPOMet")["status"] == "Unknown"
    operator.clouds.error = Unavailable("away")
    operator.clock.advance(27 * 3600)
    found = operator.settle()
    assert condition(found, "Reconciling")["status"] == "True"
    assert condition(found, "RPOMet")["reason"] == "TooOld"


@pytest.mark.nightly
def test_failed_ones_go_without_any_rule(api: KubeApi, namespace: Namespace) -> None:
    namespace.apply(policy(trigger="1"))
    operator = MinimalOperator(api, namespace)
    operator.settle()
    for number in range(2, 6):
        operator.end("Failed")
        operator.clock.advance(60)
        namespace.apply(policy(trigger=f"{number}"))
        operator.settle()
    operator.end("Failed")
    operator.settle()
    assert len(operator.children()) == 6, "the newest three of each of two volumes"


def test_a_status_that_is_lost_makes_nothing_twice(api: KubeApi, namespace: Namespace) -> None:
    """The policy is deleted and made again, as a GitOps tool does."""
    namespace.apply(policy(trigger="now"))
    operator = MinimalOperator(api, namespace)
    operator.settle()
    namespace.run("delete", "vbp", "nightly")
    assert len(operator.children()) == 2
    namespace.apply(policy(trigger="now"))
    again = operator.settle()
    assert len(operator.children()) == 2
    assert again["status"]["lastTrigger"] == "now"


def test_what_the_api_server_has_against_a_template_is_told(api: KubeApi, namespace: Namespace) -> None:
    """A stranger has the name that is needed."""
    namespace.apply(policy(trigger="now"))
    operator = MinimalOperator(api, namespace)
    operator.settle()
    [one, _] = operator.children()
    name = one["metadata"]["name"]
    namespace.run("label", "vbk", name, "cinderbank.io/policy-", "cinderbank.io/run-")
    labels, raw = one["metadata"]["labels"], policy()
    key = Key(VOLUME_BACKUP_POLICY, namespace.name, "nightly", "")
    run_at = read_run_label(labels[RUN_LABEL])
    assert run_at is not None
    spec = VolumeBackupPolicySpec.read(raw["spec"], "spec")
    with pytest.raises(InvalidSpec, match="does not belong to this policy"):
        operator.runs.objects.create_child(key, spec, VolumeId(labels[VOLUME_LABEL]), Run(run_at))


def test_the_sample_is_taken(namespace: Namespace) -> None:
    [sample] = yaml.safe_load_all((ROOT / "deploy/samples/policy.yaml").read_text())
    namespace.apply(sample)
    found = namespace.get("vbp", "nightly")
    assert found is not None
    assert condition(found, "Ready")["status"] == "Unknown", "nobody has seen it"
    changed = {**sample, "spec": {**sample["spec"], "schedule": "@hourly", "suspend": True}}
    namespace.apply(changed)


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"selector": {}}, "set at least one of volumeIDs"),
        ({"selector": {"volumeIDs": ["db"]}}, "UUID"),
        ({"selector": {"persistentVolumeClaims": {"matchLabels": {}}}}, "at least one label"),
        ({"schedule": ""}, "schedule"),
        ({"rpo": "31d"}, "duration"),
        ({"retention": {"minGood": 0}}, "minGood"),
        ({"maxVolumes": 0}, "maxVolumes"),
        ({"template": {**TEMPLATE, "metadata": {"labels": {"argocd.argoproj.io/instance": "x"}}}}, "GitOps"),
    ],
)
def test_what_is_refused(namespace: Namespace, spec: Object, words: str) -> None:
    with pytest.raises(Refused, match=words):
        namespace.apply(policy(**spec))


def test_a_pvc_that_is_not_bound_selects_nothing(api: KubeApi, namespace: Namespace) -> None:
    """Whoever may make a PVC may write any volume's name into it."""
    handle = volume_id(2)
    name = f"{namespace.name}-pv"
    namespace.apply(
        {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": name},
            "spec": {
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": handle},
                "claimRef": {"namespace": "elsewhere", "name": "theirs"},
            },
        },
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "greedy", "labels": {"app": "db"}},
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "",
                "volumeName": name,
                "resources": {"requests": {"storage": "1Gi"}},
            },
        },
    )
    try:
        pvcs = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
        namespace.apply(policy(selector=pvcs))
        found = MinimalOperator(api, namespace).settle()
        assert condition(found, "Ready")["reason"] == "NothingSelected"
    finally:
        namespace.run("delete", "pv", name, "--wait=false")


@pytest.mark.nightly
def test_the_operator_itself_looks_at_policies(site: RealSite, namespace: Namespace) -> None:
    """The real process: what a person must mend, then what it waits for."""
    running = site.operator({"CINDERBANK_NAMESPACES": namespace.name})
    running.log = site.stage.test_env.log(f"operator-{namespace.name}")
    running.start()
    try:
        namespace.apply(policy(schedule="61 * * * *"))
        found = namespace.wait("vbp", "nightly", lambda o: condition(o, "Stalled").get("status"), seconds=LIMIT_SECONDS)
        assert condition(found, "Stalled")["reason"] == "InvalidSchedule"
        namespace.apply(policy(schedule="1 * * * *"))
        namespace.wait(
            "vbp", "nightly", lambda o: condition(o, "Ready").get("reason") == "SecretNotFound", seconds=LIMIT_SECONDS
        )
    finally:
        assert running.stop() == 0
