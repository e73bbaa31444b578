"""Tells a disk that its back end has made larger than Cinder says from a disk that is not the volume.

Some arrays round sizes up: on Dell PowerMax 1 GiB is 547 cylinders, which is 1.6 MiB more. A server uses all of that, for
the second copy of a GPT or for the end of a file system. So a backup has the whole disk, even if the rest is zeros, and is
restored into a volume of the next GiB.
"""

from __future__ import annotations

from cinderbank.facts import CONVERTED, GIB, MIB, ImageFacts
from cinderbank.runs.qcow2_layout import SECTOR_BYTES

MOST_EXTRA_BYTES = 64 * MIB
"""For rounding, and for the header of an encryption (LUKS1 has 2 MiB, LUKS2 16 MiB). It is small, because only its size
shows that an image has the disk which Cinder found inside of a volume, and not the volume."""


def is_disk_of(volume_bytes: int, disk_bytes: int, most_extra_bytes: int = MOST_EXTRA_BYTES) -> bool:
    """True if a volume that has `volume_bytes` in Cinder may be a disk of `disk_bytes`."""
    extra_bytes = disk_bytes - volume_bytes
    return 0 <= extra_bytes <= most_extra_bytes and extra_bytes % SECTOR_BYTES == 0


def in_cinder_bytes(disk_bytes: int) -> int:
    """The size that Cinder states for such a disk."""
    return disk_bytes - disk_bytes % GIB


def disk_in(image: ImageFacts) -> int | None:
    """The size of the disk in an image. None until it is active, and for a converted one if Glance did not determine it."""
    if image.status != "active":
        return None
    return (image.virtual_size_bytes or None) if image.disk_format in CONVERTED else image.size_bytes
