"""Backs up and restores PersistentVolumeClaims with the real Cinder CSI driver.

There is no Nova, so no Pod can mount a volume. Data is written and compared directly in the storage back end.
"""

import json
import random
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from tests.e2e.conftest import Running, SiteNamespaces, make_scene
from tests.environment.csi import services
from tests.environment.up import up
from tests.fixtures.cloud import MIB, until
from tests.fixtures.namespace import GROUP, Namespace, Object, condition
from tests.fixtures.person import Person
from tests.fixtures.site import CREDENTIALS, RealSite, RealSites, backup, restore
from tests.fixtures.stand_in_node import StandInNode

pytestmark = [pytest.mark.timeout(2400), pytest.mark.alone]

STORAGE_CLASS: Object = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "cinder"},
    "provisioner": "cinder.csi.openstack.org",
    "reclaimPolicy": "Delete",
    "volumeBindingMode": "Immediate",
    "parameters": {"csi.storage.k8s.io/fstype": "ext4"},
}
POLICY: Object = {
    "apiVersion": GROUP,
    "kind": "VolumeBackupPolicy",
    "metadata": {"name": "nightly"},
    "spec": {
        "schedule": "0 0 29 2 *",
        "selector": {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}},
        "template": {"spec": {"cloudCredentialsRef": CREDENTIALS, "bankRef": {"name": "main"}}},
    },
}


def pvc_manifest(name: str, storage_class: str) -> Object:
    spec = {
        "storageClassName": storage_class,
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def bound(namespace: Namespace, name: str) -> Object:
    """The PVC's persistent volume, once it has one."""
    found = namespace.wait("pvc", name, lambda o: o.get("status", {}).get("phase") == "Bound", seconds=240)
    volume = namespace.get("pv", found["spec"]["volumeName"])
    assert volume is not None
    return volume


def gone_from_cinder(site: RealSite, volume_id: str) -> None:
    cinder = site.cloud.connection.block_storage
    until(lambda: cinder.find_volume(volume_id, ignore_missing=True) is None, 240, f"end of {volume_id}")


@pytest.fixture(scope="module")
def driver(stage: RealSites, a: Running, b: Running) -> Iterator[None]:
    added = [each.name for each in services(stage.test_env) if not stage.test_env.supervisor.is_running(each.name)]
    up(only=("csi",))
    for running in (a, b):
        running.site.install_persistent_volumes()
        running.site.allow_replacing_pvcs()
        running.site.namespace("default").apply(STORAGE_CLASS)
    yield
    for name in added:
        stage.test_env.supervisor.stop(name)
    stage.test_env.mark_up()


@dataclass
class BackedUpPvc:
    """A backup of a PVC of the driver's at site a."""

    scene: SiteNamespaces
    backup_id: str
    sha256: str


@pytest.fixture(scope="module")
def banked(stage: RealSites, a: Running, b: Running, driver: None) -> Iterator[BackedUpPvc]:
    scene = make_scene(stage, a, b, "claims")
    scene.at_a.apply(pvc_manifest("data", "cinder"))
    made = bound(scene.at_a, "data")
    volume_id = made["spec"]["csi"]["volumeHandle"]
    until(lambda: a.site.cloud.volume(volume_id).status == "available", 240, volume_id)
    chance = random.Random(7)
    pieces = {at * MIB: chance.randbytes(MIB) for at in (0, 5, 700, 1023)}
    stage.test_env.site("a").write_volume(volume_id, pieces.items())

    scene.at_a.apply(backup("data", source={"persistentVolumeClaim": {"name": "data"}}))
    done = scene.at_a.wait_phase("volumebackup", "data", "Completed", seconds=1200)["status"]
    assert done["source"]["volumeID"] == volume_id
    assert done["persistentVolumeClaim"] == {
        "name": "data",
        "persistentVolume": made["metadata"]["name"],
        "storageClassName": "cinder",
        "accessModes": ["ReadWriteOnce"],
        "volumeMode": "Filesystem",
        "fsType": "ext4",
        "request": "1Gi",
        "reclaimPolicy": "Delete",
    }
    yield BackedUpPvc(scene, done["backupID"], a.site.volume_sha256(volume_id))
    scene.at_a.delete("pvc", "data")
    gone_from_cinder(a.site, volume_id)


def filled_pvc(name: str) -> Object:
    found = pvc_manifest(name, "cinder")
    found["spec"]["dataSourceRef"] = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "nightly"}
    return found


