"""Holds: a volume that may have the only copy of its data is overwritten neither by an update nor by a failover."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbyBackup, StandbyHold, StandbyVolume
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import AHEAD_OF_BANK, SOURCE_REPLACED
from cinderbank.standby.observed import BankScan
from cinderbank.standby.state import LEASED_TO_FAILOVER, EntryState, copy_with, state_of


def with_holds(entries: Sequence[StandbyVolume], scan: BankScan, accepted_ids: Collection[str]) -> list[StandbyVolume]:
    """Set or clear each hold. It extends to the rest of the run, because a part of a consistency group is of no use."""
    kept = [it for it in entries if state_of(it) not in (*LEASED_TO_FAILOVER, EntryState.HANDED_OVER)]
    ahead = {it.source: hold for it in kept if (hold := _hold_if_ahead(it, scan))}
    replaced = {it.source: hold for it in kept if (hold := _hold_if_replaced(it, scan, accepted_ids))}
    lost_runs = {it.target.run: ahead[it.source] for it in kept if it.source in ahead and it.target}
    unrelated_runs = {scan.runs[source]: hold for source, hold in replaced.items() if source in scan.runs}

    def hold_of_run(entry: StandbyVolume) -> StandbyHold | None:
        old, new = entry.target, scan.targets.get(entry.source)
        if old and not (new and new.snapshot_at.replace(microsecond=0) > old.snapshot_at) and old.run in lost_runs:
            return lost_runs[old.run]
        return unrelated_runs.get(scan.runs.get(entry.source, ""))

    holds = {it.source: hold_of_run(it) for it in kept if it.content or it.recovery_point} | replaced | ahead
    return [copy_with(each, hold=holds.get(each.source)) for each in entries]


def _hold_if_ahead(entry: StandbyVolume, scan: BankScan) -> StandbyHold | None:
    """Return a hold unless the bank has a complete run as new as the recovery point, and a backup as new as the content."""
    updated = entry.content if entry.content and entry.content.restore else None
    for held, in_bank in ((entry.recovery_point, scan.targets), (updated, scan.newest)):
        if held and (entry.source not in in_bank or held.snapshot_at > in_bank[entry.source].snapshot_at):
            return StandbyHold(reason=AHEAD_OF_BANK, message=only_copy_message(entry, held))
    return None


def _hold_if_replaced(entry: StandbyVolume, scan: BankScan, accepted_ids: Collection[str]) -> StandbyHold | None:
    backup = scan.targets.get(entry.source) or scan.newest.get(entry.source)
    if backup is None or backup.volume_id in accepted_ids or not is_unrelated(entry, backup):
        return None
    message = (
        f"PVC {entry.source} now has volume {backup.volume_id}, which is unrelated to volume {entry.source_volume_id}"
        " and may be empty, so the standby keeps its data. To take that data, restore with --standby as-is. To overwrite"
        " it, run `cinderbank standby --accept-new-volumes`"
    )
    return StandbyHold(reason=SOURCE_REPLACED, message=message, new_volume_id=backup.volume_id)


def has_newer_data(entry: StandbyVolume, snapshot_at: datetime) -> bool:
    return any(each and each.snapshot_at > snapshot_at for each in (entry.content, entry.recovery_point))


def why_protected(entry: StandbyVolume, entries: Sequence[StandbyVolume], backup_id: str, snapshot_at: datetime) -> str:
    """Return why a hold denies the volume to a restore of this backup, or "". Volumes that advance alone may still
    belong to one application, so none may go back in time past data that only the standby has."""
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
    marks = backup.volume_metadata
    ancestors = {backup.volume_id, lineage.origin_volume_id(backup.volume_id, marks), marks.get(lineage.RESTORED_FROM)}
    own = {entry.source_volume_id, entry.origin_id or entry.source_volume_id}
    return bool(entry.content or entry.recovery_point) and own.isdisjoint(ancestors)
