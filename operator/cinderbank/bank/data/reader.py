"""Reads a backup and checks every byte; also checks that its chunks exist without reading them."""

from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import replace
from queue import SimpleQueue

from cinderbank.bank import layout
from cinderbank.bank.data.pack_cache import Pack, PackCache
from cinderbank.bank.format import chunk, index
from cinderbank.bank.format.chunk import Envelope, may_be_chunk
from cinderbank.bank.format.index import ContentSummary, Entry, StoredObject, allocation_column, allocation_map
from cinderbank.bank.format.index_parts import read_part_body
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.patch import OnPrevious, Patch, PatchBase, apply_patches, decode_pack
from cinderbank.bank.format.records import DeclaredLock
from cinderbank.bank.lazy_numpy import np, npt
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.metadata.keyring import BackupKeys, Keyring, keys_of_backup
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ARCHIVED_REASON, Buffer, DataWithheld, ObjectStore, OutOfTime
from cinderbank.bank.store.parallel import ChunkPool, limiters_of
from cinderbank.bank.store.resources import compute_slots, max_chunks_in_memory
from cinderbank.errors import DataCorrupt, InvalidSpec, Permanent, SourceGone, Unsupported
from cinderbank.facts import BackupId, ChunkPresence, VolumeId
from cinderbank.ports.cloud import KeyManagerSecret

MAX_CHECKED_CHUNKS = 1_000_000
"""Includes holes. It covers 4 TiB in chunks of 4 MiB, with about 1000 LISTs for each session that the backup uses."""
MAX_PROVEN_CHUNKS = 16
"""Once this many chunks have failed to be read, other suspect ones count as missing without a read."""
MAX_DECODING_BYTES = 16 << 20
"""The total size of the chunks that are decoded at once, with the default budget. Each needs two more buffers."""


def find_chunks(reader: BackupReader, *, reads_all_headers: bool = False) -> ChunkPresence:
    """Check whether the chunks of a backup exist and can be read. Stops early at a chunk that is archived or lacks its
    key, at `MAX_CHECKED_CHUNKS`, or when a TimedStore runs out of time. Raises what the store raises."""
    total, checked, missing, cause = reader.geometry.chunk_count, 0, 0, ""
    listing = ChunkListing(reader.store, reads_all_headers=reads_all_headers)
    try:
        damage = damage_reports.known_damage(reader.store, reader.manifest.sessions, skips_unreadable=True)
        listing.prefetch(reader.manifest.sessions, reader.keys)
        for entry in reader.entries():
            if checked == MAX_CHECKED_CHUNKS:
                break
            if entry.is_hole:
                checked += 1
                continue
            is_suspect = has_other_size = False
            for at, (ref, number, stated_bytes) in enumerate(reader.manifest.objects(entry)):
                stored = listing.size_of(ref, number)
                is_present = may_be_chunk(stored, reader.geometry.max_plain_bytes(entry.index, is_pack=at > 0))
                refusal = listing.access(ref, number, reader.keys).refusal if is_present else None
                if isinstance(refusal, DataWithheld | InvalidSpec):
                    if refusal.reason != ARCHIVED_REASON:
                        reader.read_chunk(entry)  # its error tells a missing key from a damaged header
                    raise refusal
                is_suspect |= bool(refusal) or damage.has_chunk(ref, number) or not is_present
                has_other_size |= stored != stated_bytes
            if is_suspect and missing >= MAX_PROVEN_CHUNKS:
                missing += 1
            elif is_suspect or has_other_size:
                # A listing or a report may be out of date, so neither alone may refuse a restore.
                try:
                    reader.read_chunk(entry)
                except redundancy.DAMAGE_ERRORS as error:
                    missing, cause = missing + 1, cause or error.message
            checked += 1
    except DataCorrupt as error:
        found = ChunkPresence(total, checked, missing, error.message)
        return replace(found, problem_reason=error.reason) if error.reason == ARCHIVED_REASON else found
    except OutOfTime:
        pass
    return ChunkPresence(total, checked, missing, cause=cause)


