"""`make demo-quick` ends with equal bytes on any machine, and `make demo` falls back to it."""

import hashlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.demo import quick
from tests.demo.screen import Screen
from tests.demo.sizes import DemoFailed

ROOT = Path(__file__).parents[2]
NO_TEST_ENV = {"RIG_BACKEND_A": "none"}
"""Makes the preflight refuse on every machine."""


def start(folder, setup="", **variables):
    code = f"from tests.demo.quick import *\n{setup}\nsys.exit(main(Path(sys.argv[1])))"
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    command = [sys.executable, "-c", code, folder]
    return subprocess.Popen(command, cwd=ROOT, env=os.environ | variables, start_new_session=True, **pipes)


def figure(said, row):
    return int(re.search(rf"{row}.* ([\d,]+) bytes", said)[1].replace(",", ""))


@pytest.mark.sweep  # six processes, 15 s of CPU
def test_it_ends_with_equal_bytes_whatever_the_user_has_configured(tmp_path):
    home, folder = tmp_path / "home", tmp_path / "a demo"
    (folder / "backups").mkdir(parents=True)
    (folder / "backups/bank.json").write_text("what an earlier run has left")
    home.mkdir()
    files = ("OS_CLIENT_CONFIG_FILE", "AWS_CONFIG_FILE", "KUBECONFIG", "CINDERBANK_BANK_FILE", "XDG_STATE_HOME")
    variables = {name: str(home / name) for name in files} | {"OS_CLOUD": "mine", "OS_REGION_NAME": "mine"}
    with start(folder, HOME=str(home), http_proxy="http://[", CINDERBANK_MISSPELLED="1", **variables) as demo:
        said = demo.stdout.read()
    assert demo.returncode == 0, said
    assert "SIMULATED" in said and "Equal." in said
    first, second = figure(said, "the first backup"), figure(said, "the second backup")
    assert first + second == quick.size_bytes(folder / "backups")
    assert figure(said, "changed since") < second < first / 20
    assert figure(said, "saved") == first - second
    assert [*home.iterdir()] == []


@pytest.mark.sweep
def test_the_commands_that_it_suggests_work(tmp_path):
    with start(tmp_path / "a demo") as demo:
        said = demo.stdout.read()
    commands = re.findall(r"^  (\S*cinderbank bank .*)", said, re.MULTILINE)
    assert len(commands) == 3, said
    variables = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    output = subprocess.check_output(["sh", "-ec", "\n".join(commands)], cwd=ROOT, env=variables, text=True)
    assert re.search(r"B  sha256 (\w+)", said)[1] in output


@pytest.mark.sweep
def test_it_fails_if_the_restored_volume_has_one_other_byte(tmp_path):
    setup = """
from tests.demo import simulated_cloud
clusters_in = simulated_cloud.clusters_in
simulated_cloud.clusters_in = lambda image: [*clusters_in(image), (GIB - 1, b"x")]
"""
    with start(tmp_path, setup) as demo:
        said = demo.stdout.read()
    assert demo.returncode == 1
    assert "the two volumes differ" in said and "Equal" not in said


def test_different_hashes_fail_the_demo():
    with pytest.raises(DemoFailed, match="differ"):
        Screen(steps=1).compare(*(hashlib.sha256(each).hexdigest() for each in (b"a", b"b")))


@pytest.mark.sweep
@pytest.mark.parametrize(("send", "number"), [(os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM)])
def test_an_interrupted_demo_leaves_no_process(tmp_path, send, number):
    setup = """
import signal
from tests.demo.simulated_cloud import Silence
signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background job inherits an ignored SIGINT
answer_to = SimulatedCloud.answer_to
def stalling(cloud, request):
    if not request.path.endswith("/file"):
        return answer_to(cloud, request)
    print("the job is running", flush=True)
    return Silence()
SimulatedCloud.answer_to = stalling
"""
    with start(tmp_path, setup) as demo:
        assert any("the job is running" in line for line in demo.stdout)
        with start(tmp_path) as second:
            assert "another demo is running" in second.stdout.read()
        children = psutil.Process(demo.pid).children(recursive=True)
        send(demo.pid, number)
        said = demo.stdout.read()
    assert (demo.returncode, said.split()[-1]) == (130, "interrupted."), said
    assert len(children) >= 2
    assert [each for each in children if each.is_running() and each.status() != psutil.STATUS_ZOMBIE] == []


def test_make_demo_says_in_one_line_why_it_runs_the_quick_one():
    command = ["make", "--dry-run", "--old-file=.venv/ready", "demo", f"PYTHON={sys.executable}"]
    done = subprocess.run(
        command, cwd=ROOT, env={"PATH": os.environ["PATH"], **NO_TEST_ENV}, capture_output=True, text=True
    )
    assert (done.returncode, done.stderr) == (0, "")
    _recipe, why, *_, last = done.stdout.splitlines()
    assert re.fullmatch(r"Real OpenStack cannot run here \(.+\), so this runs `make demo-quick`.*", why)
    assert last.endswith(" -m tests.demo.quick")
