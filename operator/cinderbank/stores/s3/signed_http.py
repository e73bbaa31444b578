"""Sends signed HTTP requests to one S3 bucket, without retries.

The SDK of MinIO only creates the signatures. Its own requests hash every body (five times the CPU of everything else),
cannot send If-None-Match with one, and take any 404 for a missing object (docs/adr/0040). URLs are not presigned,
because proxies log them, and some stores (Cloudflare R2) accept them for some methods only.
"""

import hashlib
import os
import re
import ssl
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any, cast
from urllib.parse import SplitResult, quote, unquote, urlencode, urlsplit
from urllib.request import getproxies_environment, proxy_bypass_environment  # type: ignore[attr-defined]

import urllib3
from minio.credentials.credentials import Credentials
from minio.signer import sign_v4_s3
from minio.time import to_amz_date, utcnow
from urllib3.exceptions import HTTPError, ProtocolError, SSLError

from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.interface import Body, Buffer, body_bytes
from cinderbank.bank.store.resources import max_requests
from cinderbank.errors import InvalidSpec
from cinderbank.stores.s3.aws_hosts import REGION, parse_s3_host, regional_host
from cinderbank.stores.s3.bandwidth import Bandwidth, split_body
from cinderbank.stores.s3.connections import Connections
from cinderbank.stores.s3.errors import S3Problem, problem_of_response
from cinderbank.stores.s3.put_headers import PutOptions, invalid_field
from cinderbank.system import tls
from cinderbank.system.address_filter import install_address_filter
from cinderbank.system.process import secret_files
from cinderbank.text.text_files import read_pem

ADDRESSINGS = ("auto", "path", "virtual")
DEFAULT_REGION = "us-east-1"
MAX_PREFIX_BYTES = 512
"""S3 keys have at most 1024 bytes, and the longest of a bank some 200."""
# Other stores, and AWS before 2018, allow upper case, _ and up to 255 characters. Ceph has tenant:bucket.
_BUCKET = re.compile(r"[A-Za-z0-9._:-]{1,255}", re.ASCII)
_HOST_NAME = re.compile(r"[a-z0-9][a-z0-9-]{1,61}[a-z0-9]", re.ASCII)
_PATH = re.compile(r"(?:/[A-Za-z0-9._~-]+)*", re.ASCII)
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_REGION_OF_HOST = re.compile(rf"s3[.-](?:dualstack\.)?({REGION})\.", re.ASCII)


@dataclass(frozen=True, slots=True)
class S3Credentials:
    access_key: str
    secret_key: str = field(repr=False)
    session_token: str | None = field(default=None, repr=False)
    source: str = ""
    """Where they come from, for messages: the Secret and its fields."""

    def __post_init__(self) -> None:
        """Raise InvalidSpec for keys that cannot be sent in a header. The HTTP client's error would quote them."""
        in_header = self.access_key + (self.session_token or "")
        if not (in_header.isascii() and in_header.isprintable()) or "\n" in self.secret_key:
            raise InvalidSpec(
                f"{self.source or 'S3 credentials'}: a key has a line break, a byte order mark or another character"
                " that keys do not have; it must be the key alone",
                reason="BankCredentialsRefused",
            )


