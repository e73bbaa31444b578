"""Gives each cluster a node to which Cinder volumes can be attached. An optional part: `up(only=("devices",))`.

Each node (node.py) is a Nova server of its site's first project. It runs the node side of the Cinder CSI driver
(csi-node.sh), and external-attacher joins the controller side (csi.py).
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.environment import apt, csi, gobuild, kubernetes, node
from tests.environment.openstack import nova, seed
from tests.environment.part import Part, start_all
from tests.environment.service import Service, ServiceFailed

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite
    from tests.environment.real_environment import RealEnvironment

NAME = "devices"
DRIVER = "cinder.csi.openstack.org"
ZONE = "nova"
PROGRAMS = (gobuild.CSI_ATTACHER, gobuild.CSI_REGISTRAR)
CSI_DRIVER = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "CSIDriver",
    "metadata": {"name": DRIVER},
    "spec": {"attachRequired": True, "podInfoOnMount": True},
}
CLOUD_CONF = """\
[BlockStorage]
node-volume-attach-limit = 25

[Metadata]
search-order = metadataService
"""
REGISTRATION_TIMEOUT_SECONDS = 300


def server_id(site: OpenStackSite) -> str:
    """Return the id of the Nova server that the site's node is."""
    return nova.server(site, seed.PROJECTS[site.letter][0], "node")


def announce(test_env: RealEnvironment) -> list[str]:
    return csi.announce(test_env, PROGRAMS) + node.announce(test_env)


def before_start(test_env: RealEnvironment) -> None:
    apt.ensure(test_env, ("iproute2", "e2fsprogs"))
    csi.build(test_env, PROGRAMS)
    for site in test_env.sites:
        node.before_start(test_env, site.letter)
    with ThreadPoolExecutor() as pool:
        list(pool.map(_make_server, test_env.sites))


def services(test_env: RealEnvironment) -> list[Service]:
    """Without the node of site A, which the part `node` lists."""
    attachers = [csi.sidecar(site, "attacher", "--timeout=3m", "--default-fstype=ext4") for site in test_env.sites]
    return attachers + node.services(test_env, "b")


def start(test_env: RealEnvironment) -> None:
    start_all(test_env, node.services(test_env) + services(test_env))
    deadline = time.monotonic() + REGISTRATION_TIMEOUT_SECONDS
    for cluster in kubernetes.clusters(test_env):
        while DRIVER not in json.dumps(cluster.request("GET", "/apis/storage.k8s.io/v1/csinodes")):
            if time.monotonic() > deadline:
                raise ServiceFailed(f"the CSI driver has not registered. Log: {test_env.log(f'{cluster.name}.node')}")
            time.sleep(0.5)


def remove(test_env: RealEnvironment) -> None:
    """End the nodes and the driver, and replace both clusters by empty ones. Nova keeps running."""
    for service in services(test_env) + csi.services(test_env):
        test_env.supervisor.kill(service.name)
    for site in test_env.sites:
        node.remove(test_env, site.letter)
        site.admin.call("DELETE", f"{site.compute_url}/servers/{server_id(site)}")


def part() -> Part:
    return replace(Part.of_module(sys.modules[__name__], needs=(nova.NAME, csi.NAME, node.NAME)), optional=True)


def _make_server(site: OpenStackSite) -> None:
    cluster = kubernetes.cluster(site.test_env, site.letter)
    folder = node.server_folder(cluster)
    if (folder / "disks").exists():
        return
    site.test_env.supervisor.kill(f"{cluster.name}.{node.NAME}")  # it looks for the folder when it boots
    cluster.run_kubectl("apply", "--server-side", "-f", "-", stdin=json.dumps(CSI_DRIVER))
    server = server_id(site)
    metadata = folder / "openstack" / "latest" / "meta_data.json"
    metadata.parent.mkdir(parents=True, exist_ok=True)
    metadata.write_text(json.dumps({"uuid": server, "availability_zone": ZONE}))
    (folder / "cloud.conf").write_text(CLOUD_CONF)
    nova.disks_of(site, server).mkdir(parents=True, exist_ok=True)
    (folder / "disks").symlink_to(nova.disks_of(site, server))
