"""The upper bounds for the requests and chunks in flight to a store. `bank.store.window` searches within them, and
`bank.store.limiter` and `bank.store.parallel` act on both.

    throughput  no more bytes are in flight than the connection has been measured to carry in `MAX_DRAIN_SECONDS`
    the store   SlowDown, a connection reset or a time-out halves the requests
    the user    the bandwidth; concurrentRequests, which also stands in for the measured throughput
    memory      `bank.store.resources`
"""

from collections.abc import Iterable
from math import exp, inf
from typing import NamedTuple

IN_FLIGHT_BYTES = 24 << 20
"""The amount that may always be sent at once, even before the throughput has been measured."""
MAX_POOL_CHUNKS = 64
"""With the default memory budget. Each chunk in flight needs a thread and a connection."""
MAX_REQUESTS = 256
"""With the default memory budget. Only downloads in ranges need so many. Each has a thread and a connection."""
MAX_RANGES = 16
"""Of one chunk."""
STORED_SHARE_CHUNKS = 8
"""The mean stored size follows about this many chunks. With more, a thin link is flooded when large ones follow small."""

_MIN_STORED_SHARE = 0.01
"""Smaller chunks count as this share. It already allows more than any pool has."""

MAX_BYTES_PER_SECOND = 1 << 30
"""No job is faster."""
MAX_DRAIN_SECONDS = 30.0
"""Requests that share a link all finish late, so this is far below the default of timeouts.noProgress."""
RATE_DECAY_SECONDS = 60.0
USAGE_DECAY_SECONDS = 5.0
HEADROOM_FACTOR = 1.5
"""Extra chunks for each request of the recent mean, because responses arrive in bursts and out of order."""

MIN_REQUESTS = 1
MIN_DOWNLOADS = 2
RECOVERY_SECONDS = 5.0
"""After each such period without SlowDown a quarter more requests are allowed, and at least one."""


class ConcurrencyState(NamedTuple):
    """The request limits and measurements for one store. The functions of this module take it as `state`."""

    maximum: int
    allowed: int
    """The current limit of concurrent requests: the maximum `maximum`, or fewer after SlowDown."""
    wanted_bytes_per_second: int
    starts_at_most: bool = False
    """True if the user has said that the connection carries `maximum` requests."""
    stored_share: float = 1.0
    """The mean stored size of the latest downloaded chunks, as a share of the chunk size."""
    running: int = 0
    sending_bytes: int = 0
    mean_running: float = 0.0
    round_trip_seconds: float = inf
    """The fastest response so far. No limit depends on it."""
    carried_bytes: float = 0.0
    busy_seconds: float = 0.0
    """The time in which `carried_bytes` were transferred. Both decay exponentially."""
    at: float = -inf
    halved_at: float = -inf
    grown_at: float = -inf


def initial_state(maximum: int | None = None, bandwidth_bytes_per_second: int | None = None) -> ConcurrencyState:
    """Return the state before the first request, given the user's limits of requests (`maximum`) and bandwidth."""
    wanted = min(MAX_BYTES_PER_SECOND, bandwidth_bytes_per_second or MAX_BYTES_PER_SECOND)
    maximum = maximum or MAX_REQUESTS
    return ConcurrencyState(maximum, maximum, wanted)


def may_begin(state: ConcurrencyState, sent_bytes: int) -> bool:
    """Return True if a request with a body of this size need not wait. Always true if none is running."""
    return state.running < state.allowed and (not sent_bytes or state.sending_bytes < _max_bytes_in_flight(state))


def record_start(state: ConcurrencyState, now: float, sent_bytes: int) -> ConcurrencyState:
    return _decay_averages(state, now)._replace(
        running=state.running + 1, sending_bytes=state.sending_bytes + sent_bytes
    )


def record_end(state: ConcurrencyState, now: float, sent_bytes: int) -> ConcurrencyState:
    """Return the state after a request has succeeded or failed. Raise the limit once in each recovery period."""
    state = _decay_averages(state, now)._replace(
        running=state.running - 1, sending_bytes=state.sending_bytes - sent_bytes
    )
    if now - max(state.halved_at, state.grown_at) < RECOVERY_SECONDS:
        return state
    return state._replace(allowed=min(state.maximum, state.allowed + max(1, state.allowed // 4)), grown_at=now)


def record_success(state: ConcurrencyState, seconds: float, moved_bytes: int) -> ConcurrencyState:
    """Return the state with a successful request measured. Failures do not count: a nearby proxy may send them."""
    return state._replace(
        round_trip_seconds=min(state.round_trip_seconds, seconds), carried_bytes=state.carried_bytes + moved_bytes
    )


def record_slow_down(state: ConcurrencyState, now: float, began_at: float, at_once: int) -> ConcurrencyState:
    """Halve the limit after a sign of overload to one of `at_once` requests, unless it began before the last halving.
    Its retry counts again, so the five tries of one request can get from `MAX_POOL_CHUNKS` to four."""
    if began_at < state.halved_at:
        return state
    return state._replace(allowed=max(MIN_REQUESTS, min(state.allowed, at_once) // 2), halved_at=now)


def record_stored_share(state: ConcurrencyState, share: float) -> ConcurrencyState:
    share = min(1.0, max(share, _MIN_STORED_SHARE))
    return state._replace(stored_share=state.stored_share + (share - state.stored_share) / STORED_SHARE_CHUNKS)


def max_downloads(state: ConcurrencyState, chunk_bytes: int) -> int:
    """Return how many chunks may be read at once. `may_begin` cannot limit their bytes, which it does not know."""
    return max(MIN_DOWNLOADS, int(_max_bytes_in_flight(state) / (chunk_bytes * state.stored_share)))


def chunks_in_flight(paces: Iterable[ConcurrencyState], chunk_bytes: int, minimum: int, maximum: int) -> int:
    """Return how many chunks to read ahead for random access, which has no steady throughput to search by: `minimum`,
    and up to `maximum` while they wait for these stores."""
    return max(minimum, min(maximum, minimum + sum(_extra_chunks(each, chunk_bytes, minimum) for each in paces)))


def _extra_chunks(state: ConcurrencyState, chunk_bytes: int, min_chunks: int) -> int:
    by_throughput = max_downloads(state, chunk_bytes) - min_chunks
    # Each new request allows another, unless half of `min_chunks` already wait for something other than the store.
    by_use = max(state.running - min_chunks // 2, HEADROOM_FACTOR * state.mean_running)
    return max(0, int(min(by_throughput, by_use, state.allowed)))


def _max_bytes_in_flight(state: ConcurrencyState) -> float:
    bytes_per_second: float = state.wanted_bytes_per_second
    if not state.starts_at_most:
        measured = state.carried_bytes / state.busy_seconds if state.busy_seconds else 0
        bytes_per_second = min(measured, bytes_per_second)
    return max(IN_FLIGHT_BYTES, MAX_DRAIN_SECONDS * bytes_per_second)


def _decay_averages(state: ConcurrencyState, now: float) -> ConcurrencyState:
    seconds = now - state.at
    mean = state.running + (state.mean_running - state.running) * exp(-seconds / USAGE_DECAY_SECONDS)
    # The measured throughput does not decay while the connection is idle.
    decay = exp(-seconds / RATE_DECAY_SECONDS) if state.running else 1.0
    busy_seconds = state.busy_seconds * decay + RATE_DECAY_SECONDS * (1 - decay)
    return state._replace(
        at=now, mean_running=mean, carried_bytes=state.carried_bytes * decay, busy_seconds=busy_seconds
    )
