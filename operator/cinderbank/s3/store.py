"""Implements the object store of a bank (`bank.store.ObjectStore`) on S3.

An object, or a bucket, is absent only when an S3 error document says so: other responses with status 404 count as an
outage. A listing ends only with a complete response that says it is the last page. Features that a store lacks are
replaced: see `S3Store` and docs/stores.md. Failed requests are retried here and nowhere else.
"""

from __future__ import annotations

import base64
import hashlib
import math
import random
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import count
from typing import TypeVar
from urllib.parse import unquote_plus
from xml.etree import ElementTree
from xml.parsers import expat
from xml.sax.saxutils import escape

import urllib3

from cinderbank.bank.flight import Line, Outcome
from cinderbank.bank.store import Body, DeleteFailure, Listed, OutOfTime, Peeked, body_bytes
from cinderbank.errors import CinderbankError, DataCorrupt
from cinderbank.s3.errors import (
    LOCKED,
    NO_FEATURE,
    NO_RIGHT,
    OUTAGE,
    SLOW_DOWN,
    UNKNOWN,
    S3Problem,
    problem_of_answer,
    problem_of_code,
    problem_of_exception,
)
from cinderbank.s3.http import (
    ERROR_BODY_BYTES,
    PIECE_BYTES,
    Bandwidth,
    S3Credentials,
    S3Location,
    S3Requests,
    refusal_of,
)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Retries:
    """How often and after which pause a request is retried. The pause is random between `base_seconds` and
    `base_seconds` * 2^n, at most `cap_seconds`."""

    tries: int = 5
    base_seconds: float = 0.2
    cap_seconds: float = 20.0
    sleep: Callable[[float], None] = time.sleep
    jitter: Callable[[float, float], float] = random.uniform

    def pause(self, attempt: int) -> None:
        """Wait after this attempt: 1, 2, ..."""
        highest = min(self.cap_seconds, self.base_seconds * 2.0 ** (attempt + 1))
        self.sleep(self.jitter(self.base_seconds, highest))


NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
MOST_TAGS = 200_000
"""The maximum number of tags and attributes in a response: 8 MiB of the shortest ones would become more than 100 MiB of
objects; a page of 1000 keys has some 25,000."""


def _page(body: bytes) -> tuple[list[Listed], dict[str, str]]:
    """Parse one page of a listing. Returns its rows, and the query for the next page (empty at the end). Keys include
    the bank's prefix.

    Raises S3Problem for anything but a complete ListBucketResult: it must not look like the end.
    """
    root = _root(body, "ListBucketResult")
    is_encoded = _text(root, "EncodingType").lower() == "url"

    def name(element: ElementTree.Element, tag: str) -> str:
        text = _text(element, tag)
        return unquote_plus(text) if is_encoded else text

    rows = []
    for each in root.iterfind("{*}Contents"):
        key, size, moment = name(each, "Key"), _text(each, "Size"), None
        if not size.isdecimal():
            raise S3Problem.retryable("the listing has an object without a size")
        with suppress(ValueError):
            moment = datetime.fromisoformat(_text(each, "LastModified"))
        is_folder = key.endswith("/")  # what some tools put for an empty one
        moment = moment if moment and moment.tzinfo else None
        rows.append(Listed(key, int(size), is_folder, moment, _text(each, "StorageClass").upper()))
    for each in root.iterfind("{*}CommonPrefixes"):
        rows.append(Listed(name(each, "Prefix"), is_prefix=True))
    is_truncated, token = _text(root, "IsTruncated").lower(), _text(root, "NextContinuationToken")
    if is_truncated not in ("true", "false"):
        raise S3Problem.retryable("the listing does not say whether it is complete")
    if is_truncated == "false":
        return rows, {}
    if not token and rows and root.find("{*}Marker") is not None:
        # The store knows only version 1 of this request.
        return rows, {"marker": name(root, "NextMarker") or max(row.key for row in rows)}
    if not token:
        raise S3Problem.retryable("the listing is not complete and does not say where it continues")
    return rows, {"continuation-token": token}


OUT_OF_MEMORY = expat.errors.codes[expat.errors.XML_ERROR_NO_MEMORY]


def _root(body: bytes, name: str) -> ElementTree.Element:
    if body.count(b"<") + body.count(b"=") > MOST_TAGS:
        raise S3Problem.final(f"the response has more than {MOST_TAGS} tags and attributes")
    try:
        # An entity could grow without bound; S3 has none.
        root = None if b"<!DOCTYPE" in body else ElementTree.fromstring(body.strip())  # noqa: S314
    except ElementTree.ParseError as error:
        if error.code == OUT_OF_MEMORY:  # says nothing about the response
            raise MemoryError from error
        root = None
    if root is None or root.tag.rpartition("}")[2] != name:
        raise S3Problem.retryable(f"the response does not come from an S3 server: no complete {name}")
    return root


