"""Waits until a claim has the reserved volume, and with the mode Replace swaps it for the volume that the claim has.

| stage | once all members of the set have reached it, each of them |
|---|---|
| Reserved: the new volume is whole, the old one is kept | commits |
| Committed: it does not fail or give way to spec.cancel | puts a finalizer on its claim, and deletes the claim |
| Closed: no new Pod can use the old claim | deletes the Pods that use it |
| Stopped: none does | removes the finalizer, creates the claim again, and waits until it is bound |

So nothing is deleted before every new volume is whole, and no Pod starts on a new volume while another runs on an old
one. Kubernetes binds a new claim to a reserved PersistentVolume before it asks a provisioner, whoever creates the claim.
docs/adr/0032-swapping-the-volume-of-a-claim.md has the reasons.
"""

from __future__ import annotations

from dataclasses import replace

from cinderbank.errors import CinderbankError, InvalidSpec, ResourceFailed, Unavailable
from cinderbank.facts import VolumeFacts
from cinderbank.restore.claim import mismatches, name_taken
from cinderbank.restore.handover import give_all_back, restored_outcome
from cinderbank.restore.reservation import first_stage, has_other_volume, keep_old, refuse_changed
from cinderbank.restore.steps import RestoreObserved
from cinderbank.restore.swap_facts import ClaimMode, Swap, SwapStage
from cinderbank.restore.swap_set import has_reached, other_members, some_of, stage_poll_seconds, wait_for_set, who_left
from cinderbank.restore.swap_steps import (
    Advance,
    CloseClaim,
    CloseVolume,
    DisownClaim,
    HoldClaim,
    RecreateClaim,
    ReleaseClaim,
    ReopenVolume,
    ReserveAgain,
    StopPods,
    UnkeepVolume,
    WakeStatefulSet,
)
from cinderbank.restore.usable import new_persistent_volume
from cinderbank.runs.claim import ClaimFacts, NewClaim, PersistentVolumeFacts, is_bound
from cinderbank.runs.claim_metadata import portable
from cinderbank.runs.record import Outcome, Phase, known
from cinderbank.runs.rules import USELESS_VOLUME, first_usable
from cinderbank.runs.steps import BackOff, Conclude, Step, Wait

LONGEST_CLAIM_POLL_SECONDS = 300.0
"""Thousands of restores may wait for a sync. The watch of claims wakes them earlier."""


def swapping(o: RestoreObserved) -> Step | None:
    """The next step of a restore that has reserved its volume. None if it has not, or may be canceled now."""
    swap = o.memory.swap
    if swap is None:
        return first_stage(o) if o.memory.claim and o.request.undoes is None and is_taken(o) else None
    if o.request.mode is ClaimMode.RESERVE:
        return _wait_for_claim(o, swap)
    return _STAGES[swap.stage](o, swap)


def _wait_for_claim(o: RestoreObserved, swap: Swap) -> Step | None:
    if is_taken(o):
        return _complete(o)
    if _is_canceled(o):
        return None
    _require_reserved(o)
    name = known(o.memory.claim).name
    seconds = min(max((o.now - swap.at).total_seconds() / 20, 0.5), LONGEST_CLAIM_POLL_SECONDS)
    waiting = Wait(seconds, "WaitingForClaim", f'the volume is reserved; a claim named "{name}" will get it')
    problem = _problem_of_claim(o)
    return give_all_back(o) or (BackOff(problem) if problem else waiting)


def _reserved(o: RestoreObserved, swap: Swap) -> Step | None:
    left = who_left(o)
    if is_taken(o) and (left or _is_canceled(o)):
        return _complete(o)  # its user has swapped this one, and may have written to it
    if _is_canceled(o):
        return None
    if left:
        raise left
    _require_reserved(o)
    _require_whole(o)
    refuse_changed(o)
    _require_fitting(o)
    if step := keep_old(o):
        return step
    if waiting := wait_for_set(o, swap):
        return give_all_back(o) or waiting
    claim, plan = o.claim, known(o.memory.claim)
    if claim is None or not swap.old_volume or claim.volume_name != swap.old_volume:
        return Advance(replace(swap, stage=SwapStage.COMMITTED, at=o.now))
    committed = replace(swap, stage=SwapStage.COMMITTED, at=o.now, claim_uid=claim.uid, claim_fields=claim.fields)
    return Advance(committed, replace(plan, metadata=portable(claim.labels, claim.annotations)))


def _committed(o: RestoreObserved, swap: Swap) -> Step:
    claim = _old_claim(o, swap)
    has_begun = bool(claim and claim.is_held) or any(has_reached(each, SwapStage.CLOSED) for each in other_members(o))
    if not has_begun:
        if (left := who_left(o)) and is_taken(o):
            return _complete(o)
        if left:
            raise left
        if waiting := wait_for_set(o, swap):
            return waiting
    if claim is not None and not claim.is_held:
        _require_whole(o)
    if step := keep_old(o) or _reserve_again(o):
        return step
    if claim is not None and not (claim.is_held or claim.deleting):
        return HoldClaim(claim)
    if step := _reopen(o):
        return step
    if claim is not None and not claim.deleting:
        return CloseClaim(claim)
    owner = max((each.stateful_set for each in o.pods), default="")
    return Advance(replace(swap, stage=SwapStage.CLOSED, at=o.now, stateful_set=owner))


