"""Turns the files and Secrets of users into text: UTF-8, or UTF-16 with a byte order mark, with any line ends."""

from pathlib import Path
from typing import Literal

import webencodings

from cinderbank.errors import InvalidSpec

ENCODING_PROBLEM = "its encoding is neither UTF-8 nor UTF-16 with a byte order mark"
MAX_PEM_BYTES = 4 << 20


def _decode(content: bytes, errors: Literal["strict", "replace"]) -> str:
    text: str = webencodings.decode(content, "utf-8", errors)[0]
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _encoding_error(where: str) -> InvalidSpec:
    return InvalidSpec(f"{where}: {ENCODING_PROBLEM}; save it as UTF-8")


def decode_text(content: bytes, where: str, errors: Literal["strict", "replace"] = "strict") -> str:
    """Decode a file, with LF as line ends. Raise InvalidSpec, which names `where` but shows none of the content."""
    try:
        text = _decode(content, errors)
    except UnicodeDecodeError:
        raise _encoding_error(where) from None  # the cause holds the content
    if "\0" in text:  # UTF-32, and UTF-16 without a mark, often decode without an error
        raise _encoding_error(where)
    return text


def decode_pem(content: bytes, where: str) -> bytes:
    """Return certificates as UTF-8, which OpenSSL needs. Raises as `decode_text`. The certificates themselves are ASCII,
    so the comments between them may be in any code page."""
    return decode_text(content, where, "replace").encode()


def decode_head(head: bytes) -> str:
    """Decode the start of an unknown file, in order to recognize it. It may be binary, or end within a character."""
    return _decode(head, "replace")


def _read_limited(path: Path, max_bytes: int) -> bytes:
    """Read a file or a pipe. Raise InvalidSpec if it is too large, or OSError."""
    with path.open("rb") as file:
        content = file.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise InvalidSpec(f"{path} is longer than {max_bytes} bytes; is it the right file?")
    return content


def read_text(path: Path, max_bytes: int) -> str:
    """Read and decode a text file. Raise InvalidSpec if it is too large or cannot be decoded, or OSError."""
    return decode_text(_read_limited(path, max_bytes), str(path))


def read_pem(path: Path) -> bytes:
    """Read a file of CA certificates. Raises as `read_text`."""
    return decode_pem(_read_limited(path, MAX_PEM_BYTES), str(path))
