"""Lets a clean-up that is stuck at one resource, or at one service, go on with the others."""

from collections.abc import Callable
from dataclasses import replace

from cinderbank.errors import CinderbankError, Permanent
from cinderbank.runs import intents
from cinderbank.runs.rules import FAILING_CLEANUP_TRIES
from cinderbank.runs.state import RunObserved, RunState
from cinderbank.runs.steps import BackOff, Effect, Step

ORDERED_CLEANUP_SECONDS = 600.0
"""For this long a clean-up deletes one resource after the other."""
SNAPSHOT_LAST_SECONDS = 3600.0
"""For this long a snapshot waits for the volume that was created from it. Only some back ends can delete it earlier."""


def cleaning_seconds(o: RunObserved) -> float:
    outcome = o.state.outcome
    return 0.0 if outcome is None else (o.now - outcome.at).total_seconds()


def is_canceled_early(o: RunObserved) -> bool:
    """Return True for a canceled or deleted run that has created nothing. No failing service may delay its end."""
    return o.is_canceled and intents.has_nothing_in_cloud(o.state)


def should_give_up(error: CinderbankError, state: RunState) -> bool:
    """Return True if an optional clean-up step should not be retried after this error. During an outage, only a run
    that has created nothing gives up."""
    is_lasting = state.failures + 1 >= FAILING_CLEANUP_TRIES
    return isinstance(error, Permanent) or (is_lasting and intents.has_nothing_in_cloud(state))


def try_observe[L: RunObserved](seen: L, read: Callable[[L], L], kind: str = "") -> L:
    """Return the observation as `read` extends it with resources of `kind`. Ignore an error if the run has nothing to
    clean up, record it in `unread` if the clean-up is overdue, and otherwise raise it."""
    try:
        return read(seen)
    except CinderbankError as error:
        if is_canceled_early(seen):
            return seen
        if cleaning_seconds(seen) < ORDERED_CLEANUP_SECONDS:
            raise
        return replace(seen, unread=seen.unread or error, unread_kinds=(*seen.unread_kinds, kind))


def pick_cleanup_step(o: RunObserved, *steps: Step | None) -> Step | None:
    """Return the first of `steps`, or None if everything was read and nothing remains. An overdue clean-up skips waits
    and rotates through failing effects, so the steps must be safe in any order, and with parts of `o` unread."""
    pending = [step for step in steps if step is not None]
    effects = [step for step in pending if isinstance(step, Effect)]
    if effects and cleaning_seconds(o) >= ORDERED_CLEANUP_SECONDS:
        return effects[o.state.failures % len(effects)]
    return BackOff(o.unread) if o.unread else next(iter(pending), None)
