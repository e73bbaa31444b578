"""Reconciles VolumeBackupPolicies: creates VolumeBackups, applies retention and starts drills."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache, partial
from math import inf

from cinderbank.api.compat import DrillCounts
from cinderbank.api.view import time_of
from cinderbank.api.volume_backup_policy import (
    MAX_LISTED,
    PolicyRepeat,
    VolumeBackupPolicySpec,
    VolumeBackupPolicyStatus,
    VolumePattern,
)
from cinderbank.backup.server_metadata import Server
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.owner_cache import GAP
from cinderbank.controllers.policy.adoption import confirm_gone, gone_since, recall
from cinderbank.controllers.policy.compat_checks import verify
from cinderbank.controllers.policy.compat_volume_group import holds_snapshot, release, with_members
from cinderbank.controllers.policy.objects import COPIES_MISSING, PolicyObjects
from cinderbank.controllers.policy.ownership import Refusals
from cinderbank.controllers.policy.sets import divide, sets_of, units_of
from cinderbank.controllers.policy.status import (
    Checks,
    Outcome,
    PolicyState,
    Tick,
    backups_refused,
    blocked_status,
    build_status,
    clock_was_ahead,
    failed_status,
    remembered_volumes,
    runs_missed,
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
from cinderbank.facts import Condition, ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.client import find_object
from cinderbank.kube.inventory import Project
from cinderbank.kube.objects import VOLUME_RESTORE, Key, Raw
from cinderbank.lineage import RESTORE_UID, RUN_NUMBER_TAG, RUN_SIZE_TAG
from cinderbank.model import parse_duration
from cinderbank.policy.coverage import Coverage, judge_coverage
from cinderbank.policy.deleted_volumes import has_gap
from cinderbank.policy.drills import Runs, drilled, plan_drills
from cinderbank.policy.retention import Retention, Verdict, Why, judge, limit_of, needed_together
from cinderbank.policy.retry import due_in, pending_repeats, with_repeat
from cinderbank.policy.schedule import (
    Concurrency,
    Judged,
    Run,
    RunMemory,
    RunPlan,
    RunRules,
    ended,
    judge_runs,
    plan_run,
)
from cinderbank.policy.stuck_cleanup import leftovers_of, without_room
from cinderbank.policy.volume_selection import (
    Attempt,
    Child,
    ChildState,
    Claimed,
    Pattern,
    Selection,
    protectable,
    run_number,
    select,
    within,
)

log = logging.getLogger(__name__)


# A tick reads the state, decides, makes one kind of change and writes the status. Deleting a policy deletes nothing
# that it has created, and a policy has no finalizer.
#
# A tick creates or deletes at most BATCH VolumeBackups. Each change is idempotent by the name or the version of the
# object, so the next tick continues after an interruption.
#
# Retention first decides by the inventory, then checks the volumes concerned with the API server and the bank, and then
# deletes. So the work grows with the number of deletions and not with the number of volumes. Failed VolumeBackups are
# deleted first, without asking the bank: they have no data there, and they pile up just when the bank cannot be
# reached.

LONGEST_DELAY_SECONDS = 600.0
"""Longest time between two ticks, to find new and deleted volumes."""
SHORTEST_DELAY_SECONDS = 0.5
"""Shortest time between two ticks: by then the watches have reported what the last tick has created."""
JUST_APPLIED = timedelta(minutes=2)
"""Longer than a list of volumes is kept."""
BATCH = 20
"""Maximum number of VolumeBackups that one tick creates or deletes."""


class PolicyReconciler:
    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self.objects = PolicyObjects(context, clock)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Runs one tick; returns the seconds until the next one. Whatever it raises, except Conflict, is first shown in
        the metrics and, if that can be written, in the status."""
        if holds_snapshot(raw):
            raw = release(self._context, key, raw)
        try:
            seconds = self._tick(key, raw)
        except Conflict:
            raise
        except Exception as error:
            self._context.inventory.set_failing(key, is_failing=True)
            self._show_failure(key, error)
            raise
        self._context.inventory.set_failing(key, is_failing=False)
        return min(seconds or inf, self._context.retry_seconds) if holds_snapshot(raw) else seconds

    def _show_failure(self, key: Key, error: Exception) -> None:
        if not isinstance(error, CinderbankError):  # its text may have a secret
            error = BrokenInvariant(
                f"the reconciliation of this policy fails with {type(error).__name__}; report it with the operator's"
                " log"
            )
        with suppress(CinderbankError):
            raw = find_object(self._context.api, key)  # the tick may have written
            if raw is not None:
                self._context.inventory.keep_selection(key)
                self._context.writer.write_if_worth_it(raw, failed_status(raw, error, self._context.clock.now()))

    def _tick(self, key: Key, raw: Raw) -> float | None:
        before = VolumeBackupPolicyStatus.readable(raw.get("status"))
        if "deletionTimestamp" in raw["metadata"]:
            self._context.inventory.deselect(key)
            return None
        now, children = self._context.clock.now(), self.objects.children(key)
        about = key, raw, before, children, time_of(raw["metadata"].get("creationTimestamp")) or now, now
        rpo = None
        try:
            spec = VolumeBackupPolicySpec.read(raw.get("spec"), "spec")
            rpo = None if spec.rpo is None else parse_duration(spec.rpo, "spec.rpo")
            rules = spec.to_rules(key.uid)
            delay = parse_duration((spec.repeat or PolicyRepeat()).delay, "spec.repeat.delay")
        except CinderbankError as error:
            return self._blocked(PolicyState(*about, rpo), error, human=True)
        credentials = spec.template.spec.cloud_credentials_ref
        tick = Tick(*about, rpo, spec, Project(key.namespace, credentials.secret_name, credentials.cloud_name))
        if self._context.inventory.is_bank_read_only(key.namespace, bank := spec.template.spec.bank_ref.name):
            message = (
                f"BackupBank {bank} is read-only, so this policy makes and deletes no backups; it still populates PVCs."
                " For new backups, set spec.template.spec.bankRef to a BackupBank with accessMode ReadWrite"
            )
            tick = replace(tick, bank_refusal=Forbidden(message, reason="BankReadOnly"))
        try:
            tick = replace(tick, spec=with_members(self._context, key, spec))
            volumes, selection = self._select(tick)
            if not selection.volumes and self._has_other_claims(tick, selection):  # no run would begin
                volumes, selection = self._select(tick)
            coverage = self._coverage(tick, volumes, selection)
        except CinderbankError as error:
            return self._blocked(tick, error, human=False)
        return self._work(tick, rules, delay, volumes, selection, coverage)

    def _work(
        self,
        tick: Tick,
        rules: RunRules,
        repeat_delay: timedelta,
        volumes: Sequence[VolumeFacts],
        selection: Selection,
        coverage: Coverage,
    ) -> float:
        children, now = tick.children, tick.now
        if tick.before.gone_volumes and has_gap(rules.timetable, tick.before.to(RunMemory).judged_until, now):
            tick = replace(tick, before=tick.before.model_copy(update={"gone_volumes": None}))
        selected = frozenset(each.id for each in selection.volumes)
        chosen = within(selection.volumes, tick.spec.max_volumes, {child.volume_id for child in children})
        can_run = bool(selected) and tick.bank_refusal is None
        judged = judge_runs(rules, tick.before.to(RunMemory), children, tick.since, now, selected=can_run)
        units = units_of(chosen, selection.servers, has_hooks=tick.spec.is_one_unit)
        # Without its own backups, a repeat that was interrupted finds the same volumes again.
        earlier = [
            c for c in children if c.run_at <= now and not (judged.memory.run and c.run_at == judged.memory.run.at)
        ]
        repeats = pending_repeats((tick.spec.repeat or PolicyRepeat()).limit, repeat_delay, units, earlier)
        judged, repeat_at = with_repeat(judged, rules, repeats if can_run else (), children, now)
        tick, memory = self._begin(tick, judged)
        run = memory.run
        wanted = due_in(run, repeats, rules) if run is not None and run.repeat else dict.fromkeys(chosen)
        try:
            if judged.began and self._has_other_claims(tick, selection):
                return SHORTEST_DELAY_SECONDS  # the next tick continues the run
            outcome = self._continue_run(tick, memory, selection, wanted, judged.next_at)
        except Conflict:
            raise
        except CinderbankError as error:
            return self._blocked(
                tick, error, human=needs_human(error.reason, retryable=not isinstance(error, Permanent))
            )
        outcome = replace(outcome, coverage=coverage, repeat_at=repeat_at)
        if outcome.memory.run is None:
            tick, outcome = self._apply_retention(tick, rules, outcome, volumes, selection)
        unprotected = self._unprotected(tick, volumes, frozenset(chosen))
        checks = self._verify(tick, rules)
        outcome = self._drill(tick, rules, selected, replace(outcome, unprotected=unprotected, checks=checks))
        standing = self.objects.standing(tick.key, children, coverage.lines)
        status, turns_at = build_status(tick, outcome, selection, standing)
        self._context.writer.write_if_worth_it(tick.raw, status.dump())
        if outcome.memory.run is not None or outcome.more or not (standing.is_proven or standing.error):
            return SHORTEST_DELAY_SECONDS
        recalled = outcome.recalled
        if recalled is not None and (recalled.is_reading or recalled.adopted):
            return GAP.total_seconds()
        is_waiting = standing.error or coverage.lost or selection.unseen or (checks and checks.is_running)
        is_waiting = is_waiting or tick.bank_refusal
        is_waiting = is_waiting or (recalled is not None and recalled.left is None)
        is_waiting = is_waiting or (not selected and tick.spec.volumes.persistent_volume_claims is not None)
        # The list of volumes that policies share may be older than this policy, and than its volumes.
        is_waiting = is_waiting or (not selected and now - tick.since < JUST_APPLIED)
        longest = self._context.retry_seconds if is_waiting else LONGEST_DELAY_SECONDS
        check_at = checks.status.next_run_time if checks and checks.status else None
        return min(longest, *(_until(at, now) for at in (turns_at, judged.next_at, repeat_at, check_at)))

    # Selection of volumes.

    def _select(self, tick: Tick) -> tuple[Sequence[VolumeFacts], Selection]:
        """Returns all volumes of the project, and the selected ones."""
        include, claimed = self._pattern(tick, tick.spec.volumes)
        exclude, unwanted = self._pattern(tick, tick.spec.volumes.exclude)
        volumes = self.objects.volumes(tick.project, frozenset(map(VolumeId, include.ids)))
        selection = select(volumes, include, exclude, claims_cut=claimed.cut or unwanted.cut)
        servers, asked = self._servers(tick, tick.spec.volumes), tick.spec.volumes.servers
        absent = (set(asked.ids if asked else ()) - {each.id for each in servers}).union(selection.absent)
        unseen = {each: claim for each, claim in claimed.names.items() if each in absent and each not in exclude.ids}
        return volumes, replace(selection, servers=servers, absent=tuple(sorted(absent)), unseen=unseen)

    def _has_other_claims(self, tick: Tick, selection: Selection) -> bool:
        """Reads the claims again. With an old list a run would miss a new claim, or back up the volume that a claim had
        before a swap."""
        patterns = filter(None, (tick.spec.volumes, tick.spec.volumes.exclude))
        asked = [each.persistent_volume_claims for each in patterns if each.persistent_volume_claims is not None]
        for each in asked:
            self.objects.claimed(tick.key.namespace, each.match_labels, now=True)
        return bool(asked) and self._select(tick)[1] != selection

    def _coverage(self, tick: Tick, volumes: Sequence[VolumeFacts], selection: Selection) -> Coverage:
        before, claims = tick.before, Claimed()
        if tick.spec.volumes.persistent_volume_claims or any(c.identity and c.identity.claim for c in tick.children):
            with suppress(Forbidden):  # an installation without the rights for claims
                claims = self.objects.claimed(tick.key.namespace, {})
        listed = {VolumeId(each.volume_id) for each in (*before.volumes, *(before.lost_volumes or ()))}
        # The bank does not say which of the volumes of an earlier cluster were dropped on purpose.
        inherited = {c.volume_id for c in tick.children} - {c.volume_id for c in tick.children if not c.is_adopted}
        released = frozenset(map(VolumeId, before.released_volume_ids or ())) | (inherited - listed)
        found = judge_coverage(
            volumes,
            selection,
            tick.children,
            claims.names,
            listed,
            released,
            include_replaced=bool(tick.spec.retention.include_replaced),
        )
        if before.observed_selector == tick.spec.volumes.digest():
            return found
        # An edit releases what it drops. What was lost before needs `exclude`.
        let_go = {each.id for each in found.lost} - {each.volume_id for each in before.lost_volumes or ()}
        if len(before.lost_volumes or ()) >= MAX_LISTED:  # more may have been lost than the status names
            let_go &= listed
        if before.observed_selector is None:  # the status is of an earlier release, or lost
            generation = tick.raw["metadata"].get("generation")
            if generation == before.observed_generation:
                # No edit has dropped a restored volume that the policy never had: it came back without its labels.
                had = {c.volume_id for c in tick.children}
                let_go -= listed | ({each.id for each in found.lost if RESTORE_UID in each.metadata} - had)
            if generation == 1:  # never edited, but an earlier policy may have had this name
                let_go &= {c.volume_id for c in tick.children} - {
                    c.volume_id for c in tick.children if c.run_at > tick.since
                }
            # Applied anew: no edit has dropped what this very selector has chosen.
            digest = tick.spec.volumes.digest()
            let_go -= {c.volume_id for c in tick.children if c.selector == digest}
        if let_go:
            message = f"{len(let_go)} volumes are no longer backed up: {', '.join(sorted(let_go)[:5])}"
            self._context.events.say(tick.raw, "VolumesReleased", message)
        lost = tuple(each for each in found.lost if each.id not in let_go)
        return replace(found, lost=lost, released=found.released | let_go)

    def _servers(self, tick: Tick, asked: VolumePattern) -> tuple[ServerFacts, ...]:
        if asked.servers is None:
            return ()
        return tuple(filter(asked.servers.to(Pattern).matches, self.objects.servers(tick.project)))

    def _server_of(self, tick: Tick, selection: Selection, volume_id: VolumeId, run: Run) -> Server | None:
        server = selection.server_of(volume_id)
        if server is None:
            return None
        return self.objects.described(tick.key, tick.project, server, run).excluding(selection.excluded)

    def _pattern(self, tick: Tick, asked: VolumePattern | None) -> tuple[Pattern, Claimed]:
        """Returns the pattern with the volumes of its claims and servers, and these claims."""
        if asked is None:
            return Pattern(), Claimed()
        claims, claimed = asked.persistent_volume_claims, Claimed()
        if claims is not None:
            claimed = self.objects.claimed(tick.key.namespace, claims.match_labels)
        ids = claimed.volumes.union(
            map(VolumeId, asked.volume_ids), *(each.volume_ids for each in self._servers(tick, asked))
        )
        return Pattern(ids, asked.volume_names, asked.metadata), claimed

    def _unprotected(
        self, tick: Tick, volumes: Sequence[VolumeFacts], chosen: frozenset[VolumeId]
    ) -> list[VolumeFacts] | None:
        project, inventory = tick.project, self._context.inventory
        inventory.select(tick.key, project, chosen)
        found = inventory.unprotected(tick.key, project, protectable(volumes))
        return None if found is None else [volume for volume in volumes if volume.id in found]

    # Runs.

    def _begin(self, tick: Tick, judged: Judged) -> tuple[Tick, RunMemory]:
        """Writes a new run to the status before any of its backups is created."""
        memory = judged.memory
        if judged.began and memory.run is not None and memory.run.repeat:
            self._context.events.say(tick.raw, "BackupsRepeated", "failed backups of the last run are retried")
            if tick.spec.retention.max_deletes_per_run is None:  # the default must keep up with what is created
                memory = replace(memory, deleted_in_run=0)
        if judged.ahead_until is not None:
            self._context.events.say(tick.raw, "ClockWasAhead", clock_was_ahead(judged.ahead_until), warning=True)
        if judged.missed:
            log.warning("%d runs were missed", judged.missed)
            self._context.events.say(tick.raw, "RunMissed", runs_missed(memory, judged.missed), warning=True)
        return (self._remember(tick, memory) if judged.began else tick), memory

    def _remember(self, tick: Tick, memory: RunMemory) -> Tick:
        """Writes `memory` to the status now, before the next change."""
        status = tick.before.remembering(memory)
        raw = self._context.writer.write_now(tick.raw, status.dump())
        return replace(tick, raw=raw, before=status)

    def _continue_run(
        self,
        tick: Tick,
        memory: RunMemory,
        selection: Selection,
        chosen: Mapping[VolumeId, Attempt | None],
        next_at: datetime,
    ) -> Outcome:
        """Creates backups of the current run. A backup that is rejected for good stops neither the other ones nor
        retention, which may delete what it was rejected for (a quota)."""
        if memory.run is None:
            return Outcome(memory, next_at)
        concurrency = tick.spec.concurrency_policy
        if concurrency is None or tick.spec.group or memory.run.repeat:
            concurrency = Concurrency.FORBID
        plan = self._plan(tick, memory.run, selection, chosen, concurrency)
        made, refused = 0, list[CinderbankError]()
        has_hooks = tick.spec.is_one_unit
        divided = divide(sorted(chosen), selection.servers, has_hooks=has_hooks)
        everything = [*(each.id for each in selection.volumes), *selection.unseen]
        units = units_of(everything, selection.servers, has_hooks=has_hooks)
        sets = sets_of(tick.key.name, memory.run.at, divided, frozenset(plan.left_out), units)
        missing, names = frozenset(plan.create), {each.id: each.name for each in selection.volumes}
        size = len(within(selection.volumes, tick.spec.max_volumes, set())) + len(selection.unseen)
        number_of = cache(partial(run_number, tick.children))
        for volume_id in (each for each in sets if each in missing):
            if made == BATCH:
                break
            try:
                for child in tick.children if concurrency is Concurrency.REPLACE else ():
                    if child.volume_id == volume_id and child.state is ChildState.WORKING:
                        self.objects.cancel_child(tick.key, child)
                server = self._server_of(tick, selection, volume_id, memory.run)
                name, attempt = names.get(volume_id, ""), chosen[volume_id]
                number = number_of(attempt.run_at if attempt else memory.run.at)
                notes = {RUN_SIZE_TAG: str(size), RUN_NUMBER_TAG: str(number)}
                self.objects.create_child(
                    tick.key, tick.spec, volume_id, memory.run, server, sets[volume_id], attempt, name, notes
                )
                made += 1
            except (InvalidSpec, Forbidden) as error:
                refused.append(error)
        if made + len(refused) < len(plan.create):
            return Outcome(memory, next_at)
        log.info("run of %s: %d backups created, %d rejected", memory.run.at, made, len(refused))
        if plan.left_out:
            message = (
                f"{len(plan.left_out)} volumes were skipped: an earlier backup is still running, or cannot delete its"
                f" temporary resources: {', '.join(sorted(plan.left_out)[:5])}"
            )
            self._context.events.say(tick.raw, "VolumesLeftOut", message, warning=True)
        not_made = None
        if refused:
            self._context.metrics.error(refused[0].reason)
            not_made = backups_refused(len(refused), refused[0])
            self._context.events.say(tick.raw, "BackupsRefused", not_made.message, warning=True)
        return Outcome(
            ended(memory), next_at, left_out=len(plan.left_out), not_made=not_made, was_repeat=bool(memory.run.repeat)
        )

    def _plan(
        self, tick: Tick, run: Run, selection: Selection, chosen: Iterable[VolumeId], concurrency: Concurrency
    ) -> RunPlan:
        plan = plan_run(run, chosen, tick.children, concurrency)
        leftovers = leftovers_of(selection.volumes, tick.children)
        if leftovers.keys().isdisjoint(plan.create):
            return plan
        skipped = without_room(leftovers, self.objects.quota_left(tick.project)).intersection(plan.create)
        return RunPlan(tuple(each for each in plan.create if each not in skipped), (*plan.left_out, *sorted(skipped)))

    def _blocked(self, about: PolicyState, error: CinderbankError, *, human: bool) -> float:
        """Writes the status of a policy that cannot work now. Its schedule is evaluated when it can work again."""
        self._context.metrics.error(error.reason)
        self._context.inventory.keep_selection(about.key)
        standing = self.objects.standing(about.key, about.children, {v.id: v.id for v in remembered_volumes(about)})
        status, turns_at = blocked_status(about, error, human=human, standing=standing)
        self._context.writer.write_if_worth_it(about.raw, status.dump())
        retry = LONGEST_DELAY_SECONDS if human else self._context.retry_seconds
        return min(retry, _until(turns_at, about.now))

    # Retention.

    def _apply_retention(
        self, tick: Tick, rules: RunRules, outcome: Outcome, volumes: Sequence[VolumeFacts], selection: Selection
    ) -> tuple[Tick, Outcome]:
        """Applies retention to the backups of `Coverage.lines` and of expired volumes. Only called when no run is active."""
        asked, gone = tick.spec.retention, {}
        try:
            retention, expiry = replace(asked.to_domain(), now=tick.now), asked.to_expiry()
            if expiry is not None and selection.volumes:
                gone = gone_since(self._context, tick, volumes, outcome.coverage)
        except CinderbankError as error:
            return tick, replace(outcome, retention_error=error)
        recalled = recall(self._context, self.objects, tick, rules, retention, volumes, selection.volumes)
        outcome = replace(outcome, gone=gone, recalled=recalled)
        retention = replace(
            retention,
            expired=frozenset(each for each, at in gone.items() if expiry is not None and tick.now - at >= expiry),
            prunes_adopted=asked.adopt == "Prune" and recalled.is_alone and not recalled.adopted,
        )
        children = [
            c for c in tick.children if c.volume_id in outcome.coverage.lines or c.volume_id in retention.expired
        ]
        zone, lines = rules.timetable.zone, outcome.coverage.watched
        needed = needed_together(retention, tick.children, zone, lines)
        verdicts = judge(retention, children, zone, outcome.memory.deleted_in_run, needed, lines)
        refusals = Refusals(self._context, tick.key.namespace, adopts=asked.adopt == "Prune")
        refusals.read_ahead(verdicts)
        if refusals.found:
            retention = replace(retention, not_owned=frozenset(refusals.found))
            verdicts = judge(retention, children, zone, outcome.memory.deleted_in_run, needed, lines)
        lost = [each.child.name for each in verdicts if each.child.state is ChildState.LOST]
        outcome = replace(outcome, verdicts=verdicts, lost=lost, not_owned=dict(refusals.found))
        if tick.spec.retention.dry_run or all(each.kept for each in verdicts):
            return tick, outcome
        if tick.bank_refusal is not None:  # the deletions could not finish
            return tick, replace(outcome, retention_error=tick.bank_refusal)
        limited = limit_of(retention, len({each.child.volume_id for each in verdicts}))
        try:
            going, found_lost, uncopied = self._verified(tick, rules, limited, outcome)
            if uncopied and not going:
                message = f"older backups are kept until {min(uncopied)} has the copies of its spec.copies"
                outcome = replace(outcome, retention_error=Unavailable(message, reason=COPIES_MISSING))
            outcome = replace(outcome, lost=list(dict.fromkeys([*lost, *found_lost])))
            going = [each for each in going if refusals.allows(each.child)]
            if refusals.errors:
                outcome = replace(outcome, retention_error=next(iter(refusals.errors.values())))
            # after a refusal that is new, the next tick decides again
            outcome = replace(outcome, more=len(refusals.found) > len(outcome.not_owned))
            # if the policy has changed, the next tick decides by its new rules
            if going and self.objects.is_unchanged(tick.raw):
                confirm_gone(self._context, tick, retention.expired & {each.child.volume_id for each in going})
                return self._prune(tick, outcome, going)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            return tick, replace(outcome, retention_error=error)
        return tick, outcome

    def _verified(
        self, tick: Tick, rules: RunRules, limited: Retention, outcome: Outcome
    ) -> tuple[list[Verdict], list[str], list[str]]:
        """Returns at most BATCH backups to delete, as decided by what the API server and the bank have now, the
        names of backups that are missing from the bank, and of those that lack a copy. Reads as many volumes at once as
        there may be deletions, and more only if there is nothing to delete in these."""
        lost: list[str] = []
        uncopied: list[str] = []
        zone, lines = rules.timetable.zone, outcome.coverage.watched
        for state, min_good in ((ChildState.FAILED, 0), (ChildState.GOOD, limited.min_good)):
            going: list[Verdict] = []
            volumes = list(dict.fromkeys(lines.get(each, each) for each in _volumes_of(outcome.verdicts or (), state)))
            for first in range(0, len(volumes), BATCH):
                batch = frozenset(volumes[first : first + BATCH])
                some = frozenset(each for each, line in lines.items() if line in batch) | batch
                read = some | _siblings(tick.children, some)
                truth = self.objects.verified_children(tick.key, read, min_good, tick.children, lines)
                needed = needed_together(limited, truth, zone, lines)
                spent = outcome.memory.deleted_in_run + len(going)
                verdicts = judge(limited, (c for c in truth if c.volume_id in some), zone, spent, needed, lines)
                going += [v for v in verdicts if not v.kept and v.child.state is state]
                lost += [v.child.name for v in verdicts if v.child.state is ChildState.LOST]
                uncopied += [v.child.name for v in verdicts if v.child.reason == COPIES_MISSING]
                if len(going) >= BATCH:
                    break
            if going:
                return going[:BATCH], lost, uncopied
        return [], lost, uncopied

    def _prune(self, tick: Tick, outcome: Outcome, going: Sequence[Verdict]) -> tuple[Tick, Outcome]:
        """Deletes backups. Writes their number to the status first, so that an interruption never leads to more
        deletions than a run may make."""
        before = outcome.memory.deleted_in_run
        tick = self._remember(tick, replace(outcome.memory, deleted_in_run=before + len(going)))
        gone, error = 0, None
        for verdict in going:
            child, why = verdict.child, ", ".join(verdict.why)
            try:
                if not self.objects.delete_child(tick.key, child):
                    continue
            except CinderbankError as failure:
                self._context.metrics.error(failure.reason)
                error = failure
                gone += not isinstance(failure, Permanent)  # it may have been deleted nevertheless
                break
            gone += 1
            log.info("%s is deleted: %s", child.name, why)
            self._context.events.say(tick.raw, "RetentionDeleted", f"{child.name} is deleted ({why})")
        memory = replace(outcome.memory, deleted_in_run=before + gone)
        more = gone > 0 and error is None
        return tick, replace(outcome, memory=memory, more=more, retention_error=error)

    # Drills: each is a VolumeRestore that is named after its backup, so none is created twice, and the next tick
    # continues after an interruption.

    def _drill(self, tick: Tick, rules: RunRules, selected: frozenset[VolumeId], outcome: Outcome) -> Outcome:
        """Creates the drills that are due and deletes old ones; returns `outcome` with the condition Drilled. An error
        is reported in it and stops no backup. Raises only Conflict."""
        asked = tick.spec.drill
        if asked is None:
            return outcome
        made = self._context.inventory.children(tick.key.namespace, tick.key.name, VOLUME_RESTORE)
        most_at_once = 0 if tick.spec.suspend else asked.max_concurrent
        try:
            interval = parse_duration(asked.interval, "spec.drill.interval")
            distance = interval if asked.every is None else Runs(asked.every, rules.timetable)
            plan = plan_drills(distance, most_at_once, tick.children, made, selected, tick.now, asked.to_history())
            for child in plan.start:
                self.objects.create_drill(tick.key, tick.spec, child)
            for each in plan.delete:
                self.objects.delete_drill(tick.key.namespace, each.name, each.uid)
        except Conflict:
            raise
        except CinderbankError as error:  # the next tick tries again
            self._context.metrics.error(error.reason)
            return replace(outcome, drilled=Condition("Drilled", "False", error.reason, error.message))
        states = [each.state for each in made]
        counts = DrillCounts(
            working=states.count(ChildState.WORKING) + len(plan.start),
            waiting=plan.waiting,
            found_different=states.count(ChildState.DIFFERENT),
        )
        return replace(outcome, drilled=drilled(made, selected, plan.waiting), drills=counts)

    def _verify(self, tick: Tick, rules: RunRules) -> Checks | None:
        """As `_drill`, for the BankChecks of spec.verify."""
        if tick.spec.verify is None:
            return None
        try:
            return verify(self.objects, tick, tick.spec.verify, rules)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            status = tick.before.verify and tick.before.verify.model_copy(update={"next_run_time": None})
            return Checks(status, Condition("Checked", "False", error.reason, error.message), is_running=True)


def _until(at: datetime | None, now: datetime) -> float:
    """Returns the seconds until `at`, slightly more so that it is over then; infinite without a time."""
    return inf if at is None else max(SHORTEST_DELAY_SECONDS, (at - now).total_seconds() + 0.5)


def _siblings(children: Sequence[Child], volumes: frozenset[VolumeId]) -> set[VolumeId]:
    """Returns the volumes that have shared a server, or a set with hooks, with one of `volumes`."""
    ours = [each for each in children if each.volume_id in volumes]
    sets = {each.set_name for each in ours if each.has_hooks and each.set_name}
    return {each.volume_id for each in children if each.set_name in sets}.union(*(c.server_volumes for c in ours))


def _volumes_of(verdicts: Sequence[Verdict], state: ChildState) -> list[VolumeId]:
    """Returns the volumes with a backup in this state that is to be deleted now or later; the one with the oldest comes
    first."""
    going = (v.child for v in verdicts if not v.kept or Why.DELETES_LIMITED in v.why)
    oldest_first = sorted((child for child in going if child.state is state), key=lambda c: (c.point_at, c.name))
    return list(dict.fromkeys(child.volume_id for child in oldest_first))
