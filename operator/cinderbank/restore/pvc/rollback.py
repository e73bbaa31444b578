"""Waits until a PVC has the reserved volume, and in the mode Replace recreates the PVC on it (a rollback).

| stage | once all members of the set have reached it, each of them |
|---|---|
| Reserved: the new volume is complete, the old one is retained | checks for obstacles (`rollback_checks`), and commits |
| Committed: it ends only together with its set | checks again, puts a finalizer on its PVC, and deletes the PVC |
| Closed: no new Pod can use the old PVC | deletes the Pods that use it |
| Stopped: none does | removes the finalizer, creates the PVC again, and waits until it is bound |

So nothing is deleted before every new volume is complete, and no Pod starts on a new volume while another runs on an
old one. An admission policy refuses the PVC from every other creator meanwhile. A committed rollback that is stuck or
canceled continues in `rollback_revert`. ADRs 32 and 44 have the reasons.
"""

from dataclasses import replace

from cinderbank.errors import CinderbankError, InvalidSpec, ResourceFailed, Unavailable
from cinderbank.facts import GIB, VolumeFacts
from cinderbank.restore.handover import release_transfer_resources, restored_outcome
from cinderbank.restore.pvc.binding import pv_taken_error, pvc_mismatches
from cinderbank.restore.pvc.checks import new_persistent_volume
from cinderbank.restore.pvc.extension import is_between_persistent_volumes, next_step_for_extension
from cinderbank.restore.pvc.reservation import (
    advance_to_reserved,
    check_old_volume,
    other_volume_message,
    retain_old_volume,
)
from cinderbank.restore.pvc.rollback_binding import (
    hand_back_pvc,
    has_new_volume,
    is_reserved_for_us,
    is_volume_given_away,
    may_abandon,
    old_pvc,
    remove_pvc,
    retained_note,
    stop_pods,
    was_volume_bound,
)
from cinderbank.restore.pvc.rollback_checks import (
    MAX_BLOCKED_SECONDS,
    find_obstacle,
    missing_guard_error,
    with_metadata_of,
)
from cinderbank.restore.pvc.rollback_revert import next_step_for_revert, record_decision, revert_if_stuck
from cinderbank.restore.pvc.rollback_set import (
    broken_set_error,
    format_few_names,
    has_reached,
    other_members,
    stage_poll_seconds,
    wait_for_members,
    wait_for_set,
)
from cinderbank.restore.pvc.rollback_steps import (
    Advance,
    ClosePvc,
    CloseVolume,
    HoldPvc,
    RecreatePvc,
    ReleasePvc,
    ReopenVolume,
    ReserveAgain,
    UnkeepVolume,
)
from cinderbank.restore.pvc_state import ROLLBACK_BLOCKED, PvcMode, RollbackDecision, RollbackStage, RollbackState
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import NewPvc, PvcFacts, is_bound
from cinderbank.runs.rules import UNUSABLE_VOLUME, first_usable
from cinderbank.runs.state import Phase, RunOutcome, required
from cinderbank.runs.steps import BackOff, Conclude, Step, Wait

MAX_PVC_POLL_SECONDS = 300.0
"""Thousands of restores may wait for a GitOps sync. The watch of PVCs wakes them earlier. PersistentVolumes are not
watched, so a client reads them itself before it relies on a reservation."""
WAITING_FOR_PVC = "WaitingForClaim"
CHECK_SECONDS = 5.0


def next_step_for_rollback(o: RestoreObserved) -> Step | None:
    """Return the next step of a restore that has reserved its volume. None if it has not, or may be canceled now."""
    rollback = o.state.rollback
    if rollback is None:
        return advance_to_reserved(o) if o.state.pvc and o.request.undoes is None and was_volume_bound(o) else None
    if o.request.mode is PvcMode.RESERVE:
        return _wait_for_pvc(o, rollback)
    if rollback.stage is RollbackStage.RESERVED:
        return _step_when_reserved(o, rollback)
    return next_step_for_revert(o, rollback) or revert_if_stuck(o, rollback, _STAGES[rollback.stage](o, rollback))


