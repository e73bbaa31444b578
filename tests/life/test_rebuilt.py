"""Runs the scenes of rebuilt.py and owners.py, each in a process of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def play(module, scene):
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "operator"), "PYTHONHASHSEED": "0"}
    command = [sys.executable, "-m", f"tests.life.{module}", scene]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-3000:]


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
    play("rebuilt", scene)


@pytest.mark.parametrize(
    "scene",
    [
        "a_copy_deletes_only_its_own",
        "a_copy_deletes_none_of_an_earlier_release",
        "backups_without_an_owner_expire_once_the_copy_is_gone",
        "a_cluster_restored_with_status_takes_over",
        "staging_from_git_adopts_nothing",
        "a_manifest_that_cannot_be_fetched_keeps_only_its_backup",
        "a_copy_in_another_namespace_deletes_nothing",
        "a_copy_in_another_namespace_deletes_none_of_an_earlier_release",
    ],
)
def test_beside_another_owner(scene):
    play("owners", scene)
