"""With which credentials the operator opens a BackupBank."""

import time
from base64 import b64encode
from contextlib import closing

import pytest

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.config import SettingsError, load_settings
from cinderbank.controllers.context.banks import BankClients
from cinderbank.controllers.context.iam_roles import AllowedRoles
from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import KubeSecrets
from cinderbank.kube.paths import secret_path
from tests.fakes.kube import FakeKube
from tests.fakes.s3_server import BUCKET, serving
from tests.fakes.sts import ROLE, Sts, signer

OTHER_ROLE = f"{ROLE}-of-others"


class OperatorWithCredentials:
    def __init__(self, s3, folder):
        self.s3, self.kube, self.sts = s3, FakeKube(), Sts()
        s3.rules.append(self.sts)
        (folder / "token").write_text("of-the-operator")
        settings = load_settings(
            {
                "CINDERBANK_WEB_IDENTITY_ROLES": f"team={ROLE}, others={OTHER_ROLE}",
                "CINDERBANK_STS_ENDPOINTS": f"{s3.url},{s3.url}/second",
            }
        )
        roles = AllowedRoles(settings.web_identity_roles, settings.sts_endpoints, str(folder / "token"))
        self.banks = BankClients(KubeSecrets(self.kube), 4, folder, roles=roles)

    def signer(self, namespace="team", **s3):
        spec = BackupBankSpec.read({"site": "a", "s3": {"endpoint": self.s3.url, "bucket": BUCKET, **s3}}, "spec")
        self.banks.open(namespace, spec, None).store.get("a", 1)
        return signer(self.s3.requests[-1])


@pytest.fixture
def operator(tmp_path):
    with serving() as s3, closing((found := OperatorWithCredentials(s3, tmp_path)).banks):
        yield found


def test_the_session_token_of_the_secret_is_sent(operator):
    for token in ("first\n", "second", ""):
        entries = {"access-key-id": "id", "secret-access-key": "secret", "session-token": token}
        data = {key: b64encode(value.encode()).decode() for key, value in entries.items()}
        operator.kube.put(secret_path("team", "s3"), {"data": data})
        assert operator.signer(credentialsSecretRef={"name": "s3"}) == ("id", token.strip() or None)


def test_a_secret_from_files_that_windows_has_saved(operator):
    def sign(key_id):
        entries = {"access-key-id": key_id, "secret-access-key": "secret\r\n".encode("utf-16")}
        data = {key: b64encode(value).decode() for key, value in entries.items()}
        operator.kube.put(secret_path("team", "s3"), {"data": data})
        return operator.signer(credentialsSecretRef={"name": "s3"})

    assert sign("id\r\n".encode("utf-8-sig")) == sign("id".encode("utf-16")) == ("id", None)
    with pytest.raises(InvalidSpec, match="team/s3, access-key-id: its encoding"):
        sign("id".encode("utf-16-le"))


def test_an_allowed_role_is_assumed_in_the_name_of_the_namespace(operator):
    assert operator.signer(webIdentity={"roleARN": ROLE}) == ("key-1", "session-1")
    assert operator.sts.forms[0]["RoleSessionName"] == "cinderbank-team"
    operator.signer(webIdentity={"roleARN": ROLE, "stsEndpoint": f"{operator.s3.url}/second/"})
    assert [each.path for each in operator.s3.requests if each.method == "POST"] == ["/", "/second"]


@pytest.mark.parametrize(
    ("namespace", "role", "sts_path"),
    [("team", OTHER_ROLE, ""), ("tea", ROLE, ""), ("team", ROLE[:-1], ""), ("team", ROLE, "/third")],
)
def test_the_token_is_used_only_as_the_administrator_allows(operator, namespace, role, sts_path):
    with pytest.raises(InvalidSpec, match="administrator") as caught:
        operator.signer(namespace, webIdentity={"roleARN": role, "stsEndpoint": operator.s3.url + sts_path})
    assert (caught.value.reason, operator.s3.requests) == ("WebIdentityNotAllowed", [])


def test_by_default_no_role_is_allowed(operator, tmp_path):
    operator.banks = BankClients(KubeSecrets(operator.kube), 4, tmp_path)
    with pytest.raises(InvalidSpec, match="may not use"):
        operator.signer(webIdentity={"roleARN": ROLE})


@pytest.mark.parametrize("s3", [{}, {"credentialsSecretRef": {"name": "s3"}, "webIdentity": {"roleARN": ROLE}}])
def test_a_bank_has_a_secret_or_a_role(operator, s3):
    with pytest.raises(InvalidSpec, match="exactly one"):
        operator.signer(**s3)


@pytest.mark.parametrize("value", [ROLE, f"*={ROLE}", "team=*"])
def test_a_role_is_allowed_only_by_its_name_and_for_one_namespace(value):
    with pytest.raises(SettingsError, match="NAMESPACE=ARN"):
        load_settings({"CINDERBANK_WEB_IDENTITY_ROLES": value})


def test_only_a_secret_of_the_shared_namespace_is_reused_and_only_for_a_second(monkeypatch):
    kube, now = FakeKube(), [0.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    secrets = KubeSecrets(kube, shared_namespace="system")

    def write_and_read(namespace, value):
        kube.put(secret_path(namespace, "s3"), {"metadata": {"name": "s3"}, "data": {"key": b64encode(value).decode()}})
        return secrets.find(namespace, "s3").data["key"]

    assert secrets.find("system", "s3") is None
    assert [write_and_read("system", each) for each in (b"old", b"new")] == [b"old", b"old"]
    assert [write_and_read("team", each) for each in (b"first", b"second")] == [b"first", b"second"]
    now[0] = 1.1
    assert secrets.find("system", "s3").data["key"] == b"new"
