"""The work queue: which custom resources are due, the threads that reconcile them, and the order of backups.

Guarantees: a key is never processed twice at the same time. A key that is added while it is processed is processed
again. Of several due times the earliest counts, and no request is dropped. Namespaces take turns, however many keys each
has, and none can hold all threads (`may_take`).
"""

from __future__ import annotations

import heapq
import itertools
import logging
import random
import threading
import time
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from typing import Generic, NamedTuple, TypeGuard, TypeVar

from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, SourceGone, Unavailable
from cinderbank.jobs.job import TRANSFER, no_slot
from cinderbank.kube.client import KubeApi, find_object
from cinderbank.kube.objects import Key, Raw
from cinderbank.logs import logging_about
from cinderbank.runs.quota_reservations import Reservations

log = logging.getLogger(__name__)

K = TypeVar("K", bound=Hashable)

FIRST_RETRY_SECONDS = 1.0
LONGEST_RETRY_SECONDS = 300.0
CONFLICT_SECONDS = 0.5
"""Delay after a Conflict: somebody else changed the object, so it is read again without the back-off of an error."""
CURRENT_POSITIONS = 5
"""The number of waiting objects whose position is kept current. Each costs a status write whenever the line moves."""

Work = Callable[[Key, Raw], float | None]
"""Reconciles an object. Gets its key and the object; returns the seconds until the next tick, or None if only a change
causes one."""


def may_take(held: int, free: int) -> bool:
    """Returns True if a namespace that holds `held` shared slots may take another one: at least as many must be free.

    Of 8 slots the first namespace gets 5, the next one 2 and a third one 1, so a late namespace need not wait until the
    work of the first one has ended.
    """
    return held <= free


@dataclass(slots=True)
class _Entry:
    due_at: float | None = None
    """None: no tick is requested."""
    running: bool = False
    started_at: float = float("-inf")
    failures: int = 0


