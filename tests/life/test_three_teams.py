"""Runs the simulation of three_teams/, and shows that it notices when a safeguard is taken out of the code."""

import json
import subprocess
import sys

from tests.life.processes import ROOT, environment


def simulate(seed, words, source=ROOT / "operator"):
    command = [sys.executable, "-m", "tests.life.three_teams", str(seed), *words.split()]
    return subprocess.run(command, cwd=ROOT, env=environment(source), capture_output=True, text=True)


def run_to_the_end(seed, words):
    """Returns how often each invariant was evaluated."""
    done = simulate(seed, words)
    command = f"PYTHONHASHSEED=0 python -m tests.life.three_teams {seed} {words}"
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return json.loads(done.stdout.splitlines()[-1])["invariants"]


def test_the_tour_applies_every_invariant():
    counts = run_to_the_end(1, "tour")
    assert counts
    assert not [name for name, count in counts.items() if not count], "add an event to TOUR in three_teams/life.py"
