"""Builds a tiny Linux disk image that boots only with UEFI, from Debian's kernel, systemd-boot and BusyBox.

The guest keeps a file on its root disk and one on its first data volume, for which it waits. For each, it prints
`wrote DISK: TEXT` on the console if the file was missing, and `found DISK: TEXT` if not. Each boot then replaces a second
file on both disks, and prints `replaced DISK: OLD-TEXT` and `stamped DISK: NEW-TEXT`. At last it prints IDLE.
"""

import shutil
from functools import partial
from pathlib import Path

from tests.rig import apt
from tests.rig.chroot import cached
from tests.rig.commands import run
from tests.rig.rig import Rig

PROPERTIES = {"hw_firmware_type": "uefi", "hw_machine_type": "q35", "os_distro": "debian"}
IDLE = "The guest is idle"
TOOLS = ("mtools", "fdisk", "e2fsprogs")
CONTENTS = ("linux-image-cloud-amd64", "systemd-boot-efi", "busybox-static")

INIT = f"""#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mount -t devtmpfs none /dev
mount -t proc none /proc
depmod
modprobe -a virtio_pci virtio_blk
report() {{
    until [ -b $2 ]; do sleep 1; done
    mkdir -p /$1
    mount -t ext4 $2 /$1 || {{ mke2fs $2 8192 && mount -t ext4 $2 /$1; }}
    verb=found
    [ -e /$1/file ] || {{ verb=wrote; cat /proc/sys/kernel/random/uuid >/$1/file; sync; }}
    echo "$verb $1: $(cat /$1/file)"
}}
report root /dev/vda2
report data /dev/vdb
for disk in root data; do
    [ ! -e /$disk/stamp ] || echo "replaced $disk: $(cat /$disk/stamp)"
    echo "stamped $disk: $(tee /$disk/stamp </proc/sys/kernel/random/uuid)"
done
sync
echo {IDLE}
while true; do sleep 3600; done
"""

BUILD = r"""
modules=initrd/lib/modules/$(ls packages/lib/modules)
mkdir -p "$modules" initrd/bin initrd/dev initrd/proc esp/EFI/BOOT esp/loader/entries
install init initrd
cp "$(find packages -path '*/bin/busybox')" initrd/bin
find packages -name 'virtio*.ko' -exec cp {} "$modules" ';'
(cd initrd; find . | bin/busybox cpio -o -H newc) >esp/initrd
cp packages/boot/vmlinuz-* esp/linux
cp packages/usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
printf 'linux /linux\ninitrd /initrd\noptions console=ttyS0 quiet no_timer_check\n' >esp/loader/entries/guest.conf
truncate -s 50M disk
printf 'label: gpt\n1MiB,32MiB,U\n33MiB,16MiB,L\n' | sfdisk -q --no-tell-kernel disk
mformat -i disk@@1M -T 65536 -h 64 -s 32 ::
mcopy -s -i disk@@1M esp/* ::
# With lazy initialization, the idle guest would keep writing.
mkfs.ext4 -qF -E offset=$((33 << 20)),lazy_itable_init=0,nodiscard disk 16M
qemu-img convert -f raw -O qcow2 disk ../guest.qcow2
"""


def ensure(rig: Rig) -> Path:
    """Return the qcow2 file. It is built once per machine."""
    return cached("a UEFI guest", (CONTENTS, INIT, BUILD), partial(_build, rig)) / "guest.qcow2"


def _build(rig: Rig, folder: Path) -> None:
    work = folder / "work"
    apt.ensure(rig, TOOLS)
    apt.unpack(rig, CONTENTS, lambda name: name in CONTENTS or name.startswith("linux-image-"), work / "packages")
    (work / "init").write_text(INIT)
    run("sh", "-ec", BUILD, cwd=work)
    shutil.rmtree(work)
