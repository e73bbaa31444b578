"""The writers, deleters, readers and collections that run at the same time in these tests."""

import random
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data import commit
from cinderbank.bank.data.incremental import open_base
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.writer import BackupWriter, StoredChunk, encode_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import Geometry, allocation_map
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.format.records import BaseRef, Link
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import write_link
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import DataCorrupt, SourceGone
from cinderbank.facts import BackupId, VolumeId
from tests.crash.bank.patched import BLOCK, after_days, store_with_patches
from tests.crash.bank.scheduler import SteppedStore
from tests.fakes.backups import CHUNK, VOLUME, bank_on, describe, put_chunk, reuse_chunk
from tests.fakes.object_store import MemoryStore

SITES = ("site-a", "site-b")
CHUNKS = 5
PART_ENTRIES = 2
RULES = GcRules(max_delete_percent=100)


class Lost(AssertionError):
    """The bank has lost something."""


def new_id(chance: random.Random) -> BackupId:
    """A ULID in no order of time: sites have clocks of their own."""
    alphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
    return BackupId("0" + "".join(chance.choice(alphabet) for _ in range(25)))


def content_of(chance: random.Random) -> bytes:
    """Chunks of few kinds, so that most backups find some that did not change; 0 is a hole."""
    return b"".join(bytes([chance.randrange(4)]) * CHUNK for _ in range(CHUNKS))


def changed_a_little(chance: random.Random) -> bytes:
    """What follows eight days of patches: most chunks are the same or differ in a block, some are new or holes."""
    content = bytearray(after_days(8, CHUNKS))
    for first in range(0, len(content), CHUNK):
        dice = chance.random()
        if dice < 0.15:
            content[first : first + CHUNK] = chance.choice((bytes, chance.randbytes))(CHUNK)
        elif dice < 0.5:
            content[first + chance.randrange(CHUNK)] ^= 1
    return bytes(content)


@cache
def eight_layers(site: str) -> dict[str, bytes]:
    """The objects of a bank with two backups: the next one after the first has eight layers, and after the second merges."""
    store, ids = MemoryStore(), [BackupId(f"{day:026}") for day in range(9)]
    for day, backup_id in enumerate(ids):
        bases = tuple(BaseRef(site, each, VOLUME) for each in ids[:day][-1:])
        write(store, site, backup_id, after_days(day, CHUNKS), bases, block_bytes=BLOCK)
    for backup_id in ids[:7]:
        bank_on(store, site).delete(site, backup_id)
    run_gc(store, site)
    return store.objects


def committed_backups(store: MemoryStore) -> list[layout.CommitKey]:
    keys = (layout.parse_commit_key(key) for key in sorted(store.objects))
    return [key for key in keys if key is not None and b'"OK"' in store.objects[layout.commit_record(*key)]]


@dataclass
class Invariant:
    """After every step, a committed backup without a tombstone has every object that it needs."""

    store: MemoryStore
    completed: set[layout.CommitKey] = field(default_factory=set)
    deleted: set[layout.CommitKey] = field(default_factory=set)
    _needs: dict[layout.CommitKey, set[str]] = field(default_factory=dict)
    _found_right: tuple[object, ...] = ()

    def check(self) -> None:
        # Most steps only read.
        if (self.store.objects, self.completed, self.deleted) != self._found_right:
            self._check()
            self._found_right = dict(self.store.objects), set(self.completed), set(self.deleted)

    def _check(self) -> None:
        objects = self.store.objects
        for key in committed_backups(self.store):
            if layout.tombstone(*key.session) in objects:
                continue
            if key not in self._needs:
                try:
                    self._needs[key] = needs(self.store, key)
                except DataCorrupt as error:
                    raise Lost(error.message) from error
            missing = self._needs[key] - objects.keys()
            if missing:
                raise Lost(f"backup {key.backup_id} has lost {sorted(missing)}")
        for key in self.completed - self.deleted:
            tombstone = layout.tombstone(*key.session)
            if layout.commit_record(*key) not in objects or tombstone in objects:
                raise Lost(f"backup {key.backup_id} was Completed, and is none any more")


