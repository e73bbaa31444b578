"""Tests the headers of a PUT, and listings of versions, with stores that differ."""

import base64
import hashlib
import zlib
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from cinderbank.bank import layout
from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.stores.s3.bucket_policy import access_policy
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.store import S3Store
from tests.fakes.backups import BACKUP, SITE
from tests.fakes.s3_server import CREDENTIALS, Answer, error, no_conditions, on, page, serving

CHUNK = layout.chunk(SITE, BACKUP, 1, 0)
SUMS = {
    "x-amz-checksum-crc32": base64.b64encode(zlib.crc32(b"abc").to_bytes(4, "big")).decode(),
    "Content-MD5": base64.b64encode(hashlib.md5(b"abc", usedforsecurity=False).digest()).decode(),
}
DEMAND = error(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")


@pytest.fixture
def server():
    with serving() as found:
        yield found


def sums(request):
    return {name: request.headers[name] for name in SUMS if name in request.headers}


@pytest.mark.parametrize("name", SUMS)
def test_a_checksum_is_sent_once_the_store_asks_and_the_condition_stays(server, name):
    store = server.client()
    store.put("before", b"abc")
    assert sums(server.requests[-1]) == {}
    server.rules.append(lambda request: None if name in request.headers else DEMAND)
    assert store.put("k", (b"a", b"bc"), if_absent=True)
    server.requests.clear()
    assert not store.put("k", b"abc", if_absent=True)
    assert [sums(each) for each in server.requests] == [{name: SUMS[name]}]


def test_a_store_that_wants_no_known_checksum_is_an_error(server):
    server.rules.append(on(DEMAND, "PUT"))
    with pytest.raises(CinderbankError, match="InvalidRequest"):
        server.client().put("k", b"abc")
    assert len(server.requests) == 3


@pytest.mark.parametrize(
    "code", ["InvalidArgument", "UnsupportedHeader", "UnsupportedArgument", "MalformedHeaderValue"]
)
def test_any_refusal_of_the_condition_is_done_without(server, code):
    server.rules.append(no_conditions(error(400, code)))
    assert server.client().put("k", b"abc", if_absent=True)


def test_all_headers_of_s3_are_signed_and_only_chunks_get_the_class(server):
    store = S3Store(replace(server.location("p"), writing=PutOptions("aws:kms", "alias/x", "COLD")), CREDENTIALS)
    store.put_locked(CHUNK, b"abc", LockRetention(LockMode.GOVERNANCE, datetime(2030, 1, 2, tzinfo=UTC)))
    store.put("bank.json", b"abc")
    chunk, other = ({k.lower(): v for k, v in each.headers.items()} for each in server.requests)
    encryption = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "alias/x"}
    lock = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": "2030-01-02T00:00:00.000Z"}
    assert (
        chunk.items() >= {**encryption, **lock, "x-amz-storage-class": "COLD"}.items()
        and "x-amz-checksum-crc32" in chunk
    )
    assert other.items() >= encryption.items() and "x-amz-storage-class" not in other
    signed = chunk["authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
    assert {name for name in chunk if name.startswith("x-amz-")} <= set(signed)
    server.store.archive(CHUNK, "COLD", readable=True)
    assert [row.storage_class for row in store.list_keys("sites/")] == [""]


@pytest.mark.parametrize(
    ("writing", "field"),
    [
        (PutOptions("aes"), "algorithm"),
        (PutOptions("AES256", "key"), "keyID"),
        (PutOptions("aws:kms", "a\r\nb"), "keyID"),
        (PutOptions(storage_class="glacier"), "storageClass"),
        (PutOptions(storage_class="a b"), "storageClass"),
    ],
)
def test_what_cannot_be_sent_is_refused_by_its_field(server, writing, field):
    with pytest.raises(InvalidSpec, match=field):
        S3Store(replace(server.location(), writing=writing), CREDENTIALS)


def versions(*rows, more="<IsTruncated>false</IsTruncated>"):
    text = "".join(
        f"<{kind}><Key>{key}</Key><VersionId>{second}</VersionId><Size>1</Size>"
        f"<LastModified>2026-01-01T00:00:0{second}Z</LastModified></{kind}>"
        for kind, key, second in rows
    )
    return Answer(200, f"<ListVersionsResult>{text}{more}</ListVersionsResult>".encode())


def test_markers_that_are_listed_apart_are_put_in_order(server):
    server.rules.append(
        on(versions(("Version", "a", 3), ("Version", "a", 1), ("Version", "b", 4), ("DeleteMarker", "a", 2)))
    )
    assert [each.id for each in server.client().list_versions("")] == ["3", "2", "1", "4"]


@pytest.mark.parametrize(
    "answer",
    [
        page(200),
        versions(("Version", "a", 1), more=""),
        versions(("Version", "a", 1), more="<IsTruncated>true</IsTruncated>"),
        versions(("Version", "a", 1), more="<IsTruncated>true</IsTruncated><NextKeyMarker>a</NextKeyMarker>"),
        versions(("Version", "a", "x")),
    ],
)
def test_a_listing_of_versions_that_is_not_complete_is_an_outage(server, answer):
    server.rules.append(on(answer))
    with pytest.raises(Unavailable):
        list(server.client().list_versions(""))


def test_the_page_of_a_proxy_is_no_lock(server):
    server.rules.append(on(versions(("Version", "a", 1)), "GET", times=1))
    [version] = (store := server.client()).list_versions("")
    server.rules.append(on(page(200, "welcome")))
    with pytest.raises(Unavailable):
        store.retain(version, LockRetention(LockMode.COMPLIANCE, datetime(2030, 1, 1, tzinfo=UTC)))
    with pytest.raises(Unavailable):
        store.retention("a")


def test_a_prefix_is_no_pattern_in_a_policy():
    read = access_policy("tenant:bucket", "a*/$x", None, None)["Statement"][1]
    assert read["Resource"] == ["arn:aws:s3::tenant:bucket/a${*}/${$}x/*"]
