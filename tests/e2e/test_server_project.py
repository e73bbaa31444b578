"""A member backs up a project with one command, and restores it at site B with another. Nova and Neutron are real."""

import hashlib
import json
import re
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count

import pytest

from tests.e2e.test_root_disk import unique_name
from tests.environment.openstack import hypervisor, nova
from tests.environment.up import up
from tests.fixtures import releases
from tests.fixtures.cloud import Content, until
from tests.fixtures.guest import Guest, from_volume, inventory, nothing_left
from tests.fixtures.networks import Networks
from tests.fixtures.required import required_test_env
from tests.fixtures.tenant import Tenant

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

BACKUP = "cinderbank backup --all-volumes --server '*' --root-disk --bank bank.yaml"
CHECK = "cinderbank get volumes --bank bank.yaml --max-age"
MAPS = (
    "--map-flavor small=b.small --map-network wan=b.wan --map-network lan=b.lan --map-network open=b.open"
    " --map-security-group web=b.web --map-security-group db=b.db"
)
RESTORE = f"cinderbank restore --server '*' --all-volumes --create-server {MAPS} --bank bank.yaml --yes"
VIRTUAL_ADDRESS = "10.0.2.250"
UNFILTERED = None
PORTS_AT_B = {
    "from-image": [("b.lan", ["default"], [])],
    "from-volume": [("b.lan", ["b.db"], [])],
    "gateway": [("b.wan", ["b.web"], []), ("b.lan", ["b.db", "default"], [VIRTUAL_ADDRESS])],
    "stopped": [("b.wan", ["b.web"], [])],
    "unfiltered": [("b.open", UNFILTERED, [])],
}
"""The network, the security groups and the allowed addresses of each port, by server."""
DETACHED = ("archive", "spare")
DISK_COUNT = 9


@dataclass
class Original:
    tenant: Tenant
    hashes: dict[str, list[str]]
    """Of the disks of each server in their order, and of each detached volume."""
    addresses: dict[str, list[str]]
    """Of the ports of each server in their order."""


@contextmanager
def furnished(tenant, prefix):
    """Yield the IDs of a flavor, networks and groups whose names have this prefix. The end empties the project."""
    site = tenant.site.stage.test_env.site(tenant.site.letter)
    flavors = f"{site.compute_url}/flavors"
    with Networks(tenant.connection) as made:
        flavor = {"name": f"{prefix}small", "ram": 64, "vcpus": 1, "disk": 1}
        flavor_id = site.admin.call("POST", flavors, {"flavor": flavor})["flavor"]["id"]
        made.callback(site.admin.call, "DELETE", f"{flavors}/{flavor_id}")
        without_guest = {f"trait:{hypervisor.TRAIT}": "forbidden"}
        site.admin.call("POST", f"{flavors}/{flavor_id}/os-extra_specs", {"extra_specs": without_guest})
        ids = {
            "small": flavor_id,
            "wan": made.network(f"{prefix}wan"),
            "lan": made.network(f"{prefix}lan"),
            "open": made.network(f"{prefix}open", port_security_enabled=False),
            "web": made.group(f"{prefix}web"),
            "db": made.group(f"{prefix}db"),
            "default": tenant.connection.network.find_security_group("default").id,
        }
        made.callback(delete_servers_and_volumes, tenant)
        yield ids


def delete_servers_and_volumes(tenant):
    for name in server_names(tenant):
        Guest(tenant.site, name).delete()
    for volume in tenant.connection.block_storage.volumes(status="available"):
        tenant.site.cloud.delete_volume(volume.id)


def server_names(tenant):
    return sorted(each.name for each in tenant.connection.compute.servers(details=False))


