"""Scenarios of the figures of a bank: the number of its backups, its size, and whether a team owns it."""

from dataclasses import replace

import pytest

from cinderbank.bank.bank import StoredBank
from cinderbank.errors import Unavailable
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path
from cinderbank.ports.jobs import GcEnded
from tests.simulation.support.shared_cluster import SPEC, SharedCluster

PARENT, BANK, POLICY, BACKUP = "ClusterBackupBank", "BackupBank", "VolumeBackupPolicy", "VolumeBackup"
OF_THE_PVC = {"source": {"persistentVolumeClaim": {"name": "data"}}, "deletionPolicy": "Delete"}
OWN_POLICY = {"schedule": "@daily", "selector": {"remainingPVCs": True}, "rpo": "1m"}


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders")
    selector = {"matchLabels": {"kubernetes.io/metadata.name": "team"}}
    site.install(bank={"validation": {"interval": "30m"}}, namespaceSelector=selector)
    site.run(30)
    return site


def _status(site):
    return site.get(BANK, "team")["status"]


def _back_up(site, *names):
    for name in names:
        site.create(BACKUP, "team", name, OF_THE_PVC)
        site.run(100)
        assert site.get(BACKUP, "team", name)["status"]["phase"] == "Completed"


def _actual_bytes(site):
    objects = site.stores["backups"].objects
    return sum(len(body) for key, body in objects.items() if key.startswith("production/team/"))


def _gauge(site, name):
    return site.operator._collect_gauges()[name]


def _record_lists(site):
    """Return a list that gets the prefix of each later LIST of the team's commit records."""
    store, lists = site.stores["backups"], []
    list_keys = store.list_keys

    def recording(prefix, *more):
        if prefix == "production/team/sites/site-a/seals/":
            lists.append(prefix)
        return list_keys(prefix, *more)

    store.list_keys = recording
    return lists


def _collect_garbage(site):
    last = _status(site)["maintenance"]["lastRunTime"]
    site.edit(PARENT, "", bank={"maintenance": {"interval": "1m", "maxDeletePercent": 100}})
    site.run(80)
    site.edit(PARENT, "", bank={"maintenance": {"interval": "24h"}})
    site.run(20)
    assert _status(site)["maintenance"]["lastRunTime"] > last


def test_the_counts_follow_a_backup_and_its_deletion(site):
    site.edit(PARENT, "", bank={"catalog": {"suspend": True}})
    site.run(10)
    validated = _status(site)["lastValidationTime"]
    _back_up(site, "first", "second")
    site.run(60)
    assert _status(site)["counts"]["backups"] == _status(site)["siteCounts"]["backups"] == 2
    site.kube.remove(object_path(BACKUP, "team", "second"))
    site.run(90)
    counts = _status(site)["counts"]
    assert (counts["backups"], counts["newestBackupID"]) == (1, site.get(BACKUP, "team", "first")["status"]["backupID"])
    assert _status(site)["lastValidationTime"] == validated


@pytest.mark.sweep
def test_a_count_is_repeated_after_an_outage_and_a_restart(site):
    site.edit(PARENT, "", bank={"catalog": {"suspend": True}})
    site.run(10)
    store = site.stores["backups"]
    list_keys = store.list_keys

    def failing(prefix, *more):
        if prefix == "production/team/sites/":  # a backup does not list the sites
            raise Unavailable("the store is away", reason="BankUnavailable")
        return list_keys(prefix, *more)

    for count, restarts in ((1, False), (2, True)):
        store.list_keys = failing
        _back_up(site, f"number-{count}")
        assert _status(site)["counts"]["backups"] == count - 1
        store.list_keys = list_keys
        if restarts:
            site.restart()
        site.run(70)
        assert _status(site)["counts"]["backups"] == count


def _delete_outside_the_cluster(site, name):
    bank = site.operator._context.open_bank("team", "cluster").bank
    other_client = StoredBank(bank.store, "site-a", keks=bank.keys.keks)
    assert other_client.delete("site-a", site.get(BACKUP, "team", name)["status"]["backupID"])


def _sync(site, request):
    annotations = {"cinderbank.io/sync-request": request}
    site.kube.merge_patch(object_path(BANK, "team", "cluster"), {"metadata": {"annotations": annotations}})
    site.run(5)
    assert _status(site)["catalog"]["observedRequest"] == request


