"""Tests what a garbage collection deletes and keeps. tests/crash/bank interrupts it."""

import tracemalloc
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.records import BaseRef, SessionIntent, Tombstone
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.facts import BackupId
from tests.crash.bank.actors import write
from tests.fakes.backups import (
    BACKUP,
    OTHER_BACKUP,
    READER,
    SITE,
    VOLUME,
    back_up,
    bank_on,
    recommit,
    sample,
    write_chunks,
)
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS, Volume

CONTENT = sample("trtz", tail=100)
ALL = GcRules(max_delete_percent=100)
MANIFEST = layout.manifest(SITE, BACKUP, VOLUME)


def run(store: MemoryStore, rules: GcRules = ALL) -> GcReport:
    return collect(store, SITE, rules=rules)


def deleted_backup() -> MemoryStore:
    """OTHER_BACKUP stays; BACKUP has a tombstone, and nothing of it was freed yet. Both are a month old."""
    store = MemoryStore()
    back_up(store, CONTENT)
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    store.now += timedelta(days=31)
    store.put(layout.tombstone(SITE, BACKUP), Tombstone(VOLUME).dump())
    return store


def deleted_provider() -> MemoryStore:
    """The same, but OTHER_BACKUP has reused the first chunk of BACKUP."""
    store = MemoryStore()
    write(store, SITE, BACKUP, sample("trt"))
    write(store, SITE, OTHER_BACKUP, sample("tss"), (BaseRef(SITE, BACKUP, VOLUME),))
    store.now += timedelta(days=31)
    store.put(layout.tombstone(SITE, BACKUP), Tombstone(VOLUME).dump())
    return store


def of(store: MemoryStore, backup_id: str) -> set[str]:
    """All of a session but its deletion record, which stays while it is of use."""
    return {key for key in store.objects if backup_id in key and "/rolls/" not in key}


def test_a_deleted_backup_goes_and_the_others_stay() -> None:
    store = deleted_backup()
    kept = of(store, OTHER_BACKUP)
    report = run(store)
    assert report.refusal is None
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}
    assert of(store, OTHER_BACKUP) == kept
    assert [(row.backup_id, row.why) for row in report.sessions] == [(BACKUP, "Deleted")]
    assert report.sessions[0].objects == 4
    assert report.freed_bytes == report.sessions[0].bytes > 0
    assert run(store).freed_objects == 0


def test_a_dry_run_says_the_same_and_touches_nothing() -> None:
    store = deleted_backup()
    before, requests = dict(store.objects), len(store.requests)
    report = run(store, replace(ALL, dry_run=True))
    assert store.objects == before
    assert {verb for verb, _ in store.requests[requests:]} <= {"GET", "LIST", "HEAD"}
    done = run(store)
    assert report.sessions == done.sessions


def assert_volume_is_kept(store: MemoryStore, why: str) -> None:
    """A deleted backup stays where it is not known what the others need, and the report says why."""
    before = of(store, BACKUP)
    report = run(store)
    assert report.refusal is None, "that is no reason to keep other volumes"
    [kept] = report.kept
    assert (kept.site, kept.volume_id) == (SITE, VOLUME)
    assert why in kept.message
    assert of(store, BACKUP) == before


DECISIVE = (layout.manifest(SITE, OTHER_BACKUP, VOLUME), layout.index_part(SITE, OTHER_BACKUP, VOLUME, 1, 0))
"""What says which chunks the backup that stays needs."""


@pytest.mark.parametrize("key", DECISIVE)
@pytest.mark.parametrize("damage", [b"{}", b"not json", b""])
def test_what_can_not_be_read_keeps_its_volume(key: str, damage: bytes) -> None:
    store = deleted_provider()
    store.spoil(key, damage)
    assert_volume_is_kept(store, OTHER_BACKUP)


@pytest.mark.parametrize("key", DECISIVE)
def test_what_is_lost_keeps_its_volume(key: str) -> None:
    store = deleted_provider()
    store.lose(key)
    assert_volume_is_kept(store, OTHER_BACKUP)


