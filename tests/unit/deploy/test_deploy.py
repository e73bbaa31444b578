"""Tests the manifests in deploy/: minimal permissions, hardened Pods, existing settings, no secrets."""

import re
import subprocess
from itertools import takewhile
from pathlib import Path
from typing import Any

import kubernetes.client
import pytest
import yaml

from cinderbank.api.kinds import ALL_RESOURCES, RESOURCES
from cinderbank.config import load_settings
from cinderbank.kube.leader_election import LEASE_NAME

ROOT = Path(__file__).resolve().parents[3]
DEPLOY = ROOT / "deploy"
CHART = DEPLOY / "chart"
Object = dict[str, Any]


def documents(path: Path) -> list[Object]:
    return [each for each in yaml.safe_load_all(path.read_text()) if each]


INSTALLED = documents(DEPLOY / "cinderbank.yaml")
PERSISTENT_VOLUMES = documents(DEPLOY / "persistent-volumes.yaml")
FOR_PVCS = PERSISTENT_VOLUMES + documents(DEPLOY / "replace-claims.yaml")
RENDERED = [path for path in DEPLOY.rglob("*.yaml") if "\n# Source: cinderbank/templates/" in path.read_text()]


def named(kind: str, name: str, objects: list[Object] = INSTALLED) -> Object:
    [found] = [each for each in objects if (each["kind"], each["metadata"]["name"]) == (kind, name)]
    return found


OPERATOR_RULES = named("ClusterRole", "cinderbank-operator:cinderbank-system")["rules"]
DEPLOYMENT = named("Deployment", "cinderbank-operator")["spec"]
PODS = [DEPLOYMENT["template"]["spec"], named("PodTemplate", "cinderbank-job")["template"]["spec"]]
CONTAINERS = [container for pod in PODS for container in pod["containers"]]


def unknown_fields(value: Any, kind: str, path: str) -> list[str]:
    """Those that Kubernetes' own model of `kind` does not have: the API server would drop them in silence."""
    inner = re.fullmatch(r"(?:List|Dict)\[(?:str, )?(.+)\]", kind)
    if inner is not None:
        each = value.values() if isinstance(value, dict) else value
        return [found for part in each for found in unknown_fields(part, inner[1], f"{path}[]")]
    model = getattr(kubernetes.client, kind, None)
    if model is None or not isinstance(value, dict):
        return []
    types = {model.attribute_map[name]: of for name, of in model.openapi_types.items()}
    return [
        found
        for name, part in value.items()
        for found in (unknown_fields(part, types[name], f"{path}.{name}") if name in types else [f"{path}.{name}"])
    ]


@pytest.mark.parametrize(
    "document", INSTALLED + FOR_PVCS, ids=lambda each: f"{each['kind']}-{each['metadata']['name']}"
)
def test_kubernetes_knows_every_field(document: Object) -> None:
    assert unknown_fields(document, f"V1{document['kind']}", document["kind"]) == []


def test_an_unknown_field_is_found() -> None:
    pod = {"spec": {"containers": [{"securityContext": {"privilegeEscalation": False}}]}}
    assert unknown_fields(pod, "V1Pod", "Pod") == ["Pod.spec.containers[].securityContext.privilegeEscalation"]


def test_versions_are_the_package_s() -> None:
    version = re.search(r'^version = "(.+)"$', (ROOT / "pyproject.toml").read_text(), re.MULTILINE)
    assert version is not None
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version[1]
    assert {each["image"] for each in CONTAINERS} == {f"localhost/cinderbank:{version[1]}"}


def test_an_uninstallation_leaves_the_crds() -> None:
    crds = [each for each in INSTALLED if each["kind"] == "CustomResourceDefinition"]
    assert {each["metadata"]["name"] for each in crds} == {resource.crd_name for resource in ALL_RESOURCES}
    assert {each["metadata"]["annotations"]["helm.sh/resource-policy"] for each in crds} == {"keep"}


def test_the_kustomization_of_the_crds_has_them_all() -> None:
    [listing] = documents(ROOT / "crds/kustomization.yaml")
    assert listing["resources"] == sorted(f"{resource.crd_name}.yaml" for resource in ALL_RESOURCES)


# Permissions.


def test_secrets_are_only_read_by_name() -> None:
    verbs = {v for r in OPERATOR_RULES if "secrets" in r["resources"] for v in r["verbs"]}
    assert verbs == {"get"}


def test_no_rule_is_wild() -> None:
    roles = [each for each in INSTALLED + FOR_PVCS if each["kind"] in ("ClusterRole", "Role")]
    words = [word for role in roles for rule in role["rules"] for words in rule.values() for word in words]
    assert words
    assert not any("*" in word for word in words)


