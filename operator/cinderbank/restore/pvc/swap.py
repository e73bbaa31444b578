"""Waits until a claim has the reserved volume, and with the mode Replace swaps it for the volume that the claim has.

| stage | once all members of the set have reached it, each of them |
|---|---|
| Reserved: the new volume is whole, the old one is kept | checks for obstacles (restore.pvc.swap_checks), and commits |
| Committed: it ends only together with its set | checks again, puts a finalizer on its claim, and deletes the claim |
| Closed: no new Pod can use the old claim | deletes the Pods that use it |
| Stopped: none does | removes the finalizer, creates the claim again, and waits until it is bound |

So nothing is deleted before every new volume is whole, and no Pod starts on a new volume while another runs on an old
one. An admission policy refuses the claim from every other creator meanwhile. A committed swap that is stuck or canceled
goes on in restore.pvc.swap_revert. ADRs 32 and 44 have the reasons.
"""

from __future__ import annotations

from dataclasses import replace

from cinderbank.errors import CinderbankError, InvalidSpec, ResourceFailed, Unavailable
from cinderbank.facts import VolumeFacts
from cinderbank.restore.handover import give_all_back, restored_outcome
from cinderbank.restore.pvc.binding import mismatches, name_taken
from cinderbank.restore.pvc.checks import new_persistent_volume
from cinderbank.restore.pvc.reservation import first_stage, has_other_volume, keep_old, refuse_changed
from cinderbank.restore.pvc.swap_binding import (
    has_new_volume,
    is_abandoned,
    is_reserved_for_us,
    is_taken,
    kept_note,
    old_claim,
    remove_claim,
    return_claim,
    stop_pods,
)
from cinderbank.restore.pvc.swap_checks import PATIENCE_SECONDS, missing_guard, obstacle, with_metadata_of
from cinderbank.restore.pvc.swap_revert import decide, put_back_step, unless_stuck
from cinderbank.restore.pvc.swap_set import (
    has_reached,
    other_members,
    some_of,
    stage_poll_seconds,
    wait_for_members,
    wait_for_set,
    who_left,
)
from cinderbank.restore.pvc.swap_steps import (
    Advance,
    CloseClaim,
    CloseVolume,
    HoldClaim,
    RecreateClaim,
    ReleaseClaim,
    ReopenVolume,
    ReserveAgain,
    UnkeepVolume,
)
from cinderbank.restore.pvc_state import SWAP_BLOCKED, ClaimMode, Decision, Swap, SwapStage
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import ClaimFacts, NewClaim, is_bound
from cinderbank.runs.rules import USELESS_VOLUME, first_usable
from cinderbank.runs.state import Outcome, Phase, known
from cinderbank.runs.steps import BackOff, Conclude, Step, Wait

LONGEST_CLAIM_POLL_SECONDS = 300.0
"""Thousands of restores may wait for a sync. The watch of claims wakes them earlier."""
CHECK_SECONDS = 5.0


def swapping(o: RestoreObserved) -> Step | None:
    """The next step of a restore that has reserved its volume. None if it has not, or may be canceled now."""
    swap = o.memory.swap
    if swap is None:
        return first_stage(o) if o.memory.claim and o.request.undoes is None and is_taken(o) else None
    if o.request.mode is ClaimMode.RESERVE:
        return _wait_for_claim(o, swap)
    if swap.stage is SwapStage.RESERVED:
        return _reserved(o, swap)
    return put_back_step(o, swap) or unless_stuck(o, swap, _STAGES[swap.stage](o, swap))


def _wait_for_claim(o: RestoreObserved, swap: Swap) -> Step | None:
    if is_taken(o):
        return _complete(o)
    if o.is_canceled:
        return None
    _require_reserved(o)
    name = known(o.memory.claim).name
    seconds = min(max((o.now - swap.at).total_seconds() / 20, 0.5), LONGEST_CLAIM_POLL_SECONDS)
    waiting = Wait(seconds, "WaitingForClaim", f'the volume is reserved; a PVC named "{name}" will get it')
    problem = _problem_of_claim(o)
    return give_all_back(o) or (BackOff(problem) if problem else waiting)


