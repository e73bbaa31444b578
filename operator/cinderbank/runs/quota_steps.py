"""Requests quota for a backup or restore, and decides how it waits during a shortage.

A shortage that ends when other runs finish is shown as WaitingForQuota, which is no error. Any other makes the run
Stalled with QuotaTooSmall, and the run then does not block the queue.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from cinderbank.errors import CinderbankError, OverQuota, Retryable, needs_human
from cinderbank.facts import FreeQuota
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.quota import Allocation, QueuedShortage, QuotaNeed, QuotaRequest, QuotaState, Shortage
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import Memory, RunObserved
from cinderbank.runs.steps import BackOff, ReconcileContext, Step, Wait
from cinderbank.runs.transport.device import MoveVolume
from cinderbank.runs.transport.traits import traits_of

WAITING_FOR_QUOTA = "WaitingForQuota"
QUOTA_TOO_SMALL = "QuotaTooSmall"
TOO_SMALL_SINCE = "quota-too-small"
"""An intent that is not an effect: when the quota became too small."""
UNREAD_SINCE = "quota-unread"
"""An intent that is not an effect: since when the quota has been unreadable."""
MAX_UNREAD_SECONDS = 60.0
"""How long a run waits for a reading before it begins without a reservation."""

HEAD_POLL_SECONDS = 20.0
"""How often the first run in the queue reads the quota. Nothing wakes it when another client frees some."""
QUEUED_POLL_SECONDS = 300.0
CLEANUP_STUCK_AFTER = timedelta(hours=6)
"""Some back ends overwrite a volume when they delete it. Any other delay of a run is limited by runs/wait_limits.py."""


def allocation_of(memory: Memory, step: str, missing: Allocation) -> Allocation:
    """Return the state of the snapshot or volume that `step` creates, or `missing` if it has yet to be created."""
    intent = intents.find(memory, step)
    if memory.outcome is not None:
        return Allocation.NONE if intent is None else Allocation.LEAVING
    if intent is not None and not intent.resource_id and intents.find(memory, intents.LOST + step):
        return Allocation.WANTED  # requested, without a response
    if intent is None or not intent.resource_id or intents.is_for(memory, f"delete-{step}", intent.resource_id):
        return missing
    return Allocation.HELD


def quota_state_of(need: QuotaNeed, memory: Memory, now: datetime) -> QuotaState:
    error = memory.current_error
    is_queued = error is not None and error.reason == NO_TRANSFER_SLOT
    has_error = memory.outcome is not None or (error is not None and not is_queued)
    is_stuck = (error is not None and needs_human(error.reason, retryable=error.retryable)) or (
        memory.outcome is not None and now - memory.outcome.at > CLEANUP_STUCK_AFTER
    )
    return QuotaState(need, intents.has_created(memory), has_error, is_stuck, is_queued)


def states_by_project(standing: QuotaState, memory: Memory, project: str) -> dict[str, QuotaState]:
    """Return the quota state for the run's own project, and for the nodes' project if its volume moves there."""
    if memory.nodes_project is None or not traits_of(memory.transport).attaches_volume:
        return {project: standing}
    need, is_moved = standing.need, intents.is_done(memory, intents.MOVE)
    at_nodes = _nodes_project_state(standing)
    if is_moved:
        held = Allocation.HELD if memory.outcome is None else Allocation.LEAVING
        at_nodes = replace(at_nodes, need=replace(at_nodes.need, volume=held), has_begun=True)
    if need.volume is Allocation.HELD and intents.find(memory, intents.MOVE):  # a restored volume moves back
        need = replace(need, volume=Allocation.WANTED if need.stays else Allocation.LEAVING)
    return {memory.nodes_project: at_nodes, project: replace(standing, need=need)}


def _nodes_project_state(state: QuotaState) -> QuotaState:
    need = replace(state.need, snapshot=Allocation.NONE, volume=Allocation.LATER, stays=False)
    return replace(state, need=need, has_begun=False)


def request_admission[L: RunObserved](seen: L, context: ReconcileContext, ask: Callable[[L, ReconcileContext], L]) -> L:
    """Request a slot in the run queue, then quota through `ask`, and add what blocks the run. In this order a long
    queue costs no cloud request. If the quota was too small, check it first: a full queue must not hide that."""
    quota_first = intents.find(seen.memory, TOO_SMALL_SINCE) is not None
    if quota_first:
        seen = ask(seen, context)
        if seen.shortage is not None and not seen.shortage.passes:
            return seen
    seen = replace(seen, no_room=context.take_turn())
    return seen if quota_first or seen.no_room is not None else ask(seen, context)


def reserve_quota[L: RunObserved](
    seen: L,
    context: ReconcileContext,
    standing: QuotaState,
    members: Sequence[QuotaNeed] = (),
    *,
    may_try: bool = False,
) -> L:
    """Reserve what the run still needs, or add the `shortage` to the observation. An unreadable quota only delays the
    start of a run, by up to `MAX_UNREAD_SECONDS`."""
    memory = seen.memory
    was_too_small = intents.find(memory, TOO_SMALL_SINCE) is not None
    standing = replace(standing, has_error=False, is_stuck=False)
    may_wait = not standing.has_begun and age_seconds(seen, UNREAD_SINCE) < MAX_UNREAD_SECONDS

    def read() -> FreeQuota | None:
        nonlocal memory
        try:
            free = context.cinder.quota_left()
        except CinderbankError as error:
            if may_wait and not needs_human(error.reason, retryable=isinstance(error, Retryable)):
                raise
            return None
        memory = intents.drop(memory, UNREAD_SINCE)
        return free

    try:
        shortage = context.ask_quota(
            QuotaRequest(context.project, standing, seen.now, read, members, may_try, was_too_small)
        )
    except CinderbankError as error:
        memory = intents.track_since(memory, UNREAD_SINCE, seen.now, holds=True)
        unread = Shortage(frozenset(), f"the quota cannot be read: {error.message}", passes=True)
        return replace(seen, memory=memory, shortage=unread)
    is_too_small = shortage is not None and not shortage.passes
    memory = intents.track_since(memory, TOO_SMALL_SINCE, seen.now, holds=is_too_small)
    if not is_too_small and memory.last_error is not None and memory.last_error.reason == QUOTA_TOO_SMALL:
        memory = replace(memory, failures=0, next_try_at=None)
    return replace(seen, memory=memory, shortage=shortage)


def reserve_nodes_quota[L: RunObserved](seen: L, context: ReconcileContext, standing: QuotaState, step: Step) -> L:
    """Reserve quota in the nodes' project if `step` moves the volume there, or add a temporary `shortage`. If waiting
    cannot help, let the step run: Cinder's refusal then leads to another transport."""
    devices = context.devices
    if devices is None or not isinstance(step, MoveVolume) or step.volume.id in seen.moved:
        return seen
    at_nodes = replace(_nodes_project_state(standing), has_error=False, is_stuck=False)
    found = context.ask_quota(
        QuotaRequest(devices.other_project or "", at_nodes, seen.now, partial(try_read_quota, devices.cinder()))
    )
    if found is None or not found.passes:
        return seen
    return replace(seen, shortage=replace(found, message=f"in the project of the nodes: {found.message}"))


def try_read_quota(cinder: Cinder) -> FreeQuota | None:
    try:
        return cinder.quota_left()
    except CinderbankError:
        return None


def quota_too_small_error(found: Shortage, then: str) -> OverQuota:
    return OverQuota(f"{found.message}. Free or raise it in the project; {then}", reason=QUOTA_TOO_SMALL)


def wait_for_quota(o: RunObserved, then: str = "until then a restore waits") -> Step | None:
    """Return a wait for a temporary shortage, a back-off whose message ends in `then` for a lasting one, or None."""
    if (found := o.shortage) is None:
        return None
    if not found.passes:
        return BackOff(quota_too_small_error(found, then))
    return Wait(
        QUEUED_POLL_SECONDS if isinstance(found, QueuedShortage) else HEAD_POLL_SECONDS,
        WAITING_FOR_QUOTA,
        found.message,
    )
