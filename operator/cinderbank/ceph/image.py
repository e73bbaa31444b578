"""Finds the RBD image of a Cinder volume, and reads or writes it."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from ctypes import byref, c_size_t, c_uint64, c_void_p, create_string_buffer, sizeof
from dataclasses import dataclass

import numpy as np

from cinderbank.bank.store.interface import Buffer
from cinderbank.ceph.cluster import connect, open_pool, translated
from cinderbank.ceph.library import ExtentCallback, ImageInfo, LinkedImage, SnapshotSpec, Watcher, call
from cinderbank.errors import CinderbankError, Unavailable, Unsupported
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, CephAccess, RbdVolume

_LAYERING, _EXCLUSIVE_LOCK, _OBJECT_MAP, _FAST_DIFF, _DEEP_FLATTEN, _OPERATIONS = 1, 4, 8, 16, 32, 256
_NON_PRIMARY = 1024
_TESTED_FEATURES = _LAYERING | _EXCLUSIVE_LOCK | _OBJECT_MAP | _FAST_DIFF | _DEEP_FLATTEN | _OPERATIONS
_NO_CACHE = 0x40
"""LIBRADOS_OP_FLAG_FADVISE_NOCACHE: the data must not displace that of applications in the caches of the OSDs."""
_MOST_WATCHERS = 256
_TEXT_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Layout:
    """Which RADOS objects hold the bytes of an image."""

    fsid: str
    pool_id: int
    object_prefix: str
    """Contains the id of the image."""
    object_bytes: int
    ancestors: tuple[str, ...]
    """The snapshot that it is a clone of, then the parent of that one, and so on, by ids."""
    overlap_bytes: int
    """Below this offset, an object that does not exist has the data of the parent."""
    is_standard: bool
    """False with striping, a separate data pool, journaling, live migration or a feature that is not known."""


class Image:
    """An open image or snapshot. Thread-safe. Methods raise as `cluster.translated`."""

    def __init__(self, cluster: c_void_p, pool: c_void_p, handle: c_void_p, volume: RbdVolume) -> None:
        self.cluster, self._pool, self._handle, self._volume = cluster, pool, handle, volume
        self.name = _name(volume)
        with translated(f"inspect {self.name}"):
            info = ImageInfo()
            call("rbd_stat", handle, byref(info), sizeof(info))
            self.size_bytes: int = info.size
            self._features = self._number("rbd_get_features")
            snapshot = _snapshot_name(volume)
            self.snapshot_number = self._number("rbd_snap_get_id", snapshot) if snapshot else None
            self.layout = Layout(
                fsid=_text("rados_cluster_fsid", cluster),
                pool_id=call("rbd_get_data_pool_id", handle),
                object_prefix=_text("rbd_get_block_name_prefix", handle),
                object_bytes=info.obj_size,
                ancestors=_ancestors(cluster, handle),
                overlap_bytes=self._number("rbd_get_overlap"),
                # Images of format 1 have no features, and name their objects differently.
                is_standard=bool(self._features & _LAYERING) and not self._features & ~_TESTED_FEATURES,
            )
        if self._features & _NON_PRIMARY:
            raise Unsupported(f"{self.name} is the mirror of an image in another cluster", reason=CEPH_UNUSABLE)
        if self.size_bytes != volume.size_bytes:
            message = f"{self.name} has {self.size_bytes} bytes, but Cinder reports {volume.size_bytes}"
            raise Unsupported(message, reason=CEPH_UNUSABLE)

    def _number(self, function: str, *arguments: object) -> int:
        number = c_uint64()
        call(function, self._handle, *arguments, byref(number))
        return number.value

    def read(self, offset: int, length: int) -> memoryview:
        buffer = np.empty(length, np.uint8)
        self._move("read", offset, buffer)
        return buffer.data

    def write(self, offset: int, data: Buffer) -> None:
        self._move("write", offset, np.frombuffer(data, np.uint8))

    def _move(self, verb: str, offset: int, buffer: np.typing.NDArray[np.uint8]) -> None:
        with translated(f"{verb} byte {offset} of {self.name}"):
            if call(f"rbd_{verb}2", self._handle, offset, len(buffer), buffer.ctypes.data, _NO_CACHE) != len(buffer):
                raise OSError(errno.EIO, "the image ends early")

    def flush(self) -> None:
        with translated(f"flush {self.name}"):
            call("rbd_flush", self._handle)

    def require_unchanged(self) -> None:
        """Raise unless the snapshot still exists with the same ancestors. Ceph tells a read-only client nothing when one
        of them is deleted, and its reads then return other data without an error."""
        with ExitStack() as opened:
            self.reopen(opened)

    def reopen(self, opened: ExitStack) -> Image:
        """Open the snapshot a second time, until `opened` ends. Raises as `require_unchanged`."""
        again = _open(opened, self.cluster, self._pool, self._volume, writes=False)
        if again is None or (again.snapshot_number, again.layout) != (self.snapshot_number, self.layout):
            message = f"{self.name} or an image that it is a clone of was deleted or flattened while it was read"
            raise Unavailable(message, reason=CEPH_UNAVAILABLE)
        return again

    def has_data(self) -> bool:
        """True if any object of the image or of its parent exists."""
        stop_at_data = ExtentCallback(lambda offset, length, exists, _: -errno.EEXIST if exists else 0)
        with translated(f"list the data of {self.name}"):
            try:
                call("rbd_diff_iterate2", self._handle, None, 0, self.size_bytes, 1, 1, stop_at_data, None)
            except FileExistsError:
                return True
        return bool(self.layout.ancestors)

    def has_other_clients(self) -> bool:
        """True if another client has the image open for writing. One that has died counts for 30 seconds more."""
        watchers, count = (Watcher * _MOST_WATCHERS)(), c_size_t(_MOST_WATCHERS)
        with translated(f"list the watchers of {self.name}"):
            call("rbd_watchers_list", self._handle, watchers, byref(count))
        clients = {each.id for each in watchers[: count.value]}
        call("rbd_watchers_list_cleanup", watchers, count)
        return bool(clients - {call("rados_get_instance_id", self.cluster)})

    def lock(self) -> None:
        """Keep the exclusive lock until the image is closed, if it has that feature. Ceph fences an owner that has died."""
        if self._features & _EXCLUSIVE_LOCK:
            with translated(f"lock {self.name}"):
                call("rbd_lock_acquire", self._handle, 0)

    def metadata(self, key: str) -> str | None:
        value = create_string_buffer(_TEXT_BYTES)
        with translated(f"read the metadata of {self.name}"), suppress(FileNotFoundError):
            call("rbd_metadata_get", self._handle, key.encode(), value, byref(c_size_t(_TEXT_BYTES)))
            return value.value.decode(errors="replace")
        return None

    def set_metadata(self, key: str, value: str | None) -> None:
        """None removes the key."""
        with translated(f"write the metadata of {self.name}"):
            if value is None:
                call("rbd_metadata_remove", self._handle, key.encode())
            else:
                call("rbd_metadata_set", self._handle, key.encode(), value.encode())


@contextmanager
def open_image(volume: RbdVolume, *, writes: bool = False) -> Iterator[Image]:
    """Open the image in the first cluster and pool that has it. If none has, raises Unsupported (CephUnusable), or
    Unavailable if one of them may answer later."""
    errors: list[CinderbankError] = []
    for access in volume.clusters:
        with ExitStack() as opened:
            if image := _search(opened, access, volume, errors, writes=writes):
                # An ancestor may have been flattened after librbd opened it and before it was listed.
                yield image.reopen(opened) if volume.snapshot_id and image.layout.ancestors else image
                return
    searched = ", ".join(f"{pool} of {access.name}" for access in volume.clusters for pool in access.pools)
    message = "; ".join(error.message for error in errors) or (
        f"{_name(volume)} is not in the Ceph pools ({searched}): the volume is on another back end, or was migrated"
    )
    if any(isinstance(error, Unavailable) for error in errors):
        raise Unavailable(message, reason=CEPH_UNAVAILABLE)
    raise Unsupported(message, reason=CEPH_UNUSABLE)


def _search(
    opened: ExitStack, access: CephAccess, volume: RbdVolume, errors: list[CinderbankError], *, writes: bool
) -> Image | None:
    """Search one cluster, and append to `errors` instead of raising. A timeout ends the search."""
    try:
        cluster = opened.enter_context(connect(access))
        for name in access.pools:
            try:
                pool = opened.enter_context(open_pool(cluster, name))
                if image := _open(opened, cluster, pool, volume, writes=writes):
                    return image
            except Unsupported as error:
                errors.append(error)
    except CinderbankError as error:
        errors.append(error)
    return None


def _open(opened: ExitStack, cluster: c_void_p, pool: c_void_p, volume: RbdVolume, *, writes: bool) -> Image | None:
    handle, function = c_void_p(), "rbd_open" if writes else "rbd_open_read_only"
    with translated(f"open {_name(volume)}"):
        try:
            call(function, pool, f"volume-{volume.volume_id}".encode(), byref(handle), _snapshot_name(volume))
        except FileNotFoundError:
            return None
    opened.callback(_close, handle)
    return Image(cluster, pool, handle, volume)


def _ancestors(cluster: c_void_p, child: c_void_p) -> tuple[str, ...]:
    image, snapshot, parent = LinkedImage(), SnapshotSpec(), c_void_p()
    try:
        call("rbd_get_parent", child, byref(image), byref(snapshot))
    except FileNotFoundError:
        return ()
    with ExitStack() as opened:
        opened.callback(call, "rbd_linked_image_spec_cleanup", byref(image))
        opened.callback(call, "rbd_snap_spec_cleanup", byref(snapshot))
        pool = opened.enter_context(open_pool(cluster, image.pool_id))
        # An image or a snapshot in the trash can be opened only by its id.
        call("rbd_open_by_id_read_only", pool, image.image_id, byref(parent), None)
        opened.callback(_close, parent)
        call("rbd_snap_set_by_id", parent, snapshot.id)
        return (f"{image.pool_id}/{image.image_id.decode()}@{snapshot.id}", *_ancestors(cluster, parent))


def _close(handle: c_void_p) -> None:
    with suppress(OSError):  # a writer has flushed already, or is raising a more useful error
        call("rbd_close", handle)


def _snapshot_name(volume: RbdVolume) -> bytes | None:
    return f"snapshot-{volume.snapshot_id}".encode() if volume.snapshot_id else None


def _name(volume: RbdVolume) -> str:
    return f"RBD image volume-{volume.volume_id}" + (f"@snapshot-{volume.snapshot_id}" if volume.snapshot_id else "")


def _text(function: str, handle: c_void_p) -> str:
    text = create_string_buffer(_TEXT_BYTES)
    call(function, handle, text, _TEXT_BYTES)
    return text.value.decode()
