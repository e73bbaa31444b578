"""Tests that a copy downloads only what has changed, whatever the keys of the banks, and that it is never wrong."""

import random
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import EnvelopeKind, Header
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import dump
from cinderbank.bank.metadata.damage_reports import known_damage
from cinderbank.bank.verify.check import CheckPlan, Level
from cinderbank.errors import DataCorrupt, Unavailable
from cinderbank.facts import BackupId
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.pipeline import TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, IMAGE, NOW, SITE, VOLUME, back_up, backup_transfer, recommit
from tests.fakes.copies import chunk_gets
from tests.fakes.glance_images import FakeGlance
from tests.fakes.volumes import BACKUPS, Volume, read_backup
from tests.unit.bank.verify.test_check import check_with

CHUNKS = 40
"""More than 30, of which the stamps of Ceph would verify one."""
ALL = set(range(CHUNKS))


def bank(key, content=b""):
    keks = [KeyEncryptionKey(bytes([key]) * 32)] if key else []
    return Volume(content, part_entries=16, block_bytes=64, options={"keks": keks})


def copy(source, target, backup_id):
    """Copy a backup and compare it. Return the chunks whose full objects were downloaded."""
    size_bytes = source.bank().find(backup_id).size_bytes
    source.store.requests.clear()
    target.store.requests.clear()
    transfer = CopyTransfer(SITE, backup_id, backup_id, size_bytes, allow_plain=True)
    meter = ProgressMeter(size_bytes, lambda _: None)
    run_copy(transfer, source.bank(), target.bank(), meter, limits=TransferLimits(1, 1, 1))
    downloaded = {int(key[-8:], 16) for key in fetched(source, EnvelopeKind.BY_KEY)}
    assert read_backup(target.store, backup_id, target.bank().keys) == source.contents[backup_id]
    target.contents[backup_id] = source.contents[backup_id]
    return downloaded


def fetched(volume, kind):
    objects = volume.store.objects
    return [key for key in chunk_gets(volume.store) if Header.parse(objects[key], key).holds is kind]


def day(source, number, *changed):
    for index in changed:
        source.write(index * CHUNK + 64 * number, b"night %d" % number)
    source.back_up(number)
    source.contents[BACKUPS[number]] = source.content
    return BACKUPS[number]


def copied_once(source_key=1, target_key=2):
    source = bank(source_key, random.Random(0).randbytes(CHUNKS * CHUNK - 100))
    target = bank(target_key)
    assert copy(source, target, day(source, 0)) == ALL
    return source, target


@pytest.mark.parametrize("keys", [(1, 2), (1, 1), (0, 2), (1, 0), (0, 0)], ids=str)
def test_only_changed_chunks_are_downloaded(keys):
    source, target = copied_once(*keys)
    assert copy(source, target, day(source, 1)) == set()
    assert copy(source, target, day(source, 2, 3, 39)) == {3, 39}
    source.write(5 * CHUNK, bytes(CHUNK))
    assert copy(source, target, day(source, 3)) == set()
    source.content += bytes(100) + b"more"
    assert copy(source, target, day(source, 4, 5)) == {5, 39, 40}


def test_a_patched_chunk_needs_no_block_hashes_from_the_target():
    source, target = copied_once()
    copy(source, target, day(source, 1, 3))
    assert fetched(target, EnvelopeKind.BLOCK_HASHES) == []
    assert target.bank().find(BACKUPS[1]).reused_bytes == len(source.content) - 64
    day(source, 2, 4)
    copy(source, target, day(source, 3, 3, 4))
    assert target.bank().find(BACKUPS[3]).reused_bytes == len(source.content) - 3 * 64


def test_a_copy_of_a_copy_downloads_only_changes_also_from_another_source():
    source, second = copied_once()
    third = bank(3)
    copy(second, third, BACKUPS[0])
    copy(source, second, day(source, 1, 7))
    assert copy(second, third, BACKUPS[1]) == {7}
    assert copy(source, third, day(source, 2, 8)) == ALL, "the hashes of another bank prove nothing"
    assert copy(source, third, day(source, 3, 9)) == {9}


def test_a_backlog_that_is_copied_newest_first_builds_on_its_neighbors():
    source, target = copied_once()
    backlog = [BackupId(f"01KAPZ5J{day}0Q6Z0C4M8T2R7W900") for day in range(4, 10)]
    for index, backup_id in enumerate(backlog):
        source.write(index * CHUNK, b"changed")
        back_up(source.store, source.content, backup_id=backup_id, **source.options)
        source.contents[backup_id] = source.content
    downloads = [copy(source, target, backup_id) for backup_id in reversed(backlog)]
    assert downloads == [set(range(6)), {5}, {4}, {3}, {2}, {0}]


def test_a_key_rotation_in_both_banks_costs_nothing():
    source, target = copied_once()
    for each in (source, target):
        before = each.bank().writing_keys().key_ring.newest_data_key
        each.options["now"] = lambda: NOW + timedelta(days=100)
        assert each.bank().writing_keys().key_ring.newest_data_key != before
    assert copy(source, target, day(source, 1, 3)) == {3}


