"""A site for a ClusterBackupBank that needs no image and no node. Data is written and read in the storage back end."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.e2e.test_cluster_bank import LIMIT_SECONDS, volume_id
from tests.e2e.test_pvcs import STORAGE_CLASS, pvc_manifest
from tests.environment.up import up
from tests.fixtures.cloud import MIB, until
from tests.fixtures.cluster_bank import User
from tests.fixtures.docs import prepared
from tests.fixtures.namespace import Namespace, Object
from tests.fixtures.operator_process import ROOT
from tests.fixtures.shop import delete_with_volumes
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite

LABELS = {"app": "db"}
STATEFUL_SET: Object = {
    "apiVersion": "apps/v1",
    "kind": "StatefulSet",
    "metadata": {"name": "db"},
    "spec": {
        "selector": {"matchLabels": LABELS},
        "updateStrategy": {"type": "OnDelete"},  # Flux then does not wait for the Pod, which is never scheduled
        "template": {
            "metadata": {"labels": LABELS},
            "spec": {"schedulerName": "nobody", "containers": [{"name": "db", "image": "localhost/none"}]},
        },
        "volumeClaimTemplates": [pvc_manifest("table", "cinder")],
    },
}
TEAM_POLICY: Object = {
    "apiVersion": "cinderbank.io/v1alpha1",
    "kind": "VolumeBackupPolicy",
    "metadata": {"name": "db"},
    "spec": {"schedule": "0 0 29 2 *", "selector": {"persistentVolumeClaims": {"matchLabels": LABELS}}},
}


@contextmanager
def administrator(site: RealSite, folder: Path, namespaces: list[str], **variables: str) -> Iterator[User]:
    """Run the CSI provisioner, and the operator as a process. Deletes the namespaces and the bank at the end."""
    up(only=("csi",))
    system = site.namespace(OPERATOR_NAMESPACE)
    site.install()
    site.install_persistent_volumes()
    site.allow_replacing_pvcs()
    system.run("apply", "--server-side", "-f", str(ROOT / "deploy/cluster-banks.yaml"))
    system.apply(STORAGE_CLASS)
    auth_url = site.stage.test_env.site(site.letter).auth_url
    # Flux looks every five seconds, so it still sees each state that lasts until a retry.
    operator = site.operator({"CINDERBANK_CSI_AUTH_URLS": auth_url, "CINDERBANK_BLOCKED_RETRY_SECONDS": "15"})
    with ExitStack() as at_end:
        at_end.callback(operator.stop)
        operator.start()
        at_end.callback(system.run, "delete", "secret", "openstack", "cluster-s3", "cluster-key", "--ignore-not-found")
        at_end.callback(system.run, "delete", "clusterbackupbank", "cluster", "--ignore-not-found")
        for name in namespaces:
            at_end.callback(delete_with_volumes, site.namespace(name))
        at_end.callback(lambda: print(system.run("get", "cbank,bank,vbp,vbk,vrs,pvc", "-A", "-o", "wide")))
        yield User(system, prepared(folder, site), **variables)


def write_data(site: RealSite, home: Namespace, *pvcs: str) -> dict[str, str]:
    """Give each PVC new random data, and return the digests of their volumes."""
    for name in pvcs:
        found = volume_id(home, name)
        until(lambda it=found: site.cloud.volume(it).status == "available", LIMIT_SECONDS, f"the volume of {name}")
        site.stage.test_env.site(site.letter).write_volume(found, [(MIB, os.urandom(MIB))])
    return digests(site, home, *pvcs)


def digests(site: RealSite, home: Namespace, *pvcs: str) -> dict[str, str]:
    return {name: site.volume_sha256(volume_id(home, name)) for name in pvcs}


def wait_for_backups(home: Namespace, policy: str, count: int) -> None:
    """Wait until the policy has this many VolumeBackups, and all are Completed."""
    selector = f"--selector=cinderbank.io/policy={policy}"
    home.wait("vbp", policy, lambda _: len(home.items("vbk", selector)) == count, seconds=LIMIT_SECONDS)
    for each in home.items("vbk", selector):
        home.wait_phase("vbk", each["metadata"]["name"], "Completed", seconds=LIMIT_SECONDS)
