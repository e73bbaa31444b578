"""Tests how PVCs that name a policy get their restores."""

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.controllers.pvc.populator import POLL_SECONDS, PROVISIONER_ANNOTATION, PVC_LIST, Populator
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.kube.objects import PVC, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, key_of
from cinderbank.kube.paths import kind_path, object_path, pvc_path
from cinderbank.kube.pvc.client import SELECTED_NODE
from cinderbank.kube.summaries import child_of
from cinderbank.model import kubernetes_time
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.fakes.context import FakeContext
from tests.fakes.kube import FakeKube

CLASS = "/apis/storage.k8s.io/v1/storageclasses/fast"
DATA, POLICY = pvc_path("team", "data"), object_path(VOLUME_BACKUP_POLICY, "team", "nightly")
RESTORES = kind_path(VOLUME_RESTORE, "team")
CLOUD = {"secretName": "openstack", "cloudName": "openstack"}
SOURCE = {"apiGroup": "cinderbank.io", "kind": VOLUME_BACKUP_POLICY, "name": "nightly"}
TAGS = {"cinderbank.io/pvc-namespace": "team", "cinderbank.io/pvc-name": "data"}
SKIPPED = {"reason": "NewerBackupPassedOver", "message": "a newer one is damaged"}
RESOLVED = {"backupID": "01JD", "site": "paris", "snapshotTime": "2026-11-21T02:30:00Z", "warnings": [SKIPPED]}


class Kube(FakeKube):
    may_read_classes = True

    def get(self, path):
        if path == CLASS and not self.may_read_classes:
            raise Forbidden("403")
        return super().get(path)


class PopulatorNamespace:
    """A namespace with a populator, which is told of each change as by the watches."""

    def __init__(self):
        self.kube, self.events, self.is_watched = Kube(), [], True
        self.context = FakeContext(api=self.kube, events=self, pvc_restores=RestoreIndex())
        self.kube.put(CLASS, {"provisioner": CSI_DRIVER, "volumeBindingMode": "Immediate"})
        self.restart()

    def restart(self):
        self.woken = set()
        self.populator = Populator(self.context, self.woken.add, lambda namespace: self.is_watched)

    def say(self, about, reason, message, *, warning=False):
        assert (about["apiVersion"], key_of(about)) == ("v1", self.key)
        self.events.append((reason, message))

    def see(self, raw):
        self.context.pvc_restores.see(key_of(raw), raw)
        self.populator.see(raw)
        return raw

    def put(self, path, kind, spec, **metadata):
        metadata |= {"namespace": "team", "name": path.rpartition("/")[2]}
        return self.kube.put(path, {"kind": kind, "metadata": metadata, "spec": spec})

    def change(self, path, **patch):
        return self.see(self.kube.merge_patch(path, patch))

    def policy(self, **spec):
        template = {"spec": {"bankRef": {"name": "main"}, "cloudCredentialsRef": CLOUD}}
        self.see(self.put(POLICY, VOLUME_BACKUP_POLICY, {"template": template, **spec}))

    def pvc(self, **spec):
        raw = self.put(DATA, PVC, {"storageClassName": "fast", "dataSourceRef": SOURCE, **spec})
        self.key, self.path = key_of(raw), f"{RESTORES}/{raw['metadata']['uid']}"
        if self.is_watched:
            self.see(raw)

    def reconcile(self):
        """Returns the reasons of its Events."""
        self.events.clear()
        self.woken.discard(self.key)
        self.seconds = self.populator.reconcile(self.key)
        return [reason for reason, _ in self.events]

    def react(self):
        assert self.key in self.woken
        return self.reconcile()

    @property
    def restore(self):
        return self.kube.get(self.path)

    def end(self, phase, reason, path=None, **status):
        told = {"reason": reason, "message": "why"}
        outcome = {"phase": phase, **told, "time": kubernetes_time(self.context.clock.now()), "final": True}
        stalled = {"type": "Stalled", "status": str(phase != "Completed"), **told}
        self.change(path or self.path, status={"phase": phase, "outcome": outcome, "conditions": [stalled], **status})

    def bind(self, name=None):
        self.change(DATA, spec={"volumeName": name or f"restored-{self.restore['metadata']['uid']}"})


