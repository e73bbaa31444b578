"""No deletion, garbage collection, repair or key removal loses a backup while listings are up to a week behind."""

import random
from datetime import timedelta
from functools import partial

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog.volume_listing import running_sessions
from cinderbank.bank.data.incremental import choose_base
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.maintenance.gc import GcRules
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata.deletion_records import read_deletion_records
from cinderbank.bank.metadata.keyring import add_kek, remove_kek
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, Level
from cinderbank.bank.verify.store_check import list_writers, register_writer
from cinderbank.controllers.bank.copies import ExpiredCopy, compare_banks
from cinderbank.errors import BrokenInvariant, InvalidSpec, SourceGone, StoreFull, Unavailable, Unsupported
from tests.crash.bank.actors import Invariant, Lost, committed_backups, needs, run_gc, write
from tests.crash.bank.scheduler import Scheduler, Shuffled
from tests.crash.bank.whole_bank import DAY, chunks, numbered
from tests.fakes.backups import READER, SITE, VOLUME, back_up, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.replicated_store import ReplicatedStore
from tests.fakes.volumes import read_backup
from tests.sweeps import sampled

OLD, BASE, NEW = map(numbered, (1, 2, 3))
SETTLED = 8 * DAY + timedelta(minutes=1)
OLD_KEY, NEW_KEY = KeyEncryptionKey(b"o" * 32), KeyEncryptionKey(b"n" * 32)


@pytest.fixture(autouse=True)
def requests_in_a_fixed_order():
    token = EXECUTOR_FACTORY.set(lambda _: Shuffled(random.Random(0)))
    yield
    EXECUTOR_FACTORY.reset(token)


@pytest.fixture
def store():
    found = ReplicatedStore()
    bank_on(found).open()
    return found


class SteppedScheduler(Scheduler):
    def start_backup(self, backup_id, kinds, bases):
        """Return a backup that has reused the chunks of its bases, and is about to write its index."""
        actor = self.start("writer", partial(write, site=SITE, backup_id=backup_id, content=chunks(kinds), bases=bases))
        self.until(actor, "PUT", "/backups/")
        return actor


@pytest.fixture
def scheduler(store):
    found = SteppedScheduler(store)
    yield found
    found.close()


def refs(*bases):
    return tuple(BaseRef(SITE, each, VOLUME) for each in bases)


def make(store, backup_id, kinds, *bases):
    write(store, SITE, backup_id, chunks(kinds), refs(*bases))


def delete(store, backup_id):
    assert bank_on(store).delete(SITE, backup_id)


def stored_chunks(store, backup_id=""):
    return {key for key in store.objects if f"/chunks/{backup_id}" in key}


def repair(store, *, mends=True):
    return list(Repair(store, None, store.now, mends=mends).run())


def settle_deletion_of_old(store):
    """BASE reuses two chunks of OLD, whose deletion record omits it."""
    make(store, OLD, "abc")
    with store.missing():
        make(store, BASE, "abx", OLD)
    delete(store, OLD)
    store.now += SETTLED


def test_space_is_freed_after_eight_days_and_the_report_says_so(store):
    settle_deletion_of_old(store)
    store.now -= timedelta(minutes=2)
    report = run_gc(store, SITE)
    assert (report.deferred_backups, report.freed_bytes, report.kept, report.complete) == (1, 0, [], True)
    store.now += timedelta(minutes=2)
    assert run_gc(store, SITE).deferred_backups == 0
    assert len(stored_chunks(store, OLD)) == 2
    assert read_backup(store, BASE) == chunks("abx")
    assert [record.live for _, record in read_deletion_records(store, SITE)] == [{BASE}]


def test_daily_deletions_do_not_postpone_each_other(store):
    content = list("abcdefghijklmnopqrst")
    for day in range(20):
        content[day] = content[day].upper()
        make(store, numbered(day + 1), "".join(content), *([numbered(day)] if day else []))
        delete(store, numbered(day))
        store.now += timedelta(hours=1)
        report = run_gc(store, SITE)
        assert (report.deferred_backups, report.kept) == (min(day, 8), [])
        assert len(stored_chunks(store)) == len(content) + min(day, 8)
        assert sum("/intents/" in key for key in store.objects) == min(day + 1, 8)
        store.now += timedelta(hours=23)


