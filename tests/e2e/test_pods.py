"""The installation that users run: the operator and its Jobs as Pods on a real node, with devices and a hook."""

import os
import re
from contextlib import suppress

import pytest

from cinderbank.backup.steps import Commit
from cinderbank.kube.hooks import ANNOTATION
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, gone_from_cinder, pvc_manifest
from tests.fixtures import devices, image
from tests.fixtures.databases import allow_hooks
from tests.fixtures.namespace import Refused, condition
from tests.fixtures.person import Person
from tests.fixtures.site import OPERATOR_NAMESPACE, backup

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.pods]

LIMIT_SECONDS = 600
DEPLOYMENT = "deployment/cinderbank-operator"
HOOK = {
    "name": "state",
    "podSelector": {"matchLabels": {"app": "data"}},
    "before": "echo frozen > /data/state; sync -f /data",
    "after": "echo thawed > /data/state",
}


@pytest.fixture
def site(stage, shared_nodes):
    """Site A, whose operator is the Pod of deploy/cinderbank.yaml with the code of this tree."""
    found = stage.site("a")
    yield found
    system = found.namespace(OPERATOR_NAMESPACE)
    with suppress(Refused):  # it may not have started
        print(system.run("logs", DEPLOYMENT, "--tail=100"))
    system.run("scale", DEPLOYMENT, "--replicas=0")


def start_operator(site, namespace):
    settings = {**devices.enable(site), "CINDERBANK_NAMESPACES": namespace}
    system = site.namespace(OPERATOR_NAMESPACE)
    system.run("set", "image", DEPLOYMENT, f"*={image.push(site.stage.test_env)}")
    system.run("set", "env", DEPLOYMENT, *(f"{name}={value}" for name, value in settings.items()))
    system.run("scale", DEPLOYMENT, "--replicas=1")


def pod(stage, name):
    """It has the PVC of its name at /data."""
    container = {
        "name": "app",
        "image": image.push(stage.test_env),
        "command": ["sleep", "infinity"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    spec = {
        "containers": [container],
        "securityContext": {"fsGroup": 65532},
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
    }
    metadata = {"name": name, "labels": {"app": name}, "annotations": {ANNOTATION: "app"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def in_pod(home, name, script):
    home.wait("pod", name, lambda found: condition(found, "Ready").get("status") == "True", seconds=LIMIT_SECONDS)
    return home.run("exec", name, "--", "sh", "-ec", script).strip()


def test_a_pvc_in_use_is_frozen_backed_up_and_restored_through_devices(stage, site, tmp_path):
    home = site.namespace(f"pods-{os.urandom(3).hex()}")
    site.install()
    site.furnish(home, prefix=home.name, maintenance={"suspend": True})
    start_operator(site, home.name)
    allow_hooks(home)
    home.wait("serviceaccount", "default", bool, seconds=LIMIT_SECONDS)
    home.apply(STORAGE_CLASS, pvc_manifest("data", "cinder"), pod(stage, "data"))
    written = in_pod(home, "data", "head -c 9M /dev/urandom > /data/table; sha256sum /data/table")

    home.apply(backup("data", source={"persistentVolumeClaim": {"name": "data"}}, hooks=[HOOK]))
    person = Person(site, home, tmp_path / "a")
    with person.running("logs", "backup/data", "--follow") as following:
        done = home.wait_phase("vbk", "data", "Completed", seconds=LIMIT_SECONDS)
        assert following.process.wait(LIMIT_SECONDS) == 0
    assert re.search(f"  cinderbank-operator-.*{Commit.log_name()}", following.log.read_text())
    assert (done["status"]["transport"], condition(done, "Consistent")["status"]) == ("Device", "True")
    assert in_pod(home, "data", "cat /data/state") == "thawed"

    words = "--pvc=data", "--to-pvc=copy", "--set=target.persistentVolumeClaim.reclaimPolicy=Delete"
    [restored] = person.items("restore", *words, "--set=transport=Device", "--yes", "--wait")
    assert restored["status"]["transport"] == "Device"
    home.apply(pod(stage, "copy"))
    assert in_pod(home, "copy", "cat /data/state; sha256sum /data/table") == f"frozen\n{written}"

    volumes = [bound(home, name)["spec"]["csi"]["volumeHandle"] for name in ("data", "copy")]
    home.run("delete", "pod,pvc,vbk,vrs,bank", "--all")
    for volume_id in volumes:
        gone_from_cinder(site, volume_id)
    assert site.cloud.temporaries() == []
