"""Which volume the PVC of a swap has, and the steps that the swap and its put-back share."""

from __future__ import annotations

from cinderbank.restore.pvc.swap_set import some_of, stage_poll_seconds
from cinderbank.restore.pvc.swap_steps import DisownClaim, ReleaseClaim, StopPods, WakeStatefulSet
from cinderbank.restore.pvc_state import ClaimMode, Swap
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import ClaimFacts, PersistentVolumeFacts, is_bound
from cinderbank.runs.state import known
from cinderbank.runs.steps import Step, Wait


def is_taken(o: RestoreObserved) -> bool:
    """True once a claim is, or was, bound to the reserved volume. From then on it is the user's."""
    volume, claim = o.persistent_volume, o.claim
    if volume is None or o.request.mode is ClaimMode.CREATE or not is_reserved_for_us(o, volume):
        return False
    if claim is not None and volume.claim_uid == claim.uid:
        return o.memory.outcome is not None or (claim.phase == "Bound" and is_bound(claim, volume))
    return bool(volume.claim_uid) and o.request.undoes is None  # a kept volume names its last claim


def is_reserved_for_us(o: RestoreObserved, volume: PersistentVolumeFacts) -> bool:
    is_ours = o.request.undoes is not None or volume.restore_uid == o.identity.uid
    return is_ours and volume.names_claim(o.identity.namespace, known(o.request.claim).name)


def old_claim(o: RestoreObserved, swap: Swap) -> ClaimFacts | None:
    return o.claim if o.claim is not None and o.claim.uid == swap.claim_uid else None


def has_new_volume(o: RestoreObserved) -> bool:
    """Like `is_taken`, but False if a put-back has deleted the PVC that had the volume."""
    if not is_taken(o):
        return False
    volume = known(o.persistent_volume)
    return not volume.kept_by or (o.claim is not None and not o.claim.deleting and is_bound(o.claim, volume))


def is_abandoned(o: RestoreObserved) -> bool:
    """True if a swap that cannot give its PVC a volume may end. That lifts the guard, so a cancel is not enough while
    the next PVC would get an empty volume."""
    return o.identity.deleting or (o.request.cancel and o.claim is not None and not o.claim.deleting)


def kept_note(o: RestoreObserved) -> str:
    return f"; its old volume is retained as PersistentVolume {o.old_volume.name}" if o.old_volume else ""


def stop_pods(o: RestoreObserved, swap: Swap) -> Step | None:
    """Only for a PVC that is being deleted. None once no Pod uses it."""
    if not o.pods:
        return None
    if running := tuple(each for each in o.pods if not each.deleting):
        return StopPods(running)
    message = f"waiting until these Pods have ended: {some_of([each.name for each in o.pods])}"
    return Wait(max(stage_poll_seconds(o, swap), 1.0), "StoppingPods", message)


def remove_claim(o: RestoreObserved, swap: Swap, claim: ClaimFacts) -> Step:
    """The next step towards the end of a PVC that is being deleted."""
    if step := stop_pods(o, swap):
        return step
    if claim.is_held:
        return ReleaseClaim(claim)
    message = f'the old PVC "{claim.name}" still has the finalizers {", ".join(claim.finalizers)}'
    return Wait(stage_poll_seconds(o, swap), "BindingClaim", message)


def return_claim(o: RestoreObserved, swap: Swap) -> Step | None:
    """Hands a bound PVC back to the controllers of the application."""
    if swap.stateful_set:
        return WakeStatefulSet(swap)
    if o.claim is not None and o.claim.restore_uid == o.identity.uid and o.claim.is_managed_by_restore:
        return DisownClaim(o.claim)
    return None