@pytest.mark.parametrize("key", [*DECISIVE, layout.commit_record(SITE, OTHER_BACKUP, VOLUME)])
@pytest.mark.parametrize("place", [layout.first_copy, layout.second_copy])
def test_what_lost_one_copy_decides_as_before(key: str, place: Callable[[str], str]) -> None:
    for damaged in (False, True):
        store = deleted_backup()
        if damaged:
            store.flip(place(key), 8 * 50)
        else:
            del store.objects[place(key)]
        kept = of(store, OTHER_BACKUP)
        report = run(store)
        assert (report.refusal, report.kept) == (None, [])
        assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}
        # A copy that is lost is put back; one that is only changed is found by a check.
        assert of(store, OTHER_BACKUP) == kept | {place(key)}


def test_a_newer_format_is_told_as_one() -> None:
    store = deleted_backup()
    recommit(store, b'"required":[]', b'"required":["packs"]', OTHER_BACKUP)
    before = of(store, BACKUP)
    refusal = run(store).refusal
    assert refusal is not None
    assert refusal.reason == "BankFormatUnknown"
    assert of(store, BACKUP) == before


def test_a_pin_that_can_not_be_read_may_be_of_any_backup() -> None:
    store = deleted_backup()
    store.put(layout.intent("site-b", READER), b"{}")
    assert_volume_is_kept(store, READER)
    store.now += timedelta(hours=25)
    assert run(store).broken_readers == 1
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_what_a_session_had_pinned_goes_once_it_was_discarded() -> None:
    """The deletion record of the deletion waits for a session that never became a backup."""
    store = MemoryStore()
    bank = back_up(store, CONTENT)
    bank.open_session(SITE, OTHER_BACKUP, VOLUME)
    bank.delete(SITE, BACKUP)
    assert run(store).freed_objects == 0
    assert bank.discard(SITE, OTHER_BACKUP)
    assert run(store).kept == []
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_a_deletion_that_was_interrupted_is_finished_also_when_an_older_deletion_record_waits() -> None:
    volume = Volume(CONTENT)
    for number in (0, 1):
        volume.back_up(number)
    store = volume.store
    bank_on(store).delete(SITE, BACKUPS[0])
    assert [key for key in store.objects if "/rolls/" in key], "the second one needs its chunks"
    store.put(layout.tombstone(SITE, BACKUPS[1]), Tombstone(VOLUME).dump())
    assert run(store).kept == []
    left = {layout.first_copy(key) for key in store.objects if "/tombs/" not in key}
    assert left == {layout.BANK}


def test_foreign_keys_stay() -> None:
    store = deleted_backup()
    foreign = {
        "sites/site-a/chunks/notes.txt",
        f"sites/site-a/chunks/{BACKUP}/readme",
        f"sites/site-a/chunks/{BACKUP}/0001/0000000g",
        f"sites/site-a/chunks/{BACKUP}/0000/00000001",
        f"sites/site-a/backups/{VOLUME}/{BACKUP}/index/0001/x",
        f"sites/site-a/backups/{VOLUME}/{BACKUP}/manifest.bak",
        "sites/site-a/intents/me",
        "sites/site-a/seals/x.y",
        "lost+found",
    }
    for key in foreign:
        store.objects[key] = b"mine"
    report = run(store)
    assert report.refusal is None
    assert foreign <= set(store.objects)
    assert of(store, BACKUP) - foreign == {layout.tombstone(SITE, BACKUP)}


