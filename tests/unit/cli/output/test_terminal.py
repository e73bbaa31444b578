"""Completion, errors, and progress in a terminal."""

import json
import re
import sys
from pathlib import Path

import pytest

from cinderbank.cli import main
from cinderbank.cli.output.formats import ProgressBar
from cinderbank.cli.output.sanitize import filter_output
from cinderbank.cli.progress import ProgressDisplay


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("re", "restore resume retry"),
        ("-n shop res", "restore resume"),
        ("--context=paris -n shop restore --dr", "--dry-run"),
        ("--context = arn : aws : : eks resto", "restore"),  # as Bash splits the words
        ("--namespace = shop bank li", "list"),
        ("restore --standby = n", "never"),
        ("get --output =", "json table wide"),
        ("restore --standby=n", "--standby=never"),  # as zsh and fish pass it
        ("-n ", ""),
        ("nothing ", ""),
        ("operator --log-format ", "json text"),
        (
            "bank gc --",
            (
                "--bank --context --dry-run --kubeconfig --listings-are-current --max-delete-percent --namespace"
                " --output --run --yes"
            ),
        ),
        ("bank key ", "add generate list remove"),
        ("bank list --bu", "--bucket-time"),
        ("backup --all-", "--all-volumes"),
        ("rollback --to", "--to-pvc"),
        ("restore db --as", "--as-of"),
        ("get -o ", "json table wide"),
        ("get -A po", "point policy"),
        ("describe --kubeconfig /no/such/file ", ""),
    ],
)
def test_completion(typed: str, offered: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["__complete", *typed.split(" ")]) == 0
    assert capsys.readouterr().out.split() == offered.split()


def test_an_api_server_that_is_away_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = {
        "clusters": [{"name": "away", "cluster": {"server": "https://127.0.0.1:1"}}],
        "contexts": [{"name": "backup", "context": {"cluster": "away"}}],
    }
    (path := tmp_path / "kubeconfig").write_text(json.dumps(config))
    assert main([f"--kubeconfig={path}", "--context", "backup", "get"]) == 75
    assert "(127.0.0.1:1: Connection refused)" in capsys.readouterr().err


def test_many_objects_fit_the_terminal(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("LINES", "10")
    monkeypatch.setenv("COLUMNS", "70")
    waits = {"phase": "Queued", "conditions": [{"type": "Ready", "message": "\x1b]0;title\n" * 20}]}
    runs = {"phase": "Transferring", "progress": {"percent": 50, "summary": "50 %"}}
    objects = [
        {"kind": "VolumeBackup", "metadata": {"name": f"v{n}"}, "status": runs if n == 42 else waits} for n in range(50)
    ]
    progress = ProgressDisplay()
    progress.show(objects)
    progress.show(objects)
    first, second = capsys.readouterr().err.split("\r\x1b[2K" + "\x1b[1A\x1b[2K" * 9)
    lines = first.split("\n")[:-1]
    assert first == second and len(lines) == 9 and all(len(each) <= 70 and each.isprintable() for each in lines)
    assert lines[0] == "backup/v42  Transferring    [##########..........] 50 %"


def test_a_bar_shows_a_name_as_text_and_is_erased(capsys, monkeypatch) -> None:
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "100")
    with filter_output(), ProgressBar() as bar:
        bar.tell(50, "[red]{db}\x1b]0;title")
    said = capsys.readouterr().err
    assert "50%" in said and "[red]{db}?]0;title" in said
    assert said.endswith("\x1b[1A\x1b[2K")
    assert "\x1b[?25l" not in said, "a killed command would leave the cursor hidden"


@pytest.mark.parametrize(
    ("reason", "shown"), [("CreatingVolume", "stopping .*Pods.*"), ("StoppingPods", "its own words")]
)
def test_a_stage_is_not_described_as_the_phase(reason: str, shown: str, capsys: pytest.CaptureFixture[str]) -> None:
    status = {
        "phase": "CreatingVolume",
        "swap": {"stage": "Closed", "time": "2026-01-01T00:00:00Z"},
        "conditions": [{"type": "Ready", "status": "False", "reason": reason, "message": "its own words"}],
    }
    ProgressDisplay().show([{"kind": "VolumeRestore", "metadata": {"name": "data"}, "spec": {}, "status": status}])
    assert re.fullmatch(rf"\s*\S+ +Closed +{shown}\n", capsys.readouterr().err)
