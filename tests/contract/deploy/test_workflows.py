"""Checks the GitHub workflows with actionlint, and runs the step that lists the nightly jobs."""

import json
import os
import subprocess

import yaml

from tests import nightly
from tests.environment import conda
from tests.environment.paths import CLONE, cache

WORKFLOWS = CLONE / ".github/workflows"


def test_actionlint_accepts_the_workflows():
    actionlint = conda.install(conda.ACTIONLINT, cache()) / "actionlint"
    done = subprocess.run([actionlint, *WORKFLOWS.iterdir()], cwd=CLONE, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_each_nightly_part_gets_a_job_without_any_installed_package(tmp_path):
    jobs = yaml.safe_load((WORKFLOWS / "nightly.yaml").read_text())["jobs"]
    script = jobs["list"]["steps"][-1]["run"].replace("python3", "python3 -S")
    variables = os.environ | {"GITHUB_OUTPUT": str(tmp_path / "output")}

    subprocess.run(["bash", "-ec", script], cwd=CLONE, env=variables, check=True)

    assert json.loads((tmp_path / "output").read_text().removeprefix("parts=")) == list(nightly.PARTS)
    assert [name for name, job in jobs.items() if "if" in job] == [], "a skipped job counts as passed"
