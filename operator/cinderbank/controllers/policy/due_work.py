"""Combines a policy's schedule, its other runs and its repeats into the backups that are due. Pure functions."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.api.volume_backup_policy import PolicyRepeat
from cinderbank.controllers.policy.sets import group_dependent_volumes
from cinderbank.controllers.policy.status import ValidPolicy, has_nothing_remaining
from cinderbank.facts import VolumeId
from cinderbank.policy.floor import with_due_catch_up, with_floor_groups
from cinderbank.policy.growth import with_run_after_growth
from cinderbank.policy.pod_groups import last_pod_groups
from cinderbank.policy.retry import attempts_due_in, pending_retries, with_due_retry
from cinderbank.policy.rollbacks import Rollbacks, with_run_after_rollback
from cinderbank.policy.schedule import Run, RunDecision, RunRules, ScheduleState, decide_run
from cinderbank.policy.volume_selection import PolicyBackup, RetryAttempt, Selection, limit_volumes


@dataclass(frozen=True, slots=True)
class DueWork:
    decision: RunDecision
    backups: Mapping[VolumeId, RetryAttempt | None]
    """The volumes that the decision's run backs up, each with its attempt if the run is a repeat."""
    covered: frozenset[VolumeId]
    """The selected volumes within spec.maxVolumes."""
    repeat_at: datetime | None
    catch_up_at: datetime | None
    after_rollback_at: datetime | None


def decide_due_work(
    state: ValidPolicy, rules: RunRules, repeat_delay: timedelta, selection: Selection, rollbacks: Rollbacks
) -> DueWork:
    """Decide which run begins or continues. A scheduled run comes first, and a repeat last."""
    children = state.children
    covered = limit_volumes(selection.volumes, state.spec.max_volumes, {each.volume_id for each in children})
    can_run = bool(selection.volumes) and state.bank_refusal is None
    decision = decide_run(rules, state.before.to(ScheduleState), children, state.since, state.now, selected=can_run)
    if has_nothing_remaining(state.spec, selection):  # a run without work is not missed
        schedule_state = replace(
            decision.schedule_state, missed=state.before.missed, last_missed_at=state.before.last_missed_at
        )
        decision = replace(decision, schedule_state=schedule_state, missed=0)
    decision, catch_up_at = with_due_catch_up(
        decision, selection.floor, covered if can_run else (), children, state.since, state.now
    )
    after_rollback_at = None
    if can_run and not rules.suspend:
        decision, after_rollback_at = with_run_after_rollback(decision, rollbacks, covered, children, state.now)
        covered_ids = set(covered)
        volumes = (each for each in selection.volumes if each.id in covered_ids)
        decision = with_run_after_growth(decision, volumes, children, state.now)
    repeat_limit = (state.spec.repeat or PolicyRepeat()).limit
    earlier = _backups_of_earlier_runs(state, decision.schedule_state.run)
    units = group_dependent_volumes(
        covered, selection.servers, has_hooks=state.spec.is_one_unit, pod_groups=last_pod_groups(earlier)
    )
    repeats = pending_retries(repeat_limit, repeat_delay, with_floor_groups(units, selection.floor), earlier)
    decision, repeat_at = with_due_retry(decision, rules, repeats if can_run else (), children, state.now)
    run = decision.schedule_state.run
    backups = attempts_due_in(run, repeats, rules) if run is not None and run.repeat else dict.fromkeys(covered)
    return DueWork(decision, backups, frozenset(covered), repeat_at, catch_up_at, after_rollback_at)


def _backups_of_earlier_runs(state: ValidPolicy, current: Run | None) -> list[PolicyBackup]:
    """Leave out the backups of the current run, so that an interrupted repeat finds the same volumes again."""
    current_at = current.at if current else None
    return [each for each in state.children if each.run_at <= state.now and each.run_at != current_at]
