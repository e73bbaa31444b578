"""A namespace is deleted while a backup runs: its resources in the cloud are deleted later."""

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.backup_bank import BankLimits
from cinderbank.api.view import VolumeStandby
from cinderbank.controllers.context.orphans import CLEANUP_TIMEOUT, OrphanCleaner
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP, Raw, key_of
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.metrics import Metrics
from cinderbank.runs.intents import BACKUP_TAG, STANDBY_TAG
from tests.fakes.bank import FakeBank
from tests.fakes.cinder import FakeCinder
from tests.fakes.clock import FakeClock, FakeIdentities
from tests.fakes.cloud import FakeCloud
from tests.fakes.context import FakeContext
from tests.fakes.faults import Faults
from tests.fakes.glance import FakeGlance
from tests.fakes.key_manager import FakeKeyManager
from tests.fakes.kube import FakeKube
from tests.fakes.transfers import FakeTransfers

PATH = object_path(VOLUME_BACKUP, "team", "nightly")
NOTES = f"{namespace_path('system')}/configmaps"
VOLUME = "11111111-2222-4333-8444-555555555555"
BACKUP = {
    "kind": VOLUME_BACKUP,
    "metadata": {"namespace": "team", "name": "nightly"},
    "spec": {
        "source": {"volumeID": VOLUME},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "a"},
        "bankRef": {"name": "main"},
        "deletionPolicy": "Delete",
    },
}


class NamespaceWithBackup:
    """A namespace with a backup, and an operator that can be restarted."""

    def __init__(self) -> None:
        self.clock, faults = FakeClock(datetime(2026, 11, 22, 20, tzinfo=UTC)), Faults()
        self.kube, self.cloud, self.bank = FakeKube(), FakeCloud(self.clock, faults), FakeBank(faults)
        self.cloud.add_volume(VOLUME, status="in-use")
        self.transfers = FakeTransfers(self.cloud, self.bank)
        self.clients: Any = SimpleNamespace(
            cinder=FakeCinder(self.cloud), glance=FakeGlance(self.cloud), key_manager=FakeKeyManager(self.cloud),
            project="p-1", name="a", secret="Secret team/openstack", auth_url="", has_endpoint_overrides=False,
            location="project one", origin="one",
        )  # fmt: skip
        self.has_secrets = True
        self.counts: list[int] = []
        self.said: list[Raw] = []
        api: Any = self.kube
        self.kube.put(PATH, BACKUP)
        self.kube.put(namespace_path("team"), {})
        self.left = OrphanCleaner(api, "system", self, self.clock, self.projects, self.counts.append)  # type: ignore[arg-type]
        self.context = FakeContext(
            api=api, writer=StatusWriter(api, KubeEvents(api, "test")), clouds=self, open_bank=self.open_bank,
            clock=self.clock, identities=FakeIdentities(), left=self.left, metrics=Metrics(),
            transfers=SimpleNamespace(of=lambda key, access: self.transfers),
        )  # fmt: skip
        self.restart()

    def restart(self) -> None:
        self.runs = BackupReconciler(self.context)

    def say(self, about: Raw, reason: str, message: str, *, warning: bool = False) -> None:
        self.said.append({"about": about["metadata"], "reason": reason, "message": message})

    def open(self, *names: str) -> Any:
        if not self.has_secrets:
            raise InvalidSpec("Secret team/openstack does not exist", reason="SecretNotFound")
        return self.clients

    def open_bank(self, namespace: str, name: str) -> Any:
        if not self.has_secrets:
            raise InvalidSpec("BackupBank team/main does not exist", reason="BankNotFound")
        return SimpleNamespace(
            bank=self.bank,
            access=SimpleNamespace(version="1"),
            spec=SimpleNamespace(site="site-a", limits=BankLimits(), cluster_bank=None),
        )

    def projects(self) -> dict[str, Any]:
        return {"p-1": (self.clients.cinder, self.clients.glance)} if self.has_secrets else {}

    def run(self, until: str = "", seconds: float = 7200) -> None:
        """Reconciliations until the object is gone, rests, or is in this phase."""
        end = self.clock.now().timestamp() + seconds
        while (raw := self.kube.get(PATH)) is not None and self.clock.now().timestamp() < end:
            if until and raw.get("status", {}).get("phase") == until:
                return
            if (delay := self.runs.reconcile(key_of(raw), raw)) is None:
                return
            self.clock.advance(delay)

    def delete_namespace(self) -> None:
        self.has_secrets = False
        self.kube.put(namespace_path("team"), {"metadata": {"deletionTimestamp": "2026-11-22T20:00:00Z"}})
        found = self.kube.objects[PATH]["metadata"]
        found["deletionTimestamp"] = self.clock.now().isoformat()

    def temporaries(self) -> list[str]:
        self.cloud.settle()
        return [*self.cloud.snapshots, *self.cloud.images, *(each for each in self.cloud.volumes if each != VOLUME)]


