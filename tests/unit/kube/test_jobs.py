"""Tests what the statuses of a Job and its Pod mean. tests/contract/jobs runs real Jobs."""

import json
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from queue import SimpleQueue
from typing import Any
from unittest.mock import Mock, call

import pytest

from cinderbank.app import Operator
from cinderbank.config import load_settings
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning
from cinderbank.jobs.job import TRANSFER, termination_message
from cinderbank.jobs.processes import JobProcesses
from cinderbank.kube import client
from cinderbank.kube import jobs as runner
from cinderbank.kube.jobs import KubeJobs
from cinderbank.kube.objects import Key
from tests.fakes.kube import FakeKube
from tests.unit.jobs.test_processes import ACCESS, DONE, FAILED, SECRET
from tests.unit.jobs.test_processes import TRANSFER as REQUEST

KEY = Key("VolumeBackup", "team", "db", "uid-of-db")
HOME = "namespaces/here"
JOBS, PODS, SECRETS = f"/apis/batch/v1/{HOME}/jobs", f"/api/v1/{HOME}/pods", f"/api/v1/{HOME}/secrets"
JOB = f"{JOBS}/transfer-{KEY.uid}"
TEMPLATE = {
    "metadata": {
        "labels": {"app.kubernetes.io/component": "job"},
        "annotations": {"karpenter.sh/do-not-disrupt": "true"},
    },
    "spec": {
        "restartPolicy": "Never",
        "nodeSelector": {"disk": "fast"},
        "securityContext": {"runAsNonRoot": True},
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "containers": [
            {
                "name": "job",
                "image": "cinderbank",
                "args": ["job"],
                "env": [{"name": "HTTPS_PROXY", "value": "http://proxy:3128"}],
                "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
            }
        ],
    },
}


class KubeWithPodTemplate(FakeKube):
    """With a PodTemplate. A test adds the Pod of a Job."""

    def __init__(self) -> None:
        super().__init__()
        self.put(f"/api/v1/{HOME}/podtemplates/cinderbank-job", {"template": TEMPLATE})

    def pod(self, phase: str, state: dict[str, Any] | None = None, **status: Any) -> None:
        job = self.objects[JOB]
        labels = {**job["metadata"]["labels"], "batch.kubernetes.io/controller-uid": job["metadata"]["uid"]}
        metadata = {"name": "pod", "labels": labels, "creationTimestamp": "2026-11-22T20:00:00Z"}
        containers = [] if state is None else [{"name": "job", "state": state}]
        told = {"phase": phase, "containerStatuses": containers, **status}
        self.put(f"{PODS}/pod", {"metadata": metadata, "spec": job["spec"]["template"]["spec"], "status": told})

    def delete(self, *arguments: Any, **options: Any) -> None:
        self.propagation = options.get("propagationPolicy")
        super().delete(*arguments, **options)

    def job_ends(self, kind: str, message: str = "") -> None:
        condition = {"type": kind, "status": "True", "message": message}
        self.objects[JOB]["status"] = {"conditions": [condition]}


@pytest.fixture
def cluster() -> KubeWithPodTemplate:
    return KubeWithPodTemplate()


@pytest.fixture
def jobs(cluster: KubeWithPodTemplate) -> Iterator[KubeJobs]:
    jobs = KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)
    yield jobs
    jobs.close()


def ended(code: int, said: object = None) -> dict[str, Any]:
    return {"terminated": {"exitCode": code, "message": "" if said is None else termination_message(said).decode()}}


RUNS: dict[str, Any] = {"running": {}}
EVICTED = {"conditions": [{"type": "DisruptionTarget", "status": "True", "message": "drained"}]}
DIED = "TransferDied"


