"""Two sites work in one bank in random order: no backup loses a chunk that it needs."""

import os
from functools import partial
from itertools import count
from random import Random
from typing import Any

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format import index
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance import freeing, gc, references
from cinderbank.bank.metadata.inventory import BankInventory
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from tests.crash.bank.actors import CHUNKS, Invariant, Lost, committed_backups, eight_layers, restore, run_gc, write
from tests.crash.bank.interleaving import FamilyInterleaving, Interleaving
from tests.crash.bank.patched import BLOCK, after_days
from tests.crash.bank.scheduler import Scheduler, Shuffled
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, bank_on, sample
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import read_backup
from tests.sweeps import sample_and_all, sampled

SEEDS = int(os.environ.get("CINDERBANK_INTERLEAVINGS", "12"))
"""More of them in the nightly tests. Odd ones have patches."""


@pytest.mark.parametrize("seed", sampled(range(SEEDS), 1))
def test_two_sites_at_once_lose_no_backup(seed: int) -> None:
    schedule = Interleaving(seed, has_patches=seed % 2 == 1)
    schedule.run(backups=3)
    # A schedule in which nothing happens would lose nothing either.
    assert len(schedule.invariant.completed) >= 3


@pytest.mark.parametrize("seed", sampled(range(min(SEEDS, 100) // 3), 1))
def test_two_operators_under_one_site_name_lose_nothing(seed: int) -> None:
    """Which is a mistake that is told (bank.verify.store_check); ids of sessions are unique all the same."""
    schedule = Interleaving(seed, sites=(SITE,), has_patches=seed % 2 == 1)
    schedule.run(backups=3)
    assert len(schedule.invariant.completed) >= 3


@pytest.mark.parametrize("seed", sampled(range(min(SEEDS, 400) // 2), 1))
def test_without_faults_no_gc_reports_a_loss(seed: int) -> None:
    schedule = Interleaving(seed, has_faults=False, has_patches=seed % 2 == 1)
    schedule.run(backups=3)
    assert schedule.kept == []


@pytest.mark.parametrize("seed", sampled(range(SEEDS), 1))
def test_related_volumes_lose_no_backup_with_or_without_their_links(seed: int) -> None:
    schedule = FamilyInterleaving(seed, loses_links=seed % 2 == 0)
    schedule.run(backups=3)
    assert len(schedule.invariant.completed) >= 3


def test_collections_do_free_something() -> None:
    freed = 0
    for seed in range(40):
        schedule = Interleaving(seed)
        schedule.run()
        freed += schedule.collected
        if freed > 20:
            return
    raise AssertionError(f"{freed} objects in 40 schedules")


def test_a_sweep_that_trusts_the_links_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (gc, freeing):
        monkeypatch.setattr(module, "compare_with_site", lambda *_: None)
    with pytest.raises(Lost):
        for seed in range(20):
            FamilyInterleaving(seed, loses_links=True).run()


def test_a_gc_that_ignores_packs_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    def without_packs(rows: Any, *, with_hashes: bool) -> Any:
        rows = rows.copy()
        if rows.dtype == index.WIDE_ENTRY_COLUMNS:
            rows["patches"] = 0
        return index.referenced_objects(rows, with_hashes=with_hashes)

    schedules = [Interleaving(seed, has_patches=True) for seed in range(1, 20, 2)]
    monkeypatch.setattr(references, "referenced_objects", without_packs)
    with pytest.raises(Lost):
        for each in schedules:
            each.run()


@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_writer_merges_while_all_that_it_reuses_from_is_deleted(stride: int) -> None:
    """Both backups are deleted and collected before each request of the writer in turn."""
    content, merged = after_days(9, CHUNKS), 0
    for requests in count(stride // 2, stride):
        store = MemoryStore()
        for name, body in eight_layers(SITE).items():
            store.put(name, body)
        older, scheduler = committed_backups(store), Scheduler(store)
        work = partial(write, site=SITE, backup_id=BACKUP, content=content, bases=(BaseRef(*older[1]),))
        writer = scheduler.start("w", partial(work, block_bytes=BLOCK))
        for _ in range(requests):
            if not writer.done:
                scheduler.step(writer)
        if writer.done:
            break
        for key in older:
            bank_on(store).delete(*key.session)
        run_gc(store, SITE)
        scheduler.finish(writer)
        run_gc(store, SITE)
        assert read_backup(store, BACKUP) == content
        layers = {pack.session for entry in BackupReader.open(store, SITE, BACKUP).entries() for pack in entry.packs}
        merged += 0 < len(layers) < 8
    assert 0 < merged < requests // stride


@pytest.mark.parametrize("ignored", [False, True])
def test_a_gc_that_ignores_pins_is_caught(monkeypatch: pytest.MonkeyPatch, ignored: bool) -> None:
    store = MemoryStore()
    bank_on(store).open()
    write(store, SITE, BACKUP, sample("trs"))
    scheduler = Scheduler(store)
    key = CommitKey(SITE, BACKUP, VOLUME)
    reader = scheduler.start("r", lambda s: restore(s, store, "site-b", key))
    scheduler.until(reader, "GET", "/chunks/")
    if ignored:
        monkeypatch.setattr(BankInventory, "bases", lambda self: iter(()))
    bank_on(store).delete(SITE, BACKUP)
    scheduler.run("gc", lambda s: run_gc(s, SITE))
    if ignored:
        with pytest.raises(Lost):
            scheduler.finish(reader)
    else:
        scheduler.finish(reader)


def test_what_an_open_session_has_reused_stays() -> None:
    store = MemoryStore()
    bank_on(store).open()
    content = sample("trs")
    write(store, SITE, BACKUP, content)
    base = (BaseRef(SITE, BACKUP, VOLUME),)
    scheduler = Scheduler(store)
    writer = scheduler.start("w", lambda s: write(s, SITE, OTHER_BACKUP, content, base))
    scheduler.until(writer, "PUT", "/manifest")
    bank_on(store).delete(SITE, BACKUP)
    scheduler.run("gc", lambda s: run_gc(s, "site-b"))
    scheduler.finish(writer)
    Invariant(store).check()


def test_a_schedule_is_the_same_for_the_same_seed() -> None:
    def requests() -> list[str]:
        # The invariant reads packs side by side in this thread. The fixture resets this.
        EXECUTOR_FACTORY.set(lambda _: Shuffled(Random(0)))
        schedule = Interleaving(3, has_patches=True)
        schedule.run(800)
        # A probe of a store's clock has a random name.
        return [f"{verb} {key}" for verb, key in schedule.store.requests if "probes" not in key]

    assert requests() == requests()
