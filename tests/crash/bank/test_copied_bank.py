"""A bucket is copied in any order while collections run on both sides: no backup is lost."""

import random
from collections.abc import Callable, Iterable
from itertools import product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.maintenance.defects import DefectKind
from cinderbank.bank.maintenance.repair import Repair
from tests.crash.bank.actors import Invariant, committed_backups, run_gc, write
from tests.crash.bank.whole_bank import DAY, PARIS, ROME, WholeBank, copy_of, make
from tests.fakes.backups import BACKUP as OLD
from tests.fakes.backups import CHUNK, SITE, VOLUME, bank_on
from tests.fakes.backups import OTHER_BACKUP as NEW
from tests.fakes.object_store import MemoryStore
from tests.sweeps import sampled

ORDERS: dict[str, Callable[[Iterable[str]], list[str]]] = {
    "by key": sorted,
    "by key, backwards": lambda keys: sorted(keys, reverse=True),
    "tombs first": lambda keys: sorted(keys, key=lambda key: ("/tombs/" not in key, key)),
    "chunks first": lambda keys: sorted(keys, key=lambda key: ("/chunks/" not in key, key)),
    "by chance": lambda keys: random.Random(1).sample(sorted(keys), len(keys)),
    "by chance again": lambda keys: random.Random(2).sample(sorted(keys), len(keys)),
}
CONTENT = b"".join(bytes([n]) * CHUNK for n in (1, 2, 3))


def _collect(whole: WholeBank, store: MemoryStore, hours: int) -> None:
    """Maintenance at a place where bank.json has come already; else nothing is opened there."""
    store.now += DAY * hours / 24
    if "bank.json" in store.objects and (not whole.keks or _has_keys(store)):
        for site in (PARIS, ROME):
            assert whole.collect(site, store).refusal is None


def _has_keys(store: MemoryStore) -> bool:
    return any(key.startswith("keys/") for key in store.objects)


@pytest.mark.parametrize(("order", "overwrites"), sampled(product(ORDERS, (False, True)), 1, unpack=True))
def test_a_copy_in_any_order_loses_nothing(order: str, overwrites: bool) -> None:
    whole = make(has_patches=(list(ORDERS).index(order) + overwrites) % 2 == 1)
    source, target = copy_of(whole.store), MemoryStore()
    target.now = source.now
    for key in ("bank.json", *ORDERS[order](source.objects)):
        if overwrites or key not in target.objects:
            target.put(key, source.objects[key])
        # So that weeks pass during it, and a day between most.
        _collect(whole, target, 13)
    for (site, backup_id), content in whole.contents.items():
        assert whole.restore(site, backup_id, target) == content


@pytest.mark.parametrize("seed", sampled(range(6), 1))
def test_a_bank_that_is_brought_back_while_its_operators_work_loses_nothing(seed: int) -> None:
    """The bucket was emptied, and comes back from a copy into the same place, in two passes."""
    whole, chance = make(has_patches=seed % 2 == 1), random.Random(seed)
    saved, store = dict(whole.store.objects), whole.store
    store.objects.clear()
    for _ in range(2):
        for key in ("bank.json", *chance.sample(sorted(saved), len(saved))):
            if key not in store.objects:
                store.put(key, saved[key])
            if chance.random() < 0.3:
                _collect(whole, store, chance.choice((1, 30)))
    for (site, backup_id), content in whole.contents.items():
        assert whole.restore(site, backup_id, store) == content


@pytest.mark.parametrize("overwrites", [False, True], ids=["keeps", "overwrites"])
def test_another_attempt_that_is_committed_while_a_bank_comes_back_frees_nothing(overwrites: bool) -> None:
    """OLD was committed by its first attempt, and is reused by NEW. The second one has put its manifest into the emptied
    bucket, and a repair finds nothing else that says what OLD is."""
    store = MemoryStore()
    bank_on(store).open()
    twin = copy_of(store)
    write(store, SITE, OLD, CONTENT)
    write(store, SITE, NEW, CONTENT, (BaseRef(SITE, OLD, VOLUME),))
    write(twin, SITE, OLD, CONTENT, attempt=2)
    manifest = layout.manifest(SITE, OLD, VOLUME)
    saved = store.objects | {key: body for key, body in twin.objects.items() if "/0002" in key}
    late = [key for key in saved if NEW in key or "/seals/" in key or key == layout.second_copy(manifest)]
    store.objects = {key: body for key, body in saved.items() if key not in late} | {manifest: twin.objects[manifest]}
    store.modified = dict.fromkeys(store.objects, store.now)
    assert [flaw.kind for flaw in Repair(store, None, store.now, mends=True).run()] == [DefectKind.COMMIT_RECORD]
    assert run_gc(store, SITE).refusal is None
    for key in (*late, manifest):
        if overwrites or key not in store.objects:
            store.put(key, saved[key])
    for _ in range(2):
        Invariant(store).check()
        store.now += 31 * DAY
        assert run_gc(store, SITE).refusal is None
    assert len(committed_backups(store)) == 2
