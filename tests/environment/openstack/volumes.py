"""Reads and writes volumes directly in the storage back end, to compare them with restored ones."""

import errno
import hashlib
import json
import os
import struct
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.openstack import ceph

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite

BLOCK_BYTES = 1024**2


class VolumeUnreadable(Exception):
    """The back end does not have the volume, or could not read or write it."""


def blocks(site: OpenStackSite, volume_id: str) -> Iterator[bytes]:
    """The volume's bytes in order. An encrypted volume's are the encrypted ones."""
    if _is_on_rbd(site, volume_id):
        return _rbd(site, volume_id)
    return _file(nfs_file(site, volume_id))


def sha256(site: OpenStackSite, volume_id: str) -> str:
    digest = hashlib.sha256()
    for block in blocks(site, volume_id):
        digest.update(block)
    return digest.hexdigest()


def write(site: OpenStackSite, volume_id: str, pieces: Iterable[tuple[int, bytes]]) -> None:
    """Writes bytes at offsets, in this order, into a volume that nobody uses, past Cinder."""
    if _is_on_rbd(site, volume_id):
        _write_rbd(site, volume_id, pieces)
        return
    with open(nfs_file(site, volume_id), "r+b") as file:
        for offset, data in pieces:
            file.seek(offset)
            file.write(data)


def _is_on_rbd(site: OpenStackSite, volume_id: str) -> bool:
    """So are the encrypted volumes of an NFS site (barbican.py)."""
    if site.backend == "rbd":
        return True
    return site.encrypted_volumes.exists() and not _nfs_path(site, volume_id).exists()


def _nfs_path(site: OpenStackSite, volume_id: str) -> Path:
    return site.folder / "export" / f"volume-{volume_id}"


def nfs_file(site: OpenStackSite, volume_id: str) -> Path:
    """The raw file of a volume of an NFS site, in the folder that the site's share is."""
    path = _nfs_path(site, volume_id)
    if not path.exists():
        raise VolumeUnreadable(f"{site.name} has no file {path}")
    return path


def _file(path: Path) -> Iterator[bytes]:
    """Holes are not read: that would fill the page cache with zeros."""
    size_bytes, zeros = path.stat().st_size, bytes(BLOCK_BYTES)
    with open(path, "rb", buffering=0) as source:
        for offset in range(0, size_bytes, BLOCK_BYTES):
            try:
                is_hole = source.seek(offset, os.SEEK_DATA) >= offset + BLOCK_BYTES
            except OSError as error:
                if error.errno != errno.ENXIO:  # no data from here to the end
                    raise
                is_hole = True
            yield zeros[: size_bytes - offset] if is_hole else os.pread(source.fileno(), BLOCK_BYTES, offset)


def _rbd(site: OpenStackSite, volume_id: str) -> Iterator[bytes]:
    with tempfile.TemporaryDirectory(dir=site.folder) as folder:
        sparse = Path(folder, "volume")
        _run_rbd(site, "export", "--no-progress", f"{ceph.pool(site.letter)}/volume-{volume_id}", str(sparse))
        yield from _file(sparse)


def _write_rbd(site: OpenStackSite, volume_id: str, pieces: Iterable[tuple[int, bytes]]) -> None:
    """As a diff of Ceph's own format 1 (doc/dev/rbd-diff): header, size, writes, end."""
    image = f"{ceph.pool(site.letter)}/volume-{volume_id}"
    size_bytes = json.loads(_run_rbd(site, "info", "--format", "json", image))["size"]
    command = _rbd_command(site, "import-diff", "--no-progress", "-", image)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as taking:
        assert taking.stdin is not None and taking.stderr is not None
        with suppress(BrokenPipeError), taking.stdin as diff:
            diff.write(b"rbd diff v1\ns" + struct.pack("<Q", size_bytes))
            for offset, data in pieces:
                diff.write(b"w" + struct.pack("<QQ", offset, len(data)))
                diff.write(data)
            diff.write(b"e")
        said = taking.stderr.read().decode(errors="replace").strip()
    if taking.returncode != 0:
        raise VolumeUnreadable(f"{image}: {said[-500:]}")


def _run_rbd(site: OpenStackSite, *words: str) -> bytes:
    done = subprocess.run(_rbd_command(site, *words), capture_output=True, check=False)
    if done.returncode != 0:
        said = done.stderr.decode(errors="replace").strip()
        raise VolumeUnreadable(f"{' '.join(words)}: {said[-500:]}")
    return done.stdout


def _rbd_command(site: OpenStackSite, *words: str) -> list[str]:
    return ["rbd", "--conf", str(ceph.settings(site.test_env)), *words]
