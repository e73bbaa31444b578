"""Scenarios in which a PVC comes back with its request and its reclaim policy, and never with an empty volume."""

import re

import pytest

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.kube.pvc.client import RESIZE_REQUIRED
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.support.clock import HOUR, MINUTE

RUNBOOK = ("--cluster-bank=cluster", "--site=site-a", "--same-run", "--yes", "--wait")
CONFIG = {"resources": {"requests": {"storage": "1500Mi"}}}


def prepare(clock, folder):
    """Besides the usual PVCs there is team/config, with 1500Mi and a retained volume."""
    site = test_recovery_of_all_namespaces.prepare(clock, folder)
    site.add_pvc("team", "config", "settings", **CONFIG)
    _set_policy(site, site.plane.volume_of("config"), "Retain")
    site.back_up_all()
    return site


def _set_policy(site, volume, policy):
    path = persistent_volume_path(volume["metadata"]["name"])
    site.kube.merge_patch(path, {"spec": {"persistentVolumeReclaimPolicy": policy}})


def _runs(site, line, code=0):
    done = site.command(*line.split())
    assert done.code == code, done.text
    return done.text


def _state(site, pvc):
    request = site.kube.get(pvc_path("team", pvc))["spec"]["resources"]["requests"]["storage"]
    return site.volume("team", pvc).content, request, site.plane.volume_of(pvc)["spec"]["persistentVolumeReclaimPolicy"]


def _refusal(site, **spec):
    with pytest.raises(Forbidden) as refusal:
        site.add_pvc("team", "data", **spec)
    return refusal.value.message


def _printed_command(site, **spec):
    return re.search("`cinderbank ([^`]+)`", _refusal(site, **spec))[1]


def _recover(site):
    site.fail_over()
    site.restore(*RUNBOOK, says=["The sync may begin"])


def _reserved_volume(site):
    volumes = site.kube.stored(persistent_volume_path())
    [found] = (it for it in volumes if {"namespace": "team", "name": "data"}.items() <= it["spec"]["claimRef"].items())
    return found


@pytest.mark.sweep
def test_a_recovery_gives_back_each_reclaim_policy(site):
    _recover(site)
    site.add_pvc("team", "config", **CONFIG)
    site.sync()
    assert [_state(site, it) for it in ("config", "data")] == [
        ("settings", "1500Mi", "Retain"),
        ("orders", "1Gi", "Delete"),
    ]
    volume = site.volume("team", "config")
    site.kube.remove(pvc_path("team", "config"))
    site.run(10 * MINUTE)
    assert volume.id in site.cloud.volumes


def test_a_deleted_pvc_comes_back_as_it_was_and_a_copy_gets_the_policy_of_its_class(site):
    site.kube.remove(pvc_path("team", "config"))
    site.run(MINUTE)
    for options in ("", "--to-pvc copy", "--to-pvc larger --size-gib 3"):
        _runs(site, f"restore --pvc config {options} --yes --wait")
    assert _state(site, "config") == ("settings", "1500Mi", "Retain")
    assert _state(site, "copy") == ("settings", "1500Mi", "Delete")
    assert _state(site, "larger") == ("settings", "3Gi", "Delete")


def test_the_populator_gives_back_retain(site):
    site.kube.remove(pvc_path("team", "config"))
    site.run(MINUTE)
    source = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "cluster"}
    site.add_pvc("team", "config", dataSourceRef=source, **CONFIG)
    site.run(5 * MINUTE)
    assert _state(site, "config") == ("settings", "1500Mi", "Retain")


def test_an_enlarged_pvc_is_refused_until_the_printed_command_has_run(site):
    _recover(site)
    _set_policy(site, _reserved_volume(site), "Retain")
    command = _printed_command(site, gib=2)
    assert "2 GiB" in _runs(site, command) and "2 GiB" in _runs(site, command)
    site.add_pvc("team", "data", gib=2)
    site.run(MINUTE)
    assert _state(site, "data") == ("orders", "2Gi", "Retain") and site.volume("team", "data").size_gib == 2
    assert site.plane.volume_of("data")["spec"]["csi"]["volumeAttributes"] == {RESIZE_REQUIRED: "true"}
    assert "has ended" in _runs(site, command, code=64)


