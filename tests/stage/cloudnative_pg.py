"""Runs the real controller of CloudNativePG as a process, without its admission webhooks."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.rig import gobuild
from tests.stage.controllers import installed_crds, running
from tests.stage.namespace import Namespace
from tests.stage.site import Site

MODULE = "github.com/cloudnative-pg/cloudnative-pg"


@contextmanager
def controller(site: Site, home: Namespace, folder: Path) -> Iterator[None]:
    """It serves only this namespace. At the end its CRDs are deleted, and with them its Clusters."""
    rig = site.stage.rig
    binary = gobuild.build(gobuild.CLOUDNATIVE_PG, rig.cache, rig.say) / "cloudnative-pg"
    crds = gobuild.source_of(gobuild.CLOUDNATIVE_PG, MODULE, rig.cache) / "config/crd/bases"
    (folder / "operator").mkdir(parents=True)
    (folder / "operator/manager_amd64").symlink_to(binary)
    settings = {
        "KUBECONFIG": str(home.kubeconfig),
        "OPERATOR_NAMESPACE": home.name,
        "WATCH_NAMESPACE": home.name,
        "WEBHOOK_CERT_DIR": str(site.cluster.pki_folder),  # its server needs some apiserver.crt to start
        "PLUGIN_SOCKET_DIR": str(folder / "plugins"),
    }
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    command = [str(binary), "controller", "--metrics-bind-address=0", f"--webhook-port={port}"]
    with installed_crds(home, crds), running(site, command, folder, settings):
        try:
            yield
        finally:
            print(home.run("get", "clusters.postgresql.cnpg.io,job,pod,pvc"))
