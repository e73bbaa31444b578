"""Tests the VolumeRestore that the restore form describes, and the names that the form suggests."""

import pytest

from cinderbank.ui.actions import BackupToRestore, RestoreForm
from cinderbank.ui.restore_names import suggested_names
from tests.ui.samples import backup_id, bank, made, point, sample
from tests.unit.ui.test_lists import lists

BACKUP = {"namespace": "shop", "bank": "main", "site": "paris", "backupID": backup_id("db", 2)}


@pytest.mark.parametrize(("is_practice", "mode"), [(True, "Never"), (False, None)])
def test_only_a_practice_restore_leaves_the_standby_alone(is_practice, mode):
    form = RestoreForm.read({"backup": BACKUP, "credentials": "openstack", "keepStandby": is_practice}, "request")
    assert form.to_spec().get("standby") == mode


def suggested(site, *objects):
    location = BackupToRestore.read(BACKUP | {"site": site}, "request")
    return suggested_names(lists(bank(), *objects), location)


def restored(phase, **target):
    return sample("VolumeRestore", "earlier", 1, {"target": target}, {"phase": phase})


def test_the_suggested_name_is_one_that_no_volume_has_or_gets():
    db = made("db", 2, pvc="data")
    assert suggested("paris", db) == {"name": "data-restored", "claim": "data-restored"}
    db = made("db", 2)
    assert suggested("paris", db, restored("Failed", name="db-restored"))["name"] == "db-restored"
    assert suggested("paris", db, restored("Transferring", name="db-restored"))["name"] == "db-restored-2"
    assert suggested("paris", db, made("db-restored", 1), made("db-restored-2", 1))["name"] == "db-restored-3"


def test_the_suggested_pvc_is_one_that_no_restore_has_created():
    earlier = restored("Completed", persistentVolumeClaim={"name": "data-restored"})
    assert suggested("paris", made("db", 2, pvc="data"), earlier)["claim"] == "data-restored-2"


def test_a_volume_of_another_site_keeps_its_name_only_the_first_time():
    remote = point("db", 2, site="oslo")
    assert suggested("oslo", remote)["name"] == ""
    assert suggested("oslo", remote, restored("Completed", name="db"))["name"] == "db-restored"
