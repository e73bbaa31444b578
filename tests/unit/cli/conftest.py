"""Gives each test a folder, environment variables and a bank file for the command line."""

import json
import os
import shlex
import signal
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.stores.s3.retries import Retries
from tests.fakes.s3_server import S3Server, serving
from tests.fakes.small_cloud import RestoringCloud

VOLUME = "11111111-2222-4333-8444-555555555555"


@pytest.fixture
def bank_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The path of the bank file, in the current folder. The environment names it, and has S3 keys. It has no
    cloud and no cluster."""
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith(("OS_", "AWS_", "MINIO_", "KUBE"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("CINDERBANK_BANK_FILE", "bank.yaml")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "a-secret-of-the-test")
    return tmp_path / "bank.yaml"


@pytest.fixture
def short_back_off(monkeypatch: pytest.MonkeyPatch) -> None:
    """A command tries a failed S3 request five times, with pauses of milliseconds, and waits for no outage."""
    monkeypatch.setattr("cinderbank.cli.patience.PATIENCE_SECONDS", 0)
    monkeypatch.setattr("cinderbank.stores.s3.store.Retries", partial(Retries, base_seconds=0.001))


@pytest.fixture
def s3(bank_file: Path, short_back_off: None) -> Iterator[S3Server]:
    """The bank file names this server."""
    with serving() as server:
        bank_file.write_text(server.bank_file)
        yield server


@pytest.fixture
def cloud(s3, tmp_path, monkeypatch, preloaded):
    """The only cloud of clouds.yaml. It has the volume v0."""
    monkeypatch.setattr(
        "cinderbank.runs.reconcile.AFTER_EFFECT_SECONDS", 0.0
    )  # this cloud completes everything at once
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(filter(None, sys.path)))
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP)}
    with RestoringCloud([VOLUME]) as found:
        (tmp_path / "clouds.yaml").write_text(json.dumps(found.clouds_yaml()))
        yield found
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.fixture
def run(cloud, capsys):
    """Runs a command with the bank file."""

    def run(words, code=0):
        found = cli.main([*shlex.split(words), "--bank", "bank.yaml"])
        said = capsys.readouterr()
        assert found == code, said
        return said

    return run
