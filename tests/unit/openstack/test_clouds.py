"""Tests how clouds.yaml is read."""

from pathlib import Path
from typing import Any, get_args

import pytest
from openstack.config import OpenStackConfig

from cinderbank.errors import InvalidSpec
from cinderbank.openstack.session import AuthType, auth_plugin, parse_cloud

GOOD = """
clouds:
  here:
    auth_type: v3applicationcredential
    auth:
      auth_url: https://keystone.example:5000/v3
      application_credential_id: 0123
      application_credential_secret: "top secret"
      project_id: ~
    region_name: One
    interface: internalURL
    regions: [One, Two]
    block_storage_endpoint_override: https://cinder.example/v3
"""


def entry(text: str) -> bytes:
    return f"clouds: {{here: {text}}}".encode()


AUTH = "auth: {auth_url: 'https://k/v3', username: u, password: p, project_name: x}"


def test_all_values_are_texts_and_secrets_are_not_shown() -> None:
    cloud = parse_cloud(GOOD.encode(), "here")
    assert cloud.auth["application_credential_id"] == "0123"
    assert "project_id" not in cloud.auth
    assert (cloud.region_name, cloud.interface, cloud.verify) == ("One", ["internal"], True)
    assert cloud.endpoint_overrides == {"block-storage": "https://cinder.example/v3"}
    assert "top secret" not in repr(cloud)
    assert auth_plugin(cloud) is not None


@pytest.mark.parametrize(
    ("auth", "auth_type"),
    [
        ("application_credential_id: a, application_credential_secret: b", "v3applicationcredential"),
        ("username: a, password: b, project_name: c", "password"),
        ("token: a, project_id: c", "token"),
        ("token: old, username: a, password: b, project_name: c", "password"),
    ],
)
def test_an_auth_type_that_is_left_out_follows_from_the_rest(auth: str, auth_type: str) -> None:
    cloud = parse_cloud(entry(f"{{auth: {{auth_url: 'https://k/v3', {auth}}}}}"), "here")
    assert cloud.auth_type == auth_type
    assert auth_plugin(cloud) is not None


LOGIN = "username: u, password: p"
DOMAINS = "user_domain_name: D, project_domain_name: D"


@pytest.mark.parametrize(
    "text",
    [
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, project_name: x}}, {DOMAINS}}}",
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, project_name: x, domain_name: D}}}}",
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, project_name: x}}, domain_name: D}}",
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, {DOMAINS}}}, project_name: x}}",
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, {DOMAINS}, project_name: other}}, project_name: x}}",
        f"{{auth: {{auth_url: 'https://k/v3', project_name: x, {DOMAINS}}}, {LOGIN}}}",
        f"{{auth: {{auth_url: 'https://k/v3', {LOGIN}, tenant-name: x, {DOMAINS}}}, password: other}}",
        f"{{auth_url: 'https://k/v3', {LOGIN}, project_name: x, {DOMAINS}}}",
        f"{{auth: {{auth_url: 'https://k/v3', username: &u u, password: p, project_name: x, {DOMAINS}}}, a: *u}}",
        f"{{auth: {{<<: {{{LOGIN}, {DOMAINS}}}, auth_url: 'https://k/v3', project_name: x}}}}",
    ],
)
def test_what_the_sdk_opens_opens_with_the_same_credentials(text: str, tmp_path: Path) -> None:
    file = tmp_path / "clouds.yaml"
    file.write_bytes(entry(text))
    theirs: Any = OpenStackConfig(config_files=[str(file)], load_envvars=False).get_one(cloud="here").get_auth()
    ours: Any = auth_plugin(parse_cloud(file.read_bytes(), "here"))
    assert ours.get_cache_id_elements() == theirs.get_cache_id_elements()
    assert set(ours.get_cache_id_elements().values()) >= {"https://k/v3", "u", "p", "x", "D"}


def test_a_list_of_interfaces_and_the_old_names_of_keys() -> None:
    assert parse_cloud(entry(f"{{{AUTH}, interface: [internal, publicURL]}}"), "here").interface == [
        "internal",
        "public",
    ]
    assert parse_cloud(entry(f"{{{AUTH}, endpoint_type: internalURL}}"), "here").interface == ["internal"]
    assert parse_cloud(entry(f"{{{AUTH}, auth_plugin: v3password}}"), "here").auth_type == "v3password"
    assert parse_cloud(entry(f"{{{AUTH}, regions: [One, Two]}}"), "here").region_name == "One"


