"""Every YAML file has the same limits, and a refusal of credentials says what was found without showing a secret."""

import base64
import json
import os
from pathlib import Path

import pytest
import yaml

from cinderbank import cli
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.errors import InvalidSpec
from cinderbank.kube.kubeconfig import Kubeconfig
from cinderbank.openstack.session import auth_plugin, parse_cloud
from tests.fakes.kube_server import WatchedKube, serving


def nine(level):
    return ", ".join([f"*a{level - 1}"] * 9)


BOMBS = {
    "merge keys": "a0: &a0 {k: v}\n" + "".join(f"a{n}: &a{n} {{<<: [{nine(n)}]}}\n" for n in range(1, 12)),
    "a key": "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [{nine(n)}]\n" for n in range(1, 12)) + "lock: {*a11 : 1}\n",
    "a long text": f"a0: &a0 {'x' * 30000}\n" + "".join(f"a{n}: &a{n} [{nine(n)}]\n" for n in range(1, 5)),
    "a chain": "a0: &a0 x\n" + "".join(f"a{n}: &a{n} [[[[[[*a{n - 1}]]]]]]\n" for n in range(1, 100)),
    "a circle": "a: &a [*a]",
    "nesting": "prefix: " + "{a: " * 10000 + "}" * 10000,
}
PLAN = "backup v0 --dry-run"
AUTH = "auth_url: 'http://127.0.0.1:1', username: u, project_id: p"
KUBECONFIG = """\
current-context: a
contexts: [{name: a, context: {cluster: c, user: u, namespace: shop}}]
clusters: [{name: c, cluster: {server: 'https://127.0.0.1:1'}}]
users: [{name: u, user: {token: hunter2}}]
"""


@pytest.mark.parametrize("bomb", BOMBS)
@pytest.mark.parametrize("file", ["bank.yaml", "clouds.yaml", "secure.yaml", "clouds-public.yaml", "kubeconfig"])
def test_aliases_and_nesting_are_limited_in_every_file(bank_file, capsys, file, bomb):
    bank_file.write_text("endpoint: http://127.0.0.1:1\nbucket: bucket\n")
    Path("clouds.yaml").write_text("clouds: {here: {profile: p}}")
    Path(file).write_text(BOMBS[bomb])
    line = "get --kubeconfig kubeconfig" if file == "kubeconfig" else f"{PLAN} --bank bank.yaml"
    assert cli.main(line.split()) == 64
    said = capsys.readouterr().err
    assert file in said and ("nested" if bomb == "nesting" else "alias") in said


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", [KUBECONFIG + "---\n", json.dumps(yaml.safe_load(KUBECONFIG), indent=2)])
def test_a_kubeconfig_as_editors_save_it(bank_file, text, encoding):
    Path("kube").write_text(text, encoding, newline="\r\n")
    assert Kubeconfig("kube").namespace == "shop"


def test_the_files_of_a_kubeconfig_are_merged_and_keep_their_folders(bank_file):
    Path("far").mkdir()
    Path("far/token").write_text("of-the-file\n")
    Path("far/users").write_text("users: [{name: u, user: {tokenFile: token}}]")
    Path("empty").touch()
    Path("kube").write_text(KUBECONFIG)
    configuration = Kubeconfig("missing:empty:far/users:kube").log_in().configuration
    assert configuration.get_api_key_with_prefix("BearerToken") == "Bearer of-the-file"


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        (KUBECONFIG, "", "it is empty"),
        ("current-context: a", "", "no current-context; its contexts are: a"),
        ("current-context: a", "current-context: b", "no context 'b'; its contexts are: a"),
        ("cluster: c,", "cluster: d,", "no cluster 'd'; its clusters are: c"),
        ("server", "sever", "cluster 'c' has no server"),
        ("user: {token: hunter2}", "token: hunter2", "Expected key user in user u"),
        ("hunter2", '"hunter2\\nx"', "has a line break"),
        ("hunter2}}]", "hunter2", "not YAML: line"),
        ("token: hunter2", "tokenFile: gone", "gone"),
        ("token: hunter2", "client-certificate-data: hunter2", "not valid base64"),
        ("token: hunter2", "client-certificate-data: hunter22", "not a matching pair"),
    ],
)
def test_what_is_wrong_with_a_kubeconfig_is_named(bank_file, capsys, old, new, cause):
    Path("kube").write_text(KUBECONFIG.replace(old, new))
    assert cli.main(["get", "--kubeconfig", "kube"]) == 64
    said = capsys.readouterr().err
    assert cause in said and "hunter2" not in said


