"""Scenarios of the volumes that a team has given up or restored: who may use them, and which quota they count for."""

from functools import partial

import pytest

from cinderbank.errors import Unavailable
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import CLASSES
from tests.simulation.support.forks import in_fork
from tests.simulation.support.isolation_cases import BACKUP, RESTORE, STANDBY, of_pvc, to_pvc
from tests.simulation.support.isolation_site import TwoTeams

prepare = TwoTeams
OVER_QUOTA = "NamespaceQuotaExceeded"


def _roll_back(site, name="rollback", **spec):
    site.create(RESTORE, "team", name, to_pvc("data", mode="Replace", oldVolume=site.pv_name()) | spec)
    site.run(MINUTE)
    return site.reason(RESTORE, "team", name)


def _grant(site, volume, *, is_backed_up=False, keeps_old_pv=False):
    """Give a volume to the other team, and then delete that team's PVC and its PersistentVolume, which retains it."""
    site.give_away(volume, keeps_old_pv=keeps_old_pv)
    [name] = (it["metadata"]["name"] for it in site.kube.stored(pvc_path("shop")) if "given" in it["metadata"]["name"])
    if is_backed_up:
        site.complete(BACKUP, "gift", of_pvc(name), "shop")
    site.kube.drop(persistent_volume_path(name))
    site.kube.remove(pvc_path("shop", name))
    site.run(15)


def _restored_volume(site):
    site.complete(RESTORE, "copy", to_pvc("copy") | {"onDelete": "Delete"})
    return site.volume("team", "copy")


def _delete_restore(site):
    site.kube.remove(object_path(RESTORE, "team", "copy"))
    site.run(MINUTE)
    assert site.get(RESTORE, "team", "copy") is None


def test_a_volume_that_was_given_away_is_neither_cloned_nor_deleted(site):
    volume = _restored_volume(site)
    site.kube.remove(pvc_path("team", "copy"))
    site.run(10)
    _grant(site, volume)
    site.complete(RESTORE, "delta", to_pvc("delta") | {"deltaFrom": volume.id})
    assert site.volume("team", "delta").copy_of is None
    _delete_restore(site)
    assert volume.id in site.cloud.volumes


@pytest.mark.sweep
def test_a_restore_leaves_a_volume_that_is_given_away_before_it_has_its_pvc(site):
    create = site.kube.create

    def refuse_pvc(path, body):
        if path == pvc_path("team"):
            raise Unavailable("a webhook is down")
        return create(path, body)

    site.kube.create = refuse_pvc
    site.complete(RESTORE, "copy", to_pvc("copy"), phase=None)
    site.run(5 * MINUTE)
    restore = site.get(RESTORE, "team", "copy")
    path = persistent_volume_path(f"restored-{restore['metadata']['uid']}")
    volume_ids = set(site.cloud.volumes)
    site.kube.merge_patch(path, {"spec": {"claimRef": {"namespace": "shop", "name": "gift"}}})
    site.add_pvc("shop", "gift")
    site.run(30 * MINUTE)
    assert site.reason(RESTORE, "team", "copy") == "PersistentVolumeTaken"
    assert site.volume("shop", "gift").id == restore["status"]["volumeID"]
    assert "deletionTimestamp" not in site.kube.get(path)["metadata"]
    assert set(site.cloud.volumes) == volume_ids


@pytest.mark.sweep
def test_a_restore_still_deletes_its_own_volume(site):
    volume = _restored_volume(site)
    _delete_restore(site)
    assert volume.id not in site.cloud.volumes


@pytest.mark.sweep
def test_a_crash_after_deleting_the_persistent_volume_leaks_no_volume(site):
    volume, delete = _restored_volume(site), site.kube.delete

    def delete_and_lose_status(path, *arguments, **options):
        delete(path, *arguments, **options)
        if "/persistentvolumes/" in path:
            site.kube.merge_patch(object_path(RESTORE, "team", "copy"), {"metadata": {"labels": {"edited": "yes"}}})

    site.kube.delete = delete_and_lose_status
    _delete_restore(site)
    assert volume.id not in site.cloud.volumes


@pytest.mark.sweep
def test_an_undo_does_not_take_back_what_another_team_has_backed_up(site):
    retained = site.volume("team", "data")
    _roll_back(site)
    _grant(site, retained, is_backed_up=True, keeps_old_pv=True)
    assert _roll_back(site, "undo", source={"undoRef": {"name": "rollback"}}) == "NothingToUndo"


