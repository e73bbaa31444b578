"""A delta restore: the new volume starts as a clone of a local volume, and the job fetches only the chunks that differ.

The clone takes the place of the empty volume of a direct transport, so it is marked, written and cleaned up in the same
way. If it cannot be used, `RestoreState.delta_from` is cleared, the clone is deleted, and a full restore follows.
With the Ceph transport, the clone is made from a temporary snapshot if possible: see delta_snapshot.py.
"""

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, ResourceFailed
from cinderbank.facts import DELTA_NOT_USED, SNAPSHOT_NOT_USED, JobFailed, RunWarning, VolumeFacts, VolumeId
from cinderbank.ports.ceph import CEPH_UNAVAILABLE
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.delta_snapshot import (
    GiveUpSnapshot,
    deletes_parent_snapshots,
    is_refused_for_good,
    release_delta_snapshot,
)
from cinderbank.restore.delta_source import choose_source, find_related_volumes
from cinderbank.restore.placement import SUBSTITUTION_REASONS, PlacementReason, VolumePlacement, with_warning
from cinderbank.restore.steps import CreateVolume, PinBackup, RestoreObserved, RestoreState
from cinderbank.restore.unfinished import unfinished_volumes
from cinderbank.runs import intents
from cinderbank.runs.retry import SCHEDULE, cinder_failure
from cinderbank.runs.rules import UNUSABLE_VOLUME, delete_volumes, end_transfer, first_usable, transfer_step
from cinderbank.runs.state import required
from cinderbank.runs.steps import Effect, ReconcileContext, Step
from cinderbank.runs.transport.device import GiveUpDevice, check_attachment, clean_device
from cinderbank.runs.transport.traits import traits_of

_UNUSABLE_CLONE = (DELTA_NOT_USED, "DeviceFailed", "DeviceUnusable")
CLONE_FAILURES = (*_UNUSABLE_CLONE, CEPH_UNAVAILABLE, "NoProgress", "AttachFailed")
"""The reasons with which a job fails if its clone cannot be read. The last three are retried first."""
_NEEDS_TRANSPORT = "a delta restore needs the Ceph or the Device transport, and this restore goes through Glance"