@pytest.mark.parametrize("unlisted", ["nothing", "/tombs/", "/rolls/", ""])
@pytest.mark.parametrize("loses_manifest", [False, True])
def test_an_unlisted_backup_keeps_what_it_reuses_through_a_deleted_one(store, unlisted, loses_manifest):
    settle_deletion_of_old(store)
    with store.missing():
        make(store, NEW, "abx", BASE)
    if loses_manifest:
        redundancy.delete(store, [layout.manifest(SITE, BASE, VOLUME)])
    with store.missing(unlisted):
        delete(store, BASE)
    run_gc(store, SITE)
    assert read_backup(store, NEW) == chunks("abx")


@pytest.mark.parametrize("dies_before_closing", [False, True])
def test_a_backup_that_ends_long_after_its_base_was_deleted_is_found_by_its_intent(
    store, scheduler, dies_before_closing
):
    make(store, BASE, "ab")
    with store.missing():
        writer = scheduler.start_backup(NEW, "ab", refs(BASE))
    delete(store, BASE)
    store.now += SETTLED
    with store.missing("/backups/", "/seals/"):
        if dies_before_closing:
            scheduler.until(writer, "PUT", "/intents/")
        else:
            scheduler.finish(writer)
    run_gc(store, SITE)
    assert read_backup(store, NEW) == chunks("ab")


def test_a_gc_that_has_planned_for_over_a_day_deletes_nothing(store, scheduler):
    settle_deletion_of_old(store)
    slow = scheduler.start("gc", partial(run_gc, site=SITE))
    scheduler.until(slow, "GET", "/manifest")
    store.now += timedelta(hours=25)
    with pytest.raises(Unavailable, match="run it again"):
        scheduler.finish(slow)
    assert len(stored_chunks(store, OLD)) == 3


def test_a_tombstone_that_is_only_listed_deletes_nothing(store):
    make(store, BASE, "ab")
    name = layout.commit_record(SITE, BASE, VOLUME)
    commit_record = store.objects[name]
    delete(store, BASE)
    store.now += SETTLED
    with store.missing():
        redundancy.put(store, name, commit_record)
        store.delete_many([layout.tombstone(SITE, BASE)])
    run_gc(store, SITE)
    assert read_backup(store, BASE) == chunks("ab")


def test_a_repeated_deletion_keeps_what_its_unlisted_record_says(store):
    settle_deletion_of_old(store)
    run_gc(store, SITE)
    with store.missing():
        delete(store, BASE)
        delete(store, BASE)
    store.now += SETTLED
    assert run_gc(store, SITE).kept == []
    assert stored_chunks(store) == set()


def test_a_lost_tombstone_only_delays_the_space(store):
    settle_deletion_of_old(store)
    store.delete_many([layout.tombstone(SITE, OLD)])
    assert run_gc(store, SITE).deferred_backups == 1
    store.now += SETTLED
    run_gc(store, SITE)
    assert len(stored_chunks(store, OLD)) == 2


def test_an_unlisted_backup_is_found_by_its_id(store):
    bank = bank_on(store)
    with store.missing("/seals/", "/backups/"):
        make(store, NEW, "ab")
    facts = bank.observe(SITE, NEW)
    assert (facts.committed, facts.intent) == (True, False)
    assert bank.find(NEW).backup_id == NEW
    assert repair(store, mends=False) == []
    with pytest.raises(BrokenInvariant):
        bank.discard(SITE, NEW)
    delete(store, NEW)
    assert committed_backups(store) == []


def test_a_closed_intent_is_no_running_session(store, scheduler):
    late = scheduler.start_backup(NEW, "ab", ())
    assert running_sessions(store, SITE) == {NEW}
    write(store, SITE, NEW, chunks("ab"), attempt=2)
    assert running_sessions(store, SITE) == set()
    with pytest.raises(SourceGone):
        scheduler.finish(late)
    assert repair(store, mends=False) == []


def check(store, level=Level.EXISTENCE):
    verdicts = []
    Checker(bank_on(store), CheckPlan(level), verdicts.append, print, print).run()
    return [each.outcome is CheckOutcome.OK for each in verdicts]


