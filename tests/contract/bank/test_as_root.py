"""Tests exports to block devices, and what root does to a user's files. Each test creates its own loop devices."""

import os
import shutil
import struct
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from cinderbank.cli.output.destination import Destination
from tests.contract.bank.test_directory import MIB, command, mount, shell  # noqa: F401
from tests.fakes.system_calls import forked
from tests.fixtures.required import missing
from tests.unit.cli.forked import ended

USER = 65534
CONTENT = b"data" * (MIB // 4) + bytes(MIB)


@pytest.fixture
def bank(command):  # noqa: F811
    """Runs a command on ./bank, which has a backup of `web`."""
    if os.geteuid():
        missing("loop devices and other owners need root")
    Path("raw").write_bytes(CONTENT)
    command("bank import raw --name web --bank ./bank")
    return lambda words, code=0: command(f"bank {words} --bank ./bank", code)


@pytest.fixture
def attach(bank):
    with ExitStack() as stack:

        def attach(size_mib, *options):
            Path("backing").write_bytes(b"x" * size_mib * MIB)
            device = shell("losetup", "--find", "--show", *options, "backing")
            stack.callback(shell, "losetup", "--detach", device)
            return device

        yield attach


def is_intact(device):
    return not Path(device).read_bytes().strip(b"x")


def held(device):
    return open(os.open(device, os.O_RDONLY | os.O_EXCL))


def test_a_device_is_written_through_a_link(bank, attach):
    Path("by-id").symlink_to(device := attach(3))
    bank("export web by-id --overwrite")
    assert Path(device).read_bytes() == CONTENT + b"x" * MIB


@pytest.mark.parametrize(("options", "said"), [([1], "TargetTooSmall"), ([2, "--read-only"], "read-only")])
def test_an_unsuitable_device_is_unchanged(bank, attach, options, said):
    device = attach(*options)
    assert said in bank(f"export web {device} --overwrite", 64)
    assert is_intact(device)


def test_a_device_in_use_is_unchanged(bank, attach):
    disk = attach(5, "--partscan")
    shell("addpart", disk, 1, 2048, 4096)
    major, minor = Path(f"/sys/class/block/{Path(disk).name}p1/dev").read_text().split(":")
    shell("mknod", "partition", "b", major, int(minor))
    for used, target in ((disk, disk), ("partition", disk), (disk, "partition"), (disk, "backing")):
        with held(used):
            assert "TargetInUse" in bank(f"export web {target} --overwrite", 64)
    with held("partition"):
        assert (
            "TargetInUse" in ended("bank export web - --bank ./bank", lambda: os.dup2(os.open(disk, os.O_WRONLY), 1))[2]
        )
    for backing in ("partition", "backing"):
        other = shell("losetup", "--find", "--show", backing)
        try:
            assert other in bank(f"export web {disk} --overwrite", 64)
        finally:
            shell("losetup", "--detach", other)
    assert is_intact(disk)


def test_a_mounted_device_is_refused(bank, mount):  # noqa: F811
    device = shell("findmnt", "--noheadings", "--output", "SOURCE", "--mountpoint", mount("ext4"))
    assert "TargetInUse" in bank(f"export web {device} --overwrite", 64)


def test_an_unfinished_file_has_no_name(mount):  # noqa: F811
    folder = Path(mount("ext4"))
    before = {*folder.iterdir()}
    with Destination(str(folder / "image"), if_exists=None).open() as sink:
        sink.write(b"data")
        assert {*folder.iterdir()} == before
        sink.keep()
    assert [each.read_bytes() for each in {*folder.iterdir()} - before] == [b"data"]


def test_a_replaced_file_keeps_its_acl_and_inherits_none(mount):  # noqa: F811
    folder, name = Path(mount("ext4")), "system.posix_acl_access"
    entries = (1, 6, -1), (2, 6, USER), (4, 0, -1), (16, 6, -1), (32, 0, -1)
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
    plain, shared = folder / "plain", folder / "shared"
    plain.touch(0o640), shared.touch()
    os.setxattr(shared, name, acl)
    os.setxattr(folder, "system.posix_acl_default", acl)
    for path in (plain, shared):
        Destination(str(path), if_exists=None).write([b"new"])
    assert name not in os.listxattr(plain) and os.getxattr(shared, name) == acl


def test_a_user_replaces_a_private_file_of_a_foreign_group(bank):
    with TemporaryDirectory() as folder:
        (path := Path(folder, "image")).touch(0o600)
        shell("chown", "-R", f"{USER}:4321", folder)

        def write_as_user():
            os.setuid(USER)
            Destination(str(path), if_exists=None).write([b"new"])

        assert forked(write_as_user)() == 0 and path.read_bytes() == b"new"


def test_a_replaced_file_keeps_its_owner(bank):
    os.chown("raw", USER, USER)
    os.chmod("raw", 0o660)
    bank("export web raw --overwrite")
    assert shell("stat", "--format", "%u:%g %a", "raw") == f"{USER}:{USER} 660"


@pytest.mark.parametrize(("mode", "said"), [(0o755, "cannot create"), (0o777, "cannot keep its owner")])
def test_a_user_who_cannot_replace_a_file_leaves_it_unchanged(bank, mode, said):
    with TemporaryDirectory() as folder:
        (path := Path(folder, "image")).write_bytes(b"old")
        path.chmod(0o666)
        path.parent.chmod(mode)

        def write_as_user():
            os.setuid(USER)
            with pytest.raises(PermissionError, match=f"{said}.*in place"):
                Destination(str(path), if_exists=None).write([b"new"])

        assert forked(write_as_user)() == 0
        assert [each.read_bytes() for each in path.parent.iterdir()] == [b"old"]


@pytest.mark.parametrize(("owner", "bits"), [(USER, 0o600), (0, 0o660)], ids=["of a user", "of a group"])
def test_root_leaves_a_bank_to_its_owner(bank, request, owner, bits):
    shell("rm", "-r", *Path("bank").glob(".cinderbank*"))
    shell("chown", "-R", f"{owner}:{USER}", "bank")
    shell("chmod", "-R", "g-w" if owner else "g+rwX", "bank")
    request.addfinalizer(partial(os.umask, os.umask(0o077)))
    for words in ("export web out", "import raw --name web", "check", "prune --keep-last 1 --yes", "gc --run"):
        bank(words)
        for path in Path("bank").rglob("*"):
            status = path.stat()
            assert (status.st_uid, status.st_gid, status.st_mode & bits) == (owner, USER, bits), (words, path)


def test_root_leaves_the_state_directory_to_its_owner(bank):
    shutil.rmtree("state/cinderbank")
    os.chown("state", USER, USER)
    bank("list")
    assert {each.stat().st_uid for each in Path("state").rglob("*") if each.is_dir()} == {USER}
