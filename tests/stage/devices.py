"""Real nodes with Cinder volumes, on which an operator that is a process of this machine runs its Jobs.

The nodes belong to each site's first project, so use a Stage without `own_project`.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from cinderbank.kube.jobs import TEMPLATE
from tests.rig import devices, node
from tests.rig.up import up
from tests.stage import image
from tests.stage.operator_process import ROOT
from tests.stage.site import OPERATOR_NAMESPACE, Site, Stage


def are_running(stage: Stage) -> bool:
    return all(stage.rig.supervisor.is_running(each.name) for each in devices.services(stage.rig))


@contextmanager
def nodes(stage: Stage) -> Iterator[None]:
    """Start the part `devices` unless it runs. Other tests expect clusters without nodes, so it is then removed again."""
    if are_running(stage):
        yield
        return
    up(only=("devices",))
    try:
        yield
    finally:
        devices.remove(stage.rig)


@contextmanager
def plain_node(stage: Stage) -> Iterator[None]:
    """Like `nodes`, but only site A gets a node, and no volume can be attached to it."""
    if all(stage.rig.supervisor.is_running(each.name) for each in node.services(stage.rig)):
        yield
        return
    up(only=("node",))
    try:
        yield
    finally:
        node.remove(stage.rig)


def empty_cluster(stage: Stage) -> None:
    """Replace the cluster of site A by an empty one without a node."""
    (devices if are_running(stage) else node).remove(stage.rig)


def install_job_image(site: Site) -> None:
    """Like `site.install`, but Jobs run the code of this tree, and no operator runs in the cluster."""
    site.install()
    system = site.namespace(OPERATOR_NAMESPACE)
    system.run("scale", "deployment", "--all", "--replicas=0")
    change = {"template": {"spec": {"containers": [{"name": "job", "image": image.push(site.stage.rig)}]}}}
    system.run("patch", "podtemplate", TEMPLATE, "--patch", json.dumps(change))


def install(site: Site) -> dict[str, str]:
    """Like `install_job_image`, with the permissions for PVs. Returns the settings for `site.operator`."""
    install_job_image(site)
    site.install_persistent_volumes()
    auth_url = site.stage.rig.site(site.letter).auth_url
    return {"CINDERBANK_JOB_RUNNER": "kubernetes", "CINDERBANK_CSI_AUTH_URLS": auth_url}


def enable(site: Site) -> dict[str, str]:
    """Like `install`, and the operator may attach volumes to its Jobs."""
    settings = install(site)
    site.namespace(OPERATOR_NAMESPACE).run("apply", "--server-side", "-f", str(ROOT / "deploy/devices.yaml"))
    return {**settings, "CINDERBANK_DEVICES": "true"}


@contextmanager
def node_down(site: Site) -> Iterator[None]:
    """Kill the node with all its containers, and boot it at the end. Its volumes stay attached."""
    supervisor, name = site.stage.rig.supervisor, f"{site.cluster.name}.{node.NAME}"
    supervisor.kill(name)
    try:
        yield
    finally:
        supervisor.start(name)
        supervisor.wait_ready(name)
