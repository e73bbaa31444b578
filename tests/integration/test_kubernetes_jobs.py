"""Runs checks of a bank as Kubernetes Jobs, with a real operator, API server and S3 server.

The test environment has no kubelet, so a StandInNode runs the Pods as processes.
"""

import json
from collections.abc import Iterator

import pytest

from cinderbank.kube.jobs import KIND_LABEL, OBJECT_ANNOTATION
from cinderbank.stores.s3.store import S3Store
from tests.fixtures.cloud import until
from tests.fixtures.gate import Gate, Hold
from tests.fixtures.namespace import Namespace, Object, condition
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite
from tests.fixtures.stand_in_node import StandInNode, node_for_jobs
from tests.integration.test_bank_check import LIMIT_SECONDS, a_check, ended, home, intact, store  # noqa: F401

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture(scope="module")
def node(site: RealSite, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StandInNode]:
    with node_for_jobs(site, tmp_path_factory.mktemp("node")) as found:
        yield found


@pytest.fixture(scope="module")
def operator(site: RealSite, home: Namespace, store: S3Store, node: StandInNode) -> Iterator[OperatorProcess]:  # noqa: F811
    running = site.operator(
        {
            "CINDERBANK_NAMESPACES": home.name,
            "CINDERBANK_JOB_RUNNER": "kubernetes",
            "CINDERBANK_BLOCKED_RETRY_SECONDS": "2",
            "CINDERBANK_RESYNC_INTERVAL_SECONDS": "5",
        }
    )
    running.log = site.stage.test_env.log(f"operator-{home.name}")
    running.start()
    s3 = site.stage.environment
    home.secret("bank", {"access-key-id": s3["S3_ACCESS_KEY"], "secret-access-key": s3["S3_SECRET_KEY"]})
    home.apply(site.bank("main", prefix=home.name))
    yield running
    assert running.stop() == 0


def found(site: RealSite, plural: str, check: str) -> list[Object]:
    """The Jobs, Pods or Secrets of a BankCheck."""
    namespace = site.namespace(OPERATOR_NAMESPACE)
    items = {
        kind: json.loads(namespace.run("get", kind, "-l", f"{KIND_LABEL}=check", "-o", "json"))["items"]
        for kind in {"jobs", plural}
    }
    jobs = [job for job in items["jobs"] if job["metadata"]["annotations"][OBJECT_ANNOTATION].endswith(f"/{check}")]
    uids = {job["metadata"]["uid"] for job in jobs}
    if plural == "jobs":
        return jobs
    return [
        each for each in items[plural] if uids & {owner["uid"] for owner in each["metadata"].get("ownerReferences", ())}
    ]


def is_complete(job: Object) -> bool:
    return any(
        each["type"] == "Complete" and each["status"] == "True" for each in job["status"].get("conditions") or ()
    )


def start_check(site: RealSite, home: Namespace, name: str) -> Object:  # noqa: F811
    """Create a BankCheck. Returns its Job."""
    home.apply(a_check(name, level="Full"))
    home.wait("bchk", name, lambda o: o.get("status", {}).get("phase") == "Running", seconds=LIMIT_SECONDS)
    [job] = found(site, "jobs", name)
    return job


def test_secrets_are_only_in_the_secret_of_the_job(
    site: RealSite,
    home: Namespace,  # noqa: F811
    operator: OperatorProcess,
    node: StandInNode,
) -> None:
    node.answers = False
    try:
        job = start_check(site, home, "secret")
        until(lambda: found(site, "pods", "secret"), LIMIT_SECONDS, "the Pod")
        assert site.stage.environment["S3_SECRET_KEY"] not in json.dumps([job, *found(site, "pods", "secret")])
        [secret] = found(site, "secrets", "secret")
        assert list(secret["data"]) == ["job.json"]
    finally:
        node.answers = True
    assert intact(ended(home, "secret")) == "True"
    name = secret["metadata"]["name"]
    site.namespace(OPERATOR_NAMESPACE).wait_gone("secret", name, seconds=LIMIT_SECONDS)


