"""Real guests on a cloud that keeps root disks, images and volumes in one Ceph cluster, and docs/server-rollback.md."""

import json
import re
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime

import pytest

from tests.e2e.test_root_disk import assert_completed, unique_name
from tests.environment import apt
from tests.environment.commands import run
from tests.environment.openstack import ceph, databases, hypervisor
from tests.environment.openstack.images_on_ceph import images_on_ceph, set_clone_format
from tests.environment.up import up
from tests.fixtures import guest_image
from tests.fixtures.docs import blocks
from tests.fixtures.guest import Guest, booted, from_volume, nothing_left
from tests.fixtures.networks import Networks
from tests.fixtures.required import required_test_env
from tests.fixtures.tenant import Tenant

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

NAME = "db-1"
POOLS = (hypervisor.ROOT_DISK_POOL, ceph.image_pool("a"), ceph.pool("a"))
CHOOSE, RESTORE, ROLL_BACK, FINISH = blocks("docs/server-rollback.md")


@pytest.fixture(scope="module")
def test_env():
    required_test_env()
    found = up(only=("networks", "libvirt"))
    apt.ensure(found, ["jq"])
    site = found.site("a")
    with images_on_ceph(site, clone_format=2), hypervisor.root_disks_on_ceph(site), ExitStack() as at_end:
        # Cinder must tell Nova when it has overwritten a boot volume.
        at_end.callback(site.reset_options, "cinder")
        site.set_options("cinder", {"nova": site.service_login})
        yield found


@pytest.fixture
def tenant(test_env, tmp_path):
    found = Tenant(test_env, "a", tmp_path / "a", unique_name())
    yield found
    cinder = found.connection.block_storage
    for volume in list(cinder.volumes()):
        if volume.status != "deleting":
            cinder.delete_volume(volume)
        cinder.wait_for_delete(volume)
    for image in list(found.connection.image.images(owner=found.connection.current_project_id)):
        found.connection.image.delete_image(image)


@contextmanager
def running_guest(tenant, boots_from):
    """A guest with a port and a data volume, which has written its files."""
    cloud = tenant.site.cloud
    raw = tenant.folder / "guest.raw"  # Nova clones only raw images
    run("qemu-img", "convert", "-O", "raw", guest_image.ensure(tenant.site.stage.test_env), raw)
    image_id = cloud.make_image("guest", raw, "raw")
    tenant.connection.image.update_image(image_id, **guest_image.PROPERTIES)
    source = {"image_id": image_id}
    if boots_from == "volume":
        source = from_volume(cloud.make_volume_of(image_id, "system", 1))
    with Networks(tenant.connection) as made:
        networks = [{"uuid": made.network("lan")}]
        with booted(tenant.site, NAME, flavor_id=hypervisor.FLAVOR_ID, networks=networks, **source) as guest:
            guest.console("wrote root")  # the firmware would miss a disk that is plugged in
            guest.attach(cloud.make_blank_volume("data", 1))
            assert guest.files("wrote").keys() == guest.files("stamped").keys() == {"root", "data"}
            yield guest


def back_up(tenant):
    """Return the VolumeBackups of a new set."""
    tenant.run(f"cinderbank backup --server {NAME} --root-disk --bank bank.yaml -o json >backups.json")
    backups = json.loads((tenant.folder / "backups.json").read_text())["items"]
    assert_completed(backups)
    return backups


def pools(test_env):
    return {name: ceph.pool_contents(test_env, name) | ceph.all_snapshots(test_env, name) for name in POOLS}


def was_direct_snapshot(test_env, backup_id):
    """True if Nova gave Glance the location of an RBD image, instead of uploading the disk."""
    tasks = "glance_a.tasks t join glance_a.images i on i.id = t.image_id"
    return databases.has_rows(test_env, f"{tasks} where t.type = 'location_import' and i.name like '%{backup_id}-root'")