def _closed(o: RestoreObserved, swap: Swap) -> Step:
    return wait_for_set(o, swap) or _stop_pods(o, swap) or Advance(replace(swap, stage=SwapStage.STOPPED, at=o.now))


def _stopped(o: RestoreObserved, swap: Swap) -> Step:
    if step := wait_for_set(o, swap) or _stop_pods(o, swap):
        return step
    if old := _old_claim(o, swap):
        if step := keep_old(o) or _reserve_again(o) or _reopen(o):
            return step
        if old.is_held:
            return ReleaseClaim(old)
        held_by = ", ".join(old.finalizers)
        return Wait(
            stage_poll_seconds(o, swap),
            "BindingClaim",
            f'the old claim "{old.name}" still has the finalizers {held_by}',
        )
    if is_taken(o):
        return _complete(o)
    problem = _problem_of_claim(o)
    step = _reserve_again(o) or _reopen(o) or (BackOff(problem) if problem else None)
    if isinstance(step, BackOff) and _is_canceled(o):
        # Not after a failed request: without the reserved volume the next claim would get an empty one.
        kept = f"; its old volume is kept as PersistentVolume {swap.old_volume}" if swap.old_volume else ""
        message = f'canceled, as the claim "{known(o.memory.claim).name}" could not get the new volume{kept}'
        return Conclude(Outcome(Phase.CANCELED, "Canceled", message, o.now))
    if step:
        return step
    plan = known(o.memory.claim)
    if o.claim is None:
        size_gib = known(o.persistent_volume).size_gib
        return RecreateClaim(NewClaim(plan, size_gib, o.identity.uid, swap.claim_fields))
    return Wait(
        stage_poll_seconds(o, swap),
        "BindingClaim",
        f'Kubernetes binds the claim "{plan.name}" to {plan.persistent_volume}',
    )


_STAGES = {
    SwapStage.RESERVED: _reserved,
    SwapStage.COMMITTED: _committed,
    SwapStage.CLOSED: _closed,
    SwapStage.STOPPED: _stopped,
}


def _is_canceled(o: RestoreObserved) -> bool:
    return o.request.cancel or o.identity.deleting


# The claim and its volumes.


def is_taken(o: RestoreObserved) -> bool:
    """True once a claim is, or was, bound to the reserved volume. From then on it is the user's."""
    volume, claim = o.persistent_volume, o.claim
    if volume is None or o.request.mode is ClaimMode.CREATE or not _is_reserved_for_us(o, volume):
        return False
    if claim is not None and volume.claim_uid == claim.uid:
        return o.memory.outcome is not None or (claim.phase == "Bound" and is_bound(claim, volume))
    return bool(volume.claim_uid) and o.request.undoes is None  # a kept volume names its last claim


def _is_reserved_for_us(o: RestoreObserved, volume: PersistentVolumeFacts) -> bool:
    is_ours = o.request.undoes is not None or volume.restore_uid == o.identity.uid
    return is_ours and volume.names_claim(o.identity.namespace, known(o.request.claim).name)


def _require_reserved(o: RestoreObserved) -> None:
    """Raises ResourceFailed if the PersistentVolume is gone, or was changed."""
    volume = o.persistent_volume
    if volume is None or volume.deleting:
        raise ResourceFailed(f"PersistentVolume {o.new_volume_name} was deleted", reason="PersistentVolumeGone")
    if not _is_reserved_for_us(o, volume):
        raise name_taken(volume.name)


def _require_whole(o: RestoreObserved) -> None:
    if _new_volume(o) is None:
        raise ResourceFailed("the volume for the claim was deleted in Cinder, or has failed", reason="VolumeFailed")


def _require_fitting(o: RestoreObserved) -> None:
    """The claim may have grown since the plan. Created again, it would then get no volume, or an empty one."""
    if o.claim is None or is_taken(o):
        return
    if wrong := mismatches(o.claim, known(o.memory.claim), known(o.persistent_volume).size_gib):
        raise InvalidSpec(
            f'nothing was replaced, as PersistentVolumeClaim "{o.claim.name}" does not fit the new volume:'
            f" {'; '.join(wrong)}. Begin a new restore",
            reason="ClaimIncompatible",
        )


def _new_volume(o: RestoreObserved) -> VolumeFacts | None:
    """The one that the PersistentVolume names. A copy may have our tag, too."""
    named = o.persistent_volume.volume_handle if o.persistent_volume else o.memory.created_volume_id
    ours = [each for each in o.volumes if each.id == named]
    found = first_usable([o.kept_volume] if o.kept_volume else ours, USELESS_VOLUME)
    return None if found is None or found.status in USELESS_VOLUME else found


