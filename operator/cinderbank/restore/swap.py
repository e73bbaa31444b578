"""Reserves the new volume for a claim, and with the mode Replace swaps it for the volume that the claim has.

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

from collections.abc import Iterator, Sequence
from dataclasses import replace

from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, ResourceFailed, Unavailable
from cinderbank.facts import VolumeFacts, Warned
from cinderbank.restore.claim import CreatePersistentVolume, mismatches, name_taken, persistent_volume_stage
from cinderbank.restore.handover import give_all_back, restored_outcome
from cinderbank.restore.steps import RestoreObserved, SwapContext
from cinderbank.restore.swap_facts import ClaimMode, Peer, Swap, SwapStage
from cinderbank.restore.swap_steps import (
    Advance,
    CloseClaim,
    HoldClaim,
    KeepVolume,
    RecreateClaim,
    ReleaseClaim,
    ReopenVolume,
    StopPods,
    UnkeepVolume,
)
from cinderbank.restore.usable import new_persistent_volume
from cinderbank.runs.claim import CSI_DRIVER, ClaimFacts, NewClaim, PersistentVolumeFacts, ReclaimPolicy, is_bound
from cinderbank.runs.claim_metadata import portable
from cinderbank.runs.failure import poll_seconds
from cinderbank.runs.record import Outcome, Phase, known
from cinderbank.runs.rules import USELESS_VOLUME, first_usable
from cinderbank.runs.steps import BackOff, Conclude, Step, TickContext, Wait

NAMES_SHOWN = 5
LONGEST_CLAIM_POLL_SECONDS = 300.0
"""Thousands of restores may wait for a sync. The watch of claims wakes them earlier."""

# What a tick observes.


def with_peers(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    return replace(seen, peers=context.peers()) if isinstance(context, SwapContext) else seen


def with_pods(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """MUST come before the claim is read: if the old claim then still exists, no listed Pod has the new one."""
    return replace(seen, pods=context.claims.pods_using(known(seen.request.claim).name))


# Before the new volume is reserved.


def refuse_taken(o: RestoreObserved) -> BackOff | None:
    """Raises InvalidSpec if another restore comes first: a claim would be bound to either of two reserved volumes."""
    rival = None if o.request.dry_run else _rival(o)
    if rival is None:
        return None
    if rival.outcome or _has_reached(rival, SwapStage.COMMITTED):
        return BackOff(Conflict(f"waiting until VolumeRestore {rival.name} of the same claim has ended"))
    raise InvalidSpec(_taken_by(rival), reason="ClaimTaken")


def _rival(o: RestoreObserved) -> Peer | None:
    me = next((each for each in o.peers if each.uid == o.identity.uid), None)
    for each in o.peers:
        if each is me or each.claim != known(o.request.claim).name or each.is_final or each.outcome == Phase.COMPLETED:
            continue
        is_first = each.stage is not None or me is None or (each.created, each.name) < (me.created, me.name)
        if is_first and {each.mode, o.request.mode} != {ClaimMode.CREATE}:
            return each
    return None


def _taken_by(rival: Peer) -> str:
    return (
        f'VolumeRestore {rival.name} already restores into the claim "{rival.claim}". Wait for it, or end it with'
        f" `cinderbank cancel restore/{rival.name}`"
    )


def refuse_changed(o: RestoreObserved) -> None:
    """With Replace: raises InvalidSpec unless the claim has the volume that spec names, and that can be kept."""
    asked, claim, old = known(o.request.claim), o.claim, o.old_volume
    has = claim.volume_name if claim else ""
    if o.request.mode is not ClaimMode.REPLACE or (has and has == o.new_volume_name and o.memory.claim):
        return
    what = f'PersistentVolumeClaim "{asked.name}"'
    if has != asked.old_volume:
        said = f'has the volume "{has}"' if has else "has no volume" if claim else "does not exist"
        raise InvalidSpec(
            f'{what} {said}, but spec.target.persistentVolumeClaim.oldVolume is "{asked.old_volume}". Nothing was'
            " replaced. If you mean its present volume, name that in a new VolumeRestore",
            reason="ClaimChanged",
        )
    if claim is None or not has:
        return
    if old is None or not is_bound(claim, old) or old.deleting:
        problem = f'its PersistentVolume "{has}" is being deleted, is gone, or is not bound to it'
    elif old.driver != CSI_DRIVER:
        problem = f"its volume is not of the driver {CSI_DRIVER}"
    elif claim.is_ephemeral:
        problem = "it is deleted with its Pod"
    else:
        return
    raise InvalidSpec(
        f"the volume of {what} cannot be kept: {problem}. Restore into a claim of another name",
        reason="ClaimIncompatible",
    )


def swap_warnings(o: RestoreObserved) -> Iterator[Warned]:
    if o.request.dry_run and (rival := _rival(o)) and not rival.outcome:
        yield Warned("ClaimTaken", _taken_by(rival))
    if o.request.mode is ClaimMode.RESERVE and o.claim and o.claim.volume_name:
        yield Warned("ClaimHasOtherVolume", _has_other(o.claim))
    if alone := [each.name for each in o.pods if not each.has_controller]:
        yield Warned("PodNotRecreated", f"nothing creates these Pods again when they are deleted: {_some(alone)}")


def reserve_stage(o: RestoreObserved, volume: VolumeFacts | None) -> Step:
    """The next step once the new volume is whole. `volume` is None for an undo, whose PersistentVolume exists."""
    if waiting := refuse_taken(o):
        return waiting
    refuse_changed(o)
    return _keep_old(o) or (persistent_volume_stage(o, volume) if volume else None) or _first_stage(o)


def _first_stage(o: RestoreObserved) -> Advance:
    old = o.old_volume
    return Advance(Swap(SwapStage.RESERVED, o.now, old.name if old else "", old.volume_handle if old else ""))


def _keep_old(o: RestoreObserved) -> KeepVolume | None:
    old, uid = o.old_volume, o.identity.uid
    if old is None or (old.kept_by == uid and old.reclaim_policy is ReclaimPolicy.RETAIN):
        return None
    return KeepVolume(old, uid)


# From then on.


def swapping(o: RestoreObserved) -> Step | None:
    """The next step of a restore that has reserved its volume. None if it has not, or may be canceled now."""
    swap = o.memory.swap
    if swap is None:
        return _first_stage(o) if o.memory.claim and o.request.undoes is None and is_taken(o) else None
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
    left = _who_left(o)
    if is_taken(o) and (left or _is_canceled(o)):
        return _complete(o)  # its user has swapped this one, and may have written to it
    if _is_canceled(o):
        return None
    if left:
        raise left
    _require_reserved(o)
    _require_whole(o)
    refuse_changed(o)
    if step := _keep_old(o):
        return step
    if waiting := _wait_for_set(o, swap):
        return give_all_back(o) or waiting
    claim, plan = o.claim, known(o.memory.claim)
    if claim is None or not swap.old_volume or claim.volume_name != swap.old_volume:
        return Advance(replace(swap, stage=SwapStage.COMMITTED, at=o.now))
    committed = replace(swap, stage=SwapStage.COMMITTED, at=o.now, claim_uid=claim.uid, claim_fields=claim.fields)
    return Advance(committed, replace(plan, metadata=portable(claim.labels, claim.annotations)))


def _committed(o: RestoreObserved, swap: Swap) -> Step:
    claim = _old_claim(o, swap)
    has_begun = bool(claim and claim.is_held) or any(_has_reached(each, SwapStage.CLOSED) for each in _members(o))
    if not has_begun:
        if (left := _who_left(o)) and is_taken(o):
            return _complete(o)
        if left:
            raise left
        if waiting := _wait_for_set(o, swap):
            return waiting
    if claim is not None and not claim.is_held:
        _require_whole(o)
    if step := _keep_old(o) or _reserve_again(o):
        return step
    if claim is not None and not (claim.is_held or claim.deleting):
        return HoldClaim(claim)
    if step := _reopen(o):
        return step
    if claim is not None and not claim.deleting:
        return CloseClaim(claim)
    return Advance(replace(swap, stage=SwapStage.CLOSED, at=o.now))


def _closed(o: RestoreObserved, swap: Swap) -> Step:
    return _wait_for_set(o, swap) or _stop_pods(o, swap) or Advance(replace(swap, stage=SwapStage.STOPPED, at=o.now))


def _stopped(o: RestoreObserved, swap: Swap) -> Step | None:
    if step := _wait_for_set(o, swap) or _stop_pods(o, swap):
        return step
    if old := _old_claim(o, swap):
        if step := _keep_old(o) or _reserve_again(o) or _reopen(o):
            return step
        if old.is_held:
            return ReleaseClaim(old)
        held_by = ", ".join(old.finalizers)
        return Wait(_poll(o, swap), "BindingClaim", f'the old claim "{old.name}" still has the finalizers {held_by}')
    if is_taken(o):
        return _complete(o)
    problem = _problem_of_claim(o)
    if _is_canceled(o) and (problem or o.memory.failures):
        return None
    if step := _reserve_again(o) or _reopen(o) or (BackOff(problem) if problem else None):
        return step
    plan = known(o.memory.claim)
    if o.claim is None:
        size_gib = known(o.persistent_volume).size_gib
        return RecreateClaim(NewClaim(plan, size_gib, o.identity.uid, swap.claim_fields))
    return Wait(_poll(o, swap), "BindingClaim", f'Kubernetes binds the claim "{plan.name}" to {plan.persistent_volume}')


_STAGES = {
    SwapStage.RESERVED: _reserved,
    SwapStage.COMMITTED: _committed,
    SwapStage.CLOSED: _closed,
    SwapStage.STOPPED: _stopped,
}


def _is_canceled(o: RestoreObserved) -> bool:
    return o.request.cancel or o.identity.deleting


def _poll(o: RestoreObserved, swap: Swap) -> float:
    return max(poll_seconds((o.now - swap.at).total_seconds()), 0.5)


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {len(names) - NAMES_SHOWN} more" * (len(names) > NAMES_SHOWN))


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
        raise ResourceFailed("the volume was deleted before the claim got it", reason="VolumeFailed")


def _new_volume(o: RestoreObserved) -> VolumeFacts | None:
    ours = [each for each in o.volumes if each.id == o.memory.created_volume_id]
    found = first_usable([o.kept_volume] if o.kept_volume else ours, USELESS_VOLUME)
    return None if found is None or found.status in USELESS_VOLUME else found


def _reserve_again(o: RestoreObserved) -> Step | None:
    """Without the PersistentVolume a new claim would get an empty volume, so the swap does not go on."""
    persistent, volume = o.persistent_volume, _new_volume(o)
    if is_taken(o) or (volume and persistent and not persistent.deleting and _is_reserved_for_us(o, persistent)):
        return None
    if persistent is None and volume is not None and o.request.undoes is None:
        return CreatePersistentVolume(new_persistent_volume(o, known(o.memory.claim), volume))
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
    message = f"waiting until these Pods have ended: {_some([each.name for each in o.pods])}"
    return Wait(max(_poll(o, swap), 1.0), "StoppingPods", message)


def _problem_of_claim(o: RestoreObserved) -> CinderbankError | None:
    """Why Kubernetes does not bind the existing claim to the reserved volume."""
    claim, plan, volume = o.claim, known(o.memory.claim), o.persistent_volume
    if claim is None or claim.deleting or volume is None:
        return None
    if claim.volume_name not in ("", plan.persistent_volume):
        return Unavailable(_has_other(claim), reason="ClaimHasOtherVolume")
    if wrong := mismatches(claim, plan, volume.size_gib):
        message = (
            f'PersistentVolumeClaim "{claim.name}" cannot get the restored volume: {"; ".join(wrong)}. Create the'
            " claim again with other values, or cancel this restore and begin another"
        )
        return Unavailable(message, reason="ClaimIncompatible")
    return None


def _has_other(claim: ClaimFacts) -> str:
    return (
        f'PersistentVolumeClaim "{claim.name}" has the volume "{claim.volume_name}", which is not the restored one and'
        f" may be empty. To swap them and keep both, cancel this restore and run `cinderbank restore --claim"
        f" {claim.name} --replace`"
    )


def _complete(o: RestoreObserved) -> Step:
    volume, swap, name = known(o.persistent_volume), known(o.memory.swap), known(o.memory.claim).name
    if o.request.undoes is not None and volume.kept_by:
        return UnkeepVolume(volume)
    more = f"; its old volume is kept as PersistentVolume {swap.old_volume}" if swap.old_volume else ""
    if failed := [each.name for each in _members(o) if each.outcome not in ("", Phase.COMPLETED)]:
        more += f"; but these claims of its set were not swapped: {_some(failed)}"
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
    if o.request.mode is not ClaimMode.REPLACE or claim is None:
        return None
    if claim.is_held and o.memory.swap is not None and claim.uid == o.memory.swap.claim_uid:
        return ReleaseClaim(claim)
    is_untouched = old is not None and is_bound(claim, old) and not claim.deleting
    return UnkeepVolume(old) if old is not None and is_untouched and old.kept_by == o.identity.uid else None


def leaves_volume(o: RestoreObserved) -> bool:
    """True if the clean-up of a failed restore must not delete its volume: a claim has it, or would get an empty one."""
    swap, outcome = o.memory.swap, o.memory.outcome
    is_half_swapped = swap is not None and swap.stage.has_reached(SwapStage.CLOSED)
    return is_taken(o) or (is_half_swapped and outcome is not None and outcome.phase is Phase.FAILED)


# The set.


def _members(o: RestoreObserved) -> list[Peer]:
    """The others."""
    ours = known(o.request.claim).set
    return [each for each in o.peers if ours and each.set and each.set.name == ours.name and each.uid != o.identity.uid]


def _has_reached(peer: Peer, stage: SwapStage) -> bool:
    return peer.stage is not None and peer.stage.has_reached(stage)


def set_failed(o: RestoreObserved) -> Step | None:
    """A rule: a restore does not go on with its transfer if its set cannot be swapped any more."""
    is_early = o.request.mode is ClaimMode.REPLACE and o.memory.swap is None and not o.request.dry_run
    if is_early and (left := _who_left(o)):
        raise left
    return None


def _who_left(o: RestoreObserved) -> CinderbankError | None:
    """Why the set cannot be swapped. Call it only before the swap has begun."""
    ours, others, swap = known(o.request.claim).set, _members(o), o.memory.swap
    if ours is None:
        return None
    ended = [f"{each.name} is {each.outcome}" for each in others if each.outcome]
    if len(others) >= ours.size or any(each.set != ours for each in others):
        why = f"it has {len(others) + 1} VolumeRestores, and not all of them say that this is its size. Use a new name"
    elif ended:
        why = _some(ended)
    elif swap is not None and swap.stage is SwapStage.COMMITTED and len(others) + 1 < ours.size:
        why = "one of its VolumeRestores was deleted"
    else:
        return None
    return ResourceFailed(
        f'nothing was replaced, as the set "{ours.name}" cannot be swapped: {why}', reason="SetFailed"
    )


def _wait_for_set(o: RestoreObserved, swap: Swap) -> Wait | None:
    ours, others = known(o.request.claim).set, _members(o)
    if ours is not None and swap.stage is SwapStage.RESERVED and len(others) + 1 < ours.size:
        message = f'only {len(others) + 1} of the {ours.size} VolumeRestores of the set "{ours.name}" exist'
        return Wait(_poll(o, swap), "WaitingForSet", message, lacks_timeout=True)
    behind = [each.name for each in others if not each.outcome and not _has_reached(each, swap.stage)]
    if not behind:
        return None
    message = f"waiting until these VolumeRestores are {swap.stage}, too: {_some(behind)}"
    return Wait(_poll(o, swap), "WaitingForSet", message, lacks_timeout=swap.stage is not SwapStage.RESERVED)
