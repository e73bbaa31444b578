"""The checks and steps that reserve the new volume for its PVC. `restore.pvc.rollback` continues from there."""

from collections.abc import Iterator

from cinderbank.errors import Conflict, InvalidSpec
from cinderbank.facts import RunWarning, VolumeFacts
from cinderbank.restore.pvc.binding import next_step_for_pv
from cinderbank.restore.pvc.rollback_set import format_few_names, has_reached
from cinderbank.restore.pvc.rollback_steps import Advance, KeepVolume
from cinderbank.restore.pvc_state import PeerRestore, PvcMode, RollbackStage, RollbackState
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import CSI_DRIVER, PvcFacts, ReclaimPolicy, is_bound
from cinderbank.runs.state import Phase, required
from cinderbank.runs.steps import BackOff, Step


def check_no_rival(o: RestoreObserved) -> BackOff | None:
    """Raise InvalidSpec if an earlier restore targets the same PVC, which could then bind to either reserved volume.
    Return a back-off instead if that restore is committed or ending."""
    rival = None if o.request.dry_run else _find_rival(o)
    if rival is None:
        return None
    if rival.outcome or has_reached(rival, RollbackStage.COMMITTED):
        return BackOff(Conflict(f"waiting until VolumeRestore {rival.name} of the same PVC has finished"))
    raise InvalidSpec(_rival_message(rival), reason="ClaimTaken")


def _find_rival(o: RestoreObserved) -> PeerRestore | None:
    own = next((it for it in o.peers if it.uid == o.identity.uid), None)
    for it in o.peers:
        if it is own or it.pvc != required(o.request.pvc).name or it.is_final or it.outcome == Phase.COMPLETED:
            continue
        is_first = it.stage is not None or own is None or (it.created, it.name) < (own.created, own.name)
        if is_first and {it.mode, o.request.mode} != {PvcMode.CREATE}:
            return it
    return None


def _rival_message(rival: PeerRestore) -> str:
    return (
        f'VolumeRestore {rival.name} already restores into the PVC "{rival.pvc}". Wait for it, or cancel it with'
        f" `cinderbank cancel restore/{rival.name}` in this namespace"
    )


def check_old_volume(o: RestoreObserved) -> None:
    """In the mode Replace, raise InvalidSpec unless the PVC has the spec's `oldVolume` and that can be retained."""
    target, pvc, old = required(o.request.pvc), o.pvc, o.old_volume
    current = pvc.volume_name if pvc else ""
    if o.request.mode is not PvcMode.REPLACE or (current and current == o.new_volume_name and o.state.pvc):
        return
    what = f'PersistentVolumeClaim "{target.name}"'
    if current != target.old_volume:
        state = f'has the volume "{current}"' if current else "has no volume" if pvc else "does not exist"
        raise InvalidSpec(
            f'{what} {state}, but spec.target.persistentVolumeClaim.oldVolume is "{target.old_volume}". Nothing was'
            " replaced. If you mean its current volume, name that in a new VolumeRestore",
            reason="ClaimChanged",
        )
    if pvc is None or not current:
        return
    if old is None or not is_bound(pvc, old) or old.deleting:
        problem = f'its PersistentVolume "{current}" is being deleted, is gone, or is not bound to it'
    elif old.driver != CSI_DRIVER:
        problem = f"its volume does not use the driver {CSI_DRIVER}"
    elif pvc.is_ephemeral:
        problem = "it is deleted with its Pod"
    else:
        return
    raise InvalidSpec(
        f"the volume of {what} cannot be retained: {problem}. Restore into a PVC with another name",
        reason="ClaimIncompatible",
    )


def rollback_warnings(o: RestoreObserved) -> Iterator[RunWarning]:
    if o.request.dry_run and (rival := _find_rival(o)) and not rival.outcome:
        yield RunWarning("ClaimTaken", _rival_message(rival))
    if o.request.mode is PvcMode.RESERVE and o.pvc and o.pvc.volume_name:
        yield RunWarning("ClaimHasOtherVolume", other_volume_message(o.pvc))
    if o.request.mode is PvcMode.REPLACE and o.pvc and o.pvc.names_volume and not o.pvc.restore_uid:
        yield RunWarning(
            "ClaimNamesVolume",
            f'the PVC "{o.pvc.name}" was created with spec.volumeName. Remove that from its manifest first: the'
            " field is immutable, so the manifest could not be applied after the rollback",
        )
    if bare := [each.name for each in o.pods if not each.has_controller]:
        yield RunWarning(
            "PodNotRecreated", f"no controller recreates these Pods when they are deleted: {format_few_names(bare)}"
        )


def next_step_for_reservation(o: RestoreObserved, volume: VolumeFacts | None) -> Step:
    """Return the next step to reserve the finished volume. An undo has its PersistentVolume, and passes no `volume`."""
    if waiting := check_no_rival(o):
        return waiting
    check_old_volume(o)
    return retain_old_volume(o) or (next_step_for_pv(o, volume) if volume else None) or advance_to_reserved(o)


def advance_to_reserved(o: RestoreObserved) -> Advance:
    old = o.old_volume
    if old is None:
        pv = o.persistent_volume if o.request.mode is PvcMode.RESERVE else None
        return Advance(RollbackState(RollbackStage.RESERVED, o.now, capacity_gib=pv.size_gib if pv else None))
    fields = o.pvc.fields if o.pvc else ""
    return Advance(RollbackState(RollbackStage.RESERVED, o.now, old.name, old.volume_handle, pvc_fields=fields))


def retain_old_volume(o: RestoreObserved) -> KeepVolume | None:
    old, uid = o.old_volume, o.identity.uid
    if old is None or (old.kept_by == uid and old.reclaim_policy is ReclaimPolicy.RETAIN):
        return None
    return KeepVolume(old, uid)


def other_volume_message(pvc: PvcFacts) -> str:
    return (
        f'PersistentVolumeClaim "{pvc.name}" has the volume "{pvc.volume_name}", which is not the restored one and'
        " may be empty. To replace it and keep both volumes, cancel this restore and run `cinderbank rollback --pvc"
        f" {pvc.name}`"
    )
