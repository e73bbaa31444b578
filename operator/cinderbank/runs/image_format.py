"""Chooses the image format in which a volume goes through Glance: raw, VDI or qcow2.

A backup reads a VDI or a raw image, and a restore writes a qcow2 or a raw one. docs/reference/transports.md has the
rules and their reasons. Content that looks like a disk image (`REFUSED_AS_RAW`) is restored through Glance only if
Qcow2 was requested.
"""

from dataclasses import replace

from cinderbank.errors import InvalidSpec
from cinderbank.facts import GIB
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs import intents
from cinderbank.runs.qcow2_layout import SECTOR_BYTES, max_qcow2_length_bytes
from cinderbank.runs.state import RunState, Transport, TransportChoice

IMAGE_FORMAT_REFUSED = "ImageFormatRefused"
"""Reason of the error if the cloud refuses to create or upload an image because of its disk_format."""

CONTENT_IS_IMAGE = "ContentIsImage"
CONVERSION_FAILED = "ConversionFailed"
_MOSTLY_USED = "MostlyUsed"
RAW_FALLBACK_SUFFIX = "; continuing with a raw image"

REFUSED_AS_RAW = frozenset({"qcow2", "vmdk", "vhd", "vpc", "vhdx", "vdi", "qed"})
"""Cinder creates no volume from a raw image with such content (measured, cinder 29). It copies LUKS unchanged."""

MOSTLY_USED_FRACTION = 0.9
"""If more of the volume is used, the conversion costs more time than it saves. Measured, upload and download of 2 GiB:
half full raw 22 s, vdi 11 s; full raw 21 s, vdi 26 s (docs/adr/0008-vdi-for-backups.md)."""


DEFAULT_IMAGE_CAP_GIB = 1024
"""The default of Glance's image_size_cap. No API shows the real value."""


def choose_backup_format(asked: Transport, previous: BackupDescription | None) -> TransportChoice:
    """Choose the image format for a backup, from spec.transport (`asked`) and the volume's previous backup."""
    if not asked.allows_any_format:
        return _requested_choice(asked)
    if previous is None or previous.data_bytes is None:
        message = "it is not known yet how much of the volume is used; Cinder creates a VDI image"
        return TransportChoice(Transport.VDI, "FirstBackup", message)
    if previous.content_format:
        message = (
            f"in its last backup the volume's content looked like a {previous.content_format} image, which Cinder"
            " would unpack or refuse when it converts it"
        )
        return TransportChoice(Transport.RAW, CONTENT_IS_IMAGE, message)
    used = previous.data_bytes / max(previous.size_bytes, 1)
    message = f"{used:.0%} of the volume was used in its last backup"
    if used >= MOSTLY_USED_FRACTION:
        return TransportChoice(Transport.RAW, _MOSTLY_USED, message)
    return TransportChoice(Transport.VDI, "MostlyEmpty", message)


def choose_restore_format(
    asked: Transport, *, size_bytes: int, data_bytes: int | None, content_format: str | None, target_gib: int
) -> TransportChoice:
    """Choose the image format for a restore whose spec.transport is `asked`. Unknown `data_bytes` count as a full
    volume. Raise InvalidSpec, with the field to change, if Cinder could not create the new volume from the image."""
    qcow2_bytes = restore_image_bytes(Transport.QCOW2, size_bytes=size_bytes, data_bytes=data_bytes)
    needed_gib = -(-qcow2_bytes // GIB)
    fits = needed_gib <= target_gib
    advice = f"set spec.target.sizeGiB: {needed_gib} in a new VolumeRestore"
    if content_format in REFUSED_AS_RAW and asked is not Transport.QCOW2:
        raise InvalidSpec(
            f"the backup's content looks like a {content_format} image. Cinder creates no volume from a raw "
            "image with such content. From a qcow2 image it does, but only a back end with block devices (such "
            "as Ceph) keeps the bytes; NFS changes them. On such a back end set spec.transport: Qcow2 in a new "
            f"VolumeRestore{'' if fits else f', and spec.target.sizeGiB: {needed_gib}'}. A restore as a device has no such "
            "limit (docs/transport.md)",
            reason=CONTENT_IS_IMAGE,
        )
    if asked is Transport.RAW or (asked is Transport.QCOW2 and fits):
        return _requested_choice(asked)
    if size_bytes % SECTOR_BYTES and asked is not Transport.QCOW2:
        message = f"the backup has {size_bytes} bytes, and the size of a qcow2 image is a multiple of {SECTOR_BYTES}"
        return TransportChoice(Transport.RAW, "SizeNotInSectors", message)
    if fits:
        return TransportChoice(Transport.QCOW2, "OnlyUsedData", "only used data is transferred")
    cause = (
        f"the backup has so much data that its qcow2 image may need {needed_gib} GiB, and Cinder creates no "
        f"volume of {target_gib} GiB from it"
    )
    if asked is Transport.QCOW2:
        raise InvalidSpec(f"spec.transport is Qcow2: {cause}. {advice[0].upper()}{advice[1:]}", reason="TargetTooSmall")
    return TransportChoice(Transport.RAW, "NearlyFull", cause)


def _requested_choice(requested: Transport) -> TransportChoice:
    return TransportChoice(requested, "Requested", f"spec.transport is {requested}")


def raw_fallback(asked: Transport, chosen: Transport | None, reason: str, what: str) -> TransportChoice | None:
    """Return Raw in place of the format that Auto chose, or None if the user requested the format or it is Raw."""
    if not asked.allows_any_format or chosen is None or not chosen.is_sparse:
        return None
    return TransportChoice(Transport.RAW, reason, what + RAW_FALLBACK_SUFFIX)


def may_change_to_vdi(state: RunState) -> bool:
    """Return True if a backup uses Raw only for speed or after a failed conversion, and has not left it before.

    Every other reason rules VDI out: the user has asked for Raw, the cloud takes no VDI, or the volume is encrypted or
    may contain a disk image."""
    is_free_choice = state.transport is Transport.RAW and state.transport_reason in (_MOSTLY_USED, CONVERSION_FAILED)
    return is_free_choice and intents.find(state, intents.RAW_REFUSED) is None


def vdi_fallback(what: str) -> TransportChoice:
    message = f"{what}. Glance refuses some partition tables only in a raw image; continuing with a VDI image"
    return TransportChoice(Transport.VDI, "RawRefused", message)


def restore_image_bytes(transport: Transport, *, size_bytes: int, data_bytes: int | None) -> int:
    """Return the most that a restore uploads to Glance: 0 for a transport that needs no image."""
    if transport is Transport.QCOW2:
        return max_qcow2_length_bytes(size_bytes, size_bytes if data_bytes is None else min(data_bytes, size_bytes))
    return size_bytes if transport is Transport.RAW else 0


def with_fallback[M: RunState](state: M, choice: TransportChoice) -> M:
    """Return the state that continues with `choice`. Failures with the earlier transport no longer count."""
    for step in (intents.IMAGE, intents.VOLUME, intents.DRILL_IMAGE):
        state = intents.reset_tries(state, step)
    return with_choice(state, choice)


def with_choice[M: RunState](state: M, choice: TransportChoice) -> M:
    return replace(state, transport=choice.transport, transport_reason=choice.reason)


def with_transport_advice(message: str, asked: Transport) -> str:
    if asked.is_sparse:
        return f"{message}. spec.transport is {asked}: create a new object with transport Raw or Auto"
    return message


ENCRYPTED_AS_RAW = TransportChoice(
    Transport.RAW, "EncryptedVolume", "Cinder supports encrypted volumes only as raw images"
)
