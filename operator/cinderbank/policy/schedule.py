"""Computes when a policy runs, and which backups its current run still has to create."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import lru_cache
from hashlib import blake2b
from itertools import islice, takewhile
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeId
from cinderbank.lineage import SCHEDULED_TAG
from cinderbank.policy.clock_jumps import is_in_future
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, trigger_digest

# `cronsim` returns wall clock times. This module converts them so that daylight saving time neither skips nor repeats a
# daily backup, and a schedule for every hour keeps its interval (docs/reference/policies.md has the rules).
#
# Why cronsim (2.8): it has no dependencies, has types, is maintained for Healthchecks and used by Home Assistant. It
# can handle daylight saving time itself, but only for fields without a star (`*/30 2 * * *` is skipped in the gap), so
# it only gets wall clock times without a zone. croniter was declared abandoned in 2024 and has had new maintainers
# (pallets-eco) since 2025; its results around a gap have changed between releases.

ALIASES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
MAX_CRON_LENGTH = 128
MAX_MISSED_RUNS = 1000
"""Maximum number of missed runs that are counted at once; a schedule of every minute misses 43,200 in a month."""

_FIELDS = re.compile(r"[0-9A-Za-z*,/#-]+( +[0-9A-Za-z*,/#-]+){4}")
_ZONE = re.compile(r"[A-Za-z0-9_+-]{1,32}(/[A-Za-z0-9_+-]{1,32}){0,3}")
_SEARCH_WINDOWS = tuple(timedelta(hours=hours) for hours in (1, 25, 24 * 32, 24 * 367, 24 * 366 * 9))
_LATEST = datetime.max.replace(tzinfo=UTC) - timedelta(days=366 * 60)
_EARLIEST = datetime(1970, 1, 2, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class CronSchedule:
    """A valid cron expression with its time zone; create it with `parse_schedule`. All times are in UTC."""

    cron: str
    zone: ZoneInfo

    def next_after(self, after: datetime) -> datetime:
        return next(self.times_after(after))

    def includes(self, at: datetime) -> bool:
        return self.next_after(at - timedelta(seconds=1)) == at

    def times_after(self, after: datetime) -> Iterator[datetime]:
        """Yield all times later than `after`, in order and without end."""
        after = min(max(after, _EARLIEST), _LATEST).astimezone(UTC)
        if self.cron.split()[1] == "*":
            return self._times_in_every_hour(after)
        return self._times_at_named_hours(after)

    def latest(self, after: datetime, until: datetime) -> datetime | None:
        """Return the last scheduled time in (after, until], or None. A long interval takes no longer to search."""
        for window in _SEARCH_WINDOWS:
            start = max(after, until - window)
            found = None
            for at in self.times_after(start):
                if at > until:
                    break
                found = at
            if found is not None or start <= after:
                return found
        return None

    def _times_at_named_hours(self, after: datetime) -> Iterator[datetime]:
        last = after
        for wall in CronSim(self.cron, self._to_wall_time(after)):
            at = self._to_utc(wall)
            if at > last:  # two skipped times give the same result, and a day's second 2:30 is later than its first
                last = at
                yield at

    def _times_in_every_hour(self, after: datetime) -> Iterator[datetime]:
        """Yield every matching time, one UTC offset after the other."""
        offset = self._utc_offset(after)
        while True:
            for wall in CronSim(self.cron, (after + offset).replace(tzinfo=None)):
                at = (wall - offset).replace(tzinfo=UTC)
                if (found := self._utc_offset(at)) != offset:
                    # the offset changes in between: continue there, including that second
                    after, offset = self._find_offset_change(after, at) - timedelta(seconds=1), found
                    break
                yield at
                after = at

    def _to_utc(self, wall: datetime) -> datetime:
        """Return the first time at which the clock shows `wall`, or the end of the gap that skips it."""
        at = wall.replace(tzinfo=self.zone, fold=0).astimezone(UTC)
        if self._to_wall_time(at) == wall:
            return at
        earlier = wall.replace(tzinfo=self.zone, fold=1).astimezone(UTC)
        return self._find_offset_change(min(at, earlier), max(at, earlier))

    def _find_offset_change(self, before: datetime, after: datetime) -> datetime:
        """Return the first second in (before, after] with the same offset as `after`."""
        low, high = int(before.timestamp()), int(after.timestamp())
        offset = self._utc_offset(after)
        while high - low > 1:
            middle = (low + high) // 2
            if self._utc_offset(datetime.fromtimestamp(middle, UTC)) == offset:
                high = middle
            else:
                low = middle
        return datetime.fromtimestamp(high, UTC)

    def _to_wall_time(self, at: datetime) -> datetime:
        return at.astimezone(self.zone).replace(tzinfo=None, fold=0)

    def _utc_offset(self, at: datetime) -> timedelta:
        return at.astimezone(self.zone).utcoffset() or timedelta()


@lru_cache(maxsize=1024)
def parse_schedule(cron: str, zone_name: str, field: str = "spec.schedule") -> CronSchedule:
    """Parse a cron expression. Raise InvalidSpec if it is malformed or never matches, or the time zone is unknown."""
    zone = _read_zone(zone_name)
    expression = ALIASES.get(cron.strip().lower(), " ".join(cron.split()))
    if len(cron) > MAX_CRON_LENGTH or not _FIELDS.fullmatch(expression):
        raise _schedule_error(field, cron, "it does not have five fields")
    try:
        found = next(CronSim(expression, datetime(2024, 1, 1)), None)  # noqa: DTZ001 - of a wall clock
    except (CronSimError, ValueError, TypeError) as error:
        raise _schedule_error(field, cron, str(error)) from None
    if found is None:
        raise _schedule_error(field, cron, "this date does not exist")
    return CronSchedule(expression, zone)


def _read_zone(name: str) -> ZoneInfo:
    try:
        if _ZONE.fullmatch(name) and name not in ("localtime", "posixrules"):  # these are settings of the machine
            return ZoneInfo(name)
    except OSError, ValueError, KeyError:
        pass
    raise InvalidSpec(
        f"spec.timeZone is {name[:80]!r}, which is not a time zone of the IANA database; use a name such as"
        " Europe/Paris or Etc/UTC",
        reason="UnknownTimeZone",
    )


def _schedule_error(field: str, cron: str, problem: str) -> InvalidSpec:
    return InvalidSpec(
        f"{field} is {cron[:MAX_CRON_LENGTH]!r}: {problem}; write minute, hour, day of month, month and"
        " day of week, such as '30 2 * * *', or one of @hourly, @daily, @weekly, @monthly",
        reason="InvalidSchedule",
    )


def jitter_of(uid: str, maximum: timedelta) -> timedelta:
    """Return a delay of whole seconds in [0, most). It is constant for a uid and evenly distributed over many."""
    seconds = int(maximum.total_seconds())
    if seconds <= 1:
        return timedelta()
    number = int.from_bytes(blake2b(uid.encode(), digest_size=8).digest())
    return timedelta(seconds=number % seconds)


@dataclass(frozen=True, slots=True)
class ScheduleResult:
    at: datetime | None
    """The scheduled time to run now; None if no run is due."""
    missed: int
    """Number of missed runs, at most `MAX_MISSED_RUNS`; they are not made up for."""
    judged_until: datetime
    """All scheduled times up to this one were run, missed or suspended. Never decreases."""
    next_at: datetime
    """The next scheduled time, without jitter."""


def evaluate_schedule(
    timetable: CronSchedule,
    judged_until: datetime,
    now: datetime,
    *,
    jitter: timedelta = timedelta(),
    deadline: timedelta | None = None,
    suspended: bool = False,
) -> ScheduleResult:
    """Return the run that is due since the last evaluation (`judged_until`), and the number of missed runs. Of several
    past times only the last is run, as all would back up the same data. It is missed too if it is overdue by more than
    `deadline`. Times during a suspension are neither run nor missed."""
    last = timetable.latest(judged_until, now - jitter)
    if last is None:
        return ScheduleResult(None, 0, judged_until, timetable.next_after(judged_until))
    following = timetable.next_after(last)
    if suspended:
        return ScheduleResult(None, 0, last, following)
    passed = takewhile(lambda at: at < last, timetable.times_after(judged_until))
    missed = sum(1 for _ in islice(passed, MAX_MISSED_RUNS))
    if deadline is not None and now - jitter - last > deadline:
        return ScheduleResult(None, missed + 1, last, following)
    return ScheduleResult(last, missed, last, following)


# A run is written to the status before its first VolumeBackup is created, and the name of a VolumeBackup follows from
# policy, volume and run. So after a restart the missing ones are created, and none twice.

MAX_CLOCK_SKEW = timedelta(hours=1)
"""If the status records an evaluation of the schedule further in the future than this, the clock was wrong then."""


@dataclass(frozen=True, slots=True)
class RunRules:
    timetable: CronSchedule
    jitter: timedelta = timedelta()
    """The delay of this policy, from `jitter_of`."""
    starting_deadline: timedelta | None = None
    suspend: bool = False
    trigger: str | None = None

    @property
    def fingerprint(self) -> str:
        return f"{self.timetable.cron} {self.timetable.zone.key}"


@dataclass(frozen=True, slots=True)
class Run:
    at: datetime
    """The scheduled time, without jitter; for a trigger the time when it was seen."""
    trigger: str | None = None
    repeat: bool | None = None
    """True if the run only retries failed backups (`policy.retry`)."""


@dataclass(frozen=True, slots=True)
class ScheduleState:
    """What the status stores about runs. If it is lost, it is derived from the existing VolumeBackups."""

    fingerprint: str | None = None
    judged_until: datetime | None = None
    run: Run | None = None
    last_run_at: datetime | None = None
    last_trigger: str | None = None
    missed: int = 0
    last_missed_at: datetime | None = None
    deleted_in_run: int = 0
    last_repeat_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class RunDecision:
    schedule_state: ScheduleState
    began: bool
    """True if `schedule_state` has a new run, which must be stored before anything is created."""
    missed: int
    """Number of runs missed since the last reconciliation."""
    next_at: datetime
    """When the next scheduled run starts, including jitter."""
    ahead_until: datetime | None = None
    """Set if the schedule had been evaluated up to this time, far in the future. Evaluation restarts from now."""


def decide_run(
    rules: RunRules,
    schedule_state: ScheduleState,
    children: Sequence[PolicyBackup],
    created_at: datetime,
    now: datetime,
    *,
    selected: bool = True,
) -> RunDecision:
    """Decide whether a run starts now. While one is active, the schedule is not evaluated. If no volume is `selected`,
    a scheduled run is missed, and a trigger waits until there is a volume."""
    schedule_state = _recover_state(rules, schedule_state, children, created_at, now)
    until, ahead_until = schedule_state.judged_until, None
    assert until is not None
    if until > now + MAX_CLOCK_SKEW:
        until, ahead_until = now, until
        schedule_state = replace(schedule_state, judged_until=until)
    schedule_state = _without_future_times(schedule_state, now)
    is_abandoned = False
    if (
        schedule_state.run is not None
        and not selected
        and all(child.run_at != schedule_state.run.at for child in children)
    ):
        # The run's volumes disappeared before it created a backup, so it must not count as done.
        is_abandoned = not schedule_state.run.repeat and (
            schedule_state.run.trigger is None or schedule_state.run.at == until
        )
        schedule_state = replace(schedule_state, run=None)
    if schedule_state.run is not None:
        following = rules.timetable.next_after(until)
        return RunDecision(schedule_state, False, 0, following + rules.jitter, ahead_until)
    verdict = evaluate_schedule(
        rules.timetable, until, now, jitter=rules.jitter, deadline=rules.starting_deadline, suspended=rules.suspend
    )
    schedule_state = replace(schedule_state, judged_until=verdict.judged_until)
    next_at = verdict.next_at + rules.jitter
    missed = verdict.missed + (verdict.at is not None and not selected) + is_abandoned
    if missed:
        schedule_state = replace(
            schedule_state, missed=schedule_state.missed + missed, last_missed_at=verdict.judged_until
        )
    if not selected:
        return RunDecision(schedule_state, False, missed, next_at, ahead_until)
    run = None if verdict.at is None else Run(_time_of_scheduled_run(verdict.at, children))
    if rules.trigger and rules.trigger != schedule_state.last_trigger:
        # One run serves both the trigger and a due schedule, and keeps the scheduled time and name.
        run = Run(now.replace(microsecond=0) if run is None else run.at, rules.trigger)
    if run is not None:
        schedule_state = replace(schedule_state, run=run, last_run_at=run.at, deleted_in_run=0, last_repeat_at=None)
    return RunDecision(schedule_state, run is not None, missed, next_at, ahead_until)


def _without_future_times(schedule_state: ScheduleState, now: datetime) -> ScheduleState:
    """Undo what a clock that was ahead has left. Retries and catch-up runs would wait for these times."""

    def plausible(at: datetime | None) -> datetime | None:
        return now.replace(microsecond=0) if at is not None and is_in_future(at, now) else at

    if schedule_state.run is not None:
        return schedule_state  # its backups are recognized by the time of the run
    last_repeat_at = schedule_state.last_repeat_at
    return replace(
        schedule_state,
        last_run_at=plausible(schedule_state.last_run_at),
        last_missed_at=plausible(schedule_state.last_missed_at),
        last_repeat_at=None if last_repeat_at and is_in_future(last_repeat_at, now) else last_repeat_at,
    )


def _time_of_scheduled_run(scheduled_at: datetime, children: Sequence[PolicyBackup]) -> datetime:
    """Return the time that names a scheduled run. If a clock that was ahead has reached this time before, the names are
    taken by backups of older data, and the run would create nothing. It then gets the next second."""
    is_taken = any(each.run_at == scheduled_at and is_in_future(each.run_at, each.point_at) for each in children)
    return scheduled_at + timedelta(seconds=1) if is_taken else scheduled_at


def schedule_tags(
    timetable: CronSchedule, children: Sequence[PolicyBackup], run: Run, first_run_at: datetime
) -> dict[str, str]:
    """Return the tag that tells retention whether a backup of `run` is scheduled, also if the schedule changes later.
    `first_run_at` is the time of that run, or of the one that it retries."""
    if earlier := [each for each in children if each.run_at == first_run_at]:
        is_scheduled = not earlier[0].is_unscheduled
    else:
        minute = first_run_at.replace(second=0)
        is_scheduled = timetable.includes(minute) and first_run_at == _time_of_scheduled_run(minute, children)
    if not is_scheduled:
        return {SCHEDULED_TAG: "false"}
    # Without the tag, `lineage.is_unscheduled_run` would go by these two signs.
    return {SCHEDULED_TAG: "true"} if run.trigger or first_run_at.second else {}


def with_runs_skipped(
    rules: RunRules,
    schedule_state: ScheduleState,
    children: Sequence[PolicyBackup],
    created_at: datetime,
    now: datetime,
) -> RunDecision:
    """Decide for a suspended namespace: scheduled times pass without being missed, and a trigger waits."""
    without_run = replace(schedule_state, run=None)
    return decide_run(replace(rules, suspend=True), without_run, children, created_at, now, selected=False)


def _recover_state(
    rules: RunRules,
    schedule_state: ScheduleState,
    children: Sequence[PolicyBackup],
    created_at: datetime,
    now: datetime,
) -> ScheduleState:
    """Return `schedule_state` with missing values derived from the existing VolumeBackups, after the status was lost or the
    policy was created again. A changed schedule starts now and has missed nothing."""
    until = schedule_state.judged_until
    if until is None:
        until = max((child.run_at for child in children), default=created_at)
        if rules.trigger and any(child.trigger == trigger_digest(rules.trigger) for child in children):
            schedule_state = replace(schedule_state, last_trigger=rules.trigger)
    elif schedule_state.fingerprint != rules.fingerprint:
        until = max(until, now)
    return replace(schedule_state, judged_until=until, fingerprint=rules.fingerprint)


@dataclass(frozen=True, slots=True)
class RunPlan:
    create: tuple[VolumeId, ...]
    left_out: tuple[VolumeId, ...]
    """Volumes that are skipped because an earlier backup is still running. Otherwise a schedule that is faster than its
    backups, or a cloud that finishes nothing, would create VolumeBackups without end."""


class Concurrency(StrEnum):
    ALLOW = "Allow"
    FORBID = "Forbid"
    REPLACE = "Replace"


MAX_RUNNING_BACKUPS = 10
"""Maximum number of running backups of one volume, if there may be several."""


def plan_run(
    run: Run,
    selected: Iterable[VolumeId],
    children: Sequence[PolicyBackup],
    concurrency: Concurrency = Concurrency.FORBID,
) -> RunPlan:
    created = {child.volume_id for child in children if child.run_at == run.at}
    working = Counter(child.volume_id for child in children if child.state is PolicyBackupState.WORKING)
    limit = 1 if concurrency is Concurrency.FORBID else MAX_RUNNING_BACKUPS
    busy = {volume_id for volume_id, count in working.items() if count >= limit}
    todo = [volume_id for volume_id in selected if volume_id not in created]
    return RunPlan(tuple(each for each in todo if each not in busy), tuple(each for each in todo if each in busy))


def with_run_begun(decision: RunDecision, run_at: datetime) -> RunDecision:
    """Return the decision with a new run that the policy starts by itself, outside its schedule."""
    schedule_state = replace(
        decision.schedule_state, run=Run(run_at), last_run_at=run_at, deleted_in_run=0, last_repeat_at=None
    )
    return replace(decision, schedule_state=schedule_state, began=True)


def with_run_ended(schedule_state: ScheduleState) -> ScheduleState:
    """Return the persisted state after the current run has created all its backups."""
    trigger = None if schedule_state.run is None else schedule_state.run.trigger
    return replace(schedule_state, run=None, last_trigger=trigger or schedule_state.last_trigger)
