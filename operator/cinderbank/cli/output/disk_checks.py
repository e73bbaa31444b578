"""Refuses to overwrite a block device or a disk image that is in use, and a device that cannot hold the data."""

import errno
import fcntl
import os
import stat
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

from cinderbank.errors import InvalidSpec

_BLKROGET = 0x125E


def open_exclusively(stack: ExitStack, path: str, size_bytes: int) -> int:
    """Open a block device for writing. Nobody can mount it until `stack` closes. Raises InvalidSpec, OSError."""
    try:
        # Linux refuses O_EXCL if the device, one of its partitions or the disk that contains it has a holder.
        descriptor = os.open(path, os.O_WRONLY | os.O_EXCL)
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        raise _in_use_error(
            path, "a mount, swap, LVM, RAID or a program, possibly through a partition (see lsblk)"
        ) from None
    stack.callback(os.close, descriptor)
    require_unused(path)
    if sys.platform == "linux":
        with suppress(OSError):
            if any(fcntl.ioctl(descriptor, _BLKROGET, bytes(4))):
                raise InvalidSpec(f"{path} is read-only; make it writable, or name another device")
        if (capacity_bytes := os.lseek(descriptor, 0, os.SEEK_END)) < size_bytes:
            raise InvalidSpec(
                f"{path} is too small: it has {capacity_bytes} bytes, and the backup has {size_bytes}; name a larger device",
                reason="TargetTooSmall",
            )
        os.lseek(descriptor, 0, os.SEEK_SET)
    return descriptor


def require_unused(path: str) -> None:
    """Raise InvalidSpec if a loop device or QEMU uses a file, a device, its partitions or the disk that contains it.
    Neither of them opens it exclusively."""
    status = os.stat(path)
    devices = _overlapping_devices(status.st_rdev) if stat.S_ISBLK(status.st_mode) else {}
    loops = _loop_backing_files()
    target_stats = [status, *(loops.pop(name) for name in devices.values() if name in loops)]
    for name, backing in loops.items():
        if backing.st_rdev in devices or any(os.path.samestat(backing, each) for each in target_stats):
            raise _in_use_error(path, name)
    for name in (path, *devices.values()):
        with suppress(OSError), open(name, "r+b", buffering=0) as file:
            try:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise _in_use_error(
                    name, "a program that has locked it, such as a virtual machine (see lslocks)"
                ) from None


def _loop_backing_files() -> dict[str, os.stat_result]:
    found = {}
    for record in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):
            found[f"/dev/{record.parents[1].name}"] = os.stat(record.read_bytes().removesuffix(b"\n"))
    return found


def _overlapping_devices(number: int) -> dict[int, str]:
    """Return the paths, by device number, of this device and of its partitions or its whole disk."""
    own, found = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve(), {}
    with suppress(OSError):
        others = [own.parent] if (own / "partition").exists() else [each.parent for each in own.glob("*/partition")]
        for each in (own, *others):
            found[os.makedev(*map(int, (each / "dev").read_text().split(":")))] = f"/dev/{each.name}"
    return found


def _in_use_error(path: str, user: str) -> InvalidSpec:
    return InvalidSpec(f"{path} is in use by {user}; release it, or name another target", reason="TargetInUse")
