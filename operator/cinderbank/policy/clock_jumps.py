"""Corrects the times of backups that a policy made while a clock was ahead. Pure functions.

Such a backup has a date in the future. Uncorrected, it would count as the newest one until that date: it would hide
failures, meet the RPO, and take the place of later backups in retention. Its name and its labels keep the false date.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from cinderbank.policy.volume_selection import PolicyBackup

CLOCK_TOLERANCE = timedelta(minutes=5)
"""The clocks of two nodes may differ by this much, without either of them counting as wrong."""
_LONG_AGO = datetime(1970, 1, 1, tzinfo=UTC)


def is_in_future(at: datetime, now: datetime) -> bool:
    return at - now > CLOCK_TOLERANCE


def with_plausible_times(children: Iterable[PolicyBackup], now: datetime) -> tuple[PolicyBackup, ...]:
    """Return the backups or drills with corrected times. `PolicyBackup.as_recorded` gives the original of each."""
    recorded = tuple(children)
    return tuple(_corrected(each, recorded, now) for each in recorded)


def _corrected(child: PolicyBackup, siblings: Sequence[PolicyBackup], now: datetime) -> PolicyBackup:
    if _is_misdated(child, now):
        point_at = _earliest_witness(child, now) or _time_by_run_number(child, siblings, now)
        if point_at is None:
            return child  # nothing contradicts its date, so our own clock may be behind
        return replace(child, point_at=point_at, ended_at=child.ended_at and point_at, uncorrected=child)
    if child.ended_at is not None and is_in_future(child.ended_at, now):
        # The clock jumped after the snapshot. A retry would wait for the false date.
        return replace(child, ended_at=child.point_at, uncorrected=child)
    return child


def _is_misdated(child: PolicyBackup, now: datetime) -> bool:
    # A policy creates no object before its run. The API server's clock proves that also after the false date.
    has_run_after_creation = child.created_at is not None and is_in_future(child.run_at, child.created_at)
    return is_in_future(child.point_at, now) or (has_run_after_creation and child.point_at >= child.run_at)


def _earliest_witness(child: PolicyBackup, now: datetime) -> datetime | None:
    """Return the time by the clock of the cloud or the API server. The earlier one never makes old data look new."""
    times = [each for each in (child.snapshot_at, child.created_at) if each is not None]
    return min((each for each in times if not is_in_future(each, now)), default=None)


def _time_by_run_number(child: PolicyBackup, siblings: Sequence[PolicyBackup], now: datetime) -> datetime | None:
    """Return the earliest possible time of a backup for which all clocks were ahead, once a later run has shown that."""
    others = [each for each in siblings if each.volume_id == child.volume_id and not _is_misdated(each, now)]
    if all(each.run_number <= child.run_number for each in others):
        return None
    return max((each.point_at for each in others if each.run_number < child.run_number), default=_LONG_AGO)
