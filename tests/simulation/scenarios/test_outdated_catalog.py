"""Plans and lists while the bank has changed since the last sync of its catalog, with the real operator."""

import json

import pytest

from cinderbank.errors import Forbidden, Unavailable
from cinderbank.kube.paths import object_path
from tests.simulation.scenarios.test_policy_commands import SiteWithPolicy
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.messages import mentions

PLAN_ALL = "restore --all-volumes --site site-a --dry-run"


def _backup_without_object(scene):
    """Like one that another cluster has just made. Returns its id."""
    [made] = json.loads(scene.site.command("backup", "files", "--wait", "-ojson").out)["items"]
    scene.kube.drop(object_path("VolumeBackup", "team", made["metadata"]["name"]))
    assert made["status"]["backupID"] not in _points(scene)
    return made["status"]["backupID"]


def _points(scene):
    found = (each for each in scene.site.all("RecoveryPoint") if each["metadata"]["namespace"] == "team")
    return {each["spec"]["backupID"] for each in found if each["spec"]["bankRef"]["name"] == "main"}


@pytest.mark.sweep
def test_a_plan_has_what_the_bank_has_now(scene):
    backup_id = _backup_without_object(scene)
    assert mentions(scene.runs("get volumes"), "catalog", "bank/main", "ago") and backup_id not in _points(scene)
    said = scene.runs(PLAN_ALL)
    assert backup_id in said and "may lack" not in said, said
    scene.team.bank().delete("site-a", backup_id)
    assert "files" not in scene.runs(PLAN_ALL)
    said = scene.runs("restore --all-volumes --site site-b", 64)
    assert mentions(said, "no backups", "site-b") and "choose a site" not in said, said


def test_a_deletion_finds_a_backup_that_is_not_listed_yet(scene):
    backup_id = _backup_without_object(scene)
    assert backup_id in scene.runs("delete files --all-backups --bank main --dry-run")
    scene.runs(f"delete {_backup_without_object(scene)} --bank main --dry-run")


def test_a_plan_has_a_problem_if_the_user_may_not_request_a_sync(scene):
    answer = scene.kube.answer

    def refusing(verb, path, query, body):
        if verb == "PATCH" and "/backupbanks/" in path:
            raise Forbidden("cannot patch backupbanks")
        return answer(verb, path, query, body)

    scene.kube.answer = refusing
    for plan in (PLAN_ALL, "restore --all-pvcs --dry-run"):
        assert "CatalogNotSynced" in scene.runs(plan, 1)
        assert "CatalogNotSynced" not in scene.site.command(*plan.split(), "--allow-incomplete").text
    said = scene.runs(f"{PLAN_ALL} --allow-incomplete")
    assert mentions(said, "bank/main", "may lack", "after") and "cannot patch backupbanks" in said, said


def test_a_failed_sync_is_not_taken_for_a_complete_list(scene):
    scene.site.faults.lasting["store"] = lambda: Unavailable("the store is down")
    assert "is not complete" in scene.runs(PLAN_ALL, 64)


def test_a_command_does_not_wait_for_ever_for_the_operator(scene):
    scene.site.clock.on_sleep = scene.site.clock.advance
    assert mentions(scene.runs("delete wal --all-backups --bank main --dry-run"), "operator", "60 seconds")


def test_retention_removes_recovery_points_without_a_sync(scene):
    scene.run_policy()
    scene.runs(PLAN_ALL)
    assert len(_points(scene)) == 4
    scene.change("VolumeBackupPolicy", "db", suspend=True, retention={"keepLast": 1, "keepDaily": None})
    scene.site.run(MINUTE)
    assert _points(scene) == {each["status"]["backupID"] for each in scene.site.all("VolumeBackup")}
    assert len(_points(scene)) == 2


@pytest.mark.sweep
def test_lists_show_which_volume_is_the_restored_one(scene):
    old = scene.team.disks["files"].volume.id
    scene.runs("backup files --wait")
    [restore] = json.loads(scene.site.command("restore", "files", "--yes", "--wait", "-ojson").out)["items"]
    scene.runs(f"backup {restore['status']['volumeID']} --wait")
    scene.runs(PLAN_ALL)
    rows = json.loads(scene.site.command("get", "volumes", "files", "-ojson").out)["volumes"]
    assert {row["volumeID"]: row["origin"][-8:] for row in rows} == {old: "", restore["status"]["volumeID"]: old[:8]}, (
        rows
    )
    for words in ("get volumes", "get backups", "get points -l cinderbank.io/bank=main"):
        assert scene.runs(words).count(f"Z from {old[:8]}") == 1


prepare = SiteWithPolicy
