"""Reads the input of an import as extents: a file, a block device, a stream, or the disk in a container image."""

import errno
import fcntl
import os
import select
import stat
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from cinderbank.errors import Conflict, DataCorrupt, InvalidSpec
from cinderbank.facts import MIB
from cinderbank.transfer.disk_import.image_formats import (
    HEAD_BYTES,
    RAW,
    VHD_FOOTER_BYTES,
    ReadAt,
    require_format,
    require_self_contained,
)
from cinderbank.transfer.disk_import.inspection import inspect_disk
from cinderbank.transfer.disk_import.partition_table import DEFAULT_SECTOR_BYTES
from cinderbank.transfer.disk_import.qemu import open_container
from cinderbank.transfer.disk_import.related_files import related_file_warnings
from cinderbank.transfer.image_reader import DataExtent

STDIN = "-"
READ_BYTES = DEFAULT_CHUNK_BYTES
"""Reads are aligned to this, so that a chunk is not copied."""
_BLKSSZGET = 0x1268
_SIGNAL_CHECK_SECONDS = 0.25


class LocalDisk(NamedTuple):
    size_bytes: int
    extents: Iterator[DataExtent]
    """Raises OSError, DataCorrupt (ImageUnreadable, InputSizeMismatch) or Conflict (InputChanged), even at its end."""
    is_in_use: bool = False
    """True for a block device that is mounted, or that the kernel or a program holds exclusively."""
    warnings: tuple[str, ...] = ()
    """Why this may not be a whole, current and usable disk."""
    may_need_uefi: bool = False
    is_partition: bool = False
    is_incomplete: bool = False
    """True if this may be only a part or an earlier state of the disk, and the user has not accepted that."""


@contextmanager
def open_disk(
    path: str, stated_format: str | None, stated_bytes: int | None, *, allows_incomplete: bool = False
) -> Iterator[LocalDisk]:
    """Open the input, and check what can be checked before it is read. Raises InvalidSpec, DataCorrupt, OSError."""
    name = "standard input" if path == STDIN else path
    with ExitStack() as stack:
        descriptor = os.dup(0) if path == STDIN else os.open(path, os.O_RDONLY | os.O_NOCTTY)
        stack.callback(os.close, descriptor)
        file = _InputFile(name, descriptor)
        if stat.S_ISDIR(file.mode) or os.isatty(descriptor):
            what = "a directory" if stat.S_ISDIR(file.mode) else "a terminal"
            raise InvalidSpec(f"{name} is {what}; give a disk image, a block device, or a pipe")
        if path == STDIN or not (stat.S_ISREG(file.mode) or stat.S_ISBLK(file.mode)):
            yield _open_stream(file, stated_format, stated_bytes, allows_incomplete=allows_incomplete)
            return
        is_in_use = stat.S_ISBLK(file.mode) and not _hold_exclusively(stack, path)
        disk = _open_seekable(stack, file, stated_format, allows_incomplete=allows_incomplete)
        if stated_bytes not in (None, disk.size_bytes):
            raise InvalidSpec(
                f"--size is {stated_bytes} bytes, but {name} has {disk.size_bytes}; leave it out for a file"
            )
        # A mounted file system has data in memory, and may write while it is read.
        is_incomplete = disk.is_incomplete or (is_in_use and not allows_incomplete)
        yield disk._replace(is_in_use=is_in_use, is_incomplete=is_incomplete)


