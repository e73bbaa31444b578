"""An object store in memory whose listings come from three replicas that can miss updates, as those of Swift do."""

import random
from contextlib import contextmanager
from datetime import timedelta

from cinderbank.bank.store.interface import PeekResult
from cinderbank.errors import StoreFull
from tests.fakes.object_store import MemoryStore

WEEK = timedelta(days=7)


class ReplicatedStore(MemoryStore):
    """Reads are current. `misses(replica, key)` decides whether a replica gets an update a week late."""

    def __init__(self, seed=0):
        super().__init__()
        self.honours_conditions = False
        self.is_recognized = True
        self.is_full = False
        self.misses = lambda replica, key: False
        self._chance = random.Random(seed)
        self._replicas = [MemoryStore() for _ in range(3)]
        self._due = {}

    def has_stale_listings(self):
        return self.is_recognized

    def read_server_time(self):
        return self.now

    @contextmanager
    def missing(self, *parts):
        """All replicas miss the updates in this block; with `parts`, those of the keys that contain one of them."""
        before = self.misses
        self.misses = lambda replica, key: not parts or any(part in key for part in parts)
        yield
        self.misses = before

    def peek(self, row, count_bytes):
        body = self.get(row.key, row.size_bytes)
        return None if body is None else PeekResult(body[:count_bytes], last_modified=self.modified[row.key])

    def put(self, key, body, if_absent=False):
        if self.is_full:
            raise StoreFull("the quota is exceeded")
        stored = super().put(key, body, if_absent)
        self._replicate(key)
        return stored

    def delete_many(self, keys):
        failures = super().delete_many(keys)
        for key in keys:
            self._replicate(key)
        return failures

    def _replicate(self, key):
        with self._lock:
            for replica in range(len(self._replicas)):
                if self.misses(replica, key):
                    self._due.setdefault((replica, key), self.now + WEEK)
                else:
                    self._update(replica, key)

    def _update(self, replica, key):
        self._due.pop((replica, key), None)
        rows = self._replicas[replica]
        if key in self.objects:
            rows.objects[key] = self.objects[key]
            rows.modified[key] = self.modified[key]
        else:
            rows.objects.pop(key, None)

    def _rows(self, prefix, delimiter, start_after):
        for update in [update for update, at in self._due.items() if at <= self.now]:
            self._update(*update)
        return self._chance.choice(self._replicas)._rows(prefix, delimiter, start_after)