def stateful_set() -> Object:
    """Without replicas, so that it creates no Pod of its own."""
    labels = {"app": "none"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "none"}]}}
    spec = {"replicas": 0, "serviceName": "app", "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "app"}, "spec": spec}


def pod(node: StandInNode, owner: Object) -> Object:
    """It uses the PVC `data`."""
    container = {
        "name": "app",
        "image": "none",
        "command": ["sleep"],
        "args": ["infinity"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    spec = {
        "containers": [container],
        "schedulerName": node.name,
        "automountServiceAccountToken": False,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    owners = [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "app", "uid": owner["metadata"]["uid"]}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app", "ownerReferences": owners}, "spec": spec}


def volume_id_of(persistent: Object) -> str:
    return str(persistent["spec"]["csi"]["volumeHandle"])


def assert_that_a_neighbour_gets_nothing(other: Namespace, replaced: Object, kept: str, reserved: str) -> None:
    """It has the same bank and credentials, and may even write the status of its VolumeRestores."""

    def volumes() -> list[Object]:
        return [each["spec"] for each in other.items("pv", kept, reserved)]

    before, name = volumes(), replaced["metadata"]["name"]
    waiting = {**replaced["spec"], "cloudCredentialsRef": CREDENTIALS | {"secretName": "missing"}}
    other.apply({"apiVersion": GROUP, "kind": "VolumeRestore", "metadata": {"name": name}, "spec": waiting})
    other.wait("vrs", name, lambda found: "missing" in condition(found, "Ready").get("message", ""), seconds=240)
    change = [{"op": "replace", "path": "/status", "value": replaced["status"]}]
    other.run("patch", "vrs", name, "--subresource=status", "--type=json", "--patch", json.dumps(change))
    undo = restore(
        "undo", backup_id="", target={"persistentVolumeClaim": {"name": "data", "mode": "Replace", "oldVolume": ""}}
    )
    undo["spec"]["source"] = {"undoRef": {"name": name}}
    other.apply(undo)
    assert other.wait_phase("vrs", "undo", "Failed", seconds=240)["status"]["outcome"]["reason"] == "NothingToUndo"

    asking = {"kept": pvc_manifest("kept", "cinder"), "later": pvc_manifest("later", "cinder")}
    asking["kept"]["spec"]["volumeName"], asking["later"]["spec"]["volumeName"] = kept, reserved
    other.apply(*asking.values(), POLICY, filled_pvc("data"))
    for each in asking:
        until(lambda: "FailedBinding" in [told["reason"] for told in other.events(each)], 240, "Kubernetes' refusal")  # noqa: B023
    until(lambda: "NoBackupFits" in other.run("get", "vrs", "-o", "json"), 240, "the search for a backup")
    assert [each["status"]["phase"] for each in other.items("pvc")] == ["Pending"] * 3
    assert volumes() == before
    other.delete("namespace", other.name)


def test_a_pvc_is_replaced_reserved_and_filled_but_never_for_a_neighbour(
    stage: RealSites, banked: BackedUpPvc, a: Running, b: Running, tmp_path: Path
) -> None:
    """One test, so that its three restores run side by side."""
    here, other = banked.scene.at_a, a.namespace("neighbour")
    there = b.site.namespace(here.name)
    a.site.furnish(other, prefix=banked.scene.prefix, maintenance={"suspend": True})
    b.site.furnish(there, prefix=banked.scene.prefix, maintenance={"suspend": True})
    there.apply(POLICY, filled_pvc("data"))
    target = {"persistentVolumeClaim": {"name": "later", "mode": "Reserve", "reclaimPolicy": "Inherit"}}
    here.apply(restore("later", backup_id=banked.backup_id, target=target))

    old, person = bound(here, "data"), Person(a.site, here, tmp_path / "a")
    with closing(StandInNode(a.site.cluster, here.name, tmp_path, f"node-{here.name}")) as node:
        node.start()
        here.apply(stateful_set())
        here.apply(pod(node, here.get("statefulset", "app")))
        here.wait("pod", "app", lambda found: found["status"]["phase"] == "Running", seconds=240)
        [replaced] = person.items("rollback", "--pvc=data", "--yes")
        assert here.get("pod", "app") is None
    assert condition(here.get("statefulset", "app"), "VolumeSwapped")["status"] == "True"
    new = bound(here, "data")
    assert volume_id_of(new) == replaced["status"]["volumeID"] != volume_id_of(old)
    assert a.site.volume_sha256(volume_id_of(new)) == banked.sha256
    assert new["spec"]["persistentVolumeReclaimPolicy"] == "Delete"

    later = here.wait(
        "vrs", "later", lambda it: condition(it, "Ready").get("reason") == "WaitingForClaim", seconds=1200
    )
    assert here.get("pvc", "later") is None
    reserved = later["status"]["persistentVolumeClaim"]["persistentVolume"]
    assert_that_a_neighbour_gets_nothing(other, replaced, old["metadata"]["name"], reserved)

    here.apply(pvc_manifest("later", "cinder"))
    person.runs("rollback", "--pvc=data", "--undo", "--yes")
    back = bound(here, "data")
    assert (volume_id_of(back), back["spec"]["persistentVolumeReclaimPolicy"]) == (volume_id_of(old), "Delete")
    assert bound(here, "later")["metadata"]["name"] == reserved
    here.wait_phase("vrs", "later", "Completed", seconds=240)

    filled = bound(there, "data")
    volume_id = volume_id_of(filled)
    assert filled["spec"]["csi"] == {
        "driver": "cinder.csi.openstack.org",
        "volumeHandle": volume_id,
        "fsType": "ext4",
        "volumeAttributes": {"cinder.csi.openstack.org/resizeRequired": "true"},
    }
    assert filled["spec"]["storageClassName"] == "cinder"
    has_zones = bool(there.items("nodes", "--selector", ZONE_LABEL))
    assert ("nodeAffinity" in filled["spec"]) == has_zones
    assert b.site.volume_sha256(volume_id) == banked.sha256
    metadata = b.site.cloud.volume(volume_id).metadata
    assert metadata["csi.storage.k8s.io/pvc/namespace"] == there.name
    assert "cinder.csi.openstack.org/cluster" not in metadata, "that is site a's"

    # The driver deletes all three.
    there.delete("pvc", "data")
    here.delete("pvc", "later")
    here.patch("pv", new["metadata"]["name"], {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    gone_from_cinder(b.site, volume_id)
    there.wait_gone("pv", filled["metadata"]["name"], seconds=240)
    for each in (later["status"]["volumeID"], volume_id_of(new)):
        gone_from_cinder(a.site, each)


@pytest.mark.nightly
def test_a_pvc_that_waits_is_filled_and_only_what_is_ours_is_deleted(banked: BackedUpPvc, b: Running) -> None:
    """One PVC that was there before, one that the restore makes, and both objects deleted with Delete."""
    there = banked.scene.at_b
    there.apply(pvc_manifest("waiting", "by-hand"))
    for name in ("waiting", "fresh"):
        target = {"persistentVolumeClaim": {"name": name, "storageClassName": "by-hand"}}
        there.apply(restore(name, backup_id=banked.backup_id, target=target, onDelete="Delete"))
    volumes = {}
    for name in ("waiting", "fresh"):
        done = there.wait_phase("volumerestore", name, "Completed", seconds=1200)["status"]
        persistent = bound(there, name)
        volumes[name] = (done["volumeID"], persistent["metadata"]["name"])
        assert persistent["spec"]["csi"]["volumeHandle"] == done["volumeID"]
        assert persistent["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        assert b.site.volume_sha256(done["volumeID"]) == banked.sha256
        there.delete("volumerestore", name)

    there.wait_gone("volumerestore", "fresh", seconds=240)
    gone_from_cinder(b.site, volumes["fresh"][0])
    assert there.get("pvc", "fresh") is None and there.get("pv", volumes["fresh"][1]) is None

    def is_held(found: Object) -> bool:
        conditions = found["status"]["conditions"]
        return any(each["type"] == "Stalled" and each["reason"] == "Held" for each in conditions)

    there.wait("volumerestore", "waiting", is_held, seconds=240)
    assert there.get("pvc", "waiting") is not None
    there.run("patch", "volumerestore", "waiting", "--type=merge", "-p", '{"spec":{"onDelete":"Detach"}}')
    there.wait_gone("volumerestore", "waiting", seconds=240)
    assert bound(there, "waiting")["metadata"]["name"] == volumes["waiting"][1]

    there.delete("pvc", "waiting")
    there.wait_gone("pvc", "waiting", seconds=240)
    assert b.site.cloud.volume(volumes["waiting"][0]).status == "available", "Retain"
    there.delete("pv", volumes["waiting"][1])
    b.site.cloud.delete_volume(volumes["waiting"][0])
    gone_from_cinder(b.site, volumes["waiting"][0])
