"""Feeds the operator's watches and its periodic list, at once or as late and as incompletely as a real cluster may.

Each kind has its own connection. Its events arrive in order, but late, and some twice. If it breaks for too long, the API
server answers 410 Gone, and the watch starts from a new list: that skips versions and reports no deletions. The periodic
list runs beside the watches, so either can overtake the other. A GET or LIST is current when it is answered, because the
operator never sends a resourceVersion with it.
"""

import math
import random
from collections import Counter, deque
from typing import NamedTuple

from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.kube.objects import key_of
from cinderbank.kube.optional_watch import OptionalWatch
from cinderbank.kube.paths import kind_path
from cinderbank.kube.summaries import summarize

KOPF_KINDS = [each for each in RESOURCES if each.watched]

USUAL_LAG_SECONDS = 0.3
LONG_LAG_SECONDS = 8
OUTAGE_SECONDS = 15
LIST_SECONDS = 5
"""These four are upper limits. The events of one_team/stale_watch_events.py stop the watches for minutes."""
CHANCES = {"long lag": 0.03, "repeat": 0.03, "outage": 0.01, "periodic list": 0.004}
"""For each event."""


class Staleness:
    """Draws the faults of all watches of one simulation, and counts what the operator has got."""

    def __init__(self, seed):
        self.rng = random.Random(f"watches {seed}")
        self.seen = Counter()

    def happens(self, fault):
        return self.rng.random() < CHANCES[fault]

    def delay(self, max_seconds):
        return self.rng.uniform(0, max_seconds)

    def stall(self, seconds):
        return seconds


class NoStaleness:
    """Every event arrives before the next reconciliation."""

    def __init__(self):
        self.seen = Counter()

    def happens(self, fault):
        return False

    def delay(self, max_seconds):
        return 0

    def stall(self, seconds):
        return 0


class Event(NamedTuple):
    arrives_at: float
    change: str
    path: str
    raw: dict


class Connection:
    """The API server's end of one `ListWatch`."""

    def __init__(self, site, client):
        self.site = site
        self.client = client
        self.events = deque()
        self.silent_until = 0
        self.is_open = False
        """False until the client has listed, and from when its resourceVersion has expired."""
        self.has_listed = False

    def due_at(self):
        if not self.is_open:
            return self.silent_until
        if self.events:
            return max(self.silent_until, self.events[0].arrives_at)
        return math.inf

    def send(self, change, path, raw):
        if not self.has_listed:
            return
        staleness = self.site.staleness
        max_seconds = LONG_LAG_SECONDS if staleness.happens("long lag") else USUAL_LAG_SECONDS
        self.events.append(Event(self.site.clock.seconds + staleness.delay(max_seconds), change, path, raw))
        if self.is_open and staleness.happens("outage"):
            self.interrupt(staleness.delay(OUTAGE_SECONDS), expires=True)

    def interrupt(self, seconds, expires):
        self.silent_until = max(self.silent_until, self.site.clock.seconds + seconds)
        if expires:
            self.is_open = False

    def work(self):
        retry_seconds = self.client.run_once()
        if not self.is_open:
            self.silent_until = self.site.clock.seconds + self.site.staleness.stall(retry_seconds)

    def reopen(self):
        """A list replaces the events that have not arrived."""
        seen = self.site.staleness.seen
        if self.has_listed:
            seen["relist"] += 1
        for event in self.events:
            current = self.site.kube.objects.get(event.path)
            if event.change == "DELETED":
                seen["missed replacement" if current else "missed deletion"] += 1
            elif current is not event.raw:
                seen["skipped version"] += 1
        self.events.clear()
        self.is_open = True
        self.has_listed = True

    def arrivals(self):
        """Yields the events that are due, and then ends like a watch at its timeout."""
        if not self.is_open:
            raise SourceGone("too old resource version", status_code=410)
        staleness = self.site.staleness
        while self.events and self.due_at() <= self.site.clock.seconds:
            event = self.events.popleft()
            yield event.change, event.raw
            if staleness.happens("repeat"):
                staleness.seen["repeat"] += 1
                yield event.change, event.raw


