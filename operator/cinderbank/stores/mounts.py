"""Reads the mount tables of Linux: whether a path lies on a disk that is not mounted, and how far its locks reach."""

import os
import re
from pathlib import Path
from typing import NamedTuple

PROC_MOUNTS, FSTAB = "/proc/self/mounts", "/etc/fstab"
_LOCAL_LOCK_OPTIONS = frozenset({"nolock", "local_lock=all", "local_lock=posix", "nobrl", "localflocks"})
_LOCAL_LOCK_TYPES = ("fuse.", "9p", "virtiofs", "vboxsf")
"""File systems that other hosts may mount too, and that need not pass locks on. Disks under FUSE are `fuseblk`."""
_DISK_TYPES = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "exfat", "vfat", "tmpfs", "overlay"})


class Mount(NamedTuple):
    point: Path
    type: str
    options: frozenset[str]

    @property
    def is_local(self) -> bool:
        """True for the common file systems that are not reached through a network."""
        return self.type in _DISK_TYPES

    @property
    def shares_locks(self) -> bool:
        """False if a lock may succeed here although another host holds it."""
        return not (
            self.type == "fuse" or self.type.startswith(_LOCAL_LOCK_TYPES) or self.options & _LOCAL_LOCK_OPTIONS
        )


def parse(table: str) -> list[Mount]:
    """Parse a table in the format of fstab(5)."""
    rows = (line.split() for line in table.splitlines() if not line.lstrip().startswith("#"))
    return [
        Mount(Path(re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), row[1])), row[2], frozenset(options))
        for row in rows
        if len(row) >= 3 and row[1].startswith("/")
        for options in ["".join(row[3:4]).split(",")]
    ]


def read(table: str) -> list[Mount]:
    """Return the rows of `PROC_MOUNTS` or `FSTAB`; none if this system has no such table."""
    try:
        return parse(os.fsdecode(Path(table).read_bytes()))
    except OSError:
        return []


def mount_of(path: Path, mounts: list[Mount]) -> Mount | None:
    """Return the innermost mount that contains a path without symbolic links. Of two at one point, the later counts."""
    enclosing = [each for each in reversed(mounts) if path.is_relative_to(each.point)]
    return max(enclosing, key=lambda each: len(each.point.parts), default=None)


def missing_mount(path: Path, configured: list[Mount], mounted: list[Mount]) -> Path | None:
    """Return the mount point above `path` that is configured and has nothing mounted, if there is one."""
    expected, actual = mount_of(path, configured), mount_of(path, mounted)
    if expected is None or actual is None or actual.point.is_relative_to(expected.point):
        return None
    return expected.point
