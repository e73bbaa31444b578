"""The command `cinderbank bank delete`."""

import sys
from dataclasses import dataclass
from typing import Any

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.salvage.lookup import FoundSession, begin_deletion, find_traces_anywhere
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.bank.arguments import BACKUPS, LISTINGS_ARE_CURRENT, SITE, MaintenanceOptions, open_for_maintenance
from cinderbank.cli.bank.gc import DEFERRED_SPACE_HINT, held_space_hint
from cinderbank.cli.bank_config.file import find_commit_record, volume_backups_by_id
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, options
from cinderbank.cli.exit_codes import OK, USAGE
from cinderbank.cli.option_types import ConfirmOptions
from cinderbank.cli.output import formats
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId


@dataclass(frozen=True, kw_only=True)
class BankDeleteOptions(MaintenanceOptions, ConfirmOptions):
    backup: list[BackupId]
    site: str | None


@options(BankDeleteOptions, BACKUPS, SITE, CONFIRMATION, LISTINGS_ARE_CURRENT, *BANK_AND_OUTPUT)
def delete(arguments: BankDeleteOptions) -> int:
    """Permanently delete backups, or the remains of damaged backups.

    Without --yes, the command only shows what would be deleted. Space that no other
    backup shares is freed immediately, or by the next `cinderbank bank gc --run`.
    On OpenStack Swift, that command frees it after 8 days.

    Examples:
      cinderbank bank delete 01JD8X4V7Q2M5N9R3T6W0YZABC --bank bank.yaml --yes
    """
    with open_for_maintenance(arguments, writes=True) as bank:
        # All IDs are checked first, so that nothing is deleted when one is wrong.
        found = [_find_backup(bank, backup_id, arguments.site) for backup_id in arguments.backup]
        _refuse_managed_backups(arguments)
        if arguments.yes:
            require_consistent_store(bank)
            for row, _ in found:
                bank.require_own(row["site"])
            for row, traces in found:
                delete_until_done(bank, row["site"], row["backupID"], traces)
        hint = held_space_hint(bank.store) if arguments.yes else ""
        if bank.store.has_stale_listings():
            hint = DEFERRED_SPACE_HINT
    rows = [row for row, _ in found]
    if arguments.output == "json":
        formats.print_json({"deleted": arguments.yes, "backups": rows})
    else:
        formats.print_table("backupID site volumeID storedBytes", rows)
        for row in rows:
            if row["found"] is not None:
                parts = ", ".join(row["found"])
                print(f"{row['backupID']} is not a complete backup; only this is left of it: {parts}")
    if not arguments.yes:
        print("nothing was deleted; add --yes to delete these permanently", file=sys.stderr)
        return OK if arguments.dry_run else USAGE
    print(f"deleted {len(rows)} backup{'s' if len(rows) > 1 else ''}", file=sys.stderr)
    if hint:
        print(hint, file=sys.stderr)
    return OK


def _refuse_managed_backups(arguments: BankDeleteOptions) -> None:
    """Refuse backups that have a VolumeBackup: it may have a hold, and would keep reporting the backup as good."""
    objects = volume_backups_by_id(arguments.bank)
    if managed := [objects[each] for each in arguments.backup if each in objects]:
        raise InvalidSpec(f"{managed[0]} represents this backup; `cinderbank delete {managed[0]}` deletes both")


def _find_backup(bank: StoredBank, backup_id: BackupId, site: str | None) -> tuple[dict[str, Any], FoundSession | None]:
    """Return the output row of a backup, and its remains if it has no readable commit record."""
    row: dict[str, Any] = {"backupID": backup_id}
    try:
        committed = find_commit_record(bank, backup_id, site)
    except (SourceGone, DataCorrupt) as error:
        if error.reason == "BackupAmbiguous":
            raise
        traces = find_traces_anywhere(bank.store, backup_id, site)
        row |= {"site": traces.site, "volumeID": traces.volume_id, "sizeBytes": None}
        return {**row, "storedBytes": None, "found": list(traces.found)}, traces
    record = committed.commit_record
    row |= {"site": committed.key.site, "volumeID": committed.key.volume_id}
    row |= {"sizeBytes": record.size_bytes, "storedBytes": record.stored_bytes, "found": None}
    return row, None


def delete_until_done(bank: StoredBank, site: str, backup_id: BackupId, traces: FoundSession | None = None) -> None:
    """Delete a backup of this site, or its remains if they are given. Each step does a limited amount of work."""
    step = bank.discard if traces is not None and begin_deletion(bank.store, traces, bank.keys) is None else bank.delete
    while not step(site, backup_id):
        pass
