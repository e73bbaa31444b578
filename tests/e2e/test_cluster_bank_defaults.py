"""With the settings of the README's quick start, a requested backup costs no other, and a damaged one protects nothing."""

from datetime import UTC, datetime, timedelta

import pytest
import yaml

from tests.e2e.test_cluster_bank import LIMIT_SECONDS, create_pvc_with_data, unique, volume_id, wait_for_pvcs
from tests.environment import s3
from tests.fixtures.cloud import until
from tests.fixtures.cluster_bank import INSTALL, administrator, limited_to, team_member
from tests.fixtures.docs import blocks, with_openrc
from tests.fixtures.locked_bucket import LockedBucket
from tests.fixtures.namespace import condition

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.nightly,
    pytest.mark.alone,
    pytest.mark.pods,
    pytest.mark.usefixtures("shared_nodes"),
]

RUN_NOW = "cinderbank init --cluster --now"


def completed_backups(home, count):
    """Waits for so many VolumeBackups, and returns their names, the oldest first."""

    def names():
        return sorted(it["metadata"]["name"] for it in home.items("vbk") if it["status"].get("phase") == "Completed")

    until(lambda: len(names()) == count, LIMIT_SECONDS, f"{count} completed backups")
    return names()


def let_the_day_come(admin):
    """Moves the daily run to the next minute."""
    soon = datetime.now(UTC) + timedelta(seconds=75)
    policy = {"schedule": f"{soon.minute} {soon.hour} * * *", "jitter": None}
    admin.home.patch("cbank", "cluster", {"spec": {"policy": policy}})


def delete_a_chunk(bucket):
    """All backups of the unchanged volume need it."""
    objects = bucket.owner.list_objects(bucket.name, recursive=True)
    largest = max((each for each in objects if "/chunks/" in each.object_name), key=lambda each: each.size)
    bucket.owner.remove_object(bucket.name, largest.object_name)


def drill(team, backup):
    manifest = yaml.safe_load(blocks("docs/verification.md", "yaml")[-2])
    assert manifest["spec"]["drill"]
    del manifest["spec"]["cloudCredentialsRef"]
    manifest["spec"]["source"]["backupRef"]["name"] = backup
    team.home.apply(manifest)
    team.runs("cinderbank wait restore/drill-db", code=1)


def test_now_keeps_the_days_backup_and_a_missing_chunk_ends_the_protection(stage, tmp_path):
    as_admin, as_team = blocks("README.md")[3:5]
    log_in, generate_key, init, *wait_and_show = as_admin.removeprefix(INSTALL).splitlines()
    site, names = stage.site("b"), unique("defaults")
    home = site.namespace(*names)
    server = s3.ready_store(stage.test_env, s3.MINIO)
    bucket = LockedBucket(server, has_lock=False)
    variables = {"AWS_ACCESS_KEY_ID": server.keys.access_key, "AWS_SECRET_ACCESS_KEY": server.keys.secret_key}
    variables |= {"S3_ENDPOINT": server.endpoint, "S3_BUCKET": bucket.name, "S3_PREFIX": "production"}
    with administrator(site, tmp_path / "admin", names, {}, **variables) as admin:
        original = create_pvc_with_data(site, home)
        team = team_member(site, home.name, tmp_path / "team")
        with_openrc(admin.folder)
        admin.runs("\n".join([log_in, generate_key, limited_to(init, names), *wait_and_show]))

        let_the_day_come(admin)
        *_, of_the_day = completed_backups(home, 2)
        admin.runs(RUN_NOW)
        *_, newest = completed_backups(home, 3)
        home.wait("vbp", "cluster", lambda it: it["status"]["retention"]["kept"] == 3, seconds=LIMIT_SECONDS)
        assert "deletionTimestamp" not in home.get("vbk", of_the_day)["metadata"]

        delete_a_chunk(bucket)
        drill(team, newest)
        wait_for_pvcs(admin, protected=0, unprotected=1)
        assert condition(admin.home.get("cbank", "cluster"), "Protected")["status"] == "False"
        team.runs("cinderbank get volumes --max-age 26h", code=1)

        admin.runs("\n".join([RUN_NOW, *wait_and_show]))
        wait_for_pvcs(admin, protected=1, unprotected=0)
        team.runs(as_team.splitlines()[-1])
        assert site.volume_sha256(volume_id(home, "copy")) == site.volume_sha256(original)
