"""Delays as the reconciler shows them: Pods that do not start, and a BackupBank or a Secret that is gone."""

import re
import time
from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import pytest

from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.jobs.job import TRANSFER
from cinderbank.kube import jobs
from cinderbank.kube.objects import VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path
from tests.fixtures.namespace import condition
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import BACKUP, PATH, NamespaceWithBackup
from tests.unit.jobs.test_processes import ACCESS
from tests.unit.kube.test_jobs import JOB, KEY, PODS, REQUEST, KubeWithPodTemplate


def warn(cluster, about, note):
    event = {"type": "Warning", "note": note, "regarding": {"uid": cluster.objects[about]["metadata"]["uid"]}}
    cluster.put("/apis/events.k8s.io/v1/namespaces/here/events/e", event)


def failed_mount(cluster):
    cluster.pod("Pending", {"waiting": {"reason": "ContainerCreating"}})
    warn(cluster, f"{PODS}/pod", "configmap ca not found")


TAINT = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "every node has a taint"}
CAUSES = {
    "taint": lambda it: it.pod("Pending", conditions=[TAINT]),
    "failed quota": lambda it: warn(it, JOB, "failed quota: q: must specify limits.cpu for: job"),
    "ImagePullBackOff": lambda it: it.pod("Pending", {"waiting": {"reason": "ImagePullBackOff"}}),
    "configmap ca": failed_mount,
    "CrashLoopBackOff": lambda it: it.pod(
        "Pending",
        {"waiting": {"reason": "PodInitializing"}},
        initContainerStatuses=[{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}],
    ),
}


def reconciliations(house, hours, poll_seconds=120):
    """Yields the object after each reconciliation."""
    end = house.clock.now() + timedelta(hours=hours)
    while house.clock.now() < end:
        raw = house.kube.get(PATH)
        if (seconds := house.runs.reconcile(key_of(raw), raw)) is None:
            return
        yield house.kube.get(PATH)
        house.clock.advance(max(seconds, poll_seconds))


@pytest.mark.parametrize("words", CAUSES)
def test_a_pod_that_never_starts_is_named_steadily_and_given_up(words, monkeypatch):
    monkeypatch.setattr(
        jobs, "time", SimpleNamespace(monotonic=time.monotonic, sleep=lambda _: None)
    )  # Jobs end at once
    house, cluster, stalled = NamespaceWithBackup(), KubeWithPodTemplate(), []
    runner = jobs.KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None, clock=lambda: house.clock.now().timestamp())
    with closing(runner):
        house.transfers = runner.of(KEY, ACCESS)
        house.run(until="Transferring")
        CAUSES[words](cluster)
        house.clock.advance(20)
        for raw in reconciliations(house, 4):
            ready = condition(raw, "Ready")
            assert ready["reason"] == "PodNotStarted" and words in ready["message"]
            stalled.append(condition(raw, "Stalled")["status"])
            house.restart()
            if JOB in cluster.objects:
                CAUSES[words](cluster)
    assert stalled[0] == "False" and set(stalled[10:]) == {"True"}
    assert raw["status"]["transferAttempt"] > 10
    assert (raw["status"]["phase"], house.temporaries()) == ("Failed", [])


def test_without_the_right_to_list_events_the_job_is_named():
    class Strict(KubeWithPodTemplate):
        def list_all(self, path, *selectors):
            if path.endswith("/events"):
                raise Forbidden("events is forbidden")
            return super().list_all(path, *selectors)

    with closing(jobs.KubeJobs(TRANSFER, Strict(), "here", 1, lambda key: None)) as runner:
        runner.start(KEY, ACCESS, REQUEST)
        assert re.search(r"no Pod.*kubectl -n here describe job", runner.observe(KEY, ACCESS).waiting)


def test_a_suspended_job_is_a_queue():
    house, cluster = NamespaceWithBackup(), KubeWithPodTemplate()
    with closing(jobs.KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as runner:
        house.transfers = runner.of(KEY, ACCESS)
        house.run(until="Transferring")
        cluster.objects[JOB]["spec"]["suspend"] = True
        *_, raw = reconciliations(house, 12, poll_seconds=1800)
    assert [condition(raw, "Reconciling")[key] for key in ("status", "reason")] == ["True", "JobSuspended"]


def no_bank(namespace, name):
    raise InvalidSpec("BackupBank team/main does not exist", reason="BankNotFound")


@pytest.mark.parametrize("reason", ["BankNotFound", "SecretNotFound"])
def test_the_cloud_is_cleaned_without_bank_or_secret(reason):
    house = NamespaceWithBackup()
    house.run(until="Transferring")
    house.context.open_bank, house.has_secrets = no_bank, reason == "BankNotFound"
    for raw in reconciliations(house, 5):
        assert [condition(raw, "Stalled")[key] for key in ("status", "reason")] == ["True", reason]
        if house.has_secrets:
            house.restart()
    assert house.temporaries() == [] and house.bank.sessions
    house.context.open_bank, house.has_secrets = house.open_bank, True
    *_, raw = reconciliations(house, 0.01, poll_seconds=1)
    assert raw["status"]["phase"] == "Failed" and not house.bank.sessions


def test_a_restore_needs_neither_the_clean_up_of_its_backup_nor_a_bank_that_it_has_read():
    house, path = NamespaceWithBackup(), object_path(VOLUME_RESTORE, "team", "back")
    house.run(until="CleaningUp")
    spec = {"source": {"backupRef": {"name": "nightly"}}, "cloudCredentialsRef": BACKUP["spec"]["cloudCredentialsRef"]}
    raw = house.kube.put(
        path, {"kind": VOLUME_RESTORE, "metadata": {"namespace": "team", "name": "back"}, "spec": spec}
    )
    house.transfers.forget()
    house.transfers.attempts.clear()
    restores = RestoreReconciler(house.context)
    for _ in range(40):
        house.clock.advance(max(restores.reconcile(key_of(raw), raw), 10))
        raw = house.kube.get(path)
        if raw.get("status", {}).get("volumeID"):
            house.context.open_bank = no_bank
    assert condition(raw, "Ready")["reason"] == "Restored" and not raw["status"].get("temporaries")
    assert "BackupBank" in condition(raw, "CleanedUp")["message"]
