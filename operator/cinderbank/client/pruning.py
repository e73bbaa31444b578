"""Applies the retention rules of policies to the backups of a bank, without their objects. Pure functions."""

from collections import defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup, newest_first
from cinderbank.bank.catalog.listing import MAX_ID_CLOCK_SKEW, MAX_LEAD_OVER_COMMIT, begun_at
from cinderbank.bank.catalog.runs import read_server, run_id_of
from cinderbank.bank.store.consistency import SETTLING_TIME
from cinderbank.client.server.sets import ServerSet, matching_sets
from cinderbank.facts import BackupSelector, VolumeId
from cinderbank.lineage import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.policy.retention import (
    MIN_DELETES_PER_RUN,
    MIN_UNSCHEDULED_LIFETIME,
    RetentionReason,
    RetentionRules,
    RetentionVerdict,
    backups_in_kept_groups,
    evaluate_retention,
)
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState


def retention_verdicts(
    backups: Sequence[Backup], retention: RetentionRules, zone: ZoneInfo, now: datetime, *, may_be_stale: bool = False
) -> tuple[RetentionVerdict, ...]:
    """Decide which backups of one site the retention rules keep. The name of a verdict's child is the backup ID. A
    damaged or unreadable backup never counts as good, and is never deleted. `may_be_stale` says that `backups` comes
    from a listing that may omit recent ones."""
    children = _to_children(backups, now)
    lineages = {each.volume_id: each.volume_id for each in children}
    rules = replace(retention, now=now)
    usable = [each for each in backups if _state_of(each, now) is PolicyBackupState.GOOD]
    scheduled = [each for each in usable if not _is_unscheduled(each)]
    needed = dict.fromkeys(_in_recent_runs_of_cli(usable, now), RetentionReason.RECENT)
    for history in (usable, scheduled, *_histories_of_makers(usable), *_histories_of_makers(scheduled)):
        needed |= dict.fromkeys(_in_newest_complete_runs(history), RetentionReason.WHOLE_SET)
    if may_be_stale:
        needed |= dict.fromkeys(_in_runs_with_unlisted_members(usable, now), RetentionReason.WHOLE_SET)
    needed |= dict.fromkeys(_other_disks_of_kept_backups(rules, children, zone), RetentionReason.WHOLE_SERVER)
    needed |= dict.fromkeys(_in_last_sets_with_root_disk(usable), RetentionReason.WHOLE_SERVER)
    needed |= dict.fromkeys(_in_last_sets_with_root_disk(scheduled), RetentionReason.WHOLE_SERVER)
    without_run = {each.key.backup_id for each in backups if _needs_at_most_its_server(each)}
    needed |= backups_in_kept_groups(rules, children, zone, lineages, without_run=without_run)
    return evaluate_retention(rules, children, zone, needed=needed)


def _is_unscheduled(backup: Backup) -> bool:
    """Return True for a backup that a policy made outside its schedule, or that a person made at a terminal."""
    if backup.tags.get(lineage.SCHEDULED_TAG) == "false":
        return True
    run = lineage.run_from_tags(backup.tags, backup.backup_name)
    if run is not None and run.is_of_policy:
        return lineage.is_unscheduled_run(backup.tags, run.first_attempt or run.label)
    # With a backupName in the template and without a set, only this tag shows the policy's run.
    run_time = backup.tags.get(lineage.RUN_TAG, "").partition("-")[0]
    return bool(run_time) and lineage.is_unscheduled_run(backup.tags, run_time)


def _in_recent_runs_of_cli(usable: Sequence[Backup], now: datetime) -> list[str]:
    """Return the backups that `cinderbank backup` has just made without Kubernetes. A person may have started one through a
    script, so all get the lifetime of an unscheduled one. A run ages as a whole, so that no set is torn apart."""
    of_cli = [each for each in usable if lineage.PROJECT_TAG in each.tags]
    recent_runs = {_run_id(each) for each in of_cli if now - each.at <= MIN_UNSCHEDULED_LIFETIME}
    return [each.backup_id for each in of_cli if _run_id(each) in recent_runs]


