"""Tests the list of volumes that the CLI and the web UI share. tests/unit/ui/test_lists.py has the plain verdicts."""

import copy

import pytest

from cinderbank import lineage
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.client.volumes.overview import build_overview
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.facts import VolumeFacts
from cinderbank.runs.pvc.interface import DEVICE_LABEL
from tests.ui.pvc_samples import bound, moved, operator, persistent_volume, pvc, team_policy
from tests.ui.samples import (
    NOW,
    ago,
    backup,
    bank,
    drill,
    failback,
    listed,
    made,
    point,
    policy,
    sample,
    team_bank,
    verdict,
    volume_id,
)

OTHER_KINDS = ("PersistentVolumeClaim", "PersistentVolume", "Deployment")


def overview(*objects, projects=None):
    """Without a PVC or PersistentVolume among the objects, the user may not list that kind."""
    pvcs, volumes, operators = ([each for each in objects if each["kind"] == kind] for kind in OTHER_KINDS)
    around = Surroundings(
        pvcs=pvcs or None, persistent_volumes=volumes or None, operators=operators, projects=projects or {}
    )
    items = [to_cached_object(each) for each in objects if each["kind"] not in OTHER_KINDS]
    return build_overview(items, NOW.timestamp(), around)


def verdicts(found):
    return sorted((each.pvc_label or each.name, each.verdict.reason) for each in found.current)


def facts(name, status="available"):
    return VolumeFacts(id=volume_id(name), name=name, status=status, size_gib=3)


def stalled(reason, volume="logs"):
    return backup(volume, 0.5, fault=reason, phase="Pending")


def unseen(hours):
    return backup("logs", hours, policy="") | {"status": {}}


def parent(fault="", **status):
    found = sample("ClusterBackupBank", "main", 999, {}, {"lastCheckTime": ago(0.01), **status}, fault)
    del found["metadata"]["namespace"]
    return found


VALID = bank(lastValidationTime=ago(0.05))
OWN = policy({"db": 2}), backup("db", 2)
TEAM = team_bank(verdict("db"), validated_hours=0.05), team_policy({"db": 2}), made("db", 2, pvc="db")
WRONG_KEY = "BankCredentialsRefused"
DOUBTS = {
    "nothing": ("Protected", operator(1)),
    "no ready Pod": ("NotConfirmed", operator(0)),
    "an ignored backup": ("NotConfirmed", unseen(0.02)),
    "a backup of this moment": ("Protected", unseen(0.001)),
    "ignored before the last validation": ("Protected", unseen(0.1)),
    "ignored in a namespace that is not served": ("Protected", *moved("other", unseen(0.02))),
    "ignored in another served namespace": ("NotConfirmed", *moved("other", VALID, unseen(0.02))),
    "a refused S3 key": ("BankNotReady", stalled(WRONG_KEY)),
    "a wrong encryption key": ("BankNotReady", stalled("BankKeyWrong")),
    "refused since the validation": ("BankNotReady", backup("logs", 0.06, fault=WRONG_KEY)),
    "refused before the validation": ("Protected", backup("logs", 1, fault=WRONG_KEY)),
    "denied, which no validation refutes": ("BankNotReady", backup("logs", 1, fault="BankAccessDenied")),
    "denied before a good backup": ("Protected", backup("logs", 3, fault="BankAccessDenied")),
    "the key of another bank": ("Protected", *moved("other", VALID, stalled(WRONG_KEY))),
    "another failure": ("Protected", stalled("QuotaExceeded")),
}


@pytest.mark.parametrize("objects", [(VALID, *OWN), TEAM], ids=["own bank", "cluster bank"])
@pytest.mark.parametrize("case", DOUBTS)
def test_nothing_is_protected_that_depends_on_a_known_failure(case, objects):
    reason, *signs = DOUBTS[case]
    found = overview(*objects, *signs)
    [volume] = [each for each in found.volumes if each.volume_id == volume_id("db")]
    assert volume.verdict.reason == reason
    assert bool(volume.verdict.cause) == (reason != "Protected") == (found.counts.protected == 0)


