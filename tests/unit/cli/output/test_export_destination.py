"""Tests where `bank export` writes. tests/contract/bank/test_as_root.py covers block devices and owners."""

import fcntl
import json
import os
import signal
import socket
from contextlib import closing
from pathlib import Path

import pytest

from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.cli.output.destination import Destination
from cinderbank.errors import InvalidSpec
from cinderbank.stores.filesystem import FilesystemStore
from tests.fakes.backups import BACKUP, back_up, sample
from tests.unit.cli.forked import ended

CONTENT = sample("trzt")


@pytest.fixture
def export(bank_file):
    """Runs an export in a directory that has the file `old`, and returns its stderr."""
    Path("bank").mkdir()
    with closing(FilesystemStore("bank")) as store:
        back_up(store, CONTENT, keks=[generate_kek(Path("key"))])
    bank_file.write_text("directory: bank\nkeyFiles: key\n")
    Path("old").write_bytes(b"old")

    def run(words, *changes, code=0):
        found, _, said = ended(f"bank export {BACKUP} {words}", *changes)
        assert found == code, said
        assert not list(Path().rglob(".cinderbank-*"))
        return said

    return run


def append_to(path, number=1):
    return lambda: os.dup2(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_NOCTTY), number)


@pytest.mark.parametrize("options", ["", "--salvage"])
def test_only_the_file_behind_the_links_is_replaced(export, options):
    Path("old").chmod(0o640)
    Path("links").mkdir()
    Path("links/second").symlink_to("../old")
    Path("first").symlink_to("links/second")
    others = [Path(name) for name in ("hard-link", "old.partial", "first.partial")]
    for each in others:
        each.hardlink_to("old")
    assert "--overwrite" in export(f"first {options}", code=64)
    export(f"first --overwrite {options}")
    assert Path("first").is_symlink() and Path("old").read_bytes() == CONTENT
    assert Path("old").stat().st_mode & 0o777 == 0o640
    assert {each.read_bytes() for each in others} == {b"old"}


def test_a_dangling_link_is_followed(export):
    Path("link").symlink_to(target := Path("disk", "n" * 255))
    assert "does not exist" in export("link", code=74)
    Path("disk").mkdir()
    export("link")
    assert target.read_bytes() == CONTENT and target.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("name", ["-", "/dev/fd/1", "/proc/self/fd/1", "link", "link --overwrite --salvage"])
def test_stdout_gets_only_the_data(export, name):
    Path("link").symlink_to("/dev/fd/1")
    assert json.loads(export(f"{name} -o json", append_to("old")))["whole"]
    assert Path("old").read_bytes() == b"old" + CONTENT


def test_another_descriptor_is_written_in_place(export):
    export("/dev/fd/200 --overwrite", lambda: os.closerange(200, 201), code=74)
    export("/dev/fd/200 --overwrite", append_to("old", 200), append_to("old"))
    assert Path("old").read_bytes() == b"old" + CONTENT


def test_a_connection_of_the_command_is_no_target():
    with socket.socket() as own, pytest.raises(OSError, match="not open"):
        Destination(f"/dev/fd/{own.fileno()}", if_exists=None)


def test_data_is_not_mixed_with_stderr(export):
    assert "also stderr" in export("-", lambda: os.dup2(2, 1), code=64)
    assert "also stderr" in export("/dev/fd/2 --overwrite", code=64)
    export("-", append_to(os.devnull), append_to(os.devnull, 2))


def test_a_terminal_is_refused(export):
    controller, terminal = os.openpty()
    with open(controller), open(terminal):
        for name in ("/dev/fd/1", os.ttyname(terminal), f"/dev/fd/{terminal}"):
            assert "terminal" in export(f"{name} --overwrite", lambda: os.dup2(terminal, 1), code=64)


@pytest.mark.parametrize("name", ["bank.yaml", "key", "bank/bank.json", "bank/second/bank.json"])
def test_the_files_of_the_bank_are_refused(export, name):
    before = Path(name).read_bytes()
    Path("link").symlink_to(name)
    assert name.partition("/")[0] in export("link --overwrite", code=64)
    assert Path(name).read_bytes() == before


def test_a_locked_image_is_refused(export):
    with open("old") as image:
        fcntl.lockf(image, fcntl.LOCK_SH, 1, 100)  # as QEMU does
        assert "TargetInUse" in export("old --overwrite", code=64)


def test_a_failure_keeps_the_old_file(export):
    max(each for each in Path("bank").glob("sites/*/chunks/**/*") if each.is_file()).write_bytes(b"damaged")
    export("old --overwrite", code=65)
    assert Path("old").read_bytes() == b"old"


def test_sigterm_keeps_the_old_file(export):
    def terminate_at_truncation():
        os.ftruncate = lambda *_: signal.raise_signal(signal.SIGTERM)

    export("old --overwrite", terminate_at_truncation, code=130)
    assert Path("old").read_bytes() == b"old"


def test_a_file_that_appears_meanwhile_is_kept(tmp_path):
    destination = Destination(str(path := tmp_path / "new"), if_exists=FileExistsError())
    path.write_bytes(b"theirs")
    with pytest.raises(InvalidSpec, match="exists"):
        destination.write([b"ours"])
    assert [each.read_bytes() for each in tmp_path.iterdir()] == [b"theirs"]


def test_a_mistyped_device_does_not_become_a_file():
    with pytest.raises(InvalidSpec, match="no device /dev/no-such-disk"):
        Destination("/dev/no-such-disk", if_exists=None)


def test_a_missing_directory_does_not_become_a_file(tmp_path):
    with pytest.raises(IsADirectoryError):
        Destination(f"{tmp_path}/new/", if_exists=None)
