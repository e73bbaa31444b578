"""Infers from backups alone which PVCs no longer existed at the end. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.runs import Run


@dataclass(frozen=True, slots=True)
class PvcActivity:
    last_backup: Backup
    has_missed_run: bool
    """True if the policy that backed it up last has had a run since the PVC's last backup of any kind."""
    is_retired: bool
    """True if such a run is complete. So the PVC was deleted or deselected, and its backups have not merely failed."""


@dataclass(frozen=True, slots=True)
class _PolicyRun:
    site: str
    first_snapshot_at: datetime
    is_complete: bool
    has_restored_volume: bool


def activity_of_pvcs(points: Iterable[Backup]) -> dict[tuple[str, str], PvcActivity]:
    """Return the activity of each PVC, by namespace and name. `points` may be a sample with the newest backup of each
    volume. A run of which it lacks a part counts as incomplete, so a sample never retires a live PVC."""
    readable = sorted((each for each in points if not each.unreadable), key=lambda each: each.rank)
    last_backups: dict[tuple[str, str], Backup] = {}
    last_policies: dict[tuple[str, str], str] = {}
    by_run: dict[tuple[str, str, str], list[Backup]] = defaultdict(list)
    for point in readable:
        run = point.run
        if run.policy:
            by_run[run.policy, run.owner, run.original_id].append(point)
        if point.pvc:
            last_backups[point.pvc] = point
        if point.pvc and run.policy:
            last_policies[point.pvc] = run.policy
    runs: dict[str | None, list[_PolicyRun]] = defaultdict(list)
    for (policy, _, _), backups in by_run.items():
        runs[policy].append(_describe_run(backups))
    found = {}
    for pvc, last in last_backups.items():
        missed = [each for each in runs[last_policies.get(pvc)] if _follows(each, last)]
        found[pvc] = PvcActivity(last, bool(missed), any(each.is_complete for each in missed))
    return found


def _whole_run(backup: Backup) -> Run:
    """Ignore consistency groups: a complete group says nothing about the other PVCs of its run."""
    return replace(backup.run, group="", group_size=0, server_volumes=())


def _describe_run(backups: Sequence[Backup]) -> _PolicyRun:
    run = _whole_run(backups[0])
    members = [(each.volume_id, _whole_run(each)) for each in backups]
    return _PolicyRun(
        site=backups[0].key.site,
        first_snapshot_at=backups[0].at,
        is_complete=run.knows_its_size and run.is_complete_with(members),
        has_restored_volume=any(each.is_restored for each in backups),
    )


def _follows(run: _PolicyRun, backup: Backup) -> bool:
    """Return True for a later run of the same applications. Two independent sites may have policies of one name, so
    that of another site counts only after a failover."""
    if backup.tags.get(lineage.MOVED_TO_TAG) == run.site:
        return False  # the target's runs lack a moved PVC for as long as its volume is only reserved
    is_same_installation = run.site == backup.key.site or run.has_restored_volume
    return is_same_installation and run.first_snapshot_at > backup.at
