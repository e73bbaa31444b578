"""Extracts files of a backup into a local directory. Whatever names and links the members have, nothing is written
outside that directory and no existing file is changed: each member is newly created, relative to a descriptor that was
opened without following symbolic links. The result gets its final name only when it is complete."""

import os
import secrets
import shutil
import stat
import tarfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Literal

from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.file_restore.archive import (
    TarMember,
    encode_name,
    escape_name,
    modified_ns,
    parse_xattrs,
    split_safe_path,
    xattr_field,
)

HOLE_BYTES = 4096
_ZEROS = bytes(1 << 20)
_DIRECTORY_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


def require_unused_path(path: Path) -> None:
    if os.path.lexists(path):
        raise target_exists_error(path)


def target_exists_error(path: Path) -> InvalidSpec:
    return InvalidSpec(
        f"{escape_name(bytes(path))} exists, and is never overwritten; choose another destination",
        reason="TargetExists",
    )


def temporary_name(path: Path) -> Path:
    """Return a random name in the same directory, so that it cannot be the name of a user's file."""
    return path.with_name(f".cinderbank-{secrets.token_hex(8)}.partial")


def rename_without_replacing(source: Path, path: Path) -> None:
    """Rename `source` to `path`. Raises InvalidSpec (TargetExists), OSError."""
    try:  # a rename alone would replace what has appeared meanwhile
        path.mkdir(0o700) if _is_real_directory(source) else path.touch(0o600, exist_ok=False)
    except FileExistsError:
        raise target_exists_error(path) from None
    source.replace(path)


@contextmanager
def create_atomically(path: Path) -> Iterator[Path]:
    """Yield a temporary path next to `path`. What the block creates there is renamed to `path`, or removed after an
    error. Raises InvalidSpec (TargetExists), OSError."""
    require_unused_path(path)
    temporary = temporary_name(path)
    try:
        yield temporary
        rename_without_replacing(temporary, path)
    finally:
        if _is_real_directory(temporary):
            _make_deletable(temporary)
            shutil.rmtree(temporary, ignore_errors=True)
        else:
            temporary.unlink(missing_ok=True)


def _is_real_directory(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _make_deletable(top: Path) -> None:
    """Give all directories of a tree mode 0700, because their restored modes may prevent deleting their files."""
    with suppress(OSError):
        top.chmod(0o700)
        for folder, names, _ in os.walk(top):
            for each in filter(_is_real_directory, (Path(folder, name) for name in names)):
                each.chmod(0o700)


def write_tree(path: Path, members: Iterable[TarMember], on_skipped: Callable[[bytes], None]) -> None:
    """Write the first member as `path`, and the others below it. Skip devices and FIFOs. Preserve modes without setuid
    and setgid, times, holes, hard links, `user.` attributes and, for root, owners. Raises DataCorrupt for members that
    no intact file system has, and what `create_atomically` raises."""
    with create_atomically(path) as temporary, _closing_fd(os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)) as root:
        folders: list[tuple[list[bytes], tarfile.TarInfo]] = []

        def target_parts(name: str) -> list[bytes]:
            return [os.fsencode(temporary.name), *split_safe_path(name)[1:]]

        for info, content in members:
            *parents, name = parts = target_parts(info.name)
            try:
                with _open_directory(root, parents) as folder:
                    if info.isdir():
                        os.mkdir(name, 0o700, dir_fd=folder)
                        folders.append((parts, info))
                    elif info.isreg():
                        _write_regular(folder, name, info, content)
                    elif info.issym():
                        os.symlink(encode_name(info.linkname), name, dir_fd=folder)
                        _set_owner_and_time(name, info, dir_fd=folder, follow_symlinks=False)
                    elif info.islnk():
                        if not _create_hard_link(root, target_parts(info.linkname), folder, name):
                            on_skipped(encode_name(info.name))
                    else:
                        on_skipped(encode_name(info.name))
            except (FileExistsError, NotADirectoryError, FileNotFoundError) as error:
                raise DataCorrupt(
                    f"{escape_name(encode_name(info.name))[:300]} cannot be written: {error.strerror}. The file system is"
                    " damaged, or the target is case-insensitive; --tar keeps all names"
                ) from None
        # The top directory gets its mode last, so that no other user can enter before then.
        for parts, info in reversed(folders):
            with _open_directory(root, parts) as folder:
                _apply_metadata(folder, info)


