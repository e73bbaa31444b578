"""Which PVCs form a group because of their Pods, and which runs of a group retention keeps."""

import random
from dataclasses import replace
from zoneinfo import ZoneInfo

import pytest

from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.pruning import retention_verdicts
from cinderbank.facts import PointKey
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.pvc.mounts import list_mounts
from cinderbank.lineage import POD_GROUP_TAG, RUN_NUMBER_TAG, RUN_SIZE_TAG, RUN_TAG, PodGroup, StandIn, root_disk_id
from cinderbank.policy.consistency_groups import recovery_points
from cinderbank.policy.pod_groups import decide_pod_groups, volumes_by_group
from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups, evaluate_retention
from cinderbank.policy.volume_selection import PolicyBackupState, RetryAttempt, VolumeIdentity, child_name, run_label
from tests.fakes.kube import FakeKube
from tests.tables import for_each_row
from tests.unit.policy.children import child, volume_id

UTC = ZoneInfo("UTC")
PVCS = {name: f"team/{name}" for name in "abcd"}
"""The ID of each volume is the name of its PVC."""
LAST_ONE = RetentionRules(keep={RetentionReason.LAST: 1}, max_deletes_per_run=1000)


def run_of(day, pvcs, *, inherited=False, failed="", grouped=True, volume="{}"):
    group = PodGroup.of([PVCS[each] for each in pvcs], is_inherited=inherited) if grouped else None
    return [
        replace(
            child(day, PolicyBackupState.FAILED if name in failed else PolicyBackupState.GOOD),
            name=f"{name}{day}",
            volume_id=volume.format(name),
            identity=VolumeIdentity("", pvc=PVCS[name]),
            pod_group=group,
        )
        for name in pvcs
    ]


@for_each_row(
    {
        "one Pod": ("abcd", ["ab", "c"], [], [], ["ab"]),
        "two Pods": ("abcd", ["ab", "cd"], [], [], ["ab", "cd"]),
        "a shared PVC joins two Pods": ("abcd", ["ab", "bc"], [], [], ["abc"]),
        "a shared PVC of another policy joins nothing": ("acd", ["ab", "bc"], [], [], []),
        "no Pod": ("abcd", [], run_of(1, "ab"), [], ["ab inherited"]),
        "no Pod for long": ("abcd", [], run_of(1, "ab", inherited=True), [], ["ab inherited"]),
        "failed backups record it too": ("abcd", [], run_of(1, "ab", failed="ab"), [], ["ab inherited"]),
        "new volumes": ("abcd", [], run_of(1, "ab", volume="old-{}"), [], ["ab inherited"]),
        "used apart": ("abcd", ["a", "b"], run_of(1, "ab"), [], []),
        "an ended group stays ended": ("abcd", [], run_of(1, "ab") + run_of(2, "ab", grouped=False), [], []),
        "one is idle": ("abcd", ["a"], run_of(1, "ab"), [], ["ab inherited"]),
        "one was idle for a complete run": ("abcd", ["a"], run_of(1, "ab", inherited=True), [], []),
        "the idle one has failed": ("abcd", ["a"], run_of(1, "ab", inherited=True, failed="b"), [], ["ab inherited"]),
        "one is replaced": ("abcd", ["ac"], run_of(1, "ab"), [], ["abc inherited"]),
        "one was replaced": ("abcd", ["ac"], run_of(1, "abc", inherited=True), [], ["ac"]),
        "one of three is deleted": ("ab", [], run_of(1, "abc"), [], ["ab inherited"]),
        "one of two is deleted": ("ac", [], run_of(1, "ab"), [], []),
        "another policy knows the group": (
            "abcd",
            [],
            run_of(1, "ab", grouped=False),
            run_of(2, "ab"),
            ["ab inherited"],
        ),
        "another policy is out of date": ("abcd", [], run_of(2, "ab", grouped=False), run_of(1, "ab"), []),
        "another policy has one of them": (
            "abcd",
            [],
            run_of(1, "ab"),
            run_of(2, "a", grouped=False),
            ["ab inherited"],
        ),
    }
)
def test_the_groups_of_a_run(selected, pods, own, others, expected):
    mounts = [{PVCS[name] for name in pod} for pod in pods]
    groups = decide_pod_groups({name: PVCS[name] for name in selected}, mounts, own, others)
    found = []
    for volumes in volumes_by_group(groups):
        group = groups[volumes[0]]
        assert replace(group, is_inherited=False) == PodGroup.of([PVCS[each] for each in reversed(volumes)])
        assert PodGroup.read({POD_GROUP_TAG: group.to_tag()}) == group
        found.append("".join(volumes) + (" inherited" if group.is_inherited else ""))
    assert found == expected


@pytest.mark.parametrize("tag", ["", "db/2", "0123456789abcdef", "0123456789abcdef/0", "0123456789abcdef/2/other"])
def test_an_invalid_tag_is_no_group(tag):
    assert PodGroup.read({POD_GROUP_TAG: tag}) is None


