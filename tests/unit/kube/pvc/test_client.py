"""Tests how PersistentVolumeClaims and PersistentVolumes are read and created."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from cinderbank.controllers.context.clouds import CloudClients, csi_trust_problem
from cinderbank.errors import Forbidden
from cinderbank.facts import VolumeId
from cinderbank.kube.client import KubeApi, KubeSecret
from cinderbank.kube.pvc.client import (
    KubePvcs,
    persistent_volume_body,
    persistent_volume_facts,
    pvc_body,
    pvc_facts,
    quantity_bytes,
)
from cinderbank.runs.pvc.interface import (
    CSI_DRIVER,
    NewPersistentVolume,
    NewPvc,
    PvcVolume,
    ReclaimPolicy,
    VolumeMode,
    source_pvc_error,
)

WANTED = PvcVolume("data", "restored-uid-1", "", ("ReadWriteOnce",), VolumeMode.FILESYSTEM, "xfs")


def new_volume(zone: str = "") -> NewPersistentVolume:
    return NewPersistentVolume(
        pvc=WANTED,
        volume_id=VolumeId("vol-1"),
        size_gib=3,
        reclaim_policy=ReclaimPolicy.DELETE,
        restore_uid="uid-1",
        zone=zone,
    )


def test_a_persistent_volume_is_reserved_for_its_pvc() -> None:
    body = persistent_volume_body(new_volume(), "shop")
    assert body["metadata"] == {
        "name": "restored-uid-1",
        "labels": {"cinderbank.io/restore-uid": "uid-1"},
        "annotations": {"pv.kubernetes.io/provisioned-by": CSI_DRIVER},
    }
    assert body["spec"] == {
        "capacity": {"storage": "3Gi"},
        "accessModes": ["ReadWriteOnce"],
        "volumeMode": "Filesystem",
        "storageClassName": "",
        "persistentVolumeReclaimPolicy": "Delete",
        "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": "shop", "name": "data"},
        "csi": {"driver": CSI_DRIVER, "volumeHandle": "vol-1", "fsType": "xfs"},
    }


def test_its_zone_is_a_node_affinity() -> None:
    spec = persistent_volume_body(new_volume("az-1"), "shop")["spec"]
    [term] = spec["nodeAffinity"]["required"]["nodeSelectorTerms"]
    assert term == {
        "matchExpressions": [{"key": "topology.cinder.csi.openstack.org/zone", "operator": "In", "values": ["az-1"]}]
    }


def test_a_pvc_asks_for_its_volume_and_for_no_default_class() -> None:
    spec = pvc_body(NewPvc(WANTED, 3, "uid-1"))["spec"]
    assert (spec["volumeName"], spec["storageClassName"]) == ("restored-uid-1", "")
    assert spec["resources"] == {"requests": {"storage": "3Gi"}}


def test_what_is_made_is_read_back_as_it_was_meant() -> None:
    volume = persistent_volume_body(new_volume(), "shop")
    volume["metadata"]["uid"] = "pv-uid"
    facts = persistent_volume_facts(volume)
    assert (facts.driver, facts.volume_handle, facts.restore_uid) == (CSI_DRIVER, "vol-1", "uid-1")
    assert (facts.pvc_namespace, facts.pvc_name, facts.pvc_uid) == ("shop", "data", "")
    pvc = pvc_body(NewPvc(WANTED, 3, "uid-1"))
    pvc["metadata"] |= {"namespace": "shop", "uid": "claim-uid"}
    made = pvc_facts(pvc)
    assert (made.volume_name, made.requested_bytes) == ("restored-uid-1", 3 << 30)
    assert (made.phase, made.deleting, made.wants_other_data) == ("Pending", False, False)


def test_a_pvc_from_before_the_csi_driver_is_of_a_cinder_volume() -> None:
    handle = "11111111-2222-3333-4444-55555555AAAA"
    reference = {"namespace": "shop", "name": "data", "uid": "1"}
    in_tree = {"cinder": {"volumeID": handle, "fsType": "ext4"}, "claimRef": reference}
    volume = persistent_volume_facts({"metadata": {"name": "pv", "uid": "2"}, "spec": in_tree})
    annotations = {"volume.beta.kubernetes.io/storage-class": "fast"}
    pvc = pvc_facts(
        {
            "metadata": {**reference, "annotations": annotations},
            "spec": {"volumeName": "pv"},
            "status": {"phase": "Bound"},
        }
    )
    assert source_pvc_error("data", pvc, volume) is None
    assert (volume.volume_handle, volume.fs_type, pvc.storage_class) == (handle.lower(), "ext4", "fast")


def test_a_volume_that_is_no_csi_volume() -> None:
    facts = persistent_volume_facts({"metadata": {"name": "old", "uid": "1"}, "spec": {"hostPath": {"path": "/x"}}})
    assert (facts.driver, facts.volume_handle, facts.pvc_uid) == ("", "", "")


@pytest.mark.parametrize(
    ("text", "size_bytes"),
    [
        ("1Gi", 1 << 30),
        ("10G", 10**10),
        ("1073741824", 1 << 30),
        ("1500m", 2),
        ("0", 0),
        ("1.5Gi", 3 << 29),
        ("1e3", 1000),
        ("1x", 1 << 100),
        ("", 1 << 100),
    ],
)
def test_quantities(text: str, size_bytes: int) -> None:
    assert quantity_bytes(text) == size_bytes


@pytest.mark.parametrize("fs_type", ["proc", "tmpfs", ""])
def test_the_driver_is_never_told_to_mount_what_is_no_volume(fs_type: str) -> None:
    """Whatever a status says, which others than the operator may be allowed to write."""
    wanted = replace(new_volume(), pvc=replace(WANTED, fs_type=fs_type))
    csi = persistent_volume_body(wanted, "shop")["spec"]["csi"]
    assert csi == {"driver": CSI_DRIVER, "volumeHandle": "vol-1"}


class OneBoundPvc:
    def __init__(self):
        self.reads = 0
        self.volume = persistent_volume_body(new_volume(), "shop")
        self.volume["metadata"]["uid"] = "pv-1"
        self.pvc = pvc_body(NewPvc(WANTED, 3, "uid-1")) | {"status": {"phase": "Bound"}}
        self.pvc["metadata"] |= {"namespace": "shop", "uid": "pvc-1", "resourceVersion": "1"}

    def list_all(self, path):
        return [self.pvc]

    def get(self, path):
        self.reads += 1
        return self.volume


@pytest.mark.parametrize(("driver", "expected"), [(CSI_DRIVER, ["vol-1"]), ("nfs.csi.k8s.io", [])])
def test_a_persistent_volume_is_read_until_it_refers_back_to_its_pvc(driver, expected):
    api = OneBoundPvc()
    api.volume["spec"]["csi"]["driver"] = driver
    pvcs = KubePvcs(api, "shop", refusal=None)
    assert not pvcs.bound_volumes()
    api.volume["spec"]["claimRef"]["uid"] = "pvc-1"
    assert list(pvcs.bound_volumes()) == list(pvcs.bound_volumes()) == expected
    assert api.reads == 2


class RefusingApi(KubeApi):
    def __init__(self) -> None:
        """No client."""

    def get(self, path: str) -> dict[str, Any] | None:
        raise Forbidden("persistentvolumes is forbidden", status_code=403)

    def create(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        raise Forbidden(f"403 {body['kind']} is forbidden: exceeded quota", status_code=403)


def test_missing_permissions_name_what_to_apply() -> None:
    pvcs = KubePvcs(RefusingApi(), "shop", refusal=None)
    with pytest.raises(Forbidden, match=r"deploy/persistent-volumes\.yaml") as refused:
        pvcs.find_persistent_volume("restored-uid-1")
    assert refused.value.reason == "PersistentVolumesForbidden"


def test_a_pvc_that_a_quota_refuses_is_no_matter_of_permissions() -> None:
    pvcs = KubePvcs(RefusingApi(), "shop", refusal=None)
    with pytest.raises(Forbidden, match="exceeded quota") as refused:
        pvcs.create_pvc(NewPvc(WANTED, 3, "uid-1"))
    assert refused.value.reason == "Forbidden"
    assert "deploy/" not in refused.value.message


def test_nothing_is_made_of_a_cloud_that_is_not_the_drivers() -> None:
    pvcs = KubePvcs(RefusingApi(), "shop", refusal="another cloud")
    for ask in (pvcs.check_allowed, lambda: pvcs.create_persistent_volume(new_volume())):
        with pytest.raises(Forbidden, match="another cloud") as refused:
            ask()
        assert refused.value.reason == "ClaimsNotAllowed"


def cloud(auth_url: str, overrides: bool = False) -> CloudClients:
    secret = KubeSecret("shop", "openstack", "1", "1", {})
    return CloudClients(None, None, None, None, "openstack", secret, auth_url, "p", overrides, "")  # type: ignore[arg-type]


OURS = ("https://keystone.example.org/v3",)


@pytest.mark.parametrize(
    ("found", "trusted", "told"),
    [
        (cloud("https://keystone.example.org/v3"), (), "CINDERBANK_CSI_AUTH_URLS"),
        (cloud("https://evil.example.org/v3"), OURS, "CINDERBANK_CSI_AUTH_URLS"),
        (cloud("https://keystone.example.org/v3", True), OURS, "overrides an endpoint"),
    ],
)
def test_clouds_that_do_not_become_persistent_volumes(found: CloudClients, trusted: tuple[str, ...], told: str) -> None:
    refusal = csi_trust_problem(found, trusted)
    assert refusal is not None and told in refusal and "shop/openstack" in refusal


@pytest.mark.parametrize("auth_url", ["https://keystone.example.org/v3", "https://keystone.example.org/v3/"])
def test_the_drivers_cloud_does(auth_url: str) -> None:
    assert csi_trust_problem(cloud(auth_url), OURS) is None


@pytest.mark.parametrize(
    ("operation", "labels", "more", "is_managed"),
    [
        ("Update", ["app", "cinderbank.io/restore-uid"], {}, True),
        ("Update", ["cinderbank.io/restore-uid"], {"f:spec": {"f:resources": {}}}, True),
        ("Update", ["cinderbank.io/restore-uid"], {}, False),
        ("Update", ["app"], {"f:spec": {"f:resources": {}}}, False),
        ("Apply", ["app", "cinderbank.io/restore-uid"], {}, False),
    ],
)
def test_a_restore_manages_a_pvc_until_it_has_only_its_label(
    operation: str, labels: list[str], more: dict[str, Any], is_managed: bool
) -> None:
    fields = {"f:metadata": {"f:labels": {f"f:{each}": {} for each in labels}}, **more}
    entries = [{"operation": operation, "fieldsV1": fields}, {"manager": "without fields", "operation": "Update"}]
    found = pvc_facts({"metadata": {"namespace": "shop", "name": "data", "uid": "1", "managedFields": entries}})
    assert found.is_managed_by_restore == is_managed
