"""Failures of different kinds. Each test reads what `cinderbank describe` says, and does only that to mend it."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from cinderbank.bank.metadata.keyring import generate_kek
from tests.e2e.conftest import Running
from tests.e2e.test_refusals import quota
from tests.fixtures.bucket import Bucket
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import condition
from tests.fixtures.person import Person
from tests.fixtures.site import RealSites, restore

pytestmark = pytest.mark.nightly
SECONDS = 900


class Reader(Person):
    text = ""
    """What `describe` has said last."""

    def reads(self, name: str, reason: str, *sentences: str) -> None:
        """Wait until the object has this reason and is not cleaning up. Then `describe` must say all of this."""
        word, short = name.split()[0].split("/")
        self.namespace.wait(
            f"volume{word}", short, lambda o: condition(o, "Ready")["reason"] == reason, seconds=SECONDS
        )
        self.text = self.runs("describe", word, short)
        assert re.search(rf"^Problem: +{reason}: .+\nMeaning: .+\nWhat to do: .+\nNext: .+\n\Z", self.text, re.M)
        assert [each for each in sentences if each not in self.text] == []

    def finds(self, pattern: str) -> str:
        return re.findall(pattern, self.text)[0]

    def follows(self, verb: str, *values: object) -> str:
        """Run the command that `describe` has named. The values replace its placeholders; the rest is appended."""
        left = list(values)
        words = shlex.split(self.finds(f"`cinderbank ({verb} [^`]+)`"))
        return self.runs(*[left.pop(0) if word.isupper() else word for word in words], *left)

    def backs_up(self, volume: str) -> str:
        return str(self.items("backup", volume, "--wait")[0]["status"]["backupID"])

    def take_restored(self) -> None:
        [restored] = filter(None, (each["status"].get("volumeID") for each in self.items("get", "restores")))
        self.site.cloud.delete_volume(restored)


@pytest.fixture
def user(a: Running, tmp_path: Path) -> Iterator[Reader]:
    found = Reader(a.site, a.namespace("failures"), tmp_path / "user")
    yield found
    assert a.site.cloud.temporaries() == []
    found.namespace.delete("namespace", found.namespace.name)


@pytest.fixture(scope="module")
def volume(a: Running) -> Iterator[str]:
    found = a.site.make_volume("failures", Content(size_gib=1, used_mib=2))
    yield found
    a.site.cloud.delete_volume(found)


def test_two_volumes_have_the_name(user: Reader, volume: str) -> None:
    twin = user.site.cloud.make_blank_volume("failures", 1)
    user.inits()
    user.runs("backup", "failures", code=1)
    assert volume in user.stderr and twin in user.stderr
    name = user.runs("backup", volume, "--set", "source.volumeName=failures")
    user.reads(name, "VolumeNameAmbiguous", "Several volumes have this name.", volume, twin)
    user.follows("retry", "--set", f"{user.finds('Set `(.+?)` in a new VolumeBackup')}={volume}", "--wait")
    user.site.cloud.delete_volume(twin)


def test_the_volume_is_in_error(user: Reader, volume: str, stage: RealSites) -> None:
    def set_state(state: str) -> None:
        admin = stage.cloud("a-admin").connection.block_storage
        admin.post(f"/volumes/{volume}/action", json={"os-reset_status": {"status": state}}).raise_for_status()

    user.inits()
    set_state("error")
    user.reads(user.runs("backup", volume), "VolumeInError", "The volume has an error status in Cinder.")
    set_state(user.finds(r"an administrator runs `openstack volume set --state (\w+) VOLUME`"))
    user.follows("retry", "--wait")


def test_keystone_refuses_the_credentials(user: Reader, volume: str) -> None:
    user.inits()
    cloud = user.site.cloud
    wrong = cloud.clouds_yaml.replace(cloud.entry["auth"]["application_credential_secret"], "revoked")
    user.namespace.secret("team", {"clouds.yaml": wrong})
    name = user.runs("backup", volume, "--credentials", "team")
    user.reads(name, "AuthenticationFailed", "Keystone refuses the credentials.", f"Secret {user.namespace.name}/team")
    user.follows("init", user.folder / "clouds.yaml")
    user.follows("wait")


def test_the_quota_is_used_up(user: Reader, volume: str, stage: RealSites) -> None:
    with quota(stage, "a", user.site.cloud.connection.current_project_id, snapshots=0):
        assert re.search("PROBLEM +quota .* 0 snapshots", user.inits())
        user.reads(user.runs("backup", volume), "QuotaTooSmall", "snapshots", "Free or raise the quota.")
        assert "QuotaTooSmall" in user.runs("doctor", code=1)
    user.follows("wait")


def test_the_store_refuses_the_keys(user: Reader, volume: str) -> None:
    user.inits()
    user.namespace.secret("main-s3", {"secret-access-key": "rotated"})
    user.reads(user.runs("backup", volume), "BankCredentialsRefused", "The S3 server refuses the access keys.")
    user.follows("init", user.folder / "access-key-id", user.folder / "secret-access-key")
    user.follows("wait")


def test_the_store_does_not_answer(user: Reader, volume: str, stage: RealSites) -> None:
    user.inits("--endpoint", "http://127.0.0.1:9", code=1)
    user.reads(user.runs("backup", volume), "BankUnavailable", "The S3 server does not answer", "127.0.0.1:9")
    user.follows("init", stage.environment["S3_ENDPOINT"])
    user.follows("wait")


def test_the_key_of_the_bank_is_missing(user: Reader, volume: str) -> None:
    key = generate_kek(user.folder / "key")
    user.inits("--bank", "first", "--key-file", user.folder / "key")
    backup_id = user.backs_up(volume)
    user.namespace.apply(user.site.bank("main", prefix=user.namespace.name, credentialsSecretRef={"name": "first-s3"}))
    user.namespace.apply(restore("db", backup_id=backup_id, target={"name": "back"}))
    user.reads("restore/db", "BankKeyMissing", "The bank is encrypted", key.id)
    user.follows("init", user.folder / "key")
    user.follows("wait")
    user.take_restored()


def test_the_volume_type_does_not_exist(user: Reader, volume: str) -> None:
    user.inits()
    target = {"name": "back", "volumeType": "platinum"}
    user.namespace.apply(restore("db", backup_id=user.backs_up(volume), target=target))
    offered = user.site.cloud.volume(volume).volume_type
    user.reads("restore/db", "VolumeTypeNotFound", '"platinum", which does not exist', offered)
    user.follows("retry", "--set", f"{user.finds('Set `(.+?)`')}={offered}", "--wait")
    user.take_restored()


def test_the_store_has_lost_a_chunk(user: Reader, volume: str, stage: RealSites) -> None:
    user.inits()
    backup_id, bucket, prefix = user.backs_up(volume), Bucket(stage.environment), user.namespace.name
    chunk = next(key for key in bucket.keys(prefix) if "/chunks/" in key)
    bucket.client.remove_object(bucket.name, f"{prefix}/{chunk}")
    user.namespace.apply(restore("db", backup_id=backup_id, target={"name": "back"}))
    user.reads("restore/db", "BackupDamaged", "1 of 256 checked chunks are missing", "the lost parts then become zeros")
    user.follows("retry", "--set", user.finds("Or set `(.+?)`"), "--wait")
    assert "Check the file systems" in user.stderr
    user.take_restored()


def test_the_operator_does_not_run(user: Reader, volume: str, a: Running) -> None:
    a.operator.stop()
    try:
        user.site.furnish(user.namespace, prefix=user.namespace.name)
        user.runs("backup", volume, "--timeout", "1s", code=75)
        user.text = user.runs("describe", volume)
        assert "NotSeen: No Pod" in user.text and "Start the operator" in user.text
        assert re.search("PROBLEM +operator", user.runs("doctor", code=1))
    finally:
        a.operator.start()
    user.follows("wait")
