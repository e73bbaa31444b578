"""Scenarios in which today's operator takes over the cluster that version 0.6.0 has left, with stand-in tags and ports."""

import pytest

from tests.simulation.scenarios.test_recovery_of_all_namespaces import RecoveryCluster
from tests.simulation.support.golden_cluster import take_over

DATA = {("shop", "table"): "second prices", ("shop", "log"): "second changes", ("team", "data"): "second orders"}


def prepare(clock, folder):
    return take_over(RecoveryCluster(clock, folder), "eb1d62bc")


def test_its_backups_still_protect_the_pvcs(site):
    assert {state: count for state, count in site.summary["pvcs"].items() if count} == {"protected": 3}, site.summary
    counts = {each["metadata"]["namespace"]: each["status"]["counts"]["backups"] for each in site.all("BackupBank")}
    assert counts == {"team": 3, "shop": 6, "vms": 4}


def test_a_team_rolls_back_to_the_run_of_the_default_policy(site):
    site.volume("team", "data").content = "damaged"
    done = site.command("rollback", "--pvc", "data", "-n", "team", "--yes")
    assert done.code == 0, done.text
    assert site.volume("team", "data").content == "second orders"


def test_the_runbook_restores_the_group_for_which_the_default_policy_stood_in(site):
    site.fail_over()
    site.restore("--cluster-bank=cluster", "--site=site-a", "--same-run", "--yes", "--wait")
    site.sync(DATA)


@pytest.mark.sweep
def test_a_server_is_restored_with_its_root_disk_and_its_port_is_known(site):
    before = set(site.cloud.volumes)
    done = site.command("restore", "--server", "web", "-n", "vms", "--yes")
    assert done.code == 0 and "private" in done.text, done.text
    restored = {each.content: each.bootable for each in site.cloud.volumes.values() if each.id not in before}
    assert restored == {"second system": True, "uploads": False}
