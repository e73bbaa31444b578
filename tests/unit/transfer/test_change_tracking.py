"""Tests which chunks a backup with stamps reads. Backup n of an unbroken series verifies the chunks n, n + 30, and so on."""

import random
from contextlib import suppress
from itertools import count

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.stamps import stamp_of
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.errors import DataCorrupt, Forbidden, Unavailable
from tests.fakes.backups import CHUNK, SITE, VOLUME, recommit, rotate_kek
from tests.fakes.locked_site import KEK
from tests.fakes.object_store import Crash
from tests.fakes.stamped_volume import stamp_keys, stamped
from tests.fakes.volumes import BACKUPS, Volume

DATA = [0, 1, 2, 3, 5, 6, 8]


@pytest.fixture(params=["plain", "encrypted with patches"])
def volume(request):
    """It has three parts, and one backup."""
    made = stamped("xxxx.xx.x", **({} if request.param == "plain" else {"options": {"keks": [KEK]}, "block_bytes": 64}))
    assert made.chunks_read_by(0) == DATA
    return made


def test_only_changed_chunks_and_the_verified_one_are_read(volume):
    volume.write(3 * CHUNK, b"changed")
    volume.write(4 * CHUNK, b"was a hole")
    volume.write(6 * CHUNK, bytes(CHUNK))
    assert volume.chunks_read_by(1) == [1, 3, 4]
    progress = volume.back_up(2)
    assert volume.reads == [2]
    assert (progress.bytes_processed, progress.bytes_reused, progress.bytes_stored) == (9 * CHUNK, 7 * CHUNK, 0)


def test_a_new_stamp_for_the_same_data_or_for_zeros_is_read_once_and_stores_nothing(volume):
    volume.fixed_stamps = {6: stamp_of("rewritten"), 7: stamp_of("zeros")}
    assert volume.chunks_read_by(1) == [1, 6, 7]
    assert volume.objects(1) == volume.objects(0)
    assert volume.chunks_read_by(2) == [2]


@pytest.mark.parametrize("deleted", ["none", "all but the newest", "every second at once"])
def test_any_30_backups_that_build_on_each_other_verify_every_chunk_and_hole(deleted):
    volume, reads = stamped("x..x" * 8, part_entries=20), []
    volume.back_up(0)
    for number in range(2, 66, 2):
        if deleted == "every second at once":
            volume.back_up(number - 1)
            volume.bank().delete(SITE, BACKUPS[number - 1])
        reads.append(volume.chunks_read_by(number))
        if deleted == "all but the newest":
            volume.bank().delete(SITE, BACKUPS[number - 2])
    for first in range(3):
        assert sorted(index for each in reads[first : first + 30] for index in each) == list(range(32))


@pytest.mark.parametrize(
    ("index", "data"), [(3, b"new"), (3, bytes(CHUNK)), (4, b"new")], ids=["write", "discard", "write to a hole"]
)
def test_a_missed_change_names_the_earlier_backups_and_the_next_attempt_reads_everything(volume, index, data):
    volume.write_unnoticed(index, data)
    for number in range(1, index):
        volume.back_up(number)
    with pytest.raises(DataCorrupt, match=f"byte {index * CHUNK} .* from {BACKUPS[0]} to {BACKUPS[index - 1]} ") as e:
        volume.back_up(index)
    assert e.value.reason == "ChangeMissed"
    assert layout.manifest(SITE, BACKUPS[index], VOLUME) not in volume.store.objects
    volume.reads_everything = True
    assert volume.chunks_read_by(index, attempt=2) == list(range(9))
    volume.reads_everything = False
    assert volume.chunks_read_by(index + 1) == ([1, 4] if index == 4 else [1]), "a false hole is always read"


def test_a_change_that_is_missed_for_as_long_as_possible_names_all_affected_backups():
    volume = stamped("xxx")
    for number in range(32):
        if number == 3:
            volume.write_unnoticed(2, b"new")
        volume.back_up(number)
    with pytest.raises(DataCorrupt, match=f"from {BACKUPS[2]} to {BACKUPS[31]} "):
        volume.back_up(32)


