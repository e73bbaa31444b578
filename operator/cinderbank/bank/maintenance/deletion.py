"""Deletes backups, and sessions that never became one (rules D1 to D4 in docs/bank-format.md).

    PUT the tombstone              from now on it is not a backup, and not a base of a new one
    DELETE commit record, intent   so that it is not a backup even when the tombstone is lost
    PUT the deletion record        lists the remaining backups, which may need its chunks (bank.metadata.inventory)
    DELETE chunks                  those that no other backup needs, if that is little work

Garbage collection deletes the rest: what is much work, what is pinned, and what cannot be decided now. A full store
accepts no tombstone: there the commit record is deleted first, which ends the backup as well. Where listings can be
stale, only garbage collection deletes chunks (`bank.maintenance.stale_listings`).

Deletion and garbage collection first complete a plan, which gives the dry run and the share of deleted chunks. It takes
8 bytes for each chunk, up to `MAX_PLANNED_CHUNKS`; the next run deletes the others.
"""

from __future__ import annotations

import logging
import threading
from array import array
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum
from functools import partial
from itertools import accumulate, compress, groupby, islice

import numpy as np

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.maintenance.references import (
    WINDOW_CHUNKS,
    ChunkReferences,
    LiveChunks,
    ReferenceScanner,
    mark_live_chunks,
)
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.inventory import BankInventory, Volume, read_deletion_records, write_deletion_record
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import describe_refusal, require_current_listings
from cinderbank.bank.store.interface import (
    MAX_DELETE_KEYS,
    ObjectStore,
    batched,
    delete_or_raise,
    is_empty,
    map_parallel,
)
from cinderbank.errors import BrokenInvariant, Conflict, DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unsupported
from cinderbank.facts import BackupId, VolumeId

log = logging.getLogger(__name__)

MAX_PLANNED_CHUNKS = 4_000_000
PARALLEL_LISTINGS = 16
PARALLEL_DELETES = 4
"""Few, because one request deletes up to 1000 objects."""


class GarbageReason(StrEnum):
    DELETED = "Deleted"
    ABANDONED = "Abandoned"
    """Its session never became a backup, and ended long ago."""
    SUPERSEDED = "Superseded"
    """The backup is kept; its manifest does not use this attempt."""


@dataclass(slots=True)
class SessionGarbage:
    key: CommitKey
    why: GarbageReason
    objects: int = 0
    bytes: int = 0
    chunks: array[int] = field(default_factory=lambda: array("Q"))
    """Each chunk as `attempt << 32 | index`."""
    others: list[str] = field(default_factory=list)
    """Keys of index parts, of stamps and of the journal."""
    postponed: bool = False
    """True if the plan was full, so that more chunks remain for the next run."""

    def keys(self) -> Iterator[str]:
        for packed in self.chunks:
            yield layout.chunk(*self.key.session, packed >> 32, packed & 0xFFFF_FFFF)
        yield from self.others


@dataclass(slots=True)
class SweepPlan:
    deletable: dict[SessionRef, SessionGarbage] = field(default_factory=dict)
    borrowed: set[SessionRef] = field(default_factory=set)
    """The sessions with chunks that live backups still need."""
    chunks_seen: int = 0
    chunks_to_delete: int = 0

    @property
    def share_percent(self) -> float:
        return 100.0 * self.chunks_to_delete / self.chunks_seen if self.chunks_seen else 0.0


