"""Starts the S3 server for the bank: MinIO, SeaweedFS or Ceph's radosgw.

`RIG_S3=minio|seaweedfs|radosgw` says what `up` starts and .rig/env names. A test may ask for any of
them, and for MinIO behind TLS, at any time: `ready_store(rig, "seaweedfs")` starts what is not
running and gives its address, keys and an existing bucket.
"""

import os
import secrets
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.environment import conda, loopback, s3_servers, sigv4
from tests.environment.locks import exclusive
from tests.environment.part import Environment
from tests.environment.s3_servers import MINIO, MINIO_TLS, ROOT_KEYS, SEAWEEDFS
from tests.environment.sigv4 import Keys

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

RADOSGW = "radosgw"
CHOICES = (MINIO, SEAWEEDFS, RADOSGW)
SWIFT = "swift"
"""Runs outside the test environment: see swift.py."""

BUCKET = "bank"
REGION = "us-east-1"
BUCKET_TIMEOUT_S = 240


class StoreFailed(Exception):
    """An S3 server of the test environment refused what it must allow; the message ends with its words."""


@dataclass(frozen=True)
class Store:
    """One S3 server of the test environment, as a client needs it: path style, and these keys may do all."""

    server: str
    endpoint: str
    keys: Keys = ROOT_KEYS
    ca_file: Path | None = None
    """The authority of the server's certificate; None without TLS."""
    bucket: str = BUCKET
    region: str = REGION

    def request(
        self, method: str, path: str, body: bytes = b"", query: Mapping[str, str] | None = None
    ) -> loopback.Answer:
        """One signed request; `path` is `/bucket/key`."""
        context = ssl.create_default_context(cafile=str(self.ca_file)) if self.ca_file else None
        return sigv4.request(
            method, self.endpoint, path, self.keys,
            body=body, query=query, region=self.region, context=context,
        )  # fmt: skip

    def make_bucket(self, bucket: str) -> None:
        """Make the bucket unless it is there; a server that has only just started is asked again.

        (SeaweedFS answers its health check before its filer takes a bucket. It refuses a second PUT of one's own bucket
        as if it were somebody else's, so HEAD asks first.)
        """
        deadline = time.monotonic() + BUCKET_TIMEOUT_S
        while True:
            try:
                answer = self.request("HEAD", f"/{bucket}")
                if answer.status != 200:
                    answer = self.request("PUT", f"/{bucket}")
            except OSError as error:
                status, words = 0, str(error)
            else:
                status, words = answer.status, answer.body.decode(errors="replace")
            if status == 200 or "BucketAlreadyOwnedByYou" in words:
                return
            if 400 <= status < 500 or time.monotonic() > deadline:
                raise StoreFailed(f"{self.server}: no bucket {bucket}: {status} {words[-500:]}")
            time.sleep(0.1)


def chosen() -> str:
    """What RIG_S3 asks for, else MinIO."""
    wanted = os.environ.get("RIG_S3") or MINIO
    if wanted not in CHOICES:
        raise StoreFailed(f"RIG_S3 is {wanted}; it can be {', '.join(CHOICES)}")
    return wanted


NEEDS = ("packages", "ceph") if chosen() == RADOSGW else ("packages",)


def announce(test_env: RealEnvironment) -> list[str]:
    return conda.announce(test_env.cache, conda.MINIO) if chosen() == MINIO else []


def before_start(test_env: RealEnvironment) -> None:
    s3_servers.install(test_env, chosen())


def start(test_env: RealEnvironment) -> None:
    ready_store(test_env, chosen())


services = s3_servers.services


def environment(test_env: RealEnvironment) -> Environment:
    found = store(test_env, chosen())
    return {
        "S3_ENDPOINT": (found.endpoint, f"{found.server}; another by RIG_S3={'|'.join(CHOICES)}"),
        "S3_REGION": (found.region, ""),
        "S3_BUCKET": (found.bucket, ""),
        "S3_ACCESS_KEY": (found.keys.access_key, ""),
        "S3_SECRET_KEY": (found.keys.secret_key, ""),
    }


def store(test_env: RealEnvironment, server: str) -> Store:
    """How to reach the server, running or not."""
    if server == RADOSGW:
        return Store(server, f"http://127.0.0.1:{test_env.ports['ceph-radosgw']}")
    ca_file = s3_servers.authority(test_env) if server == MINIO_TLS else None
    return Store(server, s3_servers.endpoint(test_env, server), ca_file=ca_file)


def ready_store(test_env: RealEnvironment, server: str) -> Store:
    """The server, installed and started if it is not running, with the bucket made. Several processes may ask.

    radosgw needs the part `ceph` up: a cluster is too much to start on demand.
    """
    with exclusive(test_env.state / f"{server}.lock", server, test_env.say):
        return _ready_store(test_env, server)


def _ready_store(test_env: RealEnvironment, server: str) -> Store:
    found = store(test_env, server)
    if server == RADOSGW:
        from tests.environment.openstack import ceph

        ceph.start_radosgw(test_env, found.keys.access_key, found.keys.secret_key)
    else:
        if not test_env.supervisor.is_running(server):
            s3_servers.install(test_env, server)
            test_env.supervisor.start(server)
        test_env.wait_ready(server)
    found.make_bucket(found.bucket)
    return found


def tls_endpoint(test_env: RealEnvironment) -> tuple[str, Path]:
    """A MinIO with data of its own behind TLS: its endpoint, and the CA that signed for it."""
    found = ready_store(test_env, MINIO_TLS)
    assert found.ca_file is not None
    return found.endpoint, found.ca_file


def restricted_keys(found: Store, policy: Mapping[str, Any]) -> Keys:
    """New keys that may do only what the policy (AWS's language) allows. MinIO only.

    Needs the minio package, as MinIO encrypts this request in a way of its own: for tests, not for
    `up`.
    """
    from minio import MinioAdmin
    from minio.credentials.providers import StaticProvider

    if found.server != MINIO:
        raise ValueError(f"{found.server} has no such keys here")
    keys = Keys(f"rig-{secrets.token_hex(6)}", secrets.token_hex(16))
    admin = MinioAdmin(
        endpoint=found.endpoint.partition("://")[2],
        credentials=StaticProvider(found.keys.access_key, found.keys.secret_key),
        secure=False,
    )
    admin.add_service_account(access_key=keys.access_key, secret_key=keys.secret_key, policy=dict(policy))
    return keys
