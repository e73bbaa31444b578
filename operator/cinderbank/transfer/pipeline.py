"""Hashes, compresses and uploads the chunks of a volume in parallel."""

import logging
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from datetime import UTC
from functools import partial
from itertools import islice
from queue import SimpleQueue
from typing import NamedTuple

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.incremental import BaseBackup, open_base
from cinderbank.bank.data.pack_writer import PackWriter, PendingPatch
from cinderbank.bank.data.patching import max_pack_bytes, patch_for
from cinderbank.bank.data.read_back import ReadBack
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.stamps import StampWriter, stamped_entries
from cinderbank.bank.data.writer import (
    JOURNAL_ENTRIES,
    BackupWriter,
    EncodedChunk,
    Journal,
    JournalReader,
    SourceIdentity,
    StoredChunk,
    encode_chunk,
)
from cinderbank.bank.format.block_hashes import BlockHashes, hash_full_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import GROUP_CHUNKS, Entry, Geometry, StoredObject, allocation_map
from cinderbank.bank.format.manifest import EscrowedKey, Manifest, SourceHash, StampsRef
from cinderbank.bank.format.patch import OnPrevious
from cinderbank.bank.format.records import SessionIntent
from cinderbank.bank.layout import AttemptRef, CommitKey, SessionRef
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.object_lock.locks import AttemptLocks
from cinderbank.bank.store.concurrency import IN_FLIGHT_BYTES
from cinderbank.bank.store.interface import Body, Buffer
from cinderbank.bank.store.parallel import ChunkPool, limiters_of
from cinderbank.bank.store.resources import compute_slots, max_chunks_in_memory, scale_to_budget
from cinderbank.lineage import MOVED_TO_TAG
from cinderbank.ports.bank import BackupDescription
from cinderbank.transfer.image_reader import Holes, PlainChunk
from cinderbank.transfer.progress import ProgressMeter

log = logging.getLogger(__name__)


# The pipeline: one thread reads, as many threads as there are cores compute, and the others upload.
#
#     extents ─► cut into chunks (the caller's thread) ─► ChunkPool ─► a thread for each chunk:
#                                                     compute slot: zero? BLAKE3, stored? patch? zstd, AES
#                                                     request limiter: GET of a reused chunk that is due, PUT
#                                                     BackupWriter: index parts, in any order
#
# A hole costs only an index entry. A chunk is not copied: it is a view of the block that was read, and when it cannot
# be compressed, that view is sent after a header of its own.
#
# Memory in addition to an idle process, at the start, with 4 MiB chunks and two cores, for a volume of any
# size: `in_flight` chunks (24 MiB), one that is being read or assembled (4), a copy for each that is compressed or
# encrypted (`computing`, 8), 8 MiB that wait for the image's hash, the index parts that miss an entry or are being
# stored (12), and fragmentation in malloc (8): 64 MiB. With an idle process of 86 MiB this is less than 160. Larger
# chunks are fewer, but 16 MiB chunks take 100. Finding stored chunks adds its own memory; a VDI image takes a few times
# 4 bytes for each MiB of the volume. More chunks are in flight if that is faster, up to
# `resources.buffer_bytes` with their copies and what the read-back reserves.
#
# The number of chunks in flight is the only back-pressure: a slow bank stops the reader, and the reader stops Glance.

OnProgress = Callable[[int, int, int, int], None]
"""Called with bytes processed, stored, zero and reused, from any thread."""

FindStoredChunks = Callable[[int], Sequence[StoredChunk]]
"""Returns stored chunks that may have the same bytes as this chunk, best first. Called in ascending order, not for
holes, by one thread."""

MAX_CHUNKS_IN_FLIGHT = 16
"""The most chunks with which a transfer starts. Memory limits large chunks to fewer."""


@dataclass(frozen=True, slots=True)
class UnreadChunk:
    """A chunk that is not read yet; the thread that stores it reads it."""

    index: int
    length: int
    allocation: int
    hash: bytes | None
    """The hash of its bytes as the new index states it; None when it must be computed."""
    read: Callable[[], Buffer]
    read_with_previous: Callable[[OnPrevious], Buffer] | None = None
    """Like `read`, for a source that also knows what the chunk was before its last change."""


class TransferLimits(NamedTuple):
    computing: int
    """The number of chunks that are hashed and compressed at once."""
    in_flight: int
    """The number of chunks that are read but not yet stored, until `bank.store.window` raises it."""
    journal_entries: int = JOURNAL_ENTRIES
    """The number of stored chunks after which the journal is written."""


