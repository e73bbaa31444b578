"""Backups read back the chunks that they reuse, store bad ones again, report them, and never fail for a read."""

from contextlib import closing
from datetime import timedelta
from random import Random

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.metadata import state
from cinderbank.errors import AuthRefused, Forbidden, Unavailable
from cinderbank.lineage import MOVED_TO_TAG
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.signed_http import S3Location
from tests.fakes.backups import CHUNK, NOW, SITE, VOLUME
from tests.fakes.object_store import Crash
from tests.fakes.s3_server import error as s3_error
from tests.fakes.s3_server import on, serving
from tests.fakes.stamped_volume import stamped
from tests.fakes.volumes import BACKUPS, Volume, database

DAY = timedelta(days=1)


def backed_up(chunks, **fields):
    volume = Volume(Random(1).randbytes(chunks * CHUNK), part_entries=50, **fields)
    volume.back_up(0)
    return volume


def back_up_after(volume, days, attempt=1):
    """Makes the next backup, and returns the keys of the chunks and packs that it has read."""
    volume.snapshot_at += days * DAY
    volume.store.requests.clear()
    volume.back_up(len(volume.contents), attempt)
    return [key for verb, key in volume.store.requests if verb == "GET" and is_data(volume, key)]


def is_data(volume, key):
    return "/chunks/" in key and int(key[-8:], 16) * CHUNK < len(volume.content)


def read_all_back(volume):
    return [key for _ in range(5) for key in back_up_after(volume, 30)]


def is_newest_intact(volume):
    return volume.read(len(volume.contents) - 1) == volume.content


def reported(volume):
    return sorted(BACKUPS.index(backup_id) for _, backup_id in volume.bank().damaged_backups())


def first_chunk(index):
    return layout.chunk(SITE, BACKUPS[0], 1, index)


def test_daily_backups_read_each_chunk_once_in_30_days_and_store_nothing():
    volume = backed_up(40)
    read = [key for _ in range(30) for key in back_up_after(volume, 1)]
    assert sorted(read) == [first_chunk(index) for index in range(40)]
    assert not volume.chunk_puts() and not reported(volume)


