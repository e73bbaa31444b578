"""Decides which backups are drilled next and which old drills are deleted. Pure functions.

The newest good backup of a volume is drilled if it was made at least `interval` after the one that was drilled last.
A drill has the labels of its backup, so nothing of this is stored in the status. And as it is also named after its
backup, none is created twice. A drill that a user has requested counts like the policy's own, but is never deleted here.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import islice

from cinderbank.errors import BAD_DATA_REASONS, format_names
from cinderbank.facts import Condition, VolumeId
from cinderbank.policy.schedule import CronSchedule
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, newest_good_backups

MAX_DRILL_BATCH = 20
"""Maximum number of drills to create, and of old ones to delete, per reconciliation."""
_LONG_AGO = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class DrillPlan:
    start: tuple[PolicyBackup, ...]
    """The backups to drill, those of the volume with the oldest last drill first."""
    waiting: int
    """Number of other drills that are due and must wait, also for an earlier drill of their own volume."""
    delete: tuple[PolicyBackup, ...]
    """Drills that have ended and are not the last one of their volume. One that found a difference is never deleted."""


@dataclass(frozen=True, slots=True)
class RunInterval:
    """A distance between two backups of a volume, counted in runs."""

    count: int
    timetable: CronSchedule

    def lie_between(self, earlier: PolicyBackup, later: PolicyBackup, children: Iterable[PolicyBackup]) -> bool:
        """Return True if `later` is at least `count` runs after `earlier`. Scheduled times count because retention
        deletes backups; existing backups count because a triggered run has no scheduled time."""
        runs = {c.first_run_at for c in children if c.volume_id == later.volume_id and c.first_run_at > earlier.run_at}
        if len(runs) >= self.count and later.run_at > earlier.run_at:
            return True
        times = islice(self.timetable.times_after(earlier.run_at), self.count)
        return all(at <= later.run_at for at in times)


@dataclass(frozen=True, slots=True)
class DrillHistory:
    """How many drills of each volume are kept, by their result. The last one is kept in any case."""

    passed: int = 0
    failed: int = 0


KEEP_LAST_DRILL = DrillHistory()


def plan_drills(
    interval: timedelta | RunInterval,
    max_at_once: int,
    children: Iterable[PolicyBackup],
    drills: Sequence[PolicyBackup],
    selected: Collection[VolumeId],
    now: datetime,
    history: DrillHistory = KEEP_LAST_DRILL,
) -> DrillPlan:
    """Decide which drills to create and to delete. With `max_at_once` 0, none is created."""
    # Ignore objects from the future, which were created while the clock was wrong.
    children, drills = ([it for it in objects if it.run_at <= now] for objects in (children, drills))
    last = _last_drills(drills)
    per_volume: dict[VolumeId, list[PolicyBackup]] = defaultdict(list)
    for child in children:
        per_volume[child.volume_id].append(child)
    due = []
    for volume_id, child in newest_good_backups(children).items():
        drill = last.get(volume_id)
        if isinstance(interval, RunInterval):
            is_due = drill is None or interval.lie_between(drill, child, per_volume[volume_id])
        else:
            is_due = drill is None or child.run_at - drill.run_at >= interval
        if is_due and volume_id in selected and not child.encrypted:
            due.append((drill is not None and drill.run_at.timestamp(), volume_id, child))
    working = sum(it.state is PolicyBackupState.WORKING for it in drills)
    busy = {volume_id for volume_id, drill in last.items() if drill.state is PolicyBackupState.WORKING}
    startable = [child for _, volume_id, child in sorted(due) if volume_id not in busy]
    start = tuple(startable[: max(0, min(MAX_DRILL_BATCH, max_at_once - working))])
    # The history of the scheduled drills is counted among themselves, so that no requested one displaces them.
    ended = [
        it for it in drills if it.state in (PolicyBackupState.GOOD, PolicyBackupState.FAILED) and not it.is_requested
    ]
    kept = {it.name for it in _last_drills(ended).values()}
    counts: Counter[tuple[VolumeId, PolicyBackupState]] = Counter()
    for it in sorted(ended, key=lambda drill: drill.run_at, reverse=True):
        counts[it.volume_id, it.state] += 1
        if counts[it.volume_id, it.state] <= (history.passed if it.state is PolicyBackupState.GOOD else history.failed):
            kept.add(it.name)
    return DrillPlan(start, len(due) - len(start), tuple(it for it in ended if it.name not in kept)[:MAX_DRILL_BATCH])


def drilled_condition(drills: Sequence[PolicyBackup], selected: Collection[VolumeId], waiting: int) -> Condition:
    """Return the condition Drilled, from the last drill of each selected volume and any that found a difference."""
    different = [each for each in drills if each.state is PolicyBackupState.DIFFERENT]
    ended = [each for each in drills if each.state in (PolicyBackupState.GOOD, PolicyBackupState.FAILED)]
    last = [each for each in _last_drills(ended).values() if each.volume_id in selected]
    if different:
        message = f"{_format_drills(different)} restored data that differs from the backup"
        return Condition("Drilled", "False", "DrillFoundDifference", message)
    failed = [each for each in last if each.state is PolicyBackupState.FAILED]
    if failed:
        # Damage matters more than the other failures, so it is not hidden among them.
        damaged = [each for each in failed if each.reason in BAD_DATA_REASONS]
        shown, result = (damaged, "found missing or corrupt data") if damaged else (failed, "could not run")
        message = f"{_format_drills(shown)} {result} ({shown[0].reason}); later drills are still created"
        return Condition("Drilled", "False", "DrillFailed", message)
    stuck = [each for each in drills if each.state is PolicyBackupState.WORKING and each.reason]
    if stuck and waiting:
        message = f"{_format_drills(stuck)} cannot continue ({stuck[0].reason}), and {waiting} more drills wait for it"
        return Condition("Drilled", "False", "DrillWaits", message)
    if not last:
        return Condition("Drilled", "Unknown", "NoDrillYet", "no drill has finished yet")
    if never := set(selected) - {each.volume_id for each in last}:
        message = (
            f"{len(never)} of {len(selected)} volumes have never had a drill, such as {min(never)}; the others passed"
        )
        return Condition("Drilled", "Unknown", "NoDrillYet", message)
    message = f"the last drill of each of {len(last)} volumes restored every byte correctly"
    return Condition("Drilled", "True", "DrillsPassed", message)


def _last_drills(drills: Iterable[PolicyBackup]) -> dict[VolumeId, PolicyBackup]:
    """Return the drill of each volume's newest drilled backup; of several, the one that was created last."""
    counted = (each for each in drills if not _is_futile_request(each))
    in_order = sorted(counted, key=lambda each: (each.run_order, each.created_at or _LONG_AGO))
    return {each.volume_id: each for each in in_order}


def _is_futile_request(drill: PolicyBackup) -> bool:
    """Return True for a requested drill that could not run or was canceled. Its user has seen that, and it must neither
    postpone the scheduled drill nor hide an earlier result."""
    return drill.is_requested and drill.state is PolicyBackupState.FAILED and drill.reason not in BAD_DATA_REASONS


def _format_drills(drills: Sequence[PolicyBackup]) -> str:
    return f"VolumeRestore {format_names(sorted(each.name for each in drills), maximum=3)}"
