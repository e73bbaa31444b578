"""Decides which backups are kept or deleted, and why. Pure functions.

A backup is deleted only if none of these steps keeps it:

1. The keep rules, for each volume separately and by snapshot time (`_evaluate_volume`, or `_evaluate_expired`).
2. Adoption, ownership, the first days of an unscheduled backup, the complete groups that a restore needs, and the rules
   of a ClusterBackupBank (`_protection`, `backups_in_kept_groups`, `policy.cluster_rules`).
3. The limit of deletions for one run (`_limit_deletions`).

The rules for volumes and for groups are applied to each of the `policy.histories`.

Only good backups count as copies: Completed, and neither lost nor damaged. Nothing is deleted just because time passes
without a new backup, except by expireGoneAfter (`policy.deleted_volumes`). docs/reference/policies.md explains each
`RetentionReason`.

keepHourly, keepDaily and so on keep the newest backup of each period, and count only periods that have one. keepWithin
counts back from the newest backup. An adopted backup is kept because it may have had a hold, or belong to another
cluster (`policy.adoption`). If the last finished backup of a volume failed or was lost, the older good ones stay.
Failed backups have no data in the bank, and are kept only for users to read.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from functools import partial
from zoneinfo import ZoneInfo

from cinderbank.facts import VolumeId
from cinderbank.policy.consistency_groups import (
    INTERDEPENDENT_KINDS,
    ConsistencyGroup,
    GroupKind,
    Lineages,
    complete_groups,
    group_histories,
    server_histories,
)
from cinderbank.policy.histories import histories_of
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState

MIN_DELETES_PER_RUN = 10
MIN_UNSCHEDULED_LIFETIME = timedelta(hours=48)
"""Somebody has asked for such a backup, often before a risky change, and the next run must not take it away."""


class RetentionReason(StrEnum):
    HELD = "Held"
    MIN_GOOD = "MinGood"
    LAST = "Last"
    HOURLY = "Hourly"
    DAILY = "Daily"
    WEEKLY = "Weekly"
    MONTHLY = "Monthly"
    YEARLY = "Yearly"
    WITHIN = "Within"
    UNSCHEDULED = "Unscheduled"
    RECENT = "Recent"
    CLUSTER_RULES = "ClusterRules"
    ADOPTED = "Adopted"
    NOT_OWNER = "NotOwner"
    WHOLE_SERVER = "WholeServer"
    WHOLE_SET = "WholeSet"
    CONSISTENT = "Consistent"
    NEWEST_FAILED = "NewestFailed"
    NO_RULE = "NoRule"
    FAILED_LAST = "FailedLast"
    WORKING = "Working"
    LOST = "Lost"
    UNREADABLE = "Unreadable"
    DELETES_LIMITED = "DeletesLimited"
    NO_RULE_KEEPS_IT = "NoRuleKeepsIt"
    OLD_FAILURE = "OldFailure"
    VOLUME_GONE = "VolumeGone"


PERIOD_FORMATS: Mapping[RetentionReason, str] = {
    RetentionReason.HOURLY: "%Y%m%d%H%z",
    RetentionReason.DAILY: "%Y%m%d",
    RetentionReason.WEEKLY: "%G%V",
    RetentionReason.MONTHLY: "%Y%m",
    RetentionReason.YEARLY: "%Y",
}
"""Formats that give the period of a local time. The UTC offset distinguishes the two hours that a clock shows twice."""

STATE_REASONS = {
    PolicyBackupState.WORKING: RetentionReason.WORKING,
    PolicyBackupState.LOST: RetentionReason.LOST,
    PolicyBackupState.UNREADABLE: RetentionReason.UNREADABLE,
}
GROUP_REASONS = {
    GroupKind.SERVER: RetentionReason.WHOLE_SERVER,
    GroupKind.FROZEN: RetentionReason.CONSISTENT,
    GroupKind.CONSISTENT: RetentionReason.CONSISTENT,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionRules:
    """The retention rules of a policy. If no keep rule is set, or all are 0, they keep every good backup."""

    keep: Mapping[RetentionReason, int]
    """The keep rules that are set, for LAST and the periods."""
    min_good: int = 1
    failed_last: int = 3
    max_deletes_per_run: int | None = None
    """None means twice the number of volumes, but at least `MIN_DELETES_PER_RUN`."""
    within: timedelta | None = None
    now: datetime | None = None
    """`within` counts from this time if the newest backup is later, because it was made while the clock was wrong.
    Without it, no unscheduled backup has outlived `MIN_UNSCHEDULED_LIFETIME`."""
    has_schedule: bool = True
    """See `has_schedule`."""
    expired: frozenset[VolumeId] = frozenset()
    """Volumes that are gone, and whose backups no keep rule keeps any more."""
    prunes_adopted: bool = False
    not_owned: frozenset[str] = frozenset()
    """The names of the backups that are kept because another namespace or cluster owns them."""


@dataclass(frozen=True, slots=True)
class RetentionVerdict:
    child: PolicyBackup
    kept: bool
    why: tuple[RetentionReason, ...]

    @property
    def is_due_for_deletion(self) -> bool:
        """True if the backup is deleted now, or as soon as the limit of deletions allows it."""
        return not self.kept or RetentionReason.DELETES_LIMITED in self.why


def has_schedule(children: Iterable[PolicyBackup], *, is_suspended: bool) -> bool:
    """Return False for a policy that only triggers have ever run. They are its schedule, and the keep rules alone decide.
    A policy that is suspended later, as during an incident, still has its schedule."""
    return not is_suspended or any(not each.is_unscheduled for each in children)


def evaluate_retention(
    retention: RetentionRules,
    children: Iterable[PolicyBackup],
    zone: ZoneInfo,
    deleted_in_run: int = 0,
    needed: Mapping[str, RetentionReason] | None = None,
    lineages: Lineages | None = None,
) -> tuple[RetentionVerdict, ...]:
    """Decide about each backup. Returns those to delete, oldest first, then those to keep, newest first.

    Backups that are already being deleted are not returned. `deleted_in_run` is the number that was deleted since the
    last run began. `needed` is the result of `backups_in_kept_groups`. `lineages` are the lineages of the volumes.
    """
    needed = needed or {}
    lineages = lineages or {}
    by_lineage: dict[VolumeId, list[PolicyBackup]] = defaultdict(list)
    for child in children:
        by_lineage[lineages.get(child.volume_id, child.volume_id)].append(child)
    by_rules: list[RetentionVerdict] = []
    for lineage, backups in by_lineage.items():
        # A running backup may yet succeed, and a lost one may come back with a repair of the bank.
        by_rules += [_keep(each, STATE_REASONS[each.state]) for each in backups if each.state in STATE_REASONS]
        if lineage in retention.expired:
            by_rules += _evaluate_expired(backups)
        else:
            by_rules += _evaluate_volume(retention, backups, zone)
    verdicts = []
    for verdict in by_rules:
        if not verdict.kept and (reason := _protection(retention, verdict.child, needed)):
            verdicts.append(_keep(verdict.child, reason))
        else:
            verdicts.append(verdict)
    max_deletes = with_delete_limit(retention, len(by_lineage)).max_deletes_per_run or 0
    return _limit_deletions(verdicts, allowed=max(0, max_deletes - deleted_in_run))


def _protection(
    retention: RetentionRules, child: PolicyBackup, needed: Mapping[str, RetentionReason]
) -> RetentionReason | None:
    """Return why a backup stays although the rules of its own volume do not keep it."""
    if child.is_adopted and not retention.prunes_adopted:
        return RetentionReason.ADOPTED
    if child.name in needed:
        return needed[child.name]
    if child.name in retention.not_owned:
        return RetentionReason.NOT_OWNER
    if retention.has_schedule and _is_recent_unscheduled(child, retention.now):
        return RetentionReason.UNSCHEDULED
    return None


def _is_recent_unscheduled(child: PolicyBackup, now: datetime | None) -> bool:
    if not child.is_unscheduled or child.state is not PolicyBackupState.GOOD:
        return False
    return now is None or now - (child.ended_at or child.point_at) <= MIN_UNSCHEDULED_LIFETIME


def _limit_deletions(verdicts: Collection[RetentionVerdict], allowed: int) -> tuple[RetentionVerdict, ...]:
    """Defer the deletions beyond `allowed`, so that a mistake in the rules cannot delete a whole history at once."""
    to_delete = sorted((each for each in verdicts if not each.kept), key=_deletion_order)
    kept = [each for each in verdicts if each.kept]
    kept += [_keep(each.child, RetentionReason.DELETES_LIMITED) for each in to_delete[allowed:]]
    kept.sort(key=lambda each: _age_order(each.child), reverse=True)
    return (*to_delete[:allowed], *kept)


def backups_in_kept_groups(
    retention: RetentionRules,
    children: Iterable[PolicyBackup],
    zone: ZoneInfo,
    lineages: Lineages,
    *,
    without_run: Collection[str] = (),
) -> dict[str, RetentionReason]:
    """Return the reason to keep each backup, by name, that a complete group needs. Without this, the per-volume rules
    would keep backups of different runs after a run in which one volume failed. `without_run` names the backups that
    are known not to be from a policy's run."""
    kept: list[ConsistencyGroup] = []
    for history in histories_of(children):
        kept += _kept_groups(retention, complete_groups(history, lineages), zone, lineages)
    reasons: dict[str, RetentionReason] = {}
    for group in sorted(kept, key=lambda each: each.kind):  # the first kind gives the reason
        if group.kind is GroupKind.RUN and all(each.name in without_run for each in group.members):
            # It only looks like a whole run, because no other volume had a backup yet. No later one would replace it.
            continue
        if _protects_its_members(group):
            for member in group.members:
                reasons.setdefault(member.name, GROUP_REASONS.get(group.kind, RetentionReason.WHOLE_SET))
    return reasons


