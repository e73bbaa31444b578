"""Staggers the runs of default policies that are due together, as after a trigger or an outage of the operator.

Backups take their snapshots before they queue for a transfer slot. If hundreds did so at once, each step of a restore,
or of a backup whose hooks have frozen an application, would wait for all of them.
"""

import threading
from collections.abc import Hashable
from datetime import datetime

SECONDS_PER_BACKUP = 1.0
"""A backup needs about five Cinder requests until it has its snapshot, which is half of the default rate limit."""
BURST_SECONDS = 20.0
"""Runs start this much ahead of the rate, so a small cluster never waits."""
MAX_SECONDS_PER_RUN = 30.0
"""The longest that one namespace delays the others, however many PVCs it has."""


class RunStagger:
    """Gives each run a start time, in the order of the requests. No run waits for another to end. Thread-safe."""

    def __init__(self) -> None:
        self._free_at = float("-inf")
        self._starts: dict[Hashable, tuple[datetime, float]] = {}
        self._lock = threading.Lock()

    def wait_seconds(self, policy: Hashable, run_at: datetime, backups: int, now: float) -> float:
        """Return how long this run still waits. `now` is monotonic. A policy has at most one future start time."""
        with self._lock:
            if now > self._free_at:
                self._free_at = now
                self._starts.clear()
            known_run_at, start_at = self._starts.get(policy, (None, now))
            if known_run_at != run_at and start_at <= now:
                start_at = self._free_at - BURST_SECONDS
                self._free_at += min(backups * SECONDS_PER_BACKUP, MAX_SECONDS_PER_RUN)
            self._starts[policy] = run_at, start_at
            return max(0.0, start_at - now)
