"""Reads and writes the XML documents of S3. A document that is not complete raises S3Problem, and never looks empty."""

import heapq
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from urllib.parse import unquote_plus
from xml.etree import ElementTree
from xml.parsers import expat

import urllib3
from minio.time import to_iso8601utc

from cinderbank.bank.store.interface import ListingRow
from cinderbank.bank.store.versions import BucketLock, LockMode, LockRetention, Version
from cinderbank.stores.s3.errors import NO_FEATURE, S3Problem

NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
MAX_TAGS = 200_000
"""A page of 1000 keys has some 25,000 tags and attributes. 8 MiB of short ones would take over 100 MiB as objects."""


def parse_page(body: bytes) -> tuple[list[ListingRow], dict[str, str]]:
    """Return a listing page's rows, whose keys include the bank's prefix, and the query for the next page (empty at the
    end). Anything but a complete ListBucketResult raises S3Problem, so that it cannot look like the end."""
    root = parse_root(body, "ListBucketResult")
    key_of, rows = _key_reader(root), []
    for each in root.iterfind("{*}Contents"):
        key, moment = key_of(each, "Key"), _parse_time(each, "LastModified")
        is_folder = key.endswith("/")  # some tools store such an object for an empty folder
        rows.append(ListingRow(key, _size_bytes(each), is_folder, moment, child_text(each, "StorageClass").upper()))
    for each in root.iterfind("{*}CommonPrefixes"):
        rows.append(ListingRow(key_of(each, "Prefix"), is_prefix=True))
    if not _is_truncated(root):
        return rows, {}
    token = child_text(root, "NextContinuationToken")
    if not token and rows and root.find("{*}Marker") is not None:
        # The store knows only version 1 of this request.
        return rows, {"marker": key_of(root, "NextMarker") or max(row.key for row in rows)}
    if not token:
        raise S3Problem.retryable("the listing is not complete and does not say where it continues")
    return rows, {"continuation-token": token}


def parse_versions_page(body: bytes, moves_times: bool = False) -> tuple[list[Version], dict[str, str]]:
    """Parse a page of versions like `parse_page`. Rows are ordered by key, then newest first. `moves_times` means that
    the store changes the time of a version when it extends its lock."""
    root = parse_root(body, "ListVersionsResult")
    key_of, rows, latest = _key_reader(root), [], set()
    for each in root:
        if (kind := each.tag.rpartition("}")[2]) not in ("Version", "DeleteMarker"):
            continue
        key, version_id, time = (
            key_of(each, "Key"),
            child_text(each, "VersionId") or "null",
            _parse_time(each, "LastModified"),
        )
        if time is None:
            raise S3Problem.retryable("the listing has a version without a time")
        if kind == "DeleteMarker":
            rows.append(Version(key, version_id, time, is_marker=True))
        else:
            etag, storage_class = child_text(each, "ETag"), child_text(each, "StorageClass").upper()
            rows.append(Version(key, version_id, time, False, _size_bytes(each), etag, storage_class))
        if child_text(each, "IsLatest").lower() == "true":
            latest.add(rows[-1])
    rows = _newest_first(rows, latest, moves_times)
    if not _is_truncated(root):
        return rows, {}
    key, version_id = key_of(root, "NextKeyMarker"), child_text(root, "NextVersionIdMarker")
    if not key:
        raise S3Problem.retryable("the listing is not complete and does not say where it continues")
    return rows, {"key-marker": key, **({"version-id-marker": version_id} if version_id else {})}


def _newest_first(rows: list[Version], latest: set[Version], moves_times: bool) -> list[Version]:
    """Order the rows by key, then newest first. S3 promises that for versions, but not how delete markers mix with
    them. Some stores round times to seconds, and some change them. So times decide only where the document leaves the
    order open, or where IsLatest contradicts it."""

    def is_ordered(subset: list[Version]) -> bool:
        return all(a.key < b.key or (a.key == b.key and b not in latest) for a, b in pairwise(subset))

    are_separate = sum(a.is_marker != b.is_marker for a, b in pairwise(rows)) == 1
    if is_ordered(rows) and (moves_times or not are_separate):
        return rows
    markers, versions = ([row for row in rows if row.is_marker is kind] for kind in (True, False))

    def rank(row: Version) -> tuple[str, bool, float]:
        return row.key, row not in latest, -row.last_modified.timestamp()

    if are_separate and is_ordered(markers) and is_ordered(versions):
        return list(heapq.merge(markers, versions, key=rank))
    return sorted(rows, key=rank)


