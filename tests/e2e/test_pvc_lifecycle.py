"""The whole life of a PVC, on real nodes: written by a Pod at A, backed up in use, restored at B, read by a Pod there."""

from collections.abc import Iterator

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, gone_from_cinder, pvc_manifest
from tests.fixtures import devices, image
from tests.fixtures.namespace import Namespace, Object
from tests.fixtures.site import RealSites, backup, restore

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.disaster, pytest.mark.nightly]

LIMIT_SECONDS = 600
CHECKSUMS = "sha256sum file-*"


@pytest.fixture(scope="module")
def nodes(stage: RealSites) -> Iterator[None]:
    with devices.nodes(stage):
        yield


def running(stage: RealSites, letter: str) -> Iterator[Running]:
    site = stage.site(letter)
    found = Running(site, site.operator({**devices.enable(site), "CINDERBANK_MAX_CONCURRENT_TRANSFERS": "5"}))
    site.namespace("default").apply(STORAGE_CLASS)
    found.start()
    yield found
    found.operator.stop()


@pytest.fixture(scope="module")
def a(stage: RealSites, nodes: None) -> Iterator[Running]:
    yield from running(stage, "a")


@pytest.fixture(scope="module")
def b(stage: RealSites, nodes: None) -> Iterator[Running]:
    yield from running(stage, "b")


def application(stage: RealSites) -> Object:
    """A Deployment that keeps writing to the PVC `data`."""
    container = {
        "name": "app",
        "image": image.push(stage.test_env),
        "command": ["sh", "-c", "while date >> log && sync log; do sleep 0.5; done"],
        "workingDir": "/data",
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = {
        "containers": [container],
        "securityContext": {"fsGroup": 65532},
        "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    labels = {"app": "app"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app"}, "spec": spec}


def in_pod(namespace: Namespace, script: str) -> str:
    namespace.wait("deployment", "app", lambda found: found["status"].get("readyReplicas"), seconds=LIMIT_SECONDS)
    return namespace.run("exec", "deployment/app", "--", "sh", "-ec", script)


def test_a_pod_at_b_reads_what_a_pod_at_a_wrote(
    stage: RealSites, a: Running, b: Running, scene: SiteNamespaces
) -> None:
    here, there = scene.at_a, scene.at_b
    here.apply(pvc_manifest("data", "cinder"), application(stage))
    written = in_pod(here, f"head -c 20M /dev/urandom | split -b 3M - file-; sync -f .; {CHECKSUMS}")

    here.apply(backup("data", source={"persistentVolumeClaim": {"name": "data"}}))
    done = here.wait_phase("vbk", "data", "Completed", seconds=LIMIT_SECONDS)["status"]
    assert a.site.cloud.volume(done["source"]["volumeID"]).status == "in-use" and done["transport"] == "Device"

    # The Deployment comes first, as from Git, and waits for its PVC.
    target = {"persistentVolumeClaim": {"name": "data", "reclaimPolicy": "Delete"}}
    there.apply(application(stage), restore("data", backup_id=done["backupID"], target=target, transport="Device"))
    there.wait_phase("vrs", "data", "Completed", seconds=LIMIT_SECONDS)
    assert in_pod(there, f"touch writable; {CHECKSUMS}") == written

    for site, namespace in ((a.site, here), (b.site, there)):
        volume_id = bound(namespace, "data")["spec"]["csi"]["volumeHandle"]
        namespace.run("delete", "deployment,pvc,vbk,vrs,bank", "--all")
        gone_from_cinder(site, volume_id)