class BackupReader:
    """Reads a committed backup. Memory: its manifest, one index part at a time, and a `PackCache`."""

    def __init__(
        self,
        store: ObjectStore,
        site: str,
        manifest: Manifest,
        keys: Keyring | None = None,
        *,
        index_store: ObjectStore | None = None,
    ) -> None:
        """The index is read from `index_store`, which may be a view of `store` with a cache."""
        self._store = store
        self._index_store = index_store or store
        self._keys = keys_of_backup(keys, manifest.hash_key)
        self._site = site
        self._read_ahead: dict[int, tuple[Buffer, str]] = {}
        self.manifest = manifest
        self.lock: DeclaredLock | None = None
        """The Object Lock that the commit record declares. Whoever has read that record sets it."""
        self.geometry = manifest.geometry
        self._packs = PackCache(self.geometry.chunk_bytes)
        self.limiters = limiters_of(store)
        originals = store.originals
        self._originals_reader = None if originals is None else BackupReader(originals, site, manifest, keys)
        self._decoders = compute_slots(self.geometry.chunk_bytes, MAX_DECODING_BYTES)
        self._envelopes: SimpleQueue[Envelope | None] = SimpleQueue()
        for _ in range(self._decoders):
            self._envelopes.put(None)

    @classmethod
    def open(
        cls,
        store: ObjectStore,
        site: str,
        backup_id: BackupId,
        keys: Keyring | None = None,
        volume_id: VolumeId | None = None,
    ) -> BackupReader:
        """Open a backup; `volume_id` saves a LIST when it is known. Raises SourceGone (BackupNotFound) when the backup
        is not committed or was deleted, DataCorrupt, InvalidSpec (BankKeyMissing, BankKeyWrong, BankPlainBackup)."""
        return cls.of_commit(store, site, backup_id, state.read_live_commit(store, site, backup_id, volume_id), keys)

    @classmethod
    def of_commit(
        cls,
        store: ObjectStore,
        site: str,
        backup_id: BackupId,
        committed: state.StoredCommit | None,
        keys: Keyring | None,
    ) -> BackupReader:
        """Open a backup by its commit record `committed`, the result of `state.read_live_commit`. Raises as `open` does."""
        if committed is None:
            raise SourceGone(
                f"the bank at {store.where()} holds no backup {backup_id} of site {site}", reason="BackupNotFound"
            )
        reader = cls(store, site, state.read_committed_manifest(store, committed, keys), keys)
        reader.lock = committed.commit_record.lock
        return reader

    @property
    def store(self) -> ObjectStore:
        return self._store

    @property
    def keys(self) -> BackupKeys | None:
        """The keys of this backup; None when it is not encrypted."""
        return self._keys

    def escrowed_key(self) -> KeyManagerSecret:
        """Return the key of the encrypted volume. Raises SourceGone (EncryptionKeyNotFound)."""
        description, escrow = self.manifest.description, self.manifest.escrow
        if escrow is None:
            raise SourceGone(
                f"backup {description.backup_id} of site {description.site} contains no volume key",
                reason="EncryptionKeyNotFound",
            )
        return escrow.secret

    def envelope(self) -> Envelope:
        """Return a decoder for the chunks of this backup; use one per worker."""
        return Envelope(self._keys)

    def max_chunks(self, reserved_bytes: int = 0, *, disk_slots: int = 0) -> int:
        """Return how many chunks a job can read at once, if it needs `reserved_bytes` for something else, and a second
        buffer for each of the `disk_slots` chunks that may access a disk."""
        chunk_bytes = self.geometry.chunk_bytes
        reserved_bytes += 2 * self._decoders * chunk_bytes
        disk_bytes = disk_slots * chunk_bytes
        if not self.geometry.block_bytes or len(self.manifest.sessions) == 1:
            return max_chunks_in_memory(chunk_bytes, reserved_bytes + disk_bytes)
        cache_bytes = self._packs.max_bytes
        # Chunks in flight keep packs that the cache has dropped.
        beside_cache = max_chunks_in_memory(chunk_bytes * 5 // 4, reserved_bytes + disk_bytes + cache_bytes)
        # With a large budget, that is most of their packs: up to half a chunk for each, and a copy while it is decoded.
        with_own_packs = max_chunks_in_memory(chunk_bytes * 7 // 4, reserved_bytes + disk_bytes)
        # A chunk needs its packs and its second buffer at different times, so twice its size is also enough.
        with_two_buffers = max_chunks_in_memory(2 * chunk_bytes, reserved_bytes + cache_bytes)
        return max(min(beside_cache, with_own_packs), with_two_buffers)

    def pool(self, minimum: int, reserved_bytes: int = 0, *, disk_slots: int = 0, downloads: bool = True) -> ChunkPool:
        """Return a pool that starts with `minimum` chunks in flight, and grows up to `max_chunks`. Unless every chunk
        `downloads`, the store does not bound the pool, and each download needs a `download_slot`."""
        maximum = self.max_chunks(reserved_bytes, disk_slots=disk_slots)
        sources = self.limiters if downloads else []
        return ChunkPool(
            self.limiters, self.geometry.chunk_bytes, min(minimum, max(2, maximum)), maximum, sources=sources
        )

    def download_slot(self) -> AbstractContextManager[None]:
        return self.limiters[0].download_slot(self.geometry.chunk_bytes) if self.limiters else nullcontext()

    def entries(self) -> Iterator[Entry]:
        """Yield all entries in order, with one index part in memory. If the index does not match the content hash,
        raise DataCorrupt (ContentHashMismatch) before the last part, so that no wrong volume is ever completed."""
        summary = ContentSummary(self.geometry)
        for number in range(len(self.manifest.parts)):
            body, key = self.part_body(number)
            summary.add(body)
            if number + 1 == len(self.manifest.parts):
                self._verify_content_hash(summary)
            yield from index.read_part(body, self.geometry, number, len(self.manifest.sessions), key)

    def _verify_content_hash(self, summary: ContentSummary) -> None:
        description = self.manifest.description
        found = summary.content_hash(), summary.data_bytes()
        if found != (description.content_hash, description.data_bytes):
            raise DataCorrupt(
                f"backup {description.backup_id}: its index has content hash {found[0][:16]}... and {found[1]} "
                f"bytes of data, the manifest says {description.content_hash[:16]}... and {description.data_bytes}",
                reason="ContentHashMismatch",
            )

    def entries_left(self) -> Iterator[Entry | None]:
        """Yield all entries, with None where an index part is lost. Raises on an outage or a newer format."""
        for number in range(len(self.manifest.parts)):
            yielded = 0
            try:
                body, key = self.part_body(number)
                for entry in index.read_part(body, self.geometry, number, len(self.manifest.sessions), key):
                    yield entry
                    yielded += 1
            except DataCorrupt:
                for _ in range(yielded, self.geometry.part_length(number)):
                    yield None

    def allocation_maps(self, salvage: bool = False) -> npt.NDArray[np.uint64]:
        """Return the allocation bitmap of each chunk, 0 for a hole; 8 bytes for each. Only the hash of each index part
        is checked; `entries` checks the entries. With `salvage`, chunks of a lost part get 0."""
        maps = np.zeros(self.geometry.chunk_count, np.uint64)
        for number in range(len(self.manifest.parts)):
            first = number * self.geometry.part_entries
            try:
                body, _ = self.part_body(number)
            except DataCorrupt:
                if not salvage:
                    raise
                continue
            found = allocation_column(body, self.geometry.entry_bytes)
            maps[first : first + len(found)] = found
        return maps

    def read_ahead(self, max_bytes: int) -> None:
        """Prefetch the index if it is a single part of at most `max_bytes`. Raises only on an outage."""
        if len(self.manifest.parts) == 1 and self.geometry.chunk_count * self.geometry.entry_bytes <= max_bytes:
            with suppress(*redundancy.DAMAGE_ERRORS):  # the next read of the index raises the error again
                self._read_ahead[0] = self.part_body(0)

    def part_body(self, number: int) -> tuple[Buffer, str]:
        """Return the plain bytes of an index part, whose hash is checked, and its key."""
        if (found := self._read_ahead.pop(number, None)) is not None:
            return found
        description, ref = self.manifest.description, self.manifest.parts[number]
        key = layout.index_part(self._site, description.backup_id, description.volume_id, ref.attempt, number)
        entries = self.geometry.part_length(number)
        try:
            return read_part_body(self._index_store, key, entries, ref, self._keys, self.geometry.entry_bytes), key
        except DataCorrupt:
            if self._originals_reader is None:
                raise
        return self._originals_reader.part_body(number)

    def read_chunk(self, entry: Entry, on_previous: OnPrevious | None = None) -> Buffer:
        """Return the verified bytes of a chunk that is not a hole. Thread-safe. Raises DataCorrupt."""
        try:
            return self._read_chunk(entry, on_previous)
        except DataCorrupt:
            if self._originals_reader is None:
                raise
        return self._originals_reader.read_chunk(entry)

    def _read_chunk(self, entry: Entry, on_previous: OnPrevious | None) -> Buffer:
        full, *packs = self.manifest.objects(entry)
        key, length = full.key, self.geometry.chunk_length(entry.index)
        with self._packs.fetching(packs, self._fetch_pack) as fetched:
            body = self._fetch_full(full, length)
        patches = self._extract_patches(entry, packs, fetched)
        del fetched
        if body is None:
            raise self._chunk_error(entry, f"{key} is missing")
        with self._acquire_decoder() as envelope:
            with self._name_chunk_in_errors(entry):
                plain = envelope.decode(body, length, key)
                del body
                if patches:
                    key = f"{key} with its {len(patches)} patches"
                    plain = apply_patches(envelope, plain, patches, key, on_previous)
            if envelope.digest(plain) != entry.hash:
                raise self._chunk_error(entry, f"{key} does not have the hash that the index states")
        missing = self.geometry.chunk_bytes - len(plain)
        padded = b"".join((plain, bytes(missing))) if missing else plain
        # A qcow2 image leaves out what the bitmap marks as zeros, and the chunk's hash does not cover the bitmap.
        if entry.allocation.bit_count() < index.ALLOCATION_BITS and allocation_map(padded) & ~entry.allocation:
            raise self._chunk_error(entry, f"{key} holds data where the index says zeros")
        return plain

    @contextmanager
    def decoded_objects(
        self, full: StoredObject, length: int, packs: Sequence[StoredObject]
    ) -> Iterator[tuple[Envelope, Buffer, dict[StoredObject, Pack]]]:
        """Yield a decoder, the `length` bytes of a full object, and the patches of these packs. The caller must compare
        their hashes. Thread-safe. Raises what `redundancy.DAMAGE_ERRORS` lists."""
        with self._packs.fetching(packs, self._fetch_pack) as fetched:
            body = self._fetch_full(full, length)
        if body is None or any(isinstance(each.exception(), Permanent) for each in fetched):
            raise DataCorrupt(f"{full.key} or one of its patches cannot be read")
        patches = {pack: each.result() for pack, each in zip(packs, fetched, strict=True)}
        with self._acquire_decoder() as envelope:
            plain = envelope.decode(body, length, full.key)
            del body
            yield envelope, plain, patches

    def read_patches(self, entry: Entry, packs: Sequence[StoredObject]) -> list[Patch]:
        """Return a chunk's patches from `packs`, each checked against the entry. Thread-safe. Raises DataCorrupt."""
        try:
            return self._extract_patches(entry, packs, self._packs.fetched(packs, self._fetch_pack))
        except DataCorrupt:
            if self._originals_reader is None:
                raise
        return self._originals_reader.read_patches(entry, packs)

    def _extract_patches(
        self, entry: Entry, packs: Sequence[StoredObject], futures: Sequence[Future[Pack]]
    ) -> list[Patch]:
        patches, objects = [], self.manifest.objects(entry)
        for pack, fetched in zip(packs, futures, strict=True):
            with self._name_chunk_in_errors(entry):
                if isinstance(error := fetched.exception(), Permanent):
                    # Raise a copy: the cached error's traceback would keep the bytes of all its chunks in memory.
                    raise type(error)(error.message, reason=error.reason)
                patch, below = fetched.result().get(entry.index), objects[: objects.index(pack, 1)]
                is_last = pack == objects[-1]
                if (
                    patch is None
                    or patch.below != tuple(map(PatchBase.of, below))
                    or (is_last and patch.hash != entry.hash)
                ):
                    raise DataCorrupt(f"{pack.key} does not have the patch that the index names")
            patches.append(patch)
        return patches

    def _fetch_full(self, full: StoredObject, length: int) -> bytes | bytearray | None:
        for limiter in self.limiters:
            limiter.record_stored_share(full.stored_bytes / self.geometry.chunk_bytes)
        return self._store.get_in_ranges(full.key, chunk.max_object_bytes(length), full.stored_bytes)

    def _fetch_pack(self, pack: StoredObject) -> Pack:
        body = self._store.get_in_ranges(pack.key, chunk.max_object_bytes(self.geometry.chunk_bytes), pack.stored_bytes)
        if body is None:
            raise DataCorrupt(f"{pack.key} is missing")
        with self._acquire_decoder() as envelope:
            return decode_pack(envelope, bytes(body), self.geometry.chunk_bytes, pack.key)

    @contextmanager
    def _acquire_decoder(self) -> Iterator[Envelope]:
        """Wait for a free decoder and yield it. This limits memory when many responses arrive at once."""
        envelope = self._envelopes.get()
        try:
            yield (envelope := envelope or self.envelope())
        finally:
            self._envelopes.put(envelope)

    @contextmanager
    def _name_chunk_in_errors(self, entry: Entry) -> Iterator[None]:
        """Add backup, chunk and byte range to errors, except for a missing key or an archived object."""
        try:
            yield
        except (DataCorrupt, Unsupported) as error:
            if error.reason == ARCHIVED_REASON:
                raise
            raise self._chunk_error(entry, error.message) from error

    def _chunk_error(self, entry: Entry, problem: str) -> DataCorrupt:
        return DataCorrupt(
            f"backup {self.manifest.description.backup_id}: chunk {entry.index} "
            f"(bytes {self.geometry.byte_range(entry.index)}) cannot be restored: {problem}"
        )
