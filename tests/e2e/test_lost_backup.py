"""A backup is deleted from its bank and brought back; its VolumeBackup follows."""

from contextlib import closing

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.e2e.conftest import make_scene
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import condition
from tests.fixtures.site import backup

pytestmark = [pytest.mark.timeout(1200), pytest.mark.nightly]


def test_a_volume_backup_is_ready_only_while_its_bank_has_it(stage, a, b):
    home, s3 = make_scene(stage, a, b, "lost-backup").at_a, stage.environment
    home.run("patch", "bank", "main", "--type=merge", "-p", '{"spec": {"catalog": {"interval": "5s"}}}')
    volume_id = a.site.make_volume("lost", Content(size_gib=1, used_mib=4, seed=28))
    home.apply(backup("lost", source={"volumeID": volume_id}, deletionPolicy="Delete"))
    status = home.wait_phase("vbk", "lost", "Completed", seconds=900)["status"]
    a.site.cloud.delete_volume(volume_id)
    site, backup_id, place = status["site"], status["backupID"], home.get("bank", "main")["spec"]["s3"]
    location = S3Location(s3["S3_ENDPOINT"], place["bucket"], place["prefix"], s3["S3_REGION"], "path")

    def shows(reason):
        return home.wait("vbk", "lost", lambda o: condition(o, "Ready")["reason"] == reason, seconds=120)

    with closing(S3Store(location, S3Credentials(s3["S3_ACCESS_KEY"], s3["S3_SECRET_KEY"]))) as store:
        saved = {row.key: store.get(row.key, row.size_bytes) for row in store.list_keys("") if backup_id in row.key}
        StoredBank(store, site).delete(site, backup_id)
        assert condition(shows("BackupGone"), "Banked")["status"] == "False"
        for key, body in saved.items():
            store.put(key, body)
        store.delete_many([layout.tombstone(site, backup_id)])
        assert "loss" not in shows("Committed")["status"]
        StoredBank(store, site).delete(site, backup_id)
        shows("BackupGone")
    home.delete("vbk", "lost")
    home.wait_gone("vbk", "lost", seconds=120)
