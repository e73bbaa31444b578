"""A team loses its cluster and applies everything again, with the real operator."""

import json

import pytest

from cinderbank.api.kinds import RESOURCES
from cinderbank.api.view import VolumeBackup, VolumeBackupPolicy
from cinderbank.kube.paths import kind_path, namespace_path, object_path
from cinderbank.model import API_VERSION
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.messages import mentions
from tests.simulation.support.one_team import events
from tests.simulation.support.one_team.driver import OneTeamSimulation

PLACES = {"cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"}, "bankRef": {"name": "main"}}


class RebuildableSite:
    def __init__(self, clock, folder):
        self.life = OneTeamSimulation(clock, 1, folder)
        self.site, self.team, self.kube = self.life.site, self.life.team, self.life.kube

    def run(self, seconds):
        self.site.run(seconds, may_doze=seconds > HOUR)
        self.site.run(MINUTE)
        assert not self.life.bugs, self.life.bugs[0]

    def manifest(self, kind, name):
        """As Git has it."""
        raw = json.loads(json.dumps(self.kube.get(object_path(kind, "team", name))))
        metadata = {"name": name, "labels": raw["metadata"].get("labels", {})}
        return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": raw["spec"]}

    def apply(self, manifest):
        self.kube.create(kind_path(manifest["kind"], "team"), manifest)

    def new(self, kind, name, **spec):
        self.apply({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec})
        self.run(5 * MINUTE)
        return self.manifest(kind, name)

    def change(self, kind, name, **spec):
        self.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})

    def remove(self, name):
        self.kube.remove(object_path("VolumeBackup", "team", name))
        self.run(MINUTE)

    def backup(self, name):
        return VolumeBackup(self.kube.get(object_path("VolumeBackup", "team", name)))

    def policy(self, name):
        return VolumeBackupPolicy(self.kube.get(object_path("VolumeBackupPolicy", "team", name)))

    def stored(self):
        return {each.id for disk in self.team.disks.values() for each in self.team.stored(disk)}

    def rebuild(self, *policies):
        git = [self.manifest("BackupBank", each) for each in ("offsite", "main")]
        git += [self.manifest("VolumeBackupPolicy", each) for each in policies]
        for raw in self.site.all(*(each.kind for each in RESOURCES)):
            del self.kube.objects[object_path(raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"])]
        self.site.restart()
        self.run(10 * MINUTE)
        self.kube.put(namespace_path("team"), {"metadata": {"name": "team"}})
        for each in git:
            self.apply(each)
        self.run(5 * MINUTE)


@pytest.mark.sweep
def test_policies_adopt(scene):
    apps = ("db", "web", "nightly")
    for app in apps:
        rules = dict.fromkeys(("keepDaily", "keepWeekly", "keepMonthly"))
        scene.change("VolumeBackupPolicy", app, retention=rules | {"keepLast": 2})
    scene.run(DAY)
    held = scene.team.stored(scene.team.disks["files"])[0].id
    [name] = [raw["metadata"]["name"] for raw in scene.site.all("VolumeBackup") if raw["status"]["backupID"] == held]
    scene.change("VolumeBackup", name, hold=True)
    scene.run(2 * DAY)
    before = scene.stored()
    assert len(before) == 6 * 2 + 1
    scene.rebuild(*apps)
    assert [scene.policy(app).status.earlier_backups.count for app in apps] == [4, 4, 5]
    assert {scene.policy(app).condition("RetentionApplied").reason for app in apps} == {"EarlierBackups"}
    assert not scene.site.all("VolumeBackup")

    for app in apps:
        scene.change("VolumeBackupPolicy", app, retention={"adopt": "Prune"})
    scene.run(30 * MINUTE)
    adopted = [VolumeBackup(raw) for raw in scene.site.all("VolumeBackup")]
    assert {each.status.backup_id for each in adopted} == before == scene.stored()
    assert all(each.holds("Ready") and each.status.adopted for each in adopted)
    assert [each.metadata.name for each in adopted if each.spec.hold] == [name]
    assert sum(each.spec.server is not None for each in adopted) == 4
    for app in apps:
        policy = scene.policy(app)
        assert policy.status.earlier_backups is None
        assert all(map(policy.holds, ("Ready", "RPOMet", "RetentionApplied"))), policy.raw["status"]
    assert scene.policy("db").holds("Consistent") and scene.policy("nightly").holds("Drilled")

    scene.run(2 * DAY)
    assert scene.stored() & before == {held} and len(scene.stored()) == len(before)
    assert all(scene.policy(app).holds("RetentionApplied") for app in apps)


def test_a_backup_from_git_stands_for_the_old_one(scene):
    pvc, disk = {"persistentVolumeClaim": {"name": "data-db-0"}}, scene.team.disks["data-db-0"]
    scene.run(MINUTE)
    git = scene.new("VolumeBackup", "before-upgrade", source=pvc, deletionPolicy="Delete", **PLACES)
    other = scene.new("VolumeBackup", "other", source={"volumeName": "files"}, **PLACES)
    credentials = {"cloudCredentialsRef": PLACES["cloudCredentialsRef"]}
    rollback = scene.new("VolumeRestore", "rollback", source={"backupRef": {"name": "before-upgrade"}}, **credentials)
    old_id, old_data, before = scene.backup("before-upgrade").status.backup_id, disk.volume.content, scene.stored()
    scene.team.write(disk)
    scene.rebuild()
    other["spec"]["source"] = {"volumeName": "mail"}
    for each in (rollback, git, other):
        scene.apply(each)
    scene.run(10 * MINUTE)
    found = scene.backup("before-upgrade")
    assert (found.status.backup_id, found.condition("Ready").reason) == (old_id, "Adopted")
    restored = scene.kube.get(object_path("VolumeRestore", "team", "rollback"))["status"]
    assert scene.site.cloud.volumes[restored["volumeID"]].content == old_data != disk.volume.content
    assert scene.backup("other").condition("Ready").reason == "EarlierBackupExists"
    assert scene.stored() == before

    # Who deletes them and applies them again wants new backups, also after a restart.
    for each in (git, other):
        scene.remove(each["metadata"]["name"])
        scene.site.restart()
        scene.apply(each)
    scene.run(10 * MINUTE)
    assert scene.stored() > before and len(scene.stored()) == 4
    assert scene.team.stored(disk)[0].content == disk.volume.content

    scene.rebuild()
    scene.apply(git)
    scene.run(MINUTE)
    newer = scene.backup("before-upgrade").status.backup_id
    assert newer == scene.team.stored(disk)[0].id != old_id
    for policy in ("Retain", "Delete"):
        scene.change("VolumeBackup", "before-upgrade", deletionPolicy=policy)
        scene.run(MINUTE)
    scene.remove("before-upgrade")
    assert [each.id for each in scene.team.stored(disk)] == [old_id]


@pytest.mark.sweep
def test_a_dated_backup_takes_no_later_snapshot(scene):
    scene.change("VolumeBackupPolicy", "db", retention={"keepLast": 1})

    def exported():
        names = [raw["metadata"]["name"] for raw in scene.site.all("VolumeBackup")]
        return {name: scene.manifest("VolumeBackup", name) for name in names if name.startswith("db-")}

    scene.run(DAY)
    deleted = exported()
    scene.run(DAY)
    kept, before = exported(), scene.stored()
    ids = {name: scene.backup(name).status.backup_id for name in kept}
    assert len(kept) == len(deleted) == 2 and not kept.keys() & deleted.keys()
    scene.rebuild("db")
    for each in (*kept.values(), *deleted.values()):
        scene.apply(each)
    scene.run(10 * MINUTE)
    assert {name: scene.backup(name).status.backup_id for name in kept} == ids
    assert {scene.backup(name).condition("Ready").reason for name in deleted} == {"RunIsOver"}
    assert scene.stored() == before
    assert scene.policy("db").holds("RPOMet") and scene.policy("db").status.earlier_backups is None

    source = {"volumeID": scene.team.disks["files"].volume.id}
    for name, backup_id, reason in (
        ("wrong", min(ids.values()), "InvalidConfiguration"),
        ("none", "0" * 26, "BackupNotFound"),
    ):
        scene.new("VolumeBackup", name, source=source, backupID=backup_id, **PLACES)
        assert (scene.backup(name).status.phase, scene.backup(name).condition("Ready").reason) == ("Failed", reason)


@pytest.mark.sweep
def test_an_adopted_backup_that_is_damaged_is_never_ready(scene):
    scene.run(DAY)
    damaged = events.damage_a_backup_and_check(scene.life)
    scene.run(20 * MINUTE)
    scene.rebuild()
    statuses = []
    scene.site.on_reconciliation = lambda key: key.name == "old" and statuses.append(scene.backup("old").holds("Ready"))
    scene.new("VolumeBackup", "old", source={"volumeID": damaged.volume_id}, backupID=damaged.id, **PLACES)
    assert statuses and not any(statuses)
    assert scene.backup("old").status.adopted and scene.backup("old").condition("Ready").reason == "BackupDamaged"


@pytest.mark.sweep
def test_commands_schedule_and_delete(scene):
    def runs(words, code=0):
        done = scene.site.command(*words.split())
        assert done.code == code, done.text
        return done

    disk, pvc = scene.team.disks["data-db-0"], {"persistentVolumeClaim": {"name": "data-db-0"}}
    scene.run(MINUTE)
    git = scene.new("VolumeBackup", "from-git", source=pvc, deletionPolicy="Delete", **PLACES)
    scene.run(DAY)
    scene.rebuild()
    scene.apply(git)
    bank = scene.manifest("BackupBank", "main")
    scene.kube.create(kind_path("BackupBank", "spare"), bank | {"spec": bank["spec"] | {"copyTo": None}})
    scene.run(15 * MINUTE)
    before, (newest, oldest) = scene.stored(), scene.team.stored(disk)

    runs("-n spare delete data-db-0 --all-backups --yes", 65)  # the same site, but not its PVC
    assert scene.backup("from-git").status.ignores_delete
    assert mentions(runs("delete backup/from-git --yes").text, "bank/offsite", "deleted", "7 days")
    assert scene.stored() == before - {oldest.id}
    points = json.loads(runs("get points -o json -l cinderbank.io/bank=main").out)["items"]
    assert {each["spec"]["backupID"] for each in points} == scene.stored()
    runs("delete data-db-0 --all-backups --bank main --yes")
    assert scene.stored() == before - {oldest.id, newest.id} and not scene.site.all("VolumeBackup")

    gone = scene.team.stored(scene.team.disks["files"])[0]
    scene.team.bank().delete("site-a", gone.id)
    runs(f"delete {gone.id} --bank main --yes")  # the catalogue still has it

    runs("schedule --selector app=db --name again --keep-last 1 --time-zone Etc/UTC")
    for _ in range(2):
        scene.run(DAY)
        [made] = scene.team.stored(disk)
        assert all(map(scene.policy("again").holds, ("Ready", "RPOMet", "RetentionApplied")))
        [row] = json.loads(runs("get volumes data-db-0 -o json").out)["volumes"]
        assert (row["backupID"], row["claim"]) == (made.id, "team/data-db-0")
    runs("delete policy/again --yes")
    assert scene.team.stored(disk) == [made]


prepare = RebuildableSite
