"""A store in memory with versions and object lock. tests/contract/bank/test_locks.py compares it with real ones."""

import hashlib
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.bank.store.interface import PeekResult, join_body
from cinderbank.bank.store.versions import BucketLock, LockMode, LockRetention, Version, VersionedStore
from cinderbank.errors import DataCorrupt, Retryable
from tests.fakes.object_store import MemoryStore


@dataclass
class Kept:
    version: Version
    body: bytes = b""
    retention: LockRetention | None = None
    extended_at: datetime | None = None


class VersionedMemoryStore(MemoryStore, VersionedStore):
    """`bank.store.versions.VersionedStore`. Each write takes 10 ms.

    Like MinIO, it keeps the time of a version whose lock is extended. With `moves_times` it is like SeaweedFS. With
    `lists_late` too it is like radosgw, which lists the new time only once another version has replaced this one.
    """

    has_named_version = True

    def __init__(self, *, moves_times=False, lists_late=False, has_own_etags=False):
        super().__init__()
        self.kept: dict[str, list[Kept]] = {}
        """Newest first."""
        self.moves_times, self.lists_late, self.has_own_etags = moves_times, lists_late, has_own_etags
        self._ids = iter(range(2**62))  # tests copy it, which Python 3.14 refuses for itertools.count

    def _add(self, key, body, retention=None):
        self.now += timedelta(milliseconds=10)
        version = Version(key, f"v{next(self._ids)}", self.now, is_marker=body is None)
        if body is not None:
            etag = version.id if self.has_own_etags else hashlib.md5(body, usedforsecurity=False).hexdigest()
            version = replace(version, size_bytes=len(body), etag=etag, storage_class="STANDARD")
        if replaced := self._find(key, ""):
            self._move_time(replaced)
        self.kept.setdefault(key, []).insert(0, Kept(version, body or b"", retention))
        self._show(key)

    def _move_time(self, kept):
        if self.moves_times and kept.extended_at:
            kept.version = replace(kept.version, last_modified=kept.extended_at)

    def _show(self, key):
        current = next(iter(self.kept[key]), None)
        if current is None or current.version.is_marker:
            self.objects.pop(key, None)
        else:
            self.objects[key], self.modified[key] = current.body, current.version.last_modified

    def _find(self, key, version_id):
        return next((each for each in self.kept.get(key, ()) if version_id in ("", each.version.id)), None)

    def put(self, key, body, if_absent=False):
        return self.put_locked(key, body, None, if_absent)

    def put_locked(self, key, body, retention, if_absent=False):
        def act():
            if retention and retention.until <= self.now:
                raise Retryable("the date must be in the future", reason="BankRefused")
            if if_absent and key in self.objects:
                return False
            self._add(key, join_body(body), retention)
            return True

        return self._do("PUT", key, act)

    def delete_many(self, keys):
        self._do("DELETE", keys[0] if keys else "", lambda: [self._add(key, None) for key in keys])
        return []

    def list_versions(self, prefix, start_after=""):
        def act():
            keys = sorted(key for key in self.kept if key.startswith(prefix) and key > start_after)
            return [each.version for key in keys for each in self.kept[key]]

        yield from self._do("VERSIONS", prefix, act)

    def get_version(self, version, max_bytes):
        found = self._do("GET", version.key, lambda: self._find(version.key, version.id))
        if found is not None and len(found.body) > max_bytes:
            raise DataCorrupt(f"{version.key} has {len(found.body)} bytes, at most {max_bytes} were expected")
        return found and found.body

    def peek_version(self, version, count_bytes):
        body = self.get_version(version, version.size_bytes)
        return None if body is None else PeekResult(body[:count_bytes])

    def retention(self, key, version_id=""):
        found = self._do("GET RETENTION", key, lambda: self._find(key, version_id))
        return found and found.retention

    def retain(self, version, retention):
        def act():
            found = self._find(version.key, version.id)
            if found is None or found.version.is_marker:
                return False
            old = found.retention
            if self.is_locked(found) and (old.mode != retention.mode or old.until > retention.until):
                return False
            self.now += timedelta(milliseconds=10)
            found.retention, found.extended_at = retention, self.now
            if not self.lists_late:
                self._move_time(found)
                self._show(version.key)
            return True

        return self._do("PUT RETENTION", version.key, act)

    def bucket_lock(self):
        return self._do("GET LOCK", "", lambda: BucketLock(True))

    def is_locked(self, kept):
        return kept.retention is not None and kept.retention.until > self.now

    def destroy(self, version):
        """Delete a version, unless it is locked."""
        self.kept[version.key] = [
            it for it in self.kept[version.key] if it.version.id != version.id or self.is_locked(it)
        ]
        self._show(version.key)

    def end_governance(self):
        """As the owner of the bucket can."""
        for each in (each for kept in self.kept.values() for each in kept):
            if each.retention and each.retention.mode is LockMode.GOVERNANCE:
                each.retention = None
