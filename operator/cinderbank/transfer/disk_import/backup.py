"""Stores a disk from outside Cinder as an ordinary backup: all steps of `bank.data.commit`, in one process."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from uuid import UUID, uuid5

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.heartbeats import send_heartbeats
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.writer import delete_journal
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest, SourceHash
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId, VolumeId
from cinderbank.lineage import IMPORTER_TAG, Kinship
from cinderbank.ports.bank import BackupDescription
from cinderbank.transfer.content_format import capture_first_bytes
from cinderbank.transfer.disk_import.image_formats import detect_format
from cinderbank.transfer.disk_import.local_disk import LocalDisk
from cinderbank.transfer.image_reader import split_into_chunks
from cinderbank.transfer.pipeline import BackupAttempt
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.device import device_limits

log = logging.getLogger(__name__)

_NAMESPACE = UUID("b1f0c7a4-52d3-4e8b-9a66-0d7c3e5f2a19")
"""The UUID namespace of imported volumes. If it changed, imports would not continue those of earlier releases."""


@dataclass(frozen=True, slots=True)
class ImportSpec:
    owner: str
    name: str
    description: str = ""
    bootable: bool = False
    image_properties: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)
    is_incremental: bool = True
    related_to: str = ""
    """The name of another import of this owner, on which the first import of this one builds."""

    @property
    def volume_id(self) -> VolumeId:
        """An ID derived from the owner and name. As a version 5 UUID, it never equals the ID of a Cinder volume."""
        return self.volume_id_of(self.name)

    def volume_id_of(self, name: str) -> VolumeId:
        return VolumeId(str(uuid5(uuid5(_NAMESPACE, self.owner), name)))

    def kinship(self) -> Kinship:
        kinship = Kinship.of(self.volume_id, {IMPORTER_TAG: self.owner}, {}, self.image_properties)
        return replace(kinship, cloned_from=self.volume_id_of(self.related_to)) if self.related_to else kinship


def run_import(
    spec: ImportSpec, disk: LocalDisk, bank: StoredBank, backup_id: BackupId, meter: ProgressMeter
) -> Manifest:
    """Write and commit the backup, and return its manifest. After any failure or interruption before the commit, what
    was written is discarded. Raises what the disk and the bank raise."""
    key = CommitKey(bank.site, backup_id, spec.volume_id)
    try:
        bank.open_session(*key, incremental=spec.is_incremental, find_kinship=spec.kinship)
        with send_heartbeats(partial(bank.heartbeat, backup_id)):
            manifest = _write_backup(_describe_backup(spec, disk.size_bytes, key, bank), disk, bank, meter)
        delete_journal(bank.store, key.session)
        bank.commit(*key)
    except BaseException:
        _close_session(bank, key)
        raise
    return manifest


def _write_backup(backup: BackupDescription, disk: LocalDisk, bank: StoredBank, meter: ProgressMeter) -> Manifest:
    geometry = geometry_for(Geometry(backup.size_bytes), has_patches=bank.has_patches)
    intent = state.read_intent(bank.store, backup.site, backup.backup_id)
    source, limits = (backup.volume_id, None, None), device_limits(geometry.chunk_bytes)
    attempt = BackupAttempt(bank, backup, source, 1, intent, geometry, bank.writing_keys(), meter, limits)
    head = bytearray()
    attempt.store(split_into_chunks(capture_first_bytes(disk.extents, head), geometry))
    return attempt.finish(SourceHash(), None, None, detect_format(head))


def _close_session(bank: StoredBank, key: CommitKey) -> None:
    """Discard the session, or complete its commit if it already has a commit record. Bank errors are only logged."""
    try:
        if state.has_ok_commit(bank.store, key):
            bank.commit(*key)
            log.warning("backup %s was already committed", key.backup_id)
            return
        while not bank.discard(*key.session):
            pass
    except CinderbankError as error:
        log.warning("session %s is left to `cinderbank bank gc --run`: %s", key.backup_id, error.message)


def _describe_backup(spec: ImportSpec, size_bytes: int, key: CommitKey, bank: StoredBank) -> BackupDescription:
    return BackupDescription(
        backup_id=key.backup_id,
        volume_id=key.volume_id,
        site=key.site,
        size_bytes=size_bytes,
        backup_name=f"import-{key.backup_id.lower()}",
        description=spec.description,
        snapshot_at=bank.now(),
        content_hash="",  # computed when the index is complete
        volume_name=spec.name,
        volume_description="",
        volume_type="",
        availability_zone="",
        bootable=spec.bootable,
        volume_metadata={},
        image_metadata=dict(spec.image_properties),
        tags={**spec.tags, IMPORTER_TAG: spec.owner},
        stored_bytes=0,
    )