def with_delta_candidates(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the volumes that could be cloned. The backup and the PVC must have been observed."""
    backup = seen.found
    if not seen.request.delta or backup is None or seen.offered is None:
        return seen
    if seen.ceph:
        seen = replace(seen, deletes_parent_snapshots=deletes_parent_snapshots(context.cinder))
    if name := seen.request.delta_from:
        by_id = context.cinder.find_volume(VolumeId(name.lower()))
        return replace(seen, delta_candidates=[by_id] if by_id else context.cinder.volumes_named(name))
    replaced_id = seen.old_volume.volume_handle if seen.old_volume else ""
    return replace(seen, delta_candidates=find_related_volumes(context.cinder, backup, replaced_id))


def plan_delta(o: RestoreObserved, step: PinBackup, size_gib: int) -> PinBackup:
    """Add the volume to clone to the step, or a warning that says why the restore is a full one."""
    if not o.request.delta or o.offered is None:
        return step
    source = _why_impossible(o, step) or choose_source(
        o.delta_candidates, step.found, step.placement, o.offered, size_gib
    )
    if isinstance(source, str):
        return replace(step, placement=with_warning(step.placement, _full_restore_warning(source)))
    # Only a job that opens the RBD image proves that the backend is Ceph. Others may never release the snapshot.
    uses_snapshot = o.deletes_parent_snapshots and traits_of(step.choice.transport).opens_storage
    placement = _with_defaults_of(source, step.placement)
    return replace(step, delta_from=source.id, delta_uses_snapshot=uses_snapshot, placement=placement)


def _why_impossible(o: RestoreObserved, step: PinBackup) -> str:
    name = o.request.delta_from
    count = len(o.delta_candidates)
    if o.request.drill or o.request.salvage:
        return "a drill or a salvage never starts from a clone"
    if not traits_of(step.choice.transport).writes_in_place:
        return _NEEDS_TRANSPORT
    if name and count != 1:
        return f'spec.deltaFrom is "{name}", and this project has {count or "no"} such volumes; give the ID of one'
    return ""


def _with_defaults_of(source: VolumeFacts, placement: VolumePlacement) -> VolumePlacement:
    """Record what Cinder does: for a clone, the default type and zone are those of its source."""
    chosen_by = zip(SUBSTITUTION_REASONS, (placement.volume_type_why, placement.availability_zone_why), strict=True)
    outdated = [reason for reason, why in chosen_by if why is PlacementReason.DEFAULT]
    return replace(
        placement,
        volume_type=source.volume_type or None,
        availability_zone=placement.availability_zone or source.availability_zone or None,
        warnings=tuple(each for each in placement.warnings if each.reason not in outdated),
    )


def _full_restore_warning(why: str) -> RunWarning:
    return RunWarning(DELTA_NOT_USED, f"all data is downloaded (docs/delta.md): {why}")


@dataclass(frozen=True, slots=True)
class CloneVolume(Effect):
    """Create the volume `wanted` as a clone, with the type and zone of its source."""

    intent = intents.VOLUME
    durable = True
    source_id: VolumeId
    wanted: CreateVolume

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            return intents.record_id(state, self.intent, self.send(context.cinder).id)
        except CinderbankError as error:
            if not is_refused_for_good(o, error):
                raise
            return GiveUpDelta(error.message).perform(o, context, intents.mark_done(state, self.intent))

    def send(self, cinder: Cinder) -> VolumeFacts:
        it = self.wanted
        return cinder.clone_volume(
            self.source_id, name=it.name, description=it.description, size_gib=it.size_gib, metadata=it.metadata
        )


@dataclass(frozen=True, slots=True)
class GiveUpDelta(Step):
    """Record why the restore continues as a full one, which gets all its retries. This is not a failure."""

    why: str

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        warning = _full_restore_warning(self.why)
        context.records.event(warning.reason, warning.message, warning=True)
        state = intents.reset_tries(intents.drop(state, intents.TRANSFER_ERRORS), intents.VOLUME)
        placement = required(state.placement)
        still_true = tuple(each for each in placement.warnings if each.reason != SNAPSHOT_NOT_USED)
        placement = with_warning(replace(placement, warnings=still_true), warning)
        return replace(state, delta_from=None, delta_uses_snapshot=None, placement=placement, furthest_bytes=None)


def fall_back_from_delta(o: RestoreObserved) -> Step | None:
    """Return the next step to give up a snapshot or a clone that cannot be used, and to delete it. None if all is well."""
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    if volume is not None and _is_abandoned_clone(o, volume):
        # It has old data, which the next job would not expect. It was never handed over, so nobody needs it.
        return end_transfer(o) or clean_device(o, [volume]) or delete_volumes(o, [volume])
    if why := _why_snapshot_unusable(o, volume):
        return GiveUpSnapshot(why)
    if o.state.delta_from and (why := _why_unusable(o, volume)):
        return GiveUpDelta(why)
    return release_delta_snapshot(o)


def _is_abandoned_clone(o: RestoreObserved, volume: VolumeFacts) -> bool:
    """Return True for an unfinished volume that was created in a way that the restore has given up since."""
    if not o.request.delta or volume not in unfinished_volumes(o):
        return False
    if volume.snapshot_id:
        return not o.state.delta_uses_snapshot
    return volume.source_volume_id is not None and o.state.delta_from is None


def _why_snapshot_unusable(o: RestoreObserved, volume: VolumeFacts | None) -> str:
    """Return why only a direct clone can still help, or "". Glance can use neither."""
    if not o.state.delta_uses_snapshot or not o.state.is_direct:
        return ""
    if not traits_of(o.state.transport).opens_storage:
        return f"the restore continues with the {o.state.transport} transport"
    if volume is not None and volume.status == "error":
        return f"volume {volume.id}, which was created from the snapshot, went into status error"
    return ""


def _why_unusable(o: RestoreObserved, clone: VolumeFacts | None) -> str:
    if not o.state.is_direct:
        return _NEEDS_TRANSPORT
    if clone is not None and clone.status == "error":
        what = f"the clone of volume {o.state.delta_from} went into status error"
        return cinder_failure(o, what, DELTA_NOT_USED, clone.id, SCHEDULE).message
    planned_type = required(o.state.placement).volume_type
    if clone and clone in unfinished_volumes(o) and planned_type and clone.volume_type not in ("", planned_type):
        return f'volume {o.state.delta_from} was retyped to "{clone.volume_type}"'
    if isinstance(o.transfer, JobFailed) and o.transfer.reason in _UNUSABLE_CLONE:
        return o.transfer.message
    try:
        attaches = traits_of(o.state.transport).attaches_volume
        step = (attaches and check_attachment(o, intents.TRANSFER, is_needed=False)) or transfer_step(o)
    except ResourceFailed as error:  # the last attempt has failed
        return error.message if error.reason in CLONE_FAILURES else ""
    return step.message if isinstance(step, GiveUpDevice) else ""
