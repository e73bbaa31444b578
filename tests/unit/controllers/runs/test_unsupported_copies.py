"""A VolumeBackup with spec.copies says that it is not copied, and no existing copy is deleted."""

from types import SimpleNamespace

import pytest

from cinderbank.api.view import VolumeBackup
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.unsupported_copies import has_outdated_copy_status
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import object_path
from cinderbank.kube.status_writer import StatusWriter
from cinderbank.metrics import Metrics
from tests.fakes.backups import BACKUP
from tests.fakes.context import FakeContext
from tests.fixtures.releases import stored

PATH = object_path("VolumeBackup", "shop", "db-nightly")
STATES = [each["object"] for each in stored("40f5e9e", "runs") if each["scenario"] == "backup"]
COMPLETED = STATES[-1]
RUNNING = next(each for each in STATES if (each["status"] or {}).get("phase") == "Transferring")


def copy(bank, phase):
    return {"bank": bank, "backupID": BACKUP, "phase": phase, "reason": phase, "message": ""}


class ClusterWithOldBackup:
    """A VolumeBackup of version 0.1.0 with these copies. Its cloud cannot be opened."""

    def __init__(self, raw, *copies):
        self.ended_jobs = []
        jobs = SimpleNamespace(forget=self.ended_jobs.append)
        self.context = FakeContext(transfers=jobs, clouds=self, metrics=Metrics())
        self.kube = self.context.api
        self.context.writer = StatusWriter(self.kube, self.context)
        spec = raw["spec"] | {"copies": [{"bankRef": {"name": name}} for name in ("far", "near")]}
        status = raw["status"] | ({"copies": list(copies)} if copies else {})
        self.kube.put(PATH, raw | {"spec": spec, "status": status})

    def open(self, *names):
        raise InvalidSpec("no such Secret", reason="SecretNotFound")

    @property
    def raw(self):
        return self.kube.get(PATH)

    def reconcile(self):
        BackupReconciler(self.context).reconcile(key_of(self.raw), self.raw)
        assert not has_outdated_copy_status(self.raw)
        return VolumeBackup(self.raw)


@pytest.mark.parametrize("copies", [(), (copy("far", "Completed"), copy("near", "Completed"))])
def test_a_completed_backup_is_ready_but_not_copied(copies):
    cluster = ClusterWithOldBackup(COMPLETED, *copies)
    assert has_outdated_copy_status(cluster.raw)
    backup = cluster.reconcile()
    assert (backup.holds("Ready"), backup.holds("Copied")) == (True, False)
    assert "spec.copyTo" in backup.condition("Copied").message
    assert cluster.raw["status"].get("copies", []) == list(copies)
    writes = len(cluster.kube.writes)
    cluster.reconcile()
    assert len(cluster.kube.writes) == writes


def test_a_copy_in_progress_loses_its_job_and_its_entry():
    cluster = ClusterWithOldBackup(COMPLETED, copy("far", "Completed"), copy("near", "Copying"))
    backup = cluster.reconcile()
    assert cluster.ended_jobs == [key_of(cluster.raw)]
    assert [each.bank for each in backup.status.copies] == ["far"]


def test_a_running_backup_keeps_its_job_and_the_condition():
    cluster = ClusterWithOldBackup(RUNNING)
    backup = cluster.reconcile()
    assert backup.condition("Ready").reason == "SecretNotFound", "the backup has written its own status"
    assert (backup.condition("Copied").reason, cluster.ended_jobs) == ("CopiesNotSupported", [])


def test_the_condition_goes_with_the_field_and_the_list_of_copies_stays():
    cluster = ClusterWithOldBackup(COMPLETED, copy("far", "Completed"))
    cluster.reconcile()
    cluster.kube.merge_patch(PATH, {"spec": {"copies": None}})
    backup = cluster.reconcile()
    assert (backup.holds("Copied"), [each.bank for each in backup.status.copies]) == (None, ["far"])