@pytest.mark.parametrize("pattern", ["x" * 40, "x..." * 12, "x" * 12 + "." * 120, "x", "x.x.x"])
def test_after_long_gaps_each_backup_reads_the_next_quarter(pattern):
    volume = stamped(pattern, part_entries=50)
    volume.back_up(0)
    data_chunks = pattern.count("x")
    reads = [back_up_after(volume, 90) for _ in range(4)]
    assert {len(each) for each in reads} == {max(1, data_chunks // 4)}
    assert len({key for each in reads for key in each}) == data_chunks


def test_chunks_that_are_replaced_are_not_read():
    volume = backed_up(40)
    volume.write(0, Random(2).randbytes(20 * CHUNK))
    read = back_up_after(volume, 90)
    assert len(read) == 5 and min(read) >= first_chunk(20)


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("bit", [0, 8 * 6, 8 * 20, 8 * 2000])
def test_a_flipped_bit_is_healed_and_all_backups_that_need_the_chunk_are_reported(is_encrypted, bit):
    volume = database(Random(1), 8, is_encrypted=is_encrypted)
    volume.back_up(0)
    volume.store.flip(first_chunk(5), bit)
    read_all_back(volume)
    assert is_newest_intact(volume)
    users = [number for number in volume.contents if volume.objects(number)[5][0].key == first_chunk(5)]
    assert reported(volume) == users


@pytest.mark.parametrize("keeps_bytes", [None, 100], ids=["missing", "cut short"])
def test_a_chunk_that_the_listing_shows_as_lost_is_reported_at_once(keeps_bytes):
    volume = backed_up(8)
    body = volume.store.objects.pop(first_chunk(5))
    if keeps_bytes:
        volume.store.objects[first_chunk(5)] = body[:keeps_bytes]
    back_up_after(volume, 0)
    assert is_newest_intact(volume) and reported(volume) == [0]


def test_a_chunk_that_changes_in_every_backup_is_not_patched_on_top_of_rot():
    volume = database(Random(1), 1)
    volume.back_up(0)
    volume.store.flip(first_chunk(0), 8 * 2000)
    volume.write(0, b"changed")
    back_up_after(volume, 30)
    assert is_newest_intact(volume) and reported(volume) == [0]


@pytest.mark.parametrize("in_flight", [1, 6])
def test_a_bad_pack_is_withheld_from_all_its_chunks(in_flight):
    volume = database(Random(1), 16, in_flight=in_flight)
    volume.back_up(0)
    for index in range(16):
        volume.write(index * CHUNK, b"changed")
    back_up_after(volume, 0)
    [pack] = {objects[1].key for objects in volume.objects(1)}
    volume.store.flip(pack, 8 * 500)
    back_up_after(volume, 30)
    assert is_newest_intact(volume) and reported(volume) == [1]


def test_a_pack_is_fetched_once_for_all_its_due_chunks():
    volume = database(Random(1), 16)
    volume.back_up(0)
    for index in range(16):
        volume.write(index * CHUNK, b"changed")
    back_up_after(volume, 0)
    read = back_up_after(volume, 30)
    assert len(read) == len(set(read)) == 4 + 1


def test_with_stamps_only_a_bad_chunk_is_read_from_the_volume():
    healthy, rotten = stamped("x" * 16), stamped("x" * 16)
    reads = []
    for volume in (healthy, rotten):
        volume.back_up(0)
        if volume is rotten:
            volume.store.flip(first_chunk(9), 8 * 2000)
        reads.append([index for _ in range(4) if back_up_after(volume, 30) for index in volume.reads])
    assert reads[0] == [1, 2, 3, 4], "only the sample that verifies the stamps"
    assert sorted(reads[1]) == [1, 2, 3, 4, 9] and is_newest_intact(rotten) and reported(rotten)


def fail_chunk_reads(volume, error, only=""):
    def fail(count, verb, key):
        if verb == "GET" and "/chunks/" in key and only in key:
            volume.store.requests.append((verb, key))
            raise error

    volume.store.before_request = fail


@pytest.mark.parametrize("error", [Unavailable("away"), Forbidden("denied"), AuthRefused("wrong key")], ids=repr)
def test_a_store_that_serves_no_chunks_fails_no_backup_and_what_was_due_stays_due(error):
    volume = backed_up(80)
    fail_chunk_reads(volume, error)
    assert len(back_up_after(volume, 7)) == len(volume.chunk_puts()) == 3
    volume.store.before_request = lambda *request: None
    assert len(back_up_after(volume, 0)) >= 17
    assert is_newest_intact(volume) and not reported(volume)


def test_a_chunk_that_the_store_never_serves_is_stored_again_without_a_report():
    volume = backed_up(8)
    fail_chunk_reads(volume, Unavailable("internal error"), only=first_chunk(5))
    read_all_back(volume)
    assert is_newest_intact(volume) and not reported(volume)


def test_an_archived_chunk_that_the_listing_does_not_show_is_no_damage():
    volume = backed_up(8)
    volume.store.archive(first_chunk(5), "STANDARD")
    read_all_back(volume)
    assert is_newest_intact(volume) and not reported(volume)


def test_a_report_that_the_store_refuses_fails_no_backup():
    volume = backed_up(1)
    volume.store.flip(first_chunk(0), 8 * 2000)

    def refuse(count, verb, key):
        if verb == "PUT" and "scrub/" in key:
            raise Forbidden("denied")

    volume.store.before_request = refuse
    back_up_after(volume, 30)
    assert is_newest_intact(volume)


def test_an_attempt_that_dies_before_its_report_leaves_it_to_the_next():
    volume = backed_up(1)
    volume.store.flip(first_chunk(0), 8 * 2000)

    def crash(count, verb, key):
        if verb == "PUT" and "scrub/" in key:
            raise Crash

    volume.store.before_request = crash
    with pytest.raises(Crash):
        back_up_after(volume, 30)
    volume.store.before_request = lambda *request: None
    back_up_after(volume, 0, attempt=2)
    assert is_newest_intact(volume) and reported(volume) == [0]


def test_the_final_backup_of_a_move_leaves_its_reads_to_the_next():
    volume = backed_up(40)
    volume.tags = {MOVED_TO_TAG: "site-b"}
    assert not back_up_after(volume, 20)
    volume.tags = {}
    assert len(back_up_after(volume, 0)) == 10


@pytest.mark.parametrize("storage_class", ["STANDARD_IA", "ONEZONE_IA", "GLACIER_IR"])
def test_chunks_that_a_lifecycle_rule_has_moved_to_a_class_with_fees_are_not_read(storage_class):
    volume = backed_up(8)
    volume.store.archive("/chunks/", storage_class, readable=True)
    del volume.store.classes[first_chunk(5)]
    assert set(read_all_back(volume)) == {first_chunk(5)}


def test_the_setting_and_the_configured_class_decide_the_period():
    def period(storage_class="", **fields):
        location = S3Location("http://store", "bucket", writing=PutOptions(storage_class=storage_class))
        return BankConfig(location, None, SITE, **fields).read_back_period

    assert period() == period("INTELLIGENT_TIERING") == 30 * DAY and period(read_back_days=90) == 90 * DAY
    assert period(read_back_days=0) is period("STANDARD_IA") is period("coldline") is None
    assert not read_all_back(backed_up(8, options={"read_back_period": None}))
    assert len(back_up_after(backed_up(80, options={"read_back_period": 8 * DAY}), 2)) == 20


def test_a_backup_with_an_id_of_the_future_is_not_the_base_for_ever():
    volume = backed_up(40)
    volume.snapshot_at = NOW + 400 * DAY
    volume.back_up(99)
    del volume.contents[99]
    volume.snapshot_at = NOW
    assert len({key for _ in range(5) for key in back_up_after(volume, 7)}) == 40
    volume.bank().open_session(SITE, BACKUPS[6], VOLUME)
    assert state.read_intent(volume.store, SITE, BACKUPS[6]).bases == (BaseRef(SITE, BACKUPS[5], VOLUME),)


def test_an_invalid_backlog_in_a_manifest_is_ignored():
    volume = backed_up(40)
    back_up_after(volume, 90)
    assert BackupReader.open(volume.store, SITE, BACKUPS[1]).manifest.unread_since is not None
    key = layout.manifest(SITE, BACKUPS[1], VOLUME)
    volume.store.rewrite(key, b'"unread_since":"', b'"unread_since":"x')
    assert manifests.parse(volume.store.objects[key], key).unread_since is None


def test_a_read_back_from_s3_is_tried_only_twice():
    volume = backed_up(1)
    with serving(volume.store) as server, closing(server.client()) as client:
        server.rules.append(on(s3_error(500, "InternalError"), "GET", key=first_chunk(0)))
        volume.store, volume.snapshot_at = client, NOW + 30 * DAY
        volume.back_up(1)
        assert sum(request.key == first_chunk(0) for request in server.requests) == 2
        assert is_newest_intact(volume) and not reported(volume)
