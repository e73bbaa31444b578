"""Tests the view of a bank as it was, and the history that finds its time."""

import random
from dataclasses import replace
from datetime import timedelta
from itertools import product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import BankHeader, CommitRecord, DeclaredLock
from cinderbank.bank.history.losses import BackupIntegrity, best_recovery_time, first_damaged_backup
from cinderbank.bank.history.point_in_time import PointInTimeStore
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.store.versions import LockRetention, versions_of_keys
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.errors import Forbidden, InvalidSpec
from tests.fakes.backups import BACKUP, NOW, SITE, VOLUME, rotate_kek
from tests.fakes.locked_site import DAY, KEK, LOCK, LockedSite, lives_of, ravage
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.sweeps import sampled

HOUR = timedelta(hours=1)
both_ways = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])


STORES = ["keeps-times", "moves-times", "lists-late"]
some_stores_and_ways = pytest.mark.parametrize(
    ("is_encrypted", "store"), sampled(product((False, True), STORES), 2, unpack=True), indirect=["store"]
)


@pytest.fixture(params=STORES)
def store(request):
    return VersionedMemoryStore(moves_times=request.param != "keeps-times", lists_late=request.param == "lists-late")


def aged(store, days=15, keeps=100, **options):
    site = LockedSite(store, **options)
    for _ in range(days):
        site.days(1)
        if len(site.contents) > keeps:
            site.bank().delete(SITE, list(site.contents)[-keeps - 1])
    collect(store, SITE, site.bank().keys, GcRules(max_delete_percent=100))
    site.bank_id = site.bank().open().bank_id
    store.now += HOUR
    return site


def listed(bank):
    return [key.backup_id for key in listing.list_backup_keys(bank.store)]


def test_the_view_is_what_the_store_showed_at_each_time():
    store, rng, states = VersionedMemoryStore(), random.Random(1), []
    chunks = [layout.chunk(SITE, BACKUP, attempt, number) for attempt in (1, 2) for number in range(0, 600, 40)]
    keys = [*chunks, "a", "a/b", "a/b/c", "a/b0", "ab", "c/d"]
    asked = [("", "", ""), ("", "/", ""), ("a/", "/", ""), ("a", "", "a/b"), (chunks[0][:-13], "/", "")]

    def state(of):
        return (
            [of.get(key, 99) for key in keys],
            [of.head(key) for key in keys],
            [list(of.list_keys(*it)) for it in asked],
        )

    for _ in range(150):
        key = rng.choice(keys)
        store.put(key, rng.randbytes(rng.randrange(9))) if rng.random() < 0.6 else store.delete_many([key])
        states.append((store.now, state(store)))
    for at, then in states:
        assert state(PointInTimeStore(store, at, store.now)) == then


def test_many_versions_cost_few_listings():
    store = VersionedMemoryStore()
    keys = [layout.chunk(SITE, BACKUP, 1, number) for number in range(4000)]
    for key in (*keys, "sites/site-b/x"):
        store.put(key, key.encode())
    view = PointInTimeStore(store, store.now, store.now)
    store.delete_many(keys[:1000])
    store.requests.clear()
    assert all(view.get(key, 200) == key.encode() for key in keys)
    assert [row.key for row in view.list_keys("sites/", "/")] == ["sites/site-a/", "sites/site-b/"]
    wanted = [keys[0], keys[1], keys[3500], layout.chunk(SITE, BACKUP, 1, 5000), layout.chunk(SITE, BACKUP, 2, 0)]
    assert [len(list(versions)) for _, versions in versions_of_keys(store, wanted)] == [2, 2, 1, 0, 0]
    assert sum(verb == "VERSIONS" for verb, _ in store.requests) <= 12


def test_nothing_is_written_and_the_future_is_refused(store):
    site = aged(store, 1)
    bank, before = site.bank(at=store.now), len(store.requests)
    with pytest.raises(Forbidden, match=r"view \(`at`\) cannot be changed"):
        bank.delete(SITE, listed(bank)[0])
    with pytest.raises(Forbidden):
        bank.store.put("x", b"")
    assert {verb for verb, _ in store.requests[before:]} == {"GET", "VERSIONS"}
    assert bank.doubt_about(("shop", "data"), site.bank_id), "the past proves no absence"
    with pytest.raises(InvalidSpec, match="in the future"):
        site.bank(at=store.now + HOUR)
    with pytest.raises(InvalidSpec, match="holds no bank"):
        site.bank(at=NOW).open()


