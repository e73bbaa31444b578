"""Reads back the chunks of a base that are due (`bank.data.read_back_calendar`), before a new backup reuses them.

A chunk that cannot be read is not reused, whatever the cause, so the backup stores it again from the volume. No failed
read is raised. The reader reports the failures that prove damage (`bank.data.reporting_reader`).
"""

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from cinderbank.bank.data.pack_cache import CACHED_FULL_PACKS
from cinderbank.bank.data.patching import max_pack_bytes
from cinderbank.bank.data.read_back_calendar import ChunkNumbers, DueWindow, max_reads, window_since_base
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.writer import StoredChunk
from cinderbank.bank.format.index import Entry, StoredObject, allocation_column
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.store.redundancy import DAMAGE_ERRORS
from cinderbank.bank.store.resources import scale_to_budget
from cinderbank.errors import CinderbankError

log = logging.getLogger(__name__)

READING_BYTES = 16 << 20
"""The total size of the chunks that are read back at once, with the default budget."""
MAX_OUTAGES_IN_A_ROW = 3
"""Then the store does not serve chunks now. More reads would only delay the backup, and make it upload more."""
MAX_SUSPECTS = 64
"""How many chunks that the listing shows as lost are read for a report. A check at level Existence reports all."""
MAX_WARNINGS = 10


def _limit_to_a_quarter(window: DueWindow, base: BackupReader) -> DueWindow:
    """Return the beginning of `window` that selects at most a quarter of the data of `base`. Raises store errors."""
    # Most windows are small enough even if none of their chunks is a hole. That saves a download of the index.
    fewest_data_chunks = (base.manifest.description.data_bytes or 0) // base.geometry.chunk_bytes
    if sum(len(window.select(chunks)) for chunks in _all_chunks(base)) <= max_reads(fewest_data_chunks):
        return window
    return window.limited(_data_chunks(base))


def _all_chunks(base: BackupReader) -> Iterator[ChunkNumbers]:
    for part in range(base.geometry.part_count):
        yield part * base.geometry.part_entries + np.arange(base.geometry.part_length(part))


def _data_chunks(base: BackupReader) -> Iterator[ChunkNumbers]:
    for part, chunks in enumerate(_all_chunks(base)):
        body, _ = base.part_body(part)
        yield chunks[allocation_column(body, base.geometry.entry_bytes) != 0]


