"""Reads a backup at any offset. Index parts and chunks are fetched on demand, and verified. Read-ahead starts and grows
only with sequential reads, because a file lookup touches a few bytes of chunks all over the volume."""

import threading
from collections import OrderedDict
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import ALLOCATION_BITS, allocation_column, unpack_entry
from cinderbank.bank.store import concurrency
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import CinderbankError, DataCorrupt, Unavailable

CACHE_BYTES = 64 << 20
"""The size of the chunk cache, including read-ahead."""
NEARBY_READ_AHEAD = 4
"""The chunks to read ahead at first. While they wait for the object store, they may fill half of the cache."""
MAX_CACHED_PARTS = 3
MIN_HOLE_BYTES = 4096
"""Smaller pieces of a chunk are not reported as holes."""
MAX_EXTENT_CHUNKS = 1024


class NbdExtent(NamedTuple):
    length_bytes: int
    is_hole: bool


class _IndexPart(NamedTuple):
    body: Buffer
    key: str
    bitmaps: npt.NDArray[np.uint64]
    with_data: npt.NDArray[np.intp]
    """The positions of the chunks that are not holes."""


@dataclass(eq=False)
class _CacheSlot:
    data_bytes: int
    plain: Future[Buffer] = field(default_factory=Future)
    read_bytes: int = 0
    streak: int = 0
    """How many chunks were read sequentially just before this one."""


@contextmanager
def _wrap_read_errors() -> Iterator[None]:
    """Convert unexpected exceptions to Unavailable, so that every failed read reaches the client and `on_error`."""
    try:
        yield
    except CinderbankError:
        raise
    except Exception as error:
        raise Unavailable(f"the backup could not be read ({type(error).__name__})") from error


