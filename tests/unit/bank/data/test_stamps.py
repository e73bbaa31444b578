"""Tests that nothing in a bank needs stamps, complains about them, or leaves them behind."""

import json
from contextlib import closing
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.salvage.backup import BackupSalvage
from cinderbank.bank.salvage.lookup import find_traces
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, Level
from cinderbank.cli import main
from cinderbank.stores.filesystem import FilesystemStore
from tests.fakes.backups import CHUNK, SITE, VOLUME, bank_on
from tests.fakes.copies import Pair
from tests.fakes.locked_site import KEK, LOCK, lives_of, ravage
from tests.fakes.stamped_volume import stamp_keys, stamped
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.fakes.volumes import BACKUPS, read_backup


def backed_up_twice(**fields):
    volume = stamped("xxx.x", **fields)
    for number in range(2):
        volume.write(0, bytes([number]))
        volume.back_up(number)
    return volume


def maintain(store):
    for _ in range(4):
        store.now += timedelta(days=31)
        report = collect(store, SITE, None, GcRules(max_delete_percent=100))
    assert (report.refusal, report.kept, report.unknown_sessions) == (None, [], 0)


def findings(volume):
    bank, verdicts, flaws = volume.bank(), [], []
    Checker(bank, CheckPlan(Level.FULL), verdicts.append, flaws.append).run()
    assert {each.outcome for each in verdicts} == {CheckOutcome.OK}
    return flaws + list(Repair(volume.store, bank.keys, bank.now(), mends=True).run())


@pytest.mark.parametrize("is_harmed", [False, True])
def test_check_repair_and_gc_leave_the_stamps_of_backups_alone(is_harmed):
    volume = backed_up_twice()
    if is_harmed:
        lost, damaged, archived, _ = stamp_keys(volume.store)
        del volume.store.objects[lost]
        volume.store.flip(damaged, 400)
        volume.store.archive(archived)
    before = dict(volume.store.objects)
    assert findings(volume) == []
    maintain(volume.store)
    assert volume.store.objects == before


@pytest.mark.parametrize("is_refused_at_first", [False, True])
def test_the_stamps_of_all_attempts_are_deleted_with_their_backup(is_refused_at_first):
    volume = backed_up_twice()
    store, kept = volume.store, stamp_keys(volume.store)[2:]
    store.put(layout.stamps(SITE, BACKUPS[0], VOLUME, 2, 0), b"of another attempt")
    store.locked = set(stamp_keys(store) * is_refused_at_first)
    volume.bank().delete(SITE, BACKUPS[0])
    if is_refused_at_first:
        store.locked.clear()
        maintain(store)
    assert stamp_keys(store) == kept
    assert volume.chunks_read_by(2) == [2]


@pytest.mark.parametrize("end", ["discarded", "abandoned", "discarded before a late write"])
def test_a_session_with_nothing_but_stamps_is_removed_and_keeps_no_chunk_of_others(end):
    volume = backed_up_twice()
    store, key = volume.store, layout.stamps(SITE, BACKUPS[2], VOLUME, 1, 0)
    volume.bank().open_session(SITE, BACKUPS[2], VOLUME)
    store.put(key, b"stamps")
    if end != "abandoned":
        volume.bank().discard(SITE, BACKUPS[2])
        assert key not in store.objects
    if end == "discarded before a late write":
        store.put(key, b"stamps")
    assert findings(volume) == []
    assert volume.chunks_read_by(3) == [2]
    maintain(store)
    for number in volume.contents:
        volume.bank().delete(SITE, BACKUPS[number])
    maintain(store)
    assert [each for each in store.objects if each.startswith("sites/") and "/seals/" not in each] == []


def test_a_backup_without_its_manifest_is_salvaged():
    volume = backed_up_twice()
    volume.store.lose(layout.manifest(SITE, BACKUPS[1], VOLUME))
    traces = find_traces(volume.store, SITE, BACKUPS[1])
    pieces = BackupSalvage(volume.store, traces, None).pieces()
    assert b"".join(bytes(each.read() if each.read else CHUNK) for each in pieces) == volume.content
    assert traces.found == ("a seal", "stamps", "an index", "chunks")


def test_the_stamps_of_a_copy_hide_nothing_from_a_backup_and_are_deleted_with_it():
    volume = backed_up_twice()
    pair = Pair(volume.store, target_keks=[KEK])
    for number, content in volume.contents.items():
        pair.copy(len(content), BACKUPS[number])
        assert pair.read(BACKUPS[number]) == content
    assert len(stamp_keys(pair.target)) == 2
    volume.store = pair.target
    volume.options["keks"] = [KEK]
    volume.back_up(2)
    assert {0, 1, 2, 4} <= set(volume.reads)
    assert volume.read(2) == volume.content
    for number in range(3):
        volume.bank().delete(SITE, BACKUPS[number])
    assert stamp_keys(pair.target) == []


def test_a_directory_bank_keeps_and_deletes_stamps(tmp_path, capsys):
    with closing(FilesystemStore(str(tmp_path))) as store:
        volume = backed_up_twice(store=store)
        assert (sorted(volume.reads), findings(volume)) == ([0, 1], [])
        volume.bank().delete(SITE, BACKUPS[0])
    assert not (tmp_path / layout.backup_prefix(SITE, BACKUPS[0], VOLUME)).exists()
    assert main(["bank", "stats", "--bank", str(tmp_path), "-o", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["sites"][SITE]["backups"] == 1


@pytest.fixture
def locked():
    store = VersionedMemoryStore()
    return backed_up_twice(store=store, block_bytes=64, options={"now": lambda: store.now, "lock": LOCK, "keks": [KEK]})


def test_stamps_have_no_lock_and_their_loss_is_no_damage(locked):
    store, keys = locked.store, stamp_keys(locked.store)
    assert [store.retention(each) for each in keys] == [None] * 4
    store.delete_many(keys[:2])
    store.put(keys[2], b"overwritten")
    assert findings(locked) == []
    assert [(each.hit_at, each.problem) for each in lives_of(locked)] == [(None, "")] * 2
    assert locked.chunks_read_by(2) == [0, 1, 2, 4]


def test_chunks_that_were_not_read_are_locked_again_and_an_overwritten_one_is_read(locked):
    store, key = locked.store, layout.chunk(SITE, BACKUPS[0], 1, 4)
    store.put(key, bytes(len(store.objects[key])))
    store.now += timedelta(days=25)
    assert locked.chunks_read_by(2) == [2, 4]
    at = store.now + timedelta(days=1)
    store.now += timedelta(days=29)
    ravage(store, store.destroy, store.now)
    view = bank_on(store, **locked.options, at=at)
    assert read_backup(view.store, BACKUPS[2], view.keys) == locked.content
