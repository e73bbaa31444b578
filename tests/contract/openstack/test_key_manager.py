"""Tests what `ports.KeyManager` promises, on the fake and on a real Barbican."""

import os
from uuid import uuid4

import pytest

from cinderbank.errors import SourceGone
from cinderbank.openstack.key_manager import OpenStackKeyManager
from cinderbank.ports.cloud import KeyManager, KeyManagerSecret
from tests.contract.openstack.site import RealSite
from tests.environment.up import up
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Faults
from tests.fakes.key_manager import FakeKeyManager

KEY = KeyManagerSecret(os.urandom(32), "symmetric", "aes", 256)


@pytest.fixture(scope="module")
def real_keys(real_site: RealSite) -> KeyManager:
    up(only=("barbican",))
    return OpenStackKeyManager(real_site.connection)


@pytest.fixture(scope="module")
def fake_keys() -> KeyManager:
    return FakeKeyManager(FakeCloud(FakeClock(), Faults()))


@pytest.fixture(scope="module", params=["fake", pytest.param("real", marks=pytest.mark.nightly)])
def keys(request: pytest.FixtureRequest) -> KeyManager:
    found: KeyManager = request.getfixturevalue(f"{request.param}_keys")
    return found


@pytest.fixture
def mark() -> str:
    return f"cinderbank-restore-{uuid4()}"


def test_what_is_made_is_found_by_its_mark_and_read(keys: KeyManager, mark: str) -> None:
    assert keys.marked_secrets(mark) == []
    made = [keys.create_secret(mark, KEY) for _ in range(2)]
    other = keys.create_secret(f"{mark}-of-another", KEY)
    assert set(keys.marked_secrets(mark)) == set(made)
    assert keys.read_secret(made[0]) == KEY
    for each in (*made, other):
        keys.delete_secret(each)
    assert keys.marked_secrets(mark) == []


def test_gone_is_gone_at_once_and_deleting_again_is_fine(keys: KeyManager, mark: str) -> None:
    made = keys.create_secret(mark, KEY)
    keys.delete_secret(made)
    keys.delete_secret(made)
    with pytest.raises(SourceGone) as gone:
        keys.read_secret(made)
    assert gone.value.reason == "EncryptionKeyNotFound"


def test_any_bytes_come_back(keys: KeyManager, mark: str) -> None:
    for payload in (b"\0", bytes(range(256)), os.urandom(10_000)):
        made = keys.create_secret(mark, KeyManagerSecret(payload, "opaque", "", 0))
        try:
            assert keys.read_secret(made).payload == payload
        finally:
            keys.delete_secret(made)
