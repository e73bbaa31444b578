"""Reads files of backups with the real libguestfs. Needs root to make the images, and no test environment."""

import base64
import json
import os
import pickle
import random
import shutil
import stat
import struct
import subprocess
import sys
import tarfile
import tempfile
import uuid
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psutil
import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import encode_kek
from cinderbank.errors import DataCorrupt, SourceGone, Unsupported
from cinderbank.file_restore.archive import stream_tar
from cinderbank.file_restore.extract import dropped_permissions, write_tree
from cinderbank.file_restore.filesystems import open_guest_volume
from cinderbank.file_restore.guestfish import GuestfishError
from tests.contract.files.images import LATIN, MANY, NAMES, ODD_FOLDER, SIZE_BYTES, state_of
from tests.environment import debian_tree
from tests.fakes.backups import SITE, bank_on
from tests.fakes.locked_site import KEK
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import CREDENTIALS, serving
from tests.fixtures.backed_up import back_up_image
from tests.fixtures.docs import block_under, shell
from tests.fixtures.operator_process import ROOT

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(1800)]
MIB, NOBODY = 1 << 20, 65534
DIRTY = ("ext4", "xfs", "btrfs")


@pytest.fixture(scope="module")
def tree():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", (found := debian_tree.ensure()).path)
        yield found


@pytest.fixture(scope="module")
def folder():
    with tempfile.TemporaryDirectory() as name:
        yield Path(name)


def copy_into(disk, image, mib):
    subprocess.run(
        ["dd", f"if={image}", f"of={disk}", "bs=1M", f"seek={mib}", "conv=notrunc,sparse", "status=none"], check=True
    )


def empty(path, size_bytes):
    with path.open("wb") as file:
        file.truncate(size_bytes)
    return path


@pytest.fixture(scope="module")
def truths(tree, folder):
    for kind in DIRTY:
        command = ["unshare", "--mount", sys.executable, "-m", "tests.contract.files.images", kind, folder / kind]
        subprocess.run(command, check=True, cwd=ROOT)
    return {kind: pickle.loads((folder / f"{kind}.truth").read_bytes()) for kind in DIRTY}


@contextmanager
def volume_of(image, store=None):
    bank = bank_on(store or MemoryStore(), keks=[KEK])
    with open_guest_volume(bank, BackupReader.open(bank.store, SITE, back_up_image(bank, image), bank.keys)) as volume:
        yield volume


@pytest.fixture(scope="module")
def server_disk(tree, folder, truths):
    """A disk with GPT: ext4, btrfs, LVM with XFS, NTFS, LUKS, and noise. One virtual machine serves all tests of it."""
    disk, sizes = empty(folder / "server", 1400 * MIB), (400, 400, 420, 40, 40, 10)
    table = "label: gpt\n" + "".join(f",{each}MiB\n" for each in sizes)
    tree.run("sh", "-c", f"printf '{table}' | sfdisk -q --no-tell-kernel {disk}")
    (folder / "windows.txt").write_text("from Windows")
    tree.run("mkfs.ntfs", "-q", "-F", "-Q", "-L", "Windows", ntfs := empty(folder / "ntfs", 40 * MIB))
    tree.run("ntfscp", ntfs, folder / "windows.txt", "Größe.txt")
    luks = ["luksFormat", "-q", "--pbkdf", "pbkdf2", "--pbkdf-force-iterations", 1000, "--disable-locks"]
    tree.run("cryptsetup", *luks, empty(folder / "luks", 40 * MIB), folder / "windows.txt")
    # Without device-mapper: LVM writes only its metadata, and the file system is copied to where its extents are.
    loop = subprocess.check_output(["losetup", "-f", "--show", empty(folder / "lvm", 420 * MIB)], text=True).strip()
    try:
        only = ["--devices", loop, "--driverloaded", "n"]
        tree.run("vgcreate", *only, "system", loop)
        tree.run("lvcreate", *only, "-an", "-Zn", "-L", f"{SIZE_BYTES // MIB}M", "-n", "root", "system")
    finally:
        subprocess.run(["losetup", "-d", loop], check=True)
    copy_into(folder / "lvm", folder / "xfs", 1)
    (folder / "noise").write_bytes(random.Random(1).randbytes(MIB))
    for number, name in enumerate(("ext4", "btrfs", "lvm", "ntfs", "luks", "noise")):
        copy_into(disk, folder / name, 1 + sum(sizes[:number]))
    with volume_of(disk) as volume:
        yield volume


