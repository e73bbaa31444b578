"""The requests to Nova, Glance and Cinder for the backup of a root disk."""

from dataclasses import replace

import pytest

from cinderbank.errors import Conflict, Forbidden, OutcomeUnknown, OverQuota, SourceGone, Unavailable
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import read_image
from cinderbank.openstack.http import Call
from cinderbank.openstack.nova import TASK_STATE_KEY, OpenStackNova
from tests.unit.openstack.cloud import Answer
from tests.unit.openstack.test_cinder import SNAPSHOT
from tests.unit.openstack.test_nova import DETAILS, ID, IN_CINDER, KNOWN, OTHER, VOLUME, answer_with

WITH_IMAGE = replace(KNOWN, has_image=True)


@pytest.fixture
def nova(cloud, connect_to):
    cloud.regions["compute"] = ["One"]
    return OpenStackNova(connect_to())


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, (False, 0, None)),
        ({"image": {"id": OTHER}, "flavor": {"disk": 20}}, (True, 20, None)),
        ({"OS-EXT-STS:vm_state": "active", TASK_STATE_KEY: None}, (False, 0, "")),
        ({"OS-EXT-STS:vm_state": "active", TASK_STATE_KEY: "migrating"}, (False, 0, "migrating")),
        ({"tenant_id": "other"}, None),
    ],
)
def test_a_server_of_the_project_shows_its_image_disk_and_task(cloud, nova, fields, expected):
    answer_with(cloud, DETAILS | fields)
    found = nova.find_own_server(ID)
    assert (found and (found.has_image, found.disk_gib, found.task_state)) == expected


@pytest.mark.parametrize(
    ("device", "bootable", "expected"), [("vda", "true", False), ("vda", "false", True), ("vdb", "true", True)]
)
def test_only_a_bootable_first_volume_replaces_the_root_disk(cloud, nova, device, bootable, expected):
    answer_with(cloud, DETAILS, f"/dev/{device}")
    cloud.cinder("GET", f"/volumes/{VOLUME}", Answer(body={"volume": IN_CINDER | {"id": VOLUME, "bootable": bootable}}))
    assert nova.has_root_disk(WITH_IMAGE) is expected and not nova.has_root_disk(KNOWN)


def test_an_error_does_not_mean_that_there_is_no_root_disk(cloud, nova):
    cloud.nova("GET", f"/servers/{ID}/os-volume_attachments", Answer(500))
    with pytest.raises(Unavailable):
        nova.has_root_disk(WITH_IMAGE)


def test_an_image_is_created_by_name(cloud, nova):
    cloud.nova("POST", f"/servers/{ID}/action", Answer(202, {"image_id": OTHER}))
    assert nova.create_image(ID, "root") == OTHER
    assert [each.json for each in cloud.asked("POST", "/action")] == [{"createImage": {"name": "root"}}]


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (Answer(403), Forbidden),
        (Answer(404), SourceGone),
        (Answer(409), Conflict),
        (Answer(500), OutcomeUnknown),
        (Answer(202, {}), OutcomeUnknown),
        (Answer(500, {"computeFault": {"message": "Error.\n<class 'glanceclient.exc.HTTPOverLimit'>"}}), OverQuota),
    ],
)
def test_a_failed_request_for_an_image_is_not_repeated(cloud, nova, answer, error):
    cloud.nova("POST", f"/servers/{ID}/action", answer)
    with pytest.raises(error):
        nova.create_image(ID, "root")
    assert len(cloud.asked("POST", "/action")) == 1


def test_only_the_image_of_a_server_has_properties():
    image = {"id": OTHER, "name": "x", "status": "active", "direct_url": "rbd://x", "min_disk": 20, "min_ram": 512}
    custom, call = {"instance_uuid": ID, "hw_firmware_type": "uefi"}, Call("read", "an image")
    found = read_image(image | custom, call)
    assert (found.min_disk_gib, found.properties) == (20, custom | {"min_ram": "512"})
    assert read_image(image, call).properties == {}


def test_snapshots_are_found_by_their_exact_name_even_if_cinder_ignores_the_filter(cloud, connect_to):
    listed = [SNAPSHOT | {"id": ID, "name": "ours"}, SNAPSHOT | {"id": OTHER, "name": "ours too"}]
    cloud.cinder("GET", "/snapshots/detail", Answer(body={"snapshots": listed}))
    assert [each.id for each in OpenStackCinder(connect_to()).snapshots_named("ours")] == [ID]
