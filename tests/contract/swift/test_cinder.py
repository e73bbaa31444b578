"""Backs up a Cinder volume to Swift, and restores it. It needs the test environment."""

import os
from contextlib import ExitStack

import pytest

from tests.fixtures.cloud import MIB, Content
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSites

pytestmark = pytest.mark.nightly


def test_an_incremental_backup_of_a_volume_is_restored(user, monkeypatch):
    def status(*words):
        [item] = user.json(*words, "--os-cloud", "a")["items"]
        return item["status"]

    monkeypatch.setenv("OS_CLIENT_CONFIG_FILE", "")  # RealSites changes it
    test_env = required_test_env()
    site = RealSites(test_env, own_project=f"swift-{os.urandom(3).hex()}", letters=("a",)).site("a")
    with ExitStack() as stack:
        source = site.make_volume("data", Content(size_gib=1, used_mib=16, seed=1))
        stack.callback(site.cloud.delete_volume, source)
        first = status("backup", "data")
        test_env.site("a").write_volume(source, [(512 * MIB, os.urandom(MIB))])
        second = status("backup", "data")
        assert second["baseBackupID"] == first["backupID"]
        assert 0 < second["progress"]["bytesStored"] < 5 * MIB
        user.run("bank", "delete", first["backupID"], "--yes")
        restored = status("restore", "data", "--yes")["volumeID"]
        stack.callback(site.cloud.delete_volume, restored)
        assert restored != source and site.volume_sha256(restored) == site.volume_sha256(source)
