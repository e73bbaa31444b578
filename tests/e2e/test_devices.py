"""Transport Device on real nodes, with Nova and the Cinder CSI driver. Site A has Ceph, site B has NFS."""

import json
import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
import yaml

from cinderbank.errors import Permanent
from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from cinderbank.runs.intents import UNFINISHED
from tests.e2e.conftest import Running, SiteNamespaces
from tests.e2e.test_encrypted import PIECES, Keys, encrypted_bank, written_volume
from tests.e2e.test_pvc_lifecycle import nodes, running  # noqa: F401  `nodes` is a fixture
from tests.environment import node
from tests.environment.up import up
from tests.fixtures import devices, luks
from tests.fixtures.cloud import Content
from tests.fixtures.disk_images import FORMATS, head
from tests.fixtures.gate import Gate, Hold
from tests.fixtures.namespace import TERMINAL, Namespace, Object, condition, phase_of
from tests.fixtures.site import CREDENTIALS, GROUP, OPERATOR_NAMESPACE, RealSites, backup, restore

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.disaster, pytest.mark.nightly]

LIMIT_SECONDS = 400
CONTENT = Content(size_gib=1, used_mib=40)


@pytest.fixture(scope="module")
def a(stage: RealSites, nodes: None) -> Iterator[Running]:  # noqa: F811
    yield from running(stage, "a")


@pytest.fixture(scope="module")
def b(stage: RealSites, nodes: None) -> Iterator[Running]:  # noqa: F811
    yield from running(stage, "b")


@pytest.fixture(autouse=True)
def nothing_is_left(a: Running, b: Running) -> Iterator[None]:
    def left() -> set[str]:
        found = set()
        for site in (a.site, b.site):
            listed = site.namespace(OPERATOR_NAMESPACE).run("get", "pv,pvc,volumeattachments,jobs")
            found |= {*re.findall(r"(?:cinderbank-device|transfer)-\S+", listed), *site.cloud.temporaries()}
        return found

    before = left()
    yield
    assert left() <= before


@pytest.fixture(scope="module")
def source(a: Running) -> Iterator[dict[str, str]]:
    volume_id = a.site.make_volume("data", CONTENT)
    yield {"volumeID": volume_id}
    a.site.cloud.delete_volume(volume_id)


def ended(namespace: Namespace, body: Object, phase: str = "Completed") -> Any:
    """Apply the object, and return its status in this phase."""
    namespace.apply(body)
    return namespace.wait_phase(body["kind"], body["metadata"]["name"], phase, seconds=LIMIT_SECONDS)["status"]


def assert_same(origin: Running, volume_id: str, target: Running, restored: Any, transport: str = "Device") -> None:
    """Compare the bytes on the back ends, and delete the restored volume."""
    assert restored["transport"] == transport, restored.get("noDevice")
    volume = target.site.cloud.volume(restored["volumeID"])
    assert (volume.status, volume.name, volume.attachments) == ("available", restored["source"]["name"], [])
    assert UNFINISHED not in volume.metadata and volume.metadata["owner"] == "stage"
    assert target.site.volume_sha256(volume.id) == origin.site.volume_sha256(volume_id)
    target.site.cloud.delete_volume(volume.id)


def test_from_ceph_to_nfs_and_back(scene: SiteNamespaces, a: Running, b: Running, source: Any) -> None:
    first = ended(scene.at_a, backup("glance", source=source, transport="Glance"))
    done = ended(scene.at_a, backup("device", source=source, transport="Device"))
    assert (done["transport"], done["contentHash"]) == ("Device", first["contentHash"])
    assert done["progress"]["bytesStored"] == 0, "it shares all chunks with the backup through Glance"
    drill = restore("drill", backup_id=done["backupID"], drill=True, transport="Device")
    scene.at_a.apply(drill)
    restored = ended(scene.at_b, restore("there", backup_id=done["backupID"], transport="Device"))
    back = ended(scene.at_b, backup("back", source={"volumeID": restored["volumeID"]}, transport="Device"))
    assert back["contentHash"] == done["contentHash"]
    assert_same(a, source["volumeID"], b, restored)
    assert ended(scene.at_a, drill)["outcome"]["reason"] == "Verified"


