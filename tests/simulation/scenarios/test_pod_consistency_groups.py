"""Scenarios of PVCs that share a Pod: `data` and `wal` belong to one database, and `files` to another application."""

import json

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.errors import Forbidden
from cinderbank.facts import JobFailed
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import pvc_path
from cinderbank.lineage import CONSISTENT_TAG, CSI_PVC_NAME, CSI_PVC_NAMESPACE, POD_GROUP_TAG
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.control_plane import PODS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.isolation_cases import OWN_BANK, OWN_CLOUD
from tests.simulation.support.shared_cluster import SECRETS, SharedCluster

PARENT, POLICY, BACKUP = "ClusterBackupBank", "VolumeBackupPolicy", "VolumeBackup"
PVCS = ("data", "wal", "files")
DATABASE = {"matchLabels": {"app": "db"}}
RUNBOOK = ("restore", "--all-pvcs", "-n", "team", "--same-run", "--yes", "--wait")
REPEAT_DELAY = 15 * MINUTE
CHECKPOINT = {"name": "checkpoint", "podSelector": DATABASE, "before": "checkpoint"}


def prepare(clock, folder):
    """The default policy has one complete run, with the data `first`. It runs only on request."""
    site = SharedCluster(clock, folder)
    for name in PVCS:
        site.add_pvc("team", name, "empty", {"app": "web" if name == "files" else "db"})
    _start_pod(site, "db-a", "data", "wal")
    _start_pod(site, "web", "files", app="web")
    slow = {"interval": "30m"}
    policy = {"schedule": "@yearly", "rpo": "3h", "retention": {"keepLast": 9}}
    site.install(policy=policy, bank={"validation": slow, "catalog": slow, "maintenance": {"suspend": True}})
    _back_up(site, "first")
    return site


