"""Tests how the lock setting of a bank is found in its commit records."""

import json

import pytest

from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.versions import LockMode
from cinderbank.cli.bank_config.newest_lock import find_newest_lock
from cinderbank.cli.init import object_lock
from tests.fakes.locked_site import DAY, LOCK, LockedSite
from tests.fakes.versioned_store import VersionedMemoryStore


def site_with(lock, days=1):
    site = LockedSite(VersionedMemoryStore(), chunks=3, lock=lock, is_encrypted=True)
    site.days(days)
    return site


def rewrite_days(store, days):
    for key in [row.key for row in store.list_keys("")]:
        if b'"cinderbank-seal"' in (body := store.get(key, 1 << 20)):
            record = json.loads(body)
            record["lock"]["days"] = days
            store.put(key, json.dumps(record).encode())


@pytest.mark.parametrize("lock", [None, LOCK, LockSetting(LockMode.GOVERNANCE, 1)])
def test_the_setting_is_that_of_the_newest_backup_in_all_banks(lock):
    older, newer = site_with(LockSetting(LockMode.COMPLIANCE, 90)), site_with(lock, days=2)
    assert find_newest_lock([older.store, newer.store, VersionedMemoryStore()]) == lock


def test_without_recorded_days_the_backups_of_one_generation_show_them():
    site = site_with(LOCK, days=10)
    rewrite_days(site.store, None)
    assert find_newest_lock([site.store]) == LOCK


def test_forged_days_do_not_exceed_the_lock():
    site = site_with(LOCK)
    rewrite_days(site.store, 3650)
    assert find_newest_lock([site.store]).days * DAY <= LOCK.max_days * DAY


def test_init_proposes_and_prints_it(capsys):
    site = site_with(LOCK)
    assert object_lock.propose([site.store], "second", is_dry_run=True) == LOCK
    assert "--lock Compliance --lock-days 30" in capsys.readouterr().err
