"""Derives the stamps and the holes of an image from the versions of its RADOS objects, without reading them.

Every write raises the version of an object (doc/dev/versions.rst of Ceph). RBD's object map and fast-diff are not used,
because they have missed changes (ceph/ceph#44483 and #52109).
"""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from ctypes import byref, c_int64, c_uint64, c_void_p
from dataclasses import astuple
from functools import lru_cache

from cinderbank.bank.data.stamps import HOLE_STAMP, stamp_of
from cinderbank.bank.format.index import Geometry
from cinderbank.ceph.cluster import open_pool, translate_ceph_errors
from cinderbank.ceph.image import Image, RbdLayer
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
            versions = _fetch_versions(image, image.layers[0], fetched)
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


def hole_finder(image: Image, chunk_bytes: int) -> Callable[[int], bool]:
    """Return a function that is True for a chunk without an object in the image or in any ancestor. It is always False
    unless all their layouts are standard, and raises as `translate_ceph_errors`."""
    if not all(each.is_standard for each in image.layers):
        return lambda _: False
    batch_chunks = max(1, _OBJECTS_PER_BATCH * image.layout.object_bytes // chunk_bytes)

    @lru_cache(1)
    def allocated_chunks(batch: int) -> set[int]:
        start, end, found = batch * batch_chunks * chunk_bytes, (batch + 1) * batch_chunks * chunk_bytes, set[int]()
        # Ancestors come first, because a flatten copies their data to the child before they can be deleted.
        for layer in reversed(image.layers):
            numbers, size = _covering(start, end, layer.object_bytes), layer.object_bytes
            for number, version in zip(numbers, _fetch_versions(image, layer, numbers), strict=True):
                if version:
                    found.update(_covering(number * size, (number + 1) * size, chunk_bytes))
        return found

    return lambda index: index not in allocated_chunks(index // batch_chunks)


def _covering(start: int, end: int, unit_bytes: int) -> range:
    """Return the numbers of the objects or chunks that overlap a range of bytes."""
    return range(start // unit_bytes, -(-end // unit_bytes))


def _fetch_versions(image: Image, layer: RbdLayer, numbers: range) -> list[Version]:
    requests = [(c_void_p(), c_uint64(), c_int64()) for _ in numbers]
    with (
        open_pool(image.cluster, layer.pool_id) as pool,
        translate_ceph_errors(f"read the object versions of {image.name}"),
        ExitStack() as completions,
    ):
        if layer.snapshot_number is not None:
            call("rados_ioctx_snap_set_read", pool, layer.snapshot_number)
        # librados writes into the requests, so each is awaited, also after an error.
        with ExitStack() as in_flight:
            for number, (completion, size, mtime) in zip(numbers, requests, strict=True):
                name = f"{layer.object_prefix}.{number:016x}".encode()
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