class WorkQueue(Generic[K]):
    """The keys that are due. Thread-safe. All times are seconds of `clock`."""

    def __init__(
        self,
        threads: int | None = None,
        namespace_of: Callable[[K], Hashable] = lambda key: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`threads` is the number of keys that are processed at once; None sets no limit for a namespace."""
        self._threads = threads
        self._namespace_of = namespace_of
        self._clock = clock
        self._entries: dict[K, _Entry] = {}
        self._later: list[tuple[float, int, K]] = []
        self._due: dict[Hashable, list[tuple[float, int, K]]] = {}
        """By namespace, in the order of their turns. Both have heaps, which can contain outdated requests."""
        self._running: Counter[Hashable] = Counter()
        self._sequence = 0
        self._changed = threading.Condition()
        self._closed = False

    def add(self, key: K, after_seconds: float = 0.0) -> None:
        """Requests a tick. An earlier request stays."""
        with self._changed:
            self._request(key, self._clock() + after_seconds)

    def wake(self, key: K, interval_seconds: float = 1.0) -> None:
        """Requests a tick soon, but not within `interval_seconds` after the start of the last one: for frequent events
        such as the progress of jobs."""
        with self._changed:
            entry = self._entries.get(key, _Entry())
            self._request(key, max(self._clock(), entry.started_at + interval_seconds))

    def remind(self, key: K, after_seconds: float = 0.0) -> None:
        """Requests a tick, unless one is requested already, however late, or running."""
        with self._changed:
            entry = self._entries.get(key)
            if entry is None or (entry.due_at is None and not entry.running):
                self._request(key, self._clock() + after_seconds)

    def take(self) -> K | None:
        """Waits for a key that is due; returns None once the queue is closed."""
        with self._changed:
            while not self._closed:
                key = self.take_due()
                if key is not None:
                    return key
                due_at = self._next_due_at()
                self._changed.wait(None if due_at is None else max(0.0, due_at - self._clock()))
            return None

    def take_due(self) -> K | None:
        """Returns the key that has been due longest in the namespace whose turn it is, and marks it as running; None if
        no key is due, or if every namespace with a due key has its share of threads."""
        with self._changed:
            now = self._clock()
            while self._later and self._later[0][0] <= now:
                row = heapq.heappop(self._later)
                heapq.heappush(self._due.setdefault(self._namespace_of(row[2]), []), row)
            running = self._running.total()
            for namespace in [*self._due]:
                if self._threads is not None and not may_take(self._running[namespace], self._threads - running):
                    continue
                rows = self._due.pop(namespace)
                while rows:
                    due_at, _, key = heapq.heappop(rows)
                    entry = self._entries.get(key)
                    if not _is_current(entry, due_at):
                        continue
                    entry.running, entry.due_at, entry.started_at = True, None, now
                    self._running[namespace] += 1
                    if rows:
                        self._due[namespace] = rows  # its next turn comes after those of all others
                    return key
            return None

    def done(self, key: K, after_seconds: float | None = None) -> None:
        """Records that a tick succeeded. `after_seconds` requests the next one."""
        with self._changed:
            self._entries[key].failures = 0
            self._ended(key, after_seconds)

    def failed(self, key: K) -> float:
        """Records that a tick raised an error. It is retried after a growing delay, which is returned in seconds."""
        with self._changed:
            entry = self._entries[key]
            entry.failures += 1
            delay = min(LONGEST_RETRY_SECONDS, FIRST_RETRY_SECONDS * 2.0 ** min(entry.failures - 1, 20))
            delay *= random.uniform(0.8, 1.2)
            self._ended(key, delay)
            return delay

    def close(self) -> None:
        """Makes every `take` return None. Running ticks end by themselves."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def depth(self) -> int:
        """Returns the number of keys that are due and wait for a thread."""
        with self._changed:
            now, waiting = self._clock(), (each for each in self._entries.values() if not each.running)
            return sum(each.due_at is not None and each.due_at <= now for each in waiting)

    def _request(self, key: K, due_at: float) -> None:
        entry = self._entries.setdefault(key, _Entry())
        if entry.due_at is None or due_at < entry.due_at:
            entry.due_at = due_at
            if not entry.running:
                self._push(key, due_at)
                self._changed.notify()

    def _ended(self, key: K, after_seconds: float | None) -> None:
        namespace = self._namespace_of(key)
        self._running[namespace] -= 1
        if not self._running[namespace]:
            del self._running[namespace]
        entry = self._entries[key]
        entry.running = False
        if after_seconds is not None:
            due_at = self._clock() + after_seconds
            entry.due_at = due_at if entry.due_at is None else min(entry.due_at, due_at)
        if entry.due_at is not None:
            self._push(key, entry.due_at)
        elif entry.failures == 0:
            del self._entries[key]  # an idle object needs no entry
        self._changed.notify()  # also without a request: another key of the namespace may run now

    def _push(self, key: K, due_at: float) -> None:
        self._sequence += 1
        heapq.heappush(self._later, (due_at, self._sequence, key))

    def _next_due_at(self) -> float | None:
        """Returns the time at which the next key becomes due, apart from those that are; None if there is none."""
        while self._later:
            due_at, _, key = self._later[0]
            if _is_current(self._entries.get(key), due_at):
                return due_at
            heapq.heappop(self._later)
        return None


def _is_current(entry: _Entry | None, due_at: float) -> TypeGuard[_Entry]:
    """Returns False if the request was replaced by an earlier one."""
    return entry is not None and not entry.running and entry.due_at == due_at


class Workers(Generic[K]):
    """The worker threads. Each takes a key, calls `work` and returns the key to the queue, also after an error.

    `work` returns the seconds until the next tick, or None. `count` is called with the reason of each error that it raises.
    """

    def __init__(
        self,
        queue: WorkQueue[K],
        work: Callable[[K], float | None],
        threads: int,
        count: Callable[[str], None] = lambda reason: None,
    ) -> None:
        self._count = count
        self._queue = queue
        self._work = work
        # daemon threads: a call of an SDK must not keep the process from ending
        self._threads = [
            threading.Thread(target=self._loop, name=f"tick-{number}", daemon=True) for number in range(threads)
        ]

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def join(self, seconds: float) -> bool:
        """Waits until all threads that were started have ended (after `queue.close()`). Returns False if time ran out."""
        deadline = time.monotonic() + seconds
        for thread in filter(threading.Thread.is_alive, self._threads):
            thread.join(max(0.0, deadline - time.monotonic()))
        return not any(thread.is_alive() for thread in self._threads)

    def alive(self) -> bool:
        return all(thread.is_alive() for thread in self._threads)

    def _loop(self) -> None:
        while (key := self._queue.take()) is not None:
            try:
                after_seconds = self._work(key)
            except CinderbankError as error:
                delay = self._queue.failed(key)
                self._count(error.reason)
                log.warning("%s: %s: %s; next try in %.0f s", key, error.reason, error.message, delay)
            except Exception:
                delay = self._queue.failed(key)
                self._count(BrokenInvariant.default_reason)
                log.exception("%s: %s; next try in %.0f s", key, BrokenInvariant.default_reason, delay)
            else:
                self._queue.done(key, after_seconds)


class RunQueue:
    """The order in which backups and restores begin to create resources in a cloud. Thread-safe.

    Objects of one kind and namespace that name the same credentials and bank form a line, oldest first. So a cloud or a
    bank that is down delays only those that need it. After a restart the lines are rebuilt from the statuses.

    The members of a set that hold their snapshots come before all others that wait, and one that waits for `quota` keeps
    its position but not its turn. So whoever holds quota gets a turn, and frees it.

    For each backup that only waits until its volume is detached, one more gets a turn, so that the kubelet's waits overlap.
    That at most doubles the number of those that have resources.
    """

    def __init__(self, slots: int, wake: Callable[[Key], None]) -> None:
        self.quota = Reservations(wake)
        self._slots = slots
        self._wake = wake
        self._lines: dict[Hashable, list[_Place]] = {}
        self._places: dict[Key, _Place] = {}
        self._sizes_gib: dict[Key, int] = {}
        self._detaching: set[Key] = set()
        self._arrivals = itertools.count()
        self._lock = threading.RLock()

    def enter(self, key: Key, raw: Raw, *, has_turn: bool = False) -> None:
        """Puts an object into its line. If it is in the line already, it keeps its position, or its turn."""
        name, status = _line_of(key, raw), raw.get("status") or {}
        with self._lock:
            self._sizes_gib[key] = (status.get("source") or {}).get("sizeGiB", 0)
            if (old := self._places.get(key)) is not None:
                has_turn = has_turn or not (old.waits or self.quota.is_waiting(key))
                if has_turn != old.waits:
                    return
                self._remove(old)
            created = raw["metadata"].get("creationTimestamp", "")
            arrival = next(self._arrivals) if old is None else old.arrival
            holds_nothing = not ("set" in status and "snapshotTime" in status)
            place = self._places[key] = _Place(not has_turn, holds_nothing, created, arrival, key, name)
            insort(line := self._lines.setdefault(name, []), place)
            if old is not None and place.waits:
                for each in line[: self._slots + self._spare(line)]:
                    if each.waits and not each.holds_nothing:
                        self._wake(each.key)

    def take(self, key: Key, raw: Raw, at_once: int) -> Unavailable | None:
        """Returns why the object must wait. None: it has its turn, until `leave`."""
        with self._lock:
            self.enter(key, raw)
            place = self._places[key]
            line = self._lines[place.line]
            position = bisect_left(line, place) + 1 - at_once - min(self._spare(line), at_once)
            if place.waits and position > 0:
                return no_slot(TRANSFER, position, f"{at_once} run at once; nothing is created in the cloud meanwhile")
            self.enter(key, raw, has_turn=True)
            return None

    def detaches(self, key: Key) -> None:
        """Notes that an object with its turn has no work left but its clean-up, and wakes the next ones."""
        with self._lock:
            if key in self._places and key not in self._detaching:
                self._detaching.add(key)
                self._wake_next(self._lines[self._places[key].line])

    def count(self, key: Key, raw: Raw) -> int:
        """The number of objects in the line of this one, with or without their turn."""
        with self._lock:
            return len(self._lines.get(_line_of(key, raw), ())) + (key not in self._places)

    def older(self, key: Key, raw: Raw) -> dict[Key, int]:
        """The backups in the line of this one that were not created later, with their GiB (0 if not known yet)."""
        created = raw["metadata"].get("creationTimestamp", "")
        with self._lock:
            line = self._lines.get(_line_of(key, raw), ())
            return {each.key: self._sizes_gib[each.key] for each in line if each.created <= created}

    def leave(self, key: Key) -> None:
        """Takes an object out of its line, and wakes the next ones."""
        with self._lock:
            if key in self._places:
                del self._sizes_gib[key]
                self._detaching.discard(key)
                self._wake_next(self._remove(self._places.pop(key)))

    def _wake_next(self, line: list[_Place]) -> None:
        for each in line[: self._slots + self._spare(line) + CURRENT_POSITIONS]:
            if each.waits:
                self._wake(each.key)

    def _spare(self, line: list[_Place]) -> int:
        """How many of those that have their turn only detach."""
        return sum(each.key in self._detaching for each in itertools.takewhile(lambda each: not each.waits, line))

    def _remove(self, place: _Place) -> list[_Place]:
        """Returns the rest of its line."""
        line = self._lines[place.line]
        del line[bisect_left(line, place)]
        return line or self._lines.pop(place.line)


def _line_of(key: Key, raw: Raw) -> Hashable:
    spec = raw["spec"]
    bank = spec["source"].get("bank", spec).get("bankRef")
    return key.kind, key.namespace, repr((spec["cloudCredentialsRef"], bank))


class _Place(NamedTuple):
    waits: bool
    holds_nothing: bool
    created: str
    arrival: int
    key: Key
    line: Hashable


def reconcile(key: Key, api: KubeApi, works: Mapping[str, Work], on_gone: Callable[[Key], None]) -> float | None:
    """Runs one tick for one object: reads it and calls the reconciler of its kind, whose result it returns.

    Raises what requests to the API server raise; the queue then retries.
    """
    with logging_about(kind=key.kind, namespace=key.namespace, name=key.name, uid=key.uid):
        raw = find_object(api, key)
        if raw is None:
            on_gone(key)
            return None
        try:
            return works[key.kind](key, raw)
        except Conflict as error:
            return error.retry_after_seconds or CONFLICT_SECONDS
        except SourceGone as error:
            log.debug("the object is gone: %s", error.message)
            return CONFLICT_SECONDS
