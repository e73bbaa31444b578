"""The newest backup of a bank, after a backup got its ID from a clock that was ahead."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing, volume_listing
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.ports.bank import CatalogFilter
from tests.fakes.backups import VOLUME, bank_on
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.catalog.test_search import BY_ID, BY_NAME, add, backup_id, minute, select

DAY = 24 * 60
JUMPS = {"400 days": 400 * DAY, "a date that has passed": 5 * DAY, "two hours": 120}
NOW = minute(6 * DAY)


def commit(store, at, *, lead=0, **about):
    """A backup of that minute, whose ID is `lead` minutes ahead."""
    store.now = minute(at) + timedelta(seconds=30)
    return add(store, at + lead, **{"snapshot_at": minute(at), **about})


@pytest.fixture(params=JUMPS.values(), ids=JUMPS)
def jumped(request):
    """A store with backups of the minutes 0, 10 and 20, and their IDs. The second one has the false date."""
    store = MemoryStore()
    bank_on(store).open()
    return store, [commit(store, 0), commit(store, 10, lead=request.param), commit(store, 20)]


def test_listings_are_in_the_real_order(jumped):
    store, ids = jumped
    entries, _ = listing.list_newest_first(store, 10, now=NOW)
    assert [each.backup_id for each in entries] == ids[::-1]
    assert minute(10) <= entries[1].begun < minute(11)
    catalog = StoredCatalog(bank_on(store)).newest(CatalogFilter(10), frozenset(), NOW)
    assert catalog.keys[0].backup_id == ids[2]
    site = volume_listing.list_site(store, "site-a", NOW)
    assert [each.backup_id for each in site.volumes[VOLUME].newest_first()] == ids[::-1]
    assert [each.backup_id for each in site.newest_first(catalog.keys[::-1])] == ids[::-1]


def test_a_period_goes_by_the_real_time(jumped):
    store, ids = jumped
    for period, expected in (({"since": minute(15)}, ids[2:]), ({"until": minute(15)}, ids[1::-1])):
        entries, _ = listing.list_newest_first(store, 10, listing.BackupFilter(**period), NOW)
        assert [each.backup_id for each in entries] == expected


def test_the_counts_name_the_newest_backup(jumped):
    store, ids = jumped
    counts = listing.count_backups(store, "site-a", listing.BackupSizeCache(), now=NOW)
    assert (counts.all_sites.newest, counts.our_site.newest_snapshot_at) == (ids[2], minute(20))


def test_a_directory_has_no_other_clock_than_ours():
    store = MemoryStore()
    bank_on(store).open()
    ids = [commit(store, 400 * DAY), commit(store, 20)]
    assert listing.count_backups(store, "site-a", listing.BackupSizeCache(), now=NOW).all_sites.newest == ids[1]
    assert listing.list_newest_first(store, 1, now=NOW)[0][0].backup_id == ids[1]


@pytest.mark.parametrize("selector", [BY_ID, BY_NAME])
def test_a_restore_takes_the_newest_backup_without_a_warning(jumped, selector):
    store, ids = jumped
    for as_of, expected in ((None, ids[2]), (minute(25), ids[2]), (minute(5), ids[0])):
        found = select(store, replace(selector, as_of=as_of), now=lambda: NOW)
        assert (found.backup_id, found.warnings) == (expected, ())


def test_a_backup_with_a_false_id_is_restored_while_it_is_the_newest():
    store = MemoryStore()
    bank_on(store).open()
    ids = [commit(store, 0), commit(store, 10, lead=400 * DAY)]
    for as_of in (None, minute(15)):
        found = select(store, replace(BY_ID, as_of=as_of), now=lambda: NOW)
        assert (found.backup_id, found.warnings) == (ids[1], ())


@pytest.mark.parametrize("is_readable", [True, False])
def test_a_backup_without_a_usable_time_is_newer_only_until_the_next_one(is_readable):
    store = MemoryStore()
    bank_on(store).open()
    commit(store, 0)
    misdated = commit(store, 10, lead=400 * DAY, snapshot_at=minute(400 * DAY))
    if not is_readable:
        store.objects[layout.manifest("site-a", misdated, VOLUME)] = b"{"
    found = select(store, BY_ID, now=lambda: NOW)
    assert (found.backup_id, [each.reason for each in found.warnings]) == (backup_id(0), ["NewerBackupPassedOver"])
    newest = commit(store, 20)
    found = select(store, BY_ID, now=lambda: NOW)
    assert (found.backup_id, found.warnings) == (newest, ())
