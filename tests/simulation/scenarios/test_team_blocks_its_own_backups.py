"""Scenarios in which a team blocks its own running backups, which hold all the free quota, by changing its BackupBank."""

import pytest

from cinderbank.errors import Unavailable
from cinderbank.kube.paths import object_path
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.isolation_cases import OWN_BANK
from tests.simulation.support.shared_cluster import SharedCluster

BANK, BACKUP = "BackupBank", "VolumeBackup"
OF_THE_PVC = {"source": {"persistentVolumeClaim": {"name": "data"}}}
PATH = object_path(BANK, "team", "cluster")


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders")
    site.add_pvc("shop", "data", "prices")
    site.install()
    site.cloud.quotas[""] = {"volumes": 3, "snapshots": 10}
    site.create(BACKUP, "team", "blocked", OF_THE_PVC)
    while not site.jobs["transfer"].running:
        site.run(0.2)
    return site


def _phase(site, namespace, name):
    return site.get(BACKUP, namespace, name)["status"]["phase"]


def _the_other_team_gets_its_backup(site):
    site.create(BACKUP, "shop", "now", OF_THE_PVC)
    site.run(20 * MINUTE)
    assert _phase(site, "shop", "now") == "Completed", site.get(BACKUP, "shop", "now")["status"]
    assert len(site.cloud.volumes) == 2 and not site.cloud.snapshots


def test_the_team_replaces_its_bank(site):
    site.kube.remove(PATH)
    site.create(BANK, "team", "cluster", OWN_BANK)
    _the_other_team_gets_its_backup(site)


@pytest.mark.sweep
def test_the_team_holds_its_deleted_bank(site):
    site.kube.merge_patch(PATH, {"metadata": {"finalizers": ["example.org/hold"]}})
    site.kube.remove(PATH)
    _the_other_team_gets_its_backup(site)


@pytest.mark.sweep
def test_the_team_blocks_a_drill(site):
    site.run(MINUTE)
    site.create("VolumeRestore", "team", "drill", {"source": {"backupRef": {"name": "blocked"}}, "drill": True})
    while len(site.cloud.volumes) < 3:
        site.run(0.05)
    test_the_team_replaces_its_bank(site)


def test_a_bank_that_is_repaired_costs_no_backup(site):
    site.kube.remove(PATH)
    site.run(5 * MINUTE)
    assert _phase(site, "team", "blocked") == "Completed", site.reason(BACKUP, "team", "blocked")


@pytest.mark.sweep
def test_an_outage_of_the_store_keeps_the_usual_limit(site):
    def away(*arguments):
        raise Unavailable("the store is away", reason="BankUnavailable")

    store_at, site.store_at = site.store_at, away
    site.restart()
    site.run(20 * MINUTE)
    assert site.reason(BANK, "team") == "BankUnavailable" and site.cloud.snapshots
    site.store_at = store_at
    site.run(30 * MINUTE)
    assert _phase(site, "team", "blocked") == "Completed"
