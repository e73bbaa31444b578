"""Recognizes the images and the clients that belong to RBD mirroring. Functions raise OSError."""

import struct
from collections.abc import Iterator
from ctypes import byref, c_size_t, c_uint64, c_void_p, sizeof, string_at
from io import BytesIO

from cinderbank.ceph.library import MirrorInfo, call

_FEATURE_NON_PRIMARY = 1024
"""Only snapshot-based mirroring sets it. Cinder's replication is journal-based."""
_MIRRORING_DISABLED = 2
_PING = struct.pack("<BBIi", 1, 1, 4, -1)
"""Version, oldest compatible version, length and operation of a message that rbd-mirror acknowledges and ignores
(UnknownPayload in src/librbd/mirroring_watcher/Types.h)."""
_PING_MILLISECONDS = 1000


def is_non_primary(image: c_void_p) -> bool:
    """Return True for a mirror or a demoted image, also while mirroring is being enabled or disabled. A mirror gets its
    snapshots before their data."""
    features, info = c_uint64(), MirrorInfo()
    call("rbd_get_features", image, byref(features))
    call("rbd_mirror_image_get_info", image, byref(info), sizeof(info))
    call("rbd_mirror_image_get_info_cleanup", byref(info))  # frees only global_id
    return bool(features.value & _FEATURE_NON_PRIMARY) or (info.state != _MIRRORING_DISABLED and not info.primary)


def mirror_daemon_ids(pool: c_void_p) -> set[int]:
    """Return the clients that watch the pool's object `rbd_mirroring`, which is how librbd recognizes rbd-mirror. The C
    API cannot list the watchers of an object, but the reply to a notification names all of them."""
    reply, size = c_void_p(), c_size_t()
    try:
        call("rados_notify2", pool, b"rbd_mirroring", _PING, len(_PING), _PING_MILLISECONDS, byref(reply), byref(size))
    except FileNotFoundError:
        return set()
    except TimeoutError:
        if not reply.value:  # the OSD itself timed out, not just a watcher
            raise
    encoded = string_at(reply, size.value)
    call("rados_buffer_free", reply)
    return set(_notified_ids(BytesIO(encoded)))


def _notified_ids(reply: BytesIO) -> Iterator[int]:
    """Yield the ids of the clients that responded, then of the others. rados/librados.h specifies the format."""
    for _ in range(int.from_bytes(reply.read(4), "little")):
        client_id, _cookie, payload_bytes = struct.unpack("<QQI", reply.read(20))
        reply.read(payload_bytes)
        yield client_id
    for _ in range(int.from_bytes(reply.read(4), "little")):
        client_id, _cookie = struct.unpack("<QQ", reply.read(16))
        yield client_id
