"""Restores over simulated links with the real search: `python -m tests.bench.wide_simulation`. It takes seconds.

The CPU costs nothing here, and all chunks have the same size. Connections share a full link equally.
"""

import random
from contextlib import ExitStack
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.pool_size import ChunkStart, PoolSize
from cinderbank.stores.s3.ranges import split_object

KIB, MIB = 1 << 10, 1 << 20
CHUNK_BYTES = 4 * MIB
MIN_CHUNKS, MAX_CHUNKS = 6, 38
"""Those of a restore with the chart's memory."""


class Link(NamedTuple):
    connection_bytes_per_second: float = inf
    bytes_per_second: float = 400 * MIB
    latency_seconds: float = 0.002
    stored_share: float = 1.0
    concurrent_requests: int | None = None
    serves_ranges: bool = True


class Outcome(NamedTuple):
    seconds: float
    requests: int
    max_connections: int
    max_chunks: int
    longest_chunk_seconds: float


@dataclass
class _Chunk:
    start: ChunkStart
    ranges: int
    range_bytes: int
    share_left: float
    """Of the bytes of each range. It starts near 1, as connections differ."""
    first_byte_at: float
    requests: ExitStack


class _Restore:
    def __init__(self, link: Link, seed: int) -> None:
        self._link = link
        self._chance = random.Random(seed)
        self.now = 0.0
        self.limiter = RequestLimiter(link.concurrent_requests, clock=lambda: self.now)
        self.limiter.serves_ranges = link.serves_ranges
        self.pool = PoolSize([self.limiter], [self.limiter], CHUNK_BYTES, MIN_CHUNKS, MAX_CHUNKS)
        self.running: list[_Chunk] = []

    def try_start(self) -> int:
        """Start a chunk if the search and the limiter allow it, and return the number of its requests."""
        free_requests = self.limiter.state.allowed - self.limiter.state.running
        stored_bytes = int(CHUNK_BYTES * self._link.stored_share)
        ranges = len(split_object(stored_bytes, self.pool.ranges))
        if len(self.running) >= self.pool.chunks or ranges > free_requests:
            return 0
        self.limiter.record_stored_share(self._link.stored_share)
        requests = ExitStack()
        for _ in range(ranges):
            requests.enter_context(self.limiter.request()).received_bytes = stored_bytes // ranges
        first_byte_at = self.now + self._link.latency_seconds
        share = self._chance.uniform(0.97, 1.03)
        self.running.append(_Chunk(self.pool.begin(), ranges, stored_bytes // ranges, share, first_byte_at, requests))
        return ranges

    def advance(self) -> list[_Chunk]:
        """Go to the next moment at which a chunk gets its first or last byte. Return the chunks that have ended."""
        moving = [each for each in self.running if each.first_byte_at <= self.now]
        connections = max(1, sum(each.ranges for each in moving))
        speed = min(self._link.connection_bytes_per_second, self._link.bytes_per_second / connections)
        moments = [each.first_byte_at for each in self.running if each.first_byte_at > self.now]
        moments += [self.now + each.share_left * each.range_bytes / speed for each in moving]
        for each in moving:
            each.share_left -= (min(moments) - self.now) * speed / each.range_bytes
        self.now = min(moments)
        ended = [each for each in moving if each.share_left < 1e-6]
        for each in ended:
            self.running.remove(each)
            each.requests.close()
            self.pool.end(each.start)
        return ended


def simulate(link: Link, chunks: int, seed: int = 0) -> Outcome:
    restore = _Restore(link, seed)
    requests = max_connections = max_chunks = 0
    longest_seconds = 0.0
    while chunks or restore.running:
        while chunks and (ranges := restore.try_start()):
            chunks -= 1
            requests += ranges
        max_connections = max(max_connections, restore.limiter.state.running)
        max_chunks = max(max_chunks, len(restore.running))
        for each in restore.advance():
            longest_seconds = max(longest_seconds, restore.now - each.start.at)
    return Outcome(restore.now, requests, max_connections, max_chunks, longest_seconds)


LINKS = {
    "nearby": Link(100 * MIB),
    "80 ms": Link(12.5 * MIB, latency_seconds=0.08),
    "1.2 s": Link(latency_seconds=1.2),
    "1.2 s, text": Link(latency_seconds=1.2, stored_share=0.01),
    "shared 10 MiB/s": Link(bytes_per_second=10 * MIB),
    "shared 256 KiB/s": Link(bytes_per_second=256 * KIB),
    "1 MiB/s each": Link(MIB),
    "1 MiB/s each, no ranges": Link(MIB, serves_ranges=False),
    "1 MiB/s each, from 256": Link(MIB, concurrent_requests=256),
    "64 KiB/s each": Link(64 * KIB),
    "64 KiB/s each, from 256": Link(64 * KIB, concurrent_requests=256),
}

if __name__ == "__main__":
    print(f"{'link':26}GiB  seconds  MiB/s  requests a chunk  connections  chunks  longest chunk, s")
    for name, link in LINKS.items():
        for gib in (2, 10):
            found = simulate(link, 256 * gib)
            speed = f"{found.seconds:9.1f}{1024 * gib / found.seconds:7.1f}{found.requests / (256 * gib):18.1f}"
            maximum = f"{found.max_connections:13}{found.max_chunks:8}{found.longest_chunk_seconds:18.1f}"
            print(f"{name:26}{gib:3}{speed}{maximum}")
