"""Which volume the PVC of a rollback has, and the steps that the rollback and its revert share."""

from cinderbank.restore.pvc.binding import DeletePersistentVolume
from cinderbank.restore.pvc.rollback_set import format_few_names, stage_poll_seconds
from cinderbank.restore.pvc.rollback_steps import DisownPvc, ReleasePvc, StopPods, WakeStatefulSet
from cinderbank.restore.pvc_state import PvcMode, RollbackState
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import PersistentVolumeFacts, PvcFacts, is_bound
from cinderbank.runs.state import required
from cinderbank.runs.steps import Step, Wait
from cinderbank.runs.transport.device import ATTACHED


def was_volume_bound(o: RestoreObserved) -> bool:
    """Return True once a PVC is, or was, bound to the reserved volume. From then on the volume is the user's."""
    volume, pvc = o.persistent_volume, o.pvc
    if volume is None or o.request.mode is PvcMode.CREATE or not is_reserved_for_us(o, volume):
        return False
    if pvc is not None and volume.pvc_uid == pvc.uid:
        return o.state.outcome is not None or (pvc.phase == "Bound" and is_bound(pvc, volume))
    return bool(volume.pvc_uid) and o.request.undoes is None  # a retained volume names its last PVC


def is_reserved_for_us(o: RestoreObserved, volume: PersistentVolumeFacts) -> bool:
    is_ours = o.request.undoes is not None or volume.restore_uid == o.identity.uid
    return is_ours and volume.names_pvc(o.identity.namespace, required(o.request.pvc).name)


def is_volume_given_away(o: RestoreObserved) -> bool:
    """Return True if someone has taken the new volume out of this restore's reservation, so that any PVC may have
    written to it. They have changed the claimRef of its PersistentVolume, or have replaced that by another one."""
    pv = o.persistent_volume
    if pv is None:
        return _is_used_without_its_pv(o)
    has_our_volume = pv.restore_uid == o.identity.uid or pv.volume_handle == o.state.created_volume_id
    return has_our_volume and not is_reserved_for_us(o, pv)


def _is_used_without_its_pv(o: RestoreObserved) -> bool:
    """A PersistentVolume with another name cannot be looked up, but nothing else attaches a finished volume."""
    had_pv = intents.made_something(o.state, intents.PERSISTENT_VOLUME)
    if not had_pv or intents.find(o.state, DeletePersistentVolume.intent):
        return False  # the attachment is that of a Job, or the last one of the PVC that the clean-up has deleted
    return any(each.id == o.state.created_volume_id and each.status in ATTACHED for each in o.volumes)


def old_pvc(o: RestoreObserved, rollback: RollbackState) -> PvcFacts | None:
    return o.pvc if o.pvc is not None and o.pvc.uid == rollback.pvc_uid else None


def has_new_volume(o: RestoreObserved) -> bool:
    """Return True if a PVC was bound to the reserved volume, unless a revert has deleted that PVC."""
    if not was_volume_bound(o):
        return False
    volume = required(o.persistent_volume)
    return not volume.kept_by or (o.pvc is not None and not o.pvc.deleting and is_bound(o.pvc, volume))


def may_abandon(o: RestoreObserved) -> bool:
    """Return True if a rollback that cannot give its PVC a volume may end. Ending lifts the admission guard, so a
    cancel is not enough while the next PVC would get an empty volume."""
    return o.identity.deleting or (o.request.cancel and o.pvc is not None and not o.pvc.deleting)


def retained_note(o: RestoreObserved) -> str:
    return f"; its old volume is retained as PersistentVolume {o.old_volume.name}" if o.old_volume else ""


def stop_pods(o: RestoreObserved, rollback: RollbackState) -> Step | None:
    """Return the next step to stop the Pods of a PVC that is already being deleted. None once no Pod uses it."""
    if not o.pods:
        return None
    if running := tuple(each for each in o.pods if not each.deleting):
        return StopPods(running)
    message = f"waiting until these Pods have ended: {format_few_names([each.name for each in o.pods])}"
    return Wait(max(stage_poll_seconds(o, rollback), 1.0), "StoppingPods", message)


def remove_pvc(o: RestoreObserved, rollback: RollbackState, pvc: PvcFacts) -> Step:
    """Return the next step towards the removal of a PVC, which must already be Terminating."""
    if step := stop_pods(o, rollback):
        return step
    if pvc.is_held:
        return ReleasePvc(pvc)
    message = f'the old PVC "{pvc.name}" still has the finalizers {", ".join(pvc.finalizers)}'
    return Wait(stage_poll_seconds(o, rollback), "BindingClaim", message)


def hand_back_pvc(o: RestoreObserved, rollback: RollbackState) -> Step | None:
    """Return the next step to hand a bound PVC back to the application's controllers, or None."""
    if rollback.stateful_set:
        return WakeStatefulSet(rollback)
    if o.pvc is not None and o.pvc.restore_uid == o.identity.uid and o.pvc.is_managed_by_restore:
        return DisownPvc(o.pvc)
    return None
