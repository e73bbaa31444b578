"""Tests that listings, checks and collections agree on which backups exist, also after a deletion was undone."""

from itertools import permutations, product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.metadata.deletion_records import read_deletion_records
from tests.crash.bank.whole_bank import DAY, DISK, PARIS, WholeBank, chunks, numbered
from tests.sweeps import sampled
from tests.unit.bank.verify.test_unreadable_chunks import KEK, intact, own_chunks

A, B, C, D = map(numbered, (1, 2, 3, 4))
CONTENTS = {A: "abcd", B: "aXYd", C: "aXZW"}


@pytest.fixture(params=[[], [KEK]], ids=["plain", "encrypted"])
def whole(request):
    whole = WholeBank(keks=request.param)
    for backup_id, content in CONTENTS.items():
        whole.back_up(PARIS, backup_id, DISK, content)
    return whole


def delete_and_undo(whole, backup_id):
    before, content, needs = dict(whole.store.objects), dict(whole.contents), dict(whole.needs)
    whole.delete(PARIS, backup_id)
    whole.store.objects = before | whole.store.objects
    del whole.store.objects[layout.tombstone(PARIS, backup_id)]
    whole.contents, whole.needs = content, needs


def assert_all_agree(whole):
    whole.store.now += 31 * DAY
    report = whole.collect(PARIS)
    assert (report.kept, report.live_backups) == ([], len(whole.contents))
    assert {(each.site, each.backup_id) for each in listing.list_oldest_first(whole.store)} == set(whole.contents)
    assert {each: whole.restore(*each) for each in whole.contents} == whole.contents
    assert {key for key in whole.store.objects if "/chunks/" in key} == set().union(*whole.needs.values())
    assert intact(whole.bank(PARIS)).status == "True"


@pytest.mark.parametrize(
    ("collects_first", "order"), sampled(product((True, False), permutations(CONTENTS)), 4, unpack=True)
)
def test_an_undeleted_backup_outlives_its_neighbours_and_can_be_deleted_again(whole, order, collects_first):
    delete_and_undo(whole, order[-1])
    if collects_first:
        assert_all_agree(whole)
    for backup_id in order:
        whole.delete(PARIS, backup_id)
        assert_all_agree(whole)
    assert not list(read_deletion_records(whole.store, PARIS))


def test_after_a_gc_it_also_outlives_the_loss_of_its_commit_record(whole):
    delete_and_undo(whole, A)
    whole.collect(PARIS)
    whole.store.lose(layout.commit_record(PARIS, A, DISK))
    whole.collect(PARIS)
    assert whole.needs[PARIS, A] <= whole.store.objects.keys()
    assert intact(whole.bank(PARIS)).reason == "RepairNeeded"


def test_it_is_never_reused_again(whole):
    delete_and_undo(whole, B)
    whole.delete(PARIS, C)
    assert_all_agree(whole)
    whole.back_up(PARIS, D, DISK, CONTENTS[B])
    assert own_chunks(whole, D) == [0, 1, 2, 3]


@pytest.mark.parametrize("archived", ["nothing", "/manifest", "/index/"])
def test_one_that_no_deletion_record_knows_keeps_what_it_reused_from_a_deleted_one(whole, archived):
    whole.back_up(PARIS, D, DISK, CONTENTS[C])
    whole.back_up(PARIS, numbered(5), DISK, "aXZ0")
    of_d = {key: body for key, body in whole.store.objects.items() if D in key or key in whole.needs[PARIS, D]}
    whole.delete(PARIS, D)
    whole.delete(PARIS, C)
    whole.collect(PARIS)
    assert not any(
        D in deletion_record.live | deletion_record.over
        for _, deletion_record in read_deletion_records(whole.store, PARIS)
    )
    whole.store.objects |= of_d
    del whole.store.objects[layout.tombstone(PARIS, D)]
    whole.store.archive(D + archived)
    whole.bank(PARIS).delete(PARIS, C)
    whole.collect(PARIS)
    whole.store.archived.clear()
    assert whole.restore(PARIS, D) == chunks(CONTENTS[C])


def test_a_check_misses_the_backup_that_a_gc_waits_for(whole):
    whole.delete(PARIS, A)
    whole.store.objects = {key: body for key, body in whole.store.objects.items() if C not in key}
    assert C in whole.collect(PARIS).kept[0].message
    found = intact(whole.bank(PARIS))
    assert (found.status, C in found.message) == ("False", True)


def test_a_backup_with_one_copy_of_its_commit_record_is_counted(whole):
    del whole.store.objects[layout.commit_record(PARIS, C, DISK)]
    counted = listing.count_backups(whole.store, PARIS, listing.BackupSizeCache()).our_site
    assert (counted.backups, counted.newest) == (3, C)
