"""Creates a bank that contains every kind of object, and checks that its backups can be restored."""

import hashlib
import os
import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.incremental import open_base
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.writer import BackupWriter, Journal, SourceIdentity, encode_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry, allocation_map
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.bank.metadata.state import read_intent
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.bank.verify.store_check import register_writer
from cinderbank.facts import BackupId, VolumeId
from tests.crash.bank.patched import BLOCK, store_with_patches
from tests.fakes.backups import CHUNK, describe, put_chunk, reuse_chunk
from tests.fakes.object_store import MemoryStore

PARIS, ROME = "paris", "rome"
DISK, DATA, HOME = (VolumeId(f"{digit * 8}-2222-4333-8444-555555555555") for digit in ("1", "2", "3"))
READER = "99999999-2222-4333-8444-555555555555"
PART_ENTRIES = 3
DAY = timedelta(days=1)
RULES = GcRules(max_delete_percent=100)


def numbered(number: int) -> BackupId:
    """A ULID; greater is younger."""
    return BackupId(f"01KAPZ5J3VQ6Z0C4M8T2R7W{number:03d}")


def chunks(kinds: str) -> bytes:
    """One chunk for each character: equal characters are equal bytes, `0` is a hole."""
    return b"".join(
        bytes(CHUNK) if kind == "0" else (hashlib.sha512(kind.encode()).digest() * CHUNK)[:CHUNK] for kind in kinds
    )


def pages(kinds: str) -> bytes:
    """As `chunks`, but those at one place are the same noise and differ in one block, so they are worth a patch."""
    return b"".join(
        bytes(CHUNK) if kind == "0" else kind.encode() + random.Random(at).randbytes(CHUNK - 1)
        for at, kind in enumerate(kinds)
    )


@dataclass
class WholeBank:
    """Backups of two sites, reused chunks, a deleted base that is still reused, one that is gone, a dead
    session, one that is open, a read pin, a writer's mark and a report of damage."""

    store: MemoryStore = field(default_factory=MemoryStore)
    keks: Sequence[KeyEncryptionKey] = ()
    contents: dict[tuple[str, BackupId], bytes] = field(default_factory=dict)
    """What a restore of each backup must bring."""
    needs: dict[tuple[str, BackupId], set[str]] = field(default_factory=dict)
    """The chunks and packs of each."""
    has_patches: bool = False
    """For complete backups."""

    def bank(self, site: str, store: MemoryStore | None = None) -> StoredBank:
        store = store or self.store
        return StoredBank(store, site, now=lambda: store.now, keks=self.keks)

    def back_up(self, site: str, backup_id: BackupId, volume_id: VolumeId, kinds: str, *, ends: str = "sealed") -> None:
        """W1 to W7, as a transfer does it; `ends` earlier: `half` (some chunks), `manifest`."""
        has_patches = self.has_patches and ends != "half"
        content, bank = (pages if has_patches else chunks)(kinds), self.bank(site)
        bank.open_session(site, backup_id, volume_id)
        bank.heartbeat(backup_id, site)
        keys = bank.writing_keys()
        geometry = Geometry(len(content), CHUNK, PART_ENTRIES, BLOCK * has_patches)
        session = SessionRef(site, backup_id)
        source = SourceIdentity(volume_id, "then", len(content), CHUNK, "image", None, None)
        journal = Journal(self.store, session, 1, source, keys, max_entries=1, entry_bytes=geometry.entry_bytes)
        writer = BackupWriter(self.store, session, volume_id, 1, geometry, keys, journal.note)
        intent = read_intent(self.store, site, backup_id)
        assert intent is not None
        providers = [open_base(self.store, ref, volume_id, geometry, keys) for ref in intent.bases]
        reusable = iter(providers[0].reusable()) if providers and providers[0] is not None else iter(())
        envelope = Envelope(keys)
        if has_patches:
            store_with_patches(writer, content, [reusable])
        for index in () if has_patches else range(geometry.chunk_count):
            if ends == "half" and index == 2:
                return
            plain = content[index * CHUNK : (index + 1) * CHUNK]
            offer, allocation = next(reusable, None), allocation_map(plain)
            if not allocation:
                writer.put_holes(index)
            elif offer is None or offer.entry.hash != envelope.digest(plain):
                key = writer.chunk_key(index)
                put_chunk(writer, encode_chunk(envelope, index, plain, allocation, key))
            else:
                assert reuse_chunk(writer, offer, allocation)
        about = replace(describe(content, backup_id=backup_id), site=site, volume_id=volume_id)
        writer.finish(about, bank.open().bank_id, 0, SourceHash(), None, intent.intent_id)
        if ends == "sealed":
            bank.commit(site, backup_id, volume_id)
            self.contents[(site, backup_id)] = content
            self.needs[(site, backup_id)] = set(self._chunks_of(site, backup_id))

    def _chunks_of(self, site: str, backup_id: BackupId) -> Iterator[str]:
        reader = BackupReader.open(self.store, site, backup_id, self.bank(site).keys)
        for entry in reader.entries():
            if not entry.is_hole:
                yield from (each.key for each in reader.manifest.objects(entry))

    def delete(self, site: str, backup_id: BackupId) -> None:
        while not self.bank(site).delete(site, backup_id):
            pass
        del self.contents[(site, backup_id)], self.needs[(site, backup_id)]

    def restore(self, site: str, backup_id: BackupId, store: MemoryStore | None = None) -> bytes:
        """As a restore does it, by its id alone; every byte is checked."""
        store = store or self.store
        bank = self.bank(ROME, store)
        assert bank.find(backup_id) is not None, f"backup {backup_id} of {site} is not found"
        reader = BackupReader.open(store, site, backup_id, bank.keys)
        geometry = reader.geometry
        return b"".join(
            bytes(geometry.chunk_length(entry.index)) if entry.is_hole else bytes(reader.read_chunk(entry))
            for entry in reader.entries()
        )

    def collect(self, site: str, store: MemoryStore | None = None) -> GcReport:
        """What the operator of a site does every day, on its own clock."""
        store = store or self.store
        bank = self.bank(site, store)
        bank.open()
        return collect(store, site, bank.keys, RULES)


