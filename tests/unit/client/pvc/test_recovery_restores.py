"""How many requests it takes to follow the restores of a recovery, and to check their PersistentVolumes."""

from cinderbank.client.pvc.recovery_restores import RecoveryRestores
from cinderbank.client.pvc.reserved_volumes import lost_reservations
from cinderbank.kube.paths import object_path, persistent_volume_path
from cinderbank.runs.intents import RESTORE_TAG, persistent_volume_name
from tests.fakes.kube import FakeKube


def add_restores(kube, status):
    restores = {}
    for namespace in (f"team-{number}" for number in range(60)):
        path = object_path("VolumeRestore", namespace, "data")
        spec = {"target": {"persistentVolumeClaim": {"name": "data", "mode": "Reserve"}}}
        metadata = {"namespace": namespace, "name": "data"}
        kube.put(path, {"kind": "VolumeRestore", "metadata": metadata, "spec": spec, "status": status})
        restores[f"{namespace}/data"] = kube.get(path)
    return restores


def test_a_poll_reads_four_namespaces_and_each_gets_its_turn():
    kube, read = FakeKube(), []
    restores = RecoveryRestores(kube, lambda label, raw: read.append(label))
    for label, raw in add_restores(kube, {}).items():
        restores.put(label, raw)
    for _ in range(60):
        restores.poll()
    assert len(read) == 4 * 60 and set(read) == restores.by_label.keys()


def test_many_persistent_volumes_are_checked_with_one_list():
    kube = FakeKube()
    restores = add_restores(kube, {"swap": {"stage": "Reserved"}})
    for number, raw in enumerate([*restores.values()][1:]):
        uid = raw["metadata"]["uid"]
        metadata = {"name": persistent_volume_name(uid), "labels": {RESTORE_TAG: uid}}
        spec = {"claimRef": {"namespace": raw["metadata"]["namespace"], "name": "data"}}
        status = {"phase": "Available" if number else "Released"}
        kube.put(persistent_volume_path(metadata["name"]), {"metadata": metadata, "spec": spec, "status": status})
    kube.get = None
    assert lost_reservations(kube, restores) == ["team-0/data", "team-1/data"]
