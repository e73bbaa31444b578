"""Commands with S3 keys that expire, and with a web identity."""

import json
from base64 import b64decode, b64encode
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path, secret_path
from tests.fakes import kube_server
from tests.fakes.s3_server import BUCKET
from tests.fakes.sts import ROLE, Expiring, Sts, signer
from tests.unit.cli.bank_config.test_file import FILES, ls, no_variables  # noqa: F401

BANK, SECRET = object_path(BACKUP_BANK, "default", "main"), secret_path("default", "main-s3")
pytestmark = pytest.mark.usefixtures("no_variables")


def in_files(name):
    for file, text in (("id", name), ("secret", "hunter2"), ("token", f"{name}-hunter2")):
        Path(file).write_text(text)


def in_profile(name):
    lines = f"aws_access_key_id={name}", "aws_secret_access_key=hunter2", f"aws_session_token={name}-hunter2"
    Path(".aws/credentials").write_text("\n".join(("[default]", *lines)))


@pytest.mark.parametrize(("store", "fields"), [(in_files, FILES + "sessionTokenFile: token\n"), (in_profile, "")])
def test_a_command_goes_on_with_renewed_files(ls, s3, bank_file, store, fields):  # noqa: F811
    bank_file.write_text(s3.bank_file + fields)
    store("old")
    s3.rules.append(Expiring(2, lambda: store("new")))
    ls()
    assert signer(s3.requests[-1]) == ("new", "new-hunter2")


def test_the_job_of_a_command_gets_renewed_keys(run, s3, monkeypatch):
    monkeypatch.setattr("cinderbank.cli.backends.local.RENEWAL_SECONDS", 120)  # a busy machine may stall the command
    in_profile("old")

    def expire_at_the_first_chunk(request):
        if request.method == "PUT" and "/chunks/" in request.key and len(s3.rules) == 1:
            s3.rules.append(Expiring(0, lambda: in_profile("new")))

    s3.rules.append(expire_at_the_first_chunk)
    said = run("backup v0 -o json")
    assert "hunter2" not in said.out + said.err
    chunks = [each for each in s3.requests if each.method == "PUT" and "/chunks/" in each.key]
    # The number of the attempt is in the key of a chunk.
    assert chunks[0].key in {each.key for each in chunks if signer(each)[0] == "new"}


def test_a_web_identity_in_the_bank_file(ls, s3, bank_file):  # noqa: F811
    s3.rules.append(sts := Sts())
    Path("jwt").write_text("hunter2")
    identity = f"webIdentity: {{roleARN: '{ROLE}', tokenFile: jwt, stsEndpoint: '{s3.url}'}}\n"
    bank_file.write_text(s3.bank_file + identity)
    ls()
    assert (signer(s3.requests[-1]), sts.forms[0]["WebIdentityToken"]) == (("key-1", "session-1"), "hunter2")
    bank_file.write_text(s3.bank_file + identity + FILES)
    assert "remove one of them" in ls(code=64)
    bank_file.write_text(s3.bank_file + identity.replace(ROLE, "hunter2"))
    assert "must be an ARN" in ls(code=64)


def test_a_web_identity_in_variables_comes_last_and_no_sts_is_guessed(ls, s3, monkeypatch):  # noqa: F811
    s3.rules.append(Sts())
    Path("jwt").write_text("hunter2")
    monkeypatch.setenv("AWS_ROLE_ARN", ROLE)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "jwt")
    assert "AWS_ENDPOINT_URL_STS" in ls(code=64)
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", s3.url)
    ls()
    assert signer(s3.requests[-1])[0] == "key-1"
    in_profile("stored")
    ls()
    assert signer(s3.requests[-1])[0] == "stored"


class Validating(kube_server.WatchedKube):
    """As with an operator that finds every bank unusable at once, so that `init` ends."""

    def get(self, path):
        found = super().get(path)
        if path == BANK and found:
            self.looks = getattr(self, "looks", 0) + 1
            found["status"] = {"observedGeneration": 1, "looks": self.looks}
        return found

    def page(self, gc, *arguments):
        found = super().page(gc, *arguments)
        return found | {"items": [self.get(BANK)]} if gc.endswith("banks") and found["items"] else found


@pytest.fixture
def kube(s3, monkeypatch):
    with kube_server.serving(found := Validating()) as config:
        Path("kube").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", "kube")
        monkeypatch.delenv("CINDERBANK_BANK_FILE")
        yield found


def put_bank(kube, s3, **access):
    spec = {"site": "a", "s3": {"endpoint": s3.url, "bucket": BUCKET, **access}}
    kube.put(BANK, {"kind": BACKUP_BANK, "metadata": {"namespace": "default", "name": "main"}, "spec": spec})


def test_a_command_goes_on_with_a_renewed_secret(ls, s3, kube):  # noqa: F811
    def in_secret(name):
        entries = {"access-key-id": name, "secret-access-key": "hunter2", "session-token": f"{name}-hunter2"}
        kube.put(SECRET, {"data": {key: b64encode(value.encode()).decode() for key, value in entries.items()}})

    put_bank(kube, s3, credentialsSecretRef={"name": "main-s3"})
    in_secret("old")
    s3.rules.append(Expiring(2, lambda: in_secret("new")))
    ls("--bank", "main")
    assert {signer(each) for each in s3.requests} == {("old", "old-hunter2"), ("new", "new-hunter2")}


def test_a_bank_with_a_role_is_read_with_the_keys_of_the_user(ls, s3, kube):  # noqa: F811
    put_bank(kube, s3, webIdentity={"roleARN": ROLE})
    assert "your own credentials" in ls("--bank", "main", code=64)
    in_profile("own")
    ls("--bank", "main")


@pytest.fixture
def init(cloud, s3, kube, capsys):
    def init(*words):
        kube.objects.pop(BANK, None)  # the fake cannot replace it; the Secrets stay
        cli.main(["init", "--site", "a", "--endpoint", s3.url, "--bucket", BUCKET, *words])
        said = "".join(capsys.readouterr())
        assert "hunter2" not in said and BANK in kube.objects, said
        return said

    return init


@pytest.mark.sweep
def test_init_stores_a_token_with_its_keys_and_removes_it_with_them(init, s3, kube):
    def token():
        return b64decode(kube.objects[SECRET]["data"].get("session-token", "")).decode()

    in_profile("first")
    assert "so they expire" in init()
    assert token() == signer(s3.requests[-1])[1] == "first-hunter2"
    in_files("second")
    files = "--access-key-id-file", "id", "--secret-access-key-file", "secret"
    init(*files, "--session-token-file", "token")
    init()
    assert token() == "second-hunter2"
    in_files("lasting")
    assert "expire" not in init(*files)
    assert "session-token" not in kube.objects[SECRET]["data"] and signer(s3.requests[-1]) == ("lasting", None)


def test_init_needs_no_keys_for_a_role(init, s3, kube):
    init("--set", f"s3.webIdentity.roleARN={ROLE}")
    assert "credentialsSecretRef" not in kube.objects[BANK]["spec"]["s3"]
    assert SECRET not in kube.objects and not s3.requests
