"""Reconciles VolumeBackupPolicies: creates VolumeBackups, applies retention and starts drills."""

import logging
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache, partial
from math import inf
from typing import Any

from cinderbank.api.volume_backup_policy import PolicyRepeat, VolumeBackupPolicySpec, VolumeBackupPolicyStatus
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.backup.source import NOT_DESCRIBED
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.cluster_access import NOT_ALLOWED
from cinderbank.controllers.context.owner_cache import SCAN_SLICE_DELAY
from cinderbank.controllers.policy.coverage import check_coverage
from cinderbank.controllers.policy.drills import run_drills
from cinderbank.controllers.policy.due_work import DueWork, decide_due_work
from cinderbank.controllers.policy.objective import objective_tags
from cinderbank.controllers.policy.objects import PolicyObjects, VerifiedBackups
from cinderbank.controllers.policy.pod_groups import PodGroupReader
from cinderbank.controllers.policy.retention import PolicyRetention
from cinderbank.controllers.policy.rollbacks import RollbackIndex
from cinderbank.controllers.policy.schedule_state import persist_state
from cinderbank.controllers.policy.selector import PolicySelector
from cinderbank.controllers.policy.sets import (
    build_set_specs,
    describe_server_run,
    divide_into_sets,
    group_dependent_volumes,
)
from cinderbank.controllers.policy.status import (
    PolicyResult,
    PolicyState,
    ValidPolicy,
    blocked_status,
    build_status,
    failed_status,
    format_clock_ahead,
    format_missed_runs,
    last_known_volumes,
    rejection_condition,
    root_disks_status,
    suspended_status,
)
from cinderbank.controllers.policy.suspension import find_attached, read_suspension, with_resume_time
from cinderbank.controllers.policy.volume_group import holds_snapshot, release, with_members
from cinderbank.errors import (
    BrokenInvariant,
    CinderbankError,
    Conflict,
    Forbidden,
    InvalidSpec,
    Permanent,
    requires_user,
)
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.kube.client import find_object
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key, Raw
from cinderbank.lineage import RUN_NUMBER_TAG, RUN_SIZE_TAG
from cinderbank.model import parse_duration
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.deleted_volumes import has_observation_gap
from cinderbank.policy.floor import stand_in_tags
from cinderbank.policy.health import left_out_disks_problem, missed_servers_condition
from cinderbank.policy.pod_groups import pod_group_tags
from cinderbank.policy.rollbacks import Rollbacks, is_stopped_since_rollback
from cinderbank.policy.schedule import (
    Concurrency,
    Run,
    RunDecision,
    RunPlan,
    RunRules,
    ScheduleState,
    plan_run,
    schedule_tags,
    with_run_ended,
    with_runs_skipped,
)
from cinderbank.policy.stagger import RunStagger
from cinderbank.policy.stuck_cleanup import leftovers_by_volume, volumes_lacking_quota
from cinderbank.policy.volume_selection import (
    PolicyBackupState,
    RetryAttempt,
    Selection,
    limit_volumes,
    protectable_ids,
    run_number,
)
from cinderbank.text.time_format import format_time, parse_time_or_none

log = logging.getLogger(__name__)


# A reconciliation makes one kind of change, and writes the status. Each change is idempotent by the object's name or
# version, so an interruption is harmless. A policy has no finalizer, and deleting it deletes nothing else.

MAX_DELAY_SECONDS = 600.0
"""Longest time between two reconciliations, to find new and deleted volumes."""
MIN_DELAY_SECONDS = 0.5
"""Shortest time between two reconciliations."""
NEW_POLICY_AGE = timedelta(minutes=2)
"""A younger policy that selects nothing retries soon. This must be longer than a list of volumes is cached."""
BATCH_SIZE = 20
"""The number of VolumeBackups that one reconciliation creates."""
_BATCHES_PER_LARGE_RUN = 5
"""Each reconciliation goes through all volumes, so a large run has larger batches instead of more."""
_MAX_BATCH_SIZE = 100


