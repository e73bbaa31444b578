"""Tests the numbers by which an uninstallation warns."""

from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.kube.active_runs import CONFIG_MAP_NAME, PUBLISH_SECONDS, REFUSED_RETRY_SECONDS, ActiveRunPublisher
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path
from tests.fakes.kube import FakeKube

PATH = f"/api/v1/namespaces/home/configmaps/{CONFIG_MAP_NAME}"


def test_unfinished_runs_are_counted_and_written_when_they_change() -> None:
    kube, inventory = FakeKube(), ResourceInventory()
    running = ActiveRunPublisher(kube, "home", inventory)
    assert running.publish() == REFUSED_RETRY_SECONDS
    kube.put(
        PATH, {"kind": "ConfigMap", "metadata": {"name": CONFIG_MAP_NAME}, "data": {"backups": "7", "restores": "7"}}
    )
    assert running.publish() == PUBLISH_SECONDS
    assert kube.get(PATH)["data"] == {"backups": "0", "restores": "0", "swaps": "0", "clusterBanks": "0"}

    phases = {VOLUME_BACKUP: ["Cloning", "Queued", "Completed", "Failed"], VOLUME_RESTORE: ["CleaningUp", "Canceled"]}
    for kind, name in ((kind, each) for kind, names in phases.items() for each in names):
        body = {"kind": kind, "metadata": {"namespace": "team", "name": name}, "status": {"phase": name}}
        inventory.see(kube.put(object_path(kind, "team", name), body))
    running.publish()
    written = kube.get(PATH)
    assert written["data"] == {"backups": "2", "restores": "1", "swaps": "0", "clusterBanks": "0"}
    running.publish()
    assert kube.get(PATH) == written


def test_restores_that_may_hold_a_pvc_are_counted_as_rollbacks() -> None:
    kube, restores = FakeKube(), RestoreIndex()
    kube.put(PATH, {"kind": "ConfigMap", "metadata": {"name": CONFIG_MAP_NAME}})
    statuses = [{"swap": {"stage": each}} for each in ("Reserved", "Committed", "Closed", "Stopped")]
    for number, status in enumerate([*statuses, {}, {**statuses[-1], "outcome": {"phase": "Completed"}}]):
        metadata, target = {"namespace": "team", "name": f"r{number}"}, {"persistentVolumeClaim": {"name": "data"}}
        body = {"kind": VOLUME_RESTORE, "metadata": metadata, "spec": {"target": target}, "status": status}
        raw = kube.put(object_path(VOLUME_RESTORE, "team", metadata["name"]), body)
        restores.see(key_of(raw), raw)
    ActiveRunPublisher(kube, "home", ResourceInventory(), restores.count_rolling_back).publish()
    assert kube.get(PATH)["data"]["swaps"] == "3"


def test_cluster_banks_are_counted() -> None:
    kube = FakeKube()
    kube.put(PATH, {"kind": "ConfigMap", "metadata": {"name": CONFIG_MAP_NAME}})
    ActiveRunPublisher(kube, "home", ResourceInventory(), list_cluster_banks=lambda: ["cluster", "offsite"]).publish()
    assert kube.get(PATH)["data"]["clusterBanks"] == "2"
