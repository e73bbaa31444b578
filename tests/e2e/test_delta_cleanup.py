"""Delta restores with the Ceph transport leave nothing in Ceph, according to `rbd ls -l` and `rbd trash ls`."""

import json
import os
import signal
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.e2e.test_delta import CONTENT, DATA_OFFSETS, HOLE_OFFSET, LIMIT_SECONDS, BackedUpVolume
from tests.e2e.test_old_cloud import delete, sites  # noqa: F401  a fixture
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, gone_from_cinder
from tests.e2e.test_refusals import quota
from tests.environment.openstack import ceph, zed
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.ceph import write_client_files
from tests.fixtures.cloud import until
from tests.fixtures.gate import Hold
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import backup

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(2400), pytest.mark.alone, pytest.mark.disaster]


def in_ceph(site):
    return ceph.pool_contents(site.stage.test_env, ceph.pool(site.letter))


@pytest.fixture
def data(stage, tmp_path):
    """Afterwards, all new volumes are deleted, the oldest first, and the pool must have nothing new."""
    site = stage.site("a")
    cinder = site.cloud.connection.block_storage
    before = in_ceph(site)
    site.install()
    site.install_persistent_volumes()
    site.allow_replacing_pvcs()
    others = {each.id for each in cinder.volumes()}
    with ExitStack() as at_end:
        yield BackedUpVolume(stage, "Ceph", tmp_path, at_end)
    for volume in sorted(cinder.volumes(), key=lambda each: each.created_at):
        if volume.id in others:
            continue
        if volume.status != "deleting":
            site.cloud.delete_volume(volume.id)
        gone_from_cinder(site, volume.id)
    assert in_ceph(site) <= before


def test_two_rollbacks_and_an_undo(data):
    def current_volume():
        return bound(home, "db")["spec"]["csi"]["volumeHandle"]

    def damage_and_roll_back():
        storage.write_volume(current_volume(), [(DATA_OFFSETS[0], b"damage"), (HOLE_OFFSET, b"damage")])
        damaged = site.volume_sha256(current_volume())
        data.person.runs("rollback", "--pvc=db", "--delta", "--yes")
        assert site.volume_sha256(current_volume()) == data.digest
        return damaged

    site = data.site
    home = data.home
    storage = site.stage.test_env.site("a")
    home.apply(STORAGE_CLASS)
    data.person.runs(
        "restore",
        "backup/data",
        "--to-pvc=db",
        "--set=target.persistentVolumeClaim.volumeMode=Block",
        "--set=target.persistentVolumeClaim.storageClassName=cinder",
        "--yes",
        "--wait",
    )
    first = current_volume()
    home.apply(backup("db", source={"persistentVolumeClaim": {"name": "db"}}))
    home.wait_phase("vbk", "db", "Completed", seconds=LIMIT_SECONDS)
    damage_and_roll_back()
    damaged = damage_and_roll_back()
    data.person.runs("rollback", "--pvc=db", "--undo", "--yes")
    assert site.volume_sha256(current_volume()) == damaged
    statuses = [each["status"] for each in home.items("vrs")]
    assert [each["deltaFrom"] for each in statuses if each.get("deltaUsesSnapshot")] == [first, first]
    home.run("wait", "vrs", "--all", "--for=condition=CleanedUp", f"--timeout={LIMIT_SECONDS}s")
    home.run("delete", "pvc", "db")
    for each in home.items("pv"):
        if each["spec"].get("claimRef", {}).get("namespace") == home.name:
            home.run("delete", "pv", each["metadata"]["name"], "--ignore-not-found", "--wait=false")


def test_a_canceled_restore_and_a_killed_operator(data):
    data.write(*DATA_OFFSETS)
    before = in_ceph(data.site)
    with data.gate.holding(Hold("GET", "chunks/", passing=4)) as hold:
        name = data.start()
        hold.wait()
        assert any("@snapshot-" in each for each in in_ceph(data.site) - before)
        data.home.run("patch", "vrs", name, "--type=merge", "-p", json.dumps({"spec": {"cancel": True}}))
        data.home.wait_phase("vrs", name, "Canceled", seconds=LIMIT_SECONDS)
    assert in_ceph(data.site) <= before

    with data.gate.holding(Hold("GET", "chunks/", passing=4)) as hold:
        name = data.start()
        hold.wait()
        for pid in data.operator.transfers():
            os.kill(pid, signal.SIGKILL)
        data.operator.kill()
    data.operator.start()
    status = data.home.wait_phase("vrs", name, "Completed", seconds=LIMIT_SECONDS)["status"]
    data.operator.kill()
    assert [each["kind"] for each in status["temporaries"]] == ["snapshot"]
    data.operator.start()
    assert data.site.volume_sha256(data.wait(name)["volumeID"]) == data.digest


