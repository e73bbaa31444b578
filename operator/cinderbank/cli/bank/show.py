"""The command `cinderbank bank show`."""

import sys
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from cinderbank.bank.catalog import listing
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata import damage_reports
from cinderbank.cli.bank.arguments import BACKUP, SITE
from cinderbank.cli.bank_config.file import open_backup, open_bank
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output import formats
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.facts import BackupId


@dataclass(frozen=True, kw_only=True)
class BankShowOptions(BankOptions, OutputOptions):
    backup: BackupId
    site: str | None
    bucket_time: datetime | None


@options(BankShowOptions, BACKUP, SITE, BUCKET_TIME, *BANK_AND_OUTPUT)
def show(arguments: BankShowOptions) -> int:
    """Show all details in the manifest of a backup.

    Examples:
      cinderbank bank show 01JD8X4V7Q2M5N9R3T6W0YZABC --bank bank.yaml
    """
    with open_bank(arguments.bank, at=arguments.bucket_time) as bank:
        reader = open_backup(bank, arguments.backup, arguments.site)
        manifest, locking = reader.manifest, reader.lock
        backup = manifest.description
        degraded = damage_reports.known_damage(bank.store, here=bank.site, skips_unreadable=True).has_backup(
            backup.site, backup.backup_id
        )
    lock = {"lockedUntil": locking.retention.until, "lockMode": locking.retention.mode.value} if locking else {}
    (formats.print_json if arguments.output == "json" else formats.print_fields)(_document(manifest, degraded) | lock)
    if degraded:
        print("the backup is degraded: `cinderbank bank check` shows what is lost", file=sys.stderr)
    return OK


def _document(manifest: Manifest, degraded: bool) -> dict[str, Any]:
    backup, source = manifest.description, manifest.source_hash
    return {
        "backupID": backup.backup_id,
        "backupName": backup.backup_name,
        "description": backup.description,
        "state": "Degraded" if degraded else "OK",
        "site": backup.site,
        "begun": listing.begun_at(backup.backup_id),
        "snapshotTime": backup.snapshot_at,
        "tags": backup.tags,
        "volume": {
            "id": backup.volume_id,
            "name": backup.volume_name,
            "description": backup.volume_description,
            "type": backup.volume_type,
            "availabilityZone": backup.availability_zone,
            "bootable": backup.bootable,
            "metadata": backup.volume_metadata,
            "imageMetadata": backup.image_metadata,
        },
        "content": {
            "sizeBytes": backup.size_bytes,
            "storedBytes": backup.stored_bytes,
            "reusedBytes": backup.reused_bytes,
            "zeroBytes": manifest.zero_bytes,
            "dataBytes": backup.data_bytes,
            "contentHash": backup.content_hash,
            "contentFormat": backup.content_format,
            "transport": backup.transport,
            "chunkBytes": manifest.geometry.chunk_bytes,
            **({"blockBytes": manifest.geometry.block_bytes} if manifest.geometry.block_bytes else {}),
            "chunks": manifest.geometry.chunk_count,
            "sourceHash": None
            if source.value is None
            else {"algo": source.algo, "value": source.value, "verified": source.verified},
        },
        "encrypted": manifest.hash_key is not None,
        "volumeEncryption": None if backup.encryption is None else str(backup.encryption),
        "borrowsFrom": [ref.backup_id for ref in manifest.sessions[1:]],
    }
