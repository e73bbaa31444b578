"""Deletion, garbage collection, checks, repair and salvage where volumes share chunks."""

from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.records import MAX_DELETION_RECORD_IDS, DeletionRecord
from cinderbank.bank.maintenance import freeing, gc
from cinderbank.bank.maintenance.defects import DefectKind
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import read_family
from cinderbank.bank.salvage.backup import BackupSalvage
from cinderbank.bank.salvage.lookup import find_traces
from cinderbank.bank.store import redundancy
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.errors import DataCorrupt, StoreFull
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from tests.fakes.backups import READER, SITE
from tests.fakes.locked_site import KEK
from tests.fakes.relatives import Relatives, link_keys, volume
from tests.fakes.replicated_store import ReplicatedStore

SETTLED = timedelta(days=8, minutes=1)


def chain(store=None, **options):
    """Three volumes, each a clone of the one before. The last has chunks of the first, but no link with it."""
    bank = Relatives(options=options) if store is None else Relatives(store, options)
    return bank, bank.back_up(0, "abcd"), bank.back_up(1, "aBcx", like=0), bank.back_up(2, "aByx", like=1)


def test_shared_chunks_stay_until_the_last_backup_of_the_family_is_deleted():
    bank, *backups = chain(keks=[KEK])
    for key in backups:
        bank.delete(key)
        assert bank.collect() == []
        bank.assert_intact()
        assert (bank.unneeded_chunks(), bank.defects()) == (set(), [])
        assert state.read_tombstone(bank.store, *backups[0].session).volume_id == volume(0)
    assert [key for key in bank.store.objects if "/rolls/" in key and key not in link_keys(bank.store)] == []


def test_a_batch_writes_one_record_for_a_family():
    bank, first, second, last = chain()
    bank.bank().delete_all([first, second], lambda backup_id: None)
    (record,) = read_family(bank.store, SITE, volume(2)).records.values()
    assert (record.live, record.over) == ({last.backup_id}, {first.backup_id, second.backup_id})
    del bank.contents[first], bank.contents[second]
    bank.assert_intact()
    assert bank.unneeded_chunks() == set()


def test_a_relative_that_is_not_copied_yet_keeps_the_chunks():
    bank, first, second, last = chain()
    bank.delete(first, second)
    missing = {key: bank.store.objects.pop(key) for key in list(bank.store.objects) if last.backup_id in key}
    assert last.backup_id in bank.collect()[0]
    bank.store.objects |= missing
    bank.assert_intact()


@pytest.mark.parametrize("make_store", [lambda: None, ReplicatedStore], ids=["current", "stale"])
@pytest.mark.parametrize("deletions_before", [0, 1, 2])
def test_the_loss_of_all_links_loses_no_backup_and_is_repaired(make_store, deletions_before):
    bank, first, second, last = chain(make_store(), keks=[KEK])
    deleted = [first, second]
    bank.delete(*deleted[:deletions_before])
    bank.lose_links()
    bank.delete(*deleted[deletions_before:])
    for _ in range(2):
        bank.store.now += SETTLED
        bank.collect()
    bank.assert_intact()

    assert bank.defects()[0] is bank.defects(mends=True)[0] is DefectKind.LINK
    bank.store.now += SETTLED
    assert (bank.collect(), bank.defects()) == ([], [])
    assert any(last.backup_id in each.live for each in read_family(bank.store, SITE, volume(2)).records.values())
    bank.delete(last)
    bank.store.now += SETTLED
    assert (bank.collect(), bank.unneeded_chunks()) == ([], set())


def test_one_lost_copy_of_a_link_is_restored_and_one_lost_end_is_reported():
    bank, *_ = chain()
    links = link_keys(bank.store)
    del bank.store.objects[links[0]]
    assert bank.collect() == []
    assert link_keys(bank.store) == links
    bank.store.spoil(links[0])
    assert bank.defects(mends=True) == [DefectKind.LINK]
    assert bank.defects() == []


