"""Runs the installation commands of the docs with a real Helm and a real API server."""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from cinderbank.config import installed_version, load_settings
from cinderbank.errors import Forbidden
from cinderbank.kube.jobs import IDENTITY_VOLUME
from cinderbank.kube.pvc.client import KubePvcs
from tests.environment.helm import helm
from tests.fixtures.cloud import until
from tests.fixtures.docs import blocks, chart_values, shell
from tests.fixtures.namespace import Namespace
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE, PERSISTENT_VOLUMES, ROOT, RealSite, backup

REPOSITORY = "registry.example.org/cinderbank"
IMAGE = f"{REPOSITORY}:{installed_version()}"
_, WITH_HELM, WITH_KUBECTL, _, UNINSTALL = blocks("docs/getting-started.md")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Where a user would be: beside deploy/."""
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    return tmp_path


def run(command: str, folder: Path, namespace: Namespace | None = None) -> str:
    """In a shell, with kubectl and Helm on its PATH."""
    if namespace is None:
        return shell(command, folder, helm(), IMAGE=REPOSITORY, KEYSTONE_URL="https://keystone.example.org/v3")
    return shell(command, folder, helm(), namespace.kubectl, IMAGE=REPOSITORY, KUBECONFIG=str(namespace.kubeconfig))


def rendered(folder: Path, *options: str) -> list[dict[str, Any]]:
    said = run(" ".join(["helm template cinderbank deploy/chart --namespace here --set crds=false", *options]), folder)
    return [each for each in yaml.safe_load_all(said) if each]


def only(kind: str, objects: list[dict[str, Any]]) -> dict[str, Any]:
    [found] = [each for each in objects if each["kind"] == kind]
    return found


@pytest.mark.parametrize("value", chart_values())
def test_a_value_of_the_docs_is_taken(folder: Path, value: str) -> None:
    assert rendered(folder, "--set persistentVolumes=true", "--set", value)  # replaceClaims needs it


@pytest.mark.parametrize(
    "value",
    [
        "image.repo=x",
        "settings.LOG_LEVEL=debug",
        "settings.CINDERBANK_NAMESPACES=x",
        "replicas=-1",
        "replaceClaims=true",
        "webIdentity.audience=https://kubernetes.default.svc",
        "webIdentity.audience=",
        "webIdentity.roles.team[0]=arn:aws:iam::1:role/without-an-sts",
    ],
)
def test_a_wrong_value_is_refused(folder: Path, value: str) -> None:
    with pytest.raises(AssertionError, match=re.escape(value.split("=")[0].split(".")[0])):
        rendered(folder, "--set", value)


def test_pods_get_a_token_for_the_sts_only_if_a_role_is_allowed(folder: Path) -> None:
    assert "serviceAccountToken" not in str(rendered(folder))
    role, sts = "arn:aws:iam::1:role/a", "https://sts.example.org"
    objects = rendered(folder, f"--set 'webIdentity.roles.team[0]={role},webIdentity.stsEndpoints[0]={sts}'")
    operator, job = (
        only("Deployment", objects)["spec"]["template"]["spec"],
        only("PodTemplate", objects)["template"]["spec"],
    )
    settings = load_settings({each["name"]: each["value"] for each in operator["containers"][0]["env"]})
    assert (settings.web_identity_roles, settings.sts_endpoints) == ((f"team={role}",), (sts,))
    for pod in (operator, job):
        [volume] = [each for each in pod["volumes"] if each["name"] == IDENTITY_VOLUME]
        [mount] = [each for each in pod["containers"][0]["volumeMounts"] if each["name"] == IDENTITY_VOLUME]
        token = volume["projected"]["sources"][0]["serviceAccountToken"]
        assert f"{mount['mountPath']}/{token['path']}" == settings.web_identity_token_file
        assert token["audience"] == "sts.amazonaws.com"
    assert job["automountServiceAccountToken"] is False
    assert job["serviceAccountName"] in [
        each["metadata"]["name"] for each in objects if each["kind"] == "ServiceAccount"
    ]
    assert job["serviceAccountName"] not in [who["name"] for each in objects for who in each.get("subjects", ())]


def test_numbers_stay_as_they_are(folder: Path) -> None:
    pod = only("Deployment", rendered(folder, "--set settings.CINDERBANK_CONNECTION_CACHE_SIZE=1000000"))
    [container] = pod["spec"]["template"]["spec"]["containers"]
    assert {"name": "CINDERBANK_CONNECTION_CACHE_SIZE", "value": "1000000"} in container["env"]


def test_an_operator_of_single_namespaces_has_no_permissions_in_others(folder: Path) -> None:
    bindings = [each for each in rendered(folder, "--set 'namespaces={shop,blog}'") if "subjects" in each]
    where = {(each["kind"], each["metadata"].get("namespace")) for each in bindings}
    assert where == {("RoleBinding", each) for each in ("blog", "here", "shop")}
    objects = rendered(folder, "--set 'namespaces={shop,blog}' --set persistentVolumes=true,replaceClaims=true")
    everywhere = {each["roleRef"]["name"] for each in objects if each["kind"] == "ClusterRoleBinding"}
    rules = [rule for each in objects if each["metadata"]["name"] in everywhere for rule in each.get("rules", ())]
    assert {name for rule in rules for name in rule["resources"]} == {"persistentvolumes", "nodes", "storageclasses"}


def test_several_replicas_are_on_several_nodes_if_possible(folder: Path) -> None:
    """Also where the administrator has an affinity of his own."""
    assert not [each for each in rendered(folder) if each["kind"] == "PodDisruptionBudget"]
    on_linux = (
        "operator.placement.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms"
    )
    objects = rendered(folder, "--set replicas=2", f"--set-json '{on_linux}=[]'")
    deployment = only("Deployment", objects)["spec"]
    labels = deployment["selector"]["matchLabels"]
    assert only("PodDisruptionBudget", objects)["spec"]["selector"]["matchLabels"] == labels
    affinity = deployment["template"]["spec"]["affinity"]
    assert affinity.keys() == {"nodeAffinity", "podAntiAffinity"}
    [apart] = affinity["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
    assert apart["podAffinityTerm"]["labelSelector"]["matchLabels"] == labels


def test_the_network_policy_keeps_from_what_is_listed(folder: Path) -> None:
    [command] = blocks("docs/security.md")
    policy = only("NetworkPolicy", rendered(folder, *re.findall(r"--set (?:'[^']+'|\S+)", command)))
    dns, rest = policy["spec"]["egress"]
    assert {each["port"] for each in dns["ports"]} == {53}
    assert [each["ipBlock"] for each in rest["to"]] == [
        {"cidr": "10.0.0.10/32"},
        {"cidr": "0.0.0.0/0", "except": ["169.254.0.0/16", "10.0.0.0/8"]},
        {"cidr": "::/0", "except": ["fe80::/10", "fd00:ec2::254/128", "fd00::/8"]},
    ]


# On the API server.


@pytest.fixture
def beside(site: RealSite) -> Iterator[Namespace]:
    """For a second operator in the cluster."""
    namespace = site.namespace(f"install-{os.urandom(3).hex()}")
    yield namespace
    run(f"helm uninstall cinderbank --namespace {namespace.name} --ignore-not-found", ROOT, namespace)
    namespace.delete("namespace", namespace.name)


def test_helm_installs_upgrades_and_uninstalls(folder: Path, beside: Namespace) -> None:
    release = f"--namespace {beside.name} --set crds=false"
    run(f"{WITH_HELM.rstrip()} {release}", folder, beside)
    assert images(beside) == {IMAGE}
    [policy] = blocks("docs/security.md")
    run(
        f"{policy.rstrip()} {release} --set persistentVolumes=true --set 'namespaces={{{beside.name}}}'", folder, beside
    )
    assert beside.get("networkpolicy", "cinderbank") is not None
    assert beside.get("clusterrolebinding", f"cinderbank-operator:{beside.name}") is None
    assert beside.get("rolebinding", f"cinderbank-operator:{beside.name}") is not None
    run(f"helm uninstall cinderbank --namespace {beside.name}", folder, beside)
    assert beside.get("deployment", "cinderbank-operator") is None
    assert beside.get("clusterrole", f"cinderbank-operator:{beside.name}") is None


@pytest.mark.nightly
def test_an_uninstallation_warns_while_work_runs(folder: Path, beside: Namespace, site: RealSite) -> None:
    values = f"--set crds=false,replicas=0 --set 'namespaces={{{beside.name}}}'"
    run(f"{WITH_HELM.rstrip()} --namespace {beside.name} {values}", folder, beside)
    kubeconfig = site.cluster.kubeconfig_for_service_account(beside.name, OPERATOR_ACCOUNT)
    operator = OperatorProcess(kubeconfig, folder / "operator.log", {"CINDERBANK_NAMESPACES": beside.name})
    waiting = backup("db", source={"volumeID": "11111111-2222-4333-8444-555555555555"})
    warning = "cinderbank is being uninstalled with unfinished operations (backups: 1, restores: 0)"

    def would_say() -> str:
        return run(
            f"kubectl -n {beside.name} delete configmap cinderbank-running --dry-run=server 2>&1", folder, beside
        )

    beside.apply(waiting)
    operator.start()
    try:
        until(lambda: warning in would_say(), 240, "the warning")
        beside.delete("vbk", "db")
        until(lambda: "Warning" not in would_say(), 240, "the end of the warning")
        beside.apply(waiting)
        until(lambda: warning in would_say(), 240, "the warning")
    finally:
        operator.stop()
        beside.run("patch", "vbk", "db", "--type=merge", "-p", '{"metadata": {"finalizers": null}}')
    assert warning in run(f"helm uninstall cinderbank --namespace {beside.name} 2>&1", folder, beside)
    assert beside.get("deployment", "cinderbank-operator") is None


@pytest.mark.nightly
def test_kubectl_installs_the_image_that_a_kustomization_names_and_uninstalls(folder: Path, site: RealSite) -> None:
    home = site.namespace(OPERATOR_NAMESPACE)
    try:
        run(WITH_KUBECTL, folder, home)
        assert images(home) == {IMAGE}
        run(UNINSTALL, folder, home)
        assert home.get("deployment", "cinderbank-operator") is None
        assert home.get("crd", "volumebackups.cinderbank.io") is not None
    finally:
        site.install()


def test_without_the_right_to_persistent_volumes_the_reason_names_the_file(site: RealSite) -> None:
    site.install_persistent_volumes()
    site.namespace(OPERATOR_NAMESPACE).run("delete", "-f", str(PERSISTENT_VOLUMES))
    with site.operator_api() as api:
        pvcs = KubePvcs(api, "default", refusal=None)

        def refusal() -> str:
            try:
                pvcs.has_nodes_in("nova")
            except Forbidden as error:
                return error.message
            return ""

        until(lambda: "deploy/persistent-volumes.yaml" in refusal(), 240, "the end of the right")
        assert pvcs.find_pvc("data") is None  # that is in every installation


def images(namespace: Namespace) -> set[str]:
    """Of the operator and of its jobs."""
    deployment = namespace.get("deployment", "cinderbank-operator")
    jobs = namespace.get("podtemplate", "cinderbank-job")
    assert deployment is not None and jobs is not None
    pods = [deployment["spec"]["template"]["spec"], jobs["template"]["spec"]]
    return {container["image"] for pod in pods for container in pod["containers"]}
