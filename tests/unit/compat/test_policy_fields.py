"""The deprecated fields of a policy do their jobs, and policies that a release has stored continue."""

from datetime import datetime
from types import SimpleNamespace

import pytest

from cinderbank.api.compat import GROUP_TAG, warnings_of
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.kube.objects import key_of
from cinderbank.model import FINALIZER
from tests.stage.releases import RELEASES, samples, stored
from tests.unit.controllers.policy.test_reconciler import API, BACKUPS, HOUR, POLICIES, TEMPLATE, House
from tests.unit.policy.children import volume, volume_id

CHECKS, DRILLS = f"{API}/bankchecks", f"{API}/volumerestores"
GROUP = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"
COPIED = {"spec": TEMPLATE["spec"] | {"copies": [{"bankRef": {"name": "far"}}]}}


def with_one_volume(**spec):
    house = House(**spec)
    house.clouds.found = [volume(1)]
    return house


def with_groups(house, members, snapshots=None):
    snapshots = {} if snapshots is None else snapshots
    groups = SimpleNamespace(members=lambda _: tuple(members), snapshots=snapshots.copy, delete_snapshot=snapshots.pop)
    opened = house.clouds.open
    house.clouds.open = lambda *names: SimpleNamespace(**vars(opened(*names)), groups=groups)
    return house


def end_all(house, path, type_, holds="True"):
    condition = {
        "type": type_,
        "status": holds,
        "reason": "X",
        "message": "",
        "lastTransitionTime": "2026-11-22T12:00:00Z",
    }
    for raw in house.kube.list_all(path):
        if "status" not in raw:
            status = {"phase": "Completed", "outcome": {"final": True}, "conditions": [condition]}
            house.kube.put(f"{path}/{raw['metadata']['name']}", {**raw, "status": status})
    house.settle()


def test_each_deprecated_field_gets_one_warning_with_its_successor():
    first, *later = (list(warnings_of(samples(release)["policy"])) for release in RELEASES)
    assert [each.split()[0] for each in first] == ["spec.verify", "spec.drill.every"]
    assert "spec.maintenance.check" in first[0] and "spec.drill.interval" in first[1]
    assert later and not any(later)


def test_only_the_policy_is_warned_of_its_template():
    house = with_one_volume(template={"spec": COPIED["spec"] | {"transport": "Qcow2"}}, trigger="now")
    house.settle()
    [child] = house.children()
    assert child["spec"]["copies"] == [{"bankRef": {"name": "far"}, "plainCopy": "Refused"}]
    assert (len([*warnings_of(house.policy())]), [*warnings_of(child)]) == (2, [])


@pytest.mark.parametrize("retention", [{}, {"keepLast": 1}])
def test_every_third_backup_is_drilled_whatever_retention_keeps(retention):
    house = with_one_volume(drill={"every": 3, "successfulHistoryLimit": 2}, retention=retention)
    for _ in range(7):
        house.days(1)
        end_all(house, DRILLS, "Verified")
    assert [name[-14:-12] for name in house.kube.names(DRILLS)] == ["26", "29"]
    assert house.status["drills"] == {"working": 0, "waiting": 0, "foundDifferent": 0}


def test_triggered_backups_count_for_drills():
    house = with_one_volume(drill={"every": 1, "failedHistoryLimit": 2})
    for trigger in "abc":
        house.clock.advance(60)
        house.change(trigger=trigger)
        house.settle()
        house.end()
        house.settle()
        end_all(house, DRILLS, "Verified", "Unknown")
    assert [name[-10:-8] for name in house.kube.names(DRILLS)] == ["02", "03"]


@pytest.mark.parametrize(
    ("policy", "canceled"), [("Forbid", [False]), ("Allow", [False] * 10), ("Replace", [True] * 9 + [False])]
)
def test_a_run_treats_running_backups_as_concurrency_policy_says(policy, canceled):
    house = with_one_volume(concurrencyPolicy=policy)
    for _ in range(11):
        house.clock.advance(24 * HOUR)
        house.settle()
    assert [each["spec"].get("cancel", False) for each in house.children()] == canceled


def test_verify_checks_each_bank_on_its_schedule_and_reads_on():
    verify = {"schedule": "0 5 * * *", "samplePercent": 10, "successfulHistoryLimit": 2}
    house = with_one_volume(verify=verify, template=COPIED)
    house.settle()
    assert (house.kube.names(CHECKS), house.condition("Checked")) == ([], ("Unknown", "NoCheckYet"))
    for _ in range(3):
        house.days(1)
        end_all(house, CHECKS, "Intact")
    made = sorted((each["spec"]["bankRef"]["name"], each["spec"]["seed"]) for each in house.kube.list_all(CHECKS))
    assert made == [("far", 1), ("far", 2), ("main", 1), ("main", 2)]
    assert (house.status["verify"]["runs"], house.condition("Checked")) == (3, ("True", "AllWhole"))
    house.days(2)
    assert len(house.kube.names(CHECKS)) == 6, "none is added beside one that runs"
    end_all(house, CHECKS, "Intact", "False")
    house.tick()
    assert house.condition("Checked") == ("False", "DamageFound")
    assert house.inventory.policies()["policy_checked"] == {("team", "nightly"): False}


