"""Decides whether a disk that is larger than Cinder reports is still the volume, rounded up by its back end.

Some arrays round sizes up: on Dell PowerMax 1 GiB is 547 cylinders, which is 1.6 MiB more. A server uses all of that, for
the second copy of a GPT or for the end of a file system. So a backup has the whole disk, even if the rest is zeros, and is
restored into a volume of the next GiB.
"""

from cinderbank.facts import CONVERTED_FORMATS, GIB, MIB, ImageFacts
from cinderbank.runs.qcow2_layout import SECTOR_BYTES

MAX_EXTRA_DISK_BYTES = 64 * MIB
"""Allows for rounding and for an encryption header (LUKS1 has 2 MiB, LUKS2 16 MiB). It is small, because only the size
reveals that Cinder has unpacked a disk image from inside the volume instead of copying the volume."""


def is_plausible_size(volume_bytes: int, disk_bytes: int, max_extra_bytes: int = MAX_EXTRA_DISK_BYTES) -> bool:
    """Return True if a volume that has `volume_bytes` in Cinder may be a disk of `disk_bytes`."""
    extra_bytes = disk_bytes - volume_bytes
    return 0 <= extra_bytes <= max_extra_bytes and extra_bytes % SECTOR_BYTES == 0


def cinder_size_bytes(disk_bytes: int) -> int:
    """Return the size that Cinder reports for a disk of this size: rounded down to whole GiB."""
    return disk_bytes - disk_bytes % GIB


def image_disk_bytes(image: ImageFacts) -> int | None:
    """Return the size of the disk in an image, or None if the image is not active or Glance did not determine it."""
    if image.status != "active":
        return None
    return (image.virtual_size_bytes or None) if image.disk_format in CONVERTED_FORMATS else image.size_bytes