def test_direct_snapshots_leave_nothing_in_ceph_and_boot_at_the_other_site(test_env, tenant, tmp_path):
    with running_guest(tenant, "image") as old:
        written = old.files("wrote")
        before = pools(test_env)
        assert f"{old.id}_disk@" in before[hypervisor.ROOT_DISK_POOL]
        stored_bytes = []
        # With format 1, Glance refuses to delete an image that has a clone. With format 2, it moves it to the trash.
        for clone_format in (1, 2):
            set_clone_format(test_env.site("a"), clone_format)
            with nothing_left(tenant.site):
                [root] = (each["status"] for each in back_up(tenant) if "rootDiskOf" in each["spec"]["source"])
            assert was_direct_snapshot(test_env, root["backupID"])
            assert pools(test_env) == before
            stored_bytes.append(root["progress"]["bytesStored"])
        print(f"the backups of the root disk stored {stored_bytes} bytes")
        assert stored_bytes[1] < 0.05 * stored_bytes[0]
        assert (old.read()["status"], old.images_requested()) == ("ACTIVE", 2)
        assert old.files("found") == {}, "it has not rebooted"

    at_b = Tenant(test_env, "b", tmp_path / "b", tenant.prefix)
    new = Guest(at_b.site, NAME)
    with Networks(at_b.connection) as made:
        network_id = made.network("lan")
        made.callback(new.delete)
        at_b.run(f"cinderbank restore --server {NAME} --create-server --bank bank.yaml --yes")
        assert new.files("found") == written
        assert [each.network_id for each in new.ports()] == [network_id]


def identity(guest):
    return guest.id, [(each.id, each.mac_address, each.fixed_ips, each.security_group_ids) for each in guest.ports()]


def backed_up_and_changed(tenant, guest):
    """Back up the guest, and let it change both disks. Return a time between the two."""
    back_up(tenant)
    at = datetime.now(UTC).isoformat(timespec="seconds")
    stamps = guest.files("stamped")
    guest.act("reboot", {"type": "HARD"})
    guest.wait_for("ACTIVE")
    assert guest.files("replaced") == stamps
    return at


def roll_back(tenant, guest, at):
    """Run the whole page, and return its output."""
    said = tenant.run(f"{CHOOSE}AT={at}\n{RESTORE}{ROLL_BACK}")
    guest.console(guest_image.IDLE)
    return said + tenant.run(CHOOSE + FINISH)


@pytest.mark.parametrize("boots_from", ["image", "volume"])
def test_the_page_rolls_a_guest_back_in_place_and_undoes_that(tenant, boots_from):
    with running_guest(tenant, boots_from) as guest:
        same = identity(guest)
        wanted = guest.files("stamped")
        at = backed_up_and_changed(tenant, guest)
        unwanted = guest.files("stamped")
        old_data = guest.volumes()[-1]

        said = roll_back(tenant, guest, at)
        assert guest.files("replaced") == wanted
        assert identity(guest) == same
        assert tenant.site.cloud.volume(old_data).status == "available"

        [before_rollback] = re.findall(r"AT=(\S+)", said)
        roll_back(tenant, guest, before_rollback)
        assert guest.files("replaced") == unwanted
        assert identity(guest) == same


def test_the_page_changes_no_disk_without_a_root_disk_in_the_set_or_a_new_backup(tenant):
    def refused(before_rollback=""):
        at = datetime.now(UTC).isoformat(timespec="seconds")
        return tenant.run(f"{CHOOSE}AT={at}\n{RESTORE}{before_rollback}\nset +e\n{ROLL_BACK}[ $? != 0 ]")

    with running_guest(tenant, "image") as guest:
        stamps = guest.files("stamped")
        disks = (guest.read()["image"], guest.volumes())
        [data] = guest.volumes()
        tenant.connection.block_storage.set_volume_bootable_status(data, True)  # it must not pass for the root disk
        tenant.run(f"cinderbank backup --server {NAME} --no-root-disk --bank bank.yaml")
        assert "no root disk" in refused()
        assert guest.read()["status"] == "ACTIVE"

        back_up(tenant)
        assert "AT=" not in refused("echo wrong >secret")
        assert (guest.read()["image"], guest.volumes()) == disks
        guest.act("os-start")
        guest.wait_for("ACTIVE")
        assert guest.files("replaced") == stamps
