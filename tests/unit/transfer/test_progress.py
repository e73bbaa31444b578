"""The time that is left appears only once it means something."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.api.run_status import transfer_progress_status
from cinderbank.facts import JobRunning, TransferProgress
from cinderbank.runs.state import Phase
from cinderbank.transfer.progress import ProgressMeter
from tests.crash.simulation import BackupSimulation, run

MIB = 1 << 20
Stretch = tuple[float, float]
"""Seconds, and the MiB that are processed in each of them."""


def reports(*stretches: Stretch, step_seconds: float = 0.25) -> list[tuple[float, TransferProgress]]:
    """What a transfer reports, each with the seconds that it really has left."""
    now, end = 0.0, sum(seconds for seconds, _ in stretches)
    told: list[tuple[float, TransferProgress]] = []
    total = int(sum(seconds * rate for seconds, rate in stretches) * MIB)
    meter = ProgressMeter(total, lambda progress: told.append((end - now, progress)), lambda: now)
    for seconds, rate in stretches:
        for _ in range(int(seconds / step_seconds)):
            now += step_seconds
            if rate:
                meter.add(int(rate * step_seconds * MIB))
    return told


def estimates(*stretches: Stretch, step_seconds: float = 0.25) -> dict[float, float]:
    told = reports(*stretches, step_seconds=step_seconds)
    return {left: each.eta_seconds for left, each in told if left and each.eta_seconds is not None}


def test_a_short_transfer_has_none() -> None:
    assert not estimates((1.25, 0), (0.25, 16), (4, 500))


def test_the_time_before_the_first_byte_does_not_count() -> None:
    told = reports((30, 0), (60, 100))
    assert transfer_progress_status(told[0][1]).summary == "0 %"
    assert [each.rate_bytes_per_second for _, each in told[1:]] == pytest.approx([100 * MIB] * (len(told) - 1))
    found = estimates((30, 0), (60, 100))
    assert max(found) > 45 and [*found.values()] == pytest.approx([*found])


def test_data_at_the_beginning_says_nothing_about_the_holes_behind_it() -> None:
    assert not estimates((20, 100), (2, 50_000))


@pytest.mark.parametrize("pool", [(2, 20_000), (8, 5_000)])
def test_holes_or_unchanged_chunks_that_fly_by_spoil_no_estimate(pool: Stretch) -> None:
    for found in (estimates(pool, (600, 100)), estimates((40, 100), pool, (600, 100))):
        after = {left: eta for left, eta in found.items() if left < 600}
        assert max(after) > 500 and all(left / 2.5 < eta < left * 1.1 for left, eta in after.items())


def test_after_a_stall_it_comes_back_once_the_speed_is_steady_again() -> None:
    found = estimates((60, 100), (60, 0), (300, 100))
    assert not [left for left in found if 270 < left < 300]
    assert found[100.25] == pytest.approx(100.25)


def test_a_transfer_of_hours_with_a_speed_that_varies_keeps_its_estimate() -> None:
    found = estimates(*[(20, 50), (20, 400)] * 180, step_seconds=2)
    later = {left: eta for left, eta in found.items() if left < 6000}
    assert len(later) == 2999 and all(abs(eta - left) < 20 + left / 10 for left, eta in later.items())


def test_a_transfer_that_starts_again_forgets_its_speed() -> None:
    times = iter(range(1000))
    meter = ProgressMeter(100, lambda progress: None, lambda: next(times))
    for _ in range(50):
        meter.add(1)
    assert meter.now().eta_seconds
    meter.restart()
    meter.add(20)
    assert meter.now().eta_seconds is None


@pytest.mark.parametrize(
    ("processed", "silent_seconds", "summary"),
    [(900, 0, "90 %  1.0 MiB/s  ETA 3m"), (900, 30, "90 %"), (900, None, "90 %"), (100, 0, "10 %  1.0 MiB/s")],
)
def test_the_status_has_none_while_a_job_stalls_or_repeats_an_earlier_attempt(
    processed: int, silent_seconds: int | None, summary: str
) -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda it: "StartTransfer" in it.steps)
    record = simulation.stored.record
    simulation.stored.change(replace(record, state=replace(record.state, furthest_bytes=500)))
    moved_at = None if silent_seconds is None else simulation.clock.now() - timedelta(seconds=silent_seconds)
    job = JobRunning(TransferProgress(1000, processed, rate_bytes_per_second=MIB, eta_seconds=200), moved_at)
    simulation.transfers.observe = lambda: job  # type: ignore[method-assign]
    report = simulation.reconcile().report
    assert report.phase is Phase.TRANSFERRING and report.progress
    assert transfer_progress_status(report.progress).summary == summary
