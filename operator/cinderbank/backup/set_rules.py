"""Decides how the members of a set take their snapshots together, between the hooks. Plain backups never come here.

Each member creates and deletes its own snapshot, and writes only its own status. The first member by name is the
leader: its `status.set.stage` tells the others what to do.

| stage of the leader | the leader | the others |
|---|---|---|
| none, WaitingForQuota | waits until all have found their volumes, and until quota is reserved for all (`runs/quota.py`) | wait |
| Freezing | waits for members in back-off (`set_back_off.py`), checks that all Pods can take part, then runs `before` of each hook (`freeze_hooks.py`) | record who leads them |
| Snapshotting | takes its snapshot, waits for the others, and records whose snapshots are available (`taken`) | take theirs |
| Thawing | runs `after` of each hook; each container reports whether it was still frozen | wait |
| WaitingForRun | waits for the snapshots of the other sets of the policy's run | wait |
| Done | continues like any backup, at the queue | copy the result, and continue |

So a snapshot is consistent only by the order of events, never by a clock: it was requested after the freeze, it was
available before the thaw was requested, and that request found every container frozen. A leader that fails or is
deleted completes all stages before it cleans up. A member that comes too late begins again with a new leader.
So do all members of a set whose hooks keep another team waiting (`set_yield.py`).

A root disk gets its image only after the stage Done, and does not change the result of the others. The copy takes too
long for a freeze, and Nova assists no snapshot of an NFS volume meanwhile.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.backup.freeze_hooks import (
    BACK_OFF_POLL_SECONDS,
    EndSnapshots,
    FindPods,
    Freeze,
    Thaw,
    begin_thaw,
    format_awaited_hook,
    snapshot_limit,
)
from cinderbank.backup.quota import backup_quota_state, has_set_reservation
from cinderbank.backup.set_back_off import (
    AwaitMember,
    TakeLead,
    awaited_in_back_off,
    format_back_off,
    with_back_off_timer,
)
from cinderbank.backup.set_yield import (
    MAX_FREEZE_DELAY,
    MAX_THAW_DELAY,
    QueueAgain,
    StopWaitingForThaw,
    Yield,
    has_delayed_others,
    with_wanted_since,
)
from cinderbank.backup.sets import (
    MEMBER_TIMEOUT,
    WRITES_NOT_HELD,
    YIELDING,
    Hooks,
    OnError,
    SetFacts,
    SetMember,
    Sets,
    SetStage,
    SetState,
    SnapshotProblem,
)
from cinderbank.backup.steps import BackupObserved, BackupRequest, BackupState, CreateVolume
from cinderbank.errors import CinderbankError, ResourceFailed, Retryable, StoreFull, requires_user
from cinderbank.facts import Condition
from cinderbank.runs import intents
from cinderbank.runs.quota import QUOTA_CACHE_TTL, Allocation, QuotaNeed
from cinderbank.runs.quota_steps import TOO_SMALL_SINCE, WAITING_FOR_QUOTA, reserve_quota, wait_for_quota
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import age_seconds, ensure_finalizer
from cinderbank.runs.state import RunState, required
from cinderbank.runs.steps import ReconcileContext, Step, Wait

LEADER_TIMEOUT = timedelta(minutes=10)
"""How long after the leader's deadline the other members stop waiting for it."""
TOO_LATE = "SnapshotTooLate"
SET_POLL_SECONDS = 30.0
"""Only a fallback: a member is woken when another one advances."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SetContext(ReconcileContext):
    sets: Sets
    hooks: Hooks
    is_quota_wanted: Callable[[Sequence[str], datetime], bool] = lambda members, now: False
    """Returns True if another team waits for quota that these members hold."""


def observe_set(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the facts of the set, unless this member is done with it. A future leader also checks quota and bank."""
    assert isinstance(context, SetContext)
    state = o.state.set
    if state is not None and state.stage is SetStage.DONE and not o.is_ending:
        problem = snapshot_problem(o.request, o.state)
        if problem is None or not problem.fatal:
            return o
    facts = SetFacts(context.sets.members())
    o = replace(o, set=facts)
    if state is not None and state.members:  # only the leader lists the members
        facts = replace(facts, is_quota_wanted=context.is_quota_wanted(state.members, o.now))
        o = with_back_off_timer(with_wanted_since(replace(o, set=facts)), state)
    if state is not None and state.stage is SetStage.WAITING_FOR_RUN:
        facts = replace(facts, run_is_snapshotting=context.sets.run_is_snapshotting())
    if (state is None or not state.leader) and not o.is_ending and _gather_members(o) is None:
        o = _reserve_set_quota(o, context)
        if not o.is_bank_read_only and (o.shortage is None or not o.shortage.passes):
            _check_bank(context)
    return replace(o, set=facts)


