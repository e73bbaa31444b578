"""Gives each module its own pools and keys in Ceph, and each test a bank."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.contract.ceph.backups import CephBackups
from tests.contract.ceph.clusters import RELEASE, Ceph, OwnCeph, SharedCeph
from tests.contract.ceph.images import Pools, own_pools
from tests.environment import ceph_cluster
from tests.fixtures.required import missing, required_test_env

collect_ignore = [] if RELEASE else ["test_release.py"]


@pytest.fixture(scope="session")
def ceph() -> Iterator[Ceph]:
    if RELEASE:
        with ceph_cluster.running(RELEASE) as cluster:
            yield OwnCeph(cluster)
        return
    test_env = required_test_env()
    if not test_env.supervisor.is_running("ceph-osd"):
        missing("Ceph is not up: python3 -m tests.environment up --only ceph")
    yield SharedCeph(test_env)


@pytest.fixture(scope="module")
def pools(ceph: Ceph, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pools]:
    with own_pools(ceph, tmp_path_factory.mktemp("ceph")) as created:
        yield created


@pytest.fixture
def backups(tmp_path: Path) -> Iterator[CephBackups]:
    created = CephBackups(tmp_path)
    with closing(created.store):
        yield created
