"""Tests which requests the validation of a BackupBank sends to the store."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_conditions import BankValidation
from cinderbank.bank.format.chunk import max_object_bytes
from cinderbank.controllers.context.banks import BankClients
from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, StoreFull, Unsupported
from cinderbank.facts import StoreCapabilities
from cinderbank.kube.client import KubeSecrets
from tests.fakes.backups import back_up, sample
from tests.fakes.s3_server import BUCKET, S3Server, body_limit, error, on, serving
from tests.unit.controllers.context.test_encryption_keys import Secrets

WRITER = "7b1c0f7e-0000-4000-8000-000000000001"
MIB = 1 << 20
SOURCE = "Secret team/s3, access-key-id and secret-access-key"


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture
def banks(tmp_path: Path) -> Iterator[BankClients]:
    made = BankClients(KubeSecrets(Secrets()), 4, tmp_path)  # type: ignore[arg-type]  # only its get is used
    yield made
    made.close()


def look(banks: BankClients, server: S3Server, proven: StoreCapabilities | None = None) -> BankValidation:
    s3 = {"endpoint": server.url, "bucket": BUCKET, "credentialsSecretRef": {"name": "s3"}}
    spec = BackupBankSpec.read({"site": "site-a", "s3": s3, "chunkSizeMiB": 2}, "spec")
    server.requests.clear()
    return banks.validate("team", spec, None, WRITER, proven=proven)


def test_the_first_look_sends_a_chunk_and_the_usual_one_a_mark(banks: BankClients, server: S3Server) -> None:
    found = look(banks, server)
    assert found.capabilities is not None
    assert max(request.length for request in server.requests) == max_object_bytes(2 * MIB)
    again = look(banks, server, found.capabilities)
    assert (again.capabilities, again.full) == (found.capabilities, None)
    written = [request.key for request in server.requests if request.method == "PUT"]
    assert written == [f"sites/site-a/writers/{WRITER}"]
    assert len(server.requests) <= 12


def test_a_proxy_that_refuses_chunks_is_found_before_a_backup_is(banks: BankClients, server: S3Server) -> None:
    server.rules.append(body_limit(MIB))
    with pytest.raises(Unsupported) as caught:
        look(banks, server)
    assert caught.value.reason == "BankObjectTooLarge"
    assert not [key for key in server.store.objects if "probes" in key]


def test_a_full_store_is_known_at_the_first_look(banks: BankClients, server: S3Server) -> None:
    bank_id = back_up(server.store, sample("rt")).open().bank_id
    server.rules.append(on(error(507, "XMinioStorageFull"), "PUT"))
    for proven in (None, StoreCapabilities(True, True, True, True)):
        found = look(banks, server, proven)
        assert (found.bank_id, found.counts.backups, found.capabilities) == (bank_id, 1, proven)
        assert found.full is not None and "the store is full" in found.full


def test_where_no_bank_is_a_full_store_gets_none(banks: BankClients, server: S3Server) -> None:
    server.rules.append(on(error(403, "QuotaExceeded"), "PUT"))
    with pytest.raises(StoreFull):
        look(banks, server)


@pytest.mark.parametrize("is_known", [True, False])
def test_keys_that_lost_the_right_to_write(banks: BankClients, server: S3Server, is_known: bool) -> None:
    able = look(banks, server).capabilities
    server.rules.append(on(error(403, "AccessDenied"), "PUT"))
    with pytest.raises(Forbidden, match=f"may read but not write: .*{SOURCE}") as caught:
        look(banks, server, able if is_known else None)
    assert caught.value.reason == "BankNotWritable"
    assert isinstance(caught.value, CinderbankError)


def test_keys_that_are_refused_are_told_with_their_secret(banks: BankClients, server: S3Server) -> None:
    server.rules.append(on(error(403, "InvalidAccessKeyId")))
    with pytest.raises(AuthRefused, match=rf"were refused \(InvalidAccessKeyId, HTTP 403\).*{SOURCE}"):
        look(banks, server)
