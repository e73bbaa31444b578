"""The result of `backup` has the lock of its commit record: the real command and its job, with a MinIO of its own that
locks."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.bench.local_store import local_store
from tests.unit.cli.backends.test_local import status
from tests.unit.cli.conftest import bank_file, cloud, run  # noqa: F401
from tests.unit.conftest import forking_python, preloaded  # noqa: F401


@pytest.fixture(scope="module")
def minio():
    """It starts before `bank_file` changes HOME, below which its program is cached."""
    with local_store() as store:
        store.bucket.client.make_bucket("locked", object_lock=True)
        yield store


@pytest.fixture
def s3(minio, bank_file, monkeypatch):  # noqa: F811
    for name, value in minio.keys.items():
        monkeypatch.setenv(name, value)
    lock = {"mode": "Compliance", "days": 30}
    bank_file.write_text(json.dumps({"endpoint": minio.endpoint, "bucket": "locked", "lock": lock}))


def test_a_new_backup_and_an_adopted_one_say_until_when_they_are_locked(run):  # noqa: F811
    made = status(run("backup v0 -o json"))
    until = made["lockedUntil"]
    assert until == json.loads(run(f"bank show {made['backupID']} -o json").out)["lockedUntil"]
    assert datetime.fromisoformat(until) > datetime.now(UTC) + timedelta(days=30)

    adopted = status(run(f"backup v0 --set backupID={made['backupID']} -o json"))
    assert (adopted["adopted"], adopted["lockedUntil"]) == (True, until)
    table = run(f"backup v0 --set backupID={made['backupID']}").out
    assert "LOCKED-UNTIL" in table and until.replace("T", " ") in table
