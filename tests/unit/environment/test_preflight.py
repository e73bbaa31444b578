"""Tests what `make demo` and `make test-real` say before they change the machine."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.environment import preflight

ROOT = Path(__file__).resolve().parents[3]
PYTHON = sys._base_executable  # not the venv's: the preflight comes before there is one


def preflight_as(*become: str, purpose: str) -> subprocess.CompletedProcess[str]:
    command = [*become, PYTHON, "-m", "tests.environment", "preflight", purpose]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize("purpose", ["demo", "test-real"])
def test_who_is_not_root_is_told_at_once(purpose: str) -> None:
    # Another user who can read this clone wherever it lies; who is not root needs no setpriv.
    reading = ["--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
    nobody = ["setpriv", "--reuid=65534", "--clear-groups", *reading]
    become = nobody if os.geteuid() == 0 else []
    said = preflight_as(*become, purpose=purpose)
    assert said.returncode == 2
    told, other = (said.stdout, said.stderr) if purpose == "demo" else (said.stderr, said.stdout)
    assert "you are not root" in told and other == ""


def test_it_says_what_it_uses_and_how_to_end_it() -> None:
    if preflight.problems():
        assert preflight_as(purpose="demo").returncode == 2
        return
    said = preflight_as(purpose="demo")
    assert said.returncode == 0, said.stderr
    for words in ("GiB of memory", "GiB of disk", "tests.environment down"):
        assert words in said.stdout


def test_too_little_space_is_named_with_the_way_out(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(preflight, "NEEDED_DISK_GIB", 10**6)
    monkeypatch.setattr(preflight, "STATE", tmp_path / "missing")
    found = dict(preflight._space())
    assert any("GiB of disk are free" in problem for problem in found)
    assert any("make room for" in way_out for way_out in found.values())


@pytest.mark.parametrize(
    ("target", "value", "reason"),
    [
        ("sys.platform", "darwin", "this is darwin"),
        ("platform.machine", lambda: "aarch64", "on aarch64"),
        ("os.geteuid", lambda: 0, "cannot be examined"),  # it then looks for `unshare`
    ],
)
def test_the_demo_gets_every_reason_in_one_line(monkeypatch, capsys, target, value, reason) -> None:
    monkeypatch.setenv("PATH", "/nonexistent")
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr(target, value)
    assert preflight.main("demo") == preflight.CANNOT
    [line] = capsys.readouterr().out.splitlines()
    assert reason in line and "make demo-quick" in line


def test_the_memory_limit_of_a_container_counts(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(preflight, "MEMORY_LIMIT", tmp_path / "memory.max")
    preflight.MEMORY_LIMIT.write_text(f"{1 << 20}\n")
    assert preflight._available_memory_gib() == 1 / 1024
    preflight.MEMORY_LIMIT.write_text("max\n")
    assert preflight._available_memory_gib() > 1 / 1024
