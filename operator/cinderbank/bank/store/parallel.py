"""Keeps as many requests and chunks in flight as `bank.store.concurrency` allows.

A store sends its requests through a `RequestLimiter`, which measures them. A `ChunkPool` works on the chunks of one transfer, check or
export, and takes more of them while the lines of its stores call for it.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import ParamSpec, TypeVar

from cinderbank.bank.store import concurrency
from cinderbank.bank.store.interface import THREADS, ObjectStore

P = ParamSpec("P")
T = TypeVar("T")
Item = TypeVar("Item")

MOST_WAITING = 1024
"""Holes take no room in a flight, but their number is limited too."""


@dataclass(slots=True)
class Outcome:
    """What the sender of a request tells its line. If it tells nothing, the request has failed."""

    received_bytes: int | None = None
    is_slow_down: bool = False


class RequestLimiter:
    """The requests to one store. Thread-safe."""

    def __init__(
        self,
        most: int | None = None,
        bandwidth_bytes_per_second: int | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.pace = concurrency.unknown(most, bandwidth_bytes_per_second)
        self.watchers: list[Callable[[], None]] = []
        """Called after each change of `pace`, without a lock."""
        self._clock = clock
        self._changed = threading.Condition()

    @contextmanager
    def request(self, sent_bytes: int = 0) -> Iterator[Outcome]:
        """Wait until a request may be sent, and count it during the block. Blocks MUST NOT be nested."""
        with self._changed:
            self._changed.wait_for(lambda: concurrency.may_begin(self.pace, sent_bytes))
            began_at = self._clock()
            self.pace = concurrency.began(self.pace, began_at, sent_bytes)
            at_once, outcome = self.pace.running, Outcome()
        try:
            self._tell()
            yield outcome
        finally:
            with self._changed:
                now, found = self._clock(), self.pace
                if outcome.is_slow_down:
                    found = concurrency.refused(found, now, began_at, max(at_once, found.running))
                found = concurrency.ended(found, now, sent_bytes)
                if outcome.received_bytes is not None:
                    found = concurrency.answered(found, now - began_at, sent_bytes + outcome.received_bytes)
                self.pace = found
                self._changed.notify_all()
            self._tell()

    def _tell(self) -> None:
        for watcher in tuple(self.watchers):
            watcher()


def lines_of(*stores: ObjectStore) -> list[RequestLimiter]:
    """Return the lines of those stores that have one. Any other store counts as near."""
    return [line for store in stores if isinstance(line := getattr(store, "line", None), RequestLimiter)]


@contextmanager
def meanwhile(call: Callable[[], T]) -> Iterator[Future[T]]:
    """Run a call beside the block, which waits for it at its end. An error of the block comes first."""
    with THREADS.get()(1) as pool:
        yield pool.submit(call)


class ChunkPool(Executor):
    """Works on `least` to `most` chunks at once, each in a thread that is started when it is needed.

    Use it once, from one thread, in a `with` block. After that block no call is running any more.
    """

    def __init__(
        self, lines: Sequence[RequestLimiter], chunk_bytes: int, least: int, most: int, threads: int | None = None
    ) -> None:
        self.most = max(least, most)
        self._lines = lines
        self._limit = partial(concurrency.chunks_in_flight, chunk_bytes=chunk_bytes, least=least, most=most)
        self._pool = ThreadPoolExecutor(threads or self.most, thread_name_prefix="chunk-")
        self._changed = threading.Condition()
        self._held = 0
        self.has_failed = False
        """True once a submitted call has raised."""
        for line in lines:
            line.watchers.append(self._wake)

    @classmethod
    def of_workers(cls, workers: int) -> ChunkPool:
        """Return a flight that does not adapt: each of these threads has a chunk, and one more that waits."""
        return cls((), 1, 2 * workers, 2 * workers, workers)

    def submit(self, call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Wait for room, then start the call. Its room is free when it ends, so its result MUST be small."""
        with self._changed:
            self._changed.wait_for(self._has_room)
            self._held += 1
        future = self._pool.submit(call, *args, **kwargs)
        future.add_done_callback(self._free)
        return future

    def _free(self, future: Future[T]) -> None:
        with self._changed:
            self._held -= 1
            self.has_failed |= future.cancelled() or future.exception() is not None
            self._changed.notify()

    def ahead(
        self, reads: Iterable[tuple[Item, Callable[[], T] | None]]
    ) -> Generator[tuple[Item, Future[T] | None], None, None]:
        """Yield each item with the finished future of its call, in order, while the next calls run. A result keeps its
        room until the next one is asked for."""
        window: deque[tuple[Item, Future[T] | None]] = deque()

        def is_due() -> bool:
            return bool(window) and (window[0][1] is None or window[0][1].done())

        def has_room() -> bool:
            return self._has_room() and len(window) < MOST_WAITING

        rest, has_more = iter(reads), True
        while has_more or window:
            with self._changed:
                while not ((starts := has_more and has_room()) or is_due()):
                    self._changed.wait()
            # Requests first: they travel while the caller works.
            if not starts:
                is_chunk = window[0][1] is not None
                yield window.popleft()
                self._held -= is_chunk
            elif (read := next(rest, None)) is None:
                has_more = False
            else:
                window.append((read[0], read[1] and self._start(read[1])))

    def _start(self, call: Callable[[], T]) -> Future[T]:
        self._held += 1
        future = self._pool.submit(call)
        future.add_done_callback(lambda _: self._wake())
        return future

    def _has_room(self) -> bool:
        return self._held < self._limit([line.pace for line in self._lines])

    def _wake(self) -> None:
        with self._changed:
            self._changed.notify()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._pool.shutdown(cancel_futures=kind is not None)
        for line in self._lines:
            line.watchers.remove(self._wake)