def test_a_sync_counts_what_others_have_changed(site):
    _back_up(site, "first", "second")
    site.run(60)
    _delete_outside_the_cluster(site, "first")
    _sync(site, "now")
    assert _status(site)["counts"]["backups"] == _status(site)["catalog"]["backups"] == 1


def test_an_idle_bank_is_not_counted(site):
    _back_up(site, "first")
    site.run(60)
    lists = _record_lists(site)
    site.run(180)
    assert not lists
    _sync(site, "now")
    assert len(lists) == 2, "one of the catalog, and one that compares the VolumeBackups with the bank"


@pytest.mark.sweep
def test_a_run_is_counted_once_a_minute(site):
    for number in range(8):
        site.add_pvc("team", f"data-{number}")
    site.run(10)
    lists = _record_lists(site)
    site.back_up_all()
    assert _status(site)["counts"]["backups"] == 9
    assert len(lists) <= 4, lists


def test_the_size_includes_the_data_of_a_deleted_backup(site):
    assert _status(site)["size"]["currentBytes"] == _actual_bytes(site)
    _back_up(site, "first", "second")
    assert "size" not in _status(site), "it was measured while the bank was empty"
    assert _gauge(site, "bank_size_bytes")["team", "cluster"] is None
    site.kube.remove(object_path(BACKUP, "team", "first"))
    site.run(60)
    _collect_garbage(site)
    status = _status(site)
    assert status["size"]["currentBytes"] == _gauge(site, "bank_size_bytes")["team", "cluster"] == _actual_bytes(site)
    assert status["size"]["measuredTime"] == status["maintenance"]["lastRunTime"]
    assert status["counts"]["storedBytes"] == 0


@pytest.mark.sweep
def test_a_garbage_collection_without_a_size_keeps_the_last_one(site):
    _back_up(site, "first")
    _collect_garbage(site)
    size = _status(site)["size"]
    refused = JobFailed("DeleteShareExceeded", "too much", retryable=False)
    of_version_050 = GcEnded(freed_objects=3, freed_bytes=300, refused_deletes=0, complete=True)
    for result in (refused, replace(refused, retryable=True), of_version_050):
        site.jobs["collection"].failure_of = lambda request, result=result: result
        _collect_garbage(site)
        assert _status(site)["size"] == size
    assert _status(site)["maintenance"]["freedBytes"] == 300


def _team_owned(site):
    owned = set()
    for kind in ("bank", "policy"):
        gauge = _gauge(site, f"{kind}_team_owned")
        assert gauge.keys() == _gauge(site, f"{kind}_ready").keys()
        owned |= {(kind, *name) for name, value in gauge.items() if value}
    return owned


def test_only_what_the_administrator_controls_is_not_a_teams_own(site):
    site.edit(PARENT, "", namespaceSelector={"matchLabels": None})
    site.install("offsite", bank={"s3": {"bucket": "offsite"}}, policy=None, namespaceSelector=_selector(site))
    site.add_namespace("other")
    site.create(BANK, "team", "mine", SPEC["bank"])
    site.create(BANK, "other", "cluster", site.get(BANK, "team")["spec"], finalizers=["example.org/hold"])
    site.kube.remove(object_path(BANK, "other", "cluster"))
    site.create(BANK, "other", "offsite", SPEC["bank"])
    site.create(BANK, site.operator_namespace, "servers", SPEC["bank"] | {"site": "servers"})
    template = {"spec": {"bankRef": {"name": "cluster"}}}
    for namespace, name in (("team", "mine"), ("team", "offsite"), ("other", "cluster")):
        site.create(POLICY, namespace, name, OWN_POLICY | {"template": template})
    site.run(20)
    assert _team_owned(site) == {
        ("bank", "team", "mine"),
        ("bank", "other", "cluster"),
        ("bank", "other", "offsite"),
        ("policy", "team", "mine"),
        ("policy", "team", "offsite"),
        ("policy", "other", "cluster"),
    }, _team_owned(site)
    for name in ("cluster", "offsite"):
        others = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["other"]}
        site.edit(PARENT, "", name, namespaceSelector={"matchExpressions": [others]})
    site.run(20)
    assert {namespace for _, namespace, _ in _team_owned(site)} == {"team"}
    for name in ("cluster", "offsite"):
        site.kube.remove(object_path(PARENT, "", name))
    site.run(20)
    assert not _team_owned(site)


def _selector(site):
    return site.get(PARENT, "")["spec"]["namespaceSelector"]
