"""Scenarios in which a requested run, a rollback or a team's policy must not cost a backup."""

import pytest

from cinderbank.api.view import ClusterBackupBank, VolumeBackup, VolumeBackupPolicy
from cinderbank.bank.metadata.state import read_live_commit
from cinderbank.kube.paths import object_path
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_cluster_bank import BACKUP, PARENT, POLICY, RESTORE
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.shared_cluster import SECRETS, SPEC

RUNBOOK = "restore --all-pvcs --all-namespaces --cluster-bank cluster --site site-a --same-run --yes --wait"
NOW = "schedule --name cluster --now -n team"


def prepare(clock, folder):
    """team/data and team/logs have backups of January 4 at noon, and of midnight. It is noon on January 5."""
    site = test_recovery_of_all_namespaces.prepare(clock, folder)
    _retain(site, keepLast=None, keepDaily=14, keepMonthly=12)
    site.volume("team", "data").content = "last night"
    _wait(site, DAY)
    site.volume("team", "data").content = "damaged"
    return site


def _retain(site, **rules):
    site.edit(PARENT, "", policy={"retention": rules})
    site.run(10)


def _wait(site, seconds):
    site.run(seconds - 5 * MINUTE, may_doze=True)
    site.run(5 * MINUTE)


def _run(site, line):
    done = site.command(*line.split())
    assert done.code == 0, done.text
    site.run(3 * MINUTE)


def _backups(site, policy="cluster"):
    ours = [each for each in site.all(BACKUP) if each["metadata"]["namespace"] == "team"]
    return [each for each in ours if each["metadata"]["labels"]["cinderbank.io/policy"] == policy]


def _runs(site, policy="cluster"):
    """Return the day and the hour of each run that has backups."""
    times = {each["metadata"]["labels"]["cinderbank.io/run"] for each in _backups(site, policy)}
    return [f"{each[6:8]} {each[8:10]}h" for each in sorted(times)]


def _roll_back(site, pvcs="--pvc data"):
    _run(site, f"rollback {pvcs} -n team --as-of=2027-01-05T09:00:00Z --yes")


def _recovered(site):
    site.fail_over()
    _run(site, RUNBOOK)
    site.add_pvc("team", "data")
    site.run(MINUTE)
    return site.volume("team", "data").content


@pytest.mark.sweep
def test_a_run_now_keeps_the_backup_of_last_day(site):
    _run(site, NOW)
    site.run(10 * MINUTE)
    _roll_back(site)
    assert site.volume("team", "data").content == "last night"


@pytest.mark.sweep
def test_a_requested_run_stays_for_two_days_and_takes_no_place_of_keep_last(site):
    _retain(site, keepLast=1, keepDaily=None, keepMonthly=None)
    for _ in range(2):
        _run(site, NOW)
    assert _runs(site) == ["04 12h", "05 00h", "05 12h", "05 12h"]
    _wait(site, 47 * HOUR)
    assert _runs(site) == ["05 12h", "05 12h", "07 00h"]
    _wait(site, 2 * HOUR)
    assert _runs(site) == ["07 00h"]


@pytest.mark.sweep
def test_a_new_schedule_and_a_rebuilt_cluster_still_know_the_requested_run(site):
    _retain(site, keepLast=1, keepDaily=None, keepMonthly=None)
    site.run(MINUTE - site.clock.seconds % MINUTE)  # at a whole minute, only its tag tells it from a scheduled run
    site.edit(POLICY, "team", trigger="before the upgrade")
    site.run(3 * MINUTE)
    assert max(each["metadata"]["labels"]["cinderbank.io/run"] for each in _backups(site)).endswith("00")
    rules = {"keepLast": 1, "adopt": "Prune"}
    site.edit(PARENT, "", policy={"schedule": "0 12 1 1 *", "retention": rules})
    for each in _backups(site):
        site.kube.drop(object_path(BACKUP, "team", each["metadata"]["name"]))
    site.restart()
    _wait(site, 2 * HOUR)
    assert _runs(site) == ["04 12h", "05 00h", "05 12h"]
    assert not any(each["spec"].get("hold") for each in _backups(site))
    preview = site.get(POLICY, "team")["status"]["retention"]["preview"]
    assert [each["why"] for each in preview if each["name"].endswith("0105000000")] == [["MinGood", "Last"]] * 2