def test_a_standby_and_its_failover(data):
    data.write(DATA_OFFSETS[0], HOLE_OFFSET)
    data.person.runs("standby", data.volume_id, "--site=site-a", "--delta", "--wait")
    [standby] = data.home.items("vsb")
    [entry] = standby["status"]["volumes"]
    assert entry["deltaFrom"] == data.volume_id and data.site.cloud.volume(entry["volumeID"]).snapshot_id
    status = data.wait(data.start())
    assert status["volumeID"] == entry["volumeID"]
    assert status["standby"]["result"]["stamp"] == entry["content"]["stamp"]
    data.home.run("delete", "vsb", "--all", "--timeout=120s")
    data.switch_to(status)


def local_commands(site, folder):
    """Return a function that runs `backup` or `restore` without Kubernetes, and returns the statuses."""
    write_client_files(site, folder)
    bank_file = BankShell(folder, site.stage.environment, f"delta-{os.urandom(3).hex()}", f"site-{site.letter}").file
    variables = {"XDG_STATE_HOME": str(folder), "PYTHONPATH": str(ROOT / "operator"), "KUBECONFIG": os.devnull}

    def run(verb, *words):
        key = "read" if verb == "backup" else "write"
        command = [sys.executable, "-m", "cinderbank", verb, *words, f"--bank={bank_file}", f"--os-cloud={site.letter}"]
        command += [f"--ceph-conf={folder}/ceph.conf", f"--ceph-keyring={folder}/{key}.keyring"]
        command += [f"--ceph-pool={ceph.pool(site.letter)}", "-o", "json"]
        said = subprocess.check_output(command, env=os.environ | variables, timeout=LIMIT_SECONDS)
        return [each["status"] for each in json.loads(said)["items"]]

    return run


def test_a_command_needs_no_more_quota_than_its_volumes(stage, tmp_path):
    site = stage.site("a")
    run = local_commands(site, tmp_path)
    old_ids = [site.cloud.make_blank_volume(name, 1) for name in ("tight-1", "tight-2")]
    run("backup", *old_ids)
    project_id = site.cloud.connection.current_project_id
    usage = site.cloud.connection.block_storage.get(f"/os-quota-sets/{project_id}?usage=true").json()["quota_set"]
    with quota(stage, "a", project_id, gigabytes=usage["gigabytes"]["in_use"] + 2):
        statuses = run("restore", *old_ids, "--delta", "--yes")
    assert {each["deltaFrom"] for each in statuses} == {*old_ids}
    assert {each.get("deltaUsesSnapshot") for each in statuses} == {True, None}
    for volume_id in (*(each["volumeID"] for each in statuses), *old_ids):
        site.cloud.delete_volume(volume_id)
        gone_from_cinder(site, volume_id)


@pytest.mark.parametrize("letter", ["a", zed.LETTER], ids=["snapshot", "clone on Zed"])
def test_without_kubernetes(sites, tmp_path, letter):  # noqa: F811
    site = sites.site(letter)
    before = in_ceph(site)
    run = local_commands(site, tmp_path)
    old_id = site.make_volume("data", CONTENT)
    digest = site.volume_sha256(old_id)
    run("backup", old_id)
    sites.test_env.site(letter).write_volume(old_id, [(DATA_OFFSETS[0], b"damage"), (HOLE_OFFSET, b"damage")])
    [status] = run("restore", old_id, "--delta", "--name=restored", "--yes")
    new = site.cloud.volume(status["volumeID"])
    assert (status["transport"], status["deltaFrom"], site.volume_sha256(new.id)) == ("Ceph", old_id, digest)
    assert new.source_volume_id == (old_id if letter == zed.LETTER else None)
    until(lambda: not site.cloud.temporaries(), LIMIT_SECONDS, "the deletion of the snapshot")
    run("backup", old_id)
    assert not [*tmp_path.rglob("run.json")], "the next command removes the record of the restore"
    site.cloud.delete_volume(old_id)
    gone_from_cinder(site, old_id)
    delete(site, [new.id])
    assert in_ceph(site) <= before
