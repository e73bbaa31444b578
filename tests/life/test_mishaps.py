"""Runs the scenes of mishaps.py. They need a process of their own, whose time is simulated."""

import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_banks_that_accept_no_backups_and_volumes_that_hang():
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "operator"), "PYTHONHASHSEED": "0"}
    command = [sys.executable, "-m", "tests.life.mishaps"]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout.splitlines()[-1])
    failures = "\n".join(f"{name}: {result}" for name, result in results.items() if result != "ok")
    assert results and not failures, failures