def test_auto_attaches_a_volume_that_it_knows_to_be_nearly_empty(
    scene: SiteNamespaces, a: Running, source: Any
) -> None:
    first, second = (ended(scene.at_a, backup(name, source=source)) for name in ("first", "second"))
    assert (first["transport"], second["transport"]) == ("Device", "Device")
    assert (second["contentHash"], second["progress"]["bytesStored"]) == (first["contentHash"], 0)
    restored = ended(scene.at_a, restore("second", backup_id=second["backupID"]))
    assert "noDevice" not in second and "noDevice" not in restored
    assert_same(a, source["volumeID"], a, restored)


def test_contents_that_look_like_disk_images(scene: SiteNamespaces, a: Running, b: Running) -> None:
    ids = {name: a.site.make_volume(name, Content(1, 2, head=head(name))) for name in FORMATS}
    backups = {name: backup(name, source={"volumeID": ids[name]}) for name in FORMATS}
    scene.at_a.apply(*backups.values())
    restores = {name: restore(name, backup_id=ended(scene.at_a, it)["backupID"]) for name, it in backups.items()}
    for namespace in (scene.at_a, scene.at_b):
        namespace.apply(*restores.values())
    for name, body in restores.items():
        assert_same(a, ids[name], a, ended(scene.at_a, body))
        assert_same(a, ids[name], b, ended(scene.at_b, body))
        a.site.cloud.delete_volume(ids[name])


def test_nothing_is_stored_of_a_volume_that_the_nfs_driver_unpacks(scene: SiteNamespaces, b: Running) -> None:
    """It does so when it creates the temporary volume from the snapshot, so a device cannot help."""
    volume_id = b.site.make_volume("nested", Content(1, 0, head=head("qcow2")))
    failed = ended(scene.at_b, backup("nested", source={"volumeID": volume_id}), "Failed")
    assert (failed["noDevice"]["reason"], failed["outcome"]["reason"]) == ("DeviceUnusable", "ImageSizeMismatch")
    b.site.cloud.delete_volume(volume_id)


def test_a_volume_of_another_project(stage: RealSites, scene: SiteNamespaces, a: Running) -> None:
    other, here = stage.cloud("a-gamma"), scene.at_a
    clouds = {"openstack": other.entry, "nodes": a.site.cloud.entry}
    here.secret("openstack", {"clouds.yaml": yaml.safe_dump({"clouds": clouds})})
    source = {"volumeID": other.make_blank_volume("theirs", 1)}
    stage.test_env.site("a").write_volume(source["volumeID"], CONTENT.pieces())
    refused = ended(here, backup("one", source=source, transport="Device"), "Failed")["outcome"]
    assert refused["reason"] == "NodesInOtherProject" and "nodesCloudName" in refused["message"]
    both: Any = {"cloudCredentialsRef": {**CREDENTIALS, "nodesCloudName": "nodes"}, "transport": "Device"}
    done = ended(here, backup("two", source=source, **both))
    restored = ended(here, restore("two", backup_id=done["backupID"], **both))["volumeID"]
    assert (other.volume(restored).name, other.temporaries()) == ("theirs", [])
    assert a.site.volume_sha256(restored) == a.site.volume_sha256(source["volumeID"])
    for each in (restored, source["volumeID"]):
        other.delete_volume(each)


def test_an_encrypted_volume(stage: RealSites, scene: SiteNamespaces, a: Running, b: Running) -> None:
    up(only=("barbican",))
    volume_id, key = written_volume(a.site, stage)
    refused = ended(scene.at_a, backup("plain", source={"volumeID": volume_id}), "Failed")["outcome"]
    assert refused["reason"] == "EncryptedVolume" and "keySecretRef" in refused["message"]
    encrypted_bank(scene, a, b)
    done = ended(scene.at_a, backup("secret", source={"volumeID": volume_id}))
    assert done["transport"] == "Device" and "contentFormat" not in done
    a.site.cloud.delete_volume(volume_id)
    plain = restore("plain", backup_id=done["backupID"], target={"volumeType": "__DEFAULT__"})
    assert ended(scene.at_b, plain, "Failed")["outcome"]["reason"] == "VolumeNotEncrypted"
    for transport, size_gib in (("Device", 1), ("Raw", 2)):
        body = restore(transport.lower(), backup_id=done["backupID"], transport=transport, target={"sizeGiB": size_gib})
        restored = ended(scene.at_b, body)["volumeID"]
        new_key = Keys(b.site.cloud).payload_of(restored)
        assert new_key != key
        with luks.container(stage.test_env.site("b").volume_blocks(restored)) as path:
            luks.compare(path, new_key, PIECES)
        b.site.cloud.delete_volume(restored)


