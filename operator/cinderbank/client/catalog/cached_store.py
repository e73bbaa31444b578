"""A read cache for a command that searches one bank several times within seconds."""

from collections.abc import Iterator
from typing import Any

from cinderbank.bank.store.interface import ListingRow, ObjectStore

MAX_ENTRIES = 1000
MAX_OBJECT_BYTES = 32 << 10
MAX_LISTING_ROWS = 5000


class CachedStore:
    """Requests each small object and short listing once. Nothing expires, so it suits only a short-lived reader."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._objects: dict[str, bytes | None] = {}
        self._listings: dict[tuple[str, str, str], list[ListingRow]] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def get(self, key: str, max_bytes: int) -> bytes | None:
        body = self._objects.get(key)
        if key not in self._objects or len(body or b"") > max_bytes:
            body = self._store.get(key, max_bytes)
        if len(body or b"") <= MAX_OBJECT_BYTES and len(self._objects) < MAX_ENTRIES:
            self._objects[key] = body
        return body

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        query, rows = (prefix, delimiter, start_after), list[ListingRow]()
        for row in self._listings[query] if query in self._listings else self._store.list_keys(*query):
            if len(rows) < MAX_LISTING_ROWS:
                rows.append(row)
            yield row
        if len(rows) < MAX_LISTING_ROWS and len(self._listings) < MAX_ENTRIES:
            self._listings[query] = rows
