"""What `init` gets from a real Keystone and a real bucket: an application credential, and the lock of the bank."""

import json
import os
from base64 import b64decode
from unittest.mock import patch

import pytest
import urllib3
import yaml

from cinderbank.cli import main
from tests.e2e.test_commands import NAME, here, volume_id  # noqa: F401
from tests.environment import s3
from tests.environment.openstack.rest import RestClient
from tests.fixtures.locked_bucket import PREFIX, SITE, LockedBucket

pytestmark = pytest.mark.nightly


class Employee:
    """A new user of the person's project, with a password in the person's clouds.yaml."""

    def __init__(self, person):
        self.person, self.admin = person, person.site.stage.test_env.site(person.site.letter).admin
        self.password, self.project_id = os.urandom(8).hex(), person.site.cloud.connection.current_project_id
        user = {"name": f"employee-{os.urandom(4).hex()}", "password": self.password, "domain_id": "default"}
        self.id = self.admin.identity("POST", "/users", {"user": user})["user"]["id"]
        for name in ("member", "admin"):
            [role] = self.admin.identity("GET", f"/roles?name={name}")["roles"]
            self.admin.identity("PUT", f"/projects/{self.project_id}/users/{self.id}/roles/{role['id']}")
        self.logs_in(project_id=self.project_id)

    def logs_in(self, **scope):
        # Without /v3, as in many openrc files.
        url = self.person.site.cloud.entry["auth"]["auth_url"].rstrip("/").removesuffix("/v3")
        auth = {"auth_url": url, "user_id": self.id, "password": self.password, **scope}
        (self.person.folder / "clouds.yaml").write_text(yaml.safe_dump({"clouds": {"own": {"auth": auth}}}))

    def credentials(self):
        return self.admin.identity("GET", f"/users/{self.id}/application_credentials")["application_credentials"]

    def stored(self):
        secret = self.person.namespace.get("secret", "openstack")
        return secret and {key: b64decode(value).decode() for key, value in secret["data"].items()}


@pytest.fixture
def employee(here):  # noqa: F811
    found = Employee(here)
    yield found
    found.admin.identity("DELETE", f"/users/{found.id}")


def interrupted_before_a_secret_is_patched():
    send = urllib3.PoolManager.urlopen

    def urlopen(pool, method, url, **options):
        if method == "PATCH" and "/secrets/" in url:
            raise KeyboardInterrupt
        return send(pool, method, url, **options)

    return patch.object(urllib3.PoolManager, "urlopen", urlopen)


def test_a_password_becomes_an_application_credential_that_makes_backups(here, employee, volume_id):  # noqa: F811
    here.inits("--dry-run")
    assert not employee.credentials() and not employee.stored()
    with interrupted_before_a_secret_is_patched():
        here.inits(code=130)
    [made] = employee.credentials()
    assert (made["expires_at"], made["unrestricted"], made["project_id"]) == (None, False, employee.project_id)
    assert {each["name"] for each in made["roles"]} == {"member", "reader"}
    for _ in range(2):
        here.inits()
        assert employee.credentials() == [made]
        [content] = employee.stored().values()
        assert made["id"] in content and employee.password not in content + here.stderr
    [backup] = here.items("backup", NAME, "--wait")
    assert backup["status"]["phase"] == "Completed"

    employee.admin.identity("DELETE", f"/users/{employee.id}/application_credentials/{made['id']}")
    here.inits()
    [second] = employee.credentials()
    assert second["id"] in employee.stored()["clouds.yaml"]


def test_a_refusal_of_keystone_names_the_option(here, employee):  # noqa: F811
    """Keystone lets no token of a trust create a credential."""
    trust = {"trustor_user_id": employee.id, "trustee_user_id": employee.id, "project_id": employee.project_id}
    trust |= {"impersonation": False, "roles": [{"name": "member"}]}
    name = employee.admin.identity("GET", f"/users/{employee.id}")["user"]["name"]
    project = employee.admin.identity("GET", f"/projects/{employee.project_id}")["project"]["name"]
    own = RestClient(here.site.stage.test_env.site(here.site.letter).auth_url, name, employee.password, project)
    employee.logs_in(trust_id=own.identity("POST", "/OS-TRUST/trusts", {"trust": trust})["trust"]["id"])
    here.inits(code=66)
    assert "--store-password" in here.stderr and not employee.stored() and not employee.credentials()
    here.inits("--store-password")
    assert employee.password in employee.stored()["clouds.yaml"]


def test_a_second_site_takes_the_lock_of_the_bank(here, stage, tmp_path):  # noqa: F811
    server = s3.ready_store(stage.test_env, s3.MINIO)
    bucket = LockedBucket(server)
    (disk := tmp_path / "disk").write_bytes(b"data" * 1024)

    def options_for(keys):
        (tmp_path / "id").write_text(keys.access_key)
        (tmp_path / "secret").write_text(keys.secret_key)
        files = "--access-key-id-file", tmp_path / "id", "--secret-access-key-file", tmp_path / "secret"
        return "--endpoint", server.endpoint, "--bucket", bucket.name, "--prefix", PREFIX, *files

    def lock_of(name):
        return here.namespace.get("backupbank", name)["spec"].get("lock")

    options = options_for(server.keys)
    first_site = {"endpoint": server.endpoint, "bucket": bucket.name, "prefix": PREFIX, "site": "first"}
    first_site |= {"accessKeyIDFile": "id", "secretAccessKeyFile": "secret", "lock": {"mode": "Governance", "days": 14}}
    (tmp_path / "first.yaml").write_text(json.dumps(first_site))
    assert main(["bank", "import", str(disk), "--name", "web", "--bank", str(tmp_path / "first.yaml")]) == 0

    here.inits(*options, code=1)
    assert "--lock Governance --lock-days 14" in here.stderr and not here.namespace.items("backupbank")
    here.inits(*options, "--read-only")
    assert lock_of("main") is None
    here.inits(*options, "--set", "accessMode=ReadWrite", "--yes")
    assert lock_of("main") == {"mode": "Governance", "days": 14} and "--lock-days 14" in here.stderr

    here.inits(*options_for(bucket.keys(lock=None)), "--bank", "weak", "--site", SITE, "--yes")
    assert lock_of("weak") is None and "NOT be locked" in here.stderr
