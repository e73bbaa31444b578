"""Two operators run in one namespace: only one works, and the other takes over."""

import os
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from cinderbank.kube.leader_election import LEASE_NAME
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Namespace, Object
from tests.fixtures.operator_process import ROOT, OperatorProcess
from tests.fixtures.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE, RealSite, RealSites, backup
from tests.integration.test_operator_process import LIMIT_SECONDS, VOLUME, metric

pytestmark = pytest.mark.timeout(1200)

WAITING_CALLS = {"poll": 7, "futex": 202, "restart_syscall": 219, "clock_nanosleep": 230, "epoll_wait": 232}
"""The numbers of these system calls on x86_64."""

AS_POD = """
mount -t tmpfs tmpfs /var/run/
mkdir -p /var/run/secrets/kubernetes.io/serviceaccount
cp "$0"/* /var/run/secrets/kubernetes.io/serviceaccount
exec "$@"
"""


@pytest.fixture(scope="module")
def site(stage: RealSites) -> RealSite:
    """Installed only if it is not yet: this file needs no more than the kinds and the ClusterRole."""
    found = stage.site("a")
    if found.namespace("default").get("clusterrole", f"cinderbank-operator:{OPERATOR_NAMESPACE}") is None:
        found.install()
    return found


@pytest.fixture
def home(site: RealSite) -> Iterator[Namespace]:
    """The operators are in the namespace that they serve, with the permissions that deploy/ gives them there."""
    found = site.namespace(f"replicas-{os.urandom(3).hex()}")
    found.create()
    text = (ROOT / "deploy/cinderbank.yaml").read_text()
    text = text.replace(f"namespace: {OPERATOR_NAMESPACE}", f"namespace: {found.name}")
    kinds = ("ServiceAccount", "Role", "RoleBinding")
    found.apply(*[each for each in yaml.safe_load_all(text) if each["kind"] in kinds], permissions(found))
    yield found
    found.delete("namespace", found.name)


def permissions(home: Namespace) -> Object:
    group = "rbac.authorization.k8s.io"
    return {
        "apiVersion": f"{group}/v1",
        "kind": "RoleBinding",
        "metadata": {"name": "cinderbank-operator"},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": f"cinderbank-operator:{OPERATOR_NAMESPACE}"},
        "subjects": [{"kind": "ServiceAccount", "name": OPERATOR_ACCOUNT, "namespace": home.name}],
    }


class Line(socketserver.ThreadingTCPServer):
    """Between an operator and the API server. Counts the bytes that the operator sends."""

    daemon_threads = True

    def __init__(self, port: int) -> None:
        self.upstream = ("127.0.0.1", port)
        self.sent_bytes = 0
        self.open = 0
        self.lock = threading.Lock()
        super().__init__(("127.0.0.1", 0), _Connection)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def count(self, sent_bytes: int = 0, opened: int = 0) -> None:
        with self.lock:
            self.sent_bytes += sent_bytes
            self.open += opened


class _Connection(socketserver.BaseRequestHandler):
    server: Line

    def handle(self) -> None:
        self.server.count(opened=1)
        with socket.create_connection(self.server.upstream) as upstream:
            threading.Thread(target=self._answer, args=(upstream,), daemon=True).start()
            with suppress(OSError):
                while data := self.request.recv(65_536):
                    self.server.count(len(data))
                    upstream.sendall(data)
            with suppress(OSError):
                upstream.shutdown(socket.SHUT_RDWR)  # `close` alone does not wake the other thread
        self.server.count(opened=-1)

    def _answer(self, upstream: socket.socket) -> None:
        with suppress(OSError):
            while data := upstream.recv(65_536):
                self.request.sendall(data)
            self.request.shutdown(socket.SHUT_WR)


