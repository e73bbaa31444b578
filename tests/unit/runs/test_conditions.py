"""Tests the conditions of our objects with the rules of kstatus."""

from typing import Any

import pytest

from cinderbank.backup.reconcile import BACKUP, backup_conditions
from cinderbank.backup.steps import BackupState
from cinderbank.facts import Condition
from cinderbank.restore.reconcile import RESTORE, restore_conditions
from cinderbank.runs.conditions import ConditionInputs, phase_of
from cinderbank.runs.state import Phase, RecordedError, RunOutcome, RunState, TempResource
from tests.builders import (
    LONG_AGO,
    backup_request,
    intent,
    restore_request,
    restore_state,
    snapshotted,
    state,
    temporary_volume,
)
from tests.fakes.clock import START
from tests.gitops.kstatus import verdict

NO_SLOT = RecordedError("NoTransferSlot", "all transfer slots are in use", START, True)
OUTAGE = RecordedError("Unavailable", "Cinder does not answer", START, True)
REFUSED = RecordedError("Forbidden", "403", START, False)
LOCKED_OUT = RecordedError("AuthenticationFailed", "401", START, True)
BUG = RecordedError("InternalError", "oops", START, True)


def outcome(phase: Phase, *, final: bool) -> RunOutcome:
    return RunOutcome(phase, "SomeReason", "some message", LONG_AGO, final)


def situation(mem: RunState, **changes: Any) -> ConditionInputs:
    known: dict[str, Any] = {
        "state": mem,
        "deleting": False,
        "working_reason": "Imaging",
        "working_message": "image x is saving",
        **changes,
    }
    return ConditionInputs(**known)


def kstatus(conditions: tuple[Condition, ...]) -> str:
    """What kstatus says of an object that was looked at and is not being deleted."""
    told = [{"type": c.type, "status": c.status} for c in conditions]
    return verdict({"metadata": {}, "status": {"conditions": told}})


ROWS: list[tuple[str, ConditionInputs, str]] = [
    ("new", situation(BackupState()), "InProgress"),
    ("under way", situation(snapshotted()), "InProgress"),
    ("outage", situation(state(failures=9, last_error=OUTAGE)), "InProgress"),
    ("outage is over", situation(state(last_error=REFUSED)), "InProgress"),
    ("no rights", situation(state(failures=1, last_error=REFUSED)), "Failed"),
    ("wrong password", situation(state(failures=1, last_error=LOCKED_OUT)), "Failed"),
    ("our bug", situation(state(failures=1, last_error=BUG)), "Failed"),
    ("cleaning up", situation(state(outcome=outcome(Phase.COMPLETED, final=False))), "InProgress"),
    (
        "cleaning up fails",
        situation(state(outcome=outcome(Phase.COMPLETED, final=False), failures=3, last_error=OUTAGE)),
        "Current",
    ),
    (
        "a delete is repeated",
        situation(state(intent("delete-image", tries=3), outcome=outcome(Phase.COMPLETED, final=False))),
        "Current",
    ),
    ("completed", situation(state(outcome=outcome(Phase.COMPLETED, final=True))), "Current"),
    ("failing", situation(state(outcome=outcome(Phase.FAILED, final=False))), "InProgress"),
    ("failed", situation(state(outcome=outcome(Phase.FAILED, final=True))), "Failed"),
    ("canceled", situation(state(outcome=outcome(Phase.CANCELED, final=True))), "Failed"),
    ("deleting", situation(state(), deleting=True), "InProgress"),
    (
        "deleting, cloud away",
        situation(state(failures=1, last_error=OUTAGE), deleting=True),
        "Failed",
    ),
    ("held", situation(state(), deleting=True, working_reason="Held"), "Failed"),
]  # fmt: skip


@pytest.mark.parametrize(("told", "expected"), [r[1:] for r in ROWS], ids=[r[0] for r in ROWS])
def test_kstatus(told: ConditionInputs, expected: str) -> None:
    for conditions in (backup_conditions(told, backup_request()), restore_conditions(told, restore_request())):
        assert kstatus(conditions) == expected
        assert len({c.type for c in conditions}) == len(conditions)
        for condition in conditions:
            assert condition.status in ("True", "False", "Unknown")
            assert condition.reason.isalnum() and condition.reason[0].isupper()


def test_leftovers_are_named_by_id() -> None:
    left = TempResource("volume", temporary_volume().id, "cinderbank")
    told = situation(state(outcome=outcome(Phase.FAILED, final=False)), temporaries=(left,))
    (cleaned,) = [c for c in backup_conditions(told, backup_request()) if c.type == "CleanedUp"]
    assert cleaned.status == "False" and "volume temp" in cleaned.message


@pytest.mark.parametrize(
    ("mem", "phase"),
    [
        (RunState(), Phase.PENDING),
        (state(), Phase.SNAPSHOTTING),
        (snapshotted(intent("volume")), Phase.CLONING),
        (snapshotted(intent("volume"), intent("image")), Phase.IMAGING),
        (snapshotted(intent("image"), intent("transfer")), Phase.TRANSFERRING),
        (snapshotted(intent("transfer"), failures=2, last_error=NO_SLOT), Phase.QUEUED),
        (snapshotted(intent("transfer"), last_error=NO_SLOT), Phase.TRANSFERRING),
        (snapshotted(intent("transfer"), intent("seal")), Phase.COMMITTING),
        (snapshotted(outcome=outcome(Phase.FAILED, final=False)), Phase.CLEANING_UP),
        (snapshotted(outcome=outcome(Phase.FAILED, final=True)), Phase.FAILED),
    ],
)
def test_backup_phase(mem: RunState, phase: Phase) -> None:
    assert phase_of(mem, False, BACKUP.phases) is phase
    assert phase_of(mem, True, BACKUP.phases) is Phase.DELETING


@pytest.mark.parametrize(
    ("mem", "phase"),
    [
        (RunState(), Phase.PENDING),
        (restore_state(), Phase.PENDING),
        (restore_state(intent("image")), Phase.TRANSFERRING),
        (restore_state(intent("transfer"), failures=1, last_error=NO_SLOT), Phase.QUEUED),
        (restore_state(intent("image"), intent("volume")), Phase.CREATING_VOLUME),
    ],
)
def test_restore_phase(mem: RunState, phase: Phase) -> None:
    assert phase_of(mem, False, RESTORE.phases) is phase
