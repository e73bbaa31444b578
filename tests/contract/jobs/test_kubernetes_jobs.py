"""Runs the tests of child processes with Kubernetes Jobs, and adds those that only apply to Jobs."""

import os
import queue
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from cinderbank.errors import Conflict, Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning, TransferProgress
from cinderbank.jobs import job as of_jobs
from cinderbank.jobs.job import JobAccess, Request
from cinderbank.kube.client import KubeApi
from cinderbank.kube.jobs import JOB_FOLDER, TEMPLATE, KubeJobs
from cinderbank.kube.objects import Key
from cinderbank.ports.jobs import CheckEnded
from tests.fakes.backups import back_up, sample
from tests.fakes.s3_server import serving
from tests.fakes.sts import Expiring
from tests.fixtures.cloud import until
from tests.fixtures.operator_process import ROOT
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSite, RealSites
from tests.fixtures.stand_in_node import StandInNode
from tests.unit.jobs.test_credential_renewal import NEW, OLD, access
from tests.unit.jobs.test_processes import (  # noqa: F401
    ACCESS,
    BLOCKS,
    CHECK,
    CHECKED,
    DONE,
    KINDS,
    SECRET,
    TRANSFER,
    Programs,
    has_progress,
    saying,
    test_a_bank_may_allow_fewer_than_the_operator_does,
    test_a_check_tells_what_it_found_while_it_runs,
    test_a_copy_counts_in_both_banks,
    test_a_finished_one_can_be_started_again,
    test_an_object_may_have_a_job_of_each_kind,
    test_every_end,
    test_one_at_a_time_and_whoever_waits_is_woken,
    test_what_a_job_says_is_heard_as_it_was_said,
    test_what_has_died_is_told_by_its_kind,
    test_whatever_a_job_shouts_holds_no_secret,
)


@pytest.fixture(scope="module")
def site() -> RealSite:
    found = RealSites(required_test_env()).site("a")
    found.install()
    return found


@pytest.fixture(scope="module")
def api(site: RealSite) -> Iterator[KubeApi]:
    with site.operator_api() as found:
        yield found


@pytest.fixture(scope="module")
def node(site: RealSite, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StandInNode]:
    """In a namespace of its own, with the permissions and the PodTemplate of deploy/."""
    name = f"jobs-{os.getpid()}"
    namespace = site.namespace(name)
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    namespace.apply({**namespace.body, "metadata": {"name": name, "labels": labels}})
    installed = yaml.safe_load_all((ROOT / "deploy/cinderbank.yaml").read_text())
    for each in installed:
        if each["metadata"]["name"] in (TEMPLATE, f"{TEMPLATE}s"):
            each["metadata"]["namespace"] = name
            namespace.apply(each)
    node = StandInNode(site.cluster, name, tmp_path_factory.mktemp("node"), name)
    node.start()
    yield node
    node.close()
    namespace.run("delete", "namespace", name, "--wait=false")