def needs(store: MemoryStore, key: layout.CommitKey) -> set[str]:
    """The keys of all objects that restoring a backup reads, and of their second copies."""
    site, volume, backup_id = key.site, key.volume_id, key.backup_id
    reader = BackupReader.open(store, site, backup_id)
    decisive = [layout.manifest(site, backup_id, volume)]
    for number, part in enumerate(reader.manifest.parts):
        decisive.append(layout.index_part(site, backup_id, volume, part.attempt, number))
    found = set(redundancy.both_keys(*decisive))
    for entry in reader.entries():
        if not entry.is_hole:
            found.update(each.key for each in reader.manifest.objects(entry))
            if entry.packs:
                reader.read_chunk(entry)
    return found


def write(
    store: ObjectStore,
    site: str,
    backup_id: BackupId,
    content: bytes,
    bases: tuple[BaseRef, ...] = (),
    attempt: int = 1,
    block_bytes: int = 0,
    volume_id: VolumeId = VOLUME,
) -> None:
    """W1 to W7, with the bank's own parts; chunks that a pinned base has are reused (W2)."""
    bank = bank_on(store, site)
    bank_id = bank.open().bank_id
    for base in bases:
        if base.volume_id not in (None, volume_id):
            write_link(store, Link(site, volume_id, base.volume_id))
    commit.open_session(store, site, backup_id, volume_id, lambda: bases)
    bank.heartbeat(backup_id, site)
    if not bank.observe(site, backup_id).manifest:
        write_chunks(store, site, backup_id, content, bank_id, attempt, block_bytes)
    bank.commit(site, backup_id, volume_id)


def write_chunks(
    store: ObjectStore, site: str, backup_id: BackupId, content: bytes, bank_id: str, attempt: int, block_bytes: int = 0
) -> None:
    intent = state.read_intent(store, site, backup_id)
    if intent is None:
        raise SourceGone("the session is broken", reason="SessionBroken")
    geometry = Geometry(len(content), CHUNK, PART_ENTRIES, block_bytes)
    providers = [open_base(store, ref, intent.volume_id, geometry) for ref in intent.bases]
    reusable = [iter(provider.reusable()) for provider in providers if provider is not None]
    writer = BackupWriter(store, SessionRef(site, backup_id), intent.volume_id, attempt, geometry)
    (store_with_patches if block_bytes else _store_whole)(writer, content, reusable)
    about = replace(describe(content, backup_id=backup_id), site=site, volume_id=intent.volume_id)
    writer.finish(about, bank_id, 0, SourceHash(), intent_id=intent.intent_id)


def _store_whole(writer: BackupWriter, content: bytes, reusable: Sequence[Iterator[StoredChunk | None]]) -> None:
    envelope = Envelope()
    for index in range(writer.geometry.chunk_count):
        plain = content[index * CHUNK : (index + 1) * CHUNK]
        allocation = allocation_map(plain)
        offers = [offer for rows in reusable if (offer := next(rows, None)) is not None]
        same = [o for o in offers if o.entry.hash == envelope.digest(plain)]
        if not allocation:
            writer.put_holes(index)
        elif not same or not reuse_chunk(writer, same[0], allocation):
            key = writer.chunk_key(index)
            put_chunk(writer, encode_chunk(envelope, index, plain, allocation, key))


def restore(store: SteppedStore, memory: MemoryStore, site: str, key: layout.CommitKey) -> None:
    """A restore whose pin nobody took away finds every byte."""
    bank, reader_id = (bank_on(store, site), str(uuid.uuid5(uuid.NAMESPACE_OID, f"{site} {key.backup_id}")))
    bank.pin(*key.session, reader_id)
    try:
        reader = BackupReader.open(store, *key.session)
        for entry in reader.entries():
            if not entry.is_hole:
                reader.read_chunk(entry)
    except DataCorrupt as error:
        if layout.intent(site, reader_id) in memory.objects:
            raise Lost(f"a pinned restore failed: {error.message}") from error
    bank.unpin(reader_id)


def run_gc(store: ObjectStore, site: str, rules: GcRules = RULES) -> GcReport:
    StoredBank(store, site).open()
    return collect(store, site, rules=rules)
