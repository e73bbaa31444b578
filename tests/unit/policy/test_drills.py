"""Tests which backup gets the next restore drill."""

from dataclasses import replace
from datetime import timedelta
from itertools import pairwise

from hypothesis import given, settings
from hypothesis import strategies as st

from cinderbank.policy.drills import DrillPlan, drilled_condition, plan_drills
from cinderbank.policy.volume_selection import (
    PolicyBackup,
    PolicyBackupState,
    child_labels,
    child_name,
    drill_name,
    is_child,
)
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume_id

V1 = volume_id(1)
ALL = {volume_id(number) for number in range(1, 6)}
END = START + 1000 * DAY


def drill_of(backup: PolicyBackup, state: PolicyBackupState = PolicyBackupState.GOOD, reason: str = "") -> PolicyBackup:
    return replace(backup, name=drill_name(backup.name), state=state, reason=reason)


def plan(days: int, children: list[PolicyBackup], drills: list[PolicyBackup], max_at_once: int = 1) -> DrillPlan:
    return plan_drills(timedelta(days=days), max_at_once, children, drills, ALL, END)


def test_the_name_and_the_labels_are_the_proof() -> None:
    backup = child(1)
    labels = child_labels("nightly", V1, backup.run_at)
    assert is_child(drill_name(backup.name), labels, drill=True)
    assert not is_child(backup.name, labels, drill=True)
    assert not is_child(drill_name(backup.name), labels)
    assert not is_child(drill_name(backup.name), {**labels, "cinderbank.io/policy": "other"}, drill=True)


def test_every_name_is_one_that_kubernetes_takes() -> None:
    names = set()
    for length in (1, 27, 28, 29, 33, 34, 35, 63, 253):
        for day in range(3):
            at = child(day).run_at
            labels = child_labels("p" * length, V1, at)
            name = drill_name(child_name("p" * length, V1, at))
            assert len(name) <= 63 and is_child(name, labels, drill=True) and name.endswith("-drill")
            names.add(name)
    assert len(names) == 27


def test_the_first_one_and_then_one_in_every_interval() -> None:
    children: list[PolicyBackup] = []
    drills: list[PolicyBackup] = []
    made = []
    for day in range(10):
        children.append(child(day))
        for backup in plan(3, children, drills).start:
            made.append(day)
            drills.append(drill_of(backup))
    assert made == [0, 3, 6, 9]


def test_the_next_good_one_takes_the_place_of_one_that_failed() -> None:
    drills = [drill_of(child(0))]
    children = [child(1), child(2), child(3, PolicyBackupState.FAILED)]
    assert plan(3, children, drills).start == ()
    assert plan(3, [*children, child(4)], drills).start == (child(4),)


def test_after_a_difference_the_older_backups_are_left_alone() -> None:
    """A cloud that returns other bytes would mark one backup after the other as damaged."""
    children = [child(0), child(7), child(14, PolicyBackupState.LOST)]
    assert plan(1, children, [drill_of(child(14), PolicyBackupState.DIFFERENT)]).start == ()


def test_at_most_so_many_at_once_and_the_volume_that_waits_longest_first() -> None:
    children = [child(9, of=n) for n in (1, 2, 3)]
    drills = [drill_of(child(2, of=1)), drill_of(child(1, of=2))]
    order = plan(3, children, drills, 3).start
    assert order == (children[2], children[1], children[0])
    assert plan(3, children, drills, 1).start == order[:1]
    working = drill_of(child(9, of=3), PolicyBackupState.WORKING)
    found = plan(3, children, [*drills, working])
    assert (found.start, found.waiting) == ((), 2)


def test_suspended_and_not_selected() -> None:
    found = plan(3, [child(9)], [], 0)
    assert (found.start, found.waiting) == ((), 1)
    assert plan(3, [child(9, of=7)], []) == DrillPlan((), 0, ())


def test_backups_of_encrypted_volumes_are_skipped() -> None:
    encrypted = replace(child(1), encrypted=True)
    assert plan(1, [encrypted, child(1, of=2)], [], 2).start == (child(1, of=2),)


def test_a_drill_from_the_future_stops_none() -> None:
    """The clock was ahead when it was made."""
    ahead = drill_of(child(5000))
    assert plan(3, [child(9)], [ahead]).start == (child(9),)
    assert plan(3, [child(9)], [ahead, drill_of(child(9))]) == DrillPlan((), 0, ()), "else it would be drilled for ever"
    assert plan(3, [child(5000)], [ahead]).start == ()


def test_what_stays_and_what_goes() -> None:
    good, failed = PolicyBackupState.GOOD, PolicyBackupState.FAILED
    states = [PolicyBackupState.DIFFERENT, good, failed, good, failed, PolicyBackupState.WORKING]
    drills = [drill_of(child(day), state) for day, state in enumerate(states)]
    assert plan(1, [], drills).delete == tuple(drills[1:4]), "the last one that ended is what the condition tells"
    assert plan(1, [], [drills[4], drill_of(child(1, of=2))]).delete == ()