@dataclass(frozen=True, slots=True)
class S3Location:
    """The location of a bank. Slashes at the ends of endpoint and prefix are ignored. `addressing` is auto, path or
    virtual; `region` may be empty. `ca_file` replaces the system's CAs."""

    endpoint_url: str
    bucket: str
    prefix: str = ""
    region: str = ""
    addressing: str = "auto"
    ca_file: str | None = None
    insecure_skip_tls_verify: bool = False
    writing: PutOptions = field(default=PutOptions(), repr=False)
    """Not in the repr, which identifies the location."""
    listing_consistency: ListingConsistency | None = field(default=None, repr=False)
    """None to detect it."""

    def check(self) -> None:
        """Raise InvalidSpec, which names the invalid field."""
        self._check_endpoint()
        self.writing.check()
        if not _BUCKET.fullmatch(self.bucket) or self.bucket in (".", ".."):
            raise invalid_field("bucket", self.bucket, "1 to 255 letters, digits and . _ - (Ceph: tenant:bucket)")
        folder = self.folder
        if _CONTROL.search(folder) or len(folder.encode("utf-8", "replace")) > MAX_PREFIX_BYTES:
            raise invalid_field("prefix", self.prefix, f"at most {MAX_PREFIX_BYTES} bytes without control characters")
        if folder and {"", ".", ".."} & set(folder.split("/")):
            raise invalid_field("prefix", self.prefix, "names between single slashes, none of them . or ..")
        if self.addressing not in ADDRESSINGS:
            raise invalid_field("addressing", self.addressing, "one of " + ", ".join(ADDRESSINGS))
        if self.addressing == "virtual" and not _HOST_NAME.fullmatch(self.bucket.replace(".", "-")):
            raise invalid_field("addressing", "virtual", f"path: bucket {self.bucket!r} is not a valid host name")

    def _check_endpoint(self) -> None:
        expected = "https://host, https://host:port or https://host/path"
        try:
            url = urlsplit(self.endpoint_url)
            port = url.port
        except ValueError:
            raise invalid_field("endpoint", self.endpoint_url, expected) from None
        if url.username is not None or url.query or url.fragment:
            raise InvalidSpec(
                f"bank endpoint: holds credentials or a query; it must be {expected}, credentials belong in the Secret"
            )
        if self.bucket and url.path.rstrip("/").rpartition("/")[2] == self.bucket:
            raise invalid_field("endpoint", self.endpoint_url, "without the bucket, which has a field of its own")
        is_valid = url.scheme in ("http", "https") and url.hostname and port != 0
        if not is_valid or not _PATH.fullmatch(url.path.rstrip("/")):
            raise invalid_field("endpoint", self.endpoint_url, expected)

    @property
    def folder(self) -> str:
        return self.prefix.strip("/")

    @property
    def first_region(self) -> str:
        """The region to sign for, until the store names another one."""
        return self.region or self._region_of_host() or DEFAULT_REGION

    @property
    def may_learn_region(self) -> bool:
        return not self.region and not self._region_of_host()

    def _region_of_host(self) -> str:
        host = urlsplit(self.endpoint_url).hostname or ""
        if aws := parse_s3_host(host):
            return aws.region
        found = _REGION_OF_HOST.match(host)  # other providers imitate the names of AWS
        return found[1] if found else ""

    def address(self, region: str) -> SplitResult:
        """Return the URL of the bucket if it is in this region. Its path is quoted and does not end with a slash."""
        url = urlsplit(self.endpoint_url)
        host, path = url.hostname or "", url.path.rstrip("/")
        if host == "s3.amazonaws.com" and region != DEFAULT_REGION:
            # The global host name belongs to us-east-1, which only redirects.
            host = regional_host("s3", region)
        host = f"[{host}]" if ":" in host else host
        if self._is_virtual(url):
            host = f"{self.bucket}.{host}"
        else:
            path = f"{path}/{quote(self.bucket, safe='')}"
        # As the header Host has it: with the port only when it is not the scheme's own.
        if url.port not in (None, {"http": 80, "https": 443}[url.scheme]):
            host = f"{host}:{url.port}"
        return SplitResult(url.scheme, host, path, "", "")

    def _is_virtual(self, url: SplitResult) -> bool:
        if self.addressing != "auto":
            return self.addressing == "virtual"
        host = url.hostname or ""
        # These providers refuse path style, or will. A bucket name with a dot matches no wildcard certificate.
        aws = parse_s3_host(host)
        needs_virtual = aws.is_public if aws else host.endswith((".aliyuncs.com", ".myqcloud.com"))
        return needs_virtual and _HOST_NAME.fullmatch(self.bucket) is not None


@dataclass(frozen=True, slots=True)
class Proxy:
    url: str
    """Without credentials."""
    user_and_password: str | None = field(default=None, repr=False)


def proxy_for(url: str) -> Proxy | None:
    """Return the environment's proxy for this URL, if any. Raises InvalidSpec for an invalid value, which the message
    does not repeat because it may contain a password."""
    proxies = getproxies_environment()
    address = urlsplit(url)
    setting = proxies.get(address.scheme) or proxies.get("all")
    if not setting or _bypasses_proxy(address, proxies):
        return None
    with suppress(ValueError):
        proxy = urlsplit(setting if "://" in setting else f"http://{setting}")
        port = f":{proxy.port}" if proxy.port else ""
        if proxy.scheme in ("http", "https") and proxy.hostname:
            host = f"[{proxy.hostname}]" if ":" in proxy.hostname else proxy.hostname
            secret = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}"
            return Proxy(f"{proxy.scheme}://{host}{port}", secret if proxy.username else None)
    raise InvalidSpec(
        f"the environment variable {address.scheme.upper()}_PROXY (or ALL_PROXY) is not an http:// or https:// URL of a"
        " proxy; correct it, or name the store in NO_PROXY",
        reason="InvalidConfiguration",
    )


def _bypasses_proxy(address: SplitResult, proxies: dict[str, str]) -> bool:
    """Return True when NO_PROXY covers this address; it lists names, and networks such as 10.0.0.0/8."""
    hosts = address.netloc, address.hostname or ""  # of IPv6 the latter has no brackets
    if any(proxy_bypass_environment(each, proxies) for each in hosts):
        return True
    with suppress(ValueError):
        host = IPv4Address(address.hostname or "")
        for name in proxies.get("no", "").split(","):
            with suppress(ValueError):
                if "/" in name and host in IPv4Network(name.strip(), strict=False):
                    return True
    return False