def _check_bank(context: ReconcileContext) -> None:
    """Raise if the bank would refuse the backups of the set, whose sessions open only after hooks and snapshots. Ignore
    an outage, because the snapshots can be kept until it ends."""
    try:
        context.try_bank()
    except CinderbankError as error:
        if isinstance(error, StoreFull) or requires_user(error.reason, retryable=isinstance(error, Retryable)):
            raise


def _reserve_set_quota(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Reserve quota for the snapshots of all members, and for one temporary volume if any of them needs it."""
    members = [each for each in _leaderless_members(o) if each.backup_id]
    needs = [
        QuotaNeed(
            each.size_gib,
            each.volume_type,
            snapshot=Allocation.NONE if each.is_root_disk else Allocation.WANTED,
            volume=Allocation.LATER if each.needs_volume else Allocation.NONE,
        )
        for each in members
    ]
    state = replace(backup_quota_state(o.request, o.state, o.now), leads=tuple(each.backup_id for each in members))
    return reserve_quota(o, context, state, needs, may_try=_needs_consistency(o.request))


def is_snapshotting(o: BackupObserved) -> bool:
    """Return True while this member's leader waits for its snapshot."""
    leader = _find_leader(o)
    if o.request.root_disk_of or leader is None:
        return False
    if leader.is_stuck and leader.backup_id == o.state.backup_id and not _may_leader_try_again(o):
        return False
    return leader.stage is SetStage.SNAPSHOTTING and o.now <= required(leader.set).deadline


def _may_leader_try_again(o: BackupObserved) -> bool:
    """Return True if a stuck leader may ask Cinder again. A failed attempt keeps it from leading: from the thaw, and
    from timing the wait for itself."""
    is_due = o.state.next_try_at is None or o.state.next_try_at <= o.now
    return is_due and bool(awaited_in_back_off(o, required(o.state.set)))


def _find_leader(o: BackupObserved) -> SetMember | None:
    leader = None if o.state.set is None else o.state.set.leader
    return next((each for each in required(o.set).members if each.leads and each.backup_id == leader), None)


def next_member_step(o: BackupObserved, snapshot_step: Callable[[BackupObserved], Step]) -> Step | None:
    """Return the next step of a set member, or None if it is ending and may clean up. Raise if it must fail."""
    state = o.state.set

    def snapshot() -> Step | None:
        if o.is_ending or o.state.snapshot_taken_at is not None or not is_snapshotting(o):
            return None
        step = snapshot_step(o)
        return None if isinstance(step, CreateVolume) else step

    if (
        state is not None
        and state.leader == o.state.backup_id
        and (step := ensure_finalizer(o) or _leader_step(o, state, snapshot))
    ):
        return step
    if o.is_ending:
        return None
    if state is None or not state.leader:
        return _gather_members(o) or _begin_set(o)
    if state.stage is SetStage.DONE:
        problem = required(snapshot_problem(o.request, o.state))
        raise ResourceFailed(problem.message, reason=problem.reason)
    return ensure_finalizer(o) or _follower_step(o, state, snapshot)


def _gather_members(o: BackupObserved) -> Step | None:
    """Return the step that follows a leader or waits for other members. Return None if this member is to lead now."""
    for each in required(o.set).members:
        if each.set is not None and o.state.backup_id in each.set.members:
            # That member has become the leader, and has counted this one in.
            return MoveOn(SetState(SetStage.FOLLOWING, each.set.deadline, each.backup_id))
    candidates = _leaderless_members(o)
    if _expects_more_members(o, candidates):
        size = required(o.request.set).size
        return _set_wait(f"waiting until all {size} VolumeBackups of the set exist and have found their volumes")
    # Whoever is still missing is left out. The others are backed up, and their condition Together says so.
    leader = _elect_leader(candidates)
    return None if leader.name == o.identity.name else _wait_for_leader(leader)


def _expects_more_members(o: BackupObserved, candidates: Sequence[SetMember]) -> bool:
    """Return True while it is worth waiting for a member. One has a backup ID once it has found its volume."""
    waited = o.now - required(o.state.started_at)
    not_begun = [each for each in candidates if not each.backup_id]
    if any(each.is_active for each in not_begun) and waited < o.request.timeouts.snapshot:
        return True  # it is only slow
    # A member that is stuck or does not exist may never come, so it has its own limit.
    all_exist = len(required(o.set).members) >= required(o.request.set).size
    if all_exist and not not_begun:
        return False
    return waited < MEMBER_TIMEOUT


def _elect_leader(candidates: Sequence[SetMember]) -> SetMember:
    """Return the first by name that has found its volume. A stuck member leads only if all are stuck."""
    begun = [each for each in candidates if each.backup_id]
    healthy = [each for each in begun if not each.is_stuck]
    return min(healthy or begun, key=lambda each: each.name)


def _leaderless_members(o: BackupObserved) -> list[SetMember]:
    members = required(o.set).members
    led_ids: set[str] = set()
    for each in members:
        if each.set is not None:
            led_ids.update(each.set.members)

    def is_leaderless(member: SetMember) -> bool:
        if member.is_ending or member.backup_id in led_ids:
            return False
        if member.stage is SetStage.FOLLOWING:
            return _has_stopped_leading(o, member.leader)
        return not member.leader

    return [each for each in members if each.name == o.identity.name or is_leaderless(each)]


def _has_stopped_leading(o: BackupObserved, leader: str) -> bool:
    """Return True if this former leader has queued again. Its followers may not have noticed that yet."""
    return any(each.backup_id == leader and each.set is not None and not each.leads for each in required(o.set).members)


def _begin_set(o: BackupObserved) -> Step:
    """Return the leader's first step: find the Pods, wait for quota, or give up a set that exceeds the quota."""
    shortage = o.shortage
    limit = o.request.timeouts.snapshot
    members = [each for each in _leaderless_members(o) if each.backup_id]
    state = SetState(SetStage.FREEZING, o.now, required(o.state.backup_id), tuple(each.backup_id for each in members))
    if shortage is None:
        return TakeLead(state) if awaited_in_back_off(o, state) else FindPods(state)
    is_strict = _needs_consistency(o.request)
    # Giving up cannot be undone, so read the quota at least twice.
    wait_seconds = (limit if is_strict else QUOTA_CACHE_TTL).total_seconds() - age_seconds(o, TOO_SMALL_SINCE)
    if not shortage.passes and wait_seconds <= 0:
        consequence = "" if is_strict else ", so they are taken one by one"
        message = (
            f"the quota is too small for all snapshots of the set{consequence}: {shortage.message}. Free or raise it in the"
            " project"
        )
        return GiveUpSet(
            replace(state, stage=SetStage.DONE, problem=SnapshotProblem("SetExceedsQuota", message, is_strict))
        )
    if o.state.set is None:
        return MoveOn(SetState(SetStage.WAITING_FOR_QUOTA, o.now + limit))
    if not shortage.passes and not is_strict:
        return Wait(wait_seconds + 1, WAITING_FOR_QUOTA, shortage.message)
    return required(wait_for_quota(o, f"without it all backups of the set fail after spec.timeouts.snapshot ({limit})"))


def _leader_step(o: BackupObserved, state: SetState, snapshot: Callable[[], Step | None]) -> Step | None:
    members = [each for each in required(o.set).members if each.backup_id in state.members]
    members = [each for each in members if each.leader in ("", state.leader)]
    has_own = o.state.snapshot_taken_at is not None  # may be newer than the status that `members` shows
    members = [replace(each, has_snapshot=has_own) if each.backup_id == state.leader else each for each in members]
    is_late = o.now > state.deadline
    is_unwanted = o.is_bank_read_only or all(each.is_ending for each in members)
    match state.stage:
        case SetStage.FREEZING:
            return MoveOn(begin_thaw(o, state)) if is_unwanted else _freezing_step(o, state)
        case SetStage.SNAPSHOTTING:
            return _snapshotting_step(o, state, members, snapshot)
        case SetStage.THAWING:
            if has_delayed_others(o, MAX_THAW_DELAY) and o.now < state.deadline:
                return StopWaitingForThaw()
            return Thaw.of(state)
        case SetStage.WAITING_FOR_RUN:
            if intents.find(o.state, YIELDING):
                return _step_after_yield(o, state)
            may_wait = not (is_late or o.is_ending or required(o.set).is_quota_wanted)
            if required(o.set).run_is_snapshotting and may_wait:
                seconds = poll_seconds((o.now - required(o.state.started_at)).total_seconds())
                return _set_wait("waiting for the other snapshots of the policy's run", max(1.0, seconds))
            return MoveOn(replace(state, stage=SetStage.DONE, deadline=o.now))
    is_needed = any(each.is_active and each.stage is not SetStage.DONE for each in members)
    if o.identity.deleting and is_needed and o.now < state.deadline + MEMBER_TIMEOUT:
        return _set_wait("waiting until the other members of the set have read its result")
    return None


def _freezing_step(o: BackupObserved, state: SetState) -> Step:
    if not has_set_reservation(o.state):
        return QueueAgain()  # the leader was blocked before it froze anything, and others may have taken the quota
    if has_delayed_others(o, MAX_FREEZE_DELAY):
        return Yield()
    if in_back_off := awaited_in_back_off(o, state):
        return AwaitMember.of(in_back_off[0])
    return Freeze.of(state) if required(o.request.set).hooks else FindPods(state)


def _snapshotting_step(
    o: BackupObserved, state: SetState, members: Sequence[SetMember], snapshot: Callable[[], Step | None]
) -> Step:
    """Take the leader's snapshot, and wait for the others until the deadline. The application may be frozen."""
    awaited = [each.name for each in members if each.needs_snapshot and not each.is_stuck]
    in_back_off = awaited_in_back_off(o, state)
    if (awaited or in_back_off) and o.now <= state.deadline:
        seconds = (state.deadline - o.now).total_seconds()
        if in_back_off:
            message = format_back_off(in_back_off[0])
            seconds = min(seconds, BACK_OFF_POLL_SECONDS)
        else:
            message = f"waiting for the snapshot of VolumeBackup {awaited[0]}"
        step = snapshot() or _set_wait(message)
        return replace(step, seconds=min(step.seconds, seconds)) if isinstance(step, Wait) else step
    # Only the snapshots that are available before the thaw count. Root disks are copied later, and are not missed.
    taken = tuple(each.backup_id for each in members if each.has_snapshot)
    root_disks = [each for each in required(o.set).members if each.is_root_disk]
    expected_count = max(required(o.request.set).size, len(state.members)) - len(root_disks)
    return EndSnapshots.of(replace(state, taken=taken, together=len(taken) >= expected_count))


def _step_after_yield(o: BackupObserved, state: SetState) -> Step:
    if state.problem is None:
        return QueueAgain()
    # The application may still be frozen. A set that waited in the queue would not show that.
    problem = replace(state.problem, fatal=_needs_consistency(o.request))
    return MoveOn(replace(state, stage=SetStage.DONE, deadline=o.now, problem=problem))


def _follower_step(o: BackupObserved, state: SetState, snapshot: Callable[[], Step | None]) -> Step:
    if _has_stopped_leading(o, state.leader):
        return MoveOn(SetState(SetStage.WAITING_FOR_QUOTA, o.now + o.request.timeouts.snapshot))
    leader = _find_leader(o)
    shared = None if leader is None else leader.set
    if shared is not None and shared.stage is SetStage.DONE:
        taken = tuple(each for each in shared.taken if each == o.state.backup_id)
        is_leaders_own = shared.problem is not None and shared.problem.reason == TOO_LATE
        problem = None if is_leaders_own else shared.problem
        return MoveOn(replace(state, stage=SetStage.DONE, taken=taken, together=shared.together, problem=problem))
    if leader is None or shared is None or leader.is_finished or o.now > shared.deadline + LEADER_TIMEOUT:
        problem = SnapshotProblem(
            "SetInterrupted",
            "the VolumeBackup that led the set is gone or cannot continue",
            _needs_consistency(o.request),
        )
        return MoveOn(replace(state, stage=SetStage.DONE, problem=problem))
    return snapshot() or _wait_for_leader(leader)


def _wait_for_leader(leader: SetMember) -> Wait:
    if leader.stage is SetStage.WAITING_FOR_QUOTA:  # poll rarely, because thousands may wait
        return Wait(
            10 * SET_POLL_SECONDS, WAITING_FOR_QUOTA, f"the set waits for quota; see VolumeBackup {leader.name}"
        )
    message = f"waiting for VolumeBackup {leader.name}, which leads the set{format_awaited_hook(leader.set)}"
    if leader.stage is SetStage.WAITING_FOR_RUN:  # the larger the run, the more members wait, and the longer
        return _set_wait(message, 10 * SET_POLL_SECONDS)
    return _set_wait(message)


def _set_wait(message: str, seconds: float = SET_POLL_SECONDS) -> Wait:
    return Wait(seconds, "WaitingForSet", message)


def busy_reason(request: BackupRequest) -> str:
    return TOO_LATE if request.set is not None and _needs_consistency(request) else "VolumeBusy"


def _needs_consistency(request: BackupRequest) -> bool:
    return any(each.on_error is OnError.FAIL for each in required(request.set).hooks)


@dataclass(frozen=True, slots=True)
class MoveOn(Step):
    """Record the next stage of the set. At stage Done, report any problem in an Event."""

    state: SetState

    def perform(self, o: BackupObserved, context: SetContext, state: BackupState) -> BackupState:
        state = replace(state, set=self.state)
        if self.state.stage is SetStage.FOLLOWING:
            # Its leader has just passed the checks of quota and bank at which this member may have failed.
            state = replace(state, failures=0, next_try_at=None)
        if self.state.stage is SetStage.DONE and (problem := snapshot_problem(o.request, state)):
            if problem.reason == TOO_LATE and self.state.problem is None:
                # Record the cause now, because the errors of later steps replace the last one.
                state = replace(state, set=replace(self.state, problem=problem))
            context.records.event(problem.reason, problem.message, warning=True)
        return state


@dataclass(frozen=True, slots=True)
class GiveUpSet(MoveOn):
    """End a set that exceeds the quota. Reset the quota timeout, because the leader's own backup may still fit."""

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        return intents.drop(state, TOO_SMALL_SINCE)


def set_conditions(request: BackupRequest, run_state: BackupState) -> tuple[Condition, ...]:
    """Return the condition Together for a backup with spec.set, and Consistent for one with hooks."""
    set_request = required(request.set)
    state = run_state.set
    if state is None or state.stage is not SetStage.DONE:
        together = consistent = Condition("", "Unknown", "Pending", "the snapshots of the set are not complete")
    else:
        problem = snapshot_problem(request, run_state)
        consistent = Condition("", "True", "HooksHeld", "the snapshot was taken between `before` and `after`")
        together = Condition("", "False", "SetIncomplete", "another member of the set was missing, failed or too late")
        if problem is not None:
            consistent = Condition("", "False", problem.reason, problem.message)
            if problem.reason != WRITES_NOT_HELD:
                together = consistent
        if state.together:
            together = Condition(
                "", "True", "TakenTogether", "all snapshots were taken before any data was transferred"
            )
    if request.root_disk_of:
        together = Condition("", "False", "RootDiskCopiedLater", "a root disk is copied after the snapshots of its set")
    if set_request.partial:
        message = "this applies to the members of the set, but other volumes belong with them (spec.set.partial)"
        partial = Condition("", "False", "SetPartial", message)
        together, consistent = (partial if each.status == "True" else each for each in (together, consistent))
    wanted = (("Together", together, set_request.name), ("Consistent", consistent, set_request.hooks))
    return tuple(replace(condition, type=name) for name, condition, applies in wanted if applies)


def snapshot_problem(request: BackupRequest, run_state: BackupState) -> SnapshotProblem | None:
    """Return why this member's snapshot was not taken as requested, or None. Call it only at stage Done."""
    if request.root_disk_of:
        return None
    state = required(run_state.set)
    if run_state.backup_id in state.taken:
        return state.problem
    # This snapshot was not in time. A problem of the set explains that best, unless it would hide that this is fatal.
    has_cause = state.problem is not None and state.problem.reason != WRITES_NOT_HELD
    if has_cause and (required(state.problem).fatal or not _needs_consistency(request)):
        return state.problem
    return SnapshotProblem(TOO_LATE, _explain_late_snapshot(request, run_state), _needs_consistency(request))


def _explain_late_snapshot(request: BackupRequest, state: BackupState) -> str:
    error = state.last_error
    # A retry that is due no longer counts as a failure, and neither does one that has never reached Cinder.
    snapshot = intents.find(state, intents.SNAPSHOT)
    was_accepted = snapshot is not None and bool(snapshot.resource_id)
    if intents.find(state, intents.BUSY):
        return "the set went on without this snapshot, because Cinder takes none while the volume is busy"
    if error is not None and (state.failures or not was_accepted):
        return f"the set went on while this backup waited to retry after the error {error.reason}: {error.message}"
    limit = snapshot_limit(request)
    setting = "spec.timeouts.snapshot" if limit == request.timeouts.snapshot else "80 % of a hook's maxFreeze"
    last_error = "" if error is None else f". The last error was {error.reason}: {error.message}"
    return f"the snapshot was not available within {setting} ({limit}){last_error}"
