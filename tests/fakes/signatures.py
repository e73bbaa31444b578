"""Verifies AWS Signature Version 4 from the bytes that arrived, with the rules of the strictest stores combined.

AWS refuses an unsigned `x-amz-*` or `Content-MD5` header, and Ceph RGW 19.2.6 and 20.2.4 an unsigned `Content-Type`. This
module refuses every unsigned header except those that proxies change. It shares no code with the client.
"""

import base64
import hashlib
import hmac
import re
import zlib
from collections.abc import Callable, Iterable
from email.message import Message
from functools import cache
from urllib.parse import quote, unquote, urlsplit

NEVER_SIGNED = frozenset(
    {"authorization", "user-agent", "accept", "accept-encoding", "connection", "expect", "proxy-authorization"}
    | {"amz-sdk-invocation-id", "amz-sdk-request", "range"}
)
"""HTTP libraries add these after the signature is made, or proxies change them."""
_AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=(?P<access_key>[^/]+)/(?P<scope>(?P<day>\d{8})/(?P<region>[^/]+)/s3/aws4_request), ?"
    r"SignedHeaders=(?P<names>[a-z0-9;-]+), ?Signature=(?P<signature>[0-9a-f]{64})"
)


def signed_headers(authorization: str) -> set[str]:
    return set(_AUTHORIZATION.fullmatch(authorization)["names"].split(";"))


def signed_region(authorization: str) -> str:
    return _AUTHORIZATION.fullmatch(authorization)["region"]


def fault_of(
    method: str, target: str, headers: Message, body: bytes, secrets_of: Callable[[str], Iterable[str]]
) -> tuple[int, str, str] | None:
    """Returns the status, code and message of the refusal; None for a correct request. `target` is that of the request
    line, and `secrets_of` returns the secret keys that are valid for an access key."""
    pvc = _AUTHORIZATION.fullmatch(headers.get("Authorization", ""))
    if pvc is None or not headers.get("x-amz-date", "").startswith(pvc["day"]):
        return 400, "AuthorizationHeaderMalformed", "The authorization header is malformed"
    names, sent = pvc["names"].split(";"), {name.lower() for name in headers}
    # SDKs differ on Content-Length, and no store demands its signature.
    if unsigned := (sent | {"host", "x-amz-content-sha256"}) - NEVER_SIGNED - {"content-length", *names}:
        return 403, "AccessDenied", f"These headers were not signed: {', '.join(sorted(unsigned))}"
    expected = (_signature(method, target, headers, pvc, secret) for secret in secrets_of(pvc["access_key"]))
    if names != sorted(sent.intersection(names)) or pvc["signature"] not in expected:
        return 403, "SignatureDoesNotMatch", "The signature does not match"
    return _fault_of_body(method, headers, body)


def _signature(method: str, target: str, headers: Message, pvc: re.Match[str], secret: str) -> str:
    url = urlsplit(target)
    pairs = (each.partition("=")[::2] for each in url.query.split("&") if each)
    query = sorted(tuple(quote(unquote(part.replace("+", " ")), safe="") for part in pair) for pair in pairs)
    lines = (
        method,
        quote(unquote(url.path)),
        "&".join(map("=".join, query)),
        *(f"{name}:{' '.join(','.join(headers.get_all(name)).split())}" for name in pvc["names"].split(";")),
        "",
        pvc["names"],
        headers["x-amz-content-sha256"],
    )
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
    text = f"AWS4-HMAC-SHA256\n{headers['x-amz-date']}\n{pvc['scope']}\n{digest}"
    return hmac.new(_signing_key(secret, pvc["scope"]), text.encode(), "sha256").hexdigest()


@cache
def _signing_key(secret: str, scope: str) -> bytes:
    key = f"AWS4{secret}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


def _fault_of_body(method: str, headers: Message, body: bytes) -> tuple[int, str, str] | None:
    payload = headers["x-amz-content-sha256"]
    if payload != "UNSIGNED-PAYLOAD" and payload != hashlib.sha256(body).hexdigest():
        return 400, "XAmzContentSHA256Mismatch", "The hash of the body does not match"
    checksums = {
        "Content-MD5": lambda: hashlib.md5(body, usedforsecurity=False).digest(),
        "x-amz-checksum-crc32": lambda: zlib.crc32(body).to_bytes(4, "big"),
    }
    sent = [name for name in checksums if name in headers]
    if any(headers[name] != base64.b64encode(checksums[name]()).decode() for name in sent):
        return 400, "BadDigest", "The checksum of the body does not match"
    if not sent and (method == "POST" or "x-amz-object-lock-mode" in headers):
        return 400, "InvalidRequest", "Missing required header for this request: Content-MD5"
    return None
