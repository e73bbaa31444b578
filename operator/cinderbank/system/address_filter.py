"""Checks to which addresses the operator and its jobs connect for a user's cloud or S3 store.

A user who writes a Secret or a BackupBank chooses the hosts, and can read their responses in the bank. So each new
connection checks the address that the host name resolves to. Checking only the name, or only once, would not be enough.
A response must also keep a minimum speed, so that a server cannot hold a thread by sending slowly.
"""

import socket
import time
from collections.abc import Iterable
from http.client import HTTPResponse
from io import BufferedReader, RawIOBase
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Any

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool, PoolManager
from urllib3.connection import HTTPConnection
from urllib3.exceptions import ConnectTimeoutError, NameResolutionError, NewConnectionError

from cinderbank.system.tls import TlsConnection

Network = IPv4Network | IPv6Network

METADATA_NETWORKS = tuple(
    map(
        ip_network,
        (
            "169.254.0.0/16", "fe80::/10",  # link-local: AWS, Azure, Google, OpenStack and others
            "fd00:ec2::/32", "fd20:ce::/32",  # AWS, Google
            "100.100.100.200", "168.63.129.16", "192.0.0.192",  # Alibaba, Azure, Oracle
        ),
    )
)  # fmt: skip
"""Metadata services, where clouds give credentials to their own machines. They are always denied."""

LOOPBACK_NETWORKS = tuple(map(ip_network, ("127.0.0.0/8", "::1", "0.0.0.0/8", "::")))
"""Includes the unspecified addresses, for which Linux also connects to the local host."""

RESPONSE_TIMEOUT_SECONDS, MIN_BYTES_PER_SECOND = 120.0, 2048
"""The timeout of a response starts at its first byte, and grows by a second per `MIN_BYTES_PER_SECOND` bytes."""

_NAT64 = ip_network("64:ff9b::/96")
_denied_networks: tuple[Network, ...] = METADATA_NETWORKS


class AddressDenied(NewConnectionError):
    """Raised before a connection is opened, so nothing was sent."""

    def __init__(self, host: str, address: str) -> None:
        self.text = (
            f"{host} is at {address}, and the operator does not connect to such addresses; use another host, or ask"
            " its administrator (CINDERBANK_DENIED_NETWORKS, CINDERBANK_ALLOW_LOOPBACK)"
        )
        Exception.__init__(self, self.text)

    def __reduce__(self) -> Any:
        return Exception, (self.text,)


def deny_networks(networks: Iterable[str | Network]) -> None:
    """Deny these networks and `METADATA_NETWORKS` in this process. Call it at startup; a later call replaces them."""
    global _denied_networks
    _denied_networks = tuple(dict.fromkeys((*METADATA_NETWORKS, *map(ip_network, networks))))


def list_denied_networks() -> tuple[str, ...]:
    return tuple(map(str, _denied_networks))


def is_denied(address: str) -> bool:
    """Return whether the IP address, or an IPv4 address embedded in it, is denied. Raise ValueError if invalid."""
    parsed = ip_address(address)
    forms: list[IPv4Address | IPv6Address | None] = [parsed]
    if isinstance(parsed, IPv6Address):
        forms += [parsed.ipv4_mapped, parsed.sixtofour]
        if parsed in _NAT64:
            forms.append(IPv4Address(int(parsed) & 0xFFFFFFFF))
    return any(form in network for form in forms if form is not None for network in _denied_networks)


class _DeadlineReader(RawIOBase):
    """Reads one response within a time limit. A socket timeout is not enough, because every byte restarts it."""

    def __init__(self, raw: Any) -> None:
        self._raw = raw
        self.seconds_per_byte = 0.0  # headers earn no time: they could be an endless series of `100 Continue`
        self._budget_seconds: float | None = None

    def readable(self) -> bool:
        return True

    def close(self) -> None:
        self._raw.close()
        super().close()

    def readinto(self, buffer: Any) -> int:
        began = time.monotonic()
        count: int = self._raw.readinto(buffer)
        budget = (
            RESPONSE_TIMEOUT_SECONDS
            if self._budget_seconds is None
            else self._budget_seconds - (time.monotonic() - began)
        )
        self._budget_seconds = budget + count * self.seconds_per_byte
        if self._budget_seconds < 0:
            raise TimeoutError("the response is arriving too slowly")
        return count


class _DeadlineResponse(HTTPResponse):
    def begin(self) -> None:
        reader = _DeadlineReader(self.fp.detach())
        # If the buffer cannot be allocated, `fp` is closed. A detached one would hide the MemoryError by a ValueError.
        self.fp = reader  # type: ignore[assignment]
        self.fp = BufferedReader(reader)
        super().begin()
        reader.seconds_per_byte = 1 / MIN_BYTES_PER_SECOND


class _FilteredConnection(HTTPConnection):
    """A connection that resolves the host name itself, so that it connects only to addresses that it has checked."""

    response_class = _DeadlineResponse

    def _new_conn(self) -> socket.socket:
        if self.proxy is not None:  # set by the administrator; the proxy decides where it connects
            return super()._new_conn()
        name = self._dns_host
        try:
            rows = socket.getaddrinfo(name.strip("[]"), self.port, type=socket.SOCK_STREAM)
        except (socket.gaierror, UnicodeError) as error:
            raise NameResolutionError(self.host, self, socket.gaierror(str(error))) from error
        addresses = list(dict.fromkeys(str(row[4][0]) for row in rows))
        for address in addresses:
            if is_denied(address):  # refuse if any is denied, because the owner of the name chooses their order
                raise AddressDenied(name, address)
        try:
            for address in addresses[:-1]:
                self._dns_host = address
                try:
                    return super()._new_conn()
                except ConnectTimeoutError:  # also raised if refused; the last address raises its error
                    continue
            self._dns_host = addresses[-1]
            return super()._new_conn()
        finally:
            self._dns_host = name  # for the header Host and the certificate


class _FilteredTlsConnection(_FilteredConnection, TlsConnection):
    pass


class _FilteredPool(HTTPConnectionPool):
    ConnectionCls = _FilteredConnection


class _FilteredTlsPool(HTTPSConnectionPool):
    ConnectionCls = _FilteredTlsConnection


def install_address_filter(pools: PoolManager) -> PoolManager:
    """Make the new connections of the pool manager check their address and response speed. Return the manager."""
    pools.pool_classes_by_scheme = {"http": _FilteredPool, "https": _FilteredTlsPool}
    return pools