@dataclass(eq=False, repr=False)
class SweepPlanner:
    """Plans the deletion of those objects that no live backup names. With `counts_all` it continues to count when the
    plan is full, so that the share covers all chunks."""

    _store: ObjectStore
    _inventory: BankInventory
    _keys: Keyring | None
    _most_chunks: int = MAX_PLANNED_CHUNKS
    _: KW_ONLY
    counts_all: bool = True
    plan: SweepPlan = field(default_factory=SweepPlan, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)
    """Guards `plan`: the sessions of a volume are listed in parallel."""

    def add(self, volume: Volume, sessions: Iterable[BackupId], needs: ChunkReferences) -> None:
        """Add one volume to the plan. Memory: one window of chunk numbers, and a page of each listing. When an
        index part of a live backup cannot be read, it sets `needs.kept` and plans to delete nothing of this volume."""
        keys = [CommitKey(volume[0], each, volume[1]) for each in sorted(sessions)]
        before, freeable = self.plan.chunks_to_delete, needs.freeable
        is_candidate = map_parallel(partial(self._plan_without_index, needs, freeable), keys, PARALLEL_LISTINGS)
        try:
            if any(is_candidate):
                self._plan_from_indexes(list(compress(keys, is_candidate)), needs)
        except DataCorrupt as error:
            needs.kept = error.message
            self.plan.chunks_to_delete = before
            for key in keys:
                self.plan.deletable.pop(key.session, None)

    def _plan_without_index(self, needs: ChunkReferences, freeable: set[BackupId], key: CommitKey) -> bool:
        """Plan the deletions for which no index must be read. Return True if the session may have chunks to delete.
        Otherwise only count its chunks, because `share_percent` includes them."""
        if key.backup_id in freeable:
            self._plan_metadata(key, needs)
            if key.backup_id in needs.over or key.backup_id in needs.ended:
                return True
        elif not self.counts_all:
            return False
        attempts = Counter(attempt for attempt, _, _ in state.session_chunks(self._store, key.session))
        if key.backup_id in freeable:
            # The attempt that wrote the index has named all that it stored. So no index is read for most backups.
            indexed = {part.attempt for part in needs.live[key.backup_id].parts}
            if attempts and len(indexed | attempts.keys()) > 1:
                return True
        with self._lock:
            self.plan.chunks_seen += attempts.total()
        return False

    def _plan_from_indexes(self, keys: list[CommitKey], needs: ChunkReferences) -> None:
        """Plan to delete those chunks of these sessions that no index of a live backup names."""
        # Only a backup whose manifest names one of these sessions can need its chunks.
        sessions = {key.session for key in keys}
        backups = [each for each in needs.live.values() if not sessions.isdisjoint(each.sessions)]
        count = max((backup.geometry.object_count for backup in backups), default=0)
        for start in range(0, max(count, 1), WINDOW_CHUNKS):
            window = range(start, min(start + WINDOW_CHUNKS, count))
            live = mark_live_chunks(self._store, self._keys, backups, window)
            map_parallel(partial(self._plan_chunks, needs, live, last=window.stop >= count), keys, PARALLEL_LISTINGS)

    def _plan_chunks(self, needs: ChunkReferences, live: LiveChunks, key: CommitKey, *, last: bool) -> None:
        """Plan to delete a session's unneeded chunks in one window; with `last`, also all chunks after the window."""
        listed = state.session_chunks(self._store, key.session, live.window.start, None if last else live.window.stop)
        for attempt, of_attempt in groupby(listed, key=lambda each: each[0]):
            rows = ((number, row.size_bytes) for _, number, row in of_attempt)
            for page in batched(rows, MAX_DELETE_KEYS):
                with self._lock:
                    self._plan_page(key, needs, attempt, live, page)
                    if self.is_full and not self.counts_all:
                        self.plan.deletable[key.session].postponed = True
                        return

    @property
    def is_full(self) -> bool:
        return self.plan.chunks_to_delete >= self._most_chunks

    def _plan_page(
        self, key: CommitKey, needs: ChunkReferences, attempt: int, live: LiveChunks, page: list[tuple[int, int]]
    ) -> None:
        """Add the chunks of `page` (number and size) that are not live to the plan. The caller holds the lock."""
        numbers = np.array([number for number, _ in page], np.uint32)
        self.plan.chunks_seen += len(page)
        dead = ~live.holds(key.session, attempt, numbers)
        if not dead.all():
            self.plan.borrowed.add(key.session)
        for (number, size), is_dead in zip(page, dead.tolist(), strict=True):
            if not is_dead:
                continue
            deletable = self._count_object(key, needs, size)
            if self.is_full:
                deletable.postponed = True
            else:
                deletable.chunks.append(attempt << 32 | number)
            self.plan.chunks_to_delete += 1

    def _plan_metadata(self, key: CommitKey, needs: ChunkReferences) -> None:
        """Plan to delete the journal, index parts that the manifest does not name, and the stamps of a session that
        never became a backup. Index and stamps of a deleted backup are deleted last, with its manifest."""
        others: list[tuple[str, int]] = []
        if key.backup_id not in needs.over:
            backup = needs.live.get(key.backup_id)
            parts = () if backup is None else backup.parts
            named = {(part.attempt, number) for number, part in enumerate(parts)}
            for place in self._inventory.parts.get(key, ()):
                if place not in named:
                    others += [(name, 0) for name in redundancy.both_keys(layout.index_part(*key, *place))]
            if backup is None:
                others += [(name, 0) for name in self._inventory.stamps.get(key, ())]
        if self._inventory.journals is None or key.session in self._inventory.journals:
            prefix = layout.journal_prefix(*key.session)
            rows = self._store.list_keys(prefix)
            others += [(row.key, row.size_bytes) for row in rows if layout.is_session_object(prefix, row.key)]
        with self._lock:
            for name, size_bytes in others:
                self._count_object(key, needs, size_bytes).others.append(name)

    def _count_object(self, key: CommitKey, needs: ChunkReferences, size_bytes: int) -> SessionGarbage:
        deletable = self.plan.deletable.get(key.session)
        if deletable is None:
            reason = GarbageReason.ABANDONED if key.backup_id in needs.ended else GarbageReason.SUPERSEDED
            reason = GarbageReason.DELETED if key.backup_id in needs.over else reason
            deletable = self.plan.deletable[key.session] = SessionGarbage(key, reason)
        deletable.objects += 1
        deletable.bytes += size_bytes
        return deletable


