"""Opens the RBD image of a Cinder volume, and reads or writes it."""

import errno
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from ctypes import byref, c_size_t, c_uint64, c_void_p, create_string_buffer, sizeof
from dataclasses import dataclass

import numpy as np

from cinderbank.bank.store.interface import Buffer
from cinderbank.ceph.cluster import connect, open_pool, translate_ceph_errors
from cinderbank.ceph.library import (
    TEXT_BYTES,
    ExtentCallback,
    ImageInfo,
    LinkedImage,
    SnapshotSpec,
    Watcher,
    call,
    call_for_text,
)
from cinderbank.ceph.mirroring import is_non_primary, mirror_daemon_ids
from cinderbank.ceph.search import ImageSearch, close_handle, image_name, open_by_name, snapshot_name
from cinderbank.errors import Unavailable, Unsupported
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, RbdVolume

_LAYERING, _EXCLUSIVE_LOCK, _OBJECT_MAP, _FAST_DIFF, _DEEP_FLATTEN, _OPERATIONS = 1, 4, 8, 16, 32, 256
_TESTED_FEATURES = _LAYERING | _EXCLUSIVE_LOCK | _OBJECT_MAP | _FAST_DIFF | _DEEP_FLATTEN | _OPERATIONS
_NO_CACHE = 0x40
"""LIBRADOS_OP_FLAG_FADVISE_NOCACHE: the data must not displace that of applications in the caches of the OSDs."""
_MAX_WATCHERS = 256


@dataclass(frozen=True, slots=True)
class RbdLayout:
    """Which RADOS objects hold the bytes of an image."""

    fsid: str
    pool_id: int
    object_prefix: str
    """Contains the id of the image."""
    object_bytes: int
    ancestors: tuple[str, ...]
    """The ids of the snapshot that the image is a clone of, then of that snapshot's parent, and so on."""
    overlap_bytes: int
    """Below this offset, an object that does not exist has the data of the parent."""
    is_standard: bool
    """False with striping, a separate data pool, journaling, live migration or a feature that is not known."""


@dataclass(frozen=True, slots=True)
class RbdLayer:
    """The RADOS objects of an image or of one of its ancestors. `RbdLayout` describes the fields."""

    pool_id: int
    object_prefix: str
    object_bytes: int
    is_standard: bool
    snapshot_number: int | None


@dataclass(frozen=True, slots=True)
class _Ancestor:
    id: str
    name: str
    """IMAGE@SNAPSHOT."""
    layer: RbdLayer


