"""What `cinderbank init` stores in a namespace: no password, no key of another bank, and the lock of its bank."""

import json
import shlex
from base64 import b64decode, b64encode
from pathlib import Path

import pytest
import yaml

from cinderbank import cli
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path, secret_path
from tests.fakes import kube_server, s3_server
from tests.fakes.backups import back_up, sample
from tests.fakes.locked_site import LockedSite
from tests.fakes.s3_server import BUCKET
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.unit.openstack.cloud import PASSWORD, Reset


class Validating(kube_server.WatchedKube):
    """As with an operator that finds every bank ready at once."""

    def get(self, path):
        found = super().get(path)
        if found and found.get("kind") == BACKUP_BANK:
            seen = {"observedGeneration": found["metadata"]["generation"]}
            ready = {"bankID": "id", "conditions": [{"type": "Ready", "status": "True"}], "catalog": seen}
            self.objects[path]["status"] = seen | ready
        return super().get(path)

    def create(self, path, body):
        return super().create(path, body | {"metadata": body["metadata"] | {"namespace": path.split("/")[-2]}})


class InitTarget:
    def __init__(self, kube, s3, cloud, capsys):
        self.kube, self.s3, self.cloud, self.capsys = kube, s3, cloud, capsys
        self.credentials = cloud.application_credentials.stored

    def runs(self, words, code=0):
        found = cli.main(shlex.split(words))
        said = "".join(self.capsys.readouterr())
        secrets = [PASSWORD, *(each["secret"] for each in self.credentials.values())]
        assert found == code and not any(each in said for each in secrets), said
        return said

    def inits(self, words="", code=0):
        return self.runs(f"init --site b --endpoint {self.s3.url} --bucket {BUCKET} {words}", code)

    def secret(self, name, namespace="default"):
        found = self.kube.get(secret_path(namespace, name))
        return found and {key: b64decode(value) for key, value in found["data"].items()}

    def auth(self, namespace="default", cloud="openstack"):
        return yaml.safe_load(self.secret("openstack", namespace)["clouds.yaml"])["clouds"][cloud]["auth"]

    def has_password(self):
        stored = (value for each in self.kube.objects.values() for value in each.get("data", {}).values())
        return any(PASSWORD.encode() in b64decode(value) for value in stored)

    def spec(self, name="main"):
        return self.kube.get(object_path(BACKUP_BANK, "default", name))["spec"]

    def forget_bank(self):
        del self.kube.objects[object_path(BACKUP_BANK, "default", "main")]


@pytest.fixture
def site(cloud, s3, capsys, monkeypatch):
    with kube_server.serving(kube := Validating()) as config:
        Path("kube").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", "kube")
        monkeypatch.delenv("CINDERBANK_BANK_FILE")
        monkeypatch.setattr("cinderbank.client.cluster.POLL_SECONDS", 0.0)
        yield InitTarget(kube, s3, cloud, capsys)


def write_clouds(site, **changes):
    Path("clouds.yaml").write_text(json.dumps(site.cloud.clouds_yaml(**changes)))


def test_a_password_becomes_one_application_credential(site):
    site.cloud.roles = ("admin", "manager", "member", "creator")
    write_clouds(site, password=PASSWORD)  # outside of `auth` too
    site.inits("--dry-run")
    assert not site.credentials and not site.kube.objects
    for words in ("", "", "--clouds-file clouds.yaml", "--bank second --prefix second --clouds-file clouds.yaml"):
        site.inits(words)
        [made] = site.credentials.values()
        assert site.auth()["application_credential_secret"] == made["secret"]
        assert site.secret("openstack").keys() == {"clouds.yaml"} and not site.has_password()
    assert (made["expires_at"], made["unrestricted"]) == (None, False)
    assert [each["id"] for each in made["roles"]] == ["member", "creator"]


def test_each_namespace_and_cluster_has_its_own_credential(site):
    site.inits()
    site.inits("-n shop")
    in_use = {site.auth(each)["application_credential_id"] for each in ("default", "shop")}
    site.kube.objects.clear()  # another cluster with the same namespace
    site.inits()
    assert site.credentials.keys() == {*in_use, site.auth()["application_credential_id"]} and len(site.credentials) == 3


@pytest.mark.parametrize("has_arrived", [True, False])
def test_a_repeat_finds_the_credential_whose_response_was_lost(site, has_arrived):
    answer_to = site.cloud.answer_to

    def lose(request):
        if request.method != "POST" or not request.path.endswith("/application_credentials"):
            return answer_to(request)
        if has_arrived:
            answer_to(request)
        return Reset()

    site.cloud.answer_to = lose
    site.inits(code=75)
    created = set(site.credentials)
    site.cloud.answer_to = answer_to
    site.inits()
    assert len(created) == has_arrived and created <= site.credentials.keys() == {
        site.auth()["application_credential_id"]
    }
    assert site.secret("openstack").keys() == {"clouds.yaml"}


