"""Tests that a backup through VDI equals one through a raw image."""

from dataclasses import replace
from typing import Any

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.errors import CinderbankError, DataCorrupt, Unavailable, Unsupported
from cinderbank.facts import BackupId
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import (
    BACKUP,
    CHUNK,
    IMAGE,
    OTHER_BACKUP,
    SITE,
    VOLUME,
    backup_transfer,
    bank_on,
    content_hash_of,
    data_bytes_of,
    sample,
)
from tests.fakes.disk_images import MIB, vdi_of, vdi_with
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("tzrszzzzt").ljust(MIB, b"\0") + bytes(2 * MIB) + sample("zt").ljust(MIB, b"\0") + b"end".ljust(512)


def glance_with(image: bytes, algo: str | None = "sha512", disk_format: str = "vdi") -> FakeGlance:
    glance = FakeGlance()
    glance.add(IMAGE, image, algo)
    glance.images[IMAGE].disk_format = disk_format
    return glance


def back_up(
    store: MemoryStore, glance: FakeGlance, content: bytes = CONTENT, attempt: int = 1, backup_id: BackupId = BACKUP
) -> ProgressMeter:
    bank = bank_on(store)
    if attempt == 1:
        bank.open_session(SITE, backup_id, VOLUME)
    meter = ProgressMeter(len(content), lambda progress: None)
    transfer = replace(backup_transfer(content, attempt), backup_id=backup_id)
    geometry = Geometry(len(content), CHUNK, 256)
    digest = run_backup(transfer, bank, glance.api(), meter, geometry)
    assert digest == content_hash_of(content)
    bank.commit(SITE, backup_id, VOLUME)
    return meter


@pytest.mark.parametrize("algo", ["sha512", "md5", None])
def test_a_backup_by_vdi_is_the_one_by_raw(algo: str | None) -> None:
    store = MemoryStore()
    meter = back_up(store, glance_with(vdi_with(CONTENT), algo))
    assert read_all(store) == CONTENT
    manifest = BackupReader.open(store, SITE, BACKUP).manifest
    about = manifest.description
    assert (about.transport, about.content_format) == ("Vdi", None)
    assert about.data_bytes == data_bytes_of(CONTENT)
    assert manifest.source_hash.verified == (algo is not None)
    assert meter.now().bytes_processed == len(CONTENT)
    assert meter.now().bytes_zero == manifest.zero_bytes == 4 * MIB - 5 * CHUNK


@pytest.mark.parametrize(
    ("image", "disk_format", "error", "reason"),
    [
        (vdi_with(sample("t")), "vdi", DataCorrupt, "ImageSizeMismatch"),  # Cinder has unpacked it
        (vdi_of(len(CONTENT), {3: b"3", 0: b"0"}), "vdi", Unsupported, "ImageUnsupported"),
        (CONTENT, "vdi", DataCorrupt, "ImageCorrupt"),
        (CONTENT, "qcow2", Unsupported, "Unsupported"),
        (CONTENT, "vmdk", Unsupported, "Unsupported"),
    ],
)
def test_nothing_is_stored_of_what_is_not_the_volume(
    image: bytes, disk_format: str, error: type[CinderbankError], reason: str
) -> None:
    store = MemoryStore()
    with pytest.raises(error) as caught:
        back_up(store, glance_with(image, disk_format=disk_format))
    assert caught.value.reason == reason
    assert not [key for key in store.objects if "/chunks/" in key or "/backups/" in key]


def test_an_image_without_a_size_is_refused() -> None:
    glance = glance_with(vdi_with(CONTENT))
    glance.images[IMAGE].size = None
    with pytest.raises(DataCorrupt, match="does not report its size"):
        back_up(MemoryStore(), glance)


def test_an_image_that_changed_gets_no_manifest() -> None:
    image = bytearray(vdi_with(CONTENT))
    glance = glance_with(bytes(image))
    image[-MIB] ^= 1
    glance.images[IMAGE].data = bytes(image)
    store = MemoryStore()
    with pytest.raises(DataCorrupt, match="changed or was damaged"):
        back_up(store, glance)
    assert layout.manifest(SITE, BACKUP, VOLUME) not in store.objects


def test_an_attempt_by_raw_after_one_by_vdi_stores_the_same() -> None:
    store, glance = MemoryStore(), glance_with(vdi_with(CONTENT))

    def no_manifest(count: int, verb: str, key: str) -> Any:
        if key.endswith("manifest") and verb == "PUT":
            raise Unavailable("away")

    store.before_request = no_manifest
    with pytest.raises(Unavailable):
        back_up(store, glance)
    store.before_request = lambda count, verb, key: None
    glance.add(IMAGE, CONTENT)
    back_up(store, glance, attempt=2)
    assert read_all(store) == CONTENT
    assert BackupReader.open(store, SITE, BACKUP).manifest.description.transport == "Raw"


def test_an_incremental_backup_finds_its_chunks_behind_holes() -> None:
    """Holes are not asked for: what the base offers for reuse must not fall behind. Equal chunks in two places
    would show it at once."""

    def volume(*mibs: str) -> bytes:
        return b"".join(sample(mib).ljust(MIB, b"\0") for mib in mibs)

    store, first, second = MemoryStore(), volume("zr", "", "r", "zt"), volume("tr", "", "r", "zt")
    back_up(store, glance_with(vdi_with(first)), first)
    store.requests.clear()
    meter = back_up(store, glance_with(vdi_with(second)), second, backup_id=OTHER_BACKUP)
    assert read_all(store, backup_id=OTHER_BACKUP) == second
    puts = [key for verb, key in store.requests if verb == "PUT" and "/chunks/" in key]
    assert puts == [layout.chunk(SITE, OTHER_BACKUP, 1, 0)]
    assert meter.now().bytes_reused == 3 * CHUNK