CONNECT_SECONDS = 10.0
READ_SECONDS = 60.0
SEND_BYTES = 256 << 10
"""A body is given to the socket in pieces of this size, as the timeout holds for each piece as a whole."""
CA_VARIABLE = "AWS_CA_BUNDLE"


def create_pool(location: S3Location) -> urllib3.PoolManager:
    """Return a connection pool without retries or automatic redirects. CAs are those of `location.ca_file`, else of
    AWS_CA_BUNDLE, else of SSL_CERT_FILE or the system. Raises InvalidSpec for an invalid proxy or CA file."""
    options: dict[str, Any] = {
        "num_pools": 4,
        "maxsize": max_requests(),  # with a distant store, the round trips for a new connection are expensive
        "retries": False,  # only `S3Store` retries
        "timeout": urllib3.Timeout(connect=CONNECT_SECONDS, read=READ_SECONDS),
        **_tls_options(location),
    }
    proxy = proxy_for(location.endpoint_url)
    if proxy is None:
        return install_address_filter(urllib3.PoolManager(**options))
    headers = None
    if proxy.user_and_password is not None:
        headers = urllib3.make_headers(proxy_basic_auth=proxy.user_and_password)
    return tls.install_tls(urllib3.ProxyManager(proxy.url, proxy_headers=headers, **options))


def _tls_options(location: S3Location) -> dict[str, Any]:
    if location.endpoint_url.startswith("http://"):
        return {}
    if location.insecure_skip_tls_verify:
        return {"cert_reqs": "CERT_NONE", "assert_hostname": False}
    ca_file = location.ca_file or os.environ.get(CA_VARIABLE)
    if ca_file is None and os.environ.keys() & {"SSL_CERT_FILE", "SSL_CERT_DIR"}:
        return {"cert_reqs": "CERT_REQUIRED"}  # a private certificate may be replaced at any time
    if ca_file is None:
        context, bundle = _system_tls_context(), ssl.get_default_verify_paths().cafile
        _load_system_cas(context, bundle and Path(bundle).stat().st_mtime_ns)
        return {"cert_reqs": "CERT_REQUIRED", "ssl_context": context}
    return {"cert_reqs": "CERT_REQUIRED", "ssl_context": _private_tls_context(ca_file)}


def _private_tls_context(ca_file: str) -> ssl.SSLContext:
    """Return a context that trusts only the CAs in this file. Raises InvalidSpec."""
    try:
        authorities = read_pem(Path(ca_file))
    except OSError:
        raise InvalidSpec(f"the CA file {ca_file} cannot be read; correct caFile or {CA_VARIABLE}") from None
    context = tls.new_context()
    # OpenSSL gets a file, because from memory it skips the TRUSTED CERTIFICATE blocks of some systems' bundles.
    with secret_files({"ca.pem": authorities}) as folder:
        try:
            context.load_verify_locations(folder / "ca.pem")
        except ssl.SSLError:
            raise InvalidSpec(
                f"the CA file {ca_file} is not a PEM file of certificates; correct caFile, caSecretRef or {CA_VARIABLE}"
            ) from None
    return context


@cache
def _system_tls_context() -> ssl.SSLContext:
    """Return a context that all connections share. Parsing the system's CAs costs far more than a handshake, and an
    operator with hundreds of banks opens a connection every second."""
    return tls.new_context()


@cache
def _load_system_cas(context: ssl.SSLContext, file_version: object) -> None:
    context.load_default_certs()


ERROR_BODY_BYTES = 16 * 1024
UNSIGNED = "UNSIGNED-PAYLOAD"
"""Replaces the hash of a body in the signature."""
LARGE_BODY_BYTES = 512 << 10
"""No known proxy refuses smaller bodies."""
PROBE_SECONDS = 5.0
HURRIED_SECONDS = 3.0
_REMOVED_BY_PROXIES = ("Expect", "Range")
"""These are not signed. Expect is meant for the next hop, and a caching proxy fetches the whole object instead of a range."""