def test_a_drill_that_is_stuck_is_reported_when_the_next_one_of_its_volume_is_due() -> None:
    drills = [drill_of(child(0)), drill_of(child(10), PolicyBackupState.WORKING, "QuotaExceeded")]
    found = plan(2, [child(20)], drills)
    assert (found.start, drilled_condition(drills, {V1}, found.waiting).reason) == ((), "DrillWaits")


def test_the_condition() -> None:
    good = drill_of(child(1))
    failed = drill_of(child(2), PolicyBackupState.FAILED, "VolumeTimeout")
    different = drill_of(child(0), PolicyBackupState.DIFFERENT)
    stuck = drill_of(child(3), PolicyBackupState.WORKING, "QuotaExceeded")

    def told(*drills: PolicyBackup, waiting: int = 0) -> tuple[str, str]:
        found = drilled_condition(drills, {V1}, waiting)
        return found.status, found.reason

    assert told() == ("Unknown", "NoDrillYet")
    assert told(good) == ("True", "DrillsPassed")
    assert told(good, failed) == ("False", "DrillFailed")
    assert told(failed, drill_of(child(5))) == ("True", "DrillsPassed")
    assert told(different, good) == ("False", "DrillFoundDifference")
    leaving = drill_of(child(9), PolicyBackupState.LEAVING)
    assert told(leaving) == ("Unknown", "NoDrillYet"), "nobody knows how it would have ended"
    assert told(failed, leaving) == ("False", "DrillFailed")
    assert told(good, stuck) == ("True", "DrillsPassed")
    assert told(good, stuck, waiting=1) == ("False", "DrillWaits")


def test_the_condition_tells_damage_from_a_drill_that_could_not_run() -> None:
    blocked = drill_of(child(2), PolicyBackupState.FAILED, "VolumeTimeout")
    corrupt = drill_of(replace(child(3), volume_id=volume_id(2)), PolicyBackupState.FAILED, "DataCorrupt")
    assert "could not run" in drilled_condition([blocked], ALL, 0).message
    message = drilled_condition([blocked, corrupt], ALL, 0).message
    assert f"{corrupt.name} found missing or corrupt data" in message and "could not run" not in message


OUTCOMES = st.sampled_from([PolicyBackupState.GOOD, PolicyBackupState.GOOD, PolicyBackupState.FAILED])


@settings(deadline=None)
@given(st.integers(1, 5), st.lists(st.tuples(OUTCOMES, st.integers(0, 3), st.booleans()), max_size=40))
def test_none_is_drilled_twice_and_none_before_its_time(
    interval: int, days: list[tuple[PolicyBackupState, int, bool]]
) -> None:
    """Whatever fails, whatever retention takes away, and although looks are left out."""
    children: list[PolicyBackup] = []
    drills: list[PolicyBackup] = []
    ever: list[PolicyBackup] = []
    for day, (state, kept, looks) in enumerate(days, 1):
        children.append(child(day, state))
        if kept:
            good = [each for each in children if each.state is PolicyBackupState.GOOD]
            children = [each for each in children if each in good[-kept:] or each is children[-1]]
        for _ in range(2 if looks else 0):  # the second look finds nothing more to do
            found = plan(interval, children, drills)
            ever += found.start
            drills = [each for each in drills if each not in found.delete] + [drill_of(each) for each in found.start]
        newest = max((each.run_at for each in children if each.state is PolicyBackupState.GOOD), default=None)
        assert not looks or newest is None or newest - ever[-1].run_at < interval * DAY, "none is left out"
    assert all(each.state is PolicyBackupState.GOOD for each in ever)
    assert all(b.run_at - a.run_at >= interval * DAY for a, b in pairwise(ever))


def requested(backup, state=PolicyBackupState.GOOD, reason=""):
    return replace(drill_of(backup, state, reason), name="asked", is_requested=True, created_at=END)


def test_a_requested_drill_is_the_last_one_but_displaces_none_and_is_never_deleted() -> None:
    children = [child(0), child(3)]
    failed = drill_of(children[0], PolicyBackupState.FAILED, "VolumeTimeout")
    for backup in children:
        assert drilled_condition([requested(backup), failed], {V1}, 0).reason == "DrillsPassed"
    assert plan(3, children, [failed, requested(children[1])]) == DrillPlan((), 0, ())
    assert plan(3, children, [requested(children[0]), drill_of(children[1])]).delete == ()


def test_a_requested_drill_that_could_not_run_changes_nothing() -> None:
    children = [child(0), child(3)]
    drills = [drill_of(children[0]), requested(children[1], PolicyBackupState.FAILED, "Canceled")]
    assert plan(3, children, drills).start == (children[1],)
    assert drilled_condition(drills, {V1}, 0).reason == "DrillsPassed"


def test_damage_that_a_requested_drill_has_found_is_told() -> None:
    drills = [drill_of(child(0)), requested(child(0), PolicyBackupState.FAILED, "DataCorrupt")]
    assert drilled_condition(drills, {V1}, 0).reason == "DrillFailed"