def dropped_permissions(info: tarfile.TarInfo) -> list[str]:
    """Name the permissions of a member that `write_tree` leaves out, except that of `is_setgid_directory`."""
    dropped = []
    if info.isreg() and info.mode & stat.S_ISUID:
        dropped.append("setuid bit")
    if info.isreg() and info.mode & stat.S_ISGID:
        dropped.append("setgid bit")
    if b"security.capability" in parse_xattrs(info):
        dropped.append("capabilities")
    if _has_acl(info, "access") or _has_acl(info, "default"):
        dropped.append("ACL")
    return dropped


def is_setgid_directory(info: tarfile.TarInfo) -> bool:
    return info.isdir() and bool(info.mode & stat.S_ISGID)


def _has_acl(info: tarfile.TarInfo, kind: Literal["access", "default"]) -> bool:
    """A member has an ACL as the text of GNU tar, or as the extended attribute in which Linux stores it."""
    as_text = info.pax_headers.get(f"SCHILY.acl.{kind}", "")
    as_attribute = xattr_field(f"system.posix_acl_{kind}".encode())
    # An access ACL without a mask only repeats the mode. GNU tar writes one for a directory with a default ACL.
    says_more_than_mode = "mask:" in as_text if kind == "access" else bool(as_text)
    return says_more_than_mode or as_attribute in info.pax_headers


@contextmanager
def _closing_fd(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _open_directory(root: int, parts: Sequence[bytes]) -> Iterator[int]:
    """Yield a descriptor of the directory `parts` below `root`. Raises NotADirectoryError at a symbolic link."""
    descriptor = os.dup(root)
    try:
        for part in parts:
            descriptor, parent = os.open(part, _DIRECTORY_FLAGS, dir_fd=descriptor), descriptor
            os.close(parent)
        yield descriptor
    finally:
        os.close(descriptor)


def _create_hard_link(root: int, source: Sequence[bytes], folder: int, name: bytes) -> bool:
    """Link `name` in `folder` to `source` below `root`. Return False if the source is missing, as it was skipped."""
    with _open_directory(root, source[:-1]) as parent:
        try:
            os.link(source[-1], name, src_dir_fd=parent, dst_dir_fd=folder, follow_symlinks=False)
        except FileNotFoundError:
            return False
    return True


def _write_regular(folder: int, name: bytes, info: tarfile.TarInfo, content: Iterable[bytes]) -> None:
    with _closing_fd(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)) as file:
        offset = 0
        for piece in content:
            for first, end in _nonzero_ranges(piece, offset):
                start = first
                while start < end:
                    start += os.pwrite(file, memoryview(piece)[start:end], offset + start)
            offset += len(piece)
        os.ftruncate(file, offset)
        _apply_metadata(file, info)


def _nonzero_ranges(piece: bytes, offset: int) -> Iterator[tuple[int, int]]:
    """Yield the ranges of `piece` without all-zero blocks. `offset`, its position in the file, aligns the blocks."""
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


def _apply_metadata(descriptor: int, info: tarfile.TarInfo) -> None:
    for name, value in parse_xattrs(info).items():
        if name.startswith(b"user.") and hasattr(os, "setxattr"):
            with suppress(OSError):  # the target file system may not support extended attributes
                os.setxattr(descriptor, name, value)
    _set_owner_and_time(descriptor, info)
    mode = info.mode & 0o1777
    if _has_acl(info, "access"):
        # These bits are the mask of the ACL. Without the ACL, they would give the group what only named users had.
        mode &= ~stat.S_IRWXG
    with suppress(PermissionError):  # FAT has no modes
        os.fchmod(descriptor, mode)


def _set_owner_and_time(
    file: int | bytes, info: tarfile.TarInfo, *, dir_fd: int | None = None, follow_symlinks: bool = True
) -> None:
    if os.geteuid() == 0:
        with suppress(OSError, OverflowError):  # these IDs may not be mapped in a container
            os.chown(file, info.uid, info.gid, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
    with suppress(OSError, ArithmeticError, ValueError):
        os.utime(file, ns=(modified_ns(info),) * 2, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
