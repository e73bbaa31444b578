"""Tests whether the RPO is met, and for which volume it is missed most."""

from datetime import timedelta

from cinderbank.policy.rpo import evaluate_rpo
from cinderbank.policy.volume_selection import PolicyBackupState, newest_good_backups
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume

FIRST, SECOND = volume(1), volume(2)
YOUNG = volume(3, created_at=START + 9 * DAY)
NOW = START + 10 * DAY


def test_met_and_when_it_will_be_missed() -> None:
    newest = newest_good_backups([child(9), child(8), child(9.5, of=2)])
    found = evaluate_rpo(DAY, [FIRST, SECOND], newest, NOW, START)
    assert found is not None
    assert (found.met, found.late, found.worst) == (True, 0, FIRST)
    assert found.next_late_at == START + 10 * DAY
    later = evaluate_rpo(DAY, [FIRST, SECOND], newest, NOW + timedelta(seconds=1), START)
    assert later is not None
    assert (later.met, later.late, later.worst_point_at) == (False, 1, START + 9 * DAY)
    assert later.next_late_at == START + 10.5 * DAY


def test_only_good_copies_count() -> None:
    newest = newest_good_backups([child(1), child(9, PolicyBackupState.FAILED), child(9.9, PolicyBackupState.WORKING)])
    found = evaluate_rpo(DAY, [FIRST], newest, NOW, START)
    assert found is not None and not found.met
    assert found.worst_point_at == START + DAY
    assert found.next_late_at is None


def test_a_new_volume_is_not_late_at_once() -> None:
    found = evaluate_rpo(2 * DAY, [YOUNG], {}, NOW, START)
    assert found is not None and found.met
    assert found.next_late_at == START + 11 * DAY
    found = evaluate_rpo(2 * DAY, [volume(4)], {}, NOW, NOW - DAY)
    assert found is not None and found.met, "nor is a new policy"


def test_the_worst_is_the_one_without_any() -> None:
    found = evaluate_rpo(DAY, [FIRST, SECOND], newest_good_backups([child(2)]), NOW, START)
    assert found is not None
    assert (found.late, found.worst, found.worst_point_at) == (2, SECOND, None)


def test_nothing_selected_is_nothing_to_judge() -> None:
    assert evaluate_rpo(DAY, [], {}, NOW, START) is None
