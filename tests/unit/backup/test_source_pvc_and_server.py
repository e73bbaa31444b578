"""A backup knows its PVC or server however it was ordered, and a restore gives the PVC back."""

import pytest

from cinderbank import lineage
from cinderbank.backup.server_metadata import Flavor, Port
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.facts import ServerFacts
from cinderbank.kube.objects import VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path
from cinderbank.runs.pvc.interface import CSI_DRIVER, PVC_TAG_PREFIX
from tests.fakes.nova import FakeNova
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import (
    BACKUP,
    PATH,
    VOLUME,
    NamespaceWithBackup,
)
from tests.unit.controllers.policy import test_reconciler as policies
from tests.unit.policy.children import volume_id

LABELS = {"app": "db", "app.kubernetes.io/managed-by": "Helm"}
ANNOTATIONS = {"meta.helm.sh/release-name": "db", "helm.sh/resource-policy": "keep"}
OF_THE_CLUSTER = {"pv.kubernetes.io/bind-completed": "yes", "volume.kubernetes.io/selected-node": "old"}


def add_pvc(kube, name="data", volume=VOLUME, *, namespace="team", mode="Filesystem", fs="xfs", pv=None):
    who, bound = {"namespace": namespace, "name": name, "uid": f"uid-{name}"}, {"status": {"phase": "Bound"}}
    both, pv = {"volumeMode": mode, "storageClassName": "fast", "accessModes": ["ReadWriteOncePod"]}, pv or f"pv-{name}"
    metadata = who | {"labels": LABELS, "annotations": ANNOTATIONS | OF_THE_CLUSTER}
    kube.put(pvc_path(namespace, name), {"metadata": metadata, "spec": both | {"volumeName": pv}} | bound)
    spec = both | {"csi": {"driver": CSI_DRIVER, "volumeHandle": volume, "fsType": fs}, "claimRef": who}
    kube.put(persistent_volume_path(pv), {"metadata": {"name": pv}, "spec": spec} | bound)


class SiteWithPvcs(NamespaceWithBackup):
    def __init__(self):
        super().__init__()
        self.clients.auth_url, self.clients.nova = "https://keystone.example.org/v3", FakeNova(self.cloud)
        self.context.csi_auth_urls = (self.clients.auth_url,)
        self.volume, self.volumes_read, self.refusals = self.cloud.volumes[VOLUME], 0, []
        self._get, self.kube.get, self.kube.has_any = self.kube.get, self.get, lambda *_: False
        self.kube.put(
            "/apis/storage.k8s.io/v1/storageclasses/fast", {"metadata": {"name": "fast"}, "provisioner": CSI_DRIVER}
        )

    def get(self, path):
        if path.startswith(persistent_volume_path()):
            self.volumes_read += 1
            if self.refusals:
                raise self.refusals.pop()
        return self._get(path)

    def provisioned_for(self, namespace="team"):
        self.volume.metadata |= {
            lineage.CSI_PVC_NAMESPACE: namespace,
            lineage.CSI_PVC_NAME: "data",
            lineage.CSI_PERSISTENT_VOLUME: "pv-data",
        }

    def back_up(self, **spec):
        """Returns the tags in the bank, without the name of the object, which every backup has."""
        self.transfers.attempts.clear()
        self.kube.put(PATH, BACKUP | {"spec": BACKUP["spec"] | spec})
        self.run(until="Completed")
        status = self.kube.get(PATH)["status"]
        assert status["phase"] == "Completed"
        tags = dict(self.bank.sessions[status["backupID"]].tags)
        assert tags.pop(lineage.OBJECT_TAG) == "team/nightly"
        return tags

    def restore(self, name="data"):
        """Loses the PVC `data`. Returns the new PVC, its PersistentVolume, and the warnings."""
        self.kube.objects.pop(pvc_path("team", "data"), None)
        self.transfers.attempts.clear()
        path, runs = object_path(VOLUME_RESTORE, "team", "back"), RestoreReconciler(self.context)
        spec = {
            "source": {"backupRef": {"name": "nightly"}},
            "cloudCredentialsRef": BACKUP["spec"]["cloudCredentialsRef"],
            "target": {"persistentVolumeClaim": {"name": name}},
        }
        self.kube.put(path, {"kind": VOLUME_RESTORE, "metadata": {"namespace": "team", "name": "back"}, "spec": spec})
        for _ in range(500):
            raw = self.kube.get(path)
            if pvc := self.kube.get(pvc_path("team", name)):
                assert pvc["metadata"]["labels"].pop(lineage.RESTORE_UID) == raw["metadata"]["uid"]
                warnings = {each["reason"]: each["message"] for each in raw["status"]["placement"]["warnings"]}
                return pvc, self.kube.get(persistent_volume_path(pvc["spec"]["volumeName"])), warnings
            self.clock.advance(runs.reconcile(key_of(raw), raw) or 0)
        raise AssertionError(raw["status"])


