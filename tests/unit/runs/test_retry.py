"""Tests back-off, and how long intents and failures count."""

from dataclasses import replace
from datetime import timedelta
from itertools import pairwise

import pytest

from cinderbank import errors
from cinderbank.runs import intents, retry
from cinderbank.runs.retry import delay_seconds, poll_seconds, repeat_delay_seconds, with_jitter
from cinderbank.runs.state import Phase, RunOutcome, RunState
from tests.fakes.clock import START

LATER = START + timedelta(seconds=31)


@pytest.mark.parametrize(
    ("error", "first", "cap"),
    [
        (errors.Conflict("x"), 2, 60),
        (errors.OverQuota("x"), 60, 600),
        (errors.AuthRefused("x"), 30, 300),
        (errors.Unavailable("x"), 5, 300),
        (errors.OutcomeUnknown("x"), 5, 300),
        (errors.InvalidSpec("x"), 60, 1800),
        (errors.Forbidden("x"), 300, 300),
        (errors.BrokenInvariant("x"), 600, 600),
        (ValueError("unknown counts as retryable"), 5, 300),
    ],
)
def test_delay(error: Exception, first: float, cap: float) -> None:
    assert first <= delay_seconds(error, 1, "uid") <= first * 1.2
    assert cap <= delay_seconds(error, 999, "uid") <= cap * 1.2
    delays = [delay_seconds(error, n, "uid") / 1.2 for n in range(1, 12)]
    assert all(b >= a / 1.2 for a, b in pairwise(delays))


def test_retry_after_is_honoured_up_to_ten_minutes() -> None:
    assert delay_seconds(errors.Unavailable("x", retry_after_seconds=120), 1, "u") >= 120
    assert delay_seconds(errors.Unavailable("x", retry_after_seconds=99999), 1, "u") <= 720


def test_jitter_is_a_function_of_its_seed() -> None:
    assert with_jitter(10, "a") == with_jitter(10, "a") != with_jitter(10, "b")


def test_polls_get_rarer() -> None:
    assert [poll_seconds(age) for age in (0, 60, 9999)] == [0.25, 3, 30]
    assert repeat_delay_seconds(1, "u") < repeat_delay_seconds(9, "u") <= 720


def test_an_intent_settles() -> None:
    state = intents.mark_begun(RunState(), "volume", START, creates=True)
    assert intents.unsettled_seconds(state, "volume", START) == 30
    assert intents.unsettled_seconds(state, "volume", LATER) == 0
    assert intents.unsettled_seconds(state, "volume", START - timedelta(days=1)) == 30
    answered = intents.record_id(state, "volume", "v1")
    assert intents.unsettled_seconds(answered, "volume", START) == 30, "a listing may lag"
    sighted = intents.record_listing(answered, "volume", ["v1"])
    assert intents.unsettled_seconds(sighted, "volume", START) == 0


def test_an_older_one_does_not_settle_the_newer() -> None:
    state = intents.mark_begun(RunState(), "volume", START, creates=True)
    state = intents.record_id(state, "volume", "v2")
    assert intents.record_listing(state, "volume", ["v1"]) == state
    assert intents.record_listing(state, "image", ["v1"]) == state


def test_only_what_made_something_counts_as_a_try() -> None:
    state = intents.mark_begun(RunState(), "volume", START, creates=True)
    state = intents.mark_begun(state, "volume", LATER, creates=True)
    assert intents.count_tries(state, "volume") == 1, "the first never arrived"
    state = intents.mark_begun(intents.record_id(state, "volume", "v"), "volume", LATER, creates=True)
    assert intents.count_tries(state, "volume") == 2


def test_repeated_deletes_of_one_resource_are_counted() -> None:
    state = intents.mark_delete_begun(RunState(), "delete-volume", "a", START)
    state = intents.mark_delete_begun(state, "delete-volume", "a", START)
    assert intents.count_tries(state, "delete-volume") == 2
    state = intents.mark_delete_begun(state, "delete-volume", "b", START)
    assert intents.count_tries(state, "delete-volume") == 1


OUTCOME = RunOutcome(Phase.COMPLETED, "Committed", "", START)


@pytest.mark.parametrize(
    ("error", "performing", "ends"),
    [
        (errors.Unavailable("x"), True, False),
        (errors.Forbidden("x"), True, False),
        (errors.InvalidSpec("x"), False, False),
        (errors.InvalidSpec("x"), True, True),
        (errors.SourceGone("x"), True, True),
        (errors.Unsupported("x"), False, True),
        (errors.ResourceFailed("x"), True, True),
        (errors.DataCorrupt("x"), False, True),
        (errors.BrokenInvariant("x"), True, False),
    ],
)
def test_what_ends_it(error: errors.CinderbankError, performing: bool, ends: bool) -> None:
    noted = retry.with_error(RunState(), error, now=START, seed="u", performing=performing)
    assert (noted.outcome is not None) == ends
    assert noted.last_error is not None and noted.last_error.reason == error.reason
    assert (noted.next_try_at is None) == ends
    settled = replace(RunState(), outcome=OUTCOME)
    assert retry.with_error(settled, error, now=START, seed="u", performing=True).outcome == OUTCOME
    around = retry.with_error(RunState(), error, now=START, seed="u", performing=performing, may_end=False)
    assert around.outcome is None


def test_the_same_trouble_again_too_early_changes_nothing() -> None:
    error = errors.Unavailable("x")
    noted = retry.with_error(RunState(), error, now=START, seed="u", performing=False)
    assert retry.with_error(noted, error, now=START, seed="u", performing=False) is noted
    assert retry.reset_backoff(noted, START) is noted
    assert retry.reset_backoff(noted, LATER).failures == 0


def test_the_back_off_after_an_outage_grows_until_a_transfer_ran_long() -> None:
    state = RunState()
    for _ in range(5):
        state = intents.mark_begun(state, intents.TRANSFER, START, creates=True)
        state = retry.with_failed_transfer(state, errors.Unavailable("x"), counts=False, now=START, seed="u")
    assert state.failures == 5
    much_later = START + timedelta(hours=1)
    state = retry.with_failed_transfer(state, errors.Unavailable("x"), counts=False, now=much_later, seed="u")
    assert state.failures == 1
