"""Tests the data path for devices, with direct I/O on files."""

import base64
import os
import random
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.bank.format.index import Geometry
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec, Retryable, Unsupported
from cinderbank.facts import ENCRYPTION_TAG, MIB, Device, LostRanges
from cinderbank.ports.jobs import CompareTransfer, CopyTransfer, RestoreTransfer
from cinderbank.runs.transport.disk_size import MAX_EXTRA_DISK_BYTES
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_compare, run_restore
from cinderbank.transfer.transport.device import open_device
from tests.fakes.backups import BACKUP, SITE, VOLUME, backup_transfer, bank_on, content_hash_of
from tests.fakes.cloud import LUKS
from tests.fakes.object_store import MemoryStore

CHUNK = MIB // 4
NOISE = random.Random(1).randbytes(40 * CHUNK)
CONTENT = NOISE + bytes(3 * CHUNK + 5000) + b"one" + bytes(CHUNK - 5003) + b"text" * (CHUNK // 4) + bytes(2 * CHUNK)
"""More chunks than threads, so that each buffer is used again; then holes, a sparse chunk, and a compressible one."""
KEKS = (parse_kek(base64.b64encode(NOISE[:32]), "test"),)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "device"


def device(path: Path, content: bytes, size_bytes: int = len(CONTENT), *, encrypted: bool = False) -> Device:
    path.write_bytes(content)
    return Device(VOLUME, "claim", size_bytes, encrypted, str(path))


def meter() -> ProgressMeter:
    return ProgressMeter(len(CONTENT), lambda progress: None)


def backed_up(source: Device, store: MemoryStore | None = None, **options: Any) -> StoredBank:
    bank, transfer = bank_on(store or MemoryStore(), **options), replace(backup_transfer(CONTENT), image=source)
    if source.encrypted:
        transfer = replace(transfer, source=replace(transfer.source, encrypted=True, encryption=LUKS))
    bank.open_session(SITE, BACKUP, VOLUME)
    for attempt in (1, 2):  # the second finds the manifest
        run_backup(replace(transfer, attempt=attempt), bank, None, meter(), Geometry(len(CONTENT), CHUNK))
    bank.commit(SITE, BACKUP, VOLUME)
    return bank


def restore(bank: StoredBank, target: Device, attempt: int = 1, *, salvage: bool = False) -> Any:
    return run_restore(RestoreTransfer(SITE, BACKUP, attempt, target, len(CONTENT), salvage), bank, None, meter())


@pytest.mark.parametrize("attempt", [1, 2])
def test_a_restore_leaves_no_old_data_in_holes_or_behind_the_backup(path: Path, attempt: int) -> None:
    bank, size = backed_up(device(path, CONTENT)), len(CONTENT) + 3 * CHUNK
    restored = restore(bank, device(path, b"\xee" * size, size), attempt)
    assert (restored.content_hash, restored.lost) == (content_hash_of(CONTENT, CHUNK), None)
    assert path.read_bytes() == CONTENT.ljust(size, b"\0")


def test_a_thin_volume_stays_thin(path: Path) -> None:
    bank, target = backed_up(device(path, CONTENT)), device(path, b"")
    os.truncate(path, len(CONTENT))
    restore(bank, target)
    assert path.read_bytes() == CONTENT and path.stat().st_blocks * 512 < len(NOISE) + 1.5 * CHUNK


def test_a_lost_chunk(path: Path) -> None:
    store = MemoryStore()
    bank = backed_up(device(path, CONTENT), store)
    [first] = [key for key, body in store.objects.items() if body.endswith(NOISE[:CHUNK])]
    del store.objects[first]
    restore(bank, device(path, NOISE.ljust(len(CONTENT), b"\xee")), attempt=2)  # it is there, so it is not fetched
    assert path.read_bytes() == CONTENT
    with pytest.raises(DataCorrupt, match="is missing"):
        restore(bank, device(path, bytes(len(CONTENT))))
    assert restore(bank, device(path, b"\xee" * len(CONTENT)), salvage=True).lost == LostRanges(
        1, CHUNK, ((0, CHUNK - 1),)
    )
    assert path.read_bytes() == bytes(CHUNK) + CONTENT[CHUNK:]


@pytest.mark.parametrize("at", [None, 7, len(NOISE) + 1, len(CONTENT) - 1])
def test_a_comparison_finds_one_changed_bit(path: Path, at: int | None) -> None:
    bank, changed = backed_up(device(path, CONTENT), keks=KEKS), bytearray(CONTENT)
    if at is not None:
        changed[at] ^= 1
    transfer = CompareTransfer(SITE, BACKUP, device(path, bytes(changed)), len(CONTENT), len(CONTENT))
    found = run_compare(transfer, bank, None, meter()).lost
    assert (found and (found.ranges[0][0], found.lost_bytes)) == (at and (at - at % CHUNK, CHUNK))


def test_a_device_that_is_not_the_volume_is_refused(path: Path) -> None:
    too_much = CONTENT + bytes(MAX_EXTRA_DISK_BYTES + 4096)
    assert backed_up(device(path, too_much)).find(BACKUP).size_bytes == len(CONTENT)
    for content in (CONTENT[:-4096], too_much + b"x" * 4096):
        with pytest.raises(Unsupported) as raised:
            backed_up(device(path, content))
        assert raised.value.reason == "DeviceUnusable"
    with pytest.raises(Unsupported, match="cannot be opened"):
        backed_up(Device(VOLUME, "claim", len(CONTENT), path=f"{path}-missing"))


def test_a_device_that_disappears_is_not_read_as_zeros(path: Path) -> None:
    with open_device(device(path, CONTENT), CHUNK) as opened, pytest.raises(Retryable, match="ends early"):
        os.truncate(path, 0)
        opened.read(1)


def test_an_encrypted_volume_whose_header_shortens_the_device(path: Path) -> None:
    short = CONTENT[: -CHUNK - 4096]
    with pytest.raises(InvalidSpec, match="without encryption"):
        backed_up(device(path, short, encrypted=True))
    bank = backed_up(device(path, short, encrypted=True), keks=KEKS)
    about = bank.find(BACKUP)
    assert about is not None and about.tags[ENCRYPTION_TAG] == "luks, aes-xts-plain64, 256 bits"
    restore(bank, device(path, b"\xee" * len(short), encrypted=True))
    assert path.read_bytes() == short
    for content, encrypted, reason in ((NOISE, True, "TargetTooSmall"), (CONTENT, False, "StatusLost")):
        with pytest.raises(CinderbankError) as raised:
            restore(bank, device(path, content, encrypted=encrypted))
        assert raised.value.reason == reason
    with pytest.raises(InvalidSpec, match="plaintext"):
        run_copy(CopyTransfer(SITE, BACKUP, BACKUP, len(CONTENT), True), bank, bank_on(MemoryStore()), meter())
