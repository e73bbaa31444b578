"""Finds the Object Lock setting with which a bank is written, from its commit records. Needs no encryption key."""

import heapq
from collections.abc import Sequence
from contextlib import suppress

from cinderbank.bank.catalog.listing import list_backup_keys
from cinderbank.bank.format.records import DeclaredLock
from cinderbank.bank.metadata import state
from cinderbank.bank.object_lock.locks import GENERATION_DAYS, MAX_LOCK_DAYS, TRANSFER_MARGIN, LockSetting
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import DataCorrupt

MAX_RECORDS = 30


def find_newest_lock(stores: Sequence[ObjectStore]) -> LockSetting | None:
    """Return the setting of the newest backup in these banks; None if it is not locked. Raises the store's errors."""
    declared = _newest_declarations(stores)
    if not declared or declared[0] is None:
        return None
    newest = declared[0]
    mode, max_days = newest.retention.mode, _max_days(newest)
    if newest.days:
        # Anybody who can write to the bank can forge the number, so it must fit the lock. A transfer takes up a day.
        days = min(newest.days, max_days + TRANSFER_MARGIN.days)
    else:
        # Version 0.6.0 recorded only the end of the lock, which is rounded up to that of a generation. The backup that
        # was made last in a generation comes closest to the setting. A much shorter lock had another setting.
        estimates = (_max_days(each) for each in declared if each and each.retention.mode is mode)
        days = min(each for each in estimates if each > max_days - GENERATION_DAYS)
    return LockSetting(mode, min(max(days, 1), MAX_LOCK_DAYS))


def _max_days(lock: DeclaredLock) -> int:
    return (lock.retention.until - lock.since - TRANSFER_MARGIN).days


def _newest_declarations(stores: Sequence[ObjectStore]) -> list[DeclaredLock | None]:
    """Return the lock of each of the newest backups, newest first."""
    listed = ((key, store) for store in stores for key in list_backup_keys(store))
    found = []
    for key, store in heapq.nlargest(MAX_RECORDS, listed, key=lambda pair: pair[0].backup_id):
        with suppress(DataCorrupt):  # a damaged record says nothing about the setting
            if committed := state.read_ok_commit(store, *key):
                found.append(committed.commit_record.lock)
    return found
