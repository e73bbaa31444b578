"""Scenarios in which deleted and ephemeral PVCs compete with live ones for the quota of a recovery."""

import json

import pytest

from cinderbank.kube.paths import namespace_path, pvc_path
from tests.fakes.ceph import configured_cluster
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import COMMAND, DATA, PARENT
from tests.simulation.scenarios.test_recovery_speed import _volume_path
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.recovery_site import DirectJobs
from tests.simulation.support.site import KEYSTONE, SETTINGS

RETIRED = {("shop", "archive"): "old prices", ("team", "cache"): "old orders"}
POLICY, STANDBY = "VolumeBackupPolicy", "VolumeStandby"


def _add_ephemeral(site, name):
    site.add_pvc("shop", name, "scratch", {"app": "ci"})
    pod = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": name, "controller": True}
    site.kube.merge_patch(pvc_path("shop", name), {"metadata": {"ownerReferences": [pod]}})


def prepare(clock, folder):
    site = test_recovery_of_all_namespaces.prepare(clock, folder)
    site.ceph_directory = configured_cluster(folder / "ceph", KEYSTONE).directory
    for key, content in RETIRED.items():
        site.add_pvc(*key, content)
    _add_ephemeral(site, "build")
    site.back_up_all()
    site.before_deletion = clock.now().isoformat()
    for key in (*RETIRED, ("shop", "build")):
        site.kube.remove(pvc_path(*key))
    site.run(MINUTE)
    site.back_up_all()
    return site


def _fail_over(site, volumes=100):
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": volumes, "snapshots": 100, "gigabytes": 1000}


@pytest.mark.sweep
def test_live_pvcs_of_all_namespaces_get_the_quota(site):
    _fail_over(site, volumes=3)
    site.restore("--yes", "--wait", code=1, says=["Every live PVC has", "--skip-retired"])
    site.sync()
    site.restore("--yes", "--wait", "--skip-retired", says=["left out: shop/build, shop/archive, team/cache"])


@pytest.mark.sweep
def test_a_stalled_retired_pvc_hides_no_lost_reservation(site):
    _fail_over(site, volumes=4)
    site.restore("--yes", "--wait", code=1, says=["Every live PVC has"])
    site.kube.remove(_volume_path(site, "logs"))
    assert (
        "Every live PVC has" not in site.restore("--yes", "--wait", code=1, says=["deleted or taken: team/logs"]).text
    )


@pytest.mark.sweep
def test_a_resource_quota_goes_to_live_pvcs(site):
    _fail_over(site)
    site.add_namespace("team")
    quota = {"metadata": {"name": "storage"}, "spec": {"hard": {"requests.storage": "2Gi"}}}
    site.kube.create(f"{namespace_path('team')}/resourcequotas", quota)
    site.plan(says=["need 3 GiB, and its ResourceQuota"])
    site.run(MINUTE)
    done = site.command("restore", "--all-pvcs", "-n", "team", "--yes", "--wait")
    assert done.code == 1 and "have none: team/cache" in done.text, done.text
    site.sync({key: it for key, it in DATA.items() if key[0] == "team"})


@pytest.mark.sweep
def test_retired_pvcs_follow_without_wait_and_ephemeral_ones_by_name(site):
    _fail_over(site)
    site.restore("--yes")
    assert site.restored() == sorted(DATA | RETIRED)
    assert site.command("restore", "--reserve", "--pvc=build", "-n", "shop", "--yes", "--wait").code == 0
    site.sync(DATA | RETIRED | {("shop", "build"): "scratch"})


@pytest.mark.sweep
def test_nothing_is_retired_before_its_deletion(site):
    _fail_over(site)
    assert len(site.plan("--skip-retired")["plan"]) == 3
    assert len(site.plan("--skip-retired", "--as-of", site.before_deletion)["plan"]) == 6


@pytest.mark.sweep
def test_a_namespace_with_a_problem_keeps_its_quota(site):
    _fail_over(site, volumes=3)
    site.kube.put(namespace_path("team"), {"metadata": {"name": "team", "deletionTimestamp": "2027-01-04T12:00:00Z"}})
    site.restore("--yes", "--wait", code=1, says=["only after all others: shop/archive"])
    assert site.restored() == [("shop", "data")]


