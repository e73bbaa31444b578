"""Keeps the hooks of a set from holding quota that another team waits for. A team chooses their timeouts.

| the leader waits for | and another team has waited for | the set |
|---|---|---|
| the Pods or `before` | `MAX_FREEZE_DELAY` | *yields*: it gives up its whole reservation, thaws, and queues again |
| `after` | `MAX_THAW_DELAY` | stops waiting, as if the hook had timed out |

    Freezing ─► Yield ─► Thawing ─► WaitingForRun ─► QueueAgain ─► WaitingForQuota, without a leader

No member takes a snapshot before the stage Snapshotting, so nothing of the abandoned freeze reaches a backup. The
intents are in the leader's status, so the next operator continues the thaw.
"""

from dataclasses import dataclass, replace
from datetime import timedelta

from cinderbank.backup.freeze_hooks import begin_thaw
from cinderbank.backup.sets import REQUEUED, YIELDING, SetStage, SetState
from cinderbank.backup.steps import BackupObserved, BackupState
from cinderbank.runs import intents
from cinderbank.runs.quota_steps import WAITING_FOR_QUOTA
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext, Step

MAX_FREEZE_DELAY = timedelta(minutes=5)
MAX_THAW_DELAY = timedelta(minutes=15)
"""Longer, because the snapshots exist, and a hook error costs their backups."""
WANTED_SINCE = "quota-wanted"
"""An intent that is not an effect: when another team first waited for the set's quota in this stage."""


def with_wanted_since(o: BackupObserved) -> BackupObserved:
    """Start the leader's timer when another team waits. Only the end of the stage resets it, because a restarted
    operator knows of no waiting run at first."""
    waits_for_hooks = required(o.state.set).stage in (SetStage.FREEZING, SetStage.THAWING)
    was_wanted = required(o.set).is_quota_wanted or intents.find(o.state, WANTED_SINCE) is not None
    return replace(o, state=intents.track_since(o.state, WANTED_SINCE, o.now, holds=waits_for_hooks and was_wanted))


def has_delayed_others(o: BackupObserved, limit: timedelta) -> bool:
    return required(o.set).is_quota_wanted and age_seconds(o, WANTED_SINCE) >= limit.total_seconds()


@dataclass(frozen=True, slots=True)
class Yield(Step):
    """Give up the reservation, and begin to thaw. The problems of this freeze do not concern the next one."""

    intent = YIELDING

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        message = (
            f"the hooks have delayed the snapshots for {_minutes(MAX_FREEZE_DELAY)} while another namespace waits for"
            " the same quota. The set is thawed, and queues again"
        )
        context.records.event(WAITING_FOR_QUOTA, message, warning=True)
        return replace(state, set=begin_thaw(o, replace(required(state.set), problem=None)))


@dataclass(frozen=True, slots=True)
class QueueAgain(Step):
    """Stop leading a set in which nothing is frozen. Its members then request their quota like a new set."""

    intent = REQUEUED

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        state = intents.drop(intents.drop(state, YIELDING), WANTED_SINCE)
        return replace(state, set=SetState(SetStage.WAITING_FOR_QUOTA, o.now + o.request.timeouts.snapshot))


@dataclass(frozen=True, slots=True)
class StopWaitingForThaw(Step):
    """Let the deadline of the thaw pass. Every container still runs its `after`."""

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        message = (
            f"`after` has run for {_minutes(MAX_THAW_DELAY)} while another namespace waits for the quota of the"
            " snapshots, so the set does not wait for its timeout"
        )
        context.records.event("HookTimeout", message, warning=True)
        return replace(state, set=replace(required(state.set), deadline=o.now))


def _minutes(duration: timedelta) -> str:
    return f"{duration.total_seconds() / 60:.0f} minutes"