def test_what_an_object_lock_keeps_is_counted_and_the_rest_goes() -> None:
    store = deleted_backup()
    locked = layout.chunk(SITE, BACKUP, 1, 0)
    store.locked.add(locked)
    report = run(store)
    assert report.refused_deletes == {"AccessDenied": 1}
    assert report.refused_example == locked
    assert [key for key in of(store, BACKUP) if "/chunks/" in key] == [locked]
    store.locked.clear()
    assert run(store).refused_deletes == {}
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_too_great_a_share_is_refused_unless_forced() -> None:
    store = deleted_backup()
    before = of(store, BACKUP)
    report = run(store, GcRules(max_delete_percent=49))
    assert report.refusal is not None
    assert report.refusal.reason == "DeleteShareExceeded"
    assert report.delete_percent == 50.0
    assert of(store, BACKUP) == before
    assert run(store, GcRules(max_delete_percent=100)).refusal is None
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_a_session_without_a_sign_of_life_is_voided_and_freed_a_month_later() -> None:
    store = MemoryStore()
    bank_on(store).open_session(SITE, BACKUP, VOLUME)
    store.put(layout.chunk(SITE, BACKUP, 1, 0), b"x")
    store.put(layout.journal(SITE, BACKUP, 1, 0), b"x")
    assert run(store).broken_sessions == 0
    store.now += timedelta(hours=25)
    report = run(store)
    assert (report.broken_sessions, report.freed_objects) == (1, 0)
    assert layout.intent(SITE, BACKUP) not in store.objects
    assert bank_on(store).find(BACKUP) is None
    store.now += timedelta(days=29)
    assert run(store).freed_objects == 0
    store.now += timedelta(days=2)
    assert [row.why for row in run(store).sessions] == ["Abandoned"]
    assert of(store, BACKUP) == {layout.commit_record(SITE, BACKUP, VOLUME)}


def test_a_dead_session_with_a_whole_manifest_is_kept_and_told() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open_session(SITE, BACKUP, VOLUME)
    write_chunks(store, CONTENT, bank_id=bank.open().bank_id)
    before = of(store, BACKUP)
    for _ in range(3):
        store.now += timedelta(days=31)
        report = run(store)
        assert (report.uncommitted_backups, report.broken_sessions, report.freed_objects) == (1, 0, 0)
    assert of(store, BACKUP) == before
    bank.commit(SITE, BACKUP, VOLUME)
    assert bank.find(BACKUP) is not None


def test_a_store_that_ignores_conditions_loses_only_that() -> None:
    store = deleted_backup()
    bank_on(store, "site-b").open_session("site-b", BackupId("01KAPZ5J3VQ6Z0C4M8T2R7W9AA"), VOLUME)
    store.honours_conditions = False
    store.now += timedelta(hours=25)
    report = run(store)
    assert report.kept_dead_sessions == 1
    assert report.broken_sessions == 0
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_a_pin_keeps_a_deleted_backup_until_its_reader_is_silent() -> None:
    store = deleted_backup()
    before = of(store, BACKUP)
    bank = bank_on(store, "site-b")
    store.put(layout.intent("site-b", READER), SessionIntent(None, (base_ref(),)).dump())
    run(store)
    assert of(store, BACKUP) == before
    store.now += timedelta(hours=25)
    bank.heartbeat(READER)
    run(store)
    assert of(store, BACKUP) == before
    store.now += timedelta(hours=25)
    assert run(store).broken_readers == 1
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def base_ref():  # type: ignore[no-untyped-def]
    from cinderbank.bank.format.records import BaseRef

    return BaseRef(SITE, BACKUP, VOLUME)


def test_a_pinned_backup_without_any_chunk_goes_when_its_reader_has_ended() -> None:
    """The deletion of another one had taken the deletion record away that frees it."""
    store = MemoryStore()
    bank, reader = back_up(store, sample("zz")), bank_on(store, "site-b")
    back_up(store, sample("zz"), backup_id=OTHER_BACKUP)
    reader.pin(SITE, BACKUP, READER)
    bank.delete(SITE, BACKUP)
    bank.delete(SITE, OTHER_BACKUP)
    reader.unpin(READER)
    assert run(store).kept == []
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_a_tombstone_is_kept_for_thirty_days_after_the_last_of_the_data() -> None:
    store = deleted_backup()
    store.now += timedelta(days=40)
    run(store)
    tombstone = layout.tombstone(SITE, BACKUP)
    assert store.modified[tombstone] == store.now
    store.now += timedelta(days=29)
    assert run(store).removed_tombstones == 0
    store.now += timedelta(days=2)
    assert run(store).removed_tombstones == 1
    assert of(store, BACKUP) == set()


