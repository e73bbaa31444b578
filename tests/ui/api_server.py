"""A real API server without an operator, which its user may fill and stop."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.environment import kubernetes
from tests.environment.paths import CLONE
from tests.environment.rig import Rig
from tests.fixtures.namespace import Namespace
from tests.fixtures.site import install

ETCD, API_SERVER = "cluster-a.etcd", "cluster-a.kube-apiserver"


@contextmanager
def api_server(folder: Path, tree: Path = CLONE) -> Iterator[Rig]:
    """Cluster a of a rig of its own, with the kinds and roles of this source tree."""
    rig = Rig.make(folder)
    kubernetes.before_start(rig)
    try:
        for name in (ETCD, API_SERVER):
            rig.supervisor.start(name)
            rig.wait_ready(name)
        cluster = kubernetes.cluster(rig, "a")
        install(Namespace(cluster.kubectl, cluster.kubeconfig, "cinderbank-system"), tree)
        yield rig
    finally:
        for name in (API_SERVER, ETCD):
            rig.supervisor.kill(name)
