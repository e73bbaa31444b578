"""Tests how many chunks and ranges a restore has in flight, on simulated links with their own clock."""

import pytest

from cinderbank.bank.store import concurrency
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.pool_size import PoolSize
from tests.bench.wide_simulation import CHUNK_BYTES, KIB, LINKS, MAX_CHUNKS, MIB, MIN_CHUNKS, Link, simulate


def pool_of(limiter, *, downloads=True):
    limiter.serves_ranges = True
    return PoolSize([limiter], [limiter] if downloads else [], CHUNK_BYTES, MIN_CHUNKS, MAX_CHUNKS)


@pytest.mark.parametrize(
    ("link", "mean_connections"),
    [(Link(MIB), 75), (Link(64 * KIB), 60), (Link(64 * KIB, concurrent_requests=256), 220)],
    ids=["1 MiB/s", "64 KiB/s", "64 KiB/s from 256"],
)
def test_slow_connections_get_ranges_instead_of_more_memory(link, mean_connections):
    found = simulate(link, 512)
    assert 512 * CHUNK_BYTES / found.seconds > mean_connections * link.connection_bytes_per_second
    assert (found.max_chunks, found.max_connections) == (MAX_CHUNKS, concurrency.MAX_REQUESTS)


@pytest.mark.parametrize("name", ["nearby", "shared 10 MiB/s", "1 MiB/s each, no ranges"])
def test_a_chunk_takes_one_request_where_ranges_cannot_help(name):
    assert simulate(LINKS[name], 300).requests == 300


def test_a_thin_link_gets_no_more_bytes_in_flight_and_few_trials():
    found = simulate(LINKS["shared 256 KiB/s"], 300)
    assert (found.max_chunks, found.max_connections) == (MIN_CHUNKS, 2 * MIN_CHUNKS)
    assert found.requests < 1.5 * 300


def test_data_that_compresses_well_gets_as_many_chunks_in_flight():
    noise, text = simulate(LINKS["1.2 s"], 100), simulate(LINKS["1.2 s, text"], 100)
    assert text.max_chunks == noise.max_chunks == MAX_CHUNKS
    assert text.seconds <= noise.seconds


def test_large_chunks_after_small_ones_do_not_flood_a_thin_link():
    limiter = RequestLimiter()
    for _ in range(100):
        limiter.record_stored_share(0.0)
    started = 0
    while started < concurrency.max_downloads(limiter.state, CHUNK_BYTES):
        limiter.record_stored_share(1.0)
        started += 1
    assert started <= 1.5 * MIN_CHUNKS


@pytest.mark.parametrize(
    ("requests", "bandwidth", "downloads", "expected"),
    [
        (None, None, True, (6, 1)),
        (2, None, True, (6, 1)),
        (20, None, True, (20, 1)),
        (20, None, False, (20, 1)),
        (150, None, True, (38, 4)),
        (150, None, False, (38, 1)),
        (1000, None, True, (38, 7)),
        (20, 2 * MIB, True, (15, 2)),
    ],
)
def test_a_transfer_starts_at_the_number_of_the_user(requests, bandwidth, downloads, expected):
    pool = pool_of(RequestLimiter(requests, bandwidth), downloads=downloads)
    assert (pool.chunks, pool.ranges) == expected


def test_a_repeated_job_starts_small_and_keeps_the_maximum():
    limiter = RequestLimiter(150)
    limiter.start_small()
    pool = pool_of(limiter)
    assert (pool.chunks, pool.ranges, limiter.state.maximum) == (6, 1, 150)


def test_slow_down_takes_the_ranges_away_and_so_does_the_end_of_a_transfer():
    limiter = RequestLimiter(150)
    pool = pool_of(limiter)
    pool.begin()
    assert limiter.ranges == 4
    pool.close()
    assert limiter.ranges == 1
    with limiter.request() as outcome:
        outcome.is_slow_down = True
    assert pool.ranges == 1