@pytest.mark.parametrize(
    ("phase", "state", "more", "job_end", "expected"),
    [
        ("Succeeded", ended(0, DONE), {}, None, DONE),
        ("Failed", ended(65, FAILED), {}, None, FAILED),
        ("Failed", ended(65, FAILED), EVICTED, None, FAILED),
        ("Failed", ended(137), {}, None, DIED),
        ("Failed", ended(255), {}, None, DIED),
        ("Failed", ended(130), EVICTED, None, "PodLost"),
        ("Failed", ended(130), {}, None, "PodLost"),
        ("Running", RUNS, {}, None, None),
        ("Running", RUNS, EVICTED, None, "PodLost"),
        # If the Node object is gone, only the phase is updated.
        ("Failed", RUNS, {}, None, None),
        ("Failed", RUNS, {}, "Failed", "PodLost"),
        ("Pending", None, {}, None, None),
        ("Pending", {"waiting": {"reason": "ContainerCreating"}}, {}, None, None),
        (None, None, {}, None, None),
        (None, None, {}, "Failed", "PodLost"),
        (None, None, {}, "Complete", "PodLost"),
    ],
)
def test_an_unknown_state_is_never_an_end(
    cluster: KubeWithPodTemplate,
    jobs: KubeJobs,
    phase: str | None,
    state: Any,
    more: Any,
    job_end: str | None,
    expected: Any,
) -> None:
    jobs.of(KEY, ACCESS).start(REQUEST)
    if phase is not None:
        cluster.pod(phase, state, **more)
    if job_end is not None:
        cluster.job_ends(job_end)
    facts = jobs.of(KEY, ACCESS).observe()
    if expected is None:
        assert isinstance(facts, JobRunning)
    elif isinstance(expected, str):
        assert (facts.reason, facts.retryable) == (expected, True)
    else:
        assert facts == expected


def test_a_container_that_the_kernel_kills_for_its_memory_says_so(cluster, jobs):
    jobs.of(KEY, ACCESS).start(REQUEST)
    cluster.objects[JOB]["spec"]["template"]["spec"]["nodeName"] = "worker-3"
    cluster.pod("Failed", {"terminated": {"exitCode": 137, "reason": "OOMKilled"}})
    facts = jobs.of(KEY, ACCESS).observe()
    assert (facts.reason, facts.retryable) == (DIED, True)
    assert "was OOMKilled" in facts.message
    assert "worker-3" in facts.message
    assert "jobs.resources" in facts.message


def test_a_pod_that_does_not_start_says_why(
    cluster: KubeWithPodTemplate, jobs: KubeJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "MAX_START_SECONDS", -1.0)
    jobs.of(KEY, ACCESS).start(REQUEST)
    cluster.pod("Pending", {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}})
    facts = jobs.of(KEY, ACCESS).observe()
    assert isinstance(facts, JobFailed)
    assert (facts.reason, facts.retryable) == ("PodNotStarted", True)
    assert "ImagePullBackOff no such image" in facts.message


def test_a_refusal_of_the_cluster_is_nobody_s_failure(cluster: KubeWithPodTemplate, jobs: KubeJobs) -> None:
    """Neither a quota nor a right nor a job file that is too long; and no Job stays without its file."""
    ours = jobs.of(KEY, ACCESS)
    for plural, refusal in (("jobs", Forbidden("exceeded quota")), ("secrets", InvalidSpec("too long"))):
        cluster.refused = {plural: refusal}
        with pytest.raises(Unavailable, match=refusal.message) as caught:
            ours.start(REQUEST)
        assert caught.value.reason == "JobRefused"
        assert JOB not in cluster.objects
        assert ours.observe() == JobAbsent()
    cluster.refused = {}
    del cluster.objects[f"/api/v1/{HOME}/podtemplates/cinderbank-job"]
    with pytest.raises(Unavailable, match="helm upgrade"):
        ours.start(REQUEST)


def test_a_job_keeps_the_template_and_never_runs_twice(cluster: KubeWithPodTemplate, jobs: KubeJobs) -> None:
    jobs.of(KEY, ACCESS).start(REQUEST)
    job = cluster.objects[JOB]
    pod = job["spec"]["template"]["spec"]
    [container] = pod["containers"]
    assert (job["spec"]["backoffLimit"], pod["restartPolicy"]) == (0, "Never")
    assert pod["automountServiceAccountToken"] is False
    assert (pod["nodeSelector"], pod["securityContext"]) == ({"disk": "fast"}, {"runAsNonRoot": True})
    assert {"name": "HTTPS_PROXY", "value": "http://proxy:3128"} in container["env"]
    sources = {each["name"]: each.get("valueFrom") for each in container["env"]}
    assert sources["CINDERBANK_JOB_MEMORY_REQUEST_BYTES"] == {"resourceFieldRef": {"resource": "requests.memory"}}
    assert sources["CINDERBANK_JOB_MEMORY_LIMIT_BYTES"] == {"resourceFieldRef": {"resource": "limits.memory"}}
    assert job["metadata"]["labels"]["app.kubernetes.io/component"] == "job"
    assert job["spec"]["template"]["metadata"]["annotations"] == TEMPLATE["metadata"]["annotations"]


