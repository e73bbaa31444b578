"""A job stores only the original size of a temporary volume that was extended, and can require a chunk of its base."""

from dataclasses import replace

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.errors import DataCorrupt
from cinderbank.ports.jobs import ExtendedDisk
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import (
    BACKUP,
    CHUNK,
    OTHER_BACKUP,
    SITE,
    VOLUME,
    back_up,
    backup_transfer,
    bank_on,
    content_hash_of,
    sample,
)
from tests.fakes.disk_images import MIB, vdi_with
from tests.fakes.object_store import MemoryStore
from tests.unit.transfer.test_vdi_backup import glance_with

EXTENSION = b"what the back end had there before".ljust(MIB, b"\0")


def volume_of(chunks):
    return sample(chunks).ljust(MIB, b"\0")


def bank_after(chunks):
    """Return a bank with an open session, whose base has these chunks."""
    store = MemoryStore()
    if chunks:
        back_up(store, volume_of(chunks), backup_id=BACKUP, part_entries=256)
    bank = bank_on(store)
    bank.open_session(SITE, OTHER_BACKUP, VOLUME)
    return bank


def run_job(bank, content, disk_format="vdi", attempt=1, size_bytes=2 * MIB, needs_chunk_of_base=False):
    image = vdi_with(content + EXTENSION) if disk_format == "vdi" else content + EXTENSION
    extended = ExtendedDisk(size_bytes, needs_chunk_of_base)
    transfer = replace(backup_transfer(content, attempt), backup_id=OTHER_BACKUP, extended=extended)
    glance = glance_with(image, disk_format=disk_format).api()
    meter = ProgressMeter(len(content), lambda progress: None)
    return run_backup(transfer, bank, glance, meter, Geometry(len(content), CHUNK, 256))


@pytest.mark.parametrize("disk_format", ["vdi", "raw"])
def test_the_extension_is_not_stored(disk_format):
    bank, content = bank_after(""), volume_of("tzr")
    assert run_job(bank, content, disk_format) == content_hash_of(content)
    bank.commit(SITE, OTHER_BACKUP, VOLUME)
    manifest = BackupReader.open(bank.store, SITE, OTHER_BACKUP).manifest
    assert manifest.description.size_bytes == MIB
    assert manifest.source_hash.verified


def test_a_disk_of_another_size_is_refused():
    with pytest.raises(DataCorrupt) as raised:
        run_job(bank_after(""), volume_of("tzr"), size_bytes=3 * MIB)
    assert raised.value.reason == "ImageSizeMismatch"


@pytest.mark.parametrize("chunks", ["tsss", "rzzs", "zzzs"])
def test_one_chunk_of_the_base_is_enough(chunks):
    content = volume_of(chunks)
    assert run_job(bank_after("tzrs"), content, needs_chunk_of_base=True) == content_hash_of(content)


@pytest.mark.parametrize(("base", "chunks"), [("tzr", "rzt"), ("tzr", "z"), ("", "t")])
def test_without_one_no_attempt_writes_a_manifest(base, chunks):
    bank = bank_after(base)
    for attempt in (1, 2):  # the second finds the chunks that the first has stored
        with pytest.raises(DataCorrupt) as raised:
            run_job(bank, volume_of(chunks), attempt=attempt, needs_chunk_of_base=True)
        assert raised.value.reason == "ImageUnproven"
    assert not bank.observe(SITE, OTHER_BACKUP).manifest
