"""Tests a lost or damaged bank.json: it is restored with the same bank id."""

import os

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import rebuild_header
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.store import redundancy
from cinderbank.errors import Forbidden, InvalidSpec, Unavailable
from tests.fakes.backups import BACKUP, NOW, OTHER_BACKUP, READER, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("tzr", tail=9)
KEK = KeyEncryptionKey(os.urandom(32))
SECOND = layout.second_copy(layout.BANK)


def a_bank(*keks: KeyEncryptionKey) -> tuple[MemoryStore, str]:
    store = MemoryStore()
    return store, back_up(store, CONTENT, keks=keks).open().bank_id


def refused(reason: str) -> pytest.RaisesExc[InvalidSpec]:
    return pytest.raises(InvalidSpec, check=lambda error: error.reason == reason)


@pytest.mark.parametrize("lost", [layout.BANK, SECOND])
@pytest.mark.parametrize("damaged", [False, True])
def test_one_copy_is_enough_and_brings_back_the_other(lost: str, damaged: bool) -> None:
    store, bank_id = a_bank()
    whole = dict(store.objects)
    if damaged:
        store.flip(lost, 300)
    else:
        del store.objects[lost]
    left = dict(store.objects)
    assert bank_on(store, read_only=True).open().bank_id == bank_id
    assert store.objects == left
    assert bank_on(store).open().bank_id == bank_id
    assert store.objects == whole


def test_a_copy_that_can_not_be_put_back_does_not_close_the_bank() -> None:
    store, bank_id = a_bank()
    del store.objects[SECOND]
    store.fail_next("PUT", Forbidden("only our own site"))
    assert bank_on(store).open().bank_id == bank_id


@pytest.mark.parametrize("damaged", [False, True])
@pytest.mark.parametrize("keks", [[], [KEK]], ids=["plain", "encrypted"])
def test_both_copies_lost_is_no_empty_place_and_the_id_is_found_again(
    keks: list[KeyEncryptionKey], damaged: bool
) -> None:
    store, bank_id = a_bank(*keks)
    store.spoil(layout.BANK) if damaged else store.lose(layout.BANK)
    before = dict(store.objects)
    for bank in (bank_on(store), bank_on(store, read_only=True), bank_on(store, "new")):
        with refused("BankHeaderLost") as raised:
            bank.open()
        assert "`cinderbank bank repair --run`" in raised.value.message
    assert store.objects == before
    assert rebuild_header(store, NOW).bank_id == bank_id
    assert rebuild_header(store, NOW).bank_id == bank_id
    assert store.objects[layout.BANK] == store.objects[SECOND]
    bank = bank_on(store, expected_bank_id=bank_id, keks=keks)
    assert read_all(store, bank.keys) == CONTENT


@pytest.mark.parametrize("left", ["sites/", "keys/", "second/keys/"])
def test_any_object_of_a_bank_is_enough_to_make_no_new_one(left: str) -> None:
    store, _ = a_bank(KEK)
    store.objects = {key: body for key, body in store.objects.items() if key.startswith(left)}
    assert store.objects
    with refused("BankHeaderLost"):
        bank_on(store).open()


def test_an_outage_is_no_empty_place() -> None:
    for verb in ("GET", "LIST"):
        store = MemoryStore()
        store.fail_next(verb)
        with pytest.raises(Unavailable):
            bank_on(store).open()
        assert not store.objects


def test_what_is_known_from_outside_decides_when_objects_disagree() -> None:
    store, bank_id = a_bank()
    other, other_id = a_bank()
    key = layout.manifest(SITE, BACKUP, VOLUME)
    there = layout.manifest(SITE, OTHER_BACKUP, VOLUME)
    store.objects[there] = other.objects[key].replace(BACKUP.encode(), OTHER_BACKUP.encode())
    document = store.objects[there].rpartition(b',"sum"')[0] + b"}"
    store.objects[there] = document
    store.lose(layout.BANK)
    with refused("BankIdUnknown") as raised:
        rebuild_header(store, NOW)
    for part in (bank_id, other_id, "bankID", "status.bankID"):
        assert part in raised.value.message
    with refused("BankIdMismatch"):
        rebuild_header(store, NOW, READER)
    assert layout.BANK not in store.objects
    assert rebuild_header(store, NOW, bank_id).bank_id == bank_id


def test_an_encrypted_bank_without_its_keys_needs_to_be_told_its_id() -> None:
    store, bank_id = a_bank(KEK)
    for key in [key for key in store.objects if key.startswith("keys/")]:
        store.lose(key)
    store.lose(layout.BANK)
    with refused("BankIdUnknown"):
        rebuild_header(store, NOW)
    assert rebuild_header(store, NOW, bank_id).bank_id == bank_id


def test_an_empty_place_is_not_repaired() -> None:
    store = MemoryStore()
    with refused("BankNotFound"):
        rebuild_header(store, NOW)
    assert not store.objects


def test_two_copies_of_two_banks_the_first_one_counts() -> None:
    store, bank_id = a_bank()
    store.objects[SECOND] = BankHeader(READER, NOW.isoformat()).dump()
    assert bank_on(store).open().bank_id == bank_id


def test_a_new_bank_has_both_copies() -> None:
    store = MemoryStore()
    bank_on(store).open()
    assert set(store.objects) == set(redundancy.both_keys(layout.BANK))
    assert store.objects[layout.BANK] == store.objects[SECOND]
