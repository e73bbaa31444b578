"""Tests what `restore` says about newer backups that it does not take: in its plan, and in the restore that follows."""

import json
import os
import subprocess
import sys
from dataclasses import replace

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.bank.choice import Point
from cinderbank.client.plan import Planned, with_lost
from cinderbank.client.specs import with_fields
from cinderbank.facts import PointKey
from tests.crash.simulation import RestoreSimulation, run
from tests.fakes.backups import NOW, back_up, sample
from tests.fakes.s3_server import serving
from tests.fakes.small_cloud import Answer, SmallCloud
from tests.unit.bank.test_choice import DAY, A, B, restored
from tests.unit.bank.test_selection import KEK, add, backup_id, damaged, minute


class Cloud(SmallCloud):
    def answer_to(self, request):
        empty = {
            "types": {"volume_types": []},
            "os-availability-zone": {"availabilityZoneInfo": []},
            "limits": {"limits": {"absolute": {}}},
        }
        body = empty.get(request.path.rpartition("/")[2])
        return Answer(body=body) if body else super().answer_to(request)


@pytest.fixture
def site(tmp_path):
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

    with serving() as s3, Cloud([]) as cloud:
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
    said = [each for each in plan("--all")["warnings"] if each.startswith(A)]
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
    lost = Point(PointKey("a", backup_id(5), A), minute(5), "db", fault="one is gone")
    others = [replace(lost, at=minute(-DAY)), replace(lost, key=PointKey("a", backup_id(6), B), name="web")]
    pinned = with_lost(Planned("db", {"spec": spec, "status": status}), [lost, *others]).body["spec"]
    warnings = VolumeRestoreSpec.read(pinned, "spec").to_request(backup_id(0), "main").warnings
    memory = run(RestoreSimulation(warnings=warnings)).stored.record.memory
    assert len(warnings) == 2 and memory.resolved.warnings == warnings
    assert "one is gone" in memory.outcome.message and "one is damaged" in memory.outcome.message
    changed = with_fields("VolumeRestore", pinned, [("source.bank.backupID", backup_id(1))])
    assert "warnings" not in changed["source"]["bank"]
