"""Cinder and Glance carry out a request long after the operator gave it up: the result is deleted."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from cinderbank.errors import OutcomeUnknown
from tests.crash.simulation import BackupSimulation, RestoreSimulation, Simulation, run

READ_SECONDS = 60.0
CREATES = {
    "create_snapshot": (BackupSimulation, "snapshot"),
    "create_volume_from_snapshot": (BackupSimulation, "volume"),
    "upload_to_image": (BackupSimulation, "image"),
    "create_image": (RestoreSimulation, "image"),
    "create_volume": (RestoreSimulation, "volume"),
}


def lost(verb: str, late_seconds: float, **request: Any) -> Simulation:
    """The first request of that verb gets no answer, and what it makes is seen `late_seconds` after it was sent."""
    kind, made = CREATES[verb]
    simulation: Simulation = kind(**request)
    effect, seen = simulation.faults.effect, list[str]()

    @contextmanager
    def slow(name: str) -> Iterator[None]:
        is_first = name == verb and not seen
        if is_first:
            seen.append(name)
            simulation.cloud.appear_late(made, late_seconds)
        with effect(name):
            yield
        if is_first:
            simulation.clock.advance(READ_SECONDS)
            raise OutcomeUnknown("it was sent and no answer came")

    simulation.faults.effect = slow  # type: ignore[method-assign]
    return simulation


def assert_only_what_is_wanted(simulation: Simulation) -> None:
    state = simulation.stored.record.state
    assert state.outcome is not None and state.outcome.final
    wanted = {"source"} | {str(getattr(state, "created_volume_id", None))}
    simulation.cloud.settle()
    assert set(simulation.cloud.volumes) <= wanted
    assert not simulation.cloud.snapshots and not simulation.cloud.images
    assert simulation.stored.report is not None
    assert {c.type: c.status for c in simulation.stored.report.conditions}["CleanedUp"] == "True"
    assert state.intents == ()


@pytest.mark.parametrize("late_seconds", [75.0, 300.0, 3000.0])
@pytest.mark.parametrize("verb", CREATES)
def test_it_is_found_and_removed(verb: str, late_seconds: float) -> None:
    simulation = run(lost(verb, late_seconds))
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.phase == "Completed"
    assert_only_what_is_wanted(simulation)


@pytest.mark.parametrize("how", ["cancel", "delete"])
@pytest.mark.parametrize("verb", CREATES)
def test_also_when_nobody_wants_the_run_any_more(verb: str, how: str) -> None:
    simulation = lost(verb, 3000.0)
    run(simulation, until=lambda it: bool(it.results and it.results[-1].error))
    if how == "cancel":
        simulation.request(cancel=True)
    else:
        simulation.stored.delete()
    run(simulation)
    simulation.cloud.settle()
    assert set(simulation.cloud.volumes) <= {"source"}
    assert not simulation.cloud.snapshots and not simulation.cloud.images


def test_the_end_is_told_at_once_and_what_is_looked_for_with_it() -> None:
    simulation = lost("create_volume", 3000.0)
    run(simulation, until=lambda it: it.results[-1:] != [] and it.results[-1].report.phase == "Completed")
    report = simulation.results[-1].report
    cleaned = next(each for each in report.conditions if each.type == "CleanedUp")
    assert (cleaned.status, cleaned.reason) == ("False", "Settling")
    assert next(each for each in report.conditions if each.type == "Ready").status == "True"


def test_a_copy_that_somebody_made_of_the_new_volume_is_his() -> None:
    simulation = lost("create_volume", 3000.0)
    run(simulation, until=lambda it: it.results[-1:] != [] and it.results[-1].report.phase == "Completed")
    created = simulation.cloud.volumes[str(getattr(simulation.stored.record.state, "created_volume_id", ""))]
    simulation.cloud.add_volume("copy", metadata=dict(created.metadata), image_metadata=dict(created.image_metadata))
    run(simulation)
    assert "copy" in simulation.cloud.volumes
