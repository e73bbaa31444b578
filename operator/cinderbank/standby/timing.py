"""Decides when a standby scans the bank, starts updates, repeats a step and writes its status.

etcd stores the full object for each write, so a write for each step of each volume would grow with the square of their
number. A change that is not written is not acted on, and the next reconciliation derives it again.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from math import inf

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_standby import MAX_STANDBY_VOLUMES, StandbyVolume
from cinderbank.kube.objects import Key
from cinderbank.model import parse_duration
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.runs.intents import SETTLE_SECONDS
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.steps import DeleteSnapshot
from cinderbank.standby.observed import StandbyObserved
from cinderbank.standby.progress import with_targets
from cinderbank.standby.requests import RECHECK_SECONDS
from cinderbank.standby.state import AWAITING_HANDOVER, is_leaving_its_run, state_of
from cinderbank.standby.status import conditions
from cinderbank.standby.steps import StandbyStep

_BATCHES = 8
"""A status write is due at once when an eighth of the entries have changed."""
_NEXT_STEP_SECONDS = 30.0
"""The longest delay of an update's next step. This limit and the next shrink with the number of volumes."""
_ROUND_SECONDS = 900.0
"""The longest delay of an update's result while others are to come, and the shortest time between two rounds of updates."""
_MIN_SCAN_SECONDS = 5.0
_MAX_IDLE_SECONDS = 60.0
"""Cinder is read at least this often, to notice a foreign attachment."""


@dataclass(slots=True)
class StandbyTimers:
    """When this process last acted for one VolumeStandby."""

    changed_at: datetime
    scanned_at: datetime | None = None
    scanned_for: set[Key] = field(default_factory=set)
    """The failovers that were waiting during the last scan."""
    sent_at: dict[StandbyStep, datetime] = field(default_factory=dict)
    unanswered_at: datetime | None = None
    round_started_at: datetime | None = None
    unwritten_since: datetime | None = None
    delete_requests: dict[str, int] = field(default_factory=dict)
    """How often the deletion of each snapshot of an old volume was requested."""

    def with_delete_requests(self, o: StandbyObserved) -> StandbyObserved:
        """Add those counts to the observation, and forget the snapshots that are gone."""
        self.delete_requests = {each.id: self.delete_requests.get(each.id, 0) for each in o.delta_snapshots}
        return replace(o, delete_requests=dict(self.delete_requests))

    def record_sent(self, step: StandbyStep, now: datetime) -> None:
        self.sent_at[step] = now
        if isinstance(step, DeleteSnapshot) and step.resource_id in self.delete_requests:
            self.delete_requests[step.resource_id] += 1

    def is_scan_due(self, entries: Sequence[StandbyVolume], o: StandbyObserved) -> bool:
        """True if the bank is to be read now. A slow bank must not delay a handover that does not depend on it."""
        if not waiting_failovers(entries, o) <= self.scanned_for:
            return True  # the volume may have become the only copy
        modes = {each.mode for each in map(o.failover, entries) if each}
        if StandbyMode.AS_IS in modes:
            return False
        if any(map(is_leaving_its_run, entries)):
            return _age_seconds(self.scanned_at, o) >= _MIN_SCAN_SECONDS  # `releasable_sources` needs a new scan
        if modes and _age_seconds(self.changed_at, o) < _scan_seconds(o):
            return False  # a handover is making progress
        return _age_seconds(self.scanned_at, o) >= _scan_seconds(o)

    def assign_targets(self, entries: Sequence[StandbyVolume], o: StandbyObserved) -> list[StandbyVolume]:
        """Give the entries new targets. A large standby does so in rounds, whose updates share the status writes."""
        seconds = _scaled(_ROUND_SECONDS, entries) if _batch_size(entries) > 1 else 0.0
        is_due = _age_seconds(self.round_started_at, o) >= seconds or any(map(o.failover, entries))
        after = with_targets(entries, o, starts_round=is_due)
        if sum(map(o.has_next_target, after)) < sum(map(o.has_next_target, entries)):
            self.round_started_at = o.now
        return after

    def delay_write(
        self, standby: VolumeStandby, old: Sequence[StandbyVolume], new: Sequence[StandbyVolume], o: StandbyObserved
    ) -> float:
        """Return the seconds for which the write of the new entries may wait. Only routine progress of updates waits."""
        if o.is_deleting or any(map(o.failover, old)):
            return 0.0  # somebody is waiting
        if _urgent_fields(old) != _urgent_fields(new):
            return 0.0
        changed = [each for stored, each in zip(old, new, strict=True) if stored != each]
        if not changed or len(changed) >= _batch_size(new):
            return 0.0
        if standby.holds("Synced") or conditions(new, o, ())[0].reason != standby.condition("Ready").reason:
            return 0.0  # the stored conditions would be wrong meanwhile
        are_results = all(map(o.has_target, changed))
        expects_more = any(_expects_result(each, o) for each in new)
        limit_seconds = _ROUND_SECONDS if are_results and expects_more else _NEXT_STEP_SECONDS
        self.unwritten_since = self.unwritten_since or o.now
        seconds = _scaled(limit_seconds, new) - _age_seconds(self.unwritten_since, o)
        return seconds if seconds > 0.1 else 0.0

    def due_steps(self, steps: Sequence[StandbyStep], o: StandbyObserved) -> list[StandbyStep]:
        """Leave out the steps that were sent so recently that their effect may not be visible yet."""
        self.sent_at = {step: at for step, at in self.sent_at.items() if _age_seconds(at, o) < 10 * SETTLE_SECONDS}
        return [step for step in steps if _age_seconds(self.sent_at.get(step), o) >= SETTLE_SECONDS]

    def has_unanswered_step(self, o: StandbyObserved) -> bool:
        return _age_seconds(self.unanswered_at, o) < SETTLE_SECONDS

    def idle_seconds(self, entries: Sequence[StandbyVolume], o: StandbyObserved, *, is_busy: bool) -> float:
        """Return the time until the next scan, retry or poll of Cinder. A restore wakes the standby earlier."""
        waits = [_MAX_IDLE_SECONDS, _scan_seconds(o) - _age_seconds(self.scanned_at or o.now, o)]
        waits += [(each.failure.retry_at - o.now).total_seconds() for each in entries if each.failure]
        statuses = {*(each.status for each in o.owned_volumes.values()), *(each.status for each in o.snapshots)}
        statuses |= {each.status for each in o.delta_snapshots}
        if is_busy or statuses & {"creating", "extending"} or any(state_of(it) in AWAITING_HANDOVER for it in entries):
            waits.append(poll_seconds(2 * _age_seconds(self.changed_at, o)))
        return max(min(each for each in waits if each > 0), 0.25)


