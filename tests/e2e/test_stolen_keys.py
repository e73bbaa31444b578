"""An attacker destroys a locked bank: the commands of docs/stolen-keys.md restore every backup at site B."""

import hashlib
import json
import re
from datetime import UTC, datetime

import pytest

from cinderbank.bank.format.crypto import encode_kek
from tests.contract.bank.conftest import ready
from tests.environment import s3 as env_s3
from tests.fakes.backups import SITE
from tests.fakes.locked_site import DAY, KEK, LOCK
from tests.fixtures.cloud import Content, until
from tests.fixtures.docs import blocks, cli_program, shell
from tests.fixtures.locked_bucket import PREFIX, LockedBucket, aged_bank
from tests.fixtures.person import Person

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3600)]
GIB = 1 << 30


def is_locked(status):
    return datetime.fromisoformat(status["lockedUntil"]) > datetime.now(UTC) + LOCK.days * DAY


def back_up_by_the_operator(here, bucket, keys, volume_id, more):
    """A policy makes two backups with a copy each, under the printed permissions. Returns their ids."""
    copies = LockedBucket(bucket.server)
    for name, place, its_keys in (("copies", copies, copies.keys()), ("main", bucket, keys)):
        (here.folder / "access-key-id").write_text(its_keys.access_key)
        (here.folder / "secret-access-key").write_text(its_keys.secret_key)
        words = ["--bank", name, "--endpoint", place.server.endpoint, "--bucket", place.name, "--prefix", PREFIX, *more]
        words += ["--lock", "compliance", "--lock-days", LOCK.days, "--set", "catalog.interval=2s"]
        here.inits(*words, code=1)
        assert "Nobody can end or shorten" in here.stderr and here.namespace.get("bank", name) is None
        here.inits(*words, "--yes")
    assert "cannot destroy a backup" in " ".join(here.runs("doctor").split())
    here.runs("schedule", volume_id, "--now", "--yes")
    until(lambda: here.items("get", "backups"), 120, "the run of the policy")
    made = [
        *here.items("wait", here.items("get", "backups")[0]["metadata"]["name"]),
        *here.items("backup", volume_id, "--wait"),
    ]
    assert all(is_locked(each["status"]) for each in made) and made[1]["status"]["progress"]["bytesReused"]

    here.namespace.patch("bank", "main", {"spec": {"copyTo": {"name": "copies"}}})

    def copied():
        return json.loads(here.runs("bank", "list", "--bank", "copies", "--volume", volume_id, "-o", "json"))["backups"]

    until(lambda: len(copied()) == 2, 900, "the copies")
    assert all(map(is_locked, copied()))
    for name in ("main", "copies"):
        here.runs("bank", "check", made[1]["status"]["backupID"], "--bank", name, "--level", "full")
    return [each["status"]["backupID"] for each in made]


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
@pytest.mark.parametrize("name", [env_s3.MINIO, env_s3.RADOSGW])
def test_the_runbook_as_written(a, b, name, is_encrypted, tmp_path):
    bucket, keys, site, young = aged_bank(
        ready(name), chunks=1020, old=8, young=3, is_encrypted=is_encrypted, seconds=45
    )
    here = Person(a.site, a.namespace("stolen"), tmp_path / "a")
    there = Person(b.site, b.namespace(here.namespace.name), tmp_path / "b")
    (key_file := tmp_path / "key").write_bytes(encode_kek(KEK))
    volume_id = a.site.make_volume("db", Content(size_gib=1, used_mib=9))
    wanted = {each: hashlib.sha256(site.contents[each].ljust(GIB, b"\0")).hexdigest() for each in young}
    made = back_up_by_the_operator(here, bucket, keys, volume_id, ["--key-file", key_file] * is_encrypted)
    wanted |= dict.fromkeys(made, a.site.volume_sha256(volume_id))
    a.site.cloud.delete_volume(volume_id)
    for each in ("main", "copies"):
        here.namespace.delete("bank", each)

    bucket.ravage(keys)
    bucket.ravage()

    reader, program, new = bucket.keys("--read-only"), cli_program(there.folder), LockedBucket(bucket.server)
    (there.folder / "new-id").write_text(new.server.keys.access_key)
    (there.folder / "new-secret").write_text(new.server.keys.secret_key)
    variables = {
        "KUBECONFIG": str(there.kubeconfig),
        "AWS_ACCESS_KEY_ID": reader.access_key,
        "AWS_SECRET_ACCESS_KEY": reader.secret_key,
        "S3_ENDPOINT": bucket.server.endpoint,
        "S3_BUCKET": bucket.name,
        "S3_PREFIX": PREFIX,
        "KEY_FILE": str(key_file) * is_encrypted,
        "NAMESPACE": there.namespace.name,
        "SITE": SITE,
        "NEW_BUCKET": new.name,
        "BACKUP_IDS": made[1],
    }
    first, *rest = blocks("docs/stolen-keys.md")
    for block in rest:
        said = shell(first + block, there.folder, program, **variables)
        if found := re.search(r"intact with --bucket-time (\S+):", said):
            variables["AT"] = found[1]
    assert {each["status"]["resolved"]["backupID"] for each in there.items("get", "restores")} == {young[-1], made[-1]}
    there.runs("restore", *young[:-1], made[0], "--bank", "before", "--yes", "--wait")

    found = {}
    for each in (it["status"] for it in there.items("get", "restores")):
        found[each["resolved"]["backupID"]] = b.site.volume_sha256(each["volumeID"])
        b.site.cloud.delete_volume(each["volumeID"])
    assert found == wanted
    assert all(is_locked(each["status"]) for each in there.namespace.items("recoverypoints"))
    there.runs("bank", "check", "--level", "full", "--bank", there.folder / "new.yaml")
    there.namespace.delete("bank", "before")