@pytest.mark.parametrize("side", [0, 1], ids=["source", "target"])
def test_a_first_key_costs_one_full_download(side):
    source, target = copied_once(*((0, 2), (1, 0))[side])
    (source, target)[side].options["keks"] = [KeyEncryptionKey(bytes([9]) * 32)]
    assert copy(source, target, day(source, 1, 3)) == ALL
    assert copy(source, target, day(source, 2, 4)) == {4}


def test_another_chunk_size_reuses_nothing():
    source, target = copied_once()
    size_bytes, glance = len(source.content), FakeGlance()
    glance.add(IMAGE, source.content)
    source.bank().open_session(SITE, BACKUPS[1], VOLUME)
    transfer = replace(backup_transfer(source.content), backup_id=BACKUPS[1])
    meter = ProgressMeter(size_bytes, lambda _: None)
    run_backup(transfer, source.bank(), glance.api(), meter, Geometry(size_bytes, 2 * CHUNK))
    source.bank().commit(SITE, BACKUPS[1], VOLUME)
    source.contents[BACKUPS[1]] = source.content
    assert copy(source, target, BACKUPS[1]) == set(range(CHUNKS // 2))


def test_a_copy_without_stamps_as_of_0_6_0_costs_one_full_download_and_no_upload():
    source, target = copied_once(1, 0)
    manifest = target.bank().open_backup(SITE, BACKUPS[0]).manifest
    recommit(target.store, dump(manifest), dump(replace(manifest, stamps=None)), BACKUPS[0])
    assert copy(source, target, day(source, 1)) == ALL
    assert target.chunk_puts() == []
    assert copy(source, target, day(source, 2)) == set()


@pytest.mark.parametrize("harm", ["lost", "flipped", "swapped"])
def test_unusable_stamps_hide_no_change(harm):
    source, target = copied_once()
    copy(source, target, day(source, 1, 3))
    first, second = sorted(filter(layout.parse_stamps, target.store.objects))
    if harm == "lost":
        del target.store.objects[second]
    elif harm == "flipped":
        target.store.flip(second, 500)
    else:
        target.store.objects[second] = target.store.objects[first]
    source.content = source.contents[0]
    assert copy(source, target, day(source, 2)) == ALL


@pytest.mark.parametrize("harm", ["lost", "truncated", "reported"])
def test_a_damaged_chunk_of_the_target_is_copied_again(harm):
    source, target = copied_once()
    key = target.objects(0)[6][0].key
    if harm == "lost":
        del target.store.objects[key]
    elif harm == "truncated":
        target.store.objects[key] = target.store.objects[key][:-1]
    else:
        target.store.flip(key, 5000)
        check_with(target.bank(), CheckPlan(Level.FULL))
    assert copy(source, target, day(source, 1)) == {6}


def test_a_damaged_chunk_of_the_source_fails_only_a_copy_that_needs_it():
    source, target = copied_once()
    unchanged, changed = day(source, 1), day(source, 2, 6)
    source.store.flip(source.objects(0)[6][0].key, 5000)
    assert copy(source, target, unchanged) == set()
    with pytest.raises(DataCorrupt, match="chunk 6"):
        copy(source, target, changed)
    assert target.bank().find(changed) is None


def test_an_interrupted_copy_downloads_only_the_rest():
    source, target = bank(1, random.Random(0).randbytes(CHUNKS * CHUNK)), bank(2)

    def fail(count, verb, key):
        if verb == "PUT" and "/chunks/" in key and int(key[-8:], 16) == 30:
            raise Unavailable("away", reason="BankUnavailable")

    target.store.before_request = fail
    with pytest.raises(Unavailable):
        copy(source, target, day(source, 0))
    target.store.before_request = lambda count, verb, key: None
    assert copy(source, target, BACKUPS[0]) == set(range(30, CHUNKS))
    assert copy(source, target, day(source, 1, 3)) == {3}


@pytest.mark.parametrize("keys", [(1, 2), (0, 0)], ids=str)
def test_copies_read_back_what_they_reuse_and_store_a_corrupt_chunk_again(keys):
    source, target = copied_once(*keys)
    name = min(key for key in target.store.objects if "/chunks/" in key)
    body = target.store.objects[name]
    target.store.objects[name] = body[:-1] + bytes([body[-1] ^ 1])
    for week in range(1, 6):
        source.snapshot_at = NOW + timedelta(weeks=week)
        backup_id = day(source, week)
        transfer = CopyTransfer(SITE, backup_id, backup_id, len(source.content), allow_plain=True)
        run_copy(transfer, source.bank(), target.bank(), ProgressMeter(len(source.content), lambda _: None))
    assert read_backup(target.store, backup_id, target.bank().keys) == source.content
    assert known_damage(target.store).has_backup(SITE, BACKUPS[0])


def test_the_copy_of_an_earlier_backup_reads_nothing_back():
    source, target = bank(1, random.Random(0).randbytes(CHUNKS * CHUNK)), bank(2)
    earlier = day(source, 0)
    source.snapshot_at = NOW + timedelta(days=10)
    copy(source, target, day(source, 1))
    target.store.requests.clear()
    transfer = CopyTransfer(SITE, earlier, earlier, len(source.content), allow_plain=True)
    run_copy(transfer, source.bank(), target.bank(), ProgressMeter(len(source.content), lambda _: None))
    assert len(fetched(target, EnvelopeKind.BY_KEY)) == 1, "only the header that names the data key"
