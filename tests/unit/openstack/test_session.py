"""Tests connections to a cloud: log-in, endpoints, regions and certificates."""

import json
import logging
import threading
import tracemalloc
from collections.abc import Callable
from pathlib import Path

import pytest
from requests import Response

from cinderbank.errors import AuthRefused, Forbidden, InvalidSpec, Unavailable
from cinderbank.facts import ImageId
from cinderbank.openstack import cinder as cinder_module
from cinderbank.openstack import http
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.session import (
    MAX_PARSED_BYTES,
    MAX_TOTAL_PARSED_BYTES,
    SMALL_RESPONSE_BYTES,
    _ResponseBudget,
    estimate_parsed_bytes,
)
from tests.unit.openstack.cloud import PASSWORD, Answer, ScriptedCloud, Silence
from tests.unit.openstack.conftest import Connect

IMAGE = ImageId("aaaaaaaa-1111-4222-8333-444444444444")


def test_it_says_who_calls_and_keeps_no_cookie(cloud: ScriptedCloud, connect_to: Connect) -> None:
    connection = connect_to()
    cloud.cinder("GET", "/types", Answer(body={"volume_types": []}, headers={"Set-Cookie": "a=b; Path=/"}))
    for _ in range(2):
        assert OpenStackCinder(connection).volume_types() == []
    request = cloud.asked("GET", "/types")[-1]
    assert request.headers["User-Agent"].startswith("cinderbank")
    assert "Cookie" not in request.headers


