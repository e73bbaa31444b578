"""Detects volumes whose own content looks like a disk image to programs that guess formats.

Cinder calls qemu-img, which guesses: a volume that contains a qcow2 file is unpacked while it is uploaded as VDI, and
one that looks like LUKS cannot be uploaded that way at all. docs/transport.md has the measurements. The inspectors
of oslo.utils, which Cinder and Glance use, detect the format.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from cinderbank.transfer.image_reader import DataExtent

INSPECTED_BYTES = 64 << 10
"""Enough to detect every format: the last signature is that of ISO 9660, at 32 KiB."""

RAW_FORMATS = frozenset({"raw", "gpt", "iso"})
"""Formats that Cinder and Glance treat as raw: nearly every volume has a partition table."""


def capture_first_bytes(extents: Iterable[DataExtent], first: bytearray) -> Iterator[DataExtent]:
    """Yield the same extents of a volume, and copy its first 64 KiB into `first`."""
    for extent in extents:
        if extent.offset < INSPECTED_BYTES:
            first += bytes(extent.offset - len(first))
            first += memoryview(extent.data)[: INSPECTED_BYTES - extent.offset]
        yield extent


def detect_format(first: bytes | bytearray) -> str | None:
    """Return the oslo.utils name of the image format that a volume's `first` bytes suggest, or None. Never raises."""
    # Imported here because a restore does not need it.
    from oslo_utils.imageutils import format_inspector

    padded = bytes(first).ljust(INSPECTED_BYTES, b"\0")
    for name, inspector_class in format_inspector.ALL_FORMATS.items():
        if name in RAW_FORMATS:
            continue
        inspector = inspector_class()
        # The header decides, even when the rest is invalid, as for qemu-img. Hostile bytes may make a third-party
        # parser raise anything.
        with suppress(Exception):
            inspector.eat_chunk(padded)
        with suppress(Exception):
            if inspector.format_match:
                return str(name)
    return None
