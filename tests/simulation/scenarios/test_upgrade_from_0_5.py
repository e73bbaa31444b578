"""Scenarios in which today's operator takes over the cluster that version 0.5.0 has left (tests/golden/make_cluster.py)."""

import pytest

from tests.simulation.support.golden_cluster import take_over
from tests.simulation.support.shared_cluster import SharedCluster

POLICY, BACKUP = "VolumeBackupPolicy", "VolumeBackup"


def prepare(clock, folder):
    return take_over(SharedCluster(clock, folder), "3eb6abe2")


def _ready_backups(site):
    return [
        each for each in site.all(BACKUP) if each["status"].get("phase") == "Completed" and "loss" not in each["status"]
    ]


def test_its_backups_still_protect_the_pvcs(site):
    assert {state: count for state, count in site.summary["pvcs"].items() if count} == {"protected": 3}, site.summary
    assert len(_ready_backups(site)) == len(site.all(BACKUP)) == 10
    counts = {each["metadata"]["namespace"]: each["status"]["counts"]["backups"] for each in site.all("BackupBank")}
    assert counts == {"team": 2, "shop": 4, "vms": 4}


@pytest.mark.sweep
def test_the_next_run_builds_on_its_backups(site):
    earlier = {each["status"]["backupID"] for each in site.all(BACKUP)}
    site.back_up_all()
    [new] = [each["status"] for each in _ready_backups(site) if each["status"]["backupID"] not in earlier]
    assert new["baseBackupID"] in earlier


@pytest.mark.sweep
def test_a_team_restores_its_backup(site):
    done = site.command("restore", "--pvc", "data", "--to-pvc", "copy", "-n", "team", "--yes", "--wait")
    assert done.code == 0, done.text
    assert site.volume("team", "copy").content == "second orders"


def test_a_server_is_restored_with_its_root_disk(site):
    before = set(site.cloud.volumes)
    done = site.command("restore", "--server", "web", "-n", "vms", "--yes")
    assert done.code == 0, done.text
    restored = {each.content: each.bootable for each in site.cloud.volumes.values() if each.id not in before}
    assert restored == {"second system": True, "uploads": False}