@pytest.fixture
def team():
    return PopulatorNamespace()


@pytest.fixture
def filling(team):
    team.policy()
    team.pvc()
    assert team.react() == ["Filling"]
    return team


def test_a_pvc_gets_one_restore_of_its_own_backups(filling):
    restore = filling.restore
    assert restore["spec"] == {
        "source": {"bank": {"bankRef": {"name": "main"}, "selector": {"tags": TAGS}}},
        "cloudCredentialsRef": CLOUD,
        "target": {"persistentVolumeClaim": {"name": "data", "mode": "Reserve", "reclaimPolicy": "Inherit"}},
    }
    owner = {"apiVersion": "v1", "kind": PVC, "name": "data", "uid": filling.key.uid}
    assert restore["metadata"]["ownerReferences"] == [owner]
    assert "labels" not in restore["metadata"] and child_of(restore) is None
    filling.reconcile()
    filling.restart()
    filling.reconcile()
    assert filling.kube.writes == [("create", filling.path)]


def test_spec_restore_is_passed_on_also_by_a_policy_that_does_not_work(team):
    selector, mappings = {"site": "paris", "asOf": "2026-11-01T00:00:00+01:00"}, {"volumeType": {"ssd": "nvme"}}
    bank = {"bankRef": {"name": "far"}, "emptyIfNone": {"bankID": "01JD"}}
    team.policy(suspend=True, schedule="never", restore={**selector, **bank, "mappings": mappings})
    team.pvc()
    team.react()
    spec = team.restore["spec"]
    assert (spec["source"]["bank"], spec["mappings"]) == ({**bank, "selector": {"tags": TAGS, **selector}}, mappings)
    assert VolumeRestoreSpec.read(spec, "spec").to_request("", "far").empty_in_bank == "01JD"


def test_the_pvc_tells_which_backup_it_got_and_which_it_did_not(filling):
    filling.change(filling.path, status={"resolved": RESOLVED})
    assert filling.react() == ["NewerBackupPassedOver"]
    filling.bind()
    filling.react()
    filling.end("Completed", "Restored")
    assert filling.react() == ["NewerBackupPassedOver", "Filled"]
    assert "2026-11-21 02:30:00Z: backup 01JD of site paris" in filling.events[1][1]
    assert filling.seconds is None
    filling.change(DATA, metadata={"labels": {"a": "b"}})
    filling.see(filling.restore)
    assert filling.key not in filling.woken


def test_an_empty_volume_is_called_so(filling):
    filling.bind()
    filling.end("Completed", "CreatedEmpty", empty=True)
    assert filling.react() == ["Filled"] and "an empty volume" in filling.events[0][1]


@pytest.mark.parametrize(
    "spec",
    [
        {"dataSourceRef": None},
        {"dataSourceRef": SOURCE | {"apiGroup": "other.example.org"}},
        {"dataSourceRef": SOURCE | {"kind": "VolumeBackup"}},
        {"volumeName": "pv"},
    ],
)
def test_other_pvcs_cause_no_work(team, spec):
    team.pvc(**spec)
    team.policy()
    assert team.key not in team.woken
    assert (team.reconcile(), team.seconds, team.kube.writes) == ([], None, [])


@pytest.mark.parametrize(("namespace", "reason"), [("other", "PolicyOfOtherNamespace"), ("team", "Filling")])
def test_only_a_policy_of_its_own_namespace_fills_a_pvc(team, namespace, reason):
    team.policy()
    team.pvc(dataSourceRef=SOURCE | {"namespace": namespace})
    assert team.react() == [reason]
    assert bool(team.restore) == (namespace == "team")