def _wait_for_pvc(o: RestoreObserved, rollback: RollbackState) -> Step | None:
    if was_volume_bound(o):
        return _complete(o)
    if o.is_canceled:
        return None
    if not is_between_persistent_volumes(o):
        _require_reserved(o)
    if step := next_step_for_extension(o, _find_new_volume(o)):
        return step
    name = required(o.state.pvc).name
    seconds = _pvc_poll_seconds(o, rollback)
    waiting = Wait(seconds, WAITING_FOR_PVC, f'the volume is reserved; a PVC named "{name}" will get it')
    problem = _binding_error(o)
    return release_transfer_resources(o) or (BackOff(problem) if problem else waiting)


def _pvc_poll_seconds(o: RestoreObserved, rollback: RollbackState) -> float:
    has_work_left = o.pvc is not None or o.state.failures or intents.has_delta_snapshot(o.state)
    if o.are_pvcs_watched and not has_work_left:
        return MAX_PVC_POLL_SECONDS
    return min(max((o.now - rollback.at).total_seconds() / 20, 0.5), MAX_PVC_POLL_SECONDS)


def _step_when_reserved(o: RestoreObserved, rollback: RollbackState) -> Step | None:
    """Return the next step towards committing the rollback, or None if it is canceled. Raise if it cannot commit."""
    set_error = broken_set_error(o)
    if was_volume_bound(o) and (set_error or o.is_canceled):
        return _complete(o)  # the user has recreated this PVC, and may have written to the new volume
    if o.is_canceled:
        return None
    if set_error:
        raise set_error
    _require_reserved(o)
    _require_usable_volume(o)
    if o.pvc is not None:  # a PVC that was deleted meanwhile is recreated: its old volume is already retained
        check_old_volume(o)
    if mismatch := _mismatch_error(o):
        raise mismatch
    if step := retain_old_volume(o):
        return step
    if waiting := wait_for_set(o, rollback):
        return release_transfer_resources(o) or waiting
    if found := _find_obstacle(o) or missing_guard_error(o):
        # The transfer may have taken hours, and a finalizer often goes within minutes.
        if o.state.delay is None or o.state.delay.held_seconds < MAX_BLOCKED_SECONDS:
            return Wait(CHECK_SECONDS, ROLLBACK_BLOCKED, found.message)
        raise InvalidSpec(f"nothing was replaced, because {found.message}", reason=found.reason)
    is_old = o.pvc is not None and rollback.old_volume and o.pvc.volume_name == rollback.old_volume
    return _advance(o, rollback, RollbackStage.COMMITTED, o.pvc if is_old else None)


def _step_when_committed(o: RestoreObserved, rollback: RollbackState) -> Step:
    """Return the next step to put our finalizer on the old PVC and delete it, once all of the set are committed."""
    pvc = old_pvc(o, rollback)
    has_begun = bool(pvc and pvc.is_held) or any(has_reached(each, RollbackStage.CLOSED) for each in other_members(o))
    if not has_begun and rollback.decision is not RollbackDecision.CONFIRMED:
        if set_error := broken_set_error(o):
            return BackOff(Unavailable(set_error.message, reason=set_error.reason))
        if waiting := wait_for_set(o, rollback):
            return waiting
    if step := retain_old_volume(o) or _reserve_again(o):
        return step
    if pvc is not None and not pvc.deleting:
        if found := _mismatch_error(o) or _find_obstacle(o):
            return Wait(CHECK_SECONDS, ROLLBACK_BLOCKED, found.message)
        return _reopen_volume(o) or (ClosePvc(pvc) if pvc.is_held else HoldPvc(pvc))
    return _reopen_volume(o) or _advance(o, rollback, RollbackStage.CLOSED, pvc)


