"""Tests that an object counts as absent only if the store itself says so."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from cinderbank.bank.store.interface import PeekResult
from cinderbank.errors import Unavailable
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import Answer, S3Server, error, on, page, serving

LISTING = "<ListBucketResult>{}</ListBucketResult>"
ROW = "<Contents><Key>{}</Key><Size>1</Size></Contents>"


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture
def store(server: S3Server) -> Iterator[S3Store]:
    store = server.client("banks/one")
    for number in range(5):
        store.put(f"p/{number}", b"x" * number)
    yield store
    store.close()


def list_all(store: S3Store) -> list[str]:
    return [row.key for row in store.list_keys("p/")]


READS: dict[str, Callable[[S3Store], Any]] = {
    "get": lambda store: store.get("p/3", 100),
    "head": lambda store: store.head("p/3"),
    "list": list_all,
}


def test_reads_work_behind_a_proxy_that_removes_range(store: S3Store, server: S3Server) -> None:
    server.removed_headers.append("Range")
    store.put("q/text", b"abcdef")
    assert store.head("absent") is None
    assert [store.peek(row, 2) for row in store.list_keys("q/")] == [PeekResult(b"ab")]
    server.rules.append(on(Answer(403), "HEAD"))  # nginx's cache turns HEAD into GET, which breaks the signature
    assert [store.head(key) for key in ("q/text", "p/0", "absent")] == [6, 0, None]


NOT_THE_STORE = {
    "a page": page(404),
    "an empty 404": Answer(404),
    "a 404 about something else": error(404, "NoSuchUpload"),
    "half a document": Answer(404, b"<Error><Code>NoSuchKey</Code>"),
    "the word alone": page(404, "NoSuchKey"),
    "a login page": page(200, "<html>log in</html>"),
    "an empty 200": Answer(200),
    "JSON": Answer(404, b'{"code": "NoSuchKey"}'),
    "gone": page(410, "gone"),
    "no content": Answer(204),
}


@pytest.mark.parametrize("read", READS.values(), ids=READS)
@pytest.mark.parametrize("said", NOT_THE_STORE.values(), ids=NOT_THE_STORE)
def test_what_is_not_the_stores_word_is_an_outage(
    store: S3Store, server: S3Server, read: Callable[[S3Store], Any], said: Answer
) -> None:
    right = read(store)
    assert right
    server.rules.append(on(said, "GET", "HEAD", times=2))
    assert read(store) == right, "a moment of it is passed over"
    server.rules.append(on(said, "GET", "HEAD"))
    with pytest.raises(Unavailable) as caught:
        read(store)
    assert caught.value.reason in ("BankUnavailable", "BankRefused")


def test_a_range_that_nobody_asked_for_is_no_absence(store: S3Store, server: S3Server) -> None:
    server.rules.append(on(error(416, "InvalidRange"), "GET"))
    with pytest.raises(Unavailable):
        store.get("p/3", 100)


def test_what_the_store_says_is_believed(store: S3Store) -> None:
    assert store.get("none", 10) is None
    assert store.head("none") is None
    assert list(store.list_keys("none/")) == []


def test_a_bucket_is_absent_only_when_the_store_says_so(store: S3Store, server: S3Server) -> None:
    server.rules.append(on(error(404, "NoSuchBucket")))
    for read in (*READS.values(), lambda store: store.put("k", b"x")):
        with pytest.raises(Unavailable) as caught:
            read(store)
        assert caught.value.reason == "BucketNotFound"


def test_a_head_is_asked_again_by_a_get(store: S3Store, server: S3Server) -> None:
    """It has no body, so nobody knows who said 404."""
    server.rules.append(on(page(404), "HEAD"))
    assert store.head("p/3") == 3
    assert store.head("p/0") == 0, "an object without a first byte"
    assert store.head("none") is None


def test_a_page_that_says_200_to_a_put_has_stored_nothing(store: S3Store, server: S3Server) -> None:
    server.rules.append(on(page(200, "welcome"), "PUT", times=2))
    assert store.put("k", b"body")
    assert server.store.objects["banks/one/k"] == b"body"
    server.rules.append(on(Answer(200), "PUT"))
    with pytest.raises(Unavailable, match="was not stored"):
        store.put("k2", b"body")


def test_an_answer_without_an_end_is_no_object(store: S3Store, server: S3Server) -> None:
    open_end = {"ETag": '"x"', "Content-Length": "", "Connection": "close"}
    server.rules.append(on(Answer(200, b"xx", open_end), "GET", times=1))
    assert store.get("p/3", 100) == b"xxx"


@pytest.mark.parametrize(
    "body",
    [
        "",
        "<html>proxy</html",
        "<html><body>proxy</body></html>",
        "<ListBucketResult>" + ROW.format("banks/one/p/0"),
        LISTING.format(""),
        LISTING.format("<IsTruncated>true</IsTruncated>"),
        LISTING.format("<IsTruncated>false</IsTruncated>" + ROW.format("another/bank")),
        "<!DOCTYPE x [<!ENTITY a 'b'>]>" + LISTING.format("<IsTruncated>false</IsTruncated>"),
        "<ListAllMyBucketsResult><IsTruncated>false</IsTruncated></ListAllMyBucketsResult>",
    ],
)
def test_what_is_no_whole_listing_is_no_end(store: S3Store, server: S3Server, body: str) -> None:
    server.rules.append(on(Answer(200, body.encode()), "GET", times=2))
    assert len(list_all(store)) == 5
    server.rules.append(on(Answer(200, body.encode()), "GET"))
    with pytest.raises(Unavailable):
        list_all(store)


def test_a_listing_goes_on_where_a_page_failed(store: S3Store, server: S3Server) -> None:
    server.page_rows = 2
    rows = store.list_keys("p/")
    found = [next(rows).key]
    server.rules += [on(page(404), times=1), on(error(503, "SlowDown"), times=2)]
    assert [*found, *(row.key for row in rows)] == [f"p/{number}" for number in range(5)]


def test_a_cache_that_repeats_a_page_is_no_listing(store: S3Store, server: S3Server) -> None:
    server.page_rows = 2
    first = server.answer(server_list := server_request(store, server))
    assert b"<IsTruncated>true" in first.body
    assert server_list.query["prefix"] == "banks/one/p/"
    server.rules.append(on(first, "GET"))
    with pytest.raises(Unavailable, match=r"repeats a page|does not say where"):
        list_all(store)


def server_request(store: S3Store, server: S3Server) -> Any:
    """The first request of a listing."""
    next(store.list_keys("p/"))
    return server.requests[-1]


def test_a_store_that_knows_the_first_version_of_listings_only(store: S3Store, server: S3Server) -> None:
    """It ignores list-type=2, and its pages have no token."""
    server.page_rows, server.knows_version_2 = 2, False
    assert list_all(store) == [f"p/{number}" for number in range(5)]
    assert [row.key for row in store.list_keys("p/", start_after="p/2")] == ["p/3", "p/4"]
    for number in range(5):
        store.put(f"q{number}/x", b"")
    assert [row.key for row in store.list_keys("", "/")] == ["p/", *(f"q{number}/" for number in range(5))]
    assert list(store.list_keys("none/")) == []
