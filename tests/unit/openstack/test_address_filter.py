"""Tests that no connection is made to a forbidden address, in whatever form it is given."""

import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest
import urllib3

from cinderbank.errors import Unavailable
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.system.address_filter import (
    LOOPBACK_NETWORKS,
    deny_networks,
    install_address_filter,
    is_denied,
    list_denied_networks,
)
from tests.fakes.s3_server import CREDENTIALS, S3Server, serving
from tests.unit.openstack.conftest import Connect


@pytest.fixture(autouse=True)
def network() -> Iterator[None]:
    """What a test denies is denied to the whole process."""
    yield
    deny_networks([])


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.mark.parametrize(
    "address",
    [
        "169.254.169.254", "fe80::a9fe:a9fe", "fe80::1%eth0", "fd00:ec2::254", "100.100.100.200", "168.63.129.16",
        "::ffff:169.254.169.254", "64:ff9b::a9fe:a9fe", "2002:a9fe:a9fe::1",
    ],
)  # fmt: skip
def test_metadata_is_denied_always_and_in_each_form(address: str) -> None:
    assert is_denied(address)
    deny_networks([])
    assert is_denied(address)


def test_what_the_owner_denies() -> None:
    assert not any(map(is_denied, ("127.0.0.1", "::1", "10.96.0.1", "192.0.2.1")))
    deny_networks(["10.96.0.0/12", *LOOPBACK_NETWORKS])
    for address in ("127.0.0.1", "127.9.9.9", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1", "10.96.0.1"):
        assert is_denied(address)
    assert not is_denied("10.95.255.255") and not is_denied("192.0.2.1")
    told = list_denied_networks()
    deny_networks([])
    deny_networks(told)  # as a job does
    assert list_denied_networks() == told


def test_the_address_counts_that_a_name_leads_to(server: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Resolved once for each connection: who answers otherwise the second time wins nothing."""
    leads_to = ["127.0.0.1"]
    resolved: list[str] = []
    real = socket.getaddrinfo

    def lookup(host: Any, *rest: Any, **more: Any) -> Any:
        if host != "evil.test":
            return real(host, *rest, **more)
        resolved.append(host)
        return [row for each in leads_to for row in real(each, *rest, **more)]

    monkeypatch.setattr(socket, "getaddrinfo", lookup)
    location = S3Location(server.url.replace("127.0.0.1", "evil.test"), "bucket")
    deny_networks(["127.0.0.5"])
    store = S3Store(location, CREDENTIALS)
    store.put("bank.json", b"1")
    assert server.requests[0].headers["Host"].startswith("evil.test:") and len(resolved) == 1
    store.close()
    for leads_to[:] in (["127.0.0.5"], ["127.0.0.1", "127.0.0.5"]):
        store = S3Store(location, CREDENTIALS)
        with pytest.raises(Unavailable, match=r"evil.test .* 127.0.0.5.*does not connect"):
            store.get("bank.json", 10)
    assert len(server.requests) == 1


def test_a_cloud_is_held_to_it_too(connect_to: Connect) -> None:
    deny_networks(["127.0.0.0/8"])
    with pytest.raises(Unavailable, match=r"127.0.0.1 .* 127.0.0.1.*does not connect"):
        connect_to()


@pytest.mark.parametrize(
    "start",
    [b"HTTP/1.1 200 OK\r\nX-Slow: ", b"HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n"],
    ids=["headers", "body"],
)
def test_an_answer_that_comes_byte_by_byte_is_given_up(start: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cinderbank.system.address_filter.RESPONSE_TIMEOUT_SECONDS", 0.0)

    def drip(listener: socket.socket) -> None:
        with listener.accept()[0] as client, suppress(OSError):
            client.sendall(start)
            for _ in range(2000):
                client.sendall(b"x")
                time.sleep(0.01)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        threads.submit(drip, listener)
        with (
            install_address_filter(urllib3.PoolManager(retries=False)) as pools,
            pytest.raises(urllib3.exceptions.ReadTimeoutError),
        ):
            pools.request("GET", f"http://127.0.0.1:{listener.getsockname()[1]}/")


def test_a_response_without_memory_for_its_buffer_raises_memory_error(monkeypatch):
    def without_memory(raw):
        raise MemoryError

    monkeypatch.setattr("cinderbank.system.address_filter.BufferedReader", without_memory)
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        install_address_filter(urllib3.PoolManager(retries=False)) as pools,
        pytest.raises(MemoryError),
    ):
        pools.request("GET", f"http://127.0.0.1:{listener.getsockname()[1]}/")