class CachedDisk:
    """A thread-safe view of a backup; close it after use. Memory: CACHE_BYTES, three index parts and the reader's."""

    def __init__(self, reader: BackupReader) -> None:
        self._reader, self._geometry = reader, reader.geometry
        self.size_bytes = self._geometry.size_bytes
        self._piece_bytes = self._geometry.chunk_bytes // ALLOCATION_BITS
        self._max_slots = min(max(4, CACHE_BYTES // self._geometry.chunk_bytes), 4096)
        self._max_ahead = min(self._max_slots // 2, concurrency.MAX_POOL_CHUNKS)
        self._slots: OrderedDict[int, _CacheSlot] = OrderedDict()
        self._lock, self._part_lock = threading.Lock(), threading.Lock()
        self._cached_part = lru_cache(MAX_CACHED_PARTS)(self._read_part)
        self._pool = ThreadPoolExecutor(self._max_ahead, thread_name_prefix="ahead")

    def close(self) -> None:
        self._pool.shutdown(wait=False)
        with self._lock:
            self._slots.clear()

    def read(self, offset: int, length_bytes: int) -> Iterator[memoryview | int]:
        """Yield a range in order, as data or counts of zero bytes. Raises DataCorrupt for lost data, and what the store
        raises."""
        end = offset + length_bytes
        while offset < end:
            index, start = divmod(offset, self._geometry.chunk_bytes)
            count = min(end - offset, self._geometry.chunk_bytes - start)
            part, position = self._locate_entry(index)
            first, last = start // self._piece_bytes, (start + count - 1) // self._piece_bytes
            if int(part.bitmaps[position]) >> first & ((2 << (last - first)) - 1):
                yield memoryview(self._get_chunk(index, part, position, count))[start : start + count]
            else:
                yield count
            offset += count

    def extents(self, offset: int, length_bytes: int) -> list[NbdExtent]:
        """Return at least one data or hole extent from `offset`, up to `length_bytes` in all. Reads only the index."""
        chunk_bytes = self._geometry.chunk_bytes
        index = offset // chunk_bytes
        part, position = self._locate_entry(index)
        count = min((offset + length_bytes - 1) // chunk_bytes + 1 - index, MAX_EXTENT_CHUNKS)
        bitmaps = part.bitmaps[position : position + count]
        if self._piece_bytes >= MIN_HOLE_BYTES:
            step, has_data = self._piece_bytes, np.unpackbits(bitmaps.astype("<u8").view(np.uint8), bitorder="little")
        else:
            step, has_data = chunk_bytes, (bitmaps != 0).astype(np.uint8)
        found, at, end = [], offset, offset + length_bytes
        for change in (*(np.flatnonzero(np.diff(has_data)) + 1).tolist(), len(has_data)):
            if (until := min(index * chunk_bytes + change * step, end)) > at:
                found.append(NbdExtent(until - at, not has_data[change - 1]))
                at = until
        return found

    def _locate_entry(self, index: int) -> tuple[_IndexPart, int]:
        number, position = divmod(index, self._geometry.part_entries)
        with self._part_lock, _wrap_read_errors():
            return self._cached_part(number), position

    def _read_part(self, number: int) -> _IndexPart:
        body, key = self._reader.part_body(number)
        bitmaps = np.array(allocation_column(body, self._geometry.entry_bytes))
        return _IndexPart(body, key, bitmaps, np.flatnonzero(bitmaps))

    def _get_chunk(self, index: int, part: _IndexPart, position: int, count_bytes: int) -> Buffer:
        with self._lock:
            is_missing = index not in self._slots
            slot = self._touch_slot(index, part, position)
            if not slot.read_bytes:
                self._read_ahead(slot, index, part, position)
            slot.read_bytes += count_bytes
        if is_missing:
            self._fetch(slot, index, part, position)
        return slot.plain.result()

    def _touch_slot(self, index: int, part: _IndexPart, position: int) -> _CacheSlot:
        """Return the cache slot of a chunk and mark it as most recently used. A new slot may evict the oldest."""
        if index not in self._slots:
            self._slots[index] = _CacheSlot(int(part.bitmaps[position]).bit_count() * self._piece_bytes)
            if len(self._slots) > self._max_slots:
                self._slots.popitem(last=False)
        self._slots.move_to_end(index)
        return self._slots[index]

    def _read_ahead(self, slot: _CacheSlot, index: int, part: _IndexPart, position: int) -> None:
        """On the first read of a chunk, prefetch the next ones if access is sequential. The caller holds `_lock`."""
        at, first = int(np.searchsorted(part.with_data, position)), index - position
        previous = self._slots.get(earlier := first + int(part.with_data[at - 1])) if at else None
        if previous is None or 2 * previous.read_bytes < previous.data_bytes:
            return
        slot.streak = previous.streak + 1
        if previous.streak > 1:  # evict streamed data first: unlike file system metadata, it is rarely reread
            self._slots.move_to_end(earlier, last=False)
        states, minimum = [limiter.state for limiter in self._reader.limiters], min(NEARBY_READ_AHEAD, self._max_ahead)
        window = concurrency.chunks_in_flight(
            states, chunk_bytes=self._geometry.chunk_bytes, minimum=minimum, maximum=self._max_ahead
        )
        for ahead in part.with_data[at + 1 : at + 1 + min(2 * (slot.streak - 1), window)].tolist():
            if first + ahead not in self._slots:
                try:
                    self._pool.submit(
                        self._fetch, self._touch_slot(first + ahead, part, ahead), first + ahead, part, ahead
                    )
                except RuntimeError:  # closed or out of threads: no reader must wait for this slot
                    del self._slots[first + ahead]
                    return

    def _fetch(self, slot: _CacheSlot, index: int, part: _IndexPart, position: int) -> None:
        geometry, sessions = self._geometry, len(self._reader.manifest.sessions)
        try:
            with _wrap_read_errors():
                entry = unpack_entry(part.body, position * geometry.entry_bytes, geometry, sessions, part.key)
                if entry.index != index:
                    raise DataCorrupt(f"{part.key}: the entry of chunk {entry.index} is at the wrong position")
                slot.plain.set_result(self._reader.read_chunk(entry))
        except BaseException as error:  # noqa: BLE001 - it is raised in each thread that needs the chunk
            with self._lock:  # the next read tries again
                if self._slots.get(index) is slot:
                    del self._slots[index]
            slot.plain.set_exception(error)
