"""Tests the claims that rest on earlier work: of a late seal, of a second attempt, and in a bank that was moved."""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import replace
from itertools import count

import pytest

from cinderbank.bank import layout, twice
from cinderbank.bank.crypto import KeyEncryptionKey
from cinderbank.bank.keyring import add_kek
from cinderbank.errors import DataCorrupt
from tests.fakes.locked_site import DAY, LOCK, ravage
from tests.fakes.object_store import Crash
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.unit.bank.test_locks import GOVERNANCE, assert_locked, both_ways, kill_from, new_site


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


@pytest.mark.parametrize("harm", ["delete", "overwrite"])
@pytest.mark.parametrize("lock", [None, LOCK, GOVERNANCE], ids=["no lock", "late", "other mode"])
@pytest.mark.parametrize("work", ["seal", "second attempt"])
def test_an_index_that_is_hit_before_any_request_is_locked_or_not_claimed(work, lock, harm):
    for requests in count():
        site = new_site(chunks=3, lock=lock)
        site.nights(1)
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
                    store.delete_many([key]) if harm == "delete" else store.put(key, b"?")

        store.before_request = strike
        try:
            if work == "second attempt":
                site.transfer(made, attempt=2)
            site.seal(made)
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
def test_the_seal_in_a_moved_bank_locks_the_manifest_last(is_encrypted):
    """Requests that are sent side by side arrive in any order, so the manifest's may not even be prepared before."""
    for part in ("/index/", "/chunks/", layout.BANK):
        site = new_site(is_encrypted=is_encrypted)
        site.nights(1)
        site.transfer(made := site.new_id())
        move(site)
        kill_at(site, "PUT RETENTION", part)
        with pytest.raises(Crash):
            site.seal(made)
        assert not [key for verb, key in site.store.requests if verb == "PUT RETENTION" and key.endswith("/manifest")]
        kill_from(site.store, math.inf)
        assert_locked(site, site.seal(made))


def test_a_key_whose_delete_marker_was_removed_is_locked_again():
    site, safe = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.nights(1)
    add_kek(site.bank().keys, safe)
    site.store.delete_many(hidden := [key for key in site.store.objects if key.endswith(safe.id)])
    site.store.now += 20 * DAY
    site.nights(1)
    for key in hidden:
        site.store.destroy(site.store.kept[key][0].version)
    assert_locked(site, site.back_up())


def test_a_move_is_noticed_if_bank_json_is_older_than_the_versioning_of_both_buckets():
    site = new_site()
    site.bank().open()
    for _ in range(2):
        move(site)
        for key in twice.both(layout.BANK):
            [kept] = site.store.kept[key]
            kept.version = replace(kept.version, id="null")
        assert_locked(site, site.back_up())
