"""`schedule` and `describe policy`, with the real operator."""

import random

import pytest

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import object_path, pvc_path
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import STATEFUL_SETS
from tests.simulation.support.messages import mentions
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import Team


class SiteWithPolicy:
    """The policy db has made one backup of the PVCs data-db-0 and wal, which belong to two StatefulSets."""

    def __init__(self, clock, folder):
        self.site = SimulatedSite(clock, random.Random(1), folder)
        self.team, self.kube = Team(self.site, random.Random(1)), self.site.kube
        self.site.cloud.quotas[""]["volumes"] = 100
        self.site.on_backup = lambda *_: None
        self.change("VolumeBackupPolicy", "db", retention={"keepLast": 9}, drill=None)
        self.run_policy()

    def change(self, kind, name, **spec):
        self.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})

    def run_policy(self):
        self.change("VolumeBackupPolicy", "db", trigger=str(self.site.clock.seconds))
        self.site.run(3 * MINUTE)

    def runs(self, words, code=0):
        done = self.site.command(*words.split())
        assert done.code == code, done.text
        return " ".join(done.text.split())


def test_a_stateful_set_is_scheduled_without_its_neighbor(scene):
    labels, words = {"app": "db", "role": "server"}, "schedule --statefulset db --name mine --now"
    scene.kube.merge_patch(f"{STATEFUL_SETS}/db", {"spec": {"selector": {"matchLabels": labels}}})
    assert "kubectl label pvc -n team data-db-0 app=db role=server" in scene.runs(words, 64)
    scene.kube.merge_patch(pvc_path("team", "data-db-0"), {"metadata": {"labels": labels}})
    assert mentions(scene.runs("schedule --statefulset db", 64), "policy/db", "other volumes", "--name")
    assert "no StatefulSet 'absent'" in scene.site.command("schedule", "--statefulset=absent").text
    assert "role: server" in scene.runs(f"{words} -o yaml")
    for _ in range(2):
        assert mentions(scene.runs(words), "Selects:", "PVCs", "app=db,role=server")
        scene.site.run(3 * MINUTE)
    made = [it["status"] for it in scene.site.all("VolumeBackup") if it["metadata"]["name"].startswith("mine-")]
    volume = scene.team.disks["data-db-0"].volume
    assert [(it["phase"], it["source"]["volumeID"]) for it in made] == [("Completed", volume.id)] * 2
    assert mentions(
        scene.runs("schedule --name mine --daily-at 3:30 --keep-daily 7 --yes"), "backups", "rules", "deleted"
    )
    said = scene.runs("describe policy/mine")
    assert "every day at 03:30" in said and "Keeps: 7 daily" in said, said


def test_a_read_only_bank_gets_no_policy_and_no_snapshot(scene):
    scene.change("BackupBank", "main", accessMode="ReadOnly", copyTo=None)
    scene.site.run(MINUTE)
    assert "is read-only" in scene.runs("schedule --selector app=db --name new --now", 66)
    scene.run_policy()
    assert len(scene.site.all("VolumeBackup")) == 2 and not scene.site.cloud.snapshots
    assert "BankReadOnly" in scene.runs("describe policy/db")


def test_a_policy_names_the_chart_value_that_it_needs(scene):
    get = scene.kube.get

    def without_persistent_volumes(path):
        if path.startswith("/api/v1/persistentvolumes"):
            raise Forbidden("persistentvolumes is forbidden", status_code=403)
        return get(path)

    scene.kube.get = without_persistent_volumes
    scene.site.restart()
    scene.site.operator.work(may_doze=False)
    said = scene.runs("describe policy/db")
    assert "persistentVolumes=true" in said and "`member`" not in said, said


@pytest.mark.sweep
def test_describe_shows_the_backups_that_no_rule_covers(scene):
    assert "VolumesNotSelected" not in scene.runs("describe policy/db")
    for option in ("", "--undo"):
        scene.runs(f"rollback --statefulset db {option} --yes")
        scene.site.run(4 * MINUTE)  # the policy runs by itself
    assert mentions(scene.runs("describe policy/db"), "VolumesNotSelected", "1 VolumeBackups")


prepare = SiteWithPolicy
