"""A Debian tree of the tests' own, with libguestfs, the makers of file systems, and a bootable guest.

Installing these on the machine would bring a kernel and udev, and upgrade systemd. `python -m tests.rig.debian_tree` builds
the tree in the cache, which needs root, and prints the folder with the programs that run in it.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import sys
from pathlib import Path

from tests.rig import apt, paths
from tests.rig.commands import run
from tests.rig.locks import exclusive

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

INSIDE = """#!/bin/sh
# Runs a program of the tree. It sees the machine's /tmp and its TMPDIR, and no /dev/kvm. Needs no root.
[ "$(id -u)" = 0 ] && user= || user=--map-root-user
exec unshare --mount $user sh -ec '
tree=$1 user=$2; shift 2
for folder in /dev /proc /sys /tmp; do mount --rbind $folder "$tree$folder"; done
# Devices still work, but packages such as udev cannot change their modes and owners, which are those of the machine.
[ ! -e /dev/kvm ] || mount --bind -o ro "$tree/etc/debian_version" "$tree/dev/kvm"
[ -n "$user" ] || mount -o remount,bind,ro "$tree/dev"
if [ ! -d "$tree${TMPDIR:-/tmp}" ]; then mkdir -p "$tree$TMPDIR"; fi
case ${TMPDIR:-/tmp} in /tmp | /tmp/*) ;; *) mount --rbind "$TMPDIR" "$tree$TMPDIR" ;; esac
export PATH=/usr/sbin:/usr/bin LIBGUESTFS_PATH=/appliance LIBGUESTFS_BACKEND_SETTINGS=force_tcg
exec chroot "$tree" "$@"' sh '@TREE@' "$user" @PROGRAM@ "$@"
"""

UNIT = f"""[Unit]
After=multi-user.target
SuccessAction=poweroff-immediate
[Service]
Type=oneshot
ExecStart=sh -c "(echo; echo {BOOTED}; systemctl --failed --no-pager) >/dev/ttyS0"
"""

MAKE_GUEST = f"""
cd /guest; truncate -s {GUEST_BYTES} disk; printf '1MiB,63MiB,e,*\\n64MiB,,83\\n' | sfdisk -q --no-tell-kernel disk
options='root=/dev/vda2 rw console=ttyS0 quiet no_timer_check panic=-1 systemd.getty_auto=no'
printf 'default l\\nlabel l\\nlinux vmlinuz\\nappend initrd=initrd %s\\n' "$options systemd.default_timeout_start_sec=1h" >syslinux.cfg
cp root/boot/vmlinuz-* vmlinuz; mktirfs -o initrd --include-modules virtio_blk "$(ls root/usr/lib/modules)"
mkfs.fat -F 16 -h 2048 --offset 2048 disk 64512; mcopy -i disk@@1M syslinux.cfg vmlinuz initrd ::
syslinux -t 1048576 -i disk; dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk conv=notrunc
mkfs.ext4 -q -L root -E offset={64 << 20} -d root disk {(GUEST_BYTES >> 20) - 64}M
rm -r root
"""


class Tree:
    def __init__(self, folder: Path) -> None:
        self.root = folder / "root"
        self.bin = folder / "bin"
        """Has each of PROGRAMS, and `inside`, which runs any other."""
        self.guest = self.root / "guest/disk"
        """A boot volume with Debian. It prints BOOTED and its failed units on the serial line, and powers off."""

    def run(self, *words: str | Path | int, timeout_seconds: float = 1800) -> str:
        return run(
            self.bin / "inside", *words, timeout_seconds=timeout_seconds, env={"DEBIAN_FRONTEND": "noninteractive"}
        )

    @property
    def path(self) -> str:
        """A value for PATH."""
        return f"{self.bin}{os.pathsep}{os.environ['PATH']}"


def ensure() -> Tree:
    """Takes some five minutes and 2 GiB, once."""
    made_of = hashlib.sha256(repr((SUITE, OF_GUEST, TOOLS, PROGRAMS, INSIDE, UNIT, MAKE_GUEST)).encode()).hexdigest()[
        :16
    ]
    folder = paths.cache() / "debian" / made_of
    with exclusive(folder.with_suffix(".lock"), "the Debian tree"):
        if not (folder / "ready").exists():
            shutil.rmtree(folder, ignore_errors=True)  # its mounts were those of namespaces that have ended
            _build(Tree(folder))
            (folder / "ready").touch()
    return Tree(folder)


def _build(tree: Tree) -> None:
    print(f"building a Debian {SUITE} with libguestfs in {tree.root}", file=sys.stderr)
    if apt.missing(["debootstrap"]):
        run("apt-get", *apt.OPTIONS, "update")
        run("apt-get", *apt.OPTIONS, "install", "--yes", "--no-install-recommends", "debootstrap")
    tree.bin.mkdir(parents=True)
    for name in ("inside", *PROGRAMS):
        (tree.bin / name).write_text(
            INSIDE.replace("@TREE@", str(tree.root)).replace("@PROGRAM@", name * (name != "inside"))
        )
        (tree.bin / name).chmod(0o755)
    run("unshare", "--mount", "debootstrap", "--variant=minbase", SUITE, tree.root, timeout_seconds=1800)
    (tree.root / "etc/dpkg/dpkg.cfg.d/small").write_text(
        "force-unsafe-io\n" + "".join(f"path-exclude=/usr/share/{each}/*\n" for each in ("doc", "man", "locale"))
    )
    (policy := tree.root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
    policy.chmod(0o755)
    # It would look at the disks of this machine.
    (tree.root / "etc/tiny-initramfs").mkdir()
    (tree.root / "etc/tiny-initramfs/tiny-initramfs.conf").write_text("AUTO_MODULES=no\nMICROCODE=no\n")
    install = ("apt-get", "-qq", "install", "--yes", "--no-install-recommends", "-o", "Dpkg::Options::=--force-confold")
    tree.run(*install, *OF_GUEST)
    tree.run("apt-get", "clean")
    _copy_guest(tree)
    tree.run(*install, *TOOLS)
    tree.run("apt-get", "clean")
    tree.run("sh", "-ec", MAKE_GUEST)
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
