"""Builds a Debian tree with OpenStack Swift. Building needs root."""

from __future__ import annotations

from pathlib import Path

from tests.rig.chroot import Chroot, cached

SUITES = {"2.35": "trixie", "2.30": "bookworm"}
"""The Debian release that has each version of Swift."""
NEWEST = max(SUITES)
PACKAGES = ("python3-swift", "memcached")
ONLY_UNPACKED = ("swift", "swift-proxy", "swift-account", "swift-container", "swift-object")
"""These have the programs and their configuration. Installing them would add uWSGI, rsync and Keystone's client."""
UNPACK = """
cd /var/cache; apt-get -qq download "$@"
for each in *.deb; do dpkg-deb -x $each /opt; rm $each; done
install -D -m 644 /opt/etc/swift/swift.conf /etc/swift/swift.conf
"""


def ensure(version: str) -> Chroot:
    def build(folder: Path) -> None:
        tree = Chroot(folder)
        tree.bootstrap(SUITES[version])
        tree.install(*PACKAGES)
        tree.run("sh", "-ec", UNPACK, "sh", *ONLY_UNPACKED)

    made_of = (SUITES[version], PACKAGES, ONLY_UNPACKED, UNPACK)
    return Chroot(cached(f"a Debian tree with Swift {version}", made_of, build))
