"""The default policy of a ClusterBackupBank as a floor. It runs daily, and its objective is a day and a half."""

from dataclasses import replace
from datetime import UTC

import pytest

from cinderbank.lineage import STAND_IN_TAG, StandIn
from cinderbank.policy.floor import (
    DefaultPolicy,
    TeamPolicy,
    decide_floor,
    stand_in_tags,
    with_due_catch_up,
    with_floor_groups,
)
from cinderbank.policy.objective import Objective, is_in_cluster_bank
from cinderbank.policy.restorable import RestorablePoint
from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups
from cinderbank.policy.schedule import Run, RunDecision, RunRules, ScheduleState, parse_schedule
from cinderbank.policy.volume_selection import Floor, PolicyBackupState, newest_good_backups
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume, volume_id

OBJECTIVE = Objective(1.5 * DAY, RunRules(parse_schedule("@daily", "Etc/UTC")))
FAILED, WORKING, LOST = PolicyBackupState.FAILED, PolicyBackupState.WORKING, PolicyBackupState.LOST


def at(days):
    return START + days * DAY


def team(backups=(), numbers=(1, 2), *, hooks=False, name="db", created=0, volumes_created=0, is_ours=True):
    ids = [volume_id(each) for each in numbers]
    if hooks:
        backups = [replace(it, has_hooks=True, set_name=str(it.run_at), set_size=len(ids)) for it in backups]
    volumes = [volume(each, created_at=at(volumes_created)) for each in numbers]
    return TeamPolicy(name, at(created), volumes, [ids] if hooks else [[each] for each in ids], backups, is_ours, hooks)


def both(days, policy="db"):
    return [child(days, of=1, policy=policy), child(days, of=2, policy=policy)]


def floor_of(*policies, own=(), others=(), pvcs=(1, 2), created=0, restorable=None):
    """Decide on day 10. A restore gives each volume its newest backup, or else that of the day in `restorable`."""
    backups = [*own, *others]
    for policy in policies:
        backups += policy.backups
    points = {each: RestorablePoint(newest.point_at) for each, newest in newest_good_backups(backups).items()}
    if restorable is not None:
        points = {volume_id(each): RestorablePoint(at(day)) for each, day in restorable.items()}
    default = DefaultPolicy(OBJECTIVE, at(created), {volume_id(each): f"pvc-{each}" for each in pvcs}, own, points)
    return decide_floor(default, policies, backups, at(10))


SECOND_FAILS = [*both(8), child(9, of=1), child(9, FAILED, of=2)]
CASES = {
    "on time": (floor_of(team(both(9))), []),
    "exactly at the objective": (floor_of(team(both(8.5))), []),
    "too old": (floor_of(team(both(8))), [1, 2]),
    "one volume fails": (floor_of(team(SECOND_FAILS)), [2]),
    "one volume of a group fails": (floor_of(team(SECOND_FAILS, hooks=True)), [1, 2]),
    "the members of a group fail in turn": (
        floor_of(team([*SECOND_FAILS, child(9.5, FAILED, of=1), child(9.5, of=2)], hooks=True)),
        [1, 2],
    ),
    "a run that recorded its size": (floor_of(team([replace(it, run_size=2) for it in both(9)], hooks=True)), []),
    "a member is gone from Cinder": (floor_of(team([replace(child(9), run_size=2)], [1], hooks=True)), [1]),
    "still running": (floor_of(team([*both(8), child(9, of=1), child(9, WORKING, of=2)])), [2]),
    "lost from the bank": (floor_of(team([*both(8), child(9, of=1), child(9, LOST, of=2)])), [2]),
    "an excluded PVC": (floor_of(team(SECOND_FAILS), pvcs=[1]), []),
    "an excluded member": (floor_of(team(SECOND_FAILS, hooks=True), pvcs=[1]), [1]),
    "a second policy is on time": (floor_of(team(both(2)), team(both(9), name="daily")), []),
    "a second policy has a part of the group": (
        floor_of(team(both(2), hooks=True), team([child(9, of=1)], [1], name="daily")),
        [1, 2],
    ),
    "the default policy has stood in": (floor_of(team(both(2)), own=both(9, "cluster")), [1, 2]),
    "a new policy has the time that was left": (floor_of(team(created=9.5), own=both(9, "cluster")), []),
    "a new policy gains no time": (floor_of(team(created=9.9), own=both(8, "cluster")), [1, 2]),
    "a new policy for old PVCs without backups": (floor_of(team(created=9.9)), [1, 2]),
    "new volumes": (floor_of(team(volumes_created=9)), []),
    "a new policy in a new cluster": (floor_of(team(created=9.5), created=9), []),
    "an old policy that never worked, in a new cluster": (floor_of(team(), created=9.9), [1, 2]),
    "a restore goes further back": (floor_of(team(both(9)), restorable={1: 9, 2: 8}), [2]),
    "a restore finds no common run": (floor_of(team(both(9)), restorable={}), [1, 2]),
}