@pytest.mark.sweep
def test_a_killed_command_keeps_the_order(site):
    _fail_over(site, volumes=3)
    for requests in range(20, 900, 9):
        if site.command(*COMMAND, "--yes", requests=requests):
            break
    assert site.restored() == sorted(DATA | RETIRED)
    site.sync()


@pytest.mark.sweep
def test_a_deleted_namespace_yields_to_the_others(site):
    for path in [it for it in site.kube.objects if "/namespaces/shop" in it]:
        site.kube.drop(path)
    site.run(DAY, may_doze=True)
    site.back_up_all()
    _fail_over(site, volumes=2)
    site.restore("--yes", "--wait", code=1)
    site.sync({key: it for key, it in DATA.items() if key[0] == "team"})


@pytest.mark.sweep
def test_a_running_pod_yields_to_the_others(site):
    _add_ephemeral(site, "busy")
    site.back_up_all()
    _fail_over(site, volumes=3)
    site.restore("--yes", "--wait", code=1)
    assert ("shop", "busy") in site.restored()
    site.sync()


@pytest.mark.sweep
def test_a_deleted_pvc_returns_beside_the_originals(site):
    done = site.command("restore", "--all-pvcs", "-n", "team", "--yes", "--wait")
    assert done.code == 1 and "original" in done.text and "empty" not in done.text, done.text
    site.sync({("team", "cache"): "old orders"})


def _require(holds, violation):
    assert holds, violation


@pytest.mark.sweep
def test_a_standby_serves_live_pvcs_first(site):
    def states():
        site.run(15 * MINUTE)
        return {it["source"]: it["state"] for it in site.get(STANDBY, "shop", "warm")["status"]["volumes"]}

    ceph = {"name": "main", "authURL": KEYSTONE, "namespaces": [site.operator_namespace], "allowHTTP": True}
    ceph["directory"] = str(site.ceph_directory)
    site.settings = SETTINGS | {"CINDERBANK_CEPH_CLUSTERS": json.dumps([ceph])}
    site.job_runner = DirectJobs
    site.job_seconds = 1
    site.require = _require
    site.jobs.clear()
    _fail_over(site, volumes=1)
    site.add_namespace("shop")
    site.run(MINUTE)
    site.create(STANDBY, "shop", "warm", {"site": "site-a"})
    assert states() == {"shop/data": "Current", "shop/archive": "Failed"}
    assert "use --standby never" in site.command(*COMMAND, "--dry-run").text
    assert "use --standby never" not in site.command(*COMMAND, "--dry-run", "--standby=never").text
    site.cloud.quotas[""]["volumes"] = 3
    site.edit(STANDBY, "shop", "warm", selector={"namespaces": ["shop"], "pvcs": ["build"]})
    assert states() == dict.fromkeys(("shop/data", "shop/archive", "shop/build"), "Current")
    site.edit(STANDBY, "shop", "warm", selector=None)
    assert states()["shop/build"] == "Current"


def test_policies_leave_out_ephemeral_volumes(site):
    def is_backed_up():
        return any(
            it["status"]["source"]["volumeID"] == site.volume("shop", "busy").id for it in site.all("VolumeBackup")
        )

    site.edit(PARENT, "", policy={"excludeEphemeral": True})
    _add_ephemeral(site, "busy")
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "ci"}}, "excludeEphemeral": True}
    site.create(POLICY, "shop", "ci", {"schedule": "@daily", "selector": selector, "trigger": "1"})
    site.back_up_all()
    assert not is_backed_up()
    assert [(it["name"], it["reason"]) for it in site.summary["notProtected"]] == [("busy", "Excluded")]
    site.edit(POLICY, "shop", "ci", selector={"excludeEphemeral": None}, trigger="2")
    site.run(3 * MINUTE)
    assert is_backed_up() and site.summary["pvcs"]["protected"] == 4, site.summary
