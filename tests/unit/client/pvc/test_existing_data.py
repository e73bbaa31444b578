"""Tests when the catalog alone may approve the data of an existing PVC."""

from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.pvc.existing_data import ExistingData, needs_history
from cinderbank.client.run_specs import UserRestoreRequest
from tests.fakes.backups import describe


def test_the_newest_backup_is_not_enough_if_a_tag_may_select_another():
    point = Backup.of(describe(b""))
    data = ExistingData("volume", None, site=point.key.site, snapshot_at=point.at, catalog=[point])
    assert not needs_history(data, UserRestoreRequest())
    assert needs_history(data, UserRestoreRequest(tag=[("before", "upgrade")]))
