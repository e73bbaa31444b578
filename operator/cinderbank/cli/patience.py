"""Gives the stores that a command opens one `Patience`, which a signal or --timeout ends at once."""

import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from cinderbank.cli.output.sanitize import Verbatim, to_printable
from cinderbank.stores.patience import PATIENCE_SECONDS, Patience

_ENDING_SIGNALS = frozenset({signal.SIGINT, signal.SIGTERM, signal.SIGHUP})
_ERASE_LINE = "\r\x1b[2K"

_current: ContextVar[Patience | None] = ContextVar("patience", default=None)


def current_patience() -> Patience:
    """Return the patience of the running command. Outside of `wait_for_stores` it never waits."""
    return _current.get() or Patience(0)


@contextmanager
def wait_for_stores(timeout_seconds: float | None) -> Iterator[None]:
    """The banks that are opened in the block wait out outages, but not beyond `timeout_seconds` from now."""
    patience = Patience(PATIENCE_SECONDS, say_instead_of_progress)
    token = _current.set(patience)
    try:
        with _interrupt_on_signal(patience), _interrupt_after(patience, timeout_seconds):
            yield
    finally:
        _current.reset(token)


def say_instead_of_progress(line: str) -> None:
    """Print a line on stderr. In a terminal it replaces the progress bar, which is drawn again below it."""
    erase = _ERASE_LINE if sys.stderr.isatty() else ""
    print(Verbatim(f"{erase}{to_printable(line)}\n"), end="", file=sys.stderr, flush=True)


@contextmanager
def _interrupt_after(patience: Patience, seconds: float | None) -> Iterator[None]:
    if not seconds:
        yield
        return
    timer = threading.Timer(min(seconds, threading.TIMEOUT_MAX), patience.interrupt)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


@contextmanager
def _interrupt_on_signal(patience: Patience) -> Iterator[None]:
    """A signal's exception reaches only the main thread, which then waits for the threads that send the requests. The
    wake-up descriptor tells of each signal, whichever handler the command has installed."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    reader, writer = os.pipe()
    os.set_blocking(writer, False)

    def watch() -> None:
        with open(reader, "rb", buffering=0) as numbers:
            while number := numbers.read(1):
                if number[0] in _ENDING_SIGNALS:
                    patience.interrupt()

    threading.Thread(target=watch, name="signals", daemon=True).start()
    previous = signal.set_wakeup_fd(writer)
    try:
        yield
    finally:
        signal.set_wakeup_fd(previous)
        os.close(writer)
