"""Lets a set wait for a member that is in back-off, as long as nothing is frozen. `set_rules.py` decides when.

The leader waits before it runs the hooks and, in a set that freezes nothing, also while the snapshots are taken. Both
waits share one timer, an intent in the leader's status.
"""

from dataclasses import dataclass, replace

from cinderbank.backup.freeze_hooks import BACK_OFF_POLL_SECONDS, begin_check
from cinderbank.backup.sets import MEMBER_TIMEOUT, SetMember, SetStage, SetState
from cinderbank.backup.steps import BackupObserved, BackupState
from cinderbank.runs import intents
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import Effect, OfflineContext, Wait


def is_unfrozen(state: SetState) -> bool:
    """Return True if the set has yet to take its snapshots, and no application suffers from a wait."""
    return state.is_checking or (state.stage is SetStage.SNAPSHOTTING and not state.targets)


def with_back_off_timer(o: BackupObserved, state: SetState) -> BackupObserved:
    """Start the leader's timer when a member is in back-off. A member that keeps failing looks healthy just before each
    try, so the timer outlasts the wait. Only a much later error gets a new one."""
    is_running = intents.find(o.state, intents.MEMBER_BACK_OFF) is not None
    is_recent = is_running and _waited_seconds(o) < 2 * MEMBER_TIMEOUT.total_seconds()
    holds = is_unfrozen(state) and (is_recent or bool(_in_back_off(o, state)))
    return replace(o, state=intents.track_since(o.state, intents.MEMBER_BACK_OFF, o.now, holds=holds))


def awaited_in_back_off(o: BackupObserved, state: SetState) -> list[SetMember]:
    """Return the members in back-off for which the leader still waits."""
    may_wait = is_unfrozen(state) and _waited_seconds(o) < MEMBER_TIMEOUT.total_seconds()
    return _in_back_off(o, state) if may_wait else []


def _in_back_off(o: BackupObserved, state: SetState) -> list[SetMember]:
    members = [each for each in required(o.set).members if each.backup_id in state.members]
    return [each for each in members if each.is_stuck and each.needs_snapshot]


def _waited_seconds(o: BackupObserved) -> float:
    return age_seconds(o, intents.MEMBER_BACK_OFF)


def format_back_off(member: SetMember) -> str:
    return f"waiting up to two minutes for VolumeBackup {member.name}, which retries after an error"


@dataclass(frozen=True, slots=True)
class TakeLead(Effect):
    """Become the leader, but do not begin yet. Like FindPods, this waits for the end of the leader's own back-off."""

    state: SetState

    def perform(self, o: BackupObserved, context: OfflineContext, state: BackupState) -> BackupState:
        return replace(state, set=begin_check(o, self.state))


@dataclass(frozen=True, slots=True)
class AwaitMember(Wait):
    """Wait before the freeze. The check of the Pods then still has its full time."""

    @classmethod
    def of(cls, member: SetMember) -> AwaitMember:
        return cls(BACK_OFF_POLL_SECONDS, "WaitingForSet", format_back_off(member))

    def perform(self, o: BackupObserved, context: OfflineContext, state: BackupState) -> BackupState:  # type: ignore[override]
        return replace(state, set=begin_check(o, required(state.set)))
