"""Updates a disk to a backup, and fetches only what the disk lacks."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import count, repeat

import numpy as np

from cinderbank.bank.data.difference import are_comparable
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, allocation_map, hole_entry
from cinderbank.bank.format.patch import apply_patches
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import DataCorrupt
from cinderbank.facts import StandbyUpdateResult
from cinderbank.transfer.pipeline import limits_for
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.disk import ChunkDisk, map_chunks

SAMPLE_STRIDE = 31
"""Each update also compares every 31st unchanged chunk. It is a prime, so samples at any fixed distance cover them all."""
_COMPUTING_BYTES = 8 << 20
"""The total size of the chunks that are patched at once. Each needs up to three more buffers."""


class DiskUpdate:
    """Updates a disk to the backup `reader`. `base` is the backup last written to it, if the bank still has that."""

    def __init__(
        self, reader: BackupReader, base: BackupReader | None, meter: ProgressMeter, sample: int | None = None
    ) -> None:
        self.reader, self.meter = reader, meter
        self._base, self._sample = base if base and are_comparable(reader, base) else None, sample
        self._digest = reader.envelope().digest
        self._patch_slots = threading.Semaphore(max(1, _COMPUTING_BYTES // reader.geometry.chunk_bytes))
        self._disk_slots = threading.Semaphore(limits_for(reader.geometry.chunk_bytes).in_flight)

    @property
    def is_empty(self) -> bool:
        """True if the base is the wanted backup and no sample is due, so that an untouched disk needs no work within
        the size of the base."""
        base = self._base
        return self._sample is None and base is not None and base.manifest == self.reader.manifest

    def apply(
        self, disk: ChunkDisk, size_bytes: int, *, is_untouched: bool, is_hole: Callable[[int], bool] = lambda _: False
    ) -> StandbyUpdateResult:
        """Make the disk equal to the backup, followed by zeros; then flush. Idempotent. Every chunk is compared, unless
        the disk `is_untouched` since the base was written and no chunk contradicts that. `is_hole` returns True for a
        chunk that is known to read as zeros, and is called in ascending order."""
        compares_all = not is_untouched or self._base is None
        foreign_chunks = self._run_pass(disk, size_bytes, is_hole, compares_all=compares_all)
        if foreign_chunks and not compares_all:
            compares_all = True
            foreign_chunks += self._run_pass(disk, size_bytes, is_hole, compares_all=True)
        disk.flush()
        return StandbyUpdateResult(compares_all, foreign_chunks * self.reader.geometry.chunk_bytes)

    def _run_pass(self, disk: ChunkDisk, size_bytes: int, is_hole: Callable[[int], bool], *, compares_all: bool) -> int:
        """Update the changed and sampled chunks, or all. Return how many of them somebody else had written."""
        chunk_bytes, old_entries = self.reader.geometry.chunk_bytes, dict[int, Entry | None]()

        def to_compare() -> Iterator[tuple[int, Entry]]:
            for index, new, old in zip(
                range(-(-size_bytes // chunk_bytes)), self._new_entries(), self._base_entries(), strict=False
            ):
                is_sampled = self._sample is not None and (index - self._sample) % SAMPLE_STRIDE == 0
                may_differ = compares_all or is_sampled or old is None or old.hash != new.hash
                if may_differ and not (compares_all and new.is_hole and is_hole(index)):
                    old_entries[index] = old
                    yield index, new
                else:
                    self.meter.add(chunk_bytes, reused=chunk_bytes)

        def work(index: int, new: Entry | None) -> bool:
            return self._update_chunk(disk, new or hole_entry(index), old_entries.pop(index))

        return sum(is_foreign for _, is_foreign in map_chunks(work, to_compare(), self.reader))

    def _new_entries(self) -> Iterator[Entry]:
        yield from self.reader.entries()
        yield from map(hole_entry, count(self.reader.geometry.chunk_count))

    def _base_entries(self) -> Iterator[Entry | None]:
        """Yield the base's entries endlessly, with None where unknown. Retention may delete the base at any time."""
        if self._base is not None:
            yield from self._base.entries_left()
        yield from repeat(None)

    def _update_chunk(self, disk: ChunkDisk, new: Entry, old: Entry | None) -> bool:
        """Make one chunk of the disk match `new`. Return True if `old` is known and the chunk matched neither."""
        chunk_bytes, plain = self.reader.geometry.chunk_bytes, None
        with self._disk_slots:
            on_disk = disk.read(new.index)
            if self._matches(on_disk, new, self.reader):
                self.meter.add(chunk_bytes, reused=chunk_bytes)
                return False
            is_old = old is not None and self._base is not None and self._matches(on_disk, old, self._base)
            parts = allocation_map(on_disk)
            if parts and new.packs:
                with self._patch_slots:
                    if (plain := self._try_patch(on_disk, new, old if is_old else None)) is not None:
                        disk.write(new.index, plain, _differing_parts(on_disk, plain))
            del on_disk
        if plain is None:
            plain = b"" if new.is_hole else self.reader.read_chunk(new)
            with self._disk_slots:
                disk.write(new.index, plain, parts | new.allocation)
        self.meter.add(chunk_bytes)
        return old is not None and not is_old

    def _matches(self, on_disk: memoryview, entry: Entry, reader: BackupReader) -> bool:
        length = 0 if entry.is_hole else reader.geometry.chunk_length(entry.index)
        if np.frombuffer(on_disk[length:], np.uint8).max(initial=0):
            return False
        return entry.is_hole or self._digest(on_disk[:length]) == entry.hash

    def _try_patch(self, on_disk: memoryview, new: Entry, old: Entry | None) -> Buffer | None:
        """Return `on_disk` with its missing patches if that matches `new`, else None. Patches are idempotent."""
        reader = self.reader
        full, *packs = reader.manifest.objects(new)
        if old is not None and self._base is not None:
            applied = self._base.manifest.objects(old)
            packs = [each for each in packs if each not in applied] if applied[0] == full else []
        with suppress(DataCorrupt):  # the fallback, which reads the full chunk, reports the damage
            if patches := reader.read_patches(new, packs):
                plain = apply_patches(
                    reader.envelope(), on_disk[: reader.geometry.chunk_length(new.index)], patches, full.key
                )
                return plain if self._digest(plain) == new.hash else None
        return None


def _differing_parts(on_disk: memoryview, plain: Buffer) -> int:
    difference = np.frombuffer(on_disk, np.uint8).copy()
    difference[: len(plain)] ^= np.frombuffer(plain, np.uint8)
    return allocation_map(difference.data)
