"""The job that updates a standby volume to a backup."""

from contextlib import suppress

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.errors import DataCorrupt, Permanent
from cinderbank.facts import TransferSucceeded
from cinderbank.ports.jobs import UpdateTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import open_backup_reader
from cinderbank.transfer.transport.registry import open_direct_transport
from cinderbank.transfer.transport.update import DiskUpdate


def run_update(transfer: UpdateTransfer, bank: StoredBank, meter: ProgressMeter) -> TransferSucceeded:
    """Update a standby volume to a backup, writing only what differs. Raises what `run_restore` raises."""
    target = transfer.target
    with open_backup_reader(bank, transfer.site, transfer.backup_id) as reader:
        if (size_bytes := reader.geometry.size_bytes) > target.size_bytes:
            raise DataCorrupt(f"backup {transfer.backup_id} has {size_bytes} bytes, and the volume {target.size_bytes}")
        transport = open_direct_transport(target)
        result = transport.update(transfer, DiskUpdate(reader, _open_base(transfer, bank), meter, transfer.sample))
    return TransferSucceeded(meter.now(), reader.manifest.description.content_hash, update=result)


def _open_base(transfer: UpdateTransfer, bank: StoredBank) -> BackupReader | None:
    if transfer.base_id is not None:
        with suppress(Permanent):  # the base only saves work, so the update can do without it
            base = BackupReader.open(bank.store, transfer.site, transfer.base_id, bank.keys)
            return base if base.manifest.description.content_hash == transfer.base_hash else None
    return None