def fetch(volume, path, into):
    write_tree(into, volume.members(*volume.find(os.fsencode(path)), b"top"), pytest.fail)
    return into


def test_the_images_have_changes_that_are_only_in_their_journals(truths, folder, tmp_path):
    for kind, option in (("ext4", "noload"), ("xfs", "norecovery"), ("btrfs", "rescue=nologreplay")):
        script = (
            f"mount -o loop,ro,{option} {folder / kind} {tmp_path}; ls {tmp_path}/live; cat {tmp_path}/live/new || true"
        )
        said = subprocess.run(["unshare", "--mount", "sh", "-ec", script], capture_output=True, check=True).stdout
        assert truths[kind]["live/new"][1] not in said


def test_the_tree_cannot_change_the_devices_of_the_machine(tree):
    before = os.stat("/dev/null").st_ctime_ns
    said = tree.run(
        "sh", "-c", "for each in /dev/null /dev/kvm; do chmod --reference=$each $each 2>&1; done; echo >/dev/null"
    )
    assert "Read-only file system" in said and os.stat("/dev/null").st_ctime_ns == before


def test_fat_without_partitions_is_read_and_libguestfs_leaves_no_folder(tree, folder, tmp_path):
    before = set(Path("/tmp").glob("libguestfs*"))
    (folder / "note").write_text("on a stick")
    tree.run("mkfs.fat", "--mbr=y", image := empty(folder / "fat", 40 * MIB))
    tree.run("env", "LC_ALL=C.UTF-8", "mcopy", "-i", image, folder / "note", "::Größe der Datei.txt")
    with volume_of(image) as volume:
        assert volume.mount().caveat == ""
        assert (fetch(volume, "/", tmp_path / "all") / "Größe der Datei.txt").read_text() == "on a stick"
    assert set(Path("/tmp").glob("libguestfs*")) <= before


def test_all_file_systems_are_found(server_disk):
    found = {each.name: each.type for each in server_disk.file_systems}
    types = ("ext4", "btrfs", "LVM2_member", "ntfs", "crypto_LUKS", "")
    assert found == {**{f"sda{number}": each for number, each in enumerate(types, 1)}, "system/root": "xfs"}


@pytest.mark.parametrize(("kind", "name"), [("ext4", "sda1"), ("btrfs", "/dev/sda2"), ("xfs", "system/root")])
def test_what_was_fsynced_before_the_snapshot_comes_back_exactly(server_disk, truths, kind, name, tmp_path):
    server_disk.mount(name)
    top = fetch(server_disk, "/", tmp_path / "tree")
    assert state_of(top) == truths[kind]
    assert (top / "data/hard").samefile(top / "data/plain") and (top / "data/sparse").stat().st_blocks < 64
    assert os.getxattr(top / "data/plain", "user.note") == b"\xffkept"

    archive = b"".join(stream_tar(server_disk.members(*server_disk.find(b"/"), b"tar")))
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive, check=True)
    assert state_of(tmp_path / "tar") == truths[kind]

    for each in (
        *(f"names/{name}" for name in (*NAMES, LATIN)),
        f"live/{LATIN}",
        "data/sparse",
        "data/empty",
        "dev/sda",
    ):
        assert fetch(server_disk, each, tmp_path / uuid.uuid4().hex).read_bytes() == truths[kind][each][1]
    listed = {file.name: file for file in server_disk.files(*server_disk.names(b"data"))}
    assert (listed[b"sparse"].size_bytes, listed[b"dangling"].target) == (8 * MIB, b"no\nwhere")
    assert {file.name for file in server_disk.files(*server_disk.names(b"/names/"))} == set(
        map(os.fsencode, (*NAMES, LATIN))
    )
    assert len(server_disk.files(*server_disk.names(b"many"))) == MANY