def _text(element: ElementTree.Element, tag: str) -> str:
    return element.findtext(f"{{*}}{tag}") or ""


ANSWER_BYTES = 8 << 20
"""The maximum size of a response other than an object: a page of 1000 keys of 1 KiB takes some 4 MiB. Users choose the
endpoint, and an endless response would use up the memory of the operator."""
DELETES_AT_ONCE = 8


class S3Store:
    """`bank.store.ObjectStore` on one bucket and prefix; thread-safe. Close it when done.

    When a store refuses `If-None-Match`, it is not used again: PUTs then overwrite. When a store refuses to delete many
    objects at once, each is deleted with a request of its own.
    """

    def __init__(
        self,
        location: S3Location,
        credentials: S3Credentials,
        retries: Retries | None = None,
        slow_down: Callable[[], None] = lambda: None,
        bandwidth: Bandwidth | None = None,
        listing_seconds: float = math.inf,
        line: Line | None = None,
    ) -> None:
        """Sends no request. Raises InvalidSpec for an invalid location.

        `slow_down` is called for each response that asks for fewer requests. `bandwidth` limits the transfer of
        objects; listings and short responses are not counted. A listing that takes longer than `listing_seconds` raises
        OutOfTime, because a faulty store can list without an end. `line` measures and limits all requests.
        """
        self._http = S3Requests(location, credentials, bandwidth)
        self._location = location
        self._source = credentials.source
        self._root = f"{location.folder}/" if location.folder else ""
        self._retries = retries or Retries()
        self._slow_down = slow_down
        self._bandwidth = bandwidth
        self._listing_seconds = listing_seconds
        self.line = line
        self._takes_conditions = True
        self._deletes_many = True

    def close(self) -> None:
        self._http.close()

    def where(self) -> str:
        endpoint = self._location.endpoint_url.rstrip("/")
        return f"{endpoint}/{self._location.bucket}/{self._root}".rstrip("/")

    def get(self, key: str, max_bytes: int) -> bytes | None:
        return self._try("GET", key, lambda: self._get(key, max_bytes))

    def _get(self, key: str, max_bytes: int) -> bytes | None:
        with self._http.send("GET", self._root + key) as answer:
            if answer.status != 200:
                if _is_there(answer):
                    raise S3Problem.retryable("the store has the object, but does not send it")
                return None
            return self._read(answer, key, max_bytes)

    def _read(self, answer: urllib3.BaseHTTPResponse, key: str, most_bytes: int) -> bytes:
        """Read the whole body. The stated length may be wrong: never more than the limit is read."""
        length = _object_length(answer)
        if length is not None and length > most_bytes:
            raise DataCorrupt(f"{key} has {length} bytes, at most {most_bytes} were expected")
        pieces, left = list[bytes](), most_bytes + 1
        # urllib3 copies what it has read, unless that is exactly what it was asked for.
        step = (length or left) if self._bandwidth is None else PIECE_BYTES
        while left > 0 and (piece := answer.read(min(step, left))):
            if self._bandwidth is not None:
                # Counted after it has arrived: a wrong length must not make other threads wait.
                self._bandwidth.take(len(piece))
            pieces.append(piece)
            left -= len(piece)
        body = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        if len(body) > most_bytes:
            raise DataCorrupt(f"{key} has more than the {most_bytes} bytes that were expected")
        if length is not None and len(body) != length:
            raise S3Problem.retryable(f"the body ended after {len(body)} of {length} bytes")
        return body

    def peek(self, row: Listed, count_bytes: int) -> Peeked | None:
        return self._try("GET", row.key, lambda: self._peek(row, count_bytes))

    def _peek(self, row: Listed, count_bytes: int) -> Peeked | None:
        # Not HEAD, which also succeeds for an object in an archive.
        with self._http.send("GET", self._root + row.key, headers={"Range": f"bytes=0-{count_bytes - 1}"}) as answer:
            if answer.status not in (200, 206):
                return Peeked(b"") if _is_there(answer) else None
            body = self._read(answer, row.key, row.size_bytes)  # a store may ignore the range
            return Peeked(body[:count_bytes], "expiry-date" in answer.headers.get("x-amz-restore", ""))

    def head(self, key: str) -> int | None:
        return self._try("HEAD", key, lambda: self._head(key))

    def _head(self, key: str) -> int | None:
        with self._http.send("HEAD", self._root + key) as answer:
            answer.read()
            if answer.status == 200 and "ETag" in answer.headers:
                length = answer.headers.get("Content-Length", "")
                if length.isdecimal():
                    return int(length)
            if answer.status == 429 or answer.status >= 500:
                raise problem_of_answer(answer.status, b"")
        # The response to a HEAD has no body: only the error document of a GET shows the problem.
        first_byte = {"Range": "bytes=0-0"}
        with self._http.send("GET", self._root + key, headers=first_byte) as answer:
            if answer.status not in (200, 206):
                return 0 if _is_there(answer) else None
            length = str(_object_length(answer))
            if answer.status == 206:
                answer.read(1)
                length = answer.headers.get("Content-Range", "").rpartition("/")[2]
            if not length.isdecimal():
                raise S3Problem.retryable("the store does not say how long the object is")
            return int(length)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        send = self._create if if_absent and self._takes_conditions else self._put
        return self._try("PUT", key, lambda: send(key, body), body_bytes(body))

    def _create(self, key: str, body: Body) -> bool:
        """Write with the condition, or detect that the store does not support it."""
        for _ in range(2):
            # Two refusals are needed, because without the condition a PUT overwrites: one strange response is not
            # enough.
            try:
                return self._put(key, body, {"If-None-Match": "*"})
            except S3Problem as problem:
                if not problem.may_be_a_feature:
                    raise
        stored = self._put(key, body)
        self._takes_conditions = False
        return stored

    def _put(self, key: str, body: Body, condition: dict[str, str] | None = None) -> bool:
        headers = {"Content-Type": "application/octet-stream", **(condition or {})}
        with self._http.put(self._root + key, body, headers) as answer:
            if answer.status == 412 and condition:
                answer.read(ERROR_BODY_BYTES)
                return False
            if not 200 <= answer.status < 300:
                raise refusal_of(answer)
            answer.read(ERROR_BODY_BYTES)
            is_stored = "ETag" in answer.headers
        if not is_stored and self._head(key) != body_bytes(body):
            # A proxy may return 200 for anything.
            raise S3Problem.retryable("the response does not come from an S3 server, and the object was not stored")
        return True

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        if not keys:
            return []
        if self._deletes_many:
            what = f"{len(keys)} objects from {keys[0]}"
            failures = self._try("DELETE", what, lambda: self._delete_at_once(keys))
            if failures is not None:
                return failures
        with ThreadPoolExecutor(DELETES_AT_ONCE, thread_name_prefix="delete") as pool:
            each = list(pool.map(self._delete, keys))
        self._deletes_many = False
        return [failure for failure in each if failure is not None]

    def _delete_at_once(self, keys: Sequence[str]) -> list[DeleteFailure] | None:
        """None when the store does not support it."""
        objects = "".join(f"<Object><Key>{escape(self._root + key)}</Key></Object>" for key in keys)
        body = f'<Delete xmlns="{NAMESPACE}"><Quiet>true</Quiet>{objects}</Delete>'.encode()
        # The one request for which S3 demands a checksum.
        md5 = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"Content-Type": "application/xml", "Content-MD5": md5}
        with self._http.send("POST", "", {"delete": ""}, body, headers) as answer:
            if answer.status != 200:
                problem = refusal_of(answer)
                # Deleting one at a time has the same effect, so a wrong guess is harmless.
                if problem.refusal in (NO_FEATURE, UNKNOWN) or problem.status in (405, 501):
                    return None
                raise problem
            refused = _root(_whole(answer), "DeleteResult").iterfind("{*}Error")
        failures = []
        asked = set(keys)
        for each in refused:
            code = _text(each, "Code")
            problem = problem_of_code(code, _text(each, "Message"))
            if problem.try_again:
                raise problem
            # Only a requested key gets into a message, not any text that the store sends.
            key = _text(each, "Key").removeprefix(self._root)
            if code != "NoSuchKey":
                failures.append(DeleteFailure(key if key in asked else "?", problem.code))
        return failures

    def _delete(self, key: str) -> DeleteFailure | None:
        def delete() -> DeleteFailure | None:
            with self._http.send("DELETE", self._root + key) as answer:
                if answer.status == 204 or (answer.status == 200 and not answer.read(1)):
                    return None
                problem = refusal_of(answer)
            if problem.status == 404 and problem.code == "NoSuchKey":
                return None
            if problem.refusal in (NO_RIGHT, LOCKED, UNKNOWN):
                return DeleteFailure(key, problem.code)
            raise problem

        return self._try("DELETE", key, delete)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[Listed]:
        if delimiter not in ("", "/"):
            raise ValueError("S3 is listed flat or by '/'")
        # XML cannot represent every key that foreign objects may have.
        asked = {"list-type": "2", "encoding-type": "url", "prefix": self._root + prefix}
        if delimiter:
            asked["delimiter"] = delimiter
        after = self._root + start_after if start_after else ""
        going_on = {"start-after": after} if after else {}
        # The start of each page: a faulty store, or a cache before it, could repeat pages for ever. Takes two short
        # texts for 1000 rows.
        been: set[str] = set()
        ends_at = time.monotonic() + self._listing_seconds
        while True:
            if time.monotonic() > ends_at:
                raise OutOfTime(
                    f"bank {self.where()}: LIST {prefix} was not at its end after {self._listing_seconds:.0f} s: the"
                    " store is slow, lists without an end, or somebody has put very much into the bank"
                )
            query = {**asked, **going_on}
            rows, going_on = self._try("LIST", prefix, lambda: self._list(query, been))  # noqa: B023 - called at once
            been.update(going_on.values())
            been.update(row.key for row in rows[:1])
            for row in rows:
                # Needed for a store that does not support start-after.
                if row.is_prefix or row.key > after:
                    yield replace(row, key=row.key.removeprefix(self._root))
            if not going_on:
                return

    def _list(self, query: dict[str, str], been: set[str]) -> tuple[list[Listed], dict[str, str]]:
        """Request one page. Raises S3Problem when the response does not fit the query."""
        with self._http.send("GET", "", query) as answer:
            if answer.status != 200:
                raise refusal_of(answer)
            rows, going_on = _page(_whole(answer))
        if any(not row.key.startswith(query["prefix"]) for row in rows):
            raise S3Problem.retryable("the listing contains a key that was not requested")
        if rows and rows[0].key in been:
            raise S3Problem.retryable("the listing repeats a page")
        if not been.isdisjoint(going_on.values()):
            raise S3Problem.retryable("the listing is not complete and does not say where it continues")
        return rows, going_on

    def _try(self, verb: str, key: str, call: Callable[[], T], sent_bytes: int = 0) -> T:
        """Call until it succeeds, and return the result. Raises the last problem as one of our exceptions. `call` MUST
        be safe to repeat."""
        for attempt in count(1):
            with self.line.request(sent_bytes) if self.line else nullcontext(Outcome()) as outcome:
                try:
                    found = call()
                    outcome.received_bytes = len(found) if isinstance(found, bytes) else 0
                    return found
                except CinderbankError:
                    raise
                except Exception as error:
                    problem = problem_of_exception(error)
                    if problem is None:
                        raise
                    if problem.refusal is SLOW_DOWN:
                        outcome.is_slow_down = True
                        self._slow_down()
                    may_work = self._http.learnt_region(problem.region) or problem.try_again
                    if not may_work or attempt == self._retries.tries:
                        # No `from`: an exception of the HTTP client may hold what was sent.
                        raise problem.to_domain(verb, key, self.where(), self._source) from None
            self._retries.pause(attempt)
        raise AssertionError("it has returned or raised")


