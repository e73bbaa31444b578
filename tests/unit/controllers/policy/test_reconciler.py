"""Tests the reconciler of VolumeBackupPolicies, with an API server and a cloud in memory."""

from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_backup_policy import PER_BACKUP_FIELDS, BackupTemplate
from cinderbank.bank.bank import StoredBank
from cinderbank.controllers.policy.reconciler import BATCH_SIZE, PolicyReconciler
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, Unavailable
from cinderbank.facts import BackupId, BankFacts, VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw, key_of
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.policy.volume_selection import RUN_LABEL, VOLUME_LABEL, child_labels, child_name
from tests.fakes.clock import START, FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.context import FakeContext
from tests.fakes.faults import Faults
from tests.fakes.kube import FakeKube
from tests.fakes.nova import FakeNova
from tests.fakes.object_store import MemoryStore
from tests.unit.policy.children import volume, volume_id

API = "/apis/cinderbank.io/v1alpha1/namespaces/team"
BACKUPS = f"{API}/volumebackups"
POLICIES = f"{API}/volumebackuppolicies"
HOUR = 3600.0
NOON = "0 12 * * *"
TEMPLATE = {
    "spec": {
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "a"},
        "bankRef": {"name": "main"},
        "tags": {"app": "db"},
    }
}


class ProjectClouds:
    """The volumes of one project."""

    def __init__(self) -> None:
        self.found: list[VolumeFacts] = [volume(1), volume(2), volume(3)]
        self.error: CinderbankError | None = None
        self.lists = 0
        self.unlisted: list[VolumeFacts] = []
        self.nova = FakeNova(FakeCloud(FakeClock(), Faults()))

    def open(self, namespace: str, secret_name: str, cloud_name: str) -> Any:
        if self.error is not None:
            raise self.error
        return SimpleNamespace(cinder=self, nova=self.nova, origin=secret_name, project=secret_name)

    def volumes(self) -> list[VolumeFacts]:
        self.lists += 1
        return self.found

    def find_volume(self, wanted: str) -> VolumeFacts | None:
        return next((each for each in (*self.found, *self.unlisted) if each.id == wanted), None)


