"""Scenarios in which the status of a ClusterBackupBank is compared with what the disaster runbook brings back.

The default policy runs every two hours, and its objective is three hours.
"""

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.errors import InvalidSpec
from cinderbank.facts import JobFailed
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.scenarios.test_protection_status import (
    BACKUP,
    BANK,
    IN_OWN_BANK,
    OF_THE_DATABASE,
    PARENT,
    POLICY,
    RESTORE,
    _add_own_bank,
    _counts,
    _listed,
    _of_pvc,
    _pass,
    _populate,
    _problems,
    _runs,
    _with_hooks,
)
from tests.simulation.scenarios.test_recovery_of_all_namespaces import RecoveryCluster
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import PODS
from tests.simulation.support.serial_executor import SerialExecutor


def prepare(clock, folder):
    EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
    return _populate(RecoveryCluster(clock, folder))


def _write(site, data, log):
    site.volume("team", "data").content = data
    site.volume("team", "log").content = log


def _runbook_returns(site, data, log):
    site.fail_over()
    site.restore("--cluster-bank=cluster", "--site=site-a", "--same-run", "--yes", "--wait")
    site.sync({("team", "data"): data, ("team", "log"): log})


def _share_a_pod(site):
    """At 16:05, `data` and `log` have a complete run as a group."""
    volumes = [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in ("data", "log")]
    site.kube.create(PODS, {"metadata": {"name": "db-0"}, "spec": {"containers": [{"name": "db"}], "volumes": volumes}})
    _pass(site, 2)


def _fail_backups_of(site, pvc):
    volume_id = site.volume("team", pvc).id

    def failure_of(request):
        is_target = isinstance(request, BackupTransfer) and request.source.id == volume_id
        return JobFailed("DataCorrupt", "broken", retryable=False) if is_target else None

    site.jobs["transfer"].failure_of = failure_of


def _backups_of(site, pvc):
    """The oldest first."""
    found = [each for each in site.all(BACKUP) if each["status"]["persistentVolumeClaim"]["name"] == pvc]
    return sorted(found, key=lambda each: each["status"]["backupID"])


def _keys_of(site, backup, part):
    keys = site.stores["backups"].objects
    return [key for key in keys if backup["status"]["backupID"] in key and part in key]


def _conditions(site, kind, name="cluster"):
    return str(site.get(kind, "team", name)["status"]["conditions"])


@pytest.mark.sweep
def test_a_pvc_whose_policy_writes_elsewhere_is_also_backed_up_here(site):
    _add_own_bank(site)
    site.create(POLICY, "team", "db", OF_THE_DATABASE | IN_OWN_BANK | {"schedule": "30 */2 * * *"})
    for hour in (16, 18):
        _write(site, f"orders of {hour}", f"journal of {hour}")
        _pass(site, 2)
        assert _counts(site) == {"protected": 2} and not _problems(site), site.summary
    assert len(_runs(site, "db")) == 2 and len(_runs(site)) == 3
    _runbook_returns(site, "orders of 18", "journal of 18")


@pytest.mark.sweep
def test_the_group_of_a_policy_that_writes_elsewhere_stays_a_group(site):
    _add_own_bank(site)
    spec = _with_hooks(site)
    spec["template"]["spec"] |= IN_OWN_BANK["template"]["spec"]
    site.create(POLICY, "team", "db", spec)
    _pass(site, 2)
    _fail_backups_of(site, "log")
    _pass(site, 3.2)
    assert _listed(site) == {"data": "BackupsFailed", "log": "BackupsFailed"}, site.summary


@pytest.mark.sweep
def test_a_member_is_protected_only_by_the_last_complete_run_of_its_group(site):
    _share_a_pod(site)
    _fail_backups_of(site, "log")
    _pass(site, 2)
    assert _runs(site)[-1] == ["data"] and _counts(site) == {"protected": 2}, site.summary
    _pass(site, 1)
    assert _listed(site) == {"data": "BackupsFailed", "log": "BackupsFailed"}, site.summary