def _advance(o: RestoreObserved, rollback: RollbackState, stage: RollbackStage, pvc: PvcFacts | None) -> Advance:
    """Return the step that enters `stage`, and records the old PVC and its workload as they are now."""
    owners = [*(o.checks.templates if o.checks else ()), *(each.stateful_set for each in o.pods)]
    rollback = replace(
        rollback,
        stage=stage,
        at=o.now,
        stateful_set=max([rollback.stateful_set, *owners]),
        restarts_pods=rollback.restarts_pods or any(each.has_controller and not each.has_ended for each in o.pods),
    )
    if pvc is not None:
        rollback = replace(rollback, pvc_uid=pvc.uid, pvc_fields=pvc.fields)
    return Advance(rollback, with_metadata_of(pvc, required(o.state.pvc)))


def _find_obstacle(o: RestoreObserved) -> InvalidSpec | None:
    if was_volume_bound(o):
        return None  # this PVC is not deleted
    return find_obstacle(o, required(o.state.pvc), required(o.persistent_volume).size_gib)


def needs_checks(o: RestoreObserved) -> bool:
    """Return True if the next step may commit the rollback, delete its PVC, or agree to a revert."""
    rollback = required(o.state.rollback)
    if rollback.stage is RollbackStage.RESERVED:
        return wait_for_set(o, rollback) is None
    pvc = old_pvc(o, rollback)
    return rollback.decision is RollbackDecision.WITHDRAWING or (pvc is not None and not pvc.deleting)


def _step_when_closed(o: RestoreObserved, rollback: RollbackState) -> Step:
    stopping = stop_pods(o, rollback) if old_pvc(o, rollback) else None
    return wait_for_set(o, rollback) or stopping or Advance(replace(rollback, stage=RollbackStage.STOPPED, at=o.now))


def _step_when_stopped(o: RestoreObserved, rollback: RollbackState) -> Step:
    """Return the next step to recreate the PVC on the new volume, once all Pods of the set have stopped."""
    if waiting := wait_for_set(o, rollback):
        return waiting
    if old := old_pvc(o, rollback):
        return retain_old_volume(o) or _reserve_again(o) or _reopen_volume(o) or remove_pvc(o, rollback, old)
    if has_new_volume(o):
        return _confirm(o, rollback) or _complete(o)
    if o.pvc is not None and o.pvc.deleting and o.pvc.restore_uid == o.identity.uid:
        return remove_pvc(o, rollback, o.pvc)  # a revert had begun when a Pod was scheduled
    problem = _binding_error(o)
    step = _reserve_again(o) or _reopen_volume(o) or (BackOff(problem) if problem else None)
    if isinstance(step, BackOff) and may_abandon(o) and rollback.decision is RollbackDecision.CONFIRMED:
        # Not after a failed request: without the reserved volume the next PVC would get an empty one.
        message = (
            f'canceled, because the PVC "{required(o.state.pvc).name}" could not get the new volume{retained_note(o)}'
        )
        return Conclude(RunOutcome(Phase.CANCELED, "Canceled", message, o.now))
    if step:
        return step
    plan = required(o.state.pvc)
    if o.pvc is None and not required(o.persistent_volume).pvc_uid:
        size_gib = required(o.persistent_volume).size_gib
        return RecreatePvc(NewPvc(plan, size_gib, o.identity.uid, rollback.pvc_fields))
    return Wait(
        stage_poll_seconds(o, rollback),
        "BindingClaim",
        f'waiting for Kubernetes to bind the PVC "{plan.name}" to {plan.persistent_volume}',
    )


def _confirm(o: RestoreObserved, rollback: RollbackState) -> Step | None:
    if rollback.decision is RollbackDecision.CONFIRMED:
        return None
    if _find_new_volume(o) is None:
        return _back_off_for_lost_volume(o)
    pending = [each for each in other_members(o) if not each.outcome and each.decision is not RollbackDecision.BOUND]
    if pending and rollback.decision is None:
        return record_decision(o, rollback, RollbackDecision.BOUND)
    return wait_for_members(o, rollback, pending, RollbackDecision.BOUND) or record_decision(
        o, rollback, RollbackDecision.CONFIRMED
    )


