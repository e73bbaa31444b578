"""Tests the correction of backups and schedules after a clock was ahead."""

from dataclasses import replace
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest

from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups
from cinderbank.policy.schedule import RunRules, ScheduleState, decide_run, parse_schedule
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume_id

FALSE_DATE = START + 30 * DAY
AHEAD = replace(child(30), ended_at=FALSE_DATE, snapshot_at=FALSE_DATE, created_at=FALSE_DATE, run_number=2)
BEFORE, AFTER = replace(child(-1), run_number=1), replace(child(1), run_number=3)
CASES = {
    "the cloud was right": ([replace(AHEAD, snapshot_at=START)], 2, START),
    "the API server was right": ([replace(AHEAD, created_at=START)], 2, START),
    "the API server proves it after the false date too": ([replace(AHEAD, created_at=START)], 40, START),
    "an adopted backup is as old as its snapshot": (
        [replace(AHEAD, snapshot_at=START, created_at=START + DAY)],
        2,
        START,
    ),
    "no clock was right, and a later run shows that": ([AHEAD, BEFORE, AFTER], 2, BEFORE.point_at),
    "our own clock may be behind": ([AHEAD, BEFORE], 2, FALSE_DATE),
    "clocks differ by a minute": ([replace(AHEAD, created_at=FALSE_DATE - timedelta(minutes=1))], 30, FALSE_DATE),
}


@pytest.mark.parametrize(("children", "days", "expected"), CASES.values(), ids=CASES)
def test_the_time_of_a_backup(children, days, expected):
    corrected = with_plausible_times(children, START + days * DAY)[0]
    assert (corrected.point_at, corrected.ended_at) == (expected, expected)
    assert corrected.as_recorded == children[0]


def test_an_end_in_the_future_delays_no_retry():
    [corrected] = with_plausible_times([replace(child(0), ended_at=FALSE_DATE)], START + DAY)
    assert (corrected.point_at, corrected.ended_at) == (START, START)


def test_the_newest_complete_run_stays_beside_one_with_a_false_date():
    misdated = [replace(child(30, of=number), point_at=START) for number in (1, 2)]
    complete = [child(1, of=number) for number in (1, 2)]
    lineages = {volume_id(number): volume_id(number) for number in (1, 2)}
    rules = RetentionRules(keep={RetentionReason.LAST: 1})
    needed = backups_in_kept_groups(rules, [*misdated, *complete, child(2, of=1)], ZoneInfo("UTC"), lineages)
    assert needed.keys() == {each.name for each in (*misdated, *complete)}


def test_the_status_forgets_future_runs():
    rules = RunRules(parse_schedule("@yearly", "Etc/UTC"))
    schedule_state = ScheduleState(rules.fingerprint, START, last_run_at=FALSE_DATE, last_repeat_at=FALSE_DATE)
    found = decide_run(rules, schedule_state, (), START, START).schedule_state
    assert (found.last_run_at, found.last_repeat_at) == (START, None)
