"""Decides whether a volume or root disk has a recent good backup, for `get volumes --max-age`. Pure functions."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.bank.catalog.backup import Backup
from cinderbank.facts import VolumeFacts
from cinderbank.text.durations import format_spec_duration
from cinderbank.text.time_format import format_time

MAX_CLOCK_SKEW = timedelta(minutes=15)
"""A time that is further in the future proves nothing: it would stay recent long after the backups have stopped."""


@dataclass(frozen=True, slots=True)
class AgeLimit:
    max_age: timedelta
    now: datetime

    def newest_good(self, backups: Iterable[Backup]) -> Backup | None:
        good = [each for each in backups if not self._problem_of(each)]
        return max(good, key=lambda each: each.rank, default=None)

    def why_overdue(self, disk: VolumeFacts, backups: Sequence[Backup]) -> str:
        """Return what the disk lacks, or "" if it is new or has a recent good backup. `backups` are those with the
        disk's own ID: the backup from which it was restored has none of its changes."""
        good = self.newest_good(backups)
        # A new disk may wait for its first backup, but not once that has turned out to be damaged or lost.
        may_wait = self._is_recent(disk.created_at) and not any(each.fault for each in backups)
        if may_wait or (good and self._is_recent(good.at)):
            return ""
        if not backups:
            return "has no backup"
        text = f"has no good backup within {format_spec_duration(self.max_age)}"
        if good:
            text += f"; its last one is from {format_time(good.at)}"
        newest = max(backups, key=lambda each: each.at)
        if problem := self._problem_of(newest):
            text += f"; backup {newest.key.backup_id} does not count, because {problem}"
        return text

    def _is_recent(self, moment: datetime | None) -> bool:
        return moment is not None and -MAX_CLOCK_SKEW <= self.now - moment <= self.max_age

    def _problem_of(self, backup: Backup) -> str:
        if backup.at - self.now > MAX_CLOCK_SKEW:
            return "its time is in the future, so a clock is wrong"
        return backup.problem
