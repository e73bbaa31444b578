"""The process in which scenes are played. They need one of their own, whose time is simulated."""

import json
import os
import signal
import subprocess
import sys

import pytest

from tests.simulation.support.processes import ROOT, environment


class Player:
    def __init__(self):
        self.child = None

    def play(self, scene):
        command = [sys.executable, "-m", "tests.simulation.support.scenario_runner"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.child = self.child or subprocess.Popen(command, cwd=ROOT, env=environment(), process_group=0, **pipes)
        try:
            print(scene, file=self.child.stdin, flush=True)
            answer = self.child.stdout.readline()
            assert answer, "the process has ended; see its standard error"
        except BaseException:  # also a timeout: the next scene gets a new process
            os.killpg(self.child.pid, signal.SIGKILL)
            self.close()
            raise
        assert json.loads(answer)["scene"] == scene
        if failure := json.loads(answer)["failure"]:
            pytest.fail(f"PYTHONHASHSEED=0 python -m tests.simulation.support.scenario_runner {scene}\n{failure}", pytrace=False)

    def close(self):
        if self.child:
            self.child.communicate()
        self.child = None


@pytest.fixture(scope="module")
def play():
    player = Player()
    yield player.play
    player.close()
