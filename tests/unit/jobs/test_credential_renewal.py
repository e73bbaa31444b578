"""A running job gets renewed S3 keys from its runner. tests/contract/jobs does that with real Jobs."""

import copy
import json
import re
import threading
from base64 import b64decode
from contextlib import closing
from dataclasses import replace
from queue import SimpleQueue

import pytest

from cinderbank.errors import Forbidden, Unavailable
from cinderbank.facts import JobFailed, JobRunning
from cinderbank.jobs.credential_renewal import job_file_with_new_keys
from cinderbank.jobs.job import CHECK, TRANSFER, Job, JobAccess
from cinderbank.jobs.processes import JobProcesses
from cinderbank.kube.jobs import IDENTITY_VOLUME, KubeJobs
from cinderbank.ports.jobs import CheckEnded, CheckRequest
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.web_identity import WebIdentity
from tests.fakes.backups import SITE, back_up, sample
from tests.fakes.s3_server import serving
from tests.fakes.sts import ROLE, Expiring, signer
from tests.unit.kube.test_jobs import HOME, JOB, KEY, REQUEST, SECRETS, TEMPLATE, KubeWithPodTemplate, ended

OLD, NEW = S3Credentials("old", "old-secret", "old-token"), S3Credentials("new", "new-secret", "new-token")
HERE, THERE = S3Location("https://s3.example.org", "here"), S3Location("https://s3.example.org", "there")
IDENTITY = WebIdentity(ROLE, "/token", "https://sts.example.org")


def access(keys, location=HERE, **more):
    return JobAccess(BankConfig(location, keys, SITE, **more), renewal_seconds=120)


@pytest.mark.usefixtures("preloaded")
def test_a_process_goes_on_with_keys_that_come_after_its_own_have_expired(tmp_path):
    expired, ends = threading.Event(), SimpleQueue()
    with serving() as s3, closing(JobProcesses(CHECK, tmp_path, 1, lambda key: None, ends.put)) as runner:
        back_up(s3.store, sample("tzr"))
        s3.rules.append(Expiring(4, expired.set))
        runner.of("one", access(OLD, s3.location())).start(CheckRequest("full"))
        assert expired.wait(120)
        jobs = runner.of("one", access(NEW, s3.location()))
        ends.get(timeout=120)
        facts = jobs.observe()
    assert isinstance(facts, CheckEnded) and facts.progress.ok == 1
    assert signer(s3.requests[-1]) == ("new", "new-token")
    assert not list(tmp_path.iterdir())


def test_only_stored_keys_change_and_only_for_the_same_place():
    old = replace(access(OLD), target=access(OLD, THERE).bank)
    file = Job(request=REQUEST, access=old).model_dump_json().encode()
    for other in (old, access(NEW, THERE), access(IDENTITY)):
        assert job_file_with_new_keys(file, other) is None
    new = replace(access(OLD, read_only=True), target=access(NEW, THERE, read_only=True).bank)
    assert Job.model_validate_json(job_file_with_new_keys(file, new)).access == replace(
        old, target=access(NEW, THERE).bank
    )


@pytest.fixture
def cluster():
    return KubeWithPodTemplate()


@pytest.fixture
def runner(cluster):
    with closing(KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as found:
        yield found


def key_in_secret(cluster):
    [secret] = cluster.list_all(SECRETS)
    return json.loads(b64decode(secret["data"]["job.json"]))["access"]["bank"]["credentials"]["access_key"]


def test_the_next_operator_renews_a_job_once_and_hides_all_its_secrets(cluster, runner):
    runner.start(KEY, access(OLD), REQUEST)
    with closing(KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as successor:
        for _ in range(3):
            successor.observe(KEY, access(NEW))
        assert (key_in_secret(cluster), [verb for verb, _ in cluster.writes].count("patch")) == ("new", 1)
        cluster.pod("Failed", ended(75, JobFailed("X", "old-secret old-token new-secret new-token", retryable=True)))
        assert set(successor.observe(KEY, access(NEW)).message.split()) == {"<secret>"}


@pytest.mark.parametrize(("error", "key", "warnings"), [(Forbidden("no"), "old", 1), (Unavailable("later"), "new", 0)])
def test_a_job_runs_on_if_its_secret_cannot_be_changed(cluster, runner, caplog, error, key, warnings):
    runner.start(KEY, access(OLD), REQUEST)
    cluster.failing["patch"] = error
    assert all(isinstance(runner.observe(KEY, access(NEW)), JobRunning) for _ in range(2))
    cluster.failing.clear()
    runner.observe(KEY, access(NEW))
    assert (key_in_secret(cluster), len(re.findall(r"WARNING.*\bpatch\b.*Secret", caplog.text))) == (key, warnings)


@pytest.mark.parametrize("keys", [OLD, IDENTITY])
def test_only_a_job_with_a_web_identity_has_the_token(cluster, runner, keys):
    template = copy.deepcopy(TEMPLATE)
    template["spec"]["volumes"].append({"name": IDENTITY_VOLUME})
    template["spec"]["containers"][0]["volumeMounts"].append({"name": IDENTITY_VOLUME})
    cluster.put(f"/api/v1/{HOME}/podtemplates/cinderbank-job", {"template": template})
    runner.start(KEY, access(keys), REQUEST)
    assert str(cluster.objects[JOB]).count(IDENTITY_VOLUME) == (2 if keys is IDENTITY else 0)
    [secret] = cluster.list_all(SECRETS)
    assert Job.model_validate_json(b64decode(secret["data"]["job.json"])).access == access(keys)