@pytest.mark.parametrize("phase", ["Snapshotting", "Cloning", "Imaging", "Transferring"])
def test_what_the_operator_had_opened_cleans_up_without_the_secrets(phase: str) -> None:
    house = NamespaceWithBackup()
    house.run(until=phase)
    house.delete_namespace()
    house.run(seconds=CLEANUP_TIMEOUT.total_seconds())
    assert house.kube.get(PATH) is None
    assert house.temporaries() == []
    assert house.kube.names(NOTES) == []


@pytest.mark.parametrize("spoiled", [{}, {"spec": {}}, {"spec": {"source": 1}}])
def test_a_restarted_operator_lets_go_and_cleans_up_when_it_can(spoiled: Raw, caplog: pytest.LogCaptureFixture) -> None:
    house = NamespaceWithBackup()
    house.run(until="Transferring")
    house.delete_namespace()
    house.restart()
    left = house.temporaries()
    assert len(left) == 3
    house.run(seconds=CLEANUP_TIMEOUT.total_seconds() - 60)
    assert house.kube.get(PATH) is not None
    house.kube.objects[PATH] |= spoiled
    house.clock.advance(120)
    house.run(seconds=60)
    assert house.kube.get(PATH) is None
    assert house.temporaries() == left
    assert [each for each in house.bank.sessions.values() if each.intent], "the bank keeps what it has"
    [said] = house.said
    assert (said["about"]["namespace"], said["reason"]) == ("system", "LeftInCloud")
    for text in (said["message"], caplog.text):
        assert all(each in text for each in ("VolumeBackup team/nightly", "p-1", *left))

    house.left.clean()
    assert (house.counts, house.temporaries()) == ([1], left), "nothing opens the project"
    house.has_secrets = True
    for _ in range(8):
        house.clock.advance(house.left.clean())
    assert house.temporaries() == []
    assert VOLUME in house.cloud.volumes
    assert house.cloud.untagged_deletes == []
    house.left.clean()
    assert house.counts[-1] == 0


def test_a_namespace_ends_even_if_nothing_can_be_noted(caplog: pytest.LogCaptureFixture) -> None:
    house = NamespaceWithBackup()
    house.run(until="Transferring")
    house.delete_namespace()
    house.restart()
    house.kube.refused["configmaps"] = Forbidden("an old Role")
    house.run()
    assert house.kube.get(PATH) is None
    assert all(each in caplog.text for each in house.temporaries())
    assert "an old Role" in caplog.text


def noted_restore(
    house: NamespaceWithBackup, phase: str, *, drill: bool = False, final: bool = False, step: str = "volume"
) -> None:
    status = {"project": "p-1", "intents": [{"step": step}], "outcome": {"phase": phase, "final": final}}
    metadata = {"namespace": "team", "name": "back", "uid": "u-1"}
    house.left.keep({"kind": "VolumeRestore", "metadata": metadata, "spec": {"drill": drill}, "status": status})


@pytest.mark.parametrize(
    ("phase", "drill", "is_kept"), [("Completed", False, True), ("Completed", True, False), ("Canceled", False, False)]
)
def test_a_restored_volume_is_the_user_s(phase: str, drill: bool, is_kept: bool) -> None:
    house = NamespaceWithBackup()
    tag = {"cinderbank.io/restore-uid": "u-1"}
    house.cloud.add_volume("restored", name="cinderbank-drill-u-1-volume" if drill else "db", metadata=tag)
    noted_restore(house, phase, drill=drill)
    house.left.clean()
    house.clock.advance(60)
    assert ("restored" in house.temporaries()) is is_kept
    assert ("except for the restored volume" in house.said[0]["message"]) is is_kept


@pytest.mark.parametrize(
    ("bound_to", "is_namespace_deleted", "stays"), [("", True, False), ("c-2", True, True), ("", False, True)]
)
def test_half_a_rollback_holds_no_pvc_and_reserves_nothing_for_a_later_namespace(
    bound_to: str, is_namespace_deleted: bool, stays: bool
) -> None:
    house, tag = NamespaceWithBackup(), {"cinderbank.io/restore-uid": "u-1"}
    house.cloud.add_volume("restored", metadata=tag)
    pvc, volume = pvc_path("team", "data"), persistent_volume_path("restored-u-1")
    about = {"namespace": "team", "name": "data", "uid": "c-1", "finalizers": ["cinderbank.io/swap"]}
    house.kube.put(pvc, {"metadata": about})
    reserved = {"claimRef": {"namespace": "team", "name": "data", "uid": bound_to}}
    house.kube.put(volume, {"metadata": {"name": "restored-u-1", "labels": tag}, "spec": reserved})
    if is_namespace_deleted:
        house.delete_namespace()
        house.has_secrets = True
    rollback = {"stage": "Closed", "time": "2026-11-22T20:00:00Z", "claimUID": "c-1"}
    house.left.keep(
        {
            "kind": "VolumeRestore",
            "metadata": {"namespace": "team", "name": "back", "uid": "u-1"},
            "spec": {"target": {"persistentVolumeClaim": {"name": "data", "mode": "Replace", "oldVolume": "old"}}},
            "status": {"project": "p-1", "intents": [{"step": "volume"}], "swap": rollback},
        }
    )
    house.left.clean()
    house.clock.advance(60)
    assert house.kube.objects[pvc]["metadata"]["finalizers"] == []
    assert (volume in house.kube.objects, "restored" in house.temporaries()) == (stays, stays)


