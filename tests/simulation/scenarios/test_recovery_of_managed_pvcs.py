"""The runbook for PVCs that controllers and deployment tools have created, with the real operator."""

import json
import random
from dataclasses import replace
from functools import partial

import pytest

from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path, pvc_path
from cinderbank.lineage import PVC_METADATA_TAG, PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.runs.pvc.creator import CONTROLLED_TAG, MANAGED_BY, MANAGER_TAG, OWNER_TAG
from cinderbank.text.mappings import deep_merge
from tests.simulation.scenarios.test_rollback_undo_and_reservation import RESERVE as RUNBOOK
from tests.simulation.scenarios.test_rollback_undo_and_reservation import _kill_at_every_request
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.control_plane import PODS
from tests.simulation.support.messages import mentions
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import Team

RECORD = (OWNER_TAG, CONTROLLED_TAG, MANAGER_TAG)
INSTANCE = "app.kubernetes.io/instance"


def _owned(api_version, kind, controller=True):
    owner = {"apiVersion": api_version, "kind": kind, "name": "pg", "uid": "pg", "controller": controller}
    return {"ownerReferences": [owner]}


CNPG = {
    **_owned("postgresql.cnpg.io/v1", "Cluster"),
    "labels": {"cnpg.io/cluster": "pg", MANAGED_BY: "cloudnative-pg", INSTANCE: "pg"},
    "annotations": {"cnpg.io/nodeSerial": "1"},
}
RANDOM_NAMES = {**_owned("db.example.com/v1", "Database", controller=False), "labels": {"db.example.com/of": "pg"}}
HELM = {"labels": {MANAGED_BY: "Helm"}, "annotations": {"meta.helm.sh/release-name": "shop"}}


class SiteWithManagedPvcs:
    """The policy `db` selects the PVCs that a scenario adds. The data of each is its name."""

    def __init__(self, clock, folder):
        self.site = SimulatedSite(clock, random.Random(1), folder)
        self.team, self.kube = Team(self.site, random.Random(1)), self.site.kube
        self.site.cloud.quotas[""]["volumes"] = 100
        self.site.on_backup = lambda *_: None
        for app in ("web", "nightly"):
            self.change_policy(app, suspend=True)
        selector = {"persistentVolumeClaims": {"matchLabels": {"app": "new"}}}
        self.change_policy("db", selector=selector, retention={"keepLast": 9}, drill=None)

    def change_policy(self, name, **spec):
        self.kube.merge_patch(object_path("VolumeBackupPolicy", "team", name), {"spec": spec})

    def create(self, pvcs):
        spec = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"}
        spec["resources"] = {"requests": {"storage": "1Gi"}}
        for name, given in pvcs.items():
            metadata = deep_merge(given, {"name": name, "labels": {"app": "new"}})
            self.kube.create(pvc_path("team"), {"metadata": metadata, "spec": dict(spec)})
            pod = {"containers": [{"name": "app"}], "volumes": [{"persistentVolumeClaim": {"claimName": name}}]}
            self.kube.create(PODS, {"metadata": {"name": name, "labels": {}}, "spec": pod})
        self.site.run(MINUTE)

    def volume(self, pvc):
        return self.site.cloud.volumes[self.site.plane.volume_of(pvc)["spec"]["csi"]["volumeHandle"]]

    def back_up(self, pvcs):
        self.create(pvcs)
        for name in pvcs:
            self.volume(name).content = name
        self.change_policy("db", trigger=str(self.site.clock.seconds))
        self.site.run(6 * MINUTE)

    def store_tags(self, without=(), changed=()):
        """The Jobs write what an earlier release or another namespace would have written."""

        def start(plain, key, access, request):
            if isinstance(request, BackupTransfer):
                tags = {name: value for name, value in request.tags.items() if not name.startswith(without)}
                request = replace(request, tags=tags | dict(changed))
            return plain(key, access, request)

        for jobs in self.site.jobs.values():
            jobs.start = partial(start, jobs.start)

    def lose(self, pvcs):
        self.back_up(pvcs)
        self.team.lose_the_cluster()
        self.site.cloud.volumes.clear()
        self.site.run(5 * MINUTE)

    def runs(self, words, code=0):
        done = self.site.command(*words.split())
        assert done.code == code, done.text
        print(done.text)
        return " ".join(done.text.split())

    def restores(self):
        return [each for each in self.site.all("VolumeRestore") if not each["spec"].get("dryRun")]

    def offers(self, pvcs):
        """Exactly these PVCs exist, each with its data, labels and annotations. CloudNativePG skips one with an owner."""
        found = {each["metadata"]["name"]: each["metadata"] for each in self.kube.list_all(pvc_path("team"))}
        assert found.keys() == pvcs.keys(), sorted(found)
        for name, had in pvcs.items():
            assert self.volume(name).content == name and not found[name].get("ownerReferences")
            for part in ("labels", "annotations"):
                assert had.get(part, {}).items() <= found[name].get(part, {}).items(), found[name]


prepare = SiteWithManagedPvcs


@pytest.mark.sweep
def test_only_the_pvcs_of_controllers_exist_before_the_sync(scene):
    created = {"pg-1": CNPG, "pg-x7kq": RANDOM_NAMES, "data-kafka-0": {"labels": {MANAGED_BY: "kafka-operator"}}}
    reserved = {"files": HELM, "pg-scratch": CNPG | _owned("v1", "Pod"), "data-pg-0": _owned("apps/v1", "StatefulSet")}
    scene.lose(created | reserved)
    said = scene.runs("restore --all-pvcs --dry-run -o json")
    plan = json.JSONDecoder().raw_decode(said[said.index("{") :])[0]["plan"]
    modes = dict.fromkeys(created, "Create") | dict.fromkeys(reserved, "Reserve")
    assert {each["claim"]: each["mode"] for each in plan} == modes
    first, again = scene.runs(RUNBOOK), scene.runs(RUNBOOK)
    assert "may be a full backup" in first
    for said in (first, again):
        assert "The sync may begin, after" in said and "gets their data: team/pg-scratch" in said
    scene.offers(created)
    assert len(scene.restores()) == len(modes)
    scene.create(reserved)
    assert [scene.volume(name).content for name in reserved] == [*reserved]


