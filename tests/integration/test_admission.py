"""What the admission policies of the chart let the operator do, with its ServiceAccount on a real API server.

The operator's requests are dry runs, so all tests see the same objects.
"""

import json
import os
from collections.abc import Iterator
from unittest.mock import patch

import pytest

from cinderbank.errors import CinderbankError
from cinderbank.kube.client import connect
from cinderbank.kube.paths import namespace_path, persistent_volume_path, pvc_path
from tests.environment.helm import helm
from tests.fixtures.cloud import until
from tests.fixtures.docs import shell
from tests.fixtures.namespace import Object, phase_of
from tests.fixtures.site import OPERATOR_ACCOUNT, ROOT, RealSite, RealSites

SECONDS = 240
KEPT_BY, POLICY, FINALIZER = "cinderbank.io/kept-by", "cinderbank.io/reclaim-policy", "cinderbank.io/swap"
PROTECTION = "kubernetes.io/pvc-protection"
KEPT = {KEPT_BY: "rollback", POLICY: "Delete"}
CSI = {"csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": "11111111-2222-4333-8444-555555555555"}}
OTHER_CSI = {"csi": {"driver": "other.example.org", "volumeHandle": "1"}}
SHARED = {"accessModes": ["ReadWriteOnce"], "storageClassName": "none-of-a-test"}
FREED = {"spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
CLOSED = {"spec": {"claimRef": {"uid": "2"}}}


def reclaim(policy: str) -> Object:
    return {"spec": {"persistentVolumeReclaimPolicy": policy}}


def annotated(annotations) -> Object:
    return {"metadata": {"annotations": annotations}}


class Installed:
    """An operator with all optional permissions that serves `team`, and not `other`."""

    def __init__(self, site: RealSite) -> None:
        self.site, self.suffix = site, os.urandom(3).hex()
        self.home, self.team, self.other = (site.namespace(self.named(each)) for each in ("home", "team", "other"))

    def named(self, name: str) -> str:
        return f"{name}-admission-{self.suffix}"

    def helm(self, words: str) -> None:
        shell(f"helm {words} --namespace {self.home.name}", ROOT, helm(), KUBECONFIG=str(self.home.kubeconfig))

    def has_published_our_schemas(self) -> bool:
        group = json.loads(self.home.run("get", "--raw", "/openapi/v3"))["paths"].get("apis/cinderbank.io/v1alpha1")
        return bool(group) and '.v1alpha1.VolumeRestore"' in self.home.run("get", "--raw", group["serverRelativeURL"])

    def install(self) -> None:
        self.site.install()
        # The types of a policy are checked once, against the OpenAPI document, which follows a new CRD with a delay.
        until(self.has_published_our_schemas, SECONDS, "the OpenAPI schema of VolumeRestore")
        self.home.apply(self.home.body, self.team.body, self.other.body)
        values = "crds=false,replicas=0,persistentVolumes=true,replaceClaims=true,devices.enabled=true"
        self.helm(f"install cinderbank deploy/chart --set {values} --set 'namespaces={{{self.team.name}}}'")
        kubeconfig = self.site.cluster.kubeconfig_for_service_account(self.home.name, OPERATOR_ACCOUNT)
        with patch.dict(os.environ, KUBECONFIG=str(kubeconfig)):
            self.api = connect(5, 30, pool_size=2)

    def volume(self, name: str, source=CSI, *, annotations=None, policy="Retain", **pvc) -> Object:
        spec = {**SHARED, **source, "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": policy}
        spec["claimRef"] = {"namespace": self.team.name, "name": name, **pvc}
        metadata = {"name": self.named(name), "labels": {"test": self.suffix}, "annotations": annotations or {}}
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}

    def furnish(self) -> None:
        gone = {"uid": "11111111-2222-4333-8444-555555555555", "resourceVersion": "1"}
        bound = [
            self.volume("bound", annotations={"theirs": "1"}, policy="Delete"),
            self.volume("bound-retained"),
            self.volume("bound-kept", annotations=KEPT),
            self.volume("in-tree", {"cinder": {"volumeID": CSI["csi"]["volumeHandle"]}}),
            self.volume("other-driver", OTHER_CSI),
        ]
        released = [
            self.volume("restored-released", **gone),
            self.volume("kept", annotations=KEPT, **gone),
            self.volume("kept-of-other", annotations=KEPT, namespace=self.other.name, **gone),
        ]
        reopened = [self.volume("reopened", annotations=KEPT), self.volume("reserved")]
        reopened.append(self.volume("reopened-to-delete", annotations=KEPT, policy="Delete"))
        pvcs = [
            {
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": each["spec"]["claimRef"]["name"]},
                "spec": {**SHARED, "resources": {"requests": {"storage": "1Gi"}}},
            }
            for each in bound
        ]
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}
        self.team.apply(account, *pvcs, *bound, *released, *reopened, pod("db", "bound"), pod("web"))
        self.home.apply(account, pod("job"))
        self.other.apply(account, pod("db", "data"))
        for volumes, phase in ((bound, "Bound"), (released, "Released"), (reopened, "Available")):
            for path in (persistent_volume_path(each["metadata"]["name"]) for each in volumes):
                until(lambda: phase_of(self.api.get(path)) == phase, SECONDS, f"{path} is {phase}")  # noqa: B023
        for refusal in (
            lambda: self.creates(self.volume("new", OTHER_CSI)),
            lambda: self.changes("kept", reclaim("Delete")),
            lambda: self.changes_pvc(annotated({"a": "b"})),
            lambda: self.deletes_pod(self.team.name, "web"),
        ):
            until(lambda: "cinderbank may" in refusal(), SECONDS, "the admission policies")  # noqa: B023

    def remove(self) -> None:
        self.helm("uninstall cinderbank --ignore-not-found")
        self.home.run("delete", "namespace", self.home.name, self.team.name, self.other.name, "--wait=false")
        self.home.run("delete", "pv", f"--selector=test={self.suffix}", "--wait=false")

    # Each returns the refusal, or "".

    def creates(self, volume: Object) -> str:
        return refusal_of(self.api.create, f"{persistent_volume_path()}?dryRun=All", volume)

    def changes(self, name: str, change: Object) -> str:
        return refusal_of(self.api.merge_patch, f"{persistent_volume_path(self.named(name))}?dryRun=All", change)

    def changes_pvc(self, change: Object) -> str:
        return refusal_of(self.api.merge_patch, f"{pvc_path(self.team.name, 'bound')}?dryRun=All", change)

    def deletes(self, name: str) -> str:
        path = persistent_volume_path(self.named(name))
        return refusal_of(self.api.delete, path, self.api.get(path)["metadata"]["uid"], dryRun=["All"])

    def deletes_pod(self, namespace: str, name: str) -> str:
        uid = self.site.namespace(namespace).get("pod", name)["metadata"]["uid"]
        return refusal_of(self.api.delete, f"{namespace_path(namespace)}/pods/{name}", uid, dryRun=["All"])


