"""Finds the truncations of a container image that neither `qemu-img check` nor `qemu-img map` shows, because qemu
rounds the length of a file up to a whole sector, and reads zeros beyond its end."""

import struct
import zlib

import zstandard

from cinderbank.transfer.disk_import.image_formats import ReadAt

_SECTOR_BYTES = 512

_QCOW2_HEADER = struct.Struct(">4xI12xI12xIQ24xQ")
"""Version, cluster bits, entries and offset of the L1 table, and the incompatible features of version 3."""
_ZSTD, _EXTENDED_L2 = 1 << 3, 1 << 4
_TABLE_OFFSET = (1 << 56) - _SECTOR_BYTES
_COMPRESSED = 1 << 62


def is_truncated(disk_format: str, read: ReadAt, file_bytes: int) -> bool:
    """Detect a truncated VHDX or qcow2. It must have passed `qemu-img check`, which limits the sizes in its header."""
    if disk_format == "vhdx":  # it consists of whole MiB, and qemu notices a missing sector
        return file_bytes % _SECTOR_BYTES != 0
    return disk_format == "qcow2" and _is_qcow2_truncated(read, file_bytes)


def _is_qcow2_truncated(read: ReadAt, file_bytes: int) -> bool:
    """Return True if a table or a compressed cluster is cut off. qemu misses the latter: its map has no offsets for
    compressed clusters, and the zeros that it reads beyond the end are valid input for a decompressor."""
    header = read(0, _QCOW2_HEADER.size).ljust(_QCOW2_HEADER.size, b"\0")
    version, cluster_bits, l1_entries, l1_at, features = _QCOW2_HEADER.unpack(header)
    features = features if version >= 3 else 0
    cluster_bytes, offset_bits = 1 << cluster_bits, 62 - (cluster_bits - 8)
    if len(l1 := read(l1_at, 8 * l1_entries)) < 8 * l1_entries:
        return True
    for l2_at in filter(None, (entry & _TABLE_OFFSET for (entry,) in struct.iter_unpack(">Q", l1))):
        if len(l2 := read(l2_at, cluster_bytes)) < cluster_bytes:
            return True
        for (entry,) in struct.iter_unpack(">Q8x" if features & _EXTENDED_L2 else ">Q", l2):
            if not entry & _COMPRESSED:
                continue
            more_sectors, start = divmod(entry % _COMPRESSED, 1 << offset_bits)
            end = (start // _SECTOR_BYTES + 1 + more_sectors) * _SECTOR_BYTES
            # An intact file may end within the last sector, so only the content can tell.
            if end > file_bytes and not _inflates_to(
                read(start, end - start), cluster_bytes, is_zstd=features & _ZSTD != 0
            ):
                return True
    return False


def _inflates_to(compressed: bytes, length: int, *, is_zstd: bool) -> bool:
    try:
        if is_zstd:
            return len(zstandard.ZstdDecompressor().stream_reader(compressed).read(length)) == length
        return len(zlib.decompressobj(-zlib.MAX_WBITS).decompress(compressed, length)) == length
    except zlib.error, zstandard.ZstdError:
        return False
