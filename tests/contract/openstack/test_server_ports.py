"""The fakes of Nova and Neutron treat ports as the real services do. Those are optional parts, so they are nightly."""

from contextlib import closing
from uuid import uuid4

import pytest

from cinderbank.client.clouds import open_connection
from cinderbank.client.server.build import ServerBuilder
from cinderbank.client.server.plan import ServerOptions, is_restored_from
from cinderbank.openstack.http import optional_service
from cinderbank.openstack.neutron import OpenStackNeutron
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.server_creation import MICROVERSION, ServerCreator
from tests.environment.openstack.nova import FLAVOR_ID, IMAGE_ID
from tests.environment.up import up
from tests.fakes.compute_api import ComputeApi
from tests.fakes.network_api import OTHER_PROJECT, PAIRS, SECURITY
from tests.fakes.server_sets import set_of
from tests.fakes.small_cloud import RestoringCloud
from tests.fixtures.cloud import until
from tests.fixtures.networks import Networks
from tests.fixtures.site import RealSites

VIRTUAL_IPS = [{"ip_address": "192.0.2.200"}]


def unique_name():
    return f"contract-{uuid4().hex[:8]}"


class MemberProject:
    """A member's project. `add_network` and `add_group` take a name, and return an ID."""

    def __init__(self, connection, add_network, add_shared_network, add_group):
        self.connection = connection
        self.nova = OpenStackNova(connection)
        self.neutron = OpenStackNeutron(connection)
        self.creator = ServerCreator(connection)
        self.network = lambda **fields: add_network(unique_name(), **fields)
        self.shared_network = lambda: add_shared_network(unique_name())
        self.group = lambda: add_group(unique_name())
        self.server_name = unique_name()

    def send(self, service, method, path, **options):
        proxy = optional_service(self.connection, service)
        root = proxy.get_endpoint().rstrip("/").removesuffix("/v2.0")
        return proxy.request(root + path, method, raise_exc=False, **options)

    def request_port(self, network_id, **fields):
        return self.send("network", "POST", "/v2.0/ports", json={"port": {"network_id": network_id, **fields}})

    def port(self, network_id, **fields):
        return self.request_port(network_id, **fields).json()["port"]

    def request_server(self, *networks, **fields):
        server = {"name": self.server_name, "flavorRef": FLAVOR_ID, "imageRef": IMAGE_ID, "networks": networks}
        return self.send("compute", "POST", "/servers", json={"server": server | fields}, microversion=MICROVERSION)

    def boot(self, *networks, **fields):
        server_id = self.request_server(*networks, **fields).json()["server"]["id"]
        until(lambda: self.creator.status(server_id) != "BUILD", 120, "the build")
        return self.nova.find_server(server_id)

    def groups_by_network(self, server):
        return {each.settings.network_id: each.settings.group_ids for each in self.neutron.ports(device_id=server.id)}

    def delete(self, server):
        self.send("compute", "DELETE", f"/servers/{server.id}")
        until(lambda: self.nova.find_server(server.id) is None, 120, "the deletion")

    def close(self):
        for server in self.nova.servers():
            if server.name == self.server_name:
                self.delete(server)


@pytest.fixture
def fake_project():
    with RestoringCloud([]) as cloud:
        api = ComputeApi(cloud)
        api.flavors = [FLAVOR_ID]
        cloud._add("images", {"id": IMAGE_ID, "name": "rig"})
        with open_connection(api.access) as connection:
            yield MemberProject(
                connection,
                lambda name, **fields: api.neutron.add_network(name, **fields)["id"],
                lambda name: api.neutron.add_network(name, project_id=OTHER_PROJECT)["id"],
                lambda name: api.neutron.add_group(name)["id"],
            )


@pytest.fixture(scope="module")
def with_neutron(clouds_yaml):
    return RealSites(up(only=("networks",)))


@pytest.fixture
def real_project(with_neutron):
    member = with_neutron.cloud("a").connection
    with Networks(member) as own, Networks(with_neutron.cloud("a-admin").connection) as provider:
        yield MemberProject(member, own.network, lambda name: provider.network(name, shared=True), own.group)


@pytest.fixture(params=["fake", pytest.param("real", marks=pytest.mark.nightly)])
def project(request):
    with closing(request.getfixturevalue(f"{request.param}_project")) as found:
        yield found


def test_only_an_empty_list_avoids_the_default_group(project):
    network = project.network()
    assert project.port(network)["security_groups"] == [project.creator.find_id("security-group", "default")]
    assert project.port(network, security_groups=[])["security_groups"] == []


def test_groups_and_address_pairs_need_port_security(project):
    network = project.network(port_security_enabled=False)
    groups = [project.group()]
    assert project.port(network, security_groups=[])[SECURITY] is False
    assert project.request_port(network, security_groups=groups).status_code == 400
    assert project.request_port(network, allowed_address_pairs=VIRTUAL_IPS).status_code == 409
    assert project.port(network, security_groups=groups, port_security_enabled=True)["security_groups"] == groups


