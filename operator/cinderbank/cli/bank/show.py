"""The command `cinderbank bank show`."""

from __future__ import annotations

import argparse
import sys
from typing import Any

from cinderbank.bank.catalog import listing
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata import damage_reports
from cinderbank.cli.bank.arguments import BACKUP, SITE
from cinderbank.cli.bank_config.file import open_backup, open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output import formats
from cinderbank.cli.time_options import AT


@options(BACKUP, SITE, AT, *BANK_AND_OUTPUT)
def show(arguments: argparse.Namespace) -> int:
    """Show all details in the manifest of a backup.

    Examples:
      cinderbank bank show 01JD8X4V7Q2M5N9R3T6W0YZABC --bank bank.yaml
    """
    with open_bank(arguments.bank, at=vars(arguments).get("at")) as bank:
        reader = open_backup(bank, arguments.backup, arguments.site)
        manifest, claim = reader.manifest, reader.lock
        about = manifest.description
        degraded = damage_reports.known_damage(bank.store, here=bank.site, skips_unreadable=True).has_backup(
            about.site, about.backup_id
        )
    lock = {"lockedUntil": claim.retention.until, "lockMode": claim.retention.mode.value} if claim else {}
    (formats.print_json if arguments.output == "json" else formats.print_fields)(_document(manifest, degraded) | lock)
    if degraded:
        print("the backup is degraded: `cinderbank bank check` shows what is lost", file=sys.stderr)
    return OK


def _document(manifest: Manifest, degraded: bool) -> dict[str, Any]:
    about, source = manifest.description, manifest.source_hash
    return {
        "backupID": about.backup_id,
        "backupName": about.backup_name,
        "description": about.description,
        "state": "Degraded" if degraded else "OK",
        "site": about.site,
        "begun": listing.begun_at(about.backup_id),
        "snapshotTime": about.snapshot_at,
        "tags": about.tags,
        "volume": {
            "id": about.volume_id,
            "name": about.volume_name,
            "description": about.volume_description,
            "type": about.volume_type,
            "availabilityZone": about.availability_zone,
            "bootable": about.bootable,
            "metadata": about.volume_metadata,
            "imageMetadata": about.image_metadata,
        },
        "content": {
            "sizeBytes": about.size_bytes,
            "storedBytes": about.stored_bytes,
            "reusedBytes": about.reused_bytes,
            "zeroBytes": manifest.zero_bytes,
            "dataBytes": about.data_bytes,
            "contentHash": about.content_hash,
            "contentFormat": about.content_format,
            "transport": about.transport,
            "chunkBytes": manifest.geometry.chunk_bytes,
            **({"blockBytes": manifest.geometry.block_bytes} if manifest.geometry.block_bytes else {}),
            "chunks": manifest.geometry.chunk_count,
            "sourceHash": None
            if source.value is None
            else {"algo": source.algo, "value": source.value, "verified": source.verified},
        },
        "encrypted": manifest.hash_key is not None,
        "volumeEncryption": None if about.encryption is None else str(about.encryption),
        "borrowsFrom": [ref.backup_id for ref in manifest.sessions[1:]],
    }
