"""A StatefulSet with an xfs PVC and a Block PVC is rolled back twice from the backups of its policy, on a real node."""

import json

import pytest

from cinderbank.lineage import POD_GROUP_TAG, PodGroup
from tests.e2e.test_pvc_lifecycle import a, nodes  # noqa: F401  fixtures
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, gone_from_cinder, pvc_manifest
from tests.fixtures import image
from tests.fixtures.cloud import until
from tests.fixtures.namespace import GROUP
from tests.fixtures.person import Person
from tests.fixtures.site import CREDENTIALS

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.disaster, pytest.mark.nightly]

LIMIT_SECONDS = 600
LABELS = {"app": "db"}
PVCS = ("files-db-0", "raw-db-0")
XFS = STORAGE_CLASS | {"metadata": {"name": "cinder-xfs"}, "parameters": {"csi.storage.k8s.io/fstype": "xfs"}}
WRITE = (
    "head -c 5M /dev/urandom > /files/table; sync -f /files;"
    " dd if=/dev/urandom of=/dev/raw-data bs=1M count=5 conv=fsync status=none"
)
READ = "stat -f -c %T /files; sha256sum /files/table; head -c 5M /dev/raw-data | sha256sum"


def stateful_set(stage):
    container = {
        "name": "db",
        "image": image.push(stage.test_env),
        "command": ["sleep", "infinity"],
        "volumeMounts": [{"name": "files", "mountPath": "/files"}],
        "volumeDevices": [{"name": "raw", "devicePath": "/dev/raw-data"}],
    }
    pod = {"containers": [container], "securityContext": {"runAsUser": 0}, "terminationGracePeriodSeconds": 1}
    files, raw = pvc_manifest("files", "cinder-xfs"), pvc_manifest("raw", "cinder")
    files["metadata"]["annotations"] = {"example.org/owner": "Zoë"}
    raw["spec"]["volumeMode"] = "Block"
    spec = {
        "selector": {"matchLabels": LABELS},
        "template": {"metadata": {"labels": LABELS}, "spec": pod},
        "volumeClaimTemplates": [files, raw],
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}


def in_pod(home, script):
    home.wait("statefulset", "db", lambda found: found["status"].get("readyReplicas"), seconds=LIMIT_SECONDS)
    return home.run("exec", "db-0", "--", "sh", "-ec", script)


def volumes(home):
    return {bound(home, name)["spec"]["csi"]["volumeHandle"] for name in PVCS}


def run_policy(home, trigger):
    """Returns once the present volume of each PVC has a backup, and the policy is green."""
    spec = {
        "schedule": "0 0 29 2 *",
        "trigger": trigger,
        "rpo": "26h",
        "selector": {"persistentVolumeClaims": {"matchLabels": LABELS}},
        "template": {"spec": {"cloudCredentialsRef": CREDENTIALS, "bankRef": {"name": "main"}}},
    }
    home.apply({"apiVersion": GROUP, "kind": "VolumeBackupPolicy", "metadata": {"name": "db"}, "spec": spec})
    wanted = volumes(home)

    def names():
        found = json.loads(home.run("get", "vbk", "-o", "json"))["items"]
        return [each["metadata"]["name"] for each in found if each["spec"]["source"]["volumeID"] in wanted]

    until(lambda: len(names()) == len(PVCS), LIMIT_SECONDS, "a VolumeBackup of each claim")
    done = [home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)["status"] for name in names()]
    assert {each["persistentVolumeClaim"]["name"] for each in done} == set(PVCS)
    assert all(each["source"]["serverIDs"] for each in done)
    # Both PVCs are in one Pod, and stay the same group with each new pair of volumes.
    groups = {home.get("vbk", name)["metadata"]["annotations"][POD_GROUP_TAG] for name in names()}
    assert groups == {PodGroup.of([f"{home.name}/{each}" for each in PVCS]).to_tag()}

    def is_green(found):
        status = found["status"]
        true = {each["type"] for each in status["conditions"] if each["status"] == "True"}
        has_seen = status.get("lastSuccessTime", "") >= max(each["snapshotTime"] for each in done)
        return has_seen and status["volumesCovered"] == len(PVCS) and {"Ready", "RPOMet"} <= true

    home.wait("vbp", "db", is_green, seconds=LIMIT_SECONDS)


def lose_pvcs(site, home):
    lost = volumes(home)
    home.run("scale", "statefulset", "db", "--replicas=0")
    home.run("delete", "pvc", *PVCS)
    for volume_id in lost:
        gone_from_cinder(site, volume_id)


def test_a_restore_by_pvc_gives_the_newest_bytes_twice_and_the_policy_keeps_both_pvcs(stage, a, tmp_path):  # noqa: F811
    home = a.namespace("policy-claims")
    a.site.furnish(home, prefix=home.name)
    person = Person(a.site, home, tmp_path / "a")
    home.apply(XFS, stateful_set(stage))

    for trigger in ("first", "second"):
        written = in_pod(home, f"{WRITE}; {READ}")
        assert written.startswith("xfs\n")
        run_policy(home, trigger)
        lose_pvcs(a.site, home)

        person.runs(
            "restore", *(f"--pvc={name}" for name in PVCS), "--set=transport=Device", "--yes", "--wait",
            "--set", "target.persistentVolumeClaim.reclaimPolicy=Delete",
        )  # fmt: skip
        assert "Warning" not in person.stderr
        home.run("scale", "statefulset", "db", "--replicas=1")
        assert in_pod(home, READ) == written
        files = home.get("pvc", "files-db-0")
        assert files["spec"]["storageClassName"] == "cinder-xfs"
        assert files["metadata"]["annotations"]["example.org/owner"] == "Zoë"

    run_policy(home, "third")
    home.run("delete", "vbp", "db")
    lose_pvcs(a.site, home)
    home.run("delete", "statefulset,vbk,vrs", "--all")
    home.run("delete", "bank", "--all")
