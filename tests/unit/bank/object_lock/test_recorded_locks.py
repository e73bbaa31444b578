"""Tests the recorded locks that rest on earlier work: of a late commit record, of a second attempt, and in a bank that was moved."""

import math
from contextlib import suppress
from dataclasses import replace
from itertools import count
from threading import Lock

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.metadata.keyring import add_kek, remove_kek
from cinderbank.bank.store import redundancy
from cinderbank.errors import DataCorrupt, Forbidden
from tests.fakes.backups import rotate_kek
from tests.fakes.locked_site import DAY, LOCK, ravage
from tests.fakes.object_store import Crash
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.sweeps import sample_and_all
from tests.unit.bank.object_lock.test_locks import GOVERNANCE, KEK, SITE, assert_locked, both_ways, kill_from, new_site


def move(site):
    """As rclone does: without versions and locks."""
    old, site.store = site.store, VersionedMemoryStore()
    site.store.now, site.store._ids, site.options["now"] = old.now, count(10_000), lambda: site.store.now
    for key, body in old.objects.items():
        site.store.put(key, body)


def kill_at(site, verb, part):
    def kill(_, asked, key):
        if asked == verb and part in key:
            raise Crash

    site.store.before_request = kill


@pytest.mark.parametrize("harm", ["delete", "overwrite", "replace"])
@pytest.mark.parametrize("lock", [None, LOCK, GOVERNANCE], ids=["no lock", "late", "other mode"])
@pytest.mark.parametrize("work", ["seal", "second attempt"])
@pytest.mark.parametrize("stride", sample_and_all(37, 1))
def test_an_index_that_is_hit_before_any_request_is_locked_or_not_claimed(work, lock, harm, stride):
    for requests in count(stride // 2, stride):
        site = new_site(chunks=3, lock=lock)
        site.days(1)
        store, made, hit = site.store, site.new_id(), []
        if work == "second attempt":
            kill_at(site, "PUT", "/manifest")
        with suppress(Crash):
            site.transfer(made)
        site.options["lock"], store.now = LOCK, store.now + 12 * DAY
        store.requests.clear()

        def strike(number, *_, store=store, made=made, hit=hit, due=requests):
            if number >= due and not hit:
                hit += [key for key in store.objects if f"{made}/index/0001/" in key]
                for key in hit:
                    good = store.kept[key][0].version
                    store.delete_many([key]) if harm == "delete" else store.put(key, b"?")
                    if harm == "replace":
                        store.destroy(good)

        store.before_request = strike
        try:
            if work == "second attempt":
                site.transfer(made, attempt=2)
            site.commit(made)
        except DataCorrupt:
            assert hit
            continue
        kill_from(store, math.inf)
        at, store.now = store.now, store.now + (LOCK.days - 1) * DAY
        store.end_governance()
        ravage(store, store.destroy, store.now)
        assert site.read(made, at=at) == site.content, requests
        if not hit:
            break


@both_ways
def test_the_commit_record_in_a_moved_bank_locks_the_manifest_last(is_encrypted):
    """Requests that are sent side by side arrive in any order, so the manifest's may not even be prepared before."""
    for part in ("/index/", "/chunks/", layout.BANK):
        site = new_site(is_encrypted=is_encrypted)
        site.days(1)
        site.transfer(made := site.new_id())
        move(site)
        kill_at(site, "PUT RETENTION", part)
        with pytest.raises(Crash):
            site.commit(made)
        assert not [key for verb, key in site.store.requests if verb == "PUT RETENTION" and key.endswith("/manifest")]
        kill_from(site.store, math.inf)
        assert_locked(site, site.commit(made))


@pytest.mark.parametrize("lock", [None, LOCK, GOVERNANCE], ids=["no lock", "late", "other mode"])
@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_second_attempt_may_follow_a_commit_record_that_was_killed_at_any_request(lock, stride):
    for requests in count(stride // 2, stride):
        site = new_site(chunks=3, lock=lock)
        site.days(1)
        site.transfer(made := site.new_id())
        site.options["lock"], site.store.now = LOCK, site.store.now + 25 * DAY
        kill_from(site.store, requests)
        with pytest.raises(Crash) if stride == 1 else suppress(Crash):  # a stride may pass the last request
            site.commit(made)
        kill_from(site.store, math.inf)
        if layout.commit_record(SITE, made, site.volume_id) in site.store.objects:
            break
        site.store.delete_many([*redundancy.both_keys(layout.manifest(SITE, made, site.volume_id))])
        site.transfer(made, attempt=2)
        assert_locked(site, site.commit(made))
    assert requests > 20


def test_the_commit_record_locks_a_key_that_was_added_without_a_lock_since_the_transfer():
    site, new = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.days(1)
    site.transfer(made := site.new_id())

    def refuse(_, verb, key):
        if verb == "GET RETENTION":
            raise Forbidden(key)

    site.store.before_request = refuse
    rotate_kek(site.bank(lock=None).keys, KEK.id, new)
    kill_from(site.store, math.inf)
    site.options["keks"] = [new]
    site.store.requests.clear()
    assert_locked(site, site.commit(made))
    assert not [key for verb, key in site.store.requests if verb == "PUT RETENTION" and "/chunks/" in key]


@pytest.mark.parametrize("work", ["transfer", "seal"])
@pytest.mark.parametrize("is_removed", [True, False], ids=["removed", "only marked"])
def test_a_key_that_is_written_again_for_another_mode_neither_returns_nor_vanishes(work, is_removed, monkeypatch):
    monkeypatch.setattr(
        "cinderbank.bank.object_lock.locks.PARALLEL_LOCK_REQUESTS", 1
    )  # a removal beside the other copy's PUT ends in Conflict
    site, new = new_site(chunks=3, is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.days(1)
    store, made, first = site.store, site.new_id(), Lock()
    if work == "seal":
        site.transfer(made)
    add_kek(key_ring := site.bank(lock=GOVERNANCE, keks=[KEK, new]).keys, new)
    wrapped = layout.wrapped_key(key_ring.new_data_key(list_keys(store)).id.hex(), KEK.id)

    def remove(_, verb, key):
        if (verb, key) == ("PUT", wrapped) and first.acquire(blocking=False):
            remove_kek(key_ring, KEK.id) if is_removed else store.put(layout.retired_key(KEK.id), b"")

    store.before_request, site.options["keks"] = remove, [new]
    if work == "transfer":
        site.transfer(made)
    site.commit(made)
    assert first.locked() and site.read(made) == site.content
    assert [key in store.objects for key in redundancy.both_keys(wrapped)] == [not is_removed] * 2


def test_an_added_key_is_locked_if_all_that_is_read_is_older_than_the_versioning():
    """A store need not name the version of such an object. The change of the key is killed at each request in turn."""
    new = KeyEncryptionKey(bytes(32))
    for requests in count():
        site = new_site(chunks=3, is_encrypted=True)
        [made], store, was_killed = site.days(1), site.store, False
        old = set(store.objects)
        for maximum in (requests, math.inf):

            def answer(number, verb, key, store=store, old=old, maximum=maximum):
                if number >= maximum:
                    raise Crash
                store.has_named_version |= verb == "PUT" or (verb == "GET" and key in store.objects.keys() - old)

            store.requests.clear()
            store.before_request, store.has_named_version = answer, False
            with suppress(Crash):
                rotate_kek(site.bank(lock=None, keks=[KEK, new] if was_killed else [KEK]).keys, KEK.id, new)
                break
            was_killed = True
        kill_from(store, math.inf)
        at = store.now = store.now + 20 * DAY
        ravage(store, store.destroy, at)
        assert site.read(made, at=at, keks=[new]) == site.content, requests
        if not was_killed:
            break
    assert requests > 20


def test_a_key_whose_delete_marker_was_removed_is_locked_again():
    site, safe = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.days(1)
    add_kek(site.bank().keys, safe)
    site.store.delete_many(hidden := [key for key in site.store.objects if key.endswith(safe.id)])
    site.store.now += 20 * DAY
    site.days(1)
    for key in hidden:
        site.store.destroy(site.store.kept[key][0].version)
    assert_locked(site, site.back_up())


def test_a_move_is_noticed_if_bank_json_is_older_than_the_versioning_of_both_buckets():
    site = new_site()
    site.bank().open()
    for _ in range(2):
        move(site)
        for key in redundancy.both_keys(layout.BANK):
            [kept] = site.store.kept[key]
            kept.version = replace(kept.version, id="null")
        assert_locked(site, site.back_up())
