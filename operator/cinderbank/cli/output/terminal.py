"""Draws progress on stderr with rich. Import this module only if stderr is a terminal: rich is slow to import."""

import sys
from collections.abc import Sequence
from typing import IO, cast

from rich.console import Console, Group
from rich.live_render import LiveRender
from rich.progress import BarColumn, Progress, TaskProgressColumn, TextColumn
from rich.text import Text

from cinderbank.cli.output.sanitize import Verbatim, to_printable

BAR_CHARACTERS = 30


class _UnfilteredStderr:
    """Lets the escape sequences of rich pass `filter_output`. So each text must be made printable before rich gets it."""

    def __init__(self) -> None:
        self._stream = sys.stderr
        self.encoding = self._stream.encoding

    def write(self, text: str) -> int:
        return self._stream.write(Verbatim(text))

    def flush(self) -> None:
        self._stream.flush()


class _ConsoleWithCursor(Console):
    def show_cursor(self, show: bool = True) -> bool:
        """Never hide it, because a command that is killed cannot show it again."""
        return False


def _open_console() -> Console:
    return _ConsoleWithCursor(file=cast(IO[str], _UnfilteredStderr()), force_terminal=True)


class TerminalBar:
    """A bar with a percentage and a text. It appears with `show`, and `clear` erases it. Thread-safe."""

    def __init__(self) -> None:
        console = _open_console()
        self._progress = Progress(
            BarColumn(BAR_CHARACTERS),
            TaskProgressColumn(),
            TextColumn("{task.description}", markup=False),
            console=console,
            transient=True,
            redirect_stdout=False,  # what rich redirects would bypass `filter_output`
            redirect_stderr=False,
            disable=not console.is_interactive,
        )
        self._task = self._progress.add_task("", total=100)

    def show(self, percent: float, text: str) -> None:
        self._progress.update(self._task, completed=percent, description=to_printable(text))
        self._progress.start()

    def clear(self) -> None:
        self._progress.stop()


class TerminalLines:
    """Lines that replace those of the last call. The cursor stays below them, so there is nothing to close."""

    def __init__(self) -> None:
        self._console = _open_console()
        self._shown = LiveRender("")

    @property
    def height(self) -> int:
        return self._console.height

    def show(self, lines: Sequence[str]) -> None:
        texts = [Text(to_printable(line), no_wrap=True, overflow="crop") for line in [*lines, ""]]
        self._shown.set_renderable(Group(*texts))
        with self._console:  # one write, so that it does not flicker
            self._console.control(self._shown.position_cursor())
            self._console.print(self._shown)
