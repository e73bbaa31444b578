"""Decides whether a set keeps its new volumes, and otherwise gives all of its PVCs their old volumes back.

| status.swap.decision | this member | next |
|---|---|---|
| Bound | has its new volume | Confirmed, once all are Bound |
| Confirmed | keeps it, so every member must | completes |
| Withdrawing | deletes its new PVC, if it has created one | Withdrawn; Confirmed if a Pod is scheduled on that PVC |
| Withdrawn | has no PVC on which a Pod could start with new data | Reverting, once all are Withdrawn |
| Reverting | creates the PVC on its old volume | fails, once all are Reverting |

A Withdrawn member becomes Confirmed only after another one has. So Confirmed and Reverting never meet in one set,
however late the members see each other.
"""

from __future__ import annotations

from dataclasses import replace

from cinderbank.errors import Unavailable
from cinderbank.restore.pvc.swap_binding import (
    has_new_volume,
    is_abandoned,
    is_taken,
    kept_note,
    old_claim,
    remove_claim,
    return_claim,
)
from cinderbank.restore.pvc.swap_checks import PATIENCE_SECONDS
from cinderbank.restore.pvc.swap_set import has_reached, other_members, stage_poll_seconds, wait_for_members
from cinderbank.restore.pvc.swap_steps import Advance, CloseClaim, KeepVolume, RecreateClaim, ReleaseClaim, ReopenVolume
from cinderbank.restore.pvc_state import MOST_CAUSE_CHARACTERS, PUTTING_BACK, Decision, Peer, Swap, SwapStage
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import NewClaim, PersistentVolumeFacts, is_bound
from cinderbank.runs.state import DelayState, Outcome, Phase, known
from cinderbank.runs.steps import BackOff, Conclude, Effect, Step, Wait

FAILURES = 6
"""So many in a row take a minute or more. Fewer revert nothing, even after a long wait for the set."""


def decide(o: RestoreObserved, swap: Swap, decision: Decision, cause: str = "") -> Advance:
    cause = swap.cause or cause[:MOST_CAUSE_CHARACTERS]
    return Advance(replace(swap, decision=decision, cause=cause))


def turns_back(o: RestoreObserved) -> bool:
    """True if `put_back_step` has the next step, for which the cloud need not answer."""
    swap = known(o.memory.swap)
    if swap.stage is SwapStage.RESERVED or swap.decision is Decision.CONFIRMED:
        return False
    return swap.decision in PUTTING_BACK or bool(_cause(o))


def _cause(o: RestoreObserved) -> str:
    if o.request.cancel:
        return "it was canceled"
    leaving = (f"VolumeRestore {each.name} of its set cannot continue" for each in other_members(o) if each.gives_up)
    return o.cloud_failure or next(leaving, "")


def put_back_step(o: RestoreObserved, swap: Swap) -> Step | None:
    """The next step of a committed swap that does not simply go forward."""
    if swap.decision is Decision.CONFIRMED:
        return None
    if swap.decision is Decision.REVERTING:
        return _revert(o, swap)
    others = other_members(o)
    if swap.decision is Decision.WITHDRAWN and any(each.decision is Decision.REVERTING for each in others):
        return decide(o, swap, Decision.REVERTING)
    if _is_too_late(o, swap):
        return decide(o, swap, Decision.CONFIRMED)
    if swap.decision is Decision.WITHDRAWN:
        behind = [each for each in others if not each.outcome and each.decision is not Decision.WITHDRAWN]
        return wait_for_members(o, swap, behind, Decision.WITHDRAWN) or decide(o, swap, Decision.REVERTING)
    if swap.decision is Decision.WITHDRAWING:
        return _withdraw(o, swap)
    return decide(o, swap, Decision.WITHDRAWING, cause) if (cause := _cause(o)) else None


def unless_stuck(o: RestoreObserved, swap: Swap, step: Step) -> Step:
    """The step forward, or the beginning of a put-back. A member that only waits for another leaves that to it."""
    if swap.decision is Decision.CONFIRMED:
        return step
    if isinstance(step, BackOff):
        return decide(o, swap, Decision.WITHDRAWING, step.error.message)
    seconds = PATIENCE_SECONDS + max((each.grace_seconds for each in o.pods), default=0)
    if (o.now - (swap.changed_at or swap.at)).total_seconds() < seconds:
        return step
    delay = o.memory.delay
    if isinstance(step, Wait) and step.reason != "WaitingForSet":
        why = step.message
    elif isinstance(step, Effect) and o.memory.failures >= FAILURES and delay and delay.state is DelayState.FAILING:
        why = delay.message
    else:
        return step
    return decide(o, swap, Decision.WITHDRAWING, f"it made no progress for {seconds} s: {why}")


