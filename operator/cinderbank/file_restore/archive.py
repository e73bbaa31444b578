"""Represents restored files as tar members, and streams them as a tar archive."""

import tarfile
from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import NamedTuple

from cinderbank.errors import DataCorrupt

PIECE_BYTES = 1 << 20
_XATTR_PREFIX = "SCHILY.xattr."
_KEPT_FIELDS = ("SCHILY.", "RHT.", "mtime")
"""The prefixes of the pax headers for extended attributes, ACLs, SELinux and sub-second times."""


class TarMember(NamedTuple):
    info: tarfile.TarInfo
    content: Iterator[bytes]


def decode_name(raw: bytes) -> str:
    """Decode a file name losslessly, as `tarfile` does."""
    return raw.decode("utf-8", "surrogateescape")


def encode_name(name: str) -> bytes:
    return name.encode("utf-8", "surrogateescape")


def xattr_field(name: bytes) -> str:
    """Return the name of the pax header in which GNU tar stores this extended attribute."""
    return _XATTR_PREFIX + decode_name(name).replace("%", "%25").replace("=", "%3D")


def parse_xattrs(info: tarfile.TarInfo) -> dict[bytes, bytes]:
    fields = (
        (key.removeprefix(_XATTR_PREFIX), value)
        for key, value in info.pax_headers.items()
        if key.startswith(_XATTR_PREFIX)
    )
    return {encode_name(name.replace("%3D", "=").replace("%25", "%")): encode_name(value) for name, value in fields}


def modified_ns(info: tarfile.TarInfo) -> int:
    """Return the exact modification time, which a float cannot hold. Raises ArithmeticError, ValueError."""
    return int(Decimal(info.pax_headers.get("mtime", info.mtime)).scaleb(9))


def _is_utf8(text: str) -> bool:
    return encode_name(text).decode("utf-8", "replace") == text


def escape_name(raw: bytes) -> str:
    """Format a name for display. Invalid UTF-8 and unprintable bytes become \\xNN, as in $'...' of a shell."""
    escaped = (
        c if c.isprintable() else "".join(f"\\x{byte:02x}" for byte in encode_name(c))
        for c in decode_name(raw).replace("\\", "\\\\")
    )
    return "".join(escaped)


def split_safe_path(name: str) -> list[bytes]:
    """Split a member's path into its components. Raises DataCorrupt if it could escape the target directory, because a
    damaged or forged file system can contain any name."""
    parts = encode_name(name).split(b"/")
    if {b"", b".", b".."} & set(parts) or "\0" in name:
        raise DataCorrupt(
            f"the file system has an entry {escape_name(encode_name(name))[:300]}, which is not a valid path"
        )
    return parts


def stream_tar(members: Iterable[TarMember]) -> Iterator[bytes]:
    """Yield the bytes of a tar archive. After an error, the end-of-archive marker is missing."""
    for info, content in members:
        for name in (info.name, *([info.linkname] if info.islnk() else [])):
            split_safe_path(name)
        # The name of a field must be UTF-8.
        info.pax_headers = {k: it for k, it in info.pax_headers.items() if k.startswith(_KEPT_FIELDS) and _is_utf8(k)}
        # GNU tar warns about the pax header that marks a name as not UTF-8. The GNU format needs no such header.
        is_binary = not _is_utf8(info.name + info.linkname) and info.pax_headers.keys() <= {"mtime"}
        info.mtime = int(info.mtime) if is_binary else info.mtime
        yield info.tobuf(tarfile.GNU_FORMAT if is_binary else tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
        yield from content
        yield bytes(-info.size % tarfile.BLOCKSIZE if info.isreg() else 0)
    yield bytes(2 * tarfile.BLOCKSIZE)
