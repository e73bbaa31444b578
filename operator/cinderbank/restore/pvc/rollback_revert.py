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

from dataclasses import replace

from cinderbank.errors import Unavailable
from cinderbank.restore.pvc.rollback_binding import (
    hand_back_pvc,
    has_new_volume,
    may_abandon,
    old_pvc,
    remove_pvc,
    retained_note,
    was_volume_bound,
)
from cinderbank.restore.pvc.rollback_checks import MAX_BLOCKED_SECONDS
from cinderbank.restore.pvc.rollback_set import has_reached, other_members, stage_poll_seconds, wait_for_members
from cinderbank.restore.pvc.rollback_steps import Advance, ClosePvc, KeepVolume, RecreatePvc, ReleasePvc, ReopenVolume
from cinderbank.restore.pvc_state import (
    MAX_CAUSE_CHARACTERS,
    REVERT_DECISIONS,
    PeerRestore,
    RollbackDecision,
    RollbackStage,
    RollbackState,
)
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import NewPvc, PersistentVolumeFacts, is_bound
from cinderbank.runs.state import DelayState, Phase, RunOutcome, required
from cinderbank.runs.steps import BackOff, Conclude, Effect, Step, Wait

MIN_FAILURES_TO_REVERT = 6
"""This many consecutive failures take at least a minute. Fewer revert nothing, even after a long wait for the set."""


def record_decision(o: RestoreObserved, state: RollbackState, decision: RollbackDecision, cause: str = "") -> Advance:
    cause = state.cause or cause[:MAX_CAUSE_CHARACTERS]
    return Advance(replace(state, decision=decision, cause=cause))


def should_revert(o: RestoreObserved) -> bool:
    """Return True if a committed rollback is being reverted, or has cause to be. A revert does not need the cloud."""
    rollback = required(o.state.rollback)
    if rollback.stage is RollbackStage.RESERVED or rollback.decision is RollbackDecision.CONFIRMED:
        return False
    return rollback.decision in REVERT_DECISIONS or bool(_revert_cause(o))


def _revert_cause(o: RestoreObserved) -> str:
    if o.request.cancel:
        return "it was canceled"
    causes = (f"VolumeRestore {each.name} of its set cannot continue" for each in other_members(o) if each.has_given_up)
    return o.cloud_failure or next(causes, "")


def next_step_for_revert(o: RestoreObserved, state: RollbackState) -> Step | None:
    """Return the next step to revert a committed rollback, or to confirm it if that is too late. None to continue."""
    if state.decision is RollbackDecision.CONFIRMED:
        return None
    if state.decision is RollbackDecision.REVERTING:
        return _revert(o, state)
    others = other_members(o)
    if state.decision is RollbackDecision.WITHDRAWN and any(it.decision is RollbackDecision.REVERTING for it in others):
        return record_decision(o, state, RollbackDecision.REVERTING)
    if _is_too_late_to_revert(o, state):
        return record_decision(o, state, RollbackDecision.CONFIRMED)
    if state.decision is RollbackDecision.WITHDRAWN:
        pending = [it for it in others if not it.outcome and it.decision is not RollbackDecision.WITHDRAWN]
        return wait_for_members(o, state, pending, RollbackDecision.WITHDRAWN) or record_decision(
            o, state, RollbackDecision.REVERTING
        )
    if state.decision is RollbackDecision.WITHDRAWING:
        return _withdraw(o, state)
    return record_decision(o, state, RollbackDecision.WITHDRAWING, cause) if (cause := _revert_cause(o)) else None


def revert_if_stuck(o: RestoreObserved, rollback: RollbackState, step: Step) -> Step:
    """Return `step`, or begin a revert if the rollback is stuck. Waiting for another member does not count as stuck."""
    if rollback.decision is RollbackDecision.CONFIRMED:
        return step
    if isinstance(step, BackOff):
        return record_decision(o, rollback, RollbackDecision.WITHDRAWING, step.error.message)
    seconds = MAX_BLOCKED_SECONDS + max((each.grace_seconds for each in o.pods), default=0)
    if (o.now - (rollback.changed_at or rollback.at)).total_seconds() < seconds:
        return step
    delay = o.state.delay
    if isinstance(step, Wait) and step.reason != "WaitingForSet":
        cause = step.message
    elif (
        isinstance(step, Effect)
        and o.state.failures >= MIN_FAILURES_TO_REVERT
        and delay
        and delay.state is DelayState.FAILING
    ):
        cause = delay.message
    else:
        return step
    return record_decision(o, rollback, RollbackDecision.WITHDRAWING, f"it made no progress for {seconds} s: {cause}")


def _is_too_late_to_revert(o: RestoreObserved, rollback: RollbackState) -> bool:
    others, own_set = other_members(o), required(o.request.pvc).set
    if any(map(_is_confirmed, others)):
        return True
    if rollback.stage is RollbackStage.STOPPED and own_set is not None and len(others) + 1 < own_set.size:
        return True  # from this stage on, only a Confirmed member ends before the others have decided
    if rollback.decision is RollbackDecision.WITHDRAWN:
        return False
    if rollback.decision is RollbackDecision.WITHDRAWING and _cannot_rebind_old_volume(o, rollback):
        return True
    if rollback.stage is RollbackStage.COMMITTED or not was_volume_bound(o):
        return False
    if o.pvc is None:
        return has_new_volume(o)
    return bool(o.pods) or o.pvc.restore_uid != o.identity.uid  # the PVC of another creator is never deleted


