"""Reads a RecoveryPoint as the backup that a selector sees. Pure functions."""

from __future__ import annotations

from cinderbank.api.view import RecoveryPoint
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.catalog.selector import DAMAGED, Point
from cinderbank.facts import BackupId, PointKey, VolumeId
from cinderbank.ports.bank import UnreadableBackup


def read_recovery_point(point: RecoveryPoint) -> Point | None:
    spec = point.spec
    status = point.status
    ready = point.condition("Ready")
    key = PointKey(spec.site, BackupId(spec.backup_id), VolumeId(spec.volume_id))
    snapshot_at = status.snapshot_time
    if not all(key):
        return None
    if snapshot_at is None:
        return Point(
            key=key, at=begun_at(key.backup_id), unreadable=UnreadableBackup(ready.reason or "Pending", ready.message)
        )
    fault = "" if ready.status == "True" else DAMAGED
    return Point(
        key=key,
        at=snapshot_at,
        name=status.volume_name or "",
        backup_name=status.backup_name or "",
        tags=status.tags,
        metadata=status.lineage or {},
        fault=fault,
        fingerprint=status.fingerprint or "",
    )
