"""Requests quota for a backup or restore, and decides how it waits during a shortage.

A shortage that ends when other runs finish is shown as WaitingForQuota, which is no error. Any other makes the run
Stalled with QuotaTooSmall, and the run then does not block the queue.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from cinderbank.errors import CinderbankError, OverQuota, Retryable, requires_user
from cinderbank.facts import FreeQuota
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.quota import Allocation, QueuedShortage, QuotaNeed, QuotaRequest, QuotaState, Shortage
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import RunObserved, RunState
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


def allocation_of(state: RunState, step: str, missing: Allocation) -> Allocation:
    """Return the state of the snapshot or volume that `step` creates, or `missing` if it has yet to be created."""
    intent = intents.find(state, step)
    if state.outcome is not None:
        return Allocation.NONE if intent is None else Allocation.LEAVING
    if intent is not None and not intent.resource_id and intents.find(state, intents.LOST + step):
        return Allocation.WANTED  # requested, without a response
    if intent is None or not intent.resource_id or intents.is_for(state, f"delete-{step}", intent.resource_id):
        return missing
    return Allocation.HELD


def quota_state_of(need: QuotaNeed, state: RunState, now: datetime) -> QuotaState:
    error = state.current_error
    is_queued = error is not None and error.reason == NO_TRANSFER_SLOT
    has_error = state.outcome is not None or (error is not None and not is_queued)
    is_stuck = (error is not None and requires_user(error.reason, retryable=error.retryable)) or (
        state.outcome is not None and now - state.outcome.at > CLEANUP_STUCK_AFTER
    )
    return QuotaState(need, intents.has_created(state), has_error, is_stuck, is_queued)


def states_by_project(quota_state: QuotaState, state: RunState, project: str) -> dict[str, QuotaState]:
    """Return the quota state for the run's own project, and for the nodes' project if its volume moves there."""
    if state.nodes_project is None or not traits_of(state.transport).attaches_volume:
        return {project: quota_state}
    need, is_moved = quota_state.need, intents.is_done(state, intents.MOVE)
    at_nodes = _nodes_project_state(quota_state)
    if is_moved:
        held = Allocation.HELD if state.outcome is None else Allocation.LEAVING
        at_nodes = replace(at_nodes, need=replace(at_nodes.need, volume=held), has_begun=True)
    if need.volume is Allocation.HELD and intents.find(state, intents.MOVE):  # a restored volume moves back
        need = replace(need, volume=Allocation.WANTED if need.stays else Allocation.LEAVING)
    return {state.nodes_project: at_nodes, project: replace(quota_state, need=need)}


def _nodes_project_state(state: QuotaState) -> QuotaState:
    need = replace(state.need, snapshot=Allocation.NONE, volume=Allocation.LATER, stays=False)
    return replace(state, need=need, has_begun=False)


def request_admission[L: RunObserved](seen: L, context: ReconcileContext, ask: Callable[[L, ReconcileContext], L]) -> L:
    """Request a slot in the run queue, then quota through `ask`, and add what blocks the run. In this order a long
    queue costs no cloud request. If the quota was too small, check it first: a full queue must not hide that."""
    quota_first = intents.find(seen.state, TOO_SMALL_SINCE) is not None
    if quota_first:
        seen = ask(seen, context)
        if seen.shortage is not None and not seen.shortage.passes:
            return seen
    seen = replace(seen, queue_error=context.take_turn())
    return seen if quota_first or seen.queue_error is not None else ask(seen, context)


def reserve_quota[L: RunObserved](
    seen: L,
    context: ReconcileContext,
    quota_state: QuotaState,
    members: Sequence[QuotaNeed] = (),
    *,
    may_try: bool = False,
) -> L:
    """Reserve what the run still needs, or add the `shortage` to the observation. An unreadable quota only delays the
    start of a run, by up to `MAX_UNREAD_SECONDS`."""
    state = seen.state
    was_too_small = intents.find(state, TOO_SMALL_SINCE) is not None
    quota_state = replace(quota_state, has_error=False, is_stuck=False)
    may_wait = not quota_state.has_begun and age_seconds(seen, UNREAD_SINCE) < MAX_UNREAD_SECONDS

    def read() -> FreeQuota | None:
        nonlocal state
        try:
            free = context.cinder.quota_left()
        except CinderbankError as error:
            if may_wait and not requires_user(error.reason, retryable=isinstance(error, Retryable)):
                raise
            return None
        state = intents.drop(state, UNREAD_SINCE)
        return free

    try:
        shortage = context.ask_quota(
            QuotaRequest(context.project, quota_state, seen.now, read, members, may_try, was_too_small)
        )
    except CinderbankError as error:
        state = intents.track_since(state, UNREAD_SINCE, seen.now, holds=True)
        unread = Shortage(frozenset(), f"the quota cannot be read: {error.message}", passes=True)
        return replace(seen, state=state, shortage=unread)
    is_too_small = shortage is not None and not shortage.passes
    state = intents.track_since(state, TOO_SMALL_SINCE, seen.now, holds=is_too_small)
    if not is_too_small and state.last_error is not None and state.last_error.reason == QUOTA_TOO_SMALL:
        state = replace(state, failures=0, next_try_at=None)
    return replace(seen, state=state, shortage=shortage)


def reserve_nodes_quota[L: RunObserved](seen: L, context: ReconcileContext, quota_state: QuotaState, step: Step) -> L:
    """Reserve quota in the nodes' project if `step` moves the volume there, or add a temporary `shortage`. If waiting
    cannot help, let the step run: Cinder's refusal then leads to another transport."""
    devices = context.devices
    if devices is None or not isinstance(step, MoveVolume) or step.volume.id in seen.moved:
        return seen
    at_nodes = replace(_nodes_project_state(quota_state), has_error=False, is_stuck=False)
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
