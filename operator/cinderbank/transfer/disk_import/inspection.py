"""Decides from the size and content of an input whether it is a whole disk."""

from typing import NamedTuple

from cinderbank.errors import InvalidSpec
from cinderbank.transfer.disk_import.descriptions import decode_if_text, description_kind
from cinderbank.transfer.disk_import.image_formats import HEAD_BYTES, RAW, ReadAt
from cinderbank.transfer.disk_import.partition_table import (
    DEFAULT_SECTOR_BYTES,
    PartitionTable,
    read_partition_table,
    size_by_backup_gpt,
)

MAX_DISK_BYTES = 1 << 50
_ISO_SIGNATURE_OFFSET = 32769
_USE_WHOLE_DISK = (
    "Copy the whole disk again, or join its parts; for a split VMDK, run `qemu-img convert -O raw` on the descriptor"
    " that the virtual machine currently uses"
)


class DiskInspection(NamedTuple):
    warnings: tuple[str, ...]
    may_need_uefi: bool
    is_incomplete: bool = False
    """True if a partition may lie outside the input, and the user has not accepted that."""


def inspect_disk(
    name: str,
    size_bytes: int,
    read: ReadAt,
    sector_bytes: int,
    *,
    stated_format: str | None,
    allows_incomplete: bool = False,
) -> DiskInspection:
    """Return warnings about a disk, and whether it may need UEFI. Raises InvalidSpec if it is empty or too large, or if
    an intact GPT proves that the disk is incomplete, and no option lets it be stored (ImageIncomplete)."""
    if not size_bytes:
        raise InvalidSpec(f"{name} is empty; there is nothing to import")
    if size_bytes > MAX_DISK_BYTES:
        raise InvalidSpec(
            f"the disk in {name} has {size_bytes} bytes, and the limit is {MAX_DISK_BYTES >> 40}TiB; shrink the disk"
        )
    head, table = read(0, HEAD_BYTES), read_partition_table(read, sector_bytes)
    warnings = []
    is_incomplete = False
    if table is None:
        if (disk_bytes := size_by_backup_gpt(read, size_bytes)) > size_bytes:
            is_incomplete = not allows_incomplete
            warnings.append(
                f"{name} has {size_bytes} bytes, but ends with the backup GPT of a disk of {disk_bytes} bytes, so it may"
                f" be only the last part. {_USE_WHOLE_DISK}"
            )
        # Unlike most text files, a disk consists of whole sectors.
        if (kind := description_kind(head)) or (size_bytes % DEFAULT_SECTOR_BYTES and _is_text_document(head)):
            warnings.append(f"{name} looks like {kind or 'a text file'}, not like a disk. Check the file name")
    elif table.disk_bytes > size_bytes:
        problem = _too_short_message(name, size_bytes, table)
        # An MBR has no checksum, and may be left over from an earlier use of the disk, so it never prevents a backup.
        is_proven = table.kind == "GPT" and not table.is_damaged
        is_accepted = allows_incomplete or (is_proven and stated_format == RAW)
        if is_proven and stated_format is None and not is_accepted:
            message = f"{problem}. With --allow-incomplete or --format raw its bytes are imported as they are"
            raise InvalidSpec(message, reason="ImageIncomplete")
        is_incomplete = not is_accepted and not _has_all_partitions(table, size_bytes)
        warnings.append(problem)
    elif table.is_damaged:
        warnings.append(
            f"the GPT partition table of {name} is missing or has a wrong checksum, so the disk may be damaged or"
            " incomplete. Check the disk with `sgdisk --verify`"
        )
    elif table.lacks_backup_gpt:
        warnings.append(
            f"the backup GPT at the end of {name} is missing, so the disk may have been copied or converted only in part."
            " Compare it with its source"
        )
    if (sector_bytes := table.sector_bytes if table else sector_bytes) != DEFAULT_SECTOR_BYTES:
        warnings.append(
            f"{name} has {sector_bytes}-byte sectors. A volume has 512-byte sectors by default, with which a server finds"
            f" no partitions on this disk. Restore it to a volume type with {sector_bytes}-byte sectors, or convert its"
            " partition table"
        )
    is_hybrid_iso = head.startswith(b"CD001", _ISO_SIGNATURE_OFFSET)  # boots with either firmware
    may_need_uefi = table is not None and table.has_efi_partition and not is_hybrid_iso
    return DiskInspection(tuple(warnings), may_need_uefi, is_incomplete)


def _has_all_partitions(table: PartitionTable, size_bytes: int) -> bool:
    return table.partitions_end is not None and table.partitions_end <= size_bytes


def _is_text_document(head: bytes) -> bool:
    text = decode_if_text(head).strip()
    return "\ufffd" not in text and ("\n" in text or text.startswith(("<", "{")))


def _too_short_message(name: str, size_bytes: int, table: PartitionTable) -> str:
    sizes = f"{name} has {size_bytes} bytes, but its {table.kind} partition table needs {table.disk_bytes} bytes"
    if _has_all_partitions(table, size_bytes):
        return (
            f"{sizes}. Its partitions are complete, but the backup GPT is cut off. Extend the disk to that size, and"
            " repair it with `sgdisk -e`"
        )
    return f"{sizes}, so it seems to be only a part of a disk. {_USE_WHOLE_DISK}"
