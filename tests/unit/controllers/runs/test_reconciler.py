"""Tests when a VolumeBackup or VolumeRestore gets a reconciliation, and when it is left alone."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.api.volume_restore import VolumeRestoreStatus
from cinderbank.backup.steps import BackupState
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.reconciler import blocked_delay_seconds, requeue_seconds
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import BrokenInvariant, Conflict, Forbidden, Unavailable
from cinderbank.facts import BackupId, Condition, ResolvedBackup
from cinderbank.kube.objects import Key, Raw, key_of
from cinderbank.kube.work_queue import MAX_RETRY_SECONDS, Work, reconcile
from cinderbank.metrics import Metrics
from cinderbank.restore.steps import RestoreState
from cinderbank.runs.reconcile import ReconcileResult
from cinderbank.runs.state import Phase, RunOutcome, RunReport, RunState
from tests.fakes.context import FakeContext

NOW = datetime(2026, 11, 22, 20, 0, tzinfo=UTC)
ENDED = BackupState(
    backup_id=BackupId("01JD0000000000000000000000"),
    site="site-a",
    outcome=RunOutcome(Phase.COMPLETED, "Committed", "", NOW, final=True),
    completed_at=NOW,
)


class Clock:
    def now(self) -> datetime:
        return NOW


class KeptRecords:
    def __init__(self) -> None:
        self.calls: list[str] = []
        self.conditions: tuple[Condition, ...] = ()

    def remember(self, state: RunState, report: RunReport) -> None:
        self.calls.append("remember")
        self.conditions = report.conditions

    def publish(self, state: RunState, report: RunReport) -> None:
        self.calls.append("publish")
        self.conditions = report.conditions

    def add_finalizer(self) -> None:
        self.calls.append("add_finalizer")

    def remove_finalizer(self) -> None:
        self.calls.append("remove_finalizer")

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self.calls.append(f"event {reason}")


GONE = {"metadata": {"deletionTimestamp": "2026-11-22T20:00:00Z"}}
POINT = {
    "bankRef": {"name": "second"},
    "backupID": "01JD0000000000000000000000",
    "site": "site-a",
    "volumeID": "11111111-2222-4333-8444-555555555555",
}


class Blocked:
    """No Secret, no bank: whatever happens needs neither."""

    def __init__(self, torn_down: bool = False) -> None:
        self.kept = KeptRecords()
        self.namespace: dict[str, Any] = GONE if torn_down else {"metadata": {}}
        self.asked: list[str] = []
        """Objects that were asked which backup they are of."""
        self.banks: list[str] = []
        """Names of those that were needed."""
        context = FakeContext(api=self, metrics=Metrics(), clock=Clock(), clouds=self, open_bank=self.open_bank)
        self.backups, self.restores = BackupReconciler(context), RestoreReconciler(context)
        for runs in (self.backups, self.restores):
            runs.records = lambda key, raw: self.kept  # type: ignore[method-assign]

    def get(self, path: str) -> dict[str, Any] | None:
        """An API server where no VolumeBackup is there, and every RecoveryPoint."""
        if "/customresourcedefinitions/" in path:
            return {"metadata": {}}
        if path.endswith("/namespaces/team"):
            return self.namespace
        self.asked.append(path.rpartition("/")[2])
        return {"spec": POINT} if "/recoverypoints/" in path else None

    def open(self, namespace: str, secret_name: str, cloud_name: str) -> None:
        """Any cloud."""

    def open_bank(self, namespace: str, name: str) -> None:
        self.banks.append(name)
        raise Unavailable("no bank", reason="BankNotReady")


def raw(
    *,
    state: BackupState = ENDED,
    policy: str = "Delete",
    deleting: bool = False,
    finalizer: bool = True,
    generation: int = 1,
) -> Raw:
    report = RunReport(Phase.COMPLETED, ())
    metadata: dict[str, Any] = {
        "namespace": "team",
        "name": "nightly",
        "uid": "u-1",
        "generation": generation,
        "resourceVersion": "1",
    }
    if deleting:
        metadata["deletionTimestamp"] = "2026-11-22T20:00:00Z"
    if finalizer:
        metadata["finalizers"] = ["cinderbank.io/protect"]
    spec = {
        "source": {"volumeName": "db"},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
        "bankRef": {"name": "main"},
        "deletionPolicy": policy,
    }
    status = VolumeBackupStatus.of(state, report, None, 1, NOW).dump()
    return {"kind": "VolumeBackup", "metadata": metadata, "spec": spec, "status": status}


def run(blocked: Blocked, found: Raw) -> float | None:
    return blocked.backups.reconcile(key_of(found), found)


def test_an_ended_backup_costs_nothing() -> None:
    blocked = Blocked()
    assert run(blocked, raw()) is None
    assert blocked.kept.calls == []


def test_an_ended_backup_that_retains_its_data_is_let_go() -> None:
    """Who deletes it must not wait for an operator."""
    blocked = Blocked()
    run(blocked, raw(policy="Retain"))
    assert "remove_finalizer" in blocked.kept.calls
    blocked = Blocked()
    assert run(blocked, raw(policy="Retain", finalizer=False)) is None
    assert blocked.kept.calls == []


def test_a_changed_spec_is_looked_at_even_then() -> None:
    blocked = Blocked()
    run(blocked, raw(generation=2))
    assert blocked.kept.calls


def test_delete_waits_for_the_bank() -> None:
    blocked = Blocked()
    seconds = run(blocked, raw(deleting=True))
    assert "remove_finalizer" not in blocked.kept.calls
    assert seconds is not None
    assert seconds <= 60


@pytest.mark.parametrize("policy", ["Delete", "Retain"])
def test_a_namespace_that_is_torn_down_lets_go_and_keeps_the_data(policy: str) -> None:
    blocked = Blocked(torn_down=True)
    run(blocked, raw(deleting=True, policy=policy))
    assert "remove_finalizer" in blocked.kept.calls


def test_what_is_deleted_and_not_ours_is_left_alone() -> None:
    blocked = Blocked()
    assert run(blocked, raw(deleting=True, finalizer=False)) is None
    assert blocked.kept.calls == []


class Undecided(Blocked):
    def get(self, path: str) -> dict[str, Any] | None:
        if "/customresourcedefinitions/" in path:
            raise Forbidden("it is known later whether the CRD goes")
        return super().get(path)


def test_who_does_not_know_yet_whether_a_crd_goes_waits_and_does_nothing() -> None:
    blocked, found = Undecided(), raw(deleting=True)
    with pytest.raises(Conflict):
        run(blocked, found)
    assert blocked.kept.calls == []
    assert reconciled(key_of(found), found, lambda key, raw: run(blocked, raw), []) == 15.0


RESOLVED = ResolvedBackup(
    backup_id=BackupId("01JD0000000000000000000000"),
    bank_name="second",
    site="site-a",
    snapshot_at=NOW,
    reason="Named",
    message="spec.source names it",
)


def restore(state: RestoreState, source: dict[str, Any], **spec: Any) -> Raw:
    found = raw()
    cloud = found["spec"]["cloudCredentialsRef"]
    status = VolumeRestoreStatus.of(state, RunReport(Phase.PENDING, ()), None, 1, NOW).dump()
    spec = {"source": source, "cloudCredentialsRef": cloud, **spec}
    return {**found, "kind": "VolumeRestore", "spec": spec, "status": status}


def run_restore(blocked: Blocked, found: Raw) -> float | None:
    return blocked.restores.reconcile(key_of(found), found)


@pytest.mark.parametrize(
    "source",
    [
        {"backupRef": {"name": "gone"}},
        {"recoveryPointRef": {"name": "gone"}},
        {"bank": {"bankRef": {"name": "main"}, "selector": {"volumeName": "db"}}},
    ],
)
def test_what_was_resolved_is_never_asked_again(source: dict[str, Any]) -> None:
    blocked = Blocked()
    state = RestoreState(backup_id=RESOLVED.backup_id, resolved=RESOLVED)
    assert run_restore(blocked, restore(state, source)) is not None
    assert blocked.asked == []
    assert blocked.banks == ["second"]


def test_a_recovery_point_says_which_backup() -> None:
    blocked = Blocked()
    run_restore(blocked, restore(RestoreState(), {"recoveryPointRef": {"name": "db-1"}}))
    assert blocked.asked == ["db-1"]
    assert blocked.banks == ["second"]


def test_a_source_that_is_not_there_is_waited_for() -> None:
    blocked = Blocked()
    assert run_restore(blocked, restore(RestoreState(), {"backupRef": {"name": "later"}})) is not None
    assert blocked.banks == []
    assert "event Failed" not in blocked.kept.calls


def test_an_ended_dry_run_costs_nothing_whatever_on_delete_says() -> None:
    ended = RestoreState(backup_id=ENDED.backup_id, outcome=ENDED.outcome, completed_at=NOW, resolved=RESOLVED)
    found = restore(ended, {"backupRef": {"name": "db"}}, dryRun=True, onDelete="Delete")
    found["metadata"]["finalizers"] = []
    blocked = Blocked()
    assert run_restore(blocked, found) is None
    assert blocked.kept.calls == []


def test_a_back_off_ends_when_what_was_missing_is_there() -> None:
    backups = Blocked().backups
    key = Key("VolumeBackup", "team", "nightly", "u-1")
    waiting = RunState(next_try_at=NOW + timedelta(minutes=5), failures=3)
    assert backups._reset_backoff(key, waiting).next_try_at is None  # first sight
    assert backups._reset_backoff(key, waiting) == waiting  # the cloud said no: that counts
    backups.forget(key)
    mended = backups._reset_backoff(key, waiting)
    assert (mended.next_try_at, mended.failures) == (None, 3)


def result(seconds: float | None, error: Exception | None = None) -> ReconcileResult:
    return ReconcileResult(RunState(), RunReport(Phase.PENDING, ()), seconds, "", error)  # type: ignore[arg-type]


def test_when_it_runs_next() -> None:
    assert requeue_seconds(result(3)) == 3
    assert requeue_seconds(result(None)) is None
    assert requeue_seconds(result(1, BrokenInvariant("x"))) == MAX_RETRY_SECONDS
    assert blocked_delay_seconds(result(None), 60) == 60
    assert blocked_delay_seconds(result(300), 60) == 60
    assert blocked_delay_seconds(result(0.0), 60) == 0


def reconciled(key: Key, found: Raw, work: Work, gone: list[Key]) -> float | None:
    api: Any = SimpleNamespace(get=lambda path: found)
    return reconcile(key, api, {"VolumeBackup": work}, gone.append)


def test_a_key_of_an_object_that_is_another_one_now_is_dropped() -> None:
    gone: list[Key] = []
    found = raw()
    first, second = key_of(found), Key("VolumeBackup", "team", "nightly", "u-0")
    assert reconciled(first, found, lambda key, raw: 7.0, gone) == 7.0
    assert reconciled(second, found, lambda key, raw: 7.0, gone) is None
    assert gone == [second]
