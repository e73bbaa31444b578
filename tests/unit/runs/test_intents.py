"""Tests what the intents of a run say about it."""

from datetime import UTC, datetime

from cinderbank.restore.steps import RestoreState
from cinderbank.runs import intents

NOW = datetime(2027, 1, 1, tzinfo=UTC)


def test_a_pin_may_exist_from_its_intent_until_its_removal_is_confirmed():
    never_pinned = RestoreState()
    pinning = intents.mark_begun(never_pinned, intents.PIN, NOW, creates=False)
    unpinning = intents.mark_begun(pinning, intents.UNPIN, NOW, creates=False)
    unpinned = intents.mark_done(unpinning, intents.UNPIN)
    states = (never_pinned, pinning, unpinning, unpinned)
    assert [intents.may_hold_pin(each) for each in states] == [False, True, True, False]