@pytest.mark.sweep
def test_an_older_backup_is_judged_by_its_labels_and_a_guess_is_named(scene):
    scene.store_tags(without=RECORD)
    created = {"pg-1": CNPG, "pg-x7kq": RANDOM_NAMES}
    scene.lose(created | {"files": HELM, "plain": {}})
    for said in (scene.runs(RUNBOOK), scene.runs(RUNBOOK)):
        assert "may begin" not in said and "find their data: team/pg-x7kq, team/plain." in said
    scene.offers(created)


def test_a_backup_without_labels_is_reserved_but_does_not_allow_the_sync(scene):
    scene.store_tags(without=(*RECORD, PVC_METADATA_TAG))
    scene.lose({"pg-1": CNPG})
    for words in ("restore --all-pvcs --dry-run", RUNBOOK, RUNBOOK):
        said = scene.runs(words, 1)
        assert "ClaimCreatorUnknown" in said and "team/pg-1" in said and "may begin" not in said
    scene.create({"pg-1": {"labels": CNPG["labels"]}})
    assert "may begin" in scene.runs(RUNBOOK) and scene.volume("pg-1").content == "pg-1"


@pytest.mark.sweep
def test_a_mapped_namespace_keeps_the_labels_of_the_controller(scene):
    scene.store_tags(changed={PVC_NAMESPACE_TAG: "old"})
    created = {"pg-1": CNPG, "pg-x7kq": deep_merge(RANDOM_NAMES, {"labels": {"db.example.com/namespace": "old"}})}
    scene.lose(created)
    said = scene.runs(f"{RUNBOOK} --map-namespace old=team")
    assert mentions(said, "label", "old namespace") and "find their data: team/pg-x7kq." in said
    scene.offers(created)


@pytest.mark.sweep
def test_an_earlier_reservation_is_not_enough(scene):
    scene.lose({"pg-1": CNPG})
    scene.runs(f"{RUNBOOK} --set target.persistentVolumeClaim.mode=Reserve")
    scene.offers({})
    said = scene.runs(RUNBOOK, 1)
    assert "ClaimOnlyReserved" in said and "may begin" not in said
    scene.runs(f"cancel restore/{scene.restores()[0]['metadata']['name']}")
    scene.runs(RUNBOOK)
    scene.offers({"pg-1": CNPG})


def test_a_former_primary_is_not_offered_to_the_controller(scene):
    scene.back_up({"pg-1": CNPG})
    before = scene.site.clock.now()
    for path in (f"{PODS}/pg-1", pvc_path("team", "pg-1")):
        scene.kube.delete(path, scene.kube.get(path)["metadata"]["uid"])
    scene.lose({"pg-2": CNPG})
    assert "ClaimOutdated" not in scene.runs(f"restore --all-pvcs --dry-run --as-of {before:%FT%TZ}", 1)
    for said in (scene.runs(RUNBOOK, 1), scene.runs(RUNBOOK, 1)):
        assert "ClaimOutdated" in said and "may begin" not in said
    scene.offers({"pg-2": CNPG})


def test_a_last_manual_backup_does_not_hide_that_a_pvc_is_gone(scene):
    scene.back_up({"pg-1": CNPG})
    scene.runs("backup --pvc pg-1 --wait --set hooks=[]")
    for path in (f"{PODS}/pg-1", pvc_path("team", "pg-1")):
        scene.kube.delete(path, scene.kube.get(path)["metadata"]["uid"])
    scene.lose({"pg-2": CNPG})
    assert "ClaimOutdated" in scene.runs(RUNBOOK, 1)
    scene.offers({"pg-2": CNPG})


@pytest.mark.sweep
def test_a_repeated_backup_does_not_outdate_the_others(scene):
    def fail(pvc):
        for jobs in scene.site.jobs.values():
            jobs.failure_of = lambda it: (
                JobFailed("DataCorrupt", "no", False) if getattr(it, "tags", {}).get(PVC_NAME_TAG) == pvc else None
            )

    fail("pg-2")
    scene.back_up({"pg-1": CNPG, "pg-2": CNPG})
    assert sorted(each["status"]["phase"] for each in scene.site.all("VolumeBackup")) == ["Completed", "Failed"]
    fail("")
    scene.site.run(HOUR)
    scene.team.lose_the_cluster()
    scene.site.run(5 * MINUTE)
    scene.runs(RUNBOOK)
    scene.offers({"pg-1": CNPG, "pg-2": CNPG})


def test_a_controller_that_has_started_with_another_name_is_noticed(scene):
    scene.lose({"pg-x7kq": RANDOM_NAMES})
    scene.create({"pg-b2zz": RANDOM_NAMES})
    said = scene.runs(RUNBOOK, 1)
    assert "ControllerStarted" in said and "pg-b2zz" in said and not scene.restores()


@pytest.mark.nightly
def test_the_runbook_is_killed_at_every_request(scene):
    def check(said):
        assert "may begin" in said and len(scene.restores()) == 3
        scene.offers({"pg-1": CNPG, "pg-2": CNPG})

    scene.lose({"pg-1": CNPG, "pg-2": CNPG, "files": HELM})
    _kill_at_every_request(scene, RUNBOOK, check)