@some_stores_and_ways
def test_each_earlier_time_shows_its_backups_although_locks_were_extended_since(store, is_encrypted):
    site, times = LockedSite(store, is_encrypted=is_encrypted), []
    for _ in range(23):
        site.days(1)
        times.append(store.now + HOUR)
    for count, at in list(enumerate(times, 1))[:-1:4]:
        bank, flaws = site.bank(at=at), []
        assert listed(bank) == list(site.contents)[:count]
        tally = Checker(bank, CheckPlan(Level.FULL), lambda _: None, flaws.append).run()
        assert (tally.ok, flaws) == (count, [])


@pytest.mark.parametrize(
    ("store", "is_encrypted", "keeps"),
    sampled([(it, *each) for it in STORES for each in ((False, 100), (True, 5))], 1, unpack=True),
    indirect=["store"],
)
def test_after_the_worst_every_backup_within_its_days_comes_back(store, is_encrypted, keeps):
    site = aged(store, 50, keeps, is_encrypted=is_encrypted)
    began = store.now
    ravage(store, store.destroy, began)
    with pytest.raises(InvalidSpec, match="cinderbank bank history"):
        site.bank().open()
    lives = lives_of(site)
    at = best_recovery_time(lives)
    assert began < first_damaged_backup(lives).hit_at <= store.now and at < first_damaged_backup(lives).hit_at
    young = list(site.contents)[-30:]
    assert set(young) <= set(listed(site.bank(at=at)))
    assert all(site.read(each, at=at) == site.contents[each] for each in young)
    assert not set(list(site.contents)[:8]) & {life.key.backup_id for life in lives}, "their locks had ended"


@some_stores_and_ways
def test_what_cinderbank_does_is_no_damage(store, is_encrypted):
    store.has_own_etags = True
    site = aged(store, 12, 3, is_encrypted=is_encrypted)
    if is_encrypted:
        rotate_kek(site.bank().keys, KEK.id, new := KeyEncryptionKey(bytes(32)))
        site.options["keks"] = [new]
    for key in filter(layout.is_chunk, list(store.objects)):  # as a request that is sent twice
        store.put(key, store.objects[key])
    lives = lives_of(site)
    assert [life.fate for life in lives] == [BackupIntegrity.DELETED] * 9 + [BackupIntegrity.WHOLE] * 3
    assert first_damaged_backup(lives) is None
    assert all(site.read(it.key.backup_id, at=it.whole_at) == site.contents[it.key.backup_id] for it in lives[:9])


def test_a_thief_who_deletes_as_retention_does_and_then_destroys_the_rest(store):
    site = aged(store, 4)
    for each in site.contents:
        site.bank().delete(SITE, each)
    assert listed(site.bank(at=best_recovery_time(lives_of(site)))) == list(site.contents)
    store.now += HOUR
    store.delete_many(list(store.objects))
    assert listed(site.bank(at=best_recovery_time(lives_of(site)))) == list(site.contents)


@both_ways
def test_each_object_that_is_overwritten_is_named_with_its_time(store, is_encrypted):
    site = aged(store, 3, is_encrypted=is_encrypted)
    made = list(site.contents)[-1]
    for key in sorted({layout.first_copy(each) for each in site.needs(made)}):
        good = {each: store.objects[each] for each in (key, layout.second_copy(key)) if each in store.objects}
        began = store.now = store.now + HOUR
        for each, body in good.items():
            store.put(each, b"?" * len(body))
        life = lives_of(site)[-1]
        assert (life.fate, life.object_key, life.hit_at) == (
            BackupIntegrity.DAMAGED,
            key,
            began + timedelta(milliseconds=10),
        )
        assert site.read(made, at=life.whole_at) == site.content
        for each, body in good.items():
            store.put(each, body)
    assert {life.fate for life in lives_of(site)} == {BackupIntegrity.WHOLE}


def test_a_backup_whose_chunk_has_no_version_is_lost(store):
    site = aged(store, 1, lock=None)
    store.destroy(next(store.list_versions(layout.folder(SITE, "chunks"))))
    assert [(life.fate, life.whole_at) for life in lives_of(site)] == [(BackupIntegrity.LOST, None)]