@pytest.fixture
def site():
    return SiteWithPvcs()


@pytest.mark.parametrize(("mode", "fs"), [("Block", ""), ("Filesystem", "xfs")])
def test_the_backup_of_a_policy_gives_its_pvc_back(site, mode, fs):
    policy = policies.PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}, trigger="now")
    site.cloud.add_volume(volume_id(1), status="in-use")
    for kube in (policy.kube, site.kube):
        add_pvc(kube, volume=volume_id(1), mode=mode, fs=fs)
    policy.settle()
    assert lineage.source_pvc(site.back_up(**policy.children()[0]["spec"]), {}) == ("team", "data")
    pvc, volume, warnings = site.restore()
    spec = pvc["spec"]
    assert (spec["volumeMode"], spec["storageClassName"], spec["accessModes"]) == (mode, "fast", ["ReadWriteOncePod"])
    assert (volume["spec"]["csi"].get("fsType", ""), warnings) == (fs, {})


@pytest.mark.parametrize("way", ["volumeID", "volumeName", "snapshotID", "persistentVolumeClaim"])
def test_labels_and_the_users_annotations_come_back(site, way):
    add_pvc(site.kube)
    made = site.clients.cinder.create_snapshot(VOLUME, name="own", description="", metadata={})
    snapshot = site.cloud.snapshots[volume_id(9)] = site.cloud.snapshots.pop(made.id)
    snapshot.id = volume_id(9)
    site.clock.advance(600)
    ways = {"volumeID": VOLUME, "volumeName": site.volume.name, "snapshotID": snapshot.id}
    site.back_up(source={way: ways.get(way, {"name": "data"})})
    metadata = site.restore()[0]["metadata"]
    assert (metadata["labels"], metadata["annotations"]) == (LABELS, ANNOTATIONS)


