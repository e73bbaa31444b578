"""Formats output as tables or JSON. Both are built from the same rows, whose keys are the JSON field names."""

import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

from cinderbank.cli.output.sanitize import Verbatim, to_printable
from cinderbank.text.size_format import format_binary_size
from cinderbank.text.time_format import format_time

if TYPE_CHECKING:
    from cinderbank.cli.output.terminal import TerminalBar

JSON_VERSION = 1
"""The `version` in every JSON output. Within one version, fields are added and never changed."""

ROWS_PER_BLOCK = 1000
_SUFFIX = re.compile("(ID|At|Bytes)$")
_HEADINGS = {
    "claim": "PVC",
    "sealed": "COMMITTED",
    "begun": "STARTED",
    "keptAt": "RETAINED",
    "storedBytes": "ADDED",
    "currentBytes": "BANK-SIZE",
    "sourceBackupAt": "SOURCE-BACKUP",
    "targetBackupAt": "TARGET-BACKUP",
}
"""The table headings that differ from their JSON keys."""

Row = Mapping[str, Any]


class Result(NamedTuple):
    """What `-o json` prints, and the exit code."""

    document: Row
    code: int = 0


def say(text: str) -> None:
    """Print a message that is not part of the result on stderr, with control characters replaced."""
    print(to_printable(text), file=sys.stderr, flush=True)


def say_verbatim(text: str) -> None:
    """Like `say`, for a text with names or a shell command: nothing in it is taken for advice and rewritten, and its
    continuation lines are kept."""
    continuation = " \\\n"
    print(Verbatim(continuation.join(map(to_printable, text.split(continuation)))), file=sys.stderr, flush=True)


def print_result(output: str, document: Row, columns: str, rows: Iterable[Row]) -> None:
    if output == "json":
        print_json(document)
    else:
        print_table(columns, rows)


def print_table(columns: str, rows: Iterable[Row]) -> int:
    """Print rows as they arrive, aligned in blocks, and return their number. `columns` are keys of the rows, separated
    by spaces. Numbers are right-aligned, and shown in KiB, MiB and so on if their key ends in Bytes."""
    names = columns.split()
    headings = [_heading(name, names) for name in names]
    count, widths = 0, list(map(len, headings))
    source = iter(rows)
    while block := list(islice(source, ROWS_PER_BLOCK)):
        cells = [[_format_cell(name, row[name]) for name in names] for row in block]
        widths = [max([w, *(len(r[i]) for r in cells)]) for i, w in enumerate(widths)]
        right = {i for i, name in enumerate(names) if _is_number(name, block[0][name])}
        for row in cells if count else [headings, *cells]:
            texts = (c.rjust(w) if i in right else c.ljust(w) for i, (c, w) in enumerate(zip(row, widths, strict=True)))
            print(Verbatim("  ".join(texts).rstrip()))
        count += len(cells)
    return count


def _heading(name: str, names: list[str]) -> str:
    """Return the heading of a column. It lacks the suffix of its key, unless another column would then be the same."""
    stem = _SUFFIX.sub("", name)
    if stem != name and stem in names:
        return f"{stem}-{name.removeprefix(stem)}".upper()
    return _HEADINGS.get(name) or stem.upper()


def _is_number(name: str, value: object) -> bool:
    return (isinstance(value, int) and not isinstance(value, bool)) or name.lower().endswith("bytes")


def _format_cell(name: str, value: Any) -> str:
    if value is None:
        return "?" if name.endswith(("Bytes", "ID")) else ""
    if isinstance(value, datetime):
        return format_time(value)
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list):
        return to_printable(", ".join(map(str, value)))
    return format_binary_size(value) if name.lower().endswith("bytes") else to_printable(str(value))


def print_fields(document: Row) -> None:
    fields = {to_printable(name): _format_cell(name, value) for name, value in _flatten(document)}
    width = max(map(len, fields)) + 1
    for name, value in fields.items():
        print(f"{name + ':':<{width}}  {value}")


def _flatten(document: Row) -> Iterator[tuple[str, Any]]:
    for name, value in document.items():
        if isinstance(value, Mapping):
            yield from ((f"{name}.{inner}", each) for inner, each in _flatten(value))
        elif value not in (None, "", []):
            yield name, value


def json_text(document: Row) -> str:
    return Verbatim(json.dumps({"version": JSON_VERSION, **document}, indent=2, default=_json_time))


def print_json(document: Row) -> None:
    print(json_text(document))


def _json_time(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


def camel_case(name: str) -> str:
    first, *rest = name.split("_")
    return first + "".join(word.upper() if word in ("id", "arn") else word.capitalize() for word in rest)


def bar_text(percent: float, width: int) -> str:
    return f"[{'#' * int(width * min(percent, 100) / 100):.<{width}}]"


class ProgressBar:
    """A progress bar on stderr that is erased on exit. It prints nothing unless stderr is a terminal."""

    def __init__(self) -> None:
        self._bar: TerminalBar | None = None
        if sys.stderr.isatty():
            from cinderbank.cli.output import terminal

            self._bar = terminal.TerminalBar()

    def __enter__(self) -> ProgressBar:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()

    def tell(self, percent: float, text: str) -> None:
        if self._bar:
            self._bar.show(percent, text)

    def show_bytes(self, done: int, total: int) -> None:
        self.tell(100 * done / total, f"{format_binary_size(done)} of {format_binary_size(total)}")

    def clear(self) -> None:
        """Remove the bar; call it before anything else is printed."""
        if self._bar:
            self._bar.clear()
