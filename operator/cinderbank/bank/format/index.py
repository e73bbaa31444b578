"""The index of a backup: how the volume is cut into chunks, and the hash and location of each chunk.

It is stored in parts, so that memory does not grow with the volume. docs/adr/bank-format.md defines its fields and the
content hash, which is computed from the index alone and so does not depend on the transport.
"""

import hashlib
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES, MAX_CHUNK_BYTES, MIN_CHUNK_BYTES, EnvelopeKind
from cinderbank.bank.layout import MAX_CHUNK_INDEX, AttemptRef
from cinderbank.bank.lazy_numpy import np, npt
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import BrokenInvariant, DataCorrupt, Unsupported

DEFAULT_PART_ENTRIES = 65_536
MAX_PART_ENTRIES = 65_536
MAX_WIDE_PART_ENTRIES = 32_768
"""The limit in a backup with patches, so that a part has at most 4 MiB in any backup."""
ALLOCATION_BITS = 64
GROUP_CHUNKS = 64
"""The number of consecutive chunks whose patches may share a pack."""
MAX_PATCHES = 8
MIN_BLOCKS, MAX_BLOCKS = 8, 4096


@dataclass(frozen=True, slots=True)
class Geometry:
    """The sizes of a volume, its chunks and its index parts. Validated (DataCorrupt), as manifests supply them too."""

    size_bytes: int
    chunk_bytes: int = DEFAULT_CHUNK_BYTES
    part_entries: int = DEFAULT_PART_ENTRIES
    block_bytes: int = 0
    """The unit of patches; 0 in a backup without the feature."""

    def __post_init__(self) -> None:
        chunk = self.chunk_bytes
        if not MIN_CHUNK_BYTES <= chunk <= MAX_CHUNK_BYTES or chunk & (chunk - 1):
            raise DataCorrupt(f"chunk size {chunk} is not a power of two in 4 KiB..16 MiB")
        if not 1 <= self.part_entries <= MAX_PART_ENTRIES:
            raise DataCorrupt(f"{self.part_entries} entries per index part are not 1..65536")
        if self.block_bytes and (chunk % self.block_bytes or not MIN_BLOCKS <= self.chunk_blocks <= MAX_BLOCKS):
            raise DataCorrupt(f"a chunk of {chunk} bytes is not 8 to 4096 blocks of {self.block_bytes}")
        if self.block_bytes and self.part_entries > MAX_WIDE_PART_ENTRIES:
            raise DataCorrupt(f"{self.part_entries} entries per index part are not 1..32768, as patches need")
        if self.size_bytes < 1 or self.object_count > MAX_CHUNK_INDEX:
            raise DataCorrupt(f"size {self.size_bytes} does not fit chunks of {chunk} bytes")

    @property
    def chunk_count(self) -> int:
        return -(-self.size_bytes // self.chunk_bytes)

    @property
    def chunk_blocks(self) -> int:
        return self.chunk_bytes // self.block_bytes

    @property
    def object_count(self) -> int:
        """The exclusive limit of object numbers: one for each chunk, then one for each group's block hashes."""
        return self.chunk_count + (-(-self.chunk_count // GROUP_CHUNKS) if self.block_bytes else 0)

    @property
    def entry_bytes(self) -> int:
        return WIDE_ENTRY_BYTES if self.block_bytes else ENTRY_BYTES

    @property
    def part_count(self) -> int:
        return -(-self.chunk_count // self.part_entries)

    def chunk_length(self, index: int) -> int:
        return min(self.chunk_bytes, self.size_bytes - index * self.chunk_bytes)

    def max_plain_bytes(self, index: int, *, is_pack: bool) -> int:
        """Return the greatest plain size of this chunk's full object, or of one of its packs."""
        return self.chunk_bytes if is_pack else self.chunk_length(index)

    def part_length(self, part: int) -> int:
        """Return the number of entries in this index part: only the last one may hold fewer."""
        return min(self.part_entries, self.chunk_count - part * self.part_entries)

    def byte_range(self, index: int) -> str:
        first = index * self.chunk_bytes
        return f"{first}-{first + self.chunk_length(index) - 1}"


def allocation_map(padded_chunk: Buffer) -> int:
    """Return a bitmap with one bit for each 1/64 of a chunk, bit 0 first: set where any byte is not zero. The chunk
    must be padded with zeros to the full size. It takes one pass, without the GIL."""
    words = np.frombuffer(padded_chunk, np.uint64).reshape(ALLOCATION_BITS, -1)
    used = np.bitwise_or.reduce(words, axis=1) != 0
    return int.from_bytes(np.packbits(used, bitorder="little").tobytes(), "little")


ENTRY = struct.Struct("<32sQIIHHHHII")
ENTRY_BYTES = ENTRY.size
FLAG_HOLE = 1
_NO_HASH = bytes(32)

ENTRY_COLUMNS = [
    ("hash", "V32"),
    ("allocation", "<u8"),
    ("index", "<u4"),
    ("stored_bytes", "<u4"),
    ("session", "<u2"),
    ("attempt", "<u2"),
    ("data_key", "<u2"),
    ("flags", "<u2"),
    ("pack", "<u4"),
    ("reserved", "<u4"),
]
"""The same fields as a numpy type, to read a whole part at once."""

WIDE_ENTRY = struct.Struct(ENTRY.format + "HHI" * MAX_PATCHES)
WIDE_ENTRY_BYTES = WIDE_ENTRY.size
_PATCH_COLUMNS = [("session", "<u2"), ("attempt", "<u2"), ("place", "<u4")]
WIDE_ENTRY_COLUMNS: list[Any] = [*ENTRY_COLUMNS, ("patches", _PATCH_COLUMNS, MAX_PATCHES)]
"""With patches, `pack` has session and attempt of the block hashes, and `reserved` their number."""


def entry_columns(part: Buffer, entry_bytes: int = ENTRY_BYTES) -> npt.NDArray[np.void]:
    return np.frombuffer(part, ENTRY_COLUMNS if entry_bytes == ENTRY_BYTES else WIDE_ENTRY_COLUMNS)


def index_part_kind(entry_bytes: int) -> EnvelopeKind:
    return EnvelopeKind.BY_KEY if entry_bytes == ENTRY_BYTES else EnvelopeKind.WIDE_ENTRIES


class StoredObject(NamedTuple):
    """A full chunk, a pack, or block hashes. The size of block hashes is not recorded: 0."""

    ref: AttemptRef
    number: int
    stored_bytes: int = 0

    @property
    def key(self) -> str:
        return layout.chunk(*self.ref, self.number)


class ObjectSet:
    """A set of objects: one bit each, in pages, because an incremental backup has few chunks of many sessions."""

    _PAGE_BITS = 4096

    def __init__(self) -> None:
        self._pages: dict[tuple[AttemptRef, int], int] = {}

    def has(self, ref: AttemptRef, number: int) -> bool:
        page, bit = divmod(number, self._PAGE_BITS)
        return bool(self._pages.get((ref, page), 0) >> bit & 1)

    def add(self, ref: AttemptRef, number: int) -> bool:
        """Add an object, and return True if it was not in the set."""
        page, bit = divmod(number, self._PAGE_BITS)
        before = self._pages.get((ref, page), 0)
        self._pages[ref, page] = before | 1 << bit
        return not before >> bit & 1


class IndexedObject(NamedTuple):
    """An index entry's reference to a `StoredObject`. `session` is a position in the manifest's sessions."""

    session: int
    attempt: int
    number: int
    stored_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Entry:
    """The index entry of one chunk. `hash` and `allocation` describe the chunk after its patches, and the next three
    fields its full object. `allocation` is 0 if and only if the chunk is a hole (all zeros)."""

    index: int
    hash: bytes
    allocation: int
    stored_bytes: int
    session: int
    attempt: int
    packs: tuple[IndexedObject, ...] = ()
    """The packs that have its patches, the oldest first."""
    hashes: IndexedObject | None = None
    """The object with the hashes of its blocks."""

    @property
    def is_hole(self) -> bool:
        return self.allocation == 0


def hole_entry(index: int) -> Entry:
    return Entry(index, _NO_HASH, 0, 0, 0, 0)


def pack_entry(entry: Entry, entry_bytes: int = ENTRY_BYTES) -> bytes:
    flags, hashes = FLAG_HOLE if entry.is_hole else 0, entry.hashes or IndexedObject(0, 0, 0)
    if entry_bytes == ENTRY_BYTES and (entry.packs or entry.hashes):
        raise BrokenInvariant(f"chunk {entry.index} has patches in a backup without them")
    first = ENTRY.pack(
        entry.hash, entry.allocation, entry.index, entry.stored_bytes,
        entry.session, entry.attempt, 0, flags, hashes.session | hashes.attempt << 16, hashes.number,
    )  # fmt: skip
    packs = (
        struct.pack("<HHI", *each[:2], each.number % GROUP_CHUNKS | each.stored_bytes << 8) for each in entry.packs
    )
    return b"".join((first, *packs)).ljust(entry_bytes, b"\0")


def _entry_struct(geometry: Geometry) -> struct.Struct:
    return WIDE_ENTRY if geometry.block_bytes else ENTRY


def unpack_entry(
    body: bytes | bytearray | memoryview, offset: int, geometry: Geometry, sessions: int, where: str
) -> Entry:
    """Parse and validate the index entry at `offset`, of any chunk. Raises what `read_part` raises."""
    fields = _entry_struct(geometry).unpack_from(body, offset)
    index = fields[2]
    if index >= geometry.chunk_count:
        raise DataCorrupt(f"{where}: entry {index} is beyond the end of the volume")
    return _parse_entry(fields, geometry, index, sessions, where)


class PartBuilder:
    """Builds index parts from entries that arrive in any order. Not thread-safe. Memory: one buffer (4 MiB by default)
    for each incomplete part, so at most one more than there are chunks in flight."""

    def __init__(self, geometry: Geometry) -> None:
        self._geometry = geometry
        self._incomplete: dict[int, bytearray] = {}
        self._missing: dict[int, int] = {}
        self.parts_done = 0

    def add(self, entry: Entry) -> tuple[int, bytes] | None:
        """Add an entry, exactly once. Return the number and bytes of the part that it completes, if any."""
        part, position = divmod(entry.index, self._geometry.part_entries)
        width = self._geometry.entry_bytes
        self._part_buffer(part)[position * width : (position + 1) * width] = pack_entry(entry, width)
        return self._pop_if_complete(part, 1)

    def add_holes(self, first: int, count: int) -> tuple[int, bytes] | None:
        """Add `count` holes from chunk `first` on, all within one part. Return the part if complete, as `add` does."""
        part, position = divmod(first, self._geometry.part_entries)
        holes = entry_columns(self._part_buffer(part), self._geometry.entry_bytes)[position : position + count]
        holes["index"] = np.arange(first, first + count, dtype=np.uint32)
        holes["flags"] = FLAG_HOLE
        return self._pop_if_complete(part, count)

    def _part_buffer(self, part: int) -> bytearray:
        if part not in self._incomplete:
            length = self._geometry.part_length(part)
            self._incomplete[part] = bytearray(length * self._geometry.entry_bytes)
            self._missing[part] = length
        return self._incomplete[part]

    def _pop_if_complete(self, part: int, count: int) -> tuple[int, bytes] | None:
        self._missing[part] -= count
        if self._missing[part]:
            return None
        del self._missing[part]
        self.parts_done += 1
        return part, bytes(self._incomplete.pop(part))


def read_part(
    body: bytes | bytearray | memoryview, geometry: Geometry, part: int, sessions: int, where: str
) -> Iterator[Entry]:
    """Validate and yield the entries of a part whose hash the caller has compared. `sessions` is the number of sessions
    in the manifest. Raises DataCorrupt, or Unsupported for flags and fields of a newer version."""
    length = geometry.part_length(part)
    if len(body) != length * geometry.entry_bytes:
        raise DataCorrupt(f"{where}: {len(body)} bytes, expected {length} entries of {geometry.entry_bytes}")
    first = part * geometry.part_entries
    for position, fields in enumerate(_entry_struct(geometry).iter_unpack(body)):
        yield _parse_entry(fields, geometry, first + position, sessions, where)


def _parse_entry(fields: tuple[Any, ...], geometry: Geometry, expected_index: int, sessions: int, where: str) -> Entry:
    hash_, allocation, index, stored, session, attempt, data_key, flags, pack, reserved, *patches = fields
    if index != expected_index:
        raise DataCorrupt(f"{where}: entry {expected_index} says it is {index}")
    if flags & ~FLAG_HOLE or data_key or ((pack or reserved) and not patches):
        raise Unsupported(f"{where}: entry {index} uses a feature that is not known; use a newer cinderbank")
    if flags & FLAG_HOLE:
        if hash_ != _NO_HASH or allocation or stored or session or attempt or pack or reserved or any(patches):
            raise DataCorrupt(f"{where}: entry {index} is a hole but is not empty")
        return hole_entry(index)
    if not allocation or not attempt or session >= sessions:
        raise DataCorrupt(f"{where}: entry {index} has no data, no attempt or no such session")
    used = -(-geometry.chunk_length(index) // (geometry.chunk_bytes // 64))
    if allocation >> used:
        raise DataCorrupt(f"{where}: entry {index} claims data beyond the end of the volume")
    hashes = IndexedObject(pack & 0xFFFF, pack >> 16, reserved) if pack or reserved else None
    if hashes and (not hashes.attempt or hashes.session >= sessions or hashes.number >= geometry.object_count):
        raise DataCorrupt(f"{where}: entry {index} names block hashes that cannot exist")
    packs = _parse_packs(patches, index, geometry, sessions, where) if any(patches) else ()
    return Entry(index, hash_, allocation, stored, session, attempt, packs, hashes)


def _parse_packs(
    fields: Sequence[int], index: int, geometry: Geometry, sessions: int, where: str
) -> tuple[IndexedObject, ...]:
    found = []
    for at in range(0, len(fields), 3):
        session, attempt, place = fields[at : at + 3]
        if not attempt and not any(fields[at:]):
            break
        number = index - index % GROUP_CHUNKS + (place & 0xFF)
        if not attempt or session >= sessions or place & 0xFF >= GROUP_CHUNKS or number >= geometry.chunk_count:
            raise DataCorrupt(f"{where}: entry {index} names a pack that cannot exist")
        found.append(IndexedObject(session, attempt, number, place >> 8))
    return tuple(found)


def allocation_column(part: Buffer, entry_bytes: int = ENTRY_BYTES) -> npt.NDArray[np.uint64]:
    return entry_columns(part, entry_bytes)["allocation"].astype(np.uint64)


type Numbers = npt.NDArray[np.uint32]


def referenced_objects(rows: npt.NDArray[np.void], *, with_hashes: bool) -> tuple[Numbers, Numbers]:
    """Return two arrays for the objects that these `entry_columns` refer to: their numbers, and their `session << 16 |
    attempt`. A pack appears once for each of its chunks. Nothing is validated."""
    rows = rows[rows["flags"] != FLAG_HOLE]
    numbers, owners = [rows["index"]], [rows["session"].astype(np.uint32) << 16 | rows["attempt"]]
    if rows.dtype.itemsize == WIDE_ENTRY_BYTES:
        packs = rows["patches"]
        used = (packs["session"] | packs["attempt"] | packs["place"]) != 0
        numbers.append(((rows["index"] - rows["index"] % GROUP_CHUNKS)[:, None] + (packs["place"] & 0xFF))[used])
        owners.append((packs["session"].astype(np.uint32) << 16 | packs["attempt"])[used])
        if with_hashes:
            rows = rows[(rows["pack"] | rows["reserved"]) != 0]
            numbers.append(rows["reserved"])
            owners.append(rows["pack"] << 16 | rows["pack"] >> 16)
    return np.concatenate(numbers), np.concatenate(owners)


def own_object_numbers(part: Buffer, entry_bytes: int = ENTRY_BYTES) -> Iterator[tuple[int, Numbers]]:
    """Yield each attempt of the backup's own session, with the numbers of its chunks and packs in this index part."""
    numbers, owners = referenced_objects(entry_columns(part, entry_bytes), with_hashes=False)
    for attempt in np.unique(owners[owners >> 16 == 0]):
        yield int(attempt), np.unique(numbers[owners == attempt])


class ContentSummary:
    """Computes the content hash and the amount of data from an index, part by part. Not thread-safe."""

    def __init__(self, geometry: Geometry) -> None:
        self._geometry = geometry
        self._sha256 = hashlib.sha256()
        self._pieces = 0
        self._last_allocation = 0

    def add(self, part: Buffer) -> None:
        """Add the plain bytes of the next part. The content hash depends on their order."""
        self._sha256.update(entry_columns(part, self._geometry.entry_bytes)["hash"].tobytes())
        maps = allocation_column(part, self._geometry.entry_bytes)
        self._pieces += int(np.bitwise_count(maps).sum())
        self._last_allocation = int(maps[-1])

    def content_hash(self) -> str:
        return self._sha256.hexdigest()

    def data_bytes(self) -> int:
        """Return how many bytes of the volume are data: the sum of all 1/64 chunks that are not all zeros."""
        geometry = self._geometry
        piece = geometry.chunk_bytes // ALLOCATION_BITS
        # Only the last piece of the volume may be short.
        short = -geometry.chunk_length(geometry.chunk_count - 1) % piece
        last = (geometry.chunk_length(geometry.chunk_count - 1) - 1) // piece
        return self._pieces * piece - (short if self._last_allocation >> last & 1 else 0)
