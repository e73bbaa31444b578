"""Runs the contract of an object store on moto, an independent implementation of S3 and STS. It needs no test
environment."""

import uuid
from contextlib import closing
from datetime import UTC, datetime

import pytest
from minio import Minio
from moto.server import ThreadedMotoServer

from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.errors import Unsupported
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.web_identity import WebIdentity
from tests.contract.bank.test_object_store import (  # noqa: F401
    test_a_new_object_is_of_an_instant_class_and_its_beginning_can_be_read,
    test_absent_things,
    test_create_only,
    test_listing_flat_by_delimiter_and_from_a_place,
    test_the_bound_of_a_read,
    test_what_was_put_is_there_at_once_and_whole,
)
from tests.fakes.sts import ROLE

KEYS = S3Credentials("user", "secret")


@pytest.fixture(scope="module")
def address():
    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    yield "{}:{}".format(*server.get_host_and_port())
    server.stop()


def new_bucket(address, *, has_lock=False):
    name = uuid.uuid4().hex
    Minio(address, "user", "secret", secure=False, region="us-east-1").make_bucket(name, object_lock=has_lock)
    return S3Location(f"http://{address}", name, "bank")


@pytest.fixture
def store(address):
    with closing(S3Store(new_bucket(address), KEYS)) as found:
        yield found


def test_versions_with_the_keys_of_a_role(address, tmp_path):
    """moto lists delete markers after all versions, and answers a GET with `?retention` with the object."""
    (tmp_path / "token").write_text("a.b.c")
    identity = WebIdentity(ROLE, str(tmp_path / "token"), f"http://{address}")
    with closing(S3Store(new_bucket(address, has_lock=True), identity)) as store:
        store.put("k", b"first")
        store.delete_many(["k"])
        marker, first = store.list_versions("")
        assert marker.is_marker and store.bucket_lock().is_enabled and not store.is_unversioned()
        with pytest.raises(Unsupported):
            store.retain(first, LockRetention(LockMode.COMPLIANCE, datetime(2100, 1, 1, tzinfo=UTC)))
        assert store.get_version(first, 5) == b"first"
