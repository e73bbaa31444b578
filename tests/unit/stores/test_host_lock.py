"""Tests that one host at a time writes to a directory. Each store has locks of its own, as a process has."""

import errno
import fcntl
import os
import shlex
import signal
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from cinderbank.errors import Forbidden
from cinderbank.stores import mounts
from cinderbank.stores.filesystem import TEMP_DIRECTORY, FilesystemStore
from cinderbank.stores.host_lock import LOCK_FILE, Host
from tests.fakes.system_calls import die_before, forked

PARIS, LYON = Host("paris", "1", shares_locks=True), Host("lyon", "2", shares_locks=True)


@pytest.fixture
def on(tmp_path):
    with ExitStack() as stores:
        yield lambda host: stores.enter_context(closing(FilesystemStore(str(tmp_path), host=host)))


def test_another_host_may_read_but_not_write_until_all_writers_have_ended(on):
    writers, other = [on(PARIS), on(PARIS)], on(LYON)
    for each in writers:
        each.put("k", b"x")
    for each in writers:
        assert other.get("k", 9) == b"x"
        for write in (lambda: other.put("k", b""), lambda: other.delete_many(["k"])):
            with pytest.raises(Forbidden, match="host paris is writing") as caught:
                write()
            assert caught.value.reason == "BankInUse"
        each.close()
    other.delete_many(["k"])
    with pytest.raises(Forbidden, match="host lyon is writing"):
        on(PARIS).acquire_host_lock()


def test_two_machines_of_one_name_are_two_hosts(on):
    on(PARIS).acquire_host_lock()
    with pytest.raises(Forbidden):
        on(PARIS._replace(boot_id="3")).acquire_host_lock()


def test_reading_writes_nothing(on, tmp_path):
    assert (on(PARIS).get("k", 9), list(on(PARIS).list_keys(""))) == (None, [])
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("successor", [PARIS, LYON])
def test_a_killed_writer_needs_no_unlocking_and_its_temporary_file_is_removed(on, tmp_path, successor):
    def write():
        die_before(0, ["rename"])
        on(PARIS).put("k", b"x")

    assert forked(write)() == -signal.SIGKILL
    assert len(os.listdir(tmp_path / TEMP_DIRECTORY)) == 1 and list(on(successor).list_keys("")) == []
    on(successor).acquire_host_lock()
    assert os.listdir(tmp_path / TEMP_DIRECTORY) == []


def test_the_temporary_file_of_a_running_writer_stays(on, monkeypatch):
    rename = os.rename
    monkeypatch.setattr(
        os, "rename", lambda *more, **options: (on(PARIS).acquire_host_lock(), rename(*more, **options))
    )
    assert on(PARIS).put("k", b"x")


@pytest.mark.parametrize(("first", "second"), [(False, False), (True, False), (False, True)])
def test_without_shared_locks_a_person_hands_the_bank_over(on, first, second):
    for boot_id in "12":  # a reboot needs no handover
        with closing(on(Host("paris", boot_id, first))) as store:
            store.put("k", b"")
    with pytest.raises(Forbidden, match="host paris was the last to write") as caught:
        on(Host("lyon", "3", second)).acquire_host_lock()
    with closing(on(Host("paris", "2", first))) as store:
        store.put("k", b"")
    command, record = shlex.split(caught.value.message.rpartition("run: ")[2])
    getattr(os, command)(record)
    on(Host("lyon", "3", second)).put("k", b"")


def test_a_host_that_has_lost_its_locks_stops_when_another_has_taken_over(on, tmp_path):
    (first := on(PARIS)).put("k", b"")
    (tmp_path / LOCK_FILE).unlink()  # as when its NFS lease expires
    on(LYON).acquire_host_lock()
    with pytest.raises(Forbidden, match="handed over to host lyon"):
        first.delete_many(["k"])


def test_a_mount_without_any_locks_is_not_written(on, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    with monkeypatch.context() as patch, pytest.raises(Forbidden, match="writing needs file locks"):
        patch.setattr(fcntl, "fcntl", refuse)
        on(PARIS).put("k", b"")


MOUNTED = mounts.parse(r"""
/dev/vda / ext4 rw,relatime 0 0
systemd-1 /nfs autofs rw,relatime 0 0
nas:/a /nfs nfs4 rw,vers=4.2,hard,local_lock=none 0 0
nas:/b /nfs/old nfs rw,vers=3,nolock,local_lock=all 0 0
//nas/c /smb cifs rw,nobrl 0 0
me@nas: /ssh fuse.sshfs rw 0 0
/dev/sdb1 /media/My\040Disk fuseblk rw 0 0
""")


def test_which_mounts_share_their_locks():
    paths = ("/srv/b", "/nfs/b", "/nfs/older", "/media/My Disk", "/nfs/old/b", "/smb", "/ssh/b")
    found = [mounts.mount_of(Path(each), MOUNTED) for each in paths]
    assert [each.type for each in found] == ["ext4", "nfs4", "nfs4", "fuseblk", "nfs", "cifs", "fuse.sshfs"]
    assert [each.shares_locks for each in found] == [True] * 4 + [False] * 3


def test_which_configured_mounts_are_missing():
    configured = mounts.parse(
        "# /a /srv ext4\nUUID=1 / ext4\nUUID=2 none swap sw\nnas:/a /nfs/ nfs\nL=u /usb ext4 noauto"
    )
    found = [mounts.missing_mount(Path(each), configured, MOUNTED) for each in ("/srv", "/nfs/b", "/usb", "/usb/b")]
    assert found == [None, None, Path("/usb"), Path("/usb")]