def test_a_check_trusts_neither_a_missing_row_nor_a_listed_one(store):
    with store.missing("/chunks/"):
        make(store, NEW, "ab")
    assert check(store) == [True]
    store.now += SETTLED
    assert check(store) == [True]
    with store.missing():
        store.delete_many([max(stored_chunks(store))])
    assert check(store) == [False]


def test_an_unlisted_damage_report_counts(store):
    make(store, BASE, "ab")
    name = max(stored_chunks(store))
    store.flip(name, 8 * len(store.objects[name]) - 9)
    with store.missing():
        assert check(store, Level.FULL) == [False]
    assert bank_on(store).damaged_backups() == {(SITE, BASE)}
    make(store, NEW, "ab", BASE)
    assert read_backup(store, NEW) == chunks("ab")


def test_a_check_that_does_not_list_a_backup_keeps_its_damage(store):
    make(store, BASE, "ab")
    with store.missing():
        make(store, NEW, "xy")
    bank_on(store).report_difference(SITE, NEW, VOLUME, READER)
    assert check(store) == [True]
    assert bank_on(store).damaged_backups() == {(SITE, NEW)}


def test_an_unlisted_intent_or_tombstone_is_no_defect(store, scheduler):
    make(store, BASE, "ab")
    with store.missing("/intents/", "/beats/", "/tombs/", "/rolls/"):
        scheduler.start_backup(NEW, "xy", ())
        delete(store, BASE)
    assert repair(store, mends=False) == []


def test_the_share_limit_does_not_hold_back_what_a_deletion_frees_elsewhere(store):
    make(store, BASE, "ab")
    delete(store, BASE)
    store.now += SETTLED
    assert run_gc(store, SITE, GcRules()).refusal is None
    assert stored_chunks(store) == set()


def test_the_last_copy_stays_while_a_newer_backup_may_be_unlisted(store):
    target = MemoryStore()
    for each in (store, target):
        make(each, OLD, "ab")
    compare = partial(compare_banks, bank_on(store, now=lambda: store.now), bank_on(target), set(), allow_plain=True)
    make(store, BASE, "ab", OLD)
    delete(store, OLD)
    store.now += SETTLED
    with store.missing():
        make(store, NEW, "ab", BASE)
    delete(store, BASE)
    assert compare() == ([], [])
    assert compare(expected=[NEW]) == ([(SITE, NEW, VOLUME)], [])

    delete(store, NEW)
    for _ in range(2):
        store.now += SETTLED
        run_gc(store, SITE)
    assert compare() == ([], [ExpiredCopy(OLD, OLD)])


def test_a_chunk_that_is_only_listed_is_stored_again(store):
    make(store, BASE, "abc")
    with store.missing():
        store.delete_many([max(stored_chunks(store))])
    make(store, NEW, "abc", BASE)
    assert len(stored_chunks(store, NEW)) == 1
    assert read_backup(store, NEW) == chunks("abc")


def test_a_reader_whose_heartbeats_are_unlisted_keeps_its_pin(store):
    make(store, BASE, "ab")
    bank_on(store).pin(SITE, BASE, READER)
    store.now += 7 * DAY
    assert run_gc(store, SITE).broken_readers == 0
    store.now += 2 * DAY
    assert run_gc(store, SITE).broken_readers == 1


def test_another_cluster_does_not_seem_to_have_stopped(store):
    register_writer(store, SITE, READER)
    store.now += 3 * DAY
    with store.missing():
        register_writer(store, SITE, READER)
    assert list_writers(store, SITE) == {READER: store.now}


def test_a_full_store_refuses_new_deletions_and_frees_settled_ones(store):
    settle_deletion_of_old(store)
    store.is_full = True
    before = dict(store.objects)
    with pytest.raises(StoreFull, match="--listings-are-current"):
        delete(store, BASE)
    assert store.objects == before
    run_gc(store, SITE)
    assert len(stored_chunks(store, OLD)) == 2


def test_chunks_of_an_unknown_volume_are_not_discarded(store):
    with store.missing("/seals/", "/backups/"):
        store.is_recognized = False  # as an earlier release, which leaves no intent
        make(store, NEW, "ab")
    store.is_recognized = True
    with pytest.raises(Unsupported, match="--listings-are-current"):
        bank_on(store).discard(SITE, NEW)
    store.now += SETTLED
    assert read_backup(store, NEW) == chunks("ab")


