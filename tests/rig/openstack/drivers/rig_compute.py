"""nova-compute with a driver that replaces libvirt. A server runs nothing, but its volumes become block devices."""

import sys
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from nova.cmd import compute  # first, because it chooses between threads and eventlet

# isort: split
from castellan import key_manager
from nova.virt import fake

from tests.rig.openstack import disks


class Driver(fake.FakeDriverWithoutFakeNodes):
    """Volumes that a server is created with are attached in Cinder, but get no device."""

    def __init__(self, virtapi):
        super().__init__(virtapi)
        self.attached = defaultdict(lambda: defaultdict(ExitStack))  # by server and volume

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
        super().destroy(context, instance, *arguments, **options)


sys.modules["nova.virt.rig"] = sys.modules[__name__]  # Nova loads drivers from this package only
compute.main()
