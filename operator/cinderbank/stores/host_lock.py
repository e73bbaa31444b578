"""Lets one host at a time write to a directory bank, with any number of processes. docs/adr/0043 has the reasons.

A writer holds locks on single bytes of an empty file. They belong to its open file, so they end with kill -9 too:

    byte 0                exclusive, for a moment: while a writer joins, and around a rename that must not replace
    `HOST_OFFSETS`        one is shared by the writers of one host; a lock on any other of them is another host
    `WRITER_OFFSETS`      one shows that the temporary files with this number are in use

An empty directory records the host that wrote last. It gives the name for messages, and shows a host whose locks have
expired that it was replaced. Where locks do not reach other hosts, the record alone decides.
"""

import errno
import fcntl
import hashlib
import os
import secrets
import shlex
import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from cinderbank.errors import Forbidden
from cinderbank.stores import mounts
from cinderbank.stores.ownership import PRIVATE_DIRECTORY, PRIVATE_FILE, BankAccess

LOCK_FILE = ".cinderbank.lock"
HOST_RECORDS = ".cinderbank.hosts"
"""Has only empty directories, which rclone does not copy: a copy of a bank belongs to no host."""
NOLOCK_SUFFIX = "+nolock"
"""Ends the record name of a host whose locks other hosts do not see."""
HOST_OFFSETS, WRITER_OFFSETS = range(1, 1 << 30), range(1 << 30, (1 << 31) - 1)
NO_SPACE_ERRNOS = (errno.ENOSPC, errno.EDQUOT)
_FLOCK = struct.Struct("hhqqi4x")


class Host(NamedTuple):
    name: str
    boot_id: str
    """Distinguishes two machines with the same name."""
    shares_locks: bool

    @classmethod
    def for_directory(cls, path: str) -> Host:
        boot_id = ""
        with suppress(OSError):
            boot_id = Path("/proc/sys/kernel/random/boot_id").read_text()
        mount = mounts.mount_of(Path(os.path.realpath(path)), mounts.read(mounts.PROC_MOUNTS))
        return cls(socket.gethostname(), boot_id, mount is None or mount.shares_locks)

    @property
    def record_name(self) -> str:
        name = quote(os.fsencode(self.name.lower()), safe="").strip(".") or "unnamed"
        return name if self.shares_locks else name + NOLOCK_SUFFIX

    @property
    def lock_offset(self) -> int:
        digest = hashlib.sha256(f"{self.record_name} {self.boot_id}".encode()).digest()
        return HOST_OFFSETS[int.from_bytes(digest[:8]) % len(HOST_OFFSETS)]


class HostLock:
    """Allows one store to write, until it is closed. Thread-safe. Methods raise OSError."""

    def __init__(self, root: int, path: str, host: Host) -> None:
        """Lock `root`, the open directory at `path`. Raises Forbidden (BankInUse) if another host has the bank."""
        if not hasattr(fcntl, "F_OFD_SETLK"):
            raise OSError(errno.ENOLCK, "only Linux has the locks that are needed")
        self._root, self._path, self._host = root, path, host
        self._thread_lock = threading.Lock()
        self._is_recorded = False
        self.writer = secrets.choice(WRITER_OFFSETS)
        self._file = os.open(LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, PRIVATE_FILE, dir_fd=root)
        try:
            BankAccess.read(root).apply(self._file)
            with self.exclusive():
                self._join_writers()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        os.close(self._file)

    @contextmanager
    def exclusive(self) -> Iterator[None]:
        """Hold a mutex that all threads and processes that write to this bank share."""
        with self._thread_lock:
            self._lock_byte(fcntl.F_WRLCK, 0)
            try:
                yield
            finally:
                self._lock_byte(fcntl.F_UNLCK, 0)

    def is_running(self, writer: int) -> bool:
        return writer == self.writer or self._is_locked(range(writer, writer + 1))

    def verify(self) -> None:
        """Raise Forbidden (BankInUse) if another host has taken over, as after a long outage of the network."""
        if self._is_recorded and self._host.record_name not in (records := self._list_records()):
            raise Forbidden(
                f"the bank at {self._path} was handed over to {_format_host(records)} while this command ran; run it again",
                reason="BankInUse",
            )

    def _join_writers(self) -> None:
        offset = self._host.lock_offset
        if self._is_locked(range(HOST_OFFSETS.start, offset)) or self._is_locked(range(offset + 1, HOST_OFFSETS.stop)):
            raise Forbidden(
                f"{_format_host(self._list_records())} is writing to the bank at {self._path}, and only one host at a time may;"
                " try again when its command has ended",
                reason="BankInUse",
            )
        # The record is written before the others are read, so of two hosts without locks at most one goes on.
        is_new = self._create_record()
        others = [each for each in self._list_records() if each != self._host.record_name]
        for other in others:
            record = f"{HOST_RECORDS}/{other}"
            is_own = other.removesuffix(NOLOCK_SUFFIX) == self._host.record_name.removesuffix(NOLOCK_SUFFIX)
            if not is_own and (other.endswith(NOLOCK_SUFFIX) or not self._host.shares_locks):
                if is_new:
                    os.rmdir(f"{HOST_RECORDS}/{self._host.record_name}", dir_fd=self._root)
                raise Forbidden(
                    f"{_format_host([other])} was the last to write to the bank at {self._path}. A mount without shared"
                    " locks does not show whether it still does. If it does not, run: rmdir"
                    f" {shlex.quote(f'{self._path}/{record}')}",
                    reason="BankInUse",
                )
            os.rmdir(record, dir_fd=self._root)
        self._lock_byte(fcntl.F_RDLCK, offset)
        self._lock_byte(fcntl.F_RDLCK, self.writer)

    def _create_record(self) -> bool:
        """Create the directory that records this host as a writer. Return True if it is new."""
        is_new = False
        try:
            with ExitStack() as stack:
                folder = self._root
                for name in (HOST_RECORDS, self._host.record_name):
                    with suppress(FileExistsError):
                        os.mkdir(name, PRIVATE_DIRECTORY, dir_fd=folder)
                        is_new = name != HOST_RECORDS
                    try:
                        folder = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=folder)
                    except PermissionError:
                        if name == HOST_RECORDS:
                            raise
                        break  # another user has recorded this host, and only the name of the record matters
                    stack.callback(os.close, folder)
                    BankAccess.read(self._root).apply(folder)
            self._is_recorded = True
        except OSError as error:
            if error.errno not in NO_SPACE_ERRNOS or not self._host.shares_locks:  # deleting must work on a full disk
                raise
        return is_new

    def _list_records(self) -> list[str]:
        try:
            folder = os.open(HOST_RECORDS, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=self._root)
        except FileNotFoundError:
            return []
        try:
            with os.scandir(folder) as entries:
                return sorted(each.name for each in entries if each.is_dir() and each.name[0] not in ".@")
        finally:
            os.close(folder)

    def _lock_byte(self, kind: int, byte: int) -> None:
        fcntl.fcntl(self._file, fcntl.F_OFD_SETLKW, _FLOCK.pack(kind, os.SEEK_SET, byte, 1, 0))

    def _is_locked(self, span: range) -> bool:
        if not span:  # a length of 0 would mean all that follows
            return False
        query = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, span.start, len(span), 0)
        return bool(_FLOCK.unpack(fcntl.fcntl(self._file, fcntl.F_OFD_GETLK, query))[0] != fcntl.F_UNLCK)


def _format_host(records: list[str]) -> str:
    return f"host {records[0].removesuffix(NOLOCK_SUFFIX)}" if records else "another host"
