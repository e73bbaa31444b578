"""Scenarios about the requests of a run: few while nothing changes, and all that matter while no watch works."""

import itertools
from collections import Counter

import pytest

from cinderbank.controllers.runs.recent_reads import MAX_AGE_SECONDS
from cinderbank.errors import Unavailable
from cinderbank.kube.paths import object_path, persistent_volume_path, secret_path
from tests.fakes.faults import Crash
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.cluster import plural_of
from tests.simulation.support.shared_cluster import SECRETS, SharedCluster

BANK, BACKUP = "BackupBank", "VolumeBackup"
RESTORE = "VolumeRestore"


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders")
    site.install()
    site.back_up_all()
    return site


def _create_backup(site):
    site.create(BACKUP, "team", "now", {"source": {"volumeID": site.volume("team", "data").id}})


def _status(site):
    return site.get(BACKUP, "team", "now")["status"]


def _record_requests(site):
    """Return a list that gets the requests of each reconciliation of a backup."""
    requests = Counter()
    reconciliations = []
    process_key = site.operator._process_key

    def count(server, verb, name_of):
        send = getattr(server, verb)

        def counted(path, *more, **options):
            requests[name_of(path)] += 1
            return send(path, *more, **options)

        setattr(server, verb, counted)

    def process(key):
        requests.clear()
        seconds = process_key(key)
        if key.kind == BACKUP:
            reconciliations.append(requests.copy())
        return seconds

    count(site.kube, "get", lambda path: f"get {plural_of(path)}")
    count(site.kube, "list_all", lambda path: f"list {path.rpartition('/')[2]}")
    for verb in ("apply", "create", "delete", "json_patch"):
        count(site.kube, verb, lambda path: "write")
    for verb in ("get", "head", "put", "list_keys", "delete_many"):
        count(site.stores["backups"], verb, lambda key: "S3")
    clients = site.operator._context.clouds.clients
    for service, verb in (("cinder", "delete_volume"), ("cinder", "delete_snapshot"), ("glance", "delete_image")):
        count(clients[service], verb, lambda resource: "deletion")
    site.operator._process_key = process
    return reconciliations


def _back_up_with(site, change, when):
    """Make `change` after the first reconciliation that leads to the state `when`, and continue for two minutes."""
    changes = [change]

    def on_reconciliation(key):
        if changes and when(_status(site)):
            for connection in site.watches.connections.values():
                connection.interrupt(HOUR, expires=False)
            changes.pop()()

    site.on_reconciliation = on_reconciliation
    _create_backup(site)
    site.run(2 * MINUTE)
    assert not changes


def _in_phase(phase):
    return lambda status: status.get("phase") == phase


def _cancel(site):
    site.edit(BACKUP, "team", "now", cancel=True)


def _edit_bank(site):
    site.edit(BANK, "team", s3={"prefix": "production/shop"})


def _count_commits(site):
    return sum(key.startswith("production/team/sites/site-a/seals/") for key in site.stores["backups"].objects)


def test_a_backup_needs_few_requests(site):
    reconciliations = _record_requests(site)
    _create_backup(site)
    site.run(MINUTE)
    assert _status(site)["phase"] == "Completed"
    total = sum(reconciliations, Counter())
    assert total.pop("deletion") == 4
    of_measured_image, *of_clean_up = (each for each in reconciliations if each["deletion"])
    assert of_measured_image["write"]  # its intent, with the optimistic lock
    assert all(each["get volumebackups"] for each in of_clean_up)
    assert total.pop("S3") <= 61
    assert total["get backupbanks"] <= 5 and total["get volumebackups"] <= 6, total
    assert not total["list persistentvolumeclaims"]
    assert total.total() <= 67, total  # tests/unit/kube/test_jobs.py counts those for the Job


def _phases_written_by_restore(site, **spec):
    """Return the phase of each status that the operator writes for a new restore."""
    phases = []
    apply = site.kube.apply

    def record(path, body, manager):
        if body["kind"] == RESTORE:
            phases.append(body["status"]["phase"])
        return apply(path, body, manager)

    site.kube.apply = record
    [backup] = site.all(BACKUP)
    source = {"backupRef": {"name": backup["metadata"]["name"]}}
    target = {"persistentVolumeClaim": {"name": "copy", "mode": "Reserve"}}
    site.create(RESTORE, "team", "back", {"source": source, "target": target, "transport": "Glance", **spec})
    site.run(MINUTE)
    return phases