_STAGES = {
    RollbackStage.COMMITTED: _step_when_committed,
    RollbackStage.CLOSED: _step_when_closed,
    RollbackStage.STOPPED: _step_when_stopped,
}


def _require_reserved(o: RestoreObserved) -> None:
    volume = o.persistent_volume
    if volume is None or volume.deleting:
        raise ResourceFailed(f"PersistentVolume {o.new_volume_name} was deleted", reason="PersistentVolumeGone")
    if not is_reserved_for_us(o, volume):
        raise pv_taken_error(volume.name)


def _require_usable_volume(o: RestoreObserved) -> None:
    if _find_new_volume(o) is None:
        raise ResourceFailed("the volume for the PVC was deleted in Cinder, or has failed", reason="VolumeFailed")


def _mismatch_error(o: RestoreObserved) -> InvalidSpec | None:
    """Return an error if the PVC no longer fits, as after a resize. Recreated, it would be unbound or empty."""
    if o.pvc is None or was_volume_bound(o):
        return None
    plan, gib = required(o.state.pvc), required(o.persistent_volume).size_gib
    lowers_request = o.request.undoes is not None and plan.request == f"{gib}Gi"
    recreated = replace(o.pvc, requested_bytes=gib * GIB) if lowers_request else o.pvc
    if problems := pvc_mismatches(recreated, plan, gib):
        return InvalidSpec(
            f'nothing was replaced, because PersistentVolumeClaim "{o.pvc.name}" does not match the new volume:'
            f" {'; '.join(problems)}. Start a new restore",
            reason="ClaimIncompatible",
        )
    return None


def _find_new_volume(o: RestoreObserved) -> VolumeFacts | None:
    """Return the Cinder volume that the PersistentVolume names, if it is usable. A copy may have our tag too."""
    volume_id = o.persistent_volume.volume_handle if o.persistent_volume else o.state.created_volume_id
    ours = [each for each in o.volumes if each.id == volume_id]
    found = first_usable([o.kept_volume] if o.kept_volume else ours, UNUSABLE_VOLUME)
    return None if found is None or found.status in UNUSABLE_VOLUME else found


def _reserve_again(o: RestoreObserved) -> Step | None:
    """Recreate a deleted PersistentVolume, or back off, since a new PVC would get an empty volume. None if intact."""
    pv, volume = o.persistent_volume, _find_new_volume(o)
    if was_volume_bound(o) or (volume and pv and not pv.deleting and is_reserved_for_us(o, pv)):
        return None
    if pv is None and volume is not None and o.request.undoes is None:
        return ReserveAgain(new_persistent_volume(o, required(o.state.pvc), volume))
    return _back_off_for_lost_volume(o)


def _back_off_for_lost_volume(o: RestoreObserved) -> BackOff:
    message = f"PersistentVolume {o.new_volume_name} or its volume was deleted or changed during the restore"
    return BackOff(Unavailable(message, reason="SwapBroken"))


def _reopen_volume(o: RestoreObserved) -> ReopenVolume | None:
    """Return the step that unbinds a released, retained volume from its last PVC, so that the next PVC gets it."""
    volume = o.persistent_volume
    if volume is None or not volume.kept_by or not volume.pvc_uid or volume.phase != "Released":
        return None
    return None if o.pvc and o.pvc.uid == volume.pvc_uid else ReopenVolume(volume)


