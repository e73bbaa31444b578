"""Scenarios of what "protected" means under a ClusterBackupBank: which backups count, and the default policy as a floor.

The objective is three hours and the default policy runs every two, so that a scenario lasts hours instead of days.
"""

from datetime import timedelta

import pytest

from cinderbank.facts import JobFailed
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.policy.volume_selection import child_labels, child_name
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.control_plane import CLASSES
from tests.simulation.support.isolation_cases import DATABASE, HOOK, OWN_BANK, OWN_CLOUD
from tests.simulation.support.shared_cluster import SECRETS, SharedCluster

PARENT, BANK, POLICY = "ClusterBackupBank", "BackupBank", "VolumeBackupPolicy"
BACKUP, RESTORE = "VolumeBackup", "VolumeRestore"
OF_THE_DATABASE = {"selector": {"persistentVolumeClaims": DATABASE}}
YEARLY = OF_THE_DATABASE | {"schedule": "@yearly"}
IN_OWN_BANK = {"template": {"spec": OWN_CLOUD | {"bankRef": {"name": "own"}}}}


def prepare(clock, folder):
    return _populate(SharedCluster(clock, folder))


def _populate(site):
    """At 14:05, the PVCs `data` and `log` have the backups of the default policy's run of 14:00."""
    site.add_pvc("team", "data", "orders", {"app": "db"})
    site.add_pvc("team", "log", "journal", {"app": "db"})
    policy = {"schedule": "0 */2 * * *", "rpo": "3h", "exclude": {"matchLabels": {"backup": "no"}}}
    slow = {"interval": "30m"}
    site.install(policy=policy, bank={"validation": slow, "catalog": slow, "maintenance": {"suspend": True}})
    site.run((_next_run(site) - site.clock.now()).total_seconds(), may_doze=True)
    site.run(5 * MINUTE)
    assert _counts(site) == {"protected": 2}, site.summary
    return site


def _next_run(site):
    now = site.clock.now()
    return now.replace(minute=0, second=0, microsecond=0) + timedelta(hours=2 - now.hour % 2)


def _pass(site, hours):
    site.run(hours * HOUR - 3 * MINUTE, may_doze=True)
    site.run(3 * MINUTE)


def _counts(site):
    return {state: count for state, count in site.summary["pvcs"].items() if count}


def _listed(site):
    return {each["name"]: each["reason"] for each in site.summary.get("notProtected", ())}


def _problems(site):
    return [each["reason"] for each in site.summary.get("problems", ())]


def _runs(site, policy="cluster"):
    """Return the PVCs of the completed backups of each run, the oldest run first."""
    runs = {}
    for each in site.all(BACKUP):
        labels, status = each["metadata"].get("labels", {}), each["status"]
        if labels.get("cinderbank.io/policy") == policy and status.get("phase") == "Completed":
            pvc = status.get("persistentVolumeClaim", {}).get("name")
            runs.setdefault(labels["cinderbank.io/run"], []).append(pvc)
    return [sorted(pvcs) for _, pvcs in sorted(runs.items())]


def _of_pvc(name, **more):
    return {"source": {"persistentVolumeClaim": {"name": name}}, **more}


def _imitate(site, spec, run_at, policy="cluster"):
    """Create a backup with the name and the labels that the policy's backup of `data` would have."""
    volume_id = site.volume("team", "data").id
    name = child_name(policy, volume_id, run_at)
    site.create(BACKUP, "team", name, spec, labels=child_labels(policy, volume_id, run_at))
    return name


def _add_own_bank(site):
    """The team's Secret opens the cluster's cloud."""
    site.add_secret("team", "own", dict.fromkeys((*SECRETS["bank"], "clouds.yaml"), b"of-the-team"))
    site.create(BANK, "team", "own", OWN_BANK | {"s3": OWN_BANK["s3"] | {"bucket": "own"}})
    site.run(10)


