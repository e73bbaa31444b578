"""Collections are killed, frozen or run twice at once, and clocks are wrong: no needed chunk is deleted."""

from datetime import timedelta
from itertools import count

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.records import BaseRef, DeletionRecord, Tombstone
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance import deletion
from cinderbank.bank.maintenance.gc import GcReport
from cinderbank.errors import SourceGone
from cinderbank.facts import BackupId
from tests.crash.bank.actors import Invariant, committed_backups, run_gc, write
from tests.crash.bank.scheduler import Scheduler, SteppedStore
from tests.crash.bank.whole_bank import copy_of
from tests.fakes.backups import BACKUP, CHUNK, OTHER_BACKUP, SITE, VOLUME, bank_on
from tests.fakes.object_store import MemoryStore
from tests.sweeps import sample_and_all, sampled

OLD, NEW = BACKUP, OTHER_BACKUP
FIRST = BackupId("01KAPZ5J3VQ6Z0C4M8T2R7W9AA")
"""Sorts before OLD: a page that was read does not show it."""
CONTENT = b"".join(bytes([n]) * CHUNK for n in (1, 2, 0, 3))
CHANGED = b"".join(bytes([n]) * CHUNK for n in (1, 9, 0, 3))
KEY = CommitKey(SITE, OLD, VOLUME)
DAY = timedelta(days=1)


def base_of(key: CommitKey = KEY) -> tuple[BaseRef, ...]:
    return (BaseRef(*key),)


def orphans(store: MemoryStore) -> set[str]:
    """All that no backup needs and that is not meant to stay."""
    invariant = Invariant(store)
    invariant.check()
    needed = set().union(*invariant._needs.values())
    marks = (layout.BANK, "/seals/", "/tombs/")
    return {
        key
        for key in store.objects
        if key not in needed and not any(m in key for m in marks) and not frees_later(store, key)
    }


def frees_later(store: MemoryStore, key: str) -> bool:
    """Whether it is a deletion record of a deleted backup whose chunks others still need."""
    if "/rolls/" not in key:
        return False
    over = DeletionRecord.parse(store.objects[key], key).over
    return any(f"/chunks/{session}/" in other for session in over for other in store.objects)


def collected_a_month_later(store: MemoryStore, site: str = SITE) -> GcReport:
    """What died is ended after a day; what it left goes after a month."""
    store.now += 2 * DAY
    assert run_gc(store, site).refusal is None
    store.now += 31 * DAY
    report = run_gc(store, site)
    assert (report.refusal, report.kept) == (None, [])
    return report


@pytest.mark.parametrize("with_base", [False, True])
@pytest.mark.parametrize("stride", sample_and_all(5, 1))
def test_a_kill_at_every_request_leaves_no_orphans_once_collected(with_base: bool, stride: int) -> None:
    def write_new(store: SteppedStore) -> None:
        write(store, SITE, NEW, CHANGED, base_of() if with_base else ())

    killed = whole = 0
    while True:
        store = MemoryStore()
        bank_on(store).open()
        if with_base:
            write(store, SITE, OLD, CONTENT)
        scheduler = Scheduler(store)
        writer = scheduler.start("w", write_new)
        for _ in range(killed):
            if not writer.done:
                scheduler.step(writer)
        if writer.done:
            break
        scheduler.kill(writer)
        committed = CommitKey(SITE, NEW, VOLUME) in committed_backups(store)
        assert (bank_on(store).find(NEW) is not None) == committed
        report = collected_a_month_later(store)
        assert (bank_on(store).find(NEW) is not None) == committed
        if report.uncommitted_backups:
            # It is complete but for its commit record, so it is kept, and whoever comes next commits it.
            bank_on(store).commit(SITE, NEW, VOLUME)
            whole += 1
        assert orphans(store) == set()
        killed += stride
    assert whole or stride > 1
    assert killed > 20