class Image:
    """An open image or snapshot. Thread-safe. Methods raise as `translate_ceph_errors`."""

    def __init__(self, cluster: c_void_p, pool: c_void_p, handle: c_void_p, volume: RbdVolume) -> None:
        self.cluster, self._pool, self._handle, self._volume = cluster, pool, handle, volume
        self.name = image_name(volume)
        with translate_ceph_errors(f"inspect {self.name}"):
            info = ImageInfo()
            call("rbd_stat", handle, byref(info), sizeof(info))
            self.size_bytes: int = info.size
            self._features = self._call_for_number("rbd_get_features")
            snapshot = snapshot_name(volume)
            self.snapshot_number = self._call_for_number("rbd_snap_get_id", snapshot) if snapshot else None
            own, self._ancestors = _read_layer(handle, self.snapshot_number), _ancestors(cluster, handle)
            self.layers = (own, *(each.layer for each in self._ancestors))
            self.layout = RbdLayout(
                fsid=call_for_text("rados_cluster_fsid", cluster),
                pool_id=own.pool_id,
                object_prefix=own.object_prefix,
                object_bytes=own.object_bytes,
                ancestors=tuple(each.id for each in self._ancestors),
                overlap_bytes=self._call_for_number("rbd_get_overlap"),
                is_standard=own.is_standard,
            )
        if self.size_bytes != volume.size_bytes:
            message = f"{self.name} has {self.size_bytes} bytes, but Cinder reports {volume.size_bytes}"
            raise Unsupported(message, reason=CEPH_UNUSABLE)

    def _call_for_number(self, function: str, *arguments: object) -> int:
        number = c_uint64()
        call(function, self._handle, *arguments, byref(number))
        return number.value

    def read(self, offset: int, length: int) -> memoryview:
        buffer = np.empty(length, np.uint8)
        self._read_or_write("read", offset, buffer)
        return buffer.data

    def write(self, offset: int, data: Buffer) -> None:
        self._read_or_write("write", offset, np.frombuffer(data, np.uint8))

    def _read_or_write(self, verb: str, offset: int, buffer: np.typing.NDArray[np.uint8]) -> None:
        with translate_ceph_errors(f"{verb} byte {offset} of {self.name}"):
            if call(f"rbd_{verb}2", self._handle, offset, len(buffer), buffer.ctypes.data, _NO_CACHE) != len(buffer):
                raise OSError(errno.EIO, "the image ends early")

    def flush(self) -> None:
        with translate_ceph_errors(f"flush {self.name}"):
            call("rbd_flush", self._handle)

    def require_unchanged(self) -> None:
        """Raise unless the snapshot still exists with the same ancestors. Ceph does not notify a read-only client when
        one of them is deleted, and its reads then return other data without an error."""
        with ExitStack() as stack:
            self.reopen(stack)

    def reopen(self, stack: ExitStack) -> Image:
        """Open the snapshot a second time, until `stack` is closed. Raises as `require_unchanged`."""
        reopened = _open_primary(stack, self.cluster, self._pool, self._volume, writes=False)
        if reopened is None or (reopened.snapshot_number, reopened.layout) != (self.snapshot_number, self.layout):
            text = f"{self.name} or an image that it is a clone of was deleted, demoted or flattened while it was read"
            raise Unavailable(text, reason=CEPH_UNAVAILABLE)
        return reopened

    def is_new(self) -> bool:
        """Return True if the image is as Cinder has created it: without objects of its own, and with the expected
        parent."""
        return self._has_expected_parent() and not self._has_objects()

    def _has_expected_parent(self) -> bool:
        volume = self._volume
        if not self._ancestors:
            return not volume.is_clone  # a flattened clone cannot be told from a volume that was written
        image, _, snapshot = self._ancestors[0].name.partition("@")
        if volume.clone_of:
            is_source = image.removesuffix(".deleted") == f"volume-{volume.clone_of}"  # Cinder may have deleted it
            return is_source and snapshot == f"volume-{volume.volume_id}.clone_snap"
        if volume.clone_of_snapshot:
            # Cinder generates this ID, so it identifies the source volume too.
            return snapshot == f"snapshot-{volume.clone_of_snapshot}"
        return False

    def has_unstable_ancestor(self) -> bool:
        """Return True if an ancestor is itself a thin clone of a Cinder snapshot. Cinder flattens that ancestor to
        delete the snapshot or its volume, and a client that has this image open then reads zeros (ceph/ceph#70143)."""
        # A deleted snapshot that Ceph retains has a random name. Cinder flattens neither for Glance nor for a clone.
        names = (each.name for each in self._ancestors[1:])
        return any(name.startswith("volume-") and not name.endswith(".clone_snap") for name in names)

    def _has_objects(self) -> bool:
        stop_at_data = ExtentCallback(lambda offset, length, exists, _: -errno.EEXIST if exists else 0)
        with translate_ceph_errors(f"list the data of {self.name}"):
            try:
                call("rbd_diff_iterate2", self._handle, None, 0, self.size_bytes, 0, 1, stop_at_data, None)
            except FileExistsError:
                return True
        return False

    def has_other_clients(self) -> bool:
        """Return True if another client, except rbd-mirror, has the image open for writing. A dead client counts for
        30 seconds more."""
        watchers, count = (Watcher * _MAX_WATCHERS)(), c_size_t(_MAX_WATCHERS)
        with translate_ceph_errors(f"list the watchers of {self.name}"):
            call("rbd_watchers_list", self._handle, watchers, byref(count))
            others = {each.id for each in watchers[: count.value]} - {call("rados_get_instance_id", self.cluster)}
            call("rbd_watchers_list_cleanup", watchers, count)
            return bool(others and others - mirror_daemon_ids(self._pool))

    def lock(self) -> None:
        """Keep the exclusive lock until the image is closed, if it has that feature. Ceph fences an owner that has died."""
        if self._features & _EXCLUSIVE_LOCK:
            with translate_ceph_errors(f"lock {self.name}"):
                call("rbd_lock_acquire", self._handle, 0)

    def metadata(self, key: str) -> str | None:
        value = create_string_buffer(TEXT_BYTES)
        with translate_ceph_errors(f"read the metadata of {self.name}"), suppress(FileNotFoundError):
            call("rbd_metadata_get", self._handle, key.encode(), value, byref(c_size_t(TEXT_BYTES)))
            return value.value.decode(errors="replace")
        return None

    def set_metadata(self, key: str, value: str | None) -> None:
        with translate_ceph_errors(f"write the metadata of {self.name}"):
            if value is None:
                call("rbd_metadata_remove", self._handle, key.encode())
            else:
                call("rbd_metadata_set", self._handle, key.encode(), value.encode())