def waiting_failovers(entries: Sequence[StandbyVolume], o: StandbyObserved) -> set[Key]:
    """Return the failovers that would write to a volume, and may get its lease next."""
    failovers = [o.failover(each) for each in entries if not each.lease]
    return {each.key for each in failovers if each and each.mode is StandbyMode.AUTO}


def _urgent_fields(entries: Sequence[StandbyVolume]) -> list[object]:
    """Return the fields whose change is never routine progress."""
    return [(each.source, each.target, each.hold, each.extension) for each in entries]


def _expects_result(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if the volume has a healthy update, or gets one in the next round."""
    update = o.leased_to(entry)
    return (update is not None and update.problem is None) or o.has_next_target(entry)


def _batch_size(entries: Sequence[StandbyVolume]) -> int:
    return len(entries) // _BATCHES


def _scaled(seconds: float, entries: Sequence[StandbyVolume]) -> float:
    """Shrink a limit for the largest standby to the size of this one."""
    return seconds * len(entries) / MAX_STANDBY_VOLUMES


def _age_seconds(at: datetime | None, o: StandbyObserved) -> float:
    return abs((o.now - at).total_seconds()) if at else inf


def _scan_seconds(o: StandbyObserved) -> float:
    seconds = max(parse_duration(o.spec.interval, "spec.interval").total_seconds(), _MIN_SCAN_SECONDS)
    return min(seconds, RECHECK_SECONDS) if o.bank_error else seconds
