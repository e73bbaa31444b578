"""Derives the stamp of each chunk of a snapshot from the versions of its RADOS objects, without reading them.

Every write raises the version of an object (doc/dev/versions.rst of Ceph). RBD's object map and fast-diff are not used,
because they have missed changes (ceph/ceph#44483 and #52109).
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import ExitStack
from ctypes import byref, c_int64, c_uint64, c_void_p
from dataclasses import astuple

from cinderbank.bank.data.stamps import HOLE_STAMP, stamp_of
from cinderbank.bank.format.index import Geometry
from cinderbank.ceph.cluster import open_pool, translate_ceph_errors
from cinderbank.ceph.image import Image
from cinderbank.ceph.library import call
from cinderbank.errors import Unsupported
from cinderbank.ports.ceph import CEPH_UNUSABLE

_OBJECTS_PER_BATCH = 128

Version = tuple[int, int, int] | None
"""Version, size and modification time of an object; None if it does not exist."""


def chunk_stamps(image: Image, geometry: Geometry) -> Iterator[bytes]:
    """Yield the stamp of every chunk in order. The layout must be standard. Raises as `translate_ceph_errors`."""
    layout, identity = image.layout, repr(astuple(image.layout))
    object_count = -(-image.size_bytes // layout.object_bytes)
    fetched, versions = range(0), list[Version]()
    for index in range(geometry.chunk_count):
        offset, length = index * geometry.chunk_bytes, geometry.chunk_length(index)
        first, end = offset // layout.object_bytes, -(-(offset + length) // layout.object_bytes)
        if end > fetched.stop:
            fetched = range(first, min(max(end, first + _OBJECTS_PER_BATCH), object_count))
            versions = _fetch_versions(image, fetched)
        chunk_versions = versions[first - fetched.start : end - fetched.start]
        is_hole = not any(chunk_versions) and offset >= layout.overlap_bytes
        yield HOLE_STAMP if is_hole else stamp_of(f"{identity} {offset} {length} {chunk_versions}")


def image_stamp(image: Image) -> str:
    """Return a digest that changes with every write, but not when the image grows. Empty unless the layout is standard."""
    if not image.layout.is_standard:
        return ""
    digest = hashlib.sha256()
    for stamp in chunk_stamps(image, Geometry(image.size_bytes)):
        if stamp != HOLE_STAMP:
            digest.update(stamp)
    return digest.hexdigest()[:32]


def _fetch_versions(image: Image, numbers: range) -> list[Version]:
    requests = [(c_void_p(), c_uint64(), c_int64()) for _ in numbers]
    with (
        open_pool(image.cluster, image.layout.pool_id) as pool,
        translate_ceph_errors(f"read the object versions of {image.name}"),
        ExitStack() as completions,
    ):
        if image.snapshot_number is not None:
            call("rados_ioctx_snap_set_read", pool, image.snapshot_number)
        # librados writes into the requests, so each is awaited, also after an error.
        with ExitStack() as in_flight:
            for number, (completion, size, mtime) in zip(numbers, requests, strict=True):
                name = f"{image.layout.object_prefix}.{number:016x}".encode()
                call("rados_aio_create_completion2", None, None, byref(completion))
                completions.callback(call, "rados_aio_release", completion)
                call("rados_aio_stat", pool, name, completion, byref(size), byref(mtime))
                in_flight.callback(call, "rados_aio_wait_for_complete", completion)
        return [_version_from_stat(*each) for each in requests]


def _version_from_stat(completion: c_void_p, size: c_uint64, mtime: c_int64) -> Version:
    try:
        call("rados_aio_get_return_value", completion)
    except FileNotFoundError:
        return None
    if not (version := call("rados_aio_get_version", completion)):
        raise Unsupported("Ceph reports no version for an object, so changes cannot be found", reason=CEPH_UNUSABLE)
    return version, size.value, mtime.value
