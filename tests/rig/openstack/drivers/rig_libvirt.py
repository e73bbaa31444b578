"""nova-compute with the libvirt driver. One attribute of a UEFI guest's XML is left out; all else is as in Nova."""

from nova.cmd import compute  # first, because it chooses between threads and eventlet

# isort: split
from nova.virt.libvirt.config import LibvirtConfigGuest

# Debian 12's libvirt 9.0 refuses <loader secure=...> when it selects the firmware itself. hypervisor.sh
# therefore offers only the firmware without Secure Boot.
LibvirtConfigGuest.os_loader_secure = property(lambda _guest: None, lambda _guest, _value: None)
compute.main()
