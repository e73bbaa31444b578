"""One timer for all delays of a run. It records the cause, and decides when the run is Stalled and when it fails.

Every reconciliation ends here, so no rule has to limit its own waits and retries. Pure functions.

| the reconciliation | the timer |
|---|---|
| takes a new step, or sees more bytes than any attempt before | is reset |
| ends with an error, discards a failed transfer, or waits for anything that is not listed below | runs |
| waits for one of `WORK_REASONS`, or in a queue | pauses |
| repeats a step, or waits before it does | stays as it is, and so does the cause |

A failed attempt that got no further than an earlier one counts as delay. docs/reference/timeouts.md lists the limits.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from cinderbank.errors import CinderbankError, Permanent, requires_user
from cinderbank.facts import JobRunning
from cinderbank.runs import intents
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.state import DelayState, Phase, RunDelay, RunObserved, RunOutcome, RunState
from cinderbank.runs.steps import Conclude, DeleteImage, Effect, Finish, ForgetTransfer, Step, Wait

STALLED_SECONDS = 900
BASE_LIMIT_SECONDS = 3 * 3600
TRANSFER_LIMIT_SECONDS = 8 * 3600
"""Replaces `BASE_LIMIT_SECONDS` during a transfer that has moved data."""
WORK_FACTOR = 4
"""Each second of work extends the delay limit by this many seconds."""
MAX_DELAY_SECONDS = 22 * 3600
"""Leaves time for the clean-up within a day, after which the bank also ends a session without a heartbeat."""

MAX_GAP_SECONDS = 2400
"""Longer than any back-off. In a longer gap between reconciliations no operator ran, so the excess does not count."""
COUNTER_UPDATE_SECONDS = 300
"""How often the status is written only to update the counters."""
TRIAL_SECONDS = 120
"""For this long a new attempt still shows why the last one failed, unless it gets further or has a problem of its own."""

WORK_REASONS = frozenset(
    {"Snapshotting", "Cloning", "Imaging", "Transferring", "CreatingVolume", "VolumeBusy", "Held"}
    | {"WaitingForSet", "WaitingForHookPods", "Freezing", "Thawing", "WaitingForClaim"}
)
"""Reasons of waits that spec.timeouts or the deadline of a set limits, or that the user has asked for."""
QUEUE_REASONS = frozenset(
    {NO_TRANSFER_SLOT, "WaitingForQuota", "JobSuspended", "BackupNotCompleted", "WaitingForStandby"}
)
"""Reasons which say that other work comes first."""
START_FAILURE_REASONS = frozenset({"AttachFailed", "JobRefused", "PodEnding", "PodLost", "PodNotStarted"})
REPEATABLE_STEPS = (intents.TRANSFER, intents.COMPARE, intents.DEVICE, "delete-")
"""Steps that may succeed any number of times without bringing the run further. `retry_limit` limits the others."""
BLOCKED_STATES = frozenset({DelayState.UNOBSERVED, DelayState.FAILING, DelayState.WAITING})


def current_delay(state: RunState) -> RunDelay | None:
    delay = state.delay
    return delay if delay is not None and delay.state in BLOCKED_STATES else None


def is_long_delayed(state: RunState) -> bool:
    return state.delay is not None and state.delay.held_seconds >= STALLED_SECONDS


def worked_seconds(state: RunState, now: datetime) -> int:
    """Return how long the run has worked on its volume and image."""
    if cause := current_delay(state):
        return cause.worked_seconds
    creates = [each for each in state.intents if each.step in (intents.VOLUME, intents.IMAGE)]
    age = max((intents.age_seconds(each, now) for each in creates), default=0)
    return max(0, int(age) - (0 if state.delay is None else state.delay.held_seconds))


def delay_limit_seconds(state: RunState, now: datetime) -> int:
    """Return how long the run may be blocked while it has resources in the cloud."""
    base_seconds = TRANSFER_LIMIT_SECONDS if state.furthest_bytes else BASE_LIMIT_SECONDS
    return min(base_seconds + WORK_FACTOR * worked_seconds(state, now), MAX_DELAY_SECONDS)


def timeout_outcome(state: RunState, now: datetime, max_seconds: int = MAX_DELAY_SECONDS) -> RunOutcome | None:
    """Return a Failed outcome if the run has held cloud resources for too long without progress, else None."""
    delay = state.delay
    if delay is None or state.outcome is not None or not intents.has_created(state):
        return None
    seconds, limit = delay.held_seconds, delay_limit_seconds(state, now)
    if delay.state is DelayState.UNOBSERVED and state.furthest_bytes:
        limit = MAX_DELAY_SECONDS  # its job may be working well
    if delay.state is DelayState.QUEUED:
        seconds, limit = seconds + delay.paused_seconds, MAX_DELAY_SECONDS
    if delay.state is DelayState.WORKING or seconds < min(limit, max_seconds):
        return None
    message = (
        f"{delay.message.rstrip('.')}. There was no progress for {timedelta(seconds=seconds)}, so the temporary"
        " resources are deleted. Correct the cause, then try again"
    )
    return RunOutcome(Phase.FAILED, delay.reason, message, now)


def with_delay[M: RunState](state: M, o: RunObserved, step: Step | None, error: CinderbankError | None) -> M:
    """Return the state with its delay updated after a reconciliation. `step` is None if nothing could be observed."""
    outcome, job = state.outcome, o.transfer
    is_idle = state.is_final and not o.identity.deleting
    if is_idle or outcome != o.state.outcome or isinstance(step, Conclude | Finish):
        return replace(state, delay=None, furthest_bytes=None)
    if outcome is None and error is None and _is_progress(o.state, step):
        return replace(state, delay=None, furthest_bytes=None)
    processed = job.progress.bytes_processed if isinstance(job, JobRunning) and job.progress else 0
    if outcome is None and processed > (state.furthest_bytes or 0):
        state = replace(state, delay=None, furthest_bytes=processed)
    delay = _detect_delay(state, o, step, error)
    if delay is None or (delay.state is DelayState.QUEUED and not intents.has_created(state)):
        return replace(state, delay=None)  # thousands may be queued, so that must cost no write
    delay = replace(delay, worked_seconds=worked_seconds(state, o.now) if delay.state in BLOCKED_STATES else 0)
    if state.delay is None:
        return state if delay.state is DelayState.WORKING else replace(state, delay=delay)
    return replace(state, delay=_extend_delay(state.delay, delay, o.now, has_failed=isinstance(step, ForgetTransfer)))


def _is_progress(before: RunState, step: Step | None) -> bool:
    if step is None or isinstance(step, Wait) or (isinstance(step, Effect) and not step.intent):
        return False
    if isinstance(step, DeleteImage) and before.outcome is None:
        return False
    return not step.intent.startswith(REPEATABLE_STEPS) or intents.find(before, step.intent) is None


def _detect_delay(
    run_state: RunState, o: RunObserved, step: Step | None, error: CinderbankError | None
) -> RunDelay | None:
    """Return the state and the cause of the delay that this reconciliation shows, or the earlier delay if unchanged."""
    before, working = run_state.delay, RunDelay(DelayState.WORKING, "", "", o.now)
    if error := error or (step.error if isinstance(step, ForgetTransfer) else None):
        needs_person = requires_user(error.reason, retryable=not isinstance(error, Permanent))
        state = DelayState.UNOBSERVED if step is None else DelayState.FAILING
        if not needs_person and (error.reason in QUEUE_REASONS or error is o.queue_error):
            state = DelayState.QUEUED
        last = run_state.last_error  # constant during a back-off, so that an early reconciliation writes nothing
        message = last.message if last is not None and last.reason == error.reason else error.message
        return RunDelay(state, error.reason, message, o.now, needs_person)
    if run_state.failures or _is_retry_unproven(before, o):
        return before
    if not isinstance(step, Wait) or step.reason == "Settling":
        is_over = before is not None and before.state in (DelayState.UNOBSERVED, DelayState.QUEUED)
        return working if is_over or _is_progress(o.state, step) else before
    if step.reason in WORK_REASONS and not step.lacks_timeout:
        return working
    is_queued = step.reason in QUEUE_REASONS and not step.lacks_timeout
    return RunDelay(DelayState.QUEUED if is_queued else DelayState.WAITING, step.reason, step.message, o.now)


def _is_retry_unproven(before: RunDelay | None, o: RunObserved) -> bool:
    """Return True while a new attempt has not yet shown that the cause of the last failure is gone."""
    job, begun = o.transfer, intents.find(o.state, intents.COMPARE) or intents.find(o.state, intents.TRANSFER)
    if before is None or before.state is not DelayState.FAILING or begun is None or not isinstance(job, JobRunning):
        return False
    if job.obstacle or (not job.waiting and before.reason in START_FAILURE_REASONS):
        return False
    return intents.age_seconds(begun, job.moved_at or o.now) < TRIAL_SECONDS


def _extend_delay(before: RunDelay, delay: RunDelay, now: datetime, *, has_failed: bool) -> RunDelay:
    """Return `delay` with the counters of `before`, plus the time that has elapsed since."""
    elapsed = int((now - before.at).total_seconds())
    is_same = (before.state, before.reason, before.message) == (delay.state, delay.reason, delay.message)
    if is_same and 0 <= elapsed < COUNTER_UPDATE_SECONDS:
        return before
    held, paused, added = before.held_seconds, before.paused_seconds, min(max(elapsed, 0), MAX_GAP_SECONDS)
    held, paused = (held + added, paused) if before.state in BLOCKED_STATES else (held, paused + added)
    if not is_same and DelayState.QUEUED in (before.state, delay.state):
        paused = 0  # the queue has moved
    if has_failed:
        held, paused = held + paused, 0
    return replace(delay, at=before.at + timedelta(seconds=elapsed), held_seconds=held, paused_seconds=paused)