@pytest.mark.parametrize(
    "ends_first",
    [pytest.param(True, marks=pytest.mark.nightly), False],
    ids=["job-ends-first", "operator-starts-first"],
)
def test_a_job_outlives_its_operator(
    site: RealSite,
    home: Namespace,  # noqa: F811
    operator: OperatorProcess,
    node: StandInNode,
    ends_first: bool,
) -> None:
    name = f"outlives-{ends_first}".lower()
    node.answers = False
    try:
        job = start_check(site, home, name)
        operator.kill()
        if not ends_first:
            operator.start()
            assert [each["metadata"]["uid"] for each in found(site, "jobs", name)] == [job["metadata"]["uid"]]
    finally:
        node.answers = True
    if ends_first:
        until(lambda: all(map(is_complete, found(site, "jobs", name))), LIMIT_SECONDS, "the end of the Job")
        operator.start()
    status = ended(home, name)
    assert (status["phase"], intact(status), status["progress"]["ok"]) == ("Completed", "True", 2)
    assert status["attempts"] == 1
    until(lambda: not found(site, "jobs", name), LIMIT_SECONDS, "the deletion of the Job")


@pytest.mark.parametrize("is_killed", [False, True], ids=["operator-runs", "no-operator-runs"])
@pytest.mark.nightly
def test_the_job_of_a_deleted_object_ends(
    site: RealSite,
    home: Namespace,  # noqa: F811
    operator: OperatorProcess,
    node: StandInNode,
    is_killed: bool,
) -> None:
    """A BankCheck has no finalizer, so it can be gone before an operator sees its deletion."""
    name = f"deleted-{is_killed}".lower()
    node.answers = False
    try:
        start_check(site, home, name)
        if is_killed:
            operator.kill()
        home.run("delete", "bchk", name)
        if is_killed:
            operator.start()
        until(lambda: not found(site, "jobs", name), LIMIT_SECONDS, "the deletion of the Job")
    finally:
        node.answers = True


@pytest.mark.nightly
def test_an_evicted_pod_is_replaced(
    site: RealSite,
    home: Namespace,  # noqa: F811
    operator: OperatorProcess,
    node: StandInNode,
) -> None:
    gate = Gate(site.stage.environment["S3_ENDPOINT"])
    try:
        home.apply(site.bank("gated", prefix=home.name, endpoint=gate.url))
        with gate.holding(Hold("GET", "/chunks/")) as hold:
            home.apply(a_check("evicted", level="Full", bankRef={"name": "gated"}))
            hold.wait()
            node.drain()
            home.wait("bchk", "evicted", lambda o: "PodLost" in str(o.get("status")), seconds=LIMIT_SECONDS)
        status = ended(home, "evicted")
        assert (status["phase"], intact(status), status["attempts"]) == ("Completed", "True", 2)
    finally:
        home.delete("bank", "gated")
        gate.close()


@pytest.mark.nightly
def test_a_pod_that_a_quota_refuses_is_named(site: RealSite, home: Namespace, operator: OperatorProcess) -> None:  # noqa: F811
    """Only an Event of the Job says so."""
    system = site.namespace(OPERATOR_NAMESPACE)

    def is_named(check: Object) -> bool:
        ready = condition(check, "Ready")
        return ready.get("reason") == "PodNotStarted" and "quota: no-pods" in ready["message"]

    system.run("create", "quota", "no-pods", "--hard=pods=0")
    try:
        until(lambda: system.run("get", "quota", "no-pods", "-o=jsonpath={.status.hard}"), LIMIT_SECONDS, "the quota")
        home.apply(a_check("refused", level="Full"))
        home.wait("bchk", "refused", is_named, seconds=LIMIT_SECONDS)
    finally:
        system.run("delete", "quota", "no-pods")
    assert intact(ended(home, "refused")) == "True"
