"""The fake and the real Cinder count, report and enforce quotas alike, and the calculation predicts their answers."""

from contextlib import closing, contextmanager
from uuid import uuid4

import pytest

from cinderbank.errors import OverQuota
from cinderbank.runs.quota import Allocation, QuotaNeed, find_shortage, free_amounts
from tests.contract.openstack.site import FakeSite, RealSite, connected
from tests.environment.openstack.seed import write_clouds
from tests.fixtures.required import required_test_env


@pytest.fixture(scope="module", params=["fake", "real"])
def site(request, tmp_path_factory):
    """A project of its own, because other tests run at the same time and need their quota."""
    if request.param == "fake":
        yield FakeSite()
        return
    clouds = tmp_path_factory.mktemp("quota") / "clouds.yaml"
    write_clouds(required_test_env().sites, clouds, f"quota-{uuid4().hex[:8]}")
    with closing(RealSite(clouds, "a")) as real:
        yield real


@pytest.fixture
def leave(site, request):
    """A context in which this much of each quota is free."""

    @contextmanager
    def fake(**free):
        used = site.cinder.quota.used()
        site.cloud.quotas[""] = {name: used[name] + amount for name, amount in free.items()}
        try:
            yield
        finally:
            site.cloud.quotas.clear()

    @contextmanager
    def real(**free):
        path = f"/os-quota-sets/{site.connection.current_project_id}"
        with closing(connected(request.getfixturevalue("clouds_yaml"), "a-admin")) as admin:
            before = admin.block_storage.get(f"{path}?usage=true").json()["quota_set"]
            limits = {name: before[name]["in_use"] + amount for name, amount in free.items()}
            assert admin.block_storage.put(path, json={"quota_set": limits}).status_code == 200
            try:
                yield
            finally:
                admin.block_storage.put(path, json={"quota_set": {name: before[name]["limit"] for name in free}})

    site.until(site.cinder.volumes, lambda found: all(each.status != "deleting" for each in found))
    return fake if isinstance(site, FakeSite) else real


@pytest.fixture(scope="module")
def source(site):
    return site.cinder.find_volume(site.blank_volume())


@pytest.fixture(scope="module")
def snapshot(site, source):
    return take_snapshot(site, source)


def take_snapshot(site, source):
    made = site.cinder.create_snapshot(source.id, name=f"{site.run}-quota", description="", metadata={})
    return site.until(lambda: site.cinder.find_snapshot(made.id), lambda it: it.status == "available")


def clone(site, snapshot):
    made = site.cinder.create_volume_from_snapshot(snapshot, name=f"{site.run}-quota", description="", metadata={})
    return site.until(lambda: site.cinder.find_volume(made.id), lambda it: it.status == "available")


def test_a_backup_takes_exactly_what_is_calculated_and_gives_it_back(site, source, leave):
    one = {"volumes": 1, "snapshots": 1, "gigabytes": 2}
    free = one | {f"{name}_{source.volume_type}": amount for name, amount in one.items()}
    with leave(**free, per_volume_gigabytes=1):
        left = site.cinder.quota_left()
        assert (free_amounts(left), left.per_volume_gib, left.type_names[""]) == (free, 1, source.volume_type)
        assert find_shortage(left, [QuotaNeed(1, source.volume_type)]) is None
        volume = clone(site, take_snapshot(site, source))
        left = site.cinder.quota_left()
        assert (free_amounts(left), left.snapshots_take_gib) == (dict.fromkeys(free, 0), True)
        site.cinder.delete_volume(volume.id)
        site.until(site.cinder.quota_left, lambda left: left.volumes == 1)
        site.cinder.delete_snapshot(volume.snapshot_id)
        site.until(site.cinder.quota_left, lambda left: free_amounts(left) == free)


@pytest.mark.parametrize("name", ["snapshots", "gigabytes", "snapshots_{}", "gigabytes_{}"])
def test_each_quota_that_refuses_a_snapshot(site, source, leave, name):
    name = name.format(source.volume_type)
    with leave(**{name: 0}):
        assert find_shortage(
            site.cinder.quota_left(), [QuotaNeed(1, source.volume_type, volume=Allocation.NONE)]
        ).quotas == {name}
        with pytest.raises(OverQuota):
            take_snapshot(site, source)


@pytest.mark.parametrize("name", ["volumes", "gigabytes", "volumes_{}", "gigabytes_{}", "per_volume_gigabytes"])
def test_each_quota_that_refuses_a_volume(site, source, snapshot, leave, name):
    name = name.format(source.volume_type)
    with leave(**{name: 0}):
        assert find_shortage(site.cinder.quota_left(), [QuotaNeed(1, snapshot=Allocation.NONE)]).quotas == {name}
        with pytest.raises(OverQuota):
            clone(site, snapshot)
