"""Implements the object store of a bank (`bank.store.interface.ObjectStore`) on S3.

An object, or a bucket, is absent only when an S3 error document says so: other responses with status 404 count as an
outage. A listing ends only with a complete response that says it is the last page. Features that a store lacks are
replaced: see `S3Store` and docs/stores.md. Failed requests are retried here and nowhere else.
"""

import copy
import math
import re
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import partial
from operator import attrgetter
from xml.sax.saxutils import escape

import urllib3

from cinderbank.bank import layout
from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, OutOfTime, PeekResult, body_bytes
from cinderbank.bank.store.limiter import RequestLimiter, RequestOutcome
from cinderbank.bank.store.resources import max_requests
from cinderbank.bank.store.versions import NULL_VERSION_IDS, BucketLock, LockRetention, Version, VersionedStore
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, Unsupported
from cinderbank.stores.patience import Outage, Patience
from cinderbank.stores.s3.bandwidth import PIECE_BYTES, Bandwidth
from cinderbank.stores.s3.credential_renewal import MAX_RENEWALS, KeyProvider, Renewal, StoredKeys
from cinderbank.stores.s3.errors import (
    BAD_CREDENTIALS,
    LOCKED,
    NO_FEATURE,
    NO_PERMISSION,
    UNKNOWN,
    S3Problem,
    problem_of_code,
    problem_of_exception,
    problem_of_response,
)
from cinderbank.stores.s3.put_headers import Checksum, lock_headers
from cinderbank.stores.s3.ranges import ByteRange, ReceivedRange, read_range, split_object
from cinderbank.stores.s3.retries import SHORT_TRIES, Retries, Tries
from cinderbank.stores.s3.signed_http import ERROR_BODY_BYTES, S3Credentials, S3Location, S3Requests, read_problem
from cinderbank.stores.s3.web_identity import AssumedKeys, WebIdentity
from cinderbank.stores.s3.xml_documents import (
    NAMESPACE,
    child_text,
    parse_bucket_lock,
    parse_page,
    parse_retention,
    parse_root,
    parse_versions_page,
    read_document,
    retention_document,
    was_never_versioned,
)

ABSENT_CODES = ("NoSuchKey", "NoSuchVersion")
TIME_CHANGING_SERVERS = re.compile(r"SeaweedFS|Ceph|tx[0-9a-f]{21}-[0-9a-f]{10}-")
"""Matches the servers that change a version's time when its lock is extended: by name, or by the request id of radosgw,
which may not send its name."""
SWIFT_TRANSACTION_ID = re.compile(r"tx[0-9a-f]{21}-[0-9a-f]{10}")
NOT_LOCKED_CODES = ("NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError")


MAX_PARALLEL_DELETES = 8
SMALL_BATCH = 50
"""The number of objects in a bulk delete after one has timed out. Swift deletes two at a time, and responds at the end."""


