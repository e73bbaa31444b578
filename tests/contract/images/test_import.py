"""`cinderbank bank import` with images that qemu has made, with qemu's tools, and with real block devices."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random

import psutil
import pytest

from cinderbank import cli
from cinderbank.errors import DataCorrupt
from cinderbank.transfer.content_format import detect_format as content_format
from cinderbank.transfer.disk_import.image_formats import HEAD_BYTES
from cinderbank.transfer.disk_import.image_formats import detect_format as format_of_content
from cinderbank.transfer.disk_import.local_disk import open_disk
from tests.contract.images.test_qemu_img import qemu_img
from tests.fakes.partitioned_disks import DISK_BYTES, EFI, gpt_disk, mbr_disk
from tests.fixtures.cloud import until
from tests.fixtures.operator_process import ROOT
from tests.fixtures.required import missing

MIB = 1 << 20
SIZE = 21 * MIB + 512
KINDS = {
    "qcow2": ("qcow2", "-O qcow2"),
    "qcow2 version 2": ("qcow2", "-O qcow2 -o compat=0.10"),
    "qcow2 compressed": ("qcow2", "-O qcow2 -c"),
    "qcow2 zstd": ("qcow2", "-O qcow2 -c -o compression_type=zstd"),
    "qcow2 preallocated": ("qcow2", "-O qcow2 -o preallocation=metadata,extended_l2=on"),
    "vmdk": ("vmdk", "-O vmdk"),
    "vmdk stream": ("vmdk", "-O vmdk -o subformat=streamOptimized"),
    "vhdx": ("vhdx", "-O vhdx -o block_size=1M"),
    "vhd": ("vhd", "-O vpc -o force_size=on"),
    "vhd fixed": ("vhd", "-O vpc -o force_size=on,subformat=fixed"),
    "vdi": ("vdi", "-O vdi"),
}


@pytest.fixture
def bank(tmp_path, monkeypatch, capsys):
    """Runs a subcommand on a directory, beside the file `raw`. Returns its JSON, or stderr if it is expected to fail."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with open("raw", "wb") as file:
        for at, length in ((0, 70_000), (3 * MIB + 512, 2 * MIB), (SIZE - 3 * MIB, 3 * MIB)):
            os.pwrite(file.fileno(), Random(at).randbytes(length), at)

    def bank(words, code=0):
        found = cli.main(["bank", *shlex.split(words), "--bank", "./bank", "-o", "json"])
        said = capsys.readouterr()
        assert found == code, said
        bank.err = said.err
        return said.err if code else json.loads(said.out)

    return bank


def make(kind):
    disk_format, options = KINDS[kind]
    qemu_img("convert", "-f", "raw", *options.split(), "raw", "image")
    return disk_format


def assert_equal(bank):
    bank("export web out --overwrite")
    assert Path("out").read_bytes() == Path("raw").read_bytes()


@pytest.mark.parametrize("kind", KINDS)
def test_the_disk_in_a_container_is_imported_only_with_its_format(bank, kind):
    disk_format = make(kind)
    assert f"--format {disk_format} " in bank("import image --name web", 64)
    head = Path("image").read_bytes()[:HEAD_BYTES]
    assert format_of_content(head) == content_format(head)
    bank(f"import image --name web --format {disk_format}")
    assert_equal(bank)
    assert bank("import raw --name web")["backups"][0]["storedBytes"] == 0


@pytest.mark.parametrize("kind", [each for each in KINDS if each != "vhd fixed"])
@pytest.mark.parametrize("lost_bytes", [2 * MIB, 1_100_000, 1000])
def test_a_truncated_image_is_refused(bank, kind, lost_bytes):
    disk_format = make(kind)
    os.truncate("image", len(Path("image").read_bytes().rstrip(b"\0")) - lost_bytes)
    assert "ImageUnreadable" in bank(f"import image --name web --format {disk_format}", 65)
    assert "deprecated" not in bank.err and "/proc/" not in bank.err and "json:" not in bank.err
    assert not list(Path("bank").rglob("seals/*"))


