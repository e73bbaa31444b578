"""An operator process fills PVCs that name a policy, with the permissions of the chart and with those of earlier releases.

No cloud or bank is needed: each restore waits for its credentials.
"""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from cinderbank.kube.pvc.client import SELECTED_NODE
from tests.environment.helm import helm
from tests.fixtures.cloud import until
from tests.fixtures.docs import shell
from tests.fixtures.namespace import Namespace, Object
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import OPERATOR_ACCOUNT, ROOT, RealSite

SECONDS = 240
POLICY, PVC = (
    yaml.safe_load((ROOT / f"deploy/samples/{each}.yaml").read_text()) for each in ("policy", "claim-filled")
)


@pytest.fixture
def home(site: RealSite) -> Iterator[Namespace]:
    """With a StorageClass of the same name."""
    found = site.namespace(f"new-claims-{os.urandom(3).hex()}")
    kind = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": found.name}}
    found.apply(
        found.body, {**kind, "provisioner": "cinder.csi.openstack.org", "volumeBindingMode": "WaitForFirstConsumer"}
    )
    yield found
    for each in found.run("get", "vrs", "-o", "name").split():
        found.run("patch", each, "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
    run_helm(found, "uninstall cinderbank --ignore-not-found")
    found.run("delete", "storageclass,namespace", found.name, "--wait=false")


def run_helm(home: Namespace, words: str) -> None:
    shell(f"helm {words} --namespace {home.name}", ROOT, helm(), KUBECONFIG=str(home.kubeconfig))


@contextmanager
def operator(site: RealSite, home: Namespace, log: Path, *, has_permissions: bool) -> Iterator[None]:
    values = f"crds=false,replicas=0,persistentVolumes={json.dumps(has_permissions)}"
    run_helm(home, f"install cinderbank deploy/chart --set {values} --set 'namespaces={{{home.name}}}'")
    kubeconfig = site.cluster.kubeconfig_for_service_account(home.name, OPERATOR_ACCOUNT)
    process = OperatorProcess(kubeconfig, log, {"CINDERBANK_NAMESPACES": home.name})
    process.start()
    try:
        yield
    finally:
        process.stop()
    lines = [json.loads(line) for line in log.read_text().splitlines()]
    assert [each for each in lines if each["level"].lower() == "error" or "persistentvolumeclaims" in str(each)] == []


def pvc(home: Namespace, name: str, annotations: Object) -> str:
    """Returns its uid."""
    metadata = {"name": name, "annotations": annotations}
    home.apply({**PVC, "metadata": metadata, "spec": {**PVC["spec"], "storageClassName": home.name}})
    return home.get("pvc", name)["metadata"]["uid"]


def told(home: Namespace, name: str, reason: str) -> None:
    until(lambda: reason in {each["reason"] for each in home.events(name)}, SECONDS, f"the Event {reason} of {name}")


def test_pvcs_are_watched(site: RealSite, home: Namespace, tmp_path: Path) -> None:
    """PVCs are listed only where there is a policy, so the first Events prove the watch."""
    pvc(home, "early", {})
    with operator(site, home, tmp_path / "log", has_permissions=True):
        told(home, "early", "WaitingForPolicy")
        uid = pvc(home, "late", {})
        told(home, "late", "WaitingForPolicy")
        home.apply(POLICY)
        home.run("annotate", "pvc", "late", f"{SELECTED_NODE}=node-1")
        told(home, "late", "SecretNotFound")
        assert [each.rpartition("/")[2] for each in home.run("get", "vrs", "-o", "name").split()] == [uid]

        home.run("patch", "vbp", "nightly", "--type=merge", "-p", '{"spec": {"restore": {"bankRef": {"name": "far"}}}}')
        home.wait("vrs", uid, lambda o: o["spec"]["source"]["bank"]["bankRef"] == {"name": "far"}, seconds=SECONDS)
        home.delete("pvc", "late")
        home.wait_gone("vrs", uid, seconds=SECONDS)


@pytest.mark.nightly
def test_without_the_permissions_they_are_listed_and_nothing_is_logged(
    site: RealSite, home: Namespace, tmp_path: Path
) -> None:
    uid = pvc(home, "data", {SELECTED_NODE: "node-1"})
    home.apply(POLICY)
    with operator(site, home, tmp_path / "log", has_permissions=False):
        told(home, "data", "Filling")
        assert home.get("vrs", uid)["spec"]["target"]["persistentVolumeClaim"]["name"] == "data"
