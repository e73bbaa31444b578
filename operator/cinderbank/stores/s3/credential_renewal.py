"""Gives a store the keys to sign with, and new ones from the same source when the store has refused them."""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Protocol

from cinderbank.errors import CinderbankError
from cinderbank.stores.s3.signed_http import S3Credentials

POLL_SECONDS = 0.5
MAX_RENEWALS = 3
"""For one request, because a source may keep changing and never have keys that work."""


class KeyProvider(Protocol):
    """Provides the S3 keys of one store. Thread-safe."""

    def current(self) -> S3Credentials:
        """Return the keys to sign with. Raises S3Problem or CinderbankError if there are none."""

    def worked(self, keys: S3Credentials) -> None:
        """Record that the store has accepted these keys."""

    def renew(self, refused: S3Credentials, *, is_certain: bool) -> bool:
        """Try to replace keys that the store has refused. Return True if `current` has other keys now. `is_certain` is
        False if the cause may also be a missing permission."""

    def close(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Renewal:
    """How to reload keys that another program rotates."""

    read: Callable[[], object]
    """A CinderbankError, an OSError or a result other than S3Credentials is ignored: a source may be half written."""
    patience_seconds: float = 0.0
    """How long to wait for new keys. Keys that have never worked are not waited for: they are wrong, and no work is lost."""
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep


class StoredKeys:
    """A `KeyProvider` for keys from a Secret, a file or the environment. Without a `renewal` they never change."""

    def __init__(self, keys: S3Credentials, renewal: Renewal | None) -> None:
        self._keys = keys
        self._renewal = renewal
        self._lock = threading.Lock()
        self._has_worked = False
        self._deadline: float | None = None
        """One deadline for all threads, from the first refusal after a success."""

    def current(self) -> S3Credentials:
        return self._keys

    def worked(self, keys: S3Credentials) -> None:
        self._has_worked, self._deadline = True, None

    def renew(self, refused: S3Credentials, *, is_certain: bool) -> bool:
        if (renewal := self._renewal) is None:
            return False
        deadline = renewal.clock()
        if is_certain and self._has_worked:
            deadline = self._deadline = self._deadline or deadline + renewal.patience_seconds
        while not self._poll_new_keys(refused, renewal):
            if renewal.clock() >= deadline:
                return False
            renewal.sleep(POLL_SECONDS)
        return True

    def _poll_new_keys(self, refused: S3Credentials, renewal: Renewal) -> bool:
        with self._lock:
            if _are_same_keys(self._keys, refused):
                with suppress(CinderbankError, OSError):
                    if isinstance(found := renewal.read(), S3Credentials):
                        self._keys = found
            return not _are_same_keys(self._keys, refused)

    def close(self) -> None:
        """Nothing is open."""


def _are_same_keys(one: S3Credentials, other: S3Credentials) -> bool:
    return replace(one, source=other.source) == other