def test_links_are_followed_within_the_volume(server_disk, tmp_path):
    server_disk.mount("sda1")
    assert os.readlink(fetch(server_disk, "/data/config", tmp_path / "link")) == "/etc"
    assert os.listdir(fetch(server_disk, "/data/config/", tmp_path / "folder")) == ["hostname"]
    assert fetch(server_disk, "../../data/config/hostname", tmp_path / "file").read_text() == "of the volume\n"
    for path in (b"/none", b"/none/x", b"/data/plain/x", b"/data/dangling/", b"/data/config/passwd", b"/" + b"x" * 300):
        with pytest.raises(SourceGone, match="has no"):
            server_disk.find(path)


def test_odd_folders_and_the_attributes_of_a_single_file(server_disk, tmp_path):
    server_disk.mount("sda1")
    assert os.listdir(fetch(server_disk, ODD_FOLDER, tmp_path / "odd")) == ["inside"]
    with pytest.raises(GuestfishError, match="line feed"):
        fetch(server_disk, "a\nb", tmp_path / "other")
    file = fetch(server_disk, "data/plain", tmp_path / "plain")
    assert os.getxattr(file, "user.note") == b"\xffkept"
    assert file.stat().st_mtime_ns == server_disk.find(b"data/plain")[1].modified_ns


def test_permissions_are_named_for_a_file_alone_and_in_its_directory(tree, tmp_path):
    (source := tmp_path / "source").mkdir()
    for name in ("acl", "capabilities", "plain"):
        (source / name).touch()
        (source / name).chmod(0o640)
    # Linux stores each entry as tag, permissions and ID: the owner, user 7, the group, the mask, and the others.
    entries = [(0x01, 6, -1), (0x02, 6, 7), (0x04, 0, -1), (0x10, 6, -1), (0x20, 0, -1)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
    os.setxattr(source / "acl", "system.posix_acl_access", acl)
    net_raw = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)
    os.setxattr(source / "capabilities", "security.capability", net_raw)
    subprocess.run(["mkfs.ext4", "-q", "-d", source, image := empty(tmp_path / "image", 16 * MIB)], check=True)
    expected = {"acl": (["ACL"], 0o600), "capabilities": (["capabilities"], 0o640), "plain": ([], 0o640)}

    with volume_of(image) as volume:
        volume.mount()

        def dropped_below(path):
            found = {}
            for info, content in volume.members(*volume.find(path.encode()), b"top"):
                found[info.name] = dropped_permissions(info)
                list(content)
            return found

        in_directory, directory = dropped_below("/"), fetch(volume, "/", tmp_path / "all")
        for name, (dropped, mode) in expected.items():
            assert dropped_below(name) == {"top": dropped}
            assert in_directory[f"top/{name}"] == dropped
            assert stat.S_IMODE(fetch(volume, name, tmp_path / name).stat().st_mode) == mode
            assert stat.S_IMODE((directory / name).stat().st_mode) == mode
        archive = b"".join(stream_tar(volume.members(*volume.find(b"acl"), b"from-tar")))
    subprocess.run(["tar", "-x", "--xattrs", "--xattrs-include=*", "-C", tmp_path], input=archive, check=True)
    assert os.getxattr(tmp_path / "from-tar", "system.posix_acl_access") == acl


def test_no_other_file_system_is_taken_for_one_that_is_lost(tree, folder):
    disk, bank = empty(folder / "two", 80 * MIB), bank_on(store := MemoryStore())
    tree.run("sh", "-c", f"printf ',15MiB\\n,\\n' | sfdisk -q --no-tell-kernel {disk}")
    for mib, size in ((1, "15M"), (16, "64M")):
        subprocess.run(["mkfs.ext4", "-qF", "-E", f"offset={mib * MIB}", disk, size], check=True)
    backup_id = back_up_image(bank, disk)
    del store.objects[layout.chunk(SITE, backup_id, 1, 4)]
    with open_guest_volume(bank, BackupReader.open(store, SITE, backup_id)) as volume:
        with pytest.raises(DataCorrupt, match="may be missing"):
            volume.mount()
        assert volume.mount("sda1").type == "ext4"


