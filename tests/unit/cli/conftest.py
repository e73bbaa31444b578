"""Gives each test a folder, environment variables and a bank file for the command line."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.s3_server import S3Server, serving


@pytest.fixture
def bank_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The path of the bank file, in the current folder. The environment names it, and has S3 keys."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CINDERBANK_BANK_FILE", "bank.yaml")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "a-secret-of-the-test")
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)
    return tmp_path / "bank.yaml"


@pytest.fixture
def s3(bank_file: Path) -> Iterator[S3Server]:
    """The bank file names this server."""
    with serving() as server:
        bank_file.write_text(server.bank_file)
        yield server
