"""The steps in which the leader of a set runs the hooks. `set_rules.py` decides when.

    FindPods ─► Freeze: check all Pods ─► Freeze: each hook in turn ─► (snapshots) ─► EndSnapshots ─► Thaw

The long waits come first, while nothing is frozen and `SetMemory.targets` is empty. Once any container may be frozen,
the leader waits only seconds for an unresponsive one. A back-off of the leader's own backup must not delay a thaw, so
only FindPods is an Effect.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from cinderbank.backup.sets import Answer, Hook, Hooks, OnError, Problem, SetMemory, Stage, Target
from cinderbank.backup.steps import BackupMemory, BackupObserved
from cinderbank.errors import CinderbankError, Permanent
from cinderbank.runs.state import Memory, known
from cinderbank.runs.steps import Effect, Step, Wait

MISSING_POD = timedelta(minutes=2)
"""How long to wait for a Pod that cannot run the hook, while nothing is frozen. It may just be restarting."""
SILENT_POD = timedelta(seconds=15)
"""How long an unresponsive container may keep the others frozen."""
BUSY_POD = timedelta(seconds=30)
"""How long a container that another set has frozen since the check may keep the others frozen."""
SLOW_ANSWER = timedelta(seconds=30)
"""Added to the time limits of a hook, which the container itself enforces."""
SHARE_OF_FREEZE = 0.8
"""The leader thaws after this fraction of maxFreeze, so that one slow snapshot does not invalidate the others."""
ASK_SECONDS = 0.25
CHECK_SECONDS = 3.0
BACK_OFF_SECONDS = 1.0

BUSY = Answer(False, Problem("HookTimeout", "the hooks of another backup are running in this Pod"))
_ENDLESS = Problem("HookTimeout", "its command did not finish; check the application now")
_LEFT_OUT = Problem("HookInterrupted", "the hook did not run there, and the Pod may have written during the snapshots")


@dataclass(frozen=True, slots=True)
class _Reply:
    hook: Hook
    target: Target | None
    """None if the Pods of the hook could not be found."""
    answer: Answer

    @property
    def is_silent(self) -> bool:
        """True if the hook is pending because of an obstacle, such as no response, and not a running command."""
        return not self.answer.is_over and self.answer.problem is not None

    @property
    def place(self) -> str:
        where = "" if self.target is None else f" in Pod {self.target.pod}, container {self.target.container}"
        return f'hook "{self.hook.name}"{where}'


@dataclass(frozen=True, slots=True)
class FindPods(Effect):
    """Become the leader and check the Pods. The containers are recorded in the status before a hook runs in them."""

    state: SetMemory

    def perform(self, o: BackupObserved, context: Any, memory: BackupMemory) -> BackupMemory:
        return replace(memory, set=_check(o, context.hooks, _checking(o, self.state)))


@dataclass(frozen=True, slots=True)
class Freeze(Wait):
    """Check the Pods until all can run their hooks. Then run `before` in the containers, one hook after another."""

    @classmethod
    def of(cls, state: SetMemory) -> Freeze:
        if _is_checking(state):
            return cls(CHECK_SECONDS, "WaitingForHookPods", f"nothing is frozen yet{awaited_hook(state)}")
        return cls(ASK_SECONDS, "Freezing", f"running `before` of the hooks{awaited_hook(state)}")

    def perform(self, o: Any, context: Any, memory: Any) -> Any:
        state = memory.set
        if _is_checking(state):
            return replace(memory, set=_check(o, context.hooks, state))
        hook = o.request.set.hooks[state.hooks_done]
        targets = _targets(state, hook)
        replies = _replies(hook, targets, context.hooks.freeze(state.leader, hook, targets))
        if not state.hooks_done and not state.waiting_for and {each.answer for each in replies} == {BUSY}:
            return replace(memory, set=_waiting(_checking(o, state), replies))  # another set was faster
        state = _with_silence(state, any(each.is_silent for each in replies), o.now)
        silence = _silence(state, context.clock.now())  # a request that gets no response takes seconds
        pending = [
            each
            for each in _pending(o, state, replies)
            if not each.is_silent or silence <= (BUSY_POD if each.answer == BUSY else SILENT_POD)
        ]
        state = _with_problems(state, [each for each in replies if each not in pending])
        if pending and not _has_failed(state):
            return replace(memory, set=_waiting(state, pending))
        if _has_failed(state):
            return replace(memory, set=thawing(o, state))
        return replace(memory, set=_freezing(o, replace(state, hooks_done=state.hooks_done + 1)))


@dataclass(frozen=True, slots=True)
class EndSnapshots(Step):
    """Record which members have their snapshots, and report Pods that started after the check and were not frozen."""

    state: SetMemory

    @classmethod
    def of(cls, state: SetMemory) -> EndSnapshots:
        return cls(state)

    def perform(self, o: Any, context: Any, memory: Any) -> Any:
        state, replies = self.state, []
        for hook in o.request.set.hooks:
            if state.problem is not None and hook.on_error is OnError.CONTINUE:
                continue  # another non-fatal problem would not change the result
            try:
                new = [each for each in context.hooks.targets(hook) if each not in state.targets]
                replies += [_Reply(hook, each, Answer(True, _LEFT_OUT)) for each in new]
            except CinderbankError as error:
                replies.append(_not_found(hook, error))
                break
        if any(each.is_silent for each in replies) and state.silent_since is None:
            return replace(memory, set=replace(memory.set, silent_since=o.now))  # one more try, at once
        return replace(memory, set=thawing(o, _with_problems(state, replies)))


@dataclass(frozen=True, slots=True)
class Thaw(Wait):
    """Run `after` in the containers, the last hook first. An unreachable container does not delay the others."""

    @classmethod
    def of(cls, state: SetMemory) -> Thaw:
        return cls(ASK_SECONDS, "Thawing", f"running `after` of the hooks{awaited_hook(state)}")

    def perform(self, o: Any, context: Any, memory: Any) -> Any:
        state = memory.set
        pending: list[_Reply] = []
        for hook in reversed(o.request.set.hooks):
            targets = _targets(state, hook)
            replies = _replies(hook, targets, context.hooks.thaw(state.leader, hook, targets))
            pending += _pending(o, state, replies)
            finished = {each.target: each for each in replies if each not in pending}
            state = _with_problems(state, [*finished.values()])
            state = replace(state, targets=tuple(each for each in state.targets if each not in finished))
            if not all(each.is_silent for each in pending):
                break
        return replace(memory, set=_waiting(state, pending) if state.targets else thawing(o, state))


def holds_freeze(memory: Memory) -> bool:
    """Return True for a leader that may have frozen a container. No cloud or bank outage may delay its thaw."""
    state = memory.set if isinstance(memory, BackupMemory) else None
    return state is not None and state.leader == memory.backup_id and bool(state.targets)


def longest_wait_seconds(memory: BackupMemory, now: datetime) -> float:
    """Return the limit for the delay of the next reconciliation. A frozen application must not wait for a back-off."""
    is_urgent = memory.failures and holds_freeze(memory) and now <= known(memory.set).deadline + SLOW_ANSWER
    return BACK_OFF_SECONDS if is_urgent else math.inf


def awaited_hook(state: SetMemory | None) -> str:
    """Return a message suffix that names the hook and the Pod that the leader waits for, or an empty string."""
    return f"; waiting for {state.waiting_for}" if state is not None and state.waiting_for else ""


def thawing(o: BackupObserved, state: SetMemory) -> SetMemory:
    """Return the state that thaws every hook that may have started, or WaitingForRun if nothing is left to thaw."""
    begun = known(o.request.set).hooks[: state.hooks_done + 1]
    state = replace(state, targets=tuple(each for hook in begun for each in _targets(state, hook)))
    if not state.targets:
        return _enter(state, Stage.WAITING_FOR_RUN, o.now + o.request.timeouts.snapshot)
    # `before` may have to end, and `after` is tried three times.
    return _enter(state, Stage.THAWING, o.now + sum((4 * each.timeout for each in begun), SLOW_ANSWER))


def _checking(o: BackupObserved, state: SetMemory) -> SetMemory:
    """Return the state in which the Pods are checked. Its deadline leaves time for the freeze of another set."""
    limit = max([MISSING_POD, *(each.timeout + each.max_freeze for each in known(o.request.set).hooks)])
    return _enter(replace(state, targets=(), problem=None), Stage.FREEZING, o.now + limit + SLOW_ANSWER)


def _is_checking(state: SetMemory) -> bool:
    return not state.targets and not state.hooks_done


def _check(o: BackupObserved, pods: Hooks, state: SetMemory) -> SetMemory:
    """List and check the Pods of all hooks, and return the next state: wait, start to freeze, or end on a fatal
    problem. Wait a while for a Pending Pod, whose start would invalidate the freeze. If it stays Pending, ignore it."""
    replies: list[_Reply] = []
    starting: list[_Reply] = []
    for hook in known(o.request.set).hooks:
        try:
            if pod := pods.pending_pod(hook):
                starting.append(_Reply(hook, None, Answer(False, Problem("HookUnreachable", f"Pod {pod} is Pending"))))
            targets = pods.targets(hook)
            replies += _replies(hook, targets, pods.check(state.leader, hook, targets))
        except CinderbankError as error:
            replies.append(_not_found(hook, error))
    state = _with_silence(state, any(each.is_silent and each.answer != BUSY for each in replies + starting), o.now)
    may_wait = _silence(state, o.now) <= MISSING_POD
    pending = [each for each in _pending(o, state, replies + starting) if may_wait or each.answer == BUSY]
    decided = _with_problems(state, [each for each in replies if each not in pending])
    if _has_failed(decided):
        return thawing(o, decided)
    if pending:
        return _waiting(state, pending)
    ready_targets = tuple(known(each.target) for each in replies if each.answer.problem is None)
    return _freezing(o, replace(decided, targets=ready_targets))


def _freezing(o: BackupObserved, state: SetMemory) -> SetMemory:
    """Return the state in which the next hook freezes its containers, or Snapshotting after the last hook."""
    hooks = known(o.request.set).hooks
    if state.targets and state.hooks_done < len(hooks):
        hook = hooks[state.hooks_done]
        return _enter(state, Stage.FREEZING, o.now + hook.timeout + BUSY_POD + SLOW_ANSWER)
    limit = min([o.request.timeouts.snapshot, *(each.max_freeze * SHARE_OF_FREEZE for each in hooks)])
    return _enter(state, Stage.SNAPSHOTTING, o.now + limit)


def _enter(state: SetMemory, stage: Stage, deadline: datetime) -> SetMemory:
    return replace(state, stage=stage, deadline=deadline, waiting_for="", silent_since=None)


def _targets(state: SetMemory, hook: Hook) -> list[Target]:
    return [each for each in state.targets if each.hook == hook.name]


def _replies(hook: Hook, targets: Sequence[Target], responses: Sequence[Answer]) -> list[_Reply]:
    return [_Reply(hook, target, response) for target, response in zip(targets, responses, strict=True)]


def _not_found(hook: Hook, error: CinderbankError) -> _Reply:
    return _Reply(hook, None, Answer(isinstance(error, Permanent), Problem(error.reason, error.message)))


def _pending(o: BackupObserved, state: SetMemory, replies: Sequence[_Reply]) -> list[_Reply]:
    return [each for each in replies if not each.answer.is_over and o.now <= state.deadline]


def _with_silence(state: SetMemory, is_silent: bool, now: datetime) -> SetMemory:
    return replace(state, silent_since=(state.silent_since or now) if is_silent else None)


def _silence(state: SetMemory, now: datetime) -> timedelta:
    return now - (state.silent_since or now)


def _waiting(state: SetMemory, pending: Sequence[_Reply]) -> SetMemory:
    first = max(pending, key=lambda each: each.is_silent)
    more = f" (and {len(pending) - 1} more)" if len(pending) > 1 else ""
    cause = "" if first.answer.problem is None else f": {first.answer.problem.message}"
    return replace(state, waiting_for=f"{first.place}{more}{cause}")


def _has_failed(state: SetMemory) -> bool:
    return state.problem is not None and state.problem.fatal


def _with_problems(state: SetMemory, replies: Sequence[_Reply]) -> SetMemory:
    """Return the state with the problems of `replies`, which have finished or timed out. The first problem sets the
    reason. Later messages are appended, because they may report that something is still frozen."""
    for each in replies:
        if each.answer == Answer(True):
            continue
        problem = each.answer.problem or _ENDLESS
        new = Problem(problem.reason, f"{each.place}: {problem.message}", each.hook.on_error is OnError.FAIL)
        if (old := state.problem) is not None:
            message = old.message if new.message in old.message else f"{old.message}. Also {new.message}"
            new = Problem(old.reason, message, old.fatal or new.fatal)
        state = replace(state, problem=new)
    return state
