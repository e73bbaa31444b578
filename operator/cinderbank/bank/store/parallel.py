"""Keeps as many requests and chunks in flight as `bank.store.concurrency` allows."""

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
from cinderbank.bank.store.interface import EXECUTOR_FACTORY, ObjectStore

P = ParamSpec("P")
T = TypeVar("T")
Item = TypeVar("Item")

MAX_PENDING_RESULTS = 1024
"""Limits the results that wait to be yielded in order. It includes holes, which occupy no slot in a pool."""


@dataclass(slots=True)
class RequestOutcome:
    """The result of a request, which its sender fills in. The limiter measures latency and throughput if
    `received_bytes` is set (None means failure), and halves its limit if `is_slow_down` is."""

    received_bytes: int | None = None
    is_slow_down: bool = False


class RequestLimiter:
    """Measures the requests to one store, and limits how many run at once. `pace` is its state. Thread-safe."""

    def __init__(
        self,
        most: int | None = None,
        bandwidth_bytes_per_second: int | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.pace = concurrency.initial_state(most, bandwidth_bytes_per_second)
        self.watchers: list[Callable[[], None]] = []
        """Called after each change of `pace`, without a lock."""
        self._clock = clock
        self._changed = threading.Condition()

    @contextmanager
    def request(self, sent_bytes: int = 0) -> Iterator[RequestOutcome]:
        """Wait until a request may be sent, and count it during the block. Blocks must not be nested."""
        with self._changed:
            self._changed.wait_for(lambda: concurrency.may_begin(self.pace, sent_bytes))
            began_at = self._clock()
            self.pace = concurrency.record_start(self.pace, began_at, sent_bytes)
            at_once, outcome = self.pace.running, RequestOutcome()
        try:
            self._notify_watchers()
            yield outcome
        finally:
            with self._changed:
                now, state = self._clock(), self.pace
                if outcome.is_slow_down:
                    state = concurrency.record_slow_down(state, now, began_at, max(at_once, state.running))
                state = concurrency.record_end(state, now, sent_bytes)
                if outcome.received_bytes is not None:
                    state = concurrency.record_success(state, now - began_at, sent_bytes + outcome.received_bytes)
                self.pace = state
                self._changed.notify_all()
            self._notify_watchers()

    def _notify_watchers(self) -> None:
        for watcher in tuple(self.watchers):
            watcher()


def limiters_of(*stores: ObjectStore) -> list[RequestLimiter]:
    """Return the request limiters of these stores. A store without one counts as nearby."""
    return [limiter for store in stores if isinstance(limiter := getattr(store, "line", None), RequestLimiter)]


@contextmanager
def run_in_background(call: Callable[[], T]) -> Iterator[Future[T]]:
    """Run `call` in a thread, yield its future, and wait for it on exit. An error of the block takes precedence."""
    with EXECUTOR_FACTORY.get()(1) as pool:
        yield pool.submit(call)


class ChunkPool(Executor):
    """Works on `least` chunks at once, each in a thread, or up to `most` if the stores' limiters (`lines`) measure a
    high latency. Use it once, from one thread, in a `with` block, which waits for running calls."""

    def __init__(
        self, lines: Sequence[RequestLimiter], chunk_bytes: int, least: int, most: int, threads: int | None = None
    ) -> None:
        self.most = max(least, most)
        self._limiters = lines
        self._limit = partial(concurrency.chunks_in_flight, chunk_bytes=chunk_bytes, least=least, most=most)
        self._pool = ThreadPoolExecutor(threads or self.most, thread_name_prefix="chunk-")
        self._changed = threading.Condition()
        self._used_slots = 0
        self.has_failed = False
        """True once a submitted call has raised."""
        for limiter in lines:
            limiter.watchers.append(self._wake)

    @classmethod
    def of_workers(cls, workers: int) -> ChunkPool:
        """Return a pool of fixed size, with one running and one queued chunk for each of `workers` threads."""
        return cls((), 1, 2 * workers, 2 * workers, workers)

    def submit(self, call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Wait for a free slot and start the call. The slot is released when it ends, so its result must be small."""
        with self._changed:
            self._changed.wait_for(self._has_free_slot)
            self._used_slots += 1
        future = self._pool.submit(call, *args, **kwargs)
        future.add_done_callback(self._release_slot)
        return future

    def _release_slot(self, future: Future[T]) -> None:
        with self._changed:
            self._used_slots -= 1
            self.has_failed |= future.cancelled() or future.exception() is not None
            self._changed.notify()

    def ahead(
        self, reads: Iterable[tuple[Item, Callable[[], T] | None]]
    ) -> Generator[tuple[Item, Future[T] | None], None, None]:
        """Read ahead: yield each item with the finished future of its call, in order, while the next calls run. A
        result occupies its slot until the caller requests the next one."""
        window: deque[tuple[Item, Future[T] | None]] = deque()

        def is_next_ready() -> bool:
            return bool(window) and (window[0][1] is None or window[0][1].done())

        def can_start() -> bool:
            return self._has_free_slot() and len(window) < MAX_PENDING_RESULTS

        rest, has_more = iter(reads), True
        while has_more or window:
            with self._changed:
                while not ((starts := has_more and can_start()) or is_next_ready()):
                    self._changed.wait()
            # Start requests before yielding, so that they run while the caller works.
            if not starts:
                is_chunk = window[0][1] is not None
                yield window.popleft()
                self._used_slots -= is_chunk
            elif (read := next(rest, None)) is None:
                has_more = False
            else:
                window.append((read[0], read[1] and self._start(read[1])))

    def _start(self, call: Callable[[], T]) -> Future[T]:
        self._used_slots += 1
        future = self._pool.submit(call)
        future.add_done_callback(lambda _: self._wake())
        return future

    def _has_free_slot(self) -> bool:
        return self._used_slots < self._limit([limiter.pace for limiter in self._limiters])

    def _wake(self) -> None:
        with self._changed:
            self._changed.notify()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._pool.shutdown(cancel_futures=kind is not None)
        for limiter in self._limiters:
            limiter.watchers.remove(self._wake)
