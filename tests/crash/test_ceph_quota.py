"""The quota and the metrics of backups from Ceph, with the real reconcilers, queues and statuses on a fake cloud."""

import logging
from collections import defaultdict
from types import SimpleNamespace

import pytest

from cinderbank.facts import GIB, FreeQuota
from cinderbank.policy.stuck_cleanup import quota_held_by, volumes_lacking_quota
from tests.builders import volume
from tests.crash.test_ceph import UNUSABLE
from tests.crash.test_quota import ProjectWithQuota
from tests.crash.test_sets import hook
from tests.fakes.ceph import KEYS, configured_cluster
from tests.fakes.transfers import FakeTransfers

URL = "https://cloud.example"


@pytest.fixture
def project(tmp_path):
    made = ProjectWithQuota()
    clients = made.clients
    clients.auth_url = clients.cinder.url = URL
    clients.authorities = None
    clients.connection, clients.secret = (
        SimpleNamespace(session=SimpleNamespace(verify=True)),
        SimpleNamespace(data={}, namespace="team"),
    )
    made.context.ceph_clusters = (configured_cluster(tmp_path, URL),)
    return made


def transports(project):
    return [project.raw(key)["status"]["transport"] for key in project.keys]


def test_backups_alternate_at_the_quota_for_one_snapshot(project):
    for _ in range(3):
        project.backup(10)
    project.leave(volumes=0, snapshots=1, gigabytes=10, per_volume_gigabytes=1).all_complete()
    assert transports(project) == ["Ceph"] * 3


def test_a_set_with_hooks_needs_only_its_snapshots(project):
    project.set(10, 30, hooks=[hook()])
    project.leave(volumes=0, snapshots=2, gigabytes=40).all_complete()
    assert (project.reasons("Consistent"), transports(project)) == (["HooksHeld"] * 2, ["Ceph"] * 2)


def test_a_policy_counts_only_the_snapshots_that_a_stuck_clean_up_leaves():
    source = volume(size_gib=10)
    quota = FreeQuota(volumes=0, gib=30, snapshots=3, per_volume_gib=1)
    assert not volumes_lacking_quota({source.id: [quota_held_by(source, {"snapshot"})]}, quota)


@pytest.mark.parametrize(("gigabytes", "snapshots"), [(40, 3), (30, 4)])
def test_backups_that_fall_back_together_give_a_snapshot_back_only_if_no_volume_fits(project, gigabytes, snapshots):
    project.jobs = defaultdict(lambda: FakeTransfers(project.cloud, project.bank, seconds=5, ceph_failure=UNUSABLE))
    for _ in range(3):
        project.backup(10)
    project.leave(volumes=1, gigabytes=gigabytes).all_complete()
    assert "Ceph" not in transports(project)
    assert (project.cloud.snapshots_made, project.cloud.snapshots) == (snapshots, {})


def test_a_set_that_falls_back_keeps_its_snapshots(project):
    for key in project.set(10, 30, hooks=[hook()]):
        project.jobs[key].ceph_failure = UNUSABLE
    project.leave(volumes=1, gigabytes=70).all_complete()
    assert (project.reasons("Consistent"), project.cloud.snapshots_made) == (["HooksHeld"] * 2, 2)


def test_a_backup_that_falls_back_does_not_take_the_volume_that_is_reserved_for_a_restore(project):
    project.backup(1)
    project.all_complete()
    project.jobs[project.restore(transport="Raw")].seconds = 20
    job = project.jobs[project.backup(1)]
    job.ceph_failure, project.cloud.upload_seconds = UNUSABLE, 60
    project.leave(volumes=1).work(lambda: project.reasons()[1] == "Restored")
    assert job.in_ceph and not project.cloud.over_quota


def test_the_metrics_count_each_byte_once_and_no_output_has_a_key(project, caplog):
    caplog.set_level(logging.DEBUG, "cinderbank")
    project.backup(4)
    project.jobs[project.backup(8)].fail_next("ChangeMissed", retryable=False)
    project.backup(16, transport="Raw")
    project.all_complete()
    project.jobs[project.restore()].ceph_failure = UNUSABLE
    project.all_complete()
    value = project.context.metrics.registry.get_sample_value
    counted = [value(f"cinderbank_{name}_total") for name in ("read_bytes", "stored_bytes", "missed_changes")]
    assert counted == [(1 + 8 + 16) * GIB, 1.5 * GIB, 1]
    assert [project.raw(key)["status"]["progress"].get("bytesRead") for key in project.keys] == [
        GIB,
        8 * GIB,
        None,
        None,
    ]
    images = [image for job in project.jobs.values() for image in job.in_ceph]
    assert {image.clusters[0].key for image in images} == set(KEYS.values()) and "StartTransfer" in caplog.text
    assert not [key for key in KEYS.values() if key in repr((project.kube.objects, caplog.text, images))]