def test_a_deleted_credential_and_that_of_another_user_are_replaced(site):
    site.inits()
    site.credentials.clear()
    site.inits("--clouds-file clouds.yaml")
    [first] = site.credentials.values()
    site.cloud.user_id = "colleague"
    assert first["name"] in site.inits("--clouds-file clouds.yaml")
    assert site.credentials[site.auth()["application_credential_id"]]["user_id"] == "colleague"
    site.cloud.user_id = "u"
    assert "other credentials" in site.inits("--bank second --prefix second --clouds-file clouds.yaml", 64)
    assert len(site.credentials) == 2


@pytest.mark.parametrize(
    ("limit", "cause"), [({"is_forbidden": True}, "not authorized"), ({"user_limit": 0}, "maximum")]
)
def test_a_cloud_that_forbids_them_needs_the_option(site, limit, cause):
    vars(site.cloud.application_credentials).update(limit)
    said = site.inits(code=66)
    assert "--store-password" in said and cause in said and not site.kube.objects
    site.inits("--store-password")
    assert site.has_password()


def test_the_password_is_not_stored_for_a_cloud_that_does_not_answer(site):
    site.cloud.login = Reset()
    assert "--store-password" in site.inits(code=75) and not site.kube.objects


def test_a_stored_password_is_replaced_and_so_is_that_for_the_nodes(site):
    site.inits("--store-password")
    assert "role edit" in site.inits() and not site.credentials
    site.inits("--clouds-file clouds.yaml --nodes-cloud here")
    assert site.auth(cloud="openstack-nodes")["application_credential_id"] in site.credentials
    assert not site.has_password()


def test_the_credential_of_the_user_is_stored_without_a_leftover_password(site):
    auth = {"application_credential_id": "own", "application_credential_secret": "hush", "password": PASSWORD}
    write_clouds(site, auth=auth | {"auth_url": f"{site.cloud.url}/identity/v3"}, auth_type="v3applicationcredential")
    site.inits()
    assert site.auth()["application_credential_id"] == "own" and not site.credentials and not site.has_password()


def test_a_new_bank_inherits_no_key_and_none_is_deleted(site):
    keys = {name: generate_kek(Path(name)) for name in ("stolen", "second", "third")}
    names = []
    for name in ("stolen", "second", "second", "third"):
        site.inits(f"--prefix {name} --key-file {name}")
        names.append(site.spec()["encryption"]["keySecretRef"]["name"])
        site.forget_bank()
    assert names == ["main-key", "main-key-2", "main-key-2", "main-key-3"]
    assert [[*site.secret(name)] for name in dict.fromkeys(names)] == [[key.id] for key in keys.values()]


def test_neither_another_name_for_the_key_nor_an_entry_that_is_no_key_needs_another_secret(site):
    key = generate_kek(Path("own"))
    site.inits("--key-file own")
    data = site.kube.objects[secret_path("default", "main-key")]["data"]
    data |= {"current.key": data.pop(key.id), "notes": b64encode(b"not a key").decode()}
    site.forget_bank()
    site.inits("--key-file own")
    assert site.spec()["encryption"]["keySecretRef"]["name"] == "main-key"


def test_a_bank_keeps_the_secret_with_its_own_keys(site):
    keys = [generate_kek(Path(name)) for name in ("current", "recovery", "next")]
    back_up(site.s3.store, sample("t"), keks=keys[:2])
    site.inits("--key-file current")
    site.inits("--key-file recovery")
    site.forget_bank()
    site.inits("--key-file next")
    assert site.spec()["encryption"]["keySecretRef"]["name"] == "main-key"
    assert site.secret("main-key").keys() == {key.id for key in keys}


def test_a_lock_that_cannot_be_set_is_not_taken(site):
    locked = LockedSite(VersionedMemoryStore())
    locked.back_up()
    for row in locked.store.list_keys(""):
        site.s3.store.put(row.key, locked.store.get(row.key, 1 << 30))
    said = site.inits("--yes")
    assert "--lock Compliance --lock-days 30" in said and "NOT be locked" in said and "lock" not in site.spec()
    assert "--lock" not in site.inits()  # this site has already written to the bank
    for words in ("--read-only", "--set lock="):
        site.forget_bank()
        assert "--lock" not in site.inits(words)


@pytest.mark.parametrize(
    ("status", "code", "level"), [(403, "InvalidAccessKeyId", "problem"), (503, "SlowDown", "note")]
)
def test_doctor_fails_for_a_refused_key_before_the_operator_has_noticed(site, status, code, level):
    site.inits()
    site.s3.rules.append(s3_server.on(s3_server.error(status, code)))
    cli.main(["doctor", "-o", "json"])
    findings = json.loads(site.capsys.readouterr().out)["findings"]
    assert [each["level"] for each in findings if each["topic"] == "S3 keys"] == [level]


def test_the_new_secrets_stay_out_of_veleros_backups(site):
    site.runs("bank key generate bank.key")
    site.inits("--key-file bank.key")
    secrets = [raw["metadata"] for path, raw in site.kube.objects.items() if "/secrets/" in path]
    excluded = {each["name"] for each in secrets if each.get("labels") == {"velero.io/exclude-from-backup": "true"}}
    assert excluded == {"openstack", "main-s3", "main-key"}
