"""Simulates a policy over days and years, with outages, crashes and lost statuses.

After every step it checks that no scheduled time ran twice, that each one ran or was reported as missed, and that
retention deleted only what it may delete.
"""

import random
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import takewhile

from cinderbank.facts import VolumeId
from cinderbank.policy.retention import RetentionReason, RetentionRules, evaluate_retention
from cinderbank.policy.schedule import (
    MAX_MISSED_RUNS,
    Run,
    RunRules,
    ScheduleState,
    decide_run,
    jitter_of,
    parse_schedule,
    plan_run,
    with_run_ended,
)
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, child_name
from tests.unit.policy.children import volume_id
from tests.unit.policy.zones import YEAR, jumps

CRONS = ("30 2 * * *", "0 */6 * * *", "15 0,2,3 * * *", "45 * * * 0", "*/30 1-3 * * *", "@weekly")
VOLUMES = tuple(volume_id(number) for number in range(3))
BATCH = 2
"""Fewer than there are volumes: a run takes more than one reconciliation."""


@dataclass
class Year:
    seed: int
    zone: str
    days: int = 365
    now: datetime = YEAR
    schedule_state: ScheduleState = field(default_factory=ScheduleState)
    children: dict[str, PolicyBackup] = field(default_factory=dict)
    ends: dict[str, tuple[datetime, PolicyBackupState]] = field(default_factory=dict)
    runs: list[datetime] = field(default_factory=list)
    missed: int = 0
    ever_made: set[str] = field(default_factory=set)
    deleted: int = 0
    changed: bool = False
    nothing_until: datetime = YEAR
    """So long the selector matches no volume."""

    def __post_init__(self) -> None:
        self.chance = random.Random(f"{self.seed} {self.zone}")
        chance = self.chance
        jitter = jitter_of(str(self.seed), timedelta(minutes=chance.choice([0, 5, 50])))
        self.rules = RunRules(
            parse_schedule(chance.choice(CRONS), self.zone),
            jitter,
            chance.choice([None, timedelta(minutes=20), timedelta(hours=5)]),
        )
        kinds = [
            RetentionReason.LAST,
            RetentionReason.HOURLY,
            RetentionReason.DAILY,
            RetentionReason.WEEKLY,
            RetentionReason.MONTHLY,
            RetentionReason.YEARLY,
        ]
        keep = {why: chance.randint(0, 4) for why in chance.sample(kinds, chance.randint(0, 4))}
        self.retention = RetentionRules(
            keep=keep,
            min_good=chance.randint(1, 3),
            failed_last=chance.randint(0, 2),
            max_deletes_per_run=chance.choice([None, 2, 8]),
        )
        # near the days when the clock is put on or back, or anywhere
        self.now = YEAR + timedelta(minutes=chance.randrange(60 * 24))
        if self.days < 300:
            self.now = chance.choice(jumps(self.zone)) - timedelta(days=chance.randint(0, self.days))
        self.created_at = self.now

    def play(self) -> Year:
        end = self.now + timedelta(days=self.days)
        while self.now < end:
            next_at = self.reconcile()
            waits = [next_at - self.now, timedelta(minutes=self.chance.randint(1, 600))]
            if self.chance.random() < 0.02:  # nobody is there for hours or days
                waits = [timedelta(hours=self.chance.randint(1, 100))]
            self.now += max(min(waits), timedelta(seconds=1))
        self.check_schedule()
        return self

    def reconcile(self) -> datetime:
        self._time_passes()
        children = list(self.children.values())
        volumes = self._selected()
        judged = decide_run(
            self.rules, self.schedule_state, children, self.created_at, self.now, selected=bool(volumes)
        )
        if self.chance.random() < 0.05:
            return self.now  # killed before the status was written: as if it had never looked
        if self.schedule_state.run is not None and judged.schedule_state.run is None:
            assert not volumes
            self.runs.remove(self.schedule_state.run.at)  # it has created nothing and counts as missed
        self.schedule_state = judged.schedule_state
        self.missed += judged.missed
        if judged.began:
            assert volumes
            assert self.schedule_state.run is not None
            assert self.schedule_state.run.at + self.rules.jitter <= self.now
            if self.rules.starting_deadline is not None:
                late = self.now - self.schedule_state.run.at - self.rules.jitter
                assert late <= self.rules.starting_deadline
            self.runs.append(self.schedule_state.run.at)
        if self.schedule_state.run is not None:
            if self.chance.random() < 0.05:
                return self.now  # killed after it was written and before anything was made
            self._make(self.schedule_state.run, volumes)
            return self.now
        if self.changed or judged.began:
            self._prune()
        return judged.next_at

    def _selected(self) -> tuple[VolumeId, ...]:
        if self.chance.random() < 0.005:
            self.nothing_until = self.now + timedelta(hours=self.chance.randint(1, 60))
        return () if self.now < self.nothing_until else VOLUMES

    def _make(self, run: Run, volumes: tuple[VolumeId, ...]) -> None:
        plan = plan_run(run, volumes, list(self.children.values()))
        for volume in plan.create[:BATCH]:
            self._create(volume, run.at)
        if len(plan.create) <= BATCH:
            self.schedule_state = with_run_ended(self.schedule_state)

    def _create(self, volume: VolumeId, at: datetime) -> None:
        name = child_name("nightly", volume, at)
        assert name not in self.ever_made, "made twice"
        self.ever_made.add(name)
        hold = self.chance.random() < 0.02
        self.children[name] = PolicyBackup(
            name=name,
            uid=name,
            volume_id=volume,
            run_at=at,
            state=PolicyBackupState.WORKING,
            point_at=max(at, self.now),
            hold=hold,
        )
        state = PolicyBackupState.GOOD if self.chance.random() < 0.8 else PolicyBackupState.FAILED
        self.ends[name] = (self.now + timedelta(minutes=self.chance.randint(1, 500)), state)

    def _time_passes(self) -> None:
        for name, (at, state) in list(self.ends.items()):
            if at <= self.now:
                self._becomes(name, state)

    def _becomes(self, name: str, state: PolicyBackupState) -> None:
        self.ends.pop(name, None)
        self.children[name] = replace(self.children[name], state=state)
        self.changed = True

    def _prune(self) -> None:
        self.changed = False
        before = list(self.children.values())
        verdicts = evaluate_retention(
            self.retention, before, self.rules.timetable.zone, self.schedule_state.deleted_in_run
        )
        going = [v.child for v in verdicts if not v.kept]
        for child in going:
            assert not child.hold and child.state in (PolicyBackupState.GOOD, PolicyBackupState.FAILED)
            del self.children[child.name]
        self.deleted += len(going)
        self.schedule_state = replace(
            self.schedule_state, deleted_in_run=self.schedule_state.deleted_in_run + len(going)
        )
        if self.retention.max_deletes_per_run is not None:
            assert self.schedule_state.deleted_in_run <= self.retention.max_deletes_per_run
        for volume in VOLUMES:
            self._check_copies([c for c in before if c.volume_id == volume], going)

    def _check_copies(self, before: list[PolicyBackup], going: list[PolicyBackup]) -> None:
        good = sorted((c for c in before if c.state is PolicyBackupState.GOOD), key=lambda c: (c.point_at, c.name))
        left = [c for c in good if c not in going]
        assert len(left) >= min(self.retention.min_good, len(good))
        assert left[-1:] == good[-1:]
        assert set(left) >= set(good[-self.retention.keep.get(RetentionReason.LAST, 0) or len(good) :])
        failed = [c for c in before if c.state is PolicyBackupState.FAILED]
        if good and failed and max(c.point_at for c in failed) > good[-1].point_at:
            assert left == good, "something went after a failure"

    def check_schedule(self) -> None:
        """Every time of the schedule up to the last judgement ran or was told as missed."""
        until = self.schedule_state.judged_until
        assert until is not None
        times = list(takewhile(lambda at: at <= until, self.rules.timetable.times_after(self.created_at)))
        assert len(set(self.runs)) == len(self.runs)
        assert set(self.runs) <= set(times)
        assert self.missed == self.schedule_state.missed < MAX_MISSED_RUNS * 10
        assert len(self.runs) + self.missed == len(times)
