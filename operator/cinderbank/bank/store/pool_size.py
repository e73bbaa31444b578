"""Turns the size that `bank.store.window` searches for into chunks and ranges, within `bank.store.concurrency`.

Each chunk in flight has one connection, until no further chunk may start. A larger size then downloads each chunk in
several ranges, which needs more connections but neither more memory nor more bytes in flight.
"""

import time
from collections.abc import Sequence
from math import ceil
from typing import NamedTuple

from cinderbank.bank.store import concurrency
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.resources import max_requests
from cinderbank.bank.store.window import Bounds, open_window, record_chunk, restart_round


class ChunkStart(NamedTuple):
    at: float
    ranges: int


class PoolSize:
    """The chunks in flight of one transfer: from `minimum` to `maximum`. It starts no thread, and is not thread-safe.

    `limiters` are the limiters of its stores, and `sources` those of them from which the chunks are downloaded."""

    def __init__(
        self,
        limiters: Sequence[RequestLimiter],
        sources: Sequence[RequestLimiter],
        chunk_bytes: int,
        minimum: int,
        maximum: int,
    ) -> None:
        self._limiters = limiters
        self._sources = sources
        self._chunk_bytes = chunk_bytes
        self._minimum = minimum
        self._maximum = maximum
        self._clock = limiters[0].clock if limiters else time.monotonic
        self._window = open_window(self._first_size(), self._clock(), self._bounds())

    def _first_size(self) -> int:
        proven_size = max((limiter.proven_bytes for limiter in self._limiters), default=0) // self._chunk_bytes
        if proven_size:
            return max(self._minimum, min(self._maximum, proven_size))
        # A copy cannot upload what it has not downloaded, so its source decides.
        told = [limiter.state.maximum for limiter in self._sources or self._limiters if limiter.state.starts_at_most]
        return self._bounds().clamp(max(told, default=0))

    @property
    def chunks(self) -> int:
        """The number of chunks that may be in flight now."""
        return min(self._window.size, self._max_chunks())

    @property
    def ranges(self) -> int:
        """The number of ranges in which a chunk that starts now is downloaded."""
        bounds = self._bounds()
        return ceil(bounds.clamp(self._window.size) / bounds.max_chunks)

    def begin(self) -> ChunkStart:
        """Record that a chunk starts. Pass the result to `end`."""
        start = ChunkStart(self._clock(), self.ranges)
        for limiter in self._sources:
            limiter.ranges = start.ranges
        return start

    def end(self, start: ChunkStart) -> None:
        now = self._clock()
        if start.ranges == self.ranges:
            self._window = record_chunk(self._window, now, now - start.at, self._bounds())
        else:
            # A new number of ranges applies only to new chunks, so its effect shows when the older ones have ended.
            self._window = restart_round(self._window, now, self._bounds())

    def close(self) -> None:
        """Leave the result of the search to the next transfer of these stores."""
        for limiter in self._limiters:
            limiter.proven_bytes = self._window.proven_size * self._chunk_bytes
        for limiter in self._sources:
            limiter.ranges = 1

    def _bounds(self) -> Bounds:
        chunks = self._max_chunks()
        if not self._sources or not all(limiter.serves_ranges for limiter in self._sources):
            return Bounds(self._minimum, chunks, chunks)
        allowed = (limiter.state.allowed for limiter in self._sources)
        requests = min(chunks * concurrency.MAX_RANGES, max_requests(), *allowed)
        return Bounds(self._minimum, max(chunks, requests), chunks)

    def _max_chunks(self) -> int:
        requests = sum(limiter.state.allowed for limiter in self._limiters)
        downloads = [concurrency.max_downloads(limiter.state, self._chunk_bytes) for limiter in self._sources]
        return max(self._minimum, min(self._maximum, self._minimum + requests, *downloads))
