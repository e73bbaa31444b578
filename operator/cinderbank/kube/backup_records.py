"""Reads a `Backup` from each custom resource that describes one. Pure functions."""

import json

from cinderbank import lineage
from cinderbank.api.view import RecoveryPoint, VolumeBackup, VolumeRestore, raw_json
from cinderbank.api.volume_restore import RunBackupStatus
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.bank.catalog.backup import DAMAGED, Backup
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.catalog.runs import Run
from cinderbank.facts import BackupId, PointKey, VolumeId
from cinderbank.kube.objects import RECOVERY_POINT, Raw
from cinderbank.ports.bank import UnreadableBackup
from cinderbank.runs.state import Phase


def backup_of(raw: Raw) -> Backup | None:
    """Return the backup that a RecoveryPoint or a VolumeBackup represents, or None if it represents none."""
    if raw["kind"] == RECOVERY_POINT:
        return read_recovery_point(RecoveryPoint(raw))
    return _read_volume_backup(VolumeBackup(raw))


def read_recovery_point(point: RecoveryPoint) -> Backup | None:
    spec = point.spec
    status = point.status
    ready = point.condition("Ready")
    key = PointKey(spec.site, BackupId(spec.backup_id), VolumeId(spec.volume_id))
    snapshot_at = status.snapshot_time
    if not all(key):
        return None
    if snapshot_at is None:
        unreadable = UnreadableBackup(ready.reason or "Pending", ready.message)
        return Backup(key=key, at=begun_at(key.backup_id), unreadable=unreadable)
    return Backup(
        key=key,
        at=snapshot_at,
        name=status.volume_name or "",
        backup_name=status.backup_name or "",
        tags=status.tags,
        metadata=status.lineage or {},
        bootable=status.bootable is not False,
        server=_server_text(status.server),
        fault="" if ready.status == "True" else DAMAGED,
        fingerprint=status.fingerprint or "",
    )


def _read_volume_backup(backup: VolumeBackup) -> Backup | None:
    status = backup.status
    source = status.source
    is_done = status.phase is Phase.COMPLETED or backup.holds("Ready")
    if not (is_done and status.snapshot_taken_at and source and status.site and status.backup_id) or backup.is_deleting:
        return None
    banked = backup.condition("Banked")
    return Backup(
        key=PointKey(status.site, BackupId(status.backup_id), VolumeId(source.id)),
        at=status.snapshot_taken_at,
        name=source.name,
        backup_name=backup.spec.backup_name or backup.metadata.name,
        tags=selector_tags(backup),
        metadata=source.metadata,
        bootable=source.bootable,
        server=_server_text(backup.spec.server) or status.server_description,
        fault=f"backup/{backup.metadata.name} reports: {banked.message}" if banked.status == "False" else "",
    )


def selector_tags(backup: VolumeBackup) -> dict[str, str]:
    """Reconstruct those tags of a VolumeBackup's manifest that a selector needs."""
    tags = {**backup.spec.tags, **(backup.status.source_tags or {})}
    if (pvc := backup.status.pvc) and pvc.name:
        tags |= {lineage.PVC_NAMESPACE_TAG: backup.metadata.namespace, lineage.PVC_NAME_TAG: pvc.name}
    for tag, name in ((lineage.TOGETHER_TAG, "Together"), (lineage.CONSISTENT_TAG, "Consistent")):
        if (condition := backup.condition(name)).type:
            tags[tag] = condition.status.lower()
    return tags


def _server_text(server: ServerDescription | None) -> str | None:
    return json.dumps(dict(fields)) if (fields := raw_json(server)) else None


def read_history(restore: VolumeRestore) -> list[Backup]:
    """Return status.resolved.history, newest first."""
    resolved = restore.status.resolved
    return list(map(_read_history_entry, resolved.history or ())) if resolved else []


def _read_history_entry(entry: RunBackupStatus) -> Backup:
    run = Run(
        entry.run,
        entry.original_run,
        entry.policy,
        entry.group,
        entry.number,
        is_complete=entry.is_complete,
        members=tuple(entry.members),
        missing=entry.missing,
    )
    return Backup(
        key=PointKey(entry.site, BackupId(entry.backup_id), VolumeId(entry.volume_id)),
        at=entry.snapshot_at,
        run=run,
        is_restored=entry.is_restored,
        meets_objective=entry.meets_objective,
    )
