"""A running UEFI guest is backed up at site A and boots at site B, with Nova's libvirt driver and the role member."""

import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.e2e.test_rebuild import serving
from tests.e2e.test_root_disk import assert_completed, policy_run, unique_name
from tests.e2e.test_servers import typed
from tests.environment import debian_tree
from tests.environment.openstack import hypervisor
from tests.environment.up import up
from tests.fixtures import guest_image
from tests.fixtures.cloud import until
from tests.fixtures.docs import shell
from tests.fixtures.guest import LIMIT_SECONDS, Guest, booted, inventory, nothing_left
from tests.fixtures.person import Person

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]


def stored_root_bytes(home, trigger):
    backups = policy_run(home, trigger, 2)
    assert_completed(backups)
    [root] = (each for each in backups if "rootDiskOf" in each["spec"]["source"])
    return root["status"]["progress"]["bytesStored"]


def read_root_file_from_bank(person, volume, folder):
    """Return the guest's file as `files get` reads it, and as guestfish reads it from `bank serve`."""
    commands = f"""
        trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
        cinderbank files get {volume} /file --file-system sda2 --to -
        cinderbank bank serve {volume} --socket disk.sock >&2 &
        until [ -S disk.sock ]; do kill -0 $!; sleep 1; done
        nbdcopy "nbd+unix:///?socket=$PWD/disk.sock" "$PWD/disk"
        LIBGUESTFS_BACKEND_SETTINGS=force_tcg guestfish --ro --format=raw -a "$PWD/disk" -m /dev/sda2 cat /file
    """
    programs = Path(sys.executable), debian_tree.ensure().bin / "guestfish"
    return shell(commands, folder, *programs, KUBECONFIG=str(person.kubeconfig)).split()


def test_a_guest_finds_its_files_at_the_other_site(stage, tmp_path):
    up(only=("libvirt",))
    a, b, name = stage.site("a"), stage.site("b"), unique_name()
    here, there, new = a.namespace(name), b.namespace(name), Guest(b, name)
    with ExitStack() as at_end:
        image_id = a.cloud.make_image(name, guest_image.ensure(stage.test_env), "qcow2")
        at_end.callback(a.cloud.connection.image.delete_image, image_id)
        a.cloud.connection.image.update_image(image_id, **guest_image.PROPERTIES)
        with booted(a, name, image_id, hypervisor.FLAVOR_ID) as old:
            old.console("wrote root")  # the firmware would miss a disk that is plugged in
            old.attach(a.cloud.make_blank_volume(f"{name}-data", 1))
            written = old.files("wrote")
            assert written.keys() == {"root", "data"}

            at_end.enter_context(serving(a, name))
            with nothing_left(a):
                first_bytes, second_bytes = (stored_root_bytes(here, each) for each in ("first", "second"))
            print(f"the backups of the root disk stored {first_bytes} and {second_bytes} bytes")
            assert second_bytes < 0.05 * first_bytes
            assert (old.read()["status"], old.images_requested()) == ("ACTIVE", 2)
            assert old.files("found") == {}, "it has not rebooted"

        before = inventory(b)
        at_end.callback(new.delete)
        at_end.enter_context(serving(b, name))
        until(lambda: len(there.items("recoverypoints")) == 4, LIMIT_SECONDS, "the catalog")
        typed(f"cinderbank restore --server {name} --create-server --yes", tmp_path, there)

        assert new.files("found") == written
        root, data = new.volumes()
        assert {each.split()[-1] for each in inventory(b) - before} == {root, data}
        properties = b.cloud.volume(root).volume_image_metadata
        print(f"the image properties of the restored root disk: {properties}")
        assert properties.items() >= guest_image.PROPERTIES.items()
        assert properties.keys().isdisjoint({"instance_uuid", "user_id", "owner_id", "base_image_ref", "image_type"})
        assert read_root_file_from_bank(Person(b, there, tmp_path), f"{name}-root", tmp_path) == [written["root"]] * 2