def test_a_dry_run_writes_only_its_plan_and_its_end(site):
    assert _phases_written_by_restore(site, dryRun=True) == ["Pending", "Completed"]
    assert site.reason(RESTORE, "team", "back") == "DryRun"
    assert site.get(RESTORE, "team", "back")["status"]["plan"]["sizeGiB"]


def test_a_restore_writes_its_plan_with_its_first_intent(site):
    assert _phases_written_by_restore(site).count("Pending") == 1
    assert site.reason(RESTORE, "team", "back") == "WaitingForClaim"


@pytest.mark.sweep
def test_a_restart_after_any_reconciliation_loses_nothing(site):
    """Each backup has one restart, a reconciliation later than that of the one before."""
    for number in itertools.count(1):
        name = f"restart-{number}"
        site.create(BACKUP, "team", name, {"source": {"volumeID": site.volume("team", "data").id}})
        was_restarted = _run_with_restart(site, number)
        status = site.get(BACKUP, "team", name)["status"]
        assert (status["phase"], status["transferAttempt"]) == ("Completed", 1)
        assert not status.get("intents") and _count_commits(site) == number + 1
        assert len(site.cloud.volumes) == 1 and not site.cloud.snapshots and not site.cloud.images
        if not was_restarted:
            break
    assert number > 12


@pytest.mark.sweep
def test_a_restart_after_any_reconciliation_keeps_one_reservation(site):
    """The same for restores, through Glance."""
    [backup] = site.all(BACKUP)
    for number in itertools.count(1):
        name = f"restart-{number}"
        source = {"backupRef": {"name": backup["metadata"]["name"]}}
        target = {"persistentVolumeClaim": {"name": name, "mode": "Reserve"}}
        site.create(RESTORE, "team", name, {"source": source, "target": target, "transport": "Glance"})
        was_restarted = _run_with_restart(site, number, RESTORE)
        status = site.get(RESTORE, "team", name)["status"]
        assert (site.reason(RESTORE, "team", name), status["transferAttempt"]) == ("WaitingForClaim", 1)
        assert not any(each["step"].startswith("lost-") for each in status["intents"])
        assert len(site.cloud.volumes) == len(site.kube.stored(persistent_volume_path())) == number + 1
        assert not site.cloud.images and not site.jobs["transfer"].running
        assert not any("/intents/" in key for key in site.stores["backups"].objects)
        if not was_restarted:
            break
    assert number > 12


def _run_with_restart(site, number, kind=BACKUP):
    reconciled = []

    def on_reconciliation(key):
        if key.kind == kind and key.name == f"restart-{number}":
            reconciled.append(key)
            if len(reconciled) == number:
                raise Crash

    site.on_reconciliation = on_reconciliation
    site.run(MINUTE)
    return len(reconciled) >= number


def test_a_backup_ends_although_the_operator_dies_after_every_step(site):
    _create_backup(site)
    _run_with_restarts(site, BACKUP)
    assert _status(site)["phase"] == "Completed" and _count_commits(site) == 2
    assert len(site.cloud.volumes) == 1 and not site.cloud.snapshots and not site.cloud.images


def test_a_restore_ends_although_the_operator_dies_after_every_step(site):
    [backup] = site.all(BACKUP)
    source = {"backupRef": {"name": backup["metadata"]["name"]}}
    target = {"persistentVolumeClaim": {"name": "now", "mode": "Reserve"}}
    site.create(RESTORE, "team", "now", {"source": source, "target": target, "transport": "Glance"})
    _run_with_restarts(site, RESTORE)
    assert site.reason(RESTORE, "team", "now") == "WaitingForClaim"
    assert len(site.cloud.volumes) == 2 and not site.cloud.images


def _run_with_restarts(site, kind):
    """Let the operator crash after each reconciliation of the run. A restart takes five seconds."""

    def on_reconciliation(key):
        if key.kind == kind and key.name == "now":
            raise Crash

    site.on_reconciliation = on_reconciliation
    site.run(5 * MINUTE)