def _reserved(o: RestoreObserved, swap: Swap) -> Step | None:
    left = who_left(o)
    if is_taken(o) and (left or o.is_canceled):
        return _complete(o)  # its user has swapped this one, and may have written to it
    if o.is_canceled:
        return None
    if left:
        raise left
    _require_reserved(o)
    _require_whole(o)
    if o.claim is not None:  # one that was deleted meanwhile is created again: its old volume is kept already
        refuse_changed(o)
    if misfit := _misfit(o):
        raise misfit
    if step := keep_old(o):
        return step
    if waiting := wait_for_set(o, swap):
        return give_all_back(o) or waiting
    if found := _obstacle(o) or missing_guard(o):
        # The transfer may have taken hours, and a finalizer often goes within minutes.
        if o.memory.delay is None or o.memory.delay.held_seconds < PATIENCE_SECONDS:
            return Wait(CHECK_SECONDS, SWAP_BLOCKED, found.message)
        raise InvalidSpec(f"nothing was replaced, because {found.message}", reason=found.reason)
    is_old = o.claim is not None and swap.old_volume and o.claim.volume_name == swap.old_volume
    return _advance(o, swap, SwapStage.COMMITTED, o.claim if is_old else None)


def _committed(o: RestoreObserved, swap: Swap) -> Step:
    claim = old_claim(o, swap)
    has_begun = bool(claim and claim.is_held) or any(has_reached(each, SwapStage.CLOSED) for each in other_members(o))
    if not has_begun and swap.decision is not Decision.CONFIRMED:
        if left := who_left(o):
            return BackOff(Unavailable(left.message, reason=left.reason))
        if waiting := wait_for_set(o, swap):
            return waiting
    if step := keep_old(o) or _reserve_again(o):
        return step
    if claim is not None and not claim.deleting:
        if found := _misfit(o) or _obstacle(o):
            return Wait(CHECK_SECONDS, SWAP_BLOCKED, found.message)
        return _reopen(o) or (CloseClaim(claim) if claim.is_held else HoldClaim(claim))
    return _reopen(o) or _advance(o, swap, SwapStage.CLOSED, claim)


def _advance(o: RestoreObserved, swap: Swap, stage: SwapStage, claim: ClaimFacts | None) -> Advance:
    """Also remembers the old PVC and its users as they are now."""
    owners = [*(o.checks.templates if o.checks else ()), *(each.stateful_set for each in o.pods)]
    swap = replace(
        swap,
        stage=stage,
        at=o.now,
        stateful_set=max([swap.stateful_set, *owners]),
        restarts_pods=swap.restarts_pods or any(each.has_controller and not each.has_ended for each in o.pods),
    )
    if claim is not None:
        swap = replace(swap, claim_uid=claim.uid, claim_fields=claim.fields)
    return Advance(swap, with_metadata_of(claim, known(o.memory.claim)))


def _obstacle(o: RestoreObserved) -> InvalidSpec | None:
    if is_taken(o):
        return None  # this PVC is not deleted
    return obstacle(o, known(o.memory.claim), known(o.persistent_volume).size_gib)


def needs_checks(o: RestoreObserved) -> bool:
    """True if the next step may commit the swap, delete its PVC, or agree to a put-back."""
    swap = known(o.memory.swap)
    if swap.stage is SwapStage.RESERVED:
        return wait_for_set(o, swap) is None
    claim = old_claim(o, swap)
    return swap.decision is Decision.WITHDRAWING or (claim is not None and not claim.deleting)


def _closed(o: RestoreObserved, swap: Swap) -> Step:
    stopping = stop_pods(o, swap) if old_claim(o, swap) else None
    return wait_for_set(o, swap) or stopping or Advance(replace(swap, stage=SwapStage.STOPPED, at=o.now))


