"""Writes the chunks, the index and the manifest of one backup (rules W3 and W4 in docs/adr/bank-format.md).

Each attempt keeps a journal of the chunks that it has stored, so that a later one can resume; an unusable journal only
costs time. The key of a journal object contains its lowest chunk number. So no object is written twice, and all can be
read in step with the source (chunks are stored out of order, but not by much).
"""

import hashlib
import threading
import time
from array import array
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, asdict, dataclass, replace
from datetime import datetime
from functools import cached_property
from itertools import batched

from cinderbank.bank import layout
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys, max_object_bytes
from cinderbank.bank.format.index import (
    ENTRY_BYTES,
    ContentSummary,
    Entry,
    Geometry,
    IndexedObject,
    PartBuilder,
    StoredObject,
    index_part_kind,
    own_object_numbers,
    pack_entry,
    read_part,
    unpack_entry,
)
from cinderbank.bank.format.index_parts import read_part_body
from cinderbank.bank.format.manifest import MAX_SESSIONS, EscrowedKey, Manifest, PartRef, SourceHash, StampsRef
from cinderbank.bank.format.records import Fields, canonical_json, to_json
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.object_lock.locks import AttemptLocks
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_DELETE_KEYS, Body, Buffer, ObjectStore, body_bytes, map_parallel
from cinderbank.errors import BrokenInvariant, DataCorrupt, SourceGone
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.bank import BackupDescription

OnChunkStored = Callable[[Entry], None]
"""Called with the entry of every chunk that this attempt has stored."""


@dataclass(frozen=True, slots=True)
class EncodedChunk:
    """An encoded chunk that is not stored yet; `body` may contain the plain bytes themselves."""

    index: int
    hash: bytes
    allocation: int
    body: Body

    @property
    def stored_bytes(self) -> int:
        return body_bytes(self.body)


@dataclass(frozen=True, slots=True)
class StoredChunk:
    """A chunk that an index or journal lists as stored, and that can be reused if its bytes are unchanged. `session`
    has stored it; the session positions in `entry` have no meaning here."""

    session: SessionRef
    entry: Entry
    packs: tuple[StoredObject, ...] = ()
    hashes: StoredObject | None = None
    merges: int = 0
    """The number of its newest patches that the new backup must merge into its own patch instead of reusing."""
    is_due: bool = False
    """True if it must be read back before it is reused or patched (`bank.data.read_back`)."""

    @property
    def objects(self) -> tuple[StoredObject, ...]:
        entry = self.entry
        return StoredObject(AttemptRef(*self.session, entry.attempt), entry.index, entry.stored_bytes), *self.packs


def encode_chunk(
    envelope: Envelope, index: int, plain: Buffer, allocation: int, key: str, digest: bytes | None = None
) -> EncodedChunk:
    """Compress and encrypt a chunk. `key` is where it will be stored (`BackupWriter.chunk_key`); encryption binds it to
    that key. `digest` is `envelope.digest(plain)`, when the caller has it."""
    body = envelope.pieces(plain, key)
    return EncodedChunk(index, digest or envelope.digest(plain), allocation, body)