def make(*, encrypted: bool = False, has_patches: bool = False) -> WholeBank:
    """The same one each time, but for keys, nonces and the ids of bank and intents."""
    whole = WholeBank(keks=[KeyEncryptionKey(os.urandom(32))] if encrypted else [], has_patches=has_patches)
    whole.back_up(PARIS, numbered(1), DISK, "ab0cd")
    whole.back_up(PARIS, numbered(2), DISK, "ab0xd")
    whole.back_up(PARIS, numbered(3), DISK, "ay0xd")
    whole.delete(PARIS, numbered(1))  # its chunks a, b, d are still reused
    whole.back_up(PARIS, numbered(4), DISK, "ab0wz" if has_patches else "ay0xz")
    whole.back_up(PARIS, numbered(5), DATA, "000f")
    whole.back_up(ROME, numbered(6), HOME, "gh")
    whole.back_up(ROME, numbered(7), HOME, "gi")
    whole.back_up(ROME, numbered(8), HOME, "gk")
    whole.delete(ROME, numbered(8))
    whole.back_up(ROME, numbered(9), HOME, "gkl", ends="half")
    whole.store.now += 2 * DAY
    whole.collect(ROME)  # ends the session that died
    whole.back_up(PARIS, numbered(10), DATA, "000g", ends="half")
    whole.bank(ROME).pin(PARIS, numbered(2), READER)
    register_writer(whole.store, ROME, READER)
    damaged = sorted(whole.needs[(ROME, numbered(7))])[0]
    body = whole.store.objects.pop(damaged)
    check(whole)
    whole.store.objects[damaged] = body
    return whole


def check(whole: WholeBank) -> None:
    bank = whole.bank(ROME)
    Checker(bank, CheckPlan(Level.EXISTENCE), on_verdict=lambda verdict: None).run()


def copy_of(store: MemoryStore) -> MemoryStore:
    """Another store with the same objects, their times and the same clock."""
    other = MemoryStore()
    other.objects, other.modified, other.now = dict(store.objects), dict(store.modified), store.now
    return other
