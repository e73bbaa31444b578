"""Keeps a command working when its output cannot be written: a closed pipe or descriptor, a full disk, a lost terminal.
A failed write is dropped and recorded, so that no `print` can abort a backup or skip the report of a failure."""

import io
import os
import select
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, TextIO

from cinderbank.cli.exit_codes import INTERRUPTED


class _DescriptorWriter(io.RawIOBase):
    def __init__(self, number: int) -> None:
        self._number = number
        self.error: OSError | None = None
        """The first write error. Later writes are still tried, because a disk may have free space again."""
        self.raises = False

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._number

    def isatty(self) -> bool:
        return os.isatty(self._number)

    def write(self, data: Any) -> int:
        while True:
            try:
                return os.write(self._number, data)
            except BlockingIOError:  # another process has made the shared pipe non-blocking, and its reader is slow
                select.select([], [self._number], [])
            except OSError as error:
                self.error = self.error or error
                if self.raises:
                    raise
                return len(data)


@contextmanager
def tolerate_write_errors() -> Iterator[None]:
    """Within the block, the three standard streams exist, and a write to stdout or stderr raises no OSError."""
    _occupy_closed_descriptors()
    previous = sys.stdin, sys.stdout, sys.stderr
    sys.stdin = sys.stdin or io.StringIO()
    sys.stdout, sys.stderr = wrapped = _wrap_stream(sys.stdout, 1), _wrap_stream(sys.stderr, 2)
    try:
        yield
    finally:
        for stream in wrapped:
            flush_error(stream)
        sys.stdin, sys.stdout, sys.stderr = previous


def flush_error(stream: TextIO) -> OSError | None:
    """Flush a stream, and return the error if any of its output was lost, now or earlier."""
    try:
        stream.flush()
    except OSError as error:
        return error
    writer = _writer_of(stream)
    return writer.error if writer else None


@contextmanager
def require_stdout() -> Iterator[None]:
    """Within the block, a failed write to stdout raises OSError. For work that is useless without a reader."""
    writer = _writer_of(sys.stdout) or _DescriptorWriter(1)
    previous, writer.raises = writer.raises, True
    try:
        yield
    finally:
        writer.raises = previous


@contextmanager
def ignore_hangup() -> Iterator[None]:
    """Within the block, the process and its new children outlive their terminal, as with nohup."""
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(signal.SIGHUP) != signal.SIG_DFL:
        yield
        return
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)


@contextmanager
def cleanup_on_termination() -> Iterator[None]:
    """Within the block, SIGTERM and SIGHUP raise SystemExit, so that temporary files and pins are deleted."""
    wanted = (signal.SIGTERM, signal.SIGHUP) if threading.current_thread() is threading.main_thread() else ()
    numbers = [each for each in wanted if signal.getsignal(each) is signal.SIG_DFL]
    for number in numbers:
        signal.signal(number, lambda *_: sys.exit(INTERRUPTED))
    try:
        yield
    finally:
        for number in numbers:
            signal.signal(number, signal.SIG_DFL)


def _occupy_closed_descriptors() -> None:
    """Open placeholders for closed standard descriptors, so that no file or socket gets their numbers and output."""
    for number in (0, 1, 2):
        try:
            os.fstat(number)
        except OSError:
            # Writes still fail, as it is read-only. With /dev/full they also fail if it is reopened as /dev/stdout.
            path = "/dev/full" if number and os.path.exists("/dev/full") else os.devnull
            os.set_inheritable(os.open(path, os.O_RDONLY), True)  # `open` returns the lowest free number


def _wrap_stream(stream: TextIO | None, number: int) -> TextIO:
    """Return a stream that records write errors. `stream` is None if descriptor `number` was closed at start-up."""
    if stream is not None:
        try:
            number = stream.fileno()
        except OSError, AttributeError:  # a program that calls `main` collects the output in memory
            return stream
        with suppress(OSError):
            stream.flush()
    errors = getattr(stream, "errors", None) or "strict"
    return io.TextIOWrapper(
        io.BufferedWriter(_DescriptorWriter(number)),
        encoding=getattr(stream, "encoding", "utf-8"),
        errors="backslashreplace" if errors == "strict" else errors,  # for a name that the terminal's encoding lacks
        line_buffering=any(getattr(stream, name, True) for name in ("line_buffering", "write_through")),
    )


def _writer_of(stream: TextIO) -> _DescriptorWriter | None:
    raw = getattr(getattr(stream, "buffer", None), "raw", None)
    return raw if isinstance(raw, _DescriptorWriter) else None