def pod(name: str, *pvcs: str) -> Object:
    spec = {
        "containers": [{"name": "main", "image": "localhost/none"}],
        "schedulingGates": [{"name": "cinderbank.io/test"}],
        "volumes": [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in pvcs],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def refusal_of(request, *arguments, **options) -> str:
    try:
        request(*arguments, **options)
    except CinderbankError as error:
        return error.message
    return ""


@pytest.fixture(scope="module")
def operator(stage: RealSites) -> Iterator[Installed]:
    found = Installed(stage.site("a"))
    try:
        found.install()
        found.furnish()
        yield found
    finally:
        found.remove()


def test_it_creates_volumes_with_what_their_class_says_and_devices(operator: Installed) -> None:
    secret = {"name": "key", "namespace": "kube-system"}
    source = {"csi": {**CSI["csi"], "nodeStageSecretRef": secret, "controllerExpandSecretRef": secret}}
    assert operator.creates(operator.volume("new", {**source, "mountOptions": ["noatime"]}, policy="Delete")) == ""
    assert operator.creates(operator.volume("new", namespace=operator.home.name, uid="1")) == ""


def test_it_creates_no_other_volume(operator: Installed) -> None:
    for source in (OTHER_CSI, {"hostPath": {"path": "/none"}}):
        assert "only PersistentVolumes of the Cinder CSI driver" in operator.creates(operator.volume("new", source))
    for_anyone = operator.volume("new")
    del for_anyone["spec"]["claimRef"]
    for volume in (for_anyone, operator.volume("new", namespace="")):
        assert "reserved for a PVC" in operator.creates(volume)
    assert "namespaces that it serves" in operator.creates(operator.volume("new", namespace=operator.other.name))


def test_it_deletes_only_its_own_volumes(operator: Installed) -> None:
    assert operator.deletes("restored-released") == ""
    assert "only its own" in operator.deletes("kept")


@pytest.mark.parametrize(
    ("name", "change"),
    [
        *((name, {}) for name in ("bound", "kept", "other-driver", "kept-of-other")),
        *((name, reclaim("Retain") | annotated(KEPT)) for name in ("bound", "bound-retained", "in-tree")),
        ("kept", FREED),
        ("reopened", CLOSED),
        ("kept", annotated({KEPT_BY: "again"})),
        ("bound-kept", reclaim("Delete") | annotated(dict.fromkeys(KEPT))),
    ],
)
def test_it_keeps_a_volume_and_gives_it_back(operator: Installed, name: str, change: Object) -> None:
    assert operator.changes(name, change) == ""


@pytest.mark.parametrize(
    ("name", "change", "refusal"),
    [
        ("other-driver", annotated(KEPT), "only PersistentVolumes of Cinder"),
        ("kept-of-other", FREED, "namespaces that it serves"),
        ("bound", annotated({"theirs": "2"}), "its own annotations"),
        ("bound", annotated({"theirs": None}), "its own annotations"),
        ("bound", annotated({"new": "1"}), "its own annotations"),
        ("bound", {"metadata": {"labels": None}}, "its own annotations"),
        ("bound", {"metadata": {"finalizers": None}}, "its own annotations"),
        ("bound", {"spec": {"mountOptions": ["ro"]}}, "its own annotations"),
        ("bound", {"spec": {"storageClassName": None}}, "its own annotations"),
        ("kept", reclaim("Delete"), "only to Retain"),
        ("bound-kept", reclaim("Recycle"), "only to Retain"),
        ("bound-retained", reclaim("Delete") | annotated(KEPT), "only to Retain"),
        ("bound-kept", FREED, "only free a Released"),
        ("restored-released", FREED | annotated(KEPT), "only free a Released"),
        ("kept", {"spec": {"claimRef": None}}, "only free a Released"),
        *((name, CLOSED, "only free a Released") for name in ("kept", "bound-kept", "reserved", "reopened-to-delete")),
        ("reopened", {"spec": {"claimRef": {"uid": "2", "namespace": "mine"}}}, "only free a Released"),
        ("kept", {"spec": {"claimRef": FREED["spec"]["claimRef"] | {"name": "mine"}}}, "only free a Released"),
        ("kept", {"spec": {"claimRef": FREED["spec"]["claimRef"] | {"namespace": "mine"}}}, "only free a Released"),
    ],
)
def test_it_changes_nothing_else_of_a_volume(operator: Installed, name: str, change: Object, refusal: str) -> None:
    assert refusal in operator.changes(name, change)


def test_of_a_pvc_it_changes_only_its_finalizer(operator: Installed) -> None:
    assert operator.changes_pvc({}) == ""
    for change in (
        {"metadata": {"finalizers": [FINALIZER]}},
        {"metadata": {"finalizers": [PROTECTION, "example.org/other"]}},
        {"metadata": {"labels": {"a": "b"}}},
        annotated({"a": "b"}),
        {"spec": {"volumeAttributesClassName": "fast"}},
    ):
        assert "only its own finalizer" in operator.changes_pvc(change), change
    path = pvc_path(operator.team.name, "bound-kept")
    for finalizers in ([PROTECTION, FINALIZER], [PROTECTION]):
        changed = operator.api.merge_patch(path, {"metadata": {"finalizers": finalizers}})
        assert changed["metadata"]["finalizers"] == finalizers


def test_it_deletes_only_pods_with_pvcs_and_those_of_its_jobs(operator: Installed) -> None:
    assert operator.deletes_pod(operator.team.name, "db") == ""
    assert operator.deletes_pod(operator.home.name, "job") == ""
    assert "only Pods that use" in operator.deletes_pod(operator.team.name, "web")
    assert 'cannot delete resource "pods"' in operator.deletes_pod(operator.other.name, "db")


def test_others_are_not_limited(operator: Installed) -> None:
    operator.team.run("annotate", "pv", operator.named("kept"), "a=b", "--dry-run=server")
    operator.team.run("label", "pvc", "bound", "a=b", "--dry-run=server")
    assert "deleted" in operator.team.run("delete", "pod", "web", "--dry-run=server")


def _uninstall_warnings(operator: Installed, **counts: str | None) -> str:
    kubectl = f"kubectl --namespace {operator.home.name}"
    data = json.dumps({"data": counts})
    return shell(
        f"{kubectl} patch configmap cinderbank-running --type=merge --patch '{data}'\n"
        f"{kubectl} delete configmap cinderbank-running --dry-run=server 2>&1",
        ROOT,
        operator.home.kubectl,
        KUBECONFIG=str(operator.home.kubeconfig),
    )


def test_an_uninstallation_warns_of_a_rollback(operator: Installed) -> None:
    for rollbacks, is_told in ((None, False), ("0", False), ("2", True)):  # an earlier release does not count them
        said = _uninstall_warnings(operator, backups="0", restores="3", swaps=rollbacks)
        assert "(backups: 0, restores: 3)" in said
        assert ("being replaced (2) may stay Terminating" in said) == is_told


def test_an_uninstallation_warns_of_a_cluster_bank(operator: Installed) -> None:
    for count, is_told in ((None, False), ("1", True), ("0", False)):
        said = _uninstall_warnings(operator, backups="0", restores="0", swaps="0", clusterBanks=count)
        assert ("delete cbank" in said) == is_told
        assert "unfinished operations" not in said


def test_the_api_server_finds_no_mistake_in_a_policy(operator: Installed) -> None:
    for name in (
        "devices",
        "persistent-volumes",
        "replace-volumes",
        "replace-claims",
        "replace-pods",
        "swap-guard",
        "running",
    ):
        found = operator.home.wait(
            "validatingadmissionpolicy",
            f"cinderbank-{name}.{operator.home.name}",
            lambda policy: "typeChecking" in policy.get("status", {}),
            seconds=SECONDS,
        )
        assert found["status"]["typeChecking"] == {}, json.dumps(found["status"])
