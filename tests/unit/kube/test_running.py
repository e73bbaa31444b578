"""Tests the numbers by which an uninstallation warns."""

from cinderbank.kube.inventory import Inventory
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import object_path
from cinderbank.kube.running import COUNT_SECONDS, NAME, REFUSED_SECONDS, RunningWork
from tests.fakes.kube import FakeKube

PATH = f"/api/v1/namespaces/home/configmaps/{NAME}"


def test_unfinished_runs_are_counted_and_written_when_they_change() -> None:
    kube, inventory = FakeKube(), Inventory()
    running = RunningWork(kube, "home", inventory)
    assert running.publish() == REFUSED_SECONDS
    kube.put(PATH, {"kind": "ConfigMap", "metadata": {"name": NAME}, "data": {"backups": "7", "restores": "7"}})
    assert running.publish() == COUNT_SECONDS
    assert kube.get(PATH)["data"] == {"backups": "0", "restores": "0"}

    phases = {VOLUME_BACKUP: ["Cloning", "Queued", "Completed", "Failed"], VOLUME_RESTORE: ["CleaningUp", "Canceled"]}
    for kind, name in ((kind, each) for kind, names in phases.items() for each in names):
        body = {"kind": kind, "metadata": {"namespace": "team", "name": name}, "status": {"phase": name}}
        inventory.see(kube.put(object_path(kind, "team", name), body))
    running.publish()
    written = kube.get(PATH)
    assert written["data"] == {"backups": "2", "restores": "1"}
    running.publish()
    assert kube.get(PATH) == written
