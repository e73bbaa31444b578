"""Tests garbage collection on every supported store."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.records import Tombstone
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.store.interface import ObjectStore, probe_clock
from cinderbank.facts import JobFailed
from cinderbank.jobs.job import GC, JobAccess
from cinderbank.jobs.processes import JobProcesses
from cinderbank.ports.jobs import GcEnded, GcFacts, GcRequest
from tests.contract.bank.conftest import (
    CONDITIONAL_PUT,
    DIRECTORY,
    MAIN_SERVER,
    SERVERS,
    STORES,
    Place,
    place,
    variants,
)
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample

CONTENT = sample("trtz", tail=100)
NOW_OR_NEVER = timedelta(seconds=-60)
"""Younger than nothing: every session is dead."""


def test_the_store_says_when(store: ObjectStore) -> None:
    first, honours_conditions = probe_clock(store, SITE)
    assert first.tzinfo is not None
    assert probe_clock(store, SITE)[0] >= first
    assert honours_conditions == CONDITIONAL_PUT
    assert list(store.list_keys("")) == []
    if type(store).__name__ != "MemoryStore":
        assert abs(datetime.now(UTC) - first) < timedelta(hours=1)


@pytest.mark.parametrize("store", variants(STORES, in_ci=["memory"]), indirect=True)
def test_a_gc_frees_what_no_backup_needs(store: ObjectStore) -> None:
    back_up(store, CONTENT)
    bank_on(store).open_session(SITE, OTHER_BACKUP, VOLUME)
    dead = [layout.chunk(SITE, OTHER_BACKUP, 1, index) for index in range(1010)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda key: store.put(key, b"x"), dead))
    rules = GcRules(max_delete_percent=100)
    assert collect(store, SITE, rules=rules).freed_objects == 0
    # The first one ends the dead session, the next one frees it.
    rules = replace(rules, dead_after=NOW_OR_NEVER)
    report = collect(store, SITE, rules=rules)
    assert (report.broken_sessions, report.kept_dead_sessions) == ((1, 0) if CONDITIONAL_PUT else (0, 1))
    if not CONDITIONAL_PUT:  # only its own site can end it
        assert report.freed_objects == 0 and bank_on(store).discard(SITE, OTHER_BACKUP)
        assert {row.key for row in store.list_keys("") if OTHER_BACKUP in row.key} == {
            layout.tombstone(SITE, OTHER_BACKUP)
        }
        return
    rules = replace(rules, ended_kept=NOW_OR_NEVER)
    dry = collect(store, SITE, rules=replace(rules, dry_run=True))
    assert [(row.backup_id, row.objects) for row in dry.sessions] == [(OTHER_BACKUP, 1010)]
    report = collect(store, SITE, rules=rules)
    assert report.refusal is None
    assert report.freed_objects >= 1010
    left = {row.key for row in store.list_keys("") if OTHER_BACKUP in row.key}
    assert left == {layout.commit_record(SITE, OTHER_BACKUP, VOLUME)}
    reader = BackupReader.open(store, SITE, BACKUP)
    for entry in reader.entries():
        if not entry.is_hole:
            reader.read_chunk(entry)
    assert bank_on(store).delete(SITE, BACKUP)
    assert not [row for row in store.list_keys("") if "/chunks/" in row.key]


@pytest.fixture(params=variants([*SERVERS, DIRECTORY], in_ci=[MAIN_SERVER]))
def there(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Place]:
    yield from place(request.param, tmp_path)


def test_the_operators_child_collects(tmp_path: Path, there: Place) -> None:
    bank = back_up(there.store, CONTENT)
    there.store.put(layout.tombstone(SITE, BACKUP), Tombstone(VOLUME).dump())
    ended = threading.Event()
    processes: JobProcesses[str] = JobProcesses(GC, tmp_path, 1, lambda key: None, lambda key: ended.set())

    def run(max_delete_percent: int) -> GcFacts:
        ended.clear()
        access = JobAccess(replace(there.access(), bank_id=bank.open().bank_id))
        one = processes.of("one", access)
        one.start(GcRequest(max_delete_percent))
        assert ended.wait(240)
        return one.observe()

    refused = run(50)
    assert isinstance(refused, JobFailed)
    assert refused.reason == "DeleteShareExceeded"
    done = run(100)
    assert isinstance(done, GcEnded)
    assert done.complete
    assert done.freed_bytes > 0
    assert not [row for row in there.store.list_keys("") if "/chunks/" in row.key]
    processes.close()
