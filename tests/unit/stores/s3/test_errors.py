"""Tests each row of the table in stores/s3/errors.py, and its copy in docs/reference/s3-stores.md.

CINDERBANK_WRITE_REFUSALS=1 writes the table into the page.
"""

import errno
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from urllib3.exceptions import NewConnectionError

from cinderbank.errors import CinderbankError, Permanent, Retryable, StoreFull
from cinderbank.stores.s3.errors import ERROR_TABLE, NOT_S3, UNKNOWN, S3ErrorKind, classify_error, problem_of_exception
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import Answer, S3Server, error, on, page, serving

PAGE = Path(__file__).parents[4] / "docs/reference/s3-stores.md"
HEAD = "| Error | Codes and statuses | Reason | Solution |\n|---|---|---|---|\n"


@pytest.fixture(scope="module")
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture(scope="module")
def store(server: S3Server) -> Iterator[S3Store]:
    store = server.client()
    yield store
    store.close()


def refused(store: S3Store, server: S3Server, answer: Answer) -> tuple[CinderbankError, int]:
    """What a PUT raises, and how often it was sent."""
    server.rules[:] = [on(answer)]
    server.requests.clear()
    with pytest.raises(CinderbankError) as caught:
        store.put("k", b"x")
    return caught.value, len(server.requests)


def status_of(row: S3ErrorKind) -> int:
    return min(row.statuses, default=400)


@pytest.mark.parametrize("row", ERROR_TABLE, ids=lambda row: row.name)
def test_each_code_means_what_its_row_says(store: S3Store, server: S3Server, row: S3ErrorKind) -> None:
    for code in sorted(row.codes):
        found, requests = refused(store, server, error(status_of(row), code, "m"))
        assert type(found) is row.error
        assert found.reason == row.reason
        assert row.says in found.message
        assert row.way_out in found.message
        assert code in found.message
        assert requests == (5 if row.try_again else 1)


@pytest.mark.parametrize("row", ERROR_TABLE, ids=lambda row: row.name)
def test_each_status_alone_means_it_when_the_store_said_it(store: S3Store, server: S3Server, row: S3ErrorKind) -> None:
    for status in row.statuses - {499}:
        found, _ = refused(store, server, error(status, "SomethingNew"))
        assert (type(found), found.reason) == (row.error, row.reason)
        found, _ = refused(store, server, page(status))
        proven = row if row.without_document else NOT_S3
        assert (type(found), found.reason) == (proven.error, proven.reason)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        # As these stores say it, in words under a general code.
        (error(403, "AccessDenied", "Cannot upload files, storage cap exceeded."), "BankFull"),
        (error(413, "EntityTooLarge", "Upload exceeds quota."), "BankFull"),
        (error(403, "AccessDenied", "Forbidden: Object quota is reached"), "BankFull"),
        (error(507, "EntityTooLarge", "bucket quota exceeded"), "BankFull"),
        (error(403, "AccessDenied", "download or transaction cap exceeded"), "BankUnavailable"),
        (error(403, "AccessDenied", "Request has expired"), "BankUnavailable"),
        (error(400, "InvalidRequest", "Object is WORM protected"), "BankAccessDenied"),
        # Not every word about a quota is a full bucket.
        (error(503, "SlowDown", "request quota"), "BankUnavailable"),
        (error(404, "NoSuchBucket", "there is no bucket quota-1"), "BucketNotFound"),
        (error(403, "SignatureDoesNotMatch", "quota"), "BankCredentialsRefused"),
        (error(403, "NobodyKnows"), "BankAccessDenied"),
        (error(400, "NobodyKnows"), "BankRefused"),
        (error(418, "NobodyKnows"), "BankRefused"),
        (page(400), "BankUnavailable"),
        (page(403), "BankUnavailable"),
    ],
    ids=lambda value: value if isinstance(value, str) else value.body.decode()[:60],
)
def test_what_stores_say_in_other_words(store: S3Store, server: S3Server, answer: Answer, reason: str) -> None:
    found, _ = refused(store, server, answer)
    assert found.reason == reason


def test_an_archived_object_is_told_with_its_class(store: S3Store, server: S3Server) -> None:
    more = "<StorageClass>GLACIER</StorageClass>"
    server.rules[:] = [on(error(403, "InvalidObjectState", "m", more))]
    with pytest.raises(Permanent, match=r"class GLACIER\).*restore-object") as caught:
        store.get("k", 10)
    assert caught.value.reason == "BankObjectArchived"


def test_nothing_is_permanent_that_a_proxy_says() -> None:
    """But a body that is too large: that is the proxy's own word, and it will not change."""
    permanent = {status for status in range(300, 600) if issubclass(classify_error(status, "").error, Permanent)}
    assert permanent == {413}


def test_a_full_store_is_waited_for_and_a_body_that_is_refused_ends_a_run() -> None:
    assert issubclass(StoreFull, Retryable)
    assert issubclass(classify_error(413, "").error, Permanent)


def rows() -> str:
    lines = []
    for row in (*ERROR_TABLE, UNKNOWN, NOT_S3):
        told = [f"`{code}`" for code in sorted(row.codes)]
        statuses = sorted(row.statuses)
        if len(statuses) > 20:
            statuses = [status for status in statuses if status < 500]
            told.append("any other 5xx")
        told += [str(status) for status in statuses]
        if row.phrase is not None:
            told.append("a message that says so")
        lines.append(f"| {row.name} | {', '.join(told)} | `{row.reason}` | {row.says}: {row.way_out} |\n")
    return HEAD + "".join(lines)


def test_the_page_shows_the_table() -> None:
    text = PAGE.read_text()
    if os.environ.get("CINDERBANK_WRITE_REFUSALS") == "1":
        before, _, rest = text.partition(HEAD)
        after = rest[rest.index("\n\n") + 1 :]
        text = before + rows() + after
        PAGE.write_text(text)
    assert rows() in text


def test_too_many_open_files_are_not_taken_for_an_unreachable_store():
    failure = NewConnectionError(None, "no connection")
    failure.__cause__ = OSError(errno.EMFILE, "Too many open files")
    problem = problem_of_exception(failure)
    assert "ulimit -n" in problem.text
    assert problem.may_be_overload(is_retry=True)