def _kept_groups(
    retention: RetentionRules, groups: Collection[ConsistencyGroup], zone: ZoneInfo, lineages: Lineages
) -> set[ConsistencyGroup]:
    kept: set[ConsistencyGroup] = set()
    for (kind, _), history in group_histories(groups, lineages).items():
        # A restore falls back to the volume's newest complete group, however many incomplete runs have followed.
        kept.add(history[0])
        if kind in INTERDEPENDENT_KINDS and any(len(each.members) > 1 for each in history):
            # An incomplete run is of little use here, so keepLast: 3 also means three complete runs.
            kept.update(_groups_kept_by_rules(retention, history, zone))
    # A deleted server stays restorable after its volumes have moved to another one, until all of them have expired.
    unexpired = [each for each in groups if not _has_expired(each, retention)]
    for history in server_histories(unexpired, lineages):
        kept.update(_groups_kept_by_rules(retention, history, zone))
    return kept


def _groups_kept_by_rules(
    retention: RetentionRules, history: list[ConsistencyGroup], zone: ZoneInfo
) -> list[ConsistencyGroup]:
    """Apply the keep rules as if each group were one backup: its head. So a hold on any member keeps the group."""
    reasons = _keep_reasons(retention, [each.head for each in history], zone)
    return [each for each in history if reasons[each.head.name]]


