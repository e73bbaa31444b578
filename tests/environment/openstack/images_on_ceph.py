"""Lets Glance store its images in the Ceph cluster of the volumes, as many clouds do.

Cinder then creates a volume from a raw image by cloning it, so the image is the parent of the volume. Whether Glance
can delete an image with clones depends on Ceph's clone format. With format 1 (a cluster whose
`require_min_compat_client` is before mimic, as in the test environment) it answers 409; with format 2 the image goes
into Ceph's trash. https://docs.ceph.com/en/latest/rbd/rbd-openstack/
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from tests.environment.openstack import ceph

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite

CLIENTS = {1: "luminous", 2: "mimic"}
"""The oldest client that the cluster serves, by the clone format that follows from it."""


@contextmanager
def images_on_ceph(site: OpenStackSite, clone_format: int) -> Iterator[None]:
    """Inside, what is uploaded to this site goes to Ceph; images in files stay readable. Before its end
    delete what was made: Glance forgets where they lie. Needs a site whose volumes are on RBD."""
    if site.backend != "rbd":
        raise ValueError(f"{site.name} has its volumes on {site.backend}, not on Ceph")
    pool = ceph.image_pool(site.letter)
    ceph.make_pool(site.test_env, pool)
    set_clone_format(site, clone_format)
    try:
        site.set_options(
            "glance",
            {
                "DEFAULT": {"enabled_backends": "file:file,ceph:rbd", "show_image_direct_url": "true"},
                "glance_store": {"default_backend": "ceph"},
                "ceph": {
                    "rbd_store_pool": pool,
                    "rbd_store_user": "admin",
                    "rbd_store_ceph_conf": str(ceph.settings(site.test_env)),
                },
            },
        )
        yield
    finally:
        site.reset_options("glance")
        set_clone_format(site, 1)


def empty_trash(site: OpenStackSite) -> None:
    """Frees what Glance has put into Ceph's trash, which nobody else does: not Glance, nor Cinder when the
    last clone goes. CommandFailed when one of it still has clones."""
    ceph.empty_trash(site.test_env, ceph.image_pool(site.letter))


def parent_of(site: OpenStackSite, volume_id: str) -> str:
    """The `pool/image@snapshot` that a volume on RBD is a clone of; empty when it is none."""
    return ceph.rbd_parent(site.test_env, ceph.pool(site.letter), f"volume-{volume_id}")


def set_clone_format(site: OpenStackSite, clone_format: int) -> None:
    ceph.ceph(site.test_env, "osd", "set-require-min-compat-client", CLIENTS[clone_format])
