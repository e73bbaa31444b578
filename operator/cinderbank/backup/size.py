"""Determines the size of a backup, which may exceed that of its snapshot in Cinder (runs/transport/disk_size.py).

The temporary volume shows the size if its back end rounds to whole GiB and reports that, as Dell PowerFlex does. A raw
image shows a slightly larger disk or an encryption header. Only the job sees the size of a device, and records it in
the manifest. The extension of the temporary volume (image_proof.py) does not belong to the backup.
"""

import zlib
from collections.abc import Iterable, Sequence
from dataclasses import replace

from cinderbank.backup.steps import BackupObserved, BackupState
from cinderbank.facts import CONVERTED_FORMATS, GIB, ImageFacts
from cinderbank.runs import intents
from cinderbank.runs.rules import UNUSABLE_VOLUME, first_usable
from cinderbank.runs.state import RunState, required
from cinderbank.runs.transport.disk_size import cinder_size_bytes, image_disk_bytes, is_plausible_size

MAX_EXTENSION_GIB = 4
"""Each GiB needs quota, and Cinder reads it."""


def extension_gib(state: RunState) -> int:
    """Return by how much the temporary volume is extended. For the short proof, that varies with the backup's ID."""
    if intents.find(state, intents.SHORT_PROOF) is None:
        return 1
    return 1 + zlib.crc32(required(state.backup_id).encode()) % MAX_EXTENSION_GIB


def with_disk_size(o: BackupObserved, state: BackupState) -> BackupState:
    """Return the state with the disk's real size: from the manifest, else a raw image, else the temporary volume."""
    if state.size_bytes is None:
        return state
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    is_size_fixed = intents.find(state, intents.TRANSFER) or intents.find(state, intents.EXTENSION)
    if volume is not None and not is_size_fixed:
        state = replace(state, size_bytes=max(state.size_bytes, volume.size_gib * GIB))
    return _with_plausible_size(with_image_size(state, o.images), [None if o.bank is None else o.bank.size_bytes])


def with_image_size(state: BackupState, images: Sequence[ImageFacts]) -> BackupState:
    """Return the state with the size of the first raw image that matches the volume. Ignore converted images: a larger
    disk there may be one that Cinder has unpacked, so that upload is repeated as raw."""
    return _with_plausible_size(
        state, (image_disk_bytes(each) for each in images if each.disk_format not in CONVERTED_FORMATS)
    )


def _with_plausible_size(state: BackupState, sizes_bytes: Iterable[int | None]) -> BackupState:
    for size_bytes in sizes_bytes:
        if size_bytes and state.size_bytes and is_plausible_size(cinder_size_bytes(state.size_bytes), size_bytes):
            return replace(state, size_bytes=size_bytes)
    return state
