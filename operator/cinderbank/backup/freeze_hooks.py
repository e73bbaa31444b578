"""The steps in which the leader of a set runs the hooks. `set_rules.py` decides when.

    FindPods ─► Freeze: check all Pods ─► Freeze: each hook in turn ─► (snapshots) ─► EndSnapshots ─► Thaw

The long waits come first, while nothing is frozen and `SetState.targets` is empty. Once any container may be frozen,
the leader waits only seconds for an unresponsive one. A back-off of the leader's own backup must not delay a thaw, so
only FindPods is an Effect. Freeze and Thaw narrow the types of `Wait.perform`, because only a set takes these steps.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Protocol

from cinderbank.backup.sets import (
    REQUEUED,
    WRITES_NOT_HELD,
    YIELDING,
    FreezeHook,
    HookContainer,
    Hooks,
    HookState,
    OnError,
    SetStage,
    SetState,
    SnapshotProblem,
)
from cinderbank.backup.steps import BackupObserved, BackupRequest, BackupState
from cinderbank.errors import CinderbankError, Permanent, format_names
from cinderbank.ports.clock import Clock
from cinderbank.runs import intents
from cinderbank.runs.state import RunState, required
from cinderbank.runs.steps import Effect, Step, Wait

MISSING_POD_TIMEOUT = timedelta(minutes=2)
"""How long to wait for a Pod that cannot run the hook, while nothing is frozen. It may just be restarting."""
SILENT_POD_TIMEOUT = timedelta(seconds=15)
"""How long an unresponsive container may keep the others frozen."""
BUSY_POD_TIMEOUT = timedelta(seconds=30)
"""How long a container that another set has frozen since the check may keep the others frozen."""
RESPONSE_MARGIN = timedelta(seconds=30)
"""Added to the time limits of a hook, which the container itself enforces."""
THAW_AT_FRACTION = 0.8
"""The leader thaws after this fraction of maxFreeze, so that one slow snapshot does not invalidate the others."""
HOOK_POLL_SECONDS = 0.25
POD_POLL_SECONDS = 3.0
MAX_FROZEN_BACKOFF_SECONDS = 1.0
BACK_OFF_POLL_SECONDS = 5.0

POD_BUSY = HookState(False, SnapshotProblem("HookTimeout", "the hooks of another backup are running in this Pod"))
_COMMAND_TIMED_OUT = SnapshotProblem("HookTimeout", "its command did not finish; check the application now")
_POD_NOT_FROZEN = SnapshotProblem(
    "HookInterrupted", "the hook did not run there, and the Pod may have written during the snapshots"
)


class _HookContext(Protocol):
    """What these steps use of `set_rules.SetContext`."""

    hooks: Hooks
    clock: Clock


@dataclass(frozen=True, slots=True)
class _PodReply:
    hook: FreezeHook
    target: HookContainer | None
    """None if the Pods of the hook could not be found."""
    response: HookState

    @property
    def is_silent(self) -> bool:
        """True if the hook is pending because of an obstacle, such as no response, and not a running command."""
        return not self.response.is_over and self.response.problem is not None

    @property
    def location(self) -> str:
        where = "" if self.target is None else f" in Pod {self.target.pod}, container {self.target.container}"
        return f'hook "{self.hook.name}"{where}'


@dataclass(frozen=True, slots=True)
class FindPods(Effect):
    """Become the leader and check the Pods. The containers are recorded in the status before a hook runs in them."""

    state: SetState

    def perform(self, o: BackupObserved, context: _HookContext, state: BackupState) -> BackupState:
        return replace(state, set=_check_pods(o, context.hooks, begin_check(o, self.state)))


@dataclass(frozen=True, slots=True)
class Freeze(Wait):
    """Check the Pods until all can run their hooks. Then run `before` in the containers, one hook after another."""

    @classmethod
    def of(cls, state: SetState) -> Freeze:
        if state.is_checking:
            return cls(POD_POLL_SECONDS, "WaitingForHookPods", f"nothing is frozen yet{format_awaited_hook(state)}")
        return cls(HOOK_POLL_SECONDS, "Freezing", f"running `before` of the hooks{format_awaited_hook(state)}")

    def perform(self, o: BackupObserved, context: _HookContext, run_state: BackupState) -> BackupState:  # type: ignore[override]
        state = required(run_state.set)
        if state.is_checking:
            return replace(run_state, set=_check_pods(o, context.hooks, state))
        return replace(run_state, set=_run_next_hook(o, context, state, _freeze_token(run_state, state)))


@dataclass(frozen=True, slots=True)
class EndSnapshots(Step):
    """Record which members have their snapshots, and report Pods that started after the check and were not frozen."""

    state: SetState

    @classmethod
    def of(cls, state: SetState) -> EndSnapshots:
        return cls(state)

    def perform(self, o: BackupObserved, context: _HookContext, state: BackupState) -> BackupState:
        replies = _find_unfrozen_pods(o, context.hooks, self.state)
        if any(each.is_silent for each in replies) and self.state.silent_since is None:
            # The Pods could not be listed. The application is frozen, so there is only one more try, at once.
            return replace(state, set=replace(required(state.set), silent_since=o.now))
        return replace(state, set=begin_thaw(o, _with_problems(self.state, replies)))


@dataclass(frozen=True, slots=True)
class Thaw(Wait):
    """Run `after` in the containers, the last hook first. An unreachable container does not delay the others."""

    @classmethod
    def of(cls, state: SetState) -> Thaw:
        return cls(HOOK_POLL_SECONDS, "Thawing", f"running `after` of the hooks{format_awaited_hook(state)}")

    def perform(self, o: BackupObserved, context: _HookContext, run_state: BackupState) -> BackupState:  # type: ignore[override]
        state = required(run_state.set)
        pending: list[_PodReply] = []
        for hook in reversed(required(o.request.set).hooks):
            targets = _targets_of(state, hook)
            replies = _zip_replies(hook, targets, _request_thaw(context.hooks, run_state, hook, targets))
            pending += _pending_replies(o, state, replies)
            finished = {each.target: each for each in replies if each not in pending}
            state = _with_problems(state, [*finished.values()])
            state = replace(state, targets=tuple(each for each in state.targets if each not in finished))
            if not all(each.is_silent for each in pending):
                break  # a command is still running, and the earlier hooks have to thaw after it
        if state.targets:
            return replace(run_state, set=_with_pending(state, pending))
        return replace(run_state, set=begin_thaw(o, state))  # nothing is left, so this ends the stage


def holds_freeze(run_state: RunState) -> bool:
    """Return True for a leader that may have frozen a container. No cloud or bank outage may delay its thaw."""
    state = run_state.set if isinstance(run_state, BackupState) else None
    return state is not None and state.leader == run_state.backup_id and bool(state.targets)


def max_wait_seconds(run_state: BackupState, now: datetime) -> float:
    """Return the limit for the delay of the next reconciliation. Neither a frozen application nor the other members of
    the set must wait for the back-off of their leader."""
    state = run_state.set
    if not run_state.failures or state is None or state.leader != run_state.backup_id:
        return math.inf
    if now > state.deadline + RESPONSE_MARGIN:
        return math.inf
    if state.targets:
        return MAX_FROZEN_BACKOFF_SECONDS
    return BACK_OFF_POLL_SECONDS if state.stage is SetStage.SNAPSHOTTING else math.inf


def format_awaited_hook(state: SetState | None) -> str:
    return f"; waiting for {state.waiting_for}" if state is not None and state.waiting_for else ""


def begin_thaw(o: BackupObserved, state: SetState) -> SetState:
    """Return the state that thaws every hook that may have started, or WaitingForRun if nothing is left to thaw."""
    begun = required(o.request.set).hooks[: state.hooks_done + 1]
    targets: list[HookContainer] = []
    for hook in begun:
        targets += _targets_of(state, hook)
    state = replace(state, targets=tuple(targets))
    if not state.targets:
        return _with_stage(state, SetStage.WAITING_FOR_RUN, o.now + o.request.timeouts.snapshot)
    # `before` may have to end, and `after` is tried three times.
    return _with_stage(state, SetStage.THAWING, o.now + sum((4 * each.timeout for each in begun), RESPONSE_MARGIN))


def begin_check(o: BackupObserved, state: SetState) -> SetState:
    """Return the state in which the Pods are checked. Its deadline leaves time for the freeze of another set."""
    limit = max([MISSING_POD_TIMEOUT, *(each.timeout + each.max_freeze for each in required(o.request.set).hooks)])
    return _with_stage(replace(state, targets=(), problem=None), SetStage.FREEZING, o.now + limit + RESPONSE_MARGIN)


def _freeze_token(run_state: BackupState, state: SetState) -> str:
    """Return what identifies this freeze. A container runs a hook once for each token, so a set that has queued again
    needs a new one."""
    requeues = intents.count_tries(run_state, REQUEUED)
    return f"{state.leader}-{requeues}" if requeues else state.leader


def _request_thaw(
    pods: Hooks, state: BackupState, hook: FreezeHook, targets: Sequence[HookContainer]
) -> Sequence[HookState]:
    """Thaw the containers. For a set that yields, it only matters that they thaw, and not whether the freeze held."""
    responses = pods.thaw(_freeze_token(state, required(state.set)), hook, targets)
    if intents.find(state, YIELDING) is None:
        return responses
    return [HookState(True) if each.has_thawed else each for each in responses]


def _check_pods(o: BackupObserved, pods: Hooks, state: SetState) -> SetState:
    """List and check the Pods of all hooks, and return the next state: wait, start to freeze, or end on a fatal
    problem. Wait a while for a Pending Pod, whose start would invalidate the freeze. If it stays Pending, ignore it."""
    replies: list[_PodReply] = []
    starting: list[_PodReply] = []
    for hook in required(o.request.set).hooks:
        try:
            if pod := pods.pending_pod(hook):
                starting.append(
                    _PodReply(hook, None, HookState(False, SnapshotProblem("HookUnreachable", f"Pod {pod} is Pending")))
                )
            targets = pods.targets(hook)
            replies += _zip_replies(hook, targets, pods.check(_freeze_token(o.state, state), hook, targets))
        except CinderbankError as error:
            replies.append(_lookup_failure(hook, error))
    unheld = None
    try:
        unheld = _find_unheld_writes(o, pods, state, replies)
    except CinderbankError as error:
        replies.append(_lookup_failure(required(o.request.set).hooks[0], error))
    state = _with_silence(
        state, any(each.is_silent and each.response != POD_BUSY for each in replies + starting), o.now
    )
    may_wait = _silence_duration(state, o.now) <= MISSING_POD_TIMEOUT
    pending = [each for each in _pending_replies(o, state, replies + starting) if may_wait or each.response == POD_BUSY]
    decided = _with_problems(state, [each for each in replies if each not in pending])
    if _has_failed(decided):
        return begin_thaw(o, decided)
    if pending:
        return _with_pending(state, pending)
    ready_targets = tuple(required(each.target) for each in replies if each.response.problem is None)
    return _advance_freeze(o, replace(decided, targets=ready_targets, problem=decided.problem or unheld))


def _find_unheld_writes(
    o: BackupObserved, pods: Hooks, state: SetState, replies: Sequence[_PodReply]
) -> SnapshotProblem | None:
    """Return a problem if a Pod can write to several volumes of the set between their snapshots. It is never fatal,
    because the backups are as good as those without hooks."""
    in_set = {each.pvc for each in required(o.set).members if each.pvc and each.backup_id in state.members}
    if len(in_set) < 2 or not required(o.request.set).hooks:
        return None
    mounts = pods.mounts()
    # A hook may hold a file system from another Pod than the application's, so the volumes count, and not the Pods.
    held: set[str] = set()
    for each in replies:
        if each.target is not None and each.hook.holds_writes:
            held |= mounts.get(each.target.pod, frozenset())
    for pod, pvcs in sorted(mounts.items()):
        shared = pvcs & in_set
        if len(shared) > 1 and not shared <= held:
            message = (
                f"Pod {pod} mounts the PVCs {format_names(sorted(shared), maximum=3)}, and no hook with `after` or"
                " `readyLine` stops its writes between their snapshots. Add one, such as fsfreeze for each volume"
            )
            return SnapshotProblem(WRITES_NOT_HELD, message)
    return None


def _run_next_hook(o: BackupObserved, context: _HookContext, state: SetState, token: str) -> SetState:
    """Start or poll `before` of one hook, and return the next state: wait, go on, or thaw after a fatal problem."""
    hook = required(o.request.set).hooks[state.hooks_done]
    targets = _targets_of(state, hook)
    replies = _zip_replies(hook, targets, context.hooks.freeze(token, hook, targets))
    is_first_request = state.hooks_done == 0 and not state.waiting_for
    if is_first_request and {each.response for each in replies} == {POD_BUSY}:
        # Another set was faster. This one has frozen nothing, so it can afford the long wait of the check.
        return _with_pending(begin_check(o, state), replies)
    state = _with_silence(state, any(each.is_silent for each in replies), o.now)
    silence = _silence_duration(state, context.clock.now())  # a request that gets no response takes seconds
    pending = [each for each in _pending_replies(o, state, replies) if _may_keep_others_frozen(each, silence)]
    state = _with_problems(state, [each for each in replies if each not in pending])
    if _has_failed(state):
        return begin_thaw(o, state)
    if pending:
        return _with_pending(state, pending)
    return _advance_freeze(o, replace(state, hooks_done=state.hooks_done + 1))


def _may_keep_others_frozen(reply: _PodReply, silence: timedelta) -> bool:
    if not reply.is_silent:
        return True  # its command is running, and the container enforces the hook's timeout
    limit = BUSY_POD_TIMEOUT if reply.response == POD_BUSY else SILENT_POD_TIMEOUT
    return silence <= limit


def _find_unfrozen_pods(o: BackupObserved, pods: Hooks, state: SetState) -> list[_PodReply]:
    """Return a problem for each container that a hook selects now but has not frozen, or for a failed lookup."""
    replies: list[_PodReply] = []
    for hook in required(o.request.set).hooks:
        if state.problem is not None and hook.on_error is OnError.CONTINUE:
            continue  # another non-fatal problem would not change the result
        try:
            unfrozen = [each for each in pods.targets(hook) if each not in state.targets]
        except CinderbankError as error:
            return [*replies, _lookup_failure(hook, error)]
        replies += [_PodReply(hook, each, HookState(True, _POD_NOT_FROZEN)) for each in unfrozen]
    return replies


def _advance_freeze(o: BackupObserved, state: SetState) -> SetState:
    """Return the state in which the next hook freezes its containers, or Snapshotting after the last hook."""
    hooks = required(o.request.set).hooks
    if state.targets and state.hooks_done < len(hooks):
        hook = hooks[state.hooks_done]
        return _with_stage(state, SetStage.FREEZING, o.now + hook.timeout + BUSY_POD_TIMEOUT + RESPONSE_MARGIN)
    return _with_stage(state, SetStage.SNAPSHOTTING, o.now + snapshot_limit(o.request))


def snapshot_limit(request: BackupRequest) -> timedelta:
    """Return how long the leader waits for the snapshots."""
    hooks = required(request.set).hooks
    return min([request.timeouts.snapshot, *(each.max_freeze * THAW_AT_FRACTION for each in hooks)])


def _with_stage(state: SetState, stage: SetStage, deadline: datetime) -> SetState:
    return replace(state, stage=stage, deadline=deadline, waiting_for="", silent_since=None)


def _targets_of(state: SetState, hook: FreezeHook) -> list[HookContainer]:
    return [each for each in state.targets if each.hook == hook.name]


def _zip_replies(hook: FreezeHook, targets: Sequence[HookContainer], states: Sequence[HookState]) -> list[_PodReply]:
    return [_PodReply(hook, target, response) for target, response in zip(targets, states, strict=True)]


def _lookup_failure(hook: FreezeHook, error: CinderbankError) -> _PodReply:
    return _PodReply(hook, None, HookState(isinstance(error, Permanent), SnapshotProblem(error.reason, error.message)))


def _pending_replies(o: BackupObserved, state: SetState, replies: Sequence[_PodReply]) -> list[_PodReply]:
    return [each for each in replies if not each.response.is_over and o.now <= state.deadline]


def _with_silence(state: SetState, is_silent: bool, now: datetime) -> SetState:
    return replace(state, silent_since=(state.silent_since or now) if is_silent else None)


def _silence_duration(state: SetState, now: datetime) -> timedelta:
    return now - (state.silent_since or now)


def _with_pending(state: SetState, pending: Sequence[_PodReply]) -> SetState:
    first = max(pending, key=lambda each: each.is_silent)
    more = f" (and {len(pending) - 1} more)" if len(pending) > 1 else ""
    cause = "" if first.response.problem is None else f": {first.response.problem.message}"
    return replace(state, waiting_for=f"{first.location}{more}{cause}")


def _has_failed(state: SetState) -> bool:
    return state.problem is not None and state.problem.fatal


def _with_problems(state: SetState, replies: Sequence[_PodReply]) -> SetState:
    """Return the state with the problems of `replies`, which have finished or timed out. The first problem sets the
    reason. Later messages are appended, because they may report that something is still frozen."""
    for each in replies:
        if each.response == HookState(True):
            continue
        problem = each.response.problem or _COMMAND_TIMED_OUT
        new = SnapshotProblem(problem.reason, f"{each.location}: {problem.message}", each.hook.on_error is OnError.FAIL)
        old = state.problem
        if old is not None and old.reason != WRITES_NOT_HELD:  # that one must not hide a failure
            message = old.message if new.message in old.message else f"{old.message}. Also {new.message}"
            new = SnapshotProblem(old.reason, message, old.fatal or new.fatal)
        state = replace(state, problem=new)
    return state
