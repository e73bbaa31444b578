"""Which volumes of a shared project a namespace can see and change."""

import threading
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from cinderbank.backup.flattening import with_source_parent
from cinderbank.backup.steps import BackupState
from cinderbank.controllers.context.namespace_volumes import MAX_SNAPSHOTS_PER_VOLUME, NAMESPACE_TAG, NamespaceVolumes
from cinderbank.errors import Conflict, ResourceFailed, SourceGone, Unavailable
from cinderbank.kube.paths import namespace_path, persistent_volume_path, pvc_path
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.pvc.volume_owners import VolumeOwners
from cinderbank.runs.intents import BACKUP_TAG, STANDBY_TAG
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.state import Transport
from tests.builders import backup_observed
from tests.fakes.cinder import FakeCinder
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Faults
from tests.fakes.kube import FakeKube

OWN, NAMED = "site-a/team", {"name": "new", "description": ""}
CHANGES = {
    "delete": lambda it: it.delete_volume("v"),
    "clone": lambda it: it.clone_volume("v", size_gib=1, metadata={}, **NAMED),
    "snapshot": lambda it: it.create_snapshot("v", metadata={STANDBY_TAG: "warm"}, **NAMED),
    "extend": lambda it: it.extend_volume("v", 2),
    "update": lambda it: it.update_volume("v", name="new", metadata={}),
    "tag": lambda it: it.add_metadata("v", {"a": "b"}),
    "upload": lambda it: it.upload_to_image("v", image_name="new", disk_format="raw"),
}


def project(*namespaces, tag=OWN):
    """Return the team's view of a project with the volume `v`, which has a PersistentVolume for each namespace."""
    kube, cloud = FakeKube(), FakeCloud(FakeClock(), Faults())
    cloud.add_volume("v", metadata={NAMESPACE_TAG: tag})
    clients = FakeCinder(cloud), kube, KubePvcs(kube, "team", None), VolumeOwners(kube, cloud.clock)
    volumes = NamespaceVolumes(*clients, "team", "operator", "site-a", threading.Lock())
    for each in namespaces:
        reserve(volumes, each)
    return volumes


def reserve(volumes, namespace):
    spec = {"csi": {"driver": CSI_DRIVER, "volumeHandle": "v"}, "claimRef": namespace and {"namespace": namespace}}
    volumes.api.put(
        persistent_volume_path(f"for-{namespace}"), {"metadata": {"name": f"for-{namespace}"}, "spec": spec}
    )


def has_effect(volumes, change):
    with suppress(SourceGone):
        CHANGES[change](volumes)
    return bool(volumes.cinder.cloud.faults.tried)


@pytest.mark.parametrize(
    ("tag", "namespaces", "is_own"),
    [
        (OWN, [], True),
        (OWN, ["operator"], True),
        ("site-a/shop", ["team"], True),
        ("", [], False),
        ("", ["operator"], False),
        ("site-b/team", [], False),
        (OWN, ["shop"], False),
        (OWN, ["team", "shop"], False),
        (OWN, [None], False),
    ],
)
def test_only_an_own_volume_is_found_and_changed(tag, namespaces, is_own):
    it = project(*namespaces, tag=tag)
    found = it.find_volume("v"), it.volumes(), it.volumes_named("db"), it.volumes_tagged(NAMESPACE_TAG, tag)
    assert [*map(bool, found)] == [is_own] * 4
    assert {each: has_effect(project(*namespaces, tag=tag), each) for each in CHANGES} == dict.fromkeys(CHANGES, is_own)


@pytest.mark.parametrize("change", ["delete", "clone", "snapshot"])
def test_the_owner_is_read_again_before_a_change(change):
    volumes = project()
    assert volumes.volumes()
    reserve(volumes, "shop")
    assert not has_effect(volumes, change)


def test_the_deletion_of_an_old_volume_is_visible_after_its_persistent_volume_has_gone():
    volumes = project(tag="")
    volumes.cinder.delete_volume("v")
    assert volumes.find_volume("v") is None and volumes.find_parent_volume("v").status == "deleting"