HARMS = {
    "lost": lambda store, key: store.objects.pop(key),
    "cut short": lambda store, key: store.put(key, store.objects[key][:-1]),
    "too long": lambda store, key: store.put(key, store.objects[key] * 100),
    "flipped": lambda store, key: store.flip(key, 8 * 50),
    "unknown version": lambda store, key: store.flip(key, 8 * 4 + 6),
    "archived": lambda store, key: store.archive(key),
}


@pytest.mark.parametrize("harm", HARMS)
def test_all_data_from_unusable_stamps_on_is_read_and_none_is_stored_again(volume, harm):
    HARMS[harm](volume.store, stamp_keys(volume.store)[1])
    assert volume.chunks_read_by(1) == [1, 3, 5, 6, 8]
    assert volume.objects(1) == volume.objects(0)
    assert volume.chunks_read_by(2) == [2]


def test_the_stamps_of_another_backup_do_not_hide_a_revert(volume):
    volume.write(0, b"changed")
    volume.back_up(1)
    older, newer = stamp_keys(volume.store)[::3]
    volume.store.put(newer, volume.store.objects[older])
    volume.content = volume.contents[0]
    assert volume.chunks_read_by(2) == DATA


def test_an_invalid_field_in_the_manifest_means_no_stamps():
    volume = stamped("xxx")
    volume.back_up(0)
    recommit(volume.store, b'"sequence"', b'"other"', BACKUPS[0])
    assert volume.read(0) == volume.content
    assert volume.chunks_read_by(1) == [0, 1, 2]


def test_an_outage_is_not_taken_for_lost_stamps(volume):
    stamps = stamp_keys(volume.store)
    volume.store.before_request = lambda _, verb, key: key in stamps and volume.store.fail_next(verb)
    with pytest.raises(Unavailable):
        volume.back_up(1)


def test_all_data_from_a_lost_index_part_on_is_read(volume):
    volume.store.lose(layout.index_part(SITE, BACKUPS[0], VOLUME, 1, 1))
    assert volume.chunks_read_by(1) == [1, 3, 5, 6, 8]


@pytest.mark.parametrize("harm", ["lost", "cut short", "flipped", "archived"])
def test_an_unchanged_chunk_that_must_not_be_reused_is_read_and_stored_again(volume, harm):
    HARMS[harm](volume.store, layout.chunk(SITE, BACKUPS[0], 1, 5))
    if harm == "flipped":
        Checker(volume.bank(), CheckPlan(Level.FULL), lambda _: None).run()
    assert volume.chunks_read_by(1) == [1, 5]
    assert [full.number for full, *_ in volume.objects(1) if full.ref.backup_id == BACKUPS[1]] == [5]


def test_stamps_outlast_a_key_rotation_and_a_chunk_under_a_lost_key_is_read():
    volume = stamped("xxxxxx", options={"keks": [KEK]})
    volume.back_up(0)
    for number in (1, 2):
        new = KeyEncryptionKey(bytes([number]) * 32)
        rotate_kek(volume.bank().keys, volume.options["keks"][0].id, new)
        volume.options["keks"] = [new]
        volume.write((3 + number) * CHUNK, b"changed")
        assert volume.chunks_read_by(number) == [number, 3 + number]
    _, lost, _ = sorted(list_keys(volume.store).wrapped)
    volume.store.lose(layout.wrapped_key(lost, new.id))
    assert volume.chunks_read_by(3) == [3, 4]


def test_the_first_encrypted_backup_reads_all_data_and_hides_its_stamps():
    volume = stamped("xxx")
    volume.back_up(0)
    volume.options["keks"] = [KEK]
    assert volume.chunks_read_by(1) == [0, 1, 2]
    assert [volume.stamp(0) in volume.store.objects[key] for key in stamp_keys(volume.store)] == [True, False]


def test_backups_with_and_without_stamps_build_on_each_other(volume):
    through_glance = Volume(volume.content, volume.store, block_bytes=volume.block_bytes, options=volume.options)
    through_glance.write(5 * CHUNK, b"reverted later")
    through_glance.back_up(1)
    assert volume.chunks_read_by(2) == DATA
    assert volume.objects(2)[:4] == volume.objects(0)[:4]


