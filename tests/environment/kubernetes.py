"""Starts a Kubernetes control plane for each site: etcd, API server and controller manager.

They are the real ones: CRD validation by CEL, RBAC, garbage collection, Jobs that make their Pods,
PVCs that bind to volumes. A Pod stays Pending: scheduler and node are an optional part, node.py.

Tests get a cluster by `cluster(rig, "a")`; its `kubeconfig` is the administrator's, and
`kubeconfig_for_service_account` gives one with exactly the permissions that the RBAC of deploy/ grants.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.environment import conda, loopback
from tests.environment.cluster import Cluster
from tests.environment.part import Environment
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

SITES = ("a", "b")
PROGRAMS = {
    conda.ETCD: ("etcd",),
    conda.KUBERNETES: ("kube-apiserver", "kube-controller-manager"),
    # kubectl promises to work with servers one minor version away; machines often have an older one.
    conda.KUBECTL: ("kubectl",),
}
ISSUER = "https://kubernetes.default.svc"


def cluster(test_env: RealEnvironment, site: str) -> Cluster:
    """The cluster of site "a" or "b"."""
    return Cluster(site, test_env.state, test_env.ports)


def clusters(test_env: RealEnvironment) -> list[Cluster]:
    return [cluster(test_env, site) for site in SITES]


def announce(test_env: RealEnvironment) -> list[str]:
    return conda.announce(test_env.cache, *PROGRAMS)


def before_start(test_env: RealEnvironment) -> None:
    """Services start what is linked in .rig/bin."""
    for requirement, binaries in PROGRAMS.items():
        conda.link(requirement, binaries, test_env.cache, test_env.state / "bin", test_env.say)
    for each in clusters(test_env):
        each.prepare()


def services(test_env: RealEnvironment) -> list[Service]:
    return [
        service
        for each in clusters(test_env)
        for service in (_etcd(each), _api_server(each), _controller_manager(each))
    ]


def start(test_env: RealEnvironment) -> None:
    """In two steps: a controller manager that finds no API server for 10 s gives up."""
    later = ".kube-controller-manager"
    names = [service.name for service in services(test_env)]
    for step in (
        [name for name in names if not name.endswith(later)],
        [name for name in names if name.endswith(later)],
    ):
        for name in step:
            test_env.supervisor.start(name)
        for name in step:
            test_env.wait_ready(name)


def environment(test_env: RealEnvironment) -> Environment:
    found = {"KUBECTL": (str(test_env.state / "bin" / "kubectl"), "of the clusters' own version")}
    for each in clusters(test_env):
        remark = f"administrator of the cluster of site {each.site}, {each.server}"
        found[f"KUBECONFIG_{each.site.upper()}"] = (str(each.kubeconfig), remark)
    return found


def _etcd(cluster: Cluster) -> Service:
    client = f"http://127.0.0.1:{cluster.port('etcd-client')}"
    peer = f"http://127.0.0.1:{cluster.port('etcd-peer')}"
    return _service(
        cluster,
        "etcd",
        f"--data-dir={cluster.folder / 'etcd'}",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}",
        "--log-level=warn",
        # What a killed process wrote is in the page cache and stays; only a power cut loses it.
        "--unsafe-no-fsync",
        ports=("etcd-client", "etcd-peer"),
        ready=lambda: loopback.answers(f"{client}/health"),
    )


def _api_server(cluster: Cluster) -> Service:
    return _service(
        cluster,
        "kube-apiserver",
        f"--etcd-servers=http://127.0.0.1:{cluster.port('etcd-client')}",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        f"--secure-port={cluster.port('kube-apiserver')}",
        f"--tls-cert-file={cluster.pki_folder / 'apiserver.crt'}",
        f"--tls-private-key-file={cluster.pki_folder / 'apiserver.key'}",
        f"--client-ca-file={cluster.pki_folder / 'ca.crt'}",
        f"--cert-dir={cluster.folder / 'kube-apiserver'}",
        f"--kubelet-client-certificate={cluster.pki_folder / 'apiserver.crt'}",
        f"--kubelet-client-key={cluster.pki_folder / 'apiserver.key'}",
        f"--service-account-issuer={ISSUER}",
        f"--service-account-key-file={cluster.pki_folder / 'service-accounts.pub'}",
        f"--service-account-signing-key-file={cluster.pki_folder / 'service-accounts.key'}",
        "--authorization-mode=RBAC",
        "--service-cluster-ip-range=10.0.0.0/24",
        "--allow-privileged=true",
        f"--audit-policy-file={cluster.audit_policy}",
        f"--audit-log-path={cluster.audit_log}",
        ports=("kube-apiserver",),
        ready=lambda: loopback.answers(f"{cluster.server}/readyz", cluster.admin_context()),
    )


def _controller_manager(cluster: Cluster) -> Service:
    port = cluster.port("kube-controller-manager")
    health = f"https://127.0.0.1:{port}/healthz?verbose"
    return _service(
        cluster,
        "kube-controller-manager",
        f"--kubeconfig={cluster.folder / 'kube-controller-manager.kubeconfig'}",
        "--bind-address=127.0.0.1",
        f"--secure-port={port}",
        f"--service-account-private-key-file={cluster.pki_folder / 'service-accounts.key'}",
        f"--root-ca-file={cluster.pki_folder / 'ca.crt'}",
        "--use-service-account-credentials=true",
        "--leader-elect=false",
        # Every controller asks for an account and a token of its own when it starts; the usual 20
        # requests a second make that take seconds.
        "--kube-api-qps=500",
        "--kube-api-burst=500",
        ports=("kube-controller-manager",),
        # Bare healthz is ok before any controller runs; the verbose one names those that do. The
        # account is what a namespace's first Pod needs.
        ready=lambda: (
            loopback.answers(health, loopback.unverified(), with_text=b"[+]job-controller ok")
            and cluster.has_default_service_account()
        ),
    )


def _service(
    cluster: Cluster, binary: str, *arguments: str, ports: tuple[str, ...], ready: Callable[[], bool]
) -> Service:
    name = f"{cluster.name}.{binary}"
    return Service(
        name=name,
        argv=(str(cluster.state / "bin" / binary), *arguments),
        cwd=cluster.folder,
        log=cluster.state / "log" / f"{name}.log",
        env={"GOGC": "200"},  # more memory, less CPU
        ready=ready,
        ports=tuple(cluster.port(port) for port in ports),
        ready_timeout_seconds=300,
    )