def test_a_record_that_a_deletion_beyond_a_lost_link_has_outdated_is_renewed():
    bank = Relatives()
    first, unrelated = bank.back_up(0, "ab"), bank.back_up(1, "xy", like=0)
    bank.back_up(0, "ac")
    bank.bank().pin(*first.session, READER)
    bank.delete(first)
    bank.bank().unpin(READER)
    bank.lose_links()
    bank.delete(unrelated)
    bank.store.now += timedelta(days=1)
    assert "repair" in bank.collect()[0]
    assert bank.defects(mends=True) == [DefectKind.DELETION_RECORD]
    assert (bank.collect(), bank.unneeded_chunks()) == ([], set())


def test_a_full_store_spares_the_chunks_beyond_a_lost_link(monkeypatch):
    monkeypatch.setattr(freeing, "MAX_OTHER_BACKUPS", 0)
    bank, first, *_ = chain()
    bank.lose_links()
    before = sum("/chunks/" in key for key in bank.store.objects)

    def refuse(number, verb, key):
        if verb == "PUT":
            raise StoreFull("no space")

    bank.store.before_request = refuse
    with pytest.raises(StoreFull):
        bank.delete(first)
    del bank.contents[first]
    bank.assert_intact()
    assert sum("/chunks/" in key for key in bank.store.objects) < before


def test_without_the_key_a_deletion_cannot_rule_out_a_lost_link():
    bank, first, *_ = chain(keks=[KEK])
    bank.lose_links()
    assert Relatives(bank.store).bank().delete(*first.session)
    del bank.contents[first]
    bank.assert_intact()


def test_in_a_large_site_garbage_collection_frees_the_space_whatever_its_share(monkeypatch):
    monkeypatch.setattr(freeing, "MAX_OTHER_BACKUPS", 1)
    monkeypatch.setattr(gc, "MAX_OTHER_BACKUPS", 1)
    bank = Relatives()
    large = bank.back_up(0, "abcdefgh")
    bank.back_up(1, "x")
    bank.back_up(2, "y")
    bank.delete(large)
    assert bank.unneeded_chunks()
    assert gc.collect(bank.store, SITE).refusal is None
    assert bank.unneeded_chunks() == set()


@pytest.mark.parametrize("is_batch", [False, True])
def test_a_large_site_frees_space_if_the_tombstone_was_the_last_object_to_fit(monkeypatch, is_batch):
    monkeypatch.setattr(freeing, "MAX_OTHER_BACKUPS", 1)
    bank = Relatives()
    first = bank.back_up(0, "abcd")
    for number in (0, 1, 2):
        bank.back_up(number, "xy")
    chunks = {key for key in bank.store.objects if key.startswith(layout.session_chunks_prefix(*first.session))}
    put = bank.store.put

    def put_if_it_fits(key, *arguments, **options):
        if layout.tombstone(*first.session) in bank.store.objects and chunks <= bank.store.objects.keys():
            raise StoreFull("full")
        return put(key, *arguments, **options)

    bank.store.put = put_if_it_fits
    if is_batch:
        bank.bank().delete_all([first], lambda backup_id: None)
    else:
        assert bank.bank().delete(*first.session)
    del bank.contents[first]
    assert chunks.isdisjoint(bank.store.objects)
    bank.assert_intact()
    assert bank.defects() == []


def test_backups_without_a_creator_belong_to_the_namespace_of_their_pvc():
    bank = Relatives()
    red, blue = ({PVC_NAMESPACE_TAG: each, PVC_NAME_TAG: "data"} for each in ("red", "blue"))
    bank.back_up(0, "abc", tags=red)
    assert not bank.base_of(bank.back_up(1, "abc", like=0, tags=blue))
    assert bank.base_of(bank.back_up(2, "abc", like=0, tags=red))


def test_a_discard_that_a_deletion_overtakes_finds_its_record_beyond_a_lost_link():
    bank = Relatives()
    first, clone = bank.back_up(0, "abcd"), bank.back_up(1, "abcx", like=0)
    bank.back_up(1, "abyx")
    get, reads = bank.store.get, []

    def get_and_overtake(key, *arguments, **options):
        try:
            return get(key, *arguments, **options)
        finally:
            reads.append(key)
            if reads.count(layout.tombstone(*first.session)) == 2:
                bank.store.get = get
                bank.delete(first)
                bank.delete(clone)
                bank.lose_links()

    bank.store.get = get_and_overtake
    bank.bank().discard(*first.session)
    assert first not in bank.contents
    bank.assert_intact()


