"""Restored servers get their fixed addresses back, with Nova and Neutron on loopback."""

import pytest

from cinderbank.cli.servers import ServerOrder, build_servers
from cinderbank.client.clouds import open_connection
from cinderbank.client.server.addresses import AddressChange
from cinderbank.client.server.build import ServerBuilder
from cinderbank.client.server.plan import ServerOptions
from cinderbank.openstack.nova import OpenStackNova
from tests.fakes.compute_api import ComputeApi
from tests.fakes.network_api import OTHER_PROJECT, named, refusal
from tests.fakes.server_sets import set_of
from tests.fakes.small_cloud import RestoringCloud
from tests.unit.openstack.cloud import Answer

pytestmark = pytest.mark.filterwarnings("ignore::openstack.warnings.RemovedInSDK50Warning")


class ProjectWithNetworks:
    def __init__(self, nova, connection):
        self.nova = nova
        self.neutron = nova.neutron
        self.connection = connection
        self.lan = self.neutron.add_network("lan", "10.0.0.0/24")

    def port(self, *addresses):
        return self.neutron.add_port("lan", fixed_ips=[{"ip_address": each} for each in addresses])

    def lose(self, name, *addresses, **changes):
        """Returns the set of a server with one port, which is gone. `changes` apply to the stored port."""
        port = self.port(*addresses)
        self.nova.floating_ips[port["id"]] = "203.0.113.9"
        server_id = self.nova.add(name, image="", ports=[port])["id"]
        client = OpenStackNova(self.connection)
        server = client.describe(client.find_server(server_id), "one")
        self.nova.delete(server_id)
        del self.neutron.ports[port["id"]]
        return set_of(server.model_copy(update={"ports": (server.ports[0].model_copy(update=changes),)}))

    def warnings(self, server_set):
        return " ".join(ServerBuilder(self.connection).plan(server_set, ServerOptions()).warnings)

    def build(self, *sets, groups=None, **others):
        orders = [ServerOrder(each, [self.nova.cloud._add("volumes", {"name": "new"})["id"]]) for each in sets]
        return build_servers(lambda: self.nova.access, orders, ServerOptions(security_groups=groups), **others)

    def addresses(self, result):
        assert result.is_up, result.messages
        [port] = self.nova.ports_of(result.server_id)
        return [each["ip_address"] for each in port["fixed_ips"]]

    def answer_requests_for(self, address, answer):
        def rule(request):
            has_address = request.method == "POST" and f"'{address}'" in str(request.json)
            return answer if has_address else None

        self.nova.rule = rule


@pytest.fixture
def site():
    with RestoringCloud([]) as cloud:
        nova = ComputeApi(cloud)
        with open_connection(nova.access) as connection:
            yield ProjectWithNetworks(nova, connection)


@pytest.mark.parametrize("stored", [{}, {"fixed_addresses": None}])
def test_servers_do_not_rollback_their_addresses_and_ask_for_no_floating_one(site, stored):
    results = site.build(site.lose("db", "10.0.0.2", **stored), site.lose("web", "10.0.0.1", **stored))
    assert list(map(site.addresses, results)) == [["10.0.0.2"], ["10.0.0.1"]]
    assert [each["description"] for each in site.neutron.ports.values()] == ["", ""]


def test_a_server_whose_address_is_taken_gets_none_of_the_others(site):
    sets = [site.lose(f"s{number}", f"10.0.0.{number}") for number in (9, 1, 2, 3)]
    holder = site.port("10.0.0.9")
    assert f"10.0.0.9 back, because port {holder['id']} has it" in site.warnings(sets[0])
    first, second = site.build(*sets[:2], stopped=[sets[2]], postponed=[sets[3]])
    assert first.changed_addresses == [AddressChange("lan", ("10.0.0.9",), ("10.0.0.4",))]
    assert "10.0.0.4 instead of 10.0.0.9" in first.messages[-1]
    assert (site.addresses(second), second.changed_addresses) == (["10.0.0.1"], [])
    unbound = [each["fixed_ips"] for each in site.neutron.ports.values() if each["name"] and not each["device_id"]]
    assert unbound == [[{"ip_address": "10.0.0.2"}]]


