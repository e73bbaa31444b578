"""Deletions in an order that once lost shared chunks, or never freed their space."""

from collections.abc import Callable
from contextlib import suppress
from itertools import count

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data import commit
from cinderbank.bank.format.records import BaseRef, Tombstone, TombstoneCause
from cinderbank.bank.maintenance.gc import collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.errors import Unavailable
from tests.crash.bank.actors import Invariant, committed_backups, run_gc, write
from tests.crash.bank.scheduler import Scheduler, SteppedStore
from tests.crash.bank.whole_bank import DAY, DISK, PARIS, READER, ROME, RULES, WholeBank, copy_of, numbered
from tests.fakes.backups import CHUNK, SITE, VOLUME, bank_on
from tests.fakes.object_store import Crash, MemoryStore, SiteStore

FIRST, SECOND, THIRD = numbered(1), numbered(2), numbered(3)
CONTENT = b"".join(bytes([n]) * CHUNK for n in (1, 2, 3))


def reusing() -> WholeBank:
    """SECOND has reused five of six chunks from FIRST."""
    whole = WholeBank()
    whole.back_up(PARIS, FIRST, DISK, "abcdef")
    whole.back_up(PARIS, SECOND, DISK, "abcdeX")
    return whole


def test_a_discard_after_a_delete_frees_no_chunk_that_was_reused() -> None:
    whole = reusing()
    whole.delete(PARIS, FIRST)
    assert whole.bank(PARIS).discard(PARIS, FIRST)
    whole.collect(PARIS)
    assert whole.bank(PARIS).discard(PARIS, FIRST)
    assert whole.restore(PARIS, SECOND) == whole.contents[(PARIS, SECOND)]


def test_a_discarded_session_with_a_late_manifest_offers_no_chunks_while_it_is_freed() -> None:
    """Its tombstone is lost meanwhile, so only its deletion record tells a repair and a writer that it is over."""
    whole = WholeBank()
    whole.back_up(PARIS, FIRST, DISK, "abc", ends="manifest")
    del whole.store.objects[layout.intent(PARIS, FIRST)]
    whole.store.put(layout.tombstone(PARIS, FIRST), Tombstone(DISK, TombstoneCause.DISCARDED).dump())
    scheduler = Scheduler(whole.store)
    slow = scheduler.start("gc", lambda s: run_gc(s, PARIS))
    scheduler.until(slow, "DELETE", "/chunks/")
    del whole.store.objects[layout.tombstone(PARIS, FIRST)]
    list(Repair(whole.store, None, whole.store.now, mends=True).run())
    whole.back_up(PARIS, SECOND, DISK, "abX")
    scheduler.finish(slow)
    assert whole.restore(PARIS, SECOND) == whole.contents[(PARIS, SECOND)]


def test_reused_chunks_go_with_the_last_backup_that_needs_them() -> None:
    whole = reusing()
    whole.back_up(PARIS, THIRD, DISK, "aYcdeX")
    for backup_id in (FIRST, SECOND, THIRD):
        whole.delete(PARIS, backup_id)
    whole.collect(PARIS)
    assert not [key for key in whole.store.objects if "/chunks/" in key or "/rolls/" in key]


def test_a_gc_writes_no_deletion_record_again_that_a_newer_one_has_replaced() -> None:
    whole = reusing()
    whole.back_up(PARIS, THIRD, DISK, "ghijkl")
    whole.bank(PARIS).pin(PARIS, THIRD, READER)
    for backup_id in (THIRD, FIRST):
        whole.delete(PARIS, backup_id)
    whole.bank(PARIS).unpin(READER)
    scheduler = Scheduler(whole.store)
    slow = scheduler.start("gc", lambda s: run_gc(s, PARIS))
    scheduler.until(slow, "DELETE", "/chunks/")
    whole.delete(PARIS, SECOND)
    scheduler.finish(slow)
    assert {key.rpartition("/")[2] for key in whole.store.objects if "/rolls/" in key} == {SECOND}


