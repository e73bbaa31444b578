"""Tests the S3 client with the answers of a fake server: retries, limits and secrets."""

from collections.abc import Iterator
from itertools import count

import pytest

from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, InvalidSpec, Unavailable
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.xml_documents import MAX_DOCUMENT_BYTES
from tests.fakes.s3_server import CREDENTIALS, Answer, Request, S3Server, error, on, page, serving

SECRET = CREDENTIALS.secret_key
HANGS_UP = Answer(0, hangs_up=True)


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture
def pauses() -> list[float]:
    return []


@pytest.fixture
def store(server: S3Server, pauses: list[float]) -> Iterator[S3Store]:
    store = S3Store(server.location("banks/one"), CREDENTIALS, Retries(sleep=pauses.append))
    yield store
    store.close()


def test_a_put_is_signed_by_header_with_its_length_and_condition(store: S3Store, server: S3Server) -> None:
    assert store.put("a/b", memoryview(b"body"), if_absent=True)
    (request,) = server.requests
    assert (request.method, request.body) == ("PUT", b"body")
    assert (request.path, request.query) == ("/bucket/banks/one/a/b", {})
    assert request.headers["If-None-Match"] == "*"
    assert request.headers["Content-Length"] == "4"
    assert "Transfer-Encoding" not in request.headers
    assert "Credential=the-user/" in request.headers["Authorization"]


@pytest.mark.parametrize(
    "passing",
    [
        error(503, "SlowDown"), error(500, "InternalError"), error(429, "TooManyRequests"), page(502),
        error(409, "ConditionalRequestConflict"), error(408, "RequestTimeout"), error(400, "BadDigest"),
        HANGS_UP, page(403), page(404), page(302), page(501),
    ],
    ids=lambda answer: f"{answer.status} {answer.body[13:30]!r}",
)  # fmt: skip
def test_what_passes_is_tried_again_five_times_in_all(
    store: S3Store, server: S3Server, pauses: list[float], passing: Answer
) -> None:
    server.rules.append(on(passing, times=4))
    assert store.put("k", b"x")
    assert len(server.requests) == 5
    assert len(pauses) == 4
    assert all(0.2 <= pause <= 20 for pause in pauses)
    server.requests.clear()
    server.rules.append(on(passing))
    with pytest.raises(Unavailable) as caught:
        store.put("k", b"x")
    assert caught.value.reason == "BankUnavailable"
    assert len(server.requests) == 5
    assert_no_secret(caught.value)


def assert_no_secret(error: BaseException) -> None:
    """Neither in the message nor in what is printed with it."""
    assert isinstance(error, CinderbankError)
    assert error.__cause__ is None
    assert error.__suppress_context__
    for text in (error.message, repr(error)):
        for secret in (SECRET, "Credential", "Signature=", "?"):
            assert secret not in text


def test_credentials_do_not_print() -> None:
    assert SECRET not in repr(S3Credentials("user", SECRET, SECRET))


def test_a_body_that_is_longer_than_it_may_be(store: S3Store, server: S3Server) -> None:
    tag = {"ETag": '"x"'}
    server.rules.append(on(Answer(200, b"x" * 100, tag), times=1))
    with pytest.raises(DataCorrupt, match="at most 10"):
        store.get("k", 10)
    server.rules.append(on(Answer(200, b"", {**tag, "Content-Length": str(1 << 40)})))
    with pytest.raises(DataCorrupt, match="at most 10"):
        store.get("k", 10)


def test_a_body_that_ends_early_is_read_again(store: S3Store, server: S3Server) -> None:
    store.put("k", b"abcdefgh")
    short = {"ETag": '"x"', "Content-Length": "8", "Connection": "close"}
    server.rules.append(on(Answer(200, b"abc", short), "GET", times=1))
    assert store.get("k", 10) == b"abcdefgh"


def test_the_own_retry_of_a_create(store: S3Store, server: S3Server) -> None:
    server.rules += [on(HANGS_UP, times=1), on(error(412, "PreconditionFailed"), times=1)]
    assert store.put("k", b"x", if_absent=True) is False


def test_connections_are_used_again(store: S3Store, server: S3Server) -> None:
    for number in range(3):
        store.put(f"k{number}", b"x" * 100)
        store.get(f"k{number}", 1000)
        store.head(f"k{number}")
        store.get(f"none{number}", 10)
        store.delete_many([f"k{number}"])
        list(store.list_keys("k"))
    assert server.connections == 1


def test_no_answer_is_read_without_end(store: S3Store, server: S3Server) -> None:
    """Whoever serves a listing must not fill our memory, neither with bytes nor with what they become."""
    endless = b"<ListBucketResult>" + b" " * (MAX_DOCUMENT_BYTES + 1) + b"</ListBucketResult>"
    attributes = b"<a" + b"".join(b' a%d=""' % number for number in range(300_000)) + b"/>"
    for body, what in ((endless, "longer than"), (b"<a/>" * 300_000, "tags"), (attributes, "attributes")):
        server.rules = [on(Answer(200, body))]
        with pytest.raises(Unavailable, match=what):
            list(store.list_keys("sites/"))
        with pytest.raises(Unavailable, match=what):
            store.delete_many(["sites/a"])
    assert len(server.requests) == 6


def test_no_listing_goes_on_for_ever(server: S3Server) -> None:
    pages = count()

    def endless(request: Request) -> Answer:
        page = next(pages)
        more = f"<IsTruncated>true</IsTruncated><NextContinuationToken>{page + 1}</NextContinuationToken>"
        row = f"<Contents><Key>k{page:09d}</Key><Size>1</Size></Contents>"
        return Answer(200, f"<ListBucketResult>{more}{row}</ListBucketResult>".encode())

    server.rules.append(endless)
    store = S3Store(server.location(), CREDENTIALS, listing_seconds=0.2)
    with pytest.raises(Unavailable, match="did not finish within 0 s") as caught:
        list(store.list_keys("k"))
    assert caught.value.reason == "BankTooSlow"


def test_no_redirect_is_followed(store: S3Store, server: S3Server) -> None:
    led = error(301, "PermanentRedirect")
    server.rules.append(on(Answer(301, led.body, {"Location": f"{server.url}/elsewhere"})))
    for use in (lambda: store.get("bank.json", 10), lambda: list(store.list_keys("sites/"))):
        with pytest.raises(InvalidSpec, match="served elsewhere"):
            use()
    assert not [each for each in server.requests if each.path.startswith("/elsewhere")]


def test_what_a_store_makes_up_gets_into_no_message(store: S3Store, server: S3Server) -> None:
    server.rules.append(on(error(403, "Access\n2026 ERROR forged " + "x" * 5000), "GET"))
    with pytest.raises(Forbidden) as refused:
        list(store.list_keys("sites/"))
    assert "forged" not in refused.value.message
    made_up = "<Error><Key>forged&#10;key</Key><Code>Access&#10;forged</Code></Error>"
    server.rules.append(on(Answer(200, f"<DeleteResult>{made_up}</DeleteResult>".encode())))
    (failure,) = store.delete_many(["sites/a"])
    assert (failure.key, failure.code) == ("?", "NoCode")
