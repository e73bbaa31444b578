"""Writes files of a backup into a folder of this machine.

Nothing is written outside of that folder, and nothing that exists is changed, whatever names and links the members have:
each is created anew, below a descriptor that was opened without following a link. A result gets its name only when it is
complete.
"""

from __future__ import annotations

import os
import secrets
import shutil
import tarfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.file_restore.archive import Member, attributes_of, modified_ns, parts_of, raw_of, shown

HOLE_BYTES = 4096
_ZEROS = bytes(1 << 20)
_FOLDER = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


def require_free(path: Path) -> None:
    """Raises InvalidSpec (TargetExists)."""
    if os.path.lexists(path):
        raise target_exists(path)


def target_exists(path: Path) -> InvalidSpec:
    return InvalidSpec(
        f"{shown(bytes(path))} exists, and is never overwritten; choose another destination", reason="TargetExists"
    )


def temporary_name(path: Path) -> Path:
    """Return a random name in the same directory, so that it cannot be the name of a user's file."""
    return path.with_name(f".cinderbank-{secrets.token_hex(8)}.partial")


def rename_without_replacing(source: Path, path: Path) -> None:
    """Raises InvalidSpec (TargetExists), OSError."""
    try:  # a rename alone would replace what has appeared meanwhile
        path.mkdir(0o700) if _is_folder(source) else path.touch(0o600, exist_ok=False)
    except FileExistsError:
        raise target_exists(path) from None
    source.replace(path)


@contextmanager
def unfinished(path: Path) -> Iterator[Path]:
    """Yield a free name beside `path`. What the block creates there gets the name `path`, or is removed after an error.
    Raises InvalidSpec (TargetExists), OSError."""
    require_free(path)
    aside = temporary_name(path)
    try:
        yield aside
        rename_without_replacing(aside, path)
    finally:
        if _is_folder(aside):
            _open_up(aside)
            shutil.rmtree(aside, ignore_errors=True)
        else:
            aside.unlink(missing_ok=True)


def _is_folder(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _open_up(top: Path) -> None:
    """Folders that already have their modes may not allow to delete their files."""
    with suppress(OSError):
        top.chmod(0o700)
        for folder, names, _ in os.walk(top):
            for each in filter(_is_folder, (Path(folder, name) for name in names)):
                each.chmod(0o700)


def write_tree(path: Path, members: Iterable[Member], on_skipped: Callable[[bytes], None]) -> None:
    """Write the first member as `path`, and the others below it. Devices and FIFOs are left out.

    Keeps modes without setuid and setgid, times, holes, hard links, and `user.` attributes; owners if we are root. Raises
    DataCorrupt for members that no sound file system has, and as `unfinished`.
    """
    with unfinished(path) as aside, _opened(os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)) as root:
        folders: list[tuple[list[bytes], tarfile.TarInfo]] = []

        def place(name: str) -> list[bytes]:
            return [os.fsencode(aside.name), *parts_of(name)[1:]]

        for info, content in members:
            *above, name = parts = place(info.name)
            try:
                with _folder(root, above) as folder:
                    if info.isdir():
                        os.mkdir(name, 0o700, dir_fd=folder)
                        folders.append((parts, info))
                    elif info.isreg():
                        _write_regular(folder, name, info, content)
                    elif info.issym():
                        os.symlink(raw_of(info.linkname), name, dir_fd=folder)
                        _set_owner_and_time(name, info, dir_fd=folder, follow_symlinks=False)
                    elif info.islnk():
                        if not _link(root, place(info.linkname), folder, name):
                            on_skipped(raw_of(info.name))
                    else:
                        on_skipped(raw_of(info.name))
            except (FileExistsError, NotADirectoryError, FileNotFoundError) as error:
                raise DataCorrupt(
                    f"{shown(raw_of(info.name))[:300]} cannot be written: {error.strerror}. The file system is"
                    " damaged, or the target is case-insensitive; --tar keeps all names"
                ) from None
        # The top is last: until then no other user can enter.
        for parts, info in reversed(folders):
            with _folder(root, parts) as folder:
                _describe(folder, info)


@contextmanager
def _opened(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _folder(root: int, parts: Sequence[bytes]) -> Iterator[int]:
    """Raises NotADirectoryError at a link."""
    descriptor = os.dup(root)
    try:
        for part in parts:
            descriptor, above = os.open(part, _FOLDER, dir_fd=descriptor), descriptor
            os.close(above)
        yield descriptor
    finally:
        os.close(descriptor)


def _link(root: int, source: Sequence[bytes], folder: int, name: bytes) -> bool:
    """Returns False for a link to what was left out."""
    with _folder(root, source[:-1]) as above:
        try:
            os.link(source[-1], name, src_dir_fd=above, dst_dir_fd=folder, follow_symlinks=False)
        except FileNotFoundError:
            return False
    return True


def _write_regular(folder: int, name: bytes, info: tarfile.TarInfo, content: Iterable[bytes]) -> None:
    with _opened(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)) as file:
        offset = 0
        for piece in content:
            for first, end in _with_data(piece, offset):
                start = first
                while start < end:
                    start += os.pwrite(file, memoryview(piece)[start:end], offset + start)
            offset += len(piece)
        os.ftruncate(file, offset)
        _describe(file, info)


def _with_data(piece: bytes, offset: int) -> Iterator[tuple[int, int]]:
    """Yield the ranges of a piece at this offset of its file, without the blocks that are zeros."""
    if _ZEROS.startswith(piece):
        return
    start = None
    for at in range(-(offset % HOLE_BYTES), len(piece), HOLE_BYTES):
        is_hole = _ZEROS.startswith(piece[max(at, 0) : at + HOLE_BYTES])
        if is_hole and start is not None:
            yield start, at
        start = None if is_hole else max(at, 0) if start is None else start
    if start is not None:
        yield start, len(piece)


def _describe(descriptor: int, info: tarfile.TarInfo) -> None:
    for name, value in attributes_of(info).items():
        if name.startswith(b"user.") and hasattr(os, "setxattr"):
            with suppress(OSError):  # the target's file system may have none
                os.setxattr(descriptor, name, value)
    _set_owner_and_time(descriptor, info)
    with suppress(PermissionError):  # FAT
        os.fchmod(descriptor, info.mode & 0o1777)


def _set_owner_and_time(
    what: int | bytes, info: tarfile.TarInfo, *, dir_fd: int | None = None, follow_symlinks: bool = True
) -> None:
    if os.geteuid() == 0:
        with suppress(OSError, OverflowError):  # root of a container may not have these ids
            os.chown(what, info.uid, info.gid, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
    with suppress(OSError, ArithmeticError, ValueError):
        os.utime(what, ns=(modified_ns(info),) * 2, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
