"""Limits the bytes per second to and from an S3 store, for all threads of a process together."""

import threading
import time
from collections.abc import Callable, Iterable, Iterator

from cinderbank.bank.store.interface import Buffer

PIECE_BYTES = 64 << 10
"""A body is sent in pieces of this size, so that no server waits long for the next one."""

BURST_SECONDS = 0.25
"""Unused bandwidth can be used later, but at most this much of it."""


class Bandwidth:
    """Limits the bandwidth with a token bucket. Thread-safe. Callers are served in the order of their requests."""

    def __init__(
        self,
        bytes_per_second: int,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        if bytes_per_second < 1:
            raise ValueError(f"the bandwidth must be at least 1 byte per second, not {bytes_per_second}")
        self._rate = float(bytes_per_second)
        self._clock = clock
        self._sleep = sleep
        self._lock = threading.Lock()
        self._reserved_until = clock()

    def take(self, count: int) -> None:
        """Wait until `count` bytes may be transferred."""
        pause = self._reserve(count)
        if pause > 0:
            self._sleep(pause)

    def _reserve(self, count: int) -> float:
        with self._lock:
            now = self._clock()
            begin = max(self._reserved_until, now - BURST_SECONDS)
            self._reserved_until = begin + count / self._rate
            return self._reserved_until - now

    def pieces(self, body: Iterable[Buffer]) -> Iterator[memoryview]:
        """Yield the same bytes in pieces, and wait until each may be sent."""
        for piece in split_body(body, PIECE_BYTES):
            self.take(len(piece))
            yield piece


def split_body(body: Iterable[Buffer], piece_bytes: int) -> Iterator[memoryview]:
    for buffer in body:
        view = memoryview(buffer)
        for first in range(0, len(view), piece_bytes):
            yield view[first : first + piece_bytes]