class JobPrograms(Programs):
    """A KubeJobs for each kind, with Pods that run a given program."""

    def __init__(self, api: KubeApi, node: StandInNode, slots: int) -> None:
        self.api, self.node = api, node
        self.program, self.slots = "", slots
        self.news: queue.SimpleQueue[str] = queue.SimpleQueue()
        self.keys: dict[str, Key] = {}
        self.take_over()

    def take_over(self) -> None:
        """As a new operator does."""
        self._of: Any = {
            request.kind: KubeJobs(kind, self.api, self.node.namespace, self.slots, lambda key: self.news.put(key.name))
            for request, kind in KINDS
        }

    def key(self, name: str) -> Key:
        return self.keys.setdefault(name, Key("VolumeBackup", "team", name, f"{os.urandom(16).hex()}"))

    def run(self, program: str, key: str = "one", access: JobAccess = ACCESS, of: Request = TRANSFER) -> None:
        code = f"import os, sys, json, signal, time, pathlib\n{program}"
        self.template([sys.executable, "-c", code])
        self.access = access
        self._of[of.kind].of(self.key(key), access).start(of)

    def template(self, command: list[str]) -> None:
        path = f"/api/v1/namespaces/{self.node.namespace}/podtemplates/{TEMPLATE}"
        template = self.node.cluster.request("GET", path)
        template["template"]["spec"]["schedulerName"] = self.node.name
        template["template"]["spec"]["containers"][0]["command"] = command
        self.node.cluster.request("PUT", path, template)

    def observe(self, key: str, of: Request = TRANSFER) -> Any:
        return self._of[of.kind].observe(self.key(key), getattr(self, "access", ACCESS))

    def forget(self, key: str) -> None:
        self._of[TRANSFER.kind].forget(self.key(key))

    def pause(self) -> None:
        time.sleep(0.2)

    def found(self, plural: str) -> list[dict[str, Any]]:
        group = "apis/batch/v1" if plural == "jobs" else "api/v1"
        return list(self.node.cluster.request("GET", f"/{group}/namespaces/{self.node.namespace}/{plural}")["items"])

    def close(self) -> None:
        for jobs in self._of.values():
            for key in self.keys.values():
                jobs.forget(key)
            jobs.close()


@pytest.fixture
def programs(api: KubeApi, node: StandInNode, request: pytest.FixtureRequest) -> Iterator[JobPrograms]:
    programs = JobPrograms(api, node, getattr(request, "param", 1))
    yield programs
    node.answers = node.keeps_logs = True
    programs.close()
    assert node.running() == 0
    assert programs.found("jobs") == []
    until(lambda: not programs.found("pods") + programs.found("secrets"), 120, "the end of the Pods and job files")


def test_the_next_operator_finds_the_job_and_starts_no_second_one(programs: JobPrograms, tmp_path: Path) -> None:
    go_on = tmp_path / "go-on"
    programs.run(
        f"{saying(TransferProgress(4, 2))}\nwhile not os.path.exists({str(go_on)!r}): time.sleep(0.1)\n{saying(DONE)}"
    )
    programs.wait(has_progress)
    for jobs in programs._of.values():
        jobs.close()
    programs.take_over()
    with pytest.raises(Conflict):
        programs.run("pass")
    assert programs.wait(has_progress).progress == TransferProgress(4, 2)
    go_on.touch()
    assert programs.wait(lambda facts: not isinstance(facts, JobRunning)) == DONE
    programs.take_over()
    assert programs.observe("one") == DONE
    assert len(programs.found("pods")) == 1


def test_a_namespace_cannot_hold_every_slot(programs: JobPrograms) -> None:
    programs.run(BLOCKS, "one")
    with pytest.raises(Unavailable, match="all 1 transfer slots") as caught:
        programs.run(BLOCKS, "two")
    assert caught.value.reason == "NoTransferSlot"
    programs.keys["other"] = replace(programs.key("other"), namespace="others")
    programs.run(BLOCKS, "other")


def test_the_result_of_the_real_program_outlives_its_log(programs: JobPrograms) -> None:
    """Its bank does not exist. The job file comes from the Secret, the result from the termination message."""
    programs.node.keeps_logs = False
    programs.template([sys.executable, "-m", "cinderbank"])
    jobs = programs._of[CHECK.kind].of(programs.key("one"), ACCESS)
    jobs.start(CHECK)
    facts = programs.wait(lambda facts: not isinstance(facts, JobRunning), CHECK)
    assert isinstance(facts, JobFailed)
    assert (facts.reason, facts.retryable) == ("BankUnavailable", True)


