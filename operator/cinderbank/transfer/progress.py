"""Reports the progress of a transfer, and the remaining time once it can be estimated."""

import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from itertools import pairwise

from cinderbank.facts import TransferProgress

PROGRESS_INTERVAL_SECONDS = 0.5
RATE_WINDOW_SECONDS = 15.0

MIN_SPAN_SECONDS = 6.0
"""The minimum span for an estimate. The span is the later half of the time since the first byte, which leaves out a
slow start and the chunks that a resumed attempt has only compared."""
SPAN_PARTS, STEADY_FACTOR = 3, 2.0
"""An estimate requires that the rate in each part of the span is within this factor of the mean. A run of holes or of
unchanged chunks, or a stall, does not predict the rest."""
EARLY_SECONDS, EARLY_SHARE = 60.0, 0.1
"""An estimate requires this much time or this share done, as the start of a volume often has most of its data."""
MAX_SAMPLES = 256

Sample = tuple[float, int]
"""A time, and the bytes that were processed by then."""


def eta_seconds(samples: Sequence[Sample], bytes_total: int) -> float | None:
    """Estimate the remaining seconds, or return None if that is unreliable. `samples` starts at the first byte."""
    (began, _), (now, processed) = samples[0], samples[-1]
    if processed >= bytes_total:
        return 0.0
    span = (now - began) / 2
    if span < MIN_SPAN_SECONDS or (now - began < EARLY_SECONDS and processed < EARLY_SHARE * bytes_total):
        return None
    marks = [_sample_at(samples, now - span * part / SPAN_PARTS) for part in range(SPAN_PARTS, -1, -1)]
    mean = _rate(marks[0], marks[-1])
    is_steady = all(mean / STEADY_FACTOR <= _rate(*pair) <= mean * STEADY_FACTOR for pair in pairwise(marks))
    return (bytes_total - processed) / mean if mean > 0 and is_steady else None


def _sample_at(samples: Sequence[Sample], moment: float) -> Sample:
    """Return the last sample that is not later than `moment`, or else the first one."""
    return samples[max(bisect_right(samples, moment, key=lambda each: each[0]) - 1, 0)]


def _rate(earlier: Sample, later: Sample) -> float:
    return (later[1] - earlier[1]) / (later[0] - earlier[0]) if later[0] > earlier[0] else 0.0


class ProgressMeter:
    """Counts bytes and periodically calls `emit`. Thread-safe. Rate and estimate start at the first byte."""

    def __init__(
        self, bytes_total: int, emit: Callable[[TransferProgress], None], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._total = bytes_total
        self._emit = emit
        self._clock = clock
        self._lock = threading.Lock()
        self._processed = self._stored = self._zero = self._reused = 0
        self._read: int | None = None
        self._samples: list[Sample] = []
        self._emitted_at = clock()
        self._furthest_bytes = 0
        self._advanced_at = clock()

    def add(self, processed: int, stored: int = 0, zero: int = 0, reused: int = 0) -> None:
        with self._lock:
            self._processed += processed
            self._stored += stored
            self._zero += zero
            self._reused += reused
            now = self._clock()
            if self._samples and now - self._emitted_at < PROGRESS_INTERVAL_SECONDS:
                return
            self._emitted_at = now
            if self._processed > self._furthest_bytes:
                self._furthest_bytes = self._processed
                self._advanced_at = now
            progress = self._progress_at(now)
            self._add_sample((now, self._processed))
        self._emit(progress)

    def stalled_seconds(self) -> float:
        """Return the time since it has last emitted more bytes than ever before, as timeouts.noProgress counts it."""
        return self._clock() - self._advanced_at

    def add_read(self, count: int) -> None:
        """Count bytes that were read from the source, for a transport that can skip some."""
        with self._lock:
            self._read = (self._read or 0) + count

    def restart(self) -> None:
        """Start again at zero, because the same bytes are sent again."""
        with self._lock:
            self._processed = self._stored = self._zero = self._reused = 0
            self._samples.clear()

    def _add_sample(self, sample: Sample) -> None:
        """Append a sample, and thin out older ones to even intervals so that their number stays bounded."""
        samples = self._samples
        samples.append(sample)
        if len(samples) > MAX_SAMPLES:
            (began, _), recent = samples[0], MAX_SAMPLES // 4
            step = (sample[0] - began) / recent
            older = dict.fromkeys(_sample_at(samples[:-recent], began + step * number) for number in range(recent))
            self._samples = [*older, *samples[-recent:]]

    def _progress_at(self, now: float) -> TransferProgress:
        samples = [*self._samples, (now, self._processed)]
        rate = _rate(_sample_at(samples, now - RATE_WINDOW_SECONDS), samples[-1])
        eta = eta_seconds(samples, self._total)
        return TransferProgress(
            self._total, self._processed, self._stored, self._zero, self._reused, rate, eta, self._read
        )

    def now(self) -> TransferProgress:
        with self._lock:
            return self._progress_at(self._clock())