@dataclass(slots=True)
class Sweeper:
    """Deletes objects, continuing after refusals, which it counts (`example` is one refused key). Thread-safe."""

    store: ObjectStore
    deleted: int = 0
    refused: Counter[str] = field(default_factory=Counter)
    """The number of refusals by the store's error code, as for an object lock or a policy."""
    example: str = ""
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False, repr=False, compare=False)

    def delete(self, keys: Iterable[str]) -> bool:
        """Delete objects. Returns False when the store refused to delete one of them."""
        accepted = [self._delete_batch(batch) for batch in batched(keys, MAX_DELETE_KEYS)]
        return all(accepted)

    def delete_planned(self, planned: Iterable[SessionGarbage]) -> set[SessionRef]:
        """Delete these objects in any order. Returns the sessions of which the store refused to delete one."""

        def delete_batch(work: tuple[SessionRef, list[str]]) -> SessionRef | None:
            return None if self._delete_batch(work[1]) else work[0]

        batches = ((each.key.session, batch) for each in planned for batch in batched(each.keys(), MAX_DELETE_KEYS))
        return set(filter(None, map_parallel(delete_batch, batches, PARALLEL_DELETES)))

    def _delete_batch(self, batch: list[str]) -> bool:
        failures = self.store.delete_many(batch)
        with self._lock:
            self.deleted += len(batch) - len(failures)
            for failure in failures:
                self.refused[failure.code] += 1
                self.example = failure.key
        return not failures

    def renew_tomb(self, key: CommitKey) -> bool:
        """Write the tombstone again, so that its retention starts after the last data was deleted. Returns False when
        the store refuses that (our credentials may not cover another site's objects)."""
        tombstone = layout.tombstone(*key.session)
        try:
            self.store.put(tombstone, Tombstone(key.volume_id, TombstoneCause.DELETED).dump())
        except StoreFull:
            pass  # freeing space is more urgent; the tombstone keeps its age
        except Forbidden as error:
            with self._lock:
                self.refused[error.reason] += 1
                self.example = tombstone
            return False
        return True

    def delete_metadata(self, key: CommitKey) -> bool:
        """Renew a deleted backup's tombstone, then delete its commit record, manifest, index and stamps. Call this
        after deleting its chunks. Return False if the store refuses any of these requests."""
        return self.renew_tomb(key) and self.delete_description(key)

    def delete_description(self, key: CommitKey) -> bool:
        """Delete commit record, manifest, index and stamps. Return False if the store refuses."""
        rows = (
            row.key
            for prefix in redundancy.both_keys(layout.backup_prefix(*key))
            for row in self.store.list_keys(prefix)
            if layout.is_session_object(prefix, row.key)
        )
        return self.delete_seal(key) and self.delete(rows)

    def delete_seal(self, key: CommitKey) -> bool:
        """Delete the commit record; return False if the store refuses. A VOID commit record is kept forever, because a
        suspended writer could otherwise still commit."""
        if not state.may_be_committed(self.store, key):
            return True
        return self.delete(redundancy.both_keys(layout.commit_record(*key)))


