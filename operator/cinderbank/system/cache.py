"""Caches: an LRU cache for connections and clients, and two with a maximum age for the results of requests."""

import logging
import math
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field

from cachetools import TTLCache

log = logging.getLogger(__name__)


class Cache[K: Hashable, V]:
    """A thread-safe LRU cache of at most `size` values. Concurrent requests for a key get the same value. `close` is
    called on eviction, and must leave the value usable for current callers (a session drops only its idle sockets)."""

    def __init__(self, size: int, close: Callable[[V], None] = lambda value: None) -> None:
        self._size = size
        self._close = close
        self._values: OrderedDict[K, V] = OrderedDict()
        self._opening: dict[K, threading.Lock] = {}
        self._lock = threading.Lock()

    def get(self, key: K, open_: Callable[[], V]) -> V:
        """Return the value of `key`, opened with `open_` if it is not cached. Errors are not cached."""
        with self._lock:
            if key in self._values:
                self._values.move_to_end(key)
                return self._values[key]
            opening = self._opening.setdefault(key, threading.Lock())
        with opening:
            with self._lock:
                if key in self._values:
                    return self._values[key]
            try:
                value = open_()
            finally:
                with self._lock:
                    self._opening.pop(key, None)
            self._insert(key, value)
            return value

    def resize(self, size: int) -> None:
        """Change the number of values. A surplus is evicted with the next new value."""
        self._size = size

    def __contains__(self, key: K) -> bool:
        with self._lock:
            return key in self._values

    def values(self) -> list[V]:
        """Return all values, least recently used first."""
        with self._lock:
            return [*self._values.values()]

    def shrink(self, weight: Callable[[V], int], maximum: int) -> None:
        """Evict and close the heaviest values until their total weight is within the limit."""
        with self._lock:
            weights = sorted((weight(value), number, key) for number, (key, value) in enumerate(self._values.items()))
            total = sum(each for each, _, _ in weights)
            dropped = []
            while total > maximum:
                heaviest, _, key = weights.pop()
                total -= heaviest
                dropped.append(self._values.pop(key))
        self._close_all(dropped)

    def clear(self) -> None:
        with self._lock:
            dropped = list(self._values.values())
            self._values.clear()
        self._close_all(dropped)

    def _insert(self, key: K, value: V) -> None:
        dropped = []
        with self._lock:
            self._values[key] = value
            while len(self._values) > self._size:
                dropped.append(self._values.popitem(last=False)[1])
        self._close_all(dropped)

    def _close_all(self, dropped: list[V]) -> None:
        for value in dropped:
            try:
                self._close(value)
            except Exception:
                log.exception("a client that was dropped from a cache could not be closed")


@dataclass
class _TtlEntry[V]:
    lock: threading.Lock = field(default_factory=threading.Lock)
    value: V | None = None
    read_at: float = float("-inf")
    used_at: float = 0.0


class TtlCache[K: Hashable, V]:
    """A cache whose values are read again when they are older than `max_age_seconds`; thread-safe."""

    def __init__(self, max_age_seconds: float, forgotten_seconds: float, clock: Callable[[], float]) -> None:
        self._max_age_seconds = max_age_seconds
        self._evict_seconds = forgotten_seconds
        self._clock = clock
        self._entries: dict[K, _TtlEntry[V]] = {}
        self._lock = threading.Lock()

    def get(self, key: K, read: Callable[[V | None], V], is_outdated: Callable[[V], bool] = lambda _: False) -> V:
        """Return the value of `key`; call `read` with the previous one if it is old or outdated. Caches no errors."""
        with self._lock:
            now = self._clock()
            entry = self._entries.setdefault(key, _TtlEntry())
            entry.used_at = now
            for old in [each for each, it in self._entries.items() if it.used_at < now - self._evict_seconds]:
                del self._entries[old]
        with entry.lock:
            if entry.value is None or self._clock() - entry.read_at > self._max_age_seconds or is_outdated(entry.value):
                entry.value = read(entry.value)
                entry.read_at = self._clock()
            return entry.value

    def expire(self, key: K, max_age_seconds: float) -> None:
        """Make the next `get` read the value of `key` again, if it is older than this."""
        with self._lock:
            entry = self._entries.get(key)
        if entry is not None:
            with entry.lock:
                if self._clock() - entry.read_at > max_age_seconds:
                    entry.read_at = float("-inf")


class RecentValues[K: Hashable, V]:
    """A `TTLCache` with the lock that it needs to be shared by threads."""

    def __init__(
        self, size: int, max_age_seconds: float = math.inf, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._values: TTLCache[K, V] = TTLCache(size, max_age_seconds, clock)
        self._lock = threading.Lock()

    def put(self, key: K, value: V) -> None:
        with self._lock:
            self._values[key] = value

    def find(self, key: K) -> V | None:
        with self._lock:
            return self._values.get(key)

    def discard(self, key: K) -> None:
        with self._lock:
            self._values.pop(key, None)
