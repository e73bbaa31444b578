"""The servers of parts `cluster` and `recovery`. They count requests, and use as little of the machine as possible."""

import json
import re
import threading
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import Any

import urllib3

from cinderbank.bank.store.interface import Body, ListingRow
from cinderbank.kube.jobs import TEMPLATE
from tests.bench import names
from tests.bench.forked_job import JOB_USER_AGENT, ForkServer
from tests.bench.versions import Version
from tests.environment.cluster import ApiError, Cluster
from tests.fakes import s3_server
from tests.fakes.object_store import MemoryStore
from tests.fakes.small_cloud import RestoringCloud
from tests.fixtures import stand_in_node
from tests.fixtures.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE
from tests.ui.api_server import api_server
from tests.unit.openstack.cloud import PROJECT, Answer, Request, Reset, Silence

OPERATOR_USER = f"system:serviceaccount:{OPERATOR_NAMESPACE}:{OPERATOR_ACCOUNT}"
CLI_ACCOUNT = "administrator"
"""The CLI uses a ServiceAccount, because the audit log has only their requests."""
CLI_USER = f"system:serviceaccount:{OPERATOR_NAMESPACE}:{CLI_ACCOUNT}"
COUNTED_USERS = {OPERATOR_USER: names.KUBERNETES, CLI_USER: names.KUBERNETES_FROM_CLI}
CONTROLLER_MANAGER = "cluster-a.kube-controller-manager"
SERVICES = {"identity": names.KEYSTONE, "volume": names.CINDER, "image": names.GLANCE}


class RequestCounts:
    """Counts by `SERVICE: REQUEST`. The service of a job's request is `SERVICE from Jobs`. Thread-safe."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._lock = threading.Lock()

    def add(self, service: str, what: str, request: Request | s3_server.Request, count: int = 1) -> None:
        is_from_job = JOB_USER_AGENT in request.headers.values()
        with self._lock:
            self._counts[f"{service}{names.FROM_JOBS * is_from_job}: {what}"] += count

    def append(self, request: s3_server.Request) -> None:
        """Count a request to S3. This replaces the list in which the server keeps all requests with their bodies."""
        verb = request.method if request.key else {"GET": "LIST", "POST": "DELETE"}.get(request.method, request.method)
        path = (request.key or request.query.get("prefix", "")).split("/")[2:]
        path = path[2:] if path[:1] == ["sites"] and len(path) > 2 else path
        self.add(names.S3, " ".join((verb, *path[:1])).strip(), request)

    def read(self) -> Counter[str]:
        with self._lock:
            return self._counts.copy()


def kubernetes_requests(audit_lines: Iterable[str], began_at: datetime, ended_at: datetime) -> Counter[str]:
    """Count the requests of the operator and the CLI in an audit log. A watch has two events there, and counts once."""
    requests = {}
    for event in (json.loads(line) for line in audit_lines if line.endswith("\n")):  # the last may be incomplete
        received_at = datetime.fromisoformat(event["requestReceivedTimestamp"])
        service = COUNTED_USERS.get(event["user"]["username"])
        if service and began_at <= received_at < ended_at:
            target = event.get("objectRef", {})
            resource = "/".join(filter(None, (target.get("resource", "discovery"), target.get("subresource"))))
            scope = " (whole cluster)" * (event["verb"] == "list" and "namespace" not in target)
            requests[event["auditID"]] = f"{service}: {event['verb']} {resource}{scope}"
    return Counter(requests.values())


class CountingCloud(RestoringCloud):
    def __init__(self, volume_ids: Iterable[str], counts: RequestCounts) -> None:
        super().__init__(volume_ids)
        self._counts, self._source_count = counts, len(self.things["volumes"])
        self.peak_temporary_volumes = 0
        self.first_job_at: datetime | None = None
        """The time of the first request from a Job. Only the Jobs of transfers use the cloud."""

    @property
    def temporary_resources(self) -> int:
        return sum(map(len, self.things.values())) - self._source_count - len(self.made_of)

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        if self.first_job_at is None and JOB_USER_AGENT in request.headers.values():
            self.first_job_at = datetime.now(UTC)
        answer = super().answer_to(request)
        self.requests.clear()
        temporary_volumes = len(self.things["volumes"]) - self._source_count - len(self.made_of)
        self.peak_temporary_volumes = max(self.peak_temporary_volumes, temporary_volumes)
        _, service, *parts = re.sub(r"[0-9a-f-]{36}", "ID", request.path).split("/")
        path = "/".join(each for each in parts[1:] if each != PROJECT)
        what = f"{request.method} /{path}" + "".join(f" by {it}" for it in ("name", "metadata") if it in request.query)
        self._counts.add(SERVICES[service], what, request)
        if path == "volumes/detail":
            self._counts.add("Volumes in responses", what, request, len(answer.body["volumes"]))
        return answer


class IndexedStore(MemoryStore):
    """Has the machine's time, and lists PREFIX/NAMESPACE/ without reading the keys of other namespaces."""

    def __init__(self) -> None:
        super().__init__()
        self._keys: dict[tuple[str, ...], set[str]] = defaultdict(set)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        with self._lock:
            self.now = datetime.now(UTC)
            self._keys[*key.split("/")[:2]].add(key)
            return super().put(key, body, if_absent)

    def _rows(self, prefix: str, delimiter: str, start_after: str) -> list[ListingRow]:
        if prefix.count("/") < 2:
            return super()._rows(prefix, delimiter, start_after)
        part = MemoryStore()
        part.objects = {key: self.objects[key] for key in self._keys[*prefix.split("/")[:2]] if key in self.objects}
        part.modified = self.modified
        return part._rows(prefix, delimiter, start_after)


