"""Runs each test of this folder in the process of support/scenario_runner.py, whose time is simulated.

A test's only argument is what `prepare(clock, folder)` of its module returns. It takes marks, but no fixtures of pytest.
"""

import functools
import inspect
import json
import os
import signal
import subprocess
import sys

import pytest

from tests.simulation.support.processes import ROOT, environment

RUNNER = "tests.simulation.support.scenario_runner"


class RunnerProcess:
    def __init__(self):
        self.child = None

    def run(self, scenario):
        command = [sys.executable, "-m", RUNNER]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.child = self.child or subprocess.Popen(command, cwd=ROOT, env=environment(), process_group=0, **pipes)
        try:
            print(scenario, file=self.child.stdin, flush=True)
            answer = self.child.stdout.readline()
            assert answer, "the process has ended; see its standard error"
        except BaseException:  # also a timeout: the next scenario gets a new process
            os.killpg(self.child.pid, signal.SIGKILL)
            self.close()
            raise
        assert json.loads(answer)["scenario"] == scenario
        if failure := json.loads(answer)["failure"]:
            pytest.fail(f"PYTHONHASHSEED=0 python -m {RUNNER} {scenario}\n{failure}", pytrace=False)

    def close(self):
        if self.child:
            self.child.communicate()
        self.child = None


def scope_of_runner(fixture_name, config):
    """All modules share the imports of one process, unless the lines and the time of each module are being measured."""
    return "module" if config.pluginmanager.has_plugin("tests.measure.plugin") else "session"


@pytest.fixture(scope=scope_of_runner)
def runner_process():
    process = RunnerProcess()
    yield process
    process.close()


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(collector, name, obj):
    if not collector.istestfunction(obj, name):
        return None

    def run(runner_process):
        runner_process.run(f"{collector.path.stem}.{name}")

    run.__signature__ = inspect.signature(run)  # pytest would otherwise take the scenario's argument for a fixture
    return pytest.Function.from_parent(collector, name=name, callobj=functools.update_wrapper(run, obj))
