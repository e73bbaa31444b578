"""The temporary snapshot of the old volume, from which a delta restore with the Ceph transport creates its volume.

Cinder's RBD driver never frees the parent of a direct clone, but it cleans up after a snapshot (ADR 58). If the snapshot
cannot be used, `RestoreState.delta_uses_snapshot` is cleared, and the old volume is cloned directly.

Deleting the snapshot can flatten the new volume, which copies all its data. So a restore is Completed first. It keeps
its finalizer and the intent DELTA_SNAPSHOT until Cinder no longer lists the snapshot.
"""

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta

from cinderbank.errors import CinderbankError, Conflict, OverQuota, Permanent, Unavailable
from cinderbank.facts import SNAPSHOT_NOT_USED, RunWarning, SnapshotFacts, SnapshotId, VolumeFacts, VolumeId
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.placement import with_warning
from cinderbank.restore.steps import CreateVolume, RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.intents import DELTA_SNAPSHOT, RESTORE_TAG
from cinderbank.runs.quota_steps import CLEANUP_STUCK_AFTER, TOO_SMALL_SINCE
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import (
    UNUSABLE_SNAPSHOT,
    age_seconds,
    deleting_seconds,
    first_usable,
    throttle_delete,
    wait_for_create,
    wait_until_settled,
)
from cinderbank.runs.state import StepIntent, required
from cinderbank.runs.steps import BackOff, DeleteSnapshot, Effect, ReconcileContext, Step, Wait

_CINDER_2024_1 = (3, 71)
"""The highest microversion of that release. Zed, 2023.1 and 2023.2 all have 3.70."""
_BUSY_TIMEOUT = timedelta(minutes=1)
"""For this long after the start, a refused request is repeated: the application may just have been stopped."""
_DELETABLE = ("available", "error")
_SNAPSHOT_QUOTAS = ("snapshots", "gigabytes")
"""The names of a volume type's quotas begin with these."""


def deletes_parent_snapshots(cinder: Cinder) -> bool:
    """Return True if Cinder's RBD driver is known to delete a snapshot while a volume that was created from it exists."""
    return cinder.max_microversion() >= _CINDER_2024_1


def is_refused(error: CinderbankError) -> bool:
    """Return True if Cinder has rejected a request, for another cause than an outage or the quota."""
    return isinstance(error, Permanent | Conflict) or error.reason == "RequestRefused"


def is_refused_for_good(o: RestoreObserved, error: CinderbankError) -> bool:
    if isinstance(error, Permanent):
        return True
    return is_refused(error) and o.now - required(o.state.started_at) >= _BUSY_TIMEOUT


# Observation.