class Watches:
    """Does the work of the threads that watch and list for one operator process."""

    def __init__(self, site, operator):
        self.site = site
        self.operator = operator
        # kopf needs an event loop and sockets. Its `continuous_watch` does what OptionalWatch does: after a 410 it
        # passes on the objects of a new list, and says nothing about those that are gone.
        api = operator._context.api
        for_kopf = [OptionalWatch(api, kind_path(each.kind, None), operator._on_event) for each in KOPF_KINDS]
        clients = [*for_kopf, *operator._list_watches()]
        self.connections = {_plural(each._path): Connection(site, each) for each in clients}
        self.list_at = math.inf
        """When the periodic list next begins or ends. Most of those that can find nothing are left out."""
        self.listed = None
        """The answer to a periodic list that is on its way, by kind."""
        self.stalled_until = 0
        """A stall falls between two periodic lists, which would otherwise hide it."""

    def send(self, plural, change, path, raw):
        if plural in self.connections:
            self.connections[plural].send(change, path, raw)
            if self._may_list() and self.site.staleness.happens("periodic list"):
                self.list_at = self.site.clock.seconds

    def _may_list(self):
        return self.listed is None and self.site.clock.seconds >= self.stalled_until

    def stall(self, seconds, *plurals, expires=False):
        """Stops these watches, as a connection does that is dead but not closed. With `expires`, they then list again."""
        if seconds := self.site.staleness.stall(seconds):
            self.stalled_until = self.site.clock.seconds + seconds
            if self.listed is None:
                self.list_at = max(self.list_at, self.stalled_until)
            for plural in plurals:
                self.connections[plural].interrupt(seconds, expires)

    def due_at(self):
        return min(self.list_at, *(each.due_at() for each in self.connections.values()))

    def work(self):
        now = self.site.clock.seconds
        for connection in self.connections.values():
            while connection.due_at() <= now:
                connection.work()
        if self.list_at <= now:
            if self.listed is None:
                self._begin_periodic_list()
            else:
                self._end_periodic_list()

    def count_lag(self):
        """Call it before a reconciliation."""
        for plural, connection in self.connections.items():
            if connection.events:
                self.site.staleness.seen[f"lag of {plural}"] += 1

    # The requests of KubeApi that only watches send.

    def pages(self, path):
        connection = self.connections[_plural(path)]
        if any(event.change == "DELETED" for event in connection.events):
            interval_seconds = self.operator._settings.resync_interval_seconds
            self.list_at = min(self.list_at, self.site.clock.seconds + self.site.staleness.delay(interval_seconds))
        connection.reopen()
        kube = self.site.kube
        return [{"metadata": {"resourceVersion": str(kube._version)}, "items": kube.stored(path)}]

    def watch(self, path, version, seconds):
        connection = self.connections[_plural(path)]
        if _plural(path) == "persistentvolumeclaims" and not self.site.may_watch_pvcs:
            connection.is_open = True  # and never gets an event, so that the futile retries are left out
            raise Forbidden("the operator may not watch PVCs", status_code=403)
        return connection.arrivals()

    def _begin_periodic_list(self):
        self.listed = {each.kind: self.site.all(each.kind) for each in KOPF_KINDS}
        self.list_at = self.site.clock.seconds + self.site.staleness.delay(LIST_SECONDS)

    def _end_periodic_list(self):
        listed = self.listed
        self.listed = None
        self.list_at = math.inf
        self.operator._resync._list_kind = listed.get
        self.operator._resync.run_once()
        for each in KOPF_KINDS:
            if self.connections[each.plural].due_at() == math.inf:
                self._check_view(each.kind, listed[each.kind])
        existing = {key_of(raw) for raw in self.site.all(*listed)}
        inventory = self.operator._context.inventory
        if any(key.kind in listed for key in (inventory.keys() | inventory.unreported_keys()) - existing):
            self.list_at = self.site.clock.seconds + self.operator._settings.resync_interval_seconds

    def _check_view(self, kind, listed):
        """The watch of this kind has delivered everything, so no event will correct what the list has brought."""
        known = self.operator._context.inventory._objects
        versions = {key_of(raw): raw["metadata"]["resourceVersion"] for raw in listed}
        for raw in self.site.all(kind):
            key = key_of(raw)
            if versions.get(key) != raw["metadata"]["resourceVersion"]:
                self.site.staleness.seen["overtaken list"] += 1
                assert known[key] == summarize(raw), f"view: a list has put back an older version of {key}"


def _plural(gc):
    return gc.rpartition("/")[2]
