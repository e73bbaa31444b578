"""Limits the requests to one store, as `bank.store.concurrency` decides."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from cinderbank.bank.store import concurrency
from cinderbank.bank.store.resources import max_requests


@dataclass(slots=True)
class RequestOutcome:
    """The result of a request, which its sender fills in. The limiter measures latency and throughput if
    `received_bytes` is set (None means failure), and halves its limit if `is_slow_down` is."""

    received_bytes: int | None = None
    is_slow_down: bool = False


class RequestLimiter:
    """Measures the requests to one store, and limits how many run at once. `state` is its state. Thread-safe."""

    def __init__(
        self,
        maximum: int | None = None,
        bandwidth_bytes_per_second: int | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`maximum` is the user's number of requests, at which a transfer also starts."""
        state = concurrency.initial_state(maximum or max_requests(), bandwidth_bytes_per_second)
        self.state = state._replace(starts_at_most=maximum is not None)
        self.serves_ranges = False
        """Set by the store: True while it can download an object in ranges."""
        self.ranges = 1
        """Set by the transfer: the number of ranges in which it wants each chunk."""
        self.watchers: list[Callable[[], None]] = []
        """Called after each change of `state`, without a lock."""
        self.proven_bytes = 0
        """The size of the chunks in flight that the last pool has found useful. The next one starts with it."""
        self.clock = clock
        self._downloads = 0
        self._changed = threading.Condition()

    def start_small(self) -> None:
        """Let the next transfer search from the fewest chunks on. The user's number remains the maximum."""
        with self._changed:
            self.state = self.state._replace(starts_at_most=False)

    def record_stored_share(self, share: float) -> None:
        """Record the stored size of a chunk whose download begins, as a share of the chunk size."""
        with self._changed:
            self.state = concurrency.record_stored_share(self.state, share)

    @contextmanager
    def request(self, sent_bytes: int = 0) -> Iterator[RequestOutcome]:
        """Wait until a request may be sent, and count it during the block. Blocks must not be nested."""
        with self._changed:
            self._changed.wait_for(lambda: concurrency.may_begin(self.state, sent_bytes))
            began_at = self.clock()
            self.state = concurrency.record_start(self.state, began_at, sent_bytes)
            at_once = self.state.running
        outcome = RequestOutcome()
        try:
            self._notify_watchers()
            yield outcome
        finally:
            with self._changed:
                now = self.clock()
                state = self.state
                if outcome.is_slow_down:
                    state = concurrency.record_slow_down(state, now, began_at, max(at_once, state.running))
                state = concurrency.record_end(state, now, sent_bytes)
                if outcome.received_bytes is not None:
                    state = concurrency.record_success(state, now - began_at, sent_bytes + outcome.received_bytes)
                self.state = state
                self._changed.notify_all()
            self._notify_watchers()

    @contextmanager
    def download_slot(self, chunk_bytes: int) -> Iterator[None]:
        """Wait until another chunk may be downloaded. It is for a pool that does not have this store in `sources`."""
        with self._changed:
            self._changed.wait_for(lambda: self._downloads < concurrency.max_downloads(self.state, chunk_bytes))
            self._downloads += 1
        try:
            yield
        finally:
            with self._changed:
                self._downloads -= 1
                self._changed.notify_all()

    def _notify_watchers(self) -> None:
        for watcher in tuple(self.watchers):
            watcher()
