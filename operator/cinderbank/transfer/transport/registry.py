"""The transports of a job. The type of the source or target in its job file selects one."""

import time
from collections.abc import Callable

from cinderbank.facts import Device, ImageFacts, ImageId
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import ExtendedDisk
from cinderbank.transfer.transport.ceph import CephTransport
from cinderbank.transfer.transport.device import DeviceTransport
from cinderbank.transfer.transport.glance import GlanceTransport
from cinderbank.transfer.transport.interface import JobTransport


def open_transport(
    data: RbdVolume | Device | ImageFacts | ImageId,
    glance: ImageData | None,
    key_manager: KeyManager | None = None,
    sleep: Callable[[float], None] = time.sleep,
    *,
    extended: ExtendedDisk | None = None,
) -> JobTransport:
    if isinstance(data, RbdVolume | Device):
        return open_direct_transport(data, sleep)
    return GlanceTransport(data.id if isinstance(data, ImageFacts) else data, glance, key_manager, sleep, extended)


def open_direct_transport(
    volume: RbdVolume | Device, sleep: Callable[[float], None] = time.sleep
) -> CephTransport | DeviceTransport:
    """Return a transport that can also `update` a volume in place."""
    return CephTransport(volume, sleep) if isinstance(volume, RbdVolume) else DeviceTransport(volume)
