"""Runs the commands on Swift, and checks the limits that docs/stores.md states."""

import random
from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.bank.store.versions import ForwardingStore
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import SWIFT_TRANSACTION_ID, S3Store
from tests.contract.bank.conftest import credentials_of
from tests.contract.swift.conftest import PREFIX
from tests.fakes.backups import READER, SITE, bank_on

pytestmark = pytest.mark.nightly

CHUNK = 4 << 20
FIRST = random.Random(1).randbytes(3 * CHUNK)
SECOND = random.Random(2).randbytes(CHUNK) + FIRST[CHUNK:]
GC = ("bank", "gc", "--run", "--max-delete-percent", 100)
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.fixture
def store(cluster, user):
    location = S3Location(cluster.store.endpoint, user.bucket, PREFIX)
    with closing(S3Store(location, credentials_of(cluster.store))) as found:
        yield found


def chunks(store):
    return {row.key for row in store.list_keys(layout.folder(SITE, "chunks")) if row.size_bytes >= CHUNK}


def collect_later(store, days):
    """Run a garbage collection that reads a later time from its probe of the store's clock."""

    class Later(ForwardingStore):
        def peek(self, row, count_bytes):
            found = store.peek(row, count_bytes)
            is_probe = "/probes/" in row.key
            return replace(found, last_modified=found.last_modified + timedelta(days=days)) if is_probe else found

    return collect(Later(store), SITE, rules=GcRules(max_delete_percent=100))


@pytest.mark.parametrize("kind", ["plain", "encrypted", "versioned"])
def test_backup_restore_deletion_gc_and_check(cluster, user, store, kind):
    keks = []
    if kind != "plain":
        keks, user.bank["keyFiles"] = [generate_kek(user.folder / "key")], ["key"]
    if kind == "versioned":
        assert cluster.store.request("PUT", f"/{user.bucket}", VERSIONING, {"versioning": ""}).status == 200
    first, second = user.back_up(FIRST), user.back_up(SECOND)
    stored = chunks(store)
    assert len(stored) == 4
    assert any(FIRST[:64] in store.get(key, 2 * CHUNK) for key in stored) == (kind == "plain")
    assert user.restores(first, FIRST)

    reader = bank_on(store, keks=keks)
    reader.pin(SITE, first, READER)  # leaves the chunks to garbage collection
    user.run("bank", "delete", first, "--yes")
    assert chunks(store) == stored
    reader.unpin(READER)
    user.run("bank", "gc", "--run")
    assert chunks(store) == stored
    user.run("bank", "gc", "--run", "--listings-are-current")
    [freed] = stored - chunks(store)
    assert store.head(freed) is None

    assert [each["backupID"] for each in user.json("bank", "list")["backups"]] == [second]
    assert user.restores(second, SECOND)
    user.run("bank", "check", "--level", "full")
    user.run("bank", "verify-store")


def test_verify_store_warns_and_refuses_object_lock(user):
    user.back_up(FIRST[:512])
    found = user.json("bank", "verify-store")
    assert all(found["capabilities"][name] for name in ("readAfterWrite", "listAfterWrite", "deleteVisible"))
    assert found["capabilities"]["conditionalPut"] is False
    assert any("Swift" in each for each in found["problems"])
    user.bank["lock"] = {"mode": "Compliance", "days": 1}
    assert "BankCannotLock" in user.run("bank", "verify-store", code=65).stderr


def test_a_deletion_with_a_stale_listing_keeps_the_backup_that_is_not_listed(cluster, user, store):
    first = user.back_up(FIRST)
    with cluster.without_first_disk():
        second = user.back_up(SECOND)
    assert [each["backupID"] for each in user.json("bank", "list")["backups"]] == [first]
    user.run(*GC)

    assert "8 days" in user.run("bank", "delete", first, "--yes").stderr
    assert user.json(*GC)["deferredBackups"] == 1
    assert collect_later(store, days=7).deferred_backups == 1
    assert user.restores(second, SECOND)

    with cluster.without_first_disk():
        user.run(*GC)

    cluster.replicate_listings()
    assert len(chunks(store)) == 4
    assert collect_later(store, days=9).deferred_backups == 0
    assert len(chunks(store)) == 3
    assert "1 ok" in user.run("bank", "check", "--level", "full").stdout
    assert user.restores(second, SECOND)


def test_swift_tells_its_name_and_its_times_in_the_headers_of_s3(cluster, user, store):
    headers = {name.lower(): value for name, value in cluster.store.request("GET", f"/{user.bucket}").headers.items()}
    assert SWIFT_TRANSACTION_ID.match(headers["x-amz-id-2"])
    store.put("object", b"content")
    [row] = store.list_keys("object")
    assert store.peek(row, 1).last_modified >= row.last_modified.replace(microsecond=0)
    assert store.read_server_time() >= row.last_modified - timedelta(seconds=1)
