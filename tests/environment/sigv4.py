"""Sends an S3 request signed with AWS Signature Version 4, with the standard library only.

It does not use the operator's S3 client, because the test environment must create its buckets on a machine without any
packages, and because tests should not share the mistakes of the code that they test.
"""

import hashlib
import hmac
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlsplit

from tests.environment import loopback

ALGORITHM = "AWS4-HMAC-SHA256"


@dataclass(frozen=True)
class Keys:
    access_key: str
    secret_key: str


def request(
    method: str,
    endpoint: str,
    path: str,
    keys: Keys,
    *,
    body: bytes = b"",
    query: Mapping[str, str] | None = None,
    region: str = "us-east-1",
    context: ssl.SSLContext | None = None,
) -> loopback.Answer:
    """Send `method endpoint/path?query`; `path` is not escaped yet and begins with a slash."""
    moment = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    signed = {
        "host": urlsplit(endpoint).netloc,
        "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
        "x-amz-date": moment,
    }
    escaped = quote(path)
    pairs = sorted((query or {}).items())
    query_text = "&".join(f"{quote(k, safe='')}={quote(v, safe='')}" for k, v in pairs)
    names = ";".join(signed)
    canonical = "\n".join(
        [
            method,
            escaped,
            query_text,
            *(f"{name}:{value}" for name, value in signed.items()),
            "",
            names,
            signed["x-amz-content-sha256"],
        ]
    )
    scope = f"{moment[:8]}/{region}/s3/aws4_request"
    digest = hashlib.sha256(canonical.encode()).hexdigest()
    to_sign = "\n".join([ALGORITHM, moment, scope, digest])
    signature = _sign(keys.secret_key, scope, to_sign)
    authorization = f"{ALGORITHM} Credential={keys.access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
    url = endpoint + escaped + (f"?{query_text}" if query_text else "")
    headers = {**signed, "authorization": authorization}
    return loopback.request(method, url, headers, body, context=context)


def _sign(secret_key: str, scope: str, text: str) -> str:
    key = f"AWS4{secret_key}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return hmac.digest(key, text.encode(), "sha256").hex()
