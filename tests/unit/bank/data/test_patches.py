"""A backup stores the blocks that have changed, and is complete by itself all the same."""

import gc
import random
import sys
from dataclasses import replace
from datetime import timedelta
from itertools import product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import EnvelopeKind, Header
from cinderbank.bank.format.index import MAX_PATCHES, Geometry
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.verify.check import CheckOutcome, CheckPlan, Level
from cinderbank.client.diagnostics.doctor import examine_objects
from cinderbank.errors import DataCorrupt, Unavailable
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.text.mappings import deep_merge
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, NOW, SITE, VOLUME
from tests.fakes.volumes import BACKUPS, database
from tests.sweeps import sample_and_all, sampled
from tests.ui import samples
from tests.unit.bank.verify.test_check import check_with

either = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])


def days(count, blocks=40, seed=1, **options):
    rng = random.Random(seed)
    volume = database(rng, **options)
    for number in range(count):
        volume.scatter(rng, blocks)
        volume.back_up(number)
    return volume, rng


def stored(volume, holds=None):
    found = (key for key in volume.store.objects if "/chunks/" in key)
    return {key for key in found if holds in (None, Header.parse(volume.store.objects[key], key).holds)}


def needed(volume, *numbers):
    return {each.key for number in numbers for objects in volume.objects(number) for each in objects}


def gets(volume):
    return [key for verb, key in volume.store.requests if verb == "GET" and "/chunks/" in key]


@either
def test_a_day_stores_its_blocks_and_fetches_no_old_data(is_encrypted):
    volume, rng = days(1, is_encrypted=is_encrypted)
    before, fulls = stored(volume), stored(volume, EnvelopeKind.BY_KEY)
    volume.scatter(rng, 40)
    volume.store.requests.clear()
    progress = volume.back_up(1)
    assert stored(volume, EnvelopeKind.BY_KEY) == fulls
    assert len(set(gets(volume)) - stored(volume, EnvelopeKind.BLOCK_HASHES)) == is_encrypted, (
        "one header names the key"
    )
    assert sum(len(volume.store.objects[key]) for key in stored(volume, EnvelopeKind.PATCHES)) < 40 * 4 * 64
    assert progress.bytes_stored == sum(len(volume.store.objects[key]) for key in stored(volume) - before)
    assert (progress.bytes_processed, progress.bytes_reused) == (len(volume.content), len(volume.content) - 40 * 64)
    assert [volume.read(each) for each in (0, 1)] == [volume.contents[0], volume.content]