class PolicyOperator:
    """One operator, as far as policies go."""

    def __init__(self, **spec: Any) -> None:
        self.kube, self.clouds, self.clock = FakeKube(), ProjectClouds(), FakeClock()
        self.store = MemoryStore()
        self.not_in_bank: set[str] = set()
        self.not_held: set[str] = set()
        self.bank_error: CinderbankError | None = None
        self._ids = 0
        self.asked: list[str] = []
        """What the bank was asked for, by site and id."""
        self.damaged: set[BackupId] = set()
        api: Any = self.kube
        self.writer = StatusWriter(api, KubeEvents(api, "test"))
        self.context = FakeContext(
            api=self.kube, writer=self.writer, clouds=self.clouds, clock=self.clock, open_bank=self.open_bank
        )
        self.inventory, self.errors = self.context.inventory, self.context.errors
        self.runs = PolicyReconciler(self.context, lambda: self.clock.now().timestamp())
        self.put("nightly", **spec)

    def put(self, name: str, **spec: Any) -> None:
        body = {
            "apiVersion": "cinderbank.io/v1alpha1",
            "kind": VOLUME_BACKUP_POLICY,
            "metadata": {
                "namespace": "team",
                "name": name,
                "uid": f"uid-{name}",
                "creationTimestamp": self.clock.now().isoformat(),
                "labels": {"argocd.argoproj.io/instance": "team"},
                "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"},
            },
            "spec": {"schedule": NOON, "selector": {"volumeNames": ["v*"]}, "template": TEMPLATE, **spec},
        }
        self.kube.put(f"{POLICIES}/{name}", body)

    def change(self, **spec: Any) -> None:
        self.kube.merge_patch(f"{POLICIES}/nightly", {"spec": spec})

    def reconcile(self, name: str = "nightly") -> float | None:
        """As the watches and the queue do."""
        policies = self.kube.list_all(POLICIES)
        for raw in [*self.kube.list_all(BACKUPS), *self.drills(), *policies]:
            self.inventory.see(raw)
        raw = self.policy(name)
        return self.runs.reconcile(key_of(raw), raw)

    def settle(self, reconciliations: int = 50) -> None:
        """Reconciliation until it rests."""
        for _ in range(reconciliations):
            there = {key_of(raw) for raw in [*self.children(), *self.drills()]}
            for key in (self.inventory.keys() | self.inventory.unreported_keys()) - there:
                if key.kind != VOLUME_BACKUP_POLICY:
                    self.inventory.forget(key)
            after = self.reconcile()
            if after is None or after > 1:
                return
        raise AssertionError("it does not come to rest")

    @property
    def said(self) -> list[str]:
        return [reason for reason, _ in self.context.said]

    def policy(self, name: str = "nightly") -> Raw:
        raw = self.kube.get(f"{POLICIES}/{name}")
        assert raw is not None
        return raw

    @property
    def status(self) -> dict[str, Any]:
        found: dict[str, Any] = self.policy()["status"]
        return found

    def condition(self, type_: str) -> tuple[str, str]:
        [found] = [c for c in self.status["conditions"] if c["type"] == type_]
        return found["status"], found["reason"]

    def children(self) -> list[Raw]:
        return list(self.kube.list_all(BACKUPS))

    def drills(self) -> list[Raw]:
        return list(self.kube.list_all(f"{API}/volumerestores"))

    def end(self, phase: str = "Completed", **status: Any) -> None:
        """Every backup that is at work comes to this end."""
        for raw in self.children():
            if "outcome" in (raw.get("status") or {}):
                continue
            now = self.clock.now().isoformat()
            raw["status"] = {
                "phase": phase,
                "outcome": {"final": True},
                "snapshotTime": now,
                "completionTime": now,
                "backupID": self._new_id(),
                "site": "a",
                **status,
            }
            path = f"{BACKUPS}/{raw['metadata']['name']}"
            self.kube.put(path, raw)

    def put_child(self, number: int, at: datetime, state: str) -> None:
        """A backup of that run: Good, Lost (Completed, not in the bank), Failed, or at Work."""
        name = child_name("nightly", volume_id(number), at)
        labels = child_labels("nightly", volume_id(number), at)
        status: dict[str, Any] = {}
        if state != "W":
            backup_id, phase = self._new_id(), "Failed" if state == "F" else "Completed"
            if state == "L":
                self.not_held.add(backup_id)
            status = {
                "phase": phase,
                "outcome": {"final": True},
                "snapshotTime": at.isoformat(),
                "completionTime": at.isoformat(),
                "backupID": backup_id,
                "site": "a",
            }
        metadata = {"namespace": "team", "name": name, "labels": labels}
        body = {"kind": "VolumeBackup", "metadata": metadata, "spec": TEMPLATE["spec"]}
        self.kube.put(f"{BACKUPS}/{name}", {**body, "status": status})

    def _new_id(self) -> str:
        self._ids += 1
        return f"01JD{self._ids:022d}"

    def days(self, number: int, phase: str = "Completed") -> None:
        for _ in range(number):
            self.clock.advance(24 * HOUR)
            self.settle()
            self.end(phase)
        self.settle()

    def open_bank(self, namespace: str, name: str) -> Any:
        def observe(site: str, backup_id: BackupId) -> BankFacts:
            self.asked.append(backup_id)
            held = name not in self.not_in_bank and backup_id not in self.not_held
            return BankFacts(manifest=held, committed=held)

        if self.bank_error is not None:
            raise self.bank_error
        damaged = frozenset(("a", each) for each in self.damaged)
        bank: Any = StoredBank(self.store, "a")
        bank.observe, bank.damaged_backups = observe, lambda: damaged
        return SimpleNamespace(bank=bank, spec=SimpleNamespace(cluster_bank=None))


def SimpleKey(kind: str, namespace: str, name: str, uid: str) -> Any:
    return key_of({"kind": kind, "metadata": {"namespace": namespace, "name": name, "uid": uid}})


