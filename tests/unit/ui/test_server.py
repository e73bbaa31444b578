"""Attacks the server of `cinderbank ui` over HTTP."""

import threading
from collections.abc import Iterator

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.ui.server import FILES, UiServer
from tests.environment import loopback
from tests.ui.command import post


class Served:
    def __init__(self) -> None:
        self.links: list[str] = []
        self.server = UiServer(0, {"echo": lambda request: request}, self.links.append)
        self.url, self.code = self.links[0].split("/#code=")

    def echo(self, request: object, **headers: str) -> tuple[int, object]:
        return post(f"{self.url}/api/echo", self.server.token, request, **headers)


@pytest.fixture
def served() -> Iterator[Served]:
    found = Served()
    with found.server:
        threading.Thread(target=found.server.serve_forever, args=(0.01,)).start()
        yield found
        found.server.shutdown()


def test_a_link_gives_the_token_once(served: Served) -> None:
    login = f"{served.url}/api/login"
    assert post(login, "guessed", {})[0] == 401
    assert post(f"{served.url}/api/echo", served.code, {})[0] == 401
    assert post(login, served.code, {}) == (200, {"token": served.server.token})
    assert post(login, served.code, {})[0] == 401
    assert post(login, served.links[1].partition("=")[2], {})[0] == 200


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 200),
        ({"Host": "localhost:9000", "Origin": "http://localhost:9000"}, 200),
        ({"Authorization": ""}, 401),
        ({"Authorization": "Bearer é"}, 401),
        ({"Host": "evil.example", "Origin": "http://evil.example"}, 403),
        ({"Host": "127.0.0.1.evil.example"}, 403),
        ({"Origin": "http://127.0.0.1:1"}, 403),
        ({"Origin": "null"}, 403),
    ],
)
def test_who_may_act(served: Served, headers: dict[str, str], status: int) -> None:
    assert served.echo({}, **headers)[0] == status


@pytest.mark.parametrize("length", ["-1", "99999999999", "x"])
def test_a_request_is_short(served: Served, length: str) -> None:
    assert loopback.request("POST", f"{served.url}/api/echo", {"Content-Length": length}).status == 413


def test_only_the_files_of_the_page_are_served(served: Served) -> None:
    for path in FILES:
        answer = loopback.request("GET", served.url + path)
        assert answer.status == 200
        assert "default-src 'none'" in answer.headers["Content-Security-Policy"]
    for path in ("/../server.py", "/api/echo"):
        assert loopback.request("GET", served.url + path).status == 404
    assert loopback.request("GET", served.url, {"Host": "evil.example"}).status == 403


def test_invisible_characters_are_replaced(served: Served) -> None:
    assert served.echo({"rows": ["é\u202e\x1b"]}) == (200, {"rows": ["é\ufffd\ufffd"]})


def test_they_are_replaced_in_a_tuple_too(served: Served) -> None:
    served.server.actions["/api/echo"] = lambda request: {"lines": (request,)}
    assert served.echo("\u202e") == (200, {"lines": ["\ufffd"]})


def test_a_port_that_cannot_be_used(served: Served) -> None:
    for port in (served.server.server_address[1], 70_000):
        with pytest.raises(InvalidSpec, match=f"--port {port}"):
            UiServer(port, {}, print)
