"""Tests that the thief of a removed key-encryption key (KEK) can read no new backup.

He knows every data key that it opened, has a copy of everything that was ever stored under `keys/`, and can still write
and delete objects in the bucket.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import HEADER_BYTES, Header, is_envelope
from cinderbank.bank.format.crypto import RETIRED_NAME, DataKey, KeyEncryptionKey, WrappedKey, list_keys, unwrap
from cinderbank.bank.format.records import to_json
from cinderbank.bank.metadata.keyring import KEY_ROTATION_SECONDS, Keyring, add_kek, check_keys, remove_kek
from cinderbank.bank.store import redundancy
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec
from tests.fakes.backups import BACKUP, NOW, OTHER_BACKUP, back_up, bank_on, rotate_kek, sample
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("tzrs", tail=99)


@dataclass
class Theft:
    """A bank with one backup; the thief has `stolen`, the operator goes on with `new`."""

    store: MemoryStore = field(default_factory=MemoryStore)
    stolen: KeyEncryptionKey = field(default_factory=lambda: KeyEncryptionKey(os.urandom(32)))
    new: KeyEncryptionKey = field(default_factory=lambda: KeyEncryptionKey(os.urandom(32)))
    known: dict[bytes, DataKey] = field(default_factory=dict)
    copies: list[dict[str, bytes]] = field(default_factory=list)

    def __post_init__(self) -> None:
        back_up(self.store, CONTENT, keks=[self.stolen])
        self.bank_id = bank_on(self.store).open().bank_id
        self.store.after_request = self._watch
        rotate_kek(self.key_ring(self.stolen), self.stolen.id, self.new)
        self.store.after_request = lambda count, verb, key: None

    def key_ring(self, *keks: KeyEncryptionKey) -> Keyring:
        found = bank_on(self.store, keks=keks).keys
        assert found is not None
        return found

    def _watch(self, count: int, verb: str, key: str) -> None:
        """He reads all that lies under `keys/` after each request of the administrator."""
        if verb not in ("PUT", "DELETE") or "keys/" not in key:
            return
        at_keys = {key: body for key, body in self.store.objects.items() if "keys/" in key}
        self.copies.append(at_keys)
        there = MemoryStore()
        there.objects = dict(at_keys)
        for name in list_keys(there).wrapped:
            found = unwrap(there, self.bank_id, name, self.stolen)
            if found is not None:
                self.known[found.id] = found

    def at_keys(self) -> list[str]:
        return [key for key in self.store.objects if "keys/" in key]

    def plant(self, milliseconds: int) -> DataKey:
        """A data key of his own, as the stolen KEK wraps it."""
        made = DataKey.new(self.bank_id, milliseconds)
        self.known[made.id] = made
        key = layout.wrapped_key(made.id.hex(), self.stolen.id)
        redundancy.put(self.store, key, WrappedKey.make(made, self.stolen).dump())
        return made

    def reads(self, key: str) -> bool:
        """Whether he can decrypt this object."""
        body = self.store.objects[key]
        header = Header.parse(body, key)
        data_key = self.known.get(header.data_key_id)
        if data_key is None:
            return False
        place = layout.first_copy(key)
        return data_key.decrypt(body[HEADER_BYTES:], body[:HEADER_BYTES], header.nonce, place) is not None

    def assert_learns_nothing(self, *operator_has: KeyEncryptionKey, **options: object) -> None:
        """The operator makes a backup, with or without the thief between any two of its requests."""
        back_up(self.store, CONTENT, backup_id=OTHER_BACKUP, keks=operator_has, **options)
        written = [key for key in self.store.objects if OTHER_BACKUP in key]
        committed = [key for key in written if is_envelope(self.store.objects[key])]
        assert len(committed) > 4
        assert not [key for key in committed if self.reads(key)]
        assert read_all(self.store, self.key_ring(self.new), backup_id=OTHER_BACKUP) == CONTENT


def delete_the_new_data_key(theft: Theft) -> None:
    newest = max(list_keys(theft.store).wrapped)
    theft.store.delete_many([key for key in theft.at_keys() if newest in key])


def delete_the_new_data_key_and_every_mark(theft: Theft) -> None:
    delete_the_new_data_key(theft)
    marks = [key for key in theft.at_keys() if "/retired/" in key or "/spent/" in key]
    assert len(marks) == 4, "of the KEK and of its data key, twice each"
    theft.store.delete_many(marks)


def plant_a_newer_data_key(theft: Theft) -> None:
    theft.plant(int(NOW.timestamp() * 1000) + 10_000)


def plant_the_newest_data_key_there_can_be(theft: Theft) -> None:
    theft.plant((1 << 48) - 1)


def plant_an_older_data_key(theft: Theft) -> None:
    """For the hashes, whose key is that of the oldest data key."""
    theft.plant(1)


def put_back_what_lay_there(moment: int) -> Callable[[Theft], None]:
    def attack(theft: Theft) -> None:
        theft.store.delete_many(theft.at_keys())
        theft.store.objects.update(theft.copies[moment])

    attack.__name__ = f"put_back_copy_{moment}"
    return attack


MOMENTS = len(Theft().copies)
ATTACKS = [
    delete_the_new_data_key,
    delete_the_new_data_key_and_every_mark,
    plant_a_newer_data_key,
    plant_the_newest_data_key_there_can_be,
    plant_an_older_data_key,
    *(put_back_what_lay_there(moment) for moment in range(MOMENTS)),
]


@pytest.mark.parametrize("attack", ATTACKS, ids=lambda attack: attack.__name__)
def test_an_operator_with_the_new_key_alone_never_encrypts_for_the_thief(attack: Callable[[Theft], None]) -> None:
    """It remembers nothing: all of this holds for a new operator and for the command line."""
    theft = Theft()
    attack(theft)
    if not any(theft.new.id in key for key in theft.at_keys()):
        # From before the new KEK came: nothing opens, and nothing is written.
        with pytest.raises(InvalidSpec) as raised:
            theft.assert_learns_nothing(theft.new)
        assert raised.value.reason == "BankKeyWrong"
        return
    theft.assert_learns_nothing(theft.new)


@pytest.mark.parametrize(
    "attack", [plant_a_newer_data_key, plant_the_newest_data_key_there_can_be, plant_an_older_data_key]
)
def test_an_operator_that_still_has_the_stolen_key_does_not_use_it(attack: Callable[[Theft], None]) -> None:
    theft = Theft()
    attack(theft)
    before = {key: theft.store.objects[key] for key in theft.at_keys()}
    theft.assert_learns_nothing(theft.stolen, theft.new)
    # Nor does it wrap by the new KEK what the thief has put, or anything by the old one.
    assert {key: theft.store.objects[key] for key in theft.at_keys()} == before


def test_what_the_thief_planted_for_an_unwarned_operator_is_worth_nothing_once_it_drops_the_key() -> None:
    """He deletes the marks, so the operator with both keys believes that the stolen one is good."""
    theft = Theft()
    delete_the_new_data_key_and_every_mark(theft)
    planted = theft.plant(int(NOW.timestamp() * 1000) + 10_000)
    both = theft.key_ring(theft.stolen, theft.new)
    assert both.writing().current == planted, "this is what dropping the key, and the memory, are for"
    theft.assert_learns_nothing(theft.new)


def test_what_is_remembered_outside_holds_when_the_bucket_lost_all_marks() -> None:
    """Both KEKs were there when the data key was begun: nothing in the bucket tells that one was stolen."""
    store, stolen, new = MemoryStore(), *(KeyEncryptionKey(os.urandom(32)) for _ in range(2))
    back_up(store, CONTENT, keks=[stolen, new])
    before = dict(store.objects)
    key_ring = bank_on(store, keks=[new]).keys
    assert key_ring is not None
    remove_kek(key_ring, stolen.id)
    remembered = check_keys(store, key_ring).data_key_id
    assert remembered == max(list_keys(store).wrapped)
    store.objects = before
    first = max(list_keys(store).wrapped)
    forgetful = bank_on(store, keks=[new]).writing_keys()
    assert forgetful is not None
    assert forgetful.current.id.hex() == first, "who remembers nothing is deceived"
    bank = bank_on(store, keks=[new], newest_data_key=remembered)
    written = bank.writing_keys()
    assert written is not None
    assert written.current.id.hex() > remembered > first
    again = bank.writing_keys()
    assert again is not None
    assert again.current == written.current, "one new data key, not one for each backup"
    told = check_keys(store, bank.keys, remembered)
    assert told.lost_data_key_id == remembered
    assert told.data_key_id == written.current.id.hex()


def test_a_bank_that_was_encrypted_takes_nothing_plain_when_its_keys_are_deleted() -> None:
    theft = Theft()
    remembered = max(list_keys(theft.store).wrapped)
    theft.store.delete_many(theft.at_keys())
    with pytest.raises(InvalidSpec) as raised:
        bank_on(theft.store, newest_data_key=remembered).writing_keys()
    assert raised.value.reason == "BankKeyMissing"


def test_a_wrapped_key_that_reads_only_can_not_be_made_to_encrypt() -> None:
    theft = Theft()
    old = min(list_keys(theft.store).wrapped)
    key = layout.wrapped_key(old, theft.new.id)
    assert b'"use":"read"' in theft.store.objects[key]
    theft.store.rewrite(key, b'"use":"read",', b"")
    with pytest.raises(DataCorrupt, match="cannot be unwrapped"):
        unwrap(theft.store, theft.bank_id, old, theft.new)


def test_a_mark_that_the_thief_puts_for_the_good_key_stops_backups_and_loses_nothing() -> None:
    theft = Theft()
    before = theft.at_keys()
    mark = to_json({"key_encryption_key": theft.new.id}, RETIRED_NAME)
    theft.store.objects[layout.retired_key(theft.new.id)] = mark
    with pytest.raises(InvalidSpec) as raised:
        theft.key_ring(theft.new).writing()
    assert raised.value.reason == "BankKeyRetired"
    assert set(before) < set(theft.at_keys())
    assert read_all(theft.store, theft.key_ring(theft.new)) == CONTENT
    # The way out that the message names.
    assert "key generate" in raised.value.message
    assert "key add" in raised.value.message
    third = KeyEncryptionKey(os.urandom(32))
    assert add_kek(theft.key_ring(theft.new), third) == 2
    theft.new = third
    theft.assert_learns_nothing(third)


def test_a_removed_key_that_was_put_back_is_told_and_goes_again() -> None:
    theft = Theft()
    theft.store.objects.update({key: body for key, body in theft.copies[0].items() if theft.stolen.id in key})
    theft.plant(int(NOW.timestamp() * 1000) + 10_000)
    key_ring = theft.key_ring(theft.new)
    told = check_keys(theft.store, key_ring).problems
    assert any(theft.stolen.id in problem and "key remove" in problem for problem in told)
    assert remove_kek(key_ring, theft.stolen.id) == 1
    assert check_keys(theft.store, key_ring).problems == ()
    theft.assert_learns_nothing(theft.new)


def test_the_thief_at_work_between_any_two_requests_of_a_backup() -> None:
    """He deletes each new data key, and every mark, as soon as it is there."""
    theft = Theft()

    def at_once(count: int, verb: str, key: str) -> None:
        if verb == "PUT" and "keys/" in key:
            for each in theft.at_keys():
                name = each.split("keys/")[1].split("/")[0]
                if name in ("retired", "spent") or bytes.fromhex(name) not in theft.known:
                    del theft.store.objects[each]

    theft.store.after_request = at_once
    with suppress(CinderbankError):  # he can stop backups: he can delete everything
        back_up(theft.store, CONTENT, backup_id=OTHER_BACKUP, keks=[theft.new])
    committed = [key for key, body in theft.store.objects.items() if OTHER_BACKUP in key and is_envelope(body)]
    assert not [key for key in committed if theft.reads(key)]


def test_a_data_key_is_renewed_only_where_every_key_that_opens_it_is_at_hand() -> None:
    """Or the recovery key in the safe would silently open nothing of the last months."""
    store, daily, safe = MemoryStore(), *(KeyEncryptionKey(os.urandom(32)) for _ in range(2))
    back_up(store, CONTENT, keks=[daily, safe])
    later = NOW + timedelta(seconds=KEY_ROTATION_SECONDS + 1)
    back_up(store, CONTENT, backup_id=OTHER_BACKUP, keks=[daily], now=lambda: later)
    for backup_id in (BACKUP, OTHER_BACKUP):
        assert read_all(store, bank_on(store, keks=[safe]).keys, backup_id=backup_id) == CONTENT
    assert len(list_keys(store).wrapped) == 1
    bank_on(store, keks=[daily, safe], now=lambda: later).writing_keys()
    assert len(list_keys(store).wrapped) == 2