@pytest.mark.parametrize("is_base_deleted", [False, True])
def test_a_repair_commits_only_what_no_gc_can_be_deleting(store, is_base_deleted):
    make(store, BASE, "ab")
    make(store, NEW, "ax", BASE)
    if is_base_deleted:
        with store.missing():
            delete(store, BASE)
    redundancy.delete(store, [layout.commit_record(SITE, NEW, VOLUME)])
    [defect] = [each for each in repair(store) if each.backup.backup_id == NEW]
    assert ("--listings-are-current" in defect.problem) == is_base_deleted
    assert (bank_on(store).find(NEW) is None) == is_base_deleted


def test_no_key_is_removed(store):
    keys = back_up(store, chunks("ab"), keks=[OLD_KEY, NEW_KEY]).keys
    before = dict(store.objects)
    with pytest.raises(Unsupported, match="--listings-are-current"):
        remove_kek(keys, OLD_KEY.id)
    assert store.objects == before


def test_a_key_whose_removal_is_unlisted_gets_no_new_data_key(store):
    keys = back_up(store, chunks("ab"), keks=[OLD_KEY]).keys
    add_kek(keys, NEW_KEY)
    store.is_recognized = False
    with store.missing(layout.retired_key(OLD_KEY.id)):
        remove_kek(keys.holding([NEW_KEY]), OLD_KEY.id)
    store.is_recognized = True
    with pytest.raises(InvalidSpec, match="were removed"):
        keys.new_data_key(list_keys(store))


def live_through_months(seed, *, is_recognized=True):
    """Back up, delete, collect and repair at random, while the replicas miss changing kinds of updates."""
    chance, store = random.Random(seed), ReplicatedStore(seed)
    make(store, numbered(0), "abc")
    scheduler, invariant = SteppedScheduler(store), Invariant(store)
    content = list("abc")
    folders = ("/intents/", "/backups/", "/seals/", "/tombs/", "/rolls/", "/chunks/", "/beats/")
    missed = [()] * 3
    store.misses = lambda replica, key: any(each in key for each in missed[replica])
    try:
        for number in range(1, 80):
            missed = [chance.sample(folders, chance.choice((0, 5, 7, 7))) for _ in range(3)]
            backups = [key.backup_id for key in committed_backups(store)]
            event = chance.choice(
                ("backup", "backup", "start", "finish", "delete", "delete", "gc", "gc", "wait", "repair")
            )
            store.is_recognized = is_recognized or event not in ("delete", "gc")
            content[chance.randrange(3)] = chance.choice("aab")
            if event == "backup":
                make(store, numbered(number), "".join(content), *backups[-1:])
            elif event == "start" and not scheduler.living():
                scheduler.start_backup(numbered(number), "".join(content), choose_base(store, SITE, VOLUME))
            elif event == "finish" and scheduler.living():
                scheduler.finish(scheduler.living()[0])
            elif event == "delete" and backups:
                delete(store, chance.choice(backups[:2]))
            elif event == "gc":
                run_gc(store, SITE)
            elif event == "repair":
                repair(store)
            elif event == "wait":
                store.now += chance.choice((DAY, 6 * DAY, SETTLED))
            store.is_recognized = True
            invariant.check()
        missed = [()] * 3
        for actor in scheduler.living():
            scheduler.finish(actor)
    finally:
        scheduler.close()
    return store


@pytest.mark.parametrize("seed", sampled(range(100), 3))
def test_random_histories_lose_no_backup_and_leak_no_chunk(seed):
    store = live_through_months(seed)
    for _ in range(2):
        store.now += 31 * DAY
        report = run_gc(store, SITE)
    Invariant(store).check()
    assert (report.kept, repair(store, mends=False)) == ([], [])
    assert stored_chunks(store) <= set().union(*(needs(store, key) for key in committed_backups(store)))


def test_the_same_histories_lose_backups_on_a_store_that_is_not_recognized():
    with pytest.raises(Lost):
        for seed in range(20):
            live_through_months(seed, is_recognized=False)
