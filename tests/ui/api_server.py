"""A real API server without an operator, which its user may fill and stop."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.environment import kubernetes
from tests.environment.paths import CLONE
from tests.environment.real_environment import RealEnvironment
from tests.fixtures.namespace import Namespace
from tests.fixtures.site import install

ETCD, API_SERVER = "cluster-a.etcd", "cluster-a.kube-apiserver"


@contextmanager
def api_server(folder: Path, tree: Path = CLONE) -> Iterator[RealEnvironment]:
    """Cluster a of a test environment of its own, with the kinds and roles of this source tree."""
    test_env = RealEnvironment.make(folder)
    kubernetes.before_start(test_env)
    try:
        for name in (ETCD, API_SERVER):
            test_env.supervisor.start(name)
            test_env.wait_ready(name)
        cluster = kubernetes.cluster(test_env, "a")
        install(Namespace(cluster.kubectl, cluster.kubeconfig, "cinderbank-system"), tree)
        yield test_env
    finally:
        for name in (API_SERVER, ETCD):
            test_env.supervisor.kill(name)
