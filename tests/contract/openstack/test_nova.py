"""The fake of Nova creates images of servers as the real one does. The real one is an optional part, so it is nightly."""

from dataclasses import replace
from uuid import uuid4

import pytest

from cinderbank.errors import Conflict, SourceGone
from cinderbank.facts import GIB
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.runs.intents import OWNER_PROPERTY
from tests.contract.openstack.site import FakeSite
from tests.environment.openstack.root_disks import Snapshot
from tests.environment.up import up
from tests.fakes.nova import FakeNova
from tests.fixtures.guest import COPYING, booted
from tests.fixtures.site import RealSites

ACTIONS = {
    "SHUTOFF": "os-stop",
    "PAUSED": "pause",
    "SUSPENDED": "suspend",
    "SHELVED_OFFLOADED": "shelve",
    "RESCUE": "rescue",
}


class ImageServer:
    """A server that boots from an image. `begin` requests an image, whose copy lasts until `finish`."""

    def __init__(self, site, nova, server_id):
        self.site, self.nova, self.id = site, nova, server_id
        self.image_name = f"{site.run}-{uuid4().hex[:8]}"

    def create_image(self):
        return self.nova.create_image(self.id, self.image_name, {OWNER_PROPERTY: "site/bank"})

    def facts(self):
        return self.nova.find_own_server(self.id)

    def images(self):
        return list(self.site.glance.images_named(self.image_name))

    def finish(self):
        self.site.until(self.facts, lambda found: found.task_state == "")


class FakeServer(ImageServer):
    def __init__(self):
        site = FakeSite()
        super().__init__(site, FakeNova(site.cloud), site.cloud.add_image_server("web", "text"))

    def begin(self, ending=Snapshot.QCOW2):
        self.site.cloud.turn_out(
            "root image", {Snapshot.FAIL: "gone", Snapshot.ABANDON: "queued"}.get(ending, "active")
        )
        return self.create_image()

    def become(self, status):
        self.site.cloud.servers[self.id] = replace(self.facts(), status=status)

    def delete(self):
        del self.site.cloud.servers[self.id]


class RealServer(ImageServer):
    def __init__(self, site, guest):
        super().__init__(site, OpenStackNova(site.connection), guest.id)
        self.guest, self.delete = guest, guest.delete

    def begin(self, ending=Snapshot.QCOW2):
        self.guest.root_disk.snapshot, self.ending = Snapshot.HOLD, ending
        image_id = self.create_image()
        self.site.until(lambda: self.guest.task_state, lambda found: found == COPYING)
        return image_id

    def finish(self):
        self.guest.root_disk.snapshot = self.ending
        super().finish()

    def become(self, status):
        self.guest.act(ACTIONS[status])
        self.guest.wait_for(status)


@pytest.fixture(scope="module")
def with_nova(real_site):
    return RealSites(up(only=("nova",))).site("a")


@pytest.fixture(params=["fake", pytest.param("real", marks=pytest.mark.nightly)])
def server(request):
    if request.param == "fake":
        yield FakeServer()
        return
    with booted(request.getfixturevalue("with_nova"), f"contract-{uuid4().hex[:8]}") as guest:
        yield RealServer(request.getfixturevalue("real_site"), guest)


def test_an_image_has_the_owner_from_the_start_and_keeps_it(server):
    server.begin()
    assert [each.properties[OWNER_PROPERTY] for each in server.images()] == ["site/bank"]
    server.finish()
    assert [each.properties[OWNER_PROPERTY] for each in server.images()] == ["site/bank"]


def test_an_idle_server_shows_its_root_disk(server):
    found = server.facts()
    assert (found.status, found.task_state, found.has_image, found.disk_gib) == ("ACTIVE", "", True, 1)
    assert server.nova.has_root_disk(found)


def test_a_server_of_a_working_cell_is_listed_in_full(server):
    found = server.nova.list_servers([server.id, str(uuid4())])
    assert server.facts() in found.servers and not found.unreachable_ids


def test_the_image_is_queued_during_the_task_and_active_after_it(server):
    image_id = server.begin()
    assert [(each.id, each.status) for each in server.images()] == [(image_id, "queued")]
    assert server.facts().status == "ACTIVE" and server.facts().task_state.startswith("image_")
    server.finish()
    [image] = server.images()
    assert (image.status, image.disk_format, image.virtual_size_bytes) == ("active", "qcow2", GIB)
    assert 0 < image.size_bytes < GIB
    assert image.properties.items() >= {"instance_uuid": server.id, "image_type": "snapshot"}.items()
    assert "user_id" in image.properties


def test_a_second_request_is_refused_during_the_task_and_creates_another_image_after_it(server):
    first = server.begin()
    with pytest.raises(Conflict, match="Cannot 'createImage'") as refused:
        server.create_image()
    assert refused.value.status_code == 409
    server.finish()
    second = server.begin()
    server.finish()
    assert sorted(each.id for each in server.images()) == sorted({first, second})


@pytest.mark.parametrize("status", ["SHUTOFF", "PAUSED", "SUSPENDED"])
def test_a_server_that_does_not_run_gives_an_image(server, status):
    server.become(status)
    server.begin()
    server.finish()
    assert (server.facts().status, [each.status for each in server.images()]) == (status, ["active"])


@pytest.mark.parametrize("status", ["SHELVED_OFFLOADED", "RESCUE"])
def test_a_shelved_or_rescued_server_is_refused(server, status):
    server.become(status)
    with pytest.raises(Conflict, match="Cannot 'createImage'"):
        server.create_image()
    assert (server.facts().status, server.images()) == (status, [])


def test_a_deleted_server_is_not_found(server):
    server.delete()
    with pytest.raises(SourceGone, match="could not be found"):
        server.create_image()
    assert (server.facts(), server.images()) == (None, [])


@pytest.mark.parametrize(("ending", "left"), [(Snapshot.FAIL, []), (Snapshot.ABANDON, ["queued"])])
def test_a_copy_that_does_not_finish_leaves_the_server_active(server, ending, left):
    server.begin(ending)
    server.finish()
    assert (server.facts().status, [each.status for each in server.images()]) == ("ACTIVE", left)


def test_deleting_the_image_does_not_end_the_task(server):
    server.site.glance.delete_image(server.begin())
    assert server.facts().task_state
    server.finish()
    assert server.images() == []