def remaining(house: PolicyOperator) -> list[str]:
    """Days of the runs of volume 1 that are still there and are not on their way out."""
    return [
        c["metadata"]["labels"][RUN_LABEL][6:8]
        for c in house.children()
        if c["metadata"]["labels"][VOLUME_LABEL] == volume_id(1) and "deletionTimestamp" not in c["metadata"]
    ]


def test_a_run_makes_one_backup_of_each_volume_once() -> None:
    house = PolicyOperator(rpo="26h")
    assert house.reconcile() == 600.0
    assert house.children() == []
    house.clock.advance(24 * HOUR)
    house.settle()
    at = START + timedelta(days=1)
    assert house.kube.names(BACKUPS) == [child_name("nightly", volume_id(n), at) for n in (1, 2, 3)]
    house.settle()
    assert len(house.children()) == 3
    assert house.condition("Ready") == ("True", "OnSchedule")
    assert house.status["lastRunTime"] == "2026-11-23T12:00:00Z"
    assert house.status["nextRunTime"] == "2026-11-24T12:00:00Z"
    assert "run" not in house.status
    house.end()
    house.reconcile()
    assert (house.status["volumesSelected"], house.status["volumesCovered"]) == (3, 3)
    assert house.status["lastSuccessTime"] == "2026-11-23T12:00:00Z"
    assert house.condition("RPOMet") == ("True", "YoungEnough")


def test_what_a_child_is() -> None:
    labels = {"team": "db", "argocd.argoproj.io/instance": "x", "a.toolkit.fluxcd.io/name": "y"}
    house = PolicyOperator(template={**TEMPLATE, "metadata": {"labels": labels}}, trigger="now")
    house.settle()
    child = house.children()[0]
    metadata = child["metadata"]
    assert not metadata.keys() & {"ownerReferences", "finalizers"}
    of_run = {"cinderbank.io/run-number": "1", "cinderbank.io/run-size": "3", "cinderbank.io/scheduled": "true"}
    assert metadata["annotations"] == {"cinderbank.io/volume-name": volume(1).name, **of_run}
    assert metadata["labels"].items() >= child_labels("nightly", volume_id(1), START).items()
    assert metadata["labels"]["team"] == "db"
    assert not any("argo" in key or "flux" in key for key in metadata["labels"])
    spec = VolumeBackupSpec.read(child["spec"], "spec")
    assert (spec.source.volume_id, spec.tags) == (volume_id(1), {"app": "db"})
    assert spec.deletion_policy.value == "Retain"


def test_a_template_is_a_spec_without_what_is_of_one_backup() -> None:
    fields = set(BackupTemplate.model_fields["spec"].annotation.model_fields)  # type: ignore[union-attr]
    assert fields == set(VolumeBackupSpec.model_fields) - set(PER_BACKUP_FIELDS)
    assert set(PER_BACKUP_FIELDS) <= set(VolumeBackupSpec.model_fields)


@pytest.mark.parametrize("lost", ["before", "after"])
def test_an_interruption_makes_nothing_twice(lost: str) -> None:
    house = PolicyOperator()
    house.reconcile()
    house.clock.advance(24 * HOUR)
    if lost == "before":  # the run is written down, and nothing is made
        house.kube.failing["create"] = Unavailable("away")
        assert house.reconcile() == 60.0
        assert house.condition("Reconciling")[0] == "True"
        assert house.status["run"] == {"time": "2026-11-23T12:00:00Z"}
        del house.kube.failing["create"]
        house.clock.advance(HOUR)
    else:  # all is made, and the status is lost
        house.reconcile()
        raw = house.policy()
        del raw["status"]
        house.kube.put(f"{POLICIES}/nightly", raw)
    house.settle()
    assert len(house.children()) == 3
    assert {c["metadata"]["labels"][RUN_LABEL] for c in house.children()} == {"20261123120000"}


