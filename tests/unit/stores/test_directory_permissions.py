"""Tests who gets access to the files of a directory bank."""

import os
import stat
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from cinderbank import cli
from cinderbank.stores.filesystem import TEMP_DIRECTORY, FilesystemStore
from tests.fakes.system_calls import die_before, forked

PRIVATE, READERS, WRITERS = {0o600, 0o700}, {0o640, 0o750}, {0o660, 0o770}
ALICE, BOB, GROUP, EVERYBODY = 4301, 4302, 4310, 4311


@contextmanager
def umask(bits):
    before = os.umask(bits)
    try:
        yield
    finally:
        os.umask(before)


def put(root, *keys):
    with closing(FilesystemStore(str(root))) as store:
        for key in keys:
            store.put(key, b"data")


def modes(paths):
    return {each.stat().st_mode & 0o777 for each in paths}


@pytest.mark.parametrize("bits", [0, 0o022])
def test_a_bank_in_an_existing_directory_is_private(tmp_path, monkeypatch, bits):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    image, root = tmp_path / "disk.img", tmp_path / "mount point"
    image.write_bytes(b"secret" * 1024)
    with umask(bits):
        root.mkdir()
        assert cli.main(["bank", "import", str(image), "--name", "web", "--bank", str(root)]) == 0
    assert list(root.rglob("chunks")) and modes(root.rglob("*")) == PRIVATE


@pytest.mark.parametrize("bits", [0, 0o077])
@pytest.mark.parametrize(
    ("mode", "expected"),
    [(0o755, PRIVATE), (0o775, PRIVATE), (0o1777, PRIVATE), (0o2755, PRIVATE), (0o2775, WRITERS), (0o770, WRITERS)],
)
def test_a_new_bank_is_shared_only_if_its_directory_was_prepared_for_a_group(tmp_path, bits, mode, expected):
    tmp_path.chmod(mode)
    with umask(bits):
        put(tmp_path, "bank.json", "a/b/c")
    assert modes(tmp_path.rglob("*")) == expected


@pytest.mark.parametrize("bits", [0, 0o077])
@pytest.mark.parametrize(("mode", "expected"), [(0o600, PRIVATE), (0o644, READERS), (0o666, WRITERS)])
def test_the_group_gets_what_it_has_on_the_header(tmp_path, bits, mode, expected):
    header = tmp_path / "bank.json"
    header.touch()
    header.chmod(mode)
    with umask(bits):
        put(tmp_path, "a/b/c")
    assert modes(set(tmp_path.rglob("*")) - {header}) == expected


def test_a_killed_writer_leaves_a_private_temporary_file(tmp_path):
    def die_before_the_file_is_placed():
        os.umask(0)
        die_before(0, ("link", "rename"))
        put(tmp_path, "a")

    assert forked(die_before_the_file_is_placed)() < 0
    [left] = (tmp_path / TEMP_DIRECTORY).iterdir()
    assert (left.read_bytes(), stat.S_IMODE(left.stat().st_mode)) == (b"data", 0o600)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as other users")
def test_the_group_is_that_of_the_bank_and_never_that_of_the_writer():
    def put_as(user, groups, key):
        os.setgroups(groups)
        os.setgid(EVERYBODY)
        os.setuid(user)
        put(root, key)

    with TemporaryDirectory() as name:
        root = Path(name)
        os.chown(root, ALICE, GROUP)
        root.chmod(0o770)
        for user, key in ((ALICE, "bank.json"), (BOB, "a/b"), (ALICE, "a/c")):
            assert forked(put_as, user, [GROUP], key)() == 0
        assert {each.stat().st_gid for each in root.rglob("*")} == {GROUP}
        assert modes(root.rglob("*")) == WRITERS
        assert forked(put_as, ALICE, [], "after she has left the group")() == 0
        assert modes([root / "after she has left the group"]) == {0o600}