BATCHES_PER_CALL = 32
MAX_BACKUPS_TO_READ = 512
MAX_SESSIONS_TO_LIST = 32
MAX_PARTS_TO_READ = 64
"""Limits a deletion to reading 256 MiB of index, because it runs in the operator's own process."""


def delete(store: ObjectStore, site: str, backup_id: BackupId, keys: Keyring | None = None) -> bool:
    """Delete a backup, and free its space if that is little work; see `ports.Bank.delete`. Raises StoreFull when the
    store is full and other backups still need something of this one: call again when there is free space."""
    volume_id = _find_volume(store, site, backup_id)
    if volume_id is None:
        return True
    key = CommitKey(site, backup_id, volume_id)
    is_full = is_recorded = False
    try:
        is_recorded = _ensure_tombstone(store, key)
    except StoreFull as error:
        if store.has_stale_listings():
            # Only the age of a tombstone could show that all backups that are based on this one are listed (S1).
            raise _full_and_stale_error(store, backup_id) from error
        # A full store accepts no new pin either, and without a commit record this is neither a backup nor a base.
        is_full = True
    Sweeper(store).delete_seal(key)
    # The intent of a committed session is no longer needed, and would protect its chunks.
    state.end_intent(store, key)
    if is_full:
        return _delete_in_full_store(store, key, keys)
    try:
        if not is_recorded:
            write_deletion_record(store, site, volume_id, backup_id)
        if store.has_stale_listings():
            # The record may omit a new backup that reuses chunks of this one (S1).
            return True
        return _free_space(store, key, keys, is_record_new=not is_recorded)
    except StoreFull:
        return True
    except (Conflict, DataCorrupt, Unsupported, InvalidSpec) as error:
        log.info("backup %s is deleted; maintenance will free its space: %s", backup_id, error)
        return True


def _full_and_stale_error(store: ObjectStore, backup_id: BackupId) -> StoreFull:
    risk = "freeing its space at once could damage newer backups. Add space, or run `cinderbank bank gc --run`"
    return StoreFull(f"backup {backup_id} was not deleted: the store is full, and {describe_refusal(store, risk)}")


def _delete_in_full_store(store: ObjectStore, key: CommitKey, keys: Keyring | None) -> bool:
    """Free space first, then write the tombstone and the deletion record. Return False if more remains to be freed."""
    finished = _free_space(store, key, keys)
    try:
        if not _ensure_tombstone(store, key):
            write_deletion_record(store, key.site, key.volume_id, key.backup_id)
    except StoreFull:
        chunks = layout.session_chunks_prefix(*key.session)
        if not finished or not is_empty(store, chunks, *redundancy.both_keys(layout.backup_prefix(*key))):
            raise
    return finished


