"""Decides which backups are kept or deleted, and why. Pure functions.

Each volume is evaluated separately, by the snapshot times of its backups. Only Completed backups that are neither lost
nor damaged count as copies. Nothing is deleted just because time passes without a new backup, except by expireGoneAfter
(`policy.deleted_volumes`). docs/reference/policies.md explains each `RetentionReason`.

keepHourly, keepDaily and so on keep the newest backup of each period, and count only periods that have one. keepWithin
counts back from the newest backup. An adopted backup is kept because it may have had a hold, or belong to another
cluster (`policy.adoption`). If the last finished backup of a volume failed or was lost, the older good ones stay.
Failed backups have no data in the bank, and are kept only for users to read.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from math import inf
from zoneinfo import ZoneInfo

from cinderbank.facts import VolumeId
from cinderbank.policy.consistency_groups import (
    INTERDEPENDENT_KINDS,
    GroupKind,
    Lineages,
    complete_groups,
    group_histories,
    server_histories,
)
from cinderbank.policy.volume_selection import Child, ChildState

MIN_DELETES_PER_RUN = 10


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

STATE_REASONS = {ChildState.WORKING: RetentionReason.WORKING, ChildState.LOST: RetentionReason.LOST}
GROUP_REASONS = {
    GroupKind.SERVER: RetentionReason.WHOLE_SERVER,
    GroupKind.FROZEN: RetentionReason.CONSISTENT,
    GroupKind.CONSISTENT: RetentionReason.CONSISTENT,
}


@dataclass(frozen=True, slots=True)
class RetentionRules:
    """The retention rules of a policy. If no keep rule is set, or all are 0, nothing is deleted."""

    keep: Mapping[RetentionReason, int]
    """The keep rules that are set, for LAST and the periods."""
    min_good: int = 1
    failed_last: int = 3
    max_deletes_per_run: int | None = None
    """None means twice the number of volumes, but at least `MIN_DELETES_PER_RUN`."""
    within: timedelta | None = None
    now: datetime | None = None
    """`within` counts from this time if the newest backup is later, because it was made while the clock was wrong."""
    expired: frozenset[VolumeId] = frozenset()
    """Volumes that are gone, and whose backups no keep rule keeps any more."""
    prunes_adopted: bool = False
    not_owned: frozenset[str] = frozenset()
    """The names of the backups that are kept because another namespace or cluster owns them."""


@dataclass(frozen=True, slots=True)
class RetentionVerdict:
    child: Child
    kept: bool
    why: tuple[RetentionReason, ...]


def evaluate_retention(
    retention: RetentionRules,
    children: Iterable[Child],
    zone: ZoneInfo,
    deleted_in_run: int = 0,
    needed: Mapping[str, RetentionReason] | Collection[str] = (),
    lines: Lineages | None = None,
) -> tuple[RetentionVerdict, ...]:
    """Decide about each backup. Returns those to delete, oldest first, then those to keep, newest first.

    Backups that are already being deleted are not returned. `deleted_in_run` is the number that was deleted since the
    last run began. `needed` is the result of `backups_in_kept_groups`, or the names of the backups that servers need.
    `lines` are the lineages of the volumes.
    """
    per_volume: dict[VolumeId, list[Child]] = defaultdict(list)
    for child in children:
        per_volume[(lines or {}).get(child.volume_id, child.volume_id)].append(child)
    verdicts = [
        RetentionVerdict(v.child, True, (RetentionReason.ADOPTED,))
        if not v.kept and v.child.is_adopted and not retention.prunes_adopted
        else v
        for lineage, backups in per_volume.items()
        for v in (
            _evaluate_expired(backups) if lineage in retention.expired else _evaluate_volume(retention, backups, zone)
        )
    ]
    together = needed if isinstance(needed, Mapping) else dict.fromkeys(needed, RetentionReason.WHOLE_SERVER)
    keep = {**dict.fromkeys(retention.not_owned, RetentionReason.NOT_OWNER), **together}
    verdicts = [
        RetentionVerdict(v.child, True, (keep[v.child.name],)) if not v.kept and v.child.name in keep else v
        for v in verdicts
    ]
    max_deletes = with_delete_limit(retention, len(per_volume)).max_deletes_per_run or 0
    deleted = sorted((v for v in verdicts if not v.kept), key=_deletion_order)
    allowed = max(0, max_deletes - deleted_in_run)
    deferred = [RetentionVerdict(v.child, True, (RetentionReason.DELETES_LIMITED,)) for v in deleted[allowed:]]
    kept = sorted([v for v in verdicts if v.kept] + deferred, key=_age_order, reverse=True)
    return (*deleted[:allowed], *kept)


def backups_in_kept_groups(
    retention: RetentionRules, children: Iterable[Child], zone: ZoneInfo, lines: Lineages
) -> dict[str, RetentionReason]:
    """Return the reason to keep each backup, by name, that a complete group needs. The kept groups are each volume's
    newest of every kind, and the server and hook groups that the rules keep. Without this, the per-volume rules would
    keep backups of different runs after a run in which one volume failed."""
    groups = complete_groups(children, lines)
    by_volume = group_histories(groups, lines)
    bound = [
        runs
        for (kind, _), runs in by_volume.items()
        if kind in INTERDEPENDENT_KINDS and any(len(it.members) > 1 for it in runs)
    ]
    kept = {history[0] for history in by_volume.values()}
    unexpired = (each for each in groups if not all(it.volume_id in retention.expired for it in each.members))
    for history in (*bound, *server_histories(unexpired, lines)):
        reasons = _keep_reasons(retention, [each.head for each in history], zone)
        kept.update(each for each in history if reasons[each.head.name])
    return {
        member.name: GROUP_REASONS.get(group.kind, RetentionReason.WHOLE_SET)
        for group in sorted(kept, key=lambda each: each.kind, reverse=True)
        for member in group.members
        if len(group.members) > 1
        or (group.kind is GroupKind.SERVER and member.server_id)
        or (group.kind is GroupKind.CONSISTENT and member.is_consistent)
    }


def with_delete_limit(retention: RetentionRules, volumes: int) -> RetentionRules:
    if retention.max_deletes_per_run is not None:
        return retention
    return replace(retention, max_deletes_per_run=max(MIN_DELETES_PER_RUN, 2 * volumes))


def _deletion_order(verdict: RetentionVerdict) -> tuple[bool, datetime, str]:
    """Return a sort key that puts failed backups first, as they have no data in the bank, and then the oldest."""
    return verdict.child.state is not ChildState.FAILED, *_age_order(verdict)


def _age_order(verdict: RetentionVerdict) -> tuple[datetime, str]:
    return verdict.child.point_at, verdict.child.name


def _evaluate_expired(children: list[Child]) -> list[RetentionVerdict]:
    ended = (each for each in children if each.state in (ChildState.GOOD, ChildState.FAILED))
    return [
        *(RetentionVerdict(c, True, (STATE_REASONS[c.state],)) for c in children if c.state in STATE_REASONS),
        *(
            RetentionVerdict(c, c.hold, (RetentionReason.HELD if c.hold else RetentionReason.VOLUME_GONE,))
            for c in ended
        ),
    ]


def _evaluate_volume(retention: RetentionRules, children: list[Child], zone: ZoneInfo) -> list[RetentionVerdict]:
    newest_first = sorted(children, key=lambda c: (c.point_at, c.name), reverse=True)
    good = [c for c in newest_first if c.state is ChildState.GOOD]
    failed = [c for c in newest_first if c.state is ChildState.FAILED]
    bad = [c for c in newest_first if c.state in (ChildState.FAILED, ChildState.LOST)]
    verdicts = [RetentionVerdict(c, True, (STATE_REASONS[c.state],)) for c in newest_first if c.state in STATE_REASONS]
    newest_failed = bool(bad) and (not good or bad[0].point_at > good[0].point_at)
    reasons = _keep_reasons(retention, good, zone)
    for child in good:
        kept_for = reasons[child.name]
        if not kept_for and newest_failed:
            kept_for = [RetentionReason.NEWEST_FAILED]
        verdicts.append(RetentionVerdict(child, bool(kept_for), tuple(kept_for) or (RetentionReason.NO_RULE_KEEPS_IT,)))
    for number, child in enumerate(failed):
        reason = RetentionReason.FAILED_LAST if number < retention.failed_last else RetentionReason.OLD_FAILURE
        if child.hold:
            reason = RetentionReason.HELD
        elif reason is RetentionReason.OLD_FAILURE and number == 0 and newest_failed:
            reason = RetentionReason.NEWEST_FAILED  # it shows why the older backups stay
        verdicts.append(RetentionVerdict(child, reason is not RetentionReason.OLD_FAILURE, (reason,)))
    return verdicts


def _keep_reasons(retention: RetentionRules, good: list[Child], zone: ZoneInfo) -> dict[str, list[RetentionReason]]:
    """Return the rules that keep each backup, by its name. `good` must be sorted newest first."""
    reasons: dict[str, list[RetentionReason]] = {child.name: [] for child in good}
    runs: set[tuple[VolumeId, datetime]] = set()
    for child in good:
        # A run counts once, however often it was retried.
        rank = inf if (child.volume_id, child.first_run_at) in runs else len(runs)
        runs.add((child.volume_id, child.first_run_at))
        if child.hold:
            reasons[child.name].append(RetentionReason.HELD)
        if not any(retention.keep.values()) and retention.within is None:
            reasons[child.name].append(RetentionReason.NO_RULE)
        elif rank < retention.min_good:
            reasons[child.name].append(RetentionReason.MIN_GOOD)
        if rank < retention.keep.get(RetentionReason.LAST, 0):
            reasons[child.name].append(RetentionReason.LAST)
        newest_at = min(good[0].point_at, retention.now or good[0].point_at)
        if retention.within is not None and newest_at - child.point_at <= retention.within:
            reasons[child.name].append(RetentionReason.WITHIN)
    for period, time_format in PERIOD_FORMATS.items():
        buckets: set[str] = set()
        for child in good:
            if len(buckets) >= retention.keep.get(period, 0):
                break
            bucket = child.point_at.astimezone(zone).strftime(time_format)
            if bucket not in buckets:
                buckets.add(bucket)
                reasons[child.name].append(period)
    _keep_consistent_attempts(good, reasons)
    return reasons


def _keep_consistent_attempts(good: list[Child], reasons: dict[str, list[RetentionReason]]) -> None:
    """Also keep the consistent attempt of each kept run, so that a retry with failed hooks cannot displace it."""
    consistent = {(each.volume_id, each.first_run_at): each for each in reversed(good) if each.is_consistent}
    for child in good:
        best = consistent.get((child.volume_id, child.first_run_at))
        if best and reasons[child.name] and not reasons[best.name]:
            reasons[best.name].append(RetentionReason.CONSISTENT)
