"""Tests the released functions of `bank.catalog` that today's code does not call."""

from datetime import UTC, datetime

from cinderbank.bank import catalog, layout
from cinderbank.bank.layout import CommitKey
from tests.fakes.object_store import MemoryStore

VOLUME = "11111111-1111-4111-8111-111111111111"
DAYS = [datetime(2026, 3, day, tzinfo=UTC) for day in (1, 2, 3, 4)]
KEYS = [CommitKey("here", catalog.first_id(day), VOLUME) for day in DAYS]


def test_of_site_applies_times_and_tombstones_and_ignores_the_site_of_the_filter():
    store = MemoryStore()
    for key in KEYS:
        store.put(layout.commit_record(*key), b"")
    store.put(layout.tombstone(*KEYS[2].session), b"")
    wanted = catalog.Filter("there", since=DAYS[1], until=DAYS[3])
    assert list(catalog.of_site(store, "here", wanted)) == [KEYS[1]]


def test_rank_sorts_ids_of_the_future_first():
    assert sorted(KEYS, key=lambda key: catalog.rank(key, DAYS[3])) == [KEYS[3], *KEYS[:3]]
