"""Tests the request that creates a server."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from openstack.connection import Connection

from cinderbank.errors import InvalidSpec
from cinderbank.openstack.server_creation import NewServer, ServerCreator
from tests.unit.openstack.cloud import PROJECT, Answer, ScriptedCloud

ID = "aaaaaaaa-1111-4222-8333-444444444444"
SERVER = NewServer("db", "small", "", ["inner"], ["default"], "ops")


@pytest.fixture
def creator(cloud: ScriptedCloud, connect_to: Callable[..., Connection]) -> ServerCreator:
    cloud.regions |= {"compute": ["One"], "network": ["One"]}
    networks = [{"id": "n1", "name": "inner"}, {"id": "n2", "name": "twice"}, {"id": "n3", "name": "twice"}]
    cloud.neutron("GET", "/networks", Answer(body={"networks": networks}))
    # An administrator sees the group `default` of every project.
    groups = [{"id": name, "name": "default", "project_id": of} for name, of in (("theirs", "f" * 32), ("g", PROJECT))]
    groups.append({"id": "s", "name": "shared", "project_id": "f" * 32})
    cloud.neutron("GET", "/security-groups", Answer(body={"security_groups": groups}))
    cloud.nova("GET", "/flavors", Answer(body={"flavors": [{"id": "2", "name": "small"}]}))
    cloud.nova("GET", "/os-keypairs/ops", Answer(body={}))
    cloud.nova("POST", "/servers", Answer(202, {"server": {"id": ID}}))
    return ServerCreator(connect_to())


def test_names_become_the_ids_of_this_cloud(cloud: ScriptedCloud, creator: ServerCreator) -> None:
    assert creator.create(SERVER, ["root", "data"]) == ID
    asked = cloud.asked("POST", "/servers")[0].json["server"]
    assert [(it["uuid"], it["boot_index"]) for it in asked.pop("block_device_mapping_v2")] == [
        ("root", 0),
        ("data", -1),
    ]
    assert asked == {
        "name": "db",
        "flavorRef": "2",
        "networks": [{"uuid": "n1"}],
        "security_groups": [{"name": "g"}],
        "key_name": "ops",
    }


@pytest.mark.parametrize(
    ("change", "option"),
    [({"flavor": "huge"}, "--flavor"), ({"networks": ["twice"]}, "--network"), ({"key_name": "x"}, "--key-name")],
)
def test_a_missing_or_ambiguous_part_names_its_option(creator: ServerCreator, change: Any, option: str) -> None:
    with pytest.raises(InvalidSpec, match=option):
        creator.resolve(replace(SERVER, **change))


def test_the_security_group_of_the_own_project_comes_first(cloud: ScriptedCloud, creator: ServerCreator) -> None:
    found = creator.resolve(replace(SERVER, security_groups=["default", "shared"]))
    assert found["security_groups"] == [{"name": "g"}, {"name": "s"}]
    assert cloud.asked("GET", "/security-groups")[0].query == {"name": "default", "project_id": PROJECT}


@pytest.mark.parametrize(
    ("visibility", "member_status", "is_found"),
    [("public", 403, True), ("shared", 200, True), ("shared", 404, False), ("private", 403, False)],
)
def test_an_administrator_gets_a_foreign_image_by_name_only_if_it_is_offered(
    cloud, connect_to, visibility, member_status, is_found
):
    cloud.roles = ["admin"]
    image = {"id": ID, "name": "debian", "owner": "f" * 32, "visibility": visibility}
    cloud.glance("GET", "/images", Answer(body={"images": [image]}))
    cloud.glance("GET", f"/images/{ID}", Answer(body=image))
    cloud.glance("GET", f"/images/{ID}/members/{PROJECT}", Answer(member_status, {}))
    creator = ServerCreator(connect_to())
    assert creator.find_id("image", ID) == ID
    if is_found:
        assert creator.find_id("image", "debian") == ID
    else:
        with pytest.raises(InvalidSpec, match="no image 'debian'"):
            creator.find_id("image", "debian")