def _has_expired(group: ConsistencyGroup, retention: RetentionRules) -> bool:
    return all(each.volume_id in retention.expired for each in group.members)


def _protects_its_members(group: ConsistencyGroup) -> bool:
    """Return False for a group of one backup that offers nothing over a newer backup. It only replaces older groups."""
    if len(group.members) > 1:
        return True
    if group.kind is GroupKind.SERVER:
        return bool(group.head.server_id)  # a server with one volume
    if group.kind is GroupKind.CONSISTENT:
        return group.head.is_consistent  # the newest backup whose hooks held
    if group.kind is GroupKind.TOGETHER:
        # The volume has joined a group since, which was never taken together. This set was.
        return bool(group.head.set_name) and not group.head.is_apart
    if group.kind is GroupKind.STAND_IN:
        return group.head.stand_in is not None  # the team's group had one volume when it was last complete
    return False


def with_delete_limit(retention: RetentionRules, volumes: int) -> RetentionRules:
    if retention.max_deletes_per_run is not None:
        return retention
    return replace(retention, max_deletes_per_run=max(MIN_DELETES_PER_RUN, 2 * volumes))


def _deletion_order(verdict: RetentionVerdict) -> tuple[bool, datetime, str]:
    """Return a sort key that puts failed backups first, as they have no data in the bank, and then the oldest."""
    return verdict.child.state is not PolicyBackupState.FAILED, *_age_order(verdict.child)


def _age_order(child: PolicyBackup) -> tuple[datetime, str]:
    return child.point_at, child.name


def _keep(child: PolicyBackup, *reasons: RetentionReason) -> RetentionVerdict:
    return RetentionVerdict(child, kept=True, why=reasons)


def _delete(child: PolicyBackup, why: RetentionReason) -> RetentionVerdict:
    return RetentionVerdict(child, kept=False, why=(why,))


def _evaluate_expired(children: list[PolicyBackup]) -> Iterator[RetentionVerdict]:
    """Decide about the good and the failed backups of a volume that has been gone for expireGoneAfter."""
    for child in children:
        if child.state not in (PolicyBackupState.GOOD, PolicyBackupState.FAILED):
            continue
        if child.hold:
            yield _keep(child, RetentionReason.HELD)
        else:
            # With that field the user has asked to delete even the last backup.
            yield _delete(child, RetentionReason.VOLUME_GONE)


