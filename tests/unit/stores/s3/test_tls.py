"""Tests TLS to an S3 store, with and without a CA file."""

import ipaddress
import ssl
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable, Unsupported
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import create_pool
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import CREDENTIALS, S3Server, body_limit, serving


def write_certificate(folder: Path) -> tuple[Path, Path]:
    """A self-signed certificate for 127.0.0.1 and its key."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    now = datetime.now(UTC)
    address = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(hours=1))
        .add_extension(x509.SubjectAlternativeName([address]), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    ca_file, key_file = folder / "ca.pem", folder / "key.pem"
    ca_file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    key_file.write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return ca_file, key_file


@dataclass
class Trust:
    server: S3Server
    ca_file: str
    pauses: list[float]

    def get(self, **change: Any) -> bytes | None:
        store = S3Store(replace(self.server.location(), **change), CREDENTIALS, Retries(sleep=self.pauses.append))
        try:
            return store.get("k", 10)
        finally:
            store.close()


@pytest.fixture
def trust(tmp_path: Path) -> Iterator[Trust]:
    ca_file, key_file = write_certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(ca_file, key_file)
    with serving(tls=context) as server:
        server.store.put("k", b"ok")
        yield Trust(server, str(ca_file), [])


def test_trusted_by_its_ca_file(trust: Trust) -> None:
    assert trust.get(ca_file=trust.ca_file) == b"ok"


@pytest.mark.parametrize("variable", ["AWS_CA_BUNDLE", "SSL_CERT_FILE"])
def test_trusted_by_the_environment(trust: Trust, monkeypatch: pytest.MonkeyPatch, variable: str) -> None:
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    monkeypatch.setenv(variable, trust.ca_file)
    assert trust.get() == b"ok"


def test_banks_share_the_parsed_cas_of_the_system_and_trust_no_others(trust, monkeypatch):
    for name in ("AWS_CA_BUNDLE", "SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    first, second = (create_pool(trust.server.location()).connection_pool_kw["ssl_context"] for _ in range(2))
    assert first is second and first.check_hostname
    assert first.cert_store_stats() == ssl.create_default_context().cert_store_stats()
    assert trust.get(ca_file=trust.ca_file) == b"ok"
    with pytest.raises(CinderbankError, match="certificate"):
        trust.get()


def test_a_replaced_private_ca_needs_no_restart(trust, monkeypatch, tmp_path):
    (folder := tmp_path / "system").mkdir()
    bundle = write_certificate(folder)[0]
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    monkeypatch.setenv("SSL_CERT_FILE", str(bundle))
    with pytest.raises(CinderbankError, match="certificate"):
        trust.get()
    bundle.write_bytes(Path(trust.ca_file).read_bytes())
    assert trust.get() == b"ok"


def test_a_file_of_the_environment_that_is_not_there(trust: Trust, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_CA_BUNDLE", "/nowhere/ca.pem")
    with pytest.raises(InvalidSpec, match=r"/nowhere/ca\.pem .* AWS_CA_BUNDLE"):
        trust.get()
    assert trust.get(ca_file=trust.ca_file) == b"ok"


def test_a_body_that_a_proxy_refuses_is_told_through_tls_too(trust: Trust) -> None:
    trust.server.rules.append(body_limit(1 << 20))
    store = S3Store(replace(trust.server.location(), ca_file=trust.ca_file), CREDENTIALS)
    with pytest.raises(Unsupported) as caught:
        store.put("chunk", bytes(4 << 20))
    assert caught.value.reason == "BankObjectTooLarge"
    store.close()


def test_not_trusted_is_told_at_once_with_the_way_out(trust: Trust) -> None:
    with pytest.raises(Unavailable, match=r"certificate is not trusted .* caSecretRef") as caught:
        trust.get()
    assert caught.value.reason == "BankUnavailable"
    assert trust.pauses == []


@pytest.mark.filterwarnings("ignore::urllib3.exceptions.InsecureRequestWarning")
def test_verification_can_be_switched_off(trust: Trust) -> None:
    assert trust.get(insecure_skip_tls_verify=True) == b"ok"


@pytest.mark.parametrize("content", ["", "no certificate"])
def test_a_ca_file_that_is_none(trust: Trust, tmp_path: Path, content: str) -> None:
    bad = tmp_path / "bad.pem"
    bad.write_text(content)
    with pytest.raises(InvalidSpec, match=r"bad\.pem is not a PEM file"):
        trust.get(ca_file=str(bad))
