"""Tests the client for Nova."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from openstack.connection import Connection

from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import ServerFacts, VolumeId
from cinderbank.openstack.nova import ATTACHED, OpenStackNova
from tests.unit.openstack.cloud import PROJECT, Answer, Cloud

ID = "aaaaaaaa-1111-4222-8333-444444444444"
OTHER = "bbbbbbbb-1111-4222-8333-444444444444"
VOLUME = VolumeId("cccccccc-1111-4222-8333-444444444444")
SERVER = {
    "id": ID,
    "name": "db",
    "tenant_id": PROJECT,
    "status": "ACTIVE",
    "OS-EXT-AZ:availability_zone": "az1",
    "metadata": {"backup": "daily"},
    ATTACHED: [{"id": VOLUME}],
}


@pytest.fixture
def nova(cloud: Cloud, connect_to: Callable[..., Connection]) -> OpenStackNova:
    cloud.regions["compute"] = ["One"]
    return OpenStackNova(connect_to())


def test_a_server_is_found_with_its_volumes(cloud: Cloud, nova: OpenStackNova) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(body={"server": SERVER}))
    assert nova.find_server(ID) == ServerFacts(ID, "db", PROJECT, "ACTIVE", "az1", (VOLUME,), {"backup": "daily"})
    assert nova.find_server(OTHER) is None
    assert nova.find_server(f"../servers/{ID}") is None


def test_only_nova_itself_can_say_that_a_server_is_gone(cloud: Cloud, nova: OpenStackNova) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(404, from_service=False))
    with pytest.raises(Unavailable):
        nova.find_server(ID)


def test_all_pages_of_servers_are_read(cloud: Cloud, nova: OpenStackNova) -> None:
    first = Answer(body={"servers": [SERVER], "servers_links": [{"rel": "next"}]})
    cloud.nova("GET", "/servers/detail", first, Answer(body={"servers": [SERVER | {"id": OTHER, "name": "app"}]}))
    assert [each.name for each in nova.servers()] == ["app", "db"]


def test_a_cloud_without_nova(cloud: Cloud, connect_to: Callable[..., Connection]) -> None:
    with pytest.raises(InvalidSpec) as refused:
        OpenStackNova(connect_to()).find_server(ID)
    assert refused.value.reason == "ComputeNotFound"
    assert OpenStackNova(connect_to(compute_endpoint_override=f"{cloud.url}/compute/v2.1")).find_server(ID) is None
