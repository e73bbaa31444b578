"""Lets a backup or restore continue with what its last reconciliation has read or written (docs/adr/0067).

That is its own object, and the cloud and the bank that it has opened. They are reused until a watch reports a change,
a reconciliation fails, or `MAX_AGE_SECONDS` have passed. A watch may be minutes behind, and Secrets have none. So a run
takes only harmless steps on such facts, and `runs/reconcile.py` has them confirmed before any other.

A run may also continue with a state that it has not written yet. Losing that state equals a crash before its write.
Its first result after a start of the operator is always written, so that no crash loop repeats one step forever.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass

from cinderbank.kube.event_order import EventOrder
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.status_writer import KubeRecords
from cinderbank.runs.state import RunState
from cinderbank.system.cache import RecentValues

MAX_AGE_SECONDS = 15.0
"""Also the longest delay until a running Job is sent the S3 keys of a changed Secret."""
MAX_RUNS = 256
"""More than work at once. Thousands may wait in a queue, and must not fill the memory with their objects."""


@dataclass(frozen=True, slots=True)
class _Opening:
    """When a run began to open its cloud and its bank."""

    at: float
    bank_name: str


@dataclass(frozen=True, slots=True)
class _Unwritten:
    state: RunState
    stored_status: Raw | None
    """The status that `state` is to replace."""


class RecentReads:
    """Thread-safe, as long as no two threads work on the same key."""

    def __init__(self, watched: EventOrder | None = None, clock: Callable[[], float] = time.monotonic) -> None:
        self._watched = watched or EventOrder()
        self._clock = clock
        self._records: RecentValues[Key, KubeRecords] = RecentValues(MAX_RUNS)
        self._kept: set[Key] = set()
        self._advanced: set[Key] = set()
        """The runs that this process has reconciled successfully."""
        self._openings: dict[Key, _Opening] = {}
        self._resumed: set[Key] = set()
        self._unwritten: dict[Key, _Unwritten] = {}

    def resume(self, key: Key) -> Raw | None:
        """Begin a reconciliation. Return the object that the last one has kept, or None if all must be read again."""
        records = self._records.find(key) if key in self._kept else None
        self._kept.discard(key)  # whatever goes wrong from here on, the next reconciliation reads again
        if records is None or self._is_outdated(key, records.latest):
            self._resumed.discard(key)
            return None
        self._resumed.add(key)
        return records.latest

    def is_resumed(self, key: Key) -> bool:
        """Return True if the current reconciliation has not read its object."""
        return key in self._resumed

    def may_reuse_clients(self, key: Key, bank_name: str) -> bool:
        opening = self._openings.get(key)
        return self.is_resumed(key) and opening is not None and opening.bank_name == bank_name

    def record_opening(self, key: Key, bank_name: str) -> None:
        """Call this before the cloud and the bank are opened, so that a change in between counts as a later one."""
        self._openings[key] = _Opening(self._clock(), bank_name)

    def follow(self, key: Key, records: KubeRecords) -> None:
        """Name the records through which the current reconciliation writes its object."""
        self._records.put(key, records)

    def keep(self, key: Key) -> None:
        """End a reconciliation that went well, so that the next one may resume it."""
        self._kept.add(key)
        self._advanced.add(key)

    def carrier(self, key: Key) -> Callable[[RunState], None] | None:
        """Return `ReconcileContext.carry_over` for the records that were named to `follow`, or None if the result of
        this reconciliation must be written."""
        records = self._records.find(key)
        if records is None or key not in self._advanced:
            return None

        def carry_over(state: RunState) -> None:
            self._unwritten[key] = _Unwritten(state, records.latest.get("status"))

        return carry_over

    def take_unwritten(self, key: Key, raw: Raw) -> RunState | None:
        """Return the state that was carried over, once. None if somebody else has written a status since."""
        found = self._unwritten.pop(key, None)
        return found.state if found is not None and found.stored_status == raw.get("status") else None

    def expire(self, key: Key) -> None:
        """Record that an object on which the run depends has changed. Any thread may call this."""
        self._openings.pop(key, None)

    def forget(self, key: Key) -> None:
        self._records.discard(key)
        self._unwritten.pop(key, None)
        self._kept.discard(key)
        self._advanced.discard(key)
        self._openings.pop(key, None)
        self._resumed.discard(key)

    def _is_outdated(self, key: Key, raw: Raw) -> bool:
        opening = self._openings.get(key)
        if opening is None or self._clock() - opening.at > MAX_AGE_SECONDS:
            return True
        # The watch also reports our own writes, often late. Only a higher version is somebody else's.
        return self._watched.newest_version(key.kind, key.namespace, key.name) > int(raw["metadata"]["resourceVersion"])
