"""Calls librados and librbd through their C ABI, which is stable. Ceph's Python bindings are not on PyPI."""

import ctypes
import os
from collections.abc import Callable
from ctypes import Structure, c_bool, c_char, c_char_p, c_int, c_int64, c_size_t, c_ssize_t, c_uint8, c_uint64, c_void_p
from functools import cache
from typing import Any

from cinderbank.errors import Unsupported
from cinderbank.ports.ceph import CEPH_UNUSABLE

TEXT_BYTES = 4096


class ImageInfo(Structure):
    """rbd_image_info_t"""

    _fields_ = (
        ("size", c_uint64),
        ("obj_size", c_uint64),
        ("num_objs", c_uint64),
        ("order", c_int),
        ("block_name_prefix", c_char * 24),
        ("parent_pool", c_int64),
        ("parent_name", c_char * 96),
    )


class LinkedImage(Structure):
    """rbd_linked_image_spec_t"""

    _fields_ = (
        ("pool_id", c_int64),
        ("pool_name", c_char_p),
        ("pool_namespace", c_char_p),
        ("image_id", c_char_p),
        ("image_name", c_char_p),
        ("trash", c_bool),
    )


class SnapshotSpec(Structure):
    """rbd_snap_spec_t"""

    _fields_ = (("id", c_uint64), ("namespace_type", c_int), ("name", c_char_p))


class MirrorInfo(Structure):
    """rbd_mirror_image_info_t"""

    _fields_ = (("global_id", c_char_p), ("state", c_int), ("primary", c_bool))


class Watcher(Structure):
    """rbd_image_watcher_t"""

    _fields_ = (("addr", c_char_p), ("id", c_int64), ("cookie", c_uint64))


ExtentCallback = ctypes.CFUNCTYPE(c_int, c_uint64, c_size_t, c_int, c_void_p)

_SIGNATURES: dict[str, tuple[Any, ...]] = {
    "rados_version": (None, c_void_p, c_void_p, c_void_p),
    "rados_create2": (c_int, c_void_p, c_char_p, c_char_p, c_uint64),
    "rados_conf_read_file": (c_int, c_void_p, c_char_p),
    "rados_conf_set": (c_int, c_void_p, c_char_p, c_char_p),
    "rados_connect": (c_int, c_void_p),
    "rados_shutdown": (None, c_void_p),
    "rados_cluster_fsid": (c_int, c_void_p, c_char_p, c_size_t),
    "rados_get_instance_id": (c_uint64, c_void_p),
    "rados_ioctx_create": (c_int, c_void_p, c_char_p, c_void_p),
    "rados_ioctx_create2": (c_int, c_void_p, c_int64, c_void_p),
    "rados_ioctx_destroy": (None, c_void_p),
    "rados_ioctx_snap_set_read": (None, c_void_p, c_uint64),
    "rados_exec": (c_int, c_void_p, c_char_p, c_char_p, c_char_p, c_char_p, c_size_t, c_char_p, c_size_t),
    "rados_remove": (c_int, c_void_p, c_char_p),
    "rados_notify2": (c_int, c_void_p, c_char_p, c_char_p, c_int, c_uint64, c_void_p, c_void_p),
    "rados_buffer_free": (None, c_void_p),
    "rados_aio_create_completion2": (c_int, c_void_p, c_void_p, c_void_p),
    "rados_aio_stat": (c_int, c_void_p, c_char_p, c_void_p, c_void_p, c_void_p),
    "rados_aio_wait_for_complete": (c_int, c_void_p),
    "rados_aio_get_return_value": (c_int, c_void_p),
    "rados_aio_get_version": (c_uint64, c_void_p),
    "rados_aio_release": (None, c_void_p),
    "rbd_open": (c_int, c_void_p, c_char_p, c_void_p, c_char_p),
    "rbd_open_read_only": (c_int, c_void_p, c_char_p, c_void_p, c_char_p),
    "rbd_open_by_id_read_only": (c_int, c_void_p, c_char_p, c_void_p, c_char_p),
    "rbd_snap_set_by_id": (c_int, c_void_p, c_uint64),
    "rbd_close": (c_int, c_void_p),
    "rbd_stat": (c_int, c_void_p, c_void_p, c_size_t),
    "rbd_get_features": (c_int, c_void_p, c_void_p),
    "rbd_get_overlap": (c_int, c_void_p, c_void_p),
    "rbd_get_data_pool_id": (c_int64, c_void_p),
    "rbd_get_block_name_prefix": (c_int, c_void_p, c_char_p, c_size_t),
    "rbd_get_parent": (c_int, c_void_p, c_void_p, c_void_p),
    "rbd_linked_image_spec_cleanup": (None, c_void_p),
    "rbd_snap_spec_cleanup": (None, c_void_p),
    "rbd_snap_get_id": (c_int, c_void_p, c_char_p, c_void_p),
    "rbd_mirror_image_get_info": (c_int, c_void_p, c_void_p, c_size_t),
    "rbd_mirror_image_get_info_cleanup": (None, c_void_p),
    "rbd_read2": (c_ssize_t, c_void_p, c_uint64, c_size_t, c_void_p, c_int),
    "rbd_write2": (c_ssize_t, c_void_p, c_uint64, c_size_t, c_void_p, c_int),
    "rbd_flush": (c_int, c_void_p),
    "rbd_diff_iterate2": (c_int, c_void_p, c_char_p, c_uint64, c_uint64, c_uint8, c_uint8, ExtentCallback, c_void_p),
    "rbd_watchers_list": (c_int, c_void_p, c_void_p, c_void_p),
    "rbd_watchers_list_cleanup": (None, c_void_p, c_size_t),
    "rbd_lock_acquire": (c_int, c_void_p, c_int),
    "rbd_metadata_get": (c_int, c_void_p, c_char_p, c_char_p, c_void_p),
    "rbd_metadata_set": (c_int, c_void_p, c_char_p, c_char_p),
    "rbd_metadata_remove": (c_int, c_void_p, c_char_p),
}
"""The type of the result, then those of the arguments, as rados/librados.h and rbd/librbd.h declare them."""


@cache
def _load_functions() -> dict[str, Callable[..., int | None]]:
    try:
        libraries = {"rados": ctypes.CDLL("librados.so.2"), "rbd": ctypes.CDLL("librbd.so.1")}
        return {
            name: ctypes.CFUNCTYPE(*types)((name, libraries[name.partition("_")[0]]))
            for name, types in _SIGNATURES.items()
        }
    except (OSError, AttributeError) as error:
        message = f"Ceph's libraries cannot be loaded ({error}); install the package librbd1, version 16 or later"
        raise Unsupported(message, reason=CEPH_UNUSABLE) from error


def call(name: str, *arguments: object) -> int:
    """Call a function without the GIL. Raises OSError for a negative result, and Unsupported without the libraries."""
    result = _load_functions()[name](*arguments) or 0
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


def call_for_text(name: str, handle: c_void_p) -> str:
    text = ctypes.create_string_buffer(TEXT_BYTES)
    call(name, handle, text, TEXT_BYTES)
    return text.value.decode()
