"""A disk that is a little larger than its volume keeps every byte, whichever way it goes into the bank and back."""

import random
from dataclasses import replace

import pytest

from cinderbank.bank.format.index import Geometry
from cinderbank.facts import MIB, Device
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_compare, run_restore
from tests.fakes.backups import BACKUP, IMAGE, OTHER_BACKUP, SITE, VOLUME, backup_transfer, bank_on, content_hash_of
from tests.fakes.disk_images import vdi_with, volume_in
from tests.fakes.glance_images import FakeGlance, Image
from tests.fakes.object_store import MemoryStore

CHUNK, STATED, EXTRA = MIB // 4, 2 * MIB, 13 * MIB // 32
DISK = random.Random(1).randbytes(STATED) + b"EFI PART".rjust(EXTRA, b"\0")
WAYS = ("device", "raw", "vdi")


def meter():
    return ProgressMeter(STATED, lambda progress: None)


def given(way, disk, path, stated_bytes):
    """Returns the disk as a device, or Glance with its image."""
    if way == "device":
        path.write_bytes(disk)
        return Device(VOLUME, "claim", stated_bytes, path=str(path)), None
    glance = FakeGlance()
    glance.add(IMAGE, vdi_with(disk) if way == "vdi" else disk)
    glance.images[IMAGE].disk_format = way
    return None, glance.api()


def back_up(bank, way, disk, path, backup_id=BACKUP):
    """The operator knows the size of an image, but not that of a device."""
    device, glance = given(way, disk, path, STATED)
    transfer = replace(backup_transfer(disk), backup_id=backup_id)
    transfer = replace(transfer, image=device, size_bytes=STATED) if device else transfer
    bank.open_session(SITE, backup_id, VOLUME, incremental=True)
    for attempt in (1, 2):  # the second finds the manifest
        run_backup(replace(transfer, attempt=attempt), bank, glance, meter(), Geometry(transfer.size_bytes, CHUNK))
    bank.commit(SITE, backup_id, VOLUME)
    return bank.find(backup_id)


@pytest.mark.parametrize("first", WAYS)
@pytest.mark.parametrize("second", WAYS)
def test_the_next_backup_stores_only_the_changed_end(tmp_path, first, second):
    bank, changed = bank_on(MemoryStore()), DISK[:-1] + b"!"
    assert back_up(bank, first, DISK, tmp_path / "disk").content_hash == content_hash_of(DISK, CHUNK)
    later = back_up(bank, second, changed, tmp_path / "disk", OTHER_BACKUP)
    assert (later.content_hash, later.size_bytes) == (content_hash_of(changed, CHUNK), len(DISK))
    assert (later.base_id, later.reused_bytes) == (BACKUP, STATED)


def test_an_end_of_zeros_counts_because_a_file_system_may_reach_there(tmp_path):
    disk = DISK[:STATED] + bytes(EXTRA)
    assert back_up(bank_on(MemoryStore()), "device", disk, tmp_path / "disk").size_bytes == len(disk)


@pytest.fixture
def bank(tmp_path):
    made = bank_on(MemoryStore())
    back_up(made, "device", DISK, tmp_path / "source")
    return made


def test_a_restore_leaves_no_old_data_up_to_the_real_end_of_the_device(bank, tmp_path):
    path, size = tmp_path / "target", 2 * STATED + EXTRA
    target, _ = given("device", b"\xee" * size, path, 2 * STATED)
    run_restore(RestoreTransfer(SITE, BACKUP, 1, target, len(DISK)), bank, None, meter())
    assert path.read_bytes() == DISK.ljust(size, b"\0")


@pytest.mark.parametrize(("disk_format", "disk_in"), [("raw", bytes), ("qcow2", volume_in)])
def test_the_image_of_a_restore_has_the_end(bank, disk_format, disk_in):
    glance = FakeGlance()
    glance.images[IMAGE] = Image(disk_format=disk_format)
    run_restore(RestoreTransfer(SITE, BACKUP, 1, IMAGE, len(DISK)), bank, glance.api(), meter())
    assert disk_in(glance.images[IMAGE].data) == DISK


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("disk", [DISK, DISK[:-1] + b"!"], ids=["same", "other"])
def test_a_drill_compares_the_end(bank, tmp_path, way, disk):
    scratch = disk.ljust(2 * STATED + EXTRA, b"\0")
    device, glance = given(way, scratch, tmp_path / "scratch", 2 * STATED)
    transfer = CompareTransfer(SITE, BACKUP, device or IMAGE, len(DISK), len(scratch))
    assert (run_compare(transfer, bank, glance, meter()).lost is None) == (disk == DISK)