@dataclass(eq=False, repr=False)
class BackupWriter:
    """Writes one attempt at one backup. Its memory holds incomplete index parts and no chunks.

    Each chunk number must be passed exactly once, to `put_holes` or `add`. `_noted` is called
    after a chunk was stored, in no particular order, from the thread that stored it.
    """

    _store: ObjectStore
    session: SessionRef
    _volume_id: VolumeId
    _attempt: int
    geometry: Geometry
    keys: EnvelopeKeys | None = None
    _noted: OnChunkStored = lambda entry: None
    locks: AttemptLocks | None = None
    """If set, `_store` must be `locks.writing`."""

    def __post_init__(self) -> None:
        self._lock = threading.Lock()
        self._builder = PartBuilder(self.geometry)
        self._parts: dict[int, PartRef] = {}
        # In the order of their first use: index entries refer to a session by its position.
        self._sessions: dict[SessionRef, int] = {self.session: 0}
        self._earlier_parts: dict[int, list[int]] = {}
        """The earlier attempts that have stored each index part."""
        if self._attempt > 1:
            for number, part in _list_objects(self._store, layout.index_prefix(*self.session, self._volume_id)):
                if number != self._attempt:
                    self._earlier_parts.setdefault(part, []).append(number)

    @property
    def store(self) -> ObjectStore:
        return self._store

    def chunk_key(self, index: int) -> str:
        return layout.chunk(*self.session, self._attempt, index)

    def store_chunk(self, encoded: EncodedChunk) -> StoredChunk:
        """Store a chunk without adding it to the index."""
        stored = self.put_object(encoded.index, encoded.body)
        entry = Entry(encoded.index, encoded.hash, encoded.allocation, stored.stored_bytes, 0, self._attempt)
        self._noted(entry)
        return StoredChunk(self.session, entry)

    def put_object(self, number: int, body: Body) -> StoredObject:
        self._store.put(self.chunk_key(number), body)
        return StoredObject(AttemptRef(*self.session, self._attempt), number, body_bytes(body))

    def note_patch(self, index: int, identity: bytes, allocation: int, pack: StoredObject) -> None:
        """Record in the journal that `pack` holds a patch whose header has the hash `identity`."""
        ref = IndexedObject(0, self._attempt, pack.number, pack.stored_bytes)
        self._noted(Entry(index, identity, allocation, 0, 0, self._attempt, (ref,)))

    def put_holes(self, first: int, count: int = 1) -> None:
        """Add index entries for `count` chunks of zeros from `first` on, without a request for each."""
        end = first + count
        while first < end:
            rest_of_part = self.geometry.part_entries - first % self.geometry.part_entries
            with self._lock:
                complete = self._builder.add_holes(first, min(rest_of_part, end - first))
            self._store_index_part(complete)
            first += rest_of_part

    def try_add_sessions_of(self, known: StoredChunk) -> bool:
        """Add the sessions that this chunk needs to the manifest. Returns False, and adds none, if they do not fit."""
        with self._lock:
            return self._try_add_sessions(known.session, *(each.ref.session for each in known.packs))

    def _try_add_sessions(self, *sessions: SessionRef) -> bool:
        new = [each for each in dict.fromkeys(sessions) if each not in self._sessions]
        if len(self._sessions) + len(new) > MAX_SESSIONS:
            return False
        for each in new:
            self._sessions[each] = len(self._sessions)
        return True

    def add(self, known: StoredChunk) -> None:
        """Add the index entry of a chunk of this session, or of one for which `try_add_sessions_of` was true."""
        with self._lock:
            hashes = known.hashes if known.hashes and self._try_add_sessions(known.hashes.ref.session) else None
            entry = replace(
                known.entry,
                session=self._sessions[known.session],
                packs=tuple(map(self._object_ref, known.packs)),
                hashes=self._object_ref(hashes) if hashes else None,
            )
            complete = self._builder.add(entry)
        self._store_index_part(complete)

    def _object_ref(self, stored: StoredObject) -> IndexedObject:
        return IndexedObject(self._sessions[stored.ref.session], stored.ref.attempt, stored.number, stored.stored_bytes)

    def _store_index_part(self, complete: tuple[int, bytes] | None) -> None:
        """Store and lock a completed index part (number, bytes), if any. Reuse an equal one of an earlier attempt."""
        if complete is None:
            return
        number, plain = complete
        # A new envelope each time: an index part is complete only once in 256 GiB.
        envelope = Envelope(self.keys)
        digest = envelope.digest(plain).hex()
        entries, width = self.geometry.part_length(number), self.geometry.entry_bytes
        for attempt in self._earlier_parts.get(number, ()):
            ref = PartRef(attempt, digest)
            with suppress(*redundancy.DAMAGE_ERRORS):  # a different or damaged part is stored again
                read_part_body(self._store, self._part_key(attempt, number), entries, ref, self.keys, width)
                break
        else:
            ref = PartRef(self._attempt, digest)
        key, is_new = self._part_key(ref.attempt, number), ref.attempt == self._attempt
        if self.locks is not None and (is_new or not self.locks.has_locked_part(key)):
            with self._lock:
                sessions = tuple(self._sessions)
            self.locks.lock_part(read_part(plain, self.geometry, number, len(sessions), "index"), sessions)
        if is_new:
            redundancy.put(self._store, key, envelope.encode(plain, key, index_part_kind(width)))
        with self._lock:
            self._parts[number] = ref

    def _part_key(self, attempt: int, number: int) -> str:
        return layout.index_part(*self.session, self._volume_id, attempt, number)

    def finish(
        self,
        description: BackupDescription,
        bank_id: str,
        zero_bytes: int,
        source_hash: SourceHash,
        escrow: EscrowedKey | None = None,
        intent_id: str | None = None,
        stamps: StampsRef | None = None,
        unread_since: datetime | None = None,
    ) -> Manifest:
        """Read the index back, check that every stored chunk exists, then write the manifest: `description` with the
        content hash and the amount of data that were computed. `intent_id` is that of the intent that pinned the bases.

        The manifest is written create-only: the one of an earlier attempt stays if it has the same content. Raises
        DataCorrupt if not, and when a stored chunk is missing; SourceGone (SessionBroken) when the session has ended:
        another attempt has committed it, or garbage collection considered it dead, and its chunks may be deleted.
        """
        if len(self._parts) != self.geometry.part_count:
            raise BrokenInvariant(f"{len(self._parts)} of {self.geometry.part_count} index parts are complete")
        parts = tuple(ref for _, ref in sorted(self._parts.items()))
        summary = self._verify_stored_index(parts)
        description = replace(description, content_hash=summary.content_hash(), data_bytes=summary.data_bytes())
        manifest = Manifest(
            description,
            self.geometry,
            parts,
            tuple(self._sessions),
            bank_id,
            zero_bytes,
            source_hash,
            None if self.keys is None else self.keys.hash_key_id,
            escrow,
            intent_id if len(self._sessions) > 1 else None,
            stamps=stamps,
            unread_since=unread_since,
        )
        if self.locks is not None:
            manifest = replace(manifest, lock=self.locks.pvc(manifest))
        key = layout.manifest(*self.session, self._volume_id)
        body = manifests.dump(manifest)
        if self.keys is not None:
            body = Envelope(self.keys).encode(body, key)
        # Where the store ignores If-None-Match, a late attempt would overwrite the committed manifest.
        self._require_intent()
        stored = self._store.put(key, body, if_absent=True)
        found = self._store.get(key, manifests.MAX_MANIFEST_BYTES)
        if found is None:
            raise SourceGone(f"{key} was written, but does not exist", reason="SessionBroken")
        if found == body:
            return manifest
        earlier = manifests.parse(found, key, self.keys)
        expected = manifest.hash_key, description.content_hash
        if stored or (earlier.hash_key, earlier.description.content_hash) != expected:
            raise DataCorrupt(f"{key} exists, and describes different content than this attempt read")
        return earlier

    def _verify_stored_index(self, parts: Sequence[PartRef]) -> ContentSummary:
        """Summarise the stored index, and check that this session's chunks exist, as those of earlier attempts may have
        been deleted. Takes 4 bytes of memory for each chunk, and one LIST for 1000."""
        summary = ContentSummary(self.geometry)
        stored: dict[int, array[int]] = {}
        for attempt, chunk_number in _list_objects(self._store, layout.session_chunks_prefix(*self.session)):
            stored.setdefault(attempt, array("I")).append(chunk_number)
        try:
            for number, ref in enumerate(parts):
                key, entries = (self._part_key(ref.attempt, number), self.geometry.part_length(number))
                body = read_part_body(self._store, key, entries, ref, self.keys, self.geometry.entry_bytes)
                summary.add(body)
                for attempt, numbers in own_object_numbers(body, self.geometry.entry_bytes):
                    present = np.frombuffer(stored.get(attempt, array("I")), np.uint32)
                    unlisted = np.setdiff1d(numbers, present, assume_unique=True).tolist()
                    if lost := self._find_lost(attempt, unlisted):
                        raise DataCorrupt(
                            f"{layout.chunk(*self.session, attempt, lost[0])} was stored, but does not exist any"
                            f" more ({len(lost)} chunks are lost); make a new backup"
                        )
        except DataCorrupt:
            self._require_intent()
            raise
        return summary

    def _find_lost(self, attempt: int, unlisted: list[int]) -> list[int]:
        """Return those of the unlisted chunks that do not exist. A stale listing is no proof of that."""
        if not unlisted or not self._store.has_stale_listings():
            return unlisted
        sizes = map_parallel(self._store.head, (layout.chunk(*self.session, attempt, each) for each in unlisted))
        return [number for number, size in zip(unlisted, sizes, strict=True) if size is None]

    def _require_intent(self) -> None:
        state.require_running(self._store, layout.CommitKey(*self.session, self._volume_id))


