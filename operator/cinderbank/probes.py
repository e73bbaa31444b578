"""The HTTP server for the liveness and readiness probes, and for the metrics."""

import logging
import socket
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

log = logging.getLogger(__name__)


ProbeCheck = Callable[[], list[str]]
"""Returns descriptions of the current problems; empty if there are none."""


class ProbeServer:
    """Serves /healthz, /readyz and /metrics until `close`, from a thread that neither the event loop nor a
    reconciliation can block. A check that raises an error counts as failed."""

    def __init__(
        self,
        address: str,
        port: int,
        *,
        healthz: ProbeCheck,
        readyz: ProbeCheck,
        metrics: Callable[[], tuple[bytes, str]],
    ) -> None:
        class Handler(BaseHTTPRequestHandler):
            timeout = 10  # a client that sends nothing must not occupy a thread

            def do_GET(self) -> None:
                match self.path.split("?", 1)[0]:
                    case "/healthz":
                        self._answer(*_run_probe(healthz))
                    case "/readyz":
                        self._answer(*_run_probe(readyz))
                    case "/metrics":
                        body, content_type = metrics()
                        self._answer(200, body, content_type)
                    case _:
                        self._answer(404, b"not found: try /healthz, /readyz or /metrics\n")

            def _answer(self, status: int, body: bytes, content_type: str = "text/plain") -> None:
                self.send_response(status)
                self.send_header("Content-Type", content_type)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: object) -> None:
                log.debug(format, *args)

        self._server = _make_server(address, port, Handler)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.1,), name="probes", daemon=True)

    @property
    def port(self) -> int:
        """The port that it listens on, in case 0 was requested."""
        return int(self._server.server_address[1])

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


def _make_server(address: str, port: int, handler: type[BaseHTTPRequestHandler]) -> ThreadingHTTPServer:
    """Return a server that listens on `address`: a host name, or an IPv4 or IPv6 address. `::` means every address of
    both families, or of IPv4 alone if the kernel has no IPv6. Raises OSError."""
    address = address.removeprefix("[").removesuffix("]")
    if address == "::" and not socket.has_dualstack_ipv6():
        address = "0.0.0.0"  # noqa: S104
    family = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)[0][0]

    class Server(ThreadingHTTPServer):
        address_family = family
        daemon_threads = True

        def server_bind(self) -> None:
            if family is socket.AF_INET6:
                self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            super().server_bind()

    return Server((address, port), handler)


def _run_probe(check: ProbeCheck) -> tuple[int, bytes]:
    try:
        problems = check()
    except Exception:
        log.exception("a probe's check failed")
        problems = ["the check itself failed; see the operator's log"]
    if problems:
        return 503, ("\n".join(problems) + "\n").encode()
    return 200, b"ok\n"
