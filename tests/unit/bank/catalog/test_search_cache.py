"""Searches in a large bank: what they cost, and that what is kept between them never changes an answer."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing, search, search_cache, volume_listing
from cinderbank.bank.catalog import selector as catalog_selector
from cinderbank.bank.format.records import SessionIntent
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata.damage_reports import Damage, DamageReport
from cinderbank.bank.store import redundancy
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.client.catalog import from_bank
from cinderbank.errors import Unavailable
from cinderbank.facts import BackupId, BackupSelector, PointKey, SelectedBackup, SelectionFailure
from cinderbank.ports.bank import CatalogFilter
from tests.fakes.backups import NOW, SITE
from tests.fakes.large_bank import RUN, LargeBank, pvc_tags, volume_id
from tests.fakes.many_backups import BANK_ID, commit_one
from tests.sweeps import sample_and_all

BY_ID = BackupSelector(site=SITE, volume_id=volume_id(7))
BY_NAME = BackupSelector(volume_name="vol-7")
BY_PVC = BackupSelector(tags=pvc_tags(7))
every_selector = pytest.mark.parametrize("selector", [BY_ID, BY_NAME, BY_PVC], ids=["id", "name", "claim"])


class SearchedBank:
    def __init__(self, backups: int = 400, volumes: int = 50) -> None:
        self.store = LargeBank(backups, volumes)
        self.reopen()

    def reopen(self) -> None:
        self.bank = StoredBank(self.store, SITE, read_only=True, now=lambda: self.store.now)
        self.bank.open()

    def chosen(self, selector: BackupSelector) -> SelectedBackup:
        self.store.requests.clear()
        found = self.bank.select(selector)
        assert isinstance(found, SelectedBackup), found
        return found

    def refusal(self, selector: BackupSelector) -> str:
        found = self.bank.select(selector)
        assert isinstance(found, SelectionFailure), found
        return found.reason

    def add(self, volume: int, begun_before: timedelta, named: int = 7, **about: Any) -> PointKey:
        key = PointKey(SITE, BackupId(listing.first_id(self.store.now - begun_before)), volume_id(volume))
        commit_one(self.store, key, volume_name=f"vol-{named}", tags=pvc_tags(named), **about)
        return key


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> SearchedBank:
    """A bank that counts as large, and that was searched a moment ago."""
    monkeypatch.setattr(volume_listing, "SMALL_SITE_BACKUPS", 20)
    monkeypatch.setattr(volume_listing, "MAX_RANGE_BACKUPS", 30)
    found = SearchedBank()
    found.chosen(BY_NAME)
    return found


@pytest.mark.parametrize("volumes", [3000, 3])
@pytest.mark.parametrize("divisor", sample_and_all(20, 1))
def test_a_bank_of_100000_backups_costs_a_few_requests_for_each_volume(volumes: int, divisor: int) -> None:
    volumes = max(3, volumes // divisor)
    world = SearchedBank(100_000 // divisor, volumes)
    name, pvc = BackupSelector(volume_name="vol-2"), BackupSelector(tags=pvc_tags(2))
    found = world.chosen(name)
    assert (found.backup_id, found.warnings) == (world.store.newest(2).backup_id, ())
    assert world.store.requests["GET"] <= volumes + 3
    assert world.store.requests["LIST"] <= 250
    for selector in (name, pvc, BackupSelector(volume_id=volume_id(2))):
        assert world.chosen(selector).backup_id == found.backup_id
        assert world.store.requests["GET"] <= 5
        then = world.chosen(replace(selector, as_of=NOW + 10.5 * RUN))
        assert (then.snapshot_at, then.warnings) == (NOW + 10 * RUN, ())
        assert world.store.requests["GET"] <= 2 * volumes + 5
    assert world.refusal(BackupSelector(tags=pvc_tags(-1))) == "NoBackupFits"


def test_ranges_list_each_backup_once(world: SearchedBank) -> None:
    deleted = [world.store.key(number) for number in (0, 19, 20, 49, 50, 399)]
    for key in deleted:
        world.store.put(layout.tombstone(*key[:2]), b"")
    world.store.delete_many(
        [layout.commit_record(*world.store.key(100)), layout.second_copy(layout.commit_record(*world.store.key(101)))]
    )
    world.add(7, -timedelta(days=400))
    for since in (None, NOW + 3 * RUN):
        expected = list(listing.list_backup_keys(world.store, listing.BackupFilter(since=since)))
        assert sorted(volume_listing.list_site_keys(world.store, SITE, world.store.now, since)) == expected
    found = volume_listing.list_site(world.store, SITE, world.store.now)
    assert list(found.deleted) == [key.backup_id for key in deleted]
    assert sum(len(each.ids) for each in found.volumes.values()) == 395


@every_selector
def test_a_further_search_costs_the_same_few_requests_for_any_volume(
    world: SearchedBank, selector: BackupSelector
) -> None:
    assert world.chosen(selector).backup_id == world.store.newest(7).backup_id
    assert world.store.requests.total() <= 10


@every_selector
def test_a_new_backup_is_found_even_if_its_id_is_not_the_latest(world: SearchedBank, selector: BackupSelector) -> None:
    world.add(8, timedelta(minutes=1), named=8)
    world.store.now += search_cache.MAX_LISTING_AGE * 2
    world.chosen(BY_NAME)
    key = world.add(7, timedelta(minutes=30))
    assert world.chosen(selector).backup_id == key.backup_id


@every_selector
@pytest.mark.parametrize("how", ["tombstone", "seal"])
def test_a_deleted_backup_is_not_chosen(world: SearchedBank, selector: BackupSelector, how: str) -> None:
    key = world.store.newest(7)
    if how == "tombstone":
        world.store.put(layout.tombstone(*key[:2]), b"")
    else:
        redundancy.delete(world.store, [layout.commit_record(*key)])
    found = world.chosen(selector)
    assert (found.backup_id, found.warnings) == (world.store.key(307).backup_id, ())


@every_selector
@pytest.mark.parametrize("how", ["manifest", "lost", "report"])
def test_a_damaged_backup_is_skipped_with_a_warning(world: SearchedBank, selector: BackupSelector, how: str) -> None:
    key = world.store.newest(7)
    if how == "manifest":
        redundancy.put(world.store, layout.manifest(*key), b"{")
    elif how == "lost":
        redundancy.delete(world.store, [layout.manifest(*key), layout.index_part(*key, 1, 0)])
    else:
        report = DamageReport(NOW, "full", Damage(backups={SessionRef(*key[:2]): key.volume_id}))
        world.store.put(layout.scrub(SITE, key.backup_id), report.dump())
    found = world.chosen(selector)
    assert found.backup_id == world.store.key(307).backup_id
    assert [(each.reason, key.backup_id in each.message) for each in found.warnings] == [
        (catalog_selector.NEWER_SKIPPED, True)
    ]


@pytest.mark.parametrize("selector", [BY_NAME, BY_PVC], ids=["name", "claim"])
@pytest.mark.parametrize("seen_by", ["its id", "its intent", "a new listing"])
def test_another_volume_that_takes_the_name_is_noticed(
    world: SearchedBank, selector: BackupSelector, seen_by: str
) -> None:
    age = timedelta(minutes=1) if seen_by == "its id" else 3.5 * RUN
    intent = layout.intent(SITE, listing.first_id(world.store.now - age))
    if seen_by == "its intent":
        world.store.put(intent, SessionIntent(volume_id(99), ()).dump())
    assert "other volumes as listed at" in world.chosen(selector).message
    world.add(99, age)
    world.store.delete_many([intent])
    if seen_by == "a new listing":
        world.store.now += search_cache.MAX_POLL_GAP * 2
    assert world.refusal(selector) == "SelectorAmbiguous"


def test_manifests_of_many_volumes_are_kept_even_if_the_listing_is_short() -> None:
    world = SearchedBank(200, 200)
    world.chosen(BY_NAME)
    assert "as listed at" not in world.chosen(BY_PVC).message
    assert world.store.requests["GET"] == 2


def test_a_search_that_runs_out_of_time_goes_on_at_the_next_try() -> None:
    store = LargeBank(200, 200)
    bank = StoredBank(store, SITE, read_only=True, now=lambda: store.now + timedelta(seconds=store.requests["GET"] / 2))
    with pytest.raises(Unavailable) as late:
        bank.select(BY_NAME)
    assert late.value.reason == "BankTooSlow"
    found = bank.select(BY_NAME)
    assert isinstance(found, SelectedBackup) and found.backup_id == store.newest(7).backup_id


def test_a_volume_that_has_lost_its_name_is_noticed(world: SearchedBank) -> None:
    world.add(7, timedelta(minutes=1), named=77)
    assert world.refusal(BY_NAME) == "NoBackupFits"


def test_other_tags_are_not_taken_from_what_is_kept(world: SearchedBank) -> None:
    key = PointKey(SITE, BackupId(listing.first_id(world.store.now)), volume_id(7))
    commit_one(world.store, key, volume_name="vol-7", tags={"app": "db"})
    world.chosen(BY_NAME)
    assert world.chosen(replace(BY_NAME, tags={"app": "db"})).backup_id == key.backup_id


def test_a_volume_that_has_left_the_pvc_is_found_among_too_many(
    world: SearchedBank, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "MAX_MANIFESTS", 20)
    world.add(7, timedelta(minutes=1), named=77)
    assert world.chosen(BY_PVC).backup_id == world.store.newest(7).backup_id
    assert world.refusal(BackupSelector(tags=pvc_tags(-1))) == "NoBackupFits"
    assert world.bank.doubt_about(("shop", "data-7"), BANK_ID)
    assert world.bank.doubt_about(("shop", "new"), BANK_ID) == ""


def test_a_bank_beyond_the_limits_is_still_searched_by_volume_id(
    world: SearchedBank, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(volume_listing, "MAX_SITE_BACKUPS", 100)
    world.reopen()
    assert world.refusal(BY_NAME) == "SelectorTooWide"
    assert world.chosen(BY_ID).backup_id == world.store.newest(7).backup_id


def test_all_volumes_are_listed_with_their_newest_backups(world: SearchedBank) -> None:
    assert from_bank.volumes_in_bank(world.bank, None) == sorted((SITE, volume_id(each)) for each in range(50))
    history = [each.key for each in from_bank.history_in_bank(world.bank, NOW + 4.5 * RUN)]
    assert sorted(history) == [world.store.key(each) for each in (*range(50), *range(150, 250))]
    newest = StoredCatalog(world.bank).newest(CatalogFilter(1), frozenset(), world.store.now)
    assert {own[0] for own in newest.of_volumes} == set(map(world.store.newest, range(50)))


def test_the_dry_runs_of_a_small_bank_share_its_manifests() -> None:
    world = SearchedBank(backups=50, volumes=50)
    for volume in range(3):
        found = world.chosen(BackupSelector(tags=pvc_tags(volume), with_history=True))
        assert found.backup_id == world.store.newest(volume).backup_id
    assert world.store.requests["GET"] <= 6
