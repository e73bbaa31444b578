"""Shows a versioned bucket as it was at a given time, read-only.

An object is the newest of its versions that was written until then, and absent if that is a delete marker.

Ceph and SeaweedFS give a version the present time whenever its lock is extended, which an attacker can do as well. In
such a store the time of a locked version is only an upper bound. What a bank locks is written once, so its first
version is taken as soon as the object is known to have existed: by the time in its id, or in its commit record.
"""

import threading
from abc import ABC, abstractmethod
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cached_property, lru_cache
from itertools import islice
from operator import attrgetter

from cachetools import LRUCache

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.format.crypto import key_created_seconds
from cinderbank.bank.format.records import BankHeader, CommitRecord
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, Body, DeleteFailure, ListingRow, PeekResult
from cinderbank.bank.store.versions import (
    MAX_S3_CLOCK_SKEW,
    NULL_VERSION_IDS,
    PAGE_VERSIONS,
    ForwardingStore,
    Version,
    VersionedStore,
    folder_of,
    oldest_version,
    require_versions,
    versions_by_key,
    versions_of_key,
)
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.text.time_format import format_time

MAX_CACHED_VERSIONS = 50_000
"""Chunk versions are cached, so that reading a chunk takes one request. This many use about 20 MiB."""
COMMIT_SETTLE_TIME = timedelta(minutes=1)
"""The time from a commit until its writer has finished. A suggested `at` is at most this long after a commit: before
destroying anything, an attacker may add objects that mislead a restore, such as damage reports."""


def format_exact_time(moment: datetime) -> str:
    """Format a time for the setting `at`, keeping its milliseconds."""
    exact = moment.astimezone(UTC).isoformat(timespec="milliseconds" if moment.microsecond else "seconds")
    return exact.replace("+00:00", "Z")


@dataclass(frozen=True, slots=True)
class _VersionPage:
    """The chosen versions of all keys of a folder from `first` to `last`."""

    first: str
    last: str | None
    """None: to the end of the folder."""
    versions: list[Version]


def _count_versions(pages: list[_VersionPage]) -> int:
    return sum(len(each.versions) + 1 for each in pages)


class VersionView(ForwardingStore, ABC):
    """A read-only `ObjectStore` that shows the version of each key that `choose` selects. Thread-safe."""

    def __init__(self, store: VersionedStore) -> None:
        super().__init__(store)
        self._pages: LRUCache[str, list[_VersionPage]] = LRUCache(MAX_CACHED_VERSIONS, _count_versions)
        """The last two pages of each chunk folder, because reads are not quite in order."""
        self._lock = threading.RLock()

    @abstractmethod
    def choose(self, versions: Iterator[Version]) -> Version | None:
        """Select the version to show among those of one key (newest first); None if the key counts as absent."""

    def version(self, key: str) -> Version | None:
        """Return the version to show. For bank.json, which every reader needs, raises as `require_versions` does."""
        if layout.is_chunk(key):
            return self._chunk_version(key)
        found = self.choose(versions_of_key(self.inner, key))
        if layout.first_copy(key) == layout.BANK and (found is None or found.id in NULL_VERSION_IDS):
            require_versions(self.inner)
        return found

    def _chunk_version(self, key: str) -> Version | None:
        folder = folder_of(key)
        with self._lock:  # also while it lists: the other threads wait for the same page
            pages = self._pages.get(folder, [])
            page = next((it for it in pages if it.first <= key and (it.last is None or key <= it.last)), None)
            if page is None:
                page = self._list_page(folder, key)
                with suppress(ValueError):  # these pages alone are larger than the cache
                    self._pages[folder] = [page, *pages[:1]]
        position = bisect_left(page.versions, key, key=attrgetter("key"))
        return page.versions[position] if position < len(page.versions) and page.versions[position].key == key else None

    def _list_page(self, folder: str, key: str) -> _VersionPage:
        # Start at the block of 256 chunks that contains `key`. With two versions per key, a page takes two requests.
        first, count, last, versions = key[:-2], 0, "", list[Version]()
        for last, found in versions_by_key(self.inner, folder, first):
            versions.extend(filter(None, [self.choose(found)]))
            if (count := count + 1) >= PAGE_VERSIONS - 1 and last >= key:
                return _VersionPage(first, last, versions)
        return _VersionPage(first, None, versions)

    def get(self, key: str, max_bytes: int) -> bytes | None:
        version = self.version(key)
        return self.inner.get_version(version, max_bytes) if version else None

    def head(self, key: str) -> int | None:
        version = self.version(key)
        return version.size_bytes if version else None

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        version = self.version(row.key)
        return self.inner.peek_version(version, count_bytes) if version else None

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        # The store's own common prefixes would also name folders that did not exist then.
        subfolder, after = "", start_after
        while True:
            skipped = 0
            for key, versions in versions_by_key(self.inner, prefix, after):
                if subfolder and key.startswith(subfolder):
                    if (skipped := skipped + 1) >= PAGE_VERSIONS // 2 and key < f"{subfolder}~":
                        after = f"{subfolder}~"
                        break
                elif (version := self.choose(versions)) is not None:
                    if delimiter and (end := key.find(delimiter, len(prefix))) >= 0:
                        subfolder, skipped = key[: end + 1], 0
                        yield ListingRow(subfolder, is_prefix=True)
                    else:
                        yield version.row
            else:
                return

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        raise self._read_only_error()

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        raise self._read_only_error()

    def _read_only_error(self) -> Forbidden:
        return Forbidden(f"the bank at {self.where()} is read-only; leave out `at`", reason="BankReadOnly")


