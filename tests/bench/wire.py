"""A relay on loopback that notes each HTTP request on its way to a store, so that no count relies on the client."""

import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

from tests.bench.relay import LOOPBACK


class Request(NamedTuple):
    method: str
    path: str
    query: frozenset[str]
    """The names of its parameters."""


class Wire(socketserver.ThreadingTCPServer):
    """A request is noted before the store gets it. Bodies must have a Content-Length, as S3 demands."""

    daemon_threads = True
    request_queue_size = 512

    def __init__(self, store_port: int) -> None:
        super().__init__((LOOPBACK, 0), _Connection)
        self.store_port = store_port
        self.requests: list[Request] = []
        self.answered_bytes = 0
        """All that the store has sent, with the headers."""
        self.counting = threading.Lock()

    @property
    def endpoint(self) -> str:
        return f"http://{LOOPBACK}:{self.server_address[1]}"

    def take(self) -> list[Request]:
        """The requests since the last call. Call it when none is under way."""
        found, self.requests = self.requests, []
        return found


class _Connection(socketserver.StreamRequestHandler):
    server: Wire
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(OSError), socket.create_connection((LOOPBACK, self.server.store_port)) as store:
            store.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self._answer, args=(store,), daemon=True).start()
            while first := self.rfile.readline():
                method, target, _ = first.decode().split()
                head, length = [first], 0
                while head[-1].strip():
                    head.append(self.rfile.readline())
                    name, _, value = head[-1].decode().partition(":")
                    length = int(value) if name.lower() == "content-length" else length
                url = urlsplit(target)
                names = frozenset(parse_qs(url.query, keep_blank_values=True))
                self.server.requests.append(Request(method, unquote(url.path), names))
                store.sendall(b"".join(head) + self.rfile.read(length))
            store.shutdown(socket.SHUT_RDWR)

    def _answer(self, store: socket.socket) -> None:
        with suppress(OSError):
            while piece := store.recv(1 << 16):
                with self.server.counting:
                    self.server.answered_bytes += len(piece)
                self.connection.sendall(piece)
            self.connection.shutdown(socket.SHUT_RDWR)


@contextmanager
def wire(store_port: int) -> Iterator[Wire]:
    with Wire(store_port) as found:
        threading.Thread(target=found.serve_forever, daemon=True).start()
        try:
            yield found
        finally:
            found.shutdown()
