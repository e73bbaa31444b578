"""A created server that lacks something of its backup gives exit code 1. The real command, with a cloud on loopback."""

from pathlib import Path

import pytest

from tests.fakes.compute_api import ComputeApi
from tests.fakes.network_api import OTHER_PROJECT, PAIRS, SECURITY, named
from tests.unit.cli.forked import ended
from tests.unit.cli.restore.test_server_patterns import back_up, command, lose, server

RESTORE = "restore --server '*' --create-server --yes"
NAMED = "restore --server db --create-server --yes"
VIRTUAL_IP = {"ip_address": "10.0.0.200"}


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    nova = ComputeApi(cloud)
    nova.neutron.add_network("lan")
    nova.neutron.add_network("shared", project_id=OTHER_PROJECT)
    return nova


def backed_up(nova, network="lan", groups=None, **fields):
    db = nova.add("db", image="", ports=[nova.neutron.add_port(network, groups, **fields)])
    back_up(1, "--server db")
    return db


def lost_with_its_server_group(nova):
    db = nova.add("db", image="")
    nova.server_groups = [{"id": "g", "name": "apart", "policies": ["anti-affinity"], "members": [db["id"]]}]
    back_up(1, "--server db")
    lose(nova)
    nova.server_groups[0]["members"] = []


def loss():
    [problem] = command(RESTORE, 1)["problems"]
    assert problem["reason"] == "ServerSettingsLeftOut"
    return problem["message"]


def new_port(nova):
    [port] = nova.ports_of(server(nova, "db")["id"])
    return nova.neutron.ports[port["id"]]


def test_a_server_group_that_the_site_lacks(nova):
    lost_with_its_server_group(nova)
    nova.server_groups = []
    for _ in range(2):
        assert "its server group apart (anti-affinity)" in loss()
    command(f"{RESTORE} --allow-incomplete")
    assert len(nova.servers) == 1


@pytest.mark.sweep
def test_a_server_in_its_group_is_complete_also_for_a_repeat(nova):
    lost_with_its_server_group(nova)
    for _ in range(2):
        command(RESTORE)
    assert nova.server_groups[0]["members"] == [*nova.servers]


def test_address_pairs_are_missing_until_all_are_set(nova):
    pairs = [VIRTUAL_IP, {"ip_address": "10.0.0.201"}]
    backed_up(nova, "shared", **{PAIRS: pairs})
    lose(nova)
    assert "address pairs 10.0.0.200, 10.0.0.201 of port 1 on shared" in loss()
    port = new_port(nova)
    port[PAIRS] = [each | {"mac_address": port["mac_address"]} for each in pairs[:1]]
    assert "address pairs 10.0.0.201 of" in loss()
    port[PAIRS] = [each | {"mac_address": port["mac_address"]} for each in pairs]
    command(RESTORE)


@pytest.mark.sweep
def test_a_copy_beside_its_original_lacks_the_address_pairs_but_not_the_address(nova):
    backed_up(nova, **{PAIRS: [VIRTUAL_IP]})
    for _ in range(2):
        code, _, err = ended(f"{NAMED} --bank ./bank")
        assert code == 1 and "ServerSettingsLeftOut" in err and "pairs 10.0.0.200" in err, err
        assert "the fixed addresses" not in err
    command(f"{NAMED} --allow-incomplete")


@pytest.mark.sweep
def test_a_complete_port_is_complete_also_for_a_repeat(nova):
    backed_up(nova, **{PAIRS: [VIRTUAL_IP]})
    lose(nova)
    named(nova.neutron.networks, "lan")["name"] = "private"
    for options in ("--map-network lan=private", "--map-network lan=private", ""):
        command(f"{RESTORE} {options}")


@pytest.mark.sweep
def test_an_unfiltered_port_that_passes_no_traffic(nova):
    backed_up(nova, "shared", **{SECURITY: False})
    lose(nova)
    assert "all traffic at port 1 on shared" in loss()
    new_port(nova)[SECURITY] = False
    command(RESTORE)


@pytest.mark.sweep
def test_an_address_that_another_port_has(nova):
    backed_up(nova)
    lose(nova)
    nova.neutron.add_port("lan", fixed_ips=[{"ip_address": "10.0.0.1"}])
    assert "the fixed addresses 10.0.0.1 of port 1 on lan" in loss()


@pytest.mark.sweep
def test_an_address_that_an_earlier_copy_has_is_no_loss(nova):
    backed_up(nova)
    lose(nova)
    for _ in range(2):
        command(NAMED)


@pytest.mark.sweep
@pytest.mark.parametrize("network", ["shared", "other-subnet"])
def test_an_address_that_the_site_does_not_offer_is_no_loss(nova, network):
    backed_up(nova)
    lose(nova)
    nova.neutron.add_network("other-subnet", "192.168.0.0/24")
    command(f"{RESTORE} --map-network lan={network}")
