"""Makes sparse disks with a real file system and the files of a Debian guest. Nothing is mounted."""

import os
import stat
from collections.abc import Iterator
from pathlib import Path

from tests.environment.debian_tree import Tree

ROOT_OFFSET_BYTES = 64 << 20
"""Where the guest's disk has its root file system."""
NOISE_FILE_BYTES = 1 << 20
FILES_IN_FOLDER = 16


def fill(tree: Tree, folder: Path, noise_bytes: int) -> None:
    """Makes a folder with the guest's files, and below /srv so many bytes that cannot be compressed."""
    folder.mkdir()
    guest = Path("/", tree.guest.relative_to(tree.root))
    tree.run("debugfs", "-R", f"rdump / {folder}", f"{guest}?offset={ROOT_OFFSET_BYTES}")
    for number in range(noise_bytes // NOISE_FILE_BYTES):
        path = folder / f"srv/{number // FILES_IN_FOLDER}/{number}"
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(os.urandom(NOISE_FILE_BYTES))


def make(tree: Tree, kind: str, folder: Path, disk: Path, size_bytes: int) -> None:
    """`kind` is ext4 or xfs, with the defaults of its mkfs."""
    with disk.open("wb") as file:
        file.truncate(size_bytes)
    if kind == "ext4":
        tree.run("mkfs.ext4", "-q", "-d", folder, disk)
    else:
        listing = disk.with_suffix(".proto")
        listing.write_text("\n".join(["none", "0 0", "d--755 0 0", *_prototype(folder), ""]))
        tree.run("mkfs.xfs", "-q", "-p", listing, disk)


def _prototype(folder: Path) -> Iterator[str]:
    """The lines of a folder in the format of mkfs.xfs(8), which has no way to write a blank in a name."""
    for path in sorted(folder.iterdir()):
        if " " in path.name:
            continue
        mode = path.lstat().st_mode
        permissions = f"--{mode & 0o777:03o} 0 0"
        if stat.S_ISDIR(mode):
            yield f"{path.name} d{permissions}"
            yield from _prototype(path)
        elif stat.S_ISLNK(mode):
            yield f"{path.name} l{permissions} {os.readlink(path)}"
        elif stat.S_ISREG(mode):
            yield f"{path.name} -{permissions} {path}"
    yield "$"
