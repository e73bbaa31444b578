"""An S3 server on localhost that can imitate the differences of real stores and proxies.

A test adds a rule for each difference: `server.rules.append(full())`. Before any rule, each request must pass
`signatures.fault_of`. Like OpenStack Swift, the server ignores subresources that it does not know, such as `?retention`.
"""

import hashlib
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from email.message import Message
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qsl, quote_plus, unquote, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.fakes.http_server import LoopbackServer
from tests.fakes.object_store import MemoryStore
from tests.fakes.signatures import fault_of

BUCKET = "bucket"
CREDENTIALS = S3Credentials("the-user", "very-secret-key-0123456789")
SECRETS = (CREDENTIALS.secret_key, "a-secret-of-the-test", "hunter2", "100%hunter2", "secret", "hush", "file-secret")
"""The secret keys that a new server accepts with any access key. NAME-secret is also valid for the access key NAME."""
NAMESPACE = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'


@dataclass(frozen=True, slots=True)
class Request:
    method: str
    path: str
    """Without the query, quoted."""
    key: str
    """Of the object; empty for the bucket."""
    query: Mapping[str, str]
    headers: Message
    body: bytes = b""
    length: int = 0


@dataclass(frozen=True, slots=True)
class Answer:
    status: int
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    """With Content-Length unless it is named here; an empty value leaves a header out."""
    hangs_up: bool = False
    """No answer at all."""


Rule = Callable[[Request], Answer | None]
"""Returns a replacement answer, or None for the normal one. It is called with the headers only (`body` is empty), as in
a proxy, and then with the body."""


def error(status: int, code: str, message: str = "", more: str = "") -> Answer:
    body = f"<Error><Code>{code}</Code><Message>{escape(message)}</Message>{more}</Error>"
    return Answer(status, body.encode(), {"Content-Type": "application/xml"})


def page(status: int, text: str = "404 page not found") -> Answer:
    """An answer that does not come from the store, such as the error page of a proxy."""
    return Answer(status, text.encode(), {"Content-Type": "text/html"})


def on(answer: Answer, *methods: str, times: int | None = None, key: str = "") -> Rule:
    """A rule that gives this answer a number of times, to these methods (default: all) and keys that contain `key`."""
    left = [times]

    def rule(request: Request) -> Answer | None:
        if (methods and request.method not in methods) or key not in request.key or left[0] == 0:
            return None
        if left[0] is not None:
            left[0] -= 1
        return answer

    return rule


def body_limit(max_bytes: int) -> Rule:
    """Refuse a request by its length before the body is read, as an ingress does."""
    return lambda request: page(413, "413 Request Entity Too Large") if request.length > max_bytes else None


def no_conditions(answer: Answer) -> Rule:
    return lambda request: answer if request.method == "PUT" and "If-None-Match" in request.headers else None


