"""Tests our VDI reader and qcow2 writer against qemu-img, which Cinder uses."""

import shutil
import subprocess
from pathlib import Path
from random import Random

import numpy as np
import pytest

from cinderbank.errors import Unsupported
from cinderbank.transfer.image_reader import decode_vdi
from cinderbank.transfer.image_writer import Qcow2Layout
from tests.fakes.disk_images import cut, joined, qcow2_with
from tests.fixtures.required import missing

MIB = 1 << 20
SIZE = 20 * MIB + 512


def qemu_img(*arguments: object) -> str:
    """Its output; a failure shows its words."""
    tool = shutil.which("qemu-img")
    if tool is None:
        missing("qemu-img is missing: python3 -m tests.environment up installs it")
    command = [tool, *map(str, arguments)]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def raw(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Data, half of it easy to compress, with holes of many lengths between, and at the very end."""
    random, volume, at = Random(1), bytearray(SIZE), 0
    while at < SIZE:
        length = random.choice((512, 4096, 65536, 300_000))
        length = min(length, SIZE - at)
        volume[at : at + length] = random.choice((random.randbytes(length), b"text" * (length // 4)))
        at += length + random.choice((0, 512, 4096, 100_000, 1_000_000))
    volume[-512:] = b"z" * 512
    path = tmp_path_factory.mktemp("raw") / "volume"
    path.write_bytes(volume)
    return path


@pytest.mark.parametrize("options", [[], ["-S", "512"], ["-S", "0"], ["-o", "static=on"]])
def test_a_vdi_image_of_qemu_img(options: list[str], raw: Path, tmp_path: Path) -> None:
    image = tmp_path / "image"
    qemu_img("convert", "-f", "raw", "-O", "vdi", *options, raw, image)
    body = image.read_bytes()
    found = joined(decode_vdi(cut(body, MIB), len(body), SIZE), SIZE)
    assert found == raw.read_bytes()


def test_a_vdi_image_that_a_machine_has_written_is_not_read(tmp_path: Path) -> None:
    """Its data is in the order in which it was written."""
    image = tmp_path / "image"
    qemu_img("create", "-f", "vdi", image, SIZE)
    qemu_io = shutil.which("qemu-io")
    assert qemu_io is not None, "qemu-io comes with qemu-img"
    writes = ["-c", "write -P 7 15M 1M", "-c", "write -P 8 3M 100k"]
    subprocess.run([qemu_io, *writes, str(image)], check=True, stdout=subprocess.DEVNULL)
    body = image.read_bytes()
    with pytest.raises(Unsupported) as raised:
        list(decode_vdi(cut(body, MIB), len(body), SIZE))
    assert raised.value.reason == "ImageUnsupported"


@pytest.mark.parametrize("chunk_bytes", [4096, 65536, MIB, 4 * MIB, 16 * MIB])
def test_qemu_img_reads_what_we_write(chunk_bytes: int, raw: Path, tmp_path: Path) -> None:
    image = tmp_path / "image"
    image.write_bytes(qcow2_with(raw.read_bytes(), chunk_bytes))
    assert "No errors were found" in qemu_img("check", "-f", "qcow2", image)
    assert "identical" in qemu_img("compare", "-f", "raw", "-F", "qcow2", raw, image)


@pytest.mark.parametrize("size", [512, 4096, 4608, 2 * MIB, 2 * MIB + 512])
@pytest.mark.parametrize("chunk_bytes", [4096, 4 * MIB])
@pytest.mark.parametrize("held", ["nothing", "the first byte", "the last byte"])
def test_small_and_empty_volumes(size: int, chunk_bytes: int, held: str, tmp_path: Path) -> None:
    """With chunks of 4 KiB an L2 table ends at 2 MiB."""
    volume = bytearray(size)
    if held != "nothing":
        volume[0 if held == "the first byte" else -1] = 1
    image, plain = tmp_path / "image", tmp_path / "plain"
    plain.write_bytes(volume)
    image.write_bytes(qcow2_with(bytes(volume), chunk_bytes))
    assert "No errors were found" in qemu_img("check", "-f", "qcow2", image)
    assert "identical" in qemu_img("compare", "-f", "raw", "-F", "qcow2", plain, image)


def test_a_sparse_tebibyte_is_checked(tmp_path: Path) -> None:
    """Refcounts and tables of a large image: the data is left a hole of the file."""
    size, chunk = 1 << 40, 4 * MIB
    maps = np.zeros(size // chunk, np.uint64)
    maps[::500] = 0b11
    maps[-1] = 1 << 63
    layout = Qcow2Layout(size, chunk, maps)
    image = tmp_path / "image"
    with image.open("wb") as file:
        file.writelines(layout.metadata())
        file.truncate(layout.length_bytes)
    assert "No errors were found" in qemu_img("check", "-f", "qcow2", image)
