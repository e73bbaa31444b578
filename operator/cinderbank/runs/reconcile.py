"""One reconciliation: observe one VolumeBackup or VolumeRestore, decide its next step, and take that step.

    observe ─► decide ─► intent (durable, with the optimistic lock) ─► one effect ─► publish ─► event

The operator may be killed between any two of these. The next reconciliation then finds the intent in the status, and
the result of the effect in the cloud or in the bank. Reconcile again after `requeue_after_seconds`, or when the object
changes.

The caller may reuse the object and the clients of the last reconciliation. Only a harmless step relies on them. Before
any other step, and before an error of the observation is recorded, `ReconcileContext.confirm_reads` reads them again.
The caller may also carry the result of some steps over to the next reconciliation, which then publishes both.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from cinderbank.errors import (
    BrokenInvariant,
    CinderbankError,
    Conflict,
    Forbidden,
    OutcomeUnknown,
    OverQuota,
    ResourceFailed,
    SourceGone,
)
from cinderbank.facts import Condition, TransferProgress
from cinderbank.runs import intents
from cinderbank.runs.cleanup import is_canceled_early
from cinderbank.runs.conditions import ConditionInputs, phase_message, phase_of
from cinderbank.runs.retry import NO_TRANSFER_SLOT, as_cinderbank_error, reset_backoff, with_error
from cinderbank.runs.rules import progress_for_status
from cinderbank.runs.state import Phase, Record, RunObserved, RunReport, RunState, TempResource
from cinderbank.runs.steps import (
    AddFinalizer,
    BackOff,
    Conclude,
    Effect,
    Idle,
    OfflineContext,
    ReconcileContext,
    Records,
    RemoveFinalizer,
    Step,
    Wait,
    can_status_wait,
    is_bookkeeping,
    job_slot_error,
)
from cinderbank.runs.wait_limits import (
    MAX_DELAY_SECONDS,
    WORK_FACTOR,
    current_delay,
    is_long_delayed,
    timeout_outcome,
    with_delay,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunKind[L: RunObserved]:
    """The functions that differ between VolumeBackups and VolumeRestores."""

    observation: Callable[..., L]
    """Creates an observation that is still empty."""
    observe: Callable[[L, ReconcileContext], L]
    """Observes everything that the present state needs. Raises what the ports raise."""
    with_updated_state: Callable[[L], L]
    next_step: Callable[[L], Step]
    phases: Sequence[tuple[str, Phase]]
    """The phase that begins with each step, from the last one back."""
    conditions: Callable[[ConditionInputs, Any], tuple[Condition, ...]]
    temporaries: Callable[[L], tuple[TempResource, ...]]
    progress: Callable[[L, Any], TransferProgress | None]
    may_be_in_use: Callable[[L], bool] = lambda o: False
    """Returns True if somebody may be using what the run has created. Then the run never times out."""
    longest_wait_seconds: Callable[[Any, datetime], float] = lambda state, now: math.inf
    """Limits the wait for the next reconciliation, also during a back-off."""
    is_harmless: Callable[[Step], bool] = is_bookkeeping
    """Returns True for a step that does no damage if it was decided on facts that are some seconds old."""
    can_status_wait: Callable[[Step, Any], bool] = can_status_wait
    """See the default. Its arguments are the step and the state before it."""


AFTER_EFFECT_SECONDS = 0.05
"""The wait after an effect, because the cloud responds before it acts. Later waits use `poll_seconds`. A backup has a
dozen effects: with one second after each, a small backup took 18 s, 12 of them waiting."""

MIN_WAIT_SECONDS = 0.1
"""A remaining wait that is rounded to zero would never end, because clocks count in microseconds."""

CLOUD_POLL_REASONS = frozenset({"Cloning", "Imaging", "CreatingVolume", "CleaningUp"})
"""Waits whose polls slow down with the number of runs. Snapshots are exempt: an application may be frozen."""
SPACING_SECONDS, MAX_SPACING_SECONDS = 0.125, 2.0
"""Such a wait takes at least SPACING_SECONDS for each run that works at once. Otherwise the polls of eight runs use up the
requests that a cloud allows, and every effect queues behind them."""

STEPS_WITH_TEMPORARIES = (intents.VOLUME, intents.IMAGE, intents.DRILL_IMAGE)
"""Steps that begin when a temporary snapshot, volume or image already exists."""

MAX_REFUSALS = 12
"""Allows about an hour to grant a role, or two to raise a quota. Others may need the run's resources, so refusals end
it sooner than runs/wait_limits.py would, unless it has already worked for long."""


@dataclass(frozen=True, slots=True)
class ReconcileResult:
    """What a reconciliation did, for logs, metrics and the queue. The state and the report are already written."""

    state: RunState
    report: RunReport
    requeue_after_seconds: float | None
    """None means: nothing to do until the object changes."""
    step: str
    """Class name of the step, for example CreateSnapshot. Empty if none could be decided."""
    error: CinderbankError | None = None


def reconcile_run[L: RunObserved](kind: RunKind[L], record: Record, context: ReconcileContext) -> ReconcileResult:
    """Observe one backup or restore, take its next step, and write its status. Never raise an Exception."""
    now = context.clock.now()
    state = intents.clamp_future_times(record.state, now)
    return _take_step(
        kind, kind.observation(identity=record.identity, request=record.request, state=state, now=now), context
    )


def reconcile_blocked[L: RunObserved](
    kind: RunKind[L],
    record: Record,
    offline: OfflineContext,
    error: CinderbankError,
    *,
    max_delay_seconds: int = MAX_DELAY_SECONDS,
) -> ReconcileResult:
    """Record the error that prevents a reconciliation, such as a missing Secret or an unreachable bank.

    A Secret or a BackupBank can be corrected in place, so the run retries with back-off. It fails only if it holds
    cloud resources for too long (runs/wait_limits.py). Steps that need neither cloud nor bank are still taken, so an
    object that has ended, or that has created nothing, can be canceled and deleted.
    """
    identity, request, now = record.identity, record.request, offline.clock.now()
    state = intents.clamp_future_times(record.state, now)
    initial = kind.observation(identity=identity, request=request, state=state, now=now, is_offline=True)
    if (state.is_final or is_canceled_early(initial)) and not isinstance(kind.next_step(initial), Effect | BackOff):
        return _take_step(kind, initial, offline)
    state = with_error(state, error, now=now, seed=identity.uid, performing=False, may_end=False)
    return _publish(kind, initial, offline, state, None, None, error, max_delay_seconds)


def _take_step[L: RunObserved](kind: RunKind[L], initial: L, context: OfflineContext) -> ReconcileResult:
    """Observe, decide, record the intent, perform the step and publish. `initial` is the empty observation."""
    state, now = initial.state, initial.now
    observed: L | None = None
    step: Step | None = None
    error: CinderbankError | None = None
    try:
        observed = (
            kind.with_updated_state(kind.observe(initial, context))
            if isinstance(context, ReconcileContext)
            else initial
        )
        state = observed.state
        step = kind.next_step(observed)
        state = step.begun(state, now)
        is_first_intent = bool(state.intents) and not initial.state.intents  # it admits the run for good
        if not is_first_intent and (refusal := job_slot_error(step, context)):
            raise refusal
        if (is_first_intent or not kind.is_harmless(step)) and _is_outdated(context, is_locked=step.durable):
            return _outdated_result(kind, initial, context)
        if step.durable:
            try:
                context.records.remember(state, _build_report(kind, initial, state, observed, None))
            except CinderbankError as write_error:
                return _unsaved_result(kind, initial, context, step, write_error)
        state = reset_backoff(_perform(step, observed, context, state), now)
        if step.durable:
            state = intents.mark_ended(state, step.intent, now, is_known=True)
    except Exception as raised:  # noqa: BLE001  an error of one object must not stop the others
        if step is None and _is_outdated(context, is_locked=True):
            return _outdated_result(kind, initial, context)  # for example, the Secret has new credentials
        error = as_cinderbank_error(raised)
        if step is not None and step.durable:
            is_known = not isinstance(error, OutcomeUnknown | BrokenInvariant)
            state = intents.mark_ended(state, step.intent, context.clock.now(), is_known=is_known)
        if error.reason == NO_TRANSFER_SLOT:
            # No job was started, so nothing has been written under the number of this attempt.
            state = replace(state, transfer_attempt=initial.state.transfer_attempt)
        seed = initial.identity.uid
        state = with_error(state, error, now=now, seed=seed, performing=observed is not None)
    return _publish(kind, initial, context, state, observed, step, error)


def _is_outdated(context: OfflineContext, *, is_locked: bool) -> bool:
    return isinstance(context, ReconcileContext) and not context.confirm_reads(is_locked)


def _outdated_result[L: RunObserved](kind: RunKind[L], initial: L, context: OfflineContext) -> ReconcileResult:
    error = Conflict("the object, its BackupBank or a Secret has changed", retry_after_seconds=AFTER_EFFECT_SECONDS)
    return _unsaved_result(kind, initial, context, None, error)


def _perform[M: RunState](step: Step, observed: RunObserved, context: OfflineContext, state: M) -> M:
    """Perform the step. Make a vanished resource a retryable error, and too many refusals a permanent one."""
    try:
        performed: M = step.perform(observed, context, state)
        return performed
    except SourceGone as error:
        if not isinstance(step, Effect) or step.ends_when_gone:
            raise
        # A resource disappeared after it was observed. The next reconciliation decides what that means.
        raise Conflict(error.message, request_id=error.request_id) from error
    except (Forbidden, OverQuota) as error:
        last = observed.state.last_error
        is_repeated = observed.state.failures >= MAX_REFUSALS and last is not None and last.reason == error.reason
        delay = observed.state.delay
        is_worth_waiting = delay is not None and delay.held_seconds < WORK_FACTOR * delay.worked_seconds
        if step.intent not in STEPS_WITH_TEMPORARIES or not is_repeated or is_worth_waiting:
            raise
        message = (
            f"{error.message}. It was refused {observed.state.failures} times, so the temporary resources are deleted"
        )
        raise ResourceFailed(message, reason=error.reason, request_id=error.request_id) from error


def _build_report[L: RunObserved](
    kind: RunKind[L], initial: L, state: RunState, observed: L | None, waiting: Wait | None
) -> RunReport:
    phase = phase_of(state, initial.identity.deleting, kind.phases)
    resources = _saved_temporaries(state) if observed is None else kind.temporaries(replace(observed, state=state))
    if observed is not None and observed.unread is not None:
        listed = {each.id for each in resources}
        resources += tuple(
            t for t in _saved_temporaries(state) if t.kind in observed.unread_kinds and t.id not in listed
        )
    inputs = ConditionInputs(
        state=state,
        deleting=initial.identity.deleting,
        working_reason=waiting.reason if waiting else str(phase),
        working_message=waiting.message if waiting else phase_message(state, phase),
        temporaries=resources,
        is_observed=observed is not None,
    )
    progress = None if observed is None else kind.progress(observed, state)
    if observed is not None and progress is not None:
        progress = progress_for_status(progress, observed)
    return RunReport(phase, kind.conditions(inputs, initial.request), progress, resources)


def _saved_temporaries(state: RunState) -> tuple[TempResource, ...]:
    """Return the temporary resources that the intents name, for use when the cloud cannot be read."""
    kinds = {intents.DRILL_IMAGE: "image", intents.DELTA_SNAPSHOT: "snapshot"}
    begun = [(step, intents.find(state, step)) for step in intents.MADE_IN_CLOUD]
    return tuple(
        TempResource(kinds.get(step, step), intent.resource_id, "")
        for step, intent in begun
        if intent is not None and intent.resource_id and intent.resource_id != state.restored_volume_id
    )


def _publish[L: RunObserved](
    kind: RunKind[L],
    initial: L,
    context: OfflineContext,
    state: RunState,
    observed: L | None,
    step: Step | None,
    error: CinderbankError | None,
    max_delay_seconds: int = MAX_DELAY_SECONDS,
) -> ReconcileResult:
    """Apply the wait limits, write the status and the Events, and return the result with the requeue delay."""
    waiting = step if isinstance(step, Wait) else None
    name = "" if step is None else step.log_name()
    o = observed or replace(initial, is_offline=True)
    state = with_delay(state, o, step, error)
    if (outcome := timeout_outcome(state, o.now, max_delay_seconds)) and not kind.may_be_in_use(o):
        state = Conclude(outcome).perform(o, context, state)
    try:
        report = _build_report(kind, initial, state, observed, waiting)
        carry_over = context.carry_over if isinstance(context, ReconcileContext) else None
        if carry_over and step and error is None and _may_carry_over(kind, initial, state, step):
            carry_over(state)
        elif _needs_status(initial, step, error):
            context.records.publish(state, report)
        _emit_events(kind, initial, context.records, state)
    except CinderbankError as write_error:
        return _unsaved_result(kind, initial, context, step, write_error)
    if seconds := _requeue_seconds(state, step, error, initial.now):
        if waiting is not None and waiting.reason in CLOUD_POLL_REASONS and isinstance(context, ReconcileContext):
            seconds = max(seconds, min(context.count_runs() * SPACING_SECONDS, MAX_SPACING_SECONDS))
        seconds = min(seconds, kind.longest_wait_seconds(state, initial.now))
    return ReconcileResult(state, report, seconds, name, error)


def _unsaved_result[L: RunObserved](
    kind: RunKind[L], initial: L, context: OfflineContext, step: Step | None, error: CinderbankError
) -> ReconcileResult:
    """Return the result after a failed status write: keep the old state, and observe everything again soon."""
    if isinstance(error, BrokenInvariant):  # StatusWriter reports refusals of the API server
        context.records.event(error.reason, error.message, warning=True)
    seconds = error.retry_after_seconds or (1.0 if isinstance(error, Conflict) else 5.0)
    name = "" if step is None else step.log_name()
    return ReconcileResult(initial.state, _build_report(kind, initial, initial.state, None, None), seconds, name, error)


def _emit_events[L: RunObserved](kind: RunKind[L], initial: L, records: Records, state: RunState) -> None:
    """Create Events: one for each phase, each kind of error and each delay that lasts, but not for each retry."""
    before, deleting = initial.state, initial.identity.deleting
    phase, outcome = phase_of(state, deleting, kind.phases), state.outcome
    if phase is not phase_of(before, deleting, kind.phases):
        message = phase_message(state, phase) if outcome is None else outcome.message
        records.event(str(phase), message, warning=phase is Phase.FAILED)
    if outcome is None and is_long_delayed(state) and not is_long_delayed(before) and (cause := current_delay(state)):
        records.event(cause.reason, cause.message, warning=True)
    error = state.last_error
    if error is None or error == before.last_error:
        return
    if before.last_error is None or before.last_error.reason != error.reason or before.failures == 0:
        records.event(error.reason, error.message, warning=error.reason != NO_TRANSFER_SLOT)


def _may_carry_over[L: RunObserved](kind: RunKind[L], initial: L, state: RunState, step: Step) -> bool:
    """Return True if the status after a successful step may be left to the next reconciliation, which follows at once."""
    before = initial.state
    if initial.identity.deleting or before.is_final:
        return False  # the next reconciliation may write nothing
    if state.outcome != before.outcome and state.intents:
        return False  # a clean-up deletes what the intents name only after the outcome is stored
    if before.failures:
        return False  # users and the members of its set must see that it has recovered, or has left the queue
    return kind.can_status_wait(step, before)


def _needs_status(initial: RunObserved, step: Step | None, error: CinderbankError | None) -> bool:
    if error is not None:
        return True
    if initial.identity.deleting:
        return not isinstance(step, (Idle, RemoveFinalizer))  # the object is gone, or disappears with its finalizer
    if isinstance(step, AddFinalizer):
        # The finalizer is stored, and the next reconciliation follows at once. Only a recovery has to be recorded.
        return bool(initial.state.failures)
    return True


def _requeue_seconds(state: RunState, step: Step | None, error: CinderbankError | None, now: datetime) -> float | None:
    if error is not None:
        if state.next_try_at is None:
            return 0.0  # the error has ended the run, so clean up at once
        return max(0.0, (state.next_try_at - now).total_seconds())
    if isinstance(step, Wait):
        return max(step.seconds, MIN_WAIT_SECONDS)
    if isinstance(step, Idle):
        return None
    return AFTER_EFFECT_SECONDS if isinstance(step, Effect) else 0.0
