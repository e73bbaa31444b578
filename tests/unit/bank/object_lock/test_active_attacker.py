"""Tests that the runbook holds against a thief who is at work while backups are still being made."""

import uuid
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial
from itertools import count, product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.history.losses import BackupIntegrity, BankHistory, best_recovery_time
from cinderbank.bank.history.point_in_time import FirstVersionView
from cinderbank.bank.maintenance.defects import DefectKind
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.damage_reports import report_drill
from cinderbank.bank.metadata.keyring import add_kek, check_keys
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.versions import LockMode
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec
from cinderbank.facts import BackupSelector
from tests.fakes.backups import SITE, VOLUME, rotate_kek
from tests.fakes.locked_site import DAY, KEK, LOCK, LockedSite, lives_of, ravage
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.sweeps import sampled

HOUR = timedelta(hours=1)
GOVERNANCE = replace(LOCK, mode=LockMode.GOVERNANCE)
OTHER_KEK = KeyEncryptionKey(bytes(32))
both_stores = pytest.mark.parametrize("is_ceph", [False, True], ids=["minio", "ceph"])


def new_site(is_ceph=False, **options):
    return LockedSite(VersionedMemoryStore(moves_times=is_ceph, lists_late=is_ceph), 3, is_encrypted=True, **options)


def attack(store, how, part):
    keys = [key for key in store.objects if part in key]
    if how == "retire":
        redundancy.put(store, layout.retired_key(KEK.id), b"?")
    if how in ("delete", "retire"):
        store.delete_many(keys)
        return
    for key in keys:
        store.put(key, BankHeader.new(store.now).dump() if how == "replace" else b"?" * len(store.objects[key]))
        for older in store.kept[key][1:] if how == "supplant" else ():
            store.destroy(older.version)


def left_out(site):
    return BankHistory(FirstVersionView(site.store), [KEK]).left_out(lives := lives_of(site), best_recovery_time(lives))


def is_readable(site, backup_id):
    with suppress(CinderbankError):
        return site.read(backup_id) == site.content
    return False


def assert_the_runbook_gives(site, backup_id, weaker_kek_ids=()):
    """After the worst, on the last day of its lock. A check may report the locks of `weaker_kek_ids` only."""
    site.store.now += LOCK.days * DAY
    ravage(site.store, site.store.destroy, site.store.now)
    bank, flaws = site.bank(at=(at := best_recovery_time(lives_of(site)))), []
    assert check_keys(bank.store, bank.keys).encrypted
    assert bank.select(BackupSelector(volume_id=VOLUME, require_verified=True)).backup_id == backup_id
    assert site.read(backup_id, at=at) == site.content
    for level in (Level.EXISTENCE, Level.FULL):
        assert Checker(bank, CheckPlan(level, backup_id=backup_id), lambda _: None, flaws.append).run().ok == 1
    assert [flaw for flaw in flaws if flaw.kind is DefectKind.LOCK and not flaw.key.endswith(weaker_kek_ids)] == []


def back_up_under(site, attacks, before_request):
    """Returns the id if the backup was completed, and the number of requests."""
    operator, store, numbers = site.bank(), site.store, count()
    operator.previous(SITE, VOLUME)  # it keeps the header and the keys in memory
    site.change()

    def strike(*_):
        if next(numbers) == before_request:
            attacks()

    store.before_request, made = strike, site.new_id()
    try:
        site.transfer(made)
        operator.commit(SITE, made, VOLUME)
    except CinderbankError:
        made = None
    store.before_request = lambda *_: None
    return made, next(numbers)


def completed_under(make_site, how, part, step):
    """Yield site and id of each backup that completes although the thief strikes before one of its requests."""
    undisturbed, requests = back_up_under(make_site(), None, None)
    completed = 0
    for number in range(requests - 1, -1, -step):
        site = make_site()
        if made := back_up_under(site, partial(attack, site.store, how, part), number)[0]:
            completed += 1
            yield site, made
    assert undisturbed and completed


STRIKES = [
    *((how, part) for how in ("delete", "overwrite") for part in ("keys/", "bank.json", "/chunks/", "a/backups/")),
    ("retire", "keys/"),
    ("replace", "bank.json"),
]


@pytest.mark.parametrize(
    ("is_ceph", "how", "part"),
    sampled([(is_ceph, *each) for is_ceph in (False, True) for each in STRIKES], 3, unpack=True),
)
@pytest.mark.parametrize("step", [11, pytest.param(1, marks=pytest.mark.nightly)])
def test_a_backup_that_completes_comes_back_whenever_the_thief_has_struck(is_ceph, how, part, step):
    def site_in_a_new_generation():
        site = new_site(is_ceph)
        site.days(1)
        site.store.now += 20 * DAY
        return site

    for site, made in completed_under(site_in_a_new_generation, how, part, step):
        assert (lives_of(site)[-1].fate is BackupIntegrity.WHOLE) == is_readable(site, made)
        assert_the_runbook_gives(site, made)


