"""Keeps the operator's view of an object from going back in time.

A watch and the periodic list deliver the same objects in different threads, and either can overtake the other. So an
older version may arrive last, also one of an object that has since been deleted, or replaced under the same name.
"""

import math
import threading
import time
from collections.abc import Callable

from cachetools import TTLCache

from cinderbank.kube.objects import Raw, key_of

MAX_DELAY_SECONDS = 900.0
"""Longer than a watch or a list can last. A lower version that arrives even later is current: etcd was restored."""


class EventOrder:
    """Remembers the highest resourceVersion that has recently arrived under each name. Thread-safe."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._newest: TTLCache[tuple[str, str, str], int] = TTLCache(math.inf, MAX_DELAY_SECONDS, clock)
        """By kind, namespace and name."""
        self._lock = threading.Lock()

    def deliver(self, raw: Raw, handle: Callable[[Raw], None]) -> None:
        """Call `handle`, unless a newer version has arrived before. The calls never overlap, so they must not block."""
        key = key_of(raw)
        name = key.kind, key.namespace, key.name
        version = int(raw["metadata"]["resourceVersion"])
        with self._lock:
            if version < self._newest.get(name, 0):
                return
            self._newest[name] = version
            handle(raw)

    def newest_version(self, kind: str, namespace: str, name: str) -> int:
        """Return the highest resourceVersion that has recently arrived, also with a deletion; 0 if there is none."""
        with self._lock:
            return self._newest.get((kind, namespace, name), 0)
