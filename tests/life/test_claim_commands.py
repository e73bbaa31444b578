"""Runs the scenes of claim_commands.py. They need a process of their own, whose time is simulated."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SCENES = re.findall(r"^@scene\ndef (\w+)", Path(__file__).with_name("claim_commands.py").read_text(), re.MULTILINE)
SLOW = [each for each in SCENES if each.endswith("at_every_request")]


def failures(names):
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "operator"), "PYTHONHASHSEED": "0"}
    command = [sys.executable, "-m", "tests.life.claim_commands", *names]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout.splitlines()[-1])
    assert [*results] == names
    return "\n".join(f"{name}: {result}" for name, result in results.items() if result != "ok")


def test_rollbacks_undos_and_reservations():
    assert not (found := failures([each for each in SCENES if each not in SLOW])), found


@pytest.mark.nightly
@pytest.mark.parametrize("name", SLOW)
def test_the_same_command_continues(name):
    assert not (found := failures([name])), found