def _needs_at_most_its_server(backup: Backup) -> bool:
    """Return True if the CLI made the backup alone or with its server, whose complete sets have their own rules.
    Any other backup may be from a run that does not record its size."""
    if is_operator_backup(backup):
        return False
    run = lineage.run_from_tags(backup.tags)
    return run is None or (read_server(backup.server) is not None and not run.is_of_policy)


def _in_last_sets_with_root_disk(usable: Sequence[Backup]) -> set[str]:
    """Return the backups in each server's newest complete set with a root disk. Newer single backups of its disks do
    not replace that set, because no restore combines them into a server."""
    last: dict[str, ServerSet] = {}
    for each in sorted(matching_sets(usable, BackupSelector()), key=lambda it: it.snapshot_at):
        if each.is_complete and each.has_root_disk:
            last[each.server.id] = each
    needed: set[str] = set()
    for each in last.values():
        needed.update(member.backup_id for member in each.members)
    return needed


def _histories_of_makers(usable: Sequence[Backup]) -> list[list[Backup]]:
    """Return the backups of each policy, and those of manual groups. A newer backup that another maker took is not
    known to be consistent with the rest of a group, so it must not replace the group's last complete run."""
    by_policy: dict[str, list[Backup]] = defaultdict(list)
    in_manual_groups: list[Backup] = []
    for each in usable:
        if each.run.policy:
            by_policy[each.run.policy].append(each)
        elif each.run.group:
            # Each manual set may have a new name, so any complete one replaces an earlier one, as in a restore.
            in_manual_groups.append(each)
    return [*by_policy.values(), in_manual_groups]


def _in_newest_complete_runs(usable: Sequence[Backup]) -> set[str]:
    """Return the backups in each volume's newest complete run, as a restore finds it. The groups of a policy are not
    enough here: only the tags connect a run with its repeats, and tell apart two sets of one name."""
    in_groups = newest_first(usable)
    # The PVCs of a Pod are also part of their policy's run, which a rollback of several applications needs whole.
    in_runs = [_in_whole_run(each) for each in in_groups]
    return _in_newest_complete_units(in_groups) | _in_newest_complete_units(in_runs)


def _in_whole_run(backup: Backup) -> Backup:
    run = backup.run.without_pod_group()
    return backup if run is backup.run else replace(backup, run=run)


def _in_newest_complete_units(backups: Sequence[Backup]) -> set[str]:
    """`backups` are newest first."""
    runs = _by_original_run(backups)
    members_by_unit: dict[Hashable, list[str]] = {}
    newest_of_volume: dict[str, list[str]] = {}
    for own in backups:
        if own.volume_id in newest_of_volume or not own.run.knows_its_size:
            continue
        unit = own.run.unit, own.run.server_volumes
        if unit not in members_by_unit:
            members_by_unit[unit] = _members_if_complete(own, runs[own.run.original_id])
        if members_by_unit[unit]:
            newest_of_volume[own.volume_id] = members_by_unit[unit]
    needed: set[str] = set()
    for members in newest_of_volume.values():
        if len(members) > 1:  # a run of one backup offers nothing over a newer backup
            needed.update(members)
    return needed


def _by_original_run(backups: Sequence[Backup]) -> dict[str, list[Backup]]:
    runs: dict[str, list[Backup]] = defaultdict(list)
    for each in backups:
        runs[each.run.original_id].append(each)
    return runs


def _in_runs_with_unlisted_members(usable: Sequence[Backup], now: datetime) -> set[str]:
    """Return the recent backups whose run seems incomplete. The rest of that run may only be unlisted, and it may be the
    newest complete one."""
    runs = _by_original_run(usable)
    needed: set[str] = set()
    for own in usable:
        if now - own.at > SETTLING_TIME:
            continue
        members = runs[own.run.original_id]
        if not (own.is_run_complete_with(members) and _in_whole_run(own).is_run_complete_with(members)):
            needed.add(own.backup_id)
    return needed


def _members_if_complete(own: Backup, run: Sequence[Backup]) -> list[str]:
    """Return the ID of one backup of each volume that completes the run of `own`, or none. `run` is newest first."""
    if not own.is_run_complete_with(run):
        return []
    by_volume: dict[str, str] = {}
    for other in run:
        if own.run.is_completed_by(other.volume_id, other.run):
            by_volume.setdefault(other.volume_id, other.backup_id)
    return list(by_volume.values())