@pytest.mark.sweep
def test_after_a_rollback_the_runbook_does_not_return_the_discarded_data(site):
    _run(site, NOW)
    _roll_back(site, "--pvc data --pvc logs")
    assert _runs(site) == ["04 12h", "05 00h", "05 12h", "05 12h"], "one run for the set"
    site.restart()
    site.run(20 * MINUTE)
    assert len(_runs(site)) == 4
    assert _recovered(site) == "last night"


def test_the_first_backup_after_a_rollback_builds_on_the_backup_that_was_restored(site):
    _run(site, NOW)
    before = {each["status"]["backupID"] for each in _backups(site)}
    _roll_back(site)
    [restore] = site.all(RESTORE)
    new = [each["status"] for each in _backups(site) if each["status"]["backupID"] not in before]
    [first] = [each for each in new if each["source"]["volumeID"] == restore["status"]["volumeID"]]
    assert first["baseBackupID"] == restore["status"]["backupID"]


@pytest.mark.sweep
def test_after_an_undo_the_runbook_returns_the_retained_volume(site):
    _roll_back(site)
    _run(site, "rollback --pvc data -n team --undo --yes")
    assert _runs(site) == ["04 12h", "05 00h", "05 12h", "05 12h"]
    assert _recovered(site) == "damaged"


@pytest.mark.sweep
def test_the_run_after_a_rollback_waits_for_the_end_of_a_suspension(site):
    site.edit(PARENT, "", policy={"suspend": True})
    source = {"backupRef": {"name": max(it["metadata"]["name"] for it in _backups(site) if _is_of_data(site, it))}}
    old_volume = site.plane.volume_of("data", "team")["metadata"]["name"]
    target = {"persistentVolumeClaim": {"name": "data", "mode": "Replace", "oldVolume": old_volume}}
    site.create(RESTORE, "team", "by-hand", {"source": source, "target": target})
    site.run(20 * MINUTE)
    assert site.volume("team", "data").content == "last night"
    assert _runs(site) == ["04 12h", "05 00h"]
    site.restart()
    site.edit(PARENT, "", policy={"suspend": False})
    site.run(3 * MINUTE)
    assert _runs(site) == ["04 12h", "05 00h", "05 12h"]


def _is_of_data(site, backup):
    return backup["spec"]["source"]["volumeID"] == site.volume("team", "data").id


def _add_team_policy(site, template=None, **retention):
    """A policy that backs up team/db every 12 hours."""
    site.add_pvc("team", "db", "rows", {"app": "db"})
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
    spec = {"schedule": "0 6,18 * * *", "selector": selector, "retention": retention}
    site.create(POLICY, "team", "db", spec | {"template": {"spec": template or {}}})
    site.run(MINUTE)


@pytest.mark.sweep
def test_the_rules_of_the_cluster_keep_the_backups_of_a_team(site):
    _retain(site, keepDaily=2, keepMonthly=None)
    _add_team_policy(site, keepLast=1)
    _wait(site, 3 * DAY)
    assert _runs(site, "db") == ["07 18h", "08 06h"]
    preview = site.get(POLICY, "team", "db")["status"]["retention"]["preview"]
    assert preview[-1]["why"] == ["ClusterRules"]
    _run(site, f"delete backup/{preview[-1]['name']} -n team --yes")
    assert _runs(site, "db") == ["08 06h"]


def test_a_policy_with_copies_still_protects_its_pvc(site):
    _retain(site, keepLast=1, keepDaily=None, keepMonthly=None)
    _add_team_policy(site, {"copies": [{"bankRef": {"name": "far"}}]}, keepLast=1)
    _wait(site, DAY)
    assert _runs(site, "db") == ["05 18h", "06 06h"]
    assert VolumeBackupPolicy(site.get(POLICY, "team", "db")).condition("Ready").reason == "CopiesNotSupported"
    parent = ClusterBackupBank(site.get(PARENT, ""))
    assert (parent.holds("Ready"), parent.holds("Protected")) == (True, True)
    volume_id = site.volume("team", "db").id
    assert volume_id not in [each["spec"]["source"]["volumeID"] for each in _backups(site)], "no stand-in is needed"


