"""Restores and retention decide as version 0.5.0 did, on generated histories."""

import json
import os
import subprocess
import sys

import pytest

from tests.golden.make_run_decisions import decisions
from tests.golden.run_histories import History
from tests.stage.releases import ROOT, unpack
from tests.sweeps import sample_and_all

RELEASE = "3eb6abe2"


def compare(lines):
    assert lines
    for seed, line in enumerate(lines):
        assert decisions(History(seed)) == json.loads(line), f"seed {seed}"


@pytest.mark.parametrize("count", sample_and_all(160, 300))
def test_the_recorded_decisions_of_the_release(count):
    compare((ROOT / "tests/golden" / RELEASE / "run_decisions.jsonl").read_text().splitlines()[:count])


@pytest.mark.nightly
def test_more_histories_with_the_code_of_the_release(tmp_path):
    command = [sys.executable, "-m", "tests.golden.make_run_decisions", "3000"]
    environment = os.environ | {"PYTHONPATH": str(unpack(RELEASE, tmp_path) / "operator")}
    compare(subprocess.check_output(command, cwd=ROOT, env=environment, text=True).splitlines())
