"""The backup of a server records what its recovery needs, and a command that leaves out a disk says so."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.cli.server_backups import plan_servers
from cinderbank.client.clouds import open_connection
from cinderbank.errors import InvalidSpec
from cinderbank.openstack.server_creation import ServerCreator
from tests.fakes.compute_api import ComputeApi
from tests.fakes.network_api import OTHER_PROJECT
from tests.unit.cli.backends.test_backup_of_a_project import take_cell_down
from tests.unit.cli.backends.test_servers import command
from tests.unit.openstack.cloud import Answer

WITH_EPHEMERAL = {"original_name": "small", "vcpus": 1, "ram": 512, "disk": 1, "ephemeral": 100}


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return ComputeApi(cloud)


def described(nova, *names, excluded=()):
    plan = plan_servers(names, nova.access, root_disk=False, needs_named=False, excluded=excluded)
    return [ServerDescription.model_validate(each["server"]) for each in plan.backups.values()]


def reasons(out):
    return [each["reason"] for each in json.loads(out)["problems"]]


def test_the_volumes_are_backed_up_before_a_missing_root_disk_fails_the_command(nova):
    nova.add("db")
    out, _ = command("backup --server db --bank ./bank -o json", 1)
    assert reasons(out) == ["RootDisksLeftOut"]
    assert [each["status"]["phase"] for each in json.loads(out)["items"]] == ["Completed"]
    check = "get volumes --max-age 26h --exclude v0 --bank ./bank"
    assert "root disk db-root" in command(check, 1)[1]
    command(f"{check} --no-root-disk")


@pytest.mark.parametrize("selection", ["--server db", "--server 'd*'", "--all-volumes --server '*'"])
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("", ["RootDisksLeftOut", "EphemeralDisksLeftOut"]),
        ("--root-disk", ["EphemeralDisksLeftOut"]),
        ("--no-root-disk", ["EphemeralDisksLeftOut"]),
        ("--skip-ephemeral-disks", ["RootDisksLeftOut"]),
        ("--no-root-disk --skip-ephemeral-disks", []),
    ],
)
def test_each_kind_of_disk_needs_its_own_choice(nova, run, selection, options, expected):
    nova.add("db", flavor=WITH_EPHEMERAL)
    assert reasons(run(f"backup {selection} {options} --dry-run -o json", 1 if expected else 0).out) == expected


def test_the_check_names_an_ephemeral_disk(nova):
    nova.add("worker", image="", flavor=WITH_EPHEMERAL)
    assert "ephemeral disk of worker (100 GiB)" in command("backup --all-volumes --server '*' --bank ./bank", 1)[1]
    check = "get volumes --max-age 26h --bank ./bank"
    assert reasons(command(f"{check} -o json", 1)[0]) == ["EphemeralDisksLeftOut"]
    command(f"{check} --skip-ephemeral-disks")
    command(f"{check} --exclude worker")


def test_no_root_disk_also_holds_for_a_server_without_volumes(nova, run):
    nova.add("dns", 0)
    assert "nothing to back up" in run("backup --server dns --no-root-disk --dry-run", 64).err
    assert "nothing to back up" in run("backup --server '*' --no-root-disk --dry-run", 64).err
    nova.add("web")
    assert "dns" not in run("backup --server '*' --no-root-disk --dry-run").out


@pytest.mark.parametrize(
    ("status", "power_state", "state", "was_stopped"),
    [
        ("ACTIVE", 1, "ACTIVE", False),
        ("SHUTOFF", 4, "SHUTOFF", True),
        ("SHELVED_OFFLOADED", 4, "SHELVED_OFFLOADED", True),
        ("HARD_REBOOT", 4, "HARD_REBOOT", False),
        ("VERIFY_RESIZE", 1, "VERIFY_RESIZE", False),
        ("VERIFY_RESIZE", 4, "SHUTOFF", True),
        ("MIGRATING", 3, "PAUSED", True),
    ],
)
def test_the_state_is_recorded(nova, status, power_state, state, was_stopped):
    nova.add("db", status=status, **{"OS-EXT-STS:power_state": power_state})
    [server] = described(nova, "db")
    assert (server.state, server.was_stopped) == (state, was_stopped)


def test_groups_addresses_and_ephemeral_disks_are_recorded(nova, capsys):
    nova.neutron.add_network("lan")
    network = nova.neutron.add_network("lan")
    port = nova.neutron.add_port(network["id"])
    nova.floating_ips[port["id"]] = "192.0.2.7"
    server_id = nova.add("db", ports=[port], flavor=WITH_EPHEMERAL)["id"]
    nova.server_groups = [
        {"name": "apart", "policies": ["anti-affinity"], "members": [server_id]},
        {"name": "others", "policies": ["affinity"], "members": []},
    ]
    [server] = described(nova, "db")
    assert [each.dump() for each in server.server_groups] == [{"name": "apart", "policy": "anti-affinity"}]
    assert (server.ports[0].addresses, server.ports[0].fixed_addresses) == (("10.0.0.1", "192.0.2.7"), ("10.0.0.1",))
    assert (server.ports[0].network_id, server.flavor.ephemeral_gib) == (network["id"], 100)
    assert ServerDescription.from_text(server.to_text()) == server

    nova.rule = lambda request: Answer(403) if request.path.endswith("/os-server-groups") else None
    [server] = described(nova, "db")
    assert server.server_groups is None and server.flavor and "without its server groups" in capsys.readouterr().err


def test_a_run_counts_the_servers_that_it_skips_but_not_those_that_are_gone(nova):
    _, web, dns = (nova.add(name) for name in ("db", "web", "dns"))
    [first] = {each.run for each in described(nova, "*")}
    nova.delete(dns["id"])
    take_cell_down(nova, web)
    [second] = {each.run for each in described(nova, "*")}
    assert (first.server_count, second.server_count) == (3, 2)
    assert first.selection == second.selection and first.id != second.id
    others = (*described(nova, "d*"), *described(nova, "*", excluded=["web"]))
    assert first.selection not in {each.run.selection for each in others}


def list_as_glance(nova, request):
    """Answers like Glance, which omits hidden images and the community images of others, whatever the filter."""
    if (request.method, request.path) != ("GET", "/image/v2/images"):
        return None
    name = request.query.get("name", "")
    if ":" in name and not name.startswith("eq:"):
        return Answer(400, {"message": "Unable to filter by unknown operator."})
    found = []
    for image in nova.cloud.things["images"].values():
        is_listed = image["visibility"] != "community" and image["os_hidden"] == ("os_hidden" in request.query)
        if is_listed and image["name"] == name.removeprefix("eq:"):
            found.append(image)
    return Answer(body={"images": found})


def test_hidden_images_are_found_and_community_images_only_by_id(nova):
    def add(name, visibility="public", is_hidden=False):
        fields = {"name": name, "visibility": visibility, "os_hidden": is_hidden, "owner": OTHER_PROJECT}
        return nova.cloud._add("images", fields | {"status": "active"})["id"]

    nova.rule = lambda request: list_as_glance(nova, request)
    current, retired = add("debian"), add("debian", is_hidden=True)
    hidden, community = add("debian:12", is_hidden=True), add("shared", "community")
    with open_connection(nova.access) as connection:
        creator = ServerCreator(connection)
        for name, image_id in (("debian", current), (retired, retired), ("debian:12", hidden), (community, community)):
            assert creator.find_id("image", name) == image_id
        for name in ("shared", "00000000-0000-4000-8000-000000000000"):
            with pytest.raises(InvalidSpec, match="no image"):
                creator.find_id("image", name)


def test_neutron_is_reached_through_its_endpoint_override(nova, cloud):
    def only_through_tunnel(request):
        if request.path.startswith("/tunnel"):
            return nova.answer(replace(request, path=request.path.replace("/tunnel", "/network")))
        return Answer(403) if request.path.startswith("/network") else None

    nova.rule = only_through_tunnel
    clouds_yaml = cloud.clouds_yaml(network_endpoint_override=f"{cloud.url}/tunnel")
    nova.access = replace(nova.access, clouds_yaml=json.dumps(clouds_yaml).encode())
    nova.neutron.add_network("lan")
    nova.add("db", ports=[nova.neutron.add_port("lan")])
    [server] = described(nova, "db")
    assert server.ports[0].security.groups == ("default",)