MODES = {
    "first in compliance": (GOVERNANCE, LOCK, 0),
    "second in compliance": (GOVERNANCE, LOCK, 1),
    "first in governance": (LOCK, GOVERNANCE, 0),
}
STRIKES_BETWEEN_MODES = [
    *product(("delete", "overwrite"), ("keys/", "bank.json")),
    ("replace", "bank.json"),
    ("overwrite", "/chunks/"),
]


@pytest.mark.parametrize(
    ("modes", "is_ceph", "how", "part"),
    sampled(
        [(modes, is_ceph, *each) for modes in MODES for is_ceph in (False, True) for each in STRIKES_BETWEEN_MODES],
        4,
        unpack=True,
    ),
)
@pytest.mark.parametrize("step", [23, pytest.param(1, marks=pytest.mark.nightly)])
def test_a_thief_who_strikes_while_locks_of_the_other_mode_last(is_ceph, modes, how, part, step):
    before, after, days = MODES[modes]

    def site_with_a_new_mode():
        site = new_site(is_ceph, lock=before)
        site.days(1)
        site.options["lock"] = after
        site.days(days)
        site.store.now += 20 * DAY
        return site

    for site, made in completed_under(site_with_a_new_mode, how, part, step):
        if after == LOCK:
            site.store.end_governance()
        assert_the_runbook_gives(site, made)


@pytest.mark.parametrize("before", [None, LOCK], ids=["never locked", "locks have ended"])
@pytest.mark.parametrize("part", ["keys/", "bank.json"])
@pytest.mark.parametrize("step", [13, pytest.param(1, marks=pytest.mark.nightly)])
def test_a_thief_who_leaves_only_his_own_version_of_what_has_no_lock_yet(before, part, step):
    def site_without_locks():
        site = new_site(lock=before)
        site.days(1)
        site.options["lock"] = LOCK
        site.store.now += 50 * DAY
        return site

    for site, made in completed_under(site_without_locks, "supplant", part, step):
        assert_the_runbook_gives(site, made)


@pytest.mark.parametrize("who_locks", ["transfer", "seal"])
@pytest.mark.parametrize("number", range(3), ids=["hashes", "borrowed chunks", "new chunks"])
def test_no_lock_is_claimed_without_each_data_key_that_the_backup_needs(who_locks, number):
    site = new_site(lock=None)
    for _ in range(3):
        site.store.now += 91 * DAY
        site.content = site.rng.randbytes(len(site.content)) if len(site.contents) == 1 else site.content
        site.days(1)
    data_key, operator, made = sorted(list_keys(site.store).wrapped)[number], site.bank(lock=LOCK), site.new_id()
    operator.writing_keys().data_key(bytes.fromhex(data_key))  # it keeps the key in memory

    def strike(_, verb, key):
        if verb == "PUT" and key == layout.index_part(SITE, made, VOLUME, 1, 0):
            attack(site.store, "supplant", data_key)

    site.store.before_request, site.options["lock"] = strike, LOCK if who_locks == "transfer" else None
    with pytest.raises(DataCorrupt, match=f"keys/{data_key}/ .*overwritten or deleted"):
        site.transfer(made)
        operator.commit(SITE, made, VOLUME)
    assert state.read_commit(site.store, SITE, made) is None


@pytest.mark.parametrize(("before", "after"), [(GOVERNANCE, LOCK), (LOCK, GOVERNANCE)])
@pytest.mark.parametrize("work", ["key replaced", "key wrapped again", "header rebuilt"])
def test_work_on_the_keys_just_before_a_change_of_the_mode_is_not_taken_for_a_thief(before, after, work):
    site = new_site(lock=before)
    site.days(1)
    site.store.now += 20 * DAY
    if work == "key replaced":
        rotate_kek(site.bank().keys, KEK.id, OTHER_KEK)
        site.options["keks"] = [OTHER_KEK]
    elif work == "key wrapped again":
        add_kek(site.bank().keys, OTHER_KEK)
        attack(site.store, "delete", KEK.id)
        add_kek(site.bank(keks=[OTHER_KEK]).keys, KEK)
    else:
        redundancy.put(site.store, layout.BANK, replace(site.bank().open(), created=site.store.now.isoformat()).dump())
    site.options["lock"] = after
    site.back_up()
    assert_the_runbook_gives(site, site.back_up())


@pytest.mark.parametrize("part", ["keys/", "bank.json"])
def test_no_lock_is_claimed_for_what_has_no_version_left(part):
    site = new_site(lock=None)
    site.transfer(made := site.new_id())
    operator = site.bank(lock=LOCK)
    operator.observe(SITE, made)
    for version in [each for each in site.store.list_versions("") if part in each.key]:
        site.store.destroy(version)
    with pytest.raises(DataCorrupt, match="deleted before it could be locked"):
        operator.commit(SITE, made, VOLUME)
    assert state.read_commit(site.store, SITE, made) is None


@both_stores
def test_one_copy_of_a_key_is_hit_days_before_the_other(is_ceph):
    site = new_site(is_ceph)
    site.days(1)
    attack(site.store, "overwrite", "second/keys/")
    *_, made = site.days(3)
    attack(site.store, "delete", "keys/")
    assert {life.fate for life in lives_of(site)} == {BackupIntegrity.DAMAGED}
    assert_the_runbook_gives(site, made)


