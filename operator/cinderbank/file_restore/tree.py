"""The interface through which `cinderbank files` reads a backup, whether libguestfs or a Pod has mounted it."""

from collections.abc import Iterator
from typing import Protocol

from cinderbank.file_restore.archive import TarMember
from cinderbank.file_restore.filesystems import GuestFile


class FileTree(Protocol):
    """One file system. Paths begin at its root. Every method may raise CinderbankError."""

    def find(self, path: bytes) -> tuple[bytes, GuestFile]:
        """Return the real path and the file. A link at the end is followed only if a slash comes after it. Raises
        SourceGone (FileNotFound)."""

    def entries(self, path: bytes) -> Iterator[tuple[bytes, GuestFile]]:
        """Yield the real path of a directory with each of its entries, sorted by name."""

    def used_bytes(self, path: bytes, file: GuestFile) -> int:
        """Estimate how many bytes of content `members` yields for a result of `find`."""

    def members(self, path: bytes, file: GuestFile, top: bytes) -> Iterator[TarMember]:
        """Yield a result of `find` and everything below it as tar members, under the name `top`. Read each member's
        content before the next member, and trust nothing until the end, because an error may be raised only then."""