class Replica(OperatorProcess):
    """An operator that finds what the kubelet gives to a Pod."""

    def __init__(self, site: RealSite, home: Namespace, folder: Path) -> None:
        self.line = Line(site.cluster.port("kube-apiserver"))
        kubeconfig = site.cluster.kubeconfig_for_service_account(home.name, OPERATOR_ACCOUNT)
        [user] = yaml.safe_load(kubeconfig.read_text())["users"]
        folder.mkdir()
        (folder / "token").write_text(user["user"]["token"])
        (folder / "namespace").write_text(home.name)
        (folder / "ca.crt").write_bytes((site.cluster.pki_folder / "ca.crt").read_bytes())
        settings = {
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(self.line.server_address[1]),
            "CINDERBANK_NAMESPACES": home.name,
            "CINDERBANK_JOB_RUNNER": "processes",
            "CINDERBANK_BLOCKED_RETRY_SECONDS": "1",
            "CINDERBANK_LOG_FORMAT": "text",
        }
        super().__init__(folder / "none.kubeconfig", site.stage.test_env.log(f"{home.name}-{folder.name}"), settings)
        self.command = ["unshare", "--mount", "sh", "-euc", AS_POD, str(folder), *self.command]

    def leads(self) -> bool:
        try:
            return metric(self.fetch("/metrics"), "cinderbank_leader") == 1
        except OSError:  # it opens its port again when it takes over
            return False

    def freezes_while_idle(self) -> bool:
        """Send SIGSTOP, and take it back unless all threads wait: a request that has begun cannot be called back."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        calls = {each.read_text().split()[0] for each in Path(f"/proc/{self.process.pid}/task").glob("*/syscall")}
        if busy := calls - {*map(str, WAITING_CALLS.values())}:
            print("stopped in the system calls", busy)
            self.process.send_signal(signal.SIGCONT)
        return not busy


@pytest.fixture
def replicas(site: RealSite, home: Namespace, tmp_path: Path) -> Iterator[tuple[Replica, Replica]]:
    """The first one leads, the second one stands by."""
    first, second = Replica(site, home, tmp_path / "first"), Replica(site, home, tmp_path / "second")
    try:
        first.start()
        until(first.leads, LIMIT_SECONDS, "a leader")
        second.start()
        assert not second.leads()
        assert second.fetch("/healthz").strip() == "ok"
        yield first, second
    finally:
        for each in (first, second):
            each.kill()
            each.line.shutdown()
            each.line.server_close()


def works(home: Namespace, name: str) -> None:
    spec = {"cloudCredentialsRef": {"secretName": "absent", "cloudName": "x"}}
    home.apply(backup(name, source={"volumeID": VOLUME}, **spec))
    home.wait("vbk", name, lambda o: "absent" in str(o.get("status")), seconds=LIMIT_SECONDS)


def test_one_works_and_the_other_takes_over_when_it_is_killed(
    home: Namespace, replicas: tuple[Replica, Replica]
) -> None:
    first, second = replicas
    works(home, "one")
    assert metric(second.fetch("/metrics"), 'cinderbank_ticks_total{kind="VolumeBackup",result="retryable"}') == 0
    first.kill()
    began_at = time.monotonic()
    until(second.leads, LIMIT_SECONDS, "the second one")
    print(f"took over {time.monotonic() - began_at:.1f} s after a kill")
    works(home, "two")


@pytest.mark.nightly
def test_an_end_in_order_releases_the_lease(home: Namespace, replicas: tuple[Replica, Replica]) -> None:
    first, second = replicas
    works(home, "one")
    assert first.stop() == 0
    began_at = time.monotonic()
    assert "released the Lease" in first.log.read_text()
    until(second.leads, LIMIT_SECONDS, "the second one")
    print(f"took over {time.monotonic() - began_at:.1f} s after an end in order")
    works(home, "two")
    assert second.stop() == 0
    after = home.get("lease", LEASE_NAME)
    assert after is not None
    assert not after["spec"].get("holderIdentity")


@pytest.mark.nightly
def test_a_leader_that_was_stopped_for_too_long_sends_nothing_more(
    home: Namespace, replicas: tuple[Replica, Replica]
) -> None:
    first, second = replicas
    for number in range(10):  # each asks for its Secret again and again
        works(home, f"b{number}")
    assert first.process is not None
    until(first.freezes_while_idle, LIMIT_SECONDS, "a moment between two requests")
    until(second.leads, LIMIT_SECONDS, "the second one")
    sent_bytes = first.line.sent_bytes
    first.process.send_signal(signal.SIGCONT)
    assert first.process.wait(LIMIT_SECONDS) == signal.SIGALRM
    until(lambda: first.line.open == 0, LIMIT_SECONDS, "the end of its connections")
    assert first.line.sent_bytes == sent_bytes
    works(home, "next")


def test_process_1_of_a_container_can_be_ended_too() -> None:
    """Linux ignores signals to it that it does not handle."""
    code = "import time; from cinderbank.kube.leader_election import end_process_after; end_process_after(0.01); time.sleep(600)"
    done = subprocess.run(
        ["unshare", "--pid", "--fork", "--kill-child", sys.executable, "-c", code],
        env={**os.environ, "PYTHONPATH": str(ROOT / "operator")}, timeout=LIMIT_SECONDS,
    )  # fmt: skip
    assert done.returncode == signal.SIGALRM
