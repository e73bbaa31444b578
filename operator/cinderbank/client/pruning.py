"""Applies the retention rules of policies to the backups of a bank, without their objects. Pure functions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from cinderbank import lineage
from cinderbank.backup.sets import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.bank.catalog.listing import MAX_ID_CLOCK_SKEW, begun_at
from cinderbank.client.catalog.from_bank import BackupRow
from cinderbank.facts import VolumeId
from cinderbank.policy.retention import (
    MIN_DELETES_PER_RUN,
    RetentionReason,
    RetentionRules,
    RetentionVerdict,
    backups_in_kept_groups,
    evaluate_retention,
)
from cinderbank.policy.volume_selection import Child, ChildState


def retention_verdicts(
    backups: Sequence[BackupRow], retention: RetentionRules, zone: ZoneInfo, now: datetime
) -> tuple[RetentionVerdict, ...]:
    """Decide which backups of one site the retention rules keep. The name of a verdict's child is the backup ID. A
    damaged or unreadable backup never counts as good, and is never deleted."""
    begun: dict[str, datetime] = {}
    for each in sorted(backups, key=lambda it: it.point.at):
        begun.setdefault(_run_of(each), each.point.at)
    children = [_to_child(each, begun[_run_of(each)], now) for each in backups]
    lineages = {each.volume_id: each.volume_id for each in children}
    rules = replace(retention, now=now)
    needed = backups_in_kept_groups(rules, children, zone, lineages)
    # The disks of one set may fall into different days. A rule that keeps one of them keeps the server's others too.
    unlimited = evaluate_retention(replace(rules, max_deletes_per_run=len(children)), children, zone)
    kept = (each.child for each in unlimited if each.kept and each.child.state is ChildState.GOOD)
    disks = {(each.run_at, volume_id) for each in kept for volume_id in each.server_volumes}
    whole = {each.name: RetentionReason.WHOLE_SERVER for each in children if (each.run_at, each.volume_id) in disks}
    return evaluate_retention(rules, children, zone, needed=whole | needed)


def default_delete_limit(backups: Sequence[BackupRow], last_deleted_at: datetime | None) -> int:
    """Return how many backups one call may delete: enough to keep up with any schedule, but not a whole history after
    a typing error in the rules. Backups count as new since the site's last deletion, but for 1 to 8 days before the newest."""
    times = [begun_at(each.point.key.backup_id) for each in backups]
    if not times:
        return MIN_DELETES_PER_RUN
    newest = max(times)
    since = min(max(last_deleted_at or newest, newest - timedelta(days=8)), newest - timedelta(days=1))
    volumes = {each.point.key.volume_id for each in backups}
    return max(MIN_DELETES_PER_RUN, 2 * len(volumes), 2 * sum(at > since for at in times))


def is_operator_backup(backup: BackupRow) -> bool:
    """Return True if an operator made the backup. Its VolumeBackup may have a hold, which the bank does not record."""
    point = backup.point
    return lineage.OBJECT_TAG in point.tags or "/" in (lineage.run_id_from_tags({}, point.backup_name) or "")


def _run_of(backup: BackupRow) -> str:
    point = backup.point
    return (
        lineage.run_id_from_tags(point.tags, point.backup_name)
        or (backup.server and backup.server.set_id)
        or point.key.backup_id
    )


def _to_child(backup: BackupRow, run_at: datetime, now: datetime) -> Child:
    point, server = backup.point, backup.server
    state = (
        ChildState.LOST
        if point.problem
        else ChildState.WORKING
        if point.at > now + MAX_ID_CLOCK_SKEW
        else ChildState.GOOD
    )
    return Child(
        point.key.backup_id,
        point.key.backup_id,
        point.key.volume_id,
        run_at,
        state,
        point.at,
        server_id=server.id if server else "",
        server_volumes=tuple(VolumeId(it.volume_id) for it in server.volumes if not it.excluded) if server else (),
        set_name=point.tags.get(lineage.SET_TAG, ""),
        set_size=lineage.read_count(point.tags, lineage.SET_SIZE_TAG) or 1,
        run_size=lineage.read_count(point.tags, lineage.RUN_SIZE_TAG),
        stand_in=lineage.StandIn.read(point.tags),
        has_volume_group=lineage.GROUP_TAG in point.tags,
        has_hooks=CONSISTENT_TAG in point.tags,
        is_consistent=point.tags.get(CONSISTENT_TAG) == "true",
        is_apart=point.tags.get(TOGETHER_TAG) == "false",
    )
