"""Searches for the size that gives a transfer its highest throughput. Pure functions.

The size is a number of connections: one for each chunk in flight, or one for each range (`bank.store.pool_size`).
The search measures chunks per second in rounds, and tries another size from time to time. It need not know whether
the store, the network, the disk or the CPU is the limit (docs/adr/0066-transfers-find-their-concurrency.md).

    phase    what it does                          what follows
    WARM_UP  opens connections, allocates buffers  START; with slow chunks it counts as START
    START    measures the first size               GROW
    GROW     tries more chunks                     GROW if most of them paid off, else HOLD with those that did
    HOLD     keeps the size for a long round       GROW and DRAIN alternately; DRAIN after a failed GROW
    DRAIN    lets the surplus chunks finish        SHRINK
    SHRINK   tries fewer chunks                    DRAIN if that cost nothing, else HOLD with the earlier size

To tune it, change a constant below and compare the output of `python -m tests.bench.wide_simulation`.
"""

from enum import Enum, auto
from math import ceil
from typing import NamedTuple

# The steps. Larger ones reach the best size sooner, and take more memory and connections for a trial that fails.
_GROWTH_FACTOR = 2.0
"""At the start, and after growth that has paid off."""
_LEAP_FACTOR = 4.0
"""After growth that has paid off with slow chunks."""
_SLOW_CHUNK_SECONDS = 1.0
"""With slower chunks, a round takes so long that it is worth the memory to leap."""
_CAUTIOUS_FACTOR = 1.5
"""For a trial after HOLD."""
_SHRINK_FACTOR = 0.75

# The verdicts. Stricter ones resist noise, and settle on a smaller size.
_MIN_USEFUL_SHARE = 0.5
"""Growth continues at once if this share of the added size has paid off."""
_MIN_GAIN = 1.12
"""Otherwise a part of it is kept, if the throughput has risen by this factor. A smaller rise may be noise."""
_SPARE_FACTOR = 1.25
"""Is added to that part. Chunks finish in bursts, so the calculated size would leave the bottleneck idle at times."""
_MIN_KEPT_THROUGHPUT = 0.95
"""A smaller size is kept if it has this share of the throughput."""

# The length of a round. Longer ones have less noise, and react later.
_MIN_ROUND_SECONDS = 0.3
_MAX_SMOOTHING_SECONDS = 3.0
_ROUNDS_PER_AGE = 5
"""Between those two, a round lasts for this fraction of the transfer so far: a young transfer must decide fast."""
_MIN_ROUND_CHUNK_TIMES = 0.7
"""A round also lasts about as long as a chunk."""
_HOLD_ROUNDS = 4
"""HOLD is this many times as long. With more, the trials cost less."""


class Bounds(NamedTuple):
    minimum: int
    maximum: int
    max_chunks: int
    """A larger size has more ranges, not more chunks."""

    def clamp(self, size: int) -> int:
        return max(self.minimum, min(self.maximum, size))


class _Phase(Enum):
    WARM_UP = auto()
    START = auto()
    GROW = auto()
    HOLD = auto()
    DRAIN = auto()
    SHRINK = auto()


class _Round(NamedTuple):
    began_at: float
    min_seconds: float
    wave_chunks: int
    """The number of chunks that are in flight together."""
    chunks: int = 0
    seconds: float = 0.0
    """The sum of the times for which the finished chunks were in flight."""
    squared_seconds: float = 0.0

    @property
    def chunk_seconds(self) -> float:
        """The mean time of a chunk, weighted by that time, so that zeros and unchanged chunks hardly count."""
        return self.squared_seconds / self.seconds if self.seconds else 0.0


class Window(NamedTuple):
    size: int
    proven_size: int
    """The size to return to if a trial fails."""
    opened_at: float
    round: _Round
    phase: _Phase = _Phase.WARM_UP
    proven_chunks_per_second: float = 0.0
    shrinks_next: bool = False


def open_window(size: int, now: float, bounds: Bounds) -> Window:
    return Window(size, size, now, _Round(now, _MIN_ROUND_SECONDS, min(size, bounds.max_chunks)))


def restart_round(window: Window, now: float, bounds: Bounds) -> Window:
    """Return the window without the measurements of this round."""
    return window._replace(round=_Round(now, window.round.min_seconds, _wave_chunks(window, bounds)))


