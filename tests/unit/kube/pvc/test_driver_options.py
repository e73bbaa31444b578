"""What a StorageClass, a PersistentVolume and a PVC pass on to their successors."""

from cinderbank.kube.pvc.client import persistent_volume_body, persistent_volume_facts, pvc_body, pvc_facts
from cinderbank.kube.pvc.driver_options import class_facts
from cinderbank.runs.pvc.interface import CSI_DRIVER, NewPersistentVolume, NewPvc, PvcVolume, ReclaimPolicy

PVC = PvcVolume("data", "restored-1", "fast", ("ReadWriteOnce",))
CLASS = {
    "metadata": {"name": "fast"},
    "provisioner": CSI_DRIVER,
    "mountOptions": ["discard"],
    "parameters": {
        "type": "ssd",
        "availability": "az1",
        "csi.storage.k8s.io/fstype": "xfs",
        "csi.storage.k8s.io/controller-publish-secret-name": "region-one",
        "csi.storage.k8s.io/controller-publish-secret-namespace": "kube-system",
        "csiProvisionerSecretName": "old-style",
        "csiProvisionerSecretNamespace": "kube-system",
    },
}


def test_the_options_of_a_class_reach_the_persistent_volume_and_its_successor():
    found = class_facts(CLASS)
    assert (found.volume_type, found.zones, found.fs_type, found.deletes) == ("ssd", ("az1",), "xfs", True)
    wanted = NewPersistentVolume(
        pvc=PVC,
        volume_id="id",
        size_gib=2,
        reclaim_policy=ReclaimPolicy.DELETE,
        restore_uid="1",
        zone="az1",
        options=found.options,
        grows=True,
    )
    body = persistent_volume_body(wanted, "shop")
    assert body["spec"]["csi"] == {
        "driver": CSI_DRIVER,
        "volumeHandle": "id",
        "volumeAttributes": {"cinder.csi.openstack.org/resizeRequired": "true"},
        "controllerPublishSecretRef": {"namespace": "kube-system", "name": "region-one"},
    }
    assert body["metadata"]["annotations"]["volume.kubernetes.io/provisioner-deletion-secret-name"] == "old-style"
    read = persistent_volume_facts({**body, "metadata": {**body["metadata"], "uid": "u"}})
    assert (read.options, read.zone, read.size_gib, read.own_policy) == (found.options, "az1", 2, "Delete")


def test_the_default_secret_of_a_class_serves_every_operation():
    default = {"csi.storage.k8s.io/secret-name": "all", "csi.storage.k8s.io/secret-namespace": "csi"}
    secrets = class_facts({**CLASS, "parameters": default}).options.secrets
    assert len(secrets) == 6 and set(secrets.values()) == {("csi", "all")}


def test_the_class_of_another_driver_is_not_used():
    assert class_facts({**CLASS, "provisioner": "nfs.csi.k8s.io"}) is None


def test_a_pvc_that_is_created_again_still_matches_its_manifest():
    source = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "nightly"}
    spec = {"resources": {"requests": {"storage": "500Mi"}}, "dataSourceRef": source, "volumeName": "pvc-old"}
    spec["selector"] = {"matchLabels": {"disk": "db"}}
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "s", "controller": True}
    old = pvc_facts(
        {"metadata": {"namespace": "shop", "name": "data", "uid": "u", "ownerReferences": [owner]}, "spec": spec}
    )
    body = pvc_body(NewPvc(PVC, 1, "1", old.fields))
    assert {name: body["spec"][name] for name in spec} == {**spec, "volumeName": "restored-1"}
    assert body["metadata"]["ownerReferences"] == [{**owner, "blockOwnerDeletion": False}]


def test_a_pvc_names_its_volume_unless_kubernetes_has_chosen_it():
    def names_volume(*keys):
        noted = {f"pv.kubernetes.io/{each}": "yes" for each in keys}
        return pvc_facts({"metadata": {"namespace": "a", "name": "b", "uid": "u", "annotations": noted}}).names_volume

    assert names_volume("bind-completed")
    assert not names_volume("bind-completed", "bound-by-controller") and not names_volume()
