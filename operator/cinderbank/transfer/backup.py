"""Copies a volume, as a device or a Glance image, into a bank. The operator seals the backup afterwards."""

from __future__ import annotations

from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.writer import existing_manifest, sweep_journal
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.parallel import meanwhile
from cinderbank.errors import DataCorrupt, SourceGone
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.transfer.pipeline import Attempt, Limits, UploadSlots
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.interface import JobTransport
from cinderbank.transfer.transport.registry import open_transport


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
    transport = open_transport(transfer.image, glance, key_manager)
    done = existing_manifest(store, session, volume_id, keys)
    if done is not None:
        _already_done(transfer, transport, done, meter, keys)
        sweep_journal(store, session)
        return done.description.content_hash
    geometry = geometry_for(geometry or Geometry(transfer.size_bytes), has_patches=bank.has_patches)

    def begin(
        about: BackupDescription, read: tuple[str, str | None, str | None], geometry: Geometry, default: Limits | None
    ) -> Attempt:
        return Attempt(bank, about, read, transfer.attempt, intent, geometry, keys, meter, limits or default, uploads)

    done = transport.back_up(_description(transfer), geometry, keys, begin)
    # Deleted only now: an attempt that finds the manifest needs no journal any more.
    sweep_journal(store, session)
    return done.description.content_hash


def _already_done(
    transfer: BackupTransfer, transport: JobTransport, done: Manifest, meter: ProgressMeter, keys: BackupKeys | None
) -> None:
    if transfer.source.encryption is not None and done.escrow is None and transport.escrows_key:
        raise DataCorrupt(f"an earlier attempt at {transfer.backup_id} stored no key of the encrypted volume")
    key = layout.manifest(transfer.site, transfer.backup_id, transfer.source.id)
    if problem := state.why_not_ours(key, keys, encrypted=done.hash_key is not None):
        raise DataCorrupt(problem, reason="ManifestNotEncrypted")
    if done.geometry.size_bytes != transfer.size_bytes and not transport.is_rounded_size(done.geometry.size_bytes):
        raise DataCorrupt(
            f"an earlier attempt at {transfer.backup_id} stored {done.geometry.size_bytes} bytes, "
            f"the volume has {transfer.size_bytes}"
        )
    about = done.description
    meter.add(done.geometry.size_bytes, about.stored_bytes, done.zero_bytes, about.reused_bytes)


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
