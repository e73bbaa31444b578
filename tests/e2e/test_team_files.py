"""A team with only the role `edit` gets files back in a `restricted` namespace, on a real node with the real CSI driver."""

import hashlib
import os
import subprocess
import sys
import time
from datetime import UTC, datetime

import pytest

from cinderbank.client.files.manifests import DEADLINE_SECONDS, JOB_LABEL
from tests.e2e.test_cluster_bank import LIMIT_SECONDS, bucket, unique, volume_id  # noqa: F401 - a fixture
from tests.e2e.test_pods import in_pod, pod
from tests.e2e.test_pvcs import STORAGE_CLASS, gone_from_cinder, pvc_manifest
from tests.fixtures.cloud import until
from tests.fixtures.cluster_bank import CREATE, administrator, limited_to, team_member
from tests.fixtures.docs import block_under
from tests.fixtures.operator_process import ROOT

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.nightly,
    pytest.mark.alone,
    pytest.mark.pods,
    pytest.mark.usefixtures("shared_nodes"),
]

GET = block_under("docs/files.md", "Get files of a PVC")
BACK_UP = "cinderbank backup --pvc data --wait"
WRITE = """\
cd /data; umask 077; mkdir -p uploads/2026
head -c 100K /dev/urandom > report.pdf
head -c 24M /dev/urandom > uploads/2026/video
head -c 10 /dev/urandom > 'uploads/a b'
sync -f .; find report.pdf uploads -type f -exec sha256sum {} +
"""
"""Only the workload's user can read these files. The video is larger than the buffers of a connection."""
KINDS = "job,pod,pvc,vrs"


def deploy_restricted(site, home):
    namespace = home.body
    namespace["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": "restricted"}
    workload = pod(site.stage, "data")
    identity = {"runAsUser": 1234, "runAsGroup": 1234, "fsGroup": 2000, "runAsNonRoot": True}
    workload["spec"]["securityContext"] = identity | {"seccompProfile": {"type": "RuntimeDefault"}}
    [container] = workload["spec"]["containers"]
    container["securityContext"] = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    home.apply(STORAGE_CLASS, namespace, pvc_manifest("data", "cinder"))
    until(lambda: home.get("serviceaccount", "default"), LIMIT_SECONDS, "the ServiceAccount of the Pod")
    home.apply(workload)


def write_files(home):
    """Return the digest of each file."""
    lines = in_pod(home, "data", WRITE).splitlines()
    return {line.partition("  ")[2]: line.partition("  ")[0] for line in lines}


def digests_in(folder):
    files = (each for each in folder.rglob("*") if each.is_file())
    return {str(each.relative_to(folder)): hashlib.sha256(each.read_bytes()).hexdigest() for each in files}


def inventory(site, home):
    """Return the names of the namespace's objects, of its PersistentVolumes, and of their volumes in Cinder."""
    names = home.run("get", KINDS, "-o", "name").split()
    for each in home.items("pv"):
        if each["spec"].get("claimRef", {}).get("namespace") == home.name:
            names.append(each["metadata"]["name"])
    for each in site.cloud.connection.block_storage.volumes():
        if each.metadata.get("csi.storage.k8s.io/pvc/namespace") == home.name:
            names.append(each.id)
    return sorted(names)


def kill_in_the_middle(team):
    """Kill the command while it writes an archive into a pipe that is read no further."""
    command = [sys.executable, "-m", "cinderbank", "files", "get", "--pvc", "data", "/uploads", "--tar", "-"]
    environment = os.environ | team.variables | {"PYTHONPATH": str(ROOT / "operator")}
    with subprocess.Popen(command, cwd=team.folder, env=environment, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.read(1), "the command has ended without output"
        finally:
            process.kill()


def let_the_deadline_pass(home):
    """The Job must end by itself within 20 minutes. Only that wait is shortened."""
    [job] = home.items("job")
    age = datetime.now(UTC) - datetime.fromisoformat(job["status"]["startTime"])
    assert job["spec"]["activeDeadlineSeconds"] - age.total_seconds() <= DEADLINE_SECONDS
    home.patch("job", job["metadata"]["name"], {"spec": {"activeDeadlineSeconds": int(age.total_seconds()) + 5}})


def test_a_team_gets_an_earlier_file_and_a_killed_command_leaves_nothing(stage, bucket, tmp_path):  # noqa: F811
    site, names = stage.site("b"), unique("files")
    home = site.namespace(*names)
    with administrator(site, tmp_path / "admin", names, {}, **bucket) as admin:
        deploy_restricted(site, home)
        yesterday = write_files(home)
        admin.runs(limited_to(CREATE, names))
        home.wait("bank", "cluster", lambda it: it.get("status", {}).get("bankID"), seconds=LIMIT_SECONDS)
        team = team_member(site, home.name, tmp_path / "team")
        team.runs(BACK_UP)
        last_day = datetime.now(UTC)
        today = write_files(home)
        team.runs(BACK_UP)
        before = inventory(site, home)

        began_at = time.monotonic()
        output = team.runs(GET.replace("yesterday 18:00", f"{last_day:%FT%TZ}"))
        print(f"files get by a team, from a volume of 1 GiB: {time.monotonic() - began_at:.0f} s")
        assert digests_in(team.folder / "found") == yesterday != today
        assert len(yesterday) == 3 and "as user 1234:1234" in output
        until(lambda: inventory(site, home) == before, LIMIT_SECONDS, "the clean-up of the command")

        kill_in_the_middle(team)
        [pvc] = home.items("pvc", f"--selector={JOB_LABEL}")
        temporary_id = volume_id(home, pvc["metadata"]["name"])
        let_the_deadline_pass(home)
        until(lambda: inventory(site, home) == before, LIMIT_SECONDS, "the clean-up by Kubernetes")
        gone_from_cinder(site, temporary_id)

        live = in_pod(home, "data", "sha256sum /data/report.pdf")
        assert live.split()[0] == today["report.pdf"]