def discard(store: ObjectStore, site: str, backup_id: BackupId, keys: Keyring | None = None) -> bool:
    """Delete a session that never became a backup; see `ports.Bank.discard`. Delete only what was listed before the
    tombstone is read. The tombstone stays as long as one of these objects exists, so the session cannot be committed
    meanwhile, however long this process is suspended."""
    volume_id = _find_volume(store, site, backup_id)
    key = None if volume_id is None else CommitKey(site, backup_id, volume_id)
    prefixes = [layout.journal_prefix(site, backup_id), layout.session_chunks_prefix(site, backup_id)]
    prefixes += [] if key is None else redundancy.both_keys(layout.backup_prefix(*key))
    rows = (row.key for each in prefixes for row in store.list_keys(each) if layout.is_session_object(each, row.key))
    batches = [list(islice(rows, MAX_DELETE_KEYS)) for _ in range(BATCHES_PER_CALL)]
    tombstone = _read_tombstone(store, site, backup_id)
    if tombstone is None and key is not None and state.has_ok_commit(store, key):
        raise BrokenInvariant(f"backup {backup_id} is committed; it can be deleted, not discarded")
    if key is None and not batches[0]:
        return True
    if key is None:
        # Only listings say that nothing but these chunks is left, and that no backup reuses them (S7).
        require_current_listings(store, f"the chunks of {backup_id} were not deleted: an unlisted backup may need them")
    name = layout.tombstone(site, backup_id)
    # A backup that was deleted before has no commit record or manifest, but others may have reused its chunks.
    was_deleted = tombstone is not None and tombstone.cause is not TombstoneCause.DISCARDED
    try:
        if tombstone is None:
            store.put(name, Tombstone(volume_id, TombstoneCause.DELETING).dump())
        if key is not None and (was_deleted or _may_be_reused(store, key)):
            return delete(store, site, backup_id, keys)
        store.put(name, Tombstone(volume_id, TombstoneCause.DISCARDED).dump())
    except StoreFull:
        if key is not None and (was_deleted or _may_be_reused(store, key)):
            return delete(store, site, backup_id, keys)
        log.info("session %s is discarded without a tombstone: the store is full", backup_id)
    state.delete_intent(store, site, backup_id)
    for batch in batches:
        delete_or_raise(store, batch)
    return len(batches[-1]) < MAX_DELETE_KEYS


def _find_volume(store: ObjectStore, site: str, backup_id: BackupId) -> VolumeId | None:
    """Return the volume of a session, from any object that is left of it; None when nothing is."""
    tombstone = _read_tombstone(store, site, backup_id)
    if tombstone is not None and tombstone.volume_id is not None:
        return tombstone.volume_id
    with suppress(DataCorrupt):
        commit = state.read_commit(store, site, backup_id)
        if commit is not None:
            return commit.key.volume_id
    with suppress(DataCorrupt):
        intent = state.read_intent(store, site, backup_id)
        if intent is not None and intent.volume_id is not None:
            return intent.volume_id
    return state.find_volume(store, site, backup_id)


def _read_tombstone(store: ObjectStore, site: str, backup_id: BackupId) -> Tombstone | None:
    """Read a tombstone. An unreadable one counts as that of a backup that is being deleted."""
    try:
        return state.read_tombstone(store, site, backup_id)
    except DataCorrupt:
        return Tombstone(None, TombstoneCause.DELETING)


def _may_be_reused(store: ObjectStore, key: CommitKey) -> bool:
    """Return True if other backups may have reused chunks of this session, which has a tombstone. A writer reads its
    base's commit record before the tombstone, so without that record nothing was reused, unless a deletion removed it.
    A deletion record then names the session as long as it has a chunk."""
    return state.may_be_committed(store, key) or state.has_manifest(store, key) or _is_recorded_as_deleted(store, key)


def _is_recorded_as_deleted(store: ObjectStore, key: CommitKey) -> bool:
    records = read_deletion_records(store, key.site, key.volume_id)
    return any(key.backup_id in record.over for _, record in records)


def _ensure_tombstone(store: ObjectStore, key: CommitKey) -> bool:
    """Write the tombstone unless one with volume and cause exists. Return True if the deletion record exists too."""
    tombstone = _read_tombstone(store, *key.session)
    if tombstone is None or tombstone.volume_id is None or tombstone.cause is None:
        store.put(layout.tombstone(*key.session), Tombstone(key.volume_id, TombstoneCause.DELETING).dump())
        return False
    # If the deletion record was lost, the caller must write it again.
    records = read_deletion_records(store, key.site, key.volume_id)
    return tombstone.cause is TombstoneCause.DELETED and any(key.backup_id in record.deleted for _, record in records)