def test_no_backup_can_be_forged_into_the_past_of_a_store_that_keeps_times():
    site = aged(store := VersionedMemoryStore(), 2)
    at, name = store.now, layout.commit_record(SITE, list(site.contents)[-1], VOLUME)
    commit_record = CommitRecord.parse(store.objects[name], name)
    forged = replace(commit_record, lock=DeclaredLock(commit_record.lock.retention, at - DAY))
    store.put(layout.commit_record(SITE, BACKUP, VOLUME), forged.dump())
    assert listed(site.bank(at=at)) == list(site.contents)


def assert_all_come_back(site, ids=None):
    site.store.now += HOUR
    at = best_recovery_time(lives_of(site))
    for each in ids or site.contents:
        assert site.read(each, at=at) == site.contents[each]
        assert site.bank(at=at).find_chunks(SITE, each).missing == 0


@pytest.mark.parametrize("part", ["sites/", "/chunks/", "seals/"])
def test_a_thief_who_moves_the_times_of_a_young_bank_but_not_of_its_header(store, part):
    site = aged(store, 1)
    for key in sorted(key for key in store.objects if part in key):
        lock = (kept := store.kept[key][0]).retention
        store.retain(kept.version, LockRetention(lock.mode, lock.until + HOUR))
        store.delete_many([key])
        store.now += timedelta(seconds=1)
    assert_all_come_back(site)


@pytest.mark.parametrize("part", ["/chunks/", "/index/"])
@pytest.mark.parametrize("deletes", [False, True])
def test_objects_that_are_hit_before_the_commit_record(store, part, deletes):
    site = aged(store, 2)
    site.change()
    site.transfer(made := site.new_id())
    for key in [key for key in store.objects if part in key]:
        store.delete_many([key]) if deletes else store.put(key, b"?" * len(store.objects[key]))
    site.commit(made)
    assert [life.fate for life in lives_of(site)] == [BackupIntegrity.DAMAGED] * 3
    assert_all_come_back(site)


@pytest.mark.parametrize("attack", ["another key", "another header", "tombstones"])
def test_attacks_that_leave_valid_objects(store, attack):
    site = aged(store, 3, is_encrypted=True)
    if attack == "another key":
        rotate_kek(site.bank().keys, KEK.id, KeyEncryptionKey(bytes(32)))
    elif attack == "another header":
        store.put(layout.BANK, BankHeader.new(store.now).dump())
    else:
        for each in site.contents:
            store.put(layout.tombstone(SITE, each), b"?")
        store.now += HOUR
        store.delete_many(list(store.objects))
    assert BackupIntegrity.WHOLE not in {life.fate for life in lives_of(site)}
    assert_all_come_back(site)


def test_old_damage_does_not_hold_the_time_back(store):
    site = aged(store, 1)
    [first] = site.contents
    store.delete_many([layout.chunk(SITE, first, 1, 0)])
    later = site.days(5)
    store.now += HOUR
    store.delete_many(list(store.objects))
    assert_all_come_back(site, later)
    lives = lives_of(site)
    assert listed(site.bank(at=best_recovery_time(lives, first_damaged_backup(lives).hit_at))) == [first]


def test_a_backup_that_cannot_be_read_does_not_hide_the_others(store):
    site, other = aged(store, 1), aged(VersionedMemoryStore(), 2, is_encrypted=True)
    for key in (key for key in other.store.objects if list(other.contents)[-1] in key):
        store.put(key, other.store.objects[key])
    assert [life.fate for life in lives_of(site)] == [BackupIntegrity.WHOLE, BackupIntegrity.UNREADABLE]


def test_a_backup_whose_commit_record_was_repaired_is_intact(store):
    site = aged(store, 1)
    store.delete_many([key for key in store.objects if "seals/" in key])
    store.now += 12 * DAY
    list(Repair(store, None, store.now, mends=True, lock=LOCK).run())
    assert [life.fate for life in lives_of(site)] == [BackupIntegrity.WHOLE]


@some_stores_and_ways
def test_a_new_bank_at_the_place_of_an_old_one(store, is_encrypted):
    aged(store, 1, is_encrypted=is_encrypted)
    store.delete_many(list(store.objects))
    site = aged(store, 12, is_encrypted=is_encrypted)
    assert [life.fate for life in lives_of(site)][1:] == [BackupIntegrity.WHOLE] * 12
    ravage(store, lambda _: None, store.now)
    assert_all_come_back(site)
