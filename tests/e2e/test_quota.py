"""Several backups in a real project whose quota has space for one."""

import json
import os
import subprocess
import sys

import pytest

from tests.e2e.test_refusals import quota
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import backup

pytestmark = pytest.mark.nightly


@pytest.fixture
def volumes(stage):
    cloud = stage.site("a").cloud
    ids = [cloud.make_blank_volume(f"tight-{number}", 1) for number in range(3)]
    project_id = cloud.connection.current_project_id
    usage = cloud.connection.block_storage.get(f"/os-quota-sets/{project_id}?usage=true").json()["quota_set"]
    with quota(stage, "a", project_id, gigabytes=usage["gigabytes"]["in_use"] + 2):
        yield ids
    for each in ids:
        cloud.delete_volume(each)


def assert_never_refused(statuses):
    assert [each["phase"] for each in statuses] == ["Completed"] * 3
    assert {each.get("lastError", {}).get("reason") for each in statuses} <= {None, "NoTransferSlot"}


def test_the_operator_completes_all(scene, a, volumes):
    for each in volumes:
        scene.at_a.apply(backup(each, source={"volumeID": each}))
    assert_never_refused([scene.at_a.wait_phase("vbk", each, "Completed", seconds=600)["status"] for each in volumes])


def test_one_command_completes_all(stage, volumes, tmp_path):
    bank_file = BankShell(tmp_path, stage.environment, f"tight-{volumes[0]}", "site-a").file
    words = ["backup", *volumes, "--bank", str(bank_file), "--os-cloud", "a", "-o", "json"]
    env = {
        **os.environ,
        "XDG_STATE_HOME": str(tmp_path),
        "KUBECONFIG": os.devnull,
        "PYTHONPATH": str(ROOT / "operator"),
    }
    out = subprocess.check_output([sys.executable, "-m", "cinderbank", *words], env=env, timeout=900)
    assert_never_refused([each["status"] for each in json.loads(out)["items"]])
