"""The base of the fake HTTP servers."""

import socket
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer


class LoopbackServer(ThreadingHTTPServer):
    """Listens on a free port of 127.0.0.1. It waits for no name server, no delayed ACK and no poll interval."""

    daemon_threads = True
    request_queue_size = 128  # a connection that does not fit in is repeated only after a second

    def __init__(self, handler: type[BaseHTTPRequestHandler]) -> None:
        super().__init__(("127.0.0.1", 0), handler)

    def server_bind(self) -> None:
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # its connections inherit this
        TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address

    def shutdown(self) -> None:
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes `serve_forever`
        super().shutdown()

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore broken connections: clients that go away are part of the tests."""
