"""Reports the progress of a transfer."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable

from cinderbank.facts import TransferProgress

PROGRESS_INTERVAL_SECONDS = 0.5
RATE_WINDOW_SECONDS = 15.0


class ProgressMeter:
    """Counts bytes from many threads, and calls `emit` with the progress now and then. Thread-safe."""

    def __init__(
        self, bytes_total: int, emit: Callable[[TransferProgress], None], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._total = bytes_total
        self._emit = emit
        self._clock = clock
        self._lock = threading.Lock()
        self._processed = self._stored = self._zero = self._reused = 0
        self._samples = deque([(clock(), 0)], maxlen=64)
        self._told_at = clock() - PROGRESS_INTERVAL_SECONDS

    def add(self, processed: int, stored: int = 0, zero: int = 0, reused: int = 0) -> None:
        with self._lock:
            self._processed += processed
            self._stored += stored
            self._zero += zero
            self._reused += reused
            now = self._clock()
            if now - self._told_at < PROGRESS_INTERVAL_SECONDS:
                return
            self._told_at = now
            self._samples.append((now, self._processed))
            while now - self._samples[0][0] > RATE_WINDOW_SECONDS and len(self._samples) > 2:
                self._samples.popleft()
            progress = self._snapshot(now)
        self._emit(progress)

    def restart(self) -> None:
        """Start again at zero, because the same bytes are sent again."""
        with self._lock:
            self._processed = self._stored = self._zero = self._reused = 0
            self._samples.clear()
            self._samples.append((self._clock(), 0))

    def _snapshot(self, now: float) -> TransferProgress:
        then, before = self._samples[0]
        rate = (self._processed - before) / (now - then) if now > then else 0.0
        eta = (self._total - self._processed) / rate if rate > 0 else None
        return TransferProgress(self._total, self._processed, self._stored, self._zero, self._reused, rate, eta)

    def now(self) -> TransferProgress:
        with self._lock:
            return self._snapshot(self._clock())