def _cannot_rebind_old_volume(o: RestoreObserved, rollback: RollbackState) -> bool:
    """Return True if the old PVC is deleted, and its volume or the admission guard is missing. Without the guard,
    another controller would create the PVC before the old volume is free, and get the new one."""
    old = old_pvc(o, rollback)
    if not rollback.pvc_uid or (old is not None and not old.deleting):
        return False
    is_unguarded = o.checks is not None and not (o.checks.is_guarded or o.checks.refusal)
    return is_unguarded or o.old_volume is None or o.old_volume.deleting


def _is_confirmed(peer: PeerRestore) -> bool:
    """Return True if the peer keeps its new volume. An earlier release completes a member without a decision."""
    is_replaced = peer.outcome == Phase.COMPLETED and has_reached(peer, RollbackStage.STOPPED)
    return is_replaced or peer.decision is RollbackDecision.CONFIRMED


def _withdraw(o: RestoreObserved, rollback: RollbackState) -> Step:
    """Return the next step to delete the new PVC, if this restore has created one, while retaining its volume."""
    pvc, volume = o.pvc, o.persistent_volume
    if pvc is None or pvc.restore_uid != o.identity.uid:
        return record_decision(o, rollback, RollbackDecision.WITHDRAWN)
    if volume is not None and volume.restore_uid == o.identity.uid and not volume.kept_by:
        return KeepVolume(volume, o.identity.uid)  # otherwise the driver may delete it with the PVC
    if not pvc.deleting:
        return ClosePvc(pvc)
    # Kubernetes keeps the PVC while a scheduled Pod uses it, so its disappearance proves that none does.
    return Wait(stage_poll_seconds(o, rollback), "BindingClaim", f'the new PVC "{pvc.name}" is being deleted')


def _revert(o: RestoreObserved, rollback: RollbackState) -> Step:
    step = _bind_old_volume(o, rollback) if rollback.old_volume else None
    name = required(o.state.pvc).name
    if isinstance(step, BackOff) and may_abandon(o):
        state = f'the PVC "{name}" could not get its old volume{retained_note(o)}'
    elif step := step or hand_back_pvc(o, rollback):
        return step
    elif rollback.old_volume:
        state = f'the PVC "{name}" has its old volume {rollback.old_volume}'
    else:
        state = f'the PVC "{name}" had no volume before'
    pending = [it for it in other_members(o) if not it.outcome and it.decision is not RollbackDecision.REVERTING]
    if was_volume_bound(o):
        state += f"; the new volume was bound, so it stays as PersistentVolume {o.new_volume_name}"
    phase, reason = (Phase.CANCELED, "Canceled") if o.request.cancel else (Phase.FAILED, "SwapReverted")
    outcome = RunOutcome(phase, reason, f"{state}. The rollback was reverted because {rollback.cause}", o.now)
    return wait_for_members(o, rollback, pending, RollbackDecision.REVERTING) or Conclude(outcome)


def _bind_old_volume(o: RestoreObserved, state: RollbackState) -> Step | None:
    """Return the next step to give the PVC its old volume again. None once they are bound."""
    pvc, volume, name = o.pvc, o.old_volume, required(o.state.pvc).name
    if (old := old_pvc(o, state)) and not old.deleting:
        return ReleasePvc(old) if old.is_held else None
    if volume is None or volume.deleting:
        return BackOff(Unavailable(f"the old PersistentVolume {state.old_volume} was deleted", reason="SwapBroken"))
    if old:
        return remove_pvc(o, state, old)
    if pvc is not None and pvc.phase == "Bound" and is_bound(pvc, volume):
        return None
    if pvc is not None and pvc.volume_name not in ("", volume.name):
        message = (
            f'the PVC "{name}" was created by someone else, and has the volume "{pvc.volume_name}", which may be empty.'
            " Delete that PVC and its Pods, and the operator creates it on its old volume"
        )
        return BackOff(Unavailable(message, reason="ClaimHasOtherVolume"))
    if volume.pvc_uid and volume.phase == "Released":
        return ReopenVolume(volume)
    if pvc is None and not volume.pvc_uid:
        return RecreatePvc(_pvc_for_old_volume(volume, o, state))
    return Wait(
        stage_poll_seconds(o, state),
        "BindingClaim",
        f'waiting for Kubernetes to bind the PVC "{name}" to {volume.name}',
    )


def _pvc_for_old_volume(volume: PersistentVolumeFacts, o: RestoreObserved, rollback: RollbackState) -> NewPvc:
    """Return the PVC to recreate, with the old volume's class and modes instead of those requested for the new one."""
    plan = required(o.state.pvc)
    pvc = replace(
        plan,
        persistent_volume=volume.name,
        storage_class=volume.storage_class,
        access_modes=tuple(each for each in plan.access_modes if each in volume.access_modes) or volume.access_modes,
        volume_mode=volume.volume_mode,
        request="",
    )
    return NewPvc(pvc, volume.size_gib, o.identity.uid, rollback.pvc_fields)