def _is_there(answer: urllib3.BaseHTTPResponse) -> bool:
    """For an error response to a GET: return True when the object exists, but ends before the requested range; False
    when the store itself says that it does not exist. Raises S3Problem for any other response."""
    problem = refusal_of(answer)
    if problem.status == 416 and (problem.code == "InvalidRange" or "Content-Range" in answer.headers):
        return True
    if problem.status == 404 and problem.code == "NoSuchKey":
        return False
    raise problem


def _object_length(answer: urllib3.BaseHTTPResponse) -> int | None:
    """Return the length of the body; None when the store does not state it, and the body marks its own end.

    Raises S3Problem when the response is not an S3 object: the page of a proxy has no ETag.
    """
    if "ETag" not in answer.headers:
        raise S3Problem(OUTAGE, "the response does not come from an S3 server: an object without an ETag")
    length = answer.headers.get("Content-Length", "")
    if length.isdecimal() and "Content-Encoding" not in answer.headers:
        return int(length)
    if "chunked" not in answer.headers.get("Transfer-Encoding", "") and not length:
        raise S3Problem.retryable("the response does not say where it ends")
    return None


def _whole(answer: urllib3.BaseHTTPResponse) -> bytes:
    body = answer.read(ANSWER_BYTES + 1)
    if len(body) > ANSWER_BYTES:
        raise S3Problem.final(f"the response is longer than {ANSWER_BYTES} bytes")
    return body
