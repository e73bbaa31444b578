"""Tests when a run of a policy begins, and which backups it still has to create."""

from dataclasses import replace
from datetime import timedelta

from cinderbank.policy.schedule import (
    Run,
    RunRules,
    ScheduleState,
    decide_run,
    parse_schedule,
    plan_run,
    with_run_ended,
)
from cinderbank.policy.volume_selection import PolicyBackupState, trigger_digest
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, made_at, volume_id

RULES = RunRules(parse_schedule("0 12 * * *", "Etc/UTC"))  # START is noon
V1, V2 = volume_id(1), volume_id(2)


def test_a_run_begins_once() -> None:
    first = decide_run(RULES, ScheduleState(), [], START, START + DAY)
    assert first.began
    assert first.schedule_state.run == Run(START + DAY)
    again = decide_run(RULES, first.schedule_state, [], START, START + DAY)
    assert not again.began
    after = decide_run(RULES, with_run_ended(first.schedule_state), [], START, START + DAY)
    assert not after.began and after.schedule_state.run is None
    assert after.next_at == START + 2 * DAY


def test_nothing_of_the_time_before_the_policy_was_made_is_missed() -> None:
    found = decide_run(RULES, ScheduleState(), [], START + 5 * DAY, START + 5.5 * DAY)
    assert (found.began, found.missed) == (False, 0)


def test_missed_runs_are_told() -> None:
    found = decide_run(RULES, ScheduleState(), [], START, START + 4.5 * DAY)
    assert (found.began, found.missed, found.schedule_state.missed) == (True, 3, 3)
    assert found.schedule_state.run == Run(START + 4 * DAY)
    rules = replace(RULES, starting_deadline=timedelta(hours=1))
    late = decide_run(rules, ScheduleState(), [], START, START + 4.5 * DAY)
    assert (late.began, late.schedule_state.missed) == (False, 4)
    assert late.schedule_state.last_missed_at == START + 4 * DAY


def test_a_trigger_runs_once_also_while_suspended() -> None:
    now = START + timedelta(hours=3)
    rules = replace(RULES, suspend=True, trigger="before the upgrade")
    found = decide_run(rules, ScheduleState(), [], START, now)
    assert found.schedule_state.run == Run(now, "before the upgrade")
    schedule_state = with_run_ended(found.schedule_state)
    assert schedule_state.last_trigger == "before the upgrade"
    assert not decide_run(rules, schedule_state, [], START, now + DAY).began
    other = replace(rules, trigger="after it")
    assert decide_run(other, schedule_state, [], START, now + DAY).began


def test_a_trigger_at_the_time_of_the_schedule_is_one_run() -> None:
    rules = replace(RULES, trigger="x")
    found = decide_run(rules, ScheduleState(), [], START, START + 1.2 * DAY)
    assert found.schedule_state.run == Run(START + DAY, "x")
    assert not decide_run(rules, with_run_ended(found.schedule_state), [], START, START + 1.2 * DAY).began


def test_a_clock_that_was_ahead_once_stops_nothing() -> None:
    ahead = decide_run(RULES, ScheduleState(), [], START, START + 365 * DAY)
    schedule_state, now = with_run_ended(ahead.schedule_state), START + 1.5 * DAY
    made = [made_at(START + DAY, PolicyBackupState.GOOD), made_at(START + 365 * DAY, PolicyBackupState.GOOD)]
    back = decide_run(RULES, schedule_state, made, START, now)
    assert (back.began, back.missed) == (False, 0)
    assert (back.ahead_until, back.next_at) == (START + 365 * DAY, START + 2 * DAY)
    after = decide_run(RULES, back.schedule_state, made, START, START + 2 * DAY)
    assert (after.schedule_state.run, after.ahead_until) == (Run(START + 2 * DAY), None)
    lost = decide_run(RULES, ScheduleState(), made, START, now)
    assert lost.next_at == START + 2 * DAY, "nor what is found again from the children"
    under_way = decide_run(RULES, ahead.schedule_state, made, START, now)
    assert (under_way.schedule_state.run, under_way.next_at) == (ahead.schedule_state.run, START + 2 * DAY)


