"""The objects that the operator of a release has left in a real cluster are read without loss."""

import pytest

from cinderbank.api.kinds import ALL_RESOURCES, RESOURCES
from cinderbank.kube.summaries import summarize
from tests.fixtures.releases import RELEASES, shared_cluster, stored, without_removed_fields

KINDS = {each.kind: each for each in ALL_RESOURCES}


def leaves(value, path=""):
    if isinstance(value, dict | list):
        for name, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(each, f"{path}.{name}")
    else:
        yield path, value


@pytest.mark.parametrize("release", RELEASES)
def test_every_value_of_every_kind_is_read(release):
    objects = stored(release, "cluster")
    later_kinds = {"VolumeStandby"} if release in RELEASES[:3] else set()
    assert {each["kind"] for each in objects} == {each.kind for each in RESOURCES} - later_kinds
    assert_are_read_whole(objects)


@pytest.mark.parametrize("release", RELEASES[4:])
def test_every_value_of_a_cluster_with_teams_is_read(release):
    objects = shared_cluster(release)
    assert "ClusterBackupBank" in {each["kind"] for each in objects}
    assert_are_read_whole(objects)


@pytest.mark.parametrize("release", [RELEASES[0], RELEASES[-1]])
def test_a_status_with_removed_fields_loads_and_has_their_values_elsewhere(release):
    raw = [each["object"] for each in stored(release, "runs") if each["scenario"] == "dry-run"][-1]
    plan = raw["status"]["plan"]
    status = KINDS["VolumeRestore"].status.read(raw["status"], "status")
    assert (status.backup_id, status.transport) == (plan["backupID"], plan["transport"])
    placement = status.placement.volume_type, status.placement.availability_zone
    assert placement == (plan["volumeType"], plan["availabilityZone"])
    assert_are_read_whole([raw])


def assert_are_read_whole(objects):
    for raw in objects:
        for part in ("spec", "status"):
            read = getattr(KINDS[raw["kind"]], part).read(raw[part], part).dump()
            assert set(leaves(without_removed_fields(raw)[part])) <= set(leaves(read)), raw["metadata"]["name"]


@pytest.mark.parametrize("release", RELEASES)
def test_what_has_completed_needs_no_reconciliation(release):
    completed = [each for each in stored(release, "cluster") if each["status"].get("phase") == "Completed"]
    assert {each["kind"] for each in completed} == {"VolumeBackup", "VolumeRestore", "BankCheck"}
    assert all(summarize(each).finished for each in completed)