class S3Store(VersionedStore):
    """`bank.store.versions.VersionedStore` on one bucket and prefix; thread-safe. Close it when done.

    When a store refuses `If-None-Match`, it is not used again: PUTs then overwrite. When a store refuses to delete many
    objects at once, each is deleted with a request of its own. A PUT that is refused without a specific code is repeated
    with a checksum, which is sent from then on if that helps.
    """

    def __init__(
        self,
        location: S3Location,
        credentials: S3Credentials | WebIdentity,
        retries: Retries | None = None,
        bandwidth: Bandwidth | None = None,
        listing_seconds: float = math.inf,
        limiter: RequestLimiter | None = None,
        renewal: Renewal | None = None,
        patience: Patience | None = None,
    ) -> None:
        """Sends no request. Raises InvalidSpec for an invalid location.

        `bandwidth` limits the transfer of objects; listings and short responses are not counted. A listing that takes
        longer than `listing_seconds` raises OutOfTime, because a faulty store can list without an end. `limiter` applies to
        all requests. With `renewal`, a request whose keys are refused is repeated if their source has other ones. Without
        `patience`, an outage is not waited out.
        """
        self._keys: KeyProvider = (
            AssumedKeys(credentials, location)
            if isinstance(credentials, WebIdentity)
            else StoredKeys(credentials, renewal)
        )
        self._patience = patience or Patience(0)
        self._http = S3Requests(location, self._keys.current, bandwidth, self._patience.has_given_up)
        self._in_flight: set[Tries] = set()
        if patience is not None:
            patience.aborts.append(self._abort_work)
        self._location = location
        self._source = credentials.source
        self._root = f"{location.folder}/" if location.folder else ""
        self._retries = retries or Retries()
        self._bandwidth = bandwidth
        self._listing_seconds = listing_seconds
        self.limiter = limiter
        if limiter is not None:
            limiter.serves_ranges = True
        self._range_threads = ThreadPoolExecutor(max_requests(), thread_name_prefix="range-")
        self._has_conditional_put = True
        self._has_bulk_delete = True
        self._deletes_slowly = False
        self._supports_retention: bool | None = None
        """None until a response has shown whether the store understands or ignores `?retention`."""
        self._checksum = Checksum.NONE
        self.has_named_version = self.moves_times = False
        self.is_swift = False
        """Known after the first listing. radosgw sends Swift's header only through its Swift API."""
        self._has_listed = False
        self._listed_at: datetime | None = None

    def _abort_work(self) -> None:
        """Break off the requests in flight, unless they all belong to the clean-up, whose bulk deletes may be slow."""
        if not all(each.is_clean_up for each in tuple(self._in_flight)):
            self._http.abort()

    def close(self) -> None:
        with suppress(ValueError):  # it has no patience of a caller, or is closed twice
            self._patience.aborts.remove(self._abort_work)
        self._range_threads.shutdown(wait=False)
        self._http.close()
        self._keys.close()

    def where(self) -> str:
        endpoint = self._location.endpoint_url.rstrip("/")
        return f"{endpoint}/{self._location.bucket}/{self._root}".rstrip("/")

    def with_short_retries(self) -> S3Store:
        """Return a view that repeats a request only once. It shares the connections and limits, so do not close it."""
        view = copy.copy(self)
        view._retries = replace(self._retries, tries=min(self._retries.tries, SHORT_TRIES))
        view._patience = Patience(0)
        return view

    def waited_seconds(self) -> float:
        return self._patience.waited_seconds

    def has_stale_listings(self) -> bool:
        """Return the location's setting, or else whether the store is Swift. Sends a LIST if none was sent yet."""
        if self._location.listing_consistency is not None:
            return self._location.listing_consistency is ListingConsistency.EVENTUAL
        if not self._has_listed:
            self._list_once()
        return self.is_swift

    def read_server_time(self) -> datetime | None:
        """Return the `Date` of a new response, or None if it has none."""
        self._list_once()
        return self._listed_at

    def _list_once(self) -> None:
        next(self.list_keys(layout.BANK), None)

    def get(self, key: str, max_bytes: int) -> bytes | None:
        return self._retry("GET", key, lambda: self._get(key, max_bytes))

    def get_in_ranges(self, key: str, max_bytes: int, expected_bytes: int) -> bytes | bytearray | None:
        limiter = self.limiter
        if limiter is None or not limiter.serves_ranges or expected_bytes > max_bytes:
            return self.get(key, max_bytes)
        ranges = split_object(expected_bytes, limiter.ranges)
        if len(ranges) == 1:
            return self.get(key, max_bytes)
        if (joined := self._join_ranges(key, ranges)) is not None:
            return joined
        # Only the response for the whole object shows what is stored. If it exists, later ranges may fail as well, and
        # would double the downloads.
        whole = self.get(key, max_bytes)
        if whole is not None:
            limiter.serves_ranges = False
        return whole

    def _join_ranges(self, key: str, ranges: Sequence[ByteRange]) -> bytearray | None:
        """Download these ranges at once, and retry each by itself. Return None unless all are of one object."""
        body = bytearray(ranges[-1].end)
        requests = [partial(self._get_range, key, each, body) for each in ranges]
        futures = [self._range_threads.submit(self._retry, "GET", key, request) for request in requests]
        wait(futures)
        received = [future.result() for future in futures]
        etags = {each.etag for each in received if each is not None}
        return body if None not in received and len(etags) == 1 else None

    def _get_range(self, key: str, wanted: ByteRange, body: bytearray) -> ReceivedRange | None:
        with self._http.send("GET", self._root + key, headers=wanted.header) as response:
            if response.status in (200, 206):
                _object_length(response)  # the page of a proxy is an outage
                return read_range(response, wanted, body, self._bandwidth)
            problem = read_problem(response)
        if problem.status == 416 or problem.code in ABSENT_CODES or problem.may_be_a_feature:
            return None
        raise problem

    def get_version(self, version: Version, max_bytes: int) -> bytes | None:
        return self._retry("GET", version.key, lambda: self._get(version.key, max_bytes, version.id))

    def _get(self, key: str, max_bytes: int, version_id: str = "") -> bytes | None:
        with self._http.send("GET", self._root + key, _version_query(version_id)) as reply:
            self.has_named_version |= "x-amz-version-id" in reply.headers
            if reply.status != 200:
                if _exists_despite_error(reply):
                    raise S3Problem.retryable("the store has the object, but does not send it")
                return None
            if version_id not in NULL_VERSION_IDS and reply.headers.get("x-amz-version-id", version_id) != version_id:
                raise S3Problem(NO_FEATURE, "the store sends a different version than the requested one")
            return self._read_body(reply, key, max_bytes)

    def _read_body(self, response: urllib3.BaseHTTPResponse, key: str, max_bytes: int) -> bytes:
        """Read the whole body. The stated length may be wrong: never more than the limit is read."""
        length = _object_length(response)
        if length is not None and length > max_bytes:
            raise DataCorrupt(f"{key} has {length} bytes, at most {max_bytes} were expected")
        pieces, remaining = list[bytes](), max_bytes + 1
        # urllib3 copies what it has read, unless that is exactly the requested length.
        step = (length or remaining) if self._bandwidth is None else PIECE_BYTES
        while remaining > 0 and (piece := response.read(min(step, remaining))):
            if self._bandwidth is not None:
                # Counted after it has arrived: a wrong length must not make other threads wait.
                self._bandwidth.take(len(piece))
            pieces.append(piece)
            remaining -= len(piece)
        body = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        if len(body) > max_bytes:
            raise DataCorrupt(f"{key} has more than the {max_bytes} bytes that were expected")
        if length is not None and len(body) != length:
            raise S3Problem.retryable(f"the body ended after {len(body)} of {length} bytes")
        return body

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        return self._retry("GET", row.key, lambda: self._peek(row, count_bytes))

    def peek_version(self, version: Version, count_bytes: int) -> PeekResult | None:
        return self._retry("GET", version.key, lambda: self._peek(version.row, count_bytes, version.id))

    def _peek(self, row: ListingRow, count_bytes: int, version_id: str = "") -> PeekResult | None:
        # Not HEAD, which also succeeds for an object in an archive.
        first_bytes = {"Range": f"bytes=0-{count_bytes - 1}"}
        with self._http.send("GET", self._root + row.key, _version_query(version_id), headers=first_bytes) as response:
            if response.status not in (200, 206):
                return PeekResult(b"") if _exists_despite_error(response) else None
            body = self._read_body(response, row.key, row.size_bytes)  # a store may ignore the range
            expires = "expiry-date" in response.headers.get("x-amz-restore", "")
            return PeekResult(body[:count_bytes], expires, _header_time(response, "Last-Modified"))

    def head(self, key: str) -> int | None:
        return self._retry("HEAD", key, lambda: self._head(key))

    def _head(self, key: str) -> int | None:
        with self._http.send("HEAD", self._root + key) as response:
            response.read()
            if response.status == 200 and "ETag" in response.headers:
                length = response.headers.get("Content-Length", "")
                if length.isdecimal():
                    return int(length)
            if response.status == 429 or response.status >= 500:
                raise problem_of_response(response.status, b"")
        # The response to a HEAD has no body: only the error document of a GET shows the problem.
        first_byte = {"Range": "bytes=0-0"}
        with self._http.send("GET", self._root + key, headers=first_byte) as response:
            if response.status not in (200, 206):
                return 0 if _exists_despite_error(response) else None
            length = str(_object_length(response))
            if response.status == 206:
                response.read(1)
                length = response.headers.get("Content-Range", "").rpartition("/")[2]
            if not length.isdecimal():
                raise S3Problem.retryable("the store does not say how long the object is")
            return int(length)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        return self._store(key, body, if_absent, {})

    def put_locked(self, key: str, body: Body, retention: LockRetention, if_absent: bool = False) -> bool:
        return self._store(key, body, if_absent, lock_headers(retention))

    def _store(self, key: str, body: Body, if_absent: bool, lock: dict[str, str]) -> bool:
        send = self._put_if_absent if if_absent and self._has_conditional_put else self._put_with_checksum
        headers = {"Content-Type": "application/octet-stream", **self._location.writing.headers(key, body), **lock}
        return self._retry("PUT", key, lambda: send(key, body, headers), body_bytes(body))

    def _put_if_absent(self, key: str, body: Body, headers: dict[str, str]) -> bool:
        """Write with If-None-Match. If the store does not support it, write without it, which may overwrite."""
        for _ in range(2):
            # Require two refusals, not one odd response, because a PUT without the condition overwrites.
            try:
                return self._put_with_checksum(key, body, {**headers, "If-None-Match": "*"})
            except S3Problem as problem:
                if not problem.may_be_a_feature:
                    raise
        stored = self._put_with_checksum(key, body, headers)
        self._has_conditional_put = False
        return stored

    def _put_with_checksum(self, key: str, body: Body, headers: dict[str, str]) -> bool:
        """Write with the cheapest checksum that the store accepts. S3 demands one of an object that is locked."""
        checksum = max(self._checksum, Checksum.CRC32 if "x-amz-object-lock-mode" in headers else Checksum.NONE)
        is_upgraded = False
        while True:
            try:
                stored = self._send_object(key, body, {**headers, **checksum.headers(body)})
            except S3Problem as problem:
                lacks_another_feature = checksum is Checksum.NONE and problem.refusal is NO_FEATURE
                if checksum is Checksum.MD5 or lacks_another_feature or not problem.is_about_checksum:
                    raise
                checksum, is_upgraded = Checksum(checksum + 1), True
            else:
                if is_upgraded:
                    self._checksum = max(self._checksum, checksum)
                return stored

    def _send_object(self, key: str, body: Body, headers: dict[str, str]) -> bool:
        with self._http.put(self._root + key, body, headers) as response:
            self.has_named_version |= "x-amz-version-id" in response.headers
            if response.status == 412 and "If-None-Match" in headers:
                response.read(ERROR_BODY_BYTES)
                return False
            if not 200 <= response.status < 300:
                raise read_problem(response)
            response.read(ERROR_BODY_BYTES)
            is_stored = "ETag" in response.headers
        if not is_stored and self._head(key) != body_bytes(body):
            # A proxy may return 200 for anything.
            raise S3Problem.retryable("the response does not come from an S3 server, and the object was not stored")
        return True

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        if not keys:
            return []
        if self._has_bulk_delete:
            description = f"{len(keys)} objects from {keys[0]}"
            with suppress(Unsupported):  # the store ignores `?delete`
                if (failures := self._retry("DELETE", description, lambda: self._delete_batches(keys))) is not None:
                    return failures
        with ThreadPoolExecutor(MAX_PARALLEL_DELETES, thread_name_prefix="delete") as pool:
            results = list(pool.map(self._delete, keys))
        self._has_bulk_delete = False
        return [failure for failure in results if failure is not None]

    def _delete_batches(self, keys: Sequence[str]) -> list[DeleteFailure] | None:
        """Delete in bulk, in small batches after a timeout. Return the failures, or None without bulk delete."""
        size = SMALL_BATCH if self._deletes_slowly else len(keys)
        failures: list[DeleteFailure] = []
        for first in range(0, len(keys), size):
            try:
                refused = self._bulk_delete(keys[first : first + size])
            except (urllib3.exceptions.ReadTimeoutError, S3Problem) as error:
                self._deletes_slowly |= not isinstance(error, S3Problem) or error.status == 504
                raise
            if refused is None:
                return None
            failures += refused
        return failures

    def _bulk_delete(self, keys: Sequence[str]) -> list[DeleteFailure] | None:
        """Send one bulk delete. Return the failures, or None if the store does not support or allow it."""
        objects = "".join(f"<Object><Key>{escape(self._root + key)}</Key></Object>" for key in keys)
        body = f'<Delete xmlns="{NAMESPACE}"><Quiet>true</Quiet>{objects}</Delete>'.encode()
        with self._http.send("POST", "", {"delete": ""}, body, _xml_headers(body)) as response:
            if response.status != 200:
                problem = read_problem(response)
                # Deleting one at a time has the same effect, so a wrong guess is harmless. Ceph refuses the whole request
                # unless a policy allows to delete in all of the bucket.
                if problem.refusal in (NO_FEATURE, NO_PERMISSION, UNKNOWN) or problem.status in (405, 501):
                    return None
                raise problem
            refused = parse_root(read_document(response), "DeleteResult").iterfind("{*}Error")
        failures = []
        requested = set(keys)
        for each in refused:
            code = child_text(each, "Code")
            problem = problem_of_code(code, child_text(each, "Message"))
            if problem.try_again:
                raise problem
            # Only a requested key gets into a message, not any text that the store sends.
            key = child_text(each, "Key").removeprefix(self._root)
            if code != "NoSuchKey":
                failures.append(DeleteFailure(key if key in requested else "?", problem.code))
        return failures

    def _delete(self, key: str) -> DeleteFailure | None:
        def delete() -> DeleteFailure | None:
            with self._http.send("DELETE", self._root + key) as response:
                if response.status == 204 or (response.status == 200 and not response.read(1)):
                    return None
                problem = read_problem(response)
            if problem.status == 404 and problem.code == "NoSuchKey":
                return None
            if problem.refusal in (NO_PERMISSION, LOCKED, UNKNOWN):
                return DeleteFailure(key, problem.code)
            raise problem

        return self._retry("DELETE", key, delete)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        if delimiter not in ("", "/"):
            raise ValueError("S3 is listed flat or by '/'")
        # XML cannot represent every key that foreign objects may have.
        query = {"list-type": "2", "encoding-type": "url", "prefix": self._root + prefix}
        if delimiter:
            query["delimiter"] = delimiter
        after = self._root + start_after if start_after else ""
        for row in self._list(prefix, query, {"start-after": after} if after else {}, parse_page, attrgetter("key")):
            # Needed for a store that does not support start-after.
            if row.is_prefix or row.key > after:
                yield self._to_bank_row(row)

    def list_versions(self, prefix: str, start_after: str = "") -> Iterator[Version]:
        query = {"versions": "", "encoding-type": "url", "prefix": self._root + prefix}
        after = self._root + start_after if start_after > prefix else ""
        first = {"key-marker": after} if after else {}

        def parse(body: bytes) -> tuple[list[Version], dict[str, str]]:
            return parse_versions_page(body, self.moves_times)

        for row in self._list(prefix, query, first, parse, attrgetter("key", "id")):
            if row.key > after:
                yield self._to_bank_row(row)

    def _to_bank_row[Row: ListingRow | Version](self, row: Row) -> Row:
        storage_class = self._location.writing.listed_class(row.storage_class)
        return replace(row, key=row.key.removeprefix(self._root), storage_class=storage_class)

    def _list[Row: ListingRow | Version](
        self,
        prefix: str,
        query: dict[str, str],
        cursor: dict[str, str],
        parse: Callable[[bytes], tuple[list[Row], dict[str, str]]],
        id_of: Callable[[Row], Hashable],
    ) -> Iterator[Row]:
        """Yield the rows of all pages. Keys include the bank's prefix."""
        # The cursor and first row of each page, because a faulty store or a cache could repeat pages for ever.
        seen_pages: set[Hashable] = set()

        def next_page() -> tuple[list[Row], dict[str, str]]:
            with self._http.send("GET", "", {**query, **cursor}) as response:
                if response.status != 200:
                    raise read_problem(response)
                server_ids = (response.headers.get(name, "") for name in ("Server", "x-amz-request-id"))
                self.moves_times |= any(map(TIME_CHANGING_SERVERS.match, server_ids))
                if _is_from_swift(response):
                    self.is_swift = True
                page, next_cursor = parse(read_document(response))
                self._listed_at = _header_time(response, "Date")
                self._has_listed = True
            if any(not row.key.startswith(query["prefix"]) for row in page):
                raise S3Problem.retryable("the listing contains a key that was not requested")
            if page and id_of(page[0]) in seen_pages:
                raise S3Problem.retryable("the listing repeats a page")
            if frozenset(next_cursor.items()) in seen_pages:
                raise S3Problem.retryable("the listing is not complete and does not say where it continues")
            return page, next_cursor

        ends_at = time.monotonic() + self._listing_seconds
        while True:
            if time.monotonic() > ends_at:
                raise OutOfTime(
                    f"bank {self.where()}: LIST {prefix} did not finish within {self._listing_seconds:.0f} s: the"
                    " store is slow, returns an endless listing, or the bank holds very many objects"
                )
            rows, cursor = self._retry("LIST", prefix, next_page)
            yield from rows
            if not cursor:
                return
            seen_pages.update((frozenset(cursor.items()), *map(id_of, rows[:1])))

    def retention(self, key: str, version_id: str = "") -> LockRetention | None:
        def request() -> LockRetention | None:
            with self._http.send("GET", self._root + key, {"retention": "", **_version_query(version_id)}) as response:
                if response.status == 200:
                    return self._read_retention(response, key, version_id)
                problem = read_problem(response)
            if problem.code in NOT_LOCKED_CODES:
                self._supports_retention = True
            # The last two: a delete marker, and a bucket without object lock.
            if problem.code in (*ABSENT_CODES, *NOT_LOCKED_CODES, "MethodNotAllowed", "InvalidRequest"):
                return None
            raise problem

        return self._retry("GET retention of", key, request)

    def _read_retention(self, response: urllib3.BaseHTTPResponse, key: str, version_id: str) -> LockRetention | None:
        """Parse the retention. Return None if the store ignores `?retention` and sends the object, as Swift does."""
        if "ETag" in response.headers:
            body, is_object = response.read(ERROR_BODY_BYTES), False
            try:
                parse_root(body, "Retention")
            except S3Problem:
                is_object = True
            with suppress(DataCorrupt):  # an object can hold such a document, too
                is_object = is_object or body == self._get(key, len(body), version_id)
            if is_object:
                self._supports_retention = False
                return None
        else:
            body = read_document(response)
        found = parse_retention(body)
        self._supports_retention = True
        return found

    def retain(self, version: Version, retention: LockRetention, *, bypasses: bool = False) -> bool:
        """Lock a version. Return False if it is gone or the store refuses. `bypasses` asks the store to override
        Governance mode. A store that ignores `?retention` would overwrite the object, so nothing is written until a GET
        has proven that the store understands it. Raises Unsupported if it does not."""
        if self._supports_retention is None:
            with suppress(Forbidden):
                self.retention(version.key, version.id)
        if self._supports_retention is None:  # the version is gone, or we lack the permission
            return False
        if not self._supports_retention:
            raise Unsupported(
                f"the store at {self.where()} ignores requests for the retention of an object, so it cannot lock. Use a"
                " store with S3 Object Lock, or remove `lock`",
                reason="BankCannotLock",
            )
        body, query = retention_document(retention), {"retention": "", "versionId": version.id}
        headers = _xml_headers(body) | ({"x-amz-bypass-governance-retention": "true"} if bypasses else {})

        def request() -> bool:
            with self._http.send("PUT", self._root + version.key, query, body, headers) as response:
                if response.status not in (200, 204):
                    problem = read_problem(response)
                    if problem.refusal in (LOCKED, NO_PERMISSION, UNKNOWN) or problem.code in ABSENT_CODES:
                        return False
                    raise problem
                if response.read(ERROR_BODY_BYTES).strip():  # a proxy may return 200 for anything
                    raise S3Problem.retryable("the response does not come from an S3 server")
                return True

        return self._retry("PUT retention of", version.key, request)

    def may_delete_versions(self, absent_key: str) -> bool:
        """Test the permission by deleting a version of a missing object: a store checks permissions first."""

        def request() -> bool:
            with self._http.send("DELETE", self._root + absent_key, _version_query("null")) as response:
                if response.status in (200, 204):
                    return True
                problem = read_problem(response)
            if problem.refusal in (NO_PERMISSION, UNKNOWN) or problem.code in ABSENT_CODES:
                return problem.refusal is not NO_PERMISSION
            raise problem

        return self._retry("DELETE a version of", absent_key, request)

    def is_unversioned(self) -> bool:
        """Return True only if the store reports that versioning was never turned on for the bucket."""

        def request() -> bool:
            with self._http.send("GET", "", {"versioning": ""}) as response:
                if response.status == 200:
                    with suppress(S3Problem):  # any other document proves nothing
                        return was_never_versioned(read_document(response))
                    return False
                problem = read_problem(response)
            if problem.refusal in (NO_PERMISSION, UNKNOWN) or problem.may_be_a_feature:
                return False
            raise problem

        return self._retry("GET versioning of", "", request)

    def bucket_lock(self) -> BucketLock:
        def request() -> BucketLock:
            with self._http.send("GET", "", {"object-lock": ""}) as response:
                if response.status == 200:
                    return parse_bucket_lock(read_document(response))
                problem = read_problem(response)
            if problem.code in NOT_LOCKED_CODES or problem.may_be_a_feature:
                return BucketLock(False)
            raise problem

        try:
            return self._retry("GET object lock of", "", request)
        except Unsupported:  # the store ignores `?object-lock`
            return BucketLock(False)

    def _retry[T](self, verb: str, key: str, call: Callable[[], T], sent_bytes: int = 0) -> T:
        """Return the result of `call`, which must be safe to repeat. Retry temporary failures, and renew refused keys.
        Raises the last problem as a CinderbankError."""
        tries = Tries(self._retries, self._patience, self._location.endpoint_url)
        renewals = 0
        while True:
            keys = None
            region = self._http.region
            with self.limiter.request(sent_bytes) if self.limiter else nullcontext(RequestOutcome()) as outcome:
                tries.raise_if_abandoned()
                try:
                    self._in_flight.add(tries)
                    keys = self._keys.current()
                    found = call()
                    self._keys.worked(keys)
                    tries.record_success()
                    outcome.received_bytes = _received_bytes(found)
                    return found
                except CinderbankError:
                    raise
                except Exception as error:
                    problem = problem_of_exception(error)
                    if problem is None:
                        raise
                    outcome.is_slow_down = problem.may_be_overload(is_retry=tries.has_failed)
                finally:
                    self._in_flight.discard(tries)
            self._http.learnt_region(problem.region)
            failure = problem.to_domain(verb, key, self.where(), self._source)
            if problem.try_again:
                outage = Outage(f"bank {self.where()}: {problem.cause}", failure)
                if tries.wait_out(outage, is_from_store=bool(problem.code)):
                    continue
            elif self._http.region != region and tries.pause():  # another thread may have learnt it first
                continue
            # Some stores respond to an expired token with AccessDenied.
            is_about_keys = problem.refusal in (BAD_CREDENTIALS, NO_PERMISSION) and renewals < MAX_RENEWALS
            if not (keys and is_about_keys and self._keys.renew(keys, is_certain=problem.refusal is BAD_CREDENTIALS)):
                # No `from`: an exception of the HTTP client may hold what was sent.
                raise failure from None
            renewals += 1