@pytest.mark.parametrize(
    ("old", "new", "identity"),
    [("user: u,", "user: v,", "unknown user 'v'; the users are: u"), ("token", "tokn", "without credentials")],
)
def test_the_credentials_of_a_kubeconfig_are_described(bank_file, old, new, identity):
    Path("kube").write_text(KUBECONFIG.replace(old, new))
    assert identity in Kubeconfig("kube").log_in().identity


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (
            f"clouds: {{here: {{auth: {{{AUTH}, pasword: hunter2}}}}}}",
            "auth.password is missing; found: .*auth.pasword",
        ),
        (f"clouds: {{here: {{auth: {{{AUTH}, password: ''}}}}}}", r"auth.password \(empty\)"),
        (f"clouds: {{here: {{auth: {{{AUTH}, password: #hunter2\n}}}}}}", "if it begins with #"),
        (f"clouds: {{here: {{auth: {{{AUTH}, password:hunter2: x}}}}}}", "auth.password is missing"),
        (base64.b64encode(b"clouds: {}").decode(), "still in base64"),
        ("[Global]\npassword=hunter2", "cloud.conf"),
    ],
)
def test_what_is_wrong_with_the_secret_of_a_cloud_is_named(content, cause):
    with pytest.raises(InvalidSpec, match=cause) as refused:
        auth_plugin(parse_cloud(content.encode("utf-16"), "here"))
    assert "hunter2" not in refused.value.message


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"AUTH_URL": "http://127.0.0.1:1", "PASSWORD": ""}, "OS_PASSWORD is set, but is empty"),
        ({"AUTH_URL": "http://127.0.0.1:1", "PASWORD": "hunter2"}, "OS_PASWORD is set"),
        ({"PASSWORD": "hunter2", "CLIENT_CONFIG_FILE": os.devnull}, "OS_USERNAME is set, but OS_AUTH_URL is not"),
    ],
)
def test_what_is_wrong_with_an_openrc_is_named(s3, monkeypatch, capsys, variables, cause):
    for name, value in {"USERNAME": "u", **variables}.items():
        monkeypatch.setenv(f"OS_{name}", value)
    assert cli.main([*PLAN.split(), "--bank", "bank.yaml"]) == 64
    said = capsys.readouterr().err
    assert cause in said and "hunter2" not in said


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"\n", "it is empty"),
        (b"-----BEGIN PRIVATE KEY-----\n", "PEM file"),
        (base64.b64encode(bytes(range(32))).decode().encode("utf-16-le"), "its encoding is neither"),
        (base64.b64encode(base64.b64encode(bytes(range(32)))), "base64 twice"),
        (base64.b64encode(bytes(range(16))), "base64 of 16 bytes"),
        (bytes(range(32)) + b"\n", "a line break"),
    ],
)
def test_what_is_in_the_place_of_an_encryption_key_is_named(content, cause):
    with pytest.raises(InvalidSpec, match=cause):
        parse_kek(content, "the key")


def test_a_refusal_of_the_api_server_names_the_context(bank_file, capsys):
    with serving(kube := WatchedKube()) as config:
        kube.refused["shop"] = 401
        Path("kube").write_text(json.dumps(config))
        assert cli.main(["get", "backups", "-n", "shop", "--kubeconfig", "kube"]) != 0
    assert f"(context {config['current-context']!r} of kube " in capsys.readouterr().err


def test_a_bank_file_may_have_aliases_and_a_quoted_number(bank_file):
    bank_file.write_text('<<: {endpoint: "https://s3", bucket: &name db}\nprefix: *name\nconcurrentRequests: "8"\n')
    read = BankFile.read(bank_file)
    assert (read.endpoint, read.prefix, read.concurrent_requests) == ("https://s3", "db", 8)
