"""Renders the chart with Helm: the values that platforms set, and the chart as a part of another."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from cinderbank.config import load_settings
from tests.environment.helm import helm

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/chart"
DIGEST = "sha256:" + "a" * 64
CEPH = {"name": "main", "authURL": "https://keystone.example.org/v3", "namespaces": ["shop"], "secretName": "ceph"}
LEFT_ALONE = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false", "karpenter.sh/do-not-disrupt": "true"}


def run_helm(values, chart=CHART):
    command = [helm(), "template", "bank", chart, "--kube-version=1.34.0", "--values=-"]
    text = json.dumps({"crds": False} | values if chart == CHART else values, ensure_ascii=False)
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


def rendered(values, chart=CHART):
    done = run_helm(values, chart)
    assert done.returncode == 0, done.stderr
    return {each["kind"]: each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each}


def pods(objects):
    return {"operator": objects["Deployment"]["spec"]["template"], "jobs": objects["PodTemplate"]["template"]}


@pytest.mark.parametrize(("key", "other"), [("operator", "jobs"), ("jobs", "operator")])
def test_each_kind_of_pod_has_its_own_labels_annotations_and_priority(key, other):
    labels = {"example.org/team": "no", "on": "0123", "1e3": "", "app.kubernetes.io/part-of": "platform"}
    annotations = {"note": 'a: "b" #c \\ \t é\n---\nkind: Secret\n{{ .Release.Name }}', "null": "null"}
    given = {
        "podLabels": labels | {"inject": False, "cost": 1000000},
        "podAnnotations": annotations,
        "placement": {"priorityClassName": "high"},
    }
    objects, usual = rendered({key: given}), rendered({})
    pod, before = pods(objects)[key], pods(usual)[key]["metadata"]
    assert pod["metadata"] == {
        "labels": before["labels"] | labels | {"inject": "false", "cost": "1000000"},
        "annotations": before["annotations"] | annotations,
    }
    assert pod["spec"]["priorityClassName"] == "high"
    assert pods(objects)[other] == pods(usual)[other] and objects.keys() == usual.keys()
    assert objects["Deployment"]["spec"]["selector"] == usual["Deployment"]["spec"]["selector"]


def test_autoscalers_leave_jobs_alone_unless_they_are_told_otherwise():
    assert pods(rendered({}))["jobs"]["metadata"]["annotations"] == LEFT_ALONE
    told = rendered({"jobs": {"podAnnotations": {"karpenter.sh/do-not-disrupt": False}}})
    assert pods(told)["jobs"]["metadata"]["annotations"] == LEFT_ALONE | {"karpenter.sh/do-not-disrupt": "false"}


@pytest.mark.parametrize(("tag", "ending"), [(DIGEST, f"@{DIGEST}"), (f"0.1.0@{DIGEST}", f":0.1.0@{DIGEST}")])
def test_both_pods_have_the_image_with_its_digest(tag, ending):
    found = pods(rendered({"image": {"tag": tag}})).values()
    assert [each["spec"]["containers"][0]["image"] for each in found] == [f"localhost/cinderbank{ending}"] * 2


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ({"operator": {"podLabels": {"app.kubernetes.io/name": "x"}}}, "operator.podLabels has app.kubernetes.io/name"),
        (
            {"jobs": {"podLabels": {"app.kubernetes.io/component": "operator"}}},
            "jobs.podLabels has app.kubernetes.io/c",
        ),
        ({"jobs": {"podLabels": {"team": "two words"}}}, "team"),
        ({"jobs": {"podAnnotations": {"a: b": "c"}}}, "a: b"),
        ({"jobs": {"podAnnotations": {"nested": {"a": "b"}}}}, "nested"),
        ({"image": {"tag": "0.1.0@sha256:short"}}, "tag"),
        ({"clusterBanks": True}, "persistentVolumes=true"),
        ({"clusterBanks": True, "persistentVolumes": True, "namespaces": ["shop"]}, "namespaceSelector"),
        ({"enabled": False}, "condition: cinderbank.enabled"),
        ({"ceph": {"clusters": [CEPH, CEPH]}}, "name main twice"),
        ({"ceph": {"clusters": [CEPH | {"authURL": "http://keystone"}]}}, "allowHTTP"),
        ({"ceph": {"clusters": [CEPH | {"authURL": "https://keystone/v3?x"}]}}, "authURL"),
        ({"ceph": {"clusters": [CEPH | {"namespaces": []}]}}, "namespaces"),
    ],
)
def test_a_value_that_cannot_work_is_refused_by_its_name(values, said):
    done = run_helm(values)
    assert done.returncode and said in done.stderr


@pytest.mark.parametrize("namespaces", [[], ["shop", "team"]])
def test_hooks_are_allowed_only_in_the_served_namespaces(namespaces):
    objects = yaml.load_all(run_helm({"hooks": True, "namespaces": namespaces}).stdout, yaml.CSafeLoader)
    role, *bindings = (each for each in objects if each and each["metadata"]["name"].startswith("cinderbank-hooks"))
    assert role["rules"] == next(yaml.safe_load_all((ROOT / "deploy/hooks.yaml").read_text()))["rules"]
    assert [each["metadata"].get("namespace") for each in bindings] == (namespaces or [None])


def test_only_the_operator_mounts_the_ceph_secrets_and_starts_without_them():
    other = {
        "name": "1" * 63,
        "secretName": "2",
        "authURL": "http://[::1]:5000",
        "allowHTTP": True,
        "pools": ["a", "b"],
    }
    usual = {"caBundleConfigMap": "ca"}
    found = pods(rendered(usual | {"ceph": {"clusters": [CEPH, CEPH | other]}}))
    assert found["jobs"] == pods(rendered(usual))["jobs"]
    [container] = found["operator"]["spec"]["containers"]
    clusters = load_settings({each["name"]: each["value"] for each in container["env"]}).ceph_clusters
    assert [(each.pools, each.allow_http) for each in clusters] == [(("volumes",), False), (("a", "b"), True)]
    secrets = {each["name"]: each.get("secret") for each in found["operator"]["spec"]["volumes"]}
    mounted = {each["mountPath"]: secrets[each["name"]] for each in container["volumeMounts"]}
    assert [mounted[str(each.directory)] for each in clusters] == [
        {"secretName": name, "optional": True} for name in ("ceph", "2")
    ]


def test_reused_values_of_a_release_without_ceph_give_the_same_objects(tmp_path):
    """`helm upgrade --reuse-values` replaces the chart's defaults by those of the installed release."""
    shutil.copytree(CHART, tmp_path / "chart")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["ceph"], defaults["networkPolicy"]["allowCeph"], defaults["clusterBanks"], defaults["hooks"]
    (tmp_path / "chart/values.yaml").write_text(json.dumps(defaults))
    values = {"crds": False, "networkPolicy": {"enabled": True, "deny": ["10.0.0.0/8"]}}
    for given in (values, values | {"ceph": {"clusters": [CEPH]}}):
        assert rendered(given, tmp_path / "chart") == rendered(given)