def _list_objects(store: ObjectStore, prefix: str) -> Iterator[tuple[int, int]]:
    """Yield the attempt and number of each object below this prefix of a session, in order."""
    for row in store.list_keys(prefix):
        if (place := layout.parse_session_object(prefix, row.key)) is not None:
            yield place


def existing_manifest(
    store: ObjectStore, session: SessionRef, volume_id: VolumeId, keys: EnvelopeKeys | None = None
) -> Manifest | None:
    key = layout.manifest(session.site, BackupId(session.backup_id), volume_id)
    body = store.get(key, manifests.MAX_MANIFEST_BYTES)
    return None if body is None else manifests.parse(body, key, keys)


JOURNAL_NAME = "cinderbank-journal"
JOURNAL_HEADER_BYTES = 4096
JOURNAL_ENTRIES = 1024
JOURNAL_SECONDS = 60.0
MAX_OPEN_JOURNAL_OBJECTS = 32
"""The maximum number of journal objects (68 KiB each) that are used for the same chunk; attempts can overlap."""


@dataclass(frozen=True, slots=True)
class SourceIdentity:
    """Identifies the source that was read: only chunks of the same image of the same snapshot are resumed."""

    volume_id: VolumeId
    snapshot_at: str
    size_bytes: int
    chunk_bytes: int
    image_id: str
    hash_algo: str | None
    hash_value: str | None
    hash_key: str | None = None
    """Id of the key that the chunk hashes are keyed by; None without encryption."""

    def digest(self) -> str:
        return hashlib.sha256(canonical_json(asdict(self))).hexdigest()


