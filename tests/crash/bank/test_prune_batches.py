"""Many backups are deleted together, as `bank prune` does it."""

from contextlib import suppress
from itertools import count

import pytest

from cinderbank.bank.catalog.listing import BackupFilter, list_backup_keys
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata.state import read_manifest
from cinderbank.errors import StoreFull
from tests.crash.bank.test_deletions import crash_at_write
from tests.crash.bank.whole_bank import DATA, DISK, PARIS, READER, WholeBank, copy_of, numbered
from tests.fakes.far_store import FarStore
from tests.fakes.object_store import Crash, in_one_thread

HISTORIES = {DISK: ("abcd", "abcX", "aYcX", "aYcZ"), DATA: ("efg", "efh", "eih")}


def two_volumes():
    """Returns the bank, and all backups but the newest of each volume."""
    whole, numbers, old = WholeBank(), count(1), []
    for volume_id, history in HISTORIES.items():
        for kinds in history:
            old.append(CommitKey(PARIS, numbered(next(numbers)), volume_id))
            whole.back_up(*old[-1], kinds)
        old.pop()
    return whole, old


def prune(bank, wanted):
    """Delete those of the backups that are left, and what is unfinished. Returns the ids that were reported."""
    reported = []
    left = [key for key in wanted if bank.find(key.backup_id, PARIS)]
    bank.delete_all([*left, *bank.unfinished_deletions()], reported.append)
    return reported


def assert_only_the_others_are_left(whole, store, deleted):
    kept = whole.contents.keys() - {key.session for key in deleted}
    assert {each: whole.restore(*each, store) for each in kept} == {each: whole.contents[each] for each in kept}
    assert {key for key in store.objects if "/chunks/" in key} == set().union(*(whole.needs[each] for each in kept))
    for key in deleted:
        own = [name for name in store.objects if key.backup_id in name and "/chunks/" not in name]
        assert [name for name in own if "/rolls/" not in name] == [f"sites/{PARIS}/tombs/{key.backup_id}"]
        assert b'"Deleted"' in store.objects[f"sites/{PARIS}/tombs/{key.backup_id}"]


def test_each_volume_gets_one_record():
    whole, old = two_volumes()
    whole.store.requests.clear()
    assert prune(whole.bank(PARIS), old) == [key.backup_id for key in old]
    assert_only_the_others_are_left(whole, whole.store, old)
    records = [key for verb, key in whole.store.requests if verb == "PUT" and f"{PARIS}/rolls/" in key]
    assert len(records) == len(HISTORIES)


def manifests_in(whole):
    keys = [CommitKey(*each) for each in list_backup_keys(whole.store, BackupFilter(PARIS))]
    return [read_manifest(whole.store, *key, None)[0] for key in keys]


def test_manifests_that_the_caller_has_read_are_not_read_again():
    whole, old = two_volumes()
    already_read = manifests_in(whole)
    whole.store.requests.clear()
    whole.bank(PARIS).delete_all(old, lambda backup_id: None, already_read)
    assert [key for verb, key in whole.store.requests if verb == "GET" and "manifest" in key] == []
    assert_only_the_others_are_left(whole, whole.store, old)


def test_a_backup_made_after_the_caller_has_read_the_manifests_keeps_its_chunks():
    whole, old = two_volumes()
    already_read = manifests_in(whole)
    old.append(CommitKey(PARIS, numbered(len(HISTORIES[DISK])), DISK))
    whole.back_up(PARIS, numbered(20), DISK, "aYcQ")
    whole.bank(PARIS).delete_all(old, lambda backup_id: None, already_read)
    assert_only_the_others_are_left(whole, whole.store, old)


def test_the_repeat_finishes_what_was_killed_at_any_write():
    whole, old = two_volumes()
    for writes in count():
        store = copy_of(whole.store)
        crash_at_write(store, writes)
        with suppress(Crash):
            in_one_thread(prune, whole.bank(PARIS, store), old)
            break
        store = copy_of(store)
        in_one_thread(prune, whole.bank(PARIS, store), old)
        assert_only_the_others_are_left(whole, store, old)
    assert writes > 3 * len(old)


def test_a_pinned_backup_keeps_its_chunks_until_a_later_prune():
    whole, old = two_volumes()
    bank = whole.bank(PARIS)
    bank.pin(*old[1].session, READER)
    prune(bank, old)
    assert whole.needs[old[1].session] <= whole.store.objects.keys()
    bank.unpin(READER)
    prune(bank, [])
    assert bank.unfinished_deletions() == []
    whole.collect(PARIS)  # for what the pinned backup had reused
    assert_only_the_others_are_left(whole, whole.store, old)


def test_a_missing_record_is_left_to_a_repair():
    """In a bank that is being copied, it may still arrive, together with the backups that it names."""
    whole, old = two_volumes()
    bank = whole.bank(PARIS)
    bank.pin(*old[0].session, READER)
    prune(bank, old[:1])
    bank.unpin(READER)
    whole.store.lose(next(key for key in whole.store.objects if f"{PARIS}/rolls/" in key))
    assert bank.unfinished_deletions() == []


@pytest.mark.parametrize("space", [0, 2, 5])
def test_a_store_that_is_or_becomes_full_gets_space(space):
    whole, old = two_volumes()
    store = whole.store
    max_bytes = sum(map(len, store.objects.values())) + 200 * space

    def refuse_if_full(number, verb, key):
        if verb == "PUT" and sum(map(len, store.objects.values())) + 200 > max_bytes:
            raise StoreFull("no space")

    store.before_request = refuse_if_full
    in_one_thread(prune, whole.bank(PARIS), old)
    assert whole.collect(PARIS).kept == []
    assert_only_the_others_are_left(whole, store, old)


def cost_of_pruning(volume_ids, days):
    whole, numbers, old = WholeBank(FarStore()), count(), []
    for volume_id in volume_ids:
        for day in range(days):
            old.append(CommitKey(PARIS, numbered(next(numbers)), volume_id))
            whole.back_up(*old[-1], f"a{chr(98 + day)}")
        old.pop()
    bank = whole.bank(PARIS)
    cost = whole.store.cost(lambda: bank.delete_all(old, lambda backup_id: None))
    assert_only_the_others_are_left(whole, whole.store, old)
    return cost


def test_requests_are_linear_and_few_wait_for_each_other():
    few, many = cost_of_pruning([DISK], 15), cost_of_pruning([DISK], 60)
    assert many.requests <= few.requests + 10 * 45
    assert many.round_trips <= few.round_trips + 15
    assert cost_of_pruning([DISK, DATA], 15).round_trips <= few.round_trips + 5