def test_nothing_of_the_environment_is_read(
    cloud: ScriptedCloud, connect_to: Connect, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    secure = tmp_path / "secure.yaml"
    secure.write_text("clouds: {here: {auth: {password: another}}}")
    monkeypatch.setenv("OS_CLIENT_SECURE_FILE", str(secure))
    monkeypatch.setenv("OS_USERNAME", "somebody")
    monkeypatch.setenv("OS_AUTH_URL", "http://127.0.0.1:1/")
    monkeypatch.chdir(tmp_path)
    connect_to()
    user = cloud.asked("POST", "/auth/tokens")[0].json["auth"]["identity"]["password"]["user"]
    assert (user["name"], user["password"]) == ("member", PASSWORD)


def test_a_vendor_hook_is_not_run(connect_to: Connect) -> None:
    connect_to(vendor_hook="antigravity:nothing", profile="http://127.0.0.1:1/", cache={"class": "x"})


def test_a_call_of_the_sdk_itself_is_not_sent_again_either(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.glance("PUT", "/images/x/file", Answer(503, {}))
    assert connect_to().image.put("/images/x/file", data=b"1").status_code == 503
    assert len(cloud.asked("PUT", "/file")) == 1


def test_wrong_credentials(cloud: ScriptedCloud, connect_to: Connect) -> None:
    text = f"The request you have made requires authentication. password={PASSWORD}"
    cloud.login = Answer(401, {"error": {"code": 401, "message": text}})
    with pytest.raises(AuthRefused) as refused:
        connect_to()
    assert refused.value.status_code == 401
    assert "requires authentication" in refused.value.message
    assert "access rules" not in refused.value.message
    assert PASSWORD not in refused.value.message


def test_a_keystone_that_is_silent(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.login = Silence()
    with pytest.raises(Unavailable, match="timed out"):
        connect_to(read_seconds=0.2)


def test_a_keystone_that_is_not_there(connect_to: Connect) -> None:
    auth = {"auth_url": "http://127.0.0.1:1/v3", "username": "a", "password": "b", "project_id": "c"}
    with pytest.raises(
        Unavailable, match=r"auth_url of clouds.yaml\): no connection to 127\.0\.0\.1:1: Connection refused$"
    ):
        connect_to(auth=auth)


def test_an_answer_of_keystone_without_end_is_not_read_to_its_end(
    cloud: ScriptedCloud, connect_to: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cinderbank.openstack.session.MAX_RESPONSE_BYTES", 100_000)
    cloud.login = Answer(201, b"x" * 200_000)
    with pytest.raises(Unavailable, match="longer than 100000 bytes"):
        connect_to()


def test_an_answer_that_comes_byte_by_byte_has_a_time_limit(
    cloud: ScriptedCloud, connect_to: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cinderbank.openstack.session.BODY_SECONDS", -1.0)
    cloud.login = Answer(201, b"{", promised_bytes=1000)
    with pytest.raises(Unavailable, match="has not ended after"):
        connect_to()


def test_a_domain_that_is_missing_is_the_users_to_mend(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.login = Answer(400, {"error": {"code": 400, "message": "Expecting to find domain in user."}})
    with pytest.raises(InvalidSpec, match="Expecting to find domain"):
        connect_to()


def test_a_region_that_is_not_there(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.regions = {"volumev3": ["One", "Two"], "image": ["One"]}
    with pytest.raises(InvalidSpec, match=r"public image .* Two.*: One"):
        connect_to(region_name="Two")


def test_a_region_that_nobody_chose(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.regions = {"volumev3": ["One", "Two"], "image": ["One"]}
    with pytest.raises(InvalidSpec, match=r"region_name.*missing.*One, Two"):
        connect_to(region_name=None)


def test_a_cloud_without_volumes(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.regions = {"image": ["One"]}
    with pytest.raises(InvalidSpec, match=r"no public block-storage service.*: none"):
        connect_to()


def test_a_token_for_no_project(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.project = None
    with pytest.raises(InvalidSpec, match="not for a project"):
        connect_to()


def test_certificates_are_verified_unless_the_project_says_no(connect_to: Connect) -> None:
    assert connect_to().session.verify is True
    assert connect_to(verify=False).session.verify is False
    assert connect_to(insecure=True).session.verify is False


def test_the_projects_file_cannot_name_a_file_of_ours(connect_to: Connect) -> None:
    with pytest.raises(InvalidSpec, match="`cacert` names a file, which the operator"):
        connect_to(cacert="/etc/passwd")


def test_the_bundle_of_a_system_means_its_authorities(connect_to: Connect) -> None:
    assert connect_to(cacert="/etc/pki/tls/certs/ca-bundle.crt").session.verify is True


def test_the_first_interface_that_a_service_has(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cloud.cinder("GET", "/types", Answer(body={"volume_types": []}))
    assert OpenStackCinder(connect_to(interface=["internal", "public"])).volume_types() == []
    with pytest.raises(InvalidSpec, match="no internal or admin block-storage service"):
        connect_to(interface=["internal", "admin"])


def test_a_ca_that_is_none(connect_to: Connect, tmp_path: Path) -> None:
    path = tmp_path / "cacert"
    path.write_text("no certificate")
    with pytest.raises(InvalidSpec, match="cacert is not a PEM file"):
        connect_to(authorities=path)


def test_bodies_and_urls_stay_out_of_the_log(
    cloud: ScriptedCloud, connect_to: Connect, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    cloud.cinder("GET", "/types", Answer(body={"volume_types": [{"name": "private-words"}]}))
    assert OpenStackCinder(connect_to()).volume_types()[0].name == "private-words"
    assert "private-words" not in caplog.text
    assert PASSWORD not in caplog.text


def test_threads_share_one_connection_and_one_token(cloud: ScriptedCloud, connect_to: Connect) -> None:
    cinder = OpenStackCinder(connect_to())
    cloud.cinder("GET", "/types", Answer(body={"volume_types": []}))
    answers: list[object] = []
    threads = [threading.Thread(target=lambda: answers.append(cinder.volume_types())) for _ in range(16)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert answers == [[]] * 16
    assert cloud.tokens == 1


@pytest.mark.parametrize("status", [301, 302, 303, 305, 307, 308])
def test_no_redirect_is_followed(cloud: ScriptedCloud, connect_to: Connect, status: int) -> None:
    """Not on the same host either: another port of it is another server, and its name another address next time."""
    connection = connect_to()
    for there in (f"{cloud.url}/elsewhere", "/elsewhere", cloud.url.replace("127.0.0.1", "localhost") + "/elsewhere"):
        cloud.cinder("GET", "/types", Answer(status, headers={"Location": there}))
        cloud.glance("GET", f"/images/{IMAGE}/file", Answer(status, headers={"Location": there}))
    for _ in range(3):
        with pytest.raises(Unavailable, match=r"redirect.* http://.*/elsewhere"):
            OpenStackCinder(connection).volume_types()
        with (
            pytest.raises(Unavailable, match="no redirect is followed"),
            OpenStackGlance(connection).download(IMAGE, 10),
        ):
            pass
    assert not [request for request in cloud.requests if request.path == "/elsewhere"]


def test_small_things_do_not_become_hundreds_of_mebibytes(cloud: ScriptedCloud, connect_to: Connect) -> None:
    connection = connect_to()
    cloud.cinder("GET", "/types", Answer(body=b'{"volume_types":[' + b"{}," * 600_000 + b"{}]}"))
    with pytest.raises(Unavailable, match="would take too much memory"):
        OpenStackCinder(connection).volume_types()


def test_large_answers_have_space_as_long_as_few_are_at_work(monkeypatch: pytest.MonkeyPatch) -> None:
    """Eight hostile clouds at once are no more than one, and no reason to refuse what is of the usual size."""
    large, held = _ResponseBudget(), []
    for _ in range(20):
        response = Response()
        if large.try_reserve(response, MAX_PARSED_BYTES // 2):
            held.append(response)
    assert len(held) == MAX_TOTAL_PARSED_BYTES // (MAX_PARSED_BYTES // 2)
    assert large.try_reserve(Response(), SMALL_RESPONSE_BYTES)
    held.pop()
    assert large.try_reserve(response, MAX_PARSED_BYTES // 2)
    assert not _ResponseBudget().try_reserve(response, MAX_PARSED_BYTES + 1)


@pytest.mark.parametrize(
    "item",
    [
        lambda n: "{}", lambda n: "[[]]", lambda n: f'{{"{n}":{n}.5}}', lambda n: f'"{n:05}"', lambda n: "1e9",
        lambda n: '{"a":{"a":{"a":{}}}}', lambda n: '"é' + "x" * 500 + '"', lambda n: '"\\ud83d\\ude00' + "x" * 500 + '"',
    ],
)  # fmt: skip
def test_no_json_becomes_more_than_was_judged(item: Callable[[int], str]) -> None:
    body = f"[{','.join(map(item, range(5000)))}]".encode()
    tracemalloc.start()
    try:
        parsed = json.loads(body.decode())
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert parsed
    assert peak_bytes <= estimate_parsed_bytes(body)


def test_the_metadata_of_all_volumes_is_bounded_in_memory(
    cloud: ScriptedCloud, connect_to: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cinder_module, "MAX_METADATA_BYTES", 100_000)
    metadata = {f"k{number}": "v" for number in range(500)}
    volumes = [
        {"id": f"aaaaaaaa-1111-4222-8333-{number:012}", "status": "available", "size": 1, "metadata": metadata}
        for number in range(5)
    ]
    cloud.cinder("GET", "/volumes/detail", Answer(body={"volumes": volumes}))
    cinder = OpenStackCinder(connect_to())
    assert cinder.volumes_tagged("not", "there") == []
    with pytest.raises(Unavailable, match=r"metadata.*all volumes.* \d+ bytes"):
        cinder.volumes()


def test_a_list_of_many_long_pages_ends(
    cloud: ScriptedCloud, connect_to: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http, "MAX_LISTING_BYTES", 1 << 20)
    connection = connect_to()
    for number in range(20):
        item = {"id": f"t{number}", "name": "ssd", "description": "x" * 100_000}
        page = {"volume_types": [item], "volume_types_links": [{"rel": "next"}]}
        cloud.cinder("GET", "/types", Answer(body=page))
    with pytest.raises(Unavailable, match="the list is longer than"):
        OpenStackCinder(connection).volume_types()
    assert len(cloud.asked("GET", "/types")) == 11


def test_what_is_no_openstack_service_is_not_repeated(cloud: ScriptedCloud, connect_to: Connect) -> None:
    connection = connect_to()
    inside = {"message": "build 77, database at 10.1.2.3"}
    cloud.cinder("GET", "/types", Answer(403, inside, from_service=False))
    with pytest.raises(Forbidden, match="HTTP 403: Forbidden") as refused:
        OpenStackCinder(connection).volume_types()
    assert "10.1.2.3" not in refused.value.message


def test_a_401_after_a_login_mentions_access_rules(cloud, connect_to):
    image_id = ImageId("11111111-2222-4333-8444-555555555555")
    cloud.glance("GET", f"/images/{image_id}", Answer(401, {"message": "requires authentication"}))
    with pytest.raises(AuthRefused, match="access rules"):
        OpenStackGlance(connect_to()).show(image_id)
