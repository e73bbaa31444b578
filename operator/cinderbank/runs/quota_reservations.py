"""Keeps the reservations of quota of all runs of this process, by project, and the order of those that wait for one.

No run gets quota that an earlier run waits for, so small runs cannot starve a large one. Only the first in that order
reads the quota; the others are woken. Nothing is stored: after a restart the statuses show what has begun.
`runs/quota.py` has the calculations, and `runs/quota_order.py` the order.
"""

import itertools
import math
import threading
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.facts import FreeQuota
from cinderbank.runs.quota import (
    QUOTA_CACHE_TTL,
    UNKNOWN_QUOTA,
    Allocation,
    QueuedShortage,
    QuotaNeed,
    QuotaRequest,
    QuotaState,
    Shortage,
    find_shortage,
    held_amounts,
    needed_amounts,
)
from cinderbank.runs.quota_order import Candidate, QuotaOrder, team_shares

WAITER_TIMEOUT = timedelta(minutes=15)
"""A run that has not repeated its request for this long loses its place in the queue."""
RELEASE_LAG = timedelta(seconds=10)
"""Cinder frees quota a moment after the resource has disappeared."""


@dataclass(slots=True, eq=False)
class _RunEntry:
    state: QuotaState
    age: tuple[str, int]
    is_granted: bool = False
    """True if its volume is reserved."""
    previous: tuple[QuotaNeed | None, bool, tuple[str, ...]] = (None, False, ())
    """Its need, whether it waited, and whom it led, after its last reconciliation. Within one, these may change and
    change back."""

    @property
    def need(self) -> QuotaNeed:
        need = self.state.need
        return replace(need, volume=Allocation.WANTED) if self.is_granted and need.volume is Allocation.LATER else need

    @property
    def is_active(self) -> bool:
        return (self.is_granted or self.state.has_begun) and not self.state.is_stuck

    @property
    def group(self) -> tuple[bool, bool]:
        return not self.state.has_begun, not self.state.need.stays


@dataclass(frozen=True, slots=True)
class _QuotaWaiter:
    wants: frozenset[str]
    lacks: frozenset[str]
    requested_at: datetime

    def is_stale(self, now: datetime) -> bool:
        return abs(now - self.requested_at) > WAITER_TIMEOUT


@dataclass(slots=True)
class _ProjectQuota[K: Hashable]:
    team_of: Callable[[K], str]
    entries: dict[K, _RunEntry] = field(default_factory=dict)
    waiters: dict[K, _QuotaWaiter] = field(default_factory=dict)
    ended: list[tuple[datetime, QuotaNeed]] = field(default_factory=list)
    reading: tuple[datetime, FreeQuota | None] | None = None
    order: QuotaOrder[K] = field(default_factory=QuotaOrder)

    @property
    def last_quota(self) -> FreeQuota:
        return (self.reading and self.reading[1]) or UNKNOWN_QUOTA

    def active_needs(self, excluded: K | None = None, members: Sequence[str] = ()) -> dict[K, QuotaNeed]:
        """Return the needs of the begun runs, except `excluded` and `members`. A set begins with its leader."""
        led_ids = {member for each in self.entries.values() for member in each.state.leads}
        return {
            key: each.need.with_volume(Allocation.LATER) if key in self.waiters else each.need
            for key, each in self.entries.items()
            if (each.is_active or (each.state.backup_id in led_ids and not each.state.is_stuck))
            and key != excluded
            and each.state.backup_id not in members
        }

    def iter_waiters(self) -> Iterator[tuple[K, frozenset[str]]]:
        """Yield the waiting runs in order, each with those of its quotas that an earlier run waits for."""
        lacking = frozenset[str]()
        for key in self.in_order(self.waiters):
            yield key, lacking & self.waiters[key].wants
            lacking |= self.waiters[key].lacks

    def in_order(self, keys: Collection[K]) -> list[K]:
        """Sort all waiting runs, and possibly one that requests quota now."""
        candidates = [Candidate(key, self.team_of(key), self.entries[key].group, self.entries[key].age) for key in keys]
        has_several_teams = len({each.team for each in candidates}) > 1
        return self.order.sort(candidates, self._shares() if has_several_teams else {})

    def record_grant(self, key: K, wants: frozenset[str]) -> None:
        group = self.entries[key].group
        competing = (other for other, waiter in self.waiters.items() if waiter.lacks & wants)
        self.order.record_grant(key, {other for other in competing if self.entries[other].group == group})

    def _shares(self) -> dict[str, float]:
        needs: dict[str, list[QuotaNeed]] = {}
        for key, need in self.active_needs().items():
            needs.setdefault(self.team_of(key), []).append(need)
        shares = team_shares(needs, self.last_quota)
        for key, entry in self.entries.items():
            if entry.state.has_yielded:  # it holds nothing now, and would at once take back what it gave up
                shares[self.team_of(key)] = math.inf
        return shares


