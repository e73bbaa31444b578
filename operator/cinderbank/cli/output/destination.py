"""Writes the data of a command to the file, device or pipe that the user has named. All checks precede the first byte,
so a refusal changes nothing. A regular file is replaced only by a complete one."""

import errno
import os
import re
import select
import shlex
import stat
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TextIO

from cinderbank.bank.store.interface import Buffer
from cinderbank.cli.output.disk_checks import open_exclusively, require_unused
from cinderbank.cli.output.streams import cleanup_on_termination, require_stdout
from cinderbank.errors import InvalidSpec
from cinderbank.file_restore.extract import rename_without_replacing, temporary_name
from cinderbank.stores import mounts

_ZEROS = bytes(1 << 20)
_MAX_LINKS = 40
_STDOUT = 1
_ACL = "system.posix_acl_access"


class Sink:
    """Writes bytes in order, including zeros, because a device may contain other data. Raises OSError."""

    def __init__(self, descriptor: int, sync: bool) -> None:
        self._descriptor = descriptor
        self._sync = sync

    def write(self, plain: Buffer) -> None:
        rest = memoryview(plain)
        while rest:
            try:
                rest = rest[os.write(self._descriptor, rest) :]
            except BlockingIOError:  # another process has made the shared pipe non-blocking
                select.select([], [self._descriptor], [])

    def zeros(self, count: int) -> None:
        for first in range(0, count, len(_ZEROS)):
            self.write(memoryview(_ZEROS)[: count - first])

    def keep(self) -> None:
        """Complete the output. Without this call, a new file is deleted again."""
        if self._sync:
            os.fsync(self._descriptor)


class _Stdout(Sink):
    """Uses `sys.stdout`, which a program that calls `main` may have replaced."""

    def __init__(self, sync: bool) -> None:
        super().__init__(_STDOUT, sync)
        sys.stdout.flush()

    def write(self, plain: Buffer) -> None:
        with require_stdout():
            sys.stdout.buffer.write(plain)
            sys.stdout.buffer.flush()


class _NewFile(Sink):
    def __init__(self, descriptor: int, temporary: Path, rename: Callable[[], None]) -> None:
        super().__init__(descriptor, sync=True)
        self._temporary, self._rename = temporary, rename

    def zeros(self, count: int) -> None:
        os.lseek(self._descriptor, count, os.SEEK_CUR)

    def keep(self) -> None:
        super().keep()
        if not self._temporary.exists():
            # An absolute path ignores src_dir_fd, but without it Python calls link(), which does not follow the link.
            os.link(f"/proc/self/fd/{self._descriptor}", self._temporary, src_dir_fd=self._descriptor)
        self._rename()


def is_stdout(name: str) -> bool:
    """Return True for `-`, /dev/stdout, /dev/fd/1, and links to these."""
    return _descriptor_number(name) == _STDOUT


