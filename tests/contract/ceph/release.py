"""Tests the Ceph transport and the S3 contract on a newer release of Ceph. Needs root, but no test environment.

    python -m tests.contract.ceph.release 18.2
    python -m tests.contract.ceph.release 20.2 --only transport -k equals_its_snapshot

Unknown options go to pytest.
"""

import argparse
import os
import subprocess
import sys
import uuid

from tests.contract.bank.extra_server import ExtraServer
from tests.contract.ceph.clusters import VARIABLE
from tests.environment import ceph_cluster, ceph_trees, s3
from tests.environment.commands import DIES_WITH_US
from tests.environment.openstack.ceph import RADOSGW_USER
from tests.environment.paths import CLONE

PYTEST = (*DIES_WITH_US, sys.executable, "-m", "pytest", "-q", "--durations=5")
LIBRARIES = "usr/lib/x86_64-linux-gnu"


def transport(release: str, options: list[str]) -> int:
    """The image's librbd needs the C library of its Debian, so the tests and their jobs see all libraries of that tree."""
    ceph_trees.ensure(release)
    libraries = ceph_trees.ensure(ceph_trees.OF_IMAGE).root / LIBRARIES
    with_libraries = ("unshare", "--mount", "sh", "-ec", f'mount --bind -o ro "$0" /{LIBRARIES}; exec "$@"', libraries)
    # 4 TiB take long, and the Ceph of the test environment has that size.
    variables = {VARIABLE: release, "CINDERBANK_NIGHTLY": "1", "CINDERBANK_EMPTY_IMAGE_GIB": "64"}
    return subprocess.call(
        [*with_libraries, *PYTEST, "tests/contract/ceph", *options], cwd=CLONE, env=os.environ | variables
    )


def radosgw(release: str, options: list[str]) -> int:
    with ceph_cluster.running(release) as cluster:
        keys, admin = (uuid.uuid4().hex, uuid.uuid4().hex), tuple(cluster.command("radosgw-admin"))
        server = ExtraServer(s3.RADOSGW, cluster.start_radosgw(), *keys, release, admin)
        server.add_user(RADOSGW_USER, *keys)
        return subprocess.call(
            [*PYTEST, "-n2", "--dist=worksteal", "tests/contract/bank", *options],
            cwd=CLONE,
            env=os.environ | server.environment(),
        )


def main() -> int:
    steps = {"transport": transport, "radosgw": radosgw}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("release", choices=ceph_trees.SUITES)
    parser.add_argument("--only", choices=steps)
    chosen, options = parser.parse_known_args()
    codes = [step(chosen.release, options) for name, step in steps.items() if chosen.only in (None, name)]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