_BOMB = b"a: &a [x, x, x, x, x, x, x, x, x, x]\n" + b"".join(
    f"{name}: &{name} [{', '.join([f'*{before}'] * 10)}]\n".encode()
    for before, name in zip("abcde", "bcdef", strict=True)
)


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (b"", "not a mapping"),
        (b"[]", "not a mapping"),
        (b"clouds: {}", "no entry under `clouds`"),
        (b"clouds: {there: {}, elsewhere: {}}", "'here' is not in .*: elsewhere, there"),
        (b"clouds: {here: 1}", "it is not a mapping"),
        (b"clouds:\n  here: {password: top-secret\n  x: [", "not YAML: line 3"),
        (b"\xff\xfe\x00", "clouds.yaml: its encoding is"),
        (b"clouds: " + b"[" * 5000, "nested more than"),
        (b"a: x\nclouds: *a", "line 2: replace it by its value, or quote"),
        (b"a: x\nclouds: &a {here: *a}", "line 2: replace it by its value, or quote"),
        (_BOMB, "more than 50000 values: line 5: replace the aliases"),
        (_BOMB.replace(b"[", b"{<<: [").replace(b"]", b"]}"), "more than 50000 values"),
        (b"clouds: {here: !!python/object/apply:os.system [id]}", "not a mapping"),
        (b"x" * 300_000, "longer than"),
        (entry("{}"), "`auth` is missing"),
        (entry("{auth: {auth_url: [x]}}"), "`auth_url`: Input should be a valid string"),
        (entry("{auth: {username: u}}"), "auth.auth_url is missing"),
        (entry("{profile: p, auth: {username: u}}"), "`profile` is not supported"),
        (entry("{auth: {auth_url: 'file:///etc/passwd'}}"), "`auth_url`: is not a URL"),
        (entry("{auth: {auth_url: 'https://user:word@k/'}}"), "`auth_url`: is not a URL"),
        (entry("{auth: {auth_url: 'https://k/latest#'}}"), "`auth_url`: is not a URL"),
        (entry("{auth: {auth_url: 'https://k/latest?x='}}"), "`auth_url`: is not a URL"),
        (entry("{auth: {auth_url: 'https://k:port/'}}"), "`auth_url`: is not a URL"),
        (entry(f"{{{AUTH}, auth_type: v3oidcdeviceauthz}}"), "`auth_type`: Input should be 'password'"),
        (entry(f"{{{AUTH}, auth_type: v3kerberos}}"), "`auth_type`: Input should be"),
        (entry(f"{{{AUTH}, auth_type: none}}"), "`auth_type`: Input should be"),
        (entry(f"{{{AUTH}, cert: /etc/x}}"), "`cert` names a file"),
        (entry(f"{{{AUTH}, key: /etc/x}}"), "`key` names a file"),
        (entry(f"{{{AUTH}, interface: side}}"), "`interface`: Input should be 'public'"),
        (entry(f"{{{AUTH}, verify: perhaps}}"), "`verify`: Input should be a valid boolean"),
        (entry(f"{{{AUTH}, region_name: [a]}}"), "`region_name`: Input should be a valid string"),
        (entry(f"{{{AUTH}, image_endpoint_override: 'ftp://x'}}"), "`endpoint_overrides.image`: is not a URL"),
    ],
)
def test_what_is_wrong_is_named(content: bytes, says: str) -> None:
    with pytest.raises(InvalidSpec, match=says) as refused:
        parse_cloud(content, "here")
    assert "top-secret" not in refused.value.message


@pytest.mark.parametrize(
    "password",
    ["*top-secret", "!top-secret!1", "!top!secret", "&top-secret *x", "&top-secret x\n      y: &top-secret z"],
)
def test_a_password_that_yaml_takes_for_something_else_is_not_told(password: str) -> None:
    auth = f"auth_url: https://k/v3\n      password: {password}\n      username: u"
    with pytest.raises(InvalidSpec, match="line") as refused:
        parse_cloud(f"clouds:\n  here:\n    auth:\n      {auth}\n".encode(), "here")
    assert "top" not in refused.value.message


@pytest.mark.parametrize(
    ("auth", "missing"),
    [
        ("username: u, project_id: x", "auth.password"),
        ("password: p, project_id: x", "auth.username or auth.user_id"),
        ("username: u, password: p", "auth.project_id or auth.project_name"),
        ("application_credential_id: a", "auth.application_credential_secret"),
    ],
)
def test_a_missing_credential_is_named(auth: str, missing: str) -> None:
    cloud = parse_cloud(entry(f"{{auth: {{auth_url: 'https://k/v3', {auth}}}}}"), "here")
    with pytest.raises(InvalidSpec, match=missing):
        auth_plugin(cloud)


def test_every_type_that_is_offered_can_be_loaded() -> None:
    from keystoneauth1 import loading

    assert set(get_args(AuthType)) <= set(loading.get_available_plugin_names())