def test_a_lost_data_key_damages_just_the_backups_that_need_it():
    site = new_site()
    for number in range(3):
        site.store.now += 91 * DAY
        site.content = site.rng.randbytes(len(site.content)) if number == 1 else site.content
        site.days(1)
    attack(site.store, "delete", sorted(list_keys(site.store).wrapped)[1])
    site.days(1)
    assert [life.fate for life in lives_of(site)] == [
        BackupIntegrity.WHOLE,
        BackupIntegrity.DAMAGED,
        BackupIntegrity.DAMAGED,
        BackupIntegrity.WHOLE,
    ]


@both_stores
@pytest.mark.parametrize("before", [LOCK, GOVERNANCE])
def test_the_key_in_the_safe_opens_the_past_although_it_was_overwritten_long_ago(is_ceph, before):
    site = new_site(is_ceph, lock=before)
    site.days(1)
    add_kek(site.bank().keys, OTHER_KEK)
    attack(site.store, "overwrite", OTHER_KEK.id)
    site.store.now += 25 * DAY
    site.options["lock"] = LOCK
    [made] = site.days(1)
    site.options["keks"] = [OTHER_KEK]
    assert_the_runbook_gives(site, made, (OTHER_KEK.id,) if before == GOVERNANCE else ())


@both_stores
def test_a_report_of_damage_that_the_thief_adds_does_not_hide_the_newest_backup(is_ceph):
    site = new_site(is_ceph)
    _, made = site.days(2)
    site.store.now += HOUR
    report_drill(site.store, SITE, str(uuid.uuid4()), layout.CommitKey(SITE, made, VOLUME), site.store.now)
    site.store.now += HOUR
    site.store.delete_many(list(site.store.objects))
    assert site.bank(at=best_recovery_time(lives_of(site))).select(BackupSelector(volume_id=VOLUME)).backup_id == made


@pytest.mark.parametrize("wipes", [False, True])
def test_a_volume_that_was_deleted_before_the_last_backup_of_another_is_named(wipes):
    site = new_site()
    other = LockedSite(site.store, is_encrypted=True, volume_id=str(uuid.UUID(int=7)))
    for each in site.days(2):
        site.bank().delete(SITE, each)
    other.bank().delete(SITE, other.days(1)[0])
    other.days(1)
    if wipes:
        site.store.delete_many(list(site.store.objects))
    [life] = left_out(site)
    assert site.read(life.key.backup_id, at=life.whole_at) == site.content


def test_a_data_key_that_was_wrapped_again_is_not_lost():
    site = new_site()
    site.days(1)
    add_kek(site.bank().keys, OTHER_KEK)
    attack(site.store, "delete", KEK.id)
    add_kek(site.bank(keks=[OTHER_KEK]).keys, KEK)
    assert [life.fate for life in lives_of(site)] == [BackupIntegrity.WHOLE]


def test_a_volume_whose_commit_record_was_repaired_after_the_last_backup_is_named():
    site = new_site()
    _, made = site.days(2)
    site.store.now += HOUR
    commit_records = {key: body for key, body in site.store.objects.items() if f"seals/{made}" in key}
    site.store.delete_many(list(commit_records))
    LockedSite(site.store, is_encrypted=True, volume_id=str(uuid.UUID(int=7))).days(1)
    site.store.now += HOUR
    for key, body in commit_records.items():
        site.store.put(key, body)
    site.store.delete_many(list(site.store.objects))
    [life] = left_out(site)
    assert site.read(life.key.backup_id, at=life.whole_at) == site.content


def test_the_key_of_a_later_bank_at_the_same_place_does_not_open_the_past():
    site = new_site()
    site.days(1)
    at = site.store.now
    site.store.delete_many(list(site.store.objects))
    site.options["keks"] = [OTHER_KEK]
    site.days(1)
    bank = site.bank(at=at)
    with pytest.raises(InvalidSpec, match=f"is opened by key.*{KEK.id}"):
        check_keys(bank.store, bank.keys)


def test_the_first_backup_of_a_site_whose_clock_is_slow():
    site = new_site(now=lambda: site.store.now - timedelta(minutes=2))
    site.bank().open()
    site.store.now += timedelta(seconds=90)
    assert_the_runbook_gives(site, site.back_up())


def test_a_key_that_the_thief_adds_to_a_plain_bank_does_not_close_its_past():
    site = LockedSite(VersionedMemoryStore(), 3)
    [made] = site.days(1)
    site.bank(keks=[OTHER_KEK]).writing_keys()
    bank = site.bank(at=site.store.now)
    with pytest.raises(InvalidSpec, match=r"never had a key.*configuration file.*--bucket-time") as refused:
        check_keys(bank.store, bank.keys)
    assert refused.value.reason == "BankKeyMissing"
    assert (
        bank.select(BackupSelector(volume_id=VOLUME)).backup_id == made and site.read(made, at=bank.at) == site.content
    )
