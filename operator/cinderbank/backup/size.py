"""Determines the size of a backup, which may exceed that of its snapshot in Cinder (runs/transport/disk_size.py).

The temporary volume shows the size if its back end rounds to whole GiB and reports that, as Dell PowerFlex does. A raw
image shows a slightly larger disk or an encryption header. Only the job sees the size of a device, and records it in
the manifest. The extension of the temporary volume (image_proof.py) does not belong to the backup.
"""

import zlib
from collections.abc import Iterable, Sequence
from dataclasses import replace

from cinderbank.backup.steps import BackupMemory, BackupObserved
from cinderbank.facts import CONVERTED_FORMATS, GIB, ImageFacts
from cinderbank.runs import intents
from cinderbank.runs.rules import UNUSABLE_VOLUME, first_usable
from cinderbank.runs.state import Memory, required
from cinderbank.runs.transport.disk_size import cinder_size_bytes, image_disk_bytes, is_plausible_size

MAX_EXTENSION_GIB = 4
"""Each GiB needs quota, and Cinder reads it."""


def extension_gib(memory: Memory) -> int:
    """Return by how much the temporary volume is extended. For the short proof, that varies with the backup's ID."""
    if intents.find(memory, intents.SHORT_PROOF) is None:
        return 1
    return 1 + zlib.crc32(required(memory.backup_id).encode()) % MAX_EXTENSION_GIB


def with_disk_size(o: BackupObserved, memory: BackupMemory) -> BackupMemory:
    """Return the state with the disk's real size: from the manifest, else a raw image, else the temporary volume."""
    if memory.size_bytes is None:
        return memory
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    is_size_fixed = intents.find(memory, intents.TRANSFER) or intents.find(memory, intents.EXTENSION)
    if volume is not None and not is_size_fixed:
        memory = replace(memory, size_bytes=max(memory.size_bytes, volume.size_gib * GIB))
    return _with_plausible_size(with_image_size(memory, o.images), [None if o.bank is None else o.bank.size_bytes])


def with_image_size(memory: BackupMemory, images: Sequence[ImageFacts]) -> BackupMemory:
    """Return the state with the size of the first raw image that matches the volume. Ignore converted images: a larger
    disk there may be one that Cinder has unpacked, so that upload is repeated as raw."""
    return _with_plausible_size(
        memory, (image_disk_bytes(each) for each in images if each.disk_format not in CONVERTED_FORMATS)
    )


def _with_plausible_size(memory: BackupMemory, sizes_bytes: Iterable[int | None]) -> BackupMemory:
    for size_bytes in sizes_bytes:
        if size_bytes and memory.size_bytes and is_plausible_size(cinder_size_bytes(memory.size_bytes), size_bytes):
            return replace(memory, size_bytes=size_bytes)
    return memory
