"""Backs up one volume several times with the real transfer, on a fake store and a fake Glance."""

from dataclasses import dataclass, field, replace
from datetime import datetime

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.metadata import state
from cinderbank.facts import BackupId, ImageFacts, ImageId, TransferProgress
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.pipeline import TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes import backups
from tests.fakes.backups import CHUNK, SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore

BACKUPS = tuple(BackupId(f"01KAPZ5J3VQ6Z0C4M8T2R7W9{n:02d}") for n in range(100))


@dataclass
class Volume:
    """`content` may be changed between backups; each is number 0, 1, ... and read from its own image."""

    content: bytes
    store: MemoryStore = field(default_factory=MemoryStore)
    part_entries: int = 3
    journal_entries: int = 1
    contents: dict[int, bytes] = field(default_factory=dict)
    damaged_on_the_way: bool = False
    block_bytes: int = 0
    """Chunks as small as these have patches only if this is given."""
    options: dict = field(default_factory=dict)
    """For StoredBank."""
    in_flight: int = 1
    snapshot_at: datetime = field(default_factory=lambda: backups.NOW)
    tags: dict[str, str] = field(default_factory=lambda: {"a": "b"})

    def bank(self):
        return bank_on(self.store, **self.options)

    def write(self, offset: int, data: bytes) -> None:
        self.content = self.content[:offset] + data + self.content[offset + len(data) :]

    def transfer(self, number: int, attempt: int = 1, image: str | None = None) -> TransferProgress:
        """Run one attempt as the operator and its job do: the steps W1 to W4 of docs/adr/bank-format.md."""
        bank, backup_id = self.bank(), BACKUPS[number]
        if state.read_intent(self.store, SITE, backup_id) is None:
            bank.open_session(SITE, backup_id, VOLUME)
        glance = FakeGlance()
        image_id = ImageId(image or f"{number:08}-2222-4333-8444-555555555555")
        glance.add(image_id, self.content)
        if self.damaged_on_the_way:
            glance.images[image_id].data = b"?" + self.content[1:]
        asked = replace(
            backup_transfer(self.content, attempt),
            backup_id=backup_id,
            image=ImageFacts(id=image_id, name="image", status="active"),
            snapshot_at=self.snapshot_at,
            tags=self.tags,
        )
        meter = ProgressMeter(len(self.content), lambda progress: None)
        geometry = Geometry(len(self.content), CHUNK, self.part_entries, self.block_bytes)
        run_backup(
            asked, bank, glance.api(), meter, geometry, limits=TransferLimits(1, self.in_flight, self.journal_entries)
        )
        return meter.now()

    def back_up(self, number: int, attempt: int = 1) -> TransferProgress:
        """Run a whole backup: the steps W1 to W7 of docs/adr/bank-format.md."""
        progress = self.transfer(number, attempt)
        self.bank().commit(SITE, BACKUPS[number], VOLUME)
        self.contents[number] = self.content
        return progress

    def read(self, number: int) -> bytes:
        """Every byte of a backup, as a restore reads it."""
        return read_backup(self.store, BACKUPS[number], self.bank().keys)

    def scatter(self, rng, blocks: int) -> None:
        """Change one byte in each of some blocks."""
        content = bytearray(self.content)
        for offset in rng.sample(range(0, len(content), self.block_bytes), blocks):
            content[offset] ^= rng.randrange(1, 256)
        self.content = bytes(content)

    def objects(self, number: int) -> list[tuple]:
        """What each chunk of a backup that is no hole needs."""
        reader = BackupReader.open(self.store, SITE, BACKUPS[number], self.bank().keys)
        return [reader.manifest.objects(each) for each in reader.entries() if not each.is_hole]

    def chunk_puts(self) -> list[str]:
        return [key for verb, key in self.store.requests if verb == "PUT" and "/chunks/" in key]


def database(rng, chunks: int = 70, *, is_encrypted: bool = False, **more) -> Volume:
    """A volume of noise with patches, whose last chunk is short."""
    options = {"keks": [KeyEncryptionKey(bytes(range(32)))]} if is_encrypted else {}
    return Volume(
        rng.randbytes(chunks * CHUNK - 1000), **{"part_entries": 50, "block_bytes": 64, "options": options} | more
    )


def read_backup(store: MemoryStore, backup_id: BackupId, keys=None) -> bytes:
    reader = BackupReader.open(store, SITE, backup_id, keys)
    blocks = []
    for entry in reader.entries():
        length = reader.geometry.chunk_length(entry.index)
        blocks.append(bytes(length) if entry.is_hole else bytes(reader.read_chunk(entry)))
    return b"".join(blocks)