@pytest.mark.sweep
def test_a_standby_does_not_adopt_what_another_team_has_backed_up(site):
    standby = site.complete(STANDBY, "warm", {"site": "site-a"}, phase=None)
    volume = site.cloud.volumes[standby["status"]["volumes"][0]["volumeID"]]
    site.kube.drop(object_path(STANDBY, "team", "warm"))
    _grant(site, volume, is_backed_up=True)
    gift = volume.content
    site.run(10 * MINUTE)  # until the heartbeat of the old standby is outdated
    standby = site.complete(STANDBY, "warm", {"site": "site-a"}, phase=None)
    assert standby["status"]["volumes"][0]["volumeID"] != volume.id and volume.content == gift


def test_a_backup_of_a_retained_volume_fails_before_it_begins(site):
    retained = site.volume("team", "data")
    _roll_back(site)
    for name, source in {"id": {"volumeID": retained.id}, "name": {"volumeName": retained.name}}.items():
        status = site.complete(BACKUP, name, {"source": source}, phase="Failed")["status"]
        assert site.reason(BACKUP, "team", name) == "VolumeNotFound" and "backupID" not in status, status


@pytest.mark.sweep
def test_a_backup_fails_if_its_volume_is_retained_while_it_waits(site):
    site.faults.lasting["create_snapshot"] = _outage
    site.complete(BACKUP, "late", of_pvc(), phase="Snapshotting")
    _roll_back(site)
    site.faults.lasting.clear()
    site.run(5 * MINUTE)
    assert site.get(BACKUP, "team", "late")["status"]["phase"] == "Failed"
    assert site.reason(BACKUP, "team", "late") == "VolumeNotFound"


def _outage():
    return Unavailable("Cinder is down")


def _limit_gold(site, gold_type="ssd"):
    """The team's backup is of the type ssd. Only the class `gold` has that type, and its quota is 1 GiB."""
    fast = site.kube.get(f"{CLASSES}/fast")
    site.kube.merge_patch(f"{CLASSES}/fast", {"parameters": {"type": "hdd"}})
    gold = {"metadata": {"name": "gold"}, "parameters": fast["parameters"] | {"type": gold_type}}
    site.kube.create(CLASSES, fast | gold)
    quota = {
        "metadata": {"name": "gold"},
        "spec": {"hard": {"gold.storageclass.storage.k8s.io/requests.storage": "1Gi"}},
    }
    site.kube.create(f"{namespace_path('team')}/resourcequotas", quota)


def _restore(site, name, spec=None, **pvc):
    site.complete(RESTORE, name, to_pvc(name, **pvc) | (spec or {}), phase=None)
    return site.reason(RESTORE, "team", name)


def test_the_quota_of_a_class_holds_whichever_class_a_restore_names(site):
    _limit_gold(site)
    assert _restore(site, "charged", storageClassName="gold") == "Restored"
    assert _restore(site, "first", storageClassName="fast") == "Restored"
    assert _restore(site, "second", storageClassName="fast") == OVER_QUOTA
    assert _restore(site, "slow", {"mappings": {"volumeType": {"ssd": "hdd"}}}) == "Restored"


@pytest.mark.sweep
def test_every_kind_of_restore_counts_for_the_class_of_its_volume_type(site):
    def roll_back():
        site.add_pvc("team", "other", "old")
        _restore(site, "other", mode="Replace", oldVolume=site.pv_name(pvc="other"))
        site.kube.drop(persistent_volume_path(site.get(RESTORE, "team", "other")["status"]["swap"]["oldVolume"]))

    def reserve():
        _restore(site, "later", mode="Reserve", storageClassName="gold")
        site.add_pvc("team", "later", "bound")

    def populate():
        site.edit("VolumeBackupPolicy", "team", trigger="now")
        site.run(MINUTE)
        site.kube.remove(pvc_path("team", "data"))
        site.run(30)
        policy = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "cluster"}
        site.add_pvc("team", "data", dataSourceRef=policy)
        site.run(2 * MINUTE)

    def fail_over():
        site.complete(STANDBY, "warm", {"site": "site-a"}, phase=None)
        _restore(site, "taken")
        site.kube.remove(object_path(STANDBY, "team", "warm"))

    def map_class():
        _restore(site, "mapped", {"mappings": {"storageClass": {"fast": "absent"}}})

    def check(fill):
        fill()
        assert all(it["status"]["phase"] == "Completed" for it in site.all(RESTORE) if _is_teams_pvc_restore(it))
        assert _restore(site, "more", {"standby": "Never"}) == OVER_QUOTA, fill.__name__

    _limit_gold(site, "id-of-ssd")
    for each in (roll_back, reserve, populate, fail_over, map_class):
        in_fork(partial(check, each))


def _is_teams_pvc_restore(raw):
    return raw["metadata"]["namespace"] == "team" and "persistentVolumeClaim" in raw["spec"].get("target", {})
