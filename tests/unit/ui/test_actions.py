"""Tests the VolumeRestore that the restore form describes."""

import pytest

from cinderbank.ui.actions import RestoreForm
from tests.ui.samples import backup_id

BACKUP = {"namespace": "shop", "bank": "main", "site": "paris", "backupID": backup_id("db", 2)}


@pytest.mark.parametrize(("is_practice", "mode"), [(True, "Never"), (False, None)])
def test_only_a_practice_restore_leaves_the_standby_alone(is_practice, mode):
    form = RestoreForm.read({"backup": BACKUP, "credentials": "openstack", "keepStandby": is_practice}, "request")
    assert form.to_spec().get("standby") == mode
