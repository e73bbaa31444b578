"""Tests the client for Nova."""

import json
from collections.abc import Callable

import pytest
from openstack.connection import Connection

from cinderbank.backup.server_metadata import AttachedVolume, Flavor, Port, ServerDescription
from cinderbank.cli.server_backups import plan_servers
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import Attachment, ServerFacts, VolumeId
from cinderbank.jobs.job import JobCloud
from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY, OpenStackNova
from cinderbank.runs.intents import BACKUP_TAG, UNFINISHED
from tests.unit.openstack.cloud import PROJECT, Answer, ScriptedCloud
from tests.unit.openstack.test_cinder import VOLUME as IN_CINDER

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
    ATTACHED_VOLUMES_KEY: [{"id": VOLUME}],
}


@pytest.fixture
def nova(cloud: ScriptedCloud, connect_to: Callable[..., Connection]) -> OpenStackNova:
    cloud.regions["compute"] = ["One"]
    return OpenStackNova(connect_to())


def test_a_server_is_found_with_its_volumes(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(body={"server": SERVER}))
    assert nova.find_server(ID) == ServerFacts(
        id=ID,
        name="db",
        project_id=PROJECT,
        status="ACTIVE",
        availability_zone="az1",
        volume_ids=(VOLUME,),
        metadata={"backup": "daily"},
    )
    assert nova.find_server(OTHER) is None
    assert nova.find_server(f"../servers/{ID}") is None


def test_only_nova_itself_can_say_that_a_server_is_gone(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(404, from_service=False))
    with pytest.raises(Unavailable):
        nova.find_server(ID)


def test_all_pages_of_servers_are_read(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    first = Answer(body={"servers": [SERVER], "servers_links": [{"rel": "next"}]})
    cloud.nova("GET", "/servers/detail", first, Answer(body={"servers": [SERVER | {"id": OTHER, "name": "app"}]}))
    assert [each.name for each in nova.servers()] == ["app", "db"]


def test_a_cloud_without_nova(cloud: ScriptedCloud, connect_to: Callable[..., Connection]) -> None:
    with pytest.raises(InvalidSpec) as refused:
        OpenStackNova(connect_to()).find_server(ID)
    assert refused.value.reason == "ComputeNotFound"
    assert OpenStackNova(connect_to(compute_endpoint_override=f"{cloud.url}/compute/v2.1")).find_server(ID) is None


# Descriptions.

KNOWN = ServerFacts(id=ID, name="db", project_id=PROJECT, volume_ids=(VOLUME,))
MAC = "fa:16:3e:00:00:01"
DETAILS = SERVER | {
    "flavor": {"original_name": "m1.small", "vcpus": 2, "ram": 4096},
    "image": "",
    "key_name": "ops",
    "security_groups": [{"name": "default"}, {"name": "default"}],
    "addresses": {"inner": [{"addr": each, "OS-EXT-IPS-MAC:mac_addr": MAC} for each in ("10.0.0.5", "fd00::5")]},
    "metadata": {"admin_pass": "hunter2"},
    "OS-EXT-SRV-ATTR:user_data": "hunter2",
}


def answer_with(cloud: ScriptedCloud, server: object, *devices: str | None) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(body={"server": server}))
    attached = [{"volumeId": VOLUME, "device": each} for each in devices]
    cloud.nova("GET", f"/servers/{ID}/os-volume_attachments", Answer(body={"volumeAttachments": attached}))


