"""Copies a backup from a bank into a Glance image or a device, and compares either with a backup."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.metadata import state
from cinderbank.bank.store.parallel import run_in_background
from cinderbank.errors import DataCorrupt, SourceGone
from cinderbank.facts import BackupId, LostRanges
from cinderbank.ports.cloud import ImageData
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.registry import open_transport


@dataclass(frozen=True, slots=True)
class RestoredContent:
    """The result of a restore or of a comparison."""

    content_hash: str
    """The hash of the entire content as it was backed up."""
    lost: LostRanges | None = None
    """What was lost and replaced by zeros, or differs from the backup."""


def run_restore(
    transfer: RestoreTransfer,
    bank: StoredBank,
    glance: ImageData | None,
    meter: ProgressMeter,
    sleep: Callable[[float], None] = time.sleep,
) -> RestoredContent:
    """Write the backup to a device, upload it into a queued image, or check the content of an active one.

    With `transfer.salvage`, lost data is sent as zeros and listed in the result. Idempotent. Raises DataCorrupt when a
    chunk, the index or the image differs, or when only one of backup and image has a key (StatusLost); SourceGone when
    the image does not exist or the backup was deleted; Conflict while an earlier upload still occupies the image; and
    what bank and Glance raise.
    """
    site, backup_id = transfer.site, transfer.backup_id
    with open_backup_reader(bank, site, backup_id) as reader:
        size = reader.geometry.size_bytes
        if size != transfer.size_bytes:
            raise DataCorrupt(f"backup {backup_id} has {size} bytes, {transfer.size_bytes} were requested")
        lost = open_transport(transfer.target, glance, sleep=sleep).restore(transfer, reader, meter)
    if lost is not None and _is_deleted(bank, site, backup_id):
        raise _deleted_error(site, backup_id)
    return RestoredContent(reader.manifest.description.content_hash, lost)


@contextmanager
def open_backup_reader(bank: StoredBank, site: str, backup_id: BackupId) -> Iterator[BackupReader]:
    """Yield the reader of a job, which reports the damage that it meets."""
    with run_in_background(partial(state.read_live_commit, bank.store, site, backup_id)) as committed:
        bank.open()
    with detect_deletion(bank, site, backup_id):
        try:
            backup = BackupReader.of_commit(bank.store, site, backup_id, committed.result(), bank.keys)
        except DataCorrupt:
            backup = bank.open_backup(site, backup_id)  # this reads again, and reports what still fails
        with bank.reporting(backup) as reader:
            yield reader


@contextmanager
def detect_deletion(bank: StoredBank, site: str, backup_id: BackupId) -> Iterator[None]:
    """Replace DataCorrupt by SourceGone if the backup was deleted meanwhile, because that explains missing chunks."""
    try:
        yield
    except DataCorrupt as error:
        if not _is_deleted(bank, site, backup_id):
            raise
        raise _deleted_error(site, backup_id) from error


def _is_deleted(bank: StoredBank, site: str, backup_id: BackupId) -> bool:
    """Return True when the backup was deleted: missing chunks are then neither damage, nor replaced by zeros."""
    if state.has_tombstone(bank.store, site, backup_id):
        return True
    return state.read_commit(bank.store, site, backup_id) is None


def _deleted_error(site: str, backup_id: BackupId) -> SourceGone:
    return SourceGone(
        f"backup {backup_id} of site {site} was deleted while it was being restored, and its chunks are being deleted;"
        " restore another backup. (A restore protects its backup from deletion, except if its BackupBank has"
        " accessMode: ReadOnly, or after a day without a heartbeat)",
        reason="BackupNotFound",
    )


def run_compare(
    transfer: CompareTransfer, bank: StoredBank, glance: ImageData | None, meter: ProgressMeter
) -> RestoredContent:
    """Read the whole image or device and compare it with the backup, including zeros. Changes nothing; idempotent.

    A difference is a result, not an error. Raises DataCorrupt when the index does not match the manifest, the image
    belongs to another volume (ImageSizeMismatch) or was damaged in transfer; SourceGone when image or backup do not
    exist; Unsupported (an unsupported kind of image, or that of an encrypted volume); and what bank and Glance raise.
    """
    with open_backup_reader(bank, transfer.site, transfer.backup_id) as reader:
        size = reader.geometry.size_bytes
        if size != transfer.size_bytes or transfer.volume_bytes < size:
            raise DataCorrupt(
                f"backup {transfer.backup_id} has {size} bytes, {transfer.size_bytes} were requested in a volume of"
                f" {transfer.volume_bytes}"
            )
        meter.restart()
        different = open_transport(transfer.target, glance).compare(transfer, reader, meter)
    return RestoredContent(reader.manifest.description.content_hash, different)
