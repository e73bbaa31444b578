"""How the restores of a set wait for each other, and fail together. `restore.pvc.rollback` has their stages."""

from collections.abc import Sequence
from dataclasses import replace

from cinderbank.errors import CinderbankError, ResourceFailed, format_names
from cinderbank.restore.pvc_state import PeerRestore, PvcMode, RollbackStage, RollbackState
from cinderbank.restore.steps import RestoreObserved, RollbackContext
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext, Step, Wait
from cinderbank.runs.wait_limits import MAX_DELAY_SECONDS

MAX_NAMES_SHOWN = 5


def with_peers(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    return replace(seen, peers=context.peers()) if isinstance(context, RollbackContext) else seen


def other_members(o: RestoreObserved) -> list[PeerRestore]:
    own = required(o.request.pvc).set
    return [each for each in o.peers if own and each.set and each.set.name == own.name and each.uid != o.identity.uid]


def has_reached(peer: PeerRestore, stage: RollbackStage) -> bool:
    return peer.stage is not None and peer.stage.has_reached(stage)


def fail_with_set(o: RestoreObserved) -> Step | None:
    """Raise if the restore's set can no longer be rolled back, so that its transfer stops early."""
    is_early = o.request.mode is PvcMode.REPLACE and o.state.rollback is None and not o.request.dry_run
    if is_early and (error := broken_set_error(o)):
        raise error
    return None


def broken_set_error(o: RestoreObserved) -> CinderbankError | None:
    """Return why the set cannot be rolled back, or None. Call this only before any PVC is held or deleted."""
    own_set, others, rollback = required(o.request.pvc).set, other_members(o), o.state.rollback
    if own_set is None:
        return None
    ended = [f"{each.name} is {each.outcome or each.decision}" for each in others if each.outcome or each.has_given_up]
    if len(others) >= own_set.size or any(each.set != own_set for each in others):
        cause = f"it has {len(others) + 1} VolumeRestores, and not all of them specify that set size. Use a new name"
    elif ended:
        cause = format_few_names(ended)
    elif rollback is not None and rollback.stage is RollbackStage.COMMITTED and len(others) + 1 < own_set.size:
        cause = "one of its VolumeRestores was deleted"
    elif rollback is not None and len(others) + 1 < own_set.size and _has_waited_too_long(o, rollback):
        # A member that was deleted early looks like one that is yet to be created. No PVC has been touched.
        cause = f"only {len(others) + 1} of its {own_set.size} VolumeRestores exist"
    else:
        return None
    return ResourceFailed(
        f'nothing was replaced, because the set "{own_set.name}" cannot be rolled back: {cause}', reason="SetFailed"
    )


def _has_waited_too_long(o: RestoreObserved, rollback: RollbackState) -> bool:
    return (o.now - rollback.at).total_seconds() > MAX_DELAY_SECONDS


def wait_for_set(o: RestoreObserved, rollback: RollbackState) -> Wait | None:
    own_set, others = required(o.request.pvc).set, other_members(o)
    if own_set is not None and rollback.stage is RollbackStage.RESERVED and len(others) + 1 < own_set.size:
        message = f'only {len(others) + 1} of the {own_set.size} VolumeRestores of the set "{own_set.name}" exist'
        return Wait(stage_poll_seconds(o, rollback), "WaitingForSet", message, lacks_timeout=True)
    pending = [each for each in others if not each.outcome and not has_reached(each, rollback.stage)]
    return wait_for_members(o, rollback, pending, rollback.stage)


def wait_for_members(o: RestoreObserved, state: RollbackState, peers: Sequence[PeerRestore], goal: str) -> Wait | None:
    if not peers:
        return None
    message = f"waiting until these VolumeRestores are {goal}, too: {format_few_names([it.name for it in peers])}"
    return Wait(
        stage_poll_seconds(o, state), "WaitingForSet", message, lacks_timeout=state.stage is not RollbackStage.RESERVED
    )


def stage_poll_seconds(o: RestoreObserved, rollback: RollbackState) -> float:
    return max(poll_seconds((o.now - (rollback.changed_at or rollback.at)).total_seconds()), 0.5)


def format_few_names(names: Sequence[str]) -> str:
    return format_names(names, maximum=MAX_NAMES_SHOWN)
