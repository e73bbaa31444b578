"""Runs the step of the release workflow that packs the chart and the manifests."""

import os
import shutil
import tarfile
from pathlib import Path

import yaml

from tests.environment.helm import helm
from tests.fixtures.docs import shell
from tests.unit.deploy.test_workflows import JOBS, PROJECT, ROOT, script


def test_a_release_has_all_manifests_and_they_name_its_image_and_docs(tmp_path: Path) -> None:
    for folder in ("deploy", "crds"):
        shutil.copytree(ROOT / folder, tmp_path / folder, symlinks=True)
    version, image = PROJECT["version"], "registry.example.org/bank"
    release = {"GITHUB_SERVER_URL": "https://example.org", "GITHUB_REPOSITORY": "me/bank", "GITHUB_REF_NAME": "v1"}
    shell(script(JOBS["release"]["release"], "render.py"), tmp_path, helm(), IMAGE=image, VERSION=version, **release)
    dist = tmp_path / "dist"
    assert set(os.listdir(dist)) == {
        *(
            "cinderbank.yaml",
            "cluster-banks.yaml",
            "devices.yaml",
            "hooks.yaml",
            "persistent-volumes.yaml",
            "replace-claims.yaml",
            "alerts.yaml",
        ),
        *(f"cinderbank-{version}.tgz", f"cinderbank-manifests-{version}.tar.gz"),
    }
    assert f"image: {image}:{version}" in (dist / "cinderbank.yaml").read_text()
    with tarfile.open(dist / f"cinderbank-manifests-{version}.tar.gz") as packed:
        assert {"crds/kustomization.yaml", "deploy/samples/bank.yaml"} <= set(packed.getnames())
        assert yaml.safe_load(packed.extractfile("deploy/base/kustomization.yaml"))["images"][0]["newName"] == image
    with tarfile.open(dist / f"cinderbank-{version}.tgz") as packed:
        assert yaml.safe_load(packed.extractfile("cinderbank/values.yaml"))["image"]["repository"] == image
    [group] = yaml.safe_load((dist / "alerts.yaml").read_text())["groups"]
    pages = [rule["annotations"]["runbook_url"] for rule in group["rules"]]
    assert all(each.startswith("https://example.org/me/bank/blob/v1/docs/alerts.md#") for each in pages)
