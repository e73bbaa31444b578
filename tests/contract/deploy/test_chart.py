"""Renders the chart with Helm: the values that platforms set, and the chart as a part of another."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.rig.helm import helm

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/chart"
DIGEST = "sha256:" + "a" * 64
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
        ({"enabled": False}, "condition: cinderbank.enabled"),
    ],
)
def test_a_value_that_cannot_work_is_refused_by_its_name(values, said):
    done = run_helm(values)
    assert done.returncode and said in done.stderr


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
