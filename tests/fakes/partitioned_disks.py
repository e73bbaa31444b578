"""Small disks with a partition table. tests/contract/files/test_partition_table.py uses tables that sfdisk writes."""

import struct
import zlib
from uuid import UUID

DISK_BYTES = 256 << 10
LINUX = UUID("0fc63daf-8483-4772-8e79-3d69d8477de4")
EFI = UUID("c12a7328-f81f-11d2-ba4b-00a0c93ec93b")


def overwritten(disk, offset, data):
    return disk[:offset] + data + disk[offset + len(data) :]


def mbr_disk(kind=0x83):
    entry = struct.pack("<4xB3xII", kind, 1, DISK_BYTES // 512 - 1)
    return overwritten(bytes(DISK_BYTES), 446, entry.ljust(64, b"\0") + b"\x55\xaa")


def gpt_disk(kind=LINUX, sector_bytes=512):
    """One partition fills the disk. The entries take one sector."""
    last = DISK_BYTES // sector_bytes - 1
    entries = struct.pack("<16s16xQQ", kind.bytes_le, 3, last - 2).ljust(512, b"\0")

    def header(own, other, entries_sector):
        fields = (b"EFI PART", 1 << 16, 92, own, other, 3, last - 2, entries_sector, 4, 128, zlib.crc32(entries))
        return with_checksum(struct.pack("<8sII8x4Q16xQ3I", *fields))

    disk = mbr_disk(0xEE)
    for sector, data in {1: header(1, last, 2), 2: entries, last - 1: entries, last: header(last, 1, last - 1)}.items():
        disk = overwritten(disk, sector * sector_bytes, data)
    return disk


def with_checksum(header):
    return overwritten(header, 16, struct.pack("<I", zlib.crc32(overwritten(header, 16, bytes(4)))))
