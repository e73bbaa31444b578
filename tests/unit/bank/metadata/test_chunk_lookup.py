"""Looks up objects in listings: the answers, and how many requests they take."""

import random

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.chunk_presence import MAX_OPEN_LISTINGS, ChunkListing
from cinderbank.errors import Unavailable
from tests.fakes.backups import BACKUP, SITE
from tests.fakes.far_store import FarStore
from tests.scale.aged_bank import backup_id

SESSION = SessionRef(SITE, BACKUP)
FIRST, SECOND, THIRD = (AttemptRef(*SESSION, attempt) for attempt in (1, 2, 3))


def store_with(numbers: dict[AttemptRef, range]) -> FarStore:
    store = FarStore()
    for ref, of_attempt in numbers.items():
        for number in of_attempt:
            store.put(layout.chunk(*ref, number), bytes(1 + number % 7))
    store.requests.clear()
    return store


@pytest.mark.parametrize("prefetched", [False, True])
def test_a_group_is_asked_in_any_order_and_each_page_is_listed_once(prefetched: bool) -> None:
    numbers = {FIRST: range(5, 900, 3), SECOND: range(2500), THIRD: range(2400, 2500)}
    store, chance = store_with(numbers), random.Random(1)
    listing = ChunkListing(store)
    listing.prefetch([SESSION] * 2 * prefetched)
    for start in range(0, 2600, 64):
        for ref in numbers:
            listing.size_of(ref, start)
        sent = len(store.requests)
        for number in chance.sample(2 * list(range(start, start + 64)), 128):
            for ref, stored in numbers.items():
                assert listing.size_of(ref, number) == (1 + number % 7 if number in stored else None)
        assert len(store.requests) == sent
    assert len(store.requests) == 5 - prefetched
    assert (listing.size_of(FIRST, 5), listing.size_of(SECOND, 1), listing.size_of(THIRD, 0)) == (6, 2, None)
    assert len(store.requests) == 6 - prefetched, "only a long listing begins again"


def test_a_thousand_sessions_are_listed_once_and_side_by_side() -> None:
    refs = [AttemptRef(SITE, backup_id(0, day), 1) for day in range(1000)]
    store = store_with({ref: range(day, 3000, 1000) for day, ref in enumerate(refs)})
    listing = ChunkListing(store)

    def look() -> None:
        listing.prefetch(ref.session for ref in refs)
        assert all(listing.size_of(refs[number % 1000], number) for number in range(3000))

    assert store.cost(look) == (1000, -(-1000 // MAX_OPEN_LISTINGS))


def test_an_outage_is_no_answer() -> None:
    store = store_with({FIRST: range(3)})
    listing = ChunkListing(store)
    for ask in (lambda: listing.prefetch([SESSION]), lambda: listing.size_of(FIRST, 1)):
        store.fail_next("LIST")
        with pytest.raises(Unavailable):
            ask()
    assert listing.size_of(FIRST, 1) == 2


def test_a_header_is_read_once() -> None:
    store = FarStore()
    for number in range(20):
        key = layout.chunk(*FIRST, number)
        store.put(key, Envelope().encode(b"data", key))
    store.archive("/chunks/", readable=True)
    store.archive(layout.chunk(*FIRST, 7))
    listing = ChunkListing(store)
    for number in [*range(19, 9, -1), *range(20), *range(20)]:
        assert listing.may_reuse_object(FIRST, number, len(store.objects[key]), None) == (number != 7)
    assert sum(verb == "GET" for verb, _ in store.requests) == 20


@pytest.mark.parametrize(("first", "end"), [(0, None), (0, 4), (4, 8), (8, None), (20, 30)])
def test_a_window_of_a_session_has_the_chunks_of_all_attempts(first: int, end: int | None) -> None:
    numbers = {FIRST: range(3), SECOND: range(10), THIRD: range(6, 12)}
    found = [row[:2] for row in state.session_chunks(store_with(numbers), SESSION, first, end)]
    assert found == [(ref.attempt, n) for ref, stored in numbers.items() for n in stored if first <= n < (end or 99)]
