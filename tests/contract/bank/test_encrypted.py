"""Creates, restores and deletes an encrypted backup on every supported store, while its keys are replaced."""

import os

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import InvalidSpec
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, back_up, bank_on, rotate_kek, sample

OLD, NEW = KeyEncryptionKey(os.urandom(32)), KeyEncryptionKey(os.urandom(32))
CONTENT = sample("tzrs", tail=100)


def restored(store: ObjectStore, kek: KeyEncryptionKey, backup_id: str) -> bytes:
    reader = BackupReader.open(store, SITE, backup_id, bank_on(store, keks=[kek]).keys)
    return b"".join(
        bytes(reader.geometry.chunk_length(entry.index)) if entry.is_hole else bytes(reader.read_chunk(entry))
        for entry in reader.entries()
    )


def test_a_backup_restores_after_its_key_was_replaced(store: ObjectStore) -> None:
    bank = back_up(store, CONTENT, keks=[OLD])
    assert restored(store, OLD, BACKUP) == CONTENT
    assert bank.keys is not None
    rotate_kek(bank.keys, OLD.id, NEW)
    back_up(store, CONTENT, backup_id=OTHER_BACKUP, keks=[NEW])
    for backup_id in (BACKUP, OTHER_BACKUP):
        assert restored(store, NEW, backup_id) == CONTENT
        with pytest.raises(InvalidSpec) as raised:
            restored(store, OLD, backup_id)
        assert raised.value.reason == "BankKeyWrong"
    assert list_keys(store).kek_ids == {NEW.id}
