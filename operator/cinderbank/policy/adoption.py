"""Decides which backups without a VolumeBackup a policy or a recreated VolumeBackup can adopt. Pure functions.

| the backup | belongs to the policy |
|---|---|
| names its namespace, and an object of one of its runs | yes |
| names another namespace, or an object that no run of this policy has | no |
| of an earlier release: has the name of such an object, and is of a volume that only this policy of that name has | yes |
| of an earlier release, and matches only in part; or cannot be read, and is of one of its volumes | unproven |
"""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from zoneinfo import ZoneInfo

from cinderbank.backup.steps import BackupRequest
from cinderbank.facts import VolumeId
from cinderbank.policy.cluster_rules import ClusterRules, kept_by_clusters
from cinderbank.policy.retention import RetentionRules, evaluate_retention
from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, RetryAttempt, child_name, read_run_label
from cinderbank.ports.bank import BackupProvenance

_CHILD_NAME = re.compile(r"(.+)-[0-9a-f]{8}-[0-9a-f]{4}-[0-9]{14}")
_parse_run_time = lru_cache(maxsize=4096)(read_run_label)
_parse_attempt = lru_cache(maxsize=4096)(RetryAttempt.read)
"""Cached: parsing is slow, each reconciliation parses all earlier backups, and those of a run share their labels."""


def name_prefix_of(name: str) -> str:
    """Return a VolumeBackup's name without its volume and run suffix. All backups of a policy share this prefix."""
    match = _CHILD_NAME.fullmatch(name)
    return match[1] if match else name


def name_prefix_of_policy(policy: str) -> str:
    return name_prefix_of(child_name(policy, VolumeId("00000000-0000"), datetime.fromisoformat("2000-01-01T00:00Z")))


@dataclass(frozen=True, slots=True)
class PolicyIdentity:
    """The properties by which a policy's backups are recognized in a bank."""

    namespace: str
    name: str
    backup_name: str | None
    """The backup name in the policy's template."""
    volumes: Collection[str]
    """The volumes that the policy selects or has backups of, and the volumes that these were restored from."""
    contested: Collection[str] = ()
    """The same as `volumes`, for the policies with the same name in other namespaces."""
    sources: Collection[str] = ()
    """The part of `volumes` that is known only as the source of a restore, which may have been a clone."""

    def has_volume_of(self, made: BackupProvenance) -> bool:
        is_clone = made.volume_id in self.sources and self.is_next_door(made)
        return made.volume_id in self.volumes and made.volume_id not in self.contested and not is_clone

    def is_next_door(self, made: BackupProvenance) -> bool:
        """Return True if the backup is of a PVC in another namespace."""
        return made.pvc.partition("/")[0] not in ("", self.namespace)


@dataclass(frozen=True, slots=True)
class OrphanedBackups:
    """The backups of a policy that have no VolumeBackup."""

    ours: Sequence[PolicyBackup] = ()
    """The proven backups, as the VolumeBackups that would represent them. `uid` is the backup ID."""
    unproven: int = 0


def find_orphaned_backups(owner: PolicyIdentity, site: str, found: Iterable[BackupProvenance]) -> OrphanedBackups:
    """Return the backups in `found` that provably belong to the policy, and count the doubtful ones."""
    ours, unproven = list[PolicyBackup](), 0
    for backup in found:
        run_at, volume_id = _parse_run_time(backup.name[-14:]), backup.volume_id
        if backup.namespace not in ("", owner.namespace) or (backup.is_tagged and not backup.run):
            continue
        if run_at is None or backup.name != child_name(owner.name, volume_id, run_at):
            unproven += not backup.is_tagged and backup.name in ("", owner.backup_name) and volume_id in owner.volumes
        elif backup.namespace or owner.has_volume_of(backup):
            orphan = PolicyBackup(
                name=backup.name,
                uid=backup.backup_id,
                volume_id=volume_id,
                run_at=run_at,
                state=PolicyBackupState.GOOD,
                point_at=max(run_at, backup.snapshot_at),
                stored=(site, backup.backup_id),
                attempt=_parse_attempt(backup.run),
                is_adopted=True,
                is_unscheduled=backup.is_unscheduled,
                snapshot_at=backup.snapshot_at,
            )
            ours.append(orphan)
        else:
            is_theirs = volume_id in owner.contested or owner.is_next_door(backup)
            unproven += volume_id in owner.volumes or not is_theirs
    return OrphanedBackups(ours, unproven)


