"""Tests the HTTP server for probes and metrics, with IPv4 and IPv6."""

import socket
import urllib.request

import pytest

from cinderbank.config import Settings
from cinderbank.probes import ProbeServer

V4, V6 = "127.0.0.1", "[::1]"


def has_ipv6_loopback() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize(
    ("address", "hosts"),
    [
        (Settings().listen_address, [V4, V6]),
        ("[::]", [V4, V6]),
        ("0.0.0.0", [V4]),
        ("127.0.0.1", [V4]),
        ("::1", [V6]),
        ("localhost", ["localhost"]),
    ],
)
def test_every_address_is_listened_on(address: str, hosts: list[str]) -> None:
    if not has_ipv6_loopback():  # as in many containers
        hosts = [each for each in hosts if each != V6]
    if not hosts:
        with pytest.raises(OSError):
            ProbeServer(address, 0, healthz=list, readyz=list, metrics=lambda: (b"", "text/plain"))
        return
    probes = ProbeServer(address, 0, healthz=list, readyz=list, metrics=lambda: (b"", "text/plain"))
    probes.start()
    try:
        for host in hosts:
            with urllib.request.urlopen(f"http://{host}:{probes.port}/healthz", timeout=30) as answer:
                assert answer.status == 200
    finally:
        probes.close()


def test_a_kernel_without_ipv6_has_its_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: False)
    probes = ProbeServer("::", 0, healthz=list, readyz=list, metrics=lambda: (b"", "text/plain"))
    probes.start()
    try:
        with urllib.request.urlopen(f"http://{V4}:{probes.port}/readyz", timeout=30) as answer:
            assert answer.status == 200
    finally:
        probes.close()
