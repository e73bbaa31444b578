"""Reads and writes the XML documents of S3. A document that is not complete raises S3Problem, and never looks empty."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from urllib.parse import unquote_plus
from xml.etree import ElementTree
from xml.parsers import expat

import urllib3
from minio.time import to_iso8601utc

from cinderbank.bank.store import Listed
from cinderbank.bank.versions import BucketLock, LockMode, Retention, Version
from cinderbank.s3.errors import S3Problem

NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
MOST_TAGS = 200_000
"""The maximum number of tags and attributes in a response: 8 MiB of the shortest ones would become more than 100 MiB of
objects; a page of 1000 keys has some 25,000."""


def page_of(body: bytes) -> tuple[list[Listed], dict[str, str]]:
    """Parse one page of a listing. Returns its rows, and the query for the next page (empty at the end). Keys include
    the bank's prefix.

    Raises S3Problem for anything but a complete ListBucketResult: it must not look like the end.
    """
    root = root_of(body, "ListBucketResult")
    name, rows = _names_in(root), []
    for each in root.iterfind("{*}Contents"):
        key, moment = name(each, "Key"), _moment(each, "LastModified")
        is_folder = key.endswith("/")  # what some tools put for an empty one
        rows.append(Listed(key, _size_bytes(each), is_folder, moment, text_of(each, "StorageClass").upper()))
    for each in root.iterfind("{*}CommonPrefixes"):
        rows.append(Listed(name(each, "Prefix"), is_prefix=True))
    if not _is_truncated(root):
        return rows, {}
    token = text_of(root, "NextContinuationToken")
    if not token and rows and root.find("{*}Marker") is not None:
        # The store knows only version 1 of this request.
        return rows, {"marker": name(root, "NextMarker") or max(row.key for row in rows)}
    if not token:
        raise S3Problem.retryable("the listing is not complete and does not say where it continues")
    return rows, {"continuation-token": token}


def versions_page_of(body: bytes) -> tuple[list[Version], dict[str, str]]:
    """As `page_of`, for a listing of versions. Their order is that of the document, in which markers and versions mix."""
    root = root_of(body, "ListVersionsResult")
    name, rows = _names_in(root), []
    for each in root:
        if (kind := each.tag.rpartition("}")[2]) not in ("Version", "DeleteMarker"):
            continue
        key, version_id, moment = name(each, "Key"), text_of(each, "VersionId") or "null", _moment(each, "LastModified")
        if moment is None:
            raise S3Problem.retryable("the listing has a version without a time")
        if kind == "DeleteMarker":
            rows.append(Version(key, version_id, moment, is_marker=True))
        else:
            etag, storage_class = text_of(each, "ETag"), text_of(each, "StorageClass").upper()
            rows.append(Version(key, version_id, moment, False, _size_bytes(each), etag, storage_class))
    if not _is_truncated(root):
        return _newest_first(rows), {}
    key, version_id = name(root, "NextKeyMarker"), text_of(root, "NextVersionIdMarker")
    if not key:
        raise S3Problem.retryable("the listing is not complete and does not say where it continues")
    return _newest_first(rows), {"key-marker": key, **({"version-id-marker": version_id} if version_id else {})}


def _newest_first(rows: list[Version]) -> list[Version]:
    """Some stores list all markers of a page before or after its versions. Then only the times tell their order."""
    if all(one.key <= other.key for one, other in pairwise(rows)):
        return rows
    return sorted(rows, key=lambda row: (row.key, -row.last_modified.timestamp()))


def retention_of(body: bytes) -> Retention | None:
    root = root_of(body, "Retention")
    mode, until = text_of(root, "Mode").capitalize(), _moment(root, "RetainUntilDate")
    return Retention(LockMode(mode), until) if until and mode in tuple(LockMode) else None


def retention_document(retention: Retention) -> bytes:
    fields = f"<Mode>{retention.mode.upper()}</Mode><RetainUntilDate>{to_iso8601utc(retention.until)}</RetainUntilDate>"
    return f'<Retention xmlns="{NAMESPACE}">{fields}</Retention>'.encode()


def bucket_lock_of(body: bytes) -> BucketLock:
    root = root_of(body, "ObjectLockConfiguration")
    days, years = ((root.findtext(f".//{{*}}{unit}") or "")[:6] for unit in ("Days", "Years"))
    default_days = int(days) if days.isdecimal() else 0
    default_days = default_days or (365 * int(years) if years.isdecimal() else 0)
    return BucketLock(text_of(root, "ObjectLockEnabled") == "Enabled", default_days)


def _names_in(root: ElementTree.Element) -> Callable[[ElementTree.Element, str], str]:
    """Return the function that reads a key in this listing."""
    is_encoded = text_of(root, "EncodingType").lower() == "url"
    return lambda element, tag: unquote_plus(text_of(element, tag)) if is_encoded else text_of(element, tag)


def _size_bytes(element: ElementTree.Element) -> int:
    if not (size := text_of(element, "Size")).isdecimal():
        raise S3Problem.retryable("the listing has an object without a size")
    return int(size)


def _moment(element: ElementTree.Element, tag: str) -> datetime | None:
    with suppress(ValueError):
        moment = datetime.fromisoformat(text_of(element, tag))
        return moment if moment.tzinfo else None
    return None


def _is_truncated(root: ElementTree.Element) -> bool:
    if (said := text_of(root, "IsTruncated").lower()) not in ("true", "false"):
        raise S3Problem.retryable("the listing does not say whether it is complete")
    return said == "true"


OUT_OF_MEMORY = expat.errors.codes[expat.errors.XML_ERROR_NO_MEMORY]


def root_of(body: bytes, name: str) -> ElementTree.Element:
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


def text_of(element: ElementTree.Element, tag: str) -> str:
    return element.findtext(f"{{*}}{tag}") or ""


ANSWER_BYTES = 8 << 20
"""The maximum size of a response other than an object: a page of 1000 keys of 1 KiB takes some 4 MiB. Users choose the
endpoint, and an endless response would use up the memory of the operator."""


def whole(answer: urllib3.BaseHTTPResponse) -> bytes:
    body = answer.read(ANSWER_BYTES + 1)
    if len(body) > ANSWER_BYTES:
        raise S3Problem.final(f"the response is longer than {ANSWER_BYTES} bytes")
    return body
