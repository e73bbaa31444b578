"""The interface to a store that keeps and locks versions of objects, for Object Lock and point-in-time views."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from itertools import groupby, islice, takewhile
from operator import attrgetter
from typing import Protocol, runtime_checkable

from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, ObjectStore, PeekResult, peek
from cinderbank.errors import Unsupported

PAGE_VERSIONS = 1000
"""The number of versions in one page of an S3 listing."""
MAX_SEARCHED_VERSIONS = 100
"""The number of versions of one object that are searched for a lock."""
NULL_VERSION_IDS = ("null", "")
"""The version ids of an object that was written while its bucket was not versioned."""
MAX_S3_CLOCK_SKEW = timedelta(minutes=15)
"""S3 refuses requests from a client whose clock differs from its own by more than this."""
HISTORY_ADVICE = (
    "If somebody has deleted or overwritten objects, open an earlier state of the bank: from a snapshot of its"
    " directory, or, in a versioned bucket, with --bucket-time (spec.at of a new BackupBank) and a time from"
    " `cinderbank bank history`"
)


class LockMode(StrEnum):
    COMPLIANCE = "Compliance"
    """Nobody can end the lock."""
    GOVERNANCE = "Governance"
    """The permission s3:BypassGovernanceRetention can end the lock."""


@dataclass(frozen=True, slots=True)
class LockRetention:
    """The lock of one version. `until` is in whole seconds."""

    mode: LockMode
    until: datetime

    def covers(self, wanted: LockRetention) -> bool:
        """Return True if this lock lasts at least as long as `wanted`, in a mode that is at least as strict."""
        return self.until >= wanted.until and self.mode in (wanted.mode, LockMode.COMPLIANCE)


@dataclass(frozen=True, slots=True)
class BucketLock:
    is_enabled: bool
    default_days: int = 0
    """The retention that the store gives to each new object by itself; 0 for none."""


@dataclass(frozen=True, slots=True)
class Version:
    """One version of an object, or a delete marker."""

    key: str
    id: str
    last_modified: datetime
    """By the store's clock. Ceph and SeaweedFS set it anew when a lock is extended."""
    is_marker: bool = False
    size_bytes: int = 0
    etag: str = ""
    storage_class: str = ""

    @property
    def row(self) -> ListingRow:
        return ListingRow(self.key, self.size_bytes, self.key.endswith("/"), self.last_modified, self.storage_class)

    def looks_like(self, other: Version) -> bool:
        """Return True if size and ETag prove equal content. Under SSE-KMS, equal versions have different ETags."""
        return (self.is_marker, self.size_bytes, self.etag) == (other.is_marker, other.size_bytes, other.etag)


@runtime_checkable
class VersionedStore(ObjectStore, Protocol):
    """An ObjectStore whose bucket may keep versions. Each method also raises Unsupported where the store lacks it."""

    moves_times: bool = False
    """True once a version listing has identified a store that resets `last_modified` when it extends a lock."""

    def is_unversioned(self) -> bool:
        """Return True only if the store reports that versioning was never turned on for the bucket."""
        return False

    def list_versions(self, prefix: str, start_after: str = "") -> Iterator[Version]:
        """Yield the versions and delete markers below the prefix in the order of their keys, and those of one key newest
        first. Memory does not grow with their number."""

    def get_version(self, version: Version, max_bytes: int) -> bytes | None:
        """Return the bytes of this version, as `get` does for the current one."""

    def peek_version(self, version: Version, count_bytes: int) -> PeekResult | None:
        """Return the first bytes of this version, or None if it is absent."""

    def put_locked(self, key: str, body: Body, retention: LockRetention, if_absent: bool = False) -> bool:
        """Store an object as `put` does, and lock the new version in the same request."""

    def retention(self, key: str, version_id: str = "") -> LockRetention | None:
        """Return the lock of a version, by default of the current one; None if it has none, or does not exist."""

    def retain(self, version: Version, retention: LockRetention) -> bool:
        """Set the lock of a version. Returns False if the store refuses: the version has a longer lock or one of the
        other mode, it is gone, or we lack the permission."""

    def bucket_lock(self) -> BucketLock:
        """Return the bucket's Object Lock configuration. Raises Forbidden without the permission to read it."""


def as_versioned(store: ObjectStore) -> VersionedStore:
    if not isinstance(store, VersionedStore):
        raise Unsupported(
            f"the store at {store.where()} has no object versions. Object Lock, --bucket-time and the history of a"
            " bank need an S3 bucket; for a directory, open a snapshot of its file system instead",
            reason="BankFeatureMissing",
        )
    return store


