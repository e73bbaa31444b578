"""Tests incremental backups and garbage collection in an encrypted bank."""

import os
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.maintenance.gc import collect
from cinderbank.bank.metadata.keyring import KEY_ROTATION_SECONDS, data_key_rows
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.facts import BackupId
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import (
    BACKUP,
    CHUNK,
    IMAGE,
    NOW,
    OTHER_BACKUP,
    SITE,
    VOLUME,
    back_up,
    backup_transfer,
    bank_on,
    rotate_kek,
    sample,
)
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.data.test_round_trip import read_all

THIRD_BACKUP = BackupId("01KAPZ5J3VQ6Z0C4M8T2R7W9XY")
KEK, NEW = KeyEncryptionKey(os.urandom(32)), KeyEncryptionKey(os.urandom(32))
CONTENT = sample("tzrszt", tail=100)
CHANGED = sample("trrszt", tail=100)


def transfer(bank: StoredBank, content: bytes, backup_id: BackupId) -> int:
    """A whole backup by the real transfer; bytes of the volume that were reused."""
    glance = FakeGlance()
    glance.add(IMAGE, content, "sha512")
    bank.open_session(SITE, backup_id, VOLUME)
    work = replace(backup_transfer(content), backup_id=backup_id)
    meter = ProgressMeter(len(content), lambda progress: None)
    run_backup(work, bank, glance.api(), meter, Geometry(len(content), CHUNK, 2))
    bank.commit(SITE, backup_id, VOLUME)
    return bank.observe(SITE, backup_id).reused_bytes or 0


def later(store: MemoryStore, *keks: KeyEncryptionKey) -> StoredBank:
    """In the next epoch."""
    then = NOW + timedelta(seconds=KEY_ROTATION_SECONDS + 1)
    return bank_on(store, keks=keks, now=lambda: then)


@pytest.mark.parametrize("how", ["same epoch", "next epoch", "rotated"])
def test_an_unchanged_volume_stores_nothing_also_under_a_new_data_key(how: str) -> None:
    store = MemoryStore()
    transfer(bank_on(store, keks=[KEK]), CONTENT, BACKUP)
    bank = later(store, KEK) if how == "next epoch" else bank_on(store, keks=[KEK])
    if how == "rotated":
        assert bank.keys is not None
        rotate_kek(bank.keys, KEK.id, NEW)
        bank = bank_on(store, keks=[NEW])
    reused = transfer(bank, CONTENT, OTHER_BACKUP)
    assert reused == len(CONTENT) - 2 * CHUNK
    assert not list(store.list_keys(layout.session_chunks_prefix(SITE, OTHER_BACKUP)))
    assert read_all(store, bank.keys, backup_id=OTHER_BACKUP) == CONTENT


def test_a_plain_backup_offers_no_chunks_to_an_encrypted_one() -> None:
    store = MemoryStore()
    transfer(bank_on(store), CONTENT, BACKUP)
    bank = bank_on(store, keks=[KEK], accepts_plain=True)
    assert transfer(bank, CONTENT, OTHER_BACKUP) == 0
    assert read_all(store, bank.keys, backup_id=OTHER_BACKUP) == CONTENT


def test_a_base_that_was_deleted_and_collected_leaves_what_was_reused() -> None:
    store = MemoryStore()
    transfer(bank_on(store, keks=[KEK]), CONTENT, BACKUP)
    bank = later(store, KEK)
    assert transfer(bank, CHANGED, OTHER_BACKUP) > 0
    bank.delete(SITE, BACKUP)
    report = collect(store, SITE, bank.keys)
    assert report.refusal is None
    assert read_all(store, bank.keys, backup_id=OTHER_BACKUP) == CHANGED
    assert not bank.observe(SITE, BACKUP).manifest
    # Both data keys stay: reused chunks are under the first one.
    assert len(data_key_rows(store)) == 2


def test_without_a_key_nothing_is_collected() -> None:
    store = MemoryStore()
    back_up(store, CONTENT, keks=[KEK])
    back_up(store, CHANGED, backup_id=OTHER_BACKUP, keks=[KEK])
    bank_on(store).delete(SITE, BACKUP)
    before = dict(store.objects)
    for keys in (None, bank_on(store, keks=[NEW]).keys):
        report = collect(store, SITE, keys)
        assert report.refusal is not None
        assert report.refusal.reason in ("BankKeyMissing", "BankKeyWrong")
        assert store.objects == before
    assert collect(store, SITE, bank_on(store, keks=[KEK]).keys).refusal is None
    assert read_all(store, bank_on(store, keks=[KEK]).keys, backup_id=OTHER_BACKUP) == CHANGED


def test_a_lost_data_key_is_no_damage_and_nobody_is_told_to_delete() -> None:
    """All is intact once `keys/` is back, from a copy or from versions of the store."""
    store = MemoryStore()
    back_up(store, CONTENT, keks=[KEK])
    back_up(store, CHANGED, backup_id=OTHER_BACKUP, keks=[KEK])
    bank_on(store).delete(SITE, BACKUP)
    lost = {key: body for key, body in store.objects.items() if "keys/" in key}
    for key in lost:
        del store.objects[key]
    before = dict(store.objects)
    bank = bank_on(store, keks=[KEK])
    [verdict] = verdicts(bank)
    assert verdict.outcome is CheckOutcome.UNCHECKED
    report = collect(store, SITE, bank.keys)
    assert report.freed_objects == 0
    for message in (verdict.problem, *(kept.message for kept in report.kept)):
        assert "until then delete nothing" in message
        assert "bank delete" not in message
    store.objects.update(lost)
    assert before.keys() <= store.objects.keys()
    assert [each.outcome for each in verdicts(bank_on(store, keks=[KEK]))] == [CheckOutcome.OK]
    assert read_all(store, bank_on(store, keks=[KEK]).keys, backup_id=OTHER_BACKUP) == CHANGED


def test_a_lost_data_key_of_reused_chunks_only_is_no_damage_either() -> None:
    """Neither manifest nor new chunks are under the second of three data keys."""
    store = MemoryStore()
    transfer(bank_on(store, keks=[KEK]), CONTENT, BACKUP)
    first = {key for key in store.objects if "keys/" in key}
    transfer(later(store, KEK), sample("rztszt", tail=100), OTHER_BACKUP)
    second = {key for key in store.objects if "keys/" in key} - first
    then = NOW + 2 * timedelta(seconds=KEY_ROTATION_SECONDS + 1)
    last = bank_on(store, keks=[KEK], now=lambda: then)
    assert transfer(last, sample("rztszs", tail=100), THIRD_BACKUP) > 0
    lost = {key: store.objects.pop(key) for key in second}
    found = verdicts(bank_on(store, keks=[KEK]))
    assert [each.outcome for each in found] == [CheckOutcome.OK, CheckOutcome.UNCHECKED, CheckOutcome.UNCHECKED]
    assert all("until then delete nothing" in each.problem for each in found[1:])
    store.objects.update(lost)
    assert {each.outcome for each in verdicts(bank_on(store, keks=[KEK]))} == {CheckOutcome.OK}


def verdicts(bank: StoredBank) -> list[CheckVerdict]:
    found: list[CheckVerdict] = []
    Checker(bank, CheckPlan(Level.FULL), on_verdict=found.append).run()
    return found
