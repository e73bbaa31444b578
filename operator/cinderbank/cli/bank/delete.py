"""The command `cinderbank bank delete`."""

from __future__ import annotations

import argparse
import sys
from typing import Any

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.salvage.lookup import FoundSession, begin_deletion, find_traces_anywhere
from cinderbank.bank.verify.store_check import require_fit
from cinderbank.cli.bank.arguments import BACKUPS, SITE
from cinderbank.cli.bank.gc import held_space
from cinderbank.cli.bank_config.file import find_seal, objects_of, open_bank
from cinderbank.cli.command import AGREEMENT, BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK, USAGE
from cinderbank.cli.output import formats
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId


@options(BACKUPS, SITE, AGREEMENT, *BANK_AND_OUTPUT)
def delete(arguments: argparse.Namespace) -> int:
    """Permanently delete backups, or the remains of damaged backups.

    Without --yes, the command only shows what would be deleted. Space that no other
    backup shares is freed immediately, or by the next `cinderbank bank gc --run`.

    Examples:
      cinderbank bank delete 01JD8X4V7Q2M5N9R3T6W0YZABC --bank bank.yaml --yes
    """
    with open_bank(arguments.bank, writes=True) as bank:
        # All ids are checked first, so that nothing is deleted when one is wrong.
        found = [_find(bank, backup_id, arguments.site) for backup_id in arguments.backup]
        _refuse_those_with_objects(arguments)
        if arguments.yes:
            require_fit(bank)
            for row, _ in found:
                bank.require_own(row["site"])
            for row, left in found:
                delete_until_done(bank, row["site"], row["backupID"], left)
        held = held_space(bank.store) if arguments.yes else ""
    rows = [row for row, _ in found]
    if arguments.output == "json":
        formats.print_json({"deleted": arguments.yes, "backups": rows})
    else:
        formats.print_table("backupID site volumeID storedBytes", rows)
        for row in rows:
            if row["found"] is not None:
                left_over = ", ".join(row["found"])
                print(f"{row['backupID']} is not a complete backup; only this is left of it: {left_over}")
    if not arguments.yes:
        print("nothing was deleted; add --yes to delete these permanently", file=sys.stderr)
        return OK if arguments.dry_run else USAGE
    print(f"deleted {len(rows)} backup{'s' * (len(rows) > 1)}", file=sys.stderr)
    if held:
        print(held, file=sys.stderr)
    return OK


def _refuse_those_with_objects(arguments: argparse.Namespace) -> None:
    """Only the object knows of a hold, and it would go on calling the backup good."""
    objects = objects_of(arguments.bank)
    if taken := [objects[each] for each in arguments.backup if each in objects]:
        raise InvalidSpec(f"{taken[0]} represents this backup; `cinderbank delete {taken[0]}` deletes both")


def _find(bank: StoredBank, backup_id: BackupId, site: str | None) -> tuple[dict[str, Any], FoundSession | None]:
    """Find a backup to delete, or what is left of one."""
    row: dict[str, Any] = {"backupID": backup_id}
    try:
        sealed = find_seal(bank, backup_id, site)
    except (SourceGone, DataCorrupt) as error:
        if error.reason == "BackupAmbiguous":
            raise
        left = find_traces_anywhere(bank.store, backup_id, site)
        row |= {"site": left.site, "volumeID": left.volume_id, "sizeBytes": None}
        return {**row, "storedBytes": None, "found": list(left.found)}, left
    about = sealed.seal
    row |= {"site": sealed.key.site, "volumeID": sealed.key.volume_id}
    row |= {"sizeBytes": about.size_bytes, "storedBytes": about.stored_bytes, "found": None}
    return row, None


def delete_until_done(bank: StoredBank, site: str, backup_id: BackupId, left: FoundSession | None = None) -> None:
    """Deletes a backup of the bank's own site, or what is `left` of one. Each step does a limited amount of work."""
    step = bank.discard if left is not None and begin_deletion(bank.store, left, bank.keys) is None else bank.delete
    while not step(site, backup_id):
        pass
