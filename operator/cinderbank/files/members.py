"""Files on their way out of a backup, and their form as a tar archive."""

from __future__ import annotations

import tarfile
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from cinderbank.errors import DataCorrupt

PIECE_BYTES = 1 << 20
_ATTRIBUTES = ("SCHILY.", "RHT.")
"""The fields of tar for extended attributes, ACLs and SELinux."""


class Member(NamedTuple):
    info: tarfile.TarInfo
    content: Iterator[bytes]


def name_of(raw: bytes) -> str:
    """Return a name as tarfile has it. Nothing is lost."""
    return raw.decode("utf-8", "surrogateescape")


def raw_of(name: str) -> bytes:
    return name.encode("utf-8", "surrogateescape")


def shown(raw: bytes) -> str:
    """Return a name for people: what is not UTF-8, or not printable, is written as \\xNN, as in $'...' of a shell."""
    escaped = (
        c if c.isprintable() else "".join(f"\\x{byte:02x}" for byte in raw_of(c))
        for c in name_of(raw).replace("\\", "\\\\")
    )
    return "".join(escaped)


def parts_of(name: str) -> list[bytes]:
    """Split the name of a member. Raises DataCorrupt for one that could lead out of its folder: a damaged or forged file
    system can have any."""
    parts = raw_of(name).split(b"/")
    if {b"", b".", b".."} & set(parts) or "\0" in name:
        raise DataCorrupt(f"the file system has an entry {shown(raw_of(name))[:300]}, which is no valid path")
    return parts


def as_tar(members: Iterable[Member]) -> Iterator[bytes]:
    """Yield a tar archive. After an error it has no end."""
    for info, content in members:
        for name in (info.name, *([info.linkname] if info.islnk() else [])):
            parts_of(name)
        info.pax_headers = {key: value for key, value in info.pax_headers.items() if key.startswith(_ATTRIBUTES)}
        texts = info.name + info.linkname
        # GNU tar warns of the field with which pax marks a name that is not UTF-8.
        is_binary = raw_of(texts).decode("utf-8", "replace") != texts and not info.pax_headers
        info.mtime = int(info.mtime) if is_binary else info.mtime
        yield info.tobuf(tarfile.GNU_FORMAT if is_binary else tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
        yield from content
        yield bytes(-info.size % tarfile.BLOCKSIZE if info.isreg() else 0)
    yield bytes(2 * tarfile.BLOCKSIZE)
