"""Lets a check download a backup's metadata once, although it both compares the two copies and opens the backup.

Commit records, manifests and index parts never change. Their absence is not cached, and neither are tombstones, which
show whether a backup was deleted since.
"""

import threading
from collections.abc import Iterator, Sequence
from weakref import WeakValueDictionary

from cinderbank.bank import layout
from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, ObjectStore, PeekResult, peek
from cinderbank.errors import BrokenInvariant, Unavailable

MAX_CACHED_BYTES = 16 << 20
"""Objects that do not fit any more are downloaded again."""
_OVERHEAD_BYTES = 300
"""The memory for an object's key and its place in the dictionary."""


class MetadataCache(ObjectStore):
    """A read-only view of a store that keeps the first copies of these objects. Thread-safe."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self.originals = store.originals
        self._bodies: dict[str, bytes] = {}
        self._free_bytes = MAX_CACHED_BYTES
        self._lock = threading.Lock()
        self._downloads: WeakValueDictionary[str, threading.Lock] = WeakValueDictionary()
        """A lock for each object that a thread is reading."""
        self._is_closed = False

    def close(self) -> None:
        """Make all later reads fail, which ends the threads that still use this view."""
        self._is_closed = True

    def _require_open(self) -> None:
        if self._is_closed:
            raise Unavailable("the check has ended", reason="BankUnavailable")

    def get(self, key: str, max_bytes: int) -> bytes | None:
        self._require_open()
        if not (layout.parse_commit_key(key) or layout.parse_backup_object(key)):
            return self._store.get(key, max_bytes)
        with self._lock:
            download = self._downloads.setdefault(key, threading.Lock())
        with download:
            body = self._bodies.get(key)
            # The store has the error for an object that is too large.
            if body is None or len(body) > max_bytes:
                body = self._store.get(key, max_bytes)
                self._keep(key, body)
            return body

    def _keep(self, key: str, body: bytes | None) -> None:
        with self._lock:
            if body is not None and len(body) + _OVERHEAD_BYTES <= self._free_bytes:
                self._free_bytes -= len(body) + _OVERHEAD_BYTES
                self._bodies[key] = body

    def head(self, key: str) -> int | None:
        self._require_open()
        return self._store.head(key)

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        self._require_open()
        return peek(self._store, row, count_bytes)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        self._require_open()
        for row in self._store.list_keys(prefix, delimiter, start_after):
            self._require_open()
            yield row

    def where(self) -> str:
        return self._store.where()

    def has_stale_listings(self) -> bool:
        return self._store.has_stale_listings()

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        raise BrokenInvariant(f"a check would write {key} while it reads metadata")

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        raise BrokenInvariant("a check would delete objects while it reads metadata")
