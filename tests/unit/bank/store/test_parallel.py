"""Tests that a pool follows the search, within the bounds of its store."""

from contextlib import ExitStack

import pytest

from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.parallel import ChunkPool

MIB = 1 << 20
CHUNK, MINIMUM, MAXIMUM = 4 * MIB, 6, 40


class Connections:
    """Each chunk takes the same simulated time, however many are in flight."""

    def __init__(self, chunk_seconds, **limits):
        self.now = 0.0
        self.chunk_seconds = chunk_seconds
        self.limiter = RequestLimiter(clock=lambda: self.now, **limits)
        self.max_at_once = 0

    def pool(self):
        return ChunkPool([self.limiter], CHUNK, MINIMUM, MAXIMUM)

    def download(self, chunks):
        with self.pool() as pool:
            for (request, ends_at), _ in pool.ahead((self._begin(), bytes) for _ in range(chunks)):
                self.now = ends_at
                request.close()

    def _begin(self):
        request = ExitStack()
        request.enter_context(self.limiter.request()).received_bytes = CHUNK
        self.max_at_once = max(self.max_at_once, self.limiter.state.running)
        return request, self.now + self.chunk_seconds


@pytest.mark.parametrize(
    ("chunk_seconds", "bandwidth", "expected"),
    [
        pytest.param(4, None, MAXIMUM, id="slow connections"),
        pytest.param(40, None, MINIMUM, id="too slow to drain in 30 s"),
        pytest.param(4, 2 * MIB, 15, id="30 s of the bandwidth limit"),
    ],
)
def test_a_pool_grows_up_to_its_bound_and_the_next_one_starts_there(chunk_seconds, bandwidth, expected):
    store = Connections(chunk_seconds, bandwidth_bytes_per_second=bandwidth)
    store.download(130)
    assert store.max_at_once == expected
    with store.pool() as pool:
        assert pool.size == expected


def test_only_downloads_wait_for_a_measured_throughput():
    limiter = RequestLimiter()
    limiter.proven_bytes = MAXIMUM * CHUNK
    for sources, expected in (([limiter], MINIMUM), ([], MAXIMUM)):
        with ChunkPool([limiter], CHUNK, MINIMUM, MAXIMUM, sources=sources) as pool:
            assert pool.size == expected
