"""Describes an S3 server outside the test environment to the tests of this folder. See conftest.py."""

import json
import os
from dataclasses import asdict, dataclass

from tests.environment.commands import run
from tests.environment.s3 import Store
from tests.environment.sigv4 import Keys

VARIABLE = "CINDERBANK_S3_SERVER"


@dataclass(frozen=True)
class ExtraServer:
    kind: str
    """`radosgw`, `swift`, `minio` or `seaweedfs`."""
    endpoint: str
    access_key: str
    secret_key: str
    """The keys may create buckets. On radosgw, their user has the ID `tests.environment.openstack.ceph.RADOSGW_USER`."""
    version: str = ""
    """For example `18.2.7`."""
    admin: tuple[str, ...] = ()
    """For radosgw: the command `radosgw-admin` with the options that select the cluster."""

    def environment(self) -> dict[str, str]:
        """The variables with which pytest runs all variants of the tests on this server."""
        return {VARIABLE: json.dumps(asdict(self), default=str), "CINDERBANK_NIGHTLY": "1"}

    def store(self) -> Store:
        return Store(self.kind, self.endpoint, Keys(self.access_key, self.secret_key))

    def add_user(self, name: str, access_key: str, secret_key: str) -> None:
        run(
            *self.admin, "user", "create", "--uid", name, "--display-name", name,
            "--access-key", access_key, "--secret-key", secret_key, timeout_seconds=240,
        )  # fmt: skip


EXTRA = ExtraServer(**json.loads(os.environ[VARIABLE])) if os.environ.get(VARIABLE) else None