class ReadBack:
    """The read-back of one attempt. `screen` is for the thread that iterates over the base, `passes` for any."""

    def __init__(self, reader: BackupReader, period: timedelta, snapshot_at: datetime, *, is_postponed: bool) -> None:
        """`reader` reads the base. With `is_postponed` nothing is read, and all that is due stays due."""
        self._reader = reader
        self._snapshot_at = snapshot_at
        self._at_once = max(1, scale_to_budget(READING_BYTES) // reader.geometry.chunk_bytes)
        self._slots = threading.Semaphore(self._at_once)
        self._lock = threading.Lock()
        self._outages_in_a_row = 0
        self._suspects = 0
        self._failures = 0
        self._is_postponed = is_postponed
        base = reader.manifest
        self._window = window_since_base(period, base.description.snapshot_at, base.unread_since, snapshot_at)
        try:
            if not is_postponed:
                self._window = _limit_to_a_quarter(self._window, reader)
        except CinderbankError as error:
            log.warning("no chunk is read back, because the index of the base cannot be read: %s", error.message)
            self._is_postponed = True

    @property
    def reserved_bytes(self) -> int:
        """The memory that it needs: a stored and a plain copy of each chunk that is being read, and the packs."""
        if self._is_postponed or self._window.is_empty:
            return 0
        geometry = self._reader.geometry
        may_have_packs = geometry.block_bytes and len(self._reader.manifest.sessions) > 1
        cache_bytes = CACHED_FULL_PACKS * max_pack_bytes(geometry.chunk_bytes) if may_have_packs else 0
        return 2 * self._at_once * geometry.chunk_bytes + cache_bytes

    @property
    def unread_since(self) -> datetime | None:
        """The time from which on due chunks are left to the next backup; None if all were read."""
        done_until = self._window.start if self._is_postponed else self._window.end
        return done_until if done_until < self._snapshot_at else None

    def screen(
        self, entries: Sequence[Entry], chunks: Sequence[StoredChunk | None], listing: ChunkListing
    ) -> list[StoredChunk | None]:
        """Return the reusable `chunks` of one group of the base's `entries`, with `is_due` set. The packs of the due
        chunks are read now, because a bad one must be withheld from every chunk of the group, due or not."""
        if self._is_postponed:
            return list(chunks)
        reusable = np.array([chunk.entry.index for chunk in chunks if chunk], np.int64)
        due = set(self._window.select(reusable).tolist())
        bad_packs: set[StoredObject] = set()
        for entry, chunk in zip(entries, chunks, strict=True):
            is_due = entry.index in due
            is_withheld = chunk is None and not entry.is_hole
            if not is_due and not is_withheld:
                continue
            objects = self._reader.manifest.objects(entry)
            if _has_retrieval_fee(objects, listing) or not bad_packs.isdisjoint(objects):
                due.discard(entry.index)
            elif is_due:
                bad_packs.update(self._find_bad_packs(entry, objects[1:]))
            elif _is_listed_as_lost(objects, listing) and self._suspects < MAX_SUSPECTS:
                # It is stored again in any case. But only a read reports the older backups, which still need it.
                self._suspects += 1
                self._succeeds(partial(self._reader.read_chunk, entry))
                bad_packs.update(self._find_bad_packs(entry, objects[1:]))
        sound = [chunk if chunk and bad_packs.isdisjoint(chunk.packs) else None for chunk in chunks]
        return [replace(chunk, is_due=True) if chunk and chunk.entry.index in due else chunk for chunk in sound]

    def passes(self, chunk: StoredChunk) -> bool:
        """Read a due chunk, and return whether it may be reused."""
        return self._succeeds(partial(self._reader.read_chunk, chunk.entry))

    def _find_bad_packs(self, entry: Entry, packs: Sequence[StoredObject]) -> Sequence[StoredObject]:
        """Read the packs of a chunk, and return those that must not be reused."""
        if not packs or self._succeeds(partial(self._read_packs, entry, packs)):
            return ()
        # The reader remembers which packs are damaged. After an outage it does not know, so none of them is reused.
        return [pack for pack in packs if not self._has_intact_pack(entry, pack)]

    def _read_packs(self, entry: Entry, packs: Sequence[StoredObject]) -> None:
        try:
            self._reader.read_patches(entry, packs)
        except DAMAGE_ERRORS:
            self._reader.read_chunk(entry)  # this repeats the read, and reports the pack

    def _has_intact_pack(self, entry: Entry, pack: StoredObject) -> bool:
        if self._outages_in_a_row:
            return False
        try:
            self._reader.read_patches(entry, (pack,))
        except CinderbankError:
            return False
        return True

    def _succeeds(self, read: Callable[[], object]) -> bool:
        """Return False if `read` fails. After too many outages nothing is read, and all that was due stays due."""
        with self._slots:
            if self._is_postponed:
                return True
            try:
                read()
            except CinderbankError as error:
                self._count_failure(error)
                return False
        with self._lock:
            self._outages_in_a_row = 0
        return True

    def _count_failure(self, error: CinderbankError) -> None:
        with self._lock:
            self._failures += 1
            if self._failures <= MAX_WARNINGS:
                log.warning("a chunk cannot be read back, and is not reused: %s", error.message)
            self._outages_in_a_row = self._outages_in_a_row + 1 if _is_outage(error) else 0
            if self._outages_in_a_row == MAX_OUTAGES_IN_A_ROW:
                self._is_postponed = True
                log.warning("the store does not serve chunks now, so the next backup reads back the rest")


def _is_outage(error: CinderbankError) -> bool:
    """Return True if the store is down or refuses us. Other errors concern only one object."""
    return not isinstance(error, DAMAGE_ERRORS)


def _is_listed_as_lost(objects: Sequence[StoredObject], listing: ChunkListing) -> bool:
    return any(listing.size_of(each.ref, each.number) != each.stored_bytes for each in objects)


def _has_retrieval_fee(objects: Sequence[StoredObject], listing: ChunkListing) -> bool:
    return any(listing.has_retrieval_fee(each.ref, each.number) for each in objects)