def test_only_the_owner_of_a_network_sets_port_security_and_address_pairs(project):
    own = project.network()
    shared = project.shared_network()
    assert [project.creator.find_network(each).is_managed for each in (own, shared)] == [True, False]
    for fields in ({SECURITY: False}, {SECURITY: True}, {PAIRS: VIRTUAL_IPS}):
        assert [project.request_port(each, **fields).status_code for each in (own, shared)] == [201, 403]
    assert project.request_port(shared, security_groups=[]).status_code == 201


def test_only_the_owner_of_a_network_chooses_an_address_and_only_a_free_one_of_a_subnet(project):
    own = project.network()
    shared = project.shared_network()
    assert [project.creator.find_network(each).is_private for each in (own, shared)] == [True, False]

    def status(network_id, address):
        return project.request_port(network_id, fixed_ips=[{"ip_address": str(address)}]).status_code

    [subnet] = project.neutron.subnets(own)
    [shared_subnet] = project.neutron.subnets(shared)
    assert [status(own, each) for each in (subnet.cidr[77], subnet.cidr[77], "192.0.2.7")] == [201, 409, 400]
    assert status(shared, shared_subnet.cidr[77]) == 403
    [holder] = project.neutron.ports(network_id=own)
    assert holder.addresses == {str(subnet.cidr[77])} and not subnet.is_automatic
    [chosen] = project.port(own, fixed_ips=[{"subnet_id": subnet.id}])["fixed_ips"]
    assert subnet.has(chosen["ip_address"])


def test_a_port_is_found_by_its_description_and_deleted_twice(project):
    mark = f"cinderbank:a={unique_name()}/b"
    port = project.port(project.network(), description=mark)
    [found] = project.neutron.ports(description=mark, project_id=project.creator.project_id())
    assert (found.id, found.device_id) == (port["id"], "") and found.created_at
    project.neutron.clear_description(found.id)
    assert project.neutron.ports(description=mark) == []
    for _ in range(2):
        project.neutron.delete_port(found.id)
    assert project.neutron.ports(id=found.id) == []


def test_nova_gives_groups_to_the_ports_that_it_creates_and_deletes_only_those(project):
    first, second, third = (project.network() for _ in range(3))
    group = project.group()
    own = {"port": project.port(third, security_groups=[])["id"]}
    server = project.boot({"uuid": first}, {"uuid": second}, own, security_groups=[{"name": group}])
    assert project.groups_by_network(server) == {first: {group}, second: {group}, third: set()}
    assert project.request_server(own).status_code == 409
    ports = project.neutron.ports(device_id=server.id)
    project.delete(server)
    assert [each.id for each in ports if project.neutron.ports(id=each.id)] == [own["port"]]


def test_a_group_fails_the_build_on_a_network_without_port_security(project):
    filtered = project.network()
    unfiltered = project.network(port_security_enabled=False)
    default = project.creator.find_id("security-group", "default")
    networks = [{"uuid": filtered}, {"uuid": unfiltered}]
    assert project.groups_by_network(project.boot(*networks)) == {filtered: {default}, unfiltered: set()}
    own = project.port(filtered)["id"]
    assert project.boot(*networks, {"port": own}, security_groups=[{"name": default}]).status == "ERROR"
    assert [each.device_id for each in project.neutron.ports(id=own)] == [""]


def test_a_server_is_described_and_created_again(project):
    ports = [
        project.port(project.network(), port_security_enabled=False),
        project.port(project.shared_network(), security_groups=[], admin_state_up=False),
        project.port(project.network(), security_groups=[project.group()], allowed_address_pairs=VIRTUAL_IPS),
    ][::-1]
    original = project.boot(*({"port": each["id"]} for each in ports), config_drive=True)
    before = project.nova.describe(original, "one")
    assert [each.id for each in before.ports] == [each["id"] for each in ports]
    assert [each.dump() for each in before.ports[0].security.allowed_address_pairs] == [{"ipAddress": "192.0.2.200"}]
    assert (before.state, before.server_groups) == ("ACTIVE", ())
    assert [each.network_id for each in before.ports] == [each["network_id"] for each in ports]
    assert before.ports[0].fixed_addresses == tuple(each["ip_address"] for each in ports[0]["fixed_ips"])
    project.delete(original)
    for each in ports:
        project.neutron.delete_port(each["id"])

    builder = ServerBuilder(project.connection)
    plan = builder.plan(set_of(before), ServerOptions())
    server_id = builder.start(builder.reserve_addresses(plan), [], print)
    assert [each.id for each in project.nova.servers() if is_restored_from(each, before)] == [server_id]
    assert builder.finish(plan, server_id, print)

    after = project.nova.describe(project.nova.find_server(server_id), "two")
    assert [(it.network, it.security) for it in after.ports] == [(it.network, it.security) for it in before.ports]
    assert after.config_drive
    on_own_networks = (0, 2)
    assert [after.ports[it].addresses for it in on_own_networks] == [
        before.ports[it].addresses for it in on_own_networks
    ]
