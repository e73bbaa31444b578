"""Tests the files of CA certificates, which are limited in number and size."""

import os
from pathlib import Path

import pytest

from cinderbank.controllers.context.secrets import MAX_CA_FILE_BYTES, MAX_CA_TOTAL_BYTES, ensure_ca_file
from cinderbank.errors import InvalidSpec


def content(number: int) -> bytes:
    return f"{number}\n".encode().ljust(MAX_CA_FILE_BYTES, b"#")


def test_a_file_is_written_once_for_us_alone(tmp_path: Path) -> None:
    path = ensure_ca_file(tmp_path / "ca", b"one", "cacert")
    assert path.read_bytes() == b"one"
    assert (path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) == (0o600, 0o700)
    assert ensure_ca_file(tmp_path / "ca", b"one", "cacert") == path
    assert [each.name for each in path.parent.iterdir()] == [path.name]


def test_a_secret_that_keeps_changing_does_not_fill_the_disk(tmp_path: Path) -> None:
    used = ensure_ca_file(tmp_path, b"of another project", "cacert")
    old = ensure_ca_file(tmp_path, b"of nobody any more", "cacert")
    os.utime(old, ns=(1, 1))
    for number in range(2 * MAX_CA_TOTAL_BYTES // MAX_CA_FILE_BYTES):
        ensure_ca_file(tmp_path, content(number), "cacert")
        assert ensure_ca_file(tmp_path, b"of another project", "cacert") == used
        assert used.exists()
    assert sum(each.stat().st_size for each in tmp_path.iterdir()) <= MAX_CA_TOTAL_BYTES
    assert not old.exists()


def test_what_is_no_certificate_of_a_server_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InvalidSpec, match="the maximum is"):
        ensure_ca_file(tmp_path, content(1) + b"#", "cacert")
    assert list(tmp_path.iterdir()) == []