@pytest.mark.parametrize("offer", [{"shared": True}, {"router:external": True}, {"project_id": OTHER_PROJECT}])
def test_no_address_is_asked_for_on_a_network_that_others_use(site, offer):
    lost = site.lose("db", "10.0.0.9")
    site.lan.update(offer)
    assert "shared, external or another project's" in site.warnings(lost)
    assert site.addresses(*site.build(lost)) == ["10.0.0.1"] and not site.nova.cloud.asked("POST", "/ports")


@pytest.mark.parametrize("status", [400, 403, 409])
def test_a_refused_address_does_not_stop_the_server(site, status):
    lost = site.lose("db", "10.0.0.9")
    site.answer_requests_for("10.0.0.9", refusal(status, "Refused"))
    [result] = site.build(lost)
    assert result.changed_addresses == [AddressChange("lan", ("10.0.0.9",), tuple(site.addresses(result)))]


def test_an_outage_of_neutron_does_not_cost_the_address(site):
    lost = site.lose("db", "10.0.0.9")
    site.answer_requests_for("10.0.0.9", Answer(503))
    assert not site.build(lost)[0].server_id
    site.nova.rule = lambda request: None
    assert site.addresses(*site.build(lost)) == ["10.0.0.9"]


@pytest.mark.parametrize(
    ("old", "mode", "refused", "new"),
    [
        (["10.0.0.9", "fd00::9"], None, None, ["10.0.0.9", "fd00::9"]),
        (["10.0.0.9", "fd00::9"], None, "10.0.0.9", ["fd00::9", "10.0.0.1"]),
        (["10.7.0.9", "fd00::9"], None, None, ["fd00::9", "10.0.0.1"]),
        (["10.0.0.9"], None, None, ["10.0.0.9"]),
        (["10.0.0.9", "fd00::9"], "slaac", None, ["10.0.0.9"]),
    ],
)
def test_a_dual_stack_port_keeps_what_it_can_and_loses_no_ip_version(site, old, mode, refused, new):
    site.neutron.add_subnet("lan", "fd00::/64", ipv6_address_mode=mode)
    lost = site.lose("db", *old)
    site.answer_requests_for(refused, refusal(409, "IpAddressAlreadyAllocated"))
    # Neutron adds the address from SLAAC itself, which the fake does not.
    assert site.addresses(*site.build(lost)) == new


def test_the_port_of_a_deleted_copy_serves_the_next_but_that_of_a_living_one_does_not(site):
    lost = site.lose("db", "10.0.0.9")
    site.nova.delete(site.build(lost)[0].server_id)
    [second] = site.build(lost)
    assert site.addresses(second) == ["10.0.0.9"] and len(site.neutron.ports) == 1
    site.nova.ports_of(second.server_id)[0]["device_id"] = ""
    assert site.addresses(*site.build(lost)) == ["10.0.0.1"] and len(site.neutron.ports) == 2


def test_two_ports_keep_the_same_address_on_two_networks(site):
    site.neutron.add_network("wan", "10.0.0.0/24")
    lost = site.lose("db", "10.0.0.9")
    [port] = lost.server.ports
    [result] = site.build(
        set_of(lost.server.model_copy(update={"ports": (port, port.model_copy(update={"network": "wan"}))}))
    )
    assert [each["fixed_ips"] for each in site.nova.ports_of(result.server_id)] == [[{"ip_address": "10.0.0.9"}]] * 2


def test_a_reservation_with_other_options_gives_its_address_up(site):
    lost = site.lose("db", "10.0.0.9")
    site.neutron.add_group("web")
    site.build(stopped=[lost])
    assert site.addresses(*site.build(lost, groups=["web"])) == ["10.0.0.9"]
    assert [it["security_groups"] for it in site.neutron.ports.values()] == [[named(site.neutron.groups, "web")["id"]]]