def test_every_role_is_the_operator_s_or_the_users_() -> None:
    """Jobs have no permissions: nothing is bound to another account, and their Pods get no token."""
    bindings = [each for each in INSTALLED + FOR_PVCS if each["kind"].endswith("RoleBinding")]
    account = {"kind": "ServiceAccount", "name": "cinderbank-operator", "namespace": "cinderbank-system"}
    assert [each["subjects"] for each in bindings] == [[account]] * 7
    assert [pod["automountServiceAccountToken"] for pod in PODS] == [True, False]


def test_persistent_volumes_are_only_had_by_name() -> None:
    assert permissions(PERSISTENT_VOLUMES) == {
        *(("persistentvolumes", verb) for verb in ("get", "create", "delete")),
        *(("nodes", "list"), ("storageclasses", "get"), ("persistentvolumeclaims", "watch"), ("pods", "list")),
    }
    assert not any("persistentvolumes" in rule["resources"] for rule in OPERATOR_RULES)


def permissions(objects: list[Object]) -> set[tuple[str, str]]:
    rules = [rule for each in objects for rule in each.get("rules", ())]
    return {(resource, verb) for rule in rules for resource in rule["resources"] for verb in rule["verbs"]}


def test_cluster_banks_add_only_the_permissions_that_they_need() -> None:
    added = permissions(documents(DEPLOY / "cluster-banks.yaml"))
    assert added == {
        *(("clusterbackupbanks", verb) for verb in ("get", "list", "watch", "patch")),
        *((kind, verb) for kind in ("backupbanks", "volumebackuppolicies") for verb in ("create", "delete")),
        *((kind, "patch") for kind in ("clusterbackupbanks/status", "backupbanks", "bankchecks")),
        *((kind, "list") for kind in ("namespaces", "persistentvolumes", "resourcequotas", "storageclasses")),
        ("namespaces", "watch"),
    }
    assert not added & permissions([{"rules": OPERATOR_RULES}, *PERSISTENT_VOLUMES])


def test_no_user_role_includes_cluster_banks() -> None:
    assert not any(resource.startswith("clusterbackupbanks") for resource, _ in permissions(INSTALLED))


def test_a_file_with_a_dangerous_right_has_its_admission_policy_first() -> None:
    limits = {
        ("persistentvolumes", "create"): "CREATE",
        ("persistentvolumes", "delete"): "DELETE",
        ("persistentvolumes", "patch"): "UPDATE",
        ("persistentvolumeclaims", "patch"): "UPDATE",
    }
    checked = 0
    for path in (each for each in RENDERED if each.name != "cinderbank.yaml"):
        objects = documents(path)
        before = list(takewhile(lambda each: "rules" not in each, objects))
        denying = {
            each["spec"]["policyName"] for each in before if each.get("spec", {}).get("validationActions") == ["Deny"]
        }
        of_operator = [name for name in denying if "-guard" not in name]  # those limit the other controllers
        policies = [named("ValidatingAdmissionPolicy", name, before)["spec"] for name in of_operator]
        rules = [rule for each in policies for rule in each["matchConstraints"]["resourceRules"]]
        for right in permissions(objects) & limits.keys():
            assert any(right[0] in each["resources"] and limits[right] in each["operations"] for each in rules), path
            checked += 1
        for each in policies:  # wherever a kustomization moves the account
            assert "'^system:serviceaccount:[^:]+:cinderbank-operator$'" in each["matchConditions"][0]["expression"]
    assert checked == 10


def test_an_operator_of_single_namespaces_gets_no_right_to_all_pvcs_or_pods() -> None:
    files = [*(DEPLOY / "overlays/namespaced").glob("*.yaml"), DEPLOY / "persistent-volumes/operator.yaml"]
    objects = [each for path in files for each in documents(path)]
    everywhere = permissions([each for each in objects if each["kind"] == "ClusterRole"])
    assert {resource for resource, _ in everywhere} == {"persistentvolumes", "nodes", "storageclasses"}
    assert permissions(objects) >= permissions(FOR_PVCS)


def test_rules_name_our_kinds() -> None:
    """What is watched and worked on has the same permissions everywhere; what is mirrored has its own."""
    mirrored = {"recoverypoints"}
    worked_on = {resource.plural for resource in RESOURCES} - mirrored
    found = [
        {name.split("/")[0] for name in rule["resources"]}
        for rule in OPERATOR_RULES
        if rule["apiGroups"] == ["cinderbank.io"]
    ]
    changed = {"volumebackups", "volumerestores"}
    made = {*changed, "bankchecks"}
    assert found == [
        worked_on,
        {*changed, "volumebackuppolicies", "volumestandbys"},
        made,
        worked_on,
        mirrored,
        mirrored,
    ]


