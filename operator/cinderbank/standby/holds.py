"""Holds: a volume that may have the only copy of its data is overwritten neither by an update nor by a failover."""

from collections.abc import Collection, Sequence
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbyBackup, StandbyHold, StandbyVolume
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import AHEAD_OF_BANK, SOURCE_REPLACED
from cinderbank.standby.observed import BankScan
from cinderbank.standby.state import LEASED_TO_FAILOVER, EntryState, copy_with, has_content, has_data, state_of
from cinderbank.text.time_format import format_time


def with_holds(entries: Sequence[StandbyVolume], scan: BankScan, accepted_ids: Collection[str]) -> list[StandbyVolume]:
    """Set or clear each hold. It extends to the rest of the run, because a part of a consistency group is of no use."""
    # A volume that a failover has leased or taken is no longer the standby's to protect.
    kept = [each for each in entries if state_of(each) not in (*LEASED_TO_FAILOVER, EntryState.HANDED_OVER)]
    holds: dict[str, StandbyHold] = {}
    lost_runs: dict[str, StandbyHold] = {}
    unrelated_runs: dict[str, StandbyHold] = {}
    for entry in kept:
        if hold := _hold_if_replaced(entry, scan, accepted_ids):
            holds[entry.source] = hold
            if entry.source in scan.runs:
                unrelated_runs[scan.runs[entry.source]] = hold
        if hold := _hold_if_ahead(entry, scan):
            holds[entry.source] = hold  # if both apply, this one counts, because it denies more restores
            if entry.target:
                lost_runs[entry.target.run] = hold
    for entry in kept:
        if entry.source in holds or not has_data(entry):
            continue
        if entry.target and entry.target.run in lost_runs and not _has_newer_run(entry.source, entry.target, scan):
            # The bank has lost another volume of this run. An update would take this one back to an older run.
            holds[entry.source] = lost_runs[entry.target.run]
        elif hold := unrelated_runs.get(scan.runs.get(entry.source, "")):
            # Another PVC of its next run was recreated, and keeps its old data. This volume has to match that.
            holds[entry.source] = hold
    return [copy_with(each, hold=holds.get(each.source)) for each in entries]


def _has_newer_run(source: str, target: StandbyBackup, scan: BankScan) -> bool:
    backup = scan.targets.get(source)
    return backup is not None and backup.snapshot_at.replace(microsecond=0) > target.snapshot_at


def _hold_if_ahead(entry: StandbyVolume, scan: BankScan) -> StandbyHold | None:
    """Return a hold if backups were deleted or damaged, so that the bank has only older data than the standby."""
    point = entry.recovery_point
    if point and _is_newer(point, scan.targets.get(entry.source)):  # only a complete run replaces a recovery point
        return StandbyHold(reason=AHEAD_OF_BANK, message=only_copy_message(entry, point))
    # Only what an update has written counts. A canceled failover may have left a backup that the scan does not select.
    content = entry.content
    if content and content.restore and _is_newer(content, scan.newest.get(entry.source)):
        return StandbyHold(reason=AHEAD_OF_BANK, message=only_copy_message(entry, content))
    return None


def _is_newer(held: StandbyBackup, in_bank: BackupDescription | None) -> bool:
    return in_bank is None or held.snapshot_at > in_bank.snapshot_at


def _hold_if_replaced(entry: StandbyVolume, scan: BankScan, accepted_ids: Collection[str]) -> StandbyHold | None:
    """Return a hold if the PVC was recreated with an unrelated volume, until the user accepts that one."""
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
    """Return why a hold denies the volume to a restore of this backup, or ""."""
    if entry.hold and entry.hold.reason == AHEAD_OF_BANK:
        return entry.hold.message
    if entry.hold and not has_content(entry, backup_id):
        return entry.hold.message  # of a recreated PVC, only the backup that the volume has overwrites nothing
    if not has_newer_data(entry, snapshot_at):
        return ""
    # The restore goes back in time. Volumes that advance alone may still belong to one application, so none may go
    # back past data that only the standby has.
    for each in entries:
        if each.hold and each.hold.reason == AHEAD_OF_BANK and has_newer_data(each, snapshot_at):
            return each.hold.message
    return ""


def only_copy_message(entry: StandbyVolume, held: StandbyBackup) -> str:
    return (
        f"the standby may have the only copy of the run of {format_time(held.snapshot_at)}, because the bank has no complete"
        f" and intact run of {entry.source} that is as new. To take that data, restore with --standby as-is"
    )


def is_unrelated(entry: StandbyVolume, backup: BackupDescription) -> bool:
    """True if the entry has data, and no restore or rollback connects its source with the volume of this backup."""
    marks = backup.volume_metadata
    ancestors = {backup.volume_id, lineage.origin_volume_id(backup.volume_id, marks), marks.get(lineage.RESTORED_FROM)}
    own = {entry.source_volume_id, entry.origin_id or entry.source_volume_id}
    return has_data(entry) and own.isdisjoint(ancestors)
