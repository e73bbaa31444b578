"""The start times of default policies whose runs are due together."""

from datetime import UTC, datetime, timedelta

from cinderbank.policy.stagger import RunStagger

RUN_AT = datetime(2027, 1, 1, tzinfo=UTC)


def waits(stagger, sizes, now=0.0, run_at=RUN_AT):
    return [stagger.wait_seconds(policy, run_at, size, now) for policy, size in enumerate(sizes)]


def test_after_a_burst_one_backup_starts_per_second():
    assert waits(RunStagger(), [10] * 6) == [0, 0, 0, 10, 20, 30]


def test_a_run_keeps_its_start_time():
    stagger = RunStagger()
    waits(stagger, [10] * 6)
    assert waits(stagger, [10] * 6, now=15) == [0, 0, 0, 0, 5, 15]


def test_a_large_namespace_delays_the_others_by_half_a_minute_at_most():
    assert waits(RunStagger(), [20, 10_000, 1]) == [0, 0, 30]


def test_repeated_triggers_of_one_team_reserve_no_further_time():
    stagger = RunStagger()
    for second in range(100):
        stagger.wait_seconds("eager", RUN_AT + timedelta(seconds=second), 30, 0.0)
    assert stagger.wait_seconds("other", RUN_AT, 1, 0.0) == 40


def test_an_idle_day_does_not_enlarge_the_burst():
    stagger = RunStagger()
    assert waits(stagger, [10] * 6) == waits(stagger, [10] * 6, 86_400, RUN_AT + timedelta(days=1))