def test_a_job_goes_on_with_keys_that_come_after_its_own_have_expired(programs: JobPrograms) -> None:
    programs.template([sys.executable, "-m", "cinderbank"])
    with serving() as s3:
        back_up(s3.store, sample("tzr"))
        expired = threading.Event()
        s3.rules.append(Expiring(4, expired.set))
        programs._of[CHECK.kind].of(programs.key("one"), access(OLD, s3.location())).start(CHECK)
        assert expired.wait(120)
        programs.access = access(NEW, s3.location())
        facts = programs.wait(lambda facts: not isinstance(facts, JobRunning), CHECK)
    assert isinstance(facts, CheckEnded) and facts.progress.ok == 1


def test_a_pod_gets_only_its_job_file(programs: JobPrograms) -> None:
    programs.run(BLOCKS)
    until(lambda: programs.node.running() == 1, 120, "the Pod")
    [pod], [job], [secret] = (programs.found(each) for each in ("pods", "jobs", "secrets"))
    assert pod["spec"]["automountServiceAccountToken"] is False
    [container] = pod["spec"]["containers"]
    assert [each["mountPath"] for each in container["volumeMounts"]] == ["/tmp", JOB_FOLDER]
    assert SECRET not in f"{pod}{job}"
    assert secret["metadata"]["ownerReferences"][0]["uid"] == job["metadata"]["uid"]


def test_a_job_without_its_secret_is_replaced(programs: JobPrograms) -> None:
    """An operator that dies between creating the Job and the Secret leaves such a Job."""
    programs.node.answers = False
    programs.run(BLOCKS)
    [secret] = programs.found("secrets")
    path = f"/api/v1/namespaces/{programs.node.namespace}/secrets/{secret['metadata']['name']}"
    programs.node.cluster.request("DELETE", path)
    assert programs.observe("one") == JobAbsent()
    programs.node.answers = True
    programs.run(saying(DONE))
    assert programs.wait(lambda facts: not isinstance(facts, JobRunning)) == DONE


def test_an_evicted_pod_says_nothing_about_the_backup(programs: JobPrograms) -> None:
    """As `kubectl drain` does it. There is no second Pod: it would write under the names of the same attempt."""
    programs.run(f"{saying(TransferProgress(4, 2))}\n{BLOCKS}")
    programs.wait(has_progress)
    programs.node.drain()
    facts = programs.wait(lambda facts: not isinstance(facts, JobRunning))
    assert (facts.reason, facts.retryable) == ("PodLost", True)
    until(lambda: not programs.found("pods"), 120, "the Pod's end")
    assert programs.observe("one") == facts


def test_a_job_is_running_while_its_node_does_not_answer(programs: JobPrograms) -> None:
    programs.run(f"{saying(TransferProgress(4, 2))}\n{BLOCKS}")
    programs.wait(has_progress)
    programs.node.answers = False
    assert has_progress(programs.observe("one"))


def test_the_pod_of_a_lost_node_is_deleted_by_force(programs: JobPrograms, monkeypatch: pytest.MonkeyPatch) -> None:
    programs.run(f"{saying(TransferProgress(4, 2))}\n{BLOCKS}")
    programs.wait(has_progress)
    programs.node.answers = False
    monkeypatch.setattr("cinderbank.kube.jobs.FORCE_AFTER_SECONDS", -1.0)
    monkeypatch.setattr("cinderbank.kube.jobs.END_WAIT_SECONDS", 120.0)
    programs.forget("one")
    assert programs.found("pods") == []
    programs.node.answers = True
    until(lambda: programs.node.running() == 0, 120, "the end of its process")


@pytest.mark.parametrize("kind", [of_jobs.CHECK])
def test_a_long_result_is_read_from_the_log(programs: JobPrograms, kind: of_jobs.JobKind) -> None:
    ended = CheckEnded(replace(CHECKED, examples=CHECKED.examples * 20), ("x" * 500,) * 10)
    assert len(of_jobs.termination_message(ended)) <= of_jobs.MAX_TERMINATION_MESSAGE_BYTES
    assert programs.outcome(saying(ended), CHECK) == ended