def test_more_than_a_batch() -> None:
    house = PolicyOperator()
    house.clouds.found = [volume(n) for n in range(BATCH_SIZE * 2 + 5)]
    house.clock.advance(24 * HOUR)
    house.reconcile()
    assert len(house.children()) == BATCH_SIZE
    house.settle()
    assert len(house.children()) == BATCH_SIZE * 2 + 5
    assert house.clouds.lists == 1, "one list a minute"


def test_a_name_that_is_taken_is_told() -> None:
    house = PolicyOperator()
    name = child_name("nightly", volume_id(1), START + timedelta(days=1))
    stranger = {"metadata": {"namespace": "team", "name": name}, "spec": {}}
    stranger["kind"] = "VolumeBackup"
    house.kube.put(f"{BACKUPS}/{name}", stranger)
    house.clock.advance(24 * HOUR)
    house.settle()
    assert len(house.children()) == 3, "the others are made"
    assert "run" not in house.status
    for _ in range(2):
        assert house.condition("Stalled") == ("True", "ChildNameTaken")
        assert house.condition("BackupsMade") == ("False", "ChildNameTaken")
        house.clock.advance(600)
        house.reconcile()
    assert house.said == ["BackupsRefused"]
    house.kube.objects.pop(f"{BACKUPS}/{name}")
    house.clouds.error = Unavailable("away")
    house.reconcile()
    assert house.condition("BackupsMade")[0] == "False", "also while nobody can look"
    house.clouds.error = None
    house.end()
    house.change(trigger="again")
    house.settle()
    assert len(house.children()) == 5
    assert house.condition("Stalled")[0] == "False"
    assert "BackupsMade" not in str(house.status)


def test_a_quota_that_is_full_is_freed_by_retention() -> None:
    house = PolicyOperator(retention={"keepLast": 1})
    house.clouds.found = [volume(n) for n in range(BATCH_SIZE + 5)]
    house.days(1)
    house.change(retention={"keepLast": 2})
    house.days(1)
    house.change(retention={"keepLast": 1})
    full = Forbidden("exceeded quota: backups")
    house.kube.failing["create"] = full
    house.clock.advance(24 * HOUR)
    house.settle()
    assert house.condition("BackupsMade") == ("False", "Forbidden")
    assert f"{BATCH_SIZE + 5} VolumeBackups" in str(house.status["conditions"])
    assert "exceeded quota" in str(house.status["conditions"])
    assert remaining(house) == ["24"]
    assert house.status["deletedInRun"] == BATCH_SIZE + 5
    assert house.errors == ["Forbidden"]


def test_missed_runs_are_told() -> None:
    house = PolicyOperator(startingDeadline="1h")
    house.reconcile()
    house.clock.advance(24 * HOUR * 3 + 2 * HOUR)
    house.settle()
    assert house.children() == []
    assert house.said == ["RunMissed"]
    assert (house.status["missedRuns"], house.status["lastMissedTime"]) == (3, "2026-11-25T12:00:00Z")


def test_a_clock_that_was_ahead_is_told_once() -> None:
    house = PolicyOperator()
    house.clock.advance(365 * 24 * HOUR)
    house.settle()
    house.end()
    assert house.status["scheduledUntil"] == "2027-11-22T12:00:00Z"
    house.clock.advance(-364 * 24 * HOUR)
    house.settle()
    house.settle()
    assert house.said.count("ClockWasAhead") == 1
    assert house.status["nextRunTime"] == "2026-11-24T12:00:00Z"
    house.days(1)
    assert len(house.children()) == 6


def test_a_trigger_runs_at_once_and_once() -> None:
    house = PolicyOperator(suspend=True)
    house.reconcile()
    assert house.condition("Ready") == ("True", "Suspended")
    house.change(trigger="before the upgrade")
    house.settle()
    assert len(house.children()) == 3
    assert house.status["lastTrigger"] == "before the upgrade"
    house.end()
    raw = house.policy()
    del raw["status"]  # as if a GitOps tool had created the policy again
    house.kube.put(f"{POLICIES}/nightly", raw)
    house.clock.advance(30 * 24 * HOUR)
    house.settle()
    assert len(house.children()) == 3
    assert house.status["lastTrigger"] == "before the upgrade"