def test_only_the_pvcs_of_pods_that_have_not_ended_count():
    kube = FakeKube()
    volumes = [{"persistentVolumeClaim": {"claimName": "data"}}, {"ephemeral": {}}, {"emptyDir": {}}]
    for phase in ("Pending", "Running", "Succeeded", "Failed"):
        pod = {"metadata": {"name": phase}, "spec": {"volumes": volumes}, "status": {"phase": phase}}
        kube.put(f"{namespace_path('team')}/pods/{phase}", pod)
    assert list_mounts(kube, "team") == {"Pending": {"data"}, "Running": {"data"}}


def kept_of(backups, rules=LAST_ONE):
    lineages = {each.volume_id: each.volume_id for each in backups}
    needed = backups_in_kept_groups(rules, backups, UTC, lineages)
    verdicts = evaluate_retention(rules, backups, UTC, 0, needed, lineages)
    return {each.child.name for each in verdicts if each.kept and each.child.state is PolicyBackupState.GOOD}


def test_a_pod_counts_and_is_kept_by_its_complete_runs():
    backups = [each for day in (1, 2, 3) for each in run_of(day, "ab")]
    backups += run_of(4, "ab", failed="b") + run_of(5, "ab", failed="a") + run_of(6, "ab", failed="b")
    backups += [each for day in range(1, 7) for each in run_of(day, "c", failed="c", grouped=False)]
    assert {each.name for each in recovery_points(backups, {it: it for it in "abc"}).values()} == {"a3", "b3"}
    kept = kept_of(backups, replace(LAST_ONE, keep={RetentionReason.LAST: 2}))
    assert {name for name in kept if name.startswith("a")} == {"a2", "a3", "a4", "a6"}


AUTOMATIC_SET = "nightly-00000001-0000-2027010{}020000"
GROUPS = {
    "Pod": {"pod_group": PodGroup.of(["team/a", "team/b"])},
    "server": {"server_id": "web", "server_volumes": ("a", "b")},
    "failing hooks": {"has_hooks": True},
    "spec.group": {"has_volume_group": True},
    "stand-in": {"stand_in": StandIn("db", 2), "run_size": 2},
    "manual set": {"set_name": "upgrade"},
}


def set_of(day, *, is_apart, **fields):
    fields = {"set_name": AUTOMATIC_SET.format(day), "set_size": 2, "is_apart": is_apart} | fields
    return [replace(each, **fields) for each in run_of(day, "ab", grouped=False)]


@pytest.mark.parametrize("fields", GROUPS.values(), ids=[*GROUPS])
def test_the_newest_run_that_was_taken_together_is_kept_until_another_is(fields):
    backups = [each for day in (1, 2, 3, 4) for each in set_of(day, is_apart=day > 2, **fields)]
    assert kept_of(backups) == {"a2", "b2", "a4", "b4"}
    assert kept_of(backups + set_of(5, is_apart=False, **fields)) == {"a5", "b5"}
    assert "a2" not in kept_of(backups + set_of(5, is_apart=True)), "the volumes have left their group"


def test_a_run_from_before_the_group_stays_until_the_group_is_taken_together():
    backups = set_of(1, is_apart=False) + set_of(2, is_apart=True, **GROUPS["Pod"])
    assert kept_of(backups) == {"a1", "b1", "a2", "b2"}


def test_a_root_disk_does_not_make_a_run_apart():
    root = root_disk_id("web")
    backups = []
    for day in (1, 2, 3):
        run = set_of(day, is_apart=day == 3, server_id="web", server_volumes=("a", "b", root), set_size=3)
        backups += [*run, replace(run[0], name=f"root{day}", volume_id=root, is_apart=True)]
    assert kept_of(backups) == {"a2", "b2", "root2", "a3", "b3", "root3"}


def pruned_to(backups, rules):
    """Return what `bank prune` keeps of a policy's backups of three volumes."""
    rows = []
    for each in backups:
        run = run_label(each.first_run_at)
        tags = {RUN_TAG: run, RUN_NUMBER_TAG: run[4:8], RUN_SIZE_TAG: "3"}
        tags |= {POD_GROUP_TAG: each.pod_group.to_tag()} if each.pod_group else {}
        name = child_name("nightly", volume_id(1), each.run_at)
        if each.state is PolicyBackupState.GOOD:
            point = Backup(
                key=PointKey("site", each.name, each.volume_id), at=each.point_at, backup_name=name, tags=tags
            )
            rows.append(point)
    return {each.child.name for each in retention_verdicts(rows, rules, UTC, child(99).run_at) if each.kept}


@pytest.mark.parametrize("keep", [kept_of, pruned_to])
def test_the_tag_never_makes_retention_keep_less(keep):
    for seed in range(60):
        chance = random.Random(seed)
        backups = []
        for day in range(1, 7):
            attempt = RetryAttempt(child(day).run_at, 1)
            for at, units in ((day, ["ab", "c"]), (day + 0.1, chance.sample(["ab", "c"], 1))):
                for unit in units:
                    run = run_of(at, unit, failed=chance.choice("abc."), grouped=unit == "ab")
                    backups += [replace(each, run_size=3, attempt=None if at == day else attempt) for each in run]
        rules = replace(
            LAST_ONE, keep={chance.choice([RetentionReason.LAST, RetentionReason.DAILY]): chance.randint(1, 2)}
        )
        assert keep(backups, rules) >= keep([replace(each, pod_group=None) for each in backups], rules), seed