class PolicyReconciler:
    def __init__(
        self, context: Context, clock: Callable[[], float] = time.monotonic, rollbacks: RollbackIndex | None = None
    ) -> None:
        self._context = context
        self._rollbacks = rollbacks or RollbackIndex()
        self.objects = PolicyObjects(context, clock)
        self._selector = PolicySelector(context, self.objects)
        self._pod_groups = PodGroupReader(context, self.objects, clock)
        self._clock = clock
        self._stagger = RunStagger()

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. Any error that it raises, except Conflict, is
        first shown in the metrics and, if possible, in the status."""
        if holds_snapshot(raw):
            raw = release(self._context, key, raw)
        try:
            seconds = self._reconcile_spec(key, raw)
        except Conflict:
            raise
        except Exception as error:
            self._context.inventory.set_failing(key, is_failing=True)
            self._write_failure(key, error)
            raise
        self._context.inventory.set_failing(key, is_failing=False)
        return min(seconds or inf, self._context.retry_seconds) if holds_snapshot(raw) else seconds

    def _write_failure(self, key: Key, error: Exception) -> None:
        if not isinstance(error, CinderbankError):  # its text may have a secret
            error = BrokenInvariant(
                f"the reconciliation of this policy fails with {type(error).__name__}; report it with the operator's"
                " log"
            )
        with suppress(CinderbankError):
            raw = find_object(self._context.api, key)  # the reconciliation may have changed it
            if raw is not None:
                self._context.inventory.keep_selection(key)
                self._context.writer.write_if_worth_it(raw, failed_status(raw, error, self._context.clock.now()))

    def _reconcile_spec(self, key: Key, raw: Raw) -> float | None:
        before = VolumeBackupPolicyStatus.readable(raw.get("status"))
        if "deletionTimestamp" in raw["metadata"]:
            self._context.inventory.deselect(key)
            return None
        now = self._context.clock.now()
        children = self.objects.children(key)
        since = parse_time_or_none(raw["metadata"].get("creationTimestamp")) or now
        fields: dict[str, Any] = {
            "key": key,
            "raw": raw,
            "before": before,
            "children": children,
            "since": since,
            "now": now,
        }
        rpo = None
        suspended_site = read_suspension(self._context.api, PolicyState(**fields, rpo=rpo))
        fields["before"] = with_resume_time(before, suspended_site, now)
        try:
            spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            rpo = None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo")
            rules = spec.to_rules(key.uid)
            delay = parse_duration((spec.repeat or PolicyRepeat()).delay, "spec.repeat.delay")
        except CinderbankError as error:
            return self._report_blocked(
                PolicyState(**fields, rpo=rpo, suspended_site=suspended_site), error, needs_user=True
            )
        project = ProjectKey.of(key.namespace, spec.template.spec.cloud_credentials_ref)
        state = ValidPolicy(**fields, rpo=rpo, spec=spec, project=project, suspended_site=suspended_site)
        if self._context.inventory.is_bank_read_only(key.namespace, bank := spec.template.spec.bank_ref.name):
            message = (
                f"BackupBank {bank} is read-only, so this policy makes and deletes no backups; it still populates PVCs."
                " For new backups, set spec.template.spec.bankRef to a BackupBank with accessMode ReadWrite"
            )
            state = replace(state, bank_refusal=Forbidden(message, reason="BankReadOnly"))
        try:
            state = replace(state, spec=with_members(self._context, key, spec))
            volumes, selection = self._select(state)
            coverage = check_coverage(self._context, self.objects, state, volumes, selection)
            rollbacks = self._rollbacks.read(self.objects, state)
        except CinderbankError as error:
            return self._report_blocked(state, error, needs_user=error.reason == NOT_ALLOWED)
        if state.suspended_site:
            return self._report_suspended(state, rules, volumes, selection, coverage)
        return self._run_policy(state, rules, delay, volumes, selection, coverage, rollbacks)

    def _select(self, state: ValidPolicy) -> tuple[Sequence[VolumeFacts], Selection]:
        """An empty selection rests on a fresh list of PVCs: no run would begin, so nothing else would refresh it.
        The same goes for the volume that a rollback has just given to a PVC."""
        was_empty = not self._context.inventory.selection_of(state.key)
        is_fresh = was_empty or self._rollbacks.stale_until(state) is not None
        volumes, selection = self._selector.select(state, is_fresh=is_fresh)
        if not (is_fresh or selection.volumes) and self._selector.pvcs_changed(state, selection):
            return self._selector.select(state)
        return volumes, selection

    def _report_suspended(
        self,
        state: ValidPolicy,
        rules: RunRules,
        volumes: Sequence[VolumeFacts],
        selection: Selection,
        coverage: Coverage,
    ) -> float:
        """Only write the status. Retention rests too, because no new backup replaces those that grow old."""
        decision = with_runs_skipped(rules, state.before.to(ScheduleState), state.children, state.since, state.now)
        unprotected = self._find_unprotected(state, volumes, frozenset(each.id for each in selection.volumes))
        outcome = PolicyResult(decision.schedule_state, decision.next_at, coverage=coverage, unprotected=unprotected)
        status, _ = build_status(state, outcome, selection)
        attached = find_attached(self.objects, state.key.namespace, volumes, selection)
        self._context.writer.write_if_worth_it(state.raw, suspended_status(status, state, attached).dump())
        return self._context.retry_seconds  # no watch reports an attachment

    def _run_policy(
        self,
        state: ValidPolicy,
        rules: RunRules,
        repeat_delay: timedelta,
        volumes: Sequence[VolumeFacts],
        selection: Selection,
        coverage: Coverage,
        rollbacks: Rollbacks,
    ) -> float:
        """Continue the run or, without one, apply retention. Write the status, and return the next delay."""
        state = _restart_expiry_after_gap(state, rules)
        work = decide_due_work(state, rules, repeat_delay, selection, rollbacks)
        self._warn_of_left_out_disks(state, selection, work.decision)
        state, schedule_state = self._begin_run(state, work.decision)
        if is_stopped_since_rollback(rollbacks, selection.volumes, state.children):
            state = replace(state, spec=state.spec.with_optional_hooks())
        is_starting = work.decision.began
        stagger_seconds = 0.0
        if schedule_state.run is not None and _awaits_its_turn(state, schedule_state.run):
            is_starting = True
            stagger_seconds = self._stagger.wait_seconds(
                state.project, schedule_state.run.at, len(work.backups), self._clock()
            )
        try:
            if stagger_seconds:
                outcome = PolicyResult(schedule_state, work.decision.next_at)
            elif is_starting and self._selector.pvcs_changed(state, selection):
                return MIN_DELAY_SECONDS  # the next reconciliation continues the run, with the current PVCs
            elif (
                is_starting
                and schedule_state.run
                and self._selector.cloud_changed(state, selection, schedule_state.run.at)
            ):
                return MIN_DELAY_SECONDS  # likewise, with the current volumes and servers
            else:
                outcome = self._continue_run(state, schedule_state, selection, work.backups, work.decision.next_at)
        except Conflict:
            raise
        except CinderbankError as error:
            needs_user = requires_user(error.reason, retryable=not isinstance(error, Permanent))
            return self._report_blocked(state, error, needs_user=needs_user)
        outcome = replace(outcome, coverage=coverage, repeat_at=work.repeat_at)
        if outcome.schedule_state.run is None:  # a run that has created only some of its backups could look complete
            retention = PolicyRetention(self._context, self.objects, state, rules, outcome)
            state, outcome = retention.apply(volumes, selection.volumes)
        unprotected = self._find_unprotected(state, volumes, work.covered)
        outcome = replace(outcome, unprotected=unprotected)
        selected = frozenset(each.id for each in selection.volumes)
        outcome = run_drills(self._context, self.objects, state, rules, selected, outcome)
        verified = self.objects.verified_backups(state.key, state.children, coverage.lineages)
        status, rpo_at = build_status(state, outcome, selection, verified)
        self._context.writer.write_if_worth_it(state.raw, status.dump())
        if _has_next_batch(outcome, verified):
            return max(stagger_seconds, MIN_DELAY_SECONDS)
        if _is_adopting(outcome):
            return SCAN_SLICE_DELAY.total_seconds()
        must_poll = _waits_for_bank(state, outcome, verified) or _waits_for_volumes(state, selection, coverage)
        max_seconds = self._context.retry_seconds if must_poll else MAX_DELAY_SECONDS
        due_times = rpo_at, self._rollbacks.stale_until(state), *_scheduled_times(work, selection)
        return min(max_seconds, *(_seconds_until(at, state.now) for at in due_times))

    def _warn_of_left_out_disks(self, state: ValidPolicy, selection: Selection, decision: RunDecision) -> None:
        """Warn of the disks that are left out: once for each run, and whenever the root disks among them change."""
        lack = left_out_disks_problem(selection)
        if lack and (decision.began or root_disks_status(selection) != state.before.root_disks_left_out):
            self._context.events.say(state.raw, *lack, warning=True)

    def _describe_server(
        self, state: ValidPolicy, selection: Selection, volume_id: VolumeId, run: Run, attempt: RetryAttempt | None
    ) -> ServerDescription | None:
        server = selection.server_of(volume_id)
        if server is None:
            return None
        described = self.objects.described(state.key, state.project, server, run).excluding(selection.excluded)
        if described.gap:
            self._context.events.say(state.raw, NOT_DESCRIBED, f"volume {volume_id}: {described.gap}", warning=True)
        first_run_at = attempt.run_at if attempt else run.at
        server_run = describe_server_run(state.key, state.spec.volumes, selection, first_run_at)
        return described.model_copy(update={"run": server_run})

    def _find_unprotected(
        self, state: ValidPolicy, volumes: Sequence[VolumeFacts], chosen: frozenset[VolumeId]
    ) -> list[VolumeFacts] | None:
        project, inventory = state.project, self._context.inventory
        inventory.select(state.key, project, chosen)
        if project.cluster_bank:
            return None  # the ClusterBackupBank reports them
        found = inventory.unprotected(state.key, project, protectable_ids(volumes))
        return None if found is None else [volume for volume in volumes if volume.id in found]

    def _begin_run(self, state: ValidPolicy, decision: RunDecision) -> tuple[ValidPolicy, ScheduleState]:
        """Write a new run to the status before any of its backups is created. Report repeats and missed runs."""
        schedule_state = decision.schedule_state
        if decision.began and schedule_state.run is not None and schedule_state.run.repeat:
            self._context.events.say(state.raw, "BackupsRepeated", "failed backups of the last run are retried")
            if state.spec.retention.max_deletes_per_run is None:  # the default limit must keep up with repeats
                schedule_state = replace(schedule_state, deleted_in_run=0)
        if decision.ahead_until is not None:
            self._context.events.say(state.raw, "ClockWasAhead", format_clock_ahead(decision.ahead_until), warning=True)
        if decision.missed:
            log.warning("%d runs were missed", decision.missed)
            self._context.events.say(
                state.raw, "RunMissed", format_missed_runs(schedule_state, decision.missed), warning=True
            )
        if decision.began:
            state = persist_state(self._context, state, schedule_state)
        return state, schedule_state

    def _continue_run(
        self,
        state: ValidPolicy,
        schedule_state: ScheduleState,
        selection: Selection,
        chosen: Mapping[VolumeId, RetryAttempt | None],
        next_at: datetime,
    ) -> PolicyResult:
        """Create the next batch of the current run's backups. A permanent rejection stops neither the other backups nor
        retention, whose deletions may free the quota that caused it."""
        if schedule_state.run is None:
            return PolicyResult(schedule_state, next_at)
        concurrency = state.spec.concurrency_policy
        if concurrency is None or state.spec.group or schedule_state.run.repeat:
            concurrency = Concurrency.FORBID
        plan = self._plan_run(state, schedule_state.run, selection, chosen, concurrency)
        created = 0
        errors: list[CinderbankError] = []
        has_hooks = state.spec.is_one_unit
        pod_groups = self._pod_groups.groups_in(schedule_state.run, state, selection, chosen)
        divided = divide_into_sets(sorted(chosen), selection.servers, has_hooks=has_hooks, pod_groups=pod_groups)
        all_ids = [*(each.id for each in selection.volumes), *selection.unseen]
        units = group_dependent_volumes(all_ids, selection.servers, has_hooks=has_hooks, pod_groups=pod_groups)
        sets = build_set_specs(state.key.name, schedule_state.run.at, divided, frozenset(plan.left_out), units)
        missing = frozenset(plan.create)
        names = {each.id: each.name for each in selection.volumes}
        size = len(limit_volumes(selection.volumes, state.spec.max_volumes, set())) + len(selection.unseen)
        number_of = cache(partial(run_number, state.children))
        timetable = state.spec.to_rules(state.key.uid).timetable
        schedule_tags_of = cache(partial(schedule_tags, timetable, state.children, schedule_state.run))
        objective = objective_tags(self._context.api, state, schedule_state.run.at) if missing else {}
        batch_size = min(max(BATCH_SIZE, len(chosen) // _BATCHES_PER_LARGE_RUN), _MAX_BATCH_SIZE)
        for volume_id in (each for each in sets if each in missing):
            if created == batch_size:
                break
            try:
                for child in state.children if concurrency is Concurrency.REPLACE else ():
                    if child.volume_id == volume_id and child.state is PolicyBackupState.WORKING:
                        self.objects.cancel_child(state.key, child)
                server = self._describe_server(state, selection, volume_id, schedule_state.run, chosen[volume_id])
                name = names.get(volume_id, "")
                attempt = chosen[volume_id]
                number = number_of(attempt.run_at if attempt else schedule_state.run.at)
                tags = {RUN_SIZE_TAG: str(size), RUN_NUMBER_TAG: str(number), **objective}
                tags |= stand_in_tags(selection.floor, volume_id)
                tags |= schedule_tags_of(attempt.run_at if attempt else schedule_state.run.at)
                tags |= pod_group_tags(pod_groups, volume_id)
                self.objects.create_child(
                    state.key, state.spec, volume_id, schedule_state.run, server, sets[volume_id], attempt, name, tags
                )
                created += 1
            except (InvalidSpec, Forbidden) as error:
                errors.append(error)
        if created + len(errors) < len(plan.create):
            return PolicyResult(schedule_state, next_at)
        log.info("run of %s: %d backups created, %d rejected", format_time(schedule_state.run.at), created, len(errors))
        if plan.left_out:
            message = (
                f"{len(plan.left_out)} volumes were skipped: an earlier backup is still running, or cannot delete its"
                f" temporary resources: {', '.join(sorted(plan.left_out)[:5])}"
            )
            self._context.events.say(state.raw, "VolumesLeftOut", message, warning=True)
        rejection = None
        # Other unreachable servers may turn out not to match, so they are reported only while their cell is down.
        missed_servers = state.known_server_ids().intersection(selection.unreachable_servers)
        if missed_servers and not schedule_state.run.repeat:
            rejection = missed_servers_condition(sorted(missed_servers))
            self._context.events.say(state.raw, rejection.reason, rejection.message, warning=True)
        if errors:
            self._context.metrics.error(errors[0].reason)
            rejection = rejection_condition(len(errors), errors[0])
            self._context.events.say(state.raw, "BackupsRefused", rejection.message, warning=True)
        return PolicyResult(
            with_run_ended(schedule_state),
            next_at,
            left_out=len(plan.left_out),
            not_made=rejection,
            was_repeat=bool(schedule_state.run.repeat),
        )

    def _plan_run(
        self, state: ValidPolicy, run: Run, selection: Selection, chosen: Collection[VolumeId], concurrency: Concurrency
    ) -> RunPlan:
        plan = plan_run(run, chosen, state.children, concurrency)
        if plan.left_out:
            # The watch may not have reported the end of an earlier backup yet, and a skipped volume misses this run.
            current = self.objects.with_current_states(state.key, state.children, plan.left_out)
            plan = plan_run(run, chosen, current, concurrency)
        leftovers = leftovers_by_volume(selection.volumes, state.children)
        if leftovers.keys().isdisjoint(plan.create):
            return plan
        skipped = volumes_lacking_quota(leftovers, self.objects.quota_left(state.project)).intersection(plan.create)
        return RunPlan(tuple(each for each in plan.create if each not in skipped), (*plan.left_out, *sorted(skipped)))

    def _report_blocked(self, state: PolicyState, error: CinderbankError, *, needs_user: bool) -> float:
        """Write the status of a blocked policy; return the retry delay. The schedule is evaluated once it can work."""
        self._context.metrics.error(error.reason)
        self._context.inventory.keep_selection(state.key)
        verified = self.objects.verified_backups(
            state.key, state.children, {v.id: v.id for v in last_known_volumes(state)}
        )
        status, rpo_deadline = blocked_status(state, error, needs_user=needs_user, verified_backups=verified)
        self._context.writer.write_if_worth_it(state.raw, status.dump())
        retry = MAX_DELAY_SECONDS if needs_user else self._context.retry_seconds
        return min(retry, _seconds_until(rpo_deadline, state.now))


def _restart_expiry_after_gap(state: ValidPolicy, rules: RunRules) -> ValidPolicy:
    """Forget since when volumes are gone after a long outage or a clock jump, which must not expire their backups."""
    before = state.before
    if before.gone_volumes and has_observation_gap(rules.timetable, before.to(ScheduleState).judged_until, state.now):
        return replace(state, before=before.model_copy(update={"gone_volumes": None}))
    return state


def _awaits_its_turn(state: ValidPolicy, run: Run) -> bool:
    """Return True if a default policy has no backup of this run yet. Those of all namespaces are due at once."""
    is_default_policy = state.key.name == state.project.cluster_bank
    return is_default_policy and all(child.run_at != run.at for child in state.children)


def _has_next_batch(outcome: PolicyResult, verified: VerifiedBackups) -> bool:
    """Return True if more backups are to be created, deleted, or looked up in the bank."""
    has_more_to_look_up = not verified.is_proven and not verified.error
    return outcome.schedule_state.run is not None or outcome.more or has_more_to_look_up


def _is_adopting(outcome: PolicyResult) -> bool:
    search = outcome.orphans
    return search is not None and bool(search.is_reading or search.adopted)


def _waits_for_bank(state: ValidPolicy, outcome: PolicyResult, verified: VerifiedBackups) -> bool:
    """Return True if the policy waits for a change of its bank, which no watch reports to it."""
    is_unreadable = verified.error is not None
    is_read_only = state.bank_refusal is not None
    are_orphans_unknown = outcome.orphans is not None and outcome.orphans.left is None
    return is_unreadable or is_read_only or are_orphans_unknown


def _waits_for_volumes(state: ValidPolicy, selection: Selection, coverage: Coverage) -> bool:
    """Return True if volumes that the policy should back up may appear at any moment."""
    if coverage.lost or selection.unseen:
        return True  # a user may be restoring them, or correcting their labels
    if selection.unreachable_servers:
        return True
    if selection.volumes:
        return False
    if state.spec.volumes.persistent_volume_claims is not None:
        return True  # its PVCs are not bound yet
    # The list of volumes that policies share may be older than this policy, and than its volumes.
    return state.now - state.since < NEW_POLICY_AGE


def _scheduled_times(work: DueWork, selection: Selection) -> list[datetime | None]:
    return [
        work.decision.next_at,
        work.repeat_at,
        work.catch_up_at,
        work.after_rollback_at,
        selection.floor.next_lapse_at,
    ]


def _seconds_until(at: datetime | None, now: datetime) -> float:
    """Return the seconds until just after `at`, so that it has passed by then; infinity for None."""
    return inf if at is None else max(MIN_DELAY_SECONDS, (at - now).total_seconds() + 0.5)
