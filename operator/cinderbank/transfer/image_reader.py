"""Reads the Glance image of a volume, raw or VDI, and cuts it into chunks."""

import hashlib
import struct
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import chain
from queue import SimpleQueue
from types import TracebackType
from typing import NamedTuple, Protocol

import numpy as np

from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.store.interface import Buffer
from cinderbank.errors import DataCorrupt, Forbidden, SourceGone, Unavailable, Unsupported
from cinderbank.facts import ImageFacts
from cinderbank.ports.cloud import ImageData


class ImageEndedEarly(DataCorrupt):
    """The download ended without an error, but before the end of the image."""


class DataExtent(NamedTuple):
    """A piece of a volume, from byte `offset`. Extents ascend and never overlap; all bytes outside them are zeros."""

    offset: int
    data: Buffer


@dataclass(frozen=True, slots=True)
class PlainChunk:
    """A chunk with its bytes, which may still be all zeros."""

    index: int
    plain: Buffer


@dataclass(frozen=True, slots=True)
class Holes:
    """`count` chunks from `first` on that no extent covers: they are all zeros."""

    first: int
    count: int


def split_into_chunks(extents: Iterable[DataExtent], geometry: Geometry) -> Iterator[PlainChunk | Holes]:
    """Yield every chunk of the volume exactly once, in order. A hole costs no work, whatever its length.

    A chunk within one extent is a view of it. Any other chunk is assembled in memory that the kernel provides as zeros,
    so parts without an extent are neither written nor resident. Raises DataCorrupt when extents overlap, go back, or
    reach beyond the end of the volume.
    """
    step, index, filled = geometry.chunk_bytes, 0, 0
    buffer: bytearray | None = None
    for extent in extents:
        offset, data = extent
        if offset < index * step + filled or offset + len(data) > geometry.size_bytes:
            raise DataCorrupt(
                f"{len(data)} bytes at {offset} do not follow {index * step + filled} in a volume of "
                f"{geometry.size_bytes} bytes"
            )
        rest = memoryview(data)
        while rest:
            number, start = divmod(offset, step)
            if buffer is not None and number > index:
                yield _chunk_from_buffer(buffer, index, geometry)
                buffer, index, filled = None, index + 1, 0
            if number > index:
                yield Holes(index, number - index)
                index = number
            length = geometry.chunk_length(index)
            piece = rest[: length - start]
            rest, offset = rest[len(piece) :], offset + len(piece)
            if len(piece) == length:
                yield PlainChunk(index, piece)
                index += 1
                continue
            if buffer is None:
                buffer = bytearray(step)
            # Assigning to a slice of the bytearray itself would copy `piece` first.
            with memoryview(buffer) as view:
                view[start : start + len(piece)] = piece
            filled = start + len(piece)
            if filled == length:
                yield _chunk_from_buffer(buffer, index, geometry)
                buffer, index, filled = None, index + 1, 0
    if buffer is not None:
        yield _chunk_from_buffer(buffer, index, geometry)
        index += 1
    if index < geometry.chunk_count:
        yield Holes(index, geometry.chunk_count - index)


def _chunk_from_buffer(buffer: bytearray, index: int, geometry: Geometry) -> PlainChunk:
    return PlainChunk(index, memoryview(buffer)[: geometry.chunk_length(index)])


def raw_extents(blocks: Iterable[bytes], size_bytes: int) -> Iterator[DataExtent]:
    total = 0
    for block in blocks:
        if total + len(block) > size_bytes:
            raise DataCorrupt(f"the image has more than the expected {size_bytes} bytes")
        yield DataExtent(total, block)
        total += len(block)
    if total != size_bytes:
        raise ImageEndedEarly(f"the image ended after {total} of {size_bytes} bytes")


MAX_HASH_QUEUE_BYTES = 8 << 20
"""The maximum number of bytes that wait to be hashed (and one block, however large)."""


