"""The operator's clock was in the future for a moment: nothing waits until that time."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.errors import CinderbankError, OutcomeUnknown, Unavailable
from cinderbank.model import seconds_until
from tests.crash.simulation import BackupSimulation, RestoreSimulation, Simulation, run
from tests.fakes.clock import START

DAY = 86_400.0
AHEAD = (600.0, 30 * DAY)


@pytest.mark.parametrize("ahead_seconds", AHEAD)
@pytest.mark.parametrize("error", [Unavailable("503"), OutcomeUnknown("no answer")], ids=["refused", "lost"])
@pytest.mark.parametrize(
    ("kind", "verb"),
    [
        (BackupSimulation, "create_snapshot"),
        (BackupSimulation, "upload_to_image"),
        (BackupSimulation, "seal"),
        (BackupSimulation, "delete_volume"),
        (RestoreSimulation, "create_volume"),
    ],
)
def test_what_was_begun_goes_on(
    kind: type[BackupSimulation] | type[RestoreSimulation], verb: str, error: CinderbankError, ahead_seconds: float
) -> None:
    simulation = kind()
    _fails_ahead(simulation, verb, error, ahead_seconds)
    before = simulation.clock.now()
    run(simulation)
    state = simulation.stored.record.state
    assert state.outcome is not None and state.completed_at is not None
    assert (state.outcome.phase, state.outcome.final) == ("Completed", True)
    assert state.completed_at - before < timedelta(minutes=10)


def test_it_can_be_deleted() -> None:
    simulation = BackupSimulation()
    _fails_ahead(simulation, "create_snapshot", Unavailable("503"), 30 * DAY)
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone


def _fails_ahead(simulation: Simulation, verb: str, error: CinderbankError, ahead_seconds: float) -> None:
    """The reconciliation that fails writes every time by a clock that is ahead; the cloud's own is right."""
    simulation.faults.fail_next(verb, error)
    run(simulation, until=lambda it: bool(it.results and it.results[-1].error))
    record, ahead = simulation.stored.record, timedelta(seconds=ahead_seconds)
    state = record.state
    assert state.next_try_at is not None
    assert state.last_error is not None
    wrong = replace(
        state,
        next_try_at=state.next_try_at + ahead,
        last_error=replace(state.last_error, at=state.last_error.at + ahead),
        intents=tuple(replace(each, at=each.at + ahead) for each in state.intents),
    )
    simulation.stored.change(replace(record, state=wrong))


def test_a_pause_that_is_longer_than_any_is_over() -> None:
    """So it is with looks at banks, their collections, checks, catalogues and copies."""
    hour = timedelta(hours=1)
    assert seconds_until(START + hour, START, hour) == 3600
    assert seconds_until(START - hour, START, hour) == 0
    assert seconds_until(START + timedelta(days=30), START, hour) == 0
