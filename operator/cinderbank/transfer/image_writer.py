"""Converts a backup into a raw or qcow2 image while it is uploaded."""

import hashlib
import struct
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from functools import partial

import numpy as np
import numpy.typing as npt

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import ALLOCATION_BITS, Entry, Geometry
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import ChunkPool
from cinderbank.errors import BrokenInvariant, DataCorrupt, Unsupported
from cinderbank.facts import MAX_LOST_RANGES, LostRanges
from cinderbank.runs.qcow2_layout import (
    REFCOUNT_BYTES,
    SECTOR_BYTES,
    max_l2_tables,
    qcow2_cluster_bytes,
    refcount_clusters,
)
from cinderbank.transfer.image_reader import HashThread
from cinderbank.transfer.progress import ProgressMeter


class RangeCollector:
    """Collects the ranges of a volume that are lost or differ from the backup. Keeps the first `MAX_LOST_RANGES`."""

    def __init__(self) -> None:
        self._position = 0
        self._ranges: list[tuple[int, int]] = []
        self._count = 0
        self._lost_bytes = 0
        self._last_lost = -1

    def add(self, length: int, lost: bool) -> None:
        """Add the next bytes of the volume. `lost`: they are lost, or differ."""
        first, self._position = self._position, self._position + length
        if not lost:
            return
        last = self._position - 1
        if self._count and first == self._last_lost + 1:
            if self._count <= MAX_LOST_RANGES:
                self._ranges[-1] = (self._ranges[-1][0], last)
        else:
            self._count += 1
            if self._count <= MAX_LOST_RANGES:
                self._ranges.append((first, last))
        self._last_lost = last
        self._lost_bytes += length

    def lost(self) -> LostRanges | None:
        if not self._count:
            return None
        return LostRanges(self._count, self._lost_bytes, tuple(self._ranges))


READ_AHEAD_BYTES = 28 << 20
MAX_FETCHES = 4