def test_policy_class_and_node_may_come_later(team):
    del team.kube.objects[CLASS]
    team.pvc()
    assert team.react() == ["WaitingForStorageClass"] and team.seconds
    team.kube.put(CLASS, {"provisioner": CSI_DRIVER, "volumeBindingMode": "WaitForFirstConsumer"})
    assert team.reconcile() == ["WaitingForPolicy"]
    team.policy()
    assert team.react() == [] and team.restore is None
    team.change(DATA, metadata={"annotations": {SELECTED_NODE: "node-1"}})
    assert team.react() == ["Filling"]


@pytest.mark.parametrize(
    ("provisioner", "reason"), [("nfs.csi.k8s.io", "ClaimNotCinder"), ("kubernetes.io/cinder", "Filling")]
)
@pytest.mark.parametrize("may_read_classes", [True, False])
def test_only_classes_of_cinder_are_served(team, provisioner, reason, may_read_classes):
    team.kube.put(CLASS, {"provisioner": provisioner})
    team.kube.may_read_classes = may_read_classes
    team.policy()
    team.pvc()
    if not may_read_classes:
        assert team.react() == []
        team.change(DATA, metadata={"annotations": {PROVISIONER_ANNOTATION: provisioner}})
    assert team.react() == [reason]
    assert bool(team.restore) == (reason == "Filling")


def test_a_pvc_without_a_class_is_filled(team):
    team.policy()
    team.pvc(storageClassName="")
    assert team.react() == ["Filling"]


@pytest.mark.parametrize("phase", ["Completed", "Failed"])
def test_another_restore_of_the_pvc_comes_first(team, phase):
    team.policy()
    target = {"persistentVolumeClaim": {"name": "data", "mode": "Replace", "oldVolume": "pv"}}
    team.see(team.put(f"{RESTORES}/rollback", VOLUME_RESTORE, {"target": target}))
    team.pvc()
    assert team.react() == ["WaitingForRestore"] and team.seconds
    if phase == "Completed":
        team.kube.merge_patch(DATA, {"spec": {"volumeName": "restored-1"}})  # the watch of PVCs is late
    team.end(phase, "Any", f"{RESTORES}/rollback")
    assert team.reconcile() == (["Filling"] if phase == "Failed" else [])


def test_a_restore_of_an_earlier_pvc_that_only_keeps_its_image_holds_nothing_up(team):
    team.policy()
    earlier = team.put(f"{RESTORES}/earlier", VOLUME_RESTORE, {"target": {"persistentVolumeClaim": {"name": "data"}}})
    outcome = {"phase": "Completed", "reason": "Restored", "message": "", "time": "2026-11-22T20:00:00Z"}
    team.see({**earlier, "status": {"outcome": outcome}})
    team.pvc()
    assert team.react() == ["Filling"]


def test_a_failure_is_told_and_tried_again_after_growing_delays(filling):
    for seconds in (30, 60, 120, 240, 480, 960, 1920, 3600, 3600):
        filling.end("Failed", "NoBackupFits")
        failed = filling.restore
        assert filling.react() == ["NoBackupFits"] and 0 < filling.seconds <= seconds
        filling.restart()
        filling.context.clock.advance(seconds - 1)
        filling.reconcile()
        assert filling.restore == failed
        filling.context.clock.advance(1)
        filling.reconcile()
        assert filling.reconcile() == ["Filling"]
        assert filling.restore["spec"] == failed["spec"] and "status" not in filling.restore


def test_what_holds_the_restore_up_is_told(filling):
    filling.change(filling.path, status={"failures": 1, "lastError": {"reason": "NoTransferSlot", "message": "3rd"}})
    assert filling.react() == []
    filling.change(filling.path, status={"failures": 1, "lastError": {"reason": "StoreUnavailable", "message": "down"}})
    assert filling.react() == ["StoreUnavailable"]
    stalled = {"type": "Stalled", "status": "True", "reason": "BankKeyMissing", "message": "no key"}
    filling.change(filling.path, status={"conditions": [stalled]})
    assert filling.react() == ["BankKeyMissing"] and filling.restore


