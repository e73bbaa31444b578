"""How the restores of a set wait for each other, and fail together. `restore.pvc.rollback` has their stages."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from cinderbank.errors import CinderbankError, ResourceFailed, format_names
from cinderbank.restore.pvc_state import ClaimMode, Peer, Swap, SwapStage
from cinderbank.restore.steps import RestoreObserved, SwapContext
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.state import known
from cinderbank.runs.steps import Step, TickContext, Wait

NAMES_SHOWN = 5


def with_peers(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    return replace(seen, peers=context.peers()) if isinstance(context, SwapContext) else seen


def other_members(o: RestoreObserved) -> list[Peer]:
    own = known(o.request.claim).set
    return [each for each in o.peers if own and each.set and each.set.name == own.name and each.uid != o.identity.uid]


def has_reached(peer: Peer, stage: SwapStage) -> bool:
    return peer.stage is not None and peer.stage.has_reached(stage)


def set_failed(o: RestoreObserved) -> Step | None:
    """Raise if the restore's set can no longer be rolled back, so that its transfer stops early."""
    is_early = o.request.mode is ClaimMode.REPLACE and o.memory.swap is None and not o.request.dry_run
    if is_early and (error := who_left(o)):
        raise error
    return None


def who_left(o: RestoreObserved) -> CinderbankError | None:
    """Return why the set cannot be rolled back, or None. Call this only before any PVC is deleted."""
    own_set, others, rollback = known(o.request.claim).set, other_members(o), o.memory.swap
    if own_set is None:
        return None
    ended = [f"{each.name} is {each.outcome or each.decision}" for each in others if each.outcome or each.gives_up]
    if len(others) >= own_set.size or any(each.set != own_set for each in others):
        cause = f"it has {len(others) + 1} VolumeRestores, and not all of them specify that set size. Use a new name"
    elif ended:
        cause = some_of(ended)
    elif rollback is not None and rollback.stage is SwapStage.COMMITTED and len(others) + 1 < own_set.size:
        cause = "one of its VolumeRestores was deleted"
    else:
        return None
    return ResourceFailed(
        f'nothing was replaced, because the set "{own_set.name}" cannot be rolled back: {cause}', reason="SetFailed"
    )


def wait_for_set(o: RestoreObserved, swap: Swap) -> Wait | None:
    own_set, others = known(o.request.claim).set, other_members(o)
    if own_set is not None and swap.stage is SwapStage.RESERVED and len(others) + 1 < own_set.size:
        message = f'only {len(others) + 1} of the {own_set.size} VolumeRestores of the set "{own_set.name}" exist'
        return Wait(stage_poll_seconds(o, swap), "WaitingForSet", message, lacks_timeout=True)
    pending = [each for each in others if not each.outcome and not has_reached(each, swap.stage)]
    return wait_for_members(o, swap, pending, swap.stage)


def wait_for_members(o: RestoreObserved, rollback: Swap, pending: Sequence[Peer], state: str) -> Wait | None:
    if not pending:
        return None
    message = f"waiting until these VolumeRestores are {state}, too: {some_of([each.name for each in pending])}"
    return Wait(
        stage_poll_seconds(o, rollback),
        "WaitingForSet",
        message,
        lacks_timeout=rollback.stage is not SwapStage.RESERVED,
    )


def stage_poll_seconds(o: RestoreObserved, swap: Swap) -> float:
    return max(poll_seconds((o.now - (swap.changed_at or swap.at)).total_seconds()), 0.5)


def some_of(names: Sequence[str]) -> str:
    return format_names(names, most=NAMES_SHOWN)
