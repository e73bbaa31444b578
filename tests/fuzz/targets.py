"""The parsers to fuzz, each with valid samples."""

import io
import json
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from random import Random

from cinderbank.bank import layout
from cinderbank.bank.data.patching import patch_for
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.writer import JOURNAL_ENTRIES, JOURNAL_HEADER_BYTES, Journal, JournalReader, SourceIdentity
from cinderbank.bank.format import index, manifest
from cinderbank.bank.format.block_hashes import decode_rows
from cinderbank.bank.format.chunk import HASH_BYTES, MAX_CHUNK_BYTES, Envelope, EnvelopeKind, Header
from cinderbank.bank.format.crypto import KeyEncryptionKey, WrappedKey
from cinderbank.bank.format.index import Entry, Geometry, IndexedObject, StoredObject
from cinderbank.bank.format.patch import apply_patches, decode_pack
from cinderbank.bank.format.records import BankHeader, CommitRecord, SessionIntent, Tombstone
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.metadata.damage_reports import Damage, DamageReport, RangeSet
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, join_body
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.errors import CinderbankError, DataCorrupt
from cinderbank.jobs import job
from cinderbank.nbd.cached_disk import CachedDisk
from cinderbank.nbd.protocol import NbdSession
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.transfer.disk_import.inspection import inspect_disk
from cinderbank.transfer.image_reader import decode_vdi
from tests.fakes import nbd_client as nbd
from tests.fakes.backups import BACKUP, CHUNK, NOW, READER, SITE, VOLUME, back_up, backup_transfer, sample
from tests.fakes.disk_images import cut, vdi_of
from tests.fakes.object_store import MemoryStore
from tests.fakes.partitioned_disks import gpt_disk, mbr_disk, overwritten, with_checksum
from tests.fakes.volumes import BACKUPS, database

BANK_ID = "77777777-2222-4333-8444-555555555555"
KEK = KeyEncryptionKey(bytes(range(32)))
CHUNK_KEY = layout.chunk(SITE, BACKUP, 1, 0)
MANIFEST_KEY = layout.manifest(SITE, BACKUP, VOLUME)

_FIXED_BYTES = 2 << 20
"""Space for what Python itself holds on to: buffers, caches, an error's text."""


@dataclass(frozen=True)
class Target:
    """`read` refuses with CinderbankError or returns; `allowed` is how much memory an input may cost."""

    read: Callable[[bytes], object]
    samples: tuple[bytes, ...]
    allowed: Callable[[bytes], int]

    def __call__(self, body: bytes) -> bool:
        """True when the input was taken, False when it was refused. Anything else is a bug."""
        try:
            self.read(body)
        except CinderbankError:
            return False
        return True


def _json_bytes(body: bytes) -> int:
    # Every two bytes ("[]", "0,") may become an object of Python of up to 120 bytes.
    return _FIXED_BYTES + 100 * len(body)


def _bank(encrypted: bool) -> MemoryStore:
    store = MemoryStore()
    options = {"keks": [KEK]} if encrypted else {}
    back_up(store, sample("tzrs", tail=77), **options)
    return store


_PLAIN, _ENCRYPTED = _bank(encrypted=False), _bank(encrypted=True)


def _keyring(store: MemoryStore) -> Keyring:
    header = BankHeader.parse(store.objects[layout.BANK], layout.BANK)
    return Keyring(store, header.bank_id, [KEK])


_KEYS = _keyring(_ENCRYPTED)


# Manifests, plain and encrypted.


def read_manifest(body: bytes) -> None:
    if len(body) <= manifest.MAX_MANIFEST_BYTES:
        manifest.parse(body, MANIFEST_KEY)


def read_encrypted_manifest(body: bytes) -> None:
    if len(body) <= manifest.MAX_MANIFEST_BYTES:
        manifest.parse(body, MANIFEST_KEY, _KEYS.reading())


# Index parts: six bytes say for which geometry.


