"""Gives a store the keys to sign with, and new ones from the same source when the store has refused them."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Protocol

from cinderbank.errors import CinderbankError
from cinderbank.stores.s3.signed_http import S3Credentials

LOOK_SECONDS = 0.5
MOST_RENEWALS = 3
"""For one request: a source may change without an end, and never have keys that work."""


class Keys(Protocol):
    """The keys of one store. Thread-safe."""

    def current(self) -> S3Credentials:
        """Raises S3Problem or CinderbankError if there are none."""

    def worked(self, keys: S3Credentials) -> None:
        """The store has accepted these."""

    def renew(self, refused: S3Credentials, *, is_certain: bool) -> bool:
        """Return True if `current` has other keys now. `is_certain` is False if the refusal may as well be a missing
        right."""

    def close(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Renewal:
    """How keys that somebody else renews are read again."""

    read: Callable[[], object]
    """Anything but S3Credentials, a CinderbankError and an OSError count as no change: a source may be half written."""
    patience_seconds: float = 0.0
    """How long to wait for new keys. Keys that have never worked are not waited for: they are wrong, and no work is lost."""
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep


class StoredKeys:
    """`Keys` that are stored somewhere. Without a `renewal` they never change."""

    def __init__(self, keys: S3Credentials, renewal: Renewal | None) -> None:
        self._keys = keys
        self._renewal = renewal
        self._lock = threading.Lock()
        self._has_worked = False
        self._waits_until: float | None = None
        """One limit for all threads, from the first refusal after a success."""

    def current(self) -> S3Credentials:
        return self._keys

    def worked(self, keys: S3Credentials) -> None:
        self._has_worked, self._waits_until = True, None

    def renew(self, refused: S3Credentials, *, is_certain: bool) -> bool:
        if (renewal := self._renewal) is None:
            return False
        until = renewal.clock()
        if is_certain and self._has_worked:
            until = self._waits_until = self._waits_until or until + renewal.patience_seconds
        while not self._has_other(refused, renewal):
            if renewal.clock() >= until:
                return False
            renewal.sleep(LOOK_SECONDS)
        return True

    def _has_other(self, refused: S3Credentials, renewal: Renewal) -> bool:
        with self._lock:
            if _same(self._keys, refused):
                with suppress(CinderbankError, OSError):
                    if isinstance(found := renewal.read(), S3Credentials):
                        self._keys = found
            return not _same(self._keys, refused)

    def close(self) -> None:
        """Nothing is open."""


def _same(one: S3Credentials, other: S3Credentials) -> bool:
    return replace(one, source=other.source) == other
