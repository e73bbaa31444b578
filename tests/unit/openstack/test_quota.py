"""Answers of Cinder about quotas that a healthy cloud with the default options does not give."""

import pytest

from cinderbank.facts import FreeQuota
from tests.unit.openstack.cloud import PROJECT, Answer

PATH = f"/os-quota-sets/{PROJECT}"


def quota_set(**rows):
    named = {name: dict(zip(("limit", "in_use", "reserved"), row, strict=True)) for name, row in rows.items()}
    return Answer(body={"quota_set": {"id": PROJECT, **named}})


def test_reserved_amounts_count_and_a_negative_usage_does_not(cloud, cinder):
    rows = {"volumes_ssd": (5, 9, 0), "volumes_hdd": (-1, 1, 0), "backup_gigabytes": (1, 1, 0)}
    cloud.cinder("GET", PATH, quota_set(volumes=(10, 3, 2), gigabytes=(-1, 5, 0), snapshots=(10, -2, 0), **rows))
    assert cinder.quota_left() == FreeQuota(5, None, 10, of_types={"volumes_ssd": 0})


@pytest.mark.parametrize("answer", [Answer(403, {}), Answer(body={"quota_set": {"gigabytes": 1000}})])
def test_the_limits_serve_if_the_quota_set_does_not(cloud, cinder, answer):
    cloud.cinder("GET", PATH, answer)
    absolute = {"maxTotalSnapshots": 10, "totalSnapshotsUsed": -1}
    cloud.cinder("GET", "/limits", Answer(body={"limits": {"absolute": absolute}}))
    assert cinder.quota_left() == FreeQuota(None, None, 10)


@pytest.mark.parametrize(("count", "gib", "take"), [(2, 30, False), (2, 20, True), (3, 30, None), (2, 40, None)])
def test_a_snapshot_shows_whether_snapshots_take_gigabytes(cloud, cinder, count, gib, take):
    answers = [quota_set(volumes=(10, 2, 0), gigabytes=(99, 30, 0), snapshots=(10, each, 0)) for each in (0, 1, 0)]
    cloud.cinder("GET", PATH, *answers)
    cloud.cinder("GET", "/volumes/summary", Answer(body={"volume-summary": {"total_count": count, "total_size": gib}}))
    assert [cinder.quota_left().snapshots_take_gib for _ in answers] == [None, take, take]