def test_a_deleted_backup_leaves_the_copies_of_its_spec(site):
    """At the upgrade, one copy is complete and another is in progress."""
    for name, data in SECRETS.items():
        site.add_secret("team", name, data)
    s3 = {field: value for field, value in SPEC["bank"]["s3"].items() if field != "prefix"}
    for name in ("own", "far"):
        site.create("BackupBank", "team", name, SPEC["bank"] | {"s3": s3 | {"bucket": name}})
    site.edit("BackupBank", "team", "own", copyTo={"name": "far"})
    spec = {"bankRef": {"name": "own"}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"], "deletionPolicy": "Delete"}
    site.create(BACKUP, "team", "old", spec | {"source": {"volumeID": site.volume("team", "data").id}})
    site.run(10 * MINUTE)
    backup_id = site.get(BACKUP, "team", "old")["status"]["backupID"]
    assert _is_in_bank(site, "far", backup_id)
    site.edit("BackupBank", "team", "own", copyTo=None)
    phases = {"far": "Completed", "near": "Copying"}
    entry = {"backupID": backup_id, "reason": "Copying", "message": ""}
    copies = [entry | {"bank": name, "phase": phase} for name, phase in phases.items()]
    site.edit(BACKUP, "team", "old", copies=[{"bankRef": {"name": name}} for name in phases])
    site.kube.merge_patch(object_path(BACKUP, "team", "old"), {"status": {"copies": copies}})
    site.run(MINUTE)
    backup = VolumeBackup(site.get(BACKUP, "team", "old"))
    assert (backup.holds("Copied"), [each.bank for each in backup.status.copies]) == (False, ["far"])

    _run(site, "delete backup/old -n team --yes")
    assert site.kube.get(object_path(BACKUP, "team", "old")) is None
    assert (_is_in_bank(site, "own", backup_id), _is_in_bank(site, "far", backup_id)) == (False, True)


def _is_in_bank(site, bucket, backup_id):
    return read_live_commit(site.stores[bucket], "site-a", backup_id, site.volume("team", "data").id) is not None


@pytest.mark.sweep
def test_the_rules_of_the_cluster_outlast_an_edit_of_the_default_policy(site):
    _wait(site, DAY)
    site.edit(POLICY, "team", retention={"keepLast": 1, "keepDaily": None, "keepMonthly": None})
    site.run(5 * MINUTE)
    assert _runs(site) == ["04 12h", "05 00h", "06 00h"]


@pytest.mark.sweep
def test_the_rules_of_the_cluster_leave_a_bank_of_the_team_alone(site):
    for name, data in SECRETS.items():
        site.add_secret("team", name, data)
    site.create("BackupBank", "team", "own", SPEC["bank"] | {"s3": SPEC["bank"]["s3"] | {"bucket": "of-team"}})
    own = {"bankRef": {"name": "own"}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"]}
    _add_team_policy(site, own, keepLast=1)
    _wait(site, DAY)
    assert _runs(site, "db") == ["06 06h"]


@pytest.mark.sweep
def test_the_rules_of_the_cluster_decide_when_a_deleted_volume_expires(site):
    _retain(site, expireGoneAfter="2d")
    site.kube.merge_patch(
        "/api/v1/namespaces/team/persistentvolumeclaims/logs", {"metadata": {"labels": {"app": "db"}}}
    )
    _add_team_policy(site, keepLast=1, expireGoneAfter="1h")
    _wait(site, 7 * HOUR)
    gone = site.volume("team", "db").id
    site.kube.remove("/api/v1/namespaces/team/persistentvolumeclaims/db")

    def count():
        return sum(each["spec"]["source"]["volumeID"] == gone for each in _backups(site, "db"))

    _wait(site, DAY)
    assert gone not in site.cloud.volumes
    assert count() == 1
    _wait(site, DAY + 2 * HOUR)
    assert count() == 0


@pytest.mark.sweep
def test_the_rules_of_the_cluster_apply_to_adopted_backups(site):
    _retain(site, keepDaily=3, keepMonthly=None)
    _add_team_policy(site, keepLast=1, adopt="Prune")
    _wait(site, 2 * DAY)
    for each in _backups(site, "db"):
        site.kube.drop(object_path(BACKUP, "team", each["metadata"]["name"]))
    site.restart()
    _wait(site, DAY + 2 * HOUR)
    assert _runs(site, "db") == ["06 18h", "07 18h", "08 06h"]
    assert not any(each["spec"].get("hold") for each in _backups(site, "db"))