@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_a_gc_that_is_killed_at_every_request_is_finished_by_the_next(stride: int) -> None:
    killed = 0
    while True:
        store = MemoryStore()
        bank_on(store).open()
        write(store, SITE, OLD, CONTENT)
        write(store, SITE, NEW, CHANGED, base_of())
        store.put(layout.tombstone(SITE, OLD), Tombstone(VOLUME).dump())
        dead = Scheduler(store)
        half = dead.start("w", lambda s: write(s, "site-b", FIRST, CONTENT))
        dead.until(half, "PUT", "manifest")
        dead.close()
        store.now += 2 * DAY
        scheduler = Scheduler(store)
        collector = scheduler.start("gc", lambda s: run_gc(s, SITE))
        for _ in range(killed):
            if not collector.done:
                scheduler.step(collector)
        if collector.done:
            break
        scheduler.kill(collector)
        Invariant(store).check()
        collected_a_month_later(store, "site-b")
        assert orphans(store) == set()
        killed += stride
    assert killed > 20


def test_a_gc_that_froze_for_days_frees_no_need_of_anybody() -> None:
    """Hole iii, on the real code: NEW is put on a page that was read, OLD goes before its page is."""
    store = MemoryStore()
    bank_on(store).open()
    write(store, SITE, OLD, CONTENT)
    scheduler = Scheduler(store, page_rows=1)
    frozen = scheduler.start("gc", lambda s: run_gc(s, SITE))
    scheduler.until(frozen, "LIST", "backups")
    write(store, SITE, FIRST, CHANGED, base_of())
    scheduler.step(frozen)
    store.now += 3 * DAY
    assert bank_on(store).delete(SITE, OLD)
    scheduler.finish(frozen)
    Invariant(store).check()
    assert bank_on(store).find(FIRST) is not None


def test_a_gc_that_outlived_the_tombstone_deletes_what_was_free_and_no_more() -> None:
    store = MemoryStore()
    bank_on(store).open()
    write(store, SITE, OLD, CONTENT)
    write(store, SITE, NEW, CHANGED, base_of())
    store.put(layout.tombstone(SITE, OLD), Tombstone(VOLUME).dump())
    scheduler = Scheduler(store)
    frozen = scheduler.start("gc", lambda s: run_gc(s, SITE))
    scheduler.until(frozen, "DELETE", "chunks")
    for _ in range(2):
        store.now += 31 * DAY
        run_gc(store, "site-b")
    write(store, SITE, FIRST, CONTENT, base_of(CommitKey(SITE, NEW, VOLUME)))
    scheduler.finish(frozen)
    Invariant(store).check()
    assert bank_on(store).find(FIRST) is not None


def test_a_zombie_writer_is_never_committed_once_its_session_was_broken() -> None:
    store = MemoryStore()
    bank_on(store).open()
    scheduler = Scheduler(store)
    zombie = scheduler.start("w", lambda s: write(s, SITE, NEW, CONTENT))
    scheduler.until(zombie, "PUT", "/manifest")
    store.now += 2 * DAY
    assert run_gc(store, SITE).broken_sessions == 1
    with pytest.raises(SourceGone) as caught:
        scheduler.finish(zombie)
    assert caught.value.reason == "SessionBroken"
    assert bank_on(store).find(NEW) is None
    with pytest.raises(SourceGone):
        write(store, SITE, NEW, CONTENT)
    # A whole manifest is kept whatever its commit record says, until its own operator ends the session.
    collected_a_month_later(store)
    assert orphans(store)
    assert bank_on(store).discard(SITE, NEW)
    run_gc(store, SITE)
    assert orphans(store) == set()


def test_a_frozen_gc_does_not_end_what_was_committed_meanwhile() -> None:
    store = MemoryStore()
    bank_on(store).open()
    scheduler = Scheduler(store)
    writer = scheduler.start("w", lambda s: write(s, SITE, NEW, CONTENT))
    scheduler.until(writer, "PUT", "/manifest")
    store.now += 2 * DAY
    frozen = scheduler.start("gc", lambda s: run_gc(s, SITE))
    scheduler.until(frozen, "PUT", "/seals/")
    scheduler.finish(writer)
    scheduler.finish(frozen)
    assert bank_on(store).find(NEW) is not None
    Invariant(store).check()