class Reservations[K: Hashable]:
    """Thread-safe quota reservations. No cloud request holds the lock. `wake` requeues a run; it must not call back.
    `team_of` names the team of a run. By default all runs belong to one."""

    def __init__(self, wake: Callable[[K], None], team_of: Callable[[K], str] = lambda key: "") -> None:
        self._wake = wake
        self._team_of = team_of
        self._projects: dict[str, _ProjectQuota[K]] = {}
        self._ages: dict[K, tuple[str, int]] = {}
        self._arrivals = itertools.count()
        self._lock = threading.Lock()

    def knows(self, key: K) -> bool:
        with self._lock:
            return key in self._ages

    def is_waiting(self, key: K) -> bool:
        with self._lock:
            return any(key in each.waiters for each in self._projects.values())

    def is_wanted(self, key: K, members: Sequence[str], now: datetime) -> bool:
        """Return True if another team waits for a quota of which the `members` of this run's set hold something."""
        team = self._team_of(key)
        with self._lock:
            for project in self._projects.values():
                lacks = set[str]()
                for other, waiter in project.waiters.items():
                    if self._team_of(other) != team and not waiter.is_stale(now):
                        lacks |= waiter.lacks
                if not lacks:
                    continue
                active = project.active_needs()
                needs = [need for each, need in active.items() if project.entries[each].state.backup_id in members]
                if lacks & held_amounts(needs, project.last_quota).keys():
                    return True
            return False

    def see(self, key: K, standings: Mapping[str, QuotaState], now: datetime, created: str = "") -> None:
        """Store a run's quota state in each project, after each reconciliation. `created` sorts runs by age."""
        by_name = {_project_key(project): state for project, state in standings.items()}
        with self._lock:
            self._ages.setdefault(key, (created, next(self._arrivals)))
            for name in [name for name, each in self._projects.items() if key in each.entries and name not in by_name]:
                self._remove(key, name, now)
            for name, state in by_name.items():
                project = self._store(key, name, state)
                entry = project.entries[key]
                old = entry.previous
                entry.previous = entry.need if entry.is_active else None, key in project.waiters, state.leads
                if old != entry.previous:
                    self._wake_first(project)

    def forget(self, key: K, now: datetime) -> None:
        self.see(key, {}, now)
        with self._lock:
            self._ages.pop(key, None)

    def ask(self, key: K, question: QuotaRequest) -> Shortage | None:
        """Reserve the requested quota for the run and return None, or return the shortage that prevents it."""
        if question.is_optional:
            return self._ask_optional(key, question)
        state, now, needs = question.quota_state, question.now, question.asked
        with self._lock:
            self._ages.setdefault(key, ("", next(self._arrivals)))
            project = self._store(key, _project_key(question.project), replace(state, leads=()))
            entry, last = project.entries[key], project.reading
            if entry.is_granted and not state.has_begun:
                return None
            wants = frozenset(needed_amounts(needs, project.last_quota))
            if not question.was_too_small and (blocked := self._enqueue(project, key, question, wants)):
                return blocked
            before = project.active_needs(key, state.leads)
            if question.was_too_small and last is not None and abs(now - last[0]) < QUOTA_CACHE_TTL:
                found = _shortage_for(project, entry, question, last[1], needs, before)
                if found is not None and not found.passes:
                    return found
        quota = question.read()
        with self._lock:
            project.reading = now, quota
            running = {**project.active_needs(key, state.leads), **_with_grants(project, before)}
            found = _shortage_for(project, entry, question, quota, needs, running)
            if found is None and not entry.is_granted:
                project.record_grant(key, wants)
            entry.is_granted = found is None and not question.members
            if found is None:
                entry.state = state
            old = project.waiters.pop(key, None)
            if found is not None and found.passes:
                project.waiters[key] = _QuotaWaiter(wants | found.quotas, found.quotas, now)
            if old is not None and old.lacks - (found.quotas if found is not None and found.passes else frozenset()):
                self._wake_first(project)
            return found

    def _ask_optional(self, key: K, question: QuotaRequest) -> Shortage | None:
        """Grant what the other runs have not reserved, without a place in the queue."""
        with self._lock:
            self._ages.setdefault(key, ("", next(self._arrivals)))
            others = self._store(key, _project_key(question.project), question.quota_state).active_needs(key)
        # A volume that is not granted yet waits for the quota that this run gives back.
        reserved = [
            each.with_volume(Allocation.NONE) if each.volume is Allocation.LATER else each for each in others.values()
        ]
        return find_shortage(question.read(), question.asked, reserved)

    def _enqueue(
        self, project: _ProjectQuota[K], key: K, request: QuotaRequest, wants: frozenset[str]
    ) -> QueuedShortage | None:
        """Queue the run and return a shortage if an earlier run waits for the same quota. Drop stale waiters."""
        if project.entries[key].is_granted:
            return None
        for other, waiter in [*project.waiters.items()]:
            was_leader = project.entries[other].state.backup_id in request.quota_state.leads
            if other != key and (was_leader or waiter.is_stale(request.now)):
                del project.waiters[other]
        queue = project.in_order({*project.waiters, key})
        ahead = queue[: queue.index(key)]
        lacks = set[str]()
        for other in ahead:
            lacks |= project.waiters[other].lacks & wants
        if not lacks:
            return None
        project.waiters[key] = _QuotaWaiter(wants, frozenset(lacks), request.now)
        message = f"an earlier backup or restore of the project waits for quota {', '.join(sorted(lacks))}"
        if request.quota_state.has_begun:  # runs/wait_limits.py sees by the message that the queue moves
            message += f" ({len(ahead)} ahead)"
        return QueuedShortage(frozenset(lacks), message, passes=True)

    def _store(self, key: K, name: str, state: QuotaState) -> _ProjectQuota[K]:
        project = self._projects.setdefault(name, _ProjectQuota(self._team_of))
        entry = project.entries.setdefault(key, _RunEntry(state, self._ages[key]))
        if entry.state.need.volume is Allocation.NONE and state.need.volume is not Allocation.NONE:
            entry.is_granted = False  # the backup has given up Ceph, and only its snapshot was reserved
        entry.state = state
        is_ending = Allocation.LEAVING in (state.need.snapshot, state.need.volume)
        if is_ending or state.is_stuck or ((state.has_error or state.is_queued) and not state.has_begun):
            entry.is_granted = False
        if is_ending or state.has_error:
            project.waiters.pop(key, None)
        return project

    def _remove(self, key: K, name: str, now: datetime) -> None:
        project = self._projects[name]
        entry, waiter = project.entries.pop(key), project.waiters.pop(key, None)
        temporary = entry.need.temporary_part
        if entry.is_active and Allocation.LEAVING in (temporary.snapshot, temporary.volume):
            project.ended = [*(each for each in project.ended if abs(now - each[0]) < RELEASE_LAG), (now, temporary)]
        if entry.is_active or waiter is not None:
            self._wake_first(project)
        if not project.entries:
            del self._projects[name]

    def _wake_first(self, project: _ProjectQuota[K]) -> None:
        for key, blocked in project.iter_waiters():
            if not blocked:
                self._wake(key)