OUR_TAG = {"cinderbank.io/restore-uid": "u-1"}
OUR_PVC = {"namespace": "team", "name": "data"}
OTHER_PVC = {"namespace": "other", "name": "data"}
FAILED_WITH_LOST_REQUEST = {"outcome": {"phase": "Failed", "final": True}, "intents": [{"step": "lost-image"}]}


def leave_restore(house, spec, status=None, meanwhile=lambda: None):
    """Delete the namespace of a restore that has created its volume. Return True if that volume stays."""
    house.cloud.add_volume("restored", metadata=OUR_TAG)
    house.delete_namespace()
    house.has_secrets = True
    status = {"project": "p-1", "intents": [{"step": "volume"}], **(status or {})}
    metadata = {"namespace": "team", "name": "back", "uid": "u-1"}
    house.left.keep({"kind": "VolumeRestore", "metadata": metadata, "spec": spec, "status": status})
    meanwhile()
    house.left.clean()
    house.clock.advance(60)
    return "restored" in house.temporaries()


@pytest.mark.parametrize("mode", ["Create", "Reserve"])
@pytest.mark.parametrize(
    ("labels", "claim_ref", "status", "stays"),
    [
        (OUR_TAG, OUR_PVC, None, False),
        (OUR_TAG, OTHER_PVC | {"uid": "c-2"}, None, True),
        (OUR_TAG, OTHER_PVC, None, True),
        (OUR_TAG, {}, None, True),
        ({}, OUR_PVC | {"uid": "c-2"}, None, True),
        (OUR_TAG, OTHER_PVC | {"uid": "c-2"}, FAILED_WITH_LOST_REQUEST, True),
    ],
)
def test_a_volume_that_an_administrator_has_taken_stays(mode, labels, claim_ref, status, stays):
    house = NamespaceWithBackup()
    path = persistent_volume_path("restored-u-1")
    house.kube.put(path, {"metadata": {"name": "restored-u-1", "labels": labels}, "spec": {"claimRef": claim_ref}})
    spec = {"target": {"persistentVolumeClaim": {"name": "data", "mode": mode}}}
    assert leave_restore(house, spec, status) == stays
    assert path in house.kube.objects or not stays


@pytest.mark.parametrize(
    ("claim_ref", "stays"),
    [
        (OUR_PVC | {"uid": "c-1"}, False),
        (OUR_PVC | {"uid": "c-2"}, True),
        (OTHER_PVC | {"uid": "c-2"}, True),
        (OUR_PVC | {"uid": None}, True),
        (None, True),
    ],
)
def test_a_volume_that_is_taken_after_it_was_recorded_stays(claim_ref, stays):
    house = NamespaceWithBackup()
    path = persistent_volume_path("restored-u-1")
    metadata = {"name": "restored-u-1", "labels": OUR_TAG}
    house.kube.put(path, {"metadata": metadata, "spec": {"claimRef": OUR_PVC | {"uid": "c-1"}}})

    def take():
        house.kube.merge_patch(path, {"spec": {"claimRef": claim_ref}})

    assert leave_restore(house, {"target": {"persistentVolumeClaim": {"name": "data"}}}, meanwhile=take) == stays


@pytest.mark.parametrize(("volume_id", "stays"), [("restored", True), ("deleted", False)])
def test_a_volume_that_the_clean_up_has_left_stays_without_its_pv(volume_id, stays):
    spec = {"target": {"persistentVolumeClaim": {"name": "data"}}}
    assert leave_restore(NamespaceWithBackup(), spec, FAILED_WITH_LOST_REQUEST | {"volumeID": volume_id}) == stays


@pytest.mark.parametrize(("standby", "stays"), [("AsIs", True), ("Auto", False)])
def test_a_volume_that_may_be_the_only_copy_stays(standby, stays):
    assert leave_restore(NamespaceWithBackup(), {"standby": standby}) == stays