@pytest.mark.parametrize(
    ("reason", "objects"),
    [
        ("BankNotReady", (*OWN, bank(catalog={"reason": WRONG_KEY, "message": "refused"}))),
        ("BankNotReady", (*OWN, sample("BackupBank", "main", 9, {}, {}, "BucketNotFound"))),
        ("BankNotReady", (*TEAM, parent(WRONG_KEY))),
        ("BankNotReady", (*TEAM, *moved("blog", team_bank(), stalled(WRONG_KEY)))),
        ("Protected", (*TEAM, *moved("blog", team_bank(), stalled("BankAccessDenied")))),
        ("PolicyNotRunning", (*OWN, VALID, stalled("AuthenticationFailed"))),
        ("PolicyNotRunning", (*TEAM, parent("AuthenticationFailed"))),
        ("Protected", (*TEAM, stalled("AuthenticationFailed"))),  # the team's own credentials
    ],
)
def test_a_refusal_counts_for_all_that_use_the_same_key(reason, objects):
    assert [each.verdict.reason for each in overview(*objects).volumes if each.name == "db"] == [reason]


@pytest.mark.parametrize(
    ("reason", "points"),
    [
        ("BackupsFailed", [point("db", 2, fault="DataCorrupt")]),
        ("BackupsFailed", [point("db", 2, fault="DataCorrupt"), point("db", 3)]),
        ("Protected", [point("db", 2), point("db", 3, fault="DataCorrupt")]),
        ("BackupsFailed", [point("db", 2, fault="DataCorrupt"), *moved("other", VALID, point("db", 3))]),
    ],
    ids=["its only backup", "an older one is good", "a newer one is good", "only another bank has a good one"],
)
def test_a_pvc_whose_last_backup_is_damaged_is_at_risk_before_the_operators_next_check(reason, points):
    [volume] = overview(*TEAM, *points).pvcs
    assert (volume.verdict.reason, volume.needs_attention) == (reason, reason != "Protected")


UNSELECTED = policy({}, unprotected={"count": 1, "volumes": listed({"db": None})})


@pytest.mark.parametrize(
    ("reason", "home", "here", "there"),
    [
        ("Protected", "ops", [UNSELECTED], OWN),
        ("Protected", "ops", [policy({"db": 99}, lateVolumeIDs=[volume_id("db")]), backup("db", 99)], OWN),
        ("Protected", "shop", [policy({"db": None})], [backup("db", 2, policy="")]),
        ("BankNotReady", "shop", [policy({"db": None})], [VALID, backup("db", 2, policy=""), stalled(WRONG_KEY, "db")]),
        ("NoPolicy", "ops", [UNSELECTED], [backup("db", 2, policy="")]),
        ("NoBackup", "ops", [UNSELECTED], [UNSELECTED]),
        ("TooOld", "ops", [policy({"db": 50}, fault="NamespaceSuspended")], [policy({"db": 50}), backup("db", 50)]),
    ],
)
def test_two_namespaces_on_one_project_have_one_entry(reason, home, here, there):
    found = overview(*here, *moved("ops", *there))
    assert [(each.verdict.reason, each.namespace) for each in found.volumes] == [(reason, home)]
    assert found.counts.protected + found.counts.at_risk == 1


def test_volumes_that_a_status_only_counts_are_not_at_risk_if_another_namespace_protects_them():
    names = [f"v{number}" for number in range(30)]
    counted = policy({}, unprotected={"count": 30, "volumes": listed(dict.fromkeys(names[:20]))})
    found = overview(counted, *moved("ops", policy(dict.fromkeys(names, 2)), *(backup(each, 2) for each in names)))
    assert (found.counts.protected, found.counts.at_risk, found.gaps) == (30, 0, [])
    alone = overview(counted)
    assert (alone.counts.at_risk, len(alone.gaps)) == (30, 1)


def test_a_pvc_is_protected_by_the_policy_of_another_namespace():
    [volume] = overview(*bound("data", "db"), *moved("ops", *OWN)).volumes
    assert (volume.pvc_label, volume.namespace, volume.verdict.reason) == ("shop/data", "ops", "Protected")


def restored_copy(name):
    found = point("copy", 0.5)
    found["status"] |= {"volumeName": name, "lineage": lineage.restored_volume_metadata(volume_id("db"), {}, NOW)}
    return found


@pytest.mark.parametrize("name", ["db", "db-restored"])
@pytest.mark.parametrize(
    ("objects", "projects"),
    [([policy({"db": 2}, suspend=True)], None), ([UNSELECTED], None), ([], None), ([], {"shop": [facts("db")]})],
)
def test_the_backup_of_a_restored_copy_does_not_hide_the_live_volume(name, objects, projects):
    found = overview(bank(), backup("db", 2), restored_copy(name), *objects, projects=projects)
    [live] = [each for each in found.current if each.volume_id == volume_id("db")]
    assert live.needs_attention


def test_a_deleted_volume_is_replaced_by_the_restored_one_of_its_name():
    found = overview(bank(), backup("db", 2), restored_copy("db"), projects={"shop": [facts("copy")]})
    assert [each.volume_id for each in found.current] == [volume_id("copy")]


