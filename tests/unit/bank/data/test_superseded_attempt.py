"""A transfer that was replaced by a newer attempt writes its manifest late (see docs/concurrency.md)."""

from collections.abc import Callable

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.incremental import open_base
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.maintenance.gc import collect
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.errors import DataCorrupt
from tests.fakes.backups import (
    BACKUP,
    CHUNK,
    OTHER_BACKUP,
    SITE,
    VOLUME,
    back_up,
    bank_on,
    describe,
    sample,
    write_chunks,
)
from tests.fakes.object_store import MemoryStore

CONTENT = sample("tzrs", tail=100)
MANIFEST = layout.manifest(SITE, BACKUP, VOLUME)


def just_before(store: MemoryStore, verb: str, key: str, act: Callable[[], object]) -> None:
    """Once, in front of the next such request."""

    def look(count: int, verb_: str, key_: str) -> None:
        if (verb_, key_) == (verb, key):
            store.before_request = lambda count, verb, key: None
            act()

    store.before_request = look


def attempt(store: MemoryStore, number: int) -> None:
    write_chunks(store, CONTENT, bank_id=bank_on(store).open().bank_id, attempt=number)


def second_attempt_and_commit(store: MemoryStore) -> None:
    attempt(store, 2)
    bank_on(store).commit(SITE, BACKUP, VOLUME)


def a_zombie_after_the_commit_record(*, honours_conditions: bool) -> MemoryStore:
    """Attempt 1 sleeps in front of its last request; attempt 2 does it all; attempt 1 wakes up."""
    store = MemoryStore()
    store.honours_conditions = honours_conditions
    bank_on(store).open_session(SITE, BACKUP, VOLUME)
    just_before(store, "PUT", MANIFEST, lambda: second_attempt_and_commit(store))
    attempt(store, 1)
    return store


def content_of(store: MemoryStore) -> bytes:
    reader = BackupReader.open(store, SITE, BACKUP)
    geometry = reader.geometry
    return b"".join(
        bytes(geometry.chunk_length(entry.index)) if entry.is_hole else bytes(reader.read_chunk(entry))
        for entry in reader.entries()
    )


def test_a_store_with_conditions_keeps_the_committed_manifest() -> None:
    store = a_zombie_after_the_commit_record(honours_conditions=True)
    assert content_of(store) == CONTENT
    assert bank_on(store).find(BACKUP) is not None


def test_without_conditions_the_second_copy_is_still_the_committed_one() -> None:
    store = a_zombie_after_the_commit_record(honours_conditions=False)
    assert store.objects[MANIFEST] != store.objects[layout.second_copy(MANIFEST)]
    assert bank_on(store).find(BACKUP) is not None
    assert content_of(store) == CONTENT
    report = collect(store, SITE)
    assert (report.refusal, report.kept) == (None, [])
    assert content_of(store) == CONTENT


def both_copies_are_another_attempts() -> MemoryStore:
    store = a_zombie_after_the_commit_record(honours_conditions=False)
    store.spoil(MANIFEST, store.objects[MANIFEST])
    return store


def test_the_backup_is_refused_and_never_read_as_something_else() -> None:
    store = both_copies_are_another_attempts()
    with pytest.raises(DataCorrupt, match=f"{BACKUP}.*manifest.*commit record"):
        bank_on(store).find(BACKUP)
    with pytest.raises(DataCorrupt, match=f"{BACKUP}.*manifest.*commit record"):
        content_of(store)
    verdicts: list[CheckVerdict] = []
    Checker(bank_on(store), CheckPlan(Level.MANIFEST), on_verdict=verdicts.append).run()
    assert [each.outcome for each in verdicts] == [CheckOutcome.DAMAGED]


def test_nothing_is_reused_from_it_and_nothing_collected() -> None:
    store = both_copies_are_another_attempts()
    geometry = Geometry(len(CONTENT), CHUNK, 3)
    assert open_base(store, BaseRef(SITE, BACKUP, VOLUME), VOLUME, geometry) is None
    before = dict(store.objects)
    assert collect(store, SITE).freed_objects == 0
    assert {key: store.objects.get(key) for key in before} == before


def test_other_backups_are_as_they_were_and_it_can_be_deleted() -> None:
    store = both_copies_are_another_attempts()
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    assert bank_on(store).find(OTHER_BACKUP) is not None
    assert bank_on(store).delete(SITE, BACKUP)
    left = [key for key in store.objects if BACKUP in key]
    assert left == [layout.tombstone(SITE, BACKUP)]
    found = bank_on(store).find(OTHER_BACKUP)
    assert found is not None
    assert found.content_hash == describe(CONTENT).content_hash


def test_a_zombie_before_the_commit_record_does_no_harm() -> None:
    """The commit record names whichever is there, and each names chunks that are there."""
    store = MemoryStore()
    store.honours_conditions = False
    bank_on(store).open_session(SITE, BACKUP, VOLUME)
    just_before(store, "PUT", MANIFEST, lambda: attempt(store, 2))
    attempt(store, 1)
    bank_on(store).commit(SITE, BACKUP, VOLUME)
    assert content_of(store) == CONTENT


def test_a_zombie_while_it_is_committed_is_seen_by_who_commits() -> None:
    """The worst moment: the commit record names what only its second copy holds, put right before the commit record."""
    store = MemoryStore()
    store.honours_conditions = False
    bank_on(store).open_session(SITE, BACKUP, VOLUME)
    attempt(store, 1)
    late = store.objects[MANIFEST]
    attempt(store, 2)
    assert store.objects[MANIFEST] != late
    commit_record = layout.commit_record(SITE, BACKUP, VOLUME)
    just_before(store, "PUT", commit_record, lambda: store.objects.__setitem__(MANIFEST, late))
    bank_on(store).commit(SITE, BACKUP, VOLUME)
    assert content_of(store) == CONTENT


def test_a_zombie_that_comes_before_the_second_copy_is_seen_by_who_commits() -> None:
    store = MemoryStore()
    store.honours_conditions = False
    bank_on(store).open_session(SITE, BACKUP, VOLUME)
    attempt(store, 1)
    late = store.objects[MANIFEST]
    attempt(store, 2)
    intent = layout.intent(SITE, BACKUP)
    just_before(store, "GET", intent, lambda: store.objects.__setitem__(MANIFEST, late))
    with pytest.raises(DataCorrupt, match="overwritten while it was being committed"):
        bank_on(store).commit(SITE, BACKUP, VOLUME)
