"""Decides how many requests and chunks are in flight to a store. Pure functions; `bank.store.parallel` acts on them.

Beside the store a few chunks keep CPU, device and Glance busy. At a distance a chunk spends most of its time in a request,
so such a chunk does not count against these few, as far as all of this allows:

    distance    a store that answers at once gets no more requests, however slow it is
    the line    no more bytes are in flight than it has shown to carry in LATE_SECONDS
    the store   SlowDown halves the requests
    the user    concurrentRequests and the bandwidth
    memory      `most_chunks`

docs/adr/0036-requests-in-flight.md has the reasons.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import exp, inf
from typing import NamedTuple

IN_FLIGHT_BYTES = 24 << 20
"""What may be sent at once over a line of which nothing is known."""
ROOM_BYTES = 192 << 20
"""The memory of a job for chunks and packs, in all their forms. malloc keeps up to half as much again between them."""
MOST_CHUNKS = 64
"""Each has a thread and a connection."""
MOST_REQUESTS = 96
"""Those of chunks, and beside them those of packs and listings."""

NEAR_SECONDS = 0.010
"""The time of a small request within a data centre."""
CONNECTION_BYTES = 1 << 20
"""What one connection is expected to carry in a round trip."""
FASTEST_BYTES_PER_SECOND = 1 << 30
"""No job is faster."""
LATE_SECONDS = 30.0
"""Requests that share a line all end late. This is far below the default of timeouts.noProgress."""
RATE_MEMORY_SECONDS = 60.0
USE_MEMORY_SECONDS = 5.0
SPARE = 1.5
"""Room for each request of the recent mean: answers come in bursts, and out of order."""

FEWEST = 2
RECOVERY_SECONDS = 5.0
"""After each such period without SlowDown a quarter more requests are allowed, and at least one."""


class ConcurrencyState(NamedTuple):
    """What is known about the line to one store."""

    most: int
    allowed: int
    """The number of requests at once: `most`, and fewer after SlowDown."""
    wanted_bytes_per_second: int
    running: int = 0
    sending_bytes: int = 0
    mean_running: float = 0.0
    round_trip_seconds: float = inf
    """The fastest answer so far. Every job begins with small requests."""
    carried_bytes: float = 0.0
    busy_seconds: float = 0.0
    """The time in which `carried_bytes` were moved. Both fade."""
    at: float = -inf
    halved_at: float = -inf
    grown_at: float = -inf


def unknown(most: int | None = None, bandwidth_bytes_per_second: int | None = None) -> ConcurrencyState:
    """Return the pace before the first request, given the user's limits."""
    # Four times the bandwidth, as a connection may carry less than expected.
    wanted = min(FASTEST_BYTES_PER_SECOND, 4 * (bandwidth_bytes_per_second or FASTEST_BYTES_PER_SECOND))
    return ConcurrencyState(most or MOST_REQUESTS, most or MOST_REQUESTS, wanted)


def may_begin(pace: ConcurrencyState, sent_bytes: int) -> bool:
    """Return True if a request with a body of this size need not wait. Always true if none is running."""
    return pace.running < pace.allowed and (not sent_bytes or pace.sending_bytes < _safe_bytes(pace))


def began(pace: ConcurrencyState, now: float, sent_bytes: int) -> ConcurrencyState:
    return _aged(pace, now)._replace(running=pace.running + 1, sending_bytes=pace.sending_bytes + sent_bytes)


def ended(pace: ConcurrencyState, now: float, sent_bytes: int) -> ConcurrencyState:
    """A request has ended, with or without an answer."""
    pace = _aged(pace, now)._replace(running=pace.running - 1, sending_bytes=pace.sending_bytes - sent_bytes)
    if now - max(pace.halved_at, pace.grown_at) < RECOVERY_SECONDS:
        return pace
    return pace._replace(allowed=min(pace.most, pace.allowed + max(1, pace.allowed // 4)), grown_at=now)


def answered(pace: ConcurrencyState, seconds: float, moved_bytes: int) -> ConcurrencyState:
    """A request has succeeded. A failure says nothing about the line: it may come from a proxy nearby."""
    return pace._replace(
        round_trip_seconds=min(pace.round_trip_seconds, seconds), carried_bytes=pace.carried_bytes + moved_bytes
    )


def refused(pace: ConcurrencyState, now: float, began_at: float, at_once: int) -> ConcurrencyState:
    """The store has answered SlowDown to one of `at_once` requests.

    Those that were sent before the last halving do not halve again. But a retry does, so the five tries of one request
    are enough to get from MOST_CHUNKS to four.
    """
    if began_at < pace.halved_at:
        return pace
    return pace._replace(allowed=max(min(FEWEST, pace.most), min(pace.allowed, at_once) // 2), halved_at=now)


def most_chunks(chunk_bytes: int, reserved_bytes: int) -> int:
    """Return how many chunks fit into a job's memory, beside `reserved_bytes` for packs and for computing."""
    return max(1, min(MOST_CHUNKS, (ROOM_BYTES - reserved_bytes) // chunk_bytes))


def chunks_in_flight(paces: Iterable[ConcurrencyState], chunk_bytes: int, least: int, most: int) -> int:
    """Return how many chunks may be in flight now, to and from these stores. `least` are enough beside a store."""
    return max(least, min(most, least + sum(_travelling(each, chunk_bytes, least) for each in paces)))


def _travelling(pace: ConcurrencyState, chunk_bytes: int, least: int) -> int:
    if pace.round_trip_seconds == inf:
        return 0
    chunk_seconds = (pace.round_trip_seconds - NEAR_SECONDS) * (1 + chunk_bytes / CONNECTION_BYTES)
    by_distance = chunk_seconds * pace.wanted_bytes_per_second / chunk_bytes
    by_line = _safe_bytes(pace) / chunk_bytes - least
    # Each new request makes room for the next, unless half of `least` already wait for something else.
    by_use = max(pace.running - least // 2, SPARE * pace.mean_running)
    return max(0, int(min(by_distance, by_line, by_use, pace.allowed)))


def _safe_bytes(pace: ConcurrencyState) -> float:
    return max(IN_FLIGHT_BYTES, LATE_SECONDS * pace.carried_bytes / pace.busy_seconds if pace.busy_seconds else 0)


def _aged(pace: ConcurrencyState, now: float) -> ConcurrencyState:
    seconds = now - pace.at
    mean = pace.running + (pace.mean_running - pace.running) * exp(-seconds / USE_MEMORY_SECONDS)
    # An idle line has not become slower.
    kept = exp(-seconds / RATE_MEMORY_SECONDS) if pace.running else 1.0
    busy_seconds = pace.busy_seconds * kept + RATE_MEMORY_SECONDS * (1 - kept)
    return pace._replace(at=now, mean_running=mean, carried_bytes=pace.carried_bytes * kept, busy_seconds=busy_seconds)
