"""Copies a volume, as a device or a Glance image, into a bank. The operator commits the backup afterwards."""

from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.attempts import reserve_attempt
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.writer import delete_journal, existing_manifest
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.parallel import run_in_background
from cinderbank.errors import DataCorrupt, SourceGone
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import ImageData, KeyManager
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.transfer.pipeline import BackupAttempt, TransferLimits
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
    limits: TransferLimits | None = None,
    key_manager: KeyManager | None = None,
) -> str:
    """Copy the image or the device into the bank and return the content hash. The intent must exist already.

    Each attempt reads the whole volume (with Ceph, it may skip unchanged chunks), and sends only chunks that neither
    the pinned base nor an earlier attempt has stored. Idempotent: an existing manifest is accepted. Nothing is stored
    before status, format and size of the image were checked, and no manifest when length or hash differ. `key_manager`
    returns the key of an encrypted volume. Raises DataCorrupt (ImageSizeMismatch, ManifestNotEncrypted among others),
    SourceGone (SessionBroken), Conflict (another process has just finished), Forbidden (objects of another site),
    Unsupported (an unsupported kind of image), and what bank and Glance raise.
    """
    with run_in_background(partial(state.read_intent, bank.store, transfer.site, transfer.backup_id)) as intent_future:
        bank.open()
    bank.require_own(transfer.site)
    intent = intent_future.result()
    if intent is None:
        raise SourceGone(
            f"session {transfer.backup_id} has no intent in the bank; make a new backup", reason="SessionBroken"
        )
    keys, store = bank.writing_keys(), bank.store
    session, volume_id = SessionRef(transfer.site, transfer.backup_id), transfer.source.id
    transport = open_transport(transfer.image, glance, key_manager, extended=transfer.extended)
    manifest = existing_manifest(store, session, volume_id, keys)
    if manifest is not None:
        _accept_existing_manifest(transfer, transport, manifest, meter, keys)
        delete_journal(store, session)
        return manifest.description.content_hash
    geometry = geometry_for(geometry or Geometry(transfer.size_bytes), has_patches=bank.has_patches)

    def begin(
        backup: BackupDescription,
        source: tuple[str, str | None, str | None],
        geometry: Geometry,
        default: TransferLimits | None,
    ) -> BackupAttempt:
        attempt = reserve_attempt(store, CommitKey(*session, volume_id), transfer.attempt)
        return BackupAttempt(bank, backup, source, attempt, intent, geometry, keys, meter, limits or default)

    manifest = transport.back_up(_initial_description(transfer), geometry, keys, begin)
    # Deleted only now: an attempt that finds the manifest needs no journal any more.
    delete_journal(store, session)
    return manifest.description.content_hash


def _accept_existing_manifest(
    transfer: BackupTransfer, transport: JobTransport, manifest: Manifest, meter: ProgressMeter, keys: BackupKeys | None
) -> None:
    """Raise DataCorrupt if the manifest of an earlier attempt does not fit this transfer, else report its sizes."""
    if transfer.source.encryption is not None and manifest.escrow is None and transport.escrows_key:
        raise DataCorrupt(f"an earlier attempt at {transfer.backup_id} stored no key of the encrypted volume")
    key = layout.manifest(transfer.site, transfer.backup_id, transfer.source.id)
    if problem := state.foreign_manifest_reason(key, keys, encrypted=manifest.hash_key is not None):
        raise DataCorrupt(problem, reason="ManifestNotEncrypted")
    if manifest.geometry.size_bytes != transfer.size_bytes and not transport.is_rounded_size(
        manifest.geometry.size_bytes
    ):
        raise DataCorrupt(
            f"an earlier attempt at {transfer.backup_id} stored {manifest.geometry.size_bytes} bytes, "
            f"the volume has {transfer.size_bytes}"
        )
    description = manifest.description
    meter.add(manifest.geometry.size_bytes, description.stored_bytes, manifest.zero_bytes, description.reused_bytes)


def _initial_description(transfer: BackupTransfer) -> BackupDescription:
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