def test_a_volume_that_grows_reads_only_its_new_data(volume):
    volume.content += bytes(CHUNK) + b"short"
    assert volume.chunks_read_by(1) == [1, 10]
    volume.content += bytes(3 * CHUNK) + b"end"
    assert volume.chunks_read_by(2) == [2, 10, 13]


def test_patches_are_the_same_as_without_stamps_and_unchanged_chunks_are_read_only_to_merge_them():
    volume, rng, merged = stamped("x" * 12, block_bytes=64, part_entries=5), random.Random(2), set()
    control = Volume(volume.content, block_bytes=64, part_entries=5)
    volume.back_up(0)
    control.back_up(0)
    for number in range(1, 20):
        changed = rng.randrange(12)
        volume.write(changed * CHUNK + rng.randrange(4000), b"changed")
        reads, control.content = volume.chunks_read_by(number), volume.content
        control.back_up(number)
        before, after = volume.objects(number - 1), volume.objects(number)
        assert after == control.objects(number)
        assert reads == [index for index in range(12) if index == number or before[index] != after[index]]
        merged |= set(reads) - {changed, number}
    assert merged


@pytest.mark.parametrize("has_new_snapshot", [False, True])
def test_an_attempt_after_a_crash_at_any_write_has_stamps_of_its_own(volume, has_new_snapshot):
    store, objects = volume.store, dict(volume.store.objects)
    for last in count(1):
        store.objects, store.requests, volume.content = dict(objects), [], volume.contents[0]
        volume.write(4 * CHUNK - 3, b"changed")
        changed = volume.content

        def kill(*_, last=last):
            if sum(verb == "PUT" for verb, _ in store.requests) >= last:
                raise Crash

        store.before_request = kill
        with suppress(Crash):
            volume.transfer(1, image="earlier" if has_new_snapshot else None)
        store.before_request = lambda *_: None
        if layout.manifest(SITE, BACKUPS[1], VOLUME) in store.objects:
            break
        volume.content = volume.contents[0] if has_new_snapshot else changed
        assert volume.chunks_read_by(1, attempt=2) == ([1] if has_new_snapshot else [1, 3, 4])
        volume.content = changed
        assert volume.chunks_read_by(2) == ([2, 3, 4] if has_new_snapshot else [2])
    assert last > 10


def test_the_backups_that_may_lack_a_change_stay_reported_until_they_are_deleted():
    volume = stamped("xxx")
    volume.back_up(0)
    volume.write_unnoticed(2, b"new")
    volume.back_up(1)
    with pytest.raises(DataCorrupt, match="marked as damaged"):
        volume.back_up(2)
    volume.reads_everything = True
    volume.back_up(2, attempt=2)
    checker = Checker(volume.bank(), CheckPlan(Level.FULL), lambda verdict: None)
    checker.run()
    assert len(checker.problems) == 2 and "outdated" in checker.problems[0]
    assert volume.bank().damaged_backups() == {(SITE, BACKUPS[0]), (SITE, BACKUPS[1])}
    assert volume.bank().find_chunks(SITE, BACKUPS[1]).is_intact, "a restore by ID still works"
    for number in 0, 1:
        volume.bank().delete(SITE, BACKUPS[number])
    Checker(volume.bank(), CheckPlan(Level.EXISTENCE), lambda verdict: None).run()
    assert not volume.bank().damaged_backups()


def test_a_missed_change_is_raised_even_if_its_report_is_refused():
    volume = stamped("xx")
    volume.back_up(0)
    volume.write_unnoticed(1, b"new")

    def refuse(count, verb, key):
        if verb == "PUT" and key.startswith(layout.SCRUBS):
            raise Forbidden("no")

    volume.store.before_request = refuse
    with pytest.raises(DataCorrupt, match="could not be marked") as raised:
        volume.back_up(1)
    assert raised.value.reason == "ChangeMissed"