def record_chunk(window: Window, now: float, seconds: float, bounds: Bounds) -> Window:
    """Return the window after a chunk has finished that was in flight for `seconds`."""
    measured = window.round._replace(
        chunks=window.round.chunks + 1,
        seconds=window.round.seconds + seconds,
        squared_seconds=window.round.squared_seconds + seconds**2,
    )
    window = window._replace(round=measured)
    if not _is_round_over(window, now):
        return window
    if window.phase is _Phase.DRAIN:
        window = window._replace(phase=_Phase.SHRINK)
    else:
        window = _next_phase(window, measured.chunks / (now - measured.began_at), bounds.minimum, bounds.maximum)
    window = window._replace(size=bounds.clamp(window.size))
    return window._replace(round=_Round(now, _min_round_seconds(window, now), _wave_chunks(window, bounds)))


def _wave_chunks(window: Window, bounds: Bounds) -> int:
    size = window.proven_size if window.phase is _Phase.DRAIN else window.size
    return min(size, bounds.max_chunks)


def _is_round_over(window: Window, now: float) -> bool:
    measured = window.round
    # Chunks that start together finish together, so a part of such a wave would give a wrong throughput.
    if measured.chunks % measured.wave_chunks:
        return False
    return window.phase is _Phase.DRAIN or now - measured.began_at >= measured.min_seconds


def _min_round_seconds(window: Window, now: float) -> float:
    smoothing_seconds = min(_MAX_SMOOTHING_SECONDS, (now - window.opened_at) / _ROUNDS_PER_AGE)
    seconds = max(_MIN_ROUND_SECONDS, smoothing_seconds, _MIN_ROUND_CHUNK_TIMES * window.round.chunk_seconds)
    return _HOLD_ROUNDS * seconds if window.phase is _Phase.HOLD else seconds


def _next_phase(window: Window, chunks_per_second: float, minimum: int, maximum: int) -> Window:
    accepted = window._replace(proven_size=window.size, proven_chunks_per_second=chunks_per_second)
    is_slow = window.round.chunk_seconds >= _SLOW_CHUNK_SECONDS
    if window.phase is _Phase.WARM_UP and not is_slow:
        # Compared with this round, any size would seem to pay off.
        return window._replace(phase=_Phase.START)
    if window.phase in (_Phase.WARM_UP, _Phase.START):
        return _grow(accepted, _GROWTH_FACTOR, maximum)
    if window.phase is _Phase.HOLD:
        accepted = accepted._replace(shrinks_next=not window.shrinks_next)
        if window.shrinks_next and window.size > minimum:
            return _shrink(accepted, minimum)
        return _grow(accepted, _CAUTIOUS_FACTOR, maximum)

    gain = chunks_per_second / window.proven_chunks_per_second
    if window.phase is _Phase.SHRINK:
        if gain < _MIN_KEPT_THROUGHPUT:
            return _hold(window, window.proven_size)
        # The next step is compared with the same throughput, so that small losses do not add up.
        return _shrink(window._replace(proven_size=window.size), minimum)

    useful_size = gain * window.proven_size
    useful_share = (useful_size - window.proven_size) / (window.size - window.proven_size)
    if useful_share >= _MIN_USEFUL_SHARE:
        return _grow(accepted, _LEAP_FACTOR if is_slow else _GROWTH_FACTOR, maximum)
    # The growth so far may have been noise. Growing again before it is tested would add up such errors.
    window = window._replace(shrinks_next=True)
    if gain >= _MIN_GAIN:
        return _hold(window, min(window.size, ceil(_SPARE_FACTOR * useful_size)))
    return _hold(window, window.proven_size)


def _grow(window: Window, factor: float, maximum: int) -> Window:
    if window.size >= maximum:
        return _hold(window, maximum)
    return window._replace(phase=_Phase.GROW, size=ceil(factor * window.size))


def _shrink(window: Window, minimum: int) -> Window:
    if window.size <= minimum:
        return _hold(window, minimum)
    return window._replace(phase=_Phase.DRAIN, size=int(_SHRINK_FACTOR * window.size))


def _hold(window: Window, size: int) -> Window:
    return window._replace(phase=_Phase.HOLD, size=size, proven_size=size)