@dataclass(eq=False, repr=False)
class Journal:
    """Writes the journal of one attempt; `note` is thread-safe. Memory: at most 1024 entries."""

    _store: ObjectStore
    _session: SessionRef
    _attempt: int
    _source: SourceIdentity
    _keys: EnvelopeKeys | None = None
    _: KW_ONLY
    max_entries: int = JOURNAL_ENTRIES
    clock: Callable[[], float] = time.monotonic
    entry_bytes: int = ENTRY_BYTES

    def __post_init__(self) -> None:
        if not 1 <= self.max_entries <= JOURNAL_ENTRIES:
            raise BrokenInvariant(f"{self.max_entries} entries do not fit a journal object")
        self._lock = threading.Lock()
        self._entries: list[Entry] = []
        self._written_at = self.clock()

    def note(self, entry: Entry) -> None:
        """Record that this attempt has stored a chunk; once for each, in any order. Writes a journal object after 1024
        entries, or with the first entry after 60 s. Raises what the store does."""
        with self._lock:
            self._entries.append(entry)
            is_due = self.clock() - self._written_at >= JOURNAL_SECONDS
            if len(self._entries) < self.max_entries and not is_due:
                return
            entries, self._entries = sorted(self._entries, key=lambda each: each.index), []
            self._written_at = self.clock()
        fields = {"source": self._source.digest(), "entries": len(entries)}
        width = self.entry_bytes
        packed = b"".join(pack_entry(each, width) for each in entries).ljust(JOURNAL_ENTRIES * width, b"\0")
        plain = to_json(fields, JOURNAL_NAME).ljust(JOURNAL_HEADER_BYTES) + packed
        key = layout.journal(*self._session, self._attempt, entries[0].index)
        self._store.put(key, Envelope(self._keys).encode(plain, key))


