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


def patched_volume(nights, *, chunks=6, **options):
    rng = random.Random(nights)
    volume = database(rng, chunks, **options)
    for night in range(nights):
        volume.back_up(night)
        volume.scatter(rng, 2 * chunks)
        if night == 1:
            volume.write(CHUNK, rng.randbytes(CHUNK))
    assert sum(len(objects) > 1 for objects in volume.objects(nights - 1)) > chunks / 2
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
    for night in deleted:
        assert volume.bank().delete(SITE, BACKUPS[night])
    damaged, repeated = check(volume)
    assert not damaged
    assert not [key for key in repeated if "/chunks/" in key]


@pytest.mark.parametrize("deleted", [(), (0,)])
def test_a_changed_byte_in_any_object_marks_the_backups_that_cannot_be_read(deleted):
    volume = patched_volume(4, chunks=3)
    for night in deleted:
        assert volume.bank().delete(SITE, BACKUPS[night])
    nights = [night for night in range(4) if night not in deleted]
    users = {}
    for night in nights:
        for objects in volume.objects(night):
            for stored in objects:
                users.setdefault(stored.key, set()).add(BACKUPS[night])

    def is_readable(night):
        try:
            return volume.read(night) == volume.contents[night]
        except DataCorrupt:
            return False

    for key, backups in users.items():
        bit = 8 * (len(volume.store.objects[key]) // 2)
        volume.store.flip(key, bit)
        unreadable = {BACKUPS[night] for night in nights if not is_readable(night)}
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
    nights = 32
    volume = patched_volume(nights, chunks=2, is_encrypted=True, store=FarStore())
    cost = volume.store.cost(lambda: check(volume, Level.EXISTENCE))
    assert cost.round_trips < 1.5 * nights


def test_an_outage_that_only_the_comparison_of_copies_meets_ends_the_check():
    volume = patched_volume(2)

    def fail(count, verb, key):
        if verb == "GET" and "/second/backups/" in key:
            raise Unavailable("the store is away", reason="BankUnavailable")

    volume.store.before_request = fail
    with pytest.raises(Unavailable):
        check(volume)


def test_a_new_backup_reads_the_headers_of_its_encrypted_bases_in_parallel():
    nights = 12
    rng = random.Random(1)
    volume = database(rng, nights, is_encrypted=True, store=FarStore(), block_bytes=0)
    for night in range(nights):
        volume.write(night * CHUNK, rng.randbytes(100))
        volume.back_up(night)
    keys, geometry = volume.bank().writing_keys(), Geometry(len(volume.content), CHUNK)

    def lend():
        base = open_base(volume.store, BaseRef(SITE, BACKUPS[nights - 1], VOLUME), VOLUME, geometry, keys)
        assert all(base.lent())

    cost = volume.store.cost(lend)
    assert cost.requests > 2 * nights
    assert cost.round_trips < nights
