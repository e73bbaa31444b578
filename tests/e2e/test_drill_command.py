"""`cinderbank drill` for three namespaces of a ClusterBackupBank, on real nodes with the real CSI driver."""

import json

import pytest

from tests.e2e.test_cluster_bank import create_pvc_with_data, unique, wait_for_pvcs
from tests.environment import s3
from tests.fixtures.cloud import GIB
from tests.fixtures.cluster_bank import INSTALL, administrator, limited_to, team_member
from tests.fixtures.docs import blocks, with_openrc
from tests.fixtures.locked_bucket import LockedBucket

pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.nightly,
    pytest.mark.alone,
    pytest.mark.pods,
    pytest.mark.usefixtures("shared_nodes"),
]


def delete_a_chunk(bucket, namespace):
    objects = bucket.owner.list_objects(bucket.name, prefix=f"production/{namespace}/", recursive=True)
    largest = max((each for each in objects if "/chunks/" in each.object_name), key=lambda each: each.size)
    bucket.owner.remove_object(bucket.name, largest.object_name)


def report_of(user, options, code):
    user.runs(f"cinderbank drill {options} -o json > report.json", code=code)
    return json.loads((user.folder / "report.json").read_text())


def test_all_pvcs_are_reported_and_a_missing_chunk_or_backup_fails(stage, tmp_path):
    log_in, generate_key, init, *wait_and_show = blocks("README.md")[3].removeprefix(INSTALL).splitlines()
    site = stage.site("b")
    good, damaged, new = names = unique("good", "damaged", "new")
    server = s3.ready_store(stage.test_env, s3.MINIO)
    bucket = LockedBucket(server, has_lock=False)
    variables = {"AWS_ACCESS_KEY_ID": server.keys.access_key, "AWS_SECRET_ACCESS_KEY": server.keys.secret_key}
    variables |= {"S3_ENDPOINT": server.endpoint, "S3_BUCKET": bucket.name, "S3_PREFIX": "production"}
    with administrator(site, tmp_path / "admin", names, {}, **variables) as admin:
        for name in (good, damaged):
            create_pvc_with_data(site, site.namespace(name))
        with_openrc(admin.folder)
        # The default schedule would back up the new PVC if the test ran at night.
        init = f"{limited_to(init, names)} --set 'policy.schedule=0 0 29 2 *'"
        admin.runs("\n".join([log_in, generate_key, init, *wait_and_show]))
        [backup] = site.namespace(good).items("vbk")
        admin.home.patch("cbank", "cluster", {"spec": {"policy": {"trigger": None}}})  # a new namespace would get it
        create_pvc_with_data(site, site.namespace(new))
        wait_for_pvcs(admin, protected=2, pending=1)
        delete_a_chunk(bucket, damaged)

        report = report_of(admin, "-A", code=1)

        rows = {(row["namespace"], row["claim"]): row for row in report["volumes"]}
        pvcs = {(each["metadata"]["namespace"], each["metadata"]["name"]) for each in admin.home.items("pvc", "-A")}
        assert pvcs <= rows.keys()
        results = {name: (rows[name, "data"]["result"], rows[name, "data"]["reason"]) for name in names}
        assert results == {good: ("Passed", ""), damaged: ("Failed", "DataCorrupt"), new: ("NotTested", "NoBackup")}
        passed = rows[good, "data"]
        assert (passed["backupID"], passed["comparedBytes"]) == (backup["status"]["backupID"], GIB)
        assert passed["snapshotAt"] and passed["durationSeconds"] > 0
        assert not report["passed"]

        # Each cause is enough by itself.
        assert "NoBackup" in admin.runs(f"cinderbank drill -n {new}", code=1)
        assert "NOT PASSED" in admin.runs(f"cinderbank drill -n {damaged}", code=1)

        team = team_member(site, good, tmp_path / "team")
        assert "PASSED (1 passed)" in team.runs("cinderbank drill")
        listed = team.runs("cinderbank get restores").splitlines()
        assert [line.split()[0] for line in listed if "restore/" in line] == ["data", "data"]
        assert not [each for each in site.cloud.temporaries() if "cinderbank-drill-" in str(each)]