def _stopped(o: RestoreObserved, swap: Swap) -> Step:
    if waiting := wait_for_set(o, swap):
        return waiting
    if old := old_claim(o, swap):
        return keep_old(o) or _reserve_again(o) or _reopen(o) or remove_claim(o, swap, old)
    if has_new_volume(o):
        return _confirm(o, swap) or _complete(o)
    if o.claim is not None and o.claim.deleting and o.claim.restore_uid == o.identity.uid:
        return remove_claim(o, swap, o.claim)  # a put-back had begun when a Pod was scheduled
    problem = _problem_of_claim(o)
    step = _reserve_again(o) or _reopen(o) or (BackOff(problem) if problem else None)
    if isinstance(step, BackOff) and is_abandoned(o) and swap.decision is Decision.CONFIRMED:
        # Not after a failed request: without the reserved volume the next claim would get an empty one.
        message = f'canceled, because the PVC "{known(o.memory.claim).name}" could not get the new volume{kept_note(o)}'
        return Conclude(Outcome(Phase.CANCELED, "Canceled", message, o.now))
    if step:
        return step
    plan = known(o.memory.claim)
    if o.claim is None and not known(o.persistent_volume).claim_uid:
        size_gib = known(o.persistent_volume).size_gib
        return RecreateClaim(NewClaim(plan, size_gib, o.identity.uid, swap.claim_fields))
    return Wait(
        stage_poll_seconds(o, swap),
        "BindingClaim",
        f'waiting for Kubernetes to bind the PVC "{plan.name}" to {plan.persistent_volume}',
    )


def _confirm(o: RestoreObserved, swap: Swap) -> Step | None:
    if swap.decision is Decision.CONFIRMED:
        return None
    if _new_volume(o) is None:
        return _broken(o)
    behind = [each for each in other_members(o) if not each.outcome and each.decision is not Decision.BOUND]
    if behind and swap.decision is None:
        return decide(o, swap, Decision.BOUND)
    return wait_for_members(o, swap, behind, Decision.BOUND) or decide(o, swap, Decision.CONFIRMED)


_STAGES = {SwapStage.COMMITTED: _committed, SwapStage.CLOSED: _closed, SwapStage.STOPPED: _stopped}


# The claim and its volumes.


def _require_reserved(o: RestoreObserved) -> None:
    """Raises ResourceFailed if the PersistentVolume is gone, or was changed."""
    volume = o.persistent_volume
    if volume is None or volume.deleting:
        raise ResourceFailed(f"PersistentVolume {o.new_volume_name} was deleted", reason="PersistentVolumeGone")
    if not is_reserved_for_us(o, volume):
        raise name_taken(volume.name)


def _require_whole(o: RestoreObserved) -> None:
    if _new_volume(o) is None:
        raise ResourceFailed("the volume for the PVC was deleted in Cinder, or has failed", reason="VolumeFailed")


def _misfit(o: RestoreObserved) -> InvalidSpec | None:
    """The claim may have grown since the plan. Created again, it would then get no volume, or an empty one."""
    if o.claim is None or is_taken(o):
        return None
    if wrong := mismatches(o.claim, known(o.memory.claim), known(o.persistent_volume).size_gib):
        return InvalidSpec(
            f'nothing was replaced, because PersistentVolumeClaim "{o.claim.name}" does not match the new volume:'
            f" {'; '.join(wrong)}. Start a new restore",
            reason="ClaimIncompatible",
        )
    return None


def _new_volume(o: RestoreObserved) -> VolumeFacts | None:
    """The one that the PersistentVolume names. A copy may have our tag, too."""
    named = o.persistent_volume.volume_handle if o.persistent_volume else o.memory.created_volume_id
    ours = [each for each in o.volumes if each.id == named]
    found = first_usable([o.kept_volume] if o.kept_volume else ours, USELESS_VOLUME)
    return None if found is None or found.status in USELESS_VOLUME else found


def _reserve_again(o: RestoreObserved) -> Step | None:
    """Without the PersistentVolume a new claim would get an empty volume, so the swap does not go on."""
    persistent, volume = o.persistent_volume, _new_volume(o)
    if is_taken(o) or (volume and persistent and not persistent.deleting and is_reserved_for_us(o, persistent)):
        return None
    if persistent is None and volume is not None and o.request.undoes is None:
        return ReserveAgain(new_persistent_volume(o, known(o.memory.claim), volume))
    return _broken(o)


def _broken(o: RestoreObserved) -> BackOff:
    message = f"PersistentVolume {o.new_volume_name} or its volume was deleted or changed during the restore"
    return BackOff(Unavailable(message, reason="SwapBroken"))


