"""Tests that maintenance restores each kind of copy, whatever keys the bank has."""

from itertools import product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.maintenance.second_copies import repair_copies
from tests.crash.bank.whole_bank import DISK, PARIS, WholeBank, copy_of, make, numbered
from tests.fakes.backups import rotate_kek
from tests.sweeps import sampled
from tests.unit.bank.verify.test_unreadable_chunks import KEK


def pairs(store):
    seconds = [key for key in sorted(store.objects) if layout.first_copy(key) != key]
    return [(layout.first_copy(key), key) for key in seconds]


@pytest.mark.parametrize(
    ("harm", "encrypted", "which"),
    sampled(product(("lost", "short", "archived"), (True, False), (0, 1)), 4, unpack=True),
)
def test_a_gc_restores_one_copy_of_every_small_object(encrypted, harm, which):
    whole = make(encrypted=encrypted)
    if encrypted:
        rotate_kek(whole.bank(PARIS).keys, whole.keks[0].id, KEK)
    whole.keks = [KEK]
    whole.back_up(PARIS, numbered(11), DISK, "ay0xq")
    whole.collect(PARIS)
    store, harmed = copy_of(whole.store), [pair[which] for pair in pairs(whole.store)]
    for kind in ("bank.json", "keys/", "seals/", "/manifest", "/index/", "rolls/", "scrub/"):
        assert any(kind in key for key in harmed), kind
    for key in harmed:
        if harm == "lost":
            del store.objects[key]
        elif harm == "short":
            store.objects[key] = store.objects[key][:-9]
        else:
            store.classes[key] = "GLACIER"
            store.archived.add(key)
    assert whole.collect(PARIS, store).refusal is None
    assert [key for key in harmed if store.objects.get(key) != whole.store.objects[key]] == []
    assert not store.archived


def test_a_lost_copy_of_an_index_part_is_restored_without_a_key():
    store = make(encrypted=True).store
    key = min(key for key in store.objects if "/index/" in key)
    body = store.objects.pop(key)
    assert (repair_copies(store), store.objects[key]) == (1, body)


def test_a_changed_version_in_one_copy_of_an_index_part_is_damage():
    whole = WholeBank(keks=[KEK])
    whole.back_up(PARIS, numbered(1), DISK, "ab")
    key = layout.index_part(PARIS, numbered(1), DISK, 1, 0)
    whole.store.flip(key, 4 * 8 + 3)
    flaws = Repair(whole.store, whole.bank(PARIS).keys, whole.store.now, mends=True).run()
    assert [flaw.key for flaw in flaws] == [key]
    assert whole.store.objects[key] == whole.store.objects[layout.second_copy(key)]
