"""The test environment's clouds are no kinder than one that was installed with upstream's settings."""

from contextlib import closing

from tests.contract.openstack.site import connected


def test_a_project_that_nobody_has_raised_has_ten_volumes_and_ten_snapshots(clouds_yaml):
    with closing(connected(clouds_yaml, "a-gamma")) as cloud:
        limits = cloud.block_storage.get(f"/os-quota-sets/{cloud.current_project_id}").json()["quota_set"]
    assert (limits["volumes"], limits["snapshots"], limits["gigabytes"]) == (10, 10, 1000)


def test_glance_imports_images(clouds_yaml):
    with closing(connected(clouds_yaml, "a-gamma")) as cloud:
        assert "glance-direct" in cloud.image.get("/info/import").json()["import-methods"]["value"]
