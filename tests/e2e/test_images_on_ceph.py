"""Restores where Glance keeps its images in Ceph, so that the new volume is first a clone of the image."""

from typing import Any

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.environment.openstack.images_on_ceph import images_on_ceph, parent_of
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import condition
from tests.fixtures.site import RealSites, backup, restore

pytestmark = [pytest.mark.timeout(2400), pytest.mark.alone, pytest.mark.nightly]


def test_an_image_goes_as_soon_as_ceph_lets_it(scene: SiteNamespaces, a: Running, stage: RealSites) -> None:
    cloud, site, here = a.site.cloud, stage.test_env.site("a"), scene.at_a
    volume_id = a.site.make_volume("on-ceph", Content(size_gib=1, used_mib=16, seed=41))
    sha256 = site.volume_sha256(volume_id)

    with images_on_ceph(site, clone_format=1):
        here.apply(backup("on-ceph", source={"volumeID": volume_id}))
        found = here.wait_phase("vbk", "on-ceph", "Completed", seconds=1200)
        backup_id = found["status"]["backupID"]
        here.apply(restore("held", backup_id=backup_id, transport="Raw"))
        held = here.wait("vrs", "held", is_ready, seconds=1200)
        clone = held["status"]["volumeID"]
        assert site.volume_sha256(clone) == sha256
        assert parent_of(site, clone).startswith("images-a/")
        assert "openstack image delete" in condition(held, "CleanedUp")["message"]
        cloud.delete_volume(clone)
        here.wait_phase("vrs", "held", "Completed", seconds=800)
        assert cloud.temporaries() == []

    with images_on_ceph(site, clone_format=2):
        here.apply(restore("clone", backup_id=backup_id, transport="Raw"))
        clone = here.wait_phase("vrs", "clone", "Completed", seconds=1200)["status"]["volumeID"]
        assert "ImageInUse" not in [told["reason"] for told in here.events("clone")]
        assert site.volume_sha256(clone) == sha256
        assert parent_of(site, clone).startswith("images-a/")
        assert cloud.temporaries() == []
        cloud.delete_volume(clone)
    cloud.delete_volume(volume_id)


def is_ready(found: dict[str, Any]) -> bool:
    return condition(found, "Ready").get("status") == "True"
