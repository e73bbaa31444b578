"""Session tokens and web identities of a real MinIO."""

import json
import socket
import subprocess
import time
from base64 import urlsafe_b64encode
from contextlib import closing, suppress
from dataclasses import replace
from hashlib import sha1

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from minio.credentials.providers import AssumeRoleProvider

from cinderbank.errors import AuthRefused
from cinderbank.stores.s3.credential_renewal import Renewal
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.web_identity import WebIdentity
from tests.contract.bank.conftest import location_of, ready
from tests.environment import s3 as env_s3
from tests.environment.real_environment import RealEnvironment
from tests.fakes.s3_server import Answer, serving
from tests.fixtures.cloud import until

AUDIENCE = "sts.example.org"
ROLE = (
    "arn:minio:iam:::role/" + urlsafe_b64encode(sha1(AUDIENCE.encode(), usedforsecurity=False).digest()).decode()[:-1]
)


def test_a_session_token_is_signed_and_a_refused_one_is_replaced():
    server = ready(env_s3.MINIO)
    found = AssumeRoleProvider(
        sts_endpoint=server.endpoint, access_key=server.keys.access_key, secret_key=server.keys.secret_key
    ).retrieve()
    keys, location = S3Credentials(found.access_key, found.secret_key, found.session_token), location_of(server)
    stale = replace(keys, session_token="stale")
    with closing(S3Store(location, stale)) as store, pytest.raises(AuthRefused):
        store.get("a", 1)
    with closing(S3Store(location, stale, renewal=Renewal(lambda: keys))) as store:
        assert store.put("a", bytes(1 << 20), if_absent=True)
        assert (store.head("a"), store.delete_many(["a"])) == (1 << 20, [])


def encoded(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")


class Issuer:
    """An OpenID provider, as a rule of a server."""

    def __init__(self, url):
        self.url, self.key = url, rsa.generate_private_key(65537, 2048)

    def __call__(self, request):
        modulus = self.key.public_key().public_numbers().n.to_bytes(256)
        key = {"kty": "RSA", "alg": "RS256", "kid": "one", "n": encoded(modulus), "e": "AQAB"}
        return Answer(200, json.dumps({"issuer": self.url, "jwks_uri": f"{self.url}/keys", "keys": [key]}).encode())

    def token(self, audience):
        pvcs = {"iss": self.url, "sub": "operator", "aud": audience, "exp": int(time.time()) + 3600}
        text = ".".join(encoded(json.dumps(each).encode()) for each in ({"alg": "RS256", "kid": "one"}, pvcs))
        return f"{text}.{encoded(self.key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


@pytest.fixture
def trusting(tmp_path):
    """A MinIO of its own, and the issuer that it trusts."""
    keys = ready(env_s3.MINIO).keys
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with serving() as provider:
        provider.rules.append(issuer := Issuer(provider.url))
        environment = {
            "HOME": str(tmp_path),
            "MINIO_ROOT_USER": keys.access_key,
            "MINIO_ROOT_PASSWORD": keys.secret_key,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MINIO_IDENTITY_OPENID_CONFIG_URL": f"{provider.url}/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": AUDIENCE,
            "MINIO_IDENTITY_OPENID_ROLE_POLICY": "readwrite",
        }
        command = [
            RealEnvironment.open().state / "bin/minio",
            "server",
            "--quiet",
            "--address",
            address,
            tmp_path / "data",
        ]
        with subprocess.Popen(command, env=environment) as process:
            try:
                server = env_s3.Store(env_s3.MINIO, f"http://{address}")
                server.make_bucket(server.bucket)
                yield server, issuer
            finally:
                process.kill()


def test_a_web_identity_opens_the_bucket_only_with_the_right_audience(trusting, tmp_path):
    (server, issuer), file = trusting, tmp_path / "token"
    identity = WebIdentity(ROLE, str(file), server.endpoint)
    file.write_text(issuer.token(AUDIENCE))
    with closing(S3Store(location_of(server), identity)) as store:

        def is_stored():
            with suppress(AuthRefused):  # MinIO serves buckets before it has loaded its roles
                return store.put("a", b"1")

        until(is_stored, 60, "the role")
        assert store.get("a", 1) == b"1"
    file.write_text(issuer.token("another"))
    with closing(S3Store(location_of(server), identity)) as store, pytest.raises(AuthRefused, match="audience"):
        store.get("a", 1)