def test_a_lost_status_is_found_again_from_the_children() -> None:
    made = [made_at(START + 3 * DAY, PolicyBackupState.GOOD), child(2)]
    found = decide_run(RULES, ScheduleState(), made, START + 3.5 * DAY, START + 3.6 * DAY)
    assert (found.began, found.missed) == (False, 0)
    triggered = replace(made_at(START + 3.2 * DAY, PolicyBackupState.GOOD), trigger=trigger_digest("x"))
    again = decide_run(replace(RULES, trigger="x"), ScheduleState(), [triggered], START, START + 3.3 * DAY)
    assert (again.began, again.schedule_state.last_trigger) == (False, "x")
    assert decide_run(replace(RULES, trigger="y"), ScheduleState(), [triggered], START, START + 3.3 * DAY).began


def test_another_schedule_begins_now() -> None:
    schedule_state = with_run_ended(decide_run(RULES, ScheduleState(), [], START, START + DAY).schedule_state)
    hourly = replace(RULES, timetable=parse_schedule("0 * * * *", "Etc/UTC"))
    now = START + 1.99 * DAY
    found = decide_run(hourly, schedule_state, [], START, now)
    assert (found.began, found.missed) == (False, 0)
    assert found.next_at == START + 2 * DAY


def test_a_run_makes_what_is_missing() -> None:
    run = Run(START)
    made = [made_at(START, PolicyBackupState.WORKING, of=1)]
    plan = plan_run(run, [V1, V2], made)
    assert (plan.create, plan.left_out) == ((V2,), ())
    both = [*made, made_at(START, PolicyBackupState.FAILED, of=2)]
    assert plan_run(run, [V1, V2], both).create == ()


def test_an_earlier_one_at_work() -> None:
    older = made_at(START - DAY, PolicyBackupState.WORKING, of=1)
    gone = made_at(START - DAY, PolicyBackupState.LEAVING, of=2)
    plan = plan_run(Run(START), [V1, V2], [older, gone])
    assert (plan.create, plan.left_out) == ((V2,), (V1,))


def test_with_nothing_selected_no_run_begins_and_it_is_told() -> None:
    found = decide_run(RULES, ScheduleState(), [], START, START + 2.5 * DAY, selected=False)
    assert (found.began, found.missed, found.schedule_state.missed) == (False, 2, 2)
    assert (found.schedule_state.last_run_at, found.schedule_state.last_missed_at) == (None, START + 2 * DAY)
    again = decide_run(RULES, found.schedule_state, [], START, START + 2.6 * DAY, selected=False)
    assert (again.missed, again.next_at) == (0, START + 3 * DAY)
    rules = replace(RULES, trigger="now")
    waits = decide_run(rules, again.schedule_state, [], START, START + 2.7 * DAY, selected=False)
    assert not waits.began and waits.schedule_state.last_trigger is None
    runs = decide_run(rules, waits.schedule_state, [], START, START + 2.8 * DAY)
    assert runs.schedule_state.run == Run(START + 2.8 * DAY, "now"), "a trigger waits"


def test_a_run_whose_volumes_disappear_before_it_has_made_any_backup_was_none() -> None:
    scheduled = decide_run(RULES, ScheduleState(), [], START, START + DAY).schedule_state
    gone = decide_run(RULES, scheduled, [], START, START + DAY, selected=False)
    assert (gone.schedule_state.run, gone.missed, gone.schedule_state.last_missed_at) == (None, 1, START + DAY)
    made = [made_at(START + DAY, PolicyBackupState.WORKING)]
    assert decide_run(RULES, scheduled, made, START, START + DAY, selected=False).schedule_state.run == scheduled.run
    rules = replace(RULES, trigger="now")
    triggered = decide_run(rules, ScheduleState(), [], START, START + DAY / 2).schedule_state
    waits = decide_run(rules, triggered, [], START, START + DAY / 2, selected=False)
    assert (waits.schedule_state.run, waits.missed, waits.schedule_state.last_trigger) == (None, 0, None)
    assert decide_run(rules, waits.schedule_state, [], START, START + 0.6 * DAY).schedule_state.run == Run(
        START + 0.6 * DAY, "now"
    )