@pytest.mark.parametrize("current", ["db-1", "db-3", "db-4"])
def test_a_pvc_has_one_entry_with_the_volume_that_it_has_now(current):
    found = overview(bank(), *failback("db"), *bound("db", current))
    [volume] = found.current
    assert (volume.pvc_label, volume.volume_id) == ("shop/db", volume_id(current))
    assert {each.name for each in volume.others} == {"db-1", "db-2", "db-3"} - {current}
    assert (volume.newest is None) == (current == "db-4"), "the backups of earlier volumes are not its own"
    assert found.counts.at_risk == 1


def test_an_attached_volume_is_not_folded_into_the_pvc_that_its_backups_name():
    projects = {"shop": [facts("db-1", "in-use"), facts("db-3")]}
    found = overview(bank(), *failback("db"), *bound("db", "db-3"), projects=projects)
    assert verdicts(found) == [("db-1", "NoPolicy"), ("shop/db", "NoPolicy")]


def test_the_report_on_the_volume_before_a_rollback_does_not_protect_the_new_one():
    assert verdicts(overview(*TEAM, *bound("db", "new"))) == [("shop/db", "NoBackup")]


def test_every_pvc_has_an_entry():
    skipped = parent(
        pvcs={"skipped": 1}, notProtected=[{"namespace": "ci", "name": "x", "reason": "NamespaceNotSelected"}]
    )
    found = overview(
        *TEAM,
        skipped,
        made("old", 9, pvc="deleted"),
        *bound("db"),
        *bound("x", namespace="ci"),
        *bound("unseen", namespace="new"),
        *bound("scratch", namespace="cinderbank-system", labels={DEVICE_LABEL: "uid"}),
        *bound(
            "cinderbank-files-0123abcd-x7k2p-backup", ownerReferences=[{"apiVersion": "v1", "kind": "Pod", "name": "p"}]
        ),
        pvc("nfs"),
        persistent_volume("nfs", "nfs.csi.k8s.io"),
        pvc("waiting", phase="Pending"),
        pvc("lost", phase="Lost"),
    )
    assert dict(verdicts(found)) == {
        "shop/db": "Protected",
        "shop/deleted": "OnlyInBank",
        "shop/nfs": "NotCinder",
        "shop/waiting": "Unbound",
        "shop/lost": "PVCLost",
        "ci/x": "NamespaceNotSelected",
        "new/unseen": "NoBackup",
    }
    assert (found.counts.protected, found.counts.at_risk, len(found.pvcs)) == (1, 2, 6)


def test_without_persistent_volumes_a_pvc_gets_its_volume_from_its_backups_or_is_unknown():
    objects = bank(), policy({"db": 2}), made("db", 2, pvc="db")
    found = overview(*objects, pvc("db", "1"), pvc("static", "x"), pvc("fresh", "shop-fresh"))
    assert verdicts(found) == [("shop/db", "Protected"), ("shop/fresh", "NoBackup"), ("shop/static", "Unknown")]


@pytest.mark.parametrize(
    ("objects", "projects", "at_risk"),
    [
        ([], None, None),
        ([bank()], None, None),
        ([bank(), policy({}, fault="AuthenticationFailed", unprotected=None)], None, None),
        ([bank()], {"shop": []}, 0),
        ([bank()], {"shop": [facts("a"), facts("b")]}, 2),
        ([bank(), policy({})], None, 0),
        ([team_bank()], None, 0),
    ],
)
def test_volumes_that_are_not_known_are_not_counted_as_zero(objects, projects, at_risk):
    found = overview(*objects, projects=projects)
    assert (found.counts.at_risk, bool(found.gaps)) == (at_risk, at_risk is None)


def test_a_backup_from_the_future_protects_nothing():
    future = point("db", 1)
    future["status"]["snapshotTime"] = ago(-48)
    assert verdicts(overview(bank(), policy({"db": 50}), backup("db", 50), future)) == [("db", "TooOld")]


def test_a_drill_that_could_not_run_does_not_hide_the_last_result():
    failed = drill(OWN[1], is_equal=False)
    later = copy.deepcopy(failed)
    later["metadata"] |= {"name": "later", "creationTimestamp": ago(0.1)}
    later["status"] |= {"conditions": [], "outcome": {"phase": "Failed", "reason": "QuotaExceeded", "time": ago(0)}}
    for drills, result in (((), None), ((later,), "NotTested"), ((failed, later), "Failed")):
        [volume] = overview(*OWN, *drills).volumes
        assert (volume.last_drill and volume.last_drill.result) == result
        assert volume.needs_attention == (result == "Failed")