@pytest.mark.parametrize("seed", sampled(range(4), 1))
def test_any_history_is_restored_and_deleted_in_any_order(seed):
    rng = random.Random(seed)
    volume, kept = database(rng, is_encrypted=seed % 2 == 1, in_flight=1 + 3 * (seed // 2)), []
    for number in range(18):
        volume.scatter(rng, rng.choice((0, 3, 30, 30, 300)))
        at = rng.randrange(len(volume.content) - 3 * CHUNK)
        volume.write(at, rng.choice((bytes, rng.randbytes))(rng.choice((0, 0, 500, 3 * CHUNK))))
        volume.content += rng.randbytes(rng.choice((0,) * 8 + (700, 2 * CHUNK)))
        volume.back_up(number)
        kept.append(number)
        if rng.random() < 0.4 and len(kept) > 1:
            volume.bank().delete(SITE, BACKUPS[kept.pop(rng.randrange(len(kept)))])
    assert stored(volume, EnvelopeKind.PATCHES)
    while kept:
        collect(volume.store, SITE, volume.bank().keys, GcRules(max_delete_percent=100))
        assert stored(volume) - stored(volume, EnvelopeKind.BLOCK_HASHES) == needed(volume, *kept)
        assert all(volume.read(each) == volume.contents[each] for each in kept[:1] + kept[-1:])
        volume.bank().delete(SITE, BACKUPS[kept.pop(rng.randrange(len(kept)))])
    collect(volume.store, SITE, volume.bank().keys, GcRules(max_delete_percent=100))
    assert not stored(volume)


def test_the_layers_of_a_group_are_limited_and_come_to_rest():
    volume, rng = days(1, chunks=64)
    for number in range(1, 40):
        volume.scatter(rng, 6)
        volume.back_up(number)
        layers = {each.ref for objects in volume.objects(number) for each in objects[1:]}
        assert len(layers) <= MAX_PATCHES
        if number > 20 and len(layers) == MAX_PATCHES:
            break
    assert len(layers) == MAX_PATCHES and volume.back_up(40).bytes_stored > 0
    volume.store.requests.clear()
    assert volume.back_up(41).bytes_stored == 0 and not gets(volume)
    assert volume.read(41) == volume.content and len(gets(volume)) == len(needed(volume, 41))


def test_deletions_and_collections_keep_the_hashes_that_the_next_day_needs():
    volume, rng = days(12, blocks=3)
    for number in range(11):
        volume.bank().delete(SITE, BACKUPS[number])
    volume.store.now += timedelta(days=40)
    collect(volume.store, SITE)
    fulls = stored(volume, EnvelopeKind.BY_KEY)
    volume.scatter(rng, 100)
    volume.back_up(12)
    assert stored(volume, EnvelopeKind.BY_KEY) == fulls and volume.read(12) == volume.content


@pytest.mark.parametrize("harm", ["lose", "flip", "archive", "swap"])
def test_lost_hashes_cost_full_chunks_and_nothing_else(harm):
    volume, rng = days(3)
    keys = sorted(stored(volume, EnvelopeKind.BLOCK_HASHES))
    for key in keys:
        if harm == "flip":
            volume.store.flip(key, 8 * len(volume.store.objects[key]) - 300)
        elif harm == "swap":
            volume.store.objects[key] = volume.store.objects[keys[0]]
        else:
            {"lose": volume.store.objects.pop, "archive": volume.store.archive}[harm](key)
    assert {each.outcome for each in check_with(volume.bank(), CheckPlan(Level.FULL)).verdicts.values()} == {
        CheckOutcome.OK
    }
    for number in (3, 4, 5):
        volume.scatter(rng, 200)
        before = stored(volume, EnvelopeKind.PATCHES)
        volume.back_up(number)
        assert volume.read(number) == volume.content
    assert stored(volume, EnvelopeKind.PATCHES) > before


@pytest.mark.parametrize(
    ("holds", "harm", "is_encrypted"),
    sampled(product((EnvelopeKind.BY_KEY, EnvelopeKind.PATCHES), ("lose", "flip"), (False, True)), 3, unpack=True),
)
def test_a_check_names_each_chunk_that_a_lost_object_harms_and_the_next_backup_is_intact(is_encrypted, harm, holds):
    volume, rng = days(4, is_encrypted=is_encrypted)
    key = min(stored(volume, holds) & needed(volume, 1) & needed(volume, 3))
    volume.store.objects.pop(key) if harm == "lose" else volume.store.flip(key, 8 * 700)
    result = check_with(volume.bank(), CheckPlan(Level.FULL))
    for number in range(4):
        harmed = [objects[0].number for objects in volume.objects(number) if key in {each.key for each in objects}]
        verdict = result[BACKUPS[number]]
        assert [it for first, last in (*verdict.missing, *verdict.bad) for it in range(first, last + 1)] == harmed
    with pytest.raises(DataCorrupt, match=key):
        volume.read(3)
    assert volume.bank().find_chunks(SITE, BACKUPS[3]).missing == len(harmed)
    volume.scatter(rng, 40)
    volume.back_up(4)
    assert key not in needed(volume, 4) and volume.read(4) == volume.content


@pytest.mark.parametrize("oldest", [0, 1])
@pytest.mark.parametrize("holds", [EnvelopeKind.BY_KEY, EnvelopeKind.PATCHES])
def test_a_sample_that_finds_damage_names_every_backup_that_it_harms(holds, oldest):
    volume, _ = days(4)
    key = min(stored(volume, holds) & needed(volume, 1) & needed(volume, 3))
    volume.store.flip(key, 8 * 700)
    harmed = {BACKUPS[number] for number in range(oldest, 4) if key in needed(volume, number)}
    if oldest:
        volume.bank().delete(SITE, BACKUPS[0])
    before, found = dict(volume.store.objects), []
    for seed in range(10):
        verdicts = check_with(volume.bank(), CheckPlan(Level.SAMPLE, sample_percent=10, seed=seed)).verdicts
        found.append({backup for backup, verdict in verdicts.items() if verdict.outcome is CheckOutcome.DAMAGED})
        for report in volume.store.objects.keys() - before:
            del volume.store.objects[report]
    assert harmed in found and all(each in (harmed, set()) for each in found)


def test_a_full_check_reads_each_object_once_and_the_newest_backup_once_more():
    volume, _ = days(12)
    volume.store.requests.clear()
    tally = check_with(volume.bank(), CheckPlan(Level.FULL)).tally
    read, every = gets(volume), needed(volume, *range(12))
    assert set(read) == every and len(read) <= len(every) + len(needed(volume, 11))
    assert (tally.ok, tally.chunks, tally.chunks_read) == (12, len(every), len(every))
    assert tally.bytes_read == sum(len(volume.store.objects[key]) for key in every)


def test_a_full_chunk_below_a_lost_pack_is_checked_by_a_later_backup():
    volume, rng = days(8, blocks=20)
    volume.scatter(rng, 20)
    volume.back_up(8)
    volume.back_up(9)
    later = next(each for each in volume.objects(9) if each[1:] and each[-1].ref.backup_id == BACKUPS[9])
    earlier = volume.objects(8)[later[0].number]
    for number in range(8):
        volume.bank().delete(SITE, BACKUPS[number])
    volume.write(later[0].number * CHUNK, rng.randbytes(CHUNK))
    volume.back_up(10)
    volume.store.flip(earlier[-1].key, 8 * 100)
    volume.store.objects[later[0].key] = volume.store.objects[later[0].key][:40] + bytes(CHUNK)
    assert check_with(volume.bank(), CheckPlan(Level.FULL))[BACKUPS[9]].outcome is CheckOutcome.DAMAGED


@pytest.mark.parametrize("level", [Level.EXISTENCE, Level.FULL])
def test_a_pack_in_an_archive_is_no_damage_and_is_not_reused(level):
    volume, _ = days(3)
    volume.store.archive(key := min(stored(volume, EnvelopeKind.PATCHES)))
    outcomes = [each.outcome for each in check_with(volume.bank(), CheckPlan(level)).verdicts.values()]
    assert outcomes == [CheckOutcome.OK, CheckOutcome.UNCHECKED, CheckOutcome.UNCHECKED]
    volume.back_up(3)
    assert key not in needed(volume, 3)


@either
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_a_second_attempt_stores_no_patch_again_whichever_request_has_failed(is_encrypted, stride):
    for failing in range(1 + stride // 2, 8, stride):
        volume, rng = days(1, is_encrypted=is_encrypted)
        volume.scatter(rng, 150)
        volume.write(0, rng.randbytes(CHUNK))
        volume.store.requests.clear()

        def fail(count, verb, key, volume=volume, failing=failing):
            if verb == "PUT" and "/chunks/" in key and len(volume.chunk_puts()) >= failing:
                raise Unavailable("away")

        volume.store.before_request = fail
        with pytest.raises(Unavailable):
            volume.transfer(1)
        volume.store.before_request = lambda *_: None
        first = {key for key in stored(volume) - stored(volume, EnvelopeKind.BLOCK_HASHES) if BACKUPS[1] in key}
        progress = volume.back_up(1, attempt=2)
        assert first and first <= needed(volume, 1) and volume.read(1) == volume.content
        own = {key for key in needed(volume, 1) | stored(volume, EnvelopeKind.BLOCK_HASHES) if BACKUPS[1] in key}
        assert progress.bytes_stored == sum(
            len(volume.store.objects[it]) for it in own if it in first or "/0002/" in it
        )
        volume.scatter(rng, 150)
        volume.back_up(2)
        assert volume.read(2) == volume.content


def test_an_older_bank_has_patches_once_it_asks_for_them_and_can_go_back():
    rng = random.Random(1)
    volume = database(rng)
    volume.store.put(layout.BANK, replace(BankHeader.new(NOW), has_patches=False).dump())
    counts = []
    for number, patches in enumerate((None, None, True, True, False)):
        volume.options["patches"] = patches
        volume.scatter(rng, 10)
        volume.back_up(number)
        manifest = volume.store.objects[
            layout.manifest(SITE, BACKUPS[number], volume.bank().find(BACKUPS[number]).volume_id)
        ]
        assert (b'"required":["patches"]' in manifest) == bool(patches) and volume.read(number) == volume.content
        counts.append(sum(len(each) > 1 and each[0].ref.backup_id == BACKUPS[0] for each in volume.objects(number)))
    assert counts[3] > 0 and counts[:3] + counts[4:] == [0] * 4


@pytest.mark.parametrize(
    ("is_encrypted", "patches"), sampled([(False, None), (True, None), (False, False)], 1, unpack=True)
)
def test_copies_have_patches_of_their_own_in_whatever_order_they_are_made(is_encrypted, patches):
    volume, rng = days(14, blocks=10)
    other = database(rng, is_encrypted=is_encrypted)
    other.options["patches"] = patches
    for number in (0, 2, 1, *range(4, 14), 3):
        transfer = CopyTransfer(SITE, BACKUPS[number], BACKUPS[number], len(volume.content))
        run_copy(transfer, volume.bank(), other.bank(), ProgressMeter(len(volume.content), lambda _: None))
    assert all(other.read(number) == content for number, content in volume.contents.items())
    assert bool(stored(other, EnvelopeKind.PATCHES)) == (patches is None)
    assert check_with(other.bank(), CheckPlan(Level.FULL)).tally.ok == 14


def test_a_trimmed_chunk_does_not_keep_its_old_data():
    volume, _ = days(1)
    volume.write(0, bytes(CHUNK - 64))
    volume.back_up(1)
    [first] = volume.objects(1)[0]
    assert first.stored_bytes < 300


def test_a_lost_pack_keeps_no_chunk_in_memory():
    volume, _ = days(2, blocks=200)
    for key in stored(volume, EnvelopeKind.PATCHES):
        del volume.store.objects[key]
    reader = BackupReader.open(volume.store, SITE, BACKUPS[1])
    patched = [each for each in reader.entries() if each.packs]
    keys = [reader.manifest.objects(each)[0].key for each in patched]
    before = [sys.getrefcount(volume.store.objects[key]) for key in keys]
    for each in patched:
        with pytest.raises(DataCorrupt, match="is missing"):
            reader.read_chunk(each)
    gc.collect()
    assert len(keys) > 50 and [sys.getrefcount(volume.store.objects[key]) for key in keys] == before


def test_an_outage_while_a_pack_is_fetched_is_not_remembered():
    volume, _ = days(2)
    reader = BackupReader.open(volume.store, SITE, BACKUPS[1])
    entry = next(each for each in reader.entries() if each.packs)
    volume.store.fail_next("GET")
    with pytest.raises(Unavailable):
        reader.read_chunk(entry)
    assert reader.read_chunk(entry) == volume.content[entry.index * CHUNK :][:CHUNK]


@pytest.mark.parametrize("chunk_mib", [1, 2, 4, 8, 16])
def test_every_chunk_size_of_a_bank_has_blocks_of_8_kib(chunk_mib):
    geometry = geometry_for(Geometry(1 << 40, chunk_mib << 20), has_patches=True)
    assert (geometry.block_bytes, geometry.part_entries * geometry.entry_bytes) == (8192, 4 << 20)


@pytest.mark.parametrize(
    ("has_them", "spec", "is_suggested"),
    [
        (False, {}, True),
        (True, {}, False),
        (False, {"patches": False}, False),
        (False, {"accessMode": "ReadOnly"}, False),
    ],
)
def test_the_doctor_suggests_them_to_whoever_writes_to_an_older_bank(has_them, spec, is_suggested):
    findings = examine_objects([deep_merge(samples.bank(patches=has_them), {"spec": spec})])
    assert [each.level for each in findings] == ["ok"] + ["note"] * is_suggested


def test_a_full_check_finds_damage_that_the_patch_of_another_backup_hides():
    """Backups 1 and 2 have the same base, which is deleted. Only 1 has patched the damaged block."""
    volume, rng = days(1, chunks=2)
    first, [(full,), _] = volume.content, volume.objects(0)
    volume.bank().open_session(SITE, BACKUPS[2], VOLUME)
    for number, offset in ((1, 0), (2, 1000)):
        volume.content = first
        volume.write(offset, b"changed")
        volume.back_up(number)
    volume.write(0, rng.randbytes(CHUNK))
    volume.back_up(3)
    volume.bank().delete(SITE, BACKUPS[0])
    volume.store.flip(full.key, 8 * 45)
    assert volume.read(1) == volume.contents[1]
    with pytest.raises(DataCorrupt):
        volume.read(2)
    for level in (Level.FULL, Level.FULL, Level.EXISTENCE):
        assert check_with(volume.bank(), CheckPlan(level))[BACKUPS[2]].outcome is CheckOutcome.DAMAGED