@pytest.mark.parametrize("phase", ["Failed", "Canceled", None])
def test_a_change_of_spec_restore_starts_anew_at_once(filling, phase):
    if phase:
        filling.end(phase, "Any")
    filling.change(POLICY, spec={"trigger": "now"})
    filling.react()
    assert filling.restore
    filling.change(POLICY, spec={"restore": {"site": "paris"}})
    filling.react()
    assert filling.reconcile() == ["Filling"]
    assert filling.restore["spec"]["source"]["bank"]["selector"]["site"] == "paris"


@pytest.mark.parametrize("status", [{"swap": {"stage": "Reserved"}}, {"intents": [{"step": "persistent-volume"}]}])
def test_a_restore_that_has_begun_to_bind_is_not_replaced(filling, status):
    filling.change(filling.path, status=status)
    filling.change(POLICY, spec={"restore": {"site": "paris"}})
    filling.react()
    assert filling.restore


def test_nor_one_that_begins_to_bind_during_the_reconciliation(filling):
    filling.change(POLICY, spec={"restore": {"site": "paris"}})
    delete = filling.kube.delete

    def late(*arguments):
        filling.change(filling.path, status={"swap": {"stage": "Reserved"}})
        delete(*arguments)

    filling.kube.delete = late
    filling.react()
    assert filling.restore and filling.seconds


def test_no_second_restore_begins_while_the_first_cleans_up(filling):
    filling.change(filling.path, metadata={"finalizers": ["cinderbank.io/protect"]})
    filling.change(POLICY, spec={"restore": {"site": "paris"}})
    assert filling.react() == filling.reconcile() == [] and filling.seconds
    assert [verb for verb, path in filling.kube.writes if path == filling.path] == ["create", "patch", "delete"]


@pytest.mark.parametrize("phase", ["Canceled", "Failed"])
def test_it_is_not_tried_again_after_a_cancel_or_without_the_policy(filling, phase):
    filling.end(phase, phase)
    if phase == "Failed":
        del filling.kube.objects[POLICY]
    filling.context.clock.advance(86_400)
    assert filling.react()[0] == phase and filling.restore


@pytest.mark.parametrize(("phase", "stays"), [(None, False), ("Failed", False), ("Completed", True)])
def test_a_restore_is_deleted_if_the_pvc_got_another_volume_first(filling, phase, stays):
    if phase:
        filling.end(phase, "Any")
    filling.restart()
    filling.bind("static")
    filling.see(filling.restore)
    assert (filling.key in filling.woken) != stays
    filling.reconcile()
    assert bool(filling.restore) == stays
    filling.reconcile()
    assert filling.seconds is None


def test_a_restore_of_somebody_else_is_never_deleted(team):
    team.policy()
    team.pvc()
    team.put(team.path, VOLUME_RESTORE, {})
    assert team.react() == ["ChildNameTaken"]
    team.bind("static")
    assert team.react() == [] and team.restore


def test_a_pvc_that_is_created_again_is_another_one(filling):
    earlier = filling.key
    filling.pvc()
    assert filling.populator.reconcile(earlier) is None
    assert filling.react() == ["Filling"]
    filling.change(POLICY, spec={"restore": {"site": "paris"}})
    assert earlier not in filling.woken


@pytest.mark.parametrize("error", [Forbidden("exceeded quota"), InvalidSpec("Unsupported value")])
def test_a_refusal_is_told(team, error):
    team.kube.refused["volumerestores"] = error
    team.policy()
    team.pvc()
    assert team.react() == ["RestoreRefused"] and error.message in team.events[0][1] and team.seconds


def test_pvcs_are_listed_only_where_there_is_a_policy_and_no_watch(team):
    team.is_watched = False
    team.pvc()
    assert team.populator.poll("team") is None
    team.policy()
    assert team.woken == {Key(PVC_LIST, "team", "", "")}
    assert team.populator.poll("team") == POLL_SECONDS
    assert team.react() == ["Filling"]
    team.is_watched = True
    assert team.populator.poll("team") == POLL_SECONDS
    assert len(team.kube.lists) == 1
    team.populator.forget(key_of(team.kube.get(POLICY)))
    assert team.populator.poll("team") is None
