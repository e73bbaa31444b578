"""Extends a reserved volume to `spec.extendToGiB`, for a PVC that was enlarged after its backup.

The admission policy `cinderbank-reservation-guard` refuses a PVC that is larger than `status.swap.capacityGiB`.

| the capacity in the status | then |
|---|---|
| is less than wanted | it becomes 0, so that no PVC is admitted |
| is 0, and the Cinder volume is too small | that is extended |
| is 0, and the PersistentVolume is smaller than the volume | it is deleted, and created again |
| is not that of the PersistentVolume | it is set to that |

Only a new PersistentVolume can tell the driver to grow the file system. No error here fails the restore, because the
clean-up would delete its volume.
"""

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.restore.pvc.checks import new_persistent_volume
from cinderbank.restore.pvc.rollback_steps import Advance, Change, ReserveAgain
from cinderbank.restore.steps import RestoreObserved, RestoreState
from cinderbank.runs.pvc.interface import PersistentVolumeFacts, Pvcs
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import BackOff, Effect, ReconcileContext, Step, Wait

EXTENDING = "ExtendingVolume"
NOT_EXTENDED = "VolumeNotExtended"
GUARD_DELAY_SECONDS = 3.0
"""The API servers read the capacity from their caches."""


@dataclass(frozen=True, slots=True)
class ExtendReservedVolume(Effect):
    volume_id: VolumeId
    size_gib: int

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            context.cinder.extend_volume(self.volume_id, self.size_gib)
        except CinderbankError as error:
            message = f"volume {self.volume_id} cannot be extended to {self.size_gib} GiB: {error.message}"
            raise Unavailable(message, reason=NOT_EXTENDED, request_id=error.request_id) from error
        return state


@dataclass(frozen=True, slots=True)
class DeleteSmallerVolume(Change):
    """Delete the PersistentVolume. It is not Released, so its reclaim policy does not touch the Cinder volume."""

    volume: PersistentVolumeFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.delete_persistent_volume(self.volume.name, self.volume.uid)


def _is_closed(o: RestoreObserved) -> bool:
    return required(o.state.rollback).capacity_gib == 0


def is_between_persistent_volumes(o: RestoreObserved) -> bool:
    """Return True if an extension has deleted the PersistentVolume, and has yet to create the larger one."""
    return _is_closed(o) and (o.persistent_volume is None or o.persistent_volume.deleting)


def needs_extension(o: RestoreObserved) -> bool:
    pv = o.persistent_volume
    return _is_closed(o) or (pv is not None and pv.size_gib < (o.request.extend_to_gib or 0))


def next_step_for_extension(o: RestoreObserved, volume: VolumeFacts | None) -> Step | None:
    """Return the next step until the PersistentVolume is large enough, and the status has its size. Then None."""
    state = required(o.state.rollback)
    pv = o.persistent_volume
    if pv is not None and pv.pvc_uid:
        return None  # Kubernetes is binding a PVC, so the volume is the user's
    if not needs_extension(o):
        # The status of version 0.6.0 lacks the capacity.
        gib = required(pv).size_gib
        return None if state.capacity_gib == gib else Advance(replace(state, capacity_gib=gib))
    if not _is_closed(o):
        # An administrator may have changed the reclaim policy, which the next PersistentVolume must keep.
        kept = replace(required(o.state.pvc), reclaim_policy=required(pv).reclaim_policy)
        return Advance(replace(state, capacity_gib=0), kept)
    return _extend_in_cinder(o, volume) or _renew_persistent_volume(o, required(volume))


def _extend_in_cinder(o: RestoreObserved, volume: VolumeFacts | None) -> Step | None:
    if volume is None or volume.status.startswith("error"):
        message = (
            f"the reserved volume is {volume.status if volume else 'gone'} in Cinder. Cancel this restore, and restore"
            " the PVC again with --reserve and --size-gib"
        )
        return BackOff(Unavailable(message, reason=NOT_EXTENDED))
    if volume.status == "extending":
        return Wait(poll_seconds(_seconds_since_change(o)), EXTENDING, f"Cinder is extending volume {volume.id}")
    wanted_gib = o.request.extend_to_gib or 0
    return ExtendReservedVolume(volume.id, wanted_gib) if volume.size_gib < wanted_gib else None


def _renew_persistent_volume(o: RestoreObserved, volume: VolumeFacts) -> Step:
    pv = o.persistent_volume
    if pv is None:
        return ReserveAgain(new_persistent_volume(o, required(o.state.pvc), volume))
    if pv.size_gib >= volume.size_gib and not pv.deleting:
        return Advance(replace(required(o.state.rollback), capacity_gib=pv.size_gib))
    # A PVC that was admitted while there is no PersistentVolume would get an empty volume.
    if pv.deleting or 0 <= _seconds_since_change(o) < GUARD_DELAY_SECONDS:
        return Wait(1.0, EXTENDING, f"PersistentVolume {pv.name} is being replaced by a larger one")
    return DeleteSmallerVolume(pv)


def _seconds_since_change(o: RestoreObserved) -> float:
    state = required(o.state.rollback)
    return (o.now - (state.changed_at or state.at)).total_seconds()
