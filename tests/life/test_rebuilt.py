"""Runs the scenes of rebuilt.py, each in a process of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize(
    "scene",
    [
        "policies_adopt",
        "a_backup_from_git_stands_for_the_old_one",
        "a_dated_backup_takes_no_later_snapshot",
        "commands_schedule_and_delete",
    ],
)
def test_in_a_rebuilt_cluster(scene):
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "operator"), "PYTHONHASHSEED": "0"}
    command = [sys.executable, "-m", "tests.life.rebuilt", scene]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-3000:]
