"""The work queue: which custom resources are due, the threads that reconcile them, and the order of backups.

Guarantees: a key is never processed twice at the same time. A key that is added while it is processed is processed
again. Of several due times the earliest counts, and no request is dropped. Namespaces are served round-robin, however
many keys each has, and none can hold all threads (`is_within_share`). Within a namespace, the key that has been due
longest comes first, except that a key may take up to `MAX_STEPS_IN_A_ROW` steps ahead of the others.
"""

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
from typing import NamedTuple, TypeGuard

from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, SourceGone, Unavailable
from cinderbank.jobs.job import RETRY_SECONDS, TRANSFER, no_slot_error
from cinderbank.kube.client import KubeApi, find_object
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Key, Raw
from cinderbank.kube.shared_slots import SharedSlots
from cinderbank.logs import log_context
from cinderbank.runs.quota_reservations import Reservations
from cinderbank.runs.reconcile import AFTER_EFFECT_SECONDS
from cinderbank.runs.retry import NO_TRANSFER_SLOT

log = logging.getLogger(__name__)


FIRST_RETRY_SECONDS = 1.0
MAX_RETRY_SECONDS = 300.0
CONFLICT_SECONDS = 0.5
"""Delay after a Conflict: somebody else changed the object, so it is read again without the back-off of an error."""
MAX_STEPS_IN_A_ROW = 10
"""A run that can go on at once does so while its reads are recent (docs/adr/0067). Behind hundreds of other runs, it
would have to read everything again for each step. The limit keeps a run that never waits from starving the others."""
MAX_UPDATED_POSITIONS = 5
"""This many waiting objects show their current position. Each costs a status write whenever the queue moves."""

Work = Callable[[Key, Raw], float | None]
"""Reconciles an object. Returns the seconds until the next reconciliation, or None to wait for a change."""


def is_within_share(held: int, free: int) -> bool:
    """Return True if a namespace that holds `held` shared slots may take another one. Of 8 slots the first namespace
    gets 5, the next 2 and a third 1, so a late namespace need not wait until the work of the first has ended."""
    return held <= free


@dataclass(slots=True)
class _Entry:
    due_at: float | None = None
    """None: no reconciliation is requested."""
    running: bool = False
    started_at: float = float("-inf")
    failures: int = 0
    steps_in_a_row: int = 0
    """How often in a row the key has asked to go on at once. Above 0, it is ahead of the others of its namespace."""


class _Due(NamedTuple):
    """Sorts the requests that are due. False comes first."""

    waits_its_turn: bool
    due_at: float
    sequence: int