@pytest.mark.parametrize(("is_namespace_deleted", "uid"), [(True, "u-1"), (False, None)])
def test_half_an_undo_leaves_the_kept_volume_to_no_later_namespace(is_namespace_deleted, uid) -> None:
    house, path = NamespaceWithBackup(), persistent_volume_path("first")
    about = {"name": "first", "annotations": {"cinderbank.io/kept-by": "u-0"}}
    house.kube.put(path, {"metadata": about, "spec": {"claimRef": {"namespace": "team", "name": "data"}}})
    if is_namespace_deleted:
        house.delete_namespace()
    target = {"persistentVolumeClaim": {"name": "data", "mode": "Replace", "oldVolume": "second"}}
    rollback = {"stage": "Closed", "time": "2026-11-22T20:00:00Z", "claimUID": "c-1"}
    house.left.keep(
        {
            "kind": "VolumeRestore",
            "metadata": {"namespace": "team", "name": "undo", "uid": "u-1"},
            "spec": {"source": {"undoRef": {"name": "back"}}, "target": target},
            "status": {"swap": rollback, "persistentVolumeClaim": {"name": "data", "persistentVolume": "first"}},
        }
    )
    assert house.kube.objects[path]["spec"]["claimRef"].get("uid") == uid


@pytest.mark.parametrize(("drill", "seconds"), [(True, 0), (False, 3601)])
def test_a_copy_that_somebody_made_stays_though_it_has_our_tag(drill: bool, seconds: float) -> None:
    house = NamespaceWithBackup()
    noted_restore(house, "Canceled", drill=drill)
    house.clock.advance(seconds)
    house.cloud.add_volume("copy", metadata={"cinderbank.io/restore-uid": "u-1"})
    house.left.clean()
    house.clock.advance(3601)
    house.left.clean()
    assert house.temporaries() == ["copy"]
    assert house.kube.names(NOTES) == []


@pytest.mark.parametrize(("step", "notes"), [("volume", []), ("lost-volume", ["left-u-1"])])
def test_what_was_cleaned_up_has_left_nothing_but_unanswered_requests(step: str, notes: list[str]) -> None:
    """The operator may have been away while a namespace with thousands of finished objects was deleted."""
    house = NamespaceWithBackup()
    noted_restore(house, "Failed", final=True, step=step)
    assert house.kube.names(NOTES) == notes


def test_a_volume_that_was_offered_or_moved_to_the_nodes_is_deleted_too() -> None:
    house = NamespaceWithBackup()
    projects = {name: (FakeCinder(house.cloud, name), house.clients.glance) for name in ("own", "nodes")}
    for name in projects:
        house.cloud.add_volume(name, project=name, status="awaiting-transfer", metadata={BACKUP_TAG: "id"})
    left = OrphanCleaner(house.kube, "system", house, house.clock, lambda: projects, house.counts.append)  # type: ignore[arg-type]
    status = {"backupID": "id", "project": "own", "nodesProject": "nodes", "intents": [{"step": "volume"}]}
    left.keep({**house.kube.objects[PATH], "status": status})
    house.clock.advance(left.clean())
    assert house.temporaries() == []


@pytest.mark.parametrize("step", ["delta-snapshot", "lost-delta-snapshot"])
def test_the_snapshot_of_a_completed_delta_restore_is_deleted_without_its_volume(step: str) -> None:
    house = NamespaceWithBackup()
    tag = {"cinderbank.io/restore-uid": "u-1"}
    house.cloud.add_volume("restored", metadata=tag)
    house.clients.cinder.create_snapshot(VOLUME, name="cinderbank-delta-u-1", description="", metadata=tag)
    users = house.clients.cinder.create_snapshot("restored", name="mine", description="", metadata=tag)
    noted_restore(house, "Completed", final=True, step=step)
    for _ in range(2):
        house.clock.advance(house.left.clean())
    assert house.temporaries() == [users.id, "restored"]


def test_of_a_standby_only_its_own_snapshots_of_old_volumes_are_deleted() -> None:
    house = NamespaceWithBackup()
    tag = {STANDBY_TAG: "team/dr"}
    house.cloud.add_volume("standby", metadata=tag)
    names = ("cinderbank-delta-dr-1-u-1", "cinderbank-delta-dr-1-u-2", "recovery-point-u-1")
    _, *others = (
        house.clients.cinder.create_snapshot(VOLUME, name=it, description="", metadata=tag).id for it in names
    )
    raw = {
        "kind": "VolumeStandby",
        "metadata": {"namespace": "team", "name": "dr", "uid": "u-1"},
        "status": {"project": "p-1"},
    }
    house.left.keep_delta_snapshots(VolumeStandby(raw))
    for _ in range(2):
        house.clock.advance(house.left.clean())
    assert house.temporaries() == [*others, "standby"]
