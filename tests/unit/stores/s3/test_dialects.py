"""Tests stores that word, order or ignore things differently."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest

from cinderbank import cli
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.bank.store.versions import LockMode, LockRetention, Version
from cinderbank.bank.verify.store_check import validate, validate_reads
from cinderbank.errors import Unsupported
from cinderbank.stores.s3.errors import LOCKED, NO_PERMISSION, classify_error
from cinderbank.stores.s3.xml_documents import parse_versions_page, retention_document
from tests.fakes.backups import back_up, bank_on, sample
from tests.fakes.s3_server import CREDENTIALS, Answer, error, on, page, serving
from tests.fakes.signatures import signed_region

LOCK = LockRetention(LockMode.COMPLIANCE, datetime(2030, 1, 1, tzinfo=UTC))


@pytest.fixture
def server():
    with serving() as found:
        yield found


@pytest.mark.parametrize("name", ["s3:PutObjectRetention", "long-retention", "quota exceeded", "KMS is not configured"])
def test_a_name_in_a_denial_does_not_change_its_meaning(name):
    assert (
        classify_error(403, "AccessDenied", f"User: arn:aws:iam::1:user/a is not authorized: {name}".encode())
        is NO_PERMISSION
    )
    assert classify_error(403, "AccessDenied", b"Access Denied because object protected by object lock.") is LOCKED


def test_a_checksum_is_tried_whatever_the_words_of_the_demand(server):
    server.rules.append(lambda it: None if "Content-MD5" in it.headers else error(400, "InvalidRequest", "No digest"))
    assert server.client().put("k", b"x")


@pytest.mark.parametrize("code", [(400, "AuthorizationHeaderMalformed"), (301, "PermanentRedirect")])
def test_two_requests_learn_the_region_at_once(server, code):
    together, answer = threading.Barrier(2), server.answer

    def in_one_region(request):
        if signed_region(request.headers["Authorization"]) == "far":
            return answer(request)
        together.wait(60)
        return error(*code, more="<Region>far</Region>")

    server.answer, store = in_one_region, server.client()
    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(lambda key: store.put(key, b"x"), "ab")) == [True, True]


def listing(entries):
    """Each entry is V (version) or M (marker), its id, and the second of its time. The id 4 is the latest."""
    rows = (
        f"<{tag}><Key>k</Key><VersionId>{name}</VersionId><IsLatest>{name == '4'}</IsLatest><Size>1</Size>"
        f"<LastModified>2026-01-01T00:00:0{second}Z</LastModified></{tag}>"
        for kind, name, second in entries.split()
        for tag in ["Version" if kind == "V" else "DeleteMarker"]
    )
    return f"<ListVersionsResult>{''.join(rows)}<IsTruncated>false</IsTruncated></ListVersionsResult>".encode()


@pytest.mark.parametrize(
    ("entries", "moves_times"),
    [
        ("V33 V11 M44 M22", False),
        ("M44 M22 V33 V11", False),
        ("V31 V21 V11 M41", False),
        ("V11 M22 V33 M44", False),
        ("V44 V33 V22 V19", False),
        ("M44 V33 V22 V19", False),
        ("M44 M33 V29 V11", True),
    ],
)
def test_versions_come_newest_first(entries, moves_times):
    assert [row.id for row in parse_versions_page(listing(entries), moves_times)[0]] == list("4321")


@pytest.mark.parametrize("body", [b"", bytes(9 << 20), retention_document(LOCK)], ids=["empty", "large", "document"])
def test_a_store_that_ignores_subresources_gets_nothing_that_overwrites(server, body):
    server.store.put("k", body)
    store = server.client()
    assert not store.retain(Version("gone", "1", LOCK.until), LOCK)
    with pytest.raises(Unsupported, match="cannot lock"):
        store.retain(Version("k", "1", LOCK.until), LOCK)
    with pytest.raises(Unsupported):
        list(store.list_versions(""))
    assert (store.retention("k"), store.bucket_lock().is_enabled, store.is_unversioned()) == (None, False, False)
    assert {each.method for each in server.requests} == {"GET"}
    server.rules.append(on(Answer(200, b"<ListBucketResult/>"), "POST"))
    assert (store.delete_many(["k"]), server.store.objects) == ([], {})


@pytest.mark.parametrize(("header", "warnings"), [("X-Trans-Id", 1), ("x-amz-request-id", 0)], ids=["swift", "radosgw"])
def test_swift_is_accepted_with_a_warning(server, header, warnings):
    def with_header(request):
        found = answer(request)
        return Answer(found.status, found.body, {**found.headers, header: "txf0e6addf5d9a4d7790d6a-006b373b49"})

    answer, server.answer = server.answer, with_header
    health = validate(bank_on(server.client()), 4096)
    assert health.capabilities.fit and sum("Swift" in each for each in health.problems) == warnings
    assert validate_reads(bank_on(server.client()), health.capabilities) == health


@pytest.mark.parametrize("has_gateway", [True, False])
def test_a_bulk_delete_that_times_out_is_repeated_in_small_batches(server, monkeypatch, has_gateway):
    def slowly(request):
        if request.body.count(b"<Key>") <= 50:
            return answer(request)
        if has_gateway:
            return page(504, "Gateway Timeout")
        ended.wait()
        return Answer(0, hangs_up=True)

    monkeypatch.setattr("cinderbank.stores.s3.signed_http.READ_SECONDS", 1.0)
    answer, server.answer, ended = server.answer, slowly, threading.Event()
    for key in (keys := list(map(str, range(120)))):
        server.store.put(key, b"x")
    try:
        assert (server.client().delete_many(keys), server.store.objects) == ([], {})
    finally:
        ended.set()


def test_a_key_is_added_in_a_versioned_bucket_of_swift(server, tmp_path, monkeypatch):
    def with_versions(request):
        if "versions" in request.query:
            return Answer(200, listing("V44").replace(b">k<", f">{request.query['prefix']}<".encode()))
        found = answer(request)
        return Answer(found.status, found.body, {**found.headers, "x-amz-version-id": "4"})

    answer, server.answer = server.answer, with_versions
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", CREDENTIALS.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", CREDENTIALS.secret_key)
    old, new, url = tmp_path / "old", tmp_path / "new", f"s3://bucket?endpoint={server.url}&keyFiles="
    back_up(server.store, sample("tz"), keks=[generate_kek(old)])
    generate_kek(new)
    assert cli.main(["bank", "key", "add", str(new), "--bank", f"{url}{old}"]) == 0
    assert {each.method for each in server.requests if "retention" in each.query} == {"GET"}
    assert cli.main(["bank", "check", "--level", "full", "--bank", f"{url}{new}"]) == 0
