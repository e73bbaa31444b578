"""Keeps the intact backups in each bank of a ClusterBackupBank, and what a restore would make of them."""

import sys
from collections.abc import Mapping, Set
from dataclasses import dataclass, field

from cinderbank import lineage
from cinderbank.api.view import VolumeBackup
from cinderbank.bank.catalog.backup import Backup, read_objective
from cinderbank.bank.catalog.runs import read_run
from cinderbank.facts import BackupId, PointKey, VolumeId
from cinderbank.kube.objects import Key
from cinderbank.policy.restorable import BankedBackup, RestorablePoints, restorable_points
from cinderbank.policy.volume_selection import PolicyBackup, run_label

_NONE: Mapping[str, str] = {}
"""Shared, because a cluster has many backups."""


def read_banked_backup(backup: VolumeBackup, child: PolicyBackup | None) -> BankedBackup | None:
    """Return a committed backup as a restore would read it from its manifest, unless it is lost or being deleted.
    Only a backup with the cluster's cloud credentials can be in the cluster's bank."""
    status = backup.status
    if not backup.spec.cloud_credentials_ref.cluster_bank or backup.is_deleting or backup.holds("Banked") is False:
        return None
    is_committed = status.outcome is not None and status.outcome.phase == "Completed"
    snapshot_at = status.snapshot_taken_at
    if not (is_committed and status.site and status.backup_id and status.source and snapshot_at):
        return None
    key = PointKey(sys.intern(status.site), BackupId(status.backup_id), VolumeId(sys.intern(status.source.id)))
    tags = manifest_run_tags(backup, child)
    trimmed = Backup(
        key=key,
        at=snapshot_at,
        name=sys.intern(status.pvc.name if status.pvc and status.pvc.name else key.volume_id),
        tags=_NONE,
        metadata=_NONE,
        run=read_run(key, backup.spec.backup_name or backup.metadata.name, tags, None),
        objective=read_objective(tags, snapshot_at),
        is_restored=lineage.RESTORED_FROM in status.source.metadata,
        origin=sys.intern(lineage.origin_volume_id(key.volume_id, status.source.metadata)),
    )
    # If the operator's clock was ahead, those of the cloud and the API server limit the time of the run.
    point_at = max(snapshot_at, backup.metadata.creation_timestamp or snapshot_at)
    return BankedBackup(trimmed, min(child.point_at, point_at) if child else snapshot_at)


def manifest_run_tags(backup: VolumeBackup, child: PolicyBackup | None) -> dict[str, str]:
    """Reconstruct the tags of the manifest that describe the backup's run."""
    metadata, spec, status = backup.metadata, backup.spec, backup.status
    tags = {name: value for name, value in spec.tags.items() if name not in lineage.CREATOR_TAGS}
    tags |= status.source_tags or {}
    tags |= lineage.run_tags(metadata.annotations)
    tags[lineage.OBJECT_TAG] = f"{metadata.namespace}/{metadata.name}"
    tags[lineage.HOME_BANK_TAG] = spec.bank_ref.name
    if child is not None:
        tags[lineage.RUN_TAG] = run_label(child.first_run_at)
    if spec.hooks:
        tags[lineage.CONSISTENT_TAG] = "true"  # its value makes no difference to the group
    if spec.set:
        tags |= {lineage.SET_TAG: spec.set.name, lineage.SET_SIZE_TAG: str(spec.set.size)}
    if child is None and status.set and status.set.together:
        tags[lineage.SET_LEADER_TAG] = status.set.leader
    return tags


@dataclass(slots=True)
class _Namespace:
    backups: dict[Key, tuple[str, BankedBackup]] = field(default_factory=dict)
    """Each with the name of its BackupBank."""
    unusable: dict[Key, Set[tuple[str, BackupId]]] = field(default_factory=dict)
    """By policy: site and ID of the backups that it has found lost or unreadable. Their status may not say so."""
    points: dict[str, RestorablePoints] = field(default_factory=dict)
    """By BackupBank, until anything changes."""


class BankedBackups:
    """A part of `ResourceInventory`, whose lock guards it."""

    def __init__(self) -> None:
        self._namespaces: dict[str, _Namespace] = {}

    def put(self, key: Key, bank: str, backup: BankedBackup) -> None:
        namespace = self._namespaces.setdefault(key.namespace, _Namespace())
        if namespace.backups.get(key) != (bank, backup):
            namespace.backups[key] = bank, backup
            namespace.points.clear()

    def set_unusable(self, policy: Key, backups: Set[tuple[str, BackupId]]) -> None:
        namespace = self._namespaces.get(policy.namespace)
        if namespace is not None and namespace.unusable.get(policy, frozenset()) != backups:
            namespace.unusable[policy] = backups
            namespace.points.clear()

    def forget(self, key: Key) -> None:
        """Remove a backup, or the findings of a policy."""
        namespace = self._namespaces.get(key.namespace)
        if namespace is None:
            return
        if namespace.backups.pop(key, None) or namespace.unusable.pop(key, None):
            namespace.points.clear()
        if not namespace.backups:
            del self._namespaces[key.namespace]

    def restorable(self, namespace: str, bank: str) -> RestorablePoints:
        found = self._namespaces.get(namespace)
        if found is None:
            return {}
        if bank not in found.points:
            unusable = set[tuple[str, BackupId]]().union(*found.unusable.values())
            in_bank = (backup for name, backup in found.backups.values() if name == bank)
            found.points[bank] = restorable_points(each for each in in_bank if each.backup.key[:2] not in unusable)
        return found.points[bank]