def _hold_exclusively(stack: ExitStack, path: str) -> bool:
    """Hold a block device open with O_EXCL, so that it cannot be mounted. Return False if it is already in use."""
    try:
        stack.callback(os.close, os.open(path, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        return False
    return True


class _InputFile:
    def __init__(self, name: str, descriptor: int) -> None:
        self.name, self.descriptor = name, descriptor
        self.mode = os.fstat(descriptor).st_mode

    @contextmanager
    def _add_name_to_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise OSError(error.errno, error.strerror, self.name) from error

    def size_and_mtime(self) -> tuple[int, int]:
        """Return the size in bytes and the modification time in nanoseconds, which is 0 for a block device."""
        with self._add_name_to_errors():
            written_ns = os.fstat(self.descriptor).st_mtime_ns if stat.S_ISREG(self.mode) else 0
            return os.lseek(self.descriptor, 0, os.SEEK_END), written_ns

    def sector_bytes(self) -> int:
        if not stat.S_ISBLK(self.mode):
            return DEFAULT_SECTOR_BYTES
        with self._add_name_to_errors():
            return int.from_bytes(fcntl.ioctl(self.descriptor, _BLKSSZGET, bytes(4)), sys.byteorder)

    def is_partition(self) -> bool:
        device = os.fstat(self.descriptor).st_rdev
        return stat.S_ISBLK(self.mode) and os.path.exists(
            f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/partition"
        )

    def related_warnings(self, head: bytes, tail: bytes = b"") -> tuple[str, ...]:
        """Return the `related_file_warnings` of a regular file, even if it was opened through a link or as stdin."""
        if not stat.S_ISREG(self.mode):
            return ()
        path = Path(os.path.realpath(f"/proc/self/fd/{self.descriptor}"))
        return related_file_warnings(path, os.fstat(self.descriptor).st_size, head, tail)

    def read_at(self, offset: int, length: int) -> bytes:
        data = b""
        with self._add_name_to_errors():
            while len(data) < length and (more := os.pread(self.descriptor, length - len(data), offset + len(data))):
                data += more
        return data

    def read_next(self, length: int) -> memoryview:
        buffer, filled = memoryview(bytearray(length)), 0
        with self._add_name_to_errors():
            while filled < length:
                self._wait_for_input()
                try:
                    count = os.readv(self.descriptor, [buffer[filled:]])
                except BlockingIOError:  # another process has made the shared pipe non-blocking
                    continue
                if not count:
                    break
                filled += count
        return buffer[:filled]

    def _wait_for_input(self) -> None:
        """Wake up regularly. Python runs a signal's handler only between system calls, and a signal that came just
        before a call, or to another thread, does not end it. So a read of a silent pipe could miss Ctrl-C for ever."""
        while not select.select([self.descriptor], [], [], _SIGNAL_CHECK_SECONDS)[0]:
            pass

    def data_ranges(self, size_bytes: int) -> Iterator[tuple[int, int]]:
        """Yield start and end of each range that is not a hole. Where holes cannot be found, all is data."""
        end = 0
        while end < size_bytes:
            try:
                start = os.lseek(self.descriptor, end, os.SEEK_DATA)
                following = os.lseek(self.descriptor, start, os.SEEK_HOLE)
            except OSError as error:
                if error.errno == errno.ENXIO:  # only a hole follows
                    return
                start = following = end
            if not end <= start < following:
                start, following = end, size_bytes
            end = min(following, size_bytes)
            yield start, end


def _open_seekable(
    stack: ExitStack, file: _InputFile, stated_format: str | None, *, allows_incomplete: bool
) -> LocalDisk:
    version = file.size_and_mtime()
    file_bytes = version[0]
    peek = _with_bounds(file.read_at, file_bytes)

    def check_each(extents: Iterable[DataExtent]) -> Iterator[DataExtent]:
        try:
            for extent in extents:
                require_unchanged()
                yield extent
        except DataCorrupt:
            require_unchanged()
            raise
        require_unchanged()

    def require_unchanged() -> None:
        if file.size_and_mtime() != version:
            raise Conflict(
                f"{file.name} has changed while it was read, so no backup was made. Stop what writes to it, or import"
                " a snapshot",
                reason="InputChanged",
            )

    def read(offset: int, length: int) -> bytes:
        if len(data := file.read_at(offset, length)) < length:
            raise _size_error(f"{file.name} ends after {offset + len(data)} bytes, but its size is {file_bytes}")
        return data

    head, tail = peek(0, HEAD_BYTES), peek(file_bytes - VHD_FOOTER_BYTES, VHD_FOOTER_BYTES)
    warnings = file.related_warnings(head, tail)
    require_format(file.name, stated_format, head, tail, warnings=warnings)
    if stated_format is None or stated_format == RAW:
        size_bytes, extents = file_bytes, _read_extents(file.data_ranges(file_bytes), read)
        content, sector_bytes, is_partition = peek, file.sector_bytes(), file.is_partition()
    else:
        require_self_contained(file.name, stated_format, peek, warnings)
        is_device = stat.S_ISBLK(file.mode)
        disk = stack.enter_context(open_container(file.name, file.descriptor, stated_format, is_device=is_device))
        size_bytes, extents = disk.size_bytes, _read_extents(disk.data_ranges(), disk.read)
        content, sector_bytes, is_partition = _with_bounds(disk.read, size_bytes), DEFAULT_SECTOR_BYTES, False
    found = inspect_disk(
        file.name, size_bytes, content, sector_bytes, stated_format=stated_format, allows_incomplete=allows_incomplete
    )
    if stated_format not in (None, RAW):
        deque(disk.data_ranges(), maxlen=0)  # finds a truncated image before a bank is created
    return LocalDisk(
        size_bytes,
        check_each(extents),
        warnings=warnings + found.warnings,
        may_need_uefi=found.may_need_uefi,
        is_partition=is_partition,
        is_incomplete=found.is_incomplete or (bool(warnings) and not allows_incomplete),
    )


def _with_bounds(read: ReadAt, size_bytes: int) -> ReadAt:
    """Wrap `read` so that it stays within `size_bytes`, which makes offsets from an untrusted header safe."""

    def bounded(offset: int, length: int) -> bytes:
        return read(offset, min(length, size_bytes - offset)) if length and 0 <= offset < size_bytes else b""

    return bounded


def _read_extents(ranges: Iterable[tuple[int, int]], read: Callable[[int, int], bytes]) -> Iterator[DataExtent]:
    for start, end in ranges:
        offset = start
        while offset < end:
            length = min(end - offset, READ_BYTES - offset % READ_BYTES)
            yield DataExtent(offset, read(offset, length))
            offset += length


def _open_stream(
    file: _InputFile, stated_format: str | None, size_bytes: int | None, *, allows_incomplete: bool
) -> LocalDisk:
    if stated_format not in (None, RAW):
        raise InvalidSpec(
            f"a {stated_format} image cannot be read from a stream ({file.name}); give the name of a file"
        )
    if size_bytes is None:
        raise InvalidSpec(f"{file.name} is a stream: give its exact length with --size, for example --size 20GiB")
    with suppress(OSError):  # the input may not be a pipe
        fcntl.fcntl(file.descriptor, fcntl.F_SETPIPE_SZ, MIB)
    head = file.read_next(READ_BYTES)

    def peek(offset: int, length: int) -> bytes:
        return bytes(head[offset : offset + length])

    warnings = file.related_warnings(peek(0, HEAD_BYTES))
    require_format(file.name, stated_format, peek(0, HEAD_BYTES), is_stream=True, warnings=warnings)

    def early_end_error(count: int) -> DataCorrupt:
        return _size_error(f"{file.name} has ended after {count} of the {size_bytes} bytes of --size")

    if len(head) < min(size_bytes, READ_BYTES):  # fail before a bank is created
        raise early_end_error(len(head))
    # The stream must have exactly the stated size, so its partition table can be checked before the rest arrives.
    name = f"{file.name} (with --size {size_bytes})"
    found = inspect_disk(
        name, size_bytes, peek, file.sector_bytes(), stated_format=stated_format, allows_incomplete=allows_incomplete
    )

    def extents(data: memoryview) -> Iterator[DataExtent]:
        offset, tail = 0, b""
        while data:
            if offset + len(data) > size_bytes:
                raise _size_error(f"{file.name} has more than the {size_bytes} bytes of --size")
            yield DataExtent(offset, data)
            offset, tail = offset + len(data), (tail + data[-VHD_FOOTER_BYTES:])[-VHD_FOOTER_BYTES:]
            data = file.read_next(READ_BYTES)
        if offset < size_bytes:
            raise early_end_error(offset)
        require_format(file.name, stated_format, b"", tail, is_stream=True)

    return LocalDisk(
        size_bytes,
        extents(head),
        warnings=warnings + found.warnings,
        may_need_uefi=found.may_need_uefi,
        is_partition=file.is_partition(),
        is_incomplete=found.is_incomplete or (bool(warnings) and not allows_incomplete),
    )


def _size_error(problem: str) -> DataCorrupt:
    return DataCorrupt(f"{problem}, so no backup was made", reason="InputSizeMismatch")