def _received_bytes(result: object) -> int:
    if isinstance(result, ReceivedRange):
        return result.size_bytes
    return len(result) if isinstance(result, bytes) else 0


def _is_from_swift(response: urllib3.BaseHTTPResponse) -> bool:
    """Recognize Swift, also behind a proxy that passes only the headers of S3: its S3 API repeats the transaction ID in
    x-amz-id-2. The request IDs of radosgw look the same, but it does not send them in that header."""
    if "X-Trans-Id" in response.headers:
        return True
    return SWIFT_TRANSACTION_ID.match(response.headers.get("x-amz-id-2", "")) is not None


def _header_time(response: urllib3.BaseHTTPResponse, name: str) -> datetime | None:
    try:
        moment = parsedate_to_datetime(response.headers.get(name, ""))
    except ValueError, OverflowError:
        return None
    return moment if moment.tzinfo else None


def _version_query(version_id: str) -> dict[str, str]:
    return {"versionId": version_id} if version_id else {}


def _xml_headers(body: bytes) -> dict[str, str]:
    """Return the headers for an XML body, for which S3 requires a checksum."""
    return {"Content-Type": "application/xml", **Checksum.MD5.headers(body)}


def _exists_despite_error(response: urllib3.BaseHTTPResponse) -> bool:
    """For an error response to a GET: return True when the object exists, but ends before the requested range; False
    when the store itself says that it does not exist. Raises S3Problem for any other response."""
    problem = read_problem(response)
    if problem.status == 416 and (problem.code == "InvalidRange" or "Content-Range" in response.headers):
        return True
    if problem.status == 404 and problem.code in ABSENT_CODES:
        return False
    raise problem


def _object_length(response: urllib3.BaseHTTPResponse) -> int | None:
    """Return the length of the body; None when the store does not state it, and the body marks its own end. Raises
    S3Problem when the response is not an S3 object: the page of a proxy has no ETag."""
    if "ETag" not in response.headers:
        raise S3Problem.retryable("the response does not come from an S3 server: an object without an ETag")
    length = response.headers.get("Content-Length", "")
    if length.isdecimal() and "Content-Encoding" not in response.headers:
        return int(length)
    if "chunked" not in response.headers.get("Transfer-Encoding", "") and not length:
        raise S3Problem.retryable("the response does not say where it ends")
    return None