def test_an_unlisted_link_and_clone_keep_their_chunks():
    bank = Relatives(ReplicatedStore())
    first = bank.back_up(0, "abc")
    with bank.store.missing():
        clone = bank.back_up(1, "abx", like=0)
    assert bank.base_of(clone) == first.backup_id
    bank.delete(first)
    assert DefectKind.LINK not in bank.defects()
    for _ in range(3):
        bank.collect()
        bank.store.now += SETTLED
    bank.assert_intact()
    assert bank.unneeded_chunks() == set()


def with_record_of(bank, count):
    """Give the family a deletion record with so many remaining backups."""
    record = DeletionRecord(frozenset(map(layout.ulid, range(count))), frozenset())
    redundancy.put(bank.store, layout.deletion_record(SITE, layout.ulid(0), volume(1)), record.dump())


@pytest.mark.nightly
@pytest.mark.parametrize("excess", [0, 1])
def test_a_family_at_the_size_limit_of_a_deletion_record(monkeypatch, excess):
    monkeypatch.setattr(freeing, "MAX_BACKUPS_TO_READ", 0)  # as in a family that really has so many
    bank, first, *_ = chain()
    with_record_of(bank, MAX_DELETION_RECORD_IDS - 2 + excess)
    bank.delete(first)
    (record,) = read_family(bank.store, SITE, volume(0)).records.values()
    # Beyond the limit the backup is deleted too, but the last record that can be read stays.
    assert record.over == (set() if excess else {first.backup_id})
    assert len(record.live) == MAX_DELETION_RECORD_IDS - excess
    assert bank.bank().find(first.backup_id) is None
    bank.assert_intact()


@pytest.mark.parametrize("finder", ["reader", "check"])
def test_a_damaged_chunk_marks_every_backup_of_the_family_that_names_it(finder):
    bank, first, second, _ = chain()
    del bank.store.objects[layout.chunk(*first.session, 1, 2)]
    if finder == "check":
        Checker(bank.bank(), CheckPlan(Level.FULL, backup_id=second.backup_id), lambda verdict: None).run()
    else:
        with pytest.raises(DataCorrupt), bank.bank().reporting(bank.reader(second)) as reader:
            list(map(reader.read_chunk, reader.entries()))
    assert bank.bank().damaged_backups() == {first.session, second.session}


def test_a_full_check_downloads_a_shared_chunk_once():
    bank, first, *_ = chain()
    bank.store.requests.clear()
    assert Checker(bank.bank(), CheckPlan(Level.FULL), lambda verdict: None).run().ok == 3
    assert bank.store.requests.count(("GET", layout.chunk(*first.session, 1, 0))) == 1


def salvaged(bank, key):
    remains = BackupSalvage(bank.store, find_traces(bank.store, *key.session), bank.bank().keys)
    return b"".join(bytes(piece.read()) for piece in remains.pieces())


def lose_description(bank, key):
    bank.store.delete_many([name for name in bank.store.objects if f"/{key.volume_id}/{key.backup_id}/" in name])


def test_salvage_finds_the_chunks_of_a_base_of_another_volume():
    bank = Relatives()
    bank.back_up(0, "abcd")
    clone = bank.back_up(1, "aBcx", like=0)
    lose_description(bank, clone)
    assert salvaged(bank, clone) == bank.contents[clone]


def test_salvage_takes_nothing_from_the_deleted_backup_of_a_sibling():
    bank = Relatives()
    bank.back_up(0, "abcd")
    sibling = bank.back_up(1, "zbcd", like=0)
    bank.back_up(1, "zbce")
    base, damaged = bank.back_up(0, "abcx"), bank.back_up(0, "abyx")
    bank.delete(sibling, base)
    lose_description(bank, damaged)
    assert salvaged(bank, damaged) == bank.contents[damaged]
