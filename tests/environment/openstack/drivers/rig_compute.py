"""nova-compute with a driver that replaces libvirt. A server runs nothing, but its volumes become block devices."""

import shutil
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from nova.cmd import compute  # first, because it chooses between threads and eventlet

# isort: split
from castellan import key_manager
from nova import exception
from nova.compute import task_states
from nova.image import glance
from nova.virt import fake

from tests.environment.commands import run
from tests.environment.openstack import disks
from tests.environment.openstack.root_disks import RootDisk, Snapshot


def root_disk(instance):
    return RootDisk(Path(fake.CONF.state_path), instance.uuid)


class Driver(fake.FakeDriverWithoutFakeNodes):
    """Volumes that a server is created with are attached in Cinder, but get no device."""

    def __init__(self, virtapi):
        super().__init__(virtapi)
        self.attached = defaultdict(lambda: defaultdict(ExitStack))  # by server and volume

    def spawn(self, context, instance, *arguments, **options):
        root_disk(instance).create(instance.flavor.root_gb)
        super().spawn(context, instance, *arguments, **options)

    def snapshot(self, context, instance, image_id, update_task_state):
        """Upload the root disk, with the task states and image properties of the libvirt driver."""
        disk, images = root_disk(instance), glance.API()
        name = images.get(context, image_id)["name"]
        update_task_state(task_state=task_states.IMAGE_PENDING_UPLOAD)
        while (chosen := disk.snapshot) is Snapshot.HOLD:
            time.sleep(0.1)
        if not disk.file.exists():
            raise exception.InstanceNotFound(instance_id=instance.uuid)
        update_task_state(task_state=task_states.IMAGE_UPLOADING, expected_state=task_states.IMAGE_PENDING_UPLOAD)
        if chosen is Snapshot.FAIL:
            raise OSError("the test has asked for a failed upload")
        if chosen is Snapshot.ABANDON:
            return
        disk_format = "raw" if chosen is Snapshot.RAW else "qcow2"
        properties = {"image_location": "snapshot", "image_state": "available", "owner_id": instance.project_id}
        metadata = {"name": name, "disk_format": disk_format, "container_format": "bare", "properties": properties}
        with tempfile.NamedTemporaryFile(dir=disk.folder.parent) as copy:
            options = ["-c"] if chosen is Snapshot.COMPRESSED else []
            run("qemu-img", "convert", *options, "-f", "raw", "-O", disk_format, disk.file, copy.name)
            with open(copy.name, "rb") as data:
                images.update(context, image_id, metadata, data)

    def attach_volume(self, context, connection_info, instance, mountpoint, encryption=None, **_bus):
        passphrase = None
        if encryption:
            passphrase = key_manager.API(fake.CONF).get(context, encryption["encryption_key_id"]).get_encoded().hex()
        disk = disks.attached(connection_info, passphrase, Path(fake.CONF.state_path, "disks", instance.uuid))
        self.attached[instance.uuid][connection_info["serial"]].enter_context(disk)

    def detach_volume(self, context, connection_info, instance, mountpoint, encryption=None):
        self.attached[instance.uuid][connection_info["serial"]].close()

    def destroy(self, context, instance, *arguments, **options):
        for disk in self.attached.pop(instance.uuid, {}).values():
            disk.close()
        shutil.rmtree(root_disk(instance).folder, ignore_errors=True)
        super().destroy(context, instance, *arguments, **options)


sys.modules["nova.virt.rig"] = sys.modules[__name__]  # Nova loads drivers from this package only
compute.main()
