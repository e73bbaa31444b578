"""Runs the commands on Swift, and checks the limits that docs/stores.md states."""

from __future__ import annotations

import random
from contextlib import closing

import pytest

from cinderbank.bank import layout
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.conftest import credentials_of
from tests.contract.swift.conftest import PREFIX
from tests.fakes.backups import READER, SITE, bank_on

pytestmark = pytest.mark.nightly

CHUNK = 4 << 20
FIRST = random.Random(1).randbytes(3 * CHUNK)
SECOND = random.Random(2).randbytes(CHUNK) + FIRST[CHUNK:]
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.fixture
def store(cluster, user):
    location = S3Location(cluster.store.endpoint, user.bucket, PREFIX)
    with closing(S3Store(location, credentials_of(cluster.store))) as found:
        yield found


def chunks(store):
    return {row.key for row in store.list_keys(layout.folder(SITE, "chunks")) if row.size_bytes >= CHUNK}


@pytest.mark.parametrize("kind", ["plain", "encrypted", "versioned"])
def test_backup_restore_deletion_collection_and_check(cluster, user, store, kind):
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
    [freed] = stored - chunks(store)
    assert store.head(freed) is None

    assert [each["backupID"] for each in user.json("bank", "ls")["backups"]] == [second]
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


def test_a_deletion_with_a_stale_listing_damages_a_backup_that_is_not_listed(cluster, user):
    first = user.back_up(FIRST)
    with cluster.without_first_disk():
        second = user.back_up(SECOND)
    assert [each["backupID"] for each in user.json("bank", "ls")["backups"]] == [first]
    user.run("bank", "gc", "--run", "--max-delete-percent", 100)
    with cluster.without_first_disk():
        assert user.restores(second, SECOND)

    user.run("bank", "delete", first, "--yes")
    with cluster.without_first_disk():
        assert second in user.run("bank", "check", code=1).stdout
        assert user.restores(user.back_up(SECOND), SECOND)