@pytest.mark.parametrize(
    ("state", "has_device", "expected"),
    [
        (ended(0, DONE), False, "Background"),
        (ended(137), False, "Background"),
        (ended(0, DONE), True, "Foreground"),
        (RUNS, False, "Foreground"),
        ({"waiting": {}}, False, "Foreground"),
        (None, False, "Foreground"),
    ],
)
def test_a_deletion_waits_for_a_pod_that_may_run_or_has_a_device(cluster, jobs, state, has_device, expected) -> None:
    jobs.start(KEY, ACCESS, REQUEST)
    if has_device:
        cluster.objects[JOB]["metadata"]["annotations"][runner.VOLUME_ANNOTATION] = "volume"
    if state:
        cluster.pod("Running", state)
    jobs.forget(KEY)
    assert cluster.propagation == expected and JOB not in cluster.objects


def test_secrets_are_only_in_the_secret_of_the_job(cluster: KubeWithPodTemplate, jobs: KubeJobs) -> None:
    jobs.of(KEY, ACCESS).start(REQUEST)
    job = cluster.objects[JOB]
    assert SECRET not in json.dumps(job)
    [secret] = cluster.list_all(SECRETS)
    assert [each["uid"] for each in secret["metadata"]["ownerReferences"]] == [job["metadata"]["uid"]]


