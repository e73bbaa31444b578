"""A volume is rolled back and backed up again. Its name then leads to the new volume, and the commands say so."""

import json

import pytest

from tests.e2e.test_servers import typed
from tests.fixtures.cloud import Content


@pytest.mark.nightly
def test_a_name_after_a_rollback(a, scene, tmp_path):
    here, cloud = scene.at_a, a.site.cloud
    old = cloud.make_volume("ledger", Content(size_gib=1, used_mib=1, seed=7))
    typed("cinderbank backup ledger --wait", tmp_path, here)
    cloud.delete_volume(old)
    try:
        typed("cinderbank restore ledger --yes --wait && cinderbank backup ledger --wait", tmp_path, here)
        assert f"replaced volume {old}" in " ".join(
            typed("cinderbank restore ledger --yes --wait", tmp_path, here).split()
        )
    finally:
        restores = json.loads(here.run("get", "vrs", "-o", "json", "--sort-by=.metadata.creationTimestamp"))["items"]
        made = [each["status"] for each in restores if "volumeID" in each["status"]]
        for each in made:
            cloud.delete_volume(each["volumeID"])
    first, second = made
    assert second["source"]["volumeID"] == first["volumeID"]
    assert [each["reason"] for each in second["resolved"]["warnings"]] == ["RestoredVolumeFollowed"]

    here.run("patch", "bank", "main", "--type=merge", "-p", json.dumps({"spec": {"catalog": {"interval": "9m"}}}))
    here.wait("bank", "main", lambda it: it["status"].get("catalog", {}).get("recoveryPoints") == 2, seconds=300)
    here.run("delete", "vbk", "--all")  # the RecoveryPoints alone must tell
    assert f"volume {old} seems to have been replaced" in typed(
        "cinderbank restore --all-volumes --dry-run -o json", tmp_path, here
    )
