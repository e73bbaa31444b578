"""Writes a backup to a block device or an RBD image, and compares either with a backup."""

import re
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from typing import Protocol

import numpy as np

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import ALLOCATION_BITS, Entry, allocation_map
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import MAX_PENDING_RESULTS
from cinderbank.bank.store.resources import scale_to_budget
from cinderbank.errors import DataCorrupt
from cinderbank.facts import LostRanges
from cinderbank.transfer.image_writer import RangeCollector
from cinderbank.transfer.pipeline import MAX_CHUNKS_IN_FLIGHT, limits_for, max_disk_accesses
from cinderbank.transfer.progress import ProgressMeter

ALL_ALLOCATED = (1 << ALLOCATION_BITS) - 1
_SCAN_BYTES = 64 << 20
"""A pass that mostly reads the disk starts with this much in flight, because Ceph spreads reads over many OSDs."""


class ChunkDisk(Protocol):
    """An open volume, accessed by chunks from several threads."""

    @property
    def starts_as_zeros(self) -> bool:
        """True if the disk reads as zeros wherever no attempt of this restore has written."""

    def read(self, index: int, length: int | None = None) -> memoryview:
        """Return the first `length` bytes of a chunk, or all."""

    def write(self, index: int, plain: Buffer, parts: int) -> None:
        """Write the `part_ranges` of a chunk. `plain` is padded with zeros."""

    def flush(self) -> None: ...


def part_ranges(parts: int, chunk_bytes: int) -> Iterator[tuple[int, int]]:
    """Yield start and end of each run of those 1/64 parts of a chunk whose bit is set."""
    part_bytes = chunk_bytes // ALLOCATION_BITS
    for run in re.finditer("1+", f"{parts:b}"[::-1]):
        yield run.start() * part_bytes, run.end() * part_bytes


def _scan_chunks(chunk_bytes: int) -> int:
    return min(MAX_CHUNKS_IN_FLIGHT, _SCAN_BYTES // chunk_bytes)


def _max_scan_reads(chunk_bytes: int) -> int:
    return scale_to_budget(_scan_chunks(chunk_bytes))


def scan_slots(chunk_bytes: int) -> threading.Semaphore:
    """Return the slots for the reads of a pass that mostly reads the disk."""
    return threading.Semaphore(_max_scan_reads(chunk_bytes))


def write_disk(
    reader: BackupReader, disk: ChunkDisk, size_bytes: int, meter: ProgressMeter, *, salvage: bool, resumes: bool
) -> LostRanges | None:
    """Write the backup, then zeros up to `size_bytes`, and flush. Idempotent. With `resumes`, a chunk that the disk
    already has is not fetched. With `salvage`, lost data becomes zeros, and its ranges are returned."""
    geometry, digest = reader.geometry, reader.envelope().digest
    slots = threading.Semaphore(max_disk_accesses(geometry.chunk_bytes))

    def write(index: int, entry: Entry | None) -> bool:
        """Write one chunk, and return True if its data is lost."""
        plain: Buffer = b""
        parts, is_lost = 0 if entry is None else entry.allocation, entry is None
        if resumes or not (disk.starts_as_zeros or parts == ALL_ALLOCATED):
            with slots:
                on_disk = disk.read(index)
            if resumes and entry is not None and not entry.is_hole and digest(on_disk) == entry.hash:
                return False
            parts |= allocation_map(on_disk)
            del on_disk
        if entry is not None and not entry.is_hole:
            try:
                plain = reader.read_chunk(entry)
            except DataCorrupt:
                if not salvage:
                    raise
                is_lost = True
        if parts:
            with slots:
                disk.write(index, plain, parts)
        return is_lost

    entries = reader.entries_left() if salvage else reader.entries()
    results = map_chunks(write, enumerate(entries), reader, skips_holes=disk.starts_as_zeros)
    lost = _collect_ranges(results, reader, meter)
    tail = range(geometry.chunk_count, -(-size_bytes // geometry.chunk_bytes))
    for _ in tail if disk.starts_as_zeros else map_chunks(write, ((index, None) for index in tail), reader):
        meter.add(geometry.chunk_bytes, zero=geometry.chunk_bytes)
    disk.flush()
    return lost


def compare_disk(reader: BackupReader, disk: ChunkDisk, meter: ProgressMeter) -> LostRanges | None:
    """Return the chunks of the disk that differ from the backup's index. Raises what the disk and the reader raise."""
    geometry, digest = reader.geometry, reader.envelope().digest
    slots = scan_slots(geometry.chunk_bytes)

    def differs(index: int, entry: Entry | None) -> bool:
        with slots:
            on_disk = disk.read(index, geometry.chunk_length(index))
        return (
            bool(np.frombuffer(on_disk, np.uint8).max())
            if entry is None or entry.is_hole
            else digest(on_disk) != entry.hash
        )

    results = map_chunks(differs, enumerate(reader.entries()), reader, is_scan=True)
    return _collect_ranges(results, reader, meter)


ChunkTask = Callable[[int, Entry | None], bool]


def _collect_ranges(
    results: Iterable[tuple[Entry | None, bool]], reader: BackupReader, meter: ProgressMeter
) -> LostRanges | None:
    """Report the progress of `map_chunks` over all chunks, and return the byte ranges whose result is True."""
    ranges = RangeCollector()
    for index, (entry, is_marked) in enumerate(results):
        length = reader.geometry.chunk_length(index)
        meter.add(length, zero=length if entry is None or entry.is_hole else 0)
        ranges.add(length, is_marked)
    return ranges.lost()


def map_chunks(
    work: ChunkTask,
    chunks: Iterable[tuple[int, Entry | None]],
    reader: BackupReader,
    *,
    skips_holes: bool = False,
    is_scan: bool = False,
) -> Iterator[tuple[Entry | None, bool]]:
    """Run `work` on the chunks in parallel, and yield each entry and result in order. No thread outlives an error.
    With `is_scan`, `work` mostly reads the disk, and must take `reader.download_slot` for anything that it fetches."""
    chunk_bytes, waiting = reader.geometry.chunk_bytes, deque[tuple[Entry | None, Future[bool]]]()
    min_chunks = _scan_chunks(chunk_bytes) if is_scan else limits_for(chunk_bytes).in_flight
    disk_slots = _max_scan_reads(chunk_bytes) if is_scan else max_disk_accesses(chunk_bytes)
    skipped: Future[bool] = Future()
    skipped.set_result(False)
    with reader.pool(min_chunks, disk_slots=disk_slots, downloads=not is_scan) as pool:
        for index, entry in chunks:
            is_skipped = skips_holes and entry is not None and entry.is_hole
            waiting.append((entry, skipped if is_skipped else pool.submit(work, index, entry)))
            # One slow chunk does not stop the others, but one that has failed does.
            while waiting and (pool.has_failed or waiting[0][1].done() or len(waiting) > MAX_PENDING_RESULTS):
                oldest, result = waiting.popleft()
                yield oldest, result.result()
        yield from ((entry, result.result()) for entry, result in waiting)
