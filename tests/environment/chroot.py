"""Builds a Debian system in the cache, and runs programs in it. Building needs root."""

import hashlib
import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from tests.environment import apt, paths
from tests.environment.commands import run
from tests.environment.locks import exclusive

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

DPKG_OPTIONS = (
    "force-unsafe-io",
    "force-confold",
    *(f"path-exclude=/usr/share/{each}/*" for each in ("doc", "man", "locale")),
)


class Chroot:
    def __init__(self, folder: Path) -> None:
        self.root = folder / "root"
        self.bin = folder / "bin"
        """Has `inside`, which runs any program of the tree, and the programs that were exported."""

    def run(self, *words: str | Path | int, timeout_seconds: float = 1800) -> str:
        return run(
            self.bin / "inside", *words, timeout_seconds=timeout_seconds, env={"DEBIAN_FRONTEND": "noninteractive"}
        )

    def bootstrap(self, suite: str, exported: Sequence[str] = ()) -> None:
        """Creates a system that has only apt, and whose packages start no services."""
        if apt.missing(["mmdebstrap"]):
            with exclusive(paths.cache() / "apt.lock", "Debian packages"):
                run("apt-get", *apt.OPTIONS, "update")
                run("apt-get", *apt.OPTIONS, "install", "--yes", "--no-install-recommends", "mmdebstrap")
        self.bin.mkdir(parents=True)
        for name in ("inside", *exported):
            script = INSIDE.replace("@TREE@", str(self.root)).replace("@PROGRAM@", name * (name != "inside"))
            (self.bin / name).write_text(script)
            (self.bin / name).chmod(0o755)
        options = ["--variant=apt", "--skip=cleanup/apt/lists", *(f"--dpkgopt={each}" for each in DPKG_OPTIONS)]
        # mmdebstrap ignores the machine's apt configuration, which may be made for a mirror that is a snapshot.
        inherited = run("apt-config", "dump", "Acquire::Check-Valid-Until", "Acquire::Check-Date").splitlines()
        options += [f"--aptopt={each}" for each in inherited]
        run("unshare", "--mount", "mmdebstrap", *options, suite, self.root, timeout_seconds=1800)
        (policy := self.root / "usr/sbin/policy-rc.d").write_text(apt.POLICY)
        policy.chmod(0o755)

    def install(self, *packages: str) -> None:
        self.run("apt-get", "-qq", "install", "--yes", "--no-install-recommends", *packages)
        self.run("apt-get", "clean")


def cached(what: str, made_of: object, build: Callable[[Path], None]) -> Path:
    """Returns the folder of a tree, and calls `build` with it unless a tree with the same `made_of` is complete."""
    folder = paths.cache() / "debian" / hashlib.sha256(repr((made_of, INSIDE)).encode()).hexdigest()[:16]
    with exclusive(folder.with_suffix(".lock"), what):
        if not (folder / "ready").exists():
            print(f"building {what} in {folder}", file=sys.stderr)
            shutil.rmtree(folder, ignore_errors=True)  # its mounts were those of namespaces that have ended
            build(folder)
            (folder / "ready").touch()
    return folder