def create_project(tenant, ids):
    """Create the servers and the volumes, each disk with other data."""
    site = tenant.site
    contents = (Content(size_gib=1, used_mib=3, seed=seed) for seed in count(1))

    def volume(name):
        return site.make_volume(name, next(contents))

    def port(network, *groups, **fields):
        group_ids = [ids[each] for each in groups]
        made = tenant.connection.network.create_port(network_id=ids[network], security_groups=group_ids, **fields)
        return {"port": made.id}

    def server(name, *networks, image_id=nova.IMAGE_ID, **fields):
        guest = Guest(site, name)
        guest.create(image_id, ids["small"], networks=networks, **fields)
        if image_id:
            next(contents).write(guest.root_disk.file)
        return guest

    inner = port("lan", "db", "default", allowed_address_pairs=[{"ip_address": VIRTUAL_ADDRESS}])
    server("gateway", port("wan", "web"), inner, config_drive=True).attach(volume("logs"))
    server("unfiltered", {"uuid": ids["open"]})
    server("from-image", {"uuid": ids["lan"]})
    boot_volume = volume("system")
    tenant.connection.block_storage.set_volume_bootable_status(boot_volume, True)
    server("from-volume", port("lan", "db"), **from_volume(boot_volume)).attach(volume("tables"))
    stopped = server("stopped", {"uuid": ids["wan"]}, security_groups=[{"name": "web"}])
    stopped.act("os-stop")
    stopped.wait_for("SHUTOFF")
    for name in DETACHED:
        volume(name)


def disk_hashes(guest):
    hashes = [guest.site.volume_sha256(each) for each in guest.volumes()]
    if guest.read()["image"]:
        with guest.root_disk.file.open("rb") as file:
            hashes.insert(0, hashlib.file_digest(file, "sha256").hexdigest())
    return hashes


def project_hashes(tenant):
    hashes = {name: disk_hashes(Guest(tenant.site, name)) for name in server_names(tenant)}
    for volume in tenant.connection.block_storage.volumes(status="available"):
        hashes[volume.name] = [tenant.site.volume_sha256(volume.id)]
    return hashes


def wiring(guest):
    """Return the server's ports in the form of PORTS_AT_B."""
    neutron = guest.site.cloud.connection.network
    found = []
    for port in guest.ports():
        groups = UNFILTERED
        if port.is_port_security_enabled:
            groups = sorted(neutron.get_security_group(each).name for each in port.security_group_ids)
        addresses = [each["ip_address"] for each in port.allowed_address_pairs]
        found.append((neutron.get_network(port.network_id).name, groups, addresses))
    return found


def addresses_of(ports):
    found = []
    for port in ports:
        found += [each["ip_address"] for each in port.fixed_ips]
    return found


def project_addresses(tenant):
    return {name: addresses_of(Guest(tenant.site, name).ports()) for name in server_names(tenant)}


def resources(tenant):
    servers = {each.id for each in tenant.connection.compute.servers(details=False)}
    ports = {each.id for each in tenant.connection.network.ports()}
    return inventory(tenant.site) | servers | ports


@pytest.fixture(scope="module")
def test_env():
    required_test_env()
    return up(only=("networks",))


@pytest.fixture(scope="module")
def original(test_env, tmp_path_factory):
    """The project at site A, with one backup."""
    tenant = Tenant(test_env, "a", tmp_path_factory.mktemp("a"), unique_name())
    with furnished(tenant, "") as ids:
        create_project(tenant, ids)
        with nothing_left(tenant.site):
            tenant.run(BACKUP)
        yield Original(tenant, project_hashes(tenant), project_addresses(tenant))


@pytest.fixture
def at_b(test_env, original, tmp_path):
    tenant = Tenant(test_env, "b", tmp_path, original.tenant.prefix)
    with furnished(tenant, "b."):
        yield tenant


def test_each_disk_has_one_backup_and_the_check_knows_its_age(original):
    tenant = original.tenant
    backups = json.loads(tenant.run("cinderbank bank list --bank bank.yaml -o json"))["backups"]
    assert len(backups) == len({each["volumeID"] for each in backups}) == DISK_COUNT
    assert Guest(tenant.site, "stopped").read()["status"] == "SHUTOFF"
    tenant.run(f"{CHECK} 1d")
    said = tenant.run(f"{CHECK} 1s", code=1)
    assert all(name in said for name in ("gateway-root", "tables", *DETACHED))