def _with_hooks(site):
    metadata = {"name": "db-0", "labels": {"app": "db"}, "annotations": {ANNOTATION: "db"}}
    pod = {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": []}}
    site.kube.create(f"{namespace_path('team')}/pods", pod)
    template = {"spec": {"hooks": [HOOK], "tags": {"of": "team"}}}
    return OF_THE_DATABASE | {"schedule": "30 */2 * * *", "repeat": {"limit": 0}, "template": template}


def _fail_team_backups_of(site, pvc):
    volume_id = site.volume("team", pvc).id

    def failure_of(request):
        is_target = volume_id in repr(request) and "'of': 'team'" in repr(request)
        return JobFailed("DataCorrupt", "broken", retryable=False) if is_target else None

    site.jobs["transfer"].failure_of = failure_of


@pytest.mark.sweep
def test_a_backup_of_another_pvc_neither_counts_nor_displaces_one(site):
    site.edit(PARENT, "", policy={"retention": {"keepLast": 1}})
    real = {each["metadata"]["name"] for each in site.all(BACKUP)}
    _imitate(site, _of_pvc("log"), _next_run(site))
    _pass(site, 2)
    of_data = [it for it in site.all(BACKUP) if it["status"]["persistentVolumeClaim"]["name"] == "data"]
    assert len(of_data) == 1 and of_data[0]["metadata"]["name"] in real, "retention has kept the real backup"
    assert _problems(site) == ["ChildNameTaken"], site.summary
    _pass(site, 1)
    assert _listed(site) == {"data": "TooOld"}, site.summary


def test_a_backup_of_another_pvc_does_not_meet_a_teams_rpo(site):
    site.edit(PARENT, "", policy={"suspend": True})
    site.create(POLICY, "team", "db", YEARLY | {"rpo": "10m"})
    site.run(11 * MINUTE)
    _imitate(site, _of_pvc("log"), site.clock.now(), "db")
    site.run(MINUTE)
    status = site.get(POLICY, "team", "db")["status"]
    assert status["volumesCovered"] == 0 and site.volume("team", "data").id in status["lateVolumeIDs"], status


@pytest.mark.sweep
def test_a_later_run_label_does_not_make_a_snapshot_younger(site):
    site.jobs["transfer"].pod_problem = "no node"
    started_at = site.clock.now()
    _imitate(site, _of_pvc("data", timeouts={"noProgress": "24h"}), _next_run(site) - timedelta(minutes=90))
    site.run(30 * MINUTE)
    site.jobs["transfer"].pod_problem = ""
    site.run(3 * MINUTE)
    data, _ = site.get(BANK, "team")["status"]["protection"]["pvcs"]
    expected = started_at + timedelta(hours=3)
    assert (
        f"{expected - timedelta(minutes=1):%FT%T}" < data["protectedUntil"] < f"{expected + timedelta(minutes=1):%FT%T}"
    )


def test_a_backup_in_the_teams_own_bank_does_not_count_for_the_default_policy(site):
    _add_own_bank(site)
    site.edit(PARENT, "", policy={"retention": {"keepLast": 1}})
    before = site.get(POLICY, "team")["status"]["volumes"]
    name = _imitate(site, _of_pvc("data", **IN_OWN_BANK["template"]["spec"]), site.clock.now())
    site.run(2 * MINUTE)
    assert site.get(BACKUP, "team", name)["status"]["phase"] == "Completed"
    assert site.get(POLICY, "team")["status"]["volumes"] == before, "the recovery points are the same"
    assert len(site.all(BACKUP)) == 3, "retention has kept the backup in the cluster's bank"


def test_backups_in_a_bank_of_the_team_protect_nothing(site):
    _add_own_bank(site)
    site.create(POLICY, "team", "db", OF_THE_DATABASE | IN_OWN_BANK | {"schedule": "@hourly"})
    site.edit(PARENT, "", policy={"suspend": True})
    _pass(site, 1)
    assert _runs(site, "db") and _listed(site) == {"data": "NoPolicy", "log": "NoPolicy"}, site.summary


@pytest.mark.sweep
def test_the_default_policy_stands_in_for_a_whole_group_until_the_teams_policy_recovers(site):
    site.add_pvc("team", "cache", "pages", {"backup": "no"})
    site.create(POLICY, "team", "db", _with_hooks(site))
    _pass(site, 1)
    _fail_team_backups_of(site, "log")
    _pass(site, 2)
    assert _runs(site, "db") == [["data", "log"], ["data"]] and len(_runs(site)) == 1, "the objective is still met"
    site.volume("team", "data").content = "more orders"
    site.volume("team", "log").content = "longer journal"
    _pass(site, 0.6)
    assert _runs(site)[1:] == [["data", "log"]], "it does not wait for its schedule"
    assert _counts(site) == {"protected": 2, "skipped": 1} and _problems(site) == ["TeamPolicyLate"], site.summary
    assert "db (for team/data, team/log)" in site.summary["problems"][0]["message"]
    assert site.reason(POLICY, "team", "db", "BackupsSucceeded") == "BackupsFailed"

    _pass(site, 1)
    assert _runs(site, "db")[-1] == ["data"] and len(_runs(site)) == 3
    done = site.command("rollback", "--pvc", "data", "--pvc", "log", "-n", "team", "--yes")
    assert done.code == 0, done.text
    assert [site.volume("team", each).content for each in ("data", "log")] == ["more orders", "longer journal"]

    site.jobs["transfer"].failure_of = lambda request: None
    _pass(site, 4)
    assert _runs(site, "db")[-2:] == [["data", "log"]] * 2 and len(_runs(site)) == 3
    assert not _problems(site) and site.reason(POLICY, "team") == "NoRemainingPVCs", site.summary


def _stand_in_for_a_broken_hook(site, change):
    """Return when the default policy has made two runs for the team's policy, whose hook fails after its first run."""
    spec = _with_hooks(site)
    site.create(POLICY, "team", "db", spec)
    _pass(site, 1)
    site.edit(POLICY, "team", "db", template={"spec": {"hooks": [HOOK | {"before": "false"}]}})
    site.volume("team", "data").content = "more orders"
    change()
    _pass(site, 3.2)
    assert "TeamPolicyLate" in _problems(site) and "data" not in _listed(site), site.summary


def _restored_data(site):
    """Restore all PVCs as after the loss of the namespace, and return the content of `data`."""
    for each in site.kube.stored(pvc_path("team")):
        site.kube.remove(pvc_path("team", each["metadata"]["name"]))
    site.run(MINUTE)
    done = site.command("restore", "--all-pvcs", "-n", "team", "--same-run", "--yes", "--wait")
    assert done.code == 0, done.text
    site.add_pvc("team", "data")
    site.run(30)
    return site.volume("team", "data").content


@pytest.mark.sweep
def test_a_failing_pvc_of_the_default_policy_does_not_hold_back_a_group(site):
    def add_failing_pvc():
        site.add_pvc("team", "files", "letters")
        volume_id = site.volume("team", "files").id
        broken = JobFailed("DataCorrupt", "broken", retryable=False)
        site.jobs["transfer"].failure_of = lambda request: broken if volume_id in repr(request) else None

    _stand_in_for_a_broken_hook(site, add_failing_pvc)
    assert _restored_data(site) == "more orders"


def test_a_pvc_that_was_removed_does_not_hold_back_its_group(site):
    _stand_in_for_a_broken_hook(site, lambda: site.kube.remove(pvc_path("team", "log")))
    assert _restored_data(site) == "more orders"


def _lose_a_run_of_log(site):
    """At 16:05, the run of 16:00 has only `data`. That of 14:00 meets the objective until 17:00."""
    volume_id = site.volume("team", "log").id
    broken = JobFailed("DataCorrupt", "broken", retryable=False)
    site.jobs["transfer"].failure_of = lambda request: (
        broken if "Backup" in type(request).__name__ and volume_id in repr(request) else None
    )
    site.volume("team", "data").content = "more orders"
    _pass(site, 2)


def test_same_run_goes_back_only_within_the_objective(site):
    _lose_a_run_of_log(site)
    _pass(site, 1)
    assert _listed(site) == {"log": "BackupsFailed"}, site.summary
    assert _restored_data(site) == "more orders"


@pytest.mark.sweep
def test_a_restore_can_be_repeated_after_its_run_has_missed_the_objective(site):
    _lose_a_run_of_log(site)
    site.edit(PARENT, "", policy={"suspend": True})
    assert _restored_data(site) == "orders"
    _pass(site, 1)
    done = site.command("restore", "--all-pvcs", "-n", "team", "--same-run", "--yes", "--wait")
    assert done.code == 0, done.text


@pytest.mark.sweep
def test_creating_a_policy_again_postpones_no_backup(site):
    for _ in range(4):
        uid = site.create(POLICY, "team", "db", YEARLY)["metadata"]["uid"]
        _pass(site, 0.8)
        assert _counts(site) == {"protected": 2}, site.summary
        site.kube.delete(object_path(POLICY, "team", "db"), uid)
    assert len(_runs(site)) == 2


@pytest.mark.sweep
def test_a_suspended_team_policy_leaves_no_gap(site):
    site.create(POLICY, "team", "db", OF_THE_DATABASE | {"schedule": "30 14 * * *"})
    _pass(site, 2)
    site.edit(POLICY, "team", "db", suspend=True)
    site.restart()
    _pass(site, 1.6)
    assert _counts(site) == {"protected": 2} and len(_runs(site)) == 2, site.summary


@pytest.mark.sweep
def test_a_suspended_default_policy_is_no_floor(site):
    site.edit(PARENT, "", policy={"suspend": True})
    site.create(POLICY, "team", "db", YEARLY)
    _pass(site, 3.2)
    site.back_up_all()
    assert len(_runs(site)) == 1 and _listed(site) == {"data": "TooOld", "log": "TooOld"}, site.summary


@pytest.mark.sweep
def test_a_suspended_run_is_not_made_up_for(site):
    site.edit(PARENT, "", policy={"suspend": True})
    _pass(site, 3.2)
    site.edit(PARENT, "", policy={"suspend": False})
    site.run(3 * MINUTE)
    assert len(_runs(site)) == 1


@pytest.mark.sweep
def test_a_teams_own_remaining_pvcs_is_no_floor(site):
    site.create(POLICY, "team", "db", YEARLY)
    site.create(POLICY, "team", "rest", {"schedule": "@hourly", "rpo": "1h", "selector": {"remainingPVCs": True}})
    _pass(site, 3.2)
    assert not _runs(site, "rest") and len(_runs(site)) == 2


def test_a_lost_pvc_is_a_problem_and_an_unbound_one_is_not(site):
    late = site.kube.get(f"{CLASSES}/fast") | {
        "metadata": {"name": "late"},
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    site.kube.create(CLASSES, late)
    site.add_pvc("team", "waiting", storageClassName="late")
    site.add_pvc("team", "cache", labels={"backup": "no"}, storageClassName="late")
    site.run(20)
    assert _counts(site) == {"protected": 2, "unbound": 1} and _listed(site) == {"waiting": "Unbound"}
    assert site.reason(PARENT, "", condition="Protected") == "YoungEnough"
    site.kube.drop(persistent_volume_path(site.plane.volume_of("log")["metadata"]["name"]))
    site.kube.merge_patch(pvc_path("team", "log"), {"status": {"phase": "Lost"}})
    site.run(20)
    assert _counts(site) == {"protected": 1, "unbound": 1, "lost": 1} and _listed(site)["log"] == "PVCLost"
    assert site.reason(PARENT, "", condition="Protected") == "PVCsUnprotected"
    assert site.operator._collect_gauges()["cluster_bank_lost_pvcs"] == {"cluster": 1}


def _fail_all_backups(site):
    failure = JobFailed("DataCorrupt", "broken", retryable=False)
    site.jobs["transfer"].failure_of = lambda request: failure if isinstance(request, BackupTransfer) else None


def test_a_recreated_pvc_is_told_from_a_restored_one(site):
    old = site.plane.volume_of("log")
    _fail_all_backups(site)  # also those of the run after the rollback
    assert site.command("rollback", "--pvc", "log", "-n", "team", "--yes").code == 0
    site.kube.remove(pvc_path("team", "data"))
    site.run(20)
    site.add_pvc("team", "data", "")
    site.add_pvc("team", "new", "")
    site.run(30 * MINUTE, may_doze=True)
    site.run(MINUTE)
    report = site.get(BANK, "team")["status"]["protection"]
    for pvcs in (report["pvcs"], site.summary["notProtected"]):
        assert {it["name"]: it.get("hasEarlierBackups") for it in pvcs} == {"data": True, "log": None, "new": None}
    [retained] = report["retainedVolumes"]
    assert (retained["pvc"], retained["persistentVolume"]) == ("log", old["metadata"]["name"])
    assert site.summary["retainedVolumes"] == [retained] and retained["sizeBytes"] == 1 << 30


def test_a_selector_that_cannot_match_is_reported_and_the_rest_is_served(site):
    site.add_pvc("team-a", "data", "orders")
    names = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["team", "team-*"]}
    site.edit(PARENT, "", namespaceSelector={"matchExpressions": [names]})
    site.back_up_all()
    assert site.reason(PARENT, "") == site.reason(PARENT, "", condition="Protected") == "InvalidSelector"
    assert "team-*" in str(site.summary["conditions"]) and len(_runs(site)) == 2


def test_a_bank_that_a_finalizer_holds_shows_no_outdated_verdict(site):
    path = object_path(BANK, "team", "cluster")
    site.kube.merge_patch(path, {"metadata": {"finalizers": ["example.org/hold"]}})
    site.kube.remove(path)
    site.run(MINUTE)
    assert [each["reason"] for each in site.get(BANK, "team")["status"]["protection"]["pvcs"]] == ["BankNotReady"] * 2
