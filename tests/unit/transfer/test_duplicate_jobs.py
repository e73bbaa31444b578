"""Tests two processes that were given the same attempt of a backup, as when Kubernetes starts a Job's Pod twice."""

import os
from contextlib import suppress

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.attempts import reserve_attempt
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.layout import SessionRef
from cinderbank.errors import DataCorrupt, SourceGone
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.pipeline import TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, CHUNK, IMAGE, SITE, VOLUME, backup_transfer, bank_on, sample
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("trzt")
OTHER_SNAPSHOT = sample("rtzs")
SESSION = SessionRef(SITE, BACKUP)
KEY = KeyEncryptionKey(os.urandom(32))


def open_session(keks, *, honours_conditions=True):
    store = MemoryStore()
    store.honours_conditions = honours_conditions
    bank_on(store, keks=keks).open_session(SITE, BACKUP, VOLUME)
    store.requests.clear()
    return store


def transfer(store, keks, content):
    glance = FakeGlance()
    glance.add(IMAGE, content)
    meter = ProgressMeter(len(content), lambda progress: None)
    geometry, limits = Geometry(len(content), CHUNK, 2), TransferLimits(1, 1, journal_entries=1)
    run_backup(backup_transfer(content, 1), bank_on(store, keks=keks), glance.api(), meter, geometry, limits=limits)


class Stalling(MemoryStore):
    """The view of a process that stalls at one of its requests, while `meanwhile` runs."""

    def __init__(self, store, at_request, meanwhile):
        super().__init__()
        self.objects, self.modified, self.honours_conditions = store.objects, store.modified, store.honours_conditions
        self.before_request = lambda count, verb, key: meanwhile() if count == at_request else None


def overtake(store, keks, content, at_request):
    """Return the objects of the backup that another process commits while the one with `content` stalls."""
    committed = {}

    def back_up_and_commit():
        transfer(store, keks, CONTENT)
        bank_on(store, keks=keks).commit(SITE, BACKUP, VOLUME)
        committed.update(store.objects)

    with suppress(SourceGone, DataCorrupt):  # the late process may fail
        transfer(Stalling(store, at_request, back_up_and_commit), keks, content)
    return committed


def requests_before_manifest(keks, content):
    store = open_session(keks)
    transfer(store, keks, content)
    return store.requests.index(("PUT", layout.manifest(SITE, BACKUP, VOLUME)))


@pytest.mark.parametrize("honours_conditions", [True, False], ids=["conditional", "unconditional"])
@pytest.mark.parametrize("keks", [[], [KEY]], ids=["plain", "encrypted"])
@pytest.mark.parametrize("content", [CONTENT, OTHER_SNAPSHOT], ids=["same-snapshot", "other-snapshot"])
def test_a_process_that_stalls_at_any_request_changes_nothing_of_the_others_backup(content, keks, honours_conditions):
    for at_request in range(requests_before_manifest(keks, content)):
        store = open_session(keks, honours_conditions=honours_conditions)
        committed = overtake(store, keks, content, at_request)
        assert read_all(store, bank_on(store, keks=keks).keys) == CONTENT, at_request
        assert [key for key, body in committed.items() if store.objects.get(key, body) != body] == [], at_request


def test_a_process_that_reserves_between_the_others_check_and_write_gets_another_number():
    store, numbers = MemoryStore(), []
    stalling = Stalling(store, 1, lambda: numbers.append(reserve_attempt(store, SESSION, 1)))
    numbers.append(reserve_attempt(stalling, SESSION, 1))
    assert numbers == [1, 2]


@pytest.mark.parametrize("honours_conditions", [True, False])
def test_a_counter_that_was_set_back_skips_the_used_numbers(honours_conditions):
    store = MemoryStore()
    store.honours_conditions = honours_conditions
    assert [reserve_attempt(store, SESSION, wanted) for wanted in (1, 2, 5, 1, 2, 4)] == [1, 2, 5, 3, 4, 6]


def test_a_session_without_a_free_number_is_broken():
    store = MemoryStore()
    assert reserve_attempt(store, SESSION, layout.MAX_ATTEMPT) == layout.MAX_ATTEMPT
    with pytest.raises(SourceGone, match="make a new backup") as caught:
        reserve_attempt(store, SESSION, layout.MAX_ATTEMPT)
    assert caught.value.reason == "SessionBroken"


def test_no_reservation_outlasts_the_transfer():
    store = open_session([])
    for _ in range(2):
        transfer(store, [], CONTENT)
        assert [key for key in store.objects if "/journal/" in key] == []