def test_a_killed_restore_is_repeated_and_leaves_exactly_the_project(original, at_b):
    before = resources(at_b)
    neutron = at_b.connection.network
    # The first address is reserved when the volumes are restored, and before any server exists.
    at_b.kill_when(RESTORE, lambda: any(each.description for each in neutron.ports()))
    print(f"killed with the servers {server_names(at_b)} and ports of {[each.device_id for each in neutron.ports()]}")
    said = at_b.run(RESTORE, code=1)

    assert "SHUTOFF" in said and "--start-stopped" in said
    assert project_addresses(at_b) == {name: own for name, own in original.addresses.items() if name != "stopped"}
    assert addresses_of(each for each in neutron.ports() if not each.device_id) == original.addresses["stopped"]
    without_stopped = resources(at_b)
    at_b.run(f"{RESTORE} --skip-stopped")
    assert resources(at_b) == without_stopped

    at_b.run(f"{RESTORE} --start-stopped")
    assert project_addresses(at_b) == original.addresses
    assert server_names(at_b) == sorted(PORTS_AT_B)
    for name, ports in PORTS_AT_B.items():
        guest = Guest(at_b.site, name)
        found = guest.read()
        assert (found["status"], found["flavor"]["original_name"]) == ("ACTIVE", "b.small")
        assert bool(found["config_drive"]) == (name == "gateway")
        assert wiring(guest) == ports
    assert project_hashes(at_b) == original.hashes
    restored = resources(at_b)
    port_count = sum(map(len, PORTS_AT_B.values()))
    assert len(restored - before) == len(PORTS_AT_B) + port_count + DISK_COUNT, restored - before

    at_b.run(RESTORE)
    assert resources(at_b) == restored

    # Its guest may have written to its root disk, and its port outlives it.
    rehearsed = Guest(at_b.site, "from-image")
    [written_id] = rehearsed.volumes()
    at_b.connection.compute.delete_server(rehearsed.id)
    until(
        lambda: not rehearsed.read() and at_b.site.cloud.volume(written_id).status == "available", 120, "the deletion"
    )
    assert written_id in at_b.run(RESTORE)
    assert written_id not in Guest(at_b.site, "from-image").volumes()
    assert at_b.site.cloud.volume(written_id).status == "available"
    assert project_addresses(at_b) == original.addresses


def test_a_pattern_skips_the_servers_that_still_exist(original):
    before = resources(original.tenant)
    said = original.tenant.run("cinderbank restore --server '*' --create-server --bank bank.yaml --yes")
    assert all(name in said for name in PORTS_AT_B)
    assert resources(original.tenant) == before


@pytest.mark.parametrize("name", ["gateway", "unfiltered"])
def test_the_printed_commands_give_each_port_its_groups(original, at_b, name):
    said = at_b.run(f"cinderbank restore --server {name} {MAPS} --bank bank.yaml --yes")
    [commands] = re.findall(rf"creates server {name}:\n((?: .*\n)+)", said)
    at_b.run(commands)
    guest = Guest(at_b.site, name)
    guest.wait_for("ACTIVE")
    # Nobody has checked that the original is gone, so no port may take over its addresses.
    assert wiring(guest) == [(network, groups, []) for network, groups, _addresses in PORTS_AT_B[name]]
    assert len(list(at_b.connection.network.ports())) == len(PORTS_AT_B[name])
    assert disk_hashes(guest) == original.hashes[name]


def test_version_0_5_lists_the_backups_and_restores_a_server(original, at_b):
    source = releases.unpack("3eb6abe2", at_b.folder / "release") / "operator"
    python = f"PYTHONPATH={source} {sys.executable}"
    assert at_b.run(f"{python} -c 'import cinderbank; print(cinderbank.__file__)'").startswith(str(source))
    listed = json.loads(at_b.run(f"{python} -m cinderbank bank list --bank bank.yaml -o json"))
    assert len(listed["backups"]) == DISK_COUNT
    names = "--flavor b.small --network b.wan --security-group b.web"
    at_b.run(f"{python} -m cinderbank restore --server gateway --create-server {names} --bank bank.yaml --yes")
    assert disk_hashes(Guest(at_b.site, "gateway")) == original.hashes["gateway"]
