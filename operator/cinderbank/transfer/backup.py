"""Copies a volume, as a device or a Glance image, into a bank. The operator seals the backup afterwards."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.writer import existing_manifest, sweep_journal
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import EscrowedKey, Manifest, SourceHash
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.parallel import meanwhile
from cinderbank.errors import BrokenInvariant, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import Device, ImageFacts, VolumeEncryption
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.runs.intents import ENCRYPTION_TAG
from cinderbank.runs.transport.disk_size import is_disk_of
from cinderbank.transfer.device import device_limits, open_device
from cinderbank.transfer.image_reader import Extent, ImageSource, cut
from cinderbank.transfer.pipeline import Attempt, Limits, UploadSlots
from cinderbank.transfer.progress import ProgressMeter

# Stores chunks, index parts and manifest.


def run_backup(
    transfer: BackupTransfer,
    bank: StoredBank,
    glance: ImageData | None,
    meter: ProgressMeter,
    geometry: Geometry | None = None,
    *,
    limits: Limits | None = None,
    uploads: UploadSlots | None = None,
    key_manager: KeyManager | None = None,
) -> str:
    """Copy the image or the device into the bank and return the content hash. The intent MUST exist already.

    Each attempt reads and hashes the whole device or image, and sends only chunks that neither the pinned base nor an
    earlier attempt has stored. Idempotent: when the manifest exists, nothing is left to do. Nothing is stored before
    status, format and size of the image were checked, and no manifest when length or hash differ. `key_manager` returns
    the key of an encrypted volume. `uploads` is for a store that has no line of its own (`bank.store.parallel`). Raises
    DataCorrupt (ImageSizeMismatch, ManifestNotEncrypted among others), SourceGone (SessionBroken), Forbidden (objects
    of another site), Unsupported (an unsupported kind of image), and what bank and Glance raise.
    """
    with meanwhile(partial(state.read_intent, bank.store, transfer.site, transfer.backup_id)) as reading:
        bank.open()
    bank.require_own(transfer.site)
    intent = reading.result()
    if intent is None:
        raise SourceGone(
            f"session {transfer.backup_id} has no intent in the bank; make a new backup", reason="SessionBroken"
        )
    keys, store = bank.writing_keys(), bank.store
    session, volume_id = SessionRef(transfer.site, transfer.backup_id), transfer.source.id
    done = existing_manifest(store, session, volume_id, keys)
    if done is not None:
        _already_done(transfer, done, meter, keys)
        sweep_journal(store, session)
        return done.description.content_hash
    geometry = geometry_for(geometry or Geometry(transfer.size_bytes), has_patches=bank.has_patches)
    about, source = _description(transfer), transfer.image

    def begin(about: BackupDescription, read: tuple[str, str | None, str | None], geometry: Geometry) -> Attempt:
        return Attempt(bank, about, read, transfer.attempt, intent, geometry, keys, meter, limits, uploads)

    if isinstance(source, Device):
        limits = limits or device_limits(geometry.chunk_bytes)
        about = _as_plain_text(about, source, keys)
        with (
            open_device(source, geometry.chunk_bytes) as device,
            meanwhile(lambda: content_format(bytes(device.read(0, LOOKED_AT_BYTES)))) as looking,
        ):
            if _is_rounded_up(transfer, device.size_bytes):
                geometry = replace(geometry, size_bytes=device.size_bytes)
            attempt = begin(replace(about, size_bytes=geometry.size_bytes), (source.volume_id, None, None), geometry)
            attempt.store(device.unread(geometry))
        done = attempt.finish(SourceHash(), None, None, looking.result())
    else:
        assert glance is not None
        image = glance.show(source.id)
        escrow = read_key(transfer.source.encryption, image, keys, key_manager)
        opened = ImageSource(glance, image, transfer.size_bytes)
        attempt = begin(about, (image.id, image.hash_algo, image.hash_value), geometry)
        first = bytearray()
        with opened.extents(geometry.chunk_bytes) as extents:
            attempt.store(cut(keep_first(extents, first), geometry))
        source_hash = opened.hash.compare()
        looks_like = content_format(first)
        if escrow is not None:
            require_luks(looks_like, image)
        done = attempt.finish(source_hash, escrow, opened.transport, looks_like)
    # Deleted only now: an attempt that finds the manifest needs no journal any more.
    sweep_journal(store, session)
    return done.description.content_hash


def _is_rounded_up(transfer: BackupTransfer, disk_bytes: int) -> bool:
    """Return True if the volume is a device that may have this size, whatever Cinder says. All of it is stored then."""
    return isinstance(transfer.image, Device) and is_disk_of(transfer.image.size_bytes, disk_bytes)


def _already_done(transfer: BackupTransfer, done: Manifest, meter: ProgressMeter, keys: BackupKeys | None) -> None:
    if transfer.source.encryption is not None and done.escrow is None and not isinstance(transfer.image, Device):
        raise DataCorrupt(f"an earlier attempt at {transfer.backup_id} stored no key of the encrypted volume")
    key = layout.manifest(transfer.site, transfer.backup_id, transfer.source.id)
    if problem := state.why_not_ours(key, keys, encrypted=done.hash_key is not None):
        raise DataCorrupt(problem, reason="ManifestNotEncrypted")
    if done.geometry.size_bytes != transfer.size_bytes and not _is_rounded_up(transfer, done.geometry.size_bytes):
        raise DataCorrupt(
            f"an earlier attempt at {transfer.backup_id} stored {done.geometry.size_bytes} bytes, "
            f"the volume has {transfer.size_bytes}"
        )
    about = done.description
    meter.add(done.geometry.size_bytes, about.stored_bytes, done.zero_bytes, about.reused_bytes)


def _as_plain_text(about: BackupDescription, device: Device, keys: BackupKeys | None) -> BackupDescription:
    """Return the description of what a device shows. Raises InvalidSpec if that must not be stored in this bank."""
    if not device.encrypted:
        return replace(about, encryption=None)
    if keys is None:
        message = "the plain text of an encrypted volume is not stored in a bank without encryption"
        raise InvalidSpec(message, reason="EncryptedVolume")
    return replace(about, encryption=None, tags={**about.tags, ENCRYPTION_TAG: str(about.encryption)})


def _description(transfer: BackupTransfer) -> BackupDescription:
    """Return the description as far as it is known before the transfer."""
    volume = transfer.source
    return BackupDescription(
        backup_id=transfer.backup_id,
        volume_id=volume.id,
        site=transfer.site,
        size_bytes=transfer.size_bytes,
        backup_name=transfer.backup_name,
        description=transfer.description,
        snapshot_at=transfer.snapshot_at,
        content_hash="",  # computed when the index is complete
        volume_name=volume.name,
        volume_description=volume.description,
        volume_type=volume.volume_type,
        availability_zone=volume.availability_zone,
        bootable=volume.bootable,
        volume_metadata=dict(volume.metadata),
        image_metadata=dict(volume.image_metadata),
        tags=dict(transfer.tags),
        server=transfer.server,
        stored_bytes=0,
        encryption=volume.encryption,
    )


# Detects volumes whose own content looks like a disk image to programs that guess formats.
#
# Cinder calls qemu-img, which guesses: a volume that contains a qcow2 file is unpacked while it is uploaded as VDI, and
# one that looks like LUKS cannot be uploaded that way at all. docs/transport.md has the measurements. The inspectors
# of oslo.utils, which Cinder and Glance use, detect the format.

LOOKED_AT_BYTES = 64 << 10
"""Enough to detect every format: the last signature is that of ISO 9660, at 32 KiB."""

HARMLESS = frozenset({"raw", "gpt", "iso"})
"""Formats that Cinder and Glance treat as raw: nearly every volume has a partition table."""


def keep_first(extents: Iterable[Extent], first: bytearray) -> Iterator[Extent]:
    """Yield the same extents of a volume, and copy its first 64 KiB into `first`."""
    for extent in extents:
        if extent.offset < LOOKED_AT_BYTES:
            first += bytes(extent.offset - len(first))
            first += memoryview(extent.data)[: LOOKED_AT_BYTES - extent.offset]
        yield extent


def content_format(first: bytes | bytearray) -> str | None:
    """Return the name in oslo.utils of the image format that a volume which starts with these bytes seems to have; None
    for none. Never raises."""
    # Imported here because a restore does not need it.
    from oslo_utils.imageutils import format_inspector

    padded = bytes(first).ljust(LOOKED_AT_BYTES, b"\0")
    for name, inspector_of in format_inspector.ALL_FORMATS.items():
        if name in HARMLESS:
            continue
        inspector = inspector_of()
        # The header decides, even when the rest is invalid, as for qemu-img. Hostile bytes may make a third-party
        # parser raise anything.
        with suppress(Exception):
            inspector.eat_chunk(padded)
        with suppress(Exception):
            if inspector.format_match:
                return str(name)
    return None


# Copies the key of an encrypted volume from the key manager into the manifest.
#
# The transfer reads the key itself, so the key is in no file, no pipe and no other process.

LUKS = "luks"


def read_key(
    encryption: VolumeEncryption | None, image: ImageFacts, keys: BackupKeys | None, key_manager: KeyManager | None
) -> EscrowedKey | None:
    """Read the key that decrypts this image; None for the image of an unencrypted volume. Raises InvalidSpec
    (EscrowNeedsEncryptedBank), SourceGone (EncryptionKeyNotFound), Unsupported (EncryptedVolume) for an encrypted image
    whose key was not requested, and what the key manager raises."""
    if encryption is None:
        if image.encryption_key_id is None:
            return None
        # The volume was retyped after it was observed, or somebody has edited the status.
        raise Unsupported(
            f"image {image.id} is the ciphertext of an encrypted volume, but the volume was not encrypted when this "
            "backup started: make a new VolumeBackup, with spec.encryptedVolumes: EscrowKey",
            reason="EncryptedVolume",
        )
    if keys is None:
        raise InvalidSpec(
            "the key of an encrypted volume is not stored in a bank without encryption",
            reason="EscrowNeedsEncryptedBank",
        )
    if image.encryption_key_id is None:
        raise SourceGone(f"image {image.id} of an encrypted volume names no key", reason="EncryptionKeyNotFound")
    if key_manager is None:
        raise BrokenInvariant("a transfer of an encrypted volume has no key manager")
    return EscrowedKey(encryption, key_manager.read_secret(image.encryption_key_id))


def require_luks(content_format: str | None, image: ImageFacts) -> None:
    """Raise DataCorrupt unless the content is a LUKS container: a backup that no key decrypts is useless. The NFS
    driver of Cinder, for example, stores a qcow2 file."""
    if content_format != LUKS:
        raise DataCorrupt(
            f"image {image.id} of an encrypted volume is not a LUKS container (it looks like "
            f"{content_format or 'no known format'}): its key could not decrypt it. Back the volume up from "
            "inside a server",
            reason="NotLUKS",
        )
