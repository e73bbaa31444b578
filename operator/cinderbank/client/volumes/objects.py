"""Summarizes each of our objects, so that thousands of backups fit into memory. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

from cinderbank import lineage
from cinderbank.api.run_status import PvcStatus, RunStatus, SourceVolume
from cinderbank.api.view import (
    BackupBank,
    BankCheck,
    ClusterBackupBank,
    RecoveryPoint,
    ResourceView,
    TaskView,
    VolumeBackup,
    VolumeRestore,
    or_empty,
    view_by_kind,
)
from cinderbank.api.volume_backup import PvcSource
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.runs import read_run, read_server
from cinderbank.client.advice import find_problems, is_seen
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.root_disks import server_of_root_disk
from cinderbank.client.volumes.open_requests import WriteTimes, awaits_operator, write_times
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.banked_backups import manifest_run_tags
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK, VOLUME_RESTORE, Raw
from cinderbank.kube.summaries import child_of
from cinderbank.lineage import CONSISTENT_TAG
from cinderbank.policy.volume_selection import POLICY_LABEL
from cinderbank.text.time_format import parse_time_or_none


@dataclass(frozen=True, slots=True, kw_only=True)
class CachedObject:
    """The summary of one object. Times are Unix times. What the object does not say is empty or 0."""

    kind: str
    namespace: str
    name: str
    phase: str
    ready: bool
    reason: str
    created_at: float
    ended_at: float
    snapshot_at: float
    volume_id: str
    volume_name: str
    size_gib: int
    bank: str
    site: str
    backup_id: str
    policy: str
    raw: Raw | None
    """The whole object. None for a good backup or RecoveryPoint: there are thousands of these."""
    pvc: str = ""
    point: Backup | None = None
    """The backup that it shows."""
    run: str = ""
    """An identifier that the backups of one run share."""
    consistent: bool | None = None
    """None for a backup without hooks."""
    stored_bytes: int | None = None
    """What the backup has added to the bank."""
    locked_until: float = 0
    read_bytes: int | None = None
    no_ceph: str = ""
    missed_change: str = ""
    root_disk_of: str = ""
    persistent_volume: str = ""
    requested_at: float = 0
    """Since when it waits for a reaction of the operator; 0 if it does not, or if that time is unknown."""
    answered_at: float = 0
    """When its status was last written."""


ByKind = Mapping[str, list[CachedObject]]
"""Has a list for every kind."""


def group_by_kind(items: Iterable[CachedObject]) -> ByKind:
    """Group the objects, and leave out the dry runs of restores."""
    by_kind: dict[str, list[CachedObject]] = defaultdict(list)
    for item in items:
        if not (item.kind == VOLUME_RESTORE and VolumeRestore(item.raw).spec.dry_run):
            by_kind[item.kind].append(item)
    return by_kind


def whole_objects(items: Iterable[CachedObject]) -> list[Raw]:
    return [item.raw for item in items if item.raw]


def unix_time(value: object) -> float:
    """Convert a time or its text. Return 0 for anything else."""
    found = value if isinstance(value, datetime) else parse_time_or_none(value)
    return found.timestamp() if found else 0


def to_cached_object(raw: Raw, previous: CachedObject | None = None) -> CachedObject:
    """Summarize an object. `previous` is the summary of its last version."""
    written = write_times(raw)
    raw["metadata"].pop("managedFields", None)
    resource = ClusterBackupBank(raw) if raw["kind"] == CLUSTER_BACKUP_BANK else view_by_kind(raw)
    metadata, ready = resource.metadata, resource.condition("Ready")
    phase = resource.status.phase if isinstance(resource, TaskView) else None
    is_backup = isinstance(resource, VolumeBackup | RecoveryPoint)
    is_good = is_backup and ready.status == "True" and not find_problems(raw)
    point = backup_of(raw) if is_backup else None
    return CachedObject(
        kind=raw["kind"],
        namespace=metadata.namespace,
        name=metadata.name,
        phase="Deleting" if resource.is_deleting else str(phase or "Pending"),
        ready=ready.status == "True",
        reason=ready.reason or "Pending",
        created_at=unix_time(metadata.creation_timestamp),
        **_subject_of(resource)._asdict(),
        raw=None if is_good else raw,
        pvc=source_pvc_of(raw),
        root_disk_of=server_of_root_disk(resource) if isinstance(resource, VolumeBackup | RecoveryPoint) else "",
        point=point and _with_run(point, resource, raw).trimmed(),
        run=(point and lineage.run_id_from_tags(point.tags, point.backup_name)) or "",
        requested_at=_requested_at(resource, written, previous),
        answered_at=written.status,
    )


def _with_run(point: Backup, resource: ResourceView | ClusterBackupBank, raw: Raw) -> Backup:
    """Give a VolumeBackup the run that its RecoveryPoint will have after the next sync of the catalog."""
    if not isinstance(resource, VolumeBackup):
        return point
    tags = manifest_run_tags(resource, child_of(raw))
    return replace(point, run=read_run(point.key, point.backup_name, tags, read_server(point.server)))


def _requested_at(
    resource: ResourceView | ClusterBackupBank, written: WriteTimes, previous: CachedObject | None
) -> float:
    if isinstance(resource, ClusterBackupBank) or not awaits_operator(resource):
        return 0
    if not is_seen(resource):
        return unix_time(resource.metadata.creation_timestamp)
    if previous and previous.requested_at and previous.answered_at == written.status:
        return previous.requested_at  # a second request must not make the wait look new
    return written.request


class _Subject(NamedTuple):
    """The fields of a `CachedObject` whose source differs from kind to kind."""

    ended_at: float = 0
    snapshot_at: float = 0
    volume_id: str = ""
    volume_name: str = ""
    size_gib: int = 0
    bank: str = ""
    site: str = ""
    backup_id: str = ""
    policy: str = ""
    consistent: bool | None = None
    stored_bytes: int | None = None
    locked_until: float = 0
    read_bytes: int | None = None
    no_ceph: str = ""
    missed_change: str = ""
    persistent_volume: str = ""


def _subject_of(resource: ResourceView | ClusterBackupBank) -> _Subject:
    match resource:
        case VolumeBackup():
            return _backup_subject(resource)
        case VolumeRestore():
            subject, pvc = _run_subject(resource.status), resource.spec.target.persistent_volume_claim
            return subject._replace(volume_name=subject.volume_name or (pvc.name if pvc else ""))
        case RecoveryPoint(spec=spec, status=status):
            return _Subject(
                snapshot_at=unix_time(status.snapshot_time),
                volume_id=spec.volume_id,
                volume_name=status.volume_name or "",
                size_gib=status.size_gib or 0,
                bank=spec.bank_ref.name,
                site=spec.site,
                backup_id=spec.backup_id,
                consistent={"true": True, "false": False}.get(status.tags.get(CONSISTENT_TAG, "")),
                stored_bytes=status.stored_bytes,
                locked_until=unix_time(status.locked_until),
            )
        case BankCheck():
            ended_at = unix_time(resource.status.completed_time)
            return _Subject(ended_at, bank=resource.spec.bank_ref.name, backup_id=resource.spec.backup_id or "")
        case BackupBank():
            return _Subject(site=resource.spec.site)
    return _Subject()


def _run_subject(status: RunStatus) -> _Subject:
    source = or_empty(status.source, SourceVolume)
    return _Subject(
        ended_at=unix_time(status.completed_at),
        snapshot_at=unix_time(status.snapshot_taken_at),
        volume_id=source.id,
        volume_name=or_empty(status.pvc, PvcStatus).name or source.name,
        size_gib=source.size_gib,
        site=status.site or "",
        backup_id=status.backup_id or "",
        persistent_volume=or_empty(status.pvc, PvcStatus).persistent_volume,
        no_ceph=status.no_ceph.message if status.no_ceph else "",
    )


def _backup_subject(backup: VolumeBackup) -> _Subject:
    """Return the fields of a backup. Until its status names the volume, use its spec, as `child_of` does."""
    subject, source, child = _run_subject(backup.status), backup.spec.source, child_of(backup.raw)
    name = subject.volume_name or backup.volume_name or or_empty(source.persistent_volume_claim, PvcSource).name
    return subject._replace(
        snapshot_at=child.point_at.timestamp() if child else subject.snapshot_at,
        volume_id=subject.volume_id or (child.volume_id if child else ""),
        volume_name=name,
        bank=backup.spec.bank_ref.name,
        policy=backup.metadata.labels[POLICY_LABEL] if child else "",
        consistent=backup.holds("Consistent"),
        stored_bytes=progress.bytes_stored if (progress := backup.status.progress) else None,
        locked_until=unix_time(backup.status.locked_until),
        read_bytes=progress.bytes_read if progress else None,
        missed_change=backup.status.missed_change or "",
    )
