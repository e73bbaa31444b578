"""The command finds a cloud where `openstack` does, and never takes another one without a word."""

import json
import os
from pathlib import Path

import pytest
import yaml

from tests.fakes.small_cloud import SmallCloud
from tests.unit.openstack.cloud import PASSWORD, PROJECT

PLAN = "backup v0 --dry-run"


@pytest.fixture
def auth(cloud):
    """That of the cloud. There is no clouds.yaml."""
    Path("clouds.yaml").unlink()
    return cloud.clouds_yaml()["clouds"]["here"]["auth"]


@pytest.fixture
def export(monkeypatch):
    def export(end="", **values):
        for name, value in values.items():
            monkeypatch.setenv(f"OS_{name.upper()}", value + end)

    return export


def write(path, entry, top="clouds", encoding="utf-8", newline="\n"):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(yaml.safe_dump({top: {"here": entry}}), encoding, newline=newline)


def without(auth, key):
    return {name: value for name, value in auth.items() if name != key}


def last_login(cloud):
    return cloud.asked("POST", "/auth/tokens")[-1].json["auth"]


def password_of(cloud):
    return last_login(cloud)["identity"]["password"]["user"]["password"]


@pytest.mark.parametrize("path", ["clouds.yml", ".config/openstack/clouds.yaml"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_in_a_usual_place_as_windows_saves_it(run, cloud, auth, path, encoding):
    write(path, {"auth": auth | {"password": "pä$$ {x} 007"}}, encoding=encoding, newline="\r\n")
    assert f"{cloud.url}/identity/v3, project alpha ({PROJECT}), region One" in run(PLAN).out
    assert password_of(cloud) == "pä$$ {x} 007"


def test_json_with_a_profile_and_a_secure_file_elsewhere(run, cloud, auth):
    entry = {"profile": "here", "auth": without(without(auth, "auth_url"), "password")}
    Path("clouds.json").write_text(json.dumps({"clouds": {"here": entry}}, indent="\t"))
    write(".config/openstack/secure.yaml", {"auth": {"password": PASSWORD}})
    assert "is in no clouds-public.yaml" in run(PLAN, 64).err
    write("clouds-public.yaml", {"auth": {"auth_url": auth["auth_url"]}}, "public-clouds")
    run(PLAN)
    assert password_of(cloud) == PASSWORD


@pytest.mark.parametrize("end", ["", "\r"])
def test_an_openrc_is_enough_for_a_backup(run, cloud, auth, export, end):
    export(end, **without(auth, "user_domain_name"), identity_api_version="3", region_name="One", interface="public")
    assert "Completed" in run("backup v0").out
    assert password_of(cloud) == PASSWORD


def test_an_application_credential_in_variables(run, cloud, auth, export):
    export(auth_url=auth["auth_url"], application_credential_id="id")
    assert "OS_APPLICATION_CREDENTIAL_SECRET is missing" in run(PLAN, 64).err
    export(application_credential_secret="{se}cret")
    run(PLAN)
    assert last_login(cloud)["identity"]["application_credential"] == {"id": "id", "secret": "{se}cret"}


def test_an_openrc_goes_before_a_cloud_that_is_not_named(run, cloud, export):
    with SmallCloud([]) as other:
        export(**other.clouds_yaml()["clouds"]["here"]["auth"] | {"password": "of the other"})
        assert other.url in run(PLAN, 1).out
        assert cloud.tokens == 0
        said = run(f"{PLAN} --os-cloud here")
        assert "OS_AUTH_URL" in said.err and cloud.url in said.out
        assert (other.tokens, password_of(cloud)) == (1, PASSWORD)


def test_the_password_of_one_cloud_is_not_sent_to_another(run, cloud, auth, export):
    write("clouds.yaml", {"auth": without(auth, "password")})
    assert "set OS_PASSWORD" in run(PLAN, 64).err
    export(password="typed")
    run(PLAN)
    assert password_of(cloud) == "typed"
    export(cloud="here", auth_url="http://127.0.0.1:1/v3")
    run(PLAN, 64)
    assert cloud.tokens == 1


def test_variables_choose_region_and_project(run, cloud, auth, export):
    write("clouds.yaml", {"auth": auth, "regions": ["One", "Two"]})
    export(cloud="here", region_name="Two")
    assert "service in region Two" in run(PLAN, 64).err
    export(region_name="Three")
    assert "Three is not a valid region" in run(PLAN, 64).err
    assert cloud.asked("GET", "/volumes/detail") == []
    export(region_name="One", project_name="beta", project_domain_name="Default")
    run(PLAN)
    assert last_login(cloud)["scope"]["project"]["name"] == "beta"
    run(f"{PLAN} --os-cloud here")
    assert last_login(cloud)["scope"]["project"] == {"id": PROJECT}


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"clouds:\n  here:\n    auth:\n      password: !hunter2 x\n", "line 4: a value begins with !"),
        (b"clouds:\n  here:\n    auth: [password: hunter2\n", "not YAML: line"),
        (b"clouds:\n  here:\n    auth: {password: hunter2\xe4}\n", "its encoding is neither UTF-8 nor UTF-16"),
        (b"export OS_AUTH_URL=https://k\nexport OS_PASSWORD=hunter2\n", "this is an openrc"),
        (b"clouds: {here: {auth: hunter2}}", "`auth` is not a mapping"),
        (b"clouds: {here: {auth: {auth_url: 'http://k/{hunter2}'}}}", "cannot use it"),
        (b"clouds: {here: {regions: [{password: hunter2}]}}", "Invalid region"),
        (b"clouds:\n\there: {}\n", "is not YAML: line 2"),
        (b"", "no entry under `clouds`"),
    ],
)
def test_a_broken_file_is_named_and_not_skipped(run, cloud, auth, content, cause, caplog):
    write(".config/openstack/clouds.yaml", {"auth": auth})
    Path("clouds.yaml").write_bytes(content)
    said = run(PLAN, 64).err
    assert cause in said and "clouds.yaml" in said and "hunter2" not in said + caplog.text
    assert cloud.tokens == 0


def test_a_ca_from_the_environment_is_read(run, auth, export):
    export(**auth, cacert=os.path.abspath("ca.pem"))
    assert "ca.pem: No such file" in run(PLAN, 74).err
