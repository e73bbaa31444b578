"""Serves the page on the loopback address, only to the user who has started the command.

| against | defence |
|---|---|
| other users of the machine | Each action needs a token. A browser gets it for the code in the printed link. |
| a link that was seen in `ps` or a history | A code works once. |
| other servers on localhost | The token is not a cookie: browsers send cookies to every port of a host. |
| other web pages | Host must be a loopback name (DNS rebinding), and Origin this page. No CORS, no frames. |
| the address of a download in a history | It has a ticket that works once and briefly, never the token. |
| hostile files | They are attachments without a type, which a browser does not show. |
| hostile texts | The page inserts only text nodes, and its policy lets the browser refuse everything else. |
"""

import json
import re
import secrets
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime
from http.server import BaseHTTPRequestHandler
from importlib.resources import files
from itertools import chain
from socketserver import ThreadingTCPServer
from typing import Any

from cinderbank.api.recovery_point import sanitize_text
from cinderbank.errors import CinderbankError, InvalidSpec, Retryable
from cinderbank.ui.downloads import Downloads

FILES = {
    "/": ("index.html", "text/html"),
    "/page.css": ("page.css", "text/css"),
    **{
        f"/{name}.js": (f"{name}.js", "text/javascript")
        for name in (
            "page",
            "lists",
            "backup_history",
            "dialog",
            "mutations",
            "restore",
            "files",
            "permissions",
            "parts",
        )
    },
    "/icon.svg": ("icon.svg", "image/svg+xml"),
}
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
    " connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none';"
    " require-trusted-types-for 'script'; trusted-types 'none'",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}
MAX_TEXT_CHARACTERS = 2000
DOWNLOAD_PREFIX = "/download/"
MAX_PAUSE_SECONDS = 600
"""How long a browser may pause a download, which holds the virtual machine."""

_LOOPBACK = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]+)?")
"""Any port is accepted, because an SSH tunnel may listen on another one."""


class UiServer(ThreadingTCPServer):  # HTTPServer would wait for DNS at its start
    """Serves POST /api/NAME with the action of that name, and GET /download/TICKET. `announce` gets a link at once, and
    a new one whenever a link was used. Raises InvalidSpec if the port cannot be used."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 64

    def __init__(
        self,
        port: int,
        actions: Mapping[str, Callable[[object], object]],
        announce: Callable[[str], None],
        downloads: Downloads | None = None,
    ) -> None:
        try:
            super().__init__(("127.0.0.1", port), _Handler)
        except (OSError, OverflowError) as error:
            raise InvalidSpec(f"--port {port} cannot be used ({error}); leave it out to get a free one") from None
        self.actions = {f"/api/{name}": action for name, action in actions.items()}
        self.downloads = downloads or Downloads()
        self.token = secrets.token_urlsafe(32)
        self._announce = announce
        self._lock = threading.Lock()
        self._new_link()

    def _new_link(self) -> None:
        self._code = secrets.token_urlsafe(18)
        self._announce(f"http://127.0.0.1:{self.server_address[1]}/#code={self._code}")

    def redeem(self, code: bytes) -> bool:
        """Return True if this is the code of the newest link, which then becomes invalid."""
        with self._lock:
            is_valid = secrets.compare_digest(code, self._code.encode())
            if is_valid:
                self._new_link()
            return is_valid


class _Handler(BaseHTTPRequestHandler):
    server: UiServer
    timeout = 30

    def handle(self) -> None:
        with suppress(ConnectionError):  # the tab was closed
            super().handle()

    def log_message(self, format: str, *args: Any) -> None:
        """Log nothing: anybody can send requests, and must not be able to write to the terminal."""

    def do_GET(self) -> None:
        if not self._is_local():
            self._send(403, "text/plain", b"Open the link that `cinderbank ui` has printed.")
        elif found := FILES.get(self.path.partition("?")[0]):
            self._send(200, found[1], (files(__package__) / "page" / found[0]).read_bytes())
        elif self.path.startswith(DOWNLOAD_PREFIX):
            self._download(self.path.removeprefix(DOWNLOAD_PREFIX))
        else:
            self._send(404, "text/plain", b"There is no such page.")

    def do_POST(self) -> None:
        status, response = self._run_action()
        self._send(status, "application/json", json.dumps(_sanitize(response)).encode())

    def _download(self, ticket: str) -> None:
        """Stream a download. After an error, leave the body incomplete, so that the browser reports a failure."""
        has_begun = False
        try:
            with self.server.downloads.redeemed(ticket) as (download, pieces):
                first = next(pieces, b"")  # fail before the headers: an empty body cannot be truncated
                self.protocol_version, has_begun = "HTTP/1.1", True  # 1.0 has no chunks
                self.connection.settimeout(MAX_PAUSE_SECONDS)
                self._send_headers(200, download.headers() | {"Connection": "close"})
                is_chunked = download.size_bytes is None
                for piece in filter(None, chain([first], pieces)):
                    self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece) if is_chunked else piece)
                if is_chunked:
                    self.wfile.write(b"0\r\n\r\n")
        except CinderbankError:
            if not has_begun:
                self._send(410, "text/plain", b"This download is not available. The page says why.")

    def _is_local(self) -> bool:
        host = self.headers.get("Host", "")
        return bool(_LOOPBACK.fullmatch(host)) and self.headers.get("Origin") in (None, f"http://{host}")

    def _run_action(self) -> tuple[int, object]:
        length = self.headers.get("Content-Length", "0")
        if not re.fullmatch("[0-9]{1,4}", length):
            return 413, {"error": "A request must be shorter than 10,000 bytes."}
        body = self.rfile.read(int(length))
        if not self._is_local():
            return 403, {"error": "The request comes from another origin."}
        secret = self.headers.get("Authorization", "").removeprefix("Bearer ").encode()
        if self.path == "/api/login" and self.server.redeem(secret):
            return 200, {"token": self.server.token}
        if not secrets.compare_digest(secret, self.server.token.encode()):
            return 401, {"error": "Open the newest link that `cinderbank ui` has printed. Each link works once."}
        try:
            action, request = self.server.actions[self.path], json.loads(body)
        except KeyError, ValueError, RecursionError:
            return 400, {"error": "The action is unknown, or the request is not JSON."}
        try:
            return 200, action(request)
        except CinderbankError as error:
            return 503 if isinstance(error, Retryable) else 422, {"error": error.message}

    def _send(self, status: int, media_type: str, body: bytes) -> None:
        self._send_headers(status, {"Content-Type": f"{media_type}; charset=utf-8", "Content-Length": str(len(body))})
        self.wfile.write(body)

    def _send_headers(self, status: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in (HEADERS | headers).items():
            self.send_header(name, value)
        self.end_headers()


def _sanitize(value: object) -> object:
    """Prepare a value for JSON. Truncate texts, and replace invisible characters, which could disguise a name."""
    match value:
        case str() if len(value) > MAX_TEXT_CHARACTERS or not value.isprintable():
            return sanitize_text(value.replace("\n", " "), MAX_TEXT_CHARACTERS)
        case dict():
            return {name: _sanitize(each) for name, each in value.items()}
        case list() | tuple():
            return [_sanitize(each) for each in value]
        case datetime():
            return value.timestamp()
    return value
