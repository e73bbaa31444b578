"""Keeps as many requests and chunks in flight as `bank.store.pool_size` allows."""

import threading
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

from cinderbank.bank.store.interface import EXECUTOR_FACTORY, ObjectStore
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.pool_size import ChunkStart, PoolSize

MAX_PENDING_RESULTS = 1024
"""Limits the results that wait to be yielded in order. It includes holes, which occupy no slot in a pool."""


def limiters_of(*stores: ObjectStore) -> list[RequestLimiter]:
    """Return the request limiters of these stores. A directory has none."""
    return [store.limiter for store in stores if store.limiter is not None]


@contextmanager
def run_in_background[T](call: Callable[[], T]) -> Iterator[Future[T]]:
    """Run `call` in a thread, yield its future, and wait for it on exit. An error of the block takes precedence."""
    with EXECUTOR_FACTORY.get()(1) as pool:
        yield pool.submit(call)


class ChunkPool(Executor):
    """Works on `minimum` chunks at once, each in a thread, and on up to `maximum` while that raises the throughput. Use it
    once, from one thread, in a `with` block, which waits for running calls.

    `limiters` are the limiters of the stores; without any, the size is fixed. `sources` are those from which the chunks
    are downloaded, by default all."""

    def __init__(
        self,
        limiters: Sequence[RequestLimiter],
        chunk_bytes: int,
        minimum: int,
        maximum: int,
        threads: int | None = None,
        *,
        sources: Sequence[RequestLimiter] | None = None,
    ) -> None:
        self.maximum = max(minimum, maximum)
        self._limiters = limiters
        self._size = PoolSize(limiters, limiters if sources is None else sources, chunk_bytes, minimum, self.maximum)
        self._starts: deque[ChunkStart] = deque()
        """Of the chunks that `ahead` has in flight."""
        self._pool = ThreadPoolExecutor(threads or self.maximum, thread_name_prefix="chunk-")
        self._changed = threading.Condition()
        self._used_slots = 0
        self.has_failed = False
        """True once a submitted call has raised."""
        for limiter in limiters:
            limiter.watchers.append(self._wake)

    @classmethod
    def of_workers(cls, workers: int) -> ChunkPool:
        """Return a pool of fixed size, with one running and one queued chunk for each of `workers` threads."""
        return cls((), 1, 2 * workers, 2 * workers, workers)

    def submit[**P, T](self, call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Wait for a free slot and start the call. The slot is released when it ends, so its result must be small."""
        with self._changed:
            self._changed.wait_for(self._has_free_slot)
            self._used_slots += 1
            on_done = partial(self._on_done, self._size.begin())
        future = self._pool.submit(call, *args, **kwargs)
        future.add_done_callback(on_done)
        return future

    def _on_done[T](self, start: ChunkStart, future: Future[T]) -> None:
        if future.cancelled() or future.exception() is not None:
            self.has_failed = True
        self._release_slot(start)

    def _release_slot(self, start: ChunkStart) -> None:
        with self._changed:
            self._used_slots -= 1
            self._size.end(start)
            self._changed.notify()

    def ahead[Item, T](
        self, reads: Iterable[tuple[Item, Callable[[], T] | None]]
    ) -> Generator[tuple[Item, Future[T] | None]]:
        """Read ahead: yield each item with the finished future of its call, in order, while the next calls run. A
        result occupies its slot until the caller requests the next one."""
        pending: deque[tuple[Item, Future[T] | None]] = deque()

        def is_next_ready() -> bool:
            return bool(pending) and (pending[0][1] is None or pending[0][1].done())

        def can_start() -> bool:
            return self._has_free_slot() and len(pending) < MAX_PENDING_RESULTS

        rest = iter(reads)
        has_more = True
        while has_more or pending:
            with self._changed:
                while not ((starts := has_more and can_start()) or is_next_ready()):
                    self._changed.wait()
            # Start requests before yielding, so that they run while the caller works.
            if not starts:
                is_chunk = pending[0][1] is not None
                yield pending.popleft()
                if is_chunk:
                    self._release_slot(self._starts.popleft())
            elif (read := next(rest, None)) is None:
                has_more = False
            else:
                pending.append((read[0], read[1] and self._start(read[1])))

    def _start[T](self, call: Callable[[], T]) -> Future[T]:
        self._used_slots += 1
        self._starts.append(self._size.begin())
        future = self._pool.submit(call)
        future.add_done_callback(lambda _: self._wake())
        return future

    def _has_free_slot(self) -> bool:
        return self._used_slots < self.size

    @property
    def size(self) -> int:
        """The number of chunks that may be in flight now."""
        return self._size.chunks

    def _wake(self) -> None:
        with self._changed:
            self._changed.notify()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._pool.shutdown(cancel_futures=kind is not None)
        for limiter in self._limiters:
            limiter.watchers.remove(self._wake)
        self._size.close()
