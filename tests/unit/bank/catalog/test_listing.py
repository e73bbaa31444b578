"""Tests the list of backups in a bank."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from contextvars import copy_context
from datetime import timedelta
from itertools import islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.bank.format.records import CommitRecord, Tombstone
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.errors import Unavailable
from cinderbank.facts import BackupId, VolumeId
from cinderbank.stores import mounts
from cinderbank.stores.filesystem import FilesystemStore
from tests.fakes.backups import BACKUP, NOW, VOLUME, back_up, sample
from tests.fakes.far_store import FarStore
from tests.fakes.many_backups import commit_one, numbered
from tests.fakes.object_store import MemoryStore

DIGEST = f"sha256:{'0' * 64}"
OTHER_VOLUME = VolumeId("21111111-2222-4333-8444-555555555555")
COMMITTED = CommitRecord("OK", DIGEST, 4096, 100)


def backup_id(number: int) -> BackupId:
    """Begun `number` seconds after NOW."""
    moment = NOW + timedelta(seconds=number)
    return BackupId(f"{listing.first_id(moment)[:10]}{number:016d}")


def bank_of(numbers: list[int], site: str = "site-a", **tombstones: list[int]) -> MemoryStore:
    store = MemoryStore()
    for number in numbers:
        add(store, site, number)
    return store


def add(store: MemoryStore, site: str, number: int, commit_record: CommitRecord = COMMITTED) -> None:
    volume = VOLUME if number % 2 else OTHER_VOLUME
    store.put(layout.commit_record(site, backup_id(number), volume), commit_record.dump())


def tombstone(store: MemoryStore, site: str, number: int) -> None:
    store.put(layout.tombstone(site, backup_id(number)), Tombstone(VOLUME).dump())


@given(
    st.lists(st.tuples(st.sampled_from("ab"), st.integers(0, 40)), unique=True),
    st.lists(st.tuples(st.sampled_from("ab"), st.integers(0, 40))),
    st.integers(-1, 41),
    st.integers(-1, 41),
)
def test_commit_records_minus_tombstones_within_times(
    commit_records: list[tuple[str, int]], tombstones: list[tuple[str, int]], since: int, until: int
) -> None:
    store = MemoryStore()
    for site, number in commit_records:
        add(store, site, number)
    for site, number in tombstones:
        tombstone(store, site, number)
    wanted = BackupFilter(since=NOW + timedelta(seconds=since), until=NOW + timedelta(seconds=until))
    found = [(e.site, e.backup_id) for e in listing.list_oldest_first(store, wanted)]
    expected = {
        (site, backup_id(number)) for site, number in set(commit_records) - set(tombstones) if since <= number < until
    }
    assert set(found) == expected
    assert len(found) == len(expected)
    assert [i for _, i in found] == sorted(i for _, i in found)
    newest, more = listing.list_newest_first(store, 3, wanted)
    assert [e.backup_id for e in newest] == [i for _, i in reversed(found)][:3]
    assert more == (len(found) > 3)


def test_by_site_and_volume() -> None:
    store = bank_of([1, 2, 3])
    add(store, "site-b", 5)
    of_volume = listing.list_oldest_first(store, BackupFilter(volume_id=VOLUME))
    assert [e.backup_id for e in of_volume] == [backup_id(n) for n in (1, 3, 5)]
    assert [e.site for e in listing.list_oldest_first(store, BackupFilter(site="site-b"))] == ["site-b"]
    assert list(listing.list_oldest_first(store, BackupFilter(site="nowhere"))) == []


def test_an_entry_says_when_and_how_much() -> None:
    store = MemoryStore()
    back_up(store, sample("tz"))
    [found] = listing.list_oldest_first(store)
    assert (found.backup_id, found.volume_id, found.size_bytes) == (BACKUP, VOLUME, 8192)
    assert found.begun.year == 2025
    assert listing.begun_at("7ZZZZZZZZZ").year == 9999
    assert listing.begun_at(backup_id(7)) == NOW + timedelta(seconds=7)


def test_void_and_unreadable_commit_records_hide_nothing() -> None:
    store = bank_of([1])
    add(store, "site-a", 2, CommitRecord("VOID", DIGEST, 0, 0))
    store.put(layout.commit_record("site-a", backup_id(3), VOLUME), b"{")
    store.put("sites/site-a/seals/readme", b"?")
    store.put("sites/site-a/tombs/readme", b"?")
    add(store, "site-a", 4)
    one, broken, four = listing.list_oldest_first(store)
    assert (one.problem, four.problem) == (None, None)
    assert broken.backup_id == backup_id(3)
    assert broken.problem is not None
    assert "not JSON" in broken.problem


def test_a_store_that_fails_is_no_damage() -> None:
    store = bank_of([1])
    store.fail_next("GET")
    with pytest.raises(Unavailable):
        list(listing.list_oldest_first(store))


def test_the_first_rows_cost_no_more_than_they_need() -> None:
    store = bank_of(list(range(500)))
    before = len(store.requests)
    assert len(list(islice(listing.list_oldest_first(store), 3))) == 3
    assert len(store.requests) - before <= 7 + listing.READERS


def test_commit_records_are_read_in_parallel() -> None:
    store, count = FarStore(), 320
    for number in range(count):
        commit_one(store, numbered(number))
    for read in (lambda: list(listing.list_oldest_first(store)), lambda: listing.list_newest_first(store, count)):
        cost = store.cost(read)
        assert count < cost.requests < count + 10
        assert cost.round_trips < 20


@pytest.mark.parametrize(("file_system", "uses_threads"), [("ext4", False), ("nfs4", True)])
def test_a_directory_is_read_in_threads_only_through_a_network(
    tmp_path, monkeypatch, file_system, uses_threads
) -> None:
    (tmp_path / "mounts").write_text(f"source / {file_system} rw 0 0\n")
    monkeypatch.setattr(mounts, "PROC_MOUNTS", str(tmp_path / "mounts"))
    for key, body in bank_of([1, 2]).objects.items():
        (tmp_path / "bank" / key).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "bank" / key).write_bytes(body)
    pools = []

    def new_pool(at_once):
        pools.append(at_once)
        return ThreadPoolExecutor(at_once)

    context = copy_context()
    context.run(EXECUTOR_FACTORY.set, new_pool)
    with closing(FilesystemStore(str(tmp_path / "bank"))) as store:
        assert len(context.run(list, listing.list_oldest_first(store))) == 2
    assert bool(pools) == uses_threads