@pytest.mark.sweep
def test_a_protected_group_is_restored_however_many_runs_have_failed_since(site):
    _share_a_pod(site)
    _fail_backups_of(site, "log")
    _write(site, "more orders", "longer journal")
    for _ in range(3):
        site.back_up_all()
    assert _counts(site) == {"protected": 2}, site.summary
    _runbook_returns(site, "orders", "journal")


@pytest.mark.sweep
def test_a_manual_set_that_holds_a_pvc_back_ends_its_protection(site):
    site.add_pvc("team", "files", "letters")
    for pvc in ("data", "log"):
        site.create(BACKUP, "team", pvc, _of_pvc(pvc, set={"name": "both", "size": 2}))
    site.run(5 * MINUTE)
    _fail_backups_of(site, "files")
    _pass(site, 3.2)
    assert _runs(site)[1] == ["data", "log"]
    assert _listed(site).keys() == {"data", "log", "files"}, site.summary


@pytest.mark.sweep
def test_a_chunk_that_a_drill_misses_ends_the_protection_until_the_next_backup(site):
    site.back_up_all()
    first, second = _backups_of(site, "data")
    site.stores["backups"].delete_many(_keys_of(site, first, "/chunks/"))
    site.create(
        RESTORE, "team", "drill", {"source": {"backupRef": {"name": second["metadata"]["name"]}}, "drill": True}
    )
    site.run(MINUTE)
    assert site.get(RESTORE, "team", "drill")["status"]["phase"] == "Failed"
    assert _listed(site) == {"data": "BackupsFailed"}, site.summary
    assert site.get(BANK, "team")["status"]["protection"]["pvcs"][0]["reason"] == "BackupsFailed"
    assert site.reason(POLICY, "team", condition="RPOMet") == "BackupLost"
    assert site.operator._collect_gauges()["cluster_bank_pvcs"]["cluster", "unprotected"] == 1
    assert sum(AnyKind(each).holds("Ready") is False for each in site.all("RecoveryPoint")) == 2
    assert site.command("get", "volumes", "-n", "team", "--max-age", "3h").code == 1
    site.back_up_all()
    assert _counts(site) == {"protected": 2}, site.summary
    _runbook_returns(site, "orders", "journal")


@pytest.mark.sweep
def test_a_manifest_that_a_policy_misses_ends_the_protection(site):
    [backup] = _backups_of(site, "data")
    site.stores["backups"].delete_many(_keys_of(site, backup, "manifest"))
    site.run(16 * MINUTE)
    assert _listed(site) == {"data": "BackupsFailed"}, site.summary


@pytest.mark.sweep
def test_an_archived_backup_protects_nothing_and_is_not_lost(site):
    [backup] = _backups_of(site, "data")
    for key in _keys_of(site, backup, "manifest"):
        site.stores["backups"].archive(key)
    site.run(16 * MINUTE)
    assert _listed(site).keys() == {"data"}, site.summary
    assert site.reason(POLICY, "team", condition="BackupsSucceeded") == "BankObjectArchived"
    assert "BackupLost" not in _conditions(site, POLICY) and "loss" not in _backups_of(site, "data")[0]["status"]


def test_refused_credentials_lose_no_backup(site):
    site.edit(PARENT, "", bank={"validation": {"interval": "5m"}})
    site.run(MINUTE)
    store = site.stores["backups"]
    working = store._do

    def refuse(verb, key, act):
        raise InvalidSpec("the store refuses the signature", reason="BankCredentialsRefused")

    store._do = refuse
    site.run(20 * MINUTE)
    assert site.reason(POLICY, "team", condition="RPOMet") == "BankCredentialsRefused"
    assert "BackupLost" not in _conditions(site, POLICY) and "delete" not in _conditions(site, POLICY)
    assert not any("loss" in each["status"] for each in site.all(BACKUP))
    store._do = working
    site.run(6 * MINUTE)
    assert _counts(site) == {"protected": 2} and len(_runs(site)) == 1, site.summary
