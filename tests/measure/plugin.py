"""A pytest plugin that records the time of each test file, and the source lines that it and its child processes reach.

Each file gets a folder below CINDERBANK_MEASUREMENTS with coverage.py's data files and `time.json`.
"""

import json
import os
import subprocess
import time
from pathlib import Path

import coverage
import pytest

from tests.environment.paths import CLONE


def cpu_seconds():
    """Includes the child processes that have ended."""
    return sum(os.times()[:4])


def start_coverage(name):
    folder = Path(os.environ["CINDERBANK_MEASUREMENTS"]) / name
    folder.mkdir(parents=True, exist_ok=True)
    settings = folder / f"{os.getpid()}.ini"
    settings.write_text(
        f"[run]\ncore = sysmon\nparallel = true\ninclude = {CLONE}/operator/*\ndata_file = {folder}/lines\n"
        "patch = _exit\ndisable_warnings = no-data-collected\n"
    )
    os.environ["COVERAGE_PROCESS_START"] = str(settings)
    recorder = coverage.Coverage(config_file=settings)
    recorder.set_option("run:patch", [])  # only for children: in this process the patches would pile up
    recorder.start()
    return folder, recorder


def pytest_configure():
    """Also measure the child processes that a test starts with an environment of their own."""
    start_process = subprocess.Popen.__init__

    def start_with_coverage(self, *arguments, env=None, **options):
        if env is not None and "COVERAGE_PROCESS_START" in os.environ:
            env = {**env, "COVERAGE_PROCESS_START": os.environ["COVERAGE_PROCESS_START"]}
        start_process(self, *arguments, env=env, **options)

    subprocess.Popen.__init__ = start_with_coverage


@pytest.fixture(scope="module", autouse=True)
def _measure_file(request):
    folder, recorder = start_coverage(request.path.relative_to(CLONE))
    cpu_before, wall_before = cpu_seconds(), time.monotonic()
    yield
    seconds = {"cpu": cpu_seconds() - cpu_before, "wall": time.monotonic() - wall_before}
    recorder.stop()
    recorder.save()
    (folder / "time.json").write_text(json.dumps(seconds))
