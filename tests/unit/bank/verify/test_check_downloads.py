"""A full check downloads each object once, and still finds the damage in every state of a patched chunk."""

import random
from collections import Counter

import pytest

from cinderbank.bank.data.incremental import open_base
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.verify import metadata_cache, patched_chunks
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, Level
from cinderbank.errors import DataCorrupt, Unavailable
from tests.fakes.backups import CHUNK, SITE, VOLUME
from tests.fakes.far_store import FarStore
from tests.fakes.volumes import BACKUPS, database


def patched_volume(days, *, chunks=6, **options):
    rng = random.Random(days)
    volume = database(rng, chunks, **options)
    for day in range(days):
        volume.back_up(day)
        volume.scatter(rng, 2 * chunks)
        if day == 1:
            volume.write(CHUNK, rng.randbytes(CHUNK))
    assert sum(len(objects) > 1 for objects in volume.objects(days - 1)) > chunks / 2
    return volume


def check(volume, level=Level.FULL, on_progress=lambda tally: None):
    """Return the damaged backups, and the bank's objects that were downloaded more than once."""
    verdicts = []
    bank = volume.bank()
    bank.read_only = True
    volume.store.requests.clear()
    Checker(bank, CheckPlan(level), verdicts.append, on_progress=on_progress).run()
    assert verdicts and all(each.outcome is not CheckOutcome.UNCHECKED for each in verdicts)
    gets = Counter(key for verb, key in volume.store.requests if verb == "GET" and key in volume.store.objects)
    repeated = [key for key, count in gets.items() if count > 1 and SITE in key]
    return {each.backup_id for each in verdicts if each.outcome is CheckOutcome.DAMAGED}, repeated


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_no_object_of_a_backup_is_downloaded_twice(is_encrypted):
    assert check(patched_volume(5, is_encrypted=is_encrypted)) == (set(), [])


@pytest.mark.parametrize("deleted", [(0, 1), (2,), (0, 2, 3)])
def test_no_chunk_is_downloaded_twice_after_deletions(deleted):
    volume = patched_volume(7)
    for day in deleted:
        assert volume.bank().delete(SITE, BACKUPS[day])
    damaged, repeated = check(volume)
    assert not damaged
    assert not [key for key in repeated if "/chunks/" in key]


@pytest.mark.parametrize("deleted", [(), (0,)])
def test_a_changed_byte_in_any_object_marks_the_backups_that_cannot_be_read(deleted):
    volume = patched_volume(4, chunks=3)
    for day in deleted:
        assert volume.bank().delete(SITE, BACKUPS[day])
    days = [day for day in range(4) if day not in deleted]
    users = {}
    for day in days:
        for objects in volume.objects(day):
            for stored in objects:
                users.setdefault(stored.key, set()).add(BACKUPS[day])

    def is_readable(day):
        try:
            return volume.read(day) == volume.contents[day]
        except DataCorrupt:
            return False

    for key, backups in users.items():
        bit = 8 * (len(volume.store.objects[key]) // 2)
        volume.store.flip(key, bit)
        unreadable = {BACKUPS[day] for day in days if not is_readable(day)}
        assert unreadable <= check(volume)[0] <= backups, key
        volume.store.flip(key, bit)


def test_what_does_not_fit_into_memory_is_downloaded_again(monkeypatch):
    monkeypatch.setattr(patched_chunks, "MAX_FACTS", 1)
    monkeypatch.setattr(metadata_cache, "MAX_CACHED_BYTES", 0)
    damaged, repeated = check(patched_volume(3))
    assert not damaged
    assert any("/chunks/" in key for key in repeated)
    assert any(key.endswith("/manifest") for key in repeated)


def test_an_outage_during_the_first_download_ends_the_check():
    volume = patched_volume(3)

    def fail(count, verb, key):
        if verb == "GET" and "/chunks/" in key:
            raise Unavailable("the store is away", reason="BankUnavailable")

    volume.store.before_request = fail
    with pytest.raises(Unavailable):
        check(volume)


def test_the_progress_counts_the_bytes_from_the_first_download_on():
    shown = []
    check(patched_volume(3), on_progress=lambda tally: shown.append((tally.backups, tally.bytes_read)))
    assert shown == sorted(shown)
    assert shown[0][0] == 0 < shown[0][1]


def test_the_requests_for_encrypted_backups_do_not_wait_for_each_other():
    days = 32
    volume = patched_volume(days, chunks=2, is_encrypted=True, store=FarStore())
    cost = volume.store.cost(lambda: check(volume, Level.EXISTENCE))
    assert cost.round_trips < 1.5 * days


def test_an_outage_that_only_the_comparison_of_copies_meets_ends_the_check():
    volume = patched_volume(2)

    def fail(count, verb, key):
        if verb == "GET" and "/second/backups/" in key:
            raise Unavailable("the store is away", reason="BankUnavailable")

    volume.store.before_request = fail
    with pytest.raises(Unavailable):
        check(volume)


def test_a_new_backup_reads_the_headers_of_its_encrypted_bases_in_parallel():
    days = 12
    rng = random.Random(1)
    volume = database(rng, days, is_encrypted=True, store=FarStore(), block_bytes=0)
    for day in range(days):
        volume.write(day * CHUNK, rng.randbytes(100))
        volume.back_up(day)
    keys, geometry = volume.bank().writing_keys(), Geometry(len(volume.content), CHUNK)

    def reuse():
        base = open_base(volume.store, BaseRef(SITE, BACKUPS[days - 1], VOLUME), VOLUME, geometry, keys)
        assert all(base.reusable())

    cost = volume.store.cost(reuse)
    assert cost.requests > 2 * days
    assert cost.round_trips < days