def test_a_copy_under_another_name_does_not_belong_to_the_owner_of_the_original(site):
    add_pvc(site.kube)
    site.back_up()
    pvc, _, warnings = site.restore("copy")
    assert pvc["metadata"]["labels"] == {"app": "db"}
    assert pvc["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
    assert "meta.helm.sh/release-name" in warnings["ClaimLabelsNotRestored"]


def test_an_annotation_that_is_too_large_is_named_by_backup_and_restore(site):
    add_pvc(site.kube)
    site.kube.objects[pvc_path("team", "data")]["metadata"]["annotations"] = {"huge": "x" * 200_000, "a": "é" * 3000}
    site.back_up()
    assert ("SourceNotDescribed", True) in site.context.said
    pvc, _, warnings = site.restore()
    assert pvc["metadata"]["annotations"] == {"a": "é" * 3000}
    assert "(huge)" in warnings["ClaimLabelsNotRestored"]


@pytest.mark.parametrize("is_static", [False, True])
def test_a_backup_does_not_cost_a_request_for_each_pvc(site, is_static):
    add_pvc(site.kube)
    for number in range(30):
        add_pvc(site.kube, f"a-{number}", volume_id(number))
    if is_static:
        site.back_up()
    else:
        site.provisioned_for()
    site.volumes_read, site.kube.lists = 0, []
    assert site.back_up()[PVC_TAG_PREFIX + "name"] == "data"
    assert (site.volumes_read, len(site.kube.lists)) == (1, 0)


@pytest.mark.parametrize("error", [Unavailable("down"), SourceGone("the continue token has expired")])
def test_an_outage_of_kubernetes_does_not_give_a_backup_without_its_pvc(site, error):
    add_pvc(site.kube)
    site.refusals = [error] * 3
    assert site.back_up()[PVC_TAG_PREFIX + "fs-type"] == "xfs"


def test_without_the_right_to_persistent_volumes_the_restore_finds_the_file_system(site):
    add_pvc(site.kube)
    site.refusals = [Forbidden("no")]
    assert site.back_up() == {}, "nothing leads to the claim of a static volume"
    site.provisioned_for()
    site.refusals = [Forbidden("no")]
    site.back_up()
    assert ("SourceNotDescribed", True) in site.context.said
    pvc, volume, warnings = site.restore()
    assert pvc["metadata"]["labels"] == LABELS and volume["spec"]["csi"]["fsType"] == "ext4"
    assert "ClaimNotRecorded" not in warnings


def test_a_retained_volume_does_not_pass_for_its_old_pvc(site):
    site.provisioned_for()
    assert lineage.source_pvc(site.back_up(), site.volume.metadata) is None
    add_pvc(site.kube, volume=volume_id(2), pv="restored")
    assert lineage.source_pvc(site.back_up(), site.volume.metadata) is None
    add_pvc(site.kube, "archive")
    assert lineage.source_pvc(site.back_up(), site.volume.metadata) == ("team", "archive")


def test_a_pvc_that_only_names_the_persistent_volume_is_not_its_pvc(site):
    add_pvc(site.kube)
    site.kube.objects[persistent_volume_path("pv-data")]["spec"]["claimRef"]["uid"] = "another"
    assert site.back_up() == {}


def test_of_another_namespace_no_label_is_recorded(site):
    site.provisioned_for("other")
    assert site.back_up() == {}, "it may be of another cluster"
    add_pvc(site.kube, namespace="other", mode="Block")
    tags = site.back_up()
    assert (lineage.source_pvc(tags, {}), tags[PVC_TAG_PREFIX + "volume-mode"]) == (("other", "data"), "Block")
    assert "helm" not in str([tags, site.kube.get(PATH)]).lower()
    site.kube.objects[persistent_volume_path("pv-data")]["status"]["phase"] = "Released"
    assert site.back_up() == {lineage.UNBOUND_TAG: "true"}


def test_the_only_volume_of_a_server_warns_of_ports_that_neutron_did_not_describe(site, monkeypatch):
    site.volume.server_ids = ("server-1",)
    site.cloud.servers["server-1"] = ServerFacts(id="server-1", name="db", project_id="p-1", volume_ids=(VOLUME,))
    details = {"flavor": Flavor(name="small"), "ports": (Port(network="lan"),)}
    describe = FakeNova.describe
    monkeypatch.setattr(FakeNova, "describe", lambda *arguments: describe(*arguments).model_copy(update=details))
    site.back_up()
    assert ("SourceNotDescribed", True) in site.context.said


def test_an_attached_volume_knows_its_server_as_far_as_nova_answers(site):
    site.volume.server_ids = ("server-1",)
    site.cloud.servers["server-1"] = ServerFacts(
        id="server-1", name="db", project_id="p-1", volume_ids=(VOLUME, volume_id(2))
    )
    assert site.back_up() == {lineage.SERVER_ID_TAG: "server-1", lineage.SERVER_NAME_TAG: "db"}
    site.cloud.faults.fail_next("find_server", Unavailable("down"))
    assert site.back_up() == {lineage.SERVER_ID_TAG: "server-1"}
    assert ("SourceNotDescribed", True) in site.context.said
    add_pvc(site.kube)
    assert lineage.SERVER_ID_TAG not in site.back_up()


@pytest.mark.parametrize(("namespace", "reasons"), [("team", []), ("other", ["ClaimLabelsNotRestored"])])
def test_a_pvc_without_labels_is_told_from_one_whose_labels_were_not_read(site, namespace, reasons):
    site.provisioned_for(namespace)
    add_pvc(site.kube, namespace=namespace)
    site.kube.objects[pvc_path(namespace, "data")]["metadata"] |= {"labels": {}, "annotations": OF_THE_CLUSTER}
    site.back_up()
    assert list(site.restore()[2]) == reasons