def _is_widely_reused(store: ObjectStore, key: CommitKey, known: BankInventory, keys: Keyring | None) -> bool:
    """Return True if a backup more than `MAX_PARTS_TO_READ` index parts later reuses chunks of this one. Each backup
    reuses chunks through its predecessor, so all in between do too, and reading one manifest is enough."""
    later = sorted(each for each in known.parts if each > key and each.session not in known.tombs)
    for other, parts in zip(later, accumulate(len(known.parts[each]) for each in later), strict=True):
        if parts > MAX_PARTS_TO_READ:
            with suppress(*redundancy.DAMAGE_ERRORS):
                read = state.read_manifest(store, *other, keys)
                return read is not None and key.session in read[0].sessions
            break
    return False


def _free_space(store: ObjectStore, key: CommitKey, keys: Keyring | None, *, is_record_new: bool = False) -> bool:
    """Delete a deleted backup's unneeded chunks, then its metadata, if that is little work. Return False if another
    call can delete more. What the store refuses to delete (Object Lock) is left to garbage collection."""
    volume: Volume = key.site, key.volume_id
    known = inventory.list_volume(store, volume)
    had_tombstone = key.session in known.tombs
    known.tombs.setdefault(key.session, None)
    known.voided.discard(key)  # a full store has kept the old tombstone
    if (
        key.backup_id in known.pinned(volume)
        or len(known.parts) > MAX_BACKUPS_TO_READ
        or _is_widely_reused(store, key, known, keys)
    ):
        return True
    scanner = ReferenceScanner(store, known, keys, lambda moment: False, frozenset([key.backup_id]))
    # An older deletion record does not list the backups that have been undeleted since.
    stored = [] if is_record_new else [each.backup_id for each in known.parts if each.session not in known.tombs]
    needs = scanner.needs(volume, [key.backup_id, *stored])
    if needs.kept:
        log.info("backup %s is deleted, but its space is not freed yet: %s", key.backup_id, needs.kept)
    dependents = [each for each in needs.live.values() if key.session in each.sessions]
    if key.backup_id not in needs.over or sum(len(backup.parts) for backup in dependents) > MAX_PARTS_TO_READ:
        return True
    planner = SweepPlanner(store, known, keys, BATCHES_PER_CALL * MAX_DELETE_KEYS, counts_all=False)
    planner.add(volume, [key.backup_id], needs)
    # If the tombstone is gone (see `bank.maintenance.gc`), a new backup may have reused the chunks just listed.
    if needs.kept or (had_tombstone and not state.has_tombstone(store, *key.session)):
        return True
    deletable = planner.plan.deletable.get(key.session)
    sweeper = Sweeper(store)
    if deletable is None or not sweeper.delete_planned([deletable]):
        if deletable is not None and deletable.postponed:
            return False
        others = (CommitKey(key.site, each, key.volume_id) for each in needs.over - {key.backup_id})
        # Another deleted backup that is pinned may have a manifest and no chunks.
        if sweeper.delete_metadata(key) and not any(other in known.parts for other in others):
            # Delete the deletion records if no backup in their `over` has chunks. Garbage collection checks long lists.
            prefixes = [layout.session_chunks_prefix(key.site, each) for each in sorted(needs.over | needs.undeleted)]
            if known.rolls[volume] and len(prefixes) <= MAX_SESSIONS_TO_LIST and is_empty(store, *prefixes):
                redundancy.delete(store, known.rolls[volume])
    if sweeper.refused:
        log.warning(
            "the store refused to delete %d objects (%s), such as %s; maintenance tries again",
            sum(sweeper.refused.values()),
            ", ".join(sorted(sweeper.refused)),
            sweeper.example,
        )
    return True
