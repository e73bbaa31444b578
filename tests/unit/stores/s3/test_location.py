"""Tests endpoints, buckets, prefixes and regions."""

from collections.abc import Iterator

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import CREDENTIALS, Answer, Request, S3Server, error, on, serving

SECRET = CREDENTIALS.secret_key


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.mark.parametrize(
    ("change", "name"),
    [
        ({"endpoint_url": "s3.example.org"}, "endpoint"),
        ({"endpoint_url": "ftp://x"}, "endpoint"),
        ({"endpoint_url": "https://x:port"}, "endpoint"),
        ({"endpoint_url": "https://x/a//b"}, "endpoint"),
        ({"endpoint_url": "https://[::1"}, "endpoint"),
        ({"endpoint_url": f"https://user:{SECRET}@x"}, "endpoint"),
        ({"endpoint_url": "https://x/bucket/"}, "endpoint"),
        ({"bucket": "a/b"}, "bucket"),
        ({"bucket": ".."}, "bucket"),
        ({"bucket": ""}, "bucket"),
        ({"prefix": "a/../b"}, "prefix"),
        ({"prefix": "a//b"}, "prefix"),
        ({"prefix": "a\nb"}, "prefix"),
        ({"prefix": "é" * 300}, "prefix"),
        ({"addressing": "dns"}, "addressing"),
        ({"addressing": "virtual", "bucket": "UPPER_case"}, "addressing"),
    ],
)
def test_locations_that_can_not_be(change: dict[str, str], name: str) -> None:
    with pytest.raises(InvalidSpec, match=f"bank {name}") as caught:
        S3Store(S3Location(**{"endpoint_url": "https://x", "bucket": "bucket", **change}), CREDENTIALS)
    assert SECRET not in caught.value.message


@pytest.mark.parametrize(
    ("endpoint", "bucket", "addressing", "url"),
    [
        ("https://s3.example.org", "b-1", "auto", "https://s3.example.org/b-1"),
        ("https://s3.example.org:443/", "b-1", "auto", "https://s3.example.org/b-1"),
        ("https://s3.example.org", "b-1", "virtual", "https://b-1.s3.example.org"),
        ("https://gateway/s3/", "b-1", "auto", "https://gateway/s3/b-1"),
        ("http://[fd00::1]:9000", "b-1", "auto", "http://[fd00::1]:9000/b-1"),
        ("http://host:9000", "Old_Bucket.1", "auto", "http://host:9000/Old_Bucket.1"),
        ("http://host:9000", "tenant:b", "auto", "http://host:9000/tenant%3Ab"),
        ("https://s3.amazonaws.com", "b-1", "auto", "https://b-1.s3.amazonaws.com"),
        ("https://s3.amazonaws.com", "b-1", "path", "https://s3.amazonaws.com/b-1"),
        ("https://s3.amazonaws.com", "with.dot", "auto", "https://s3.amazonaws.com/with.dot"),
        ("https://s3.eu-west-1.amazonaws.com", "b-1", "auto", "https://b-1.s3.eu-west-1.amazonaws.com"),
        ("https://oss-cn-hangzhou.aliyuncs.com", "b-1", "auto", "https://b-1.oss-cn-hangzhou.aliyuncs.com"),
    ],
)  # fmt: skip
def test_where_a_bucket_is(endpoint: str, bucket: str, addressing: str, url: str) -> None:
    location = S3Location(endpoint, bucket, addressing=addressing)
    location.check()
    address = location.address(location.first_region)
    assert f"{address.scheme}://{address.netloc}{address.path}" == url


@pytest.mark.parametrize(
    "prefix", ["a b", "a=1+2", "größe/数据", "100%", "~x", "/slashes/", ".hidden", "a?b#c", "a&b<c>"]
)
def test_a_prefix_is_what_others_take(server: S3Server, prefix: str) -> None:
    store = server.client(prefix)
    server.page_rows = 1
    for name in ("p/1", "p/2"):
        assert store.put(name, b"body")
    assert store.get("p/1", 10) == b"body"
    assert [row.key for row in store.list_keys("p/")] == ["p/1", "p/2"]
    assert sorted(server.store.objects) == [f"{prefix.strip('/')}/p/{n}" for n in (1, 2)]
    store.delete_many(["p/1", "p/2"])
    assert not server.store.objects


@pytest.mark.parametrize(
    ("endpoint", "region", "used"),
    [
        ("https://s3.example.org", "", "us-east-1"),
        ("https://s3.example.org", "here", "here"),
        ("https://s3.eu-central-1.wasabisys.com", "", "eu-central-1"),
        ("https://s3.us-west-004.backblazeb2.com", "", "us-west-004"),
        ("https://s3.dualstack.eu-west-1.amazonaws.com", "", "eu-west-1"),
    ],
)
def test_the_region_that_is_signed_for(endpoint: str, region: str, used: str) -> None:
    assert S3Location(endpoint, "b-1", region=region).first_region == used


def of_region(name: str, refusal: Answer) -> S3Server:
    def rule(request: Request) -> Answer | None:
        return None if f"/{name}/s3/aws4_request" in request.headers["Authorization"] else refusal

    return rule  # type: ignore[return-value]


NAMED = [
    error(400, "AuthorizationHeaderMalformed", "wrong", "<Region>garage</Region>"),
    error(400, "AuthorizationHeaderMalformed", "the region is wrong; expecting 'garage'"),
    Answer(301, error(301, "PermanentRedirect").body, {"x-amz-bucket-region": "garage"}),
]


@pytest.mark.parametrize("refusal", NAMED, ids=["element", "message", "header"])
def test_a_region_that_nobody_named_is_learnt_from_the_store(server: S3Server, refusal: Answer) -> None:
    server.rules.append(of_region("garage", refusal))  # type: ignore[arg-type]
    store = server.client()
    assert store.put("k", b"body")
    assert len(server.requests) == 2
    assert store.get("k", 10) == b"body"
    assert len(server.requests) == 3, "remembered"


@pytest.mark.parametrize("refusal", NAMED, ids=["element", "message", "header"])
def test_a_wrong_region_is_told_with_the_right_one(server: S3Server, refusal: Answer) -> None:
    server.rules.append(on(refusal))
    location = S3Location(server.url, "bucket", region="elsewhere")
    with pytest.raises(InvalidSpec, match="region is garage") as caught:
        S3Store(location, CREDENTIALS, Retries(sleep=lambda _: None)).get("k", 10)
    assert caught.value.reason == "BankServedElsewhere"
    assert len(server.requests) == 1


def test_aws_is_asked_where_the_bucket_is() -> None:
    location = S3Location("https://s3.amazonaws.com", "b-1")
    assert location.may_learn_region
    assert location.address("eu-west-1").netloc == "b-1.s3.eu-west-1.amazonaws.com"