def test_a_denied_network_is_opened_only_for_the_ports_of_ceph():
    values = {"networkPolicy": {"enabled": True, "deny": ["10.0.0.0/8"], "allowCeph": ["10.1.0.0/24"]}}
    _, ceph, rest = rendered(values)["NetworkPolicy"]["spec"]["egress"]
    assert ceph["to"] == [{"ipBlock": {"cidr": "10.1.0.0/24"}}]
    assert [(each["port"], each.get("endPort")) for each in ceph["ports"]] == [(3300, None), (6789, None), (6800, 7568)]
    assert "ports" not in rest and "10.0.0.0/8" in rest["to"][0]["ipBlock"]["except"]


def test_the_chart_is_a_part_of_another_under_an_alias(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/cinderbank")
    part = {"name": "cinderbank", "version": "*", "alias": "backups", "condition": "backups.enabled"}
    parent = {"apiVersion": "v2", "name": "platform", "version": "9.0.0", "appVersion": "9", "dependencies": [part]}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    values = {"enabled": True, "monitoring": {"enabled": True, "dashboard": True}, "jobs": {"podLabels": {"a": "b"}}}
    objects = rendered({"global": {"domain": "example.org"}, "backups": values}, tmp_path)
    assert objects.pop("CustomResourceDefinition") and pods(objects) == pods(rendered(values))
    assert objects["PrometheusRule"]["spec"]["groups"]
    assert rendered({"backups": {"enabled": False}}, tmp_path) == {}


def test_the_files_are_what_the_chart_makes() -> None:
    command = [sys.executable, str(ROOT / "deploy/render.py"), "--check"]
    done = subprocess.run(command, env={**os.environ, "HELM": str(helm())}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
