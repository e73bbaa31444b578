"""Scenarios of manual backups of the PVCs `data-db-0` and `wal`, whose policy `db` has hooks."""

from functools import partial

import pytest

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import object_path
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.shop import SimulatedShop

ACCEPTED = "--set hooks=[]"
CORE_KINDS = ("persistentvolumeclaims", "persistentvolumes", "pods", "secrets")
"""What the roles cinderbank-view and cinderbank-edit do not grant."""


def prepare(clock, folder):
    return SimulatedShop(clock, folder)


def _forbid(shop, *plurals):
    def authorize(answer, verb, path, query, body):
        if set(plurals).intersection(path.split("/")):
            raise Forbidden(f"{path} is forbidden", status_code=403)
        return answer(verb, path, query, body)

    shop.kube.answer = partial(authorize, shop.kube.answer)


def _change_policy(shop, name, **spec):
    shop.kube.merge_patch(object_path("VolumeBackupPolicy", "team", name), {"spec": spec})
    shop.site.run(MINUTE)


@pytest.mark.sweep
def test_each_name_of_a_volume_finds_the_hooks(shop):
    volume = shop.team.disks["wal"].volume
    for name in (volume.id, volume.name, f"any --set source.volumeName={volume.name}"):
        assert "lacks the hooks of policy db" in shop.runs(f"backup {name} --dry-run", 1)
        shop.runs(f"backup {name} --dry-run {ACCEPTED}")
    shop.runs(f"backup files {shop.team.disks['mail'].volume.id} --dry-run")


def test_the_roles_of_cinderbank_are_enough_to_find_the_hooks(shop):
    _forbid(shop, *CORE_KINDS)
    assert "lacks the hooks of policy db" in shop.runs("backup --pvc wal --dry-run", 1)
    shop.runs("backup --pvc another --dry-run")


def test_a_policy_without_backups_may_select_any_pvc(shop):
    for raw in shop.site.all("VolumeBackup"):
        shop.kube.drop(object_path(raw["kind"], "team", raw["metadata"]["name"]))
    _forbid(shop, *CORE_KINDS)
    assert "may lack the hooks of policy db" in shop.runs("backup --pvc wal --dry-run", 1)


def test_a_policy_that_selects_a_pvc_by_its_volume_needs_no_backup_yet(shop):
    by_id = {"persistentVolumeClaims": None, "volumeIDs": [shop.team.disks["wal"].volume.id]}
    _change_policy(shop, "db", selector=by_id)
    shop.runs("backup --pvc data-db-0 --dry-run")
    for raw in shop.site.all("VolumeBackup"):
        shop.kube.drop(object_path(raw["kind"], "team", raw["metadata"]["name"]))
    assert "lacks the hooks of policy db" in shop.runs("backup --pvc wal --dry-run", 1)


def test_a_user_who_may_not_list_policies_is_told_so(shop):
    _forbid(shop, "volumebackuppolicies")
    backup = "backup --pvc wal --credentials openstack --wait"
    assert "you may not list VolumeBackupPolicies" in shop.runs(backup, 1)
    shop.runs(f"{backup} {ACCEPTED}")


def test_a_retry_lacks_the_hooks_too(shop):
    shop.fail_jobs(lambda request: True)
    shop.runs("backup --pvc wal --wait", 1)
    shop.fail_jobs(lambda request: False)
    [failed] = [raw["metadata"]["name"] for raw in shop.site.all("VolumeBackup") if raw["status"]["phase"] == "Failed"]
    assert "HooksLeftOut" in shop.runs(f"retry backup/{failed} --wait", 1)
    shop.runs(f"retry backup/{failed} --wait {ACCEPTED}")