def test_a_pvc_with_other_modes_is_refused(site):
    _recover(site)
    for spec in ({"volumeMode": "Block"}, {"accessModes": ["ReadWriteMany"]}):
        assert "cinderbank cancel" not in _refusal(site, **spec)
    site.sync()


@pytest.mark.sweep
def test_no_pvc_gets_an_empty_volume_while_an_operator_that_restarts_extends_one(site):
    _recover(site)
    name = re.search(r"restore/(\S+)", _refusal(site, gib=2))[1]
    site.kube.merge_patch(object_path("VolumeRestore", "team", name), {"spec": {"extendToGiB": 2}})
    delete, refusals = site.kube.delete, []

    def delete_and_apply(path, *arguments, **options):
        delete(path, *arguments, **options)
        if "/persistentvolumes/" in path:
            refusals.append(_refusal(site, gib=1))

    site.kube.delete = delete_and_apply
    for _ in range(12):
        site.run(1)
        site.restart()
    site.run(MINUTE)
    assert len(refusals) == 1 and "being extended" in refusals[0]
    site.add_pvc("team", "data", gib=2)
    site.run(MINUTE)
    assert _state(site, "data") == ("orders", "2Gi", "Delete")


@pytest.mark.sweep
def test_an_extension_without_quota_keeps_the_volume_and_can_be_withdrawn(site):
    _recover(site)
    site.cloud.quotas[""] = {"gigabytes": 50}
    command = _printed_command(site, gib=100)
    assert "VolumeNotExtended" in _runs(site, command, code=1)
    site.run(24 * HOUR, may_doze=True)
    _runs(site, command.replace("--size-gib 100", "--size-gib 1"))
    site.sync()


def test_a_repeated_extension_is_not_failed_by_the_old_quota(site):
    _recover(site)
    site.cloud.quotas[""] = {"gigabytes": 50}
    command = _printed_command(site, gib=100)
    _runs(site, command, code=1)
    site.run(2 * MINUTE)
    site.cloud.quotas[""] = {"gigabytes": 500}
    text = _runs(site, command)
    assert "The operator tries again at" in text and "has 100 GiB" in text


@pytest.mark.sweep
def test_a_pvc_that_grows_starts_one_run(site):
    def sizes():
        backups = (it["status"] for it in site.all("VolumeBackup") if it["metadata"]["namespace"] == "team")
        return [it["source"]["sizeGiB"] for it in backups if it["persistentVolumeClaim"]["name"] == "data"]

    site.plane.enlarge("team", "data", "3Gi")
    site.run(15 * MINUTE)
    assert sizes().count(3) == 1
    site.run(HOUR)
    assert sizes().count(3) == 1
    _recover(site)
    site.add_pvc("team", "data", gib=3)
    site.run(MINUTE)
    assert _state(site, "data") == ("orders", "3Gi", "Delete")


def test_the_plan_warns_of_a_quota_that_will_refuse_the_pvc(site):
    create = site.kube.create

    def admit(path, body):
        if "/persistentvolumeclaims" in path:
            raise Forbidden("exceeded quota: storage, requested: requests.storage=1500Mi", status_code=403)
        return create(path, body)

    site.kube.create = admit
    for options in ("", "--reserve"):
        assert "exceeded quota: storage" in _runs(site, f"restore --pvc config --to-pvc copy {options} --dry-run")


def test_the_plan_warns_of_a_quota_that_has_space_for_only_some_pvcs(site):
    for name in ("data", "config"):
        site.kube.remove(pvc_path("team", name))
    site.run(MINUTE)
    path, key = f"{namespace_path('team')}/resourcequotas/fast", "fast.storageclass.storage.k8s.io/requests.storage"
    for limit, is_exceeded in (("3548Mi", False), ("3547Mi", True)):
        quota = {"spec": {"hard": {key: limit}}, "status": {"used": {key: "1Gi"}}}
        site.kube.put(path, {"metadata": {"name": "fast"}, **quota})
        plan = _runs(site, "restore --pvc data --pvc config --reserve --dry-run")
        assert ("will refuse some PVCs" in plan) == is_exceeded, plan
