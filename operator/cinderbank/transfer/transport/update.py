"""Updates a disk from one backup to another, and fetches only what the disk lacks."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import suppress
from itertools import count, repeat

import numpy as np

from cinderbank.bank.data.difference import are_comparable
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, allocation_map, hole
from cinderbank.bank.format.patch import patched
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import DataCorrupt
from cinderbank.facts import Updated
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.disk import Disk, in_order

SAMPLES = 31
"""Each update also compares every 31st unchanged chunk. It is a prime, so samples at any fixed distance cover them all."""
_COMPUTING_BYTES = 8 << 20
"""The chunks that are read, patched or written at once. Each takes up to three more buffers of its size."""


class DiskUpdate:
    """`base` is the backup that was last written to the disk, if the bank still has it."""

    def __init__(
        self, reader: BackupReader, base: BackupReader | None, meter: ProgressMeter, sample: int | None = None
    ) -> None:
        self.reader, self.meter = reader, meter
        self._base, self._sample = base if base and are_comparable(reader, base) else None, sample
        self._digest = reader.envelope().digest
        self._turns = threading.Semaphore(max(1, _COMPUTING_BYTES // reader.geometry.chunk_bytes))

    @property
    def is_empty(self) -> bool:
        """True if there is nothing to read or write within the base, on a disk that is untouched."""
        base = self._base
        return self._sample is None and base is not None and base.manifest == self.reader.manifest

    def apply(self, disk: Disk, size_bytes: int, *, is_untouched: bool) -> Updated:
        """Make the disk equal to the backup, followed by zeros; then flush. Idempotent.

        Every chunk is compared, unless the disk `is_untouched` since the base was written and no chunk contradicts that.
        Raises what the disk and the reader raise.
        """
        compares_all = not is_untouched or self._base is None
        foreign = self._pass(disk, size_bytes, compares_all=compares_all)
        if foreign and not compares_all:
            compares_all = True
            foreign += self._pass(disk, size_bytes, compares_all=True)
        disk.flush()
        return Updated(compares_all, foreign * self.reader.geometry.chunk_bytes)

    def _pass(self, disk: Disk, size_bytes: int, *, compares_all: bool) -> int:
        """Return the number of chunks that somebody else has written."""
        chunk_bytes, old_entries = self.reader.geometry.chunk_bytes, dict[int, Entry | None]()

        def to_compare() -> Iterator[tuple[int, Entry]]:
            for index, new, old in zip(range(-(-size_bytes // chunk_bytes)), self._new(), self._old(), strict=False):
                is_sampled = self._sample is not None and (index - self._sample) % SAMPLES == 0
                if compares_all or is_sampled or old is None or old.hash != new.hash:
                    old_entries[index] = old
                    yield index, new
                else:
                    self.meter.add(chunk_bytes, reused=chunk_bytes)

        def work(index: int, new: Entry | None) -> bool:
            is_foreign = self._update(disk, new or hole(index), old_entries.pop(index))
            self.meter.add(chunk_bytes)
            return is_foreign

        return sum(is_foreign for _, is_foreign in in_order(work, to_compare(), self.reader))

    def _new(self) -> Iterator[Entry]:
        yield from self.reader.entries()
        yield from map(hole, count(self.reader.geometry.chunk_count))

    def _old(self) -> Iterator[Entry | None]:
        """None where the content of the disk is not known. Retention may delete the base at any time."""
        if self._base is not None:
            yield from self._base.entries_left()
        yield from repeat(None)

    def _update(self, disk: Disk, new: Entry, old: Entry | None) -> bool:
        """Return True if the chunk matched neither entry."""
        with self._turns:
            found = disk.read(new.index)
            if self._matches(found, new, self.reader):
                return False
            is_old = old is not None and self._base is not None and self._matches(found, old, self._base)
            parts = allocation_map(found)
            plain = self._patched(found, new, old if is_old else None) if parts and new.packs else None
            if plain is not None:
                disk.write(new.index, plain, _differing_parts(found, plain))
            del found
        if plain is None:
            plain = b"" if new.is_hole else self.reader.read_chunk(new)
            with self._turns:
                disk.write(new.index, plain, parts | new.allocation)
        return old is not None and not is_old

    def _matches(self, found: memoryview, entry: Entry, reader: BackupReader) -> bool:
        length = 0 if entry.is_hole else reader.geometry.chunk_length(entry.index)
        if np.frombuffer(found[length:], np.uint8).max(initial=0):
            return False
        return entry.is_hole or self._digest(found[:length]) == entry.hash

    def _patched(self, found: memoryview, new: Entry, old: Entry | None) -> Buffer | None:
        """The new chunk, if its patches turn what the disk has into it. A patch may be applied twice."""
        reader = self.reader
        full, *packs = reader.manifest.objects(new)
        if old is not None and self._base is not None:
            applied = self._base.manifest.objects(old)
            packs = [each for each in packs if each not in applied] if applied[0] == full else []
        with suppress(DataCorrupt):  # reading the whole chunk reports it
            if patches := reader.read_patches(new, packs):
                plain = patched(reader.envelope(), found[: reader.geometry.chunk_length(new.index)], patches, full.key)
                return plain if self._digest(plain) == new.hash else None
        return None


def _differing_parts(found: memoryview, plain: Buffer) -> int:
    difference = np.frombuffer(found, np.uint8).copy()
    difference[: len(plain)] ^= np.frombuffer(plain, np.uint8)
    return allocation_map(difference.data)
