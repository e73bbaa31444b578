"""Collects what the objects of each namespace say about each volume. Pure functions."""

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE, reports_suspension
from cinderbank.api.view import VolumeBackupPolicy, VolumeRestore, or_empty
from cinderbank.api.volume_backup_policy import UnprotectedStatus, VolumeSelector
from cinderbank.client.backup_age import MAX_CLOCK_SKEW
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.cluster import credentials_of
from cinderbank.client.volumes.backups import LATE_SECONDS, BackupRow
from cinderbank.client.volumes.objects import ByKind, CachedObject, unix_time
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Name
from cinderbank.kube.summaries import rpo_seconds
from cinderbank.lineage import RESTORED_FROM
from cinderbank.runs.state import TERMINAL_PHASES


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyCoverage:
    """A policy that selects a volume."""

    namespace: str
    name: str
    bank: str
    credentials: str
    rpo_seconds: float
    is_running: bool
    is_suspended: bool
    suspension: str
    """NamespaceSuspended or SuspendedInUse if its whole namespace is suspended, else empty."""
    selects_only_pvcs: bool


@dataclass(slots=True, kw_only=True)
class VolumeSummary:
    name: str = ""
    backups: list[BackupRow] = field(default_factory=list)
    """The newest first."""
    policies: list[PolicyCoverage] = field(default_factory=list)
    """The policies that select it now."""
    has_volume_backup: bool = False
    failed_at: float = 0
    """When the newest failed backup was created."""
    attempts: list[tuple[float, str]] = field(default_factory=list)
    """The time of each backup that is "running" or has "failed"."""
    known_by: tuple[str, str] | None = None
    """Kind and name of an object that has the credentials for it."""
    cinder_name: str = ""
    """Empty unless it is known exactly. `name` may be that of a PVC."""
    origin: str = ""
    """Says what the volume was restored from; empty unless a restore created it."""
    root_disk_of: str = ""
    is_late: bool = False
    """True if the operator says that it misses the RPO of a policy."""
    is_in_project: bool = False
    """True if Cinder or the status of a policy lists it."""
    created_at: datetime | None = None
    """Known from a policy while the volume has no backup."""
    facts: VolumeFacts | None = None
    """What Cinder says, if it was asked."""

    @property
    def is_own(self) -> bool:
        return bool(self.policies or self.has_volume_backup) or any(row["own"] for row in self.backups)

    @property
    def counted(self) -> list[BackupRow]:
        """The backups that count for this volume. Another site's backups with the ID of one of our volumes do not."""
        return [row for row in self.backups if row["own"]] if self.is_own else self.backups


def summarize_volumes(
    by_kind: ByKind, backups: Sequence[BackupRow], projects: Mapping[str, Sequence[VolumeFacts]], now: float
) -> dict[Name, VolumeSummary]:
    """Return a summary by namespace and ID of each volume that an object names, or that is in one of the `projects`."""
    volumes: dict[Name, VolumeSummary] = defaultdict(VolumeSummary)
    for item in sorted((each for each in by_kind[VOLUME_BACKUP] if each.volume_id), key=lambda each: each.created_at):
        _add_volume_backup(volumes[item.namespace, item.volume_id], item)
    for row in backups:
        volume = volumes[row["namespace"], row["volumeID"]]
        volume.name = volume.name or row["volume"]
        volume.origin = volume.origin or row["origin"]
        volume.backups.append(row)
    for policy in by_kind[VOLUME_BACKUP_POLICY]:
        _add_policy(volumes, policy, now)
    for namespace, listed in projects.items():
        for facts in listed:
            _add_facts(volumes[namespace, facts.id], facts)
    for item in (*by_kind[VOLUME_BACKUP], *by_kind[RECOVERY_POINT]):
        if item.root_disk_of and (disk := volumes.get((item.namespace, item.volume_id))):
            disk.root_disk_of = item.root_disk_of
    for item in by_kind[VOLUME_RESTORE]:  # until a restored volume has a backup, only its restore shows the origin
        restore = VolumeRestore(item.raw)
        if item.backup_id and (restored := volumes.get((item.namespace, restore.status.created_volume_id or ""))):
            restored.origin = restored.origin or describe_restore_origin({RESTORED_FROM: item.volume_id})
    return dict(volumes)