def _start_pod(site, name, *pvcs, app="db"):
    volumes = [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in pvcs]
    metadata = {"name": name, "labels": {"app": app}, "annotations": {ANNOTATION: "db"}}
    metadata["ownerReferences"] = [{"kind": "ReplicaSet", "name": app, "controller": True}]
    site.kube.create(PODS, {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": volumes}})
    site.run(5)


def _stop_pods(site, *names):
    for name in names:
        site.kube.remove(f"{PODS}/{name}")
    site.run(40)


def _write(site, text):
    for each in site.kube.stored(pvc_path("team")):
        site.volume("team", each["metadata"]["name"]).content = text


def _fail(site, pvc, applies=lambda request: True):
    volume_id = pvc and site.volume("team", pvc).id

    def failure_of(request):
        is_target = isinstance(request, BackupTransfer) and request.source.id == volume_id and applies(request)
        return JobFailed("DataCorrupt", "broken", retryable=False) if is_target else None

    site.jobs["transfer"].failure_of = failure_of


def _back_up(site, text, failing=None):
    _write(site, text)
    _fail(site, failing)
    site.back_up_all()


def _last_run(site, policy="cluster"):
    """Return the VolumeBackups of the policy's last attempt, by PVC."""
    backups = [each for each in site.all(BACKUP) if each["metadata"]["labels"]["cinderbank.io/policy"] == policy]
    last = max(each["metadata"]["labels"]["cinderbank.io/run"] for each in backups)
    of_run = [each for each in backups if each["metadata"]["labels"]["cinderbank.io/run"] == last]
    return {each["status"]["persistentVolumeClaim"]["name"]: each for each in of_run}


def _grouped(site, policy="cluster"):
    """Return the PVCs that the last attempt has in a group."""
    return sorted(pvc for pvc, each in _last_run(site, policy).items() if POD_GROUP_TAG in _annotations(each))


def _annotations(backup):
    return backup["metadata"]["annotations"]


def _reasons(site, condition, policy="cluster"):
    return {pvc: AnyKind(each).condition(condition).reason for pvc, each in _last_run(site, policy).items()}


def _lose_the_pvcs(site):
    site.edit(PARENT, "", policy={"suspend": True})
    _stop_pods(site, *site.kube.names(PODS))
    for name in site.kube.names(pvc_path("team")):
        site.kube.remove(pvc_path("team", name))
    site.run(MINUTE)


def _runs(site, *words, code=0):
    done = site.command(*words)
    assert done.code == code, done.text
    return done


def _restored(site, *words):
    """Lose the PVCs, restore them, and return the data of each."""
    _lose_the_pvcs(site)
    _runs(site, *(words or RUNBOOK))
    for name in PVCS:
        site.add_pvc("team", name)
    site.run(30)
    return _data(site)


def _data(site):
    return [site.volume("team", name).content for name in PVCS]


def _watch_pod_lists(site, error=None):
    """Return the list to which each request for the Pods is added."""
    list_all, requests = site.kube.list_all, []

    def watched(path, *selectors):
        if path == PODS:
            requests.append(path)
            if error:
                raise error
        return list_all(path, *selectors)

    site.kube.list_all = watched
    return requests


@pytest.mark.sweep
def test_one_failed_backup_does_not_mix_the_days_of_a_pod(site):
    _back_up(site, "second", failing="wal")
    assert _reasons(site, "Banked") == {"data": "Committed", "wal": "DataCorrupt", "files": "Committed"}
    assert _restored(site, *(each for each in RUNBOOK if each != "--same-run")) == ["first", "first", "second"]


@pytest.mark.sweep
def test_the_runbook_refuses_to_mix_a_pod_and_restores_the_rest(site):
    for day in ("second", "third", "fourth"):
        _back_up(site, day, failing="wal")
    _lose_the_pvcs(site)
    site.clock.advance(3 * HOUR)  # the last complete run misses the objective
    said = _runs(site, *RUNBOOK, code=1).text
    assert "--mixed-runs" in said and "may begin" not in said, said
    site.add_pvc("team", "files")
    site.run(30)
    assert site.volume("team", "files").content == "fourth"
    _runs(site, *RUNBOOK, "--mixed-runs")
    site.add_pvc("team", "data")
    site.run(30)
    assert site.volume("team", "data").content == "fourth", "the healthy member's backups were kept"


@pytest.mark.sweep
def test_another_pods_failure_neither_holds_back_nor_repeats_the_group(site):
    _back_up(site, "second", failing="files")
    site.run(REPEAT_DELAY)
    assert [*_last_run(site)] == ["files"]
    assert _restored(site) == ["second", "second", "first"]


def test_a_pod_is_taken_and_repeated_together(site):
    sets = {pvc: each["spec"]["set"]["name"] for pvc, each in _last_run(site).items()}
    assert sets["data"] == sets["wal"] != sets["files"]
    requests = _watch_pod_lists(site)
    _back_up(site, "second", failing="wal")
    _write(site, "later")
    _fail(site, None)
    site.restart()
    site.run(REPEAT_DELAY)
    assert _reasons(site, "Together") == {"data": "TakenTogether", "wal": "TakenTogether"}
    assert len(requests) == 1, "only the beginning of a run lists the Pods"
    assert _restored(site) == ["later", "later", "second"]


@pytest.mark.sweep
def test_a_group_outlives_its_pod_and_its_volumes(site):
    _stop_pods(site, "db-a")
    _start_pod(site, "db-b", "data", "wal")
    _back_up(site, "second")
    _stop_pods(site, "db-b")
    _back_up(site, "third")
    _back_up(site, "fourth", failing="wal")
    old_volume = site.volume("team", "data").id
    _runs(site, "rollback", "-n", "team", "-l", "app=db", "--yes")
    site.run(5 * MINUTE)
    assert _data(site) == ["third", "third", "fourth"] and site.volume("team", "data").id != old_volume
    _back_up(site, "fifth", failing="wal")
    assert _grouped(site) == ["data", "wal"]
    assert _restored(site)[:2] == ["third", "third"]


def test_a_group_ends_when_its_pvcs_are_used_apart(site):
    _stop_pods(site, "db-a")
    _start_pod(site, "one", "data")
    _start_pod(site, "other", "wal")
    _back_up(site, "second", failing="wal")
    assert _restored(site, *(each for each in RUNBOOK if each != "--same-run")) == ["second", "first", "second"]


@pytest.mark.sweep
def test_a_deleted_pvc_does_not_hold_back_the_other(site):
    _stop_pods(site, "db-a")
    site.kube.remove(pvc_path("team", "wal"))
    site.run(MINUTE)
    _back_up(site, "second")
    assert _grouped(site) == []
    assert _restored(site)[0] == "second"


def test_without_permission_the_pvcs_are_backed_up_ungrouped(site):
    _watch_pod_lists(site, Forbidden("pods is forbidden", status_code=403))
    _back_up(site, "second")
    assert _grouped(site) == [] and _reasons(site, "Banked") == dict.fromkeys(PVCS, "Committed")
    events = site.operator._context.events._queue.queue  # no thread writes them in a simulation
    assert "PodsNotListed" in {each["reason"] for each in events}


@pytest.mark.sweep
def test_a_policy_for_the_whole_project_finds_the_pods_of_other_namespaces(site):
    for name in PVCS:  # as the driver does with --extra-create-metadata
        site.volume("team", name).metadata |= {CSI_PVC_NAMESPACE: "team", CSI_PVC_NAME: name}
    site.add_namespace("ops")
    site.add_secret("ops", "own", dict.fromkeys((*SECRETS["bank"], "clouds.yaml"), b"of-the-project"))
    site.create("BackupBank", "ops", "own", OWN_BANK | {"s3": OWN_BANK["s3"] | {"bucket": "own"}})
    site.run(10)
    spec = {"schedule": "@yearly", "selector": {"volumeNames": ["*"]}, "trigger": "1"}
    site.create(POLICY, "ops", "all", spec | {"template": {"spec": OWN_CLOUD | {"bankRef": {"name": "own"}}}})
    site.run(MINUTE)
    backups = [each for each in site.all(BACKUP) if each["metadata"]["namespace"] == "ops"]
    grouped = {each["spec"]["source"]["volumeID"] for each in backups if POD_GROUP_TAG in _annotations(each)}
    assert len(backups) == 3 and grouped == {site.volume("team", each).id for each in ("data", "wal")}


@pytest.mark.sweep
def test_the_default_policy_continues_the_group_of_a_late_team(site):
    template = {"spec": {"tags": {"of": "team"}}}
    spec = {"schedule": "@yearly", "selector": {"persistentVolumeClaims": DATABASE}, "repeat": {"limit": 0}}
    site.create(POLICY, "team", "db", spec | {"template": template, "trigger": "1"})
    site.run(3 * MINUTE)
    site.back_up_all()
    assert [*_last_run(site)] == ["files"]
    _stop_pods(site, "db-a")
    _fail(site, "wal", lambda request: "of" in request.tags)
    site.run(HOUR, may_doze=True)
    site.edit(POLICY, "team", "db", trigger="2")
    site.run(3 * MINUTE)
    _write(site, "second")
    site.run(2 * HOUR, may_doze=True)
    site.run(5 * MINUTE)
    assert _grouped(site) == _grouped(site, "db") == ["data", "wal"]
    _write(site, "third")
    site.edit(POLICY, "team", "db", trigger="3")
    site.run(3 * MINUTE)
    assert _restored(site)[:2] == ["second", "second"]


@pytest.mark.sweep
def test_several_volumes_are_consistent_only_if_a_hook_holds_them(site):
    def consistent_with(*hooks):
        tags = []
        site.on_backup = lambda request, *_: tags.append(request.tags[CONSISTENT_TAG])
        spec = {"schedule": "@yearly", "selector": {"persistentVolumeClaims": DATABASE}, "trigger": "1"}
        site.create(POLICY, "team", "db", spec | {"template": {"spec": {"hooks": hooks}}})
        site.run(2 * MINUTE)
        assert {*_reasons(site, "Banked", "db").values(), *_reasons(site, "Together", "db").values()} == {
            "Committed",
            "TakenTogether",
        }
        return sorted({*_reasons(site, "Consistent", "db").values(), *tags})

    def with_a_pod_for_each():
        _stop_pods(site, "db-a")
        _start_pod(site, "one", "data")
        _start_pod(site, "other", "wal")
        return consistent_with(CHECKPOINT)

    of_another_pod = {"name": "web", "podSelector": {"matchLabels": {"app": "web"}}, "before": "a", "after": "b"}
    assert in_fork(lambda: consistent_with(CHECKPOINT)) == ["WritesNotHeld", "false"]
    assert in_fork(lambda: consistent_with(CHECKPOINT, of_another_pod)) == ["WritesNotHeld", "false"]
    assert in_fork(lambda: consistent_with(CHECKPOINT | {"after": "thaw"})) == ["HooksHeld", "true"]
    assert in_fork(lambda: consistent_with(CHECKPOINT | {"readyLine": "locked"})) == ["HooksHeld", "true"]
    assert in_fork(with_a_pod_for_each) == ["HooksHeld", "true"]


@pytest.mark.sweep
def test_a_failed_thaw_is_reported_before_unheld_writes(site):
    failing = {"name": "web", "podSelector": {"matchLabels": {"app": "web"}}, "before": "a", "after": "false"}
    spec = {"schedule": "@yearly", "selector": {"persistentVolumeClaims": DATABASE}, "trigger": "1"}
    site.create(POLICY, "team", "db", spec | {"template": {"spec": {"hooks": [CHECKPOINT, failing]}}})
    site.run(2 * MINUTE)
    assert {*_reasons(site, "Consistent", "db").values()} == {"ThawFailed"}


@pytest.mark.sweep
def test_a_drill_and_the_table_show_that_a_group_is_held_back(site):
    _back_up(site, "second", failing="wal")

    listed = json.loads(site.command("get", "volumes", "-A", "-o", "json").out)["volumes"]
    verdicts = {row["claim"]: row["protection"] for row in listed}
    assert verdicts == {"team/data": "Protected", "team/wal": "BackupsFailed", "team/files": "Protected"}
    drilled = site.command("drill", "-A")
    assert drilled.code == 1, drilled.text
    assert "a recovery would not use the tested backups of team/data," in drilled.text

    _back_up(site, "third")
    assert site.command("drill", "-A").code == 0
