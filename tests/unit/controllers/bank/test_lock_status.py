"""Statuses show the lock that a commit record states, and a BackupBank with `at` marks and deletes nothing."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from cinderbank.api.view import RecoveryPoint
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.versions import LockMode
from cinderbank.facts import JobAbsent
from tests.fakes.backups import BACKUP, NOW, SITE, back_up, bank_on, sample
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.unit.controllers.bank import test_catalog_sync, test_copies, test_lost_backups
from tests.unit.controllers.bank.test_lost_backups import house  # noqa: F401
from tests.unit.controllers.policy import test_reconciler
from tests.unit.policy import test_adoption
from tests.unit.test_one_backup import cluster, store  # noqa: F401

LOCK = LockSetting(LockMode.COMPLIANCE, 30)


def locked_until(found):
    return bank_on(found).observe(SITE, BACKUP).locked_until


def past(site=SITE, now=NOW):
    """A bank as it was when it had no backup yet."""
    found = VersionedMemoryStore()
    bank_on(found, site).open()
    return bank_on(found, site, at=found.now, now=lambda: max(now, found.now))


@pytest.mark.parametrize("lock", [LOCK, None])
def test_a_recovery_point_has_the_lock_also_if_an_earlier_release_wrote_it(lock):
    points = test_catalog_sync.SyncedBank()
    points.store = VersionedMemoryStore()
    back_up(points.store, sample("trs"), lock=lock)
    points.sync()
    [raw] = points.api.objects.values()
    until = RecoveryPoint(raw).status.locked_until
    assert until == locked_until(points.store)
    assert until >= NOW + timedelta(days=30) if lock else until is None

    raw["status"] = {name: value for name, value in raw["status"].items() if name not in ("lockedUntil", "revision")}
    points.sync()
    [again] = points.api.objects.values()
    assert (again["metadata"]["uid"], RecoveryPoint(again).status.locked_until) == (raw["metadata"]["uid"], until)
    points.api.requests.clear()
    points.sync()
    assert [verb for verb, _ in points.api.requests] == ["LIST"]


def test_copy_to_a_bank_of_the_past_says_why_nothing_is_copied():
    copies = test_copies.CopyingBank(test_copies.OLD)
    opened = copies.open_bank
    copies.context.open_bank = lambda at, name: opened(at, name) if name == "main" else SimpleNamespace(bank=past())
    copies.runs.reconcile(test_lost_backups.key_of(copies.raw), copies.raw)
    assert (copies.raw["status"]["copies"]["reason"], copies.facts) == ("BankReadOnly", JobAbsent())


@pytest.mark.parametrize(
    ("at", "shown"), [("2026-11-22T12:00:00Z", test_lost_backups.READY), (None, ("False", "BackupGone"))]
)
def test_a_backup_that_is_younger_than_at_is_not_lost(house, at, shown):  # noqa: F811
    house.api.objects[test_lost_backups.BANK]["spec"] |= {"at": at, "validation": {"interval": "24h"}}
    house.context.open_bank = lambda *_: SimpleNamespace(bank=past())
    assert house.sync() == shown


def test_a_policy_with_a_bank_of_the_past_finds_nothing_lost_and_deletes_nothing():
    policies = test_reconciler.PolicyOperator(retention={"keepLast": 3})
    policies.days(3)
    kept, bank = test_reconciler.remaining(policies), past("a", policies.clock.now())
    # It has the newest backups, so nothing else would stop retention.
    bank.observe = policies.open_bank("team", "main").bank.observe
    policies.context.open_bank = lambda *_: SimpleNamespace(bank=bank, spec=SimpleNamespace(cluster_bank=None))
    policies.change(retention={"keepLast": 1})
    policies.clock.advance(test_reconciler.HOUR)
    policies.settle()
    assert test_reconciler.remaining(policies) == kept
    assert policies.condition("Ready") == ("False", "BankReadOnly")

    del bank.observe
    policies.clock.advance(test_reconciler.HOUR)
    policies.settle()
    assert test_reconciler.remaining(policies) == kept
    assert "BackupLost" not in str(policies.status["conditions"])


@pytest.mark.parametrize("is_past", [True, False])
def test_a_policy_adopts_nothing_from_the_past(is_past):
    policies = test_adoption.rebuilt(adopt="Prune")
    policies.store = VersionedMemoryStore()
    policies.store.now = policies.clock.now() - timedelta(hours=1)
    bank_on(policies.store, "a").open()
    test_adoption.stored(policies, -1)
    bank = bank_on(policies.store, "a", at=policies.store.now if is_past else None, now=policies.clock.now)
    policies.context.open_bank = lambda *_: SimpleNamespace(bank=bank)
    policies.settle()
    assert len(policies.children()) == (0 if is_past else 1)