def test_a_full_resource_quota_does_not_hinder_the_extension_of_a_temporary_volume():
    volumes = project()
    quota = {"metadata": {"name": "all"}, "spec": {"hard": {"requests.storage": "1Gi"}}}
    volumes.api.put(f"{namespace_path('team')}/resourcequotas/all", quota | {"status": quota["spec"]})
    with pytest.raises(ResourceFailed):
        volumes.extend_volume("v", 2)
    volumes.cinder.add_metadata("v", {BACKUP_TAG: "1"})
    volumes.find_volume("v")
    volumes.extend_volume("v", 2)
    assert volumes.find_parent_volume("v").status == "extending"


def test_a_backup_notices_the_deletion_of_the_teams_own_snapshot_from_which_its_volume_was_created():
    volumes = project("team")
    snapshot = volumes.cinder.create_snapshot("v", metadata={}, **NAMED)
    volumes.cinder.cloud.clock.advance(60)
    source = volumes.cinder.create_volume_from_snapshot(snapshot, metadata={}, **NAMED)
    seen = backup_observed(state=BackupState(source=source, transport=Transport.DEVICE))
    volumes.cinder.delete_snapshot(snapshot.id)
    parent = with_source_parent(seen, SimpleNamespace(cinder=volumes)).source_parent
    assert (parent.id, parent.status) == (snapshot.id, "deleting")


def test_a_backup_needs_a_bound_pvc():
    with pytest.raises(SourceGone):
        project("team").create_snapshot("v", metadata={BACKUP_TAG: "1"}, **NAMED)


def test_snapshots_are_limited_and_cannot_be_named():
    volumes = project()
    for _ in range(MAX_SNAPSHOTS_PER_VOLUME):
        assert volumes.find_snapshot(CHANGES["snapshot"](volumes).id) is None
    with pytest.raises(Conflict):
        CHANGES["snapshot"](volumes)


def test_the_standby_snapshots_of_a_foreign_volume_are_hidden():
    volumes = project("shop")
    CHANGES["snapshot"](volumes.cinder)
    assert not volumes.snapshots_tagged(STANDBY_TAG, "warm")


def test_the_namespace_tag_cannot_be_replaced_and_no_volume_leaves_the_project():
    volumes = project()
    volumes.update_volume("v", name="new", metadata={NAMESPACE_TAG: "site-a/shop"})
    assert volumes.find_volume("v").metadata == {NAMESPACE_TAG: OWN}
    assert not hasattr(volumes, "offer_volume")


def test_an_extended_volume_counts_once():
    volumes = project()
    volumes.api.put(f"{namespace_path('team')}/resourcequotas/a", {"spec": {"hard": {"requests.storage": "2Gi"}}})
    with pytest.raises(ResourceFailed):
        volumes.extend_volume("v", 3)
    assert has_effect(volumes, "extend")


@pytest.mark.parametrize("plural", ["persistentvolumes", "persistentvolumeclaims"])
@pytest.mark.parametrize("error", [Unavailable, SourceGone])
def test_a_failed_list_does_not_make_a_volume_absent(plural, error):
    def list_all(path):
        if path.endswith(plural):
            raise error("no list")
        return ()

    volumes = project()
    volumes.api.list_all = list_all
    with pytest.raises(Unavailable):
        volumes.find_volume("v")


def bind(volumes, pvc_name, handle):
    body = {
        "metadata": {"namespace": "team", "name": pvc_name},
        "spec": {"volumeName": handle},
        "status": {"phase": "Bound"},
    }
    pvc = volumes.api.put(pvc_path("team", pvc_name), body)
    spec = {"csi": {"driver": CSI_DRIVER, "volumeHandle": handle}, "claimRef": pvc["metadata"]}
    volumes.api.put(
        persistent_volume_path(handle), {"metadata": {"name": handle}, "spec": spec, "status": {"phase": "Bound"}}
    )


def test_the_remembered_name_of_a_pvc_saves_the_list_but_proves_nothing():
    volumes = project(tag="")
    volumes.api.list_all = Mock(wraps=volumes.api.list_all)
    bind(volumes, "data", "v")
    for _ in range(3):
        assert volumes.find_volume("v")
        volumes.require_bound("v")
    assert volumes.api.list_all.call_count == 1
    bind(volumes, "data", "another")
    reserve(volumes, "shop")
    assert volumes.find_volume("v") is None
    with pytest.raises(SourceGone):
        volumes.require_bound("v")
    bind(volumes, "renamed", "v")
    volumes.require_bound("v")
