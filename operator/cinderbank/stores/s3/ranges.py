"""Divides an object into byte ranges, and accepts a response only if it holds exactly the requested one.

Stores and proxies may ignore `Range`, answer with another range, or compress the body.
"""

from itertools import pairwise
from typing import NamedTuple

import urllib3

from cinderbank.stores.s3.bandwidth import PIECE_BYTES, Bandwidth
from cinderbank.stores.s3.errors import S3Problem

MIN_RANGE_BYTES = 128 << 10
"""Stores charge for each request, and a smaller range is hardly faster."""


class ByteRange(NamedTuple):
    first: int
    end: int

    @property
    def header(self) -> dict[str, str]:
        return {"Range": f"bytes={self.first}-{self.end - 1}"}


class ReceivedRange(NamedTuple):
    etag: str
    size_bytes: int


def split_object(size_bytes: int, max_ranges: int) -> list[ByteRange]:
    """Return at least one range. They have nearly equal sizes, and cover the object."""
    count = max(1, min(max_ranges, size_bytes // MIN_RANGE_BYTES))
    borders = [size_bytes * number // count for number in range(count + 1)]
    return [ByteRange(first, end) for first, end in pairwise(borders)]


def read_range(
    response: urllib3.BaseHTTPResponse, wanted: ByteRange, body: bytearray, bandwidth: Bandwidth | None
) -> ReceivedRange | None:
    """Read a successful response with an ETag into its place in `body`, which is as large as the object should be.
    Return None, and read nothing, if it holds anything but that range of such an object. Raises S3Problem."""
    is_wanted = response.headers.get("Content-Range") == f"bytes {wanted.first}-{wanted.end - 1}/{len(body)}"
    if response.status != 206 or not is_wanted or "Content-Encoding" in response.headers:
        return None
    at = wanted.first
    while at < wanted.end and (piece := response.read(min(PIECE_BYTES, wanted.end - at))):
        if bandwidth is not None:
            bandwidth.take(len(piece))
        body[at : at + len(piece)] = piece
        at += len(piece)
    if at < wanted.end or response.read(1):
        raise S3Problem.retryable("the body does not have the length of its range")
    return ReceivedRange(response.headers["ETag"], wanted.end - wanted.first)