def read_index(body: bytes) -> None:
    head, rest = body[:6].ljust(6, b"\0"), body[6:]
    entries = max(1, len(rest) // index.ENTRY_BYTES)
    chunk_bytes = 4096 << (head[0] % 13)
    size = max(1, entries * chunk_bytes - int.from_bytes(head[1:3], "little"))
    geometry = Geometry(size, chunk_bytes, max(1, head[3]) * 256)
    for part in range(min(geometry.part_count, 2)):
        list(index.read_part(rest, geometry, part, 1 + head[4], "fuzz"))


def _index_samples() -> tuple[bytes, ...]:
    store = MemoryStore()
    back_up(store, sample("tzrsr"), part_entries=65_536)
    [(key, body)] = [item for item in store.objects.items() if "/index/" in item[0] and "/second/" not in item[0]]
    return (bytes(6) + bytes(Envelope().decode(body, 5 * index.ENTRY_BYTES, key)),)


# Envelopes: four bytes say how long the plain text must be.


def _plain_bytes(body: bytes) -> int:
    return 1 + int.from_bytes(body[:4], "little") % MAX_CHUNK_BYTES


def read_envelope(body: bytes) -> None:
    Envelope().decode(body[4:], _plain_bytes(body), CHUNK_KEY)


def read_encrypted_envelope(body: bytes) -> None:
    Envelope(_KEYS.reading()).decode(body[4:], _plain_bytes(body), CHUNK_KEY)


def _envelope_samples(store: MemoryStore) -> tuple[bytes, ...]:
    """One object only: an encrypted one opens at its own key alone."""
    return ((CHUNK - 1).to_bytes(4, "little") + store.objects[CHUNK_KEY],)


def _envelope_bytes(body: bytes) -> int:
    return _FIXED_BYTES + 2 * _plain_bytes(body) + 2 * len(body)


# Patches. An input is the plain text; it gets its envelope and its hash here, or hardly any would get past them.


def _patched_bank() -> MemoryStore:
    chance = Random(1)
    volume = database(chance, 3)
    for number in range(3):
        volume.write(chance.randrange(CHUNK), b"compressed " * 20)
        volume.scatter(chance, 2)
        volume.back_up(number)
    return volume.store


_PATCHED = _patched_bank()
_WIDE = Geometry(3 * CHUNK - 1000, CHUNK, 50, 64)
_MANIFESTS = _PLAIN.objects[MANIFEST_KEY], _PATCHED.objects[layout.manifest(SITE, BACKUPS[2], VOLUME)]


def _plain_samples(holds: EnvelopeKind, without_bytes: int = 0) -> tuple[bytes, ...]:
    envelopes = ((key, body) for key, body in _PATCHED.objects.items() if body.startswith(b"OSBK"))
    plains = (
        bytes(Envelope().decode(body, MAX_CHUNK_BYTES, key, may_be_less=True, holds=holds))
        for key, body in envelopes
        if Header.parse(body, key).holds is holds
    )
    return tuple(dict.fromkeys(plain[: len(plain) - without_bytes] for plain in plains))


def read_pack(body: bytes) -> None:
    envelope = Envelope()
    pack = join_body(envelope.with_hash(body, CHUNK_KEY, EnvelopeKind.PATCHES))
    for patch in decode_pack(envelope, pack, CHUNK, CHUNK_KEY).values():
        assert len(apply_patches(envelope, bytes(CHUNK - 1), [patch], CHUNK_KEY)) == CHUNK - 1


def read_block_hashes(body: bytes) -> None:
    envelope, full = Envelope(), StoredObject(AttemptRef(SITE, BACKUP, 1), 0, CHUNK)
    stored = join_body(envelope.with_hash(body, CHUNK_KEY, EnvelopeKind.BLOCK_HASHES))
    for row in decode_rows(envelope, stored, _WIDE, CHUNK_KEY).values():
        patch_for(envelope, 0, bytes(HASH_BYTES), bytes(CHUNK), row, [full])


def read_wide_index(body: bytes) -> None:
    """A garbage collection reads entries in another way than a restore: it must keep all that the restore would read."""
    count = max(1, len(body) // index.WIDE_ENTRY_BYTES)
    entries = list(index.read_part(body, Geometry(count * CHUNK, CHUNK, count, 64), 0, 3, "fuzz"))
    assert b"".join(index.pack_entry(each, index.WIDE_ENTRY_BYTES) for each in entries) == body
    numbers, owners = index.referenced_objects(index.entry_columns(body, index.WIDE_ENTRY_BYTES), with_hashes=True)
    assert set(zip(owners.tolist(), numbers.tolist(), strict=True)) == {
        (named.session << 16 | named.attempt, named.number)
        for each in entries
        for named in (IndexedObject(each.session, each.attempt, each.index), *each.packs, each.hashes)
        if named and not each.is_hole
    }


# Journals: an input is the JSON, a line feed, and the entries.

_SOURCE = SourceIdentity(VOLUME, "then", _WIDE.size_bytes, CHUNK, "image", None, None)
_JOURNAL_KEY = layout.journal(SITE, BACKUP, 1, 0)


def read_journal(body: bytes) -> None:
    text, _, entries = body.partition(b"\n")
    plain = text.ljust(JOURNAL_HEADER_BYTES) + entries.ljust(JOURNAL_ENTRIES * index.WIDE_ENTRY_BYTES, b"\0")
    store = MemoryStore()
    store.put(_JOURNAL_KEY, Envelope().encode(plain, _JOURNAL_KEY))
    earlier = JournalReader(store, SessionRef(SITE, BACKUP), 2, _SOURCE, _WIDE)
    for number in range(_WIDE.chunk_count):
        for known in earlier.at(number):
            assert {each.ref for each in known.objects} == {AttemptRef(SITE, BACKUP, 1)}
    if earlier.ignored:
        raise DataCorrupt("the journal is ignored")


def _journal_samples() -> tuple[bytes, ...]:
    store, width = MemoryStore(), index.WIDE_ENTRY_BYTES
    journal = Journal(store, SessionRef(SITE, BACKUP), 1, _SOURCE, max_entries=2, entry_bytes=width)
    journal.note(Entry(0, b"h" * HASH_BYTES, 1, 100, 0, 1))
    journal.note(Entry(2, b"i" * HASH_BYTES, 1, 0, 0, 1, (IndexedObject(0, 1, 1, 300),)))
    plain = bytes(Envelope().decode(store.objects[_JOURNAL_KEY], MAX_CHUNK_BYTES, _JOURNAL_KEY, may_be_less=True))
    text = _without_sum(plain[:JOURNAL_HEADER_BYTES])
    return (text + b"\n" + plain[JOURNAL_HEADER_BYTES:][: 2 * width],)


def _without_sum(body: bytes) -> bytes:
    """Such an object is valid, and a change of it gets past the sum."""
    return json.dumps({name: value for name, value in json.loads(body).items() if name != "sum"}).encode()


# Marks: the first byte says which.

_MARKS: tuple[Callable[[bytes, str], object], ...] = (
    BankHeader.parse, SessionIntent.parse, CommitRecord.parse, Tombstone.parse, WrappedKey.parse,
)  # fmt: skip


def read_mark(body: bytes) -> None:
    if body and len(body) <= MAX_CONTROL_BYTES:
        _MARKS[body[0] % len(_MARKS)](body[1:], "fuzz")


def _mark_samples() -> tuple[bytes, ...]:
    prefixes = {"bank.json": 0, "intents": 1, "seals": 2, "tombs": 3, "keys/": 4}
    store = _bank(encrypted=True)
    intent = SessionIntent(VOLUME)
    store.objects[layout.intent(SITE, BACKUP)] = intent.dump()
    store.objects[layout.tombstone(SITE, BACKUP)] = Tombstone(VOLUME).dump()
    return tuple(
        bytes([number]) + body
        for name, number in prefixes.items()
        for key, body in store.objects.items()
        if name in key
    )


# VDI images: the first byte says how long blocks are.


def read_vdi(body: bytes) -> None:
    block_bytes, image = 64 << (body[0] % 8 if body else 0), body[1:]
    size = max(1, int.from_bytes(image[368:376], "little"))
    for _ in decode_vdi(cut(image, block_bytes), len(image), size):
        pass


def _vdi_samples() -> tuple[bytes, ...]:
    """Of a disk of two MiB that holds nothing: one that holds something is too long for an input."""
    return tuple(b"\1" + vdi_of(2 << 20, {}, kind=kind) for kind in (1, 2))


# Scrub reports, the job file, the bank file of a shell.


def read_report(body: bytes) -> None:
    if len(body) <= damage_reports.MAX_REPORT_BYTES:
        DamageReport.parse(body, "fuzz")


def _report_samples() -> tuple[bytes, ...]:
    damage = Damage({AttemptRef(SITE, BACKUP, 1): RangeSet([(1, 4), (9, 9)])})
    return (DamageReport(NOW, "full", damage).dump(), DamageReport(NOW, "sample", Damage()).dump())


def _from_file(read: Callable[[Path], object]) -> Callable[[bytes], object]:
    folder = tempfile.TemporaryDirectory(prefix="cinderbank-fuzz-")  # gone with the process

    def reading(body: bytes) -> object:
        path = Path(folder.name) / "input"
        path.write_bytes(body)
        return read(path)

    return reading


def _job_samples() -> tuple[bytes, ...]:
    bank = BankConfig(S3Location("https://s3", "b", "p"), S3Credentials("a", "s"), SITE)
    cloud = job.JobCloud("cloud", b"clouds: {}")
    copy = CopyTransfer(SITE, BACKUP, BACKUP, 4)
    jobs = (
        job.Job(request=backup_transfer(b"1234"), access=job.JobAccess(bank, cloud)),
        job.Job(request=copy, access=job.JobAccess(bank, target=bank)),
    )
    return tuple(each.model_dump_json().encode() for each in jobs)


_BANK_FILE = json.dumps(
    {"endpoint": "https://s3.example.org", "bucket": "b", "prefix": "p", "keyFiles": ["k"],
     "readOnly": True, "site": SITE, "bankID": READER}
).encode()  # fmt: skip

_SERVED = back_up(MemoryStore(), sample("tzrs", tail=9)).store
_DISK = CachedDisk(BackupReader.open(_SERVED, SITE, BACKUP))
_REQUESTS = b"".join(
    (nbd.request(nbd.READ, 5, 3 * CHUNK), nbd.request(nbd.STATUS, 0, 4 * CHUNK), nbd.request(nbd.WRITE, 0, 2), b"no")
) + b"".join(map(nbd.request, (nbd.FLUSH, nbd.TRIM, nbd.DISCONNECT)))
_NBD_SAMPLES = (
    nbd.STRUCTURED + _REQUESTS,
    nbd.FLAGS + nbd.option(3) + nbd.option(8) + nbd.context(9, b"base:") + nbd.option(1, b"name") + _REQUESTS,
    nbd.SIMPLE + _REQUESTS,
)


def read_nbd(body: bytes) -> None:
    """No input is an error of the disk, and the answers are dropped."""
    errors: list[CinderbankError] = []
    NbdSession(_DISK, io.BytesIO(body).read, len, errors.append).run()
    assert not errors


def read_disk(body: bytes) -> None:
    """The checksum of the GPT header is corrected, so that its mutated fields are used."""
    disk = overwritten(body, 512, with_checksum(body[512:604]))
    inspect_disk("disk", len(disk), lambda offset, length: disk[offset : offset + length], 512, stated_format="raw")


TARGETS = {
    "disk": Target(read_disk, (gpt_disk()[:1536], mbr_disk()[:512], b"<!-- a --><Envelope/>"), _json_bytes),
    "nbd": Target(read_nbd, _NBD_SAMPLES, _json_bytes),
    "manifest": Target(read_manifest, _MANIFESTS + tuple(map(_without_sum, _MANIFESTS)), _json_bytes),
    "pack": Target(
        read_pack,
        _plain_samples(EnvelopeKind.PATCHES, HASH_BYTES),
        lambda body: _json_bytes(body) + 2 * MAX_CHUNK_BYTES,
    ),
    "block-hashes": Target(read_block_hashes, _plain_samples(EnvelopeKind.BLOCK_HASHES, HASH_BYTES), _json_bytes),
    "wide-index": Target(read_wide_index, _plain_samples(EnvelopeKind.WIDE_ENTRIES), _json_bytes),
    "journal": Target(read_journal, _journal_samples(), _json_bytes),
    "encrypted-manifest": Target(
        read_encrypted_manifest,
        (_ENCRYPTED.objects[MANIFEST_KEY],),
        lambda body: _json_bytes(body) + manifest.MAX_MANIFEST_BYTES,
    ),
    "index": Target(read_index, _index_samples(), _json_bytes),
    "envelope": Target(read_envelope, _envelope_samples(_PLAIN), _envelope_bytes),
    "encrypted-envelope": Target(read_encrypted_envelope, _envelope_samples(_ENCRYPTED), _envelope_bytes),
    "marks": Target(read_mark, _mark_samples(), _json_bytes),
    "vdi": Target(read_vdi, _vdi_samples(), _json_bytes),
    "scrub": Target(read_report, _report_samples(), _json_bytes),
    "job": Target(_from_file(job.load_job), _job_samples(), _json_bytes),
    "bank-file": Target(_from_file(BankFile.read), (_BANK_FILE, b"endpoint: https://s3\nbucket: b\n"), _json_bytes),
}