def _other_disks_of_kept_backups(rules: RetentionRules, children: Sequence[PolicyBackup], zone: ZoneInfo) -> list[str]:
    """Return the backups that share a server's set, complete or not, with one that the rules keep. A root disk is
    copied hours after the snapshots of its set, so keepDaily alone could keep each disk from another set."""
    unlimited = replace(rules, max_deletes_per_run=len(children))
    kept_disks: dict[datetime, set[VolumeId]] = defaultdict(set)
    for verdict in evaluate_retention(unlimited, children, zone):
        if verdict.kept and verdict.child.state is PolicyBackupState.GOOD:
            kept_disks[verdict.child.run_at].update(verdict.child.server_volumes)
    return [each.name for each in children if each.volume_id in kept_disks[each.run_at]]


def default_delete_limit(backups: Sequence[Backup], last_deleted_at: datetime | None) -> int:
    """Return how many backups one call may delete: enough to keep up with any schedule, but not a whole history after
    a typing error in the rules. Backups count as new since the site's last deletion, but for 1 to 8 days before the newest."""
    # The snapshot's time is the earlier one only if the ID has a false date.
    times = [min(begun_at(each.key.backup_id), each.at + MAX_LEAD_OVER_COMMIT) for each in backups]
    if not times:
        return MIN_DELETES_PER_RUN
    newest = max(times)
    quiet_for = newest - (last_deleted_at or newest)
    period = min(max(quiet_for, timedelta(days=1)), timedelta(days=8))
    new_backups = [at for at in times if at > newest - period]
    volumes = {each.key.volume_id for each in backups}
    return max(MIN_DELETES_PER_RUN, 2 * len(volumes), 2 * len(new_backups))


def is_operator_backup(backup: Backup) -> bool:
    """Return True if an operator made the backup. Its VolumeBackup may have a hold, which the bank does not record."""
    is_named_by_policy = lineage.run_from_tags({}, backup.backup_name) is not None
    return lineage.OBJECT_TAG in backup.tags or is_named_by_policy


def _to_children(backups: Sequence[Backup], now: datetime) -> list[PolicyBackup]:
    """Describe the backups as if one policy had made them. The time of a run is that of its first snapshot."""
    run_times: dict[str, datetime] = {}
    for each in sorted(backups, key=lambda it: it.at):
        run_times.setdefault(_run_id(each), each.at)
    return [_to_child(each, run_times[_run_id(each)], now) for each in backups]


def _run_id(backup: Backup) -> str:
    return run_id_of(
        lineage.run_from_tags(backup.tags, backup.backup_name), read_server(backup.server), backup.key.backup_id
    )


def _state_of(backup: Backup, now: datetime) -> PolicyBackupState:
    if backup.problem:
        return PolicyBackupState.LOST
    if backup.at > now + MAX_ID_CLOCK_SKEW:
        # A clock was wrong. The backup stays, but must not count as the newest and displace the real ones.
        return PolicyBackupState.WORKING
    return PolicyBackupState.GOOD


def _to_child(backup: Backup, run_at: datetime, now: datetime) -> PolicyBackup:
    server = read_server(backup.server)
    return PolicyBackup(
        name=backup.key.backup_id,
        uid=backup.key.backup_id,
        volume_id=backup.key.volume_id,
        run_at=run_at,
        state=_state_of(backup, now),
        point_at=backup.at,
        server_id=server.id if server else "",
        server_volumes=tuple(map(VolumeId, server.volumes)) if server else (),
        set_name=backup.tags.get(lineage.SET_TAG, ""),
        set_size=lineage.read_count(backup.tags, lineage.SET_SIZE_TAG) or 1,
        run_size=lineage.read_count(backup.tags, lineage.RUN_SIZE_TAG),
        stand_in=lineage.StandIn.read(backup.tags),
        pod_group=lineage.PodGroup.read(backup.tags),
        is_unscheduled=_is_unscheduled(backup),
        has_volume_group=lineage.GROUP_TAG in backup.tags,
        has_hooks=CONSISTENT_TAG in backup.tags,
        is_consistent=backup.tags.get(CONSISTENT_TAG) == "true",
        is_apart=backup.tags.get(TOGETHER_TAG) == "false",
    )