def test_ntfs_by_its_label(server_disk, tmp_path):
    assert server_disk.mount("Windows").type == "ntfs" and "not replayed" in server_disk.mounted.caveat
    assert fetch(server_disk, "Größe.txt", tmp_path / "file").read_text() == "from Windows"
    assert (fetch(server_disk, "/", tmp_path / "all") / "Größe.txt").read_text() == "from Windows"


@pytest.mark.parametrize(
    ("name", "reason"), [("sda5", "FileSystemEncrypted"), ("sda6", "FileSystemUnknown"), ("sdz", "FileSystemNotFound")]
)
def test_what_cannot_be_mounted_is_named(server_disk, name, reason):
    with pytest.raises((Unsupported, SourceGone), match=name) as refused:
        server_disk.mount(name)
    assert refused.value.reason == reason


def test_a_file_system_that_the_kernel_refuses_is_named(tree, folder):
    subprocess.run(["mkfs.ext4", "-q", image := empty(folder / "newer", 16 * MIB)], check=True)
    subprocess.run(["debugfs", "-w", "-R", "ssv feature_incompat 0x400002c2", image], check=True, capture_output=True)
    with volume_of(image) as volume, pytest.raises(Unsupported, match=r"cannot be mounted: .*newer than the kernel"):
        volume.mount()


@pytest.mark.parametrize("program", ["guestfish", "qemu"])
def test_a_killed_machine_is_not_taken_for_a_missing_file(tree, tmp_path, program):
    subprocess.run(["mkfs.ext4", "-q", image := empty(tmp_path / "image", 16 * MIB)], check=True)
    others = set(psutil.Process().children(recursive=True))
    with volume_of(image) as volume:
        volume.mount()
        with pytest.raises(SourceGone, match="has no"):
            volume.find(b"/none")
        own = set(psutil.Process().children(recursive=True)) - others
        min((each for each in own if each.name().startswith(program)), key=psutil.Process.create_time).kill()
        for _ in range(2):
            with pytest.raises(GuestfishError) as ended:
                volume.find(b"/lost+found")
            assert "LIBGUESTFS_DEBUG" not in ended.value.message
            assert ended.value.reason == "GuestfishFailed" and not volume.is_usable


def test_a_lost_chunk_fails_its_files_and_no_others(tree, folder, tmp_path):
    (source := tmp_path / "source/all").mkdir(parents=True)
    (source / "large").write_bytes(large := random.Random(1).randbytes(40 * MIB))
    (source.parent / "small").write_text("far away")
    subprocess.run(["mkfs.ext4", "-q", "-d", source.parent, image := empty(folder / "damaged", 200 * MIB)], check=True)
    index = image.read_bytes().index(large[20 * MIB : 20 * MIB + 99]) // (4 * MIB)
    (into := tmp_path / "into").mkdir()
    with volume_of(image, store := MemoryStore()) as volume:
        del store.objects[next(key for key in store.objects if layout.is_chunk(key) and key.endswith(f"{index:08x}"))]
        volume.mount()
        with pytest.raises(DataCorrupt, match=f"chunk {index} "):
            fetch(volume, "all/large", into / "found")
        assert fetch(volume, "small", into / "small").read_text() == "far away"
        archive = bytearray()
        with pytest.raises(DataCorrupt):
            for piece in stream_tar(volume.members(*volume.find(b"all"), b"all")):
                archive += piece
    assert os.listdir(into) == ["small"]
    assert subprocess.run(["tar", "-t"], input=archive, capture_output=True).returncode == 2