class Destination:
    """A path that the user has typed, or `-`. Create it before slow work, so that mistakes are reported early."""

    def __init__(
        self, name: str, *, if_exists: Exception | None, protected: Iterable[Path] = (), is_text: bool = False
    ) -> None:
        """Check the path without opening it. Raises InvalidSpec, OSError.

        `if_exists` is raised for an existing target, and None allows overwriting it. Nothing at or below `protected`
        is written. Only with `is_text` may the data go to a terminal or share a stream with stderr.
        """
        self._name, self._is_text = name, is_text
        self._number = _descriptor_number(name)
        self._path = Path(os.path.realpath(name))
        self._status: os.stat_result | None = None
        if self._number == _STDOUT:
            self._name, self._status = "stdout", _stat_stream(sys.stdout)
            self._refuse_terminal(sys.stdout.isatty())
        else:
            with suppress(FileNotFoundError):
                self._status = Path(name).stat()
            self._check_path(protected)
        if self._is_shared_with(sys.stderr) and not is_text:
            raise InvalidSpec(f"{self._name} is also stderr, so messages would corrupt the data; add 2>LOGFILE")
        if self._status and if_exists and self._number != _STDOUT:
            raise if_exists

    @property
    def messages(self) -> TextIO:
        """The stream for the result of the command."""
        return sys.stderr if self._number == _STDOUT or self._is_shared_with(sys.stdout) else sys.stdout

    def write(self, pieces: Iterable[bytes]) -> None:
        with self.open() as sink:
            for piece in pieces:
                sink.write(piece)
            sink.keep()

    @contextmanager
    def open(self, size_bytes: int = 0) -> Iterator[Sink]:
        """Open the target for at least `size_bytes`. Raises InvalidSpec if it is in use or too small, and OSError."""
        with ExitStack() as stack:
            stack.enter_context(cleanup_on_termination())
            is_device = stat.S_ISBLK(self._mode)
            if self._number is not None:  # reopening it would lose its offset, and the effect of >>
                if is_device:
                    with suppress(PermissionError):  # a more privileged user has opened it for us
                        open_exclusively(stack, os.path.realpath(f"/dev/fd/{self._number}"), size_bytes)
                yield _Stdout(is_device) if self._number == _STDOUT else Sink(self._number, is_device)
            elif is_device:
                yield Sink(open_exclusively(stack, self._name, size_bytes), sync=True)
            elif stat.S_ISREG(self._mode):
                yield self._open_new_file(stack, size_bytes)
            else:
                stack.callback(os.close, descriptor := os.open(self._name, os.O_WRONLY | os.O_NOCTTY))
                self._refuse_terminal(os.isatty(descriptor))
                yield Sink(descriptor, sync=False)

    @property
    def _mode(self) -> int:
        return self._status.st_mode if self._status else stat.S_IFREG

    def _check_path(self, protected: Iterable[Path]) -> None:
        for each in protected:
            if any(_is_same_file(each, part) for part in (self._path, *self._path.parents)):
                raise InvalidSpec(f"writing {self._name} would change {each}, which the bank needs; name another file")
        if stat.S_ISDIR(self._mode) or self._name.endswith("/"):
            raise OSError(errno.EISDIR, "it is a directory; name a file in it", self._name)
        if self._number is not None:
            # If the shell has not opened this number, one of our own connections may have it.
            if self._status is None or (stat.S_ISSOCK(self._mode) and not os.get_inheritable(self._number)):
                raise OSError(errno.EBADF, "this file descriptor is not open; name a file", self._name)
            self._refuse_terminal(os.isatty(self._number))
        elif stat.S_ISREG(self._mode):
            parent = self._path.parent
            if not parent.is_dir():
                raise OSError(errno.ENOENT, f"the directory {parent} does not exist; correct the path", self._name)
            # A file in /dev would fill the memory, and look like a successful restore. /dev/shm is another mount.
            if parent.is_relative_to("/dev") and parent.stat().st_dev == os.stat("/dev").st_dev:
                raise InvalidSpec(f"there is no device {self._path}; `lsblk --paths` lists the devices")

    def _is_shared_with(self, stream: TextIO) -> bool:
        other = _stat_stream(stream)
        return bool(self._status and other and os.path.samestat(self._status, other)) and not stat.S_ISCHR(self._mode)

    def _refuse_terminal(self, is_terminal: bool) -> None:
        if is_terminal and not self._is_text:
            raise InvalidSpec(f"{self._name} is a terminal: redirect it, or name a file")

    def _open_new_file(self, stack: ExitStack, size_bytes: int) -> Sink:
        path, old = self._path, self._status
        if old:
            require_unused(self._name)
            if any(mount.point == path for mount in mounts.read(mounts.PROC_MOUNTS)):
                raise self._write_error("replace a mount point", OSError(errno.EBUSY, os.strerror(errno.EBUSY)))
        temporary = temporary_name(path)
        try:
            descriptor = _create_temporary(temporary)
        except OSError as error:
            raise self._write_error(f"create a file in {path.parent}", error) from error
        stack.callback(temporary.unlink, missing_ok=True)
        stack.callback(os.close, descriptor)
        os.ftruncate(descriptor, size_bytes)
        if old is None:
            return _NewFile(descriptor, temporary, partial(rename_without_replacing, temporary, path))
        try:
            _copy_permissions(path, old, descriptor)
        except OSError as error:
            raise self._write_error(f"keep its owner {old.st_uid}:{old.st_gid} and its mode", error) from error
        return _NewFile(descriptor, temporary, partial(os.replace, temporary, path))

    def _write_error(self, action: str, error: OSError) -> OSError:
        in_place = f", or overwrite it in place with `- > {shlex.quote(self._name)}`" if self._status else ""
        return OSError(error.errno, f"cannot {action}: {error.strerror}; choose another path{in_place}", self._name)


def _create_temporary(path: Path) -> int:
    """Create a file and return its descriptor. It is unnamed if possible, so a killed process leaves nothing."""
    if sys.platform == "linux" and os.path.isdir("/proc/self/fd"):
        with suppress(OSError):
            return os.open(path.parent, os.O_WRONLY | os.O_TMPFILE, 0o600)
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)


def _copy_permissions(path: Path, old: os.stat_result, descriptor: int) -> None:
    """Copy owner, ACL, SELinux label and mode. Skip needless calls: file systems without owners refuse them."""
    new = os.fstat(descriptor)
    if new.st_uid != old.st_uid:
        os.fchown(descriptor, old.st_uid, -1)
    if new.st_gid != old.st_gid:
        try:
            os.fchown(descriptor, -1, old.st_gid)
        except PermissionError:
            if (old.st_mode & stat.S_IRWXG) >> 3 != old.st_mode & stat.S_IRWXO:  # otherwise the group has no effect
                raise
    if sys.platform == "linux":
        with suppress(OSError):
            os.removexattr(descriptor, _ACL)  # inherited from the directory
        for attribute in (_ACL, "security.selinux"):
            with suppress(OSError):
                os.setxattr(descriptor, attribute, os.getxattr(path, attribute))
    if new.st_mode != old.st_mode:
        os.fchmod(descriptor, stat.S_IMODE(old.st_mode))


def _descriptor_number(name: str) -> int | None:
    """Return the file descriptor of this process that the path leads to, if any."""
    if name == "-":
        return _STDOUT
    directories = {os.path.realpath(each) for each in ("/dev/fd", "/proc/self/fd", "/proc/thread-self/fd")}
    for _ in range(_MAX_LINKS):
        parent, last = os.path.split(name)
        if re.fullmatch("[0-9]+", last) and os.path.realpath(parent) in directories:
            return int(last)
        if not os.path.islink(name):
            break
        name = os.path.join(parent, os.readlink(name))
    return None


def _stat_stream(stream: TextIO) -> os.stat_result | None:
    try:
        return os.fstat(stream.fileno())
    except OSError, AttributeError:  # a program that calls `main` collects the output in memory
        return None


def _is_same_file(first: Path, second: Path) -> bool:
    try:
        return first.samefile(second)
    except OSError:
        return os.path.realpath(first) == str(second)