def test_a_server_is_described_without_its_secrets(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    answer_with(cloud, DETAILS, None, "/dev/vdaa", "/dev/sdb", "/dev/vda")
    ports = [{"mac_addr": MAC, "port_id": OTHER}]
    cloud.nova("GET", f"/servers/{ID}/os-interface", Answer(body={"interfaceAttachments": ports}))
    found = nova.describe(KNOWN, "one")
    assert [each.device for each in found.volumes] == ["/dev/vda", "/dev/sdb", "/dev/vdaa", ""]
    assert [each.boot for each in found.volumes] == [True, False, False, False]
    addresses = ("10.0.0.5", "fd00::5")
    port = Port(id=OTHER, network="inner", mac_address=MAC, addresses=addresses, fixed_addresses=addresses)
    assert found.ports == (port,)
    assert found.flavor == Flavor(name="m1.small", vcpus=2, ram_mib=4096)
    assert (found.image, found.key_name, found.security_groups) == (None, "ops", ("default",))
    assert "hunter2" not in found.to_text()


def test_a_server_from_an_image_has_no_boot_volume(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    answer_with(cloud, DETAILS | {"image": {"id": OTHER}}, "/dev/vdb")
    cloud.glance("GET", f"/images/{OTHER}", Answer(body={"name": "debian"}), Answer(404))
    found = nova.describe(KNOWN, "one")
    assert (found.image, found.volumes[0].boot) == ("debian", False)
    assert nova.describe(KNOWN, "one").image == OTHER


def test_a_server_that_cannot_be_described_still_has_its_volumes(cloud: ScriptedCloud, nova: OpenStackNova) -> None:
    cloud.nova("GET", f"/servers/{ID}", Answer(500))
    found = nova.describe(KNOWN, "one")
    assert (found.flavor, [each.volume_id for each in found.volumes]) == (None, [VOLUME])


@pytest.mark.parametrize("tag", [BACKUP_TAG, UNFINISHED])
def test_the_backup_of_a_node_leaves_out_our_temporary_volume(cloud: ScriptedCloud, tag: str) -> None:
    cloud.regions["compute"] = ["One"]
    cloud.nova("GET", "/servers/detail", Answer(body={"servers": [SERVER]}))
    cloud.nova("GET", f"/servers/{ID}", Answer(body={"server": DETAILS}))
    attached = [{"volumeId": VOLUME}, {"volumeId": OTHER}]
    cloud.nova("GET", f"/servers/{ID}/os-volume_attachments", Answer(body={"volumeAttachments": attached}))
    cloud.cinder("GET", f"/volumes/{OTHER}", Answer(body={"volume": IN_CINDER | {"id": OTHER, "metadata": {tag: "x"}}}))
    access = JobCloud("here", json.dumps(cloud.clouds_yaml()).encode())
    [spec] = plan_servers(["db"], access, root_disk=False, needs_named=True).backups.values()
    assert (spec["source"], spec["set"]["size"]) == ({"volumeID": VOLUME}, 1)
    assert [each["excluded"] for each in spec["server"]["volumes"]] == [False, True]


@pytest.mark.parametrize(
    ("root", "bootable", "boots"),
    [(None, "true", True), (None, "false", False), ("/dev/vda", "false", True), ("/dev/sda", "true", False)],
)
def test_a_server_that_shows_an_image_may_boot_from_a_volume(cloud, nova, root, bootable, boots):
    answer_with(cloud, DETAILS | {"image": {"id": OTHER}, "OS-EXT-SRV-ATTR:root_device_name": root}, "/dev/vda")
    volume = IN_CINDER | {"id": VOLUME, "bootable": bootable, "metadata": {}}
    cloud.cinder("GET", f"/volumes/{VOLUME}", Answer(body={"volume": volume}))
    found = nova.describe(KNOWN, "one")
    assert (found.image, found.volumes[0].boot) == (None if boots else OTHER, boots)


def test_a_stored_description_with_an_image_gets_its_boot_volume():
    volumes = AttachedVolume(volume_id=OTHER, device="/dev/vdaa"), AttachedVolume(volume_id=VOLUME, device="/dev/vda")
    found = ServerDescription(id=ID, name="db", set_id="one", image="debian", volumes=volumes).with_boot_volume()
    assert (found.image, [(it.volume_id, it.boot) for it in found.volumes]) == (None, [(VOLUME, True), (OTHER, False)])


def test_one_of_several_volumes_does_not_get_the_description_of_its_server(cloud, nova):
    answer_with(cloud, DETAILS, "/dev/vda", "/dev/vdb")
    assert nova.attachment(ID, VOLUME, "one") == Attachment("db", "/dev/vda", is_boot=True)
    assert nova.attachment(ID, VolumeId(OTHER), "one") is None
    assert nova.attachment(OTHER, VOLUME, "one") is None


def test_the_only_volume_of_a_server_is_a_complete_set(cloud, nova):
    answer_with(cloud, DETAILS, "/dev/vda")
    assert ServerDescription.from_text(nova.attachment(ID, VOLUME, "one").whole_server) == nova.describe(
        nova.find_server(ID), "one"
    )
