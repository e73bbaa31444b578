"""When a restore must not overwrite a standby volume. Pure functions, for the restore's plan and for the standby."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbyBackup, StandbyVolume
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import AHEAD_OF_BANK


def has_newer_data(entry: StandbyVolume, snapshot_at: datetime) -> bool:
    return any(each and each.snapshot_at > snapshot_at for each in (entry.content, entry.recovery_point))


def why_protected(entry: StandbyVolume, entries: Sequence[StandbyVolume], backup_id: str, snapshot_at: datetime) -> str:
    """Why a hold keeps the volume from a restore of this backup; empty if none does.

    Volumes that advance alone may still belong to one application. So none goes back in time past data that only the
    standby has.
    """
    has_backup = entry.content is not None and entry.content.backup_id == backup_id
    if entry.hold and (entry.hold.reason == AHEAD_OF_BANK or not has_backup):
        return entry.hold.message
    for each in entries if has_newer_data(entry, snapshot_at) else ():
        if each.hold and each.hold.reason == AHEAD_OF_BANK and has_newer_data(each, snapshot_at):
            return each.hold.message
    return ""


def only_copy_message(entry: StandbyVolume, held: StandbyBackup) -> str:
    return (
        f"the standby may have the only copy of the run of {held.snapshot_at:%FT%TZ}, because the bank has no complete"
        f" and intact run of {entry.source} that is as new. To take that data, restore with --standby as-is"
    )


def is_unrelated(entry: StandbyVolume, backup: BackupDescription) -> bool:
    """True if the entry has data, and no restore or rollback connects its source with the volume of this backup."""
    metadata = backup.volume_metadata
    ancestors = {backup.volume_id, lineage.origin_of(backup.volume_id, metadata), metadata.get(lineage.RESTORED_FROM)}
    own = {entry.source_volume_id, entry.origin_id or entry.source_volume_id}
    return bool(entry.content or entry.recovery_point) and own.isdisjoint(ancestors)