@contextmanager
def open_image(
    volume: RbdVolume, *, writes: bool = False, may_be_copy: Callable[[Image], bool] = lambda _: False
) -> Iterator[Image]:
    """Open the only primary image of the volume. Raises as `ImageSearch.only_location` and `translate_ceph_errors`. If
    a pool cannot be searched, `may_be_copy` decides whether the image is refused. The default suits a volume or a
    snapshot that Cinder has just created, so that one lost cluster does not stop the work in the others."""
    search = ImageSearch(volume)
    location, name = search.only_location(), image_name(volume)
    if location.access.is_search_only:
        message = f"{name} is in {location}, whose Secret has no usable write.keyring; add one (docs/ceph.md)"
        raise Unsupported(message, reason=CEPH_UNUSABLE)
    with connect(location.access) as cluster, open_pool(cluster, location.pool) as pool, ExitStack() as stack:
        image = _open_primary(stack, cluster, pool, volume, writes=writes)
        if image is None:
            raise Unavailable(f"{name} in {location} has just been deleted or demoted", reason=CEPH_UNAVAILABLE)
        if (error := search.incomplete_error()) and may_be_copy(image):
            raise error
        # An ancestor may have been flattened after librbd opened it and before it was listed.
        yield image.reopen(stack) if volume.snapshot_id and image.layout.ancestors else image


def _open_primary(
    stack: ExitStack, cluster: c_void_p, pool: c_void_p, volume: RbdVolume, *, writes: bool
) -> Image | None:
    with translate_ceph_errors(f"open {image_name(volume)}"):
        handle = open_by_name(stack, pool, volume, writes=writes)
        return None if handle is None or is_non_primary(handle) else Image(cluster, pool, handle, volume)


def _read_layer(handle: c_void_p, snapshot_number: int | None) -> RbdLayer:
    info, features = ImageInfo(), c_uint64()
    call("rbd_stat", handle, byref(info), sizeof(info))
    call("rbd_get_features", handle, byref(features))
    return RbdLayer(
        pool_id=call("rbd_get_data_pool_id", handle),
        object_prefix=call_for_text("rbd_get_block_name_prefix", handle),
        object_bytes=info.obj_size,
        # Images of format 1 have no features, and name their objects differently.
        is_standard=bool(features.value & _LAYERING) and not features.value & ~_TESTED_FEATURES,
        snapshot_number=snapshot_number,
    )


def _ancestors(cluster: c_void_p, child: c_void_p) -> tuple[_Ancestor, ...]:
    image, snapshot, parent = LinkedImage(), SnapshotSpec(), c_void_p()
    try:
        call("rbd_get_parent", child, byref(image), byref(snapshot))
    except FileNotFoundError:
        return ()
    with ExitStack() as stack:
        stack.callback(call, "rbd_linked_image_spec_cleanup", byref(image))
        stack.callback(call, "rbd_snap_spec_cleanup", byref(snapshot))
        pool = stack.enter_context(open_pool(cluster, image.pool_id))
        # An image or a snapshot in the trash can be opened only by its id.
        call("rbd_open_by_id_read_only", pool, image.image_id, byref(parent), None)
        stack.callback(close_handle, parent)
        call("rbd_snap_set_by_id", parent, snapshot.id)
        identity = f"{image.pool_id}/{image.image_id.decode()}@{snapshot.id}"
        name = (image.image_name + b"@" + snapshot.name).decode(errors="replace")
        return (_Ancestor(identity, name, _read_layer(parent, snapshot.id)), *_ancestors(cluster, parent))