class FirstVersionView(VersionView):
    """Shows each object as it was first written, even if it has been deleted since."""

    def choose(self, versions: Iterator[Version]) -> Version | None:
        return oldest_version(versions)

    def header_of(self, version: Version) -> BankHeader | None:
        """Read a version of bank.json; None if it is unreadable."""
        with suppress(*redundancy.DAMAGE_ERRORS):
            return BankHeader.parse(self.inner.get_version(version, MAX_CONTROL_BYTES) or b"", version.key)
        return None

    def created_at(self, version: Version) -> datetime | None:
        """Return the creation time that a version of bank.json states; None if it is unreadable."""
        with suppress(ValueError, OverflowError):
            return (
                datetime.fromisoformat(header.created).astimezone(UTC) if (header := self.header_of(version)) else None
            )
        return None

    @cached_property
    def _header_times(self) -> tuple[datetime, datetime | None] | None:
        """When bank.json was first written, according to the store and according to its own content."""
        version = self.version(layout.BANK) or self.version(layout.second_copy(layout.BANK))
        return None if version is None else (version.last_modified, self.created_at(version))

    def has_moved_times(self, at: datetime) -> bool:
        """Return True if the store changes the times of versions: it is known to, or bank.json, a bank's first object,
        seems younger than its stated creation time or than `at`. In other stores nobody can fake this while bank.json
        is locked, so no backup can be backdated there."""
        if self._header_times is None:
            return False
        written, created = self._header_times
        return self.inner.moves_times or written > at or created is None or written > created + MAX_S3_CLOCK_SKEW

    def commit_record_of(self, version: Version) -> CommitRecord | None:
        """Read a version of a commit record; None if it is unreadable."""
        with suppress(*redundancy.DAMAGE_ERRORS):
            return CommitRecord.parse(self.inner.get_version(version, MAX_CONTROL_BYTES) or b"", version.key)
        return None

    def committed_at(self, version: Version, commit_record: CommitRecord | None) -> datetime:
        """Return when a commit record was first written; by its declared lock if the store has changed its time."""
        lock = commit_record.lock if commit_record else None
        if (
            lock is None
            or lock.since >= version.last_modified
            or not self.has_moved_times(lock.since + COMMIT_SETTLE_TIME)
        ):
            return version.last_modified
        return lock.since


class PointInTimeStore(VersionView):
    """Shows the bank as it was at a given time, by the clock of the store."""

    def __init__(self, store: VersionedStore, at: datetime, now: datetime) -> None:
        super().__init__(store)
        if at > now + MAX_S3_CLOCK_SKEW:
            raise InvalidSpec(
                f"at: {format_time(at)} is in the future; give a time before the damage, in UTC or with a time zone"
            )
        self.at = at
        self.originals: FirstVersionView = FirstVersionView(store)
        self._was_committed = lru_cache(maxsize=4096)(self._check_committed)

    def where(self) -> str:
        return f"{self.inner.where()} (as of {format_exact_time(self.at)})"

    def choose(self, versions: Iterator[Version]) -> Version | None:
        first = None
        for each in versions:
            if each.last_modified <= self.at:
                if not each.is_marker:
                    return each
                if layout.first_copy(each.key) != layout.BANK:  # a new bank at this location writes it again
                    return None
                break
            first = first if each.is_marker else each
        if first is None:
            return None
        is_shown = self._opens_older_key(layout.first_copy(first.key)) or (
            self.originals.has_moved_times(self.at) and self._existed_then(first)
        )
        return replace(first, last_modified=self.at) if is_shown else None

    def _opens_older_key(self, key: str) -> bool:
        """Return True if `key` wraps a data key that existed at `at`. A KEK that was added later must open the view
        too, because the KEKs of that time may have been destroyed."""
        if layout.parse_wrapped_key(key) is None:
            return False
        return any(each.last_modified <= self.at for each in self.inner.list_versions(folder_of(key)))

    def _existed_then(self, first: Version) -> bool:
        """Return True if an object is known to have existed at `at`, although all its versions seem younger."""
        if (key := layout.first_copy(first.key)) == layout.BANK:
            return (created := self.originals.created_at(first)) is not None and created <= self.at
        if wrapped := layout.parse_wrapped_key(key):
            return key_created_seconds(wrapped[0]) <= (self.at + MAX_S3_CLOCK_SKEW).timestamp()
        if session := layout.parse_chunk_session(key):
            # The commit record of a reused chunk's session may have been deleted long ago.
            return begun_at(session[1]) <= self.at or self._was_committed(SessionRef(*session))
        metadata_key = layout.parse_backup_object(key)
        backup = metadata_key.backup if metadata_key else layout.parse_commit_key(key)
        return backup is not None and self._was_committed(backup.session)

    def _check_committed(self, session: SessionRef) -> bool:
        """Return True if a commit record of the session was written by `at`, judging by its time or declared lock."""
        if begun_at(session.backup_id) > self.at + MAX_S3_CLOCK_SKEW:
            return False
        listed = (
            each
            for prefix in redundancy.both_keys(layout.commit_record_prefix(*session))
            for each in versions_by_key(self.inner, prefix)
        )
        for first in filter(None, (oldest_version(versions) for _, versions in islice(listed, 4))):
            if first.last_modified <= self.at:
                return True
            commit = self.originals.commit_record_of(first)
            if commit and commit.lock and commit.lock.since <= self.at:
                return True
        return False