def find_probably_held(
    retention: RetentionRules,
    left: Sequence[PolicyBackup],
    children: Iterable[PolicyBackup],
    zone: ZoneInfo,
    clusters: Iterable[ClusterRules] = (),
) -> set[str]:
    """Return the names of the orphaned backups (`left`) that retention would have deleted before their VolumeBackups
    were lost. Something has kept them, probably a hold."""
    before = [*left, *(it for it in children if it.is_adopted)]
    rules = replace(retention, max_deletes_per_run=len(before), prunes_adopted=True, expired=frozenset())
    if rules.now is not None and before:
        # The old policy is known to have worked only until its last backup. Nothing has expired since.
        rules = replace(rules, now=min(rules.now, max(it.point_at for it in before)))
    without_expiry = [replace(each, rules=replace(each.rules, expired=frozenset())) for each in clusters]
    verdicts = evaluate_retention(rules, before, zone, needed=kept_by_clusters(without_expiry, before, {}))
    return {it.child.name for it in verdicts if not it.kept} & {it.name for it in left}


def previous_owner_deadline(rules: RunRules, backups: Iterable[PolicyBackup]) -> datetime | None:
    """Return the time by which the writer of the adopted backups has missed a full run, unless it writes a newer one.
    Until then it may be a live cluster that relies on them. None if no backup is adopted."""
    last = max((each.run_at for each in backups if each.is_adopted), default=None)
    return None if last is None else rules.timetable.next_after(rules.timetable.next_after(last))


@dataclass(frozen=True, slots=True)
class NamespaceIdentity:
    """The namespace of a VolumeBackup. The UID distinguishes it from an earlier namespace with the same name."""

    name: str
    uid: str
    created_at: datetime

    def has_made(self, made: BackupProvenance) -> bool:
        return made.namespace_uid == self.uid if made.namespace_uid else made.begun_at >= self.created_at

    def has_concurrent_writer(self, backup: BackupProvenance) -> bool:
        """Return True if another namespace made the backup while this one existed, and so is not its predecessor."""
        return not self.has_made(backup) and backup.begun_at >= self.created_at


@dataclass(frozen=True, slots=True)
class Predecessor:
    made: BackupProvenance
    is_certain: bool
    """True if the backup records the namespace and name of the VolumeBackup, and has the same source."""


def find_predecessor(
    home: NamespaceIdentity, name: str, request: BackupRequest, found: Iterable[BackupProvenance]
) -> Predecessor | None:
    """Return the last backup that a VolumeBackup of this name made before its namespace (`home`) was recreated. Return
    None if this namespace has made one since: a user who deletes and reapplies the object wants a new backup."""

    def is_of_source(backup: BackupProvenance) -> bool:
        if request.pvc_name is not None:
            return backup.pvc == f"{home.name}/{request.pvc_name}"
        return backup.volume_id == request.volume_id or backup.volume_name == request.volume_name

    same_name = [
        each
        for each in found
        if each.name == (name if each.is_tagged else request.backup_name)
        and (each.namespace == home.name if each.namespace else is_of_source(each))
    ]
    earlier = [each for each in same_name if each.begun_at < home.created_at]
    if not earlier or any(map(home.has_made, same_name)):
        return None
    last = max(earlier, key=lambda each: each.backup_id)
    is_named = last.is_tagged or (bool(last.namespace) and last.name == name)
    return Predecessor(last, is_named and is_of_source(last))