def _add_volume_backup(volume: VolumeSummary, item: CachedObject) -> None:
    volume.name = item.volume_name or volume.name
    volume.has_volume_backup = True
    volume.known_by = item.kind, item.name
    volume.cinder_name = item.point.name if item.point else volume.cinder_name
    if item.phase == "Failed":
        volume.failed_at = item.created_at
        volume.attempts.append((item.snapshot_at or item.created_at, "failed"))
    elif item.phase not in (*TERMINAL_PHASES, "Deleting") and not item.ready:
        volume.attempts.append((item.snapshot_at or item.created_at, "running"))


def _add_facts(volume: VolumeSummary, facts: VolumeFacts) -> None:
    volume.facts = facts
    volume.is_in_project = True
    volume.name = volume.name or facts.name
    volume.cinder_name = facts.name
    volume.origin = describe_restore_origin(facts.metadata) or volume.origin


def _add_policy(volumes: Mapping[Name, VolumeSummary], item: CachedObject, now: float) -> None:
    """Add what the status of a policy says. `volumes` must create the entries that it lacks."""
    policy = VolumeBackupPolicy(item.raw)
    status = policy.status
    for each in (*status.volumes, *or_empty(status.unprotected, UnprotectedStatus).volumes):
        volume = volumes[item.namespace, each.volume_id]
        volume.name = volume.name or each.name or ""
        volume.known_by = volume.known_by or (item.kind, item.name)
        volume.cinder_name = each.name or ""
        volume.created_at = each.created_time or volume.created_at
        volume.is_in_project = True
    coverage = _coverage_of(item, policy, now)
    for volume_id in status.selected_volume_ids or {each.volume_id for each in status.volumes}:
        volume = volumes[item.namespace, volume_id]
        volume.policies.append(coverage)
        volume.known_by = item.kind, volume.policies[0].name
        volume.is_in_project = True
    for volume_id in status.late_volume_ids or ():
        volumes[item.namespace, volume_id].is_late = True


def _coverage_of(item: CachedObject, policy: VolumeBackupPolicy, now: float) -> PolicyCoverage:
    is_late = unix_time(policy.status.next_run_time) < now - LATE_SECONDS
    selector = or_empty(policy.spec.selector, VolumeSelector)
    selects_others = selector.volume_ids or selector.volume_names or selector.metadata or selector.servers
    return PolicyCoverage(
        namespace=item.namespace,
        name=item.name,
        bank=policy.spec.template.spec.bank_ref.name,
        credentials=credentials_of(item.raw or {}),
        rpo_seconds=rpo_seconds(policy) or math.inf,
        is_running=item.ready and not policy.spec.suspend and not is_late,
        is_suspended=policy.spec.suspend,
        suspension=_suspension_of(policy),
        selects_only_pvcs=bool(selector.persistent_volume_claims or selector.remaining_pvcs) and not selects_others,
    )


def _suspension_of(policy: VolumeBackupPolicy) -> str:
    reason = policy.condition("Ready").reason
    if reason in (NAMESPACE_SUSPENDED, SUSPENDED_IN_USE):
        return reason
    return NAMESPACE_SUSPENDED if reports_suspension(policy) else ""


def merge_summaries(summaries: Sequence[VolumeSummary]) -> VolumeSummary:
    """Combine what several namespaces say about one volume. Where they differ, the first wins."""
    if len(summaries) == 1:
        return summaries[0]
    merged = VolumeSummary()
    for each in summaries:
        merged.backups += each.backups
        merged.policies += each.policies
        merged.attempts += each.attempts
        merged.name = merged.name or each.name
        merged.cinder_name = merged.cinder_name or each.cinder_name
        merged.origin = merged.origin or each.origin
        merged.root_disk_of = merged.root_disk_of or each.root_disk_of
        merged.created_at = merged.created_at or each.created_at
        merged.facts = merged.facts or each.facts
        merged.failed_at = max(merged.failed_at, each.failed_at)
        merged.has_volume_backup |= each.has_volume_backup
        merged.is_in_project |= each.is_in_project
        merged.is_late |= each.is_late
    merged.backups.sort(key=lambda row: (row["time"], bool(row["name"])), reverse=True)
    return merged


def protecting(backups: Iterable[BackupRow], now: float) -> list[BackupRow]:
    """Return the backups that protect a volume. One that only a point-in-time view shows has been deleted, and one from
    the future would stay recent long after the backups have stopped."""
    latest = now + MAX_CLOCK_SKEW.total_seconds()
    return [row for row in backups if not (row["fault"] or row["past"]) and row["time"] <= latest]
