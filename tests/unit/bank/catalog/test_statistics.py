"""Tests the statistics of a bank, and how many requests they need."""

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.listing import BackupSizeCache, count_backups
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import COMMIT_VOID, CommitRecord
from cinderbank.bank.metadata.state import MAX_CATALOG_MANIFEST_BYTES
from cinderbank.bank.store.interface import TimedStore
from cinderbank.errors import Unavailable
from cinderbank.facts import BackupCount, BackupId
from tests.fakes.backups import BACKUP, NOW, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.clock import FakeClock
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.catalog.test_listing import DIGEST, add, backup_id, tombstone

COMMIT_RECORD_BYTES = 100
"""What each backup of `test_catalog.add` has stored."""


def commit_records_read(store: MemoryStore, since: int = 0) -> int:
    return sum(verb == "GET" and "/seals/" in key for verb, key in store.requests[since:])


def test_an_empty_bank() -> None:
    found = count_backups(MemoryStore(), SITE, BackupSizeCache())
    assert found.all_sites == found.our_site == BackupCount(0, 0)


def test_of_all_sites_and_of_ours() -> None:
    store = MemoryStore()
    for number in (1, 2):
        add(store, "site-a", number)
    add(store, "site-b", 7)
    tombstone(store, "site-a", 2)
    add(store, "site-a", 3, CommitRecord(COMMIT_VOID, DIGEST, 0, 0))
    store.objects["sites/site-a/seals/readme.txt"] = b"?"
    found = count_backups(store, "site-a", BackupSizeCache())
    assert found.all_sites == BackupCount(2, 2 * COMMIT_RECORD_BYTES, backup_id(7), None)
    assert found.our_site == BackupCount(1, COMMIT_RECORD_BYTES, backup_id(1), None)


def test_the_newest_one_tells_of_when_it_is() -> None:
    store = MemoryStore()
    for backup in (BACKUP, OTHER_BACKUP):
        back_up(store, sample("tr"), backup_id=backup)
    sizes = BackupSizeCache()
    found = count_backups(store, SITE, sizes)
    assert (found.our_site.newest, found.our_site.newest_snapshot_at) == (OTHER_BACKUP, NOW)
    bank_on(store).delete(SITE, OTHER_BACKUP)
    assert count_backups(store, SITE, sizes).our_site.newest == BACKUP
    store.flip(layout.manifest(SITE, BACKUP, VOLUME), 100)
    assert count_backups(store, SITE, BackupSizeCache()).our_site.newest_snapshot_at == NOW
    store.flip(layout.second_copy(layout.manifest(SITE, BACKUP, VOLUME)), 100)
    assert count_backups(store, SITE, BackupSizeCache()).our_site.newest_snapshot_at is None


def test_a_newest_one_that_can_not_be_read_is_read_once_and_one_without_its_key_again() -> None:
    def manifests_read() -> int:
        return store.requests.count(("GET", key))

    store, sizes = MemoryStore(), BackupSizeCache()
    back_up(store, sample("tr"))
    key = layout.manifest(SITE, BACKUP, VOLUME)
    store.spoil(key, store.objects[key] + b" " * MAX_CATALOG_MANIFEST_BYTES)
    before = manifests_read()
    for _ in range(2):
        assert count_backups(store, SITE, sizes).our_site.newest_snapshot_at is None
    assert manifests_read() == before + 1
    store, sizes = MemoryStore(), BackupSizeCache()
    kek = KeyEncryptionKey(bytes(range(32)))
    back_up(store, sample("tr"), keks=(kek,))
    assert count_backups(store, SITE, sizes).our_site.newest_snapshot_at is None
    keys = bank_on(store, keks=(kek,)).keys
    assert count_backups(store, SITE, sizes, keys).our_site.newest_snapshot_at == NOW


def test_a_commit_record_is_read_once_and_the_manifest_of_the_newest() -> None:
    store, sizes = MemoryStore(), BackupSizeCache()
    back_up(store, sample("tr"))
    first = count_backups(store, SITE, sizes)
    before = len(store.requests)
    assert count_backups(store, SITE, sizes) == first
    assert {verb for verb, _ in store.requests[before:]} == {"LIST"}


def test_a_bank_of_many_is_counted_at_once_and_weighed_bit_by_bit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listing, "MAX_READS_PER_COUNT", 10)
    store, sizes = MemoryStore(), BackupSizeCache()
    for number in range(25):
        add(store, SITE, number)
    weighed = []
    for _ in range(4):
        before = len(store.requests)
        found = count_backups(store, SITE, sizes)
        assert found.all_sites.backups == 25
        # The newest one's, for its manifest, is read besides: it has none here.
        assert commit_records_read(store, before) <= 10 + 1
        weighed.append(found.all_sites.stored_bytes)
    assert weighed == [None, None, 25 * COMMIT_RECORD_BYTES, 25 * COMMIT_RECORD_BYTES]
    tombstone(store, SITE, 24)
    assert count_backups(store, SITE, sizes).all_sites.stored_bytes == 24 * COMMIT_RECORD_BYTES
    assert len(sizes.known) == 24, "what is not there any more is forgotten"


def test_a_bank_that_does_not_end_is_not_listed_to_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listing, "MAX_COUNTED_BACKUPS", 20)
    store = MemoryStore()
    for number in range(25):
        add(store, SITE, number)
    found = count_backups(store, SITE, BackupSizeCache())
    assert found.all_sites == BackupCount(20, None, None, None)


def test_a_damaged_commit_record_is_a_backup_and_an_outage_is_none() -> None:
    store, sizes = MemoryStore(), BackupSizeCache()
    add(store, SITE, 1)
    store.objects[layout.commit_record(SITE, BackupId(backup_id(3)), VOLUME)] = b"not a seal"
    assert count_backups(store, SITE, sizes).all_sites.backups == 2
    add(store, SITE, 5)
    store.fail_next("GET")
    with pytest.raises(Unavailable):
        count_backups(store, SITE, sizes)


def test_a_look_at_a_slow_store_goes_on_in_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each read takes a second; a look has 20 for its commit records."""
    monkeypatch.setattr(listing, "READERS", 1)
    store, sizes, clock = MemoryStore(), BackupSizeCache(), FakeClock()
    for number in range(50):
        add(store, SITE, number)
    get = store.get

    def slow(key: str, max_bytes: int) -> bytes | None:
        clock.advance(1)
        return get(key, max_bytes)

    monkeypatch.setattr(store, "get", slow)
    known = []
    for _ in range(3):
        found = count_backups(store, SITE, sizes, commit_records=TimedStore(store, clock.now, 20))
        assert found.all_sites.backups == 50
        known.append(len(sizes.known))
    assert known == [20, 40, 50]
    assert found.all_sites.stored_bytes == 50 * COMMIT_RECORD_BYTES
