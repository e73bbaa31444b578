"""Finds and reads the objects below `chunks/` that no index describes any more.

The header of each shows whether it is a full chunk, a pack or block hashes. The key of a full chunk gives its position
in the volume. A patch states its position, the objects below it, and the hash of the result.
"""

from array import array
from bisect import bisect_left
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.data.pack_cache import CACHED_FULL_PACKS, Pack
from cinderbank.bank.format import chunk
from cinderbank.bank.format.chunk import HEADER_BYTES, Envelope, EnvelopeKind, Header, max_object_bytes
from cinderbank.bank.format.index import GROUP_CHUNKS, Geometry
from cinderbank.bank.format.patch import Patch, PatchBase, apply_patches, decode_pack
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import Buffer, ListingRow, ObjectStore, map_parallel, peek
from cinderbank.errors import DataCorrupt, Unsupported
from cinderbank.facts import BackupId

SIZE_SAMPLE_OBJECTS = 16
"""The number of objects that are sampled to find the chunk size: only the last chunk of a volume may be short."""
PARALLEL_PEEKS = 16
DECODE_ERRORS = (DataCorrupt, Unsupported)


def envelope_of(header: Header, keys: Keyring | None) -> Envelope:
    """Return a decoder for an object with this header. With `keys`, a plain object needs `accepts_plain`."""
    if header.encryption == chunk.ENCRYPTION_NONE and (keys is None or keys.accepts_plain):
        return Envelope()
    return Envelope(None if keys is None else keys.reading())


@dataclass(frozen=True, slots=True)
class ChunkObject:
    """The object in which a session has stored one chunk, or its patch."""

    ref: AttemptRef
    number: int
    is_pack: bool = False

    @property
    def key(self) -> str:
        return layout.chunk(*self.ref, self.number)