def versions_by_key(
    store: VersionedStore, prefix: str, start_after: str = ""
) -> Iterator[tuple[str, Iterator[Version]]]:
    """Yield each key below the prefix with its versions, newest first. Consume them before the next key."""
    return groupby(store.list_versions(prefix, start_after), key=attrgetter("key"))


def versions_of_key(store: VersionedStore, key: str) -> Iterator[Version]:
    """Yield the versions of one key, newest first."""
    return takewhile(lambda each: each.key == key, store.list_versions(key))


def oldest_version(versions: Iterator[Version]) -> Version | None:
    """Return the oldest version that is not a delete marker. `versions` must be newest first."""
    found = None
    for each in versions:
        found = found if each.is_marker else each
    return found


def has_same_bytes(store: VersionedStore, one: Version, other: Version) -> bool:
    """Return True if two versions have equal content. Download them only if the sizes match and the ETags differ."""
    if one.is_marker or other.is_marker or one.size_bytes != other.size_bytes:
        return False
    if one.looks_like(other):
        return True
    body = store.get_version(one, one.size_bytes)
    return body is not None and body == store.get_version(other, other.size_bytes)


def locked_versions(store: VersionedStore, key: str) -> Iterator[tuple[Version, LockRetention]]:
    """Yield each locked version among the newest of a key, with its lock. Sends a request for each version."""
    for version in islice(versions_of_key(store, key), MAX_SEARCHED_VERSIONS):
        if not version.is_marker and (found := store.retention(key, version.id)) is not None:
            yield version, found


def has_locked_duplicate(store: VersionedStore, version: Version, wanted: LockRetention) -> bool:
    """Return True if the lock of any version with the same bytes covers `wanted`, as after a change of the mode."""
    locked = (each for each, found in locked_versions(store, version.key) if found.covers(wanted))
    return any(has_same_bytes(store, each, version) for each in locked)


def require_versions(store: VersionedStore) -> None:
    """Raise Unsupported (BankHasNoVersions) if the store reports that the bucket has never been versioned. A
    point-in-time view of it would silently omit every deleted object."""
    if store.is_unversioned():
        raise Unsupported(
            f"the bucket of {store.where()} is not versioned, so it has no point-in-time view. `cinderbank bank check`"
            " without `at` shows what is left; the rest can come only from a copy in another bank",
            reason="BankHasNoVersions",
        )


def folder_of(key: str) -> str:
    """Return the prefix that lists this key with its neighbours; the key itself at the top of the bank."""
    return key[: key.rfind("/") + 1] or key


def versions_of_keys(store: VersionedStore, keys: Iterable[str]) -> Iterator[tuple[str, Iterator[Version]]]:
    """Yield each of these sorted keys with its versions, if any, newest first. Sends one LIST for 1000 adjacent keys,
    and never much more than one for each key."""
    for folder, wanted in groupby(keys, key=folder_of):
        listing: Iterator[tuple[str, Iterator[Version]]] | None = None
        current: tuple[str, Iterator[Version]] | None = ("", iter(()))
        for key in wanted:
            skipped = 0
            while current is not None and current[0] < key:
                if listing is None or skipped == PAGE_VERSIONS:
                    listing = versions_by_key(store, folder, key[:-1] if len(key) > len(folder) else "")
                current, skipped = next(listing, None), skipped + 1
            yield current if current is not None and current[0] == key else (key, iter(()))


class ForwardingStore(ObjectStore):
    """An `ObjectStore` that forwards every request to `inner`, for subclasses that override some of them."""

    def __init__(self, store: VersionedStore) -> None:
        self.inner = store
        self.limiter = store.limiter

    def where(self) -> str:
        return self.inner.where()

    def waited_seconds(self) -> float:
        return self.inner.waited_seconds()

    def has_stale_listings(self) -> bool:
        return self.inner.has_stale_listings()

    def get(self, key: str, max_bytes: int) -> bytes | None:
        return self.inner.get(key, max_bytes)

    def head(self, key: str) -> int | None:
        return self.inner.head(key)

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        return peek(self.inner, row, count_bytes)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        return self.inner.put(key, body, if_absent)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        return self.inner.delete_many(keys)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        return self.inner.list_keys(prefix, delimiter, start_after)
