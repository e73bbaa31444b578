"""Tests what `restore` says about newer backups that it does not take: in its plan, and in the restore that follows."""

import json
import os
import subprocess
import sys
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.catalog.from_cluster import find_in_other_banks
from cinderbank.client.catalog.operator_source import volumes_in_catalog
from cinderbank.client.catalog.source import Lookup, lost_warnings
from cinderbank.client.cluster import Cluster
from cinderbank.client.dry_runs import read_check
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.run_specs import UserRestoreRequest, restore_specs
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector, PointKey
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.kube.paths import object_path
from tests.crash.simulation import RestoreSimulation, run
from tests.fakes.backups import NOW, back_up, sample
from tests.fakes.kube import FakeKube
from tests.fakes.s3_server import serving
from tests.fakes.small_cloud import RestoringCloud
from tests.ui import samples
from tests.unit.bank.catalog.test_search import KEK, add, backup_id, damaged, minute
from tests.unit.bank.catalog.test_selector import DAY, A, B, restored


@pytest.fixture
def site(tmp_path, preloaded):
    """A store with one plain backup of `db`, and a function that plans a restore from it without a key."""

    def plan(*words):
        env = {
            "HOME": str(tmp_path),
            "PATH": os.environ["PATH"],
            "AWS_ACCESS_KEY_ID": "user",
            "AWS_SECRET_ACCESS_KEY": "secret",
        }
        command = [sys.executable, "-m", "cinderbank", "restore", *words, "--bank=bank.yaml", "--dry-run", "-ojson"]
        done = subprocess.run(command, cwd=tmp_path, env=env, text=True, capture_output=True, check=False)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    with serving() as s3, RestoringCloud([]) as cloud:
        (tmp_path / "bank.yaml").write_text(f"endpoint: {s3.url}\nbucket: bucket\nsite: site-a\n")
        (tmp_path / "clouds.yaml").write_text(json.dumps(cloud.clouds_yaml()))
        back_up(s3.store, sample("t"), backup_id=backup_id(0))
        yield s3.store, plan


def test_without_the_key_of_a_newer_backup_nothing_is_planned(site):
    store, plan = site
    back_up(store, sample("r"), backup_id=backup_id(10), keks=(KEK,))
    refused = plan("db")
    [problem] = refused["problems"]
    assert (refused["plan"], problem["reason"]) == ([], "BankKeyMissing")
    way_out = problem["message"].split("--as-of ")[1].split()[0]
    assert [row["backupID"] for row in plan("db", "--as-of", way_out)["plan"]] == [backup_id(0)]


def test_the_plan_for_all_volumes_names_damage_and_replaced_volumes(site):
    store, plan = site
    damaged(store, add(store, 10))
    add(store, 30, B, volume_metadata=restored(20))
    said = [each for each in plan("--all-volumes")["warnings"] if each.startswith(A)]
    assert "replaced" in said[0] and backup_id(30) in said[0]
    assert "damaged" in said[1] and backup_id(10) in said[1]


def test_the_restore_keeps_the_warnings_of_its_plan():
    warned = {"reason": "NewerBackupPassedOver", "message": "one is damaged"}
    resolved = {
        "bank": "main",
        "backupID": backup_id(0),
        "site": "a",
        "snapshotTime": NOW.isoformat(),
        "warnings": [warned],
    }
    spec = {
        "source": {"bank": {"selector": {"volumeName": "db"}}},
        "cloudCredentialsRef": {"secretName": "s", "cloudName": "c"},
    }
    status = {"resolved": resolved, "source": {"volumeID": A, "name": "db"}, "plan": {"sizeGiB": 1}}
    lost = Backup(key=PointKey("a", backup_id(5), A), at=minute(5), name="db", fault="one is gone")
    others = [replace(lost, at=minute(-DAY)), replace(lost, key=PointKey("a", backup_id(6), B), name="web")]
    planned = PlannedRestore("db", spec).with_check(
        read_check({"kind": "VolumeRestore", "metadata": {}, "spec": spec, "status": status})
    )
    pinned = planned.noting(lost_warnings(Lookup(spec, planned.backup), [lost, *others])).body["spec"]
    warnings = VolumeRestoreSpec.read(pinned, "spec").to_request(backup_id(0), "main").warnings
    state = run(RestoreSimulation(warnings=warnings)).stored.record.state
    assert len(warnings) == 2 and state.resolved.warnings == warnings
    assert "one is gone" in state.outcome.message and "one is damaged" in state.outcome.message
    changed = with_fields("VolumeRestore", pinned, [("source.bank.backupID", backup_id(1))])
    assert "warnings" not in changed["source"]["bank"]


def test_a_volume_whose_backups_are_all_lost_is_not_left_out_of_all():
    kube, lost = FakeKube(), samples.backup("db", 1, fault="BackupGone", phase="Completed")
    kept, failed = samples.backup("web", 1), samples.backup("log", 1, fault="VolumeBusy")
    for raw in (lost, kept, failed):
        kube.put(object_path(VOLUME_BACKUP, "team", raw["metadata"]["name"]), raw)
    bank = samples.bank(catalog={"lastSyncTime": samples.ago(0)})
    found = volumes_in_catalog(Cluster(kube, "team"), bank, None)
    assert {volume for _, volume in found} == {raw["status"]["source"]["volumeID"] for raw in (lost, kept)}


@pytest.mark.parametrize(("hours", "named"), [(0, [2]), (3, [5]), (6, [])])
def test_the_newest_backup_in_another_bank_of_the_namespace_is_named(hours, named):
    kube = FakeKube()
    for volume, age, bank in (("db", 9, "main"), ("db", 5, "new"), ("db", 2, "new"), ("web", 1, "new")):
        raw = samples.backup(volume, age)
        raw["spec"]["bankRef"] = {"name": bank}
        kube.put(object_path(VOLUME_BACKUP, "team", raw["metadata"]["name"]), raw)
    elsewhere = find_in_other_banks(
        Cluster(kube, "team"), "main", BackupSelector(as_of=samples.NOW - timedelta(hours=hours))
    )
    spec = {"source": {"bank": {"selector": {"volumeName": "db"}}}}
    newest = backup_of(samples.backup("db", 9))
    warnings = [each.message for each in lost_warnings(Lookup(spec, newest), elsewhere)]
    for warning, age in zip(warnings, named, strict=True):
        assert samples.backup_id("db", age) in warning and "add --bank new" in warning


@pytest.mark.parametrize("pvcs", [["shop/data", "blog/data"], ["data", "blog/data"]])
def test_pvcs_of_two_namespaces_do_not_race_for_one_name(pvcs):
    arguments = UserRestoreRequest(pvc=pvcs)
    with pytest.raises(InvalidSpec, match=f"{pvcs[0]} and blog/data.*--to-pvc"):
        restore_specs(arguments, "main", {}, "team")