def test_a_check_that_is_refused_stops_no_backup():
    house = with_one_volume(verify={"schedule": "0 5 * * *", "level": "Full"})
    house.settle()
    house.kube.refused["bankchecks"] = Forbidden("no right")
    house.days(1)
    assert (len(house.children()), house.condition("Checked")[0]) == (1, "False")
    house.kube.refused.clear()
    house.settle()
    assert len(house.kube.names(CHECKS)) == 1


def test_an_older_backup_stays_until_the_newer_one_has_its_copies():
    house = with_one_volume(template=COPIED, retention={"keepLast": 1})
    done = {"outcome": {"phase": "Completed", "final": True}}
    copies = [{"bank": "far", "phase": "Completed"}]
    for status in ({"copies": copies}, {}):
        house.clock.advance(24 * HOUR)
        house.settle()
        house.end(**done, **status)
    house.settle()
    older, newer = house.children()
    assert "deletionTimestamp" not in older["metadata"]
    assert house.condition("RetentionApplied") == ("False", "CopiesMissing")
    house.kube.merge_patch(f"{BACKUPS}/{newer['metadata']['name']}", {"status": {"copies": copies}})
    house.settle()
    assert ["deletionTimestamp" in each["metadata"] for each in house.children()] == [True, False]


@pytest.mark.parametrize(
    ("consistency", "ready"), [("Preferred", "True"), ("Declared", "False"), ("Required", "False")]
)
def test_a_group_is_backed_up_as_a_set_that_is_not_called_one_moment(consistency, ready):
    members = [volume_id(1), volume_id(3)]
    house = with_groups(House(selector=None, group={"groupID": GROUP, "consistency": consistency}), members)
    house.days(1)
    specs = [each["spec"] for each in house.children()]
    assert [(it["source"]["volumeID"], it["set"]["size"], it["tags"][GROUP_TAG]) for it in specs] == [
        (each, 2, GROUP) for each in members
    ]
    assert (house.condition("Ready")[0], house.condition("OneMoment")) == (ready, ("False", "NotOneMoment"))
    members.pop()
    house.days(1)
    assert (house.status["volumesSelected"], house.status.get("lostVolumes")) == (1, None)


def taken_over(release, scenario):
    [state] = [each for each in stored(release, "policies") if each["scenario"] == scenario]
    house = House()
    house.kube.objects = state["objects"]
    house.kube._version, house._ids = 10_000, 1000
    house.clock.advance((datetime.fromisoformat(state["time"]) - house.clock.now()).total_seconds())
    return house


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_policy_finishes_its_run_and_makes_no_backup_twice(release):
    house = taken_over(release, "during-a-run")
    house.clouds.found = [volume(number) for number in range(1, 23)]
    assert "run" in house.status
    house.settle()
    working = [each["spec"]["source"]["volumeID"] for each in house.children() if "status" not in each]
    assert sorted(working) == [each.id for each in house.clouds.found]
    assert ("run" in house.status, house.status["missedRuns"], house.condition("Ready")[0]) == (False, 0, "True")


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_policy_keeps_its_counts_and_its_children(release):
    house = taken_over(release, "between-runs")
    before, names = house.status, house.kube.names(CHECKS)
    house.settle()
    assert before["retention"].keys() - {"preview"} <= house.status["retention"].keys()
    assert house.status["deletedInRun"] == house.status["retention"]["deletedInRun"] == 3
    assert (house.status.get("verify"), house.kube.names(CHECKS)) == (before.get("verify"), names)


def holding_a_group_snapshot():
    house = taken_over("40f5e9e", "during-a-run-of-a-group")
    raw = house.policy("shop")
    assert FINALIZER in raw["metadata"]["finalizers"]
    snapshots = {"ours": f"cinderbank-{key_of(raw).uid}-20261122120000-group", "other": "of somebody else"}
    return with_groups(house, [volume_id(1), volume_id(2)], snapshots), snapshots


def test_a_group_snapshot_is_deleted_when_its_backups_have_ended_and_then_the_policy_can_go():
    house, snapshots = holding_a_group_snapshot()
    house.kube.delete(f"{POLICIES}/shop", "uid-shop")
    assert house.tick("shop") == 60
    assert len(snapshots) == 2
    house.end()
    house.tick("shop")
    house.tick("shop")
    assert (list(snapshots), house.kube.names(POLICIES)) == (["other"], [])


def test_a_deleted_policy_without_credentials_names_its_group_snapshot_and_goes():
    house, _ = holding_a_group_snapshot()
    house.end()
    house.clouds.error = InvalidSpec("no Secret", reason="SecretNotFound")
    house.tick("shop")
    assert house.policy("shop")["metadata"]["finalizers"] == [FINALIZER]
    house.kube.delete(f"{POLICIES}/shop", "uid-shop")
    house.tick("shop")
    assert (house.said[-1], house.kube.names(POLICIES)) == ("GroupSnapshotLeft", [])