@pytest.mark.parametrize("seed", sampled(range(5), 1))
def test_two_collections_at_once_lose_nothing(seed: int) -> None:
    store = MemoryStore()
    bank_on(store).open()
    write(store, SITE, OLD, CONTENT)
    write(store, SITE, NEW, CHANGED, base_of())
    store.put(layout.tombstone(SITE, OLD), Tombstone(VOLUME).dump())
    scheduler = Scheduler(store, seed, page_rows=2)
    for site in (SITE, "site-b"):
        scheduler.start("gc", lambda s, site=site: run_gc(s, site))  # type: ignore[misc]
    while living := scheduler.living():
        scheduler.step(scheduler.chance.choice(living))
        Invariant(store).check()
    assert bank_on(store).find(NEW) is not None


@pytest.mark.parametrize("hours_off", [-24, 24])
def test_a_wrong_clock_breaks_nobody_who_lives(monkeypatch: pytest.MonkeyPatch, hours_off: int) -> None:
    """No clock of a site is asked; the store's own is."""
    monkeypatch.setattr("time.time", lambda: 1.0e9 + 3600 * hours_off)
    store = MemoryStore()
    bank_on(store).open()
    scheduler = Scheduler(store)
    writer = scheduler.start("w", lambda s: write(s, SITE, NEW, CONTENT))
    scheduler.until(writer, "PUT", "manifest")
    assert run_gc(store, "site-b").broken_sessions == 0
    scheduler.finish(writer)
    assert bank_on(store).find(NEW) is not None


def test_a_beat_keeps_a_session_that_takes_longer_than_a_day() -> None:
    store = MemoryStore()
    bank_on(store).open()
    scheduler = Scheduler(store)
    writer = scheduler.start("w", lambda s: write(s, SITE, NEW, CONTENT))
    scheduler.until(writer, "PUT", "manifest")
    store.now += 3 * DAY
    bank_on(store).heartbeat(NEW, SITE)
    assert run_gc(store, SITE).broken_sessions == 0
    scheduler.finish(writer)
    assert bank_on(store).find(NEW) is not None


@pytest.mark.parametrize("deleted", [OLD, NEW])
@pytest.mark.parametrize("head_start", [0, 8, 16, 24, 32])
@pytest.mark.parametrize("stride", sample_and_all(17, 1))
def test_a_gc_beside_a_deletion_reports_no_loss(deleted: BackupId, head_start: int, stride: int) -> None:
    """The deletion makes `head_start` requests before the garbage collection, and the rest between any two of its
    requests."""
    prepared = MemoryStore()
    bank_on(prepared).open()
    write(prepared, SITE, FIRST, CONTENT)
    write(prepared, SITE, OLD, CONTENT, base_of(CommitKey(SITE, FIRST, VOLUME)))
    write(prepared, SITE, NEW, CHANGED, base_of())
    deletion.delete(prepared, SITE, FIRST)
    for before in count(stride // 2, stride):
        store = copy_of(prepared)
        reports = []
        scheduler = Scheduler(store)
        deleter = scheduler.start("d", lambda stepped: deletion.delete(stepped, SITE, deleted))
        collector = scheduler.start("c", lambda stepped, into=reports: into.append(run_gc(stepped, SITE)))
        for actor, requests in ((deleter, head_start), (collector, before)):
            for _ in range(requests):
                if not actor.done:
                    scheduler.step(actor)
        was_first = collector.done
        for actor in (deleter, collector):
            while not actor.done:
                scheduler.step(actor)
        assert [(report.refusal, report.kept) for report in reports] == [(None, [])], before
        if was_first:
            break
    assert run_gc(store, SITE).complete
    assert orphans(store) == set()