class ImageHash:
    """Hashes the transferred bytes of an image (raw, VDI or qcow2) with the algorithm that Glance used. Does nothing if
    Glance states no hash, or one with an unknown algorithm. Not thread-safe."""

    def __init__(self, image: ImageFacts) -> None:
        self._image = image
        self._hasher = None
        if image.hash_value:
            with suppress(ValueError):
                found = hashlib.new((image.hash_algo or "").lower(), usedforsecurity=False)
                # Algorithms without a fixed length (shake_128) return 0.
                self._hasher = found if found.digest_size else None

    def update(self, block: Buffer) -> None:
        if self._hasher is not None:
            self._hasher.update(block)

    def compare(self) -> SourceHash:
        """Return Glance's hash, unverified if absent or of an unknown algorithm. Raises DataCorrupt on a mismatch."""
        image = self._image
        if image.hash_value is None or self._hasher is None:
            return SourceHash(image.hash_algo, image.hash_value, verified=False)
        found = self._hasher.hexdigest()
        if found != image.hash_value.lower():
            raise DataCorrupt(
                f"image {image.id}: {image.hash_algo} of the bytes read is {found[:16]}..., Glance says"
                f" {image.hash_value[:16]}...; the image changed or was damaged in transit"
            )
        return SourceHash(image.hash_algo, image.hash_value, verified=True)


class _Hash(Protocol):
    def update(self, block: Buffer, /) -> None: ...


class HashThread:
    """Hashes blocks in a thread of its own, in order: SHA-512 is slower than everything else in the thread that
    transfers the bytes. The hash is complete when the `with` block was left without an error."""

    def __init__(self, hashes: _Hash) -> None:
        self._hashes = hashes
        self._blocks: SimpleQueue[Buffer | None] = SimpleQueue()
        self._changed = threading.Condition()
        self._waiting_bytes = 0
        self._failure: BaseException | None = None
        self._thread = threading.Thread(target=self._hash_queued_blocks, name="image-hash", daemon=True)

    def __enter__(self) -> HashThread:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._blocks.put(None)
        self._thread.join()
        if error is None and self._failure is not None:
            raise self._failure

    def through[AnyBuffer: (bytes, Buffer)](self, blocks: Iterable[AnyBuffer]) -> Iterator[AnyBuffer]:
        """Yield the same blocks, and hash each of them."""
        for block in blocks:
            self.update(block)
            yield block

    def update(self, block: Buffer) -> None:
        """Queue `block` for hashing; the caller must not change it afterwards. Blocks while the queue is full."""
        with self._changed:
            while self._waiting_bytes >= MAX_HASH_QUEUE_BYTES:
                self._changed.wait()
            self._waiting_bytes += len(block)
        self._blocks.put(block)

    def _hash_queued_blocks(self) -> None:
        while (block := self._blocks.get()) is not None:
            try:
                if self._failure is None:
                    self._hashes.update(block)
            # The error must reach the caller's thread, which must not wait forever for space in the queue.
            except BaseException as error:  # noqa: BLE001
                self._failure = error
            length = len(block)
            del block  # free it before waiting for the next one
            with self._changed:
                self._waiting_bytes -= length
                self._changed.notify_all()


# Cinder writes VDI images as QEMU's block/vdi.c does, without compression: a header, a map with one number for each MiB
# of the disk, then the MiBs that are not all zeros, in the order of writing (docs/adr/0008-vdi-for-backups.md).

VDI_HEADER_BYTES = 512
VDI_BLOCK_BYTES = 1 << 20
VDI_SIGNATURE = 0xBEDA107F
VDI_VERSION = 0x0001_0001
UNALLOCATED, DISCARDED = 0xFFFF_FFFF, 0xFFFF_FFFE
"""Values in the map; both mean zeros."""

VDI_HEADER = struct.Struct("<64sIIIII256sIIIIIIIQIIII16s16s16s16s")
_DYNAMIC, _STATIC = 1, 2
_NO_UUID = bytes(16)