@pytest.mark.parametrize(("floor", "expected"), CASES.values(), ids=CASES)
def test_which_volumes_the_default_policy_takes_over(floor, expected):
    assert floor.volumes == {volume_id(each) for each in expected}
    assert bool(floor.late_policies) == bool(expected)


def test_a_policy_that_writes_elsewhere_is_doubled_and_is_not_late():
    floor = floor_of(team(volumes_created=9.9, is_ours=False))
    assert floor.volumes == {volume_id(1), volume_id(2)} and not floor.late_policies


def test_a_group_keeps_its_policy_and_is_retried_as_a_whole():
    late = team(both(2), hooks=True), team(numbers=(2, 3), hooks=True, name="logs"), team(numbers=[4], name="files")
    floor = floor_of(*late, pvcs=(1, 2, 3, 4))
    ids = [volume_id(each) for each in (1, 2, 3, 4, 5)]
    assert [stand_in_tags(floor, each).get(STAND_IN_TAG) for each in ids] == ["db/2", "db/2", "logs/1", None, None]
    assert with_floor_groups([[each] for each in ids], floor) == [[ids[3]], [ids[4]], ids[:2], [ids[2]]]


def test_only_volumes_that_were_left_to_a_team_become_overdue():
    own = [child(9, of=each, policy="cluster") for each in (1, 2)] + [child(7, of=3, policy="cluster")]
    floor = floor_of(team([child(9.5, of=1)], [1]), own=own, others=[child(9.25, of=3)], pvcs=(1, 2, 3))
    assert floor.overdue_at == {volume_id(1): at(11), volume_id(3): at(10.75)}
    assert floor.next_lapse_at == at(11)


def test_retention_keeps_the_newest_complete_run_of_a_group():
    """The third volume of the default policy always fails, and the group's last run is incomplete."""
    members = [*both(8, "cluster"), child(9, of=1, policy="cluster"), child(9, FAILED, of=2, policy="cluster")]
    backups = [replace(each, run_size=3, stand_in=StandIn("db", 2)) for each in members]
    backups += [replace(child(day, FAILED, of=3, policy="cluster"), run_size=3) for day in (8, 9)]
    lineages = {each.volume_id: each.volume_id for each in backups}
    kept = backups_in_kept_groups(RetentionRules(keep={RetentionReason.LAST: 1}), backups, UTC, lineages)
    assert kept.keys() == {each.name for each in members[:2]}


CATCH_UPS = {
    "overdue since the last run": (9.5, ScheduleState(last_run_at=at(9)), [], "now"),
    "not overdue yet": (10.5, ScheduleState(last_run_at=at(9)), [], at(10.5)),
    "the last run began after that": (9.5, ScheduleState(last_run_at=at(9.7)), [], None),
    "the last run has tried": (9.5, ScheduleState(last_run_at=at(9)), [child(9, FAILED)], None),
    "a later scheduled time was idle": (9.5, ScheduleState(last_run_at=at(8), judged_until=at(9)), [child(8)], "now"),
    "an earlier backup is running": (9.5, ScheduleState(last_run_at=at(9)), [child(8, WORKING)], None),
    "a run is active": (9.5, ScheduleState(last_run_at=at(9), run=Run(at(9))), [], None),
    "overdue before the installation": (4, ScheduleState(), [], None),
}


@pytest.mark.parametrize(("overdue", "schedule_state", "children", "expected"), CATCH_UPS.values(), ids=CATCH_UPS)
def test_when_a_run_starts_outside_the_schedule(overdue, schedule_state, children, expected):
    floor = Floor(overdue_at={volume_id(1): at(overdue)})
    before = RunDecision(schedule_state, False, 0, at(11))
    decision, due_at = with_due_catch_up(before, floor, [volume_id(1)], children, at(5), at(10))
    if expected == "now":
        assert (
            decision.began
            and decision.schedule_state.run == Run(at(10))
            and decision.schedule_state.last_run_at == at(10)
        )
    else:
        assert (decision, due_at) == (before, expected)


@pytest.mark.parametrize(
    ("bank", "credentials_of", "counts"),
    [("cluster", "cluster", True), ("own", "cluster", False), ("cluster", "", False)],
)
def test_a_backup_counts_only_in_the_clusters_bank_and_from_its_cloud(bank, credentials_of, counts):
    assert is_in_cluster_bank(replace(child(1), bank=bank, cluster_bank=credentials_of), "cluster") == counts