@pytest.fixture
def user(tree):
    """Runs commands as nobody, in a folder with a bank file. The bank has a PVC whose host name changed a minute ago."""
    store, now = MemoryStore(), datetime.now(UTC)
    with tempfile.TemporaryDirectory() as name, serving(store) as server:
        home, tags = Path(name), {"cinderbank.io/pvc-namespace": "shop", "cinderbank.io/pvc-name": "data"}
        (home / "source/etc/ssh").mkdir(parents=True)
        (home / "source/etc" / LATIN).touch()
        os.mknod(home / "source/etc/ssh/agent", stat.S_IFSOCK | 0o600)  # tar complains of it
        (home / "source/name").symlink_to("etc/hostname")
        for text, age in (("old", timedelta(hours=1)), ("new", timedelta())):
            (home / "source/etc/hostname").write_text(text)
            subprocess.run(["mkfs.ext4", "-qF", "-d", home / "source", empty(home / "image", 64 * MIB)], check=True)
            back_up_image(bank_on(store, keks=[KEK]), home / "image", snapshot_at=now - age, tags=tags)
        (home / "key").write_bytes(encode_kek(KEK))
        (home / "bank.yaml").write_text(f"{server.bank_file}keyFiles: key\n")
        # The cache with the tree may be in root's home, which others cannot enter.
        shutil.copytree(tree.bin, home / "bin")
        (home / "tree").mkdir()
        (home / "bin/guestfish").write_text(
            (tree.bin / "guestfish").read_text().replace(str(tree.root), f"{home}/tree")
        )
        as_nobody = f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups {sys.executable} -m cinderbank"
        (home / "bin/cinderbank").write_text(
            f'#!/bin/sh\nexec unshare --mount sh -ec \'mount --bind {tree.root} {home}/tree; exec {as_nobody} "$@"\' sh "$@"\n'
        )
        (home / "bin/cinderbank").chmod(0o755)
        (home / "tmp").mkdir()
        for each in (home, home / "tmp"):
            os.chown(each, NOBODY, NOBODY)
        variables = {
            "AWS_ACCESS_KEY_ID": CREDENTIALS.access_key,
            "AWS_SECRET_ACCESS_KEY": CREDENTIALS.secret_key,
            "CINDERBANK_BANK_FILE": "bank.yaml",
            "PYTHONPATH": str(ROOT / "operator"),
            "HOME": name,
            "TMPDIR": str(home / "tmp"),
            "VOLUME": "db",
        }
        yield home, lambda commands: shell(commands, home, home / "bin/cinderbank", **variables)
        assert not [key for key in store.objects if "/intents/" in key] and not list(
            (home / "tmp").glob("cinderbank-*")
        )


def test_a_file_of_an_imported_image_in_a_directory_bank(user):
    _, run = user
    run("cinderbank bank import image --name web --bank ./backups")
    assert run("cinderbank files get web /etc/hostname --to - --bank ./backups") == "new"


def test_the_commands_of_the_manual_without_root(user):
    home, run = user
    assert "caf\\xe9" in run(
        block_under("docs/files.md", "Read directly from the bank").replace("1 minute ago", "30 minutes ago")
    )
    assert (home / "found/hostname").read_text() == "new" and (home / "found/ssh").stat().st_uid == NOBODY
    with tarfile.open(home / "etc.tar") as tar:
        assert tar.extractfile("etc/hostname").read() == b"old"
    assert "never overwritten" in run("cinderbank files get db /etc/hostname --to found 2>&1 || [ $? = 64 ]")
    assert "for its content, fetch /etc/hostname" in run("cinderbank files get db /name --to found 2>&1")
    assert os.readlink(home / "found/name") == "etc/hostname"
    assert run("cinderbank files get --pvc data /etc/hostname --to -") == "new"
    listed = json.loads(run("cinderbank files list claim/shop/data /etc -o json"))["files"]
    assert [base64.b64decode(each["pathBase64"]) for each in listed] == [b"/etc/caf\xe9", b"/etc/hostname", b"/etc/ssh"]