def decode_vdi(blocks: Iterable[Buffer], image_bytes: int, size_bytes: int) -> Iterator[DataExtent]:
    """Yield the extents of a volume of `size_bytes`, as slices of the `blocks` of a VDI image of `image_bytes`.

    The blocks are read to their end, and must not change while in use. Raises DataCorrupt (ImageSizeMismatch right
    after the header; ImageCorrupt) and Unsupported (ImageUnsupported, also for data that is not in the order of the
    volume, in which `qemu-img convert` writes it). Memory: a few copies of the map, with 4 bytes per MiB of the volume.
    """
    stream = _require_length(blocks, image_bytes)
    buffer = _read_until(stream, bytearray(), VDI_HEADER_BYTES)
    map_offset, data_offset, block_count = _parse_vdi_header(buffer, image_bytes, size_bytes)
    map_end = map_offset + block_count * 4
    buffer = _read_until(stream, buffer, map_end)
    table = memoryview(buffer)[map_offset:map_end]
    numbers, offsets = _read_map(table, data_offset, image_bytes)
    if not bool(np.all(offsets[1:] > offsets[:-1])):
        raise _unsupported_error("its data in a different order than the volume")
    mibs = zip(numbers.tolist(), offsets.tolist(), strict=True)
    yield from _vdi_extents(chain((buffer,), stream), mibs, size_bytes)


def _require_length(blocks: Iterable[Buffer], total_bytes: int) -> Iterator[Buffer]:
    received = 0
    for block in blocks:
        received += len(block)
        if received > total_bytes:
            raise _corrupt_error(f"it has more than the expected {total_bytes} bytes")
        if len(block):
            yield block
    if received < total_bytes:
        error = _corrupt_error(f"it ended after {received} of {total_bytes} bytes")
        raise ImageEndedEarly(error.message, reason=error.reason)


def _read_until(blocks: Iterator[Buffer], buffer: bytearray, length: int) -> bytearray:
    while len(buffer) < length and (block := next(blocks, None)) is not None:
        buffer += block
    return buffer


def _vdi_extents(blocks: Iterable[Buffer], mibs: Iterator[tuple[int, int]], size_bytes: int) -> Iterator[DataExtent]:
    """Yield the extents in a VDI stream. `mibs` has each MiB's number in the volume and image offset, ascending."""
    sentinel = 0, sys.maxsize
    number, start = next(mibs, sentinel)
    position = 0
    for block in blocks:
        rest = memoryview(block)
        while start < position + len(rest):
            skipped = max(0, start - position)
            piece = rest[skipped : start + VDI_BLOCK_BYTES - position]
            offset = number * VDI_BLOCK_BYTES + position + skipped - start
            # The image contains the last block completely, even when the disk ends within it.
            if kept := piece[: max(0, size_bytes - offset)]:
                yield DataExtent(offset, kept)
            rest, position = rest[skipped + len(piece) :], position + skipped + len(piece)
            if position < start + VDI_BLOCK_BYTES:
                break
            number, start = next(mibs, sentinel)
        position += len(rest)