@dataclass(eq=False, repr=False)
class JournalReader:
    """Finds the chunks that earlier attempts of a session have stored, in ascending order. Not thread-safe. Memory: one
    number for each journal object, and the entries of the few that cover the current chunk."""

    _store: ObjectStore
    _session: SessionRef
    _attempt: int
    _source: SourceIdentity
    _geometry: Geometry
    _keys: EnvelopeKeys | None = None

    def __post_init__(self) -> None:
        self._envelope = Envelope(self._keys)
        self._loaded: dict[int, list[StoredChunk]] = {}
        """Entries that were read and not returned yet, by chunk number."""
        self._last_indexes: list[int] = []
        """The last chunk number of each journal object in use."""
        listed = _list_objects(self._store, layout.journal_prefix(*self._session)) if self._attempt > 1 else ()
        # In descending order, so that the next one is popped from the end.
        self._unread = sorted(((first, number) for number, first in listed if number != self._attempt), reverse=True)
        self.ignored = 0
        """The number of journal objects that were damaged, of a newer version, or of another source."""

    def at(self, index: int) -> list[StoredChunk]:
        """Return the stored chunks that can replace chunk `index` if their bytes are equal; usually none or one. A
        result with a pack represents a patch (`BackupWriter.note_patch`)."""
        while self._unread and self._unread[-1][0] <= index:
            self._loaded = {number: each for number, each in self._loaded.items() if number >= index}
            first, attempt = self._unread.pop()
            try:
                entries = self._read_entries(first, attempt)
            except redundancy.DAMAGE_ERRORS:
                self.ignored += 1
                continue
            self._last_indexes = [last for last in self._last_indexes if last >= index]
            if len(self._last_indexes) < MAX_OPEN_JOURNAL_OBJECTS:
                self._last_indexes.append(entries[-1].index)
                for entry in entries:
                    packs = tuple(StoredObject(AttemptRef(*self._session, attempt), *it[2:]) for it in entry.packs)
                    stored = StoredChunk(self._session, entry, packs)
                    self._loaded.setdefault(entry.index, []).append(stored)
        return self._loaded.pop(index, [])

    def usable_at(self, index: int) -> list[StoredChunk]:
        """Return the chunks of `at` that are not lost, truncated or archived. Sends one LIST for 1000 chunks."""
        return [each for each in self.at(index) if self._listing.may_reuse_object(*each.objects[-1], self._keys)]

    @cached_property
    def _listing(self) -> ChunkListing:
        return ChunkListing(self._store)

    def _read_entries(self, first: int, attempt: int) -> list[Entry]:
        key = layout.journal(*self._session, attempt, first)
        width = self._geometry.entry_bytes
        plain_bytes = JOURNAL_HEADER_BYTES + JOURNAL_ENTRIES * width
        body = self._store.get(key, max_object_bytes(plain_bytes))
        if body is None:
            raise DataCorrupt(f"{key}: was listed, but does not exist any more")
        plain = bytes(self._envelope.decode(body, plain_bytes, key))
        document = Fields.parse(plain[:JOURNAL_HEADER_BYTES], key, JOURNAL_NAME)
        if document.hex("source", 64) != self._source.digest():
            raise DataCorrupt(f"{key}: belongs to another source")
        entries: list[Entry] = []
        for number in range(document.integer("entries", 1, JOURNAL_ENTRIES)):
            offset = JOURNAL_HEADER_BYTES + number * width
            entry = unpack_entry(plain, offset, self._geometry, 1, key)
            is_next = entry.index > entries[-1].index if entries else entry.index == first
            owners = {(entry.session, entry.attempt), *(each[:2] for each in entry.packs)}
            if not is_next or entry.is_hole or owners != {(0, attempt)} or len(entry.packs) > 1:
                raise DataCorrupt(f"{key}: entry of chunk {entry.index} is at the wrong position")
            entries.append(entry)
        return entries


def delete_journal(store: ObjectStore, session: SessionRef) -> None:
    """Delete the journals of all attempts of a session, once its manifest exists. Idempotent. Garbage collection
    deletes what the store refuses to delete now."""
    keys = (layout.journal(*session, *place) for place in _list_objects(store, layout.journal_prefix(*session)))
    for batch in batched(keys, MAX_DELETE_KEYS, strict=False):
        store.delete_many(batch)
