"""Updates a disk to a backup, and fetches only what the disk lacks."""

import threading
from collections.abc import Callable, Iterator
from itertools import count, repeat

import numpy as np

from cinderbank.bank.data.difference import are_comparable
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, allocation_map, hole_entry
from cinderbank.bank.format.patch import Patch, apply_patches
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.resources import scale_to_budget
from cinderbank.errors import DataCorrupt
from cinderbank.facts import StandbyUpdateResult
from cinderbank.transfer.pipeline import max_disk_accesses
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.disk import ChunkDisk, map_chunks, scan_slots

SAMPLE_STRIDE = 31
"""Each update also compares every 31st unchanged chunk. It is a prime, so samples at any fixed distance cover them all."""
_COMPUTING_BYTES = 8 << 20
"""The total size of the chunks that are patched at once, with the default budget. Each needs three more buffers."""


class DiskUpdate:
    """Updates a disk to the backup `reader`. `base` is the backup last written to it, if the bank still has that."""

    def __init__(
        self, reader: BackupReader, base: BackupReader | None, meter: ProgressMeter, sample: int | None = None
    ) -> None:
        self.reader, self.meter = reader, meter
        self._base, self._sample = base if base and are_comparable(reader, base) else None, sample
        self._digest = reader.envelope().digest
        self._patch_slots = threading.Semaphore(
            max(1, scale_to_budget(_COMPUTING_BYTES) // reader.geometry.chunk_bytes)
        )
        self._read_slots = scan_slots(reader.geometry.chunk_bytes)
        self._write_slots = threading.Semaphore(max_disk_accesses(reader.geometry.chunk_bytes))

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

        return sum(is_foreign for _, is_foreign in map_chunks(work, to_compare(), self.reader, is_scan=True))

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
        chunk_bytes = self.reader.geometry.chunk_bytes
        with self._read_slots:
            on_disk = disk.read(new.index)
            if self._matches(on_disk, new, self.reader):
                self.meter.add(chunk_bytes, reused=chunk_bytes)
                return False
            is_old = old is not None and self._base is not None and self._matches(on_disk, old, self._base)
            parts = allocation_map(on_disk)
        # Downloads hold no slot of the disk, so that all chunks in flight can wait for the store at once.
        patches = self._fetch_missing_patches(new, old if is_old else None) if parts and new.packs else []
        is_patched = bool(patches) and self._try_patch(disk, on_disk, new, patches)
        del on_disk, patches
        if not is_patched:
            plain = b"" if new.is_hole else self._fetch_chunk(new)
            with self._write_slots:
                disk.write(new.index, plain, parts | new.allocation)
        self.meter.add(chunk_bytes)
        return old is not None and not is_old

    def _matches(self, on_disk: memoryview, entry: Entry, reader: BackupReader) -> bool:
        length = 0 if entry.is_hole else reader.geometry.chunk_length(entry.index)
        if np.frombuffer(on_disk[length:], np.uint8).max(initial=0):
            return False
        return entry.is_hole or self._digest(on_disk[:length]) == entry.hash

    def _fetch_chunk(self, entry: Entry) -> Buffer:
        with self.reader.download_slot():
            return self.reader.read_chunk(entry)

    def _fetch_missing_patches(self, new: Entry, old: Entry | None) -> list[Patch]:
        """Return the patches of `new` that `old` lacks, or all without `old`. Empty if patches cannot lead to `new`."""
        full, *packs = self.reader.manifest.objects(new)
        if old is not None and self._base is not None:
            applied = self._base.manifest.objects(old)
            packs = [each for each in packs if each not in applied] if applied[0] == full else []
        try:
            with self.reader.download_slot():
                return self.reader.read_patches(new, packs)
        except DataCorrupt:  # the fallback, which reads the full chunk, reports the damage
            return []

    def _try_patch(self, disk: ChunkDisk, on_disk: memoryview, new: Entry, patches: list[Patch]) -> bool:
        """Write the patched chunk and return True, if it matches `new`. Patches are idempotent."""
        reader = self.reader
        key = reader.manifest.objects(new)[0].key
        length = reader.geometry.chunk_length(new.index)
        with self._patch_slots, self._write_slots:
            try:
                plain = apply_patches(reader.envelope(), on_disk[:length], patches, key)
            except DataCorrupt:  # the fallback reports this too
                return False
            if self._digest(plain) != new.hash:
                return False
            disk.write(new.index, plain, _differing_parts(on_disk, plain))
        return True


def _differing_parts(on_disk: memoryview, plain: Buffer) -> int:
    difference = np.frombuffer(on_disk, np.uint8).copy()
    difference[: len(plain)] ^= np.frombuffer(plain, np.uint8)
    return allocation_map(difference.data)
