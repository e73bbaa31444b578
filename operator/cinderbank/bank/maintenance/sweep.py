"""Plans which objects to delete, and deletes them. Deletions and garbage collection share this.

They first complete a plan, which gives the dry run and the share of deleted chunks. It takes 8 bytes for each chunk, up
to `MAX_PLANNED_CHUNKS`; the next run deletes the others.
"""

import threading
from array import array
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum
from functools import partial
from itertools import batched, compress, groupby

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.maintenance.references import WINDOW_CHUNKS, ChunkReferences, LiveChunks, mark_live_chunks
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_DELETE_KEYS, ObjectStore, map_parallel
from cinderbank.errors import DataCorrupt, Forbidden, StoreFull
from cinderbank.facts import BackupId

MAX_PLANNED_CHUNKS = 4_000_000
PARALLEL_LISTINGS = 16
PARALLEL_MARKERS = 32
"""The tombstones or commit records that are read or written at once."""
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
    reused: set[SessionRef] = field(default_factory=set)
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
    _max_chunks: int = MAX_PLANNED_CHUNKS
    _: KW_ONLY
    counts_all: bool = True
    plan: SweepPlan = field(default_factory=SweepPlan, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)
    """Guards `plan`: the sessions of a volume are listed in parallel."""

    def add(self, volume: Volume, sessions: Iterable[BackupId], needs: ChunkReferences) -> None:
        """Add one family to the plan. Memory: one window of chunk numbers, and a page of each listing. When an
        index part of a live backup cannot be read, it sets `needs.kept` and plans to delete nothing of this family."""
        keys = [self._inventory.key(volume, each) for each in sorted(sessions)]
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
        backups = [each for each in (*needs.live.values(), *needs.others) if not sessions.isdisjoint(each.sessions)]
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
            for page in batched(rows, MAX_DELETE_KEYS, strict=False):
                with self._lock:
                    self._plan_page(key, needs, attempt, live, page)
                    if self.is_full and not self.counts_all:
                        self.plan.deletable[key.session].postponed = True
                        return

    @property
    def is_full(self) -> bool:
        return self.plan.chunks_to_delete >= self._max_chunks

    def _plan_page(
        self, key: CommitKey, needs: ChunkReferences, attempt: int, live: LiveChunks, page: Sequence[tuple[int, int]]
    ) -> None:
        """Add the chunks of `page` (number and size) that are not live to the plan. The caller holds the lock."""
        numbers = np.array([number for number, _ in page], np.uint32)
        self.plan.chunks_seen += len(page)
        dead = ~live.holds(key.session, attempt, numbers)
        if not dead.all():
            self.plan.reused.add(key.session)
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
        refused = [self._delete_batch(batch) for batch in batched(keys, MAX_DELETE_KEYS, strict=False)]
        return not any(refused)

    def delete_planned(self, planned: Iterable[SessionGarbage]) -> set[SessionRef]:
        """Delete these objects in any order. Returns the sessions of which the store refused to delete one."""

        def delete_batch(owners: dict[str, SessionRef]) -> set[SessionRef]:
            refused = self._delete_batch(list(owners))
            # A refusal that names no key of the request may concern any of them.
            return {owners[name] for name in refused} if owners.keys() >= set(refused) else set(owners.values())

        return set[SessionRef]().union(*map_parallel(delete_batch, _batches_of(planned), PARALLEL_DELETES))

    def _delete_batch(self, batch: Sequence[str]) -> list[str]:
        """Return the keys that the store refused."""
        failures = self.store.delete_many(batch)
        with self._lock:
            self.deleted += len(batch) - len(failures)
            for failure in failures:
                self.refused[failure.code] += 1
                self.example = failure.key
        return [failure.key for failure in failures]

    def renew_tombstone(self, key: CommitKey) -> bool:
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
        return self.renew_tombstone(key) and self.delete_description(key)

    def delete_description(self, key: CommitKey) -> bool:
        """Delete commit record, manifest, index and stamps. Return False if the store refuses."""
        rows = (
            row.key
            for prefix in redundancy.both_keys(layout.backup_prefix(*key))
            for row in self.store.list_keys(prefix)
            if layout.is_session_object(prefix, row.key)
        )
        return self.delete_commit_records([key]) and self.delete(rows)

    def delete_commit_records(self, keys: Sequence[CommitKey]) -> bool:
        """Delete the commit records; return False if the store refuses. A VOID commit record is kept forever, because a
        suspended writer could otherwise still commit."""
        committed = compress(keys, map_parallel(partial(state.may_be_committed, self.store), keys, PARALLEL_MARKERS))
        return self.delete(redundancy.both_keys(*(layout.commit_record(*key) for key in committed)))


def _batches_of(planned: Iterable[SessionGarbage]) -> Iterator[dict[str, SessionRef]]:
    """Yield the keys for each request, with their sessions. A store may refuse a whole request for one key of another
    site, so no request has keys of two sites."""
    for _, of_site in groupby(planned, key=lambda each: each.key.site):
        yield from map(dict, batched(_with_sessions(of_site), MAX_DELETE_KEYS, strict=False))


def _with_sessions(planned: Iterable[SessionGarbage]) -> Iterator[tuple[str, SessionRef]]:
    for garbage in planned:
        for name in garbage.keys():  # noqa: SIM118 (it is no dict)
            yield name, garbage.key.session
