"""nova-compute with the libvirt driver. Only the choice of a UEFI guest's firmware differs from Nova's."""

from nova.cmd import compute  # first, because it chooses between threads and eventlet

# isort: split
from nova.virt.libvirt.config import LibvirtConfigGuest
from nova.virt.libvirt.driver import LibvirtDriver

# Debian 12's libvirt 9.0 refuses <loader secure=...> when it selects the firmware itself. hypervisor.sh
# therefore offers only the firmware without Secure Boot.
LibvirtConfigGuest.os_loader_secure = property(lambda _guest: None, lambda _guest, _value: None)
# Nova copies the firmware from a guest's last XML, but libvirt 9.0 names it only while the guest runs. A stopped guest
# would start with a BIOS, so libvirt selects the firmware at each start.
LibvirtDriver._copy_guest_firmware_elements = lambda _driver, _old_guest, _guest: None
compute.main()
