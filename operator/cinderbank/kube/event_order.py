"""Keeps the operator's view of an object from going back in time.

A watch and the periodic list deliver the same objects in different threads, and either can overtake the other. So an
older version may arrive last, also one of an object that has since been deleted, or replaced under the same name.
"""

from __future__ import annotations

import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from cinderbank.kube.objects import Raw, key_of

MAX_DELAY_SECONDS = 900.0
"""Longer than a watch or a list can last. A lower version that arrives even later is current: etcd was restored."""


class _Arrival(NamedTuple):
    version: int
    at: float


class EventOrder:
    """Remembers the highest resourceVersion that has recently arrived under each name. Thread-safe."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._newest: OrderedDict[tuple[str, str, str], _Arrival] = OrderedDict()
        """By kind, namespace and name, in the order of arrival."""
        self._lock = threading.Lock()

    def deliver(self, raw: Raw, handle: Callable[[Raw], None]) -> None:
        """Call `handle`, unless a newer version has arrived before. The calls never overlap, so they must not block."""
        key = key_of(raw)
        name = key.kind, key.namespace, key.name
        version = int(raw["metadata"]["resourceVersion"])
        with self._lock:
            self._drop_expired()
            newest = self._newest.get(name)
            if newest is not None and version < newest.version:
                return
            self._newest[name] = _Arrival(version, self._clock())
            self._newest.move_to_end(name)
            handle(raw)

    def newest_version(self, kind: str, namespace: str, name: str) -> int:
        """Return the highest resourceVersion that has recently arrived, also with a deletion; 0 if there is none."""
        with self._lock:
            newest = self._newest.get((kind, namespace, name))
        return 0 if newest is None else newest.version

    def _drop_expired(self) -> None:
        limit = self._clock() - MAX_DELAY_SECONDS
        while self._newest and next(iter(self._newest.values())).at < limit:
            self._newest.popitem(last=False)