def test_a_new_operator_looks_at_the_objects_of_all_running_jobs(
    cluster: KubeWithPodTemplate, jobs: KubeJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An object that was deleted in the meantime is in no list any more, and its Job must end."""
    jobs.of(KEY, ACCESS).start(REQUEST)
    monkeypatch.setattr(runner, "WATCH_SECONDS", 0.01)
    woken: SimpleQueue[Key] = SimpleQueue()
    following = KubeJobs(TRANSFER, cluster, "here", 1, woken.put)
    assert woken.get(timeout=60) == KEY
    following.forget(KEY)
    following.close()
    assert JOB not in cluster.objects


def test_an_object_is_woken_by_its_container_before_its_job_has_ended(
    cluster: KubeWithPodTemplate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "WATCH_SECONDS", 0.01)
    woken: SimpleQueue[Any] = SimpleQueue()
    jobs = KubeJobs(TRANSFER, cluster, "here", 1, lambda key: woken.put(jobs.observe(key, ACCESS)), clock=lambda: 0.0)
    jobs.of(KEY, ACCESS).start(REQUEST)
    cluster.pod("Running", RUNS)
    started = woken.get(timeout=60)
    cluster.pod("Running", ended(0, DONE))
    assert (started.waiting, woken.get(timeout=60)) == ("", DONE)
    jobs.close()


@pytest.mark.parametrize(
    ("setting", "is_in_pod", "expected"),
    [
        ("auto", True, KubeJobs),
        ("auto", False, JobProcesses),
        ("kubernetes", True, KubeJobs),
        ("processes", True, JobProcesses),
    ],
)
def test_the_runner_follows_from_the_setting_and_the_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, setting: str, is_in_pod: bool, expected: type
) -> None:
    (tmp_path / "namespace").write_text("here")
    monkeypatch.setattr(client, "_POD_NAMESPACE", tmp_path / "namespace")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    if is_in_pod:
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    settings = load_settings({"CINDERBANK_JOB_RUNNER": setting, "CINDERBANK_LISTEN_PORT": "0"})
    operator = Operator(settings, KubeWithPodTemplate(), tmp_path, threading.Event())
    operator._probes._server.server_close()
    for jobs in operator._runners:
        jobs.close()
    assert [type(jobs) for jobs in operator._runners] == [expected] * 3


@pytest.mark.parametrize(
    ("kind", "expected"),
    [("VolumeRestore", ["transfer"]), ("BankCheck", ["transfer", "check"]), ("BackupBank", ["transfer", "collection"])],
)
def test_a_deletion_looks_only_for_the_jobs_that_the_object_can_have(kind, expected, tmp_path, monkeypatch):
    settings = load_settings({"CINDERBANK_JOB_RUNNER": "kubernetes", "CINDERBANK_LISTEN_PORT": "0"})
    cluster, paths = KubeWithPodTemplate(), []
    monkeypatch.setattr(cluster, "get", paths.append)
    operator = Operator(settings, cluster, tmp_path, threading.Event())
    operator._probes._server.server_close()
    for jobs in operator._runners:
        jobs.close()

    operator._on_deleted(Key(kind, "team", "one", "uid"))

    assert [path.rpartition("/")[2] for path in paths if "/jobs/" in path] == [f"{each}-uid" for each in expected]


def test_a_free_slot_is_kept_for_the_object_that_was_notified(
    cluster: KubeWithPodTemplate, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cinderbank.kube.jobs.WATCH_SECONDS", 0.02)
    woken: SimpleQueue[Key] = SimpleQueue()
    jobs = KubeJobs(TRANSFER, cluster, "here", 1, woken.put)
    second = Key("VolumeBackup", "team", "second", "uid-of-second")
    jobs.start(KEY, ACCESS, REQUEST)
    with pytest.raises(Unavailable, match="position 1"):
        jobs.start(second, ACCESS, REQUEST)
    jobs.forget(KEY)
    while woken.get(timeout=120) != second:
        pass
    with pytest.raises(Unavailable, match="is ahead in the queue"):
        jobs.start(KEY, ACCESS, REQUEST)
    jobs.start(second, ACCESS, REQUEST)
    jobs.close()


def test_a_queue_is_joined_without_a_request_and_left_when_notified(cluster, monkeypatch):
    monkeypatch.setattr("cinderbank.kube.jobs.WATCH_SECONDS", 0.02)
    woken = SimpleQueue()
    second, third = (Key("VolumeBackup", "team", name, f"uid-of-{name}") for name in ("second", "third"))
    with closing(KubeJobs(TRANSFER, cluster, "here", 1, woken.put)) as jobs:
        jobs.start(KEY, ACCESS, REQUEST)
        assert jobs.ask_slot(second, ACCESS) is None  # without a queue, only `start` knows
        with pytest.raises(Unavailable, match="position 1"):
            jobs.start(second, ACCESS, REQUEST)
        assert "position 2" in jobs.ask_slot(third, ACCESS).message
        jobs.forget(second)
        jobs.forget(KEY)
        while woken.get(timeout=120) != third:
            pass
        assert jobs.ask_slot(third, ACCESS) is None
        jobs.start(third, ACCESS, REQUEST)


def test_a_queue_does_not_hide_that_jobs_cannot_be_listed(cluster, monkeypatch):
    monkeypatch.setattr("cinderbank.kube.jobs.WATCH_SECONDS", 0.02)
    second = Key("VolumeBackup", "team", "second", "uid-of-second")
    refusals = SimpleQueue()

    def refuse(path, *selectors):
        refusals.put(path)
        raise Forbidden("jobs is forbidden")

    with closing(KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as jobs:
        jobs.start(KEY, ACCESS, REQUEST)
        with pytest.raises(Unavailable, match="position 1"):
            jobs.start(second, ACCESS, REQUEST)
        cluster.list_all = refuse
        for _ in range(2):  # the second request shows that the first refusal was handled
            refusals.get(timeout=120)
        assert jobs.ask_slot(second, ACCESS) is None
        with pytest.raises(Unavailable, match="jobs is forbidden"):
            jobs.start(second, ACCESS, REQUEST)


def test_an_absent_job_is_read_only_before_its_start(cluster, jobs):
    cluster.get = Mock(wraps=cluster.get)
    own = jobs.of(KEY, ACCESS)
    assert [own.observe(), own.observe()] == [JobAbsent(), JobAbsent()]
    own.start(REQUEST)
    assert cluster.get.call_args_list.count(call(JOB)) == 2
    cluster.pod("Succeeded", ended(0, DONE))
    assert own.observe() == DONE
    own.forget()
    cluster.get.reset_mock()
    assert own.observe() == JobAbsent()
    cluster.get.assert_not_called()


def test_a_start_and_a_deletion_do_not_rely_on_an_earlier_absence(cluster, jobs):
    own = jobs.of(KEY, ACCESS)
    with closing(KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as other:
        assert own.observe() == JobAbsent()
        other.start(KEY, ACCESS, REQUEST)
        own.forget()
        assert JOB not in cluster.objects
        other.start(KEY, ACCESS, REQUEST)
        with pytest.raises(Conflict, match="running already"):
            own.start(REQUEST)


def test_a_job_is_found_although_its_start_has_failed(cluster, jobs):
    create = cluster.create

    def lose_last_response(path, body):
        created = create(path, body)
        if path == SECRETS:
            raise Unavailable("no answer")
        return created

    cluster.create = lose_last_response
    cluster.delete = Mock(side_effect=Unavailable("no answer"))
    own = jobs.of(KEY, ACCESS)
    assert own.observe() == JobAbsent()
    with pytest.raises(Unavailable):
        own.start(REQUEST)
    assert isinstance(own.observe(), JobRunning)
