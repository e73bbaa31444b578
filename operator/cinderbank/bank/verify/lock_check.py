"""Checks that the objects of a backup have the lock that its commit record declares. A listing does not show locks, so
each object costs a request. Levels below `full` therefore take a sample of the chunks."""

from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import key_created_seconds
from cinderbank.bank.format.index import ObjectSet
from cinderbank.bank.format.records import DeclaredLock
from cinderbank.bank.history.point_in_time import VersionView
from cinderbank.bank.layout import AttemptRef, CommitKey
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.object_lock.locks import PARALLEL_LOCK_REQUESTS, index_parts
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, run_parallel
from cinderbank.bank.store.versions import (
    LockRetention,
    as_versioned,
    has_locked_duplicate,
    oldest_version,
    versions_of_key,
)
from cinderbank.errors import DataCorrupt, Forbidden, Unsupported
from cinderbank.text.time_format import format_time

MIN_CHECKED_CHUNKS = 1000
"""This many chunks of each volume and generation are checked regardless of the sample."""


class LockCheck:
    """Checks the locks of a bank's backups, which should come grouped by volume. Not thread-safe. `is_sampled` selects
    the chunks beyond `MIN_CHECKED_CHUNKS`; with None no chunk is checked."""

    def __init__(self, store: ObjectStore, now: datetime, is_sampled: Callable[[AttemptRef, int], bool] | None) -> None:
        self._store, self._now, self._is_sampled = store, now, is_sampled
        self._cannot_check = False
        self._shared_locks: dict[str, LockRetention] = {}
        """The retention that was verified for bank.json and for each wrapped key."""
        self._keys: list[tuple[str, str]] | None = None
        self._generation: tuple[str, LockRetention] | None = None
        self._seen, self._count, self._unlocked = ObjectSet(), 0, ObjectSet()

    def of_backup(self, key: CommitKey, reader: BackupReader) -> Defect | None:
        """Return a defect if an existing object lacks the backup's unexpired lock, or locks cannot be checked."""
        declared = reader.lock
        if declared is None or declared.retention.until <= self._now or self._cannot_check:
            return None
        try:
            unlocked = next(self._unlocked_objects(key, reader, declared), None)
        except DataCorrupt:
            return None
        except (Forbidden, Unsupported) as error:
            self._cannot_check = True
            return Defect(DefectKind.UNCHECKED, "", f"locks could not be checked: {error.message}", mendable=False)
        if unlocked is None:
            return None
        problem = (
            f"backup {key.backup_id} of site {key.site} should be locked until {format_time(declared.retention.until)}, but"
            f" {unlocked} has a shorter lock or none: the bank was copied without its locks, somebody has removed this"
            " lock, or has overwritten the object (`cinderbank bank history` shows this). `cinderbank bank lock"
            " --run` locks it again"
        )
        return Defect(DefectKind.LOCK, unlocked, problem, key, mendable=False)

    def _wrapped_keys(self, hash_key: str | None, declared: DeclaredLock) -> Iterator[str]:
        """Yield the wrapped keys that a backup's declared lock covers. No backup uses a data key older than its hash
        key, and one that was created after the lock has that of later backups, which may be shorter."""
        if hash_key is None:
            return
        if self._keys is None:
            names = redundancy.list_names(self._store, layout.KEYS)
            removed = set(map(layout.parse_retired_key, names))
            wrapped = sorted(filter(None, map(layout.parse_wrapped_key, names)))
            self._keys = [(name, kek_id) for name, kek_id in wrapped if kek_id not in removed] or wrapped
        for name, kek_id in self._keys:
            if hash_key <= name and key_created_seconds(name) <= declared.since.timestamp():
                yield layout.wrapped_key(name, kek_id)

    def _unlocked_objects(self, key: CommitKey, reader: BackupReader, declared: DeclaredLock) -> Iterator[str]:
        wanted = declared.retention
        for name in (layout.BANK, *self._wrapped_keys(reader.manifest.hash_key, declared)):
            if name not in self._shared_locks or not self._shared_locks[name].covers(wanted):
                if self._has_no_locked_copy(name, wanted):
                    yield name
                self._shared_locks[name] = wanted
        for name in (layout.commit_record(*key), layout.manifest(*key), *index_parts(reader.manifest)):
            if self._has_no_locked_copy(name, wanted):
                yield name
        if self._is_sampled is not None:
            yield from self._unlocked_chunks(key, reader, wanted, self._is_sampled)

    def _unlocked_chunks(
        self, key: CommitKey, reader: BackupReader, wanted: LockRetention, is_sampled: Callable[[AttemptRef, int], bool]
    ) -> Iterator[str]:
        if self._generation != (key.volume_id, wanted):
            self._generation, self._seen, self._count, self._unlocked = (
                (key.volume_id, wanted),
                ObjectSet(),
                0,
                ObjectSet(),
            )
        unlocked: list[str] = []

        def check(ref: AttemptRef, number: int) -> tuple[AttemptRef, int, bool]:
            return ref, number, self._is_locked(layout.chunk(*ref, number), wanted) is False

        def calls() -> Iterator[Callable[[], tuple[AttemptRef, int, bool]]]:
            for entry in reader.entries():
                for ref, number, _ in () if entry.is_hole else reader.manifest.objects(entry):
                    if unlocked:
                        return
                    if self._unlocked.has(ref, number):
                        unlocked.append(layout.chunk(*ref, number))
                    elif self._seen.add(ref, number) and (self._count < MIN_CHECKED_CHUNKS or is_sampled(ref, number)):
                        self._count += 1
                        yield partial(check, ref, number)

        with closing(run_parallel(calls(), PARALLEL_LOCK_REQUESTS)) as results:
            for ref, number, is_unlocked in (each.result() for each in results):
                if is_unlocked:
                    self._unlocked.add(ref, number)
                    unlocked.append(layout.chunk(*ref, number))
        yield from unlocked[:1]

    def _has_no_locked_copy(self, key: str, wanted: LockRetention) -> bool:
        """Return True if the object exists but no copy is locked. One is enough: a repair writes without a lock."""
        found = []
        for each in redundancy.both_keys(key):
            if is_locked := self._is_locked(each, wanted):
                return False
            found.append(is_locked)
        return False in found

    def _is_locked(self, key: str, wanted: LockRetention) -> bool | None:
        """Return whether any version with the object's current bytes has the lock; None if the object is absent."""
        view = self._store if isinstance(self._store, VersionView) else None
        store = view.inner if view else as_versioned(self._store)
        current = view.version(key) if view else None
        if view and current is None:
            return None
        if (found := store.retention(key, current.id if current else "")) is not None and found.covers(wanted):
            return True
        current = current or next(versions_of_key(store, key), None)
        if current is None or current.is_marker:
            return None
        first = (
            oldest_version(versions_of_key(store, key)) if view else None
        )  # a view reads this if the current version is damaged
        return any(has_locked_duplicate(store, each, wanted) for each in (current, first) if each)
