"""Tests that nothing is created in the cloud before there is space for it, and that the oldest object comes first."""

from collections import defaultdict
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import Conflict, InvalidSpec, OverQuota
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Key, Raw, key_of
from cinderbank.kube.paths import object_path
from cinderbank.kube.work_queue import RunQueue, WorkQueue
from tests.fakes.cinder import FakeCinder
from tests.fakes.transfers import FakeTransfers
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import BACKUP, NamespaceWithBackup

SPEC: Any = BACKUP["spec"]


class QueueingOperator(NamespaceWithBackup):
    """An operator with two transfer slots. Waiting objects get a reconciliation only when they are woken."""

    def __init__(self, backups: int) -> None:
        self.keys: list[Key] = []
        self.begun: list[Key] = []
        self.maximum = 0
        super().__init__()
        jobs: dict[Key, FakeTransfers] = defaultdict(lambda: FakeTransfers(self.cloud, self.bank))
        runner: Any = SimpleNamespace(of=lambda key, access: jobs[key])
        self.context.transfers, self.context.transfer_slots = runner, 2
        for _ in range(backups):
            self.add(VOLUME_BACKUP, SPEC)

    def restart(self) -> None:
        self.queue = WorkQueue[Key](clock=lambda: self.clock.now().timestamp())
        self.context.run_queue = RunQueue(2, self.queue.wake)
        self.of = {VOLUME_BACKUP: BackupReconciler(self.context), VOLUME_RESTORE: RestoreReconciler(self.context)}
        for key in reversed(self.keys):
            self.see(key)

    def add(self, kind: str, spec: Raw, namespace: str = "team") -> Key:
        self.clock.advance(1)
        name = f"n{len(self.keys)}"
        metadata = {"namespace": namespace, "name": name, "creationTimestamp": self.clock.now().isoformat()}
        key = key_of(
            self.kube.put(object_path(kind, namespace, name), {"kind": kind, "metadata": metadata, "spec": spec})
        )
        self.keys.append(key)
        self.see(key)
        return key

    def see(self, key: Key) -> None:
        self.of[key.kind].see(key, self.raw(key))
        self.queue.add(key)

    def raw(self, key: Key) -> Raw:
        return self.kube.objects[object_path(key.kind, key.namespace, key.name)]

    def phases(self) -> list[str]:
        return [self.raw(key).get("status", {}).get("phase") for key in self.keys]

    def work(self, until: Callable[[], bool] = lambda: False) -> None:
        for _ in range(20_000):
            if until() or set(self.phases()) <= {"Completed", "Canceled"}:
                return
            if (key := self.queue.take_due()) is None:
                self.clock.advance(1)
                continue
            seconds = self.of[key.kind].reconcile(key, self.raw(key))
            status = self.raw(key).get("status", {})
            self.queue.done(key, None if status.get("phase") == "Queued" else seconds)
            self.maximum = max(self.maximum, len(self.cloud.snapshots))
            if status.get("temporaries") and key not in self.begun:
                self.begun.append(key)
        raise AssertionError(self.phases())


@pytest.mark.parametrize("restart_in", ["", "Queued", "Imaging", "CleaningUp"])
def test_backups_create_nothing_before_their_turn_and_the_oldest_comes_first(restart_in: str) -> None:
    team = QueueingOperator(7)
    team.work(until=lambda: restart_in in team.phases())
    team.restart()
    team.work()
    assert team.maximum == 2
    assert all(abs(team.begun.index(key) - age) <= 1 for age, key in enumerate(team.keys)), "two may begin together"
    assert team.temporaries() == []


def test_the_status_has_the_position_and_a_waiting_backup_can_be_canceled() -> None:
    team = QueueingOperator(4)
    *_, third, fourth = team.keys
    team.work(until=lambda: team.phases()[3] == "Queued")
    assert "position 2 in the queue" in str(team.raw(fourth)["status"]["conditions"])
    team.raw(third)["spec"] = {**SPEC, "cancel": True}
    team.see(third)
    team.work(until=lambda: "position 1 in the queue" in str(team.raw(fourth)["status"]["conditions"]))
    team.work()
    assert team.phases()[2:] == ["Canceled", "Completed"] and third not in team.begun


def test_backups_that_cannot_begin_let_the_next_ones_pass() -> None:
    team = QueueingOperator(4)
    team.cloud.faults.fail_next("create_snapshot", OverQuota("too large"), times=2)
    team.work()
    assert (set(team.begun[:2]), team.maximum) == (set(team.keys[2:]), 2)


def test_other_namespaces_and_other_banks_do_not_wait() -> None:
    team = QueueingOperator(3)
    team.add(VOLUME_BACKUP, SPEC, "others")
    team.add(VOLUME_BACKUP, {**SPEC, "bankRef": {"name": "second"}})
    team.work()
    assert team.begun[-1] == team.keys[2]


def test_restores_alternate_too_but_not_behind_backups() -> None:
    team = QueueingOperator(7)
    team.work(until=lambda: team.phases()[0] == "Completed")
    spec = {"source": {"backupRef": {"name": "n0"}}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"]}
    first, _, third = (team.add(VOLUME_RESTORE, spec) for _ in range(3))
    team.work(until=lambda: first in team.begun)
    assert team.phases()[6] == team.phases()[9] == "Queued" and third not in team.begun
    team.work()


def test_backups_with_a_lasting_conflict_let_the_next_ones_pass() -> None:
    team = QueueingOperator(3)
    team.cloud.faults.fail_next("create_snapshot", Conflict("the volume is being migrated"), times=10_000)
    team.work(until=lambda: team.phases()[2] == "Snapshotting")


def test_a_backup_whose_status_cannot_be_read_gives_its_turn_back() -> None:
    team = QueueingOperator(3)
    first, _, third = team.keys
    team.work(until=lambda: first in team.begun)
    team.raw(first)["status"]["backupID"] = 7
    with pytest.raises(InvalidSpec):
        team.of[VOLUME_BACKUP].reconcile(first, team.raw(first))
    assert team.context.run_queue.take(third, team.raw(third), 2) is None


def test_the_time_in_the_queue_does_not_count_for_the_timeout_of_a_given_snapshot() -> None:
    team = QueueingOperator(2)
    volume = SPEC["source"]["volumeID"]
    with patch.object(team.cloud, "new_id", return_value="99999999-2222-4333-8444-555555555555"):
        given = FakeCinder(team.cloud).create_snapshot(volume, name="mine", description="", metadata={})
    third = team.add(VOLUME_BACKUP, {**SPEC, "source": {"snapshotID": given.id}})
    team.work(until=lambda: team.phases()[2] == "Queued")
    team.clock.advance(12 * 3600)
    team.cloud.settle()
    team.cloud.snapshots[given.id].status = "backing-up"
    team.work(until=lambda: "backing-up" in str(team.raw(third)["status"]))
    assert "SnapshotTimeout" not in str(team.raw(third)["status"])
