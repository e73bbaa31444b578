"""A MinIO of the benchmark's own on loopback, for the parts that need no test environment."""

import re
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.bench.relay import LOOPBACK
from tests.environment import conda, loopback, pki
from tests.environment.paths import cache
from tests.environment.s3 import BUCKET, Store
from tests.environment.s3_servers import MINIO, ROOT_KEYS
from tests.fixtures.bucket import Bucket


class Traffic(NamedTuple):
    """The S3 requests that a store has answered, and their bytes."""

    requests: int
    sent_bytes: int
    received_bytes: int


@dataclass(frozen=True, slots=True)
class LocalStore:
    """How a tool reaches the store."""

    port: int
    folder: Path
    """For the files of the tools. It is removed with the store."""
    ca_file: Path | None = None
    """Set if it uses TLS. `bucket`, `sizes` and `requests` need a store without."""

    @property
    def endpoint(self) -> str:
        scheme = "https" if self.ca_file else "http"
        return f"{scheme}://{LOOPBACK}:{self.port}"

    @property
    def keys(self) -> dict[str, str]:
        return {"AWS_ACCESS_KEY_ID": ROOT_KEYS.access_key, "AWS_SECRET_ACCESS_KEY": ROOT_KEYS.secret_key}

    @property
    def bucket(self) -> Bucket:
        keys = {"S3_ACCESS_KEY": ROOT_KEYS.access_key, "S3_SECRET_KEY": ROOT_KEYS.secret_key}
        return Bucket({"S3_ENDPOINT": self.endpoint, "S3_BUCKET": BUCKET, **keys})

    def sizes(self, prefix: str) -> dict[str, int]:
        """The bytes of each object below the prefix."""
        found = self.bucket.client.list_objects(BUCKET, prefix=prefix, recursive=True)
        return {item.object_name or "": item.size or 0 for item in found}

    def requests(self) -> int:
        """How many S3 requests it has answered, by its own count."""
        return self.traffic().requests

    def traffic(self) -> Traffic:
        """By the store's own count, which costs the measured tool nothing."""
        text = loopback.request("GET", f"{self.endpoint}/minio/metrics/v3/api/requests").body.decode()

        def total(metric: str) -> int:
            return round(sum(map(float, re.findall(rf"^minio_api_requests_{metric}\{{.*\}} (.*)", text, re.MULTILINE))))

        return Traffic(total("total"), total("traffic_sent_bytes"), total("traffic_received_bytes"))

    def copy_objects(self, prefix: str, new_prefix: str) -> None:
        """Copy MinIO's files, which is much faster than a request for each object. They do not contain their keys."""
        bucket = self.folder / "minio" / BUCKET
        shutil.copytree(bucket / prefix, bucket / new_prefix)


@contextmanager
def local_store(*, in_memory: bool = False, tls: bool = False) -> Iterator[LocalStore]:
    """An empty store with one bucket."""
    minio = conda.install(conda.MINIO, cache()) / "minio"
    with socket.create_server((LOOPBACK, 0)) as probe:
        port = probe.getsockname()[1]
    with tempfile.TemporaryDirectory(dir="/dev/shm" if in_memory else "/var/tmp", prefix="cinderbank-bench-") as folder:
        settings = {
            "MINIO_ROOT_USER": ROOT_KEYS.access_key,
            "MINIO_ROOT_PASSWORD": ROOT_KEYS.secret_key,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MINIO_PROMETHEUS_AUTH_TYPE": "public",
            "HOME": folder,
        }
        words = [str(minio), "server", "--quiet", "--address", f"{LOOPBACK}:{port}", f"{folder}/minio"]
        ca_file = _make_certificate(Path(folder)) if tls else None
        with subprocess.Popen(words, env=settings, stdout=subprocess.DEVNULL) as server:
            try:
                found = LocalStore(port, Path(folder), ca_file)
                Store(MINIO, found.endpoint, ca_file=ca_file).make_bucket(BUCKET)
                yield found
            finally:
                server.kill()


def _make_certificate(home: Path) -> Path:
    """Put a certificate where MinIO looks for one, and return the file of its authority."""
    keys = pki.make_authority(home / "pki", [pki.Certificate("s3", "/CN=s3", f"IP:{LOOPBACK}")])
    folder = home / ".minio/certs"
    folder.mkdir(parents=True)
    (keys / "s3.crt").rename(folder / "public.crt")
    (keys / "s3.key").rename(folder / "private.key")
    return keys / "ca.crt"