def limits_for(chunk_bytes: int, cores: int | None = None) -> TransferLimits:
    """Return the limits that fit into the memory stated at the top of this module."""
    in_flight = max(2, min(MAX_CHUNKS_IN_FLIGHT, IN_FLIGHT_BYTES // chunk_bytes))
    computing = compute_slots(chunk_bytes, min(IN_FLIGHT_BYTES, in_flight * chunk_bytes), cores)
    return TransferLimits(computing, in_flight)


def max_disk_accesses(chunk_bytes: int) -> int:
    """Return how many chunks may be read from or written to a disk at once. Each may need a second buffer, in librbd
    or for direct I/O."""
    return scale_to_budget(limits_for(chunk_bytes).in_flight)


@dataclass(eq=False, repr=False)
class Pipeline:
    """Stores the chunks of one backup. Runs once; the byte counts are final when `run` has returned."""

    _writer: BackupWriter
    _progress: OnProgress
    _limits: TransferLimits
    _known: FindStoredChunks = lambda index: ()
    _source: BackupReader | None = None
    """The reader of the original backup, if this is a copy."""
    _read_back: ReadBack | None = None

    def __post_init__(self) -> None:
        self._geometry = self._writer.geometry
        # Each envelope is a compute slot: its zstd contexts take memory, and serve one thread at a time.
        self._envelopes: SimpleQueue[Envelope] = SimpleQueue()
        self._disk_slots = threading.Semaphore(max_disk_accesses(self._geometry.chunk_bytes))
        self._lock = threading.Lock()
        self._failure: BaseException | None = None
        self.stored_bytes = 0
        """The size of the chunk objects of this session, including those of earlier attempts."""
        self.zero_bytes = 0
        self.reused_bytes = 0
        """The number of bytes of the volume whose chunks another session has stored."""

    def run(self, pieces: Iterable[PlainChunk | UnreadChunk | Holes]) -> None:
        """Store all pieces; each chunk of the volume must come once, in order. Returns when every chunk and index part
        is stored. The first failure of any thread ends all threads, and is raised."""
        for _ in range(self._limits.computing):
            self._envelopes.put(Envelope(self._writer.keys))
        with self._create_pool() as pool:
            try:
                self._submit_chunks(pieces, pool)
            except BaseException as error:
                self._record_failure(error)
                raise
        if self._failure is not None:
            raise self._failure

    def _create_pool(self) -> ChunkPool:
        chunk_bytes, limiters, source = self._geometry.chunk_bytes, limiters_of(self._writer.store), self._source
        # Reserve a compressed and an encrypted copy for each compute slot, and the open packs of two groups.
        reserved_bytes = 2 * self._limits.computing * chunk_bytes
        reserved_bytes += 2 * max_pack_bytes(chunk_bytes) if self._geometry.block_bytes else 0
        reserved_bytes += self._read_back.reserved_bytes if self._read_back else 0
        if source is None:
            sources = []
            maximum = max_chunks_in_memory(chunk_bytes, reserved_bytes)
        else:
            sources = source.limiters
            maximum = source.max_chunks(reserved_bytes)
        return ChunkPool([*limiters, *sources], chunk_bytes, self._limits.in_flight, maximum, sources=sources)

    def _record_failure(self, error: BaseException) -> None:
        with self._lock:
            self._failure = self._failure or error

    def _submit_chunks(self, pieces: Iterable[PlainChunk | UnreadChunk | Holes], pool: ChunkPool) -> None:
        group: PackWriter | None = None
        for offered in pieces:
            if isinstance(offered, Holes):
                self._add_holes(offered)
                continue
            stored = self._known(offered.index)
            piece = self._with_resumed_hash(offered, stored)
            group = self._advance_group(piece.index, group)
            if self._reuse_without_reading(piece, stored, group):
                continue
            if group:
                group.enter()
            pool.submit(self._process_chunk, [piece], stored, group)
            if self._failure is not None:
                return
        if group:
            group.leave()

    def _with_resumed_hash(
        self, chunk: PlainChunk | UnreadChunk, stored: Sequence[StoredChunk]
    ) -> PlainChunk | UnreadChunk:
        """Give a chunk of a copy the hash with which an earlier attempt has stored it in full. The journal names the
        original by its content hash, so that attempt has read and verified the same bytes."""
        if self._source is None or isinstance(chunk, PlainChunk) or chunk.hash is not None:
            return chunk
        for each in stored:
            if each.session == self._writer.session and not each.packs:
                return replace(chunk, hash=each.entry.hash, allocation=each.entry.allocation)
        return chunk

    def _advance_group(self, index: int, last: PackWriter | None) -> PackWriter | None:
        """Return the pack writer of this chunk's group, and leave `last` if it is another. None without patches."""
        number = index // GROUP_CHUNKS
        if not self._geometry.block_bytes or (last and last.number == number):
            return last
        if last:
            last.leave()
        return PackWriter(number, self._writer, self._put, lambda stored: self._add_progress(0, stored=stored))

    def _reuse_without_reading(
        self, piece: PlainChunk | UnreadChunk, stored: Sequence[StoredChunk], group: PackWriter | None
    ) -> bool:
        """Add a stored chunk with the same hash and allocation bitmap to the index. Return False if none is usable,
        or if one must be read back first."""
        if isinstance(piece, PlainChunk) or piece.hash is None:
            return False
        wanted = piece.hash, piece.allocation
        same = [each for each in stored if (each.entry.hash, each.entry.allocation) == wanted]
        if any(each.is_due for each in same):
            return False
        return self._try_reuse(same, piece.allocation, piece.length, group, None)

    def _without_failed(self, stored: Sequence[StoredChunk], digest: bytes) -> list[StoredChunk]:
        """Read back the due chunk that has this hash, if any. Return `stored` without it if it fails."""
        usable = []
        for each in stored:
            if each.entry.hash != digest or not each.is_due:
                usable.append(each)
            elif self._passes_read_back(each):
                usable.append(replace(each, is_due=False))
        return usable

    def _passes_read_back(self, chunk: StoredChunk) -> bool:
        """Sends requests if the chunk is due, so the caller must not hold a compute slot."""
        return not chunk.is_due or self._read_back is None or self._read_back.passes(chunk)

    def _add_holes(self, holes: Holes) -> None:
        self._writer.put_holes(holes.first, holes.count)
        step = self._geometry.chunk_bytes
        end = min((holes.first + holes.count) * step, self._geometry.size_bytes)
        self._add_progress(end - holes.first * step, zero=end - holes.first * step)

    def _process_chunk(
        self, holder: list[PlainChunk | UnreadChunk], stored: Sequence[StoredChunk], group: PackWriter | None
    ) -> None:
        """Read, encode and store the one chunk in `holder`. Popping it frees its plain bytes before the upload."""
        try:
            if self._failure is None:
                store = self._prepare_piece(holder.pop(), stored, group)
                if store is not None:
                    store()
                    del store
                if group and self._failure is None:
                    group.leave()
        # Every error must reach the caller's thread.
        except BaseException as error:  # noqa: BLE001
            self._record_failure(error)

    def _prepare_piece(
        self, piece: PlainChunk | UnreadChunk, stored: Sequence[StoredChunk], group: PackWriter | None
    ) -> Callable[[], None] | None:
        """Return what `_prepare_upload` does. An unchanged chunk is read from the volume only if it cannot be reused."""
        if isinstance(piece, PlainChunk):
            return self._prepare_upload(piece, stored, group)
        if piece.hash is not None:
            stored = self._without_failed(stored, piece.hash)
            if self._reuse_without_reading(piece, stored, group):
                return None
        return self._prepare_upload(self._read(piece, stored, group), stored, group)

    def _read(self, chunk: UnreadChunk, stored: Sequence[StoredChunk], group: PackWriter | None) -> PlainChunk:
        base = _patchable(stored)
        if chunk.read_with_previous and group and base:
            return PlainChunk(chunk.index, chunk.read_with_previous(partial(group.offer_old_bytes, base)))
        with self._disk_slots if self._source is None else nullcontext():
            return PlainChunk(chunk.index, chunk.read())

    @contextmanager
    def _compute_slot(self) -> Iterator[Envelope]:
        envelope = self._envelopes.get()
        try:
            yield envelope
        finally:
            self._envelopes.put(envelope)

    def _prepare_upload(
        self, chunk: PlainChunk, stored: Sequence[StoredChunk], group: PackWriter | None
    ) -> Callable[[], None] | None:
        """Return a call that stores the encoded chunk or its patch; None after indexing a hole or reused chunk."""
        with self._compute_slot() as envelope:
            padded, length = self._pad(chunk.plain), len(chunk.plain)
            allocation = allocation_map(padded)
            if not allocation:
                self._add_holes(Holes(chunk.index, 1))
                return None
            digest = envelope.digest(chunk.plain)
        stored = self._without_failed(stored, digest)
        with self._compute_slot() as envelope:
            if self._try_reuse([it for it in stored if it.entry.hash == digest], allocation, length, group, padded):
                return None
            base = _patchable(stored)
            if group is None or base is None:
                return self._encode_full(envelope, chunk, allocation, digest, group)
        old = group.old_row(base)  # sends a request, so it must not hold a compute slot
        base = replace(base, packs=base.packs[: len(base.packs) - base.merges])
        with self._compute_slot() as envelope:
            patch = old and patch_for(envelope, chunk.index, digest, padded, old, base.objects)
            if not patch or not self._writer.try_add_sessions_of(base):
                return self._encode_full(envelope, chunk, allocation, digest, group)
        if not self._passes_read_back(base):  # a patch is worth nothing without the objects below it
            with self._compute_slot() as envelope:
                return self._encode_full(envelope, chunk, allocation, digest, group)
        journaled = [it for it in stored if it.session == self._writer.session and it.packs]
        return partial(self._add_patch, group, PendingPatch(*patch, base, allocation), journaled, length)

    def _encode_full(
        self, envelope: Envelope, chunk: PlainChunk, bitmap: int, digest: bytes, group: PackWriter | None
    ) -> Callable[[], None]:
        row = hash_full_chunk(self._pad(chunk.plain), self._geometry.block_bytes) if group else None
        encoded = encode_chunk(envelope, chunk.index, chunk.plain, bitmap, self._writer.chunk_key(chunk.index), digest)
        return partial(self._upload, encoded, len(chunk.plain), group, row)

    def _upload(self, encoded: EncodedChunk, length: int, group: PackWriter | None, row: BlockHashes | None) -> None:
        if self._failure is not None:
            return
        stored = self._writer.store_chunk(encoded)
        if group:
            group.add_with_row(stored, row)
        else:
            self._writer.add(stored)
        self._add_progress(length, stored=encoded.stored_bytes)

    def _add_patch(self, group: PackWriter, patched: PendingPatch, earlier: Sequence[StoredChunk], length: int) -> None:
        group.add_patch(patched, earlier)
        self._add_progress(length, reused=max(0, length - patched.patch.plain_bytes))

    def _put(self, number: int, body: Body) -> StoredObject:
        stored = self._writer.put_object(number, body)
        self._add_progress(0, stored=stored.stored_bytes)
        return stored

    def _pad(self, plain: Buffer) -> Buffer:
        missing = self._geometry.chunk_bytes - len(plain)
        return b"".join((plain, bytes(missing))) if missing else plain

    def _try_reuse(
        self, same: Sequence[StoredChunk], allocation: int, length: int, group: PackWriter | None, padded: Buffer | None
    ) -> bool:
        """Add one of these stored chunks to the index; returns False when none could be added."""
        found = next((each for each in same if not each.merges and self._writer.try_add_sessions_of(each)), None)
        if found is None:
            return False
        found = replace(found, entry=replace(found.entry, allocation=allocation))
        if group:
            group.add_stored(found, padded)
        else:
            self._writer.add(found)
        if found.session == self._writer.session:
            self._add_progress(length, stored=found.entry.stored_bytes)
        else:
            self._add_progress(length, reused=length)
        return True

    def _add_progress(self, length: int, stored: int = 0, zero: int = 0, reused: int = 0) -> None:
        with self._lock:
            self.stored_bytes += stored
            self.zero_bytes += zero
            self.reused_bytes += reused
        self._progress(length, stored, zero, reused)


def _patchable(stored: Sequence[StoredChunk]) -> StoredChunk | None:
    """Return the stored chunk on which a patch would build: the first one that has block hashes."""
    return next((it for it in stored if it.hashes), None)


class BackupAttempt:
    """One attempt to write a backup. Chunks that an earlier attempt or the pinned base has stored are not stored again."""

    def __init__(
        self,
        bank: StoredBank,
        about: BackupDescription,
        image: tuple[str, str | None, str | None],
        number: int,
        intent: SessionIntent | None,
        geometry: Geometry,
        keys: BackupKeys | None,
        meter: ProgressMeter,
        limits: TransferLimits | None,
        original: BackupReader | None = None,
    ) -> None:
        """`about` is the description as far as it is known before the transfer. `image` is what is read: its id, and
        the algorithm and value of its hash. Chunks are resumed only when all of that is the same. A copy reads
        from `original`."""
        store, session = bank.store, SessionRef(about.site, about.backup_id)
        moment, hash_key = about.snapshot_at.astimezone(UTC).isoformat(), None if keys is None else keys.hash_key_id
        source = SourceIdentity(about.volume_id, moment, geometry.size_bytes, geometry.chunk_bytes, *image, hash_key)
        limits = limits or limits_for(geometry.chunk_bytes)
        journal = Journal(
            store, session, number, source, keys, max_entries=limits.journal_entries, entry_bytes=geometry.entry_bytes
        )
        self._description = about
        self._bank_id = bank.open().bank_id
        self._intent = intent
        ref = AttemptRef(*session, number)
        locks = AttemptLocks(store, bank.lock, ref, about.volume_id, bank.now, keys) if bank.lock else None
        writing, reuse_store = (locks.writing, locks.reuse_store) if locks else (store, store)
        self._writer = BackupWriter(writing, session, about.volume_id, number, geometry, keys, journal.note, locks)
        self._journal_reader = JournalReader(reuse_store, session, number, source, geometry, keys)
        bases = () if intent is None else intent.bases
        opened = (open_base(reuse_store, each, about.volume_id, geometry, keys) for each in bases)
        self.base = next(filter(None, opened), None)
        if locks and self.base:
            locks.rely_on(self.base.manifest)
        if bases and self.base is None:
            log.warning("no chunk of backup %s can be reused: everything is stored again", bases[0].backup_id)
        self._reporting = ExitStack()
        """Writes the damage that the read-back has not reported yet, when it is closed."""
        self._read_back = self._begin_read_back(bank, is_copy=original is not None)
        self._base_chunks = iter(()) if self.base is None else self.base.reusable(self._read_back)
        self._next_base_index = 0
        """The number of the next chunk that `_base_chunks` yields."""
        self._pipeline = Pipeline(self._writer, meter.add, limits, self._find_stored_chunks, original, self._read_back)
        self._store, self.bank, self.meter = store, bank, meter
        self.stamps = StampWriter(store, CommitKey(*session, about.volume_id), number, geometry, keys)

    def _begin_read_back(self, bank: StoredBank, *, is_copy: bool) -> ReadBack | None:
        if self.base is None or bank.read_back_period is None:
            return None
        if is_copy and self.base.manifest.description.snapshot_at > self._description.snapshot_at:
            return None  # a backlog is copied newest first, and the newest copy has read what was due
        base = BackupReader(bank.store.with_short_retries(), self._description.site, self.base.manifest, bank.keys)
        # The application is stopped until a move has ended, so its final backup leaves what is due to a later one.
        is_postponed = MOVED_TO_TAG in self._description.tags
        reader = self._reporting.enter_context(bank.reporting(base))
        return ReadBack(reader, bank.read_back_period, self._description.snapshot_at, is_postponed=is_postponed)

    def stamps_of_base(self) -> Iterator[tuple[bytes, Entry]]:
        base = self.base_with_stamps
        return iter(()) if base is None else stamped_entries(self._store, base.reader)

    @property
    def base_with_stamps(self) -> BaseBackup | None:
        """The base, unless it is of another volume: its stamps say nothing about the data of this one."""
        if self.base is None or self.base.manifest.key.volume_id != self._description.volume_id:
            return None
        return self.base

    def _find_stored_chunks(self, index: int) -> Sequence[StoredChunk]:
        """Return the stored chunks for one number: first those of our own session, then that of the base."""
        stored = self._journal_reader.usable_at(index)
        base_chunk = next(islice(self._base_chunks, index - self._next_base_index, None), None)
        self._next_base_index = index + 1
        return stored if base_chunk is None else [*stored, base_chunk]

    def store(self, pieces: Iterable[PlainChunk | UnreadChunk | Holes]) -> None:
        with self._reporting:
            self._pipeline.run(pieces)
        if self._journal_reader.ignored:
            log.warning("%d journal objects could not be used", self._journal_reader.ignored)
        if self.base is not None and self.base.unreadable is not None:
            log.warning(
                "backup %s is damaged; chunks that could not be reused were stored again: %s",
                self.base.backup_id,
                self.base.unreadable.message,
            )

    def finish(
        self,
        source_hash: SourceHash,
        escrow: EscrowedKey | None,
        transport: str | None,
        content_format: str | None,
        stamps: StampsRef | None = None,
    ) -> Manifest:
        description = replace(
            self._description,
            stored_bytes=self._pipeline.stored_bytes,
            reused_bytes=self._pipeline.reused_bytes,
            base_id=None if self.base is None else self.base.backup_id,
            transport=transport,
            content_format=content_format,
        )
        intent_id = None if self._intent is None else self._intent.intent_id
        unread_since = self._read_back.unread_since if self._read_back else None
        return self._writer.finish(
            description, self._bank_id, self._pipeline.zero_bytes, source_hash, escrow, intent_id, stamps, unread_since
        )
