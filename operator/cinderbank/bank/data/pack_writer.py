"""Writes what the chunks of one group share in a backup with patches: packs, and the hashes of their blocks. Index
entries name both, so they are added only when the group is complete and both are stored."""

import logging
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from cinderbank.bank.data.patching import max_pack_bytes
from cinderbank.bank.data.writer import BackupWriter, StoredChunk
from cinderbank.bank.format import block_hashes
from cinderbank.bank.format.block_hashes import BlockHashes, decode_rows, encode_rows, hash_full_chunk, row_name
from cinderbank.bank.format.chunk import Envelope, max_object_bytes
from cinderbank.bank.format.index import StoredObject
from cinderbank.bank.format.patch import Patch, encode_pack
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Body, Buffer

log = logging.getLogger(__name__)

MAX_HASH_OBJECTS = 8
"""A backup stores only changed block hashes, until those of a group are spread over this many objects."""

PutObject = Callable[[int, Body], StoredObject]
"""Stores an object of this attempt under a number."""


@dataclass(frozen=True, slots=True)
class PendingPatch:
    patch: Patch
    row: BlockHashes
    base: StoredChunk
    """The chunk to patch, with only those of its older patches that are kept."""
    allocation: int

    def stored_in(self, pack: StoredObject) -> StoredChunk:
        entry = replace(self.base.entry, hash=self.patch.hash, allocation=self.allocation)
        return StoredChunk(self.base.session, entry, (*self.base.packs, pack))


class PackWriter:
    """Writes the packs and block hashes of one group of chunks. Thread-safe.

    For each chunk call `enter`, in order; then, from any thread, at most one of the `add` methods, and `leave`. The
    creator calls `leave` once more after the last `enter`. Memory: one pack, and the old and new block hashes of 64
    chunks (0.5 MiB for each object).
    """

    def __init__(self, number: int, writer: BackupWriter, put: PutObject, resumed: Callable[[int], None]) -> None:
        """`resumed` is called with the size of each pack of an earlier attempt that is used."""
        self.number = number
        self._writer = writer
        self._geometry = writer.geometry
        self._put = put
        self._on_resumed = resumed
        self._lock = threading.Lock()
        self._ref_count = 1
        self._chunks: list[tuple[StoredChunk, BlockHashes | None]] = []
        self._pending: list[PendingPatch] = []
        self._earlier_packs: set[StoredObject] = set()
        self._read_locks: dict[StoredObject, threading.Lock] = {}
        self._old_rows: dict[StoredObject, dict[bytes, BlockHashes]] = {}
        self._computed_rows: dict[int, BlockHashes] = {}

    def enter(self) -> None:
        with self._lock:
            self._ref_count += 1

    def leave(self) -> None:
        """Release a reference. The last call stores pending patches and block hashes, and raises store errors."""
        with self._lock:
            self._ref_count -= 1
            if self._ref_count:
                return
        self._store_pack(self._pending)
        self._store_hashes_and_entries()

    def offer_old_bytes(self, base: StoredChunk, padded: Buffer) -> None:
        """Compute the block hashes of a chunk of the base, if it has no patches and these bytes. `old_row` then need
        not download those of the whole group, which are a quarter as large as a chunk."""
        if not base.packs and Envelope(self._writer.keys).digest(padded) == base.entry.hash:
            self._computed_rows[base.entry.index] = hash_full_chunk(padded, self._geometry.block_bytes)

    def old_row(self, base: StoredChunk) -> BlockHashes | None:
        """Return the block hashes of a chunk of the base, or None if they are absent or lost. Raises on an outage."""
        if base.hashes is None:
            return None
        if (computed := self._computed_rows.pop(base.entry.index, None)) is not None:
            return computed
        with self._lock:
            read_lock = self._read_locks.setdefault(base.hashes, threading.Lock())
        with read_lock:
            if base.hashes not in self._old_rows:
                self._old_rows[base.hashes] = self._read_rows(base.hashes.key)
        return self._old_rows[base.hashes].get(row_name(base.entry.hash, base.objects))

    def _read_rows(self, key: str) -> dict[bytes, BlockHashes]:
        try:
            body = self._writer.store.get(key, max_object_bytes(block_hashes.max_rows_bytes(self._geometry)))
            if body is not None:
                return decode_rows(Envelope(self._writer.keys), body, self._geometry, key)
            problem = f"{key} is missing"
        except redundancy.DAMAGE_ERRORS as error:
            problem = error.message
        log.warning("changed chunks are stored in full, as the hashes of their blocks cannot be read: %s", problem)
        return {}

    def add_stored(self, chunk: StoredChunk, padded: Buffer | None) -> None:
        """Add a stored chunk. If it has neither block hashes nor patches, hash its bytes `padded`, if given."""
        row = None
        if padded is not None and chunk.hashes is None and not chunk.packs:
            row = hash_full_chunk(padded, self._geometry.block_bytes)
        self.add_with_row(chunk, row)

    def add_with_row(self, chunk: StoredChunk, row: BlockHashes | None) -> None:
        with self._lock:
            self._chunks.append((chunk, row))

    def add_patch(self, patched: PendingPatch, noted: Sequence[StoredChunk]) -> None:
        """Add a patch, and store a pack if one is full. `noted` are the patches of earlier attempts for this chunk."""
        identity = Envelope(self._writer.keys).digest(patched.patch.head) if noted else None
        if pack := next((each.packs[0] for each in noted if each.entry.hash == identity), None):
            with self._lock:
                is_first = pack not in self._earlier_packs
                self._earlier_packs.add(pack)
            self._on_resumed(pack.stored_bytes if is_first else 0)
            self.add_with_row(patched.stored_in(pack), patched.row)
            return
        full: list[PendingPatch] = []
        with self._lock:
            if sum(each.patch.stored_bytes for each in (*self._pending, patched)) > max_pack_bytes(
                self._geometry.chunk_bytes
            ):
                full, self._pending = self._pending, []
            self._pending.append(patched)
        self._store_pack(full)

    def _store_pack(self, members: Sequence[PendingPatch]) -> None:
        if not members:
            return
        patches = sorted((each.patch for each in members), key=lambda each: each.index)
        # A chunk with a patch has no full object in this attempt, so its number is free.
        number, envelope = patches[0].index, Envelope(self._writer.keys)
        pack = self._put(number, encode_pack(envelope, patches, self._writer.chunk_key(number)))
        for each in members:
            self._writer.note_patch(each.patch.index, envelope.digest(each.patch.head), each.allocation, pack)
            self.add_with_row(each.stored_in(pack), each.row)

    def _store_hashes_and_entries(self) -> None:
        chunks = sorted(self._chunks, key=lambda each: each[0].entry.index)
        older = {chunk.hashes for chunk, row in chunks if row is None and chunk.hashes}
        if len(older) >= MAX_HASH_OBJECTS and any(row for _, row in chunks):
            chunks = [(replace(chunk, hashes=None), row or self.old_row(chunk)) for chunk, row in chunks]
        rows = {row_name(chunk.entry.hash, chunk.objects): row for chunk, row in chunks if row}
        stored = None
        if rows:
            number = self._geometry.chunk_count + self.number
            key = self._writer.chunk_key(number)
            stored = self._put(number, encode_rows(Envelope(self._writer.keys), rows, key))
        for chunk, row in chunks:
            # Drop the reference to lost block hashes, so that the next backup computes new ones.
            is_lost = chunk.hashes is not None and self._old_rows.get(chunk.hashes) == {}
            self._writer.add(replace(chunk, hashes=stored if row else None if is_lost else chunk.hashes))