def test_users_write_neither_status_nor_mirrors() -> None:
    rules = [rule for name in ("view", "edit") for rule in named("ClusterRole", f"cinderbank-{name}")["rules"]]
    assert not any("/" in resource for rule in rules for resource in rule["resources"])
    verbs = {verb for rule in rules if "recoverypoints" in rule["resources"] for verb in rule["verbs"]}
    assert verbs == {"get", "list", "watch", "delete", "deletecollection"}


# The Pods.


@pytest.mark.parametrize("pod", PODS, ids=["operator", "job"])
def test_pods_are_restricted(pod: Object) -> None:
    """Pod Security `restricted`, and a root file system that nobody writes to. No user by number: OpenShift's
    security context constraints refuse one."""
    assert pod["securityContext"] == {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    [container] = pod["containers"]
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert not pod.keys() & {"hostNetwork", "hostPID", "hostIPC"}
    assert all(volume.keys() <= {"name", "emptyDir"} for volume in pod["volumes"])
    namespace = named("Namespace", "cinderbank-system")
    assert namespace["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "restricted"


def test_the_operator_may_hold_its_lease_and_touch_no_other() -> None:
    rules = named("Role", "cinderbank-lease")["rules"]
    assert [(each["verbs"], each.get("resourceNames")) for each in rules] == [
        (["create"], None),
        (["get", "patch"], [LEASE_NAME]),
    ]


def test_the_operator_s_pod_fits_its_settings() -> None:
    [container] = PODS[0]["containers"]
    settings = load_settings({each["name"]: each["value"] for each in container["env"]})
    assert settings == load_settings({})
    assert PODS[0]["terminationGracePeriodSeconds"] > settings.shutdown_grace_seconds
    assert container["ports"] == [{"name": "http", "containerPort": settings.listen_port}]


def test_the_image_is_built_from_the_lock_and_runs_as_nobody() -> None:
    text = (ROOT / "Dockerfile").read_text()
    assert text.count("--locked") == text.count("uv sync") == 2
    assert "USER 65532:65532" in text, "by number, else the kubelet can not tell that it is not root"
    final = text.rsplit("FROM ", 1)[1]
    assert "pip" not in final


@pytest.mark.parametrize(
    ("apt_code", "librbd", "code", "installs"),
    [(0, "yes", 0, True), (0, "no", 0, False), (None, "yes", 0, False), (100, "yes", 100, False)],
)
def test_the_image_gets_only_librbd_and_only_from_a_base_with_apt(tmp_path, apt_code, librbd, code, installs) -> None:
    final = (ROOT / "Dockerfile").read_text().rsplit("FROM ", 1)[1].replace("\\\n", "")
    [step] = re.findall("^RUN (.*apt-get.*)", final, re.MULTILINE)
    functions = "rm() { :; }; "
    if apt_code is not None:
        (tmp_path / "apt-get").write_text(f'#!/bin/sh\necho "$@"; exit {apt_code}\n')
        (tmp_path / "apt-get").chmod(0o755)
    environment = {"PATH": str(tmp_path), "LIBRBD": librbd}
    command = ["/bin/sh", "-c", functions + step]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == code
    assert re.findall(" install (.*)", done.stdout) == ["--no-install-recommends librbd1"] * installs


def test_the_image_with_libguestfs_is_not_the_default_and_starts_no_operator() -> None:
    *_, files, default = (ROOT / "Dockerfile").read_text().split("\nFROM ")
    assert files.startswith("${FILES_BASE} AS files\n") and default.endswith('CMD ["operator"]\n')
    assert "USER 65532:65532" in files and 'CMD ["files", "--help"]' in files


# Samples.


def test_samples_are_valid_and_hold_no_secret() -> None:
    kinds = {resource.kind: resource for resource in ALL_RESOURCES}
    [listing] = documents(DEPLOY / "samples/kustomization.yaml")
    files = {path.name for path in (DEPLOY / "samples").glob("*.yaml")} - {"kustomization.yaml"}
    assert files ^ set(listing["resources"]) == {"cluster-bank.yaml"} <= files, "it affects all namespaces"
    seen = set()
    for document in (each for name in files for each in documents(DEPLOY / "samples" / name)):
        seen.add(document["kind"])
        if document["kind"] in kinds:
            kinds[document["kind"]].spec.read(document["spec"], "spec")
        if document["kind"] == "Secret":
            assert "FILL-IN" in str(document["stringData"])
    assert seen >= {*(each.kind for each in RESOURCES if each.watched), "Secret"}
