"""A store whose listings come from three replicas, each of which may get any update up to a week late."""

import random
from collections import defaultdict
from contextlib import contextmanager
from typing import NamedTuple

from tests.model.store import ModelStore

REPLICAS = 3
MAX_LAG_DAYS = 7


class Update(NamedTuple):
    put_on: int | None
    """None for a deletion."""
    arrives_on: tuple[int, ...]
    """The day on which each replica gets it."""


class ReplicatedStore(ModelStore):
    """Each page comes from any replica, which shows the newest update of each key that it has got, as in Swift."""

    has_stale_listings = True

    def __init__(self, chance, *, loses_answers=True):
        super().__init__(chance, loses_answers=loses_answers)
        self.late_percents = (0,) * REPLICAS
        """The share of the updates that each replica gets late."""
        self.stale_pages = 0
        self._updates = defaultdict(dict)
        self._replication = random.Random(chance.random())
        self._missed_kinds = ()

    @contextmanager
    def missing(self, *kinds):
        """Every replica gets the updates of these kinds (by default all) in this block a week late."""
        self._missed_kinds = kinds or ("",)
        yield
        self._missed_kinds = ()

    def put(self, key, value):
        super().put(key, value)
        self._replicate(key, self.day)

    def delete(self, key):
        if key in self.objects:
            self._replicate(key, None)
        super().delete(key)

    def _replicate(self, key, put_on):
        arrives_on = tuple(self.day + self._lag_days(key, percent) for percent in self.late_percents)
        self._updates[key.kind].setdefault(key, []).append(Update(put_on, arrives_on))

    def _lag_days(self, key, late_percent):
        if key.kind.startswith(self._missed_kinds):
            return MAX_LAG_DAYS
        if self._replication.randrange(100) < late_percent:
            return self._replication.choice((1, 3, MAX_LAG_DAYS, MAX_LAG_DAYS))
        return 0

    def _listed_day(self, key, replica):
        for update in reversed(self._updates[key.kind].get(key, ())):
            if update.arrives_on[replica] <= self.day:
                return update.put_on
        return None

    def listed_day(self, key):
        """The day of the key's last write, as any replica lists it; None if that one does not list it."""
        return self._listed_day(key, self._replication.randrange(REPLICAS))

    def listing(self, kind):
        replica = self._replication.randrange(REPLICAS)
        keys = sorted(key for key in self._updates[kind] if self._listed_day(key, replica) is not None)
        if keys != self.all(kind):
            self.stale_pages += 1
        return keys