class WorkQueue[K: Hashable]:
    """The keys that are due. Thread-safe. All times are seconds of `clock`."""

    def __init__(
        self,
        threads: int | None = None,
        namespace_of: Callable[[K], Hashable] = lambda key: None,
        clock: Callable[[], float] = time.monotonic,
        goes_on_at_once: Callable[[K, float], bool] = lambda key, after_seconds: False,
    ) -> None:
        """`threads` is the number of keys that are processed at once; None sets no limit for a namespace.
        `goes_on_at_once` returns True if the delay that a reconciliation has asked for only separates two steps."""
        self._goes_on_at_once = goes_on_at_once
        self._threads = threads
        self._namespace_of = namespace_of
        self._clock = clock
        self._entries: dict[K, _Entry] = {}
        self._later: list[tuple[float, int, K]] = []
        self._due: dict[Hashable, list[tuple[_Due, K]]] = {}
        """A heap for each namespace, in round-robin order. Like `_later`, it can contain outdated requests."""
        self._running: Counter[Hashable] = Counter()
        self._sequence = 0
        self._changed = threading.Condition()
        self._closed = False

    def add(self, key: K, after_seconds: float = 0.0) -> None:
        """Request a reconciliation. A request for an earlier time takes precedence."""
        with self._changed:
            self._schedule(key, self._clock() + after_seconds)

    def wake(self, key: K, interval_seconds: float = 1.0) -> None:
        """Request a reconciliation for a frequent event, no sooner than `interval_seconds` after the last began."""
        with self._changed:
            entry = self._entries.get(key, _Entry())
            self._schedule(key, max(self._clock(), entry.started_at + interval_seconds))

    def remind(self, key: K, after_seconds: float = 0.0) -> None:
        """Request a reconciliation, unless one is running or already requested, however late."""
        with self._changed:
            entry = self._entries.get(key)
            if entry is None or (entry.due_at is None and not entry.running):
                self._schedule(key, self._clock() + after_seconds)

    def take(self) -> K | None:
        """Wait for a key that is due and take it. Return None once the queue is closed."""
        with self._changed:
            while not self._closed:
                key = self.take_due()
                if key is not None:
                    return key
                due_at = self._next_due_at()
                self._changed.wait(None if due_at is None else max(0.0, due_at - self._clock()))
            return None

    def take_due(self) -> K | None:
        """Take the first due key of the next namespace that is within its share of threads; None if there is none."""
        with self._changed:
            now = self._clock()
            while self._later and self._later[0][0] <= now:
                due_at, sequence, key = heapq.heappop(self._later)
                waits_its_turn = not self._entries.get(key, _Entry()).steps_in_a_row
                due = _Due(waits_its_turn, due_at, sequence)
                heapq.heappush(self._due.setdefault(self._namespace_of(key), []), (due, key))
            running = self._running.total()
            for namespace in [*self._due]:
                if self._threads is not None and not is_within_share(self._running[namespace], self._threads - running):
                    continue
                rows = self._due.pop(namespace)
                while rows:
                    due, key = heapq.heappop(rows)
                    entry = self._entries.get(key)
                    if not _is_current(entry, due.due_at):
                        continue
                    entry.running, entry.due_at, entry.started_at = True, None, now
                    self._running[namespace] += 1
                    if rows:
                        self._due[namespace] = rows  # move the namespace to the end
                    return key
            return None

    def done(self, key: K, after_seconds: float | None = None) -> None:
        """Record that a reconciliation succeeded. `after_seconds` requests the next one."""
        with self._changed:
            entry = self._entries[key]
            entry.failures = 0
            goes_on = after_seconds is not None and self._goes_on_at_once(key, after_seconds)
            if goes_on and entry.steps_in_a_row < MAX_STEPS_IN_A_ROW:
                entry.steps_in_a_row += 1
            else:
                entry.steps_in_a_row = 0
            self._finish(key, after_seconds)

    def failed(self, key: K) -> float:
        """Record that a reconciliation raised an error, and return the seconds of back-off until its retry."""
        with self._changed:
            entry = self._entries[key]
            entry.failures += 1
            entry.steps_in_a_row = 0
            delay = min(MAX_RETRY_SECONDS, FIRST_RETRY_SECONDS * 2.0 ** min(entry.failures - 1, 20))
            delay *= random.uniform(0.8, 1.2)
            self._finish(key, delay)
            return delay

    def close(self) -> None:
        """Make every `take` return None. Running reconciliations end by themselves."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def depth(self) -> int:
        """Return the number of keys that are due and wait for a thread."""
        with self._changed:
            now, waiting = self._clock(), (each for each in self._entries.values() if not each.running)
            return sum(each.due_at is not None and each.due_at <= now for each in waiting)

    def _schedule(self, key: K, due_at: float) -> None:
        entry = self._entries.setdefault(key, _Entry())
        if entry.due_at is None or due_at < entry.due_at:
            entry.due_at = due_at
            if not entry.running:
                self._push(key, due_at)
                self._changed.notify()

    def _finish(self, key: K, after_seconds: float | None) -> None:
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
        """Return when the next key becomes due, ignoring those that already are; None if there is none."""
        while self._later:
            due_at, _, key = self._later[0]
            if _is_current(self._entries.get(key), due_at):
                return due_at
            heapq.heappop(self._later)
        return None


def _is_current(entry: _Entry | None, due_at: float) -> TypeGuard[_Entry]:
    """Return False if the request was replaced by an earlier one."""
    return entry is not None and not entry.running and entry.due_at == due_at


class Workers[K: Hashable]:
    """The worker threads. Each takes a key, calls `work` and returns the key to the queue, also after an error. `work`
    returns the seconds until the next reconciliation, or None. `count` gets the reason of each of its errors."""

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
        """Wait for the started threads to end after `queue.close()`. Return False on a timeout."""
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

    Objects of one kind and namespace that name the same credentials and bank form a queue, oldest first. So a cloud or
    a bank that is down delays only those that need it. After a restart the queues are rebuilt from the statuses.

    The members of a set that hold their snapshots come before all others that wait, and one that waits for `quota` keeps
    its position but not its slot. So every run that holds quota gets a slot, and can free that quota.

    For each backup that only waits until its volume is detached, one more gets a slot, so that the kubelet's waits
    overlap. That at most doubles the number of runs that have resources.

    The namespaces of a ClusterBackupBank also share twice as many slots as one has. Otherwise every PVC of the cluster
    would have a temporary volume at the same time.
    """

    def __init__(self, slots: int, wake: Callable[[Key], None], has_teams: Callable[[], bool] = lambda: False) -> None:
        """`has_teams` returns True while the cluster has a ClusterBackupBank. Namespaces then share the quota."""
        self.quota = Reservations(wake, team_of=lambda key: key.namespace if has_teams() else "")
        self._slots = slots
        self._wake = wake
        self._queues: dict[Hashable, list[_QueuedRun]] = {}
        self._runs: dict[Key, _QueuedRun] = {}
        self._sizes_gib: dict[Key, int] = {}
        self._detaching: set[Key] = set()
        self._shared: dict[tuple[str, str], SharedSlots] = {}
        self._arrivals = itertools.count()
        self._lock = threading.RLock()

    def enter(self, key: Key, raw: Raw, *, has_turn: bool = False) -> None:
        """Add an object to its queue, with a slot if `has_turn`. One that is queued keeps its position or slot."""
        queue_key, status = _queue_key(key, raw), raw.get("status") or {}
        with self._lock:
            self._sizes_gib[key] = (status.get("source") or {}).get("sizeGiB", 0)
            if (old := self._runs.get(key)) is not None:
                has_turn = has_turn or not (old.waits or self.quota.is_waiting(key))
                if has_turn != old.waits:
                    return
                self._remove(old)
                if not has_turn:
                    self._release_shared(old)
            created = raw["metadata"].get("creationTimestamp", "")
            arrival = next(self._arrivals) if old is None else old.arrival
            holds_nothing = not ("set" in status and "snapshotTime" in status)
            shared = None
            if cluster_bank := raw["spec"]["cloudCredentialsRef"].get("clusterBank"):
                shared = self._shared.setdefault((key.kind, cluster_bank), SharedSlots(2 * self._slots))
                if has_turn:
                    shared.hold(key)
            run = self._runs[key] = _QueuedRun(not has_turn, holds_nothing, created, arrival, key, queue_key, shared)
            insort(queue := self._queues.setdefault(queue_key, []), run)
            if old is not None and run.waits:
                for each in queue[: self._slots + self._count_detaching(queue)]:
                    if each.waits and not each.holds_nothing:
                        self._wake(each.key)

    def take(self, key: Key, raw: Raw, at_once: int) -> Unavailable | None:
        """Take one of `at_once` slots until `leave` and return None, or return why the object must wait."""
        with self._lock:
            self.enter(key, raw)
            run = self._runs[key]
            queue = self._queues[run.queue_key]
            position = bisect_left(queue, run) + 1 - at_once - min(self._count_detaching(queue), at_once)
            if run.waits and position > 0:
                self._release_shared(run)
                return no_slot_error(
                    TRANSFER, position, f"{at_once} run at once; nothing is created in the cloud meanwhile"
                )
            if run.waits and run.shared is not None and not run.shared.request(key):
                message = "in the queue of the whole cluster; nothing is created in the cloud meanwhile"
                return Unavailable(message, reason=NO_TRANSFER_SLOT, retry_after_seconds=RETRY_SECONDS)
            self.enter(key, raw, has_turn=True)
            return None

    def detaches(self, key: Key) -> None:
        """Record that an object with a slot has only its clean-up left, and wake the next objects."""
        with self._lock:
            if key in self._runs and key not in self._detaching:
                self._detaching.add(key)
                self._wake_next(self._queues[self._runs[key].queue_key])

    def count(self, key: Key, raw: Raw) -> int:
        """Return the length of this object's queue, including itself and the objects that have a slot."""
        with self._lock:
            return len(self._queues.get(_queue_key(key, raw), ())) + (key not in self._runs)

    def older(self, key: Key, raw: Raw) -> dict[Key, int]:
        """Return the backups in this one's queue that were not created later, with their GiB (0 if unknown)."""
        created = raw["metadata"].get("creationTimestamp", "")
        with self._lock:
            queue = self._queues.get(_queue_key(key, raw), ())
            return {each.key: self._sizes_gib[each.key] for each in queue if each.created <= created}

    def leave(self, key: Key) -> None:
        with self._lock:
            if key in self._runs:
                del self._sizes_gib[key]
                self._detaching.discard(key)
                self._release_shared(self._runs[key])
                self._wake_next(self._remove(self._runs.pop(key)))

    def _release_shared(self, run: _QueuedRun) -> None:
        for key in run.shared.release(run.key) if run.shared else ():
            self._wake(key)

    def _wake_next(self, queue: list[_QueuedRun]) -> None:
        for each in queue[: self._slots + self._count_detaching(queue) + MAX_UPDATED_POSITIONS]:
            lacks_shared_slot = each.shared is not None and each.shared.is_waiting(each.key)
            if each.waits and not lacks_shared_slot:  # `_release_shared` wakes the others
                self._wake(each.key)

    def _count_detaching(self, queue: list[_QueuedRun]) -> int:
        """Count the runs that have a slot but only wait for their volume to be detached."""
        return sum(each.key in self._detaching for each in itertools.takewhile(lambda each: not each.waits, queue))

    def _remove(self, run: _QueuedRun) -> list[_QueuedRun]:
        """Remove a run from its queue, and return the rest of that queue."""
        queue = self._queues[run.queue_key]
        del queue[bisect_left(queue, run)]
        return queue or self._queues.pop(run.queue_key)


def _queue_key(key: Key, raw: Raw) -> Hashable:
    spec = raw["spec"]
    bank = spec["source"].get("bank", spec).get("bankRef")
    return key.kind, key.namespace, repr((spec["cloudCredentialsRef"], bank))


class _QueuedRun(NamedTuple):
    waits: bool
    holds_nothing: bool
    created: str
    arrival: int
    key: Key
    queue_key: Hashable
    shared: SharedSlots | None


def is_between_steps(key: Key, after_seconds: float) -> bool:
    """Return True for a backup or restore that has taken a step, and waits for nothing before its next one."""
    return key.kind in (VOLUME_BACKUP, VOLUME_RESTORE) and after_seconds <= AFTER_EFFECT_SECONDS


def reconcile(
    key: Key, api: KubeApi, works: Mapping[str, Work], on_gone: Callable[[Key], None], known: Raw | None = None
) -> float | None:
    """Read an object unless it is `known`, and return the result of its kind's reconciler. Raises API errors, which the
    queue retries."""
    with log_context(kind=key.kind, namespace=key.namespace, name=key.name, uid=key.uid):
        raw = known or find_object(api, key)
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