def test_what_a_deleted_session_puts_too_late_keeps_nothing() -> None:
    """Its writer slept, and then put its intent, which pins its base, and its manifest once more."""
    whole = WholeBank()
    whole.back_up(PARIS, FIRST, DISK, "abc")
    whole.back_up(PARIS, SECOND, DISK, "abX", ends="manifest")
    late = {
        key: body
        for key, body in whole.store.objects.items()
        if SECOND in key and ("/intents/" in key or "/backups/" in key)
    }
    assert len(late) > 2
    whole.bank(PARIS).discard(PARIS, SECOND)
    whole.store.objects.update(late)
    whole.store.modified.update(dict.fromkeys(late, whole.store.now))
    whole.delete(PARIS, FIRST)
    for _ in range(2):
        whole.store.now += 31 * DAY
        whole.collect(PARIS)
    assert not [key for key in whole.store.objects if "/chunks/" in key or "/intents/" in key]


def test_a_discard_that_outlived_its_tombstone_deletes_nothing_that_was_stored_since() -> None:
    """Who opens the session again slept as long, after he had looked for a tombstone; a third backup reuses chunks of
    it."""
    store = MemoryStore()
    bank_on(store).open()
    commit.open_session(store, SITE, FIRST, VOLUME)
    scheduler = Scheduler(store)
    late = scheduler.start("w", lambda s: write(s, SITE, FIRST, CONTENT))
    scheduler.until(late, "GET", "/intents/")
    discarding = scheduler.start("discard", lambda s: bank_on(s).discard(SITE, FIRST))
    scheduler.until(discarding, "DELETE", "/beats/")
    scheduler.step(discarding)
    store.now += 31 * DAY
    assert run_gc(store, "site-b").removed_tombstones == 1
    scheduler.finish(late)
    write(store, SITE, SECOND, CONTENT, (BaseRef(SITE, FIRST, VOLUME),))
    scheduler.finish(discarding)
    Invariant(store).check()
    assert len(committed_backups(store)) == 2


@pytest.mark.parametrize("frees", [lambda s: run_gc(s, SITE), lambda s: bank_on(s).delete(SITE, FIRST)])
def test_who_frees_and_outlives_the_tombstone_deletes_nothing_that_was_stored_since(
    frees: Callable[[SteppedStore], object],
) -> None:
    """As above, when the session was a backup for a while."""
    store = MemoryStore()
    bank_on(store).open()
    scheduler = Scheduler(store)
    late = scheduler.start("w", lambda s: write(s, SITE, FIRST, CONTENT, attempt=2))
    scheduler.until(late, "PUT", "/intents/")
    write(store, SITE, FIRST, CONTENT)
    store.put(layout.tombstone(SITE, FIRST), Tombstone(VOLUME).dump())
    slow = scheduler.start("slow", frees)
    scheduler.until(slow, "LIST", f"/chunks/{FIRST}")
    for _ in range(3):
        store.now += 31 * DAY
        run_gc(store, "site-b")
    scheduler.finish(late)
    write(store, SITE, SECOND, CONTENT, (BaseRef(SITE, FIRST, VOLUME),))
    with suppress(Unavailable):
        scheduler.finish(slow)
    Invariant(store).check()
    assert len(committed_backups(store)) == 2


def crash_at_write(store: MemoryStore, number: int) -> None:
    """Whoever works on `store` dies before its write of this number."""
    writes = count()

    def look(request: int, verb: str, key: str) -> None:
        if verb in ("PUT", "DELETE") and next(writes) == number:
            raise Crash

    store.before_request = look


def test_a_site_with_keys_of_its_own_collects_whatever_the_other_has_half_done() -> None:
    whole = reusing()
    whole.back_up(PARIS, THIRD, DISK, "abcdeY")
    writes = 0
    while True:
        store, paris = copy_of(whole.store), copy_of(whole.store)
        store.objects = paris.objects
        crash_at_write(paris, writes)
        try:
            for backup_id in (FIRST, SECOND):
                whole.bank(PARIS, paris).delete(PARIS, backup_id)
                whole.collect(PARIS, paris)
            break
        except Crash:
            of_paris = dict(store.objects)
            report = collect(SiteStore(store, ROME), ROME, rules=RULES)
            assert report.refusal is None
            assert {key: store.objects.get(key) for key in of_paris} == of_paris
        writes += 1
    assert writes > 20
