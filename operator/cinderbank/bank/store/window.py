"""Searches for the number of chunks in flight that gives a transfer its highest throughput. Pure functions.

The search measures chunks per second in rounds, and tries another size from time to time. It need not know whether
the store, the network, the disk or the CPU is the limit (docs/adr/0066-transfers-find-their-concurrency.md).

    phase    what it does                          what follows
    WARM_UP  opens connections, allocates buffers  START; with slow chunks it counts as START
    START    measures the first size               GROW
    GROW     tries more chunks                     GROW if most of them paid off, else HOLD with those that did
    HOLD     keeps the size for a long round       GROW and DRAIN alternately; DRAIN after a failed GROW
    DRAIN    lets the surplus chunks finish        SHRINK
    SHRINK   tries fewer chunks                    DRAIN if that cost nothing, else HOLD with the earlier size
"""

from __future__ import annotations

from enum import Enum, auto
from math import ceil
from typing import NamedTuple

_CAUTIOUS_FACTOR = 1.5
_GROWTH_FACTOR = 2.0
_LEAP_FACTOR = 4.0
_SLOW_CHUNK_SECONDS = 1.0
"""With slower chunks, a round takes so long that it is worth the memory to leap."""
_SHRINK_FACTOR = 0.75

_MIN_GAIN = 1.12
"""A smaller rise of the throughput may be noise."""
_MIN_KEPT_THROUGHPUT = 0.95
_MIN_USEFUL_SHARE = 0.5
"""Growth continues at once if this share of the added chunks has paid off."""
_SPARE_FACTOR = 1.25
"""Chunks finish in bursts, so the calculated number would leave the bottleneck idle at times."""

_MIN_ROUND_SECONDS = 0.3
_MAX_SMOOTHING_SECONDS = 3.0
_HOLD_ROUNDS = 4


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
    """The number of chunks that may be in flight now."""
    proven_size: int
    """The size to return to if a trial fails."""
    opened_at: float
    round: _Round
    phase: _Phase = _Phase.WARM_UP
    proven_chunks_per_second: float = 0.0
    shrinks_next: bool = False


def open_window(size: int, now: float) -> Window:
    return Window(size, size, now, _Round(now, _MIN_ROUND_SECONDS))


def record_chunk(window: Window, now: float, seconds: float, least: int, most: int) -> Window:
    """Return the window after a chunk has finished that was in flight for `seconds`. A new size is between `least`
    and `most`."""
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
        window = _next_phase(window, measured.chunks / (now - measured.began_at), least, most)
    size = max(least, min(most, window.size))
    return window._replace(size=size, round=_Round(now, _min_round_seconds(window, now)))


def _is_round_over(window: Window, now: float) -> bool:
    measured = window.round
    if window.phase is _Phase.DRAIN:
        return measured.chunks >= window.proven_size
    # Chunks that start together finish together, so a part of such a wave would give a wrong throughput.
    has_whole_waves = measured.chunks % window.size == 0
    return has_whole_waves and now - measured.began_at >= measured.min_seconds


def _min_round_seconds(window: Window, now: float) -> float:
    # A young transfer must decide fast. An older one can afford longer rounds, which have less noise.
    smoothing_seconds = min(_MAX_SMOOTHING_SECONDS, (now - window.opened_at) / 5)
    seconds = max(_MIN_ROUND_SECONDS, smoothing_seconds, 0.7 * window.round.chunk_seconds)
    return _HOLD_ROUNDS * seconds if window.phase is _Phase.HOLD else seconds


def _next_phase(window: Window, chunks_per_second: float, least: int, most: int) -> Window:
    accepted = window._replace(proven_size=window.size, proven_chunks_per_second=chunks_per_second)
    is_slow = window.round.chunk_seconds >= _SLOW_CHUNK_SECONDS
    if window.phase is _Phase.WARM_UP and not is_slow:
        # Compared with this round, any size would seem to pay off.
        return window._replace(phase=_Phase.START)
    if window.phase in (_Phase.WARM_UP, _Phase.START):
        return _grow(accepted, _GROWTH_FACTOR, most)
    if window.phase is _Phase.HOLD:
        accepted = accepted._replace(shrinks_next=not window.shrinks_next)
        if window.shrinks_next and window.size > least:
            return _shrink(accepted, least)
        return _grow(accepted, _CAUTIOUS_FACTOR, most)

    gain = chunks_per_second / window.proven_chunks_per_second
    if window.phase is _Phase.SHRINK:
        if gain < _MIN_KEPT_THROUGHPUT:
            return _hold(window, window.proven_size)
        # The next step is compared with the same throughput, so that small losses do not add up.
        return _shrink(window._replace(proven_size=window.size), least)

    useful_size = gain * window.proven_size
    useful_share = (useful_size - window.proven_size) / (window.size - window.proven_size)
    if useful_share >= _MIN_USEFUL_SHARE:
        return _grow(accepted, _LEAP_FACTOR if is_slow else _GROWTH_FACTOR, most)
    # The growth so far may have been noise. Growing again before it is tested would add up such errors.
    window = window._replace(shrinks_next=True)
    if gain >= _MIN_GAIN:
        return _hold(window, min(window.size, ceil(_SPARE_FACTOR * useful_size)))
    return _hold(window, window.proven_size)


def _grow(window: Window, factor: float, most: int) -> Window:
    if window.size >= most:
        return _hold(window, most)
    return window._replace(phase=_Phase.GROW, size=ceil(factor * window.size))


def _shrink(window: Window, least: int) -> Window:
    if window.size <= least:
        return _hold(window, least)
    return window._replace(phase=_Phase.DRAIN, size=int(_SHRINK_FACTOR * window.size))


def _hold(window: Window, size: int) -> Window:
    return window._replace(phase=_Phase.HOLD, size=size, proven_size=size)
