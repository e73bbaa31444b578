"""Tests the workflows in .github/: what a release waits for, and what it holds."""

import re
import shutil
import tomllib
from pathlib import Path

import yaml

from tests.fixtures.docs import shell

ROOT = Path(__file__).resolve().parents[3]
JOBS = {path.stem: yaml.safe_load(path.read_text())["jobs"] for path in ROOT.glob(".github/workflows/*.yaml")}
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def script(job, containing: str) -> str:
    [found] = [each["run"] for each in job["steps"] if containing in each.get("run", "")]
    return found


def test_whatever_can_push_or_sign_waits_for_the_tests() -> None:
    [writing] = [job for jobs in JOBS.values() for job in jobs.values() if "write" in job["permissions"].values()]
    assert JOBS["release"][writing["needs"]]["uses"] == "./.github/workflows/test.yaml"
    wrapper = script(JOBS["test"]["test"], ".ci/run").split()[0]
    assert "-bookworm bash" in (ROOT / wrapper).read_text()


def test_each_image_of_a_release_is_signed() -> None:
    job = JOBS["release"]["release"]
    images = {each["id"]: each["with"] for each in job["steps"] if "build-push" in each.get("uses", "")}
    assert [each.get("target") for each in images.values()] == [None, "files"]
    for step, image in images.items():
        name = image["tags"].removesuffix(":${{ env.VERSION }}").replace("${{ env.IMAGE }}", "$IMAGE")
        assert f'"{name}@${{{{ steps.{step}.outputs.digest }}}}"' in script(job, "cosign sign")


def test_each_python_of_a_release_is_tested() -> None:
    [released] = re.findall(r"for python in (.+); do", script(JOBS["release"]["release"], "executable.sh"))
    tested = JOBS["newest"]["python"]["strategy"]["matrix"]["python"]
    assert released.split() == tested
    assert PROJECT["requires-python"] == f">={tested[0]}"


def test_the_job_beyond_the_upper_bounds_removes_them_all(tmp_path: Path) -> None:
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    shell(script(JOBS["newest"]["python"], "sed"), tmp_path)
    found = tomllib.loads((tmp_path / "pyproject.toml").read_text())["project"]["dependencies"]
    assert found == [each.partition(",<")[0] for each in PROJECT["dependencies"]]