def _evaluate_volume(
    retention: RetentionRules, children: list[PolicyBackup], zone: ZoneInfo
) -> Iterator[RetentionVerdict]:
    """Decide about the good and the failed backups of one lineage."""
    newest_first = sorted(children, key=_age_order, reverse=True)
    good = [each for each in newest_first if each.state is PolicyBackupState.GOOD]
    failed = [each for each in newest_first if each.state is PolicyBackupState.FAILED]
    bad = [
        each
        for each in newest_first
        if each.state in (PolicyBackupState.FAILED, PolicyBackupState.LOST, PolicyBackupState.UNREADABLE)
    ]
    is_newest_bad = bool(bad) and (not good or bad[0].point_at > good[0].point_at)
    reasons = _keep_reasons_in_any_history(retention, good, zone)
    for child in good:
        if reasons[child.name]:
            yield _keep(child, *reasons[child.name])
        elif is_newest_bad:
            # Something is wrong with the volume or the bank, so every good backup stays until a new one succeeds.
            yield _keep(child, RetentionReason.NEWEST_FAILED)
        else:
            # Newer good backups satisfy minGood and every keep rule.
            yield _delete(child, RetentionReason.NO_RULE_KEEPS_IT)
    for position, child in enumerate(failed):
        if child.hold:
            yield _keep(child, RetentionReason.HELD)
        elif position < retention.failed_last:
            yield _keep(child, RetentionReason.FAILED_LAST)
        elif position == 0 and is_newest_bad:
            yield _keep(child, RetentionReason.NEWEST_FAILED)  # it shows why the older backups stay
        else:
            yield _delete(child, RetentionReason.OLD_FAILURE)  # it has no data


def _keep_reasons_in_any_history(
    retention: RetentionRules, good: list[PolicyBackup], zone: ZoneInfo
) -> dict[str, list[RetentionReason]]:
    found: dict[str, list[RetentionReason]] = {child.name: [] for child in good}
    for history in histories_of(good):
        newest_first = sorted(history, key=_age_order, reverse=True)
        for name, reasons in _keep_reasons(retention, newest_first, zone).items():
            found[name] += [each for each in reasons if each not in found[name]]
    return found


def _keep_reasons(
    retention: RetentionRules, good: list[PolicyBackup], zone: ZoneInfo
) -> dict[str, list[RetentionReason]]:
    """Return the rules that keep each backup, by its name. `good` must be sorted newest first."""
    # A run counts once, however often it was repeated.
    one_per_run = _newest_of_each(good, _run_of)
    kept_by = {RetentionReason.HELD: [each for each in good if each.hold]}
    if any(retention.keep.values()) or retention.within is not None:
        kept_by[RetentionReason.MIN_GOOD] = one_per_run[: retention.min_good]
    else:
        kept_by[RetentionReason.NO_RULE] = good
    kept_by[RetentionReason.LAST] = one_per_run[: retention.keep.get(RetentionReason.LAST, 0)]
    kept_by[RetentionReason.WITHIN] = _kept_within(retention, good)
    for period, time_format in PERIOD_FORMATS.items():
        if count := retention.keep.get(period):
            kept_by[period] = _newest_of_each(good, partial(_period_of, time_format, zone))[:count]
    reasons: dict[str, list[RetentionReason]] = {child.name: [] for child in good}
    for reason, backups in kept_by.items():
        for child in backups:
            reasons[child.name].append(reason)
    # A repeat whose hooks have failed must not displace the consistent attempt of its run.
    kept_runs = {_run_of(each) for each in good if reasons[each.name]}
    consistent = [each for each in good if each.is_consistent]
    for child in _newest_of_each(consistent, _run_of):
        if _run_of(child) in kept_runs and not reasons[child.name]:
            reasons[child.name].append(RetentionReason.CONSISTENT)
    return reasons


def _kept_within(retention: RetentionRules, good: list[PolicyBackup]) -> list[PolicyBackup]:
    if retention.within is None or not good:
        return []
    newest_at = min(good[0].point_at, retention.now or good[0].point_at)
    return [each for each in good if newest_at - each.point_at <= retention.within]


def _newest_of_each(
    newest_first: Iterable[PolicyBackup], key: Callable[[PolicyBackup], Hashable]
) -> list[PolicyBackup]:
    newest: dict[Hashable, PolicyBackup] = {}
    for child in newest_first:
        newest.setdefault(key(child), child)
    return list(newest.values())


def _run_of(child: PolicyBackup) -> Hashable:
    """Return what a backup shares with its repeats."""
    return child.volume_id, child.first_run_at


def _period_of(time_format: str, zone: ZoneInfo, child: PolicyBackup) -> str:
    return child.point_at.astimezone(zone).strftime(time_format)
