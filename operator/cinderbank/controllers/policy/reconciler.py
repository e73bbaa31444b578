"""Reconciles VolumeBackupPolicies: creates VolumeBackups, applies retention and starts drills."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache, partial
from math import inf

from cinderbank.api.compat import DrillCounts
from cinderbank.api.view import parse_time_or_none
from cinderbank.api.volume_backup_policy import (
    MAX_LISTED,
    PolicyRepeat,
    VolumeBackupPolicySpec,
    VolumeBackupPolicyStatus,
)
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.cluster_access import NOT_ALLOWED
from cinderbank.controllers.context.owner_cache import SCAN_SLICE_DELAY
from cinderbank.controllers.policy.adoption import confirm_gone, find_and_adopt_orphans, find_gone_volumes
from cinderbank.controllers.policy.compat_checks import verify
from cinderbank.controllers.policy.compat_volume_group import holds_snapshot, release, with_members
from cinderbank.controllers.policy.objects import COPIES_MISSING, PolicyObjects
from cinderbank.controllers.policy.ownership import DeletionGuard
from cinderbank.controllers.policy.selector import PolicySelector
from cinderbank.controllers.policy.sets import build_set_specs, divide_into_sets, group_dependent_volumes
from cinderbank.controllers.policy.status import (
    PolicyResult,
    PolicyState,
    ValidPolicy,
    VerifyResult,
    blocked_status,
    build_status,
    failed_status,
    format_clock_ahead,
    format_missed_runs,
    format_root_disks_left_out,
    has_nothing_remaining,
    last_known_volumes,
    rejection_condition,
    root_disks_status,
)
from cinderbank.errors import (
    BrokenInvariant,
    CinderbankError,
    Conflict,
    Forbidden,
    InvalidSpec,
    Permanent,
    Unavailable,
    needs_human,
)
from cinderbank.facts import Condition, VolumeFacts, VolumeId
from cinderbank.kube.client import find_object
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_RESTORE, Key, Raw
from cinderbank.lineage import RESTORE_UID, RUN_NUMBER_TAG, RUN_SIZE_TAG
from cinderbank.model import parse_duration
from cinderbank.policy.coverage import Coverage, evaluate_coverage
from cinderbank.policy.deleted_volumes import has_observation_gap
from cinderbank.policy.drills import RunInterval, drilled_condition, plan_drills
from cinderbank.policy.floor import stand_in_tags, with_due_catch_up, with_floor_groups
from cinderbank.policy.retention import (
    RetentionReason,
    RetentionRules,
    RetentionVerdict,
    backups_in_kept_groups,
    evaluate_retention,
    with_delete_limit,
)
from cinderbank.policy.retry import attempts_due_in, pending_retries, with_due_retry
from cinderbank.policy.schedule import (
    Concurrency,
    Run,
    RunDecision,
    RunMemory,
    RunPlan,
    RunRules,
    decide_run,
    plan_run,
    with_run_ended,
)
from cinderbank.policy.stagger import RunStagger
from cinderbank.policy.stuck_cleanup import leftovers_by_volume, volumes_lacking_quota
from cinderbank.policy.volume_selection import (
    Child,
    ChildState,
    PvcVolumes,
    RetryAttempt,
    Selection,
    limit_volumes,
    protectable_ids,
    run_number,
)

log = logging.getLogger(__name__)


# A reconciliation makes one kind of change, and writes the status. Each change is idempotent by the object's name or
# version, so an interruption is harmless. A policy has no finalizer, and deleting it deletes nothing else. Retention
# decides from the inventory and verifies only the affected volumes, so its cost follows the deletions. Failed backups
# are deleted first, without the bank: they have no data there, and pile up when it is unreachable.

MAX_DELAY_SECONDS = 600.0
"""Longest time between two reconciliations, to find new and deleted volumes."""
MIN_DELAY_SECONDS = 0.5
"""Shortest time between two reconciliations: by then the watches have reported what the last one has created."""
NEW_POLICY_AGE = timedelta(minutes=2)
"""A younger policy that selects nothing retries soon. This must be longer than a list of volumes is cached."""
BATCH_SIZE = 20
"""Maximum number of VolumeBackups that one reconciliation creates or deletes."""


class PolicyReconciler:
    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self.objects = PolicyObjects(context, clock)
        self._selector = PolicySelector(context, self.objects)
        self._clock, self._stagger = clock, RunStagger()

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
        now, children = self._context.clock.now(), self.objects.children(key)
        fields = key, raw, before, children, parse_time_or_none(raw["metadata"].get("creationTimestamp")) or now, now
        rpo = None
        try:
            spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            rpo = None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo")
            rules = spec.to_rules(key.uid)
            delay = parse_duration((spec.repeat or PolicyRepeat()).delay, "spec.repeat.delay")
        except CinderbankError as error:
            return self._report_blocked(PolicyState(*fields, rpo), error, human=True)
        state = ValidPolicy(*fields, rpo, spec, ProjectKey.of(key.namespace, spec.template.spec.cloud_credentials_ref))
        if self._context.inventory.is_bank_read_only(key.namespace, bank := spec.template.spec.bank_ref.name):
            message = (
                f"BackupBank {bank} is read-only, so this policy makes and deletes no backups; it still populates PVCs."
                " For new backups, set spec.template.spec.bankRef to a BackupBank with accessMode ReadWrite"
            )
            state = replace(state, bank_refusal=Forbidden(message, reason="BankReadOnly"))
        try:
            state = replace(state, spec=with_members(self._context, key, spec))
            volumes, selection = self._selector.select(state)
            # without volumes no run would begin, so nothing else would refresh the PVCs
            if not selection.volumes and self._selector.pvcs_changed(state, selection):
                volumes, selection = self._selector.select(state)
            coverage = self._check_coverage(state, volumes, selection)
        except CinderbankError as error:
            return self._report_blocked(state, error, human=error.reason == NOT_ALLOWED)
        return self._run_policy(state, rules, delay, volumes, selection, coverage)

    def _run_policy(
        self,
        state: ValidPolicy,
        rules: RunRules,
        repeat_delay: timedelta,
        volumes: Sequence[VolumeFacts],
        selection: Selection,
        coverage: Coverage,
    ) -> float:
        children, now = state.children, state.now
        if state.before.gone_volumes and has_observation_gap(
            rules.timetable, state.before.to(RunMemory).judged_until, now
        ):
            state = replace(state, before=state.before.model_copy(update={"gone_volumes": None}))
        selected = frozenset(each.id for each in selection.volumes)
        chosen = limit_volumes(selection.volumes, state.spec.max_volumes, {child.volume_id for child in children})
        can_run = bool(selected) and state.bank_refusal is None
        decision = decide_run(rules, state.before.to(RunMemory), children, state.since, now, selected=can_run)
        if has_nothing_remaining(state.spec, selection):  # a run without work is not missed
            before = state.before
            memory = replace(decision.memory, missed=before.missed, last_missed_at=before.last_missed_at)
            decision = replace(decision, memory=memory, missed=0)
        decision, catch_up_at = with_due_catch_up(
            decision, selection.floor, chosen if can_run else (), children, state.since, now
        )
        units = group_dependent_volumes(chosen, selection.servers, has_hooks=state.spec.is_one_unit)
        units_to_retry = with_floor_groups(units, selection.floor)
        # Exclude the backups of the current run, so that an interrupted repeat finds the same volumes again.
        earlier = [
            c for c in children if c.run_at <= now and not (decision.memory.run and c.run_at == decision.memory.run.at)
        ]
        repeats = pending_retries((state.spec.repeat or PolicyRepeat()).limit, repeat_delay, units_to_retry, earlier)
        decision, repeat_at = with_due_retry(decision, rules, repeats if can_run else (), children, now)
        if (warning := format_root_disks_left_out(selection)) and (
            decision.began or root_disks_status(selection) != state.before.root_disks_left_out
        ):
            self._context.events.say(state.raw, "RootDisksLeftOut", warning, warning=True)
        state, memory = self._begin_run(state, decision)
        run = memory.run
        wanted = attempts_due_in(run, repeats, rules) if run is not None and run.repeat else dict.fromkeys(chosen)
        is_starting, wait_seconds = decision.began, 0.0
        is_default = state.key.name == state.project.cluster_bank
        if run is not None and is_default and all(child.run_at != run.at for child in children):
            is_starting = True
            wait_seconds = self._stagger.wait_seconds(state.project, run.at, len(wanted), self._clock())
        try:
            if wait_seconds:
                outcome = PolicyResult(memory, decision.next_at)
            elif is_starting and self._selector.pvcs_changed(state, selection):
                return MIN_DELAY_SECONDS  # the next reconciliation continues the run
            else:
                outcome = self._continue_run(state, memory, selection, wanted, decision.next_at)
        except Conflict:
            raise
        except CinderbankError as error:
            return self._report_blocked(
                state, error, human=needs_human(error.reason, retryable=not isinstance(error, Permanent))
            )
        outcome = replace(outcome, coverage=coverage, repeat_at=repeat_at)
        if outcome.memory.run is None:
            state, outcome = self._apply_retention(state, rules, outcome, volumes, selection)
        unprotected = self._find_unprotected(state, volumes, frozenset(chosen))
        checks = self._run_checks(state, rules)
        outcome = self._run_drills(state, rules, selected, replace(outcome, unprotected=unprotected, checks=checks))
        verified = self.objects.standing(state.key, children, coverage.lines)
        status, rpo_at = build_status(state, outcome, selection, verified)
        self._context.writer.write_if_worth_it(state.raw, status.dump())
        if outcome.memory.run is not None or outcome.more or not (verified.is_proven or verified.error):
            return max(wait_seconds, MIN_DELAY_SECONDS)
        search = outcome.recalled
        if search is not None and (search.is_reading or search.adopted):
            return SCAN_SLICE_DELAY.total_seconds()
        is_waiting = verified.error or coverage.lost or selection.unseen or (checks and checks.is_running)
        is_waiting = is_waiting or state.bank_refusal
        is_waiting = is_waiting or (search is not None and search.left is None)
        is_waiting = is_waiting or (not selected and state.spec.volumes.persistent_volume_claims is not None)
        # The list of volumes that policies share may be older than this policy, and than its volumes.
        is_waiting = is_waiting or (not selected and now - state.since < NEW_POLICY_AGE)
        max_seconds = self._context.retry_seconds if is_waiting else MAX_DELAY_SECONDS
        check_at = checks.status.next_run_time if checks and checks.status else None
        due_times = rpo_at, decision.next_at, repeat_at, check_at, catch_up_at, selection.floor.next_lapse_at
        return min(max_seconds, *(_seconds_until(at, now) for at in due_times))

    def _check_coverage(self, state: ValidPolicy, volumes: Sequence[VolumeFacts], selection: Selection) -> Coverage:
        """Find the volumes that are no longer selected: released if an edit of the selector dropped them, else lost."""
        before, pvcs = state.before, PvcVolumes()
        if state.spec.volumes.persistent_volume_claims or any(c.identity and c.identity.claim for c in state.children):
            with suppress(Forbidden):  # an installation without permission to read PVCs
                pvcs = self.objects.claimed(state.key.namespace, {})
        listed = {VolumeId(each.volume_id) for each in (*before.volumes, *(before.lost_volumes or ()))}
        # The bank does not record which volumes of an earlier cluster were dropped on purpose.
        inherited = {c.volume_id for c in state.children} - {c.volume_id for c in state.children if not c.is_adopted}
        released = frozenset(map(VolumeId, before.released_volume_ids or ())) | (inherited - listed)
        coverage = evaluate_coverage(
            volumes,
            selection,
            state.children,
            pvcs.names,
            listed,
            released,
            include_replaced=bool(state.spec.retention.include_replaced),
        )
        if before.observed_selector == state.spec.volumes.digest():
            return coverage
        # An edit of the selector releases the volumes that it drops. Those lost before the edit need `exclude`.
        dropped = {each.id for each in coverage.lost} - {each.volume_id for each in before.lost_volumes or ()}
        if len(before.lost_volumes or ()) >= MAX_LISTED:  # more may have been lost than the status names
            dropped &= listed
        if before.observed_selector is None:  # an earlier release wrote the status, or it was lost
            generation = state.raw["metadata"].get("generation")
            if generation == before.observed_generation:
                # No edit has dropped a restored volume that the policy never had: it came back without its labels.
                backed_up = {c.volume_id for c in state.children}
                dropped -= listed | ({each.id for each in coverage.lost if RESTORE_UID in each.metadata} - backed_up)
            if generation == 1:  # never edited, but an earlier policy may have had this name
                dropped &= {c.volume_id for c in state.children} - {
                    c.volume_id for c in state.children if c.run_at > state.since
                }
            # If the policy was applied again, no edit has dropped a volume that this same selector has backed up.
            digest = state.spec.volumes.digest()
            dropped -= {c.volume_id for c in state.children if c.selector == digest}
        if dropped:
            message = f"{len(dropped)} volumes are no longer backed up: {', '.join(sorted(dropped)[:5])}"
            self._context.events.say(state.raw, "VolumesReleased", message)
        lost = tuple(each for each in coverage.lost if each.id not in dropped)
        return replace(coverage, lost=lost, released=coverage.released | dropped)

    def _describe_server(
        self, state: ValidPolicy, selection: Selection, volume_id: VolumeId, run: Run
    ) -> ServerDescription | None:
        server = selection.server_of(volume_id)
        if server is None:
            return None
        return self.objects.described(state.key, state.project, server, run).excluding(selection.excluded)

    def _find_unprotected(
        self, state: ValidPolicy, volumes: Sequence[VolumeFacts], chosen: frozenset[VolumeId]
    ) -> list[VolumeFacts] | None:
        project, inventory = state.project, self._context.inventory
        inventory.select(state.key, project, chosen)
        if project.cluster_bank:
            return None  # the ClusterBackupBank reports them
        found = inventory.unprotected(state.key, project, protectable_ids(volumes))
        return None if found is None else [volume for volume in volumes if volume.id in found]

    def _begin_run(self, state: ValidPolicy, decision: RunDecision) -> tuple[ValidPolicy, RunMemory]:
        """Write a new run to the status before any of its backups is created. Report repeats and missed runs."""
        memory = decision.memory
        if decision.began and memory.run is not None and memory.run.repeat:
            self._context.events.say(state.raw, "BackupsRepeated", "failed backups of the last run are retried")
            if state.spec.retention.max_deletes_per_run is None:  # the default limit must keep up with repeats
                memory = replace(memory, deleted_in_run=0)
        if decision.ahead_until is not None:
            self._context.events.say(state.raw, "ClockWasAhead", format_clock_ahead(decision.ahead_until), warning=True)
        if decision.missed:
            log.warning("%d runs were missed", decision.missed)
            self._context.events.say(state.raw, "RunMissed", format_missed_runs(memory, decision.missed), warning=True)
        return (self._persist(state, memory) if decision.began else state), memory

    def _persist(self, state: ValidPolicy, memory: RunMemory) -> ValidPolicy:
        """Write `memory` to the status before the next change, and return the updated state."""
        status = state.before.remembering(memory)
        raw = self._context.writer.write_now(state.raw, status.dump())
        return replace(state, raw=raw, before=status)

    def _continue_run(
        self,
        state: ValidPolicy,
        memory: RunMemory,
        selection: Selection,
        chosen: Mapping[VolumeId, RetryAttempt | None],
        next_at: datetime,
    ) -> PolicyResult:
        """Create the next batch of the current run's backups. A permanent rejection stops neither the other backups nor
        retention, whose deletions may free the quota that caused it."""
        if memory.run is None:
            return PolicyResult(memory, next_at)
        concurrency = state.spec.concurrency_policy
        if concurrency is None or state.spec.group or memory.run.repeat:
            concurrency = Concurrency.FORBID
        plan = self._plan_run(state, memory.run, selection, chosen, concurrency)
        created, errors = 0, list[CinderbankError]()
        has_hooks = state.spec.is_one_unit
        divided = divide_into_sets(sorted(chosen), selection.servers, has_hooks=has_hooks)
        all_ids = [*(each.id for each in selection.volumes), *selection.unseen]
        units = group_dependent_volumes(all_ids, selection.servers, has_hooks=has_hooks)
        sets = build_set_specs(state.key.name, memory.run.at, divided, frozenset(plan.left_out), units)
        missing, names = frozenset(plan.create), {each.id: each.name for each in selection.volumes}
        size = len(limit_volumes(selection.volumes, state.spec.max_volumes, set())) + len(selection.unseen)
        number_of = cache(partial(run_number, state.children))
        for volume_id in (each for each in sets if each in missing):
            if created == BATCH_SIZE:
                break
            try:
                for child in state.children if concurrency is Concurrency.REPLACE else ():
                    if child.volume_id == volume_id and child.state is ChildState.WORKING:
                        self.objects.cancel_child(state.key, child)
                server = self._describe_server(state, selection, volume_id, memory.run)
                name, attempt = names.get(volume_id, ""), chosen[volume_id]
                number = number_of(attempt.run_at if attempt else memory.run.at)
                tags = {RUN_SIZE_TAG: str(size), RUN_NUMBER_TAG: str(number)}
                tags |= stand_in_tags(selection.floor, volume_id)
                self.objects.create_child(
                    state.key, state.spec, volume_id, memory.run, server, sets[volume_id], attempt, name, tags
                )
                created += 1
            except (InvalidSpec, Forbidden) as error:
                errors.append(error)
        if created + len(errors) < len(plan.create):
            return PolicyResult(memory, next_at)
        log.info("run of %s: %d backups created, %d rejected", memory.run.at, created, len(errors))
        if plan.left_out:
            message = (
                f"{len(plan.left_out)} volumes were skipped: an earlier backup is still running, or cannot delete its"
                f" temporary resources: {', '.join(sorted(plan.left_out)[:5])}"
            )
            self._context.events.say(state.raw, "VolumesLeftOut", message, warning=True)
        rejection = None
        if errors:
            self._context.metrics.error(errors[0].reason)
            rejection = rejection_condition(len(errors), errors[0])
            self._context.events.say(state.raw, "BackupsRefused", rejection.message, warning=True)
        return PolicyResult(
            with_run_ended(memory),
            next_at,
            left_out=len(plan.left_out),
            not_made=rejection,
            was_repeat=bool(memory.run.repeat),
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

    def _report_blocked(self, state: PolicyState, error: CinderbankError, *, human: bool) -> float:
        """Write the status of a blocked policy; return the retry delay. The schedule is evaluated once it can work."""
        self._context.metrics.error(error.reason)
        self._context.inventory.keep_selection(state.key)
        verified = self.objects.standing(state.key, state.children, {v.id: v.id for v in last_known_volumes(state)})
        status, rpo_deadline = blocked_status(state, error, human=human, standing=verified)
        self._context.writer.write_if_worth_it(state.raw, status.dump())
        retry = MAX_DELAY_SECONDS if human else self._context.retry_seconds
        return min(retry, _seconds_until(rpo_deadline, state.now))

    def _apply_retention(
        self,
        state: ValidPolicy,
        rules: RunRules,
        outcome: PolicyResult,
        volumes: Sequence[VolumeFacts],
        selection: Selection,
    ) -> tuple[ValidPolicy, PolicyResult]:
        """Apply retention to the backups of covered lineages and of expired volumes. No run may be active."""
        spec, gone = state.spec.retention, {}
        try:
            retention, expiry = replace(spec.to_domain(), now=state.now), spec.to_expiry()
            if expiry is not None and selection.volumes:
                gone = find_gone_volumes(self._context, state, volumes, outcome.coverage)
        except CinderbankError as error:
            return state, replace(outcome, retention_error=error)
        found = find_and_adopt_orphans(self._context, self.objects, state, rules, retention, volumes, selection.volumes)
        outcome = replace(outcome, gone=gone, recalled=found)
        retention = replace(
            retention,
            expired=frozenset(each for each, at in gone.items() if expiry is not None and state.now - at >= expiry),
            prunes_adopted=spec.adopt == "Prune" and found.is_alone and not found.adopted,
        )
        children = [
            c for c in state.children if c.volume_id in outcome.coverage.lines or c.volume_id in retention.expired
        ]
        zone, lineages = rules.timetable.zone, outcome.coverage.watched
        needed = backups_in_kept_groups(retention, state.children, zone, lineages)
        verdicts = evaluate_retention(retention, children, zone, outcome.memory.deleted_in_run, needed, lineages)
        guard = DeletionGuard(self._context, state.key.namespace, adopts=spec.adopt == "Prune")
        guard.read_ahead(verdicts)
        if guard.reasons:
            retention = replace(retention, not_owned=frozenset(guard.reasons))
            verdicts = evaluate_retention(retention, children, zone, outcome.memory.deleted_in_run, needed, lineages)
        lost = [each.child.name for each in verdicts if each.child.state is ChildState.LOST]
        outcome = replace(outcome, verdicts=verdicts, lost=lost, not_owned=dict(guard.reasons))
        if state.spec.retention.dry_run or all(each.kept for each in verdicts):
            return state, outcome
        if state.bank_refusal is not None:  # the deletions could not finish
            return state, replace(outcome, retention_error=state.bank_refusal)
        limited = with_delete_limit(retention, len({each.child.volume_id for each in verdicts}))
        try:
            to_delete, found_lost, uncopied = self._verify_deletions(state, rules, limited, outcome)
            if uncopied and not to_delete:
                message = f"older backups are kept until {min(uncopied)} has the copies of its spec.copies"
                outcome = replace(outcome, retention_error=Unavailable(message, reason=COPIES_MISSING))
            outcome = replace(outcome, lost=list(dict.fromkeys([*lost, *found_lost])))
            to_delete = [each for each in to_delete if guard.allows(each.child)]
            if guard.errors:
                outcome = replace(outcome, retention_error=next(iter(guard.errors.values())))
            # after a new refusal, the next reconciliation decides again
            outcome = replace(outcome, more=len(guard.reasons) > len(outcome.not_owned))
            # if the policy has changed, the next reconciliation decides by its new rules
            if to_delete and self.objects.is_unchanged(state.raw):
                confirm_gone(self._context, state, retention.expired & {each.child.volume_id for each in to_delete})
                return self._prune(state, outcome, to_delete)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            return state, replace(outcome, retention_error=error)
        return state, outcome

    def _verify_deletions(
        self, state: ValidPolicy, rules: RunRules, limited: RetentionRules, outcome: PolicyResult
    ) -> tuple[list[RetentionVerdict], list[str], list[str]]:
        """Decide retention again from the API server and the bank, reading only as many volumes as needed. Return at
        most `BATCH_SIZE` backups to delete, the names of lost backups, and the names of those that lack a copy."""
        lost: list[str] = []
        uncopied: list[str] = []
        zone, lineages = rules.timetable.zone, outcome.coverage.watched
        for phase, min_good in ((ChildState.FAILED, 0), (ChildState.GOOD, limited.min_good)):
            to_delete: list[RetentionVerdict] = []
            volumes = list(
                dict.fromkeys(lineages.get(each, each) for each in _volumes_to_prune(outcome.verdicts or (), phase))
            )
            for first in range(0, len(volumes), BATCH_SIZE):
                batch = frozenset(volumes[first : first + BATCH_SIZE])
                ids = frozenset(each for each, lineage in lineages.items() if lineage in batch) | batch
                to_read = ids | _sibling_volumes(state.children, ids)
                current = self.objects.verified_children(state.key, to_read, min_good, state.children, lineages)
                needed = backups_in_kept_groups(limited, current, zone, lineages)
                deleted = outcome.memory.deleted_in_run + len(to_delete)
                verdicts = evaluate_retention(
                    limited, (c for c in current if c.volume_id in ids), zone, deleted, needed, lineages
                )
                to_delete += [v for v in verdicts if not v.kept and v.child.state is phase]
                lost += [v.child.name for v in verdicts if v.child.state is ChildState.LOST]
                uncopied += [v.child.name for v in verdicts if v.child.reason == COPIES_MISSING]
                if len(to_delete) >= BATCH_SIZE:
                    break
            if to_delete:
                return to_delete[:BATCH_SIZE], lost, uncopied
        return [], lost, uncopied

    def _prune(
        self, state: ValidPolicy, outcome: PolicyResult, to_delete: Sequence[RetentionVerdict]
    ) -> tuple[ValidPolicy, PolicyResult]:
        """Delete backups. Their number is persisted first, so that an interrupted run never exceeds its limit."""
        before = outcome.memory.deleted_in_run
        state = self._persist(state, replace(outcome.memory, deleted_in_run=before + len(to_delete)))
        deleted, error = 0, None
        for verdict in to_delete:
            child, reasons = verdict.child, ", ".join(verdict.why)
            try:
                if not self.objects.delete_child(state.key, child):
                    continue
            except CinderbankError as failure:
                self._context.metrics.error(failure.reason)
                error = failure
                deleted += not isinstance(failure, Permanent)  # it may have been deleted nevertheless
                break
            deleted += 1
            log.info("%s is deleted: %s", child.name, reasons)
            self._context.events.say(state.raw, "RetentionDeleted", f"{child.name} is deleted ({reasons})")
        memory = replace(outcome.memory, deleted_in_run=before + deleted)
        more = deleted > 0 and error is None
        return state, replace(outcome, memory=memory, more=more, retention_error=error)

    def _run_drills(
        self, state: ValidPolicy, rules: RunRules, selected: frozenset[VolumeId], outcome: PolicyResult
    ) -> PolicyResult:
        """Create due drills and delete old ones; each is named after its backup, so none is created twice. Errors
        except Conflict are returned in the condition Drilled of `outcome`, so that they stop no backup."""
        spec = state.spec.drill
        if spec is None:
            return outcome
        drills = self._context.inventory.children(state.key.namespace, state.key.name, VOLUME_RESTORE)
        max_running = 0 if state.spec.suspend else spec.max_concurrent
        try:
            interval = parse_duration(spec.interval, "spec.drill.interval")
            spacing = interval if spec.every is None else RunInterval(spec.every, rules.timetable)
            plan = plan_drills(spacing, max_running, state.children, drills, selected, state.now, spec.to_history())
            for child in plan.start:
                self.objects.create_drill(state.key, state.spec, child)
            for each in plan.delete:
                self.objects.delete_drill(state.key.namespace, each.name, each.uid)
        except Conflict:
            raise
        except CinderbankError as error:  # the next reconciliation tries again
            self._context.metrics.error(error.reason)
            return replace(outcome, drilled=Condition("Drilled", "False", error.reason, error.message))
        states = [each.state for each in drills]
        counts = DrillCounts(
            working=states.count(ChildState.WORKING) + len(plan.start),
            waiting=plan.waiting,
            found_different=states.count(ChildState.DIFFERENT),
        )
        return replace(outcome, drilled=drilled_condition(drills, selected, plan.waiting), drills=counts)

    def _run_checks(self, state: ValidPolicy, rules: RunRules) -> VerifyResult | None:
        """Reconcile the BankChecks of spec.verify. An error is returned in the condition Checked, and not raised."""
        if state.spec.verify is None:
            return None
        try:
            return verify(self.objects, state, state.spec.verify, rules)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            status = state.before.verify and state.before.verify.model_copy(update={"next_run_time": None})
            return VerifyResult(status, Condition("Checked", "False", error.reason, error.message), is_running=True)


def _seconds_until(at: datetime | None, now: datetime) -> float:
    """Return the seconds until just after `at`, so that it has passed by then; infinity for None."""
    return inf if at is None else max(MIN_DELAY_SECONDS, (at - now).total_seconds() + 0.5)


def _sibling_volumes(children: Sequence[Child], volumes: frozenset[VolumeId]) -> set[VolumeId]:
    """Return the volumes that have shared a server, or a set with hooks, with one of `volumes`."""
    ours = [each for each in children if each.volume_id in volumes]
    sets = {each.set_name for each in ours if each.has_hooks and each.set_name}
    return {each.volume_id for each in children if each.set_name in sets}.union(*(c.server_volumes for c in ours))


def _volumes_to_prune(verdicts: Sequence[RetentionVerdict], state: ChildState) -> list[VolumeId]:
    """Return the volumes with a backup in this state that is to be deleted now or later, oldest backup first."""
    to_delete = (v.child for v in verdicts if not v.kept or RetentionReason.DELETES_LIMITED in v.why)
    oldest_first = sorted((child for child in to_delete if child.state is state), key=lambda c: (c.point_at, c.name))
    return list(dict.fromkeys(child.volume_id for child in oldest_first))
