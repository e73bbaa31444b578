"""Tests two processes that were given the same attempt of a backup, as when Kubernetes starts a Job's Pod twice."""

import os
from contextlib import suppress
from dataclasses import replace
from functools import partial

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.attempts import reserve_attempt
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.layout import CommitKey
from cinderbank.errors import Conflict, DataCorrupt, SourceGone, StoreFull
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.pipeline import TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, CHUNK, IMAGE, OTHER_BACKUP, SITE, VOLUME, backup_transfer, bank_on, sample
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import read_backup

CONTENT = sample("trzt")
OTHER_SNAPSHOT = sample("rtzs")
BACKUP_KEY = CommitKey(SITE, BACKUP, VOLUME)
KEY = KeyEncryptionKey(os.urandom(32))


def open_session(keks=(), *, honours_conditions=True):
    store = MemoryStore()
    store.honours_conditions = honours_conditions
    bank_on(store, keks=keks).open_session(SITE, BACKUP, VOLUME)
    store.requests.clear()
    return store


def transfer(store, keks=(), content=CONTENT, backup_id=BACKUP):
    glance = FakeGlance()
    glance.add(IMAGE, content)
    request = replace(backup_transfer(content, 1), backup_id=backup_id)
    meter = ProgressMeter(len(content), lambda progress: None)
    geometry, limits = Geometry(len(content), CHUNK, 2), TransferLimits(1, 1, journal_entries=1)
    run_backup(request, bank_on(store, keks=keks), glance.api(), meter, geometry, limits=limits)


def complete(store, keks=(), backup_id=BACKUP):
    transfer(store, keks, CONTENT, backup_id)
    bank_on(store, keks=keks).commit(SITE, backup_id, VOLUME)
    return backup_id


def complete_reuse_and_delete(store, keks=()):
    """Return the ID of a newer backup, which needs the chunks of the deleted one."""
    complete(store, keks)
    bank_on(store, keks=keks).open_session(SITE, OTHER_BACKUP, VOLUME)
    complete(store, keks, OTHER_BACKUP)
    assert bank_on(store, keks=keks).delete(SITE, BACKUP)
    assert all(BACKUP in key for key in store.objects if "/chunks/" in key)
    return OTHER_BACKUP


def journal_keys(store):
    return [key for key in store.objects if "/journal/" in key]


class Stalling(MemoryStore):
    """The view of a process that stalls at one of its requests, while `meanwhile` runs."""

    def __init__(self, store, at_request, meanwhile):
        super().__init__()
        self.objects, self.modified, self.honours_conditions = store.objects, store.modified, store.honours_conditions
        self.before_request = lambda count, verb, key: meanwhile() if count == at_request else None


def overtake(store, keks, content, at_request, other_process):
    """Run `other_process` while the transfer of `content` stalls. Return its backup, and the objects at its end."""
    results = []

    def meanwhile():
        results.append((other_process(store, keks), dict(store.objects)))

    with suppress(Conflict, SourceGone, DataCorrupt):  # the late process may fail
        transfer(Stalling(store, at_request, meanwhile), keks, content)
    return results[0]


def requests_before_manifest(keks, content):
    store = open_session(keks)
    transfer(store, keks, content)
    return store.requests.index(("PUT", layout.manifest(*BACKUP_KEY)))


@pytest.mark.parametrize("other_process", [complete, complete_reuse_and_delete])
@pytest.mark.parametrize("honours_conditions", [True, False], ids=["conditional", "unconditional"])
@pytest.mark.parametrize("keks", [(), (KEY,)], ids=["plain", "encrypted"])
@pytest.mark.parametrize("content", [CONTENT, OTHER_SNAPSHOT], ids=["same-snapshot", "other-snapshot"])
def test_a_process_that_stalls_at_any_request_overwrites_nothing(content, keks, honours_conditions, other_process):
    for at_request in range(requests_before_manifest(keks, content)):
        store = open_session(keks, honours_conditions=honours_conditions)
        backup_id, objects = overtake(store, keks, content, at_request, other_process)
        assert read_backup(store, backup_id, bank_on(store, keks=keks).keys) == CONTENT, at_request
        assert [key for key, body in objects.items() if store.objects.get(key, body) != body] == [], at_request


@pytest.mark.parametrize(
    ("other_process", "error"), [(transfer, Conflict), (complete, Conflict), (complete_reuse_and_delete, SourceGone)]
)
def test_a_late_reservation_is_refused_and_removed(other_process, error):
    store = open_session()
    with pytest.raises(error):
        reserve_attempt(Stalling(store, 1, partial(other_process, store)), BACKUP_KEY, 1)
    assert journal_keys(store) == []


def test_a_process_that_reserves_between_the_others_check_and_write_gets_another_number():
    store, numbers = open_session(), []
    stalling = Stalling(store, 1, lambda: numbers.append(reserve_attempt(store, BACKUP_KEY, 1)))
    numbers.append(reserve_attempt(stalling, BACKUP_KEY, 1))
    assert numbers == [1, 2]


@pytest.mark.parametrize("honours_conditions", [True, False])
def test_a_counter_that_was_set_back_skips_the_used_numbers(honours_conditions):
    store = open_session(honours_conditions=honours_conditions)
    assert [reserve_attempt(store, BACKUP_KEY, lowest) for lowest in (1, 2, 5, 1, 2, 4)] == [1, 2, 5, 3, 4, 6]


def test_a_session_without_a_free_number_is_broken():
    store = open_session()
    assert reserve_attempt(store, BACKUP_KEY, layout.MAX_ATTEMPT) == layout.MAX_ATTEMPT
    with pytest.raises(SourceGone, match="make a new backup") as caught:
        reserve_attempt(store, BACKUP_KEY, layout.MAX_ATTEMPT)
    assert caught.value.reason == "SessionBroken"


def test_a_finished_transfer_leaves_no_reservation_and_is_accepted_in_a_full_store():
    store = open_session()
    transfer(store)
    store.fail_next("PUT", StoreFull("the bucket is full"))
    transfer(store)
    assert journal_keys(store) == []