def read_ahead_limits(chunk_bytes: int) -> tuple[int, int]:
    """Return how many fetches keep a nearby store busy, and how many chunks are then being fetched or waiting."""
    in_flight = max(2, min(16, READ_AHEAD_BYTES // chunk_bytes))
    return min(MAX_FETCHES, max(1, in_flight // 2 + in_flight % 2)), in_flight


class ImageBody(ABC):
    """The body of an image upload, of `__len__` bytes. Each iteration starts at the first byte and checks every chunk.

    Memory in addition to an idle process, at the start and with 4 MiB chunks, for any size of the volume: 7
    chunks in flight (28 MiB), the stored form of those that are being decoded (16), 8 MiB that wait to be hashed, a
    chunk of zeros (4), and an index part, stored and plain (8): 64 MiB. Packs and more chunks add to the first two,
    up to `resources.buffer_bytes`.

    Holes cost no request. An error of a chunk ends the iteration, and so does an index that does not match the
    manifest, so the receiver never gets a complete image of a damaged backup. With `salvage`, damaged or missing data
    is sent as zeros (an outage still raises), and `salvaged` lists what was lost in the last iteration.
    """

    def __init__(self, reader: BackupReader, meter: ProgressMeter, salvage: bool = False) -> None:
        self._reader = reader
        self._geometry = reader.geometry
        self._meter = meter
        _, self._min_in_flight = read_ahead_limits(reader.geometry.chunk_bytes)
        self._zeros = memoryview(bytes(reader.geometry.chunk_bytes))
        self.salvaged: RangeCollector | None = RangeCollector() if salvage else None
        self.failure: BaseException | None = None
        """The error that ended the last iteration, because some HTTP clients hide it."""
        self.sha512 = ""
        """The SHA-512 of the bytes of the last iteration, in hex; empty until it is complete."""

    @abstractmethod
    def __len__(self) -> int: ...

    @abstractmethod
    def _image(self, chunks: Iterator[tuple[int, Buffer | None]]) -> Iterator[Buffer]:
        """Yield the bytes of the image, given number and bytes (None: zeros) of each chunk."""

    def _is_mapped(self, entry: Entry) -> bool:
        """Return False when the image was laid out without this chunk, which is readable now."""
        return True

    def __iter__(self) -> Iterator[Buffer]:
        self._meter.restart()
        self.failure, self.sha512 = None, ""
        if self.salvaged is not None:
            self.salvaged = RangeCollector()
        digest = hashlib.sha512()
        try:
            with self._reader.pool(self._min_in_flight) as pool, HashThread(digest) as hasher:
                yield from hasher.through(self._image(self._read_chunks(pool)))
            self.sha512 = digest.hexdigest()
        except Exception as error:
            self.failure = error
            raise

    def _read_chunks(self, pool: ChunkPool) -> Iterator[tuple[int, Buffer | None]]:
        for index, (has_data, future) in enumerate(pool.ahead(self._plan_reads())):
            length, plain = self._geometry.chunk_length(index), None if future is None else future.result()
            self._meter.add(length, 0, length if plain is None else 0)
            if self.salvaged is not None:
                self.salvaged.add(length, has_data and plain is None)
            yield index, plain

    def _plan_reads(self) -> Iterator[tuple[bool, Callable[[], Buffer | None] | None]]:
        """Yield for each chunk whether it may have had data, and the call that fetches it, if there is one."""
        for entry in self._reader.entries() if self.salvaged is None else self._reader.entries_left():
            if entry is None or entry.is_hole:
                yield entry is None, None
            else:
                yield True, partial(self._fetch, entry) if self._is_mapped(entry) else None

    def _fetch(self, entry: Entry) -> Buffer | None:
        try:
            return self._reader.read_chunk(entry)
        except DataCorrupt:
            if self.salvaged is None:
                raise
            return None


class RawBody(ImageBody):
    def __len__(self) -> int:
        return self._geometry.size_bytes

    def _image(self, chunks: Iterator[tuple[int, Buffer | None]]) -> Iterator[Buffer]:
        for index, plain in chunks:
            if plain is None:
                yield self._zeros[: self._geometry.chunk_length(index)]
            else:
                yield plain


# A qcow2 image (QEMU's docs/interop/qcow2.txt) has all tables first, then the data in the order of the volume. It has
# version 3, clusters of 1/64 chunk but at most 64 KiB (so the bitmap of a chunk describes each of them), reference
# counts of 16 bits, and no optional feature.

_V2 = struct.Struct(">4sIQIIQIIQQIIQ")
_V3 = struct.Struct(">QQQII")
"""The header of version 2, and what version 3 adds."""
_COPIED = 1 << 63
"""Flag for a reference count of 1, which every cluster has."""
_REFCOUNT_ORDER = 4
_BATCH_CHUNKS = 1 << 12
_END_OF_EXTENSIONS = bytes(8)

AllocationMaps = npt.NDArray[np.uint64]

MAX_QCOW2_CHUNKS = 8 << 20
"""Limits the allocation bitmaps to 64 MiB (32 TiB in chunks of 4 MiB). A forged manifest may state billions."""


class Qcow2Layout:
    """Lays out a qcow2 image of `length_bytes`: `metadata()`, the `runs` of each chunk, then `padding_bytes` zeros.
    Memory: 8 bytes for each chunk, 16 for each L2 table, and one table while it is sent."""

    def __init__(self, size_bytes: int, chunk_bytes: int, maps: AllocationMaps) -> None:
        """`maps` has each chunk's `Entry.allocation`. Raises DataCorrupt for an impossible geometry, and Unsupported
        (SizeNotInSectors) for a size that qcow2 cannot represent."""
        geometry = Geometry(size_bytes, chunk_bytes)
        if size_bytes % SECTOR_BYTES:
            raise Unsupported(
                f"a volume of {size_bytes} bytes is not a whole number of sectors of 512 bytes, as a "
                "qcow2 image must be; use `transport: Raw`",
                reason="SizeNotInSectors",
            )
        if maps.shape != (geometry.chunk_count,) or maps.dtype != np.uint64:
            raise BrokenInvariant(f"{maps.shape} maps of {maps.dtype} for {geometry.chunk_count} chunks")
        self._geometry = geometry
        self._maps = maps
        self.cluster_bytes = qcow2_cluster_bytes(chunk_bytes)
        self._chunk_clusters = chunk_bytes // self.cluster_bytes
        self._cluster_count = -(-size_bytes // self.cluster_bytes)
        self._l2_entries = self.cluster_bytes // 8
        self._l1_entries = max_l2_tables(size_bytes, self.cluster_bytes)
        self._l2_counts = self._count_clusters()
        """The number of data clusters of each L2 table."""
        self._compute_offsets()

    def _count_clusters(self) -> npt.NDArray[np.int64]:
        totals = np.zeros(self._l1_entries, np.int64)
        for first in range(0, len(self._maps), _BATCH_CHUNKS):
            clusters = self._cluster_mask(first, first + _BATCH_CHUNKS)
            offset = first * self._chunk_clusters
            tables = (offset + np.flatnonzero(clusters)) // self._l2_entries
            low = offset // self._l2_entries
            counts = np.bincount(tables - low)
            totals[low : low + len(counts)] += counts
        return totals

    def _compute_offsets(self) -> None:
        cluster = self.cluster_bytes
        data, tables = int(self._l2_counts.sum()), int(np.count_nonzero(self._l2_counts))
        self._l1_clusters = -(-self._l1_entries * 8 // cluster)
        other = 1 + self._l1_clusters + tables + data
        self._refcount_table, self._refcount_blocks = refcount_clusters(other, cluster)
        self._l1_offset = (1 + self._refcount_table + self._refcount_blocks) * cluster
        self._l2_offset = self._l1_offset + self._l1_clusters * cluster
        self._data_offset = self._l2_offset + tables * cluster
        self.length_bytes = self._data_offset + data * cluster
        self.data_bytes = data * cluster
        """The size of its data clusters, including the zeros at the end of the last one."""
        last = bool(self._cluster_mask(len(self._maps) - 1, len(self._maps))[-1])
        self.padding_bytes = -self._geometry.size_bytes % cluster if last else 0
        """The number of zeros after the last run: the last cluster is complete, the volume may end within it."""

    def _cluster_mask(self, first: int, last: int) -> npt.NDArray[np.bool_]:
        """Return for each cluster of these chunks whether the image contains it."""
        maps = self._maps[first:last].astype("<u8")
        bits = np.unpackbits(maps.view(np.uint8), bitorder="little").reshape(len(maps), -1)
        count = self._chunk_clusters
        clusters: npt.NDArray[np.uint8]
        if count <= ALLOCATION_BITS:
            clusters = bits.reshape(len(maps) * count, -1).max(axis=1)
        else:
            clusters = np.repeat(bits.reshape(-1), count // ALLOCATION_BITS)
        allocated: npt.NDArray[np.bool_] = clusters[: self._cluster_count - first * count] != 0
        return allocated

    def runs(self, index: int) -> Sequence[tuple[int, int]]:
        """Return the ascending byte ranges (start, exclusive end) to send of a chunk, clipped to its length."""
        clusters = self._cluster_mask(index, index + 1)
        edges = np.flatnonzero(np.diff(np.pad(clusters, 1).astype(np.int8))) * self.cluster_bytes
        length = self._geometry.chunk_length(index)
        bounds = np.minimum(edges, length).tolist()
        return list(zip(bounds[::2], bounds[1::2], strict=True))

    def metadata(self) -> Iterator[bytes]:
        """Yield everything before the data, in whole clusters; the same at every call."""
        yield self._header()
        yield from self._refcounts()
        yield self._l1_table()
        yield from self._l2_tables()

    def _header(self) -> bytes:
        cluster = self.cluster_bytes
        version2 = _V2.pack(
            b"QFI\xfb", 3, 0, 0, cluster.bit_length() - 1, self._geometry.size_bytes, 0,
            self._l1_entries, self._l1_offset, cluster, self._refcount_table, 0, 0,
        )  # fmt: skip
        version3 = _V3.pack(0, 0, 0, _REFCOUNT_ORDER, _V2.size + _V3.size)
        return (version2 + version3 + _END_OF_EXTENSIONS).ljust(cluster, b"\0")

    def _refcounts(self) -> Iterator[bytes]:
        cluster = self.cluster_bytes
        first = (1 + self._refcount_table) * cluster
        offsets = first + np.arange(self._refcount_blocks, dtype=np.int64) * cluster
        yield offsets.astype(">u8").tobytes().ljust(self._refcount_table * cluster, b"\0")
        counts = self.length_bytes // cluster
        in_block = cluster // REFCOUNT_BYTES
        full = b"\0\1" * in_block
        for _ in range(counts // in_block):
            yield full
        if rest := counts % in_block:
            yield full[: rest * REFCOUNT_BYTES].ljust(cluster, b"\0")

    def _l1_table(self) -> bytes:
        allocated = self._l2_counts != 0
        order = np.cumsum(allocated) - 1
        offsets = self._l2_offset + order * self.cluster_bytes
        entries = np.where(allocated, offsets.astype(np.uint64) | np.uint64(_COPIED), np.uint64(0))
        body = entries.astype(">u8").tobytes()
        return body.ljust(self._l1_clusters * self.cluster_bytes, b"\0")

    def _l2_tables(self) -> Iterator[bytes]:
        host = self._data_offset
        chunks = self._l2_entries // self._chunk_clusters
        for number in np.flatnonzero(self._l2_counts).tolist():
            allocated = self._cluster_mask(number * chunks, (number + 1) * chunks)
            offsets = host + (np.cumsum(allocated) - 1) * self.cluster_bytes
            host += int(self._l2_counts[number]) * self.cluster_bytes
            entries = np.where(allocated, offsets.astype(np.uint64) | np.uint64(_COPIED), np.uint64(0))
            yield entries.astype(">u8").tobytes().ljust(self.cluster_bytes, b"\0")


class Qcow2Body(ImageBody):
    """A qcow2 image, which has the same bytes each time. The index is read twice: for the layout, and with the data.
    Only the allocated clusters of a chunk are sent, but all of it is read and checked."""

    def __init__(self, reader: BackupReader, meter: ProgressMeter, salvage: bool = False) -> None:
        """Read the index and compute the layout. Raises what reading the index raises (with `salvage` only outages:
        lost parts then have no data), and Unsupported (SizeNotInSectors, TooManyChunks)."""
        super().__init__(reader, meter, salvage)
        if reader.geometry.chunk_count > MAX_QCOW2_CHUNKS:
            raise Unsupported(
                f"the backup has {reader.geometry.chunk_count} chunks, but a qcow2 image can have at most "
                f"{MAX_QCOW2_CHUNKS}; use `transport: Raw`",
                reason="TooManyChunks",
            )
        self._maps = reader.allocation_maps(salvage)
        geometry = reader.geometry
        self._layout = Qcow2Layout(geometry.size_bytes, geometry.chunk_bytes, self._maps)

    def __len__(self) -> int:
        return self._layout.length_bytes

    def _is_mapped(self, entry: Entry) -> bool:
        # The index part may have been unreadable when the image was laid out, and readable now.
        return bool(self._maps[entry.index])

    def _image(self, chunks: Iterator[tuple[int, Buffer | None]]) -> Iterator[Buffer]:
        yield from self._layout.metadata()
        for index, plain in chunks:
            if not self._maps[index]:
                continue
            # Zeros replace a chunk that is damaged, or was lost after the image was laid out.
            view = self._zeros if plain is None else memoryview(plain)
            for first, end in self._layout.runs(index):
                yield view[first:end]
        if self._layout.padding_bytes:
            yield bytes(self._layout.padding_bytes)