def _reopen(o: RestoreObserved) -> ReopenVolume | None:
    """Lets a kept volume forget its last claim, so that the next one gets it."""
    volume = o.persistent_volume
    if volume is None or not volume.kept_by or not volume.claim_uid or volume.phase != "Released":
        return None
    return None if o.claim and o.claim.uid == volume.claim_uid else ReopenVolume(volume)


def _problem_of_claim(o: RestoreObserved) -> CinderbankError | None:
    """Why Kubernetes does not bind the existing claim to the reserved volume."""
    claim, plan, volume = o.claim, known(o.memory.claim), o.persistent_volume
    if claim is None or claim.deleting or volume is None:
        return None
    if claim.volume_name not in ("", plan.persistent_volume):
        return Unavailable(has_other_volume(claim), reason="ClaimHasOtherVolume")
    if wrong := mismatches(claim, plan, volume.size_gib):
        message = (
            f'PersistentVolumeClaim "{claim.name}" cannot get the restored volume: {"; ".join(wrong)}. Create the PVC'
            " again with other values, or cancel this restore and start another"
        )
        return Unavailable(message, reason="ClaimIncompatible")
    return None


def _complete(o: RestoreObserved) -> Step:
    _require_whole(o)
    volume, swap, name = known(o.persistent_volume), known(o.memory.swap), known(o.memory.claim).name
    if step := return_claim(o, swap):
        return step
    if volume.kept_by and (o.request.undoes is not None or volume.kept_by == o.identity.uid):
        return UnkeepVolume(volume)
    more = kept_note(o)
    if failed := [each.name for each in other_members(o) if each.outcome not in ("", Phase.COMPLETED)]:
        more += f"; but these PVCs of its set were not rolled back: {some_of(failed)}"
    if o.request.cancel and swap.decision:
        more += "; it was too late to cancel, so use `cinderbank rollback --undo` to revert it"
    if o.request.undoes is not None:
        message = f'the PVC "{name}" has its volume {volume.volume_handle} ({volume.name}) again{more}'
        return Conclude(Outcome(Phase.COMPLETED, "Undone", message, o.now))
    if o.memory.is_empty:
        message = f'the bank has no backup of the PVC "{name}", so it was given the empty volume {volume.volume_handle}'
        return Conclude(Outcome(Phase.COMPLETED, "CreatedEmpty", message, o.now))
    reason = "Replaced" if o.request.mode is ClaimMode.REPLACE else "Restored"
    return Conclude(
        restored_outcome(o, reason, f'the PVC "{name}" has the restored volume {volume.volume_handle}{more}')
    )


def swap_cleanup(o: RestoreObserved) -> Step | None:
    """Gives the claim and its old volume back as they were, as far as they still are together."""
    claim, old = o.claim, o.old_volume
    if step := _close(o):
        return step
    if o.request.mode is not ClaimMode.REPLACE or claim is None:
        return None
    if claim.is_held and o.memory.swap is not None and claim.uid == o.memory.swap.claim_uid:
        return ReleaseClaim(claim)
    is_untouched = old is not None and is_bound(claim, old) and not claim.deleting
    return UnkeepVolume(old) if old is not None and is_untouched and old.kept_by == o.identity.uid else None


def _close(o: RestoreObserved) -> CloseVolume | None:
    """After a swap that has ended half-way: a later namespace of this name must not get a kept volume."""
    volume, old, swap = o.persistent_volume, o.old_volume, o.memory.swap
    if swap is None or swap.stage is SwapStage.RESERVED:
        return None
    if old is not None and old.is_reopened and old.kept_by == o.identity.uid:
        return CloseVolume(old, o.identity.uid)
    if volume is None or not volume.is_reopened or not is_reserved_for_us(o, volume) or leaves_volume(o):
        return None
    was_bound = o.request.undoes is not None or swap.decision is Decision.CONFIRMED
    return CloseVolume(volume, o.identity.uid) if was_bound else None


def leaves_volume(o: RestoreObserved) -> bool:
    """True if the clean-up of a failed restore must not delete its volume: a claim has it, or would get an empty one."""
    swap, outcome = o.memory.swap, o.memory.outcome
    is_half_swapped = (
        swap is not None and swap.stage.has_reached(SwapStage.CLOSED) and swap.decision is not Decision.REVERTING
    )
    return is_taken(o) or (is_half_swapped and outcome is not None and outcome.phase is Phase.FAILED)
