"""Decides which failed backups a policy retries before its next run, and when. Pure functions.

A retry is a run of some volumes. Its VolumeBackups have the number of the attempt in a label, so neither a restart nor
a lost status resets the count.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.facts import VolumeId
from cinderbank.policy.schedule import Run, RunDecision, RunRules
from cinderbank.policy.volume_selection import (
    PolicyBackup,
    PolicyBackupState,
    RetryAttempt,
    last_by_volume,
    newest_good_backups,
)

BACKOFF_FACTOR = 4
MIN_RETRY_GAP = timedelta(minutes=1)
"""The time from a retry to the next retry or run, in which the watch must report the retry's backups."""


@dataclass(frozen=True, slots=True)
class PendingRetry:
    volumes: Sequence[VolumeId]
    attempt: RetryAttempt
    due_at: datetime
    lasts: timedelta
    """How long the last good backups of these volumes took."""


def pending_retries(
    limit: int, delay: timedelta, units: Iterable[Sequence[VolumeId]], children: Sequence[PolicyBackup]
) -> list[PendingRetry]:
    """Return a retry for each unit (volumes that need each other) whose last backups have all ended and include a
    failed one, up to `limit` retries. A backup that was canceled or is being deleted prevents the retry."""
    last = last_by_volume(children)
    good, retries = newest_good_backups(children), []
    for volumes in units:
        members = [last[each] for each in volumes if each in last]
        if not any(each.state is PolicyBackupState.FAILED and not each.is_unsupported for each in members):
            continue
        if any(
            each.is_canceled or each.state in (PolicyBackupState.WORKING, PolicyBackupState.LEAVING) for each in members
        ):
            continue
        newest = max(members, key=lambda each: each.run_at)
        done = 0 if newest.attempt is None else newest.attempt.number
        if done < limit:
            ended_at = max(newest.run_at, *(each.ended_at or each.run_at for each in members))
            durations = [c.ended_at - c.point_at for each in volumes if (c := good.get(each)) and c.ended_at]
            attempt = RetryAttempt(newest.first_run_at, done + 1)
            retries.append(
                PendingRetry(
                    volumes, attempt, ended_at + delay * BACKOFF_FACTOR**done, max([MIN_RETRY_GAP, *durations])
                )
            )
    return retries


def attempts_due_in(run: Run, repeats: Iterable[PendingRetry], rules: RunRules) -> dict[VolumeId, RetryAttempt]:
    """Return the attempt of each volume whose retry is due in `run` and can end before the next scheduled run."""
    scheduled_at = rules.timetable.next_after(run.at)
    due = (each for each in repeats if each.due_at <= run.at <= scheduled_at - each.lasts)
    return {volume_id: each.attempt for each in due for volume_id in each.volumes}


def with_due_retry(
    judged: RunDecision,
    rules: RunRules,
    repeats: Iterable[PendingRetry],
    children: Iterable[PolicyBackup],
    now: datetime,
) -> tuple[RunDecision, datetime | None]:
    """Start a retry run in the decision if one is due and no run is active. Else also return when the next is due."""
    schedule_state, earliest = judged.schedule_state, now.replace(microsecond=0)
    if schedule_state.run is not None or rules.suspend:
        return judged, None
    if (last := schedule_state.last_repeat_at) is not None:
        if all(each.run_at != last for each in children):
            return judged, None  # its backups were refused, or are not reported yet: no label counts that attempt
        earliest = max(earliest, last + MIN_RETRY_GAP)
    # The next run would skip the volumes of a retry that is still running.
    scheduled_at = judged.next_at - rules.jitter
    times = [at for each in repeats if (at := max(earliest, each.due_at)) <= scheduled_at - each.lasts]
    if not times or min(times) > now.replace(microsecond=0):
        return judged, min(times, default=None)
    schedule_state = replace(schedule_state, run=Run(earliest, repeat=True), last_repeat_at=earliest)
    return replace(judged, schedule_state=schedule_state, began=True), None