def _reserve_again(o: RestoreObserved) -> Step | None:
    """Without the PersistentVolume a new claim would get an empty volume, so the swap does not go on."""
    persistent, volume = o.persistent_volume, _new_volume(o)
    if is_taken(o) or (volume and persistent and not persistent.deleting and _is_reserved_for_us(o, persistent)):
        return None
    if persistent is None and volume is not None and o.request.undoes is None:
        return ReserveAgain(new_persistent_volume(o, known(o.memory.claim), volume))
    message = (
        f"PersistentVolume {o.new_volume_name} or its volume was deleted or changed during the swap. The old volume is"
        " kept; docs/kubernetes-volumes.md says how to give it back to the claim"
    )
    return BackOff(Unavailable(message, reason="SwapBroken"))


def _reopen(o: RestoreObserved) -> ReopenVolume | None:
    """For an undo: lets the kept volume forget its last claim, so that the next one gets it."""
    volume = o.persistent_volume
    if o.request.undoes is None or volume is None or volume.claim_uid in ("", o.claim and o.claim.uid):
        return None
    return ReopenVolume(volume)


def _old_claim(o: RestoreObserved, swap: Swap) -> ClaimFacts | None:
    return o.claim if o.claim is not None and o.claim.uid == swap.claim_uid else None


def _stop_pods(o: RestoreObserved, swap: Swap) -> Step | None:
    if _old_claim(o, swap) is None or not o.pods:
        return None
    if running := tuple(each for each in o.pods if not each.deleting):
        return StopPods(running)
    message = f"waiting until these Pods have ended: {some_of([each.name for each in o.pods])}"
    return Wait(max(stage_poll_seconds(o, swap), 1.0), "StoppingPods", message)


def _problem_of_claim(o: RestoreObserved) -> CinderbankError | None:
    """Why Kubernetes does not bind the existing claim to the reserved volume."""
    claim, plan, volume = o.claim, known(o.memory.claim), o.persistent_volume
    if claim is None or claim.deleting or volume is None:
        return None
    if claim.volume_name not in ("", plan.persistent_volume):
        return Unavailable(has_other_volume(claim), reason="ClaimHasOtherVolume")
    if wrong := mismatches(claim, plan, volume.size_gib):
        message = (
            f'PersistentVolumeClaim "{claim.name}" cannot get the restored volume: {"; ".join(wrong)}. Create the'
            " claim again with other values, or cancel this restore and begin another"
        )
        return Unavailable(message, reason="ClaimIncompatible")
    return None


def _complete(o: RestoreObserved) -> Step:
    _require_whole(o)
    volume, swap, name = known(o.persistent_volume), known(o.memory.swap), known(o.memory.claim).name
    if swap.stateful_set:
        return WakeStatefulSet(swap)
    if o.request.undoes is not None and volume.kept_by:
        return UnkeepVolume(volume)
    if o.claim is not None and o.claim.restore_uid == o.identity.uid and o.claim.is_managed_by_restore:
        return DisownClaim(o.claim)
    more = f"; its old volume is kept as PersistentVolume {swap.old_volume}" if swap.old_volume else ""
    if failed := [each.name for each in other_members(o) if each.outcome not in ("", Phase.COMPLETED)]:
        more += f"; but these claims of its set were not swapped: {some_of(failed)}"
    if o.request.undoes is not None:
        message = f'the claim "{name}" has its volume {volume.volume_handle} ({volume.name}) again{more}'
        return Conclude(Outcome(Phase.COMPLETED, "Undone", message, o.now))
    if o.memory.is_empty:
        message = f'the bank has no backup of the claim "{name}", so it has got the empty volume {volume.volume_handle}'
        return Conclude(Outcome(Phase.COMPLETED, "CreatedEmpty", message, o.now))
    reason = "Replaced" if o.request.mode is ClaimMode.REPLACE else "Restored"
    return Conclude(
        restored_outcome(o, reason, f'the claim "{name}" has the restored volume {volume.volume_handle}{more}')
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
    """For an undo that has ended half-way: a later namespace of this name must not get the kept volume."""
    volume, swap = o.persistent_volume, o.memory.swap
    if o.request.undoes is None or volume is None or swap is None or swap.stage is SwapStage.RESERVED:
        return None
    is_open = volume.is_reopened and _is_reserved_for_us(o, volume)
    return CloseVolume(volume, o.identity.uid) if is_open and not leaves_volume(o) else None


def leaves_volume(o: RestoreObserved) -> bool:
    """True if the clean-up of a failed restore must not delete its volume: a claim has it, or would get an empty one."""
    swap, outcome = o.memory.swap, o.memory.outcome
    is_half_swapped = swap is not None and swap.stage.has_reached(SwapStage.CLOSED)
    return is_taken(o) or (is_half_swapped and outcome is not None and outcome.phase is Phase.FAILED)
