"""Requests quota for a backup or restore, and decides how it waits during a shortage.

| the shortage | status |
|---|---|
| ends with other runs | WaitingForQuota, which is no error |
| does not | Stalled with QuotaTooSmall; the run does not block the queue |
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from cinderbank.errors import CinderbankError, OverQuota, Retryable, needs_human
from cinderbank.facts import QuotaLeft
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.quota import Behind, Need, Part, Question, Shortage, Standing
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import L, age_seconds
from cinderbank.runs.state import Memory, Observed
from cinderbank.runs.steps import BackOff, Step, TickContext, Wait
from cinderbank.runs.transport.device import MoveVolume
from cinderbank.runs.transport.traits import traits_of

WAITING_FOR_QUOTA = "WaitingForQuota"
QUOTA_TOO_SMALL = "QuotaTooSmall"
TOO_SMALL_SINCE = "quota-too-small"
"""An intent that is not an effect: when the quota became too small."""
UNREAD_SINCE = "quota-unread"
"""An intent that is not an effect: since when the quota has been unreadable."""
UNREAD_SECONDS = 60.0
"""How long a run waits for a reading before it begins without a reservation."""

FIRST_SECONDS = 20.0
"""How often the first run in the queue reads the quota. Nothing wakes it when another client frees some."""
BEHIND_SECONDS = 300.0
STUCK_CLEAN_UP = timedelta(hours=6)
"""Some back ends overwrite a volume when they delete it. Any other delay of a run is limited by runs/wait_limits.py."""


def part_of(memory: Memory, step: str, missing: Part) -> Part:
    """Return the state of the snapshot or volume that `step` creates, or `missing` if it has yet to be created."""
    intent = intents.find(memory, step)
    if memory.outcome is not None:
        return Part.NONE if intent is None else Part.LEAVING
    if intent is not None and not intent.resource_id and intents.find(memory, intents.LOST + step):
        return Part.WANTED  # requested, without a response
    if intent is None or not intent.resource_id or intents.is_for(memory, f"delete-{step}", intent.resource_id):
        return missing
    return Part.HELD


def standing_of(need: Need, memory: Memory, now: datetime) -> Standing:
    error = memory.current_error
    is_queued = error is not None and error.reason == NO_TRANSFER_SLOT
    has_error = memory.outcome is not None or (error is not None and not is_queued)
    is_stuck = (error is not None and needs_human(error.reason, retryable=error.retryable)) or (
        memory.outcome is not None and now - memory.outcome.at > STUCK_CLEAN_UP
    )
    return Standing(need, intents.has_created(memory), has_error, is_stuck, is_queued)


def by_project(standing: Standing, memory: Memory, project: str) -> dict[str, Standing]:
    """Return the quota state for the run's own project, and for the nodes' project if its volume moves there."""
    if memory.nodes_project is None or not traits_of(memory.transport).attaches_volume:
        return {project: standing}
    need, is_moved = standing.need, intents.is_done(memory, intents.MOVE)
    at_nodes = _as_guest(standing)
    if is_moved:
        held = Part.HELD if memory.outcome is None else Part.LEAVING
        at_nodes = replace(at_nodes, need=replace(at_nodes.need, volume=held), has_begun=True)
    if need.volume is Part.HELD and intents.find(memory, intents.MOVE):
        need = replace(need, volume=Part.WANTED if need.stays else Part.LEAVING)  # a restored volume returns
    return {memory.nodes_project: at_nodes, project: replace(standing, need=need)}


def _as_guest(state: Standing) -> Standing:
    need = replace(state.need, snapshot=Part.NONE, volume=Part.LATER, stays=False)
    return replace(state, need=need, has_begun=False)


def with_turn(seen: L, context: TickContext, ask: Callable[[L, TickContext], L]) -> L:
    """Request a slot in the run queue, then quota through `ask`, and add what blocks the run. In this order a long
    queue costs no cloud request. If the quota was too small, check it first: a full queue must not hide that."""
    quota_first = intents.find(seen.memory, TOO_SMALL_SINCE) is not None
    if quota_first:
        seen = ask(seen, context)
        if seen.shortage is not None and not seen.shortage.passes:
            return seen
    seen = replace(seen, no_room=context.take_turn())
    return seen if quota_first or seen.no_room is not None else ask(seen, context)


def with_quota(
    seen: L, context: TickContext, standing: Standing, members: Sequence[Need] = (), *, may_try: bool = False
) -> L:
    """Reserve what the run still needs, or add the `shortage` to the observation. An unreadable quota only delays the
    start of a run, by up to `MAX_UNREAD_SECONDS`."""
    memory = seen.memory
    was_too_small = intents.find(memory, TOO_SMALL_SINCE) is not None
    standing = replace(standing, has_error=False, is_stuck=False)
    may_wait = not standing.has_begun and age_seconds(seen, UNREAD_SINCE) < UNREAD_SECONDS

    def read() -> QuotaLeft | None:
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
            Question(context.project, standing, seen.now, read, members, may_try, was_too_small)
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


def with_quota_of_nodes(seen: L, context: TickContext, standing: Standing, step: Step) -> L:
    """Reserve quota in the nodes' project if `step` moves the volume there, or add a temporary `shortage`. If waiting
    cannot help, let the step run: Cinder's refusal then leads to another transport."""
    devices = context.devices
    if devices is None or not isinstance(step, MoveVolume) or step.volume.id in seen.moved:
        return seen
    at_nodes = replace(_as_guest(standing), has_error=False, is_stuck=False)
    found = context.ask_quota(
        Question(devices.other_project or "", at_nodes, seen.now, partial(_read, devices.cinder()))
    )
    if found is None or not found.passes:
        return seen
    return replace(seen, shortage=replace(found, message=f"in the project of the nodes: {found.message}"))


def _read(cinder: Cinder) -> QuotaLeft | None:
    try:
        return cinder.quota_left()
    except CinderbankError:
        return None


def too_small(found: Shortage, then: str) -> OverQuota:
    return OverQuota(f"{found.message}. Free or raise it in the project; {then}", reason=QUOTA_TOO_SMALL)


def without_quota(o: Observed, then: str = "until then a restore waits") -> Step | None:
    """Return a wait for a temporary shortage, a back-off whose message ends in `then` for a lasting one, or None."""
    if (found := o.shortage) is None:
        return None
    if not found.passes:
        return BackOff(too_small(found, then))
    return Wait(BEHIND_SECONDS if isinstance(found, Behind) else FIRST_SECONDS, WAITING_FOR_QUOTA, found.message)
