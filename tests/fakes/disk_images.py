"""Creates and reads VDI and qcow2 images."""

import struct
from collections.abc import Iterable, Iterator, Mapping

import numpy as np

from cinderbank.bank.format.index import allocation_map
from cinderbank.transfer.image_reader import (
    DISCARDED,
    UNALLOCATED,
    VDI_BLOCK_BYTES,
    VDI_SIGNATURE,
    VDI_VERSION,
    DataExtent,
)
from cinderbank.transfer.image_writer import Qcow2Layout

MIB = VDI_BLOCK_BYTES
VDI_FIELDS = {
    "signature": (64, "I"),
    "version": (68, "I"),
    "kind": (76, "I"),
    "map_offset": (340, "I"),
    "data_offset": (344, "I"),
    "sector_bytes": (360, "I"),
    "disk_bytes": (368, "Q"),
    "block_bytes": (376, "I"),
    "extra_bytes": (380, "I"),
    "block_count": (384, "I"),
    "link": (424, "Q"),
    "parent": (440, "Q"),
}
"""The offset of each field, from VDIHeader in QEMU's block/vdi.c."""


def vdi_of(size_bytes: int, mibs: Mapping[int, bytes], **wrong: int) -> bytes:
    """An image of a disk that holds these MiBs, which lie in the image in this order. `wrong` sets
    VDI_FIELDS."""
    count = -(-size_bytes // MIB)
    numbers = np.full(count, UNALLOCATED, "<u4")
    numbers[-1] = DISCARDED
    numbers[list(mibs)] = range(len(mibs))
    table = numbers.tobytes()
    table += bytes(-len(table) % 512)
    fields: dict[str, int] = {
        "signature": VDI_SIGNATURE, "version": VDI_VERSION, "kind": 1, "map_offset": 512,
        "data_offset": 512 + len(table), "sector_bytes": 512, "disk_bytes": size_bytes,
        "block_bytes": MIB, "extra_bytes": 0, "block_count": count, "link": 0, "parent": 0,
    }  # fmt: skip
    head = bytearray(512)
    for name, value in {**fields, **wrong}.items():
        offset, form = VDI_FIELDS[name]
        struct.pack_into(f"<{form}", head, offset, value)
    return b"".join([head, table, *(data.ljust(MIB, b"\0") for data in mibs.values())])


def vdi_with(content: bytes) -> bytes:
    """The image that Cinder makes of a volume."""
    mibs = dict(enumerate(cut(content, MIB)))
    return vdi_of(len(content), {number: data for number, data in mibs.items() if any(data)})


def qcow2_with(content: bytes, chunk_bytes: int) -> bytes:
    """The image that a restore sends of a volume."""
    chunks = list(cut(content, chunk_bytes))
    maps = [allocation_map(chunk.ljust(chunk_bytes, b"\0")) for chunk in chunks]
    made = Qcow2Layout(len(content), chunk_bytes, np.array(maps, np.uint64))
    data = [chunk[a:b] for index, chunk in enumerate(chunks) for a, b in made.runs(index)]
    return b"".join([*made.metadata(), *data, bytes(made.padding_bytes)])


def clusters_in(qcow2: bytes) -> Iterator[tuple[int, bytes]]:
    """Offset and data of each allocated cluster, by the image's tables alone. Optional features are not supported."""
    offset_bits = 0x00FF_FFFF_FFFF_FE00
    cluster_bits, size = struct.unpack_from(">IQ", qcow2, 20)
    l1_entries, l1_offset = struct.unpack_from(">IQ", qcow2, 36)
    cluster = 1 << cluster_bits
    for number, table in enumerate(struct.unpack_from(f">{l1_entries}Q", qcow2, l1_offset)):
        entries = struct.unpack_from(f">{cluster // 8}Q", qcow2, table & offset_bits) if table else ()
        for index, entry in enumerate(entries, number * cluster // 8):
            if entry:
                at, host = index * cluster, entry & offset_bits
                assert at < size and host + cluster <= len(qcow2), "a cluster lies behind an end"
                yield at, qcow2[host : host + min(cluster, size - at)]


def volume_in(qcow2: bytes) -> bytes:
    volume = bytearray(*struct.unpack_from(">Q", qcow2, 24))
    for at, data in clusters_in(qcow2):
        volume[at : at + len(data)] = data
    return bytes(volume)


def cut(body: bytes | bytearray, block_bytes: int) -> Iterator[bytes]:
    """The body in blocks of so many bytes."""
    for start in range(0, len(body), block_bytes):
        yield bytes(body[start : start + block_bytes])


def joined(extents: Iterable[DataExtent], size_bytes: int) -> bytes:
    """The volume; fails when extents go back, are empty, overlap or leave the volume."""
    volume, at = bytearray(size_bytes), 0
    for extent in extents:
        assert extent.offset >= at
        assert len(extent.data)
        volume[extent.offset : extent.offset + len(extent.data)] = extent.data
        at = extent.offset + len(extent.data)
        assert at <= size_bytes
    return bytes(volume)