def through_a_standby(home, volume_id, change, **spec):
    """Backs the volume up before and after `change`. Returns the standby volume that a restore has taken."""
    fields = {
        "bankRef": {"name": "main"},
        "site": "site-a",
        "cloudCredentialsRef": CREDENTIALS,
        "interval": "5s",
        **spec,
    }

    def follow(name):
        backup_id = ended(home, backup(name, source={"volumeID": volume_id}, **spec))["backupID"]
        home.apply({"apiVersion": GROUP, "kind": "VolumeStandby", "metadata": {"name": "warm"}, "spec": fields})

        def has_it(found):
            assert condition(found, "Stalled").get("status") != "True", found["status"]
            return any(
                it.get("recoveryPoint", {}).get("backupID") == backup_id for it in found["status"].get("volumes", ())
            )

        return backup_id, home.wait("vsb", "warm", has_it, seconds=600)["status"]["volumes"][0]

    follow("first")
    change()
    backup_id, entry = follow("second")
    assert not home.get("vrs", entry["content"]["restore"])["status"]["standby"]["result"]["comparedAll"]
    done = ended(home, restore("failover", backup_id=backup_id, **spec))
    assert (done["volumeID"], done["transferAttempt"]) == (entry["volumeID"], 0)
    home.run("delete", "vsb", "warm", "--timeout=120s")
    return done["volumeID"]


def test_a_standby_in_another_project(stage, scene, a):
    other, here = stage.cloud("a-gamma"), scene.at_a
    clouds = {"openstack": other.entry, "nodes": a.site.cloud.entry}
    here.secret("openstack", {"clouds.yaml": yaml.safe_dump({"clouds": clouds})})
    volume_id, both = other.make_blank_volume("theirs", 1), {**CREDENTIALS, "nodesCloudName": "nodes"}
    taken = through_a_standby(
        here,
        volume_id,
        lambda: stage.test_env.site("a").write_volume(volume_id, CONTENT.pieces()),
        cloudCredentialsRef=both,
    )
    assert (other.volume(taken).name, other.temporaries()) == ("theirs", [])
    assert a.site.volume_sha256(taken) == a.site.volume_sha256(volume_id)
    for each in (taken, volume_id):
        other.delete_volume(each)


def test_a_standby_of_an_encrypted_volume(stage, scene, a, b):
    up(only=("barbican",))
    encrypted_bank(scene, a, b)
    volume_id, site = a.site.cloud.make_blank_volume("secret", 1, volume_type="luks"), stage.test_env.site("a")

    def write():
        with luks.container(site.volume_blocks(volume_id)) as path:
            site.write_volume(volume_id, luks.write(path, Keys(a.site.cloud).payload_of(volume_id), PIECES).items())

    taken = through_a_standby(scene.at_a, volume_id, write)
    with luks.container(site.volume_blocks(taken)) as path:
        luks.compare(path, Keys(a.site.cloud).payload_of(taken), PIECES)
    for each in (taken, volume_id):
        a.site.cloud.delete_volume(each)


def test_the_operator_is_killed_after_each_step(scene: SiteNamespaces, a: Running, source: Any) -> None:
    def with_kills(body: Object) -> Any:
        name, kills = body["metadata"]["name"], 0
        step = re.compile(rf" INFO .*namespace={scene.at_a.name} name={name} .*step=")
        with a.operator.log.open() as log:
            log.seek(0, os.SEEK_END)
            scene.at_a.apply(body)
            while phase_of(scene.at_a.get(body["kind"], name) or {}) not in TERMINAL:
                deadline = time.monotonic() + 5
                while not (has_stepped := step.search(log.read())) and time.monotonic() < deadline:
                    time.sleep(0.005)
                if has_stepped:
                    a.operator.kill()
                    a.operator.start()
                    kills += 1
        assert kills >= 6
        return ended(scene.at_a, body)

    done = with_kills(backup("backup", source=source, transport="Device"))
    assert_same(
        a, source["volumeID"], a, with_kills(restore("restore", backup_id=done["backupID"], transport="Device"))
    )


