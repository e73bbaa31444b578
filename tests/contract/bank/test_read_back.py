"""On each store, backups find a chunk and a pack that have rotted, and one that is missing."""

from datetime import timedelta
from random import Random

from tests.fakes.backups import CHUNK, SITE
from tests.fakes.volumes import BACKUPS, database


def test_a_month_of_backups_heals_a_volume(store):
    volume = database(Random(1), 8, is_encrypted=True, store=store, in_flight=4)
    volume.back_up(0)
    volume.write(2 * CHUNK, b"changed")
    volume.back_up(1)
    objects = volume.objects(1)
    for rotten in (objects[0][0], objects[2][1]):
        body = store.get(rotten.key, 2 * CHUNK)
        store.put(rotten.key, body[:-1] + bytes([body[-1] ^ 1]))
    store.delete_many([objects[5][0].key])

    for number in range(2, 7):
        volume.snapshot_at += timedelta(days=7)
        volume.back_up(number)

    assert volume.read(6) == volume.content
    damaged = volume.bank().damaged_backups()
    assert {(SITE, BACKUPS[0]), (SITE, BACKUPS[1])} <= damaged and (SITE, BACKUPS[6]) not in damaged
