"""Lists the backups of a bank from a cluster's objects, for commands that choose among many volumes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from cinderbank import lineage
from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup, or_empty, raw_json
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.bank.catalog.selector import NOT_ALL_SEARCHED, Point, group_by_volume, has_tags, is_in_time
from cinderbank.client.catalog.from_bank import BackupRow
from cinderbank.client.cluster import Cluster, title
from cinderbank.facts import BackupId, BackupSelector, PointKey, RunWarning, VolumeId
from cinderbank.kube.catalog_points import read_recovery_point
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw
from cinderbank.kube.standby_backups import recovery_points
from cinderbank.lineage import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.runs.state import Phase


def point_of(raw: Raw) -> Point | None:
    """Return the backup that a RecoveryPoint or a VolumeBackup represents, or None if it represents none."""
    return read_recovery_point(RecoveryPoint(raw)) if raw["kind"] == RECOVERY_POINT else _from_volume_backup(raw)


def _from_volume_backup(raw: Raw) -> Point | None:
    backup = VolumeBackup(raw)
    status = backup.status
    snapshot_at, source, site, backup_id = status.snapshot_taken_at, status.source, status.site, status.backup_id
    is_done = status.phase is Phase.COMPLETED or backup.holds("Ready")
    if not (is_done and snapshot_at and source and site and backup_id) or backup.is_deleting:
        return None
    key, banked = PointKey(site, BackupId(backup_id), VolumeId(source.id)), backup.condition("Banked")
    fault = f"{title(raw)} reports: {banked.message}" if banked.status == "False" else ""
    name = backup.spec.backup_name or backup.metadata.name
    return Point(
        key=key,
        at=snapshot_at,
        name=source.name,
        backup_name=name,
        tags=_backup_tags(backup),
        metadata=source.metadata,
        fault=fault,
    )


def source_pvc_of(raw: Raw) -> str:
    """Return NAMESPACE/NAME of the PVC that a RecoveryPoint or a VolumeBackup has backed up, or ""."""
    if raw["kind"] != VOLUME_BACKUP:
        return RecoveryPoint(raw).status.claim or ""
    backup = VolumeBackup(raw)
    return "/".join(
        lineage.source_pvc(_backup_tags(backup), or_empty(backup.status.source, SourceVolume).metadata) or ()
    )


def _backup_tags(backup: VolumeBackup) -> dict[str, str]:
    """Reconstruct those tags of a VolumeBackup's manifest that a selector needs."""
    results = {TOGETHER_TAG: backup.condition("Together"), CONSISTENT_TAG: backup.condition("Consistent")}
    tags = {**backup.spec.tags, **(backup.status.source_tags or {})}
    if (pvc := backup.status.claim) and pvc.name:
        tags |= {lineage.PVC_NAMESPACE_TAG: backup.metadata.namespace, lineage.PVC_NAME_TAG: pvc.name}
    return tags | {tag: each.status.lower() for tag, each in results.items() if each.type}


def volume_backup_rows(cluster: Cluster, bank: str) -> Iterator[BackupRow]:
    return _to_rows(raw for raw in cluster.all(VOLUME_BACKUP) if VolumeBackup(raw).spec.bank_ref.name == bank)


def find_in_other_banks(cluster: Cluster, bank: str, wanted: BackupSelector) -> list[Point]:
    """Return each volume's newest matching VolumeBackup in another BackupBank. Its `fault` names that bank."""
    found = []
    for raw in cluster.all(VOLUME_BACKUP):
        other = VolumeBackup(raw).spec.bank_ref.name
        if other != bank and (point := point_of(raw)) and not point.fault:
            found.append(replace(point, fault=f"it was made in BackupBank {other}; add --bank {other}"))
    matching = (each for each in found if is_in_time(each, wanted) and has_tags(each, wanted))
    return [own[0] for own in group_by_volume(matching).values()]


def list_in_cluster(cluster: Cluster, bank: str) -> list[BackupRow]:
    """Merge the RecoveryPoints and VolumeBackups of a BackupBank into rows. A problem that either shows counts."""
    found = {each.point.key: each for each in volume_backup_rows(cluster, bank)}
    for point, server, bootable in _to_rows(cluster.all(RECOVERY_POINT, f"{BANK_LABEL}={bank}")):
        row = found.setdefault(point.key, BackupRow(point))
        if not (point.unreadable and point.unreadable.reason == "Pending"):
            fault = point.fault or row.point.fault
            # A RecoveryPoint may have had no space for the whole description.
            found[point.key] = BackupRow(replace(point, fault=fault), row.server or server, bootable)
    return list(found.values())


def list_up_to_standby(cluster: Cluster, bank: str) -> list[BackupRow]:
    """List the backups of a BackupBank, but for a volume with a standby only up to the standby's recovery point. The
    other volumes stay in the list, so that a plan reports them."""
    ready = {point.volume: point for point in map(Point.of, recovery_points(cluster.api, cluster.namespace, bank))}
    rows = {each.key: BackupRow(each) for each in ready.values()}
    for row in list_in_cluster(cluster, bank):
        if (last := ready.get(row.point.volume)) is None or row.point.key.backup_id <= last.key.backup_id:
            rows[row.point.key] = row
    return [*rows.values()]


def _to_rows(objects: Iterable[Raw]) -> Iterator[BackupRow]:
    for raw in objects:
        if point := point_of(raw):
            yield BackupRow(point, *_server_and_bootable(raw))


def _server_and_bootable(raw: Raw) -> tuple[ServerDescription | None, bool]:
    if raw["kind"] == RECOVERY_POINT:
        status = RecoveryPoint(raw).status
        return _validate_server(status.server), status.bootable is not False
    backup = VolumeBackup(raw)
    server = _validate_server(backup.spec.server) or ServerDescription.from_text(backup.status.server_description)
    return server, or_empty(backup.status.source, SourceVolume).bootable


def _validate_server(server: ServerDescription | None) -> ServerDescription | None:
    """Parse a server's unvalidated view, because a restore acts on it. None if it is empty. Raises InvalidSpec."""
    return ServerDescription.read(raw_json(server), "server") if raw_json(server) else None


def lacks_volumes(catalog: CatalogStatus) -> bool:
    """Return True if the limit of the catalog may hide a volume. An earlier operator does not count volumes."""
    return bool(catalog.left_out) and catalog.volumes_left_out != 0


def catalog_warnings(bank: Raw, *, newest_only: bool = False) -> list[RunWarning]:
    """Warn if the RecoveryPoints of this BackupBank may lack backups; with `newest_only`, the newest of a volume."""
    found = BackupBank(bank)
    spec, status = found.spec.catalog, or_empty(found.status.catalog, CatalogStatus)
    causes = {
        "it is not complete yet": not status.last_sync_time or status.pending,
        f"its last sync failed ({status.reason})": status.reason,
        "it is suspended": spec.suspend,
        "it has a selector": any(raw_json(spec.selector).values()),
        "it omits backups": (lacks_volumes(status) if newest_only else status.left_out) or status.names_taken,
    }
    reason = ", and ".join(text for text, holds in causes.items() if holds)
    return [RunWarning(NOT_ALL_SEARCHED, f"the catalog of {title(bank)} may lack backups: {reason}")] if reason else []
