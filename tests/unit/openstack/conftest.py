"""Connects the clients for Cinder and Glance to the fake cloud of cloud.py."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from openstack.connection import Connection

from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.session import connect, parse_cloud
from tests.unit.openstack.cloud import ScriptedCloud

Connect = Callable[..., Connection]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """openstacksdk 4.22 warns of a parameter that only it itself passes (proxy.py, _extract_name)."""
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.filterwarnings("ignore::openstack.warnings.RemovedInSDK50Warning"))


@pytest.fixture
def cloud() -> Iterator[ScriptedCloud]:
    with ScriptedCloud() as cloud:
        yield cloud


@pytest.fixture
def connect_to(cloud: ScriptedCloud) -> Iterator[Connect]:
    """connect(), with changes to the good clouds.yaml; closes what it has opened."""
    opened: list[Connection] = []

    def connected(*, authorities: Path | None = None, read_seconds: float = 20, **changes: object) -> Connection:
        entry = parse_cloud(json.dumps(cloud.clouds_yaml(**changes)).encode(), "here")
        opened.append(connect(entry, cacert=authorities, read_seconds=read_seconds))
        return opened[-1]

    yield connected
    for connection in opened:
        connection.close()


@pytest.fixture
def cinder(connect_to: Connect) -> OpenStackCinder:
    return OpenStackCinder(connect_to())


@pytest.fixture
def glance(connect_to: Connect) -> OpenStackGlance:
    return OpenStackGlance(connect_to())
