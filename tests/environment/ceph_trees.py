"""Builds Debian trees with releases of Ceph that are newer than the machine's."""

from pathlib import Path

from tests.environment.chroot import Chroot, cached

SUITES = {"18.2": "trixie", "20.2": "unstable"}
"""The Debian suite that has each release."""
OF_IMAGE = "18.2"
"""The release of librbd in the operator's image."""
PACKAGES = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-common", "radosgw", "python3-rbd")


def ensure(release: str) -> Chroot:
    """Takes a few minutes and 1 GiB, once."""

    def build(folder: Path) -> None:
        tree = Chroot(folder)
        tree.bootstrap(SUITES[release])
        tree.install(*PACKAGES)

    return Chroot(cached(f"a Debian tree with Ceph {release}", (release, SUITES[release], PACKAGES), build))
