"""How the tick of a backup or restore asks for quota, and what it does without: the part that both kinds share.

| the shortage | status |
|---|---|
| ends with other runs | WaitingForQuota, which is no error |
| does not | Stalled with QuotaTooSmall; the run keeps nobody waiting |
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
from cinderbank.runs.state import Memory, Observed, Transport
from cinderbank.runs.steps import BackOff, Step, TickContext, Wait
from cinderbank.runs.transport.device import MoveVolume

WAITING_FOR_QUOTA = "WaitingForQuota"
QUOTA_TOO_SMALL = "QuotaTooSmall"
TOO_SMALL_SINCE = "quota-too-small"
"""An intent that is not an effect: when the quota became too small."""
UNREAD_SINCE = "quota-unread"
"""The same for the first of the readings that have failed in a row."""
UNREAD_SECONDS = 60.0
"""How long a run waits for a reading before it begins without a reservation."""

FIRST_SECONDS = 20.0
"""How often the first run in the line reads the quota. Nothing wakes it when a stranger frees some."""
BEHIND_SECONDS = 300.0
STUCK_CLEAN_UP = timedelta(hours=6)
"""Some back ends overwrite a volume when they delete it. Any other delay of a run is limited by runs/wait_limits.py."""


def part_of(memory: Memory, step: str, missing: Part) -> Part:
    """The state of the snapshot or volume that `step` creates."""
    made = intents.find(memory, step)
    if memory.outcome is not None:
        return Part.NONE if made is None else Part.LEAVING
    if made is not None and not made.resource_id and intents.find(memory, intents.LOST + step):
        return Part.WANTED  # requested, without an answer
    if made is None or not made.resource_id or intents.is_for(memory, f"delete-{step}", made.resource_id):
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
    """The standing in the run's own project, and in that of the nodes if its volume goes there."""
    if memory.nodes_project is None or memory.transport is not Transport.DEVICE:
        return {project: standing}
    need, is_moved = standing.need, intents.is_done(memory, intents.MOVE)
    guest = _as_guest(standing)
    if is_moved:
        held = Part.HELD if memory.outcome is None else Part.LEAVING
        guest = replace(guest, need=replace(guest.need, volume=held), has_begun=True)
    if need.volume is Part.HELD and intents.find(memory, intents.MOVE):
        need = replace(need, volume=Part.WANTED if need.stays else Part.LEAVING)  # that of a restore comes back
    return {memory.nodes_project: guest, project: replace(standing, need=need)}


def _as_guest(standing: Standing) -> Standing:
    need = replace(standing.need, snapshot=Part.NONE, volume=Part.LATER, stays=False)
    return replace(standing, need=need, has_begun=False)


def with_turn(seen: L, context: TickContext, ask: Callable[[L, TickContext], L]) -> L:
    """Adds why the run cannot begin. Only those that have their turn `ask` for quota, so a long queue costs no request.
    One for which the quota was too small asks first: a full queue must not hide that."""
    asks_first = intents.find(seen.memory, TOO_SMALL_SINCE) is not None
    if asks_first:
        seen = ask(seen, context)
        if seen.shortage is not None and not seen.shortage.passes:
            return seen
    seen = replace(seen, no_room=context.take_turn())
    return seen if asks_first or seen.no_room is not None else ask(seen, context)


def with_quota(
    seen: L, context: TickContext, standing: Standing, members: Sequence[Need] = (), *, may_try: bool = False
) -> L:
    """Reserves what the run still needs, or adds the `shortage`. A quota that cannot be read delays the beginning of a
    run by UNREAD_SECONDS, and stops nothing."""
    memory = seen.memory
    was_too_small = intents.find(memory, TOO_SMALL_SINCE) is not None
    standing = replace(standing, has_error=False, is_stuck=False)
    is_patient = not standing.has_begun and age_seconds(seen, UNREAD_SINCE) < UNREAD_SECONDS

    def read() -> QuotaLeft | None:
        nonlocal memory
        try:
            left = context.cinder.quota_left()
        except CinderbankError as error:
            if is_patient and not needs_human(error.reason, retryable=isinstance(error, Retryable)):
                raise
            return None
        memory = intents.drop(memory, UNREAD_SINCE)
        return left

    try:
        found = context.ask_quota(Question(context.project, standing, seen.now, read, members, may_try, was_too_small))
    except CinderbankError as error:
        memory = intents.track_since(memory, UNREAD_SINCE, seen.now, holds=True)
        unread = Shortage(frozenset(), f"the quota cannot be read: {error.message}", passes=True)
        return replace(seen, memory=memory, shortage=unread)
    is_too_small = found is not None and not found.passes
    memory = intents.track_since(memory, TOO_SMALL_SINCE, seen.now, holds=is_too_small)
    if not is_too_small and memory.last_error is not None and memory.last_error.reason == QUOTA_TOO_SMALL:
        memory = replace(memory, failures=0, next_try_at=None)
    return replace(seen, memory=memory, shortage=found)


def with_quota_of_nodes(seen: L, context: TickContext, standing: Standing, step: Step) -> L:
    """The same for the project of the nodes, if `step` moves the volume there. If waiting does not help, the step is
    taken: Cinder's refusal then leads to another transport."""
    devices = context.devices
    if devices is None or not isinstance(step, MoveVolume) or step.volume.id in seen.moved:
        return seen
    guest = replace(_as_guest(standing), has_error=False, is_stuck=False)
    found = context.ask_quota(Question(devices.other_project or "", guest, seen.now, partial(_read, devices.cinder())))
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
    """See the table above. None if nothing is short."""
    if (found := o.shortage) is None:
        return None
    if not found.passes:
        return BackOff(too_small(found, then))
    return Wait(BEHIND_SECONDS if isinstance(found, Behind) else FIRST_SECONDS, WAITING_FOR_QUOTA, found.message)
