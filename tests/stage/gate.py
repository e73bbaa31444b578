"""A proxy in front of the S3 server that counts requests, and holds back or fails those that a test chooses.

It forwards requests unchanged, so their signatures stay valid. A request that is held back never reaches the server.
"""

import http.client
import re
import socket
import struct
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from enum import Enum, auto
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit

LIMIT_SECONDS = 600.0
"""The timeout is generous: it only has to detect a hang."""


class Fault(Enum):
    SLOW_DOWN = auto()
    RESET = auto()


@dataclass
class Hold:
    """Blocks matching requests once exactly `passing` of them have succeeded. `part` is a substring of the key below the
    bank's prefix, or a suffix if it ends with `$`. A multi-object delete counts as a DELETE of each key."""

    verb: str
    part: str
    passing: int = 0
    in_flight: int = field(default=0, init=False)
    _came: threading.Event = field(default_factory=threading.Event, repr=False)
    _over: threading.Event = field(default_factory=threading.Event, repr=False)

    def fits(self, verb: str, key: str) -> bool:
        key = key.rpartition("/sites/")[2]
        return verb == self.verb and self.part.removesuffix("$") in (
            key[-len(self.part) + 1 :] if self.part.endswith("$") else key
        )

    @property
    def has_come(self) -> bool:
        return self._came.is_set()

    def wait(self) -> None:
        """Wait until the first request is blocked."""
        if not self._came.wait(LIMIT_SECONDS):
            raise TimeoutError(f"no {self.verb} of {self.part} came to the gate")

    def stand(self) -> None:
        self._came.set()
        self._over.wait()

    def end(self) -> None:
        """Close the connections of the blocked requests without an answer."""
        self._over.set()


class Gate:
    """Listens on loopback in front of `upstream`, an http:// endpoint. Close it at the end."""

    def __init__(self, upstream: str) -> None:
        address = urlsplit(upstream)
        assert address.scheme == "http" and address.hostname and address.port, upstream
        self.upstream = (address.hostname, address.port)
        self.answered: Counter[tuple[str, str]] = Counter()
        """Verb and key (with the bank's prefix) of each request that got a status below 300."""
        self.fault_of: Callable[[Sequence[str]], Fault | None] = lambda keys: None
        """Chooses the requests that fail without reaching the server."""
        self._lock = threading.Condition()
        self._holds: list[Hold] = []
        handler = type("Handler", (_Handler,), {"gate": self})
        self._server = _Server(("127.0.0.1", 0), handler)
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True)
        self._thread.start()

    def close(self) -> None:
        for hold in list(self._holds):
            self.end(hold)
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    @contextmanager
    def holding(self, hold: Hold) -> Iterator[Hold]:
        """Block matching requests until `end` is called or the `with` block ends."""
        with self._lock:
            self._holds.append(hold)
        try:
            yield hold
        finally:
            self.end(hold)

    def end(self, hold: Hold) -> None:
        """Stop blocking new requests, and drop the blocked ones. Idempotent."""
        with self._lock:
            self._holds = [each for each in self._holds if each is not hold]
            self._lock.notify_all()
        hold.end()

    def done(self, verb: str, part: str) -> Counter[str]:
        """Count the successful requests with this verb, for each key that contains `part`."""
        with self._lock:
            rows = list(self.answered.items())
        return Counter({key: count for (did, key), count in rows if did == verb and part in key})

    def admit(self, verb: str, keys: Sequence[str]) -> list[Hold] | None:
        """Return the holds that let this request pass, for `note`. If one blocks it, return None when that has ended."""

        def matching() -> list[Hold]:
            return [hold for hold in self._holds if any(hold.fits(verb, key) for key in keys)]

        with self._lock:
            # A request in flight may fail, and this one then takes its place.
            self._lock.wait_for(lambda: not any(0 < hold.passing <= hold.in_flight for hold in matching()))
            holds = matching()
            blocking = next((hold for hold in holds if hold.passing <= 0), None)
            if blocking is None:
                for hold in holds:
                    hold.in_flight += 1
                return holds
        blocking.stand()
        return None

    def note(self, verb: str, keys: Sequence[str], holds: Sequence[Hold], *, has_succeeded: bool) -> None:
        with self._lock:
            for hold in holds:
                hold.in_flight -= 1
                hold.passing -= has_succeeded
            if has_succeeded:
                self.answered.update((verb, key) for key in keys)
            self._lock.notify_all()


def what(method: str, target: str, body: bytes) -> tuple[str, list[str]]:
    """Verb and keys, bucket included; of a multi-object delete each key, without the bucket."""
    address = urlsplit(target)
    if method == "POST" and "delete" in parse_qs(address.query, keep_blank_values=True):
        return "DELETE", [key.decode() for key in re.findall(rb"<Key>([^<]*)</Key>", body)]
    return method, [unquote(address.path)]


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 64  # the test of a store opens more connections at once than the default of 5

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore broken connections: the tests kill clients on purpose."""


class _Handler(BaseHTTPRequestHandler):
    gate: Gate
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def _ask_upstream(self, body: bytes) -> tuple[http.client.HTTPResponse, bytes]:
        # No connection is reused: MinIO closes one without notice when it is idle, and after a 412.
        with closing(http.client.HTTPConnection(*self.gate.upstream, timeout=LIMIT_SECONDS)) as upstream:
            upstream.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                upstream.putheader(name, value)
            upstream.endheaders(body or None)
            answer = upstream.getresponse()
            return answer, answer.read()

    def _fail(self, fault: Fault) -> None:
        if fault is Fault.RESET:
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            socket.close(self.connection.detach())  # the server's own `shutdown` would end it in order
            self.close_connection = True
            return
        document = b"<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"
        self.send_response_only(503)
        self.send_header("Content-Type", "application/xml")
        self.send_header("Content-Length", str(len(document)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(document)

    def _hand_on(self) -> None:
        body_bytes = int(self.headers.get("Content-Length") or 0)
        body = self.rfile.read(body_bytes)
        verb, keys = what(self.command, self.path, body)
        if fault := self.gate.fault_of(keys):
            self._fail(fault)
            return
        # If the client was killed while it sent the body, the server would wait for the rest.
        holds = self.gate.admit(verb, keys) if len(body) == body_bytes else None
        if holds is None:
            self.close_connection = True
            return
        has_succeeded = False
        try:
            answer, content = self._ask_upstream(body)
            has_succeeded = answer.status < 300
        finally:
            self.gate.note(verb, keys, holds, has_succeeded=has_succeeded)
        self.send_response_only(answer.status)
        for name, value in answer.getheaders():
            if name.lower() not in ("transfer-encoding", "connection", "content-length"):
                self.send_header(name, value)
        length = answer.getheader("Content-Length") if self.command == "HEAD" else None
        self.send_header("Content-Length", length or str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_PUT = do_HEAD = do_POST = do_DELETE = _hand_on  # noqa: N815 - http.server's names

    def log_message(self, *arguments: object) -> None: ...