class S3Server(LoopbackServer):
    def __init__(self, store: MemoryStore | None = None, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(_Handler)
        self._scheme = "http" if tls is None else "https"
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.store = store or MemoryStore()
        self.bucket = BUCKET
        self.rules: list[Rule] = []
        self.requests: list[Request] = []
        self.secrets = list(SECRETS)
        self.removed_headers: list[str] = []
        """A proxy removes these before the signature is verified."""
        self.page_rows = 1000
        self.knows_version_2 = True
        self.connections = 0
        self._lock = threading.Lock()

    @property
    def url(self) -> str:
        return f"{self._scheme}://127.0.0.1:{self.server_port}"

    @property
    def bank_file(self) -> str:
        """The text of a bank file that names this server."""
        return f"endpoint: {self.url}\nbucket: {self.bucket}\n"

    def location(self, prefix: str = "") -> S3Location:
        return S3Location(self.url, self.bucket, prefix)

    def client(self, prefix: str = "") -> S3Store:
        """Return a client that does not wait between retries."""
        return S3Store(self.location(prefix), CREDENTIALS, Retries(sleep=lambda _: None))

    def secrets_of(self, access_key: str) -> list[str]:
        """`sts.Sts` issues the access key key-1 with the secret key hunter2-1, and so on."""
        if access_key.startswith("key-"):
            return [access_key.replace("key", "hunter2")]
        return [*self.secrets, f"{access_key}-secret"]

    def ruled(self, request: Request) -> Answer | None:
        with self._lock:
            return next((told for rule in self.rules if (told := rule(request))), None)

    def answer(self, request: Request) -> Answer:
        """Return the answer of a correct store."""
        if "Authorization" not in request.headers:
            return error(403, "AccessDenied", "Access Denied")
        if not request.key:
            return self._delete_many(request) if request.method == "POST" else self._list(request)
        if request.method == "PUT":
            created = self.store.put(request.key, request.body, "If-None-Match" in request.headers)
            return Answer(200, headers=_tag(request.body)) if created else error(412, "PreconditionFailed")
        if request.method == "DELETE":
            self.store.delete_many([request.key])
            return Answer(204)
        return self._read(request)

    def _read(self, request: Request) -> Answer:
        found = self._read_content(request)
        written_at = self.store.modified.get(request.key, self.store.now)
        return Answer(
            found.status, found.body, {"Last-Modified": format_datetime(written_at, usegmt=True), **found.headers}
        )

    def _read_content(self, request: Request) -> Answer:
        body = self.store.objects.get(request.key)
        if body is None:
            return error(404, "NoSuchKey")
        if request.method == "GET" and request.key in self.store.archived:
            return error(403, "InvalidObjectState")
        asked = request.headers.get("Range")
        if asked is None:
            return Answer(200, body, _tag(body))
        first, last = map(int, asked.removeprefix("bytes=").split("-"))
        if first >= len(body):
            told = error(416, "InvalidRange")
            return Answer(416, told.body, {"Content-Range": f"bytes */{len(body)}"})
        part = body[first : last + 1]
        place = f"bytes {first}-{first + len(part) - 1}/{len(body)}"
        return Answer(206, part, {**_tag(body), "Content-Range": place})

    def _delete_many(self, request: Request) -> Answer:
        keys = [each.text or "" for each in ElementTree.fromstring(request.body).iterfind(".//{*}Key")]
        refused = "".join(
            f"<Error><Key>{escape(each.key)}</Key><Code>{each.code}</Code></Error>"
            for each in self.store.delete_many(keys)
        )
        return Answer(200, f"<DeleteResult {NAMESPACE}>{refused}</DeleteResult>".encode())

    def _list(self, request: Request) -> Answer:
        query = request.query
        is_new = self.knows_version_2 and query.get("list-type") == "2"
        names = ("continuation-token", "start-after") if is_new else ("marker",)
        after = next((query[name] for name in names if name in query), "")
        rows = [
            row for row in self.store.list_keys(query.get("prefix", ""), query.get("delimiter", "")) if row.key > after
        ]
        shown, left = rows[: self.page_rows], rows[self.page_rows :]
        encoded = is_new and query.get("encoding-type") == "url"

        def name(text: str) -> str:
            return quote_plus(text, safe="/") if encoded else escape(text)

        parts = [
            f"<CommonPrefixes><Prefix>{name(row.key)}</Prefix></CommonPrefixes>"
            if row.is_prefix
            else f"<Contents><Key>{name(row.key)}</Key><Size>{row.size_bytes}</Size>"
            f"<StorageClass>{row.storage_class}</StorageClass>"
            f"<LastModified>{row.last_modified:%Y-%m-%dT%H:%M:%S.000Z}</LastModified></Contents>"
            for row in shown
        ]
        parts.append(f"<IsTruncated>{str(bool(left)).lower()}</IsTruncated>")
        if encoded:
            parts.append("<EncodingType>url</EncodingType>")
        if left and is_new:
            parts.append(f"<NextContinuationToken>{escape(shown[-1].key)}</NextContinuationToken>")
        if not is_new:
            parts.append(f"<Marker>{escape(after)}</Marker>")
        if left and not is_new and "delimiter" in query:
            parts.append(f"<NextMarker>{escape(shown[-1].key)}</NextMarker>")
        body = f"<ListBucketResult {NAMESPACE}>{''.join(parts)}</ListBucketResult>"
        return Answer(200, body.encode(), {"Content-Type": "application/xml"})


def _tag(body: bytes) -> dict[str, str]:
    return {"ETag": f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'}


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    """Sends headers and body in one packet. A second packet would wait 40 ms for the client's delayed ACK."""
    server: S3Server

    def setup(self) -> None:
        super().setup()
        self.server.connections += 1

    def handle_expect_100(self) -> bool:
        super().handle_expect_100()
        self.wfile.flush()  # or botocore waits a second before it sends the body
        return True

    def _answer(self) -> None:
        for name in self.server.removed_headers:
            del self.headers[name]
        url = urlsplit(self.path)
        length = int(self.headers.get("Content-Length") or 0)
        key = unquote(url.path).removeprefix(f"/{self.server.bucket}").removeprefix("/")
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        asked = Request(self.command, url.path, key, query, self.headers, length=length)
        early = self.server.ruled(asked) if length > 0 else None
        if early is not None and early.status == 413:
            self.server.requests.append(asked)
            self.close_connection = True
            self._send(early)
            return
        body = self.rfile.read(length)
        asked = replace(asked, body=body)
        self.server.requests.append(asked)
        if "Authorization" in self.headers and (
            fault := fault_of(self.command, self.path, self.headers, body, self.server.secrets_of)
        ):
            early = error(*fault)
        self._send(early or self.server.ruled(asked) or self.server.answer(asked))

    def _send(self, answer: Answer) -> None:
        if answer.hangs_up:
            self.close_connection = True
            return
        self.send_response(answer.status)
        headers = {
            "Content-Length": str(len(answer.body)),
            "Last-Modified": format_datetime(self.server.store.now, usegmt=True),
            **answer.headers,
        }
        for name, value in headers.items():
            if value:
                self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD" and answer.status != 204:
            self.wfile.write(answer.body)

    do_GET = do_PUT = do_POST = do_HEAD = do_DELETE = do_CONNECT = _answer  # noqa: N815 - http.server's names

    def log_message(self, *args: Any) -> None:
        pass


@contextmanager
def serving(store: MemoryStore | None = None, tls: ssl.SSLContext | None = None) -> Iterator[S3Server]:
    server = S3Server(store, tls)
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    try:
        yield server
    finally:
        server.shutdown()
        server.server_close()