def _with_grants[K: Hashable](project: _ProjectQuota[K], before: Mapping[K, QuotaNeed]) -> dict[K, QuotaNeed]:
    """Return the needs from before the quota was read, with the volumes that other threads were granted since."""
    granted = {key for key in before if key in project.entries and project.entries[key].is_granted}
    return {
        key: replace(need, volume=Allocation.WANTED) if key in granted and need.volume is Allocation.LATER else need
        for key, need in before.items()
    }


def _shortage_for[K: Hashable](
    project: _ProjectQuota[K],
    entry: _RunEntry,
    request: QuotaRequest,
    quota: FreeQuota | None,
    needs: Sequence[QuotaNeed],
    running: Mapping[K, QuotaNeed],
) -> Shortage | None:
    others = [*running.values(), *(need for at, need in project.ended if abs(request.now - at) < RELEASE_LAG)]
    if not request.quota_state.has_begun:
        return find_shortage(quota, needs, others, may_try=request.may_try, was_too_small=request.was_too_small)
    if entry.is_granted and find_shortage(quota, needs) is None:
        return None
    # The run requests the shared volume quota. Others that wait for it free nothing first, but may take a snapshot.
    others = [
        replace(each, volume=Allocation.NONE) if each.volume is Allocation.LATER else each
        for each in others
        if each.volume is not Allocation.LATER or each.snapshot is Allocation.WANTED
    ]
    return find_shortage(quota, needs, others)


def _project_key(project: str) -> str:
    """Normalize the Keystone URL in `project`, which Secrets may spell differently. The URL stays part of the key,
    because any Keystone can report any project ID."""
    return project.lower().rstrip("/").removesuffix("/v3")
