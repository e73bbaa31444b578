"""Lets restores that are planned together share what they read about their Cinder project."""

import itertools
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, NamedTuple, cast

from cinderbank.openstack.rate_limit import LIST_WAIT_SECONDS
from cinderbank.ports.clock import Clock
from cinderbank.system.cache import Cache

_MAX_AGE = timedelta(seconds=30)
"""A restore that is planned again after an error must see what the user has corrected."""
_MAX_SUBJECTS = 1000


class _Reading(NamedTuple):
    sequence: int
    began_at: datetime
    value: Any


@dataclass
class _Subject:
    lock: threading.Lock = field(default_factory=threading.Lock)
    last: _Reading | None = None


class SharedReadings:
    """A restore gets only a reading that began after it was created. So it sees every volume type and quota that the
    user has set up before, as with a request of its own. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._sequence = itertools.count()
        """Orders the arrivals of restores and the starts of readings, which a clock may show as simultaneous."""
        self._arrivals: dict[str, int] = {}
        self._subjects: Cache[tuple[str, str], _Subject] = Cache(_MAX_SUBJECTS)

    def see(self, uid: str) -> None:
        self._arrivals.setdefault(uid, next(self._sequence))

    def forget(self, uid: str) -> None:
        self._arrivals.pop(uid, None)

    def get[T](self, uid: str, origin: str, name: str, read: Callable[[], T]) -> T:
        """Return the reading `name` of a `CloudClients.origin` for this restore. Errors of `read` are not shared."""
        self.see(uid)
        subject = self._subjects.get((origin, name), _Subject)
        if not subject.lock.acquire(timeout=LIST_WAIT_SECONDS):
            return read()  # the cloud hangs, and the threads must not time out one after another
        try:
            now = self._clock.now()
            last = subject.last
            if last is None or last.sequence < self._arrivals[uid] or abs(now - last.began_at) > _MAX_AGE:
                last = subject.last = _Reading(next(self._sequence), now, read())
            return cast(T, last.value)
        finally:
            subject.lock.release()
