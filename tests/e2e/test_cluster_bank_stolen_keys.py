"""The secrets of an undamaged ClusterBackupBank are stolen: the commands of docs/stolen-keys.md resume its backups."""

import json
import shutil
from base64 import b64decode, b64encode
from contextlib import ExitStack

import pytest
import yaml

from tests.e2e.test_cluster_bank import (
    LIMIT_SECONDS,
    RESTORE,
    bucket,  # noqa: F401
    create_pvc_with_data,
    first_backup,
    unique,
    volume_id,
)
from tests.environment import apt, s3
from tests.fixtures.cloud import until
from tests.fixtures.cluster_bank import CHECK, CREATE, administrator, limited_to, team_member
from tests.fixtures.docs import blocks
from tests.fixtures.locked_bucket import LockedBucket
from tests.fixtures.namespace import condition

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.timeout(3600),
    pytest.mark.alone,
    pytest.mark.pods,
    pytest.mark.usefixtures("shared_nodes"),
]

OPEN, HISTORY, _RESTORE_DAMAGED, GENERATE_KEY, DESCRIBE_BANK, RESCUE = blocks("docs/stolen-keys.md")
LIST_BANKS, SELECT_ALL, REPLACE_CREDENTIALS, SAVE, RECREATE, START_RUN, DELETE_OLD = blocks("docs/stolen-keys.md", "sh")
[COPY_OFFSITE] = (each for each in blocks("docs/copies.md", "sh") if "$OFFSITE_BUCKET" in each)
PACKAGES = {"jq": "jq", "aws": "awscli"}


def revoke_credentials(admin):
    """Give the operator an access key that the store does not know, as after a revocation."""
    admin.home.patch("secret", "cluster-s3", {"data": {"access-key-id": b64encode(b"revoked").decode()}})
    admin.home.wait("cbank", "cluster", lambda it: condition(it, "Ready")["status"] == "False", seconds=LIMIT_SECONDS)


def read_only_credentials(admin, server):
    """The variables of new credentials under the policy that step 1 prints."""
    keys = s3.restricted_keys(server, json.loads(admin.runs(f"{OPEN.rstrip()} 2>/dev/null")))
    return {"AWS_ACCESS_KEY_ID": keys.access_key, "AWS_SECRET_ACCESS_KEY": keys.secret_key}


def copy_offsite(admin, home, bucket_name):
    admin.runs(COPY_OFFSITE, OFFSITE_BUCKET=bucket_name)
    admin.runs(f"kubectl -n {home.name} wait bank/cluster --for=condition=Copied --timeout=10m")


def completed_ids(home):
    statuses = [each.get("status", {}) for each in home.items("vbk")]
    return {each["backupID"] for each in statuses if each.get("phase") == "Completed"}


def gone_ids(home):
    statuses = [each["status"] for each in home.items("vbk")]
    return {each["backupID"] for each in statuses if each.get("loss", {}).get("reason") == "BackupGone"}


def next_backup_id(home, earlier):
    until(lambda: completed_ids(home) - earlier, LIMIT_SECONDS, "a new backup")
    [found] = completed_ids(home) - earlier
    return found


def listed_ids(admin, bank):
    printed = admin.runs(f"cinderbank bank list --bank '{bank}' -o json 2>/dev/null")
    return {each["backupID"] for each in json.loads(printed)["backups"]}


def test_backups_resume_after_stolen_credentials_and_then_after_a_stolen_key(stage, bucket, tmp_path):  # noqa: F811
    apt.ensure(stage.test_env, [package for program, package in PACKAGES.items() if not shutil.which(program)])
    site, names = stage.site("b"), unique("stolen")
    home, server = site.namespace(*names), s3.ready_store(stage.test_env, s3.MINIO)
    new_bucket, old_offsite, new_offsite = (LockedBucket(server).name for _ in range(3))
    variables = bucket | {"SITE": "site-a", "NEW_BUCKET": new_bucket, "KEY_FILE": "bank.key"}
    with administrator(site, tmp_path / "admin", names, {}, **variables) as admin, ExitStack() as at_end:
        at_end.callback(admin.home.run, "delete", "cbank", "offsite", "--ignore-not-found", "--wait=false")
        original = create_pvc_with_data(site, home)
        admin.runs(limited_to(CREATE, names))
        admin.runs(CHECK)
        first = first_backup(home)["status"]["backupID"]
        # The default policy keeps one backup for each day, and both are needed below.
        admin.runs("cinderbank init --cluster --set policy.retention.keepLast=2")
        (admin.folder / "new-id").write_text(server.keys.access_key)
        (admin.folder / "new-secret").write_text(server.keys.secret_key)

        reader = read_only_credentials(admin, server)
        folders = admin.runs(LIST_BANKS, AWS_EC2_METADATA_DISABLED="true", **reader)
        assert folders.split() == [f"production/{home.name}/"]

        def in_old_bank(block):
            printed = admin.runs(OPEN + block, S3_PREFIX=f"production/{home.name}", **reader)
            assert "AccessDenied" not in printed
            return printed

        revoke_credentials(admin)
        assert "Exit code" not in in_old_bank(HISTORY)
        admin.runs(REPLACE_CREDENTIALS)
        admin.runs("cinderbank init --cluster --now")
        old_ids = {first, next_backup_id(home, {first})}
        copy_offsite(admin, home, old_offsite)

        revoke_credentials(admin)
        admin.runs(GENERATE_KEY)
        in_old_bank(DESCRIBE_BANK)
        in_old_bank(SELECT_ALL + RESCUE)
        admin.runs(SAVE)
        admin.runs("kubectl delete cbank offsite")
        admin.runs(limited_to(RECREATE, names))
        assert len(home.items("vbk")) == len(old_ids), "a run began before the administrator could set the selectors"
        admin.runs(START_RUN)
        newest = next_backup_id(home, old_ids)
        until(lambda: gone_ids(home) == old_ids, 3 * LIMIT_SECONDS, "the loss of the old bank's VolumeBackups")
        admin.runs(DELETE_OLD)
        assert completed_ids(home) == {newest}
        copy_offsite(admin, home, new_offsite)

        [saved_key] = yaml.safe_load((admin.folder / "old-keys.yaml").read_text())["data"].values()
        (admin.folder / "saved.key").write_bytes(b64decode(saved_key))
        for old_bucket in (bucket["S3_BUCKET"], old_offsite):
            url = f"s3://{old_bucket}/production/{home.name}?endpoint={server.endpoint}"
            assert listed_ids(admin, f"{url}&keyFiles=saved.key") == old_ids
        new_banks = {
            f"{new_bucket}/current": {newest},
            f"{new_offsite}/current": {newest},
            f"{new_bucket}/rescued/production": old_ids,
        }
        for location, wanted in new_banks.items():
            url = f"s3://{location}/{home.name}?endpoint={server.endpoint}"
            assert listed_ids(admin, f"{url}&keyFiles=new.key") == wanted
            refusal = admin.runs(f"! cinderbank bank check --level full --bank '{url}&keyFiles=bank.key'")
            assert f"0 ok, 0 damaged, {len(wanted)} could not be checked" in refusal and "bank key add" in refusal

        team_member(site, home.name, tmp_path / "team").runs(RESTORE)
        assert site.volume_sha256(volume_id(home, "copy")) == site.volume_sha256(original)