def parse_retention(body: bytes) -> LockRetention | None:
    root = parse_root(body, "Retention")
    mode, until = child_text(root, "Mode").capitalize(), _parse_time(root, "RetainUntilDate")
    return LockRetention(LockMode(mode), until) if until and mode in tuple(LockMode) else None


def retention_document(retention: LockRetention) -> bytes:
    fields = f"<Mode>{retention.mode.upper()}</Mode><RetainUntilDate>{to_iso8601utc(retention.until)}</RetainUntilDate>"
    return f'<Retention xmlns="{NAMESPACE}">{fields}</Retention>'.encode()


def parse_bucket_lock(body: bytes) -> BucketLock:
    root = parse_root(body, "ObjectLockConfiguration")
    days, years = ((root.findtext(f".//{{*}}{unit}") or "")[:6] for unit in ("Days", "Years"))
    default_days = int(days) if days.isdecimal() else 0
    default_days = default_days or (365 * int(years) if years.isdecimal() else 0)
    return BucketLock(child_text(root, "ObjectLockEnabled") == "Enabled", default_days)


def was_never_versioned(body: bytes) -> bool:
    return not child_text(parse_root(body, "VersioningConfiguration"), "Status")


def _key_reader(root: ElementTree.Element) -> Callable[[ElementTree.Element, str], str]:
    is_encoded = child_text(root, "EncodingType").lower() == "url"
    return lambda element, tag: unquote_plus(child_text(element, tag)) if is_encoded else child_text(element, tag)


def _size_bytes(element: ElementTree.Element) -> int:
    if not (size := child_text(element, "Size")).isdecimal():
        raise S3Problem.retryable("the listing has an object without a size")
    return int(size)


def _parse_time(element: ElementTree.Element, tag: str) -> datetime | None:
    with suppress(ValueError):
        moment = datetime.fromisoformat(child_text(element, tag))
        return moment if moment.tzinfo else None
    return None


def _is_truncated(root: ElementTree.Element) -> bool:
    if (value := child_text(root, "IsTruncated").lower()) not in ("true", "false"):
        raise S3Problem.retryable("the listing does not say whether it is complete")
    return value == "true"


OUT_OF_MEMORY = expat.errors.codes[expat.errors.XML_ERROR_NO_MEMORY]


def parse_root(body: bytes, name: str) -> ElementTree.Element:
    if body.count(b"<") + body.count(b"=") > MAX_TAGS:
        raise S3Problem.final(f"the response has more than {MAX_TAGS} tags and attributes")
    try:
        # An entity could grow without bound; S3 has none.
        root = None if b"<!DOCTYPE" in body else ElementTree.fromstring(body.strip())  # noqa: S314
    except ElementTree.ParseError as error:
        if error.code == OUT_OF_MEMORY:  # says nothing about the response
            raise MemoryError from error
        root = None
    found = "" if root is None else root.tag.rpartition("}")[2]
    if found == "ListBucketResult" != name:  # a store that ignores the subresource of a request lists the bucket
        raise S3Problem(NO_FEATURE, f"{NO_FEATURE.says}: it answers with a list of objects; {NO_FEATURE.way_out}")
    if root is None or found != name:
        raise S3Problem.retryable(f"the response does not come from an S3 server: no complete {name}")
    return root


def child_text(element: ElementTree.Element, tag: str) -> str:
    return element.findtext(f"{{*}}{tag}") or ""


MAX_DOCUMENT_BYTES = 8 << 20
"""The maximum size of a response other than an object: a page of 1000 keys of 1 KiB takes some 4 MiB. Users choose the
endpoint, and an endless response would use up the memory of the operator."""


def read_document(answer: urllib3.BaseHTTPResponse) -> bytes:
    body = answer.read(MAX_DOCUMENT_BYTES + 1)
    if len(body) > MAX_DOCUMENT_BYTES:
        raise S3Problem.final(f"the response is longer than {MAX_DOCUMENT_BYTES} bytes")
    return body
