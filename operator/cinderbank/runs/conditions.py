"""Computes the phase and the conditions that users see in the status of a VolumeBackup or VolumeRestore.

kubectl, Argo CD and Flux read them; the operator never reads them back. Ready, Reconciling and Stalled follow kstatus,
which evaluates Reconciling first, then Stalled. docs/gitops.md lists the states.

A long delay, or a blocked deletion of the object, is Stalled too, although it is retried. A committed run whose
clean-up keeps failing or takes long is Ready, because the backup or the restored volume can be used anyway.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from cinderbank.errors import CinderbankError, Retryable, requires_user
from cinderbank.facts import Condition
from cinderbank.lineage import is_root_disk_id
from cinderbank.runs import intents
from cinderbank.runs.cleanup import ORDERED_CLEANUP_SECONDS
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.rules import HELD, is_cleanup_failing
from cinderbank.runs.state import Phase, RunOutcome, RunState, TempResource
from cinderbank.runs.wait_limits import current_delay, is_long_delayed

PHASE_MESSAGES = {
    Phase.PENDING: "checking what the spec refers to",
    Phase.SNAPSHOTTING: "taking a snapshot of the volume",
    Phase.CLONING: "creating a temporary volume from the snapshot",
    Phase.IMAGING: "copying the temporary volume into an image",
    Phase.QUEUED: "waiting for a free transfer slot",
    Phase.TRANSFERRING: "moving the data between cloud and bank",
    Phase.COMMITTING: "committing the backup to the bank",
    Phase.CREATING_VOLUME: "creating the new volume",
    Phase.COMPARING: "comparing the scratch volume with the backup",
    Phase.CLEANING_UP: "deleting the temporary resources",
    Phase.DELETING: "being deleted",
}
_ROOT_DISK_MESSAGES = PHASE_MESSAGES | {
    Phase.SNAPSHOTTING: "copying the root disk into an image",
    Phase.CLONING: "creating a temporary volume from the image of the root disk",
}


@dataclass(frozen=True, slots=True)
class ConditionInputs:
    state: Any
    deleting: bool
    working_reason: str
    """What the operator waits for, or the phase. CamelCase."""
    working_message: str
    temporaries: Sequence[TempResource] = ()
    is_observed: bool = True
    """False if the cloud could not be read. `temporaries` then come from the persisted state, and may be deleted."""


def phase_of(state: RunState, deleting: bool, phases: Sequence[tuple[str, Phase]]) -> Phase:
    """Return the phase of the furthest step that has begun. `phases` lists the steps in reverse order. Repeating a step
    does not move the phase back, but Queued is shown whenever the run waits in the queue or for a job slot."""
    if deleting:
        return Phase.DELETING
    if state.outcome is not None:
        return state.outcome.phase if state.outcome.final else Phase.CLEANING_UP
    error = state.current_error
    if error is not None and error.reason == NO_TRANSFER_SLOT:
        return Phase.QUEUED
    phase = next((phase for step, phase in phases if intents.find(state, step)), Phase.PENDING)
    # With a direct transport, the new volume of a restore comes before the transfer.
    has_volume = state.has_standby_volume or (state.is_direct and intents.find(state, intents.TRANSFER))
    return Phase.TRANSFERRING if phase is Phase.CREATING_VOLUME and has_volume else phase


def phase_message(state: RunState, phase: Phase) -> str:
    if phase is Phase.TRANSFERRING and state.has_standby_volume:
        return "using the standby volume, and transferring only what it lacks"
    is_root_disk = state.source is not None and is_root_disk_id(state.source.id)
    return (_ROOT_DISK_MESSAGES if is_root_disk else PHASE_MESSAGES).get(phase, "")


def kstatus_conditions(s: ConditionInputs) -> tuple[Condition, ...]:
    outcome, error = s.state.outcome, s.state.current_error
    if s.working_reason == HELD:
        return stalled_conditions(HELD, s.working_message)
    if s.deleting and error is not None:
        return stalled_conditions(error.reason, error.message)
    cause = current_delay(s.state)
    if s.deleting and cause is not None and is_long_delayed(s.state):
        return stalled_conditions(cause.reason, cause.message)
    if outcome is not None:
        return _outcome_conditions(s, outcome)
    needs_person = error is not None and requires_user(error.reason, retryable=error.retryable)
    is_stalled = needs_person or (cause is not None and (cause.needs_person or is_long_delayed(s.state)))
    return (stalled_conditions if is_stalled else reconciling_conditions)(*_current_activity(s))


def _outcome_conditions(s: ConditionInputs, outcome: RunOutcome) -> tuple[Condition, ...]:
    is_completed, (_, activity) = outcome.phase is Phase.COMPLETED, _current_activity(s)
    if outcome.final:
        return (ready_conditions if is_completed else stalled_conditions)(outcome.reason, outcome.message)
    if is_completed and (is_cleanup_failing(s.state) or is_long_delayed(s.state)):
        return ready_conditions(outcome.reason, f"{outcome.message}; the clean-up still fails")
    message = outcome.message if activity in outcome.message else f"{outcome.message}; {activity}"
    return (
        stalled_conditions(outcome.reason, message)
        if is_long_delayed(s.state)
        else reconciling_conditions("CleaningUp", message)
    )


def _current_activity(s: ConditionInputs) -> tuple[str, str]:
    """Return the reason and message of whatever delays the run, or else of its current work."""
    found = s.state.current_error or current_delay(s.state)
    return (s.working_reason, s.working_message) if found is None else (found.reason, found.message)


def ready_conditions(reason: str, message: str) -> tuple[Condition, ...]:
    return (
        Condition("Ready", "True", reason, message),
        Condition("Reconciling", "False", reason, ""),
        Condition("Stalled", "False", reason, ""),
    )


def reconciling_conditions(reason: str, message: str) -> tuple[Condition, ...]:
    return (
        Condition("Ready", "False", reason, message),
        Condition("Reconciling", "True", reason, message),
        Condition("Stalled", "False", reason, ""),
    )


def stalled_conditions(reason: str, message: str) -> tuple[Condition, ...]:
    return (
        Condition("Ready", "False", reason, message),
        Condition("Reconciling", "False", reason, ""),
        Condition("Stalled", "True", reason, message),
    )


def retrying_conditions(error: CinderbankError) -> tuple[Condition, ...]:
    is_ready, _, is_stalled = reconciling_conditions(error.reason, error.message)
    return (is_ready, Condition("Reconciling", "True", "Retrying", "It is retried automatically"), is_stalled)


def error_conditions(error: CinderbankError) -> tuple[Condition, ...]:
    if requires_user(error.reason, retryable=isinstance(error, Retryable)):
        return stalled_conditions(error.reason, error.message)
    return retrying_conditions(error)


def accepted_condition(s: ConditionInputs) -> Condition:
    if s.state.source is not None or s.state.pvc is not None:
        return Condition("Accepted", "True", "Accepted", "everything that the spec refers to was found")
    outcome, error = s.state.outcome, s.state.current_error
    if outcome is not None:
        return Condition("Accepted", "False", outcome.reason, outcome.message)
    if error is not None:
        return Condition("Accepted", "False", error.reason, error.message)
    return Condition("Accepted", "Unknown", "Pending", "not checked yet")


def cleaned_up_condition(s: ConditionInputs) -> Condition:
    outcome, leftover = s.state.outcome, ", ".join(f"{t.kind} {t.id}" for t in s.temporaries)
    if intents.has_cleaned_up(s.state) and intents.has_lost(s.state):
        message = "the cloud did not answer a request. If it still takes effect within an hour, its result is deleted"
        return Condition("CleanedUp", "False", "Settling", f"{message}. Remaining: {leftover}" if leftover else message)
    if intents.has_cleaned_up(s.state):
        return Condition("CleanedUp", "True", "CleanedUp", "no temporary resource is left in the cloud")
    if outcome is None:
        if not leftover and not s.is_observed and any(intents.find(s.state, step) for step in intents.MADE_IN_CLOUD):
            return Condition(
                "CleanedUp", "Unknown", "NotObserved", "the cloud cannot be read, and a resource may have been created"
            )
        if not leftover:
            return Condition("CleanedUp", "True", "NothingTemporary", "there are no temporary resources")
        return Condition("CleanedUp", "False", "InUse", f"in use: {leftover}")
    delay = s.state.delay  # if the run timed out, its delay predates the clean-up
    is_late = (
        delay is not None
        and (delay.at - outcome.at).total_seconds() >= ORDERED_CLEANUP_SECONDS
        and is_long_delayed(s.state)
    )
    reason = "CleanUpFailing" if is_cleanup_failing(s.state) or is_late else "CleaningUp"
    parts = (f"remaining: {leftover}" if leftover else "", _current_activity(s)[1])
    return Condition("CleanedUp", "False", reason, "; ".join(part for part in parts if part))