def test_a_wait_for_a_slot_is_no_attempt(site):
    site.faults.fail_next("start_job", Unavailable("all slots are in use", reason="NoTransferSlot"), times=2)
    _create_backup(site)
    site.run(MINUTE)
    status = _status(site)
    assert status["lastError"]["reason"] == "NoTransferSlot"
    assert (status["phase"], status["transferAttempt"]) == ("Completed", 1)


def test_an_unreported_cancel_prevents_the_job(site):
    _back_up_with(site, lambda: _cancel(site), _in_phase("Imaging"))
    assert _status(site)["phase"] == "Canceled" and not _status(site).get("transferAttempt")


def test_an_unreported_cancel_prevents_the_commit(site):
    _back_up_with(site, lambda: _cancel(site), _in_phase("Transferring"))
    assert _status(site)["phase"] == "Canceled" and _count_commits(site) == 1


def test_an_unreported_edit_of_the_bank_prevents_the_job(site):
    def edit_and_check():
        _edit_bank(site)
        site.jobs["transfer"].seconds_of = require_genuine

    def require_genuine(request):
        assert site.get(BANK, "team")["spec"]["s3"]["prefix"] == "production/team"
        return 1

    _back_up_with(site, edit_and_check, _in_phase("Imaging"))


def test_an_unreported_deletion_of_the_bank_prevents_the_commit(site):
    def hold_and_delete():
        path = object_path(BANK, "team", "cluster")
        site.kube.merge_patch(path, {"metadata": {"finalizers": ["example.org/hold"]}})
        site.kube.remove(path)

    _back_up_with(site, hold_and_delete, _in_phase("Transferring"))
    assert _count_commits(site) == 1


def test_an_unreported_deselection_prevents_the_session(site):
    def deselect():
        site.edit("ClusterBackupBank", "", namespaceSelector={"matchLabels": {"backup": "yes"}})

    _back_up_with(site, deselect, lambda status: "backupID" in status)
    assert not _status(site).get("intents") and _count_commits(site) == 1


def test_a_lost_session_prevents_the_job(site):
    def lose_session():
        site.stores["backups"].delete_many([key for key in site.stores["backups"].objects if "/intents/" in key])

    _back_up_with(site, lose_session, _in_phase("Cloning"))
    assert site.reason(BACKUP, "team", "now") == "SessionBroken" and not _status(site).get("transferAttempt")
    assert len(site.cloud.volumes) == 1 and not site.cloud.snapshots


def test_a_job_gets_the_keys_of_a_changed_secret(site):
    def rotate():
        site.add_secret(site.operator_namespace, "bank", {**SECRETS["bank"], "access-key-id": b"new"})

    site.jobs["transfer"].seconds_of = lambda request: HOUR
    _back_up_with(site, rotate, _in_phase("Snapshotting"))
    [(_, _, access)] = site.jobs["transfer"].running.values()
    assert access.bank.credentials.access_key == "new"


def test_a_reported_cancel_takes_effect_at_once(site):
    site.jobs["transfer"].seconds_of = lambda request: HOUR
    _create_backup(site)
    site.run(MAX_AGE_SECONDS / 2)
    assert site.jobs["transfer"].running
    _cancel(site)
    site.run(0.5)
    assert not site.jobs["transfer"].running


def test_an_unreported_cancel_ends_a_long_job(site):
    site.jobs["transfer"].seconds_of = lambda request: HOUR
    _create_backup(site)
    site.run(MINUTE)
    site.watches.connections["volumebackups"].interrupt(HOUR, expires=False)
    _cancel(site)
    site.run(2 * MAX_AGE_SECONDS)
    assert not site.jobs["transfer"].running


def _continues_when_back(site, secret):
    site.exact_seconds = HOUR
    site.kube.drop(secret_path(site.operator_namespace, secret))
    _create_backup(site)
    site.run(42 * MINUTE)
    assert _status(site)["phase"] == "Pending"
    site.add_secret(site.operator_namespace, secret, SECRETS[secret])
    site.run(MINUTE + 5)
    assert _status(site)["phase"] != "Pending", _status(site)


def test_a_backup_continues_within_a_minute_when_the_cluster_has_cloud_credentials_again(site):
    _continues_when_back(site, "openstack")


def test_a_backup_continues_within_a_minute_when_the_cluster_has_s3_credentials_again(site):
    _continues_when_back(site, "bank")
