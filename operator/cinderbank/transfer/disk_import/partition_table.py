"""Parses the GPT or MBR of a disk (UEFI specification, chapter 5). Any bytes are valid input."""

import re
import struct
import zlib
from dataclasses import dataclass
from typing import Literal, NamedTuple
from uuid import UUID

from cinderbank.transfer.disk_import.image_formats import ReadAt

DEFAULT_SECTOR_BYTES = 512
_SECTOR_SIZES = (DEFAULT_SECTOR_BYTES, 4096, 2048, 1024)

_MBR_ENTRY = struct.Struct("<B3xB3xII")
"""Boot flag, type, first sector and number of sectors."""
_MBR_PROTECTIVE, _MBR_EFI = 0xEE, 0xEF
_ANY_SIZE_SECTORS = 0xFFFF_FFFF
"""The size in a protective MBR of a disk that is too large for it. Windows writes it on every disk."""
_FILE_SYSTEM = re.compile(rb"[\xeb\xe9](?:..(?:NTFS    |EXFAT   |-FVE-FS-)|.{53}FAT1[26]|.{81}FAT32)", re.DOTALL)
"""These boot sectors have the signature of an MBR, and code or text in place of its entries."""

_GPT_SIGNATURE = b"EFI PART"
_GPT_HEADER = struct.Struct("<12xII4xQQ8xQ16xQIII")
_GPT_ENTRY = struct.Struct("<16s24xQ")
"""Type and last sector."""
_GPT_EFI = UUID("c12a7328-f81f-11d2-ba4b-00a0c93ec93b").bytes_le
_MAX_ENTRIES_BYTES = 1 << 20


@dataclass(frozen=True, slots=True)
class PartitionTable:
    kind: Literal["GPT", "MBR"]
    sector_bytes: int
    disk_bytes: int = 0
    """The smallest disk that holds all that the table describes, including the backup GPT."""
    partitions_end: int | None = None
    """The offset after the last partition, if the entries could be read."""
    has_efi_partition: bool = False
    is_damaged: bool = False
    lacks_backup_gpt: bool = False
    """True if the sector of the backup GPT could be read, but holds no valid header."""


class _GptHeader(NamedTuple):
    header_bytes: int
    checksum: int
    own_sector: int
    backup_sector: int
    last_usable_sector: int
    entries_sector: int
    entries: int
    entry_bytes: int
    entries_checksum: int


def read_partition_table(read: ReadAt, sector_bytes: int = DEFAULT_SECTOR_BYTES) -> PartitionTable | None:
    """Return the GPT or MBR, or None. An MBR counts in `sector_bytes`; a GPT's position reveals its sector size."""
    first = read(0, DEFAULT_SECTOR_BYTES)
    partitions = _mbr_partitions(first)
    types = {kind for kind, _ in partitions}
    # Like Linux, ignore a GPT that is left over from before an MBR or a file system was written.
    if _MBR_PROTECTIVE not in types:
        if _FILE_SYSTEM.match(first):
            return None
        if partitions:
            end = max(end for _, end in partitions) * sector_bytes
            return PartitionTable("MBR", sector_bytes, end, end, _MBR_EFI in types)
    sectors = {size: read(size, size) for size in (sector_bytes, *_SECTOR_SIZES)}
    for size, sector in sectors.items():
        if (header := _parse_gpt_header(sector)) and header.own_sector == 1:
            return _read_gpt(read, header, size)
    signed = [size for size, sector in sectors.items() if sector.startswith(_GPT_SIGNATURE)]
    if signed or partitions:
        # Without a valid GPT header, only the protective MBR says how large the disk is.
        sector_bytes = signed[0] if signed else sector_bytes
        sectors_needed = max((end for _, end in partitions if end < _ANY_SIZE_SECTORS), default=0)
        return PartitionTable("GPT", sector_bytes, sectors_needed * sector_bytes, is_damaged=True)
    return None


def size_by_backup_gpt(read: ReadAt, size_bytes: int) -> int:
    """Return the size of the disk according to the backup GPT in the last sector, or 0 if there is none."""
    for size in _SECTOR_SIZES:
        if size <= size_bytes and (header := _parse_gpt_header(read(size_bytes - size, size))):
            return (header.own_sector + 1) * size
    return 0


def _mbr_partitions(sector: bytes) -> list[tuple[int, int]]:
    """Return the type and end sector of each primary partition. Logical partitions lie within one of them."""
    if sector[510:] != b"\x55\xaa":
        return []
    entries = list(_MBR_ENTRY.iter_unpack(sector[446:510]))
    if any(flag not in (0, 0x80) for flag, *_ in entries):
        return []
    return [(kind, start + count) for _, kind, start, count in entries if count]


def _parse_gpt_header(sector: bytes) -> _GptHeader | None:
    if len(sector) < _GPT_HEADER.size or not sector.startswith(_GPT_SIGNATURE):
        return None
    header = _GptHeader(*_GPT_HEADER.unpack_from(sector))
    checksum = zlib.crc32(sector[:16] + bytes(4) + sector[20 : header.header_bytes])
    return header if header.header_bytes >= _GPT_HEADER.size and checksum == header.checksum else None


def _read_gpt(read: ReadAt, header: _GptHeader, sector_bytes: int) -> PartitionTable:
    disk_bytes = (max(header.backup_sector, header.last_usable_sector) + 1) * sector_bytes
    length = header.entries * header.entry_bytes
    if header.entry_bytes < _GPT_ENTRY.size or length > _MAX_ENTRIES_BYTES:
        return PartitionTable("GPT", sector_bytes, disk_bytes, is_damaged=True)
    data = read(header.entries_sector * sector_bytes, length)
    if len(data) < length:
        return PartitionTable("GPT", sector_bytes, disk_bytes)
    if zlib.crc32(data) != header.entries_checksum:
        return PartitionTable("GPT", sector_bytes, disk_bytes, is_damaged=True)
    entries = [_GPT_ENTRY.unpack_from(data, offset) for offset in range(0, length, header.entry_bytes)]
    end = max((last + 1 for kind, last in entries if any(kind)), default=0) * sector_bytes
    backup = read(header.backup_sector * sector_bytes, sector_bytes)
    return PartitionTable(
        "GPT",
        sector_bytes,
        max(disk_bytes, end),
        end,
        has_efi_partition=any(kind == _GPT_EFI for kind, _ in entries),
        lacks_backup_gpt=len(backup) == sector_bytes and not _parse_gpt_header(backup),
    )
