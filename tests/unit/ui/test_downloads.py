"""Fetches downloads from the server of `cinderbank ui` over HTTP."""

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPResponse, IncompleteRead
from itertools import repeat

import pytest

from cinderbank.errors import DataCorrupt
from cinderbank.ui.downloads import INTERRUPTED_MESSAGE, Download, Downloads, safe_file_name
from cinderbank.ui.server import UiServer
from tests.fixtures.cloud import until

LOST = DataCorrupt("chunk 7 is lost")


@pytest.fixture
def server() -> Iterator[UiServer]:
    with UiServer(0, {}, lambda _: None) as found:
        threading.Thread(target=found.serve_forever, args=(0.01,)).start()
        yield found
        found.shutdown()


def issue(server: UiServer, size_bytes: int | None, *pieces: bytes | Exception, name: bytes = b"file") -> str:
    def stream() -> Iterator[bytes]:
        for each in pieces:
            if isinstance(each, Exception):
                raise each
            yield each

    return server.downloads.issue(Download(name, size_bytes, stream))


@contextmanager
def get(server: UiServer, ticket: str, **headers: str) -> Iterator[HTTPResponse]:
    with closing(HTTPConnection(*server.server_address, timeout=60)) as connection:
        connection.request("GET", f"/download/{ticket}", headers=headers)
        with connection.getresponse() as answer:
            yield answer


def status(server: UiServer, ticket: str, **headers: str) -> int:
    with get(server, ticket, **headers) as answer:
        answer.read()
        return answer.status


def ended(server: UiServer, ticket: str) -> tuple[str, str]:
    until(lambda: server.downloads.outcome(ticket)["state"] != "running", 60, "the end of the download")
    outcome = server.downloads.outcome(ticket)
    return outcome["state"], outcome["error"]


@pytest.mark.parametrize(("size_bytes", "pieces"), [(4, [b"ab", b"", b"cd"]), (None, [b"ab", b"", b"cd"]), (0, [])])
def test_a_ticket_gives_all_bytes_once(server: UiServer, size_bytes: int | None, pieces: list[bytes]) -> None:
    with get(server, ticket := issue(server, size_bytes, *pieces)) as answer:
        assert (answer.length, answer.chunked, answer.read()) == (size_bytes, size_bytes is None, b"".join(pieces))
    assert status(server, ticket) == 410
    assert ended(server, ticket) == ("done", "")


def test_a_ticket_is_needed_and_works_only_here(server: UiServer) -> None:
    ticket = issue(server, 1, b"x")
    assert [status(server, each) for each in ("", "guessed", server.token)] == [410] * 3
    assert status(server, ticket, Host="other.example") == status(server, ticket, Origin="null") == 403
    assert status(server, ticket) == 200


def test_a_ticket_grows_old(server: UiServer) -> None:
    server.downloads = Downloads(ticket_seconds=0)
    assert status(server, ticket := issue(server, 1, b"x")) == 410
    assert "did not start" in ended(server, ticket)[1]


def test_a_name_cannot_change_the_headers(server: UiServer) -> None:
    name = 'é"\r\nX: <b>;\u202e/\\.html'.encode() + b"\xe9"
    with get(server, issue(server, 1, b"x", name=name)) as answer:
        assert answer.headers["Content-Disposition"] == (
            "attachment; filename=\"____X___b_____.html_\"; filename*=UTF-8''%C3%A9___X%3A%20%3Cb%3E%3B___.html_"
        )
        assert answer.headers["Content-Type"] == "application/octet-stream"
        assert answer.headers["X-Content-Type-Options"] == "nosniff"
        assert "default-src 'none'" in answer.headers["Content-Security-Policy"]


def test_a_long_name_keeps_its_end() -> None:
    name = safe_file_name("é".encode() * 127 + b".tar")
    assert name.endswith("é.tar") and len(name.encode()) <= 200


@pytest.mark.parametrize(
    ("size_bytes", "last", "why"),
    [
        (9, LOST, "chunk 7"),
        (4, LOST, "chunk 7"),
        (None, LOST, "chunk 7"),
        (4, b"e", "more than"),
        (5, b"", "less than"),
    ],
)
def test_a_broken_download_has_no_end(server: UiServer, size_bytes: int | None, last: object, why: str) -> None:
    with get(server, ticket := issue(server, size_bytes, b"ab", b"cd", last)) as answer, pytest.raises(IncompleteRead):
        answer.read()
    state, error = ended(server, ticket)
    assert state == "failed" and why in error


def test_an_empty_file_can_fail_too(server: UiServer) -> None:
    assert status(server, ticket := issue(server, 0, LOST)) == 410
    assert ended(server, ticket) == ("failed", LOST.message)


def test_an_endless_download_streams_beside_other_requests_until_it_is_cancelled(server: UiServer) -> None:
    is_closed = threading.Event()

    def endless() -> Iterator[bytes]:
        try:
            yield from repeat(bytes(1 << 16))
        finally:
            is_closed.set()

    with get(server, ticket := server.downloads.issue(Download(b"large", None, endless))) as answer:
        assert answer.read(10) == bytes(10)
        assert status(server, issue(server, 1, b"x")) == 200
    assert ended(server, ticket) == ("failed", INTERRUPTED_MESSAGE)
    assert is_closed.is_set()
