"""A backup reuses no chunk that a removed key can decrypt."""

import random

from cinderbank.bank.format.chunk import Header
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from tests.fakes.backups import CHUNK, SITE, rotate_kek
from tests.fakes.volumes import BACKUPS, Volume, read_backup

OLD, NEW = KeyEncryptionKey(bytes([1]) * 32), KeyEncryptionKey(bytes([2]) * 32)


def test_the_first_backup_after_a_removal_needs_no_object_under_the_removed_key():
    volume = Volume(random.Random(0).randbytes(8 * CHUNK), block_bytes=64, options={"keks": [OLD]})
    volume.back_up(0)
    volume.write(CHUNK, b"a patch")
    volume.back_up(1)
    rotate_kek(volume.bank().keys, OLD.id, NEW)
    volume.options["keks"] = [NEW]
    volume.write(2 * CHUNK, b"this could be a patch too")
    volume.back_up(2)
    volume.back_up(3)
    assert volume.bank().find(BACKUPS[2]).reused_bytes == 0
    assert volume.bank().find(BACKUPS[3]).reused_bytes == len(volume.content)

    spent = list_keys(volume.store).spent
    chunks = {key: body for key, body in volume.store.objects.items() if key.startswith(f"sites/{SITE}/chunks/")}
    exposed = [key for key, body in chunks.items() if Header.parse(body, key).data_key_id.hex() in spent]
    assert exposed
    volume.store.delete_many(exposed)
    assert read_backup(volume.store, BACKUPS[3], volume.bank().keys) == volume.content
