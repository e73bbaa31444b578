"""Reads an untrusted tar stream. What passes is one tree, in which no member lies behind a symbolic link."""

import io
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from posixpath import dirname
from typing import IO, Self

from cinderbank.errors import DataCorrupt
from cinderbank.file_restore.archive import (
    PIECE_BYTES,
    TarMember,
    decode_name,
    encode_name,
    escape_name,
    modified_ns,
    split_safe_path,
)

MAX_HEADER_BYTES = 16 << 20
"""`tarfile` keeps the long names and the extended attributes of a member in memory, whatever size they state."""
_TYPES = (
    tarfile.REGTYPE,
    tarfile.DIRTYPE,
    tarfile.SYMTYPE,
    tarfile.LNKTYPE,
    tarfile.CHRTYPE,
    tarfile.BLKTYPE,
    tarfile.FIFOTYPE,
)


def read_tree(pieces: Iterator[bytes], root: bytes, top: bytes) -> Iterator[TarMember]:
    """Yield the members of an archive of the path `root`, which is renamed to `top`. Trust nothing until the end.
    Raises DataCorrupt for an incomplete archive or one with anything else in it, and what `pieces` raises."""
    source = _Source(pieces)
    tree = _Tree(decode_name(root), decode_name(top))
    with (
        _refuse_malformed(),
        tarfile.open(fileobj=source, mode="r|", encoding="utf-8", bufsize=1 << 16, tarinfo=_CheckedHeader) as tar,
    ):
        while (info := tar.next()) is not None:
            vars(tar)["members"].clear()  # tarfile would keep every member in memory
            tree.add(info)
            file = tar.extractfile(info) if info.isreg() else None
            source.allow(info.size)
            yield TarMember(info, iter(()) if file is None else _read_content(file))
        # tarfile takes a missing header for the end. A real end is two blocks of zeros, and it has read one.
        rest = vars(tar)["fileobj"].read(2 * MAX_HEADER_BYTES)
        if tree.is_empty or len(rest) < tarfile.BLOCKSIZE or rest.strip(b"\0"):
            raise _invalid_archive("it is incomplete")


class _CheckedHeader(tarfile.TarInfo):
    """`tarfile` would take a damaged header for the end of the archive, and so leave out its member."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.InvalidHeaderError as error:  # type: ignore[attr-defined]  # the stubs lack it
            raise tarfile.ReadError(str(error)) from None


def _invalid_archive(problem: str) -> DataCorrupt:
    return DataCorrupt(f"the tar archive of the files is not valid: {problem}", reason="FilesUnreadable")


@contextmanager
def _refuse_malformed() -> Iterator[None]:
    try:
        yield
    except (tarfile.TarError, ValueError, ArithmeticError, RecursionError, IndexError) as error:
        raise _invalid_archive(str(error)[:200]) from None


def _read_content(file: IO[bytes]) -> Iterator[bytes]:
    with _refuse_malformed():
        yield from iter(partial(file.read, PIECE_BYTES), b"")


class _Tree:
    """The directories and symbolic links that the archive has had so far."""

    def __init__(self, root: str, top: str) -> None:
        self.is_empty = True
        self._root = root
        self._top = top
        self._folders: set[str] = set()
        self._links: set[str] = set()

    def add(self, info: tarfile.TarInfo) -> None:
        """Check a member, and rename it. Raises DataCorrupt."""
        shown = escape_name(encode_name(info.name))[:300]
        # A reader of --tar would take the content of the next member for headers if a directory or a link had a size.
        has_valid_size = info.size >= 0 if info.isreg() else info.size == 0
        if info.type not in _TYPES or info.sparse is not None or not has_valid_size or "\0" in info.linkname:
            raise _invalid_archive(f"{shown} has an unexpected type, size or target")
        info.mtime = modified_ns(info) // 10**9
        info.name = self._renamed(info.name)
        is_in_place = info.name == self._top if self.is_empty else dirname(info.name) in self._folders
        if not is_in_place or info.name in self._folders or info.name in self._links:
            raise _invalid_archive(f"{shown} is not in one of its directories, or appears twice")
        if info.islnk():
            info.linkname = self._renamed(info.linkname)
            if dirname(info.linkname) not in self._folders:
                raise _invalid_archive(f"the target of the hard link {shown} is not in one of its directories")
        if info.isdir():
            self._folders.add(info.name)
        elif info.issym() or info.islnk():  # a hard link to a symbolic link is one, too
            self._links.add(info.name)
        self.is_empty = False

    def _renamed(self, name: str) -> str:
        if name != self._root and not name.startswith(f"{self._root}/"):
            raise _invalid_archive(f"{escape_name(encode_name(name))[:300]} was not requested")
        renamed = self._top + name.removeprefix(self._root)
        split_safe_path(renamed)
        return renamed


class _Source(io.RawIOBase):
    """The stream as a file that gives no more than one member and the headers of the next."""

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = filter(None, pieces)
        self._allowed_bytes = MAX_HEADER_BYTES

    def allow(self, content_bytes: int) -> None:
        self._allowed_bytes = content_bytes + MAX_HEADER_BYTES

    def read(self, size: int = -1) -> bytes:
        """Return the next piece. It may be longer than `size`, which the stream mode of `tarfile` allows."""
        if self._allowed_bytes < 0:
            raise _invalid_archive("a header is too large")
        piece = next(self._pieces, b"")
        self._allowed_bytes -= len(piece)
        return piece