class S3Requests:
    """Sends requests to one bucket. Thread-safe. Keys include the bank's prefix; an empty key means the bucket."""

    def __init__(
        self,
        location: S3Location,
        credentials: S3Credentials | Callable[[], S3Credentials],
        bandwidth: Bandwidth | None,
        is_hurried: Callable[[], bool] = lambda: False,
    ) -> None:
        """If `credentials` is a function, call it for each request. While `is_hurried`, the time-out is short. Raises InvalidSpec for an invalid location."""
        location.check()
        self._location = location
        region = location.first_region
        self._region_and_url = region, location.address(region)
        """One tuple, so that both change together while another thread may be signing a request."""
        self._credentials = credentials
        self._bandwidth = bandwidth
        self._is_hurried = is_hurried
        self._pool = create_pool(location)
        self._connections = Connections(self._pool)

    def abort(self) -> None:
        """Make the requests in flight fail at once. Later ones use new connections."""
        self._connections.shut_down()

    def close(self) -> None:
        self._pool.clear()

    @property
    def region(self) -> str:
        return self._region_and_url[0]

    def learnt_region(self, region: str) -> bool:
        """Switch to the region that the store names, unless the bank's spec names one. Return True if it changed."""
        current, _ = self._region_and_url
        if region in ("", current) or not self._location.may_learn_region:
            return False
        self._region_and_url = region, self._location.address(region)
        return True

    def send(
        self,
        method: str,
        key: str,
        query: Mapping[str, str] | None = None,
        body: Body | None = None,
        headers: dict[str, str] | None = None,
        wait: float | None = None,
    ) -> urllib3.BaseHTTPResponse:
        """Send a request and return the response before its body is read. Reading the body to its end returns the
        connection to the pool; otherwise it is closed."""
        region, address = self._region_and_url
        path = f"{address.path}/{quote(key, safe='/~')}"
        query_string = urlencode(sorted((query or {}).items()), safe="~", quote_via=quote)
        # The content of an object is hashed already; a second hash would cost more than everything else.
        payload = UNSIGNED if method == "PUT" else hashlib.sha256(cast("bytes", body or b"")).hexdigest()
        url = address._replace(path=path, query=query_string)
        headers = dict(headers or {})
        sent: Iterable[Buffer] | None = None
        if body is not None:
            # The pieces are never joined. Without a length they would be sent chunked, which S3 refuses with 411.
            headers.setdefault("Content-Length", str(body_bytes(body)))
            sent = body if isinstance(body, tuple) else (body,)
            sent = split_body(sent, SEND_BYTES) if self._bandwidth is None else self._bandwidth.pieces(sent)
        if self._is_hurried():
            wait = HURRIED_SECONDS
        # urllib3 passes each piece to the socket unchanged, whatever its annotation says.
        pieces = cast("Iterable[bytes] | None", sent)
        return self._pool.urlopen(
            method,
            url.geturl(),
            body=pieces,
            headers=self._signed_headers(method, url, region, payload, headers),
            preload_content=False,
            redirect=False,
            **({} if wait is None else {"timeout": wait}),
        )

    def _signed_headers(
        self, method: str, url: SplitResult, region: str, payload: str, extra: dict[str, str]
    ) -> dict[str, str]:
        """Return all headers of a request, with their signature. Stores refuse many headers unless they are signed."""
        keys = self._credentials() if callable(self._credentials) else self._credentials
        now = utcnow()
        headers: dict[str, str | list[str] | tuple[str]] = {
            **{name: value for name, value in extra.items() if name not in _REMOVED_BY_PROXIES},
            "Host": url.netloc,  # for a proxy, urllib3 adds a second one unless it has this spelling
            "x-amz-content-sha256": payload,
            "x-amz-date": to_amz_date(now),
        }
        if keys.session_token:
            headers["x-amz-security-token"] = keys.session_token
        signed = sign_v4_s3(
            method=method,
            url=url,
            region=region,
            headers=headers,
            credentials=Credentials(keys.access_key, keys.secret_key, keys.session_token),
            content_sha256=payload,
            date=now,
        )
        return extra | cast("dict[str, str]", signed)

    def put(self, key: str, body: Body, headers: dict[str, str]) -> urllib3.BaseHTTPResponse:
        """Send a PUT. Some servers refuse a large body by its length and close the connection. With TLS their response
        is then lost, so the headers are sent again without a body to find the cause."""
        try:
            return self.send("PUT", key, body=body, headers=headers)
        except SSLError, ProtocolError:
            if body_bytes(body) < LARGE_BODY_BYTES:
                raise
            problem = self._probe_put(key, body_bytes(body), headers)
            if problem is None:
                raise
        raise problem

    def _probe_put(self, key: str, length: int, headers: dict[str, str]) -> S3Problem | None:
        """Send only the headers of a PUT. Return the problem, or None if they are accepted or the connection fails."""
        headers = {**headers, "Content-Length": str(length), "Expect": "100-continue"}
        try:
            with self.send("PUT", key, headers=headers, body=(), wait=PROBE_SECONDS) as response:
                return None if response.status < 400 else read_problem(response)
        except HTTPError:
            return None


def read_problem(answer: urllib3.BaseHTTPResponse) -> S3Problem:
    region = answer.headers.get("x-amz-bucket-region", "")
    return problem_of_response(answer.status, answer.read(ERROR_BODY_BYTES), region)
