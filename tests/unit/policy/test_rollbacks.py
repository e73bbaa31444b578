"""Tests when a policy runs after a rollback."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.policy.rollbacks import MAX_WAIT, Rollbacks, with_run_after_rollback
from cinderbank.policy.schedule import Run, RunDecision, ScheduleState
from cinderbank.policy.volume_selection import PolicyBackupState
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume_id

SECOND = timedelta(seconds=1)
NOW = START + 60 * SECOND
DONE = Rollbacks({volume_id(1): START})


def decide(rollbacks=DONE, children=(), selected=(1, 2), now=NOW, last_run_at=START - DAY):
    """Return the run that begins, or when one will."""
    idle = RunDecision(ScheduleState(last_run_at=last_run_at), False, 0, START + DAY)
    decision, due_at = with_run_after_rollback(idle, rollbacks, [*map(volume_id, selected)], children, now)
    return decision.schedule_state.run or due_at


SKIPPED_WHILE_BUSY = replace(child(-1), ended_at=START + 30 * SECOND)
CASES = {
    "a rollback": ({}, Run(NOW)),
    "an undo, whose volume has older backups": ({"children": [child(-1)]}, Run(NOW)),
    "in the same second": ({"now": START}, START + SECOND),
    "of a PVC of another policy": ({"selected": [2]}, None),
    "the volume has had a backup since, also a failed one": ({"children": [child(0, PolicyBackupState.FAILED)]}, None),
    "the backup of the last run was refused": ({"last_run_at": START + SECOND}, None),
    "the rest of the set is running": ({"rollbacks": replace(DONE, is_any_running=True)}, START + MAX_WAIT),
    "another volume is busy": ({"children": [child(-1, PolicyBackupState.WORKING, of=2)]}, START + MAX_WAIT),
    "another volume is stuck": (
        {"children": [child(-1, PolicyBackupState.WORKING, of=2)], "now": START + MAX_WAIT},
        Run(START + MAX_WAIT),
    ),
    "the volume itself is busy": ({"children": [child(-1, PolicyBackupState.WORKING)], "now": START + DAY}, None),
    "a run has skipped the busy volume": ({"children": [SKIPPED_WHILE_BUSY], "last_run_at": START + SECOND}, Run(NOW)),
}


@pytest.mark.parametrize(("situation", "expected"), CASES.values(), ids=CASES)
def test_the_run_after_a_rollback(situation, expected):
    assert decide(**situation) == expected