def test_leftovers_of_earlier_attempts_go_a_month_after_the_commit_record() -> None:
    store = MemoryStore()
    back_up(store, CONTENT)
    kept = of(store, BACKUP)
    store.put(layout.chunk(SITE, BACKUP, 2, 0), b"x")
    store.put(layout.index_part(SITE, BACKUP, VOLUME, 2, 0), b"x")
    store.now += timedelta(days=29)
    report = run(store)
    assert (report.freed_objects, report.live_backups) == (0, 1)
    store.now += timedelta(days=2)
    report = run(store)
    assert [row.why for row in report.sessions] == ["Superseded"]
    assert of(store, BACKUP) == kept


@pytest.mark.parametrize("window", [1, 2, 3, 64])
def test_windows_of_any_size_find_the_same(monkeypatch: pytest.MonkeyPatch, window: int) -> None:
    monkeypatch.setattr("cinderbank.bank.maintenance.sweep.WINDOW_CHUNKS", window)
    store = deleted_backup()
    for index in range(9):
        store.put(layout.chunk(SITE, OTHER_BACKUP, 3, index), b"x")
    kept = {key for key in of(store, OTHER_BACKUP) if "/0003/" not in key}
    report = run(store)
    assert of(store, OTHER_BACKUP) == kept
    assert {row.objects for row in report.sessions} == {4, 9}


def test_a_plan_is_bounded_and_the_rest_goes_in_the_next_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cinderbank.bank.maintenance.sweep.SweepPlanner.__init__.__defaults__", (2,))
    store = deleted_backup()
    report = run(store)
    assert not report.complete
    assert MANIFEST in store.objects
    while not run(store).complete:
        pass
    assert of(store, BACKUP) == {layout.tombstone(SITE, BACKUP)}


def test_memory_is_eight_bytes_for_a_chunk_that_goes(monkeypatch: pytest.MonkeyPatch) -> None:
    """100,000 chunks of a deleted backup: the rows of a listing are not kept."""
    store = MemoryStore()
    store.put(layout.tombstone(SITE, BACKUP), Tombstone(VOLUME).dump())
    for index in range(100_000):
        key = layout.chunk(SITE, BACKUP, 1, index)
        store.objects[key] = b"x"
    monkeypatch.setattr(store, "_rows", _lazily(store))
    tracemalloc.start()
    report = run(store, replace(ALL, dry_run=True))
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert report.sessions[0].objects == 100_000
    assert peak < 8 * 1024 * 1024


def _lazily(store: MemoryStore):  # type: ignore[no-untyped-def]
    """The fake makes a whole listing at once; a store streams it."""
    from cinderbank.bank.store.interface import ListingRow

    class Rows(list):  # type: ignore[type-arg]
        def __init__(self, prefix: str, delimiter: str, start_after: str) -> None:
            super().__init__()
            self.args = prefix, delimiter, start_after

        def __iter__(self):  # type: ignore[no-untyped-def]
            prefix, delimiter, after = self.args
            last = ""
            for key in store.objects:
                if not key.startswith(prefix) or key <= after:
                    continue
                rest = key[len(prefix) :]
                if delimiter and delimiter in rest:
                    common = prefix + rest.split(delimiter)[0] + delimiter
                    if common != last:
                        last = common
                        yield ListingRow(common, is_prefix=True)
                else:
                    yield ListingRow(key, 1)

    return Rows


def test_columns_lie_where_an_entry_has_its_fields() -> None:
    import numpy as np

    from cinderbank.bank.format.index import ENTRY_COLUMNS, Entry, pack_entry

    row = np.frombuffer(pack_entry(Entry(7, b"h" * 32, 1, 5, 3, 2)), ENTRY_COLUMNS)[0]
    assert (row["index"], row["session"], row["attempt"], row["flags"]) == (7, 3, 2, 0)
    assert manifests.MAX_SESSIONS <= 0xFFFF
