"""Reads a text file as editors and Windows save it: with a byte order mark, as UTF-16, with any line ends."""

from __future__ import annotations

import codecs
import re
from pathlib import Path

from cinderbank.errors import InvalidSpec

_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


def decode_text(content: bytes, where: str) -> str:
    """Decode a file, with LF as line ends. Raise InvalidSpec, which names `where` but shows none of the content."""
    encoding = next((name for mark, name in _BYTE_ORDER_MARKS if content.startswith(mark)), None)
    if encoding is None and 0 in content[:2]:  # UTF-16 without a mark
        encoding = "utf-16-be" if content[0] == 0 else "utf-16-le"
    try:
        text = content.decode(encoding or "utf-8")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise InvalidSpec(f"{where}: line {line} is neither UTF-8 nor UTF-16; save the file as UTF-8") from None
    return text.lstrip("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def special_space_hint(text: str) -> str:
    """Return an error message suffix that names the first tab or special space, which YAML rejects, or "" if none."""
    found = re.search("[\t\xa0\u2000-\u200b\u202f\u3000]", text)
    if found is None:
        return ""
    character = "a tab" if found[0] == "\t" else f"the special space U+{ord(found[0]):04X}"
    line = text.count("\n", 0, found.start()) + 1
    return f"; line {line} has {character}, where YAML needs ordinary spaces"


def read_text(path: Path, most_bytes: int) -> str:
    """Read and decode a text file. Raise InvalidSpec if it is too large or cannot be decoded, or OSError."""
    with path.open("rb") as file:
        content = file.read(most_bytes + 1)
    if len(content) > most_bytes:
        raise InvalidSpec(f"{path} is longer than {most_bytes} bytes; is it the right file?")
    return decode_text(content, str(path))
