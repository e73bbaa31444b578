"""Filters all text that a command prints, so that no argument, variable, file or name can control the terminal.

Each `print` is one line: a line feed within it is replaced like any other control character. Text that has several lines
or escape sequences on purpose, such as JSON or a progress bar, is passed as `Verbatim`. Bytes are not filtered.
"""

import re
import sys
import unicodedata
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, TextIO


class Verbatim(str):
    """Text that is printed unchanged. Its creator must escape any untrusted parts."""

    __slots__ = ()

    def __str__(self) -> str:
        return self  # `print` calls this, and would otherwise write a plain copy


def to_printable(text: str) -> str:
    """Replace each control character, including line feeds, with a question mark. All Unicode spaces are kept."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() or unicodedata.category(c) == "Zs" else "?" for c in text)


class _FilteredStream:
    def __init__(self, stream: TextIO, rewrite: Callable[[str], str]) -> None:
        self._stream, self._rewrite = stream, rewrite

    def write(self, text: str) -> int:
        if isinstance(text, Verbatim):
            return self._stream.write(text)
        # Line feeds around the text only end a line, or add an empty one.
        self._stream.write(re.sub(r"(?s)[^\n](?:.*[^\n])?", lambda line: to_printable(self._rewrite(line[0])), text))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


@contextmanager
def filter_output(rewrite: Callable[[str], str] = str) -> Iterator[None]:
    out: Any = _FilteredStream(sys.stdout, rewrite)
    err: Any = _FilteredStream(sys.stderr, rewrite)
    with redirect_stdout(out), redirect_stderr(err):
        yield