@pytest.mark.parametrize("victim", ["job", "node", "object"])
def test_a_kill_during_the_transfer(victim: str, scene: SiteNamespaces, a: Running, source: Any, gate: Gate) -> None:
    here, system = scene.at_a, a.site.namespace(OPERATOR_NAMESPACE)
    here.apply(a.site.bank("gated", prefix=f"{scene.prefix}-gated", endpoint=gate.url))

    def interrupt(body: Object, verb: str) -> None:
        with gate.holding(Hold(verb, "/chunks/", passing=10)) as hold:
            here.apply(body)
            hold.wait()
            selector = f"cinderbank.io/namespace={here.name},cinderbank.io/job=transfer"
            [pod] = json.loads(system.run("get", "pods", "-l", selector, "-o", "json"))["items"]
            assert sum(each.name == "data" for each in a.site.cloud.connection.block_storage.volumes()) == named
            if victim == "job":
                node.kill(pod["metadata"]["uid"])
            elif victim == "node":
                with devices.node_down(a.site):
                    pass
            else:
                here.delete(body["kind"], "killed")
                here.wait_gone(body["kind"], "killed", seconds=LIMIT_SECONDS)

    named = sum(each.name == "data" for each in a.site.cloud.connection.block_storage.volumes(status="available"))
    body = backup("killed", source=source, transport="Device", bankRef={"name": "gated"})
    interrupt(body, "PUT")
    done = ended(here, body)
    body = restore("killed", backup_id=done["backupID"], transport="Device")
    body["spec"]["source"]["bank"]["bankRef"]["name"] = "gated"
    interrupt(body, "GET")
    if victim != "object":
        restored = ended(here, body)
        assert done["transferAttempt"] > 1 and restored["transferAttempt"] > 1
        assert_same(a, source["volumeID"], a, restored)


@contextmanager
def broken(a: Running, how: str) -> Iterator[None]:
    """Change what the cluster knows of its node, or the Jobs' group, and put it back."""
    cluster, system = a.site.cluster, a.site.namespace(OPERATOR_NAMESPACE)
    path = f"/apis/storage.k8s.io/v1/csinodes/{node.ADDRESS}"
    [driver] = cluster.request("GET", path)["spec"]["drivers"]

    def set_up(drivers: list[Object], zone: str, groups: list[int] | None) -> None:
        for each in ([], drivers):  # an entry cannot be changed, only replaced
            cluster.request("PATCH", path, {"spec": {"drivers": each}})
        system.run("label", "--overwrite", "node", node.ADDRESS, f"{ZONE_LABEL}={zone}")
        change = {"template": {"spec": {"securityContext": {"supplementalGroups": groups}}}}
        system.run("patch", "podtemplate", "cinderbank-job", "--patch", json.dumps(change))

    changed = {"driver": [], "slots": [{**driver, "allocatable": {"count": 0}}]}
    set_up(changed.get(how, [driver]), "far" if how == "zone" else "nova", [7] if how == "group" else None)
    try:
        yield
    finally:
        set_up([driver], "nova", None)


@pytest.mark.parametrize(
    ("how", "reason", "words"),
    [
        ("driver", "DriverMissing", "cinder.csi.openstack.org"),
        ("zone", "NoNodeInZone", '"nova"'),
        ("slots", "AttachFailed", "exceed max volume count"),
        ("group", "DeviceUnusable", "Permission denied"),
    ],
)
def test_auto_continues_through_glance(
    how: str, reason: str, words: str, scene: SiteNamespaces, a: Running, source: Any
) -> None:
    timeouts = {"attach": "10s" if how == "slots" else "5m"}
    with broken(a, how):
        done = ended(scene.at_a, backup("auto", source=source, timeouts=timeouts))
        restored = ended(scene.at_a, restore("auto", backup_id=done["backupID"], timeouts=timeouts))
    for status in (done, restored):
        assert status["noDevice"]["reason"] == reason and words in status["noDevice"]["message"]
    assert_same(a, source["volumeID"], a, restored, "Qcow2")


def test_a_project_without_nova(stage: RealSites, scene: SiteNamespaces, a: Running, source: Any) -> None:
    keystone = stage.cloud("a-admin").connection.identity
    [compute] = keystone.services(type="compute")
    keystone.update_service(compute, is_enabled=False)
    try:
        done = ended(scene.at_a, backup("auto", source=source))
    finally:
        keystone.update_service(compute, is_enabled=True)
    assert (done["transport"], done["noDevice"]["reason"]) == ("Vdi", "ComputeNotFound")


def test_the_operator_cannot_mount_the_files_of_a_node(a: Running) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/"}}
    body = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "cinderbank-device-x"}, "spec": spec}
    with a.site.operator_api() as api, pytest.raises(Permanent, match="only PersistentVolumes of the Cinder CSI"):
        api.create("/api/v1/persistentvolumes", body)
