"""Twelve volumes are ordered at once, with the default of eight slots: their waits overlap, and cost few requests.

The cloud takes as long as docs/benchmarks.json has it for a small volume, by the test's clock.
"""

from collections import Counter, defaultdict
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.facts import GIB, JobRunning, VolumeId
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Key
from cinderbank.kube.work_queue import RunQueue, WorkQueue
from tests.builders import BACKUP_ID
from tests.crash.simulation import OLD
from tests.fakes.bank import Session
from tests.fakes.devices import FakeDevices
from tests.fakes.transfers import FakeTransfers
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import VOLUME
from tests.unit.controllers.runs.test_run_queue import SPEC, QueueingOperator

SLOTS, VOLUMES = 8, 12
OF_THE_BANK = frozenset({"bank.observe", "beat", "find", "find_chunks", "previous"})
RESTORE = {
    "source": {"bank": {"bankRef": {"name": "main"}, "backupID": BACKUP_ID}},
    "cloudCredentialsRef": SPEC["cloudCredentialsRef"],
}


class Fleet(QueueingOperator):
    def __init__(self, kind: str, transport: str, volumes: int = VOLUMES, release_seconds: float = 6.0) -> None:
        self.jobs: dict[Key, FakeTransfers] = defaultdict(self._job)
        self.release_seconds = release_seconds
        self.max_jobs = 0
        super().__init__(0)
        runner: Any = SimpleNamespace(of=lambda key, access: self.jobs[key])
        self.context.transfers, self.context.transfer_slots = runner, SLOTS
        cloud = self.cloud
        cloud.snapshot_seconds = cloud.clone_seconds = cloud.delete_seconds = 1.0
        cloud.upload_seconds = 6.0
        if kind == VOLUME_RESTORE:
            source = replace(OLD, id=VolumeId(VOLUME))
            session = Session(source.id, False, True, True, content="data", size_bytes=GIB, source=source)
            self.bank.sessions[BACKUP_ID] = replace(session, data_bytes=GIB // 4)
        for _ in range(volumes):
            self.add(kind, {**(SPEC if kind == VOLUME_BACKUP else RESTORE), "transport": transport})

    def _job(self) -> FakeTransfers:
        devices = FakeDevices(self.cloud, attach_seconds=7.0, release_seconds=self.release_seconds)
        return FakeTransfers(self.cloud, self.bank, seconds=5.0, devices=devices)

    def restart(self) -> None:
        self.queue = WorkQueue[Key](clock=lambda: self.clock.now().timestamp())
        self.context.run_queue = RunQueue(SLOTS, self.queue.wake)
        jobs = self.jobs

        class WithFakeDevices:
            def _open_context(self, key: Key, *more: Any) -> Any:
                return replace(super()._open_context(key, *more), devices=jobs[key].devices)  # type: ignore[misc]

        kinds = {VOLUME_BACKUP: BackupReconciler, VOLUME_RESTORE: RestoreReconciler}
        self.of = {kind: type(kind, (WithFakeDevices, of), {})(self.context) for kind, of in kinds.items()}
        for key in self.keys:
            self.see(key)

    def run(self, until_seconds: float = 600.0) -> float:
        """Works until all have ended, or for this long. Returns the seconds that the test's clock has moved."""
        began, running = self.clock.now(), set[Key]()
        while (seconds := (self.clock.now() - began).total_seconds()) < until_seconds:
            before, running = running, {key for key, job in self.jobs.items() if isinstance(job.observe(), JobRunning)}
            for key in before - running:
                self.queue.add(key)  # as the runners do
            self.max_jobs = max(self.max_jobs, len(running))
            self.maximum = max(self.maximum, len(self.cloud.snapshots))
            if (key := self.queue.take_due()) is not None:
                self.queue.done(key, self.of[key.kind].reconcile(key, self.raw(key)))
            elif set(self.phases()) == {"Completed"}:
                break
            else:
                self.clock.advance(0.05)
        return seconds

    def requests(self) -> Counter[str]:
        """The reads of Cinder and Glance."""
        return Counter(verb for verb in self.cloud.faults.reads if verb not in OF_THE_BANK)


@pytest.mark.parametrize(
    ("kind", "transport", "max_reads"),
    [
        (VOLUME_BACKUP, "Device", 50),
        (VOLUME_BACKUP, "Glance", 70),
        (VOLUME_RESTORE, "Device", 40),
        (VOLUME_RESTORE, "Glance", 70),
    ],
)
def test_a_run_among_twelve_costs_few_reads_and_no_further_job(kind: str, transport: str, max_reads: int) -> None:
    fleet = Fleet(kind, transport)
    fleet.run()
    assert set(fleet.phases()) == {"Completed"} and fleet.max_jobs == SLOTS
    assert fleet.requests().total() <= max_reads * VOLUMES, fleet.requests()


def test_the_next_backups_work_while_volumes_are_detached_but_at_most_as_many_again() -> None:
    fleet = Fleet(VOLUME_BACKUP, "Device", 2 * SLOTS + 2, release_seconds=100.0)
    fleet.run(20)
    assert Counter(fleet.phases()) == {"CleaningUp": SLOTS, "Transferring": SLOTS, "Queued": 2}
    fleet.restart()
    fleet.run(20)
    assert Counter(fleet.phases()) == {"CleaningUp": 2 * SLOTS, "Queued": 2}
    assert (fleet.maximum, fleet.max_jobs) == (2 * SLOTS, SLOTS)


def test_auto_attaches_a_volume_alone_and_in_a_fleet() -> None:
    for volumes in (1, VOLUMES):
        fleet = Fleet(VOLUME_RESTORE, "Auto", volumes)
        fleet.run(1)
        assert {fleet.raw(key)["status"]["transport"] for key in fleet.keys} == {"Device"}