def test_a_truncated_vdi_creates_no_bank(bank):
    make("vdi")
    os.truncate("image", os.path.getsize("image") // 2)
    assert "truncated" in bank("import image --name web --format vdi", 65) and not list(Path().rglob("bank.json"))


def write_text_disk():
    """The disk ends with data that can be compressed, so that the file of each container does."""
    Path("raw").write_text(Random(1).randbytes(MIB // 2).hex())


@pytest.mark.parametrize("kind", ["qcow2 compressed", "qcow2 zstd", "vmdk", "vmdk stream", "vhdx"])
def test_an_image_that_lacks_a_few_bytes_never_gives_a_wrong_disk(bank, kind):
    write_text_disk()
    disk_format = make(kind)
    whole = Path("image").read_bytes()
    data_bytes = len(whole.rstrip(b"\0"))
    for length in (len(whole) - 1, len(whole) - 1000, len(whole) - 100_000, data_bytes - 20):
        Path("image").write_bytes(whole[:length])
        try:
            with open_disk("image", disk_format, None) as disk:
                is_right = b"".join(data for _, data in disk.extents) == Path("raw").read_bytes()
            assert is_right, length
        except DataCorrupt as error:
            assert error.reason == "ImageUnreadable"
    assert "ImageUnreadable" in bank(f"import image --name web --format {disk_format}", 65)


@pytest.mark.parametrize("compression", ["zlib", "zstd"])
def test_a_compressed_cluster_may_end_within_the_last_sector(bank, compression):
    Path("raw").write_bytes(b"\7" * (64 << 10))
    qemu_img("create", "-f", "qcow2", "-o", f"compression_type={compression}", "image", "64K")
    subprocess.run(["qemu-io", "-f", "qcow2", "-c", "write -c -P 7 0 64K", "image"], check=True, capture_output=True)
    assert os.path.getsize("image") % 512
    bank("import image --name web --format qcow2")
    assert_equal(bank)


@pytest.mark.parametrize("name", ["nbd:disk", "a,backing.file.filename=b", "json:{}", "-x", "a b\n'$c"])
def test_qemu_never_parses_the_name_of_the_file(bank, name):
    make("qcow2")
    os.rename("image", name)
    bank(f"import {shlex.quote('./-x' if name == '-x' else name)} --name web --format qcow2")
    assert_equal(bank)


@pytest.mark.parametrize(
    ("disk_format", "options", "said"),
    [
        ("qcow2", "-b raw -F raw", "backing file"),
        ("qcow2", "-o data_file=data", "external data file"),
        ("vmdk", "-b base.vmdk -F vmdk", "parent"),
        ("vmdk", "-o subformat=monolithicFlat", "'image-flat'"),
        ("vmdk", "-o subformat=twoGbMaxExtentSparse", "extents"),
    ],
)
def test_an_image_of_qemu_that_names_another_file_is_refused(bank, monkeypatch, disk_format, options, said):
    qemu_img("create", "-f", "vmdk", "base.vmdk", SIZE)
    qemu_img("create", "-f", disk_format, *options.split(), "image", SIZE)
    monkeypatch.setenv("PATH", "")
    assert said in bank(f"import image --name web --format {disk_format}", 64)


def test_the_holes_of_a_large_image_are_skipped(bank):
    qemu_img("create", "-f", "qcow2", "image", "1T")
    subprocess.run(["qemu-io", "-f", "qcow2", "-c", "write -P 7 900G 512", "image"], check=True, capture_output=True)
    assert bank("import image --name web --format qcow2")["backups"][0]["zeroBytes"] == (1 << 40) - 4 * MIB


def test_an_image_that_qemu_has_open_for_writing_is_refused(bank):
    make("qcow2")
    with subprocess.Popen(["qemu-io", "-f", "qcow2", "image"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as user:
        assert user.stdout.read(7) == b"qemu-io"
        assert "lock" in bank("import image --name web --format qcow2", 65)


def test_qemu_nbd_ends_with_a_killed_import(bank):
    make("qcow2")
    os.mkfifo("bank.yaml")  # the import reads it after it has opened the image
    words = [sys.executable, "-m", "cinderbank", "bank", "import", "image", "--format=qcow2", "--name=web"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "operator")}
    with subprocess.Popen([*words, "--bank=bank.yaml"], env=environment) as command, ExitStack() as stack:

        def is_read():
            with suppress(OSError):  # the FIFO has no reader yet
                return stack.callback(os.close, os.open("bank.yaml", os.O_WRONLY | os.O_NONBLOCK))

        stack.callback(command.kill)
        until(lambda: is_read() or command.poll(), 120, "the import reads its bank file")
        [server] = psutil.Process(command.pid).children()
        command.send_signal(signal.SIGKILL)
        until(partial(has_ended, server), 120, "qemu-nbd ends")


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@contextmanager
def loop_device(file, *options):
    if os.geteuid() or not shutil.which("losetup"):
        missing("a loop device needs root and losetup")
    device = subprocess.check_output(["losetup", "--find", "--show", *options, file], text=True).strip()
    try:
        yield device
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


def test_a_block_device_is_imported_with_exit_code_1_if_it_is_in_use(bank):
    with loop_device("raw") as device:
        bank(f"import {device} --name web")
        assert "in use" not in bank.err
        assert_equal(bank)
        with open(os.open(device, os.O_RDONLY | os.O_EXCL)):  # as a mount holds it
            assert "--allow-incomplete" in bank(f"import {device} --name web", 1)
            assert_equal(bank)
            bank(f"import {device} --name web --allow-incomplete")
        assert "mounted or in use" in bank.err


def test_a_container_on_a_block_device_is_imported(bank):
    make("qcow2")
    with loop_device("image") as device:
        assert "--format qcow2" in bank(f"import {device} --name web", 64)
        bank(f"import {device} --name web --format qcow2")
    assert_equal(bank)


@pytest.mark.parametrize("disk", [gpt_disk(sector_bytes=4096), mbr_disk().ljust(8 * DISK_BYTES)], ids=["GPT", "MBR"])
def test_a_device_with_large_sectors_causes_a_warning(bank, disk):
    Path("raw").write_bytes(disk)
    with loop_device("raw", "--sector-size=4096") as device:
        bank(f"import {device} --name web")
    assert "4096-byte sectors" in bank.err and "part of a disk" not in bank.err


@pytest.mark.parametrize("kind", ["qcow2", "vmdk stream", "vhdx", "vhd fixed", "vdi"])
def test_the_partition_table_in_a_container_is_read(bank, kind):
    Path("raw").write_bytes(gpt_disk(EFI, 4096)[: DISK_BYTES // 2])
    command = f"import image --name web --format {make(kind)}"
    assert "--allow-incomplete" in bank(command, 1)
    bank(f"{command} --allow-incomplete")
    assert all(each in bank.err for each in ("part of a disk", "4096-byte sectors", "hw_firmware_type"))


@pytest.mark.parametrize("kind", ["qcow2", "vmdk"])
def test_an_image_below_a_snapshot_names_the_snapshot(bank, kind):
    make(kind)
    qemu_img("create", "-f", kind, "-b", "image", "-F", kind, "image.monday")
    qemu_img("create", "-f", kind, "-b", "image.monday", "-F", kind, f"top.{kind}")
    assert "image.monday" in bank(f"import image --name web --format {kind}", 1)
    assert f"top.{kind}" in bank(f"import image.monday --name web --format {kind}", 64)


@pytest.mark.parametrize("size", ["2P", "1E"])
def test_an_image_beyond_the_size_limit_creates_no_bank(bank, size):
    qemu_img("create", "-f", "qcow2", "-o", "cluster_size=2M", "image", size)
    assert "1024TiB" in bank("import image --name web --format qcow2", 64) and not Path("bank").exists()
