"""Keeps raw data from the kubelet, which formats a volume without a file system at its first mount.

A backup of a PVC with the mode Filesystem has one. In any other, the superblock is looked for.
"""

from collections.abc import Mapping
from dataclasses import replace

from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import PVC_TAG_PREFIX, UNKNOWN_FILE_SYSTEM, PvcVolume, VolumeMode
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext

_SIGNATURES = {"xfs": (0, b"XFSB"), "btrfs": (0x10040, b"_BHRfS_M"), "ext4": (0x438, b"\x53\xef")}
"""The offset and the magic number of each superblock. The driver of ext4 also mounts ext2 and ext3."""
_INSPECTED_BYTES = max(offset + len(magic) for offset, magic in _SIGNATURES.values())


def detect_file_system(start: bytes) -> str:
    """Return the file system of a volume that begins with these bytes; empty if the CSI driver could mount none."""
    return next((name for name, (offset, magic) in _SIGNATURES.items() if start.startswith(magic, offset)), "")


def _recorded_mode(tags: Mapping[str, str]) -> str:
    return tags.get(PVC_TAG_PREFIX + "volume-mode", "")


def records_file_system(tags: Mapping[str, str]) -> bool:
    was_mounted = _recorded_mode(tags) == VolumeMode.FILESYSTEM
    return was_mounted and tags.get(PVC_TAG_PREFIX + "fs-type") != UNKNOWN_FILE_SYSTEM


def with_file_system(seen: RestoreObserved, context: ReconcileContext, plan: PvcVolume) -> RestoreObserved:
    """Add the file system of the backup, if the PVC will be mounted and the backup's tags leave a doubt."""
    found = required(seen.found)
    is_known = records_file_system(found.tags) and not seen.request.salvage
    is_unreadable = found.encryption is not None or seen.request.needs_standby
    if plan.volume_mode is VolumeMode.BLOCK or is_known or is_unreadable:
        return seen
    try:
        start = context.bank.read_start(found.site, found.backup_id, _INSPECTED_BYTES)
    except DataCorrupt:
        if not seen.request.salvage:
            raise
        start = b""  # the volume will begin with zeros
    return replace(seen, file_system=detect_file_system(start))


def require_no_formatting(o: RestoreObserved, plan: PvcVolume) -> None:
    """Raise InvalidSpec if data that may be raw would get the mode Filesystem, unless the spec names that mode."""
    is_chosen = required(o.request.pvc).volume_mode is not None
    if plan.volume_mode is VolumeMode.BLOCK or is_chosen:
        return
    cause = _why_data_may_be_raw(o)
    if not cause:
        return
    to_block = "Delete the PVC, and set" if o.pvc else "Set"
    raise InvalidSpec(
        f'PersistentVolumeClaim "{plan.name}" {"has" if o.pvc else "would get"} the volumeMode Filesystem, but {cause}:'
        f" the first mount could format the restored volume. {to_block} spec.target.persistentVolumeClaim.volumeMode to"
        " Block (--set target.persistentVolumeClaim.volumeMode=Block). If the volume has a file system, set it to"
        " Filesystem instead",
        reason="ClaimIncompatible",
    )


def _why_data_may_be_raw(o: RestoreObserved) -> str:
    found = required(o.found)
    mode = _recorded_mode(found.tags)
    if mode == VolumeMode.BLOCK:
        return "the backed-up one was Block"
    if found.data_bytes == 0 or o.file_system:
        return ""  # formatting destroys nothing, or does not happen
    if mode == VolumeMode.FILESYSTEM:
        has_lost_superblock = o.request.salvage and o.file_system == ""
        return "the damaged backup lacks the superblock of its file system" if has_lost_superblock else ""
    if o.file_system is None:
        return "the backup does not record a volume mode, and its content cannot be inspected"
    return "the backup does not begin with an ext4, xfs or btrfs file system"