def _parse_vdi_header(head: Buffer, image_bytes: int, size_bytes: int) -> tuple[int, int, int]:
    """Return the map offset, data offset and block count, validated against the sizes of image and volume."""
    if len(head) < VDI_HEADER.size:
        raise _corrupt_error("its header is cut off")
    fields = VDI_HEADER.unpack_from(head)
    _, signature, version, _, kind, _, _, map_offset, data_offset = fields[:9]
    _, _, _, sector_bytes, _, disk_bytes, block_bytes, extra_bytes, block_count, _ = fields[9:19]
    _, _, link, parent = fields[19:]
    if signature != VDI_SIGNATURE:
        raise _corrupt_error("it does not start with a VDI header")
    if version != VDI_VERSION:
        raise _unsupported_error(f"version {version:#x}")
    if disk_bytes != size_bytes:
        raise DataCorrupt(
            f"the image unpacks to {disk_bytes} bytes, its volume has {size_bytes}. The volume probably "
            "holds a disk image (qcow2, vmdk, ...) as its content, and Cinder has unpacked it while it "
            "uploaded: the image is not the volume, and is not backed up",
            reason="ImageSizeMismatch",
        )
    if kind not in (_DYNAMIC, _STATIC):
        raise _unsupported_error(f"type {kind}")
    if link != _NO_UUID or parent != _NO_UUID:
        raise _unsupported_error("a parent image")
    if (block_bytes, extra_bytes, sector_bytes) != (VDI_BLOCK_BYTES, 0, 512):
        raise _unsupported_error(f"blocks of {block_bytes} and {extra_bytes} bytes, sectors of {sector_bytes}")
    if block_count != -(-size_bytes // VDI_BLOCK_BYTES):
        raise _corrupt_error(f"it has {block_count} blocks for {size_bytes} bytes")
    if not VDI_HEADER_BYTES <= map_offset <= data_offset - block_count * 4 or data_offset > image_bytes:
        raise _corrupt_error(f"its map at {map_offset} and its data at {data_offset} overlap or exceed the image")
    return map_offset, data_offset, block_count


Numbers = np.ndarray[tuple[int], np.dtype[np.int64]]


def _read_map(table: Buffer, data_offset: int, image_bytes: int) -> tuple[Numbers, Numbers]:
    """Return the ascending numbers of the blocks that have data, and their distinct offsets in the image."""
    entries = np.frombuffer(table, dtype="<u4").astype(np.int64)
    numbers = np.flatnonzero(entries < DISCARDED)
    positions = entries[numbers]
    stored_blocks = (image_bytes - data_offset) // VDI_BLOCK_BYTES
    if len(positions) and (positions.max() >= stored_blocks or len(np.unique(positions)) != len(positions)):
        raise _corrupt_error("its map names a block twice, or one that does not exist")
    return numbers, data_offset + positions * VDI_BLOCK_BYTES


def _corrupt_error(message: str) -> DataCorrupt:
    return DataCorrupt(f"vdi: {message}; the image is damaged", reason="ImageCorrupt")


def _unsupported_error(feature: str) -> Unsupported:
    return Unsupported(
        f"vdi: the image has {feature}, which is not supported; use `transport: Raw`", reason="ImageUnsupported"
    )


TRANSPORTS = {"raw": "Raw", "vdi": "Vdi"}
"""The transport by the image's disk_format in Glance."""


class ImageSource:
    def __init__(self, glance: ImageData, image: ImageFacts, size_bytes: int) -> None:
        """Check that the image is active, in format raw or vdi, and (raw) has exactly the size of the volume. Raises
        Unavailable, SourceGone, Forbidden, Unsupported, DataCorrupt (ImageSizeMismatch)."""
        _require_active(image)
        self._glance = glance
        self._image = image
        self._size_bytes = size_bytes
        self.hash = ImageHash(image)
        """Call its `compare` after the `with` block of `extents`."""
        self._image_bytes = _validate_image_size(image, size_bytes)
        self.transport = TRANSPORTS[image.disk_format]

    @contextmanager
    def extents(self, block_bytes: int) -> Iterator[Iterator[DataExtent]]:
        """Yield the extents of the volume, in order; those of a raw image are blocks of `block_bytes`. Call it once.

        Exhausting them reads the image to its end. Raises DataCorrupt when the image is longer or shorter than
        expected, belongs to another volume (ImageSizeMismatch, before the first extent) or is damaged (ImageCorrupt);
        Unsupported (ImageUnsupported); and what Glance raises.
        """
        with (
            self._glance.download(self._image.id, self._image_bytes, block_bytes) as blocks,
            HashThread(self.hash) as hasher,
        ):
            sent = hasher.through(blocks)
            if self.transport == "Vdi":
                yield decode_vdi(sent, self._image_bytes, self._size_bytes)
            else:
                yield raw_extents(sent, self._size_bytes)


def _validate_image_size(image: ImageFacts, size_bytes: int) -> int:
    if image.disk_format not in TRANSPORTS:
        raise Unsupported(f"image {image.id} is {image.disk_format or 'of no format'}, neither raw nor vdi")
    if image.size_bytes is None:
        raise DataCorrupt(f"image {image.id} is active and Glance does not report its size")
    if image.disk_format == "raw" and image.size_bytes != size_bytes:
        raise DataCorrupt(
            f"image {image.id} has {image.size_bytes} bytes, its volume {size_bytes}. The volume "
            "probably holds a disk image (qcow2, vmdk, ...) as its content, and Cinder has unpacked "
            "it while it uploaded: the image is not the volume, and is not backed up",
            reason="ImageSizeMismatch",
        )
    return image.size_bytes


def _require_active(image: ImageFacts) -> None:
    if image.status in ("deleted", "pending_delete", "killed"):
        raise SourceGone(f"image {image.id} is {image.status}")
    if image.status == "deactivated":
        raise Forbidden(f"image {image.id} is deactivated; an administrator can reactivate it")
    if image.status != "active":
        raise Unavailable(f"image {image.id} is {image.status}, not active yet")
