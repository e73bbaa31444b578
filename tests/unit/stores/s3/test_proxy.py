"""Tests S3 through an HTTP proxy."""

from base64 import b64encode
from collections.abc import Iterator

import pytest
import requests

from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import Proxy, S3Location, proxy_for
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import CREDENTIALS, S3Server, on, page, serving

PROXY = "http://proxy.example.org:3128"
OTHER = "http://other.example.org:8080"


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.mark.parametrize(
    "environment",
    [
        {},
        {"HTTPS_PROXY": PROXY},
        {"HTTP_PROXY": PROXY, "https_proxy": OTHER},
        {"HTTPS_PROXY": PROXY, "https_proxy": OTHER},
        {"ALL_PROXY": PROXY},
        {"ALL_PROXY": PROXY, "HTTPS_PROXY": OTHER},
        *(
            {"HTTPS_PROXY": PROXY, "HTTP_PROXY": OTHER, "NO_PROXY": exempt}
            for exempt in (
                "*", "example.org", ".example.org", "s3.example.org", "s3.example.org:9000", "ample.org",
                "10.0.0.0/8", "10.1.2.3", "10.1.2.3/32,other", "10.0.0.0/99", "localhost, s3.example.org ,",
                "S3.EXAMPLE.ORG", "::1", "*,other", ".2.3",
            )
        ),
    ],
)  # fmt: skip
@pytest.mark.parametrize(
    "url",
    [
        "https://s3.example.org", "https://s3.example.org:9000/path", "http://s3.example.org",
        "https://10.1.2.3:9000", "http://10.1.2.3", "http://[::1]:9000", "https://example.org",
    ],
)  # fmt: skip
def test_the_rule_is_the_one_for_openstack(
    monkeypatch: pytest.MonkeyPatch, environment: dict[str, str], url: str
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    theirs = requests.Session().merge_environment_settings(url, {}, None, None, None)["proxies"]
    ours = proxy_for(url)
    assert (ours.url if ours else None) == requests.utils.select_proxy(url, theirs)


def test_what_stands_in_front_of_the_host_is_a_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "us%40er:pass%2Fword@proxy:3128")
    proxy = proxy_for("https://s3")
    assert proxy == Proxy("http://proxy:3128", "us@er:pass/word")
    assert "pass" not in repr(proxy)


@pytest.mark.parametrize("value", ["socks5://u:secret@proxy:1080", "http://u:secret@", "http://secret:x"])
def test_a_proxy_that_cannot_be_used_is_told_without_its_value(monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    monkeypatch.setenv("HTTPS_PROXY", value)
    with pytest.raises(InvalidSpec, match="HTTPS_PROXY") as caught:
        S3Store(S3Location("https://s3.example.org", "bucket"), CREDENTIALS)
    assert "secret" not in caught.value.message


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


def through(server: S3Server, monkeypatch: pytest.MonkeyPatch, endpoint: str) -> S3Store:
    monkeypatch.setenv("ALL_PROXY", server.url.replace("//", "//user:secret@"))
    location = S3Location(endpoint, "bucket", addressing="path")
    return S3Store(location, CREDENTIALS, Retries(tries=2, sleep=lambda _: None))


def test_requests_go_through_it(server: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    store = through(server, monkeypatch, "http://s3.outside.invalid")
    assert store.put("k", b"body")
    assert store.get("k", 10) == b"body"
    for request in server.requests:
        assert request.headers["Host"] == "s3.outside.invalid"
        assert request.headers["Proxy-Authorization"] == "Basic " + b64encode(b"user:secret").decode()


def test_one_that_refuses_is_told_and_keeps_its_secret(server: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    server.rules.append(on(page(407)))
    with pytest.raises(Unavailable, match=r"proxy .* returned HTTP 407; .* NO_PROXY") as caught:
        through(server, monkeypatch, "https://s3.outside.invalid").get("k", 10)
    assert "secret" not in caught.value.message
    assert [request.method for request in server.requests] == ["CONNECT"] * 2
