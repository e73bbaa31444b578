"""A backup from Ceph: the job reads the snapshot itself, so there is no temporary volume."""

from dataclasses import dataclass, replace

from cinderbank.backup.snapshot import ensure_snapshot
from cinderbank.backup.steps import BackupObserved, BackupState, Incremental, StartTransfer
from cinderbank.facts import GIB, JobAbsent, JobFailed, RunWarning
from cinderbank.ports.ceph import CEPH_UNUSABLE, CHANGE_MISSED, RbdVolume
from cinderbank.runs import intents
from cinderbank.runs.rules import retry_missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import CancelTransfer, ReconcileContext, Step
from cinderbank.runs.transport.ceph import (
    ENCRYPTED_OBSTACLE,
    GiveUpCeph,
    ceph_choice,
    ceph_transfer_step,
    give_up_without_keys,
    with_ceph_keys,
)

NAME = Transport.CEPH
_FOREIGN_SNAPSHOT = "the Ceph transport reads only snapshots that the backup has created, not spec.source.snapshotID"
"""The role `reader` can see a snapshot, but must not get its data. Creating a snapshot proves write access."""
_HAS_VOLUME = "the backup has begun with another transport"


@dataclass(frozen=True, slots=True)
class DistrustStamps(Step):
    """Record that the stamps missed a change, so that the next attempt reads the whole volume. Marking this attempt's
    intent as done distinguishes it from later attempts, in which the same failure ends the backup."""

    message: str

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        context.records.event(CHANGE_MISSED, f"{self.message}. This backup reads the whole volume", warning=True)
        return replace(intents.mark_done(state, intents.TRANSFER), missed_change=self.message)


def observe(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    return with_ceph_keys(seen, context, _ceph_obstacle(seen), writes=False)


def _ceph_obstacle(o: BackupObserved) -> str:
    if required(o.state.source or o.source).encrypted:
        return ENCRYPTED_OBSTACLE
    if o.request.root_disk_of:
        return "a root disk has no snapshot in Cinder"
    if o.request.snapshot_id:
        return _FOREIGN_SNAPSHOT
    return _HAS_VOLUME if intents.find(o.state, intents.VOLUME) else ""


def observe_for_job(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the Ceph keys and the IDs of the snapshots that they may be used for, if a job has yet to start."""
    if not isinstance(seen.transfer, JobAbsent) or (seen.bank is not None and seen.bank.manifest):
        return seen
    seen = observe(seen, context)
    if not seen.ceph or not any(each.status == "available" for each in seen.snapshots):
        return seen
    # `snapshots` were found by an id from the status, and perhaps with the credentials of another backup.
    own = context.cinder.snapshots_tagged(intents.CREATOR_TAG, seen.identity.uid)
    return replace(seen, own_snapshot_ids=frozenset(each.id for each in own))


def job_has_snapshot(o: BackupObserved) -> bool:
    """Return True if a Ceph job uses the snapshot. The job notices a deletion, so Cinder need not be polled."""
    has_job = o.state.transport is NAME and not isinstance(o.transfer, JobAbsent)
    return has_job and o.state.snapshot_taken_at is not None


def choose(o: BackupObserved) -> TransportChoice | None:
    return ceph_choice(o)


def prepare(o: BackupObserved) -> Step:
    snapshot = retry_missing_manifest(o) or give_up_without_keys(o) or ensure_snapshot(o)
    if isinstance(snapshot, Step):
        return snapshot
    if snapshot.id not in o.own_snapshot_ids or snapshot.volume_id != required(o.state.source).id:
        message = (
            f"Cinder does not show that this backup has taken snapshot {snapshot.id} of its unencrypted source volume"
        )
        return GiveUpCeph(RunWarning(CEPH_UNUSABLE, message))
    reads_everything = o.state.missed_change is not None or o.request.incremental is Incremental.FULL
    return StartTransfer(
        RbdVolume(
            volume_id=snapshot.volume_id,
            size_bytes=snapshot.size_gib * GIB,
            clusters=o.ceph,
            snapshot_id=snapshot.id,
            reads_everything=reads_everything,
        )
    )


def check_job(o: BackupObserved) -> Step | None:
    job = o.transfer
    if isinstance(job, JobFailed) and job.reason == CHANGE_MISSED:
        if o.state.missed_change is None:
            return DistrustStamps(job.message)
        if intents.is_done(o.state, intents.TRANSFER):
            return CancelTransfer()
    return ceph_transfer_step(o)


def clean_up(o: BackupObserved) -> Step | None:
    return None
