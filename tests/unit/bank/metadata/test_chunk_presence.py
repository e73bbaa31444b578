"""Tests how missing chunks of a backup are found by listing, with a limited number of requests."""

from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data import reader
from cinderbank.bank.layout import AttemptRef
from cinderbank.bank.metadata.damage_reports import Damage, DamageReport, RangeSet
from cinderbank.errors import SourceGone
from cinderbank.facts import ChunkPresence
from tests.fakes.backups import BACKUP, NOW, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.clock import FakeClock
from tests.fakes.object_store import MemoryStore

CONTENT = sample("tzrstzr")


@pytest.fixture
def store() -> MemoryStore:
    store = MemoryStore()
    back_up(store, CONTENT)
    store.requests.clear()
    return store


def look(store: MemoryStore) -> ChunkPresence:
    return bank_on(store).find_chunks(SITE, BACKUP)


def chunk(index: int) -> str:
    return layout.chunk(SITE, BACKUP, 1, index)


def test_all_are_there(store: MemoryStore) -> None:
    found = look(store)
    assert found == ChunkPresence(total=7, looked=7, missing=0)
    assert found.is_intact
    assert [verb for verb, key in store.requests if "/chunks/" in key] == ["LIST"]


def test_what_is_gone_empty_or_too_long_is_missing(store: MemoryStore) -> None:
    del store.objects[chunk(0)]
    store.objects[chunk(2)] = b""
    store.objects[chunk(3)] = bytes(1 << 20)
    assert look(store) == ChunkPresence(total=7, looked=7, missing=3)
    assert not look(store).is_intact


def test_what_a_check_found_damaged_is_missing(store: MemoryStore) -> None:
    damage = Damage(chunks={AttemptRef(SITE, BACKUP, 1): RangeSet([(4, 4)])})
    report = DamageReport(NOW, "full", damage).dump()
    store.put(layout.scrub(SITE, "01KAPZ5J3VQ6Z0C4M8T2R7W9ZZ"), report)
    whole = store.objects[chunk(4)]
    store.objects[chunk(4)] = bytes(len(whole))
    assert look(store).missing == 1
    store.objects[chunk(4)] = whole
    assert look(store).is_intact, "it was put back from a copy: the old report must not refuse a restore"


def test_an_index_that_does_not_hold_ends_the_look(store: MemoryStore) -> None:
    part = layout.index_part(SITE, BACKUP, VOLUME, 1, 1)
    del store.objects[part]
    assert look(store).is_intact, "its second copy is there"
    del store.objects[layout.second_copy(part)]
    found = look(store)
    assert (found.total, found.looked) == (7, 3)
    assert part in found.problem
    assert not found.is_intact


def test_it_is_bounded(store: MemoryStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reader, "MAX_CHECKED_CHUNKS", 5)
    assert look(store) == ChunkPresence(total=7, looked=5, missing=0)
    assert not look(store).is_intact


def test_a_slow_bank_is_looked_at_as_far_as_the_time_goes(store: MemoryStore) -> None:
    clock = FakeClock(NOW)
    bank = bank_on(store, now=clock.now)
    bank.open()
    store.after_request = lambda count, verb, key: clock.advance(35 if "/index/" in key else 0)
    # Two of the three index parts were read; what is in them was looked for.
    assert bank.find_chunks(SITE, BACKUP) == ChunkPresence(total=7, looked=6, missing=0)


def test_a_folder_full_of_others_is_looked_through_as_far_as_the_time_goes(store: MemoryStore) -> None:
    folder = chunk(0).rsplit("/", 1)[0]
    for number in range(200):
        store.put(f"{folder}/!{number:03d}", b"")
    reconciliations = iter(range(10_000))
    found = bank_on(store, now=lambda: NOW + timedelta(seconds=next(reconciliations))).find_chunks(SITE, BACKUP)
    assert found == ChunkPresence(total=7, looked=0, missing=0)


def test_a_backup_that_is_not_there() -> None:
    with pytest.raises(SourceGone):
        look(MemoryStore())