@pytest.mark.parametrize("is_deleted", [False, True])
def test_no_volume_is_left_out_for_a_backup_whose_end_the_watch_has_not_reported(is_deleted: bool) -> None:
    house = PolicyOperator()
    house.clock.advance(24 * HOUR)
    house.settle()
    house.reconcile()
    earlier = house.kube.names(BACKUPS)
    house.end()
    if is_deleted:
        del house.kube.objects[f"{BACKUPS}/{earlier[0]}"]
    house.clock.advance(24 * HOUR)
    house.runs.reconcile(key_of(house.policy()), house.policy())
    assert len(set(house.kube.names(BACKUPS)) - set(earlier)) == 3
    assert "VolumesLeftOut" not in house.said


def test_a_volume_whose_earlier_backup_is_at_work_is_left_out() -> None:
    house = PolicyOperator()
    for _ in range(2):
        house.clock.advance(24 * HOUR)
        house.settle()
    assert len(house.children()) == 3
    assert "VolumesLeftOut" in house.said


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        ({"schedule": "60 * * * *"}, "InvalidSchedule"),
        ({"timeZone": "Mars/One"}, "UnknownTimeZone"),
        ({"rpo": "never"}, "InvalidConfiguration"),
        ({"selector": {"volumeNames": ["x*"]}}, "NothingSelected"),
    ],
)
def test_what_a_person_must_mend(spec: dict[str, Any], reason: str) -> None:
    house = PolicyOperator(**spec)
    assert house.reconcile() is not None
    assert house.condition("Stalled") == ("True", reason)
    assert house.condition("Ready") == ("False", reason)
    good = {"schedule": NOON, "timeZone": "Etc/UTC", "rpo": "1h", "selector": {"volumeNames": ["v*"]}}
    house.change(**good)
    house.reconcile()
    assert house.condition("Stalled")[0] == "False"


def test_a_cloud_that_is_away_is_waited_for_and_no_run_is_lost() -> None:
    house = PolicyOperator()
    house.clouds.error = InvalidSpec("no Secret", reason="SecretNotFound")
    house.clock.advance(25 * HOUR)
    assert house.reconcile() == 60.0
    assert house.condition("Reconciling") == ("True", "Retrying")
    house.clouds.error = None
    house.settle()
    assert len(house.children()) == 3
    assert house.said == []


def test_ids_that_are_not_there_are_told() -> None:
    house = PolicyOperator(selector={"volumeIDs": [volume_id(1), volume_id(99)]})
    house.reconcile()
    assert house.condition("Ready") == ("True", "OnSchedule")
    assert volume_id(99) in str(house.status["conditions"])


def test_times_are_aware() -> None:
    house = PolicyOperator()
    house.reconcile()
    assert datetime.fromisoformat(house.status["nextRunTime"]).tzinfo is not None


def test_a_policy_is_not_ready_while_the_status_of_a_backup_cannot_be_written() -> None:
    house = PolicyOperator(trigger="now")
    house.settle()
    child = house.kube.objects[f"{BACKUPS}/{house.children()[0]['metadata']['name']}"]
    child["metadata"]["creationTimestamp"] = house.clock.now().isoformat()
    house.reconcile()
    assert house.condition("Ready") == ("True", "OnSchedule")
    house.clock.advance(HOUR)
    house.reconcile()
    assert house.condition("Stalled") == ("True", "BackupsNotStarted")
    child["status"] = {"conditions": [{"type": "Reconciling", "status": "True"}]}
    house.reconcile()
    assert house.condition("Ready") == ("True", "OnSchedule")


@pytest.mark.parametrize(
    ("policy", "canceled"), [("Forbid", [False]), ("Allow", [False] * 10), ("Replace", [True] * 9 + [False])]
)
def test_a_run_treats_running_backups_as_concurrency_policy_says(policy, canceled):
    house = PolicyOperator(concurrencyPolicy=policy)
    house.clouds.found = [volume(1)]
    for _ in range(11):
        house.clock.advance(24 * HOUR)
        house.settle()
    assert [each["spec"].get("cancel", False) for each in house.children()] == canceled