def with_delta_snapshots(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the restore's snapshots, if it may have any, and record in its intents whether one remains."""
    state = seen.state
    may_appear_late = intents.find(state, intents.LOST + DELTA_SNAPSHOT) is not None
    if not (needs_snapshot(state) or intents.has_delta_snapshot(state) or may_appear_late):
        return seen
    find = _own_snapshots if state.standby is None else _inherited_snapshots
    seen = replace(seen, delta_snapshots=find(seen, context.cinder))
    return replace(seen, state=_record_snapshots(seen))


def _own_snapshots(o: RestoreObserved, cinder: Cinder) -> list[SnapshotFacts]:
    uid = o.identity.uid
    # A user's snapshot of the restored volume may have copied our tag, so the name must match too.
    return [each for each in cinder.snapshots_tagged(RESTORE_TAG, uid) if each.name == intents.delta_snapshot_name(uid)]


def _inherited_snapshots(o: RestoreObserved, cinder: Cinder) -> list[SnapshotFacts]:
    """Find the snapshot that came with a standby's volume. The standby deletes it too, unless that is gone."""
    intent = intents.find(o.state, DELTA_SNAPSHOT)
    if intent is None or not intent.resource_id:
        return []
    found = cinder.find_snapshot(SnapshotId(intent.resource_id))
    # The volume may instead be from the snapshot of a recovery point, which only the standby may delete.
    return [found] if found and intents.is_delta_snapshot_name(found.name) else []


def needs_snapshot(state: RestoreState) -> bool:
    """Return True while a job may still write a volume from the snapshot. A reserved volume has all its data."""
    return bool(state.delta_uses_snapshot) and state.outcome is None and state.rollback is None


def _record_snapshots(o: RestoreObserved) -> RestoreState:
    state = o.state
    ids = [each.id for each in o.delta_snapshots]
    if ids and not intents.has_delta_snapshot(state):
        # An unanswered request has taken effect late, or the status was emptied.
        return intents.put(state, StepIntent(DELTA_SNAPSHOT, o.now, resource_id=ids[0], seen=True))
    if ids:
        return intents.record_listing(state, DELTA_SNAPSHOT, ids)
    if needs_snapshot(state) or intents.unsettled_seconds(state, DELTA_SNAPSHOT, o.now) > 0:
        return state
    return intents.drop(intents.drop(state, DELTA_SNAPSHOT), DeleteSnapshot.intent)


# Creation.


@dataclass(frozen=True, slots=True)
class GiveUpSnapshot(Step):
    """Record why the old volume is cloned directly. This is not a failure."""

    why: str

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        message = f"the old volume is cloned without a snapshot (docs/delta.md#what-stays-in-ceph): {self.why}"
        context.records.event(SNAPSHOT_NOT_USED, message, warning=True)
        placement = with_warning(required(state.placement), RunWarning(SNAPSHOT_NOT_USED, message))
        state = intents.reset_tries(intents.drop(state, TOO_SMALL_SINCE), intents.VOLUME)
        return replace(state, delta_uses_snapshot=None, placement=placement)


@dataclass(frozen=True, slots=True)
class SnapshotOldVolume(Effect):
    intent = DELTA_SNAPSHOT
    durable = True
    volume_id: VolumeId

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        uid = o.identity.uid
        try:
            snapshot = context.cinder.create_snapshot(
                self.volume_id,
                name=intents.delta_snapshot_name(uid),
                description="Temporary snapshot for a delta restore. cinderbank deletes it.",
                metadata={RESTORE_TAG: uid},
            )
        except CinderbankError as error:
            if not (isinstance(error, OverQuota) or is_refused_for_good(o, error)):
                raise
            return GiveUpSnapshot(error.message).perform(o, context, intents.drop(state, self.intent))
        return intents.record_id(state, self.intent, snapshot.id)


@dataclass(frozen=True, slots=True)
class CloneSnapshot(Effect):
    """Create the volume `wanted` from the snapshot, with the type and zone of the old volume."""

    intent = intents.VOLUME
    durable = True
    snapshot: SnapshotFacts
    wanted: CreateVolume

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            return intents.record_id(state, self.intent, self.send(context.cinder).id)
        except CinderbankError as error:
            # The snapshot itself may have taken the gigabytes that the volume lacks, so waiting would never end.
            if not (isinstance(error, OverQuota) or is_refused_for_good(o, error)):
                raise
            return GiveUpSnapshot(error.message).perform(o, context, intents.mark_done(state, self.intent))

    def send(self, cinder: Cinder) -> VolumeFacts:
        it = self.wanted
        metadata = {**it.metadata, intents.PARENT_TAG: self.snapshot.volume_id}
        return cinder.create_volume_from_snapshot(
            self.snapshot, name=it.name, description=it.description, size_gib=it.size_gib, metadata=metadata
        )


def clone_without_snapshot_quota(o: RestoreObserved) -> Step | None:
    """Give up the snapshot if it needs a quota that is short, because the user's data must not wait for that."""
    if not o.state.delta_uses_snapshot or o.shortage is None:
        return None
    short = sorted(name for name in o.shortage.quotas if name.startswith(_SNAPSHOT_QUOTAS))
    return GiveUpSnapshot(f"quota {', '.join(short)} has no room for it") if short else None


def create_from_snapshot(o: RestoreObserved, source_id: VolumeId, wanted: CreateVolume) -> Step:
    """Return the next step to snapshot the old volume, and to create the new one from that."""
    snapshot = first_usable(o.delta_snapshots, UNUSABLE_SNAPSHOT)
    if snapshot is None:
        if wait := wait_for_create(o, DELTA_SNAPSHOT):
            return wait
        if intents.made_something(o.state, DELTA_SNAPSHOT):
            return GiveUpSnapshot(f"the snapshot of volume {source_id} has disappeared")
        return SnapshotOldVolume(source_id)
    if snapshot.status == "available":
        return CloneSnapshot(snapshot, wanted)
    message = f"snapshot {snapshot.id} of volume {source_id} has the status {snapshot.status}"
    age = age_seconds(o, DELTA_SNAPSHOT)
    if snapshot.status in UNUSABLE_SNAPSHOT or age > o.request.timeouts.snapshot.total_seconds():
        return GiveUpSnapshot(message)
    return Wait(poll_seconds(age), "Snapshotting", message)


# Deletion.


@dataclass(frozen=True, slots=True)
class TryDeleteSnapshot(DeleteSnapshot):
    """Request the deletion without delaying the restore. `delete_delta_snapshot` reports an error that lasts."""

    def delete(self, context: ReconcileContext) -> None:
        with suppress(CinderbankError):
            self.send(context.cinder)


def release_delta_snapshot(o: RestoreObserved) -> TryDeleteSnapshot | None:
    """Free the quota of a snapshot that a restore in progress no longer needs. Never wait."""
    snapshot = next((each for each in o.delta_snapshots if each.status in _DELETABLE), None)
    if snapshot is None or needs_snapshot(o.state):
        return None
    step = throttle_delete(o, TryDeleteSnapshot(snapshot.id))
    return None if isinstance(step, Wait) else step


def delete_delta_snapshot(o: RestoreObserved) -> Step | None:
    """Return the next step to delete the snapshot of a restore that has its outcome. None once it is gone."""
    if not intents.has_delta_snapshot(o.state):
        return None
    if o.is_offline and o.state.is_final:
        return BackOff(Unavailable("it is not known whether the temporary snapshot is deleted"))
    if not o.delta_snapshots:
        return wait_until_settled(o, DELTA_SNAPSHOT)
    for snapshot in o.delta_snapshots:
        if snapshot.status in _DELETABLE:
            # No job writes any more. A volume that stays keeps its data: Ceph copies or retains the shared blocks.
            return throttle_delete(o, DeleteSnapshot(snapshot.id))
    return _wait_for_deletion(o, o.delta_snapshots[0])


def _wait_for_deletion(o: RestoreObserved, snapshot: SnapshotFacts) -> Step:
    seconds = deleting_seconds(o, DeleteSnapshot.intent)
    message = f"snapshot {snapshot.id} is {snapshot.status}; volume {snapshot.volume_id} cannot be deleted before it"
    if snapshot.status == "error_deleting" or seconds > CLEANUP_STUCK_AFTER.total_seconds():
        remedy = f"openstack volume snapshot set --state error {snapshot.id}"
        message += f". If cinder-volume is not working on it, an administrator must reset it: {remedy}"
        return BackOff(Unavailable(message, reason="CleanUpFailing"))
    return Wait(poll_seconds(seconds), "CleaningUp", message)
