"""Backs up one volume several times with the real change tracking, from a storage system in memory."""

import random
import re
from dataclasses import dataclass, field, replace

from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.stamps import HOLE_STAMP, stamp_of
from cinderbank.bank.data.writer import delete_journal
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.metadata import state
from cinderbank.transfer.change_tracking import ChangeTracker
from cinderbank.transfer.pipeline import BackupAttempt, TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, SITE, VOLUME, describe
from tests.fakes.volumes import BACKUPS, Volume


@dataclass
class StampedVolume(Volume):
    """The stamp of a chunk follows from its bytes, unless `fixed_stamps` has one for it."""

    fixed_stamps: dict[int, bytes] = field(default_factory=dict)
    reads_everything: bool = False
    reads: list[int] = field(default_factory=list)
    """The chunks that the last attempt has read."""

    def chunk(self, index):
        return self.content[index * CHUNK : (index + 1) * CHUNK]

    def stamp(self, index):
        return self.fixed_stamps.get(index) or (
            stamp_of(self.chunk(index).hex()) if any(self.chunk(index)) else HOLE_STAMP
        )

    def write_unnoticed(self, index, data):
        self.fixed_stamps[index] = self.stamp(index)
        self.write(index * CHUNK, data)

    def transfer(self, number, attempt=1, image=None):
        bank, backup_id, size = self.bank(), BACKUPS[number], len(self.content)
        bank.open_session(SITE, backup_id, VOLUME)
        intent, keys = state.read_intent(self.store, SITE, backup_id), bank.writing_keys()
        geometry = Geometry(size, CHUNK, self.part_entries, self.block_bytes)
        geometry = geometry_for(geometry, has_patches=bank.has_patches)
        about = replace(describe(self.content, 0, backup_id), snapshot_at=self.snapshot_at)
        snapshot = image or f"snapshot-{number}", None, None
        meter, limits = ProgressMeter(size, lambda _: None), TransferLimits(1, self.in_flight, self.journal_entries)
        running = BackupAttempt(bank, about, snapshot, attempt, intent, geometry, keys, meter, limits)
        self.reads = []

        def read(index):
            self.reads.append(index)
            return self.chunk(index)

        tracker = ChangeTracker(running, geometry, keys, read, reads_everything=self.reads_everything)
        stamps = tracker.store(map(self.stamp, range(geometry.chunk_count)))
        delete_journal(self.store, running.finish(SourceHash(), None, None, None, stamps).key.session)
        return meter.now()

    def chunks_read_by(self, number, attempt=1):
        """Make a backup, which must equal the volume."""
        self.back_up(number, attempt)
        assert self.read(number) == self.content
        return sorted(self.reads)


def stamped(chunks, **fields):
    """A volume with noise for each `x` in `chunks`, and a hole for each `.`."""
    rng = random.Random(1)
    return StampedVolume(b"".join(rng.randbytes(CHUNK) if each == "x" else bytes(CHUNK) for each in chunks), **fields)


def stamp_keys(store):
    return [row.key for row in store.list_keys("") if re.search(r"/backups/[^/]+/[^/]+/[0-9a-f]{4}/", row.key)]