class OrphanChunks:
    """Finds and reads the chunk objects of one site. The `read` methods are thread-safe; call the others from one
    thread, in volume order. Memory: some packs, and pages of listings. Outages of the store propagate."""

    def __init__(self, store: ObjectStore, site: str, keys: Keyring | None) -> None:
        self._store = store
        self._site = site
        self._keys = keys
        self._listing = ChunkListing(store)
        self._pack = lru_cache(CACHED_FULL_PACKS)(self._fetch_pack)
        self._attempts: dict[BackupId, list[AttemptRef]] = {}
        self._groups: dict[BackupId, tuple[int, dict[int, list[ChunkObject]]]] = {}
        """For each session, the start of the group that was scanned last, and the objects of each chunk in it."""

    def attempts(self, session: BackupId) -> list[AttemptRef]:
        """Return the attempts that have objects, newest first."""
        if session not in self._attempts:
            found = state.list_attempts(self._store, layout.session_chunks_prefix(self._site, session))
            self._attempts[session] = [AttemptRef(self._site, session, each) for each in sorted(found, reverse=True)]
        return self._attempts[session]

    def size_of(self, found: ChunkObject) -> int | None:
        return self._listing.size_of(found.ref, found.number)

    def at(self, session: BackupId, index: int) -> list[ChunkObject]:
        """Return what a session has stored for this chunk: packs first, because they can be proven. An object whose header
        is damaged counts as a full chunk, and a damaged pack as a patch of the chunk whose number it has."""
        first = index - index % GROUP_CHUNKS
        if session not in self._groups or self._groups[session][0] != first:
            self._groups[session] = first, self._scan_group(session, first)
        return sorted(self._groups[session][1].get(index, ()), key=lambda each: not each.is_pack)

    def _scan_group(self, session: BackupId, first: int) -> dict[int, list[ChunkObject]]:
        candidates = (ChunkObject(ref, first + at) for ref in self.attempts(session) for at in range(GROUP_CHUNKS))
        sizes = {each: size for each in candidates if (size := self.size_of(each)) is not None}
        chunks: dict[int, list[ChunkObject]] = {}
        for each, header in zip(sizes, map_parallel(self._peek_header, sizes.items(), PARALLEL_PEEKS), strict=True):
            holds = EnvelopeKind.BY_KEY if header is None else header.holds
            found, numbers = replace(each, is_pack=holds is EnvelopeKind.PATCHES), {each.number}
            if found.is_pack:
                with suppress(*DECODE_ERRORS):
                    numbers |= self._pack(found.key).keys()
            for number in () if holds is EnvelopeKind.BLOCK_HASHES else numbers:
                chunks.setdefault(number, []).append(found)
        return chunks

    def _peek_header(self, listed: tuple[ChunkObject, int]) -> Header | None:
        key = listed[0].key
        with suppress(*DECODE_ERRORS):
            peeked = peek(self._store, ListingRow(key, listed[1]), HEADER_BYTES)
            return None if peeked is None else Header.parse(peeked.first_bytes, key)
        return None

    def _header_of(self, found: ChunkObject) -> Header | None:
        size_bytes = self._store.head(found.key)
        return None if size_bytes is None else self._peek_header((found, size_bytes))

    def chunk_bytes(self, session: BackupId, usual_bytes: int) -> int:
        """Infer a session's chunk size from its objects. `usual_bytes` (0 if unknown) helps if there are too few."""
        lengths: dict[int, int] = {}
        rows = state.session_chunks(self._store, SessionRef(self._site, session))
        for attempt, number, row in islice(rows, SIZE_SAMPLE_OBJECTS):
            found = ChunkObject(AttemptRef(self._site, session, attempt), number)
            header = self._peek_header((found, row.size_bytes))
            if header is not None and header.holds is EnvelopeKind.PATCHES:
                with suppress(*DECODE_ERRORS):
                    return self._read_patch(found, number).chunk_bytes
            elif header is not None and header.holds is EnvelopeKind.BY_KEY:
                lengths[number] = header.plain_bytes
        longest = max([*lengths.values(), usual_bytes if len(lengths) < 2 else 0])
        return longest and max(chunk.MIN_CHUNK_BYTES, 1 << (longest - 1).bit_length())

    def chunk_count(self, session: BackupId) -> int:
        """Return the number of chunks up to the last one that this session has stored or patched."""
        ends = [0]
        for ref in self.attempts(session):
            numbers = array("I", (number for number, _ in state.stored_chunks(self._store, ref)))
            if end := bisect_left(numbers, True, key=partial(self._holds_block_hashes, ref)):
                ends.append(numbers[end - 1] + 1)
        # The last object may be a pack with patches of later chunks.
        end = max(ends)
        return max((at + 1 for at in range(end, end + -end % GROUP_CHUNKS) if self.at(session, at)), default=end)

    def _holds_block_hashes(self, ref: AttemptRef, number: int) -> bool:
        header = self._header_of(ChunkObject(ref, number))
        return header is not None and header.holds is EnvelopeKind.BLOCK_HASHES

    def chunk_length(self, session: BackupId, index: int) -> int | None:
        """Return the length of a chunk that this session has stored or patched."""
        for found in self.at(session, index):
            with suppress(*DECODE_ERRORS):
                header = self._header_of(
                    self._to_chunk_object(self._read_patch(found, index).below[0]) if found.is_pack else found
                )
                if header is not None:
                    return header.plain_bytes
        return None

    def read_full(self, found: ChunkObject, length: int) -> tuple[Buffer, bool]:
        """Return the bytes of a full chunk, and whether encryption authenticates them. Raises `DECODE_ERRORS`."""
        body = self._get(found.key, length)
        header = Header.parse(body, found.key)
        plain = envelope_of(header, self._keys).decode(body, length, found.key)
        return plain, header.encryption != chunk.ENCRYPTION_NONE

    def read_patched(self, pack: ChunkObject, index: int, geometry: Geometry, wanted: bytes = b"") -> Buffer:
        """Return a chunk after its patch in this pack, which must state the `wanted` hash if one is given. The bytes
        are verified by that hash, or by encryption, which binds each object to its key. Raises `DECODE_ERRORS`."""
        last = self._read_patch(pack, index)
        if wanted not in (b"", last.hash) or last.chunk_bytes != geometry.chunk_bytes:
            raise DataCorrupt(f"{pack.key} has another patch of chunk {index}")
        full, *earlier = map(self._to_chunk_object, last.below)
        patches = [*(self._read_patch(each, index) for each in earlier), last]
        if full.number != index or any(each.below != last.below[:at] for at, each in enumerate(patches, 1)):
            raise DataCorrupt(f"{pack.key}: the objects below its patch of chunk {index} do not belong together")
        plain, is_authentic = self.read_full(full, geometry.chunk_length(index))
        plain = apply_patches(Envelope(), plain, patches, pack.key)
        if not is_authentic and chunk.digest(plain) != last.hash:
            raise DataCorrupt(
                f"{full.key} with its {len(patches)} patches does not have the hash that {pack.key} states"
            )
        return plain

    def _to_chunk_object(self, below: PatchBase) -> ChunkObject:
        return ChunkObject(AttemptRef(self._site, below.backup_id, below.attempt), below.number)

    def _read_patch(self, pack: ChunkObject, index: int) -> Patch:
        patch = self._pack(pack.key).get(index)
        if patch is None:
            raise DataCorrupt(f"{pack.key} has no patch of chunk {index}")
        return patch

    def _fetch_pack(self, key: str) -> Pack:
        body = self._get(key, chunk.MAX_CHUNK_BYTES)
        return decode_pack(envelope_of(Header.parse(body, key), self._keys), body, chunk.MAX_CHUNK_BYTES, key)

    def _get(self, key: str, max_plain_bytes: int) -> bytes:
        body = self._store.get(key, max_object_bytes(max_plain_bytes))
        if body is None:
            raise DataCorrupt(f"{key} is missing")
        return body
