"""A Debian tree of the tests' own, with libguestfs, the makers of file systems, and a bootable guest.

Installing these on the machine would bring a kernel and udev, and upgrade systemd. `python -m tests.environment.debian_tree` builds
the tree in the cache, which needs root, and prints the folder with the programs that run in it.
"""

import os
import shutil
from pathlib import Path

from tests.environment.chroot import Chroot, cached
from tests.environment.commands import run
from tests.environment.locks import exclusive

SUITE = "trixie"
OF_GUEST = ("systemd-sysv", "udev", "tiny-initramfs", "linux-image-cloud-amd64")
TOOLS = (
    *("guestfish", "libguestfs-xfs", "libnbd-bin", "qemu-system-x86", "qemu-utils"),
    *("btrfs-progs", "xfsprogs", "e2fsprogs", "ntfs-3g", "lvm2", "cryptsetup-bin"),
    *("fdisk", "dosfstools", "mtools", "syslinux", "syslinux-common"),
)
PROGRAMS = ("guestfish", "nbdcopy", "nbdinfo", "qemu-system-x86_64")
BOOTED = "The guest has booted"
GUEST_BYTES = 1 << 30

UNIT = f"""[Unit]
After=multi-user.target
SuccessAction=poweroff-immediate
[Service]
Type=oneshot
ExecStart=sh -c "(echo; echo {BOOTED}; systemctl --failed --no-pager) >/dev/ttyS0"
"""

MAKE_GUEST = f"""
cd /guest; rm -f disk; truncate -s {GUEST_BYTES} disk; printf '1MiB,63MiB,e,*\\n64MiB,,83\\n' | sfdisk -q --no-tell-kernel disk
options='root=/dev/vda2 rw console=ttyS0 quiet no_timer_check panic=-1 systemd.getty_auto=no'
printf 'default l\\nlabel l\\nlinux vmlinuz\\nappend initrd=initrd %s\\n' "$options systemd.default_timeout_start_sec=1h" >syslinux.cfg
cp root/boot/vmlinuz-* vmlinuz; mktirfs -o initrd --include-modules virtio_blk "$(ls root/usr/lib/modules)"
mkfs.fat -F 16 -h 2048 --offset 2048 disk 64512; mcopy -i disk@@1M syslinux.cfg vmlinuz initrd ::
syslinux -t 1048576 -i disk; dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk conv=notrunc
mkfs.ext4 -q -L root -E offset={64 << 20} -d root disk {(GUEST_BYTES >> 20) - 64}M
touch ready; rm -r root
"""


class Tree(Chroot):
    @property
    def guest(self) -> Path:
        """A boot volume with Debian. It prints BOOTED and its failed units on the serial line, and powers off.

        It is built on first use.
        """
        with exclusive(self.root.with_name("guest.lock"), "the bootable guest"):
            if not (self.root / "guest/ready").exists():
                self.run("sh", "-ec", MAKE_GUEST)
        return self.root / "guest/disk"

    @property
    def path(self) -> str:
        """A value for PATH, with each of PROGRAMS."""
        return f"{self.bin}{os.pathsep}{os.environ['PATH']}"


def ensure() -> Tree:
    """Takes a few minutes and 2 GiB, once."""
    return Tree(cached("a Debian tree with libguestfs", (SUITE, OF_GUEST, TOOLS, PROGRAMS, UNIT, MAKE_GUEST), _build))


def _build(folder: Path) -> None:
    tree = Tree(folder)
    tree.bootstrap(SUITE, PROGRAMS)
    # It would look at the disks of this machine.
    (tree.root / "etc/tiny-initramfs").mkdir()
    (tree.root / "etc/tiny-initramfs/tiny-initramfs.conf").write_text("AUTO_MODULES=no\nMICROCODE=no\n")
    tree.install(*OF_GUEST)  # libguestfs needs them too
    _copy_guest(tree)
    tree.install(*TOOLS)
    # Built once, and not for each user and TMPDIR.
    tree.run(
        "sh",
        "-ec",
        "unset LIBGUESTFS_PATH; supermin --build --copy-kernel -f ext2 /usr/lib/*/guestfs/supermin.d -o /appliance",
    )
    (tree.root / "appliance/README.fixed").touch()
    run("chmod", "-R", "a+rX", tree.root / "appliance")


def _copy_guest(tree: Tree) -> None:
    guest = tree.root.with_name("guest")
    run("cp", "--archive", "--link", tree.root, guest)
    shutil.rmtree(guest / "var/lib/apt/lists")
    (guest / "etc/systemd/system/booted.service").write_text(UNIT)
    (guest / "etc/systemd/system/multi-user.target.wants").mkdir(exist_ok=True)
    (guest / "etc/systemd/system/multi-user.target.wants/booted.service").symlink_to("../booted.service")
    (tree.root / "guest").mkdir()
    guest.rename(tree.root / "guest/root")


if __name__ == "__main__":
    print(ensure().bin)