def _binding_error(o: RestoreObserved) -> CinderbankError | None:
    """Return why Kubernetes does not bind the existing PVC to the reserved volume, or None."""
    pvc, plan, volume = o.pvc, required(o.state.pvc), o.persistent_volume
    if pvc is None or pvc.deleting or volume is None:
        return None
    if pvc.volume_name not in ("", plan.persistent_volume):
        return Unavailable(other_volume_message(pvc), reason="ClaimHasOtherVolume")
    if problems := pvc_mismatches(pvc, plan, volume.size_gib):
        message = (
            f'PersistentVolumeClaim "{pvc.name}" cannot get the restored volume: {"; ".join(problems)}. Create the PVC'
            " again with other values, enlarge the volume with `cinderbank extend`, or cancel this restore"
        )
        return Unavailable(message, reason="ClaimIncompatible")
    return None


def _complete(o: RestoreObserved) -> Step:
    _require_usable_volume(o)
    pv, rollback, name = required(o.persistent_volume), required(o.state.rollback), required(o.state.pvc).name
    if step := hand_back_pvc(o, rollback):
        return step
    if pv.kept_by and (o.request.undoes is not None or pv.kept_by == o.identity.uid):
        return UnkeepVolume(pv)
    notes = retained_note(o)
    if failed := [each.name for each in other_members(o) if each.outcome not in ("", Phase.COMPLETED)]:
        notes += f"; but these PVCs of its set were not rolled back: {format_few_names(failed)}"
    if o.request.cancel and rollback.decision:
        notes += "; it was too late to cancel, so use `cinderbank rollback --undo` to revert it"
    if o.request.undoes is not None:
        message = f'the PVC "{name}" has its volume {pv.volume_handle} ({pv.name}) again{notes}'
        return Conclude(RunOutcome(Phase.COMPLETED, "Undone", message, o.now))
    if o.state.is_empty:
        message = f'the bank has no backup of the PVC "{name}", so it was given the empty volume {pv.volume_handle}'
        return Conclude(RunOutcome(Phase.COMPLETED, "CreatedEmpty", message, o.now))
    reason = "Replaced" if o.request.mode is PvcMode.REPLACE else "Restored"
    return Conclude(restored_outcome(o, reason, f'the PVC "{name}" has the restored volume {pv.volume_handle}{notes}'))


def clean_up_rollback(o: RestoreObserved) -> Step | None:
    """Return the next step to reset the PVC and its old volume to their original state, if they are still bound."""
    pvc, old = o.pvc, o.old_volume
    if step := _close_volume(o):
        return step
    if o.request.mode is not PvcMode.REPLACE or pvc is None:
        return None
    if pvc.is_held and o.state.rollback is not None and pvc.uid == o.state.rollback.pvc_uid:
        return ReleasePvc(pvc)
    is_untouched = old is not None and is_bound(pvc, old) and not pvc.deleting
    return UnkeepVolume(old) if old is not None and is_untouched and old.kept_by == o.identity.uid else None


def _close_volume(o: RestoreObserved) -> CloseVolume | None:
    """After an unfinished rollback, make a reopened volume unbindable: a recreated namespace must not get it."""
    volume, old, rollback = o.persistent_volume, o.old_volume, o.state.rollback
    if rollback is None or rollback.stage is RollbackStage.RESERVED:
        return None
    if old is not None and old.is_reopened and old.kept_by == o.identity.uid:
        return CloseVolume(old, o.identity.uid)
    if volume is None or not volume.is_reopened or not is_reserved_for_us(o, volume) or must_leave_volume(o):
        return None
    was_bound = o.request.undoes is not None or rollback.decision is RollbackDecision.CONFIRMED
    return CloseVolume(volume, o.identity.uid) if was_bound else None


def must_leave_volume(o: RestoreObserved) -> bool:
    """Return True if a failed restore must not delete its volume: a PVC may have it, or would get an empty one."""
    if was_volume_bound(o) or is_volume_given_away(o):
        return True  # it may have data that no backup has
    state, outcome = o.state.rollback, o.state.outcome
    is_half_done = (
        state is not None
        and state.stage.has_reached(RollbackStage.CLOSED)
        and state.decision is not RollbackDecision.REVERTING
    )
    return is_half_done and outcome is not None and outcome.phase is Phase.FAILED