class PooledCluster(Cluster):
    """Keeps its connections open, because a TLS handshake costs more than a request."""

    @cached_property
    def _pool(self) -> urllib3.PoolManager:
        return urllib3.PoolManager(maxsize=4, ssl_context=self.admin_context())

    def request(self, method: str, path: str, body: Mapping[str, Any] | None = None, timeout_s: float = 120) -> Any:
        headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        answer = self._pool.request(method, self.server + path, json=body, headers=headers, timeout=timeout_s)
        if answer.status >= 400:
            raise ApiError(answer.status, "", answer.data.decode(errors="replace"))
        return answer.json()

    def audit_lines(self) -> Iterator[str]:
        for path in sorted(self.folder.glob("audit*.log")):
            with open(path) as file:
                yield from file


@dataclass(kw_only=True)
class ForkingNode(stand_in_node.StandInNode):
    jobs: ForkServer

    def _start(self, pod: Mapping[str, Any]) -> stand_in_node._Pod | None:
        folder, [container] = self.folder / pod["metadata"]["name"], pod["spec"]["containers"]
        if (places := self._mount(pod)) is None:
            return None
        (folder / "termination-log").touch()
        job = self.jobs.start([stand_in_node._local(each, places) for each in container["args"]], folder / "log")
        return stand_in_node._Pod(folder, job, stand_in_node._now())


@contextmanager
def new_cluster(folder: Path, version: Version) -> Iterator[PooledCluster]:
    """Start an empty cluster with the permissions for ClusterBackupBanks, and a node for the operator's Jobs."""
    with ExitStack() as opened:
        jobs = ForkServer(version.environment)
        opened.callback(jobs.close)
        test_env = opened.enter_context(api_server(folder, version.tree))
        opened.callback(test_env.supervisor.kill, CONTROLLER_MANAGER)
        test_env.supervisor.start(CONTROLLER_MANAGER)
        cluster = PooledCluster("a", test_env.state, test_env.ports)
        for name in ("persistent-volumes.yaml", "cluster-banks.yaml"):
            cluster.run_kubectl("apply", "--server-side", "-f", str(version.tree / "deploy" / name))
        cluster.run_kubectl("create", "serviceaccount", CLI_ACCOUNT, "--namespace", OPERATOR_NAMESPACE)
        cluster.run_kubectl(
            "create", "clusterrolebinding", CLI_ACCOUNT, "--clusterrole=cluster-admin", "--user", CLI_USER
        )
        test_env.wait_ready(CONTROLLER_MANAGER)
        node = ForkingNode(cluster, OPERATOR_NAMESPACE, folder / "pods", "node", jobs=jobs)
        path = f"/api/v1/namespaces/{OPERATOR_NAMESPACE}/podtemplates/{TEMPLATE}"
        cluster.request("PATCH", path, {"template": {"spec": {"schedulerName": node.name}}})
        node.start()
        opened.callback(node.close)
        yield cluster
