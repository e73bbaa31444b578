"""A backup from Ceph: the job reads the snapshot itself, so there is no temporary volume."""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.backup.snapshot import available_snapshot
from cinderbank.backup.steps import BackupMemory, BackupObserved, Incremental, StartTransfer
from cinderbank.facts import GIB, JobFailed
from cinderbank.ports.ceph import CHANGE_MISSED, RbdVolume
from cinderbank.runs.rules import missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, known
from cinderbank.runs.steps import CancelTransfer, Step, TickContext
from cinderbank.runs.transport.ceph import ENCRYPTED, after_job, ceph_choice, with_keys, without_keys

NAME = Transport.CEPH
_FOREIGN_SNAPSHOT = "the Ceph transport reads only snapshots that the backup has created, not spec.source.snapshotID"
"""The role `reader` can see a snapshot, but must not get its data. Creating one proves more."""


@dataclass(frozen=True, slots=True)
class DistrustStamps(Step):
    """Remember that a change was missed, so that the next attempt reads everything."""

    message: str

    def perform(self, o: BackupObserved, context: TickContext, memory: BackupMemory) -> BackupMemory:
        context.records.event(CHANGE_MISSED, f"{self.message}. This backup reads the whole volume", warning=True)
        return replace(memory, missed_change=self.message)


def observe(seen: BackupObserved, context: TickContext) -> BackupObserved:
    is_encrypted = known(seen.memory.source or seen.source).encrypted
    obstacle = ENCRYPTED if is_encrypted else _FOREIGN_SNAPSHOT if seen.request.snapshot_id else ""
    return with_keys(seen, context, obstacle, writes=False)


def choose(o: BackupObserved) -> TransportChoice | None:
    return ceph_choice(o)


def prepare(o: BackupObserved) -> Step:
    snapshot = without_keys(o) or missing_manifest(o) or available_snapshot(o)
    if isinstance(snapshot, Step):
        return snapshot
    reads_everything = o.memory.missed_change is not None or o.request.incremental is Incremental.FULL
    return StartTransfer(RbdVolume(snapshot.volume_id, snapshot.size_gib * GIB, o.ceph, snapshot.id, reads_everything))


def check_job(o: BackupObserved) -> Step | None:
    job = o.transfer
    if isinstance(job, JobFailed) and job.reason == CHANGE_MISSED:
        return DistrustStamps(job.message) if o.memory.missed_change is None else CancelTransfer()
    return after_job(o)


def clean_up(o: BackupObserved) -> Step | None:
    return None