def _is_too_late(o: RestoreObserved, swap: Swap) -> bool:
    others, ours = other_members(o), known(o.request.claim).set
    if any(map(_is_confirmed, others)):
        return True
    if swap.stage is SwapStage.STOPPED and ours is not None and len(others) + 1 < ours.size:
        return True  # from this stage on, only a Confirmed member ends before the others have decided
    if swap.decision is Decision.WITHDRAWN:
        return False
    if swap.decision is Decision.WITHDRAWING and _has_no_way_back(o, swap):
        return True
    if swap.stage is SwapStage.COMMITTED or not is_taken(o):
        return False
    if o.claim is None:
        return has_new_volume(o)
    return bool(o.pods) or o.claim.restore_uid != o.identity.uid  # the PVC of another creator is never deleted


def _has_no_way_back(o: RestoreObserved, swap: Swap) -> bool:
    """Without the guard, another controller would create the PVC before the old volume is free, and get the new one."""
    old = old_claim(o, swap)
    if not swap.claim_uid or (old is not None and not old.deleting):
        return False
    is_unguarded = o.checks is not None and not (o.checks.is_guarded or o.checks.refusal)
    return is_unguarded or o.old_volume is None or o.old_volume.deleting


def _is_confirmed(peer: Peer) -> bool:
    """An earlier release completes a member without a decision."""
    is_swapped = peer.outcome == Phase.COMPLETED and has_reached(peer, SwapStage.STOPPED)
    return is_swapped or peer.decision is Decision.CONFIRMED


def _withdraw(o: RestoreObserved, swap: Swap) -> Step:
    claim, volume = o.claim, o.persistent_volume
    if claim is None or claim.restore_uid != o.identity.uid:
        return decide(o, swap, Decision.WITHDRAWN)
    if volume is not None and volume.restore_uid == o.identity.uid and not volume.kept_by:
        return KeepVolume(volume, o.identity.uid)  # otherwise the driver may delete it with the PVC
    if not claim.deleting:
        return CloseClaim(claim)
    # Kubernetes keeps it while a scheduled Pod uses it, so its end proves that none does.
    return Wait(stage_poll_seconds(o, swap), "BindingClaim", f'the new PVC "{claim.name}" is being deleted')


def _revert(o: RestoreObserved, swap: Swap) -> Step:
    step = _bind_old_volume(o, swap) if swap.old_volume else None
    name = known(o.memory.claim).name
    if isinstance(step, BackOff) and is_abandoned(o):
        state = f'the PVC "{name}" could not get its old volume{kept_note(o)}'
    elif step := step or return_claim(o, swap):
        return step
    elif swap.old_volume:
        state = f'the PVC "{name}" has its old volume {swap.old_volume}'
    else:
        state = f'the PVC "{name}" had no volume before'
    behind = [each for each in other_members(o) if not each.outcome and each.decision is not Decision.REVERTING]
    if is_taken(o):
        state += f"; the new volume was bound, so it stays as PersistentVolume {o.new_volume_name}"
    phase, reason = (Phase.CANCELED, "Canceled") if o.request.cancel else (Phase.FAILED, "SwapReverted")
    outcome = Outcome(phase, reason, f"{state}. The rollback was reverted because {swap.cause}", o.now)
    return wait_for_members(o, swap, behind, Decision.REVERTING) or Conclude(outcome)


def _bind_old_volume(o: RestoreObserved, swap: Swap) -> Step | None:
    """None once the PVC is bound to it."""
    claim, volume, name = o.claim, o.old_volume, known(o.memory.claim).name
    if (old := old_claim(o, swap)) and not old.deleting:
        return ReleaseClaim(old) if old.is_held else None
    if volume is None or volume.deleting:
        return BackOff(Unavailable(f"the old PersistentVolume {swap.old_volume} was deleted", reason="SwapBroken"))
    if old:
        return remove_claim(o, swap, old)
    if claim is not None and claim.phase == "Bound" and is_bound(claim, volume):
        return None
    if claim is not None and claim.volume_name not in ("", volume.name):
        message = (
            f'the PVC "{name}" was created by someone else, and has the volume "{claim.volume_name}", which may be empty.'
            " Delete that PVC and its Pods, and the operator creates it on its old volume"
        )
        return BackOff(Unavailable(message, reason="ClaimHasOtherVolume"))
    if volume.claim_uid and volume.phase == "Released":
        return ReopenVolume(volume)
    if claim is None and not volume.claim_uid:
        return RecreateClaim(_claim_on(volume, o, swap))
    return Wait(
        stage_poll_seconds(o, swap), "BindingClaim", f'waiting for Kubernetes to bind the PVC "{name}" to {volume.name}'
    )


def _claim_on(volume: PersistentVolumeFacts, o: RestoreObserved, swap: Swap) -> NewClaim:
    """Without the class and modes that spec may have asked for the new volume."""
    plan = known(o.memory.claim)
    claim = replace(
        plan,
        persistent_volume=volume.name,
        storage_class=volume.storage_class,
        access_modes=tuple(each for each in plan.access_modes if each in volume.access_modes) or volume.access_modes,
        volume_mode=volume.volume_mode,
    )
    return NewClaim(claim, volume.size_gib, o.identity.uid, swap.claim_fields)
