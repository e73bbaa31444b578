"""The ports and names of a server pass through the real commands and a directory bank, also those of version 0.5.0."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fakes.compute_api import ComputeApi
from tests.fixtures.releases import unpack
from tests.unit.cli.backends.test_servers import command
from tests.unit.openstack.cloud import Answer

PYTHON = sys.executable
"""During a test, `sys.executable` is a process that has loaded this version."""
BACK_UP = "backup --server shop --bank ./bank"
RESTORE = "restore --server shop --create-server --yes --bank ./bank"


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return ComputeApi(cloud)


@pytest.fixture
def shop(nova):
    ports = []
    for network, group in (("wan", "web"), ("lan", "db")):
        nova.neutron.add_network(network)
        nova.neutron.add_group(group)
        ports.append(nova.neutron.add_port(network, [group], allowed_address_pairs=[{"ip_address": "10.9.0.1"}]))
    return nova.add("shop", image="", ports=ports, config_drive="True")


def newest_wiring(nova):
    [_, server_id] = nova.servers
    return nova.wiring(server_id)


@pytest.mark.sweep
def test_each_port_gets_its_own_groups(nova, shop):
    command(BACK_UP)
    _, err = command(RESTORE, 1)  # it lacks the address pairs
    assert newest_wiring(nova) == [("wan", ["web"]), ("lan", ["db"])]
    assert "rules are not compared" in err and "original server still exists" in err


@pytest.mark.sweep
def test_the_disks_are_backed_up_without_neutron(nova, shop):
    nova.rule = lambda request: Answer(503) if request.path.startswith("/network") else None
    assert re.search("Warning: .*shop.*security groups", command(BACK_UP)[1])
    nova.rule = lambda request: None
    assert re.search("Warning: .*openstack port set", command(RESTORE, 1)[1])
    assert newest_wiring(nova) == [("wan", []), ("lan", [])]
    nova.delete([*nova.servers][-1])
    command(f"{RESTORE} --allow-incomplete")


@pytest.mark.sweep
def test_a_project_is_not_restored_until_its_ports_have_groups(nova, shop):
    nova.rule = lambda request: Answer(503) if request.path.startswith("/network") else None
    command(BACK_UP)
    nova.rule = lambda request: None
    nova.delete(shop["id"])
    nova.neutron.ports.clear()
    restore = "restore --server '*' --create-server --yes --bank ./bank -o json"
    for _ in range(2):
        result = json.loads(command(restore, 1)[0])
        assert [each["reason"] for each in result["problems"]] == ["SecurityGroupsLeftOut"]
    [server_id] = nova.servers
    command(f"{restore} --allow-incomplete")
    for port in nova.ports_of(server_id):
        nova.neutron.ports[port["id"]]["security_groups"] = [next(iter(nova.neutron.groups))]
    command(restore)
    assert [*nova.servers] == [server_id]


def test_a_group_that_the_site_lacks_stops_the_restore(nova, shop):
    command(BACK_UP)
    for group in nova.neutron.groups.values():
        group["name"] = group["name"].replace("web", "http")
    assert "'web'" in command(RESTORE, 64)[1]
    assert [*nova.servers] == [shop["id"]]


@pytest.mark.sweep
def test_the_backup_of_a_volume_also_warns_without_neutron(nova, shop):
    nova.rule = lambda request: Answer(503) if request.path.startswith("/network") else None
    assert len(re.findall("Warning: .*shop.*security groups", command("backup shop-0 --bank ./bank")[1])) == 1


@pytest.mark.sweep
def test_names_keep_their_spaces_and_are_not_taken_for_advice(nova):
    name = "東京\u3000a\u00a0b `cinderbank bank list` of the operator"
    nova.neutron.add_network(name)
    nova.neutron.add_group(name)
    nova.add(name, image="", key_name=name, ports=[nova.neutron.add_port(name, [name])])
    command(f"backup --server '{name}' --bank ./bank")
    _, err = command(f"restore --server '{name}' --yes --bank ./bank")
    words = shlex.split(re.search("openstack .* server create .*", err)[0])
    assert {name, f"--network={name}", f"--security-group={name}", f"--key-name={name}"} <= set(words)
    assert "`cinderbank bank list --" not in err


@pytest.mark.nightly
def test_version_0_5_0_and_this_one_restore_the_servers_of_each_other(nova, shop, tmp_path):
    source = unpack("3eb6abe2", tmp_path / "release") / "operator"

    def released(words):
        line = [PYTHON, "-m", "cinderbank", *words.split()]
        done = subprocess.run(line, env=os.environ | {"PYTHONPATH": str(source)}, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    command(BACK_UP)
    assert len(json.loads(released("bank list -o json --bank ./bank"))["backups"]) == 1
    released(RESTORE)
    assert newest_wiring(nova) == [("wan", ["db", "web"]), ("lan", ["db", "web"])]  # as with its own backups

    nova.delete([*nova.servers][-1])
    released(BACK_UP)
    assert "openstack port set" in command(RESTORE, 1)[1]
    assert newest_wiring(nova) == [("wan", []), ("lan", [])]


@pytest.mark.sweep
def test_a_shared_network_is_not_replaced_by_the_projects_own_of_that_name(nova):
    shared = nova.neutron.add_network("net", project_id="another")
    nova.neutron.add_network("net")
    nova.neutron.add_group("web")
    nova.add("shop", image="", ports=[nova.neutron.add_port(shared["id"], ["web"])])
    command(BACK_UP)
    command(RESTORE)
    [_, server_id] = nova.servers
    assert [port["network_id"] for port in nova.ports_of(server_id)] == [shared["id"]]
