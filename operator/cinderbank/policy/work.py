"""Reconciles VolumeBackupPolicies: creates VolumeBackups, applies retention and starts drills."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from math import inf

from cinderbank.backup.server import Server
from cinderbank.errors import CinderbankError, Conflict, Forbidden, InvalidSpec, Permanent, needs_human
from cinderbank.facts import Condition, ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.context import Context
from cinderbank.kube.inventory import VOLUME_RESTORE, Key, Project, Raw, time_of
from cinderbank.policy.api import VolumeBackupPolicySpec, VolumeBackupPolicyStatus, VolumePattern
from cinderbank.policy.objects import PolicyObjects
from cinderbank.policy.retention import (
    Retention,
    Verdict,
    Why,
    drilled,
    judge,
    limit_of,
    needed_by_servers,
    plan_drills,
)
from cinderbank.policy.schedule import Judged, Run, RunMemory, RunRules, ended, judge_runs, plan_run
from cinderbank.policy.selection import Child, ChildState, Claimed, Pattern, Selection, protectable, select, within
from cinderbank.policy.sets import divide, sets_of
from cinderbank.policy.status import (
    Outcome,
    PolicyState,
    Tick,
    backups_refused,
    blocked_status,
    build_status,
    clock_was_ahead,
    runs_missed,
)
from cinderbank.runs.model import parse_duration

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
BATCH = 20
"""Maximum number of VolumeBackups that one tick creates or deletes."""


class PolicyReconciler:
    def __init__(self, context: Context, clock: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self.objects = PolicyObjects(context, clock)

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Runs one tick; returns the seconds until the next one. Raises InvalidSpec if the status cannot be read."""
        before = VolumeBackupPolicyStatus.read(raw.get("status"), "status")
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
        except CinderbankError as error:
            return self._blocked(PolicyState(*about, rpo), error, human=True)
        credentials = spec.template.spec.cloud_credentials_ref
        tick = Tick(*about, rpo, spec, Project(key.namespace, credentials.secret_name, credentials.cloud_name))
        try:
            volumes = self.objects.volumes(tick.project)
            selection = self._select(tick, volumes)
        except CinderbankError as error:
            return self._blocked(tick, error, human=False)
        return self._work(tick, rules, volumes, selection)

    def _work(self, tick: Tick, rules: RunRules, volumes: Sequence[VolumeFacts], selection: Selection) -> float:
        children, now = tick.children, tick.now
        selected = frozenset(each.id for each in selection.volumes)
        judged = judge_runs(rules, tick.before.to(RunMemory), children, tick.since, now, selected=bool(selected))
        tick, memory = self._begin(tick, judged)
        known = {child.volume_id for child in children}
        chosen = within(selection.volumes, tick.spec.max_volumes, known)
        try:
            outcome = self._continue_run(tick, memory, selection, chosen, judged.next_at)
        except Conflict:
            raise
        except CinderbankError as error:
            return self._blocked(
                tick, error, human=needs_human(error.reason, retryable=not isinstance(error, Permanent))
            )
        if outcome.memory.run is None:
            mine = [child for child in children if child.volume_id in selected]
            tick, outcome = self._apply_retention(tick, rules, outcome, mine)
        unprotected = self._unprotected(tick, volumes, frozenset(chosen))
        outcome = replace(outcome, unprotected=unprotected, drilled=self._drill(tick, selected))
        status, turns_at = build_status(tick, outcome, selection)
        self._context.writer.write_if_worth_it(tick.raw, status.dump())
        if outcome.memory.run is not None or outcome.more:
            return SHORTEST_DELAY_SECONDS
        soonest = min(_until(turns_at, now), _until(judged.next_at, now))
        return min(LONGEST_DELAY_SECONDS, max(SHORTEST_DELAY_SECONDS, soonest))

    # Selection of volumes.

    def _select(self, tick: Tick, volumes: Sequence[VolumeFacts]) -> Selection:
        include, include_cut = self._pattern(tick, tick.spec.selector)
        exclude, exclude_cut = self._pattern(tick, tick.spec.selector.exclude)
        selection = select(volumes, include, exclude, claims_cut=include_cut or exclude_cut)
        servers, asked = self._servers(tick, tick.spec.selector), tick.spec.selector.servers
        absent = set(asked.ids if asked else ()) - {each.id for each in servers}
        return replace(selection, servers=servers, absent=tuple(sorted(absent.union(selection.absent))))

    def _servers(self, tick: Tick, asked: VolumePattern) -> tuple[ServerFacts, ...]:
        if asked.servers is None:
            return ()
        return tuple(filter(asked.servers.to(Pattern).matches, self.objects.servers(tick.project)))

    def _server_of(self, tick: Tick, selection: Selection, volume_id: VolumeId, run: Run) -> Server | None:
        server = selection.server_of(volume_id)
        if server is None:
            return None
        return self.objects.described(tick.key, tick.project, server, run).excluding(selection.excluded)

    def _pattern(self, tick: Tick, asked: VolumePattern | None) -> tuple[Pattern, bool]:
        """Returns the pattern with the volumes of its claims and servers, and whether there are too many claims."""
        if asked is None:
            return Pattern(), False
        claims, claimed = asked.persistent_volume_claims, Claimed()
        if claims is not None:
            claimed = self.objects.claimed(tick.key.namespace, claims.match_labels)
        ids = claimed.volumes.union(
            map(VolumeId, asked.volume_ids), *(each.volume_ids for each in self._servers(tick, asked))
        )
        return Pattern(ids, asked.volume_names, asked.metadata), claimed.cut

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
        self, tick: Tick, memory: RunMemory, selection: Selection, chosen: Sequence[VolumeId], next_at: datetime
    ) -> Outcome:
        """Creates backups of the current run. A backup that is rejected for good stops neither the other ones nor
        retention, which may delete what it was rejected for (a quota)."""
        if memory.run is None:
            return Outcome(memory, next_at)
        plan = plan_run(memory.run, chosen, tick.children)
        made, refused = 0, list[CinderbankError]()
        divided = divide(chosen, selection.servers, has_hooks=bool(tick.spec.template.spec.hooks))
        sets = sets_of(tick.key.name, memory.run.at, divided, frozenset(plan.left_out))
        missing = frozenset(plan.create)
        for volume_id in (each for each in sets if each in missing):
            if made == BATCH:
                break
            try:
                server = self._server_of(tick, selection, volume_id, memory.run)
                self.objects.create_child(tick.key, tick.spec, volume_id, memory.run, server, sets[volume_id])
                made += 1
            except (InvalidSpec, Forbidden) as error:
                refused.append(error)
        if made + len(refused) < len(plan.create):
            return Outcome(memory, next_at)
        log.info("run of %s: %d backups created, %d rejected", memory.run.at, made, len(refused))
        if plan.left_out:
            message = f"{len(plan.left_out)} volumes were skipped: an earlier backup is still running"
            self._context.events.say(tick.raw, "VolumesLeftOut", message, warning=True)
        not_made = None
        if refused:
            self._context.metrics.error(refused[0].reason)
            not_made = backups_refused(len(refused), refused[0])
            self._context.events.say(tick.raw, "BackupsRefused", not_made.message, warning=True)
        return Outcome(ended(memory), next_at, left_out=len(plan.left_out), not_made=not_made)

    def _blocked(self, about: PolicyState, error: CinderbankError, *, human: bool) -> float:
        """Writes the status of a policy that cannot work now. Its schedule is evaluated when it can work again."""
        self._context.metrics.error(error.reason)
        self._context.inventory.keep_selection(about.key)
        status, turns_at = blocked_status(about, error, human=human)
        self._context.writer.write_if_worth_it(about.raw, status.dump())
        retry = LONGEST_DELAY_SECONDS if human else self._context.retry_seconds
        return min(retry, _until(turns_at, about.now))

    # Retention.

    def _apply_retention(
        self, tick: Tick, rules: RunRules, outcome: Outcome, children: Sequence[Child]
    ) -> tuple[Tick, Outcome]:
        """Applies retention to `children`, the backups of the selected volumes. Only called when no run is active."""
        try:
            retention = tick.spec.retention.to_domain()
        except CinderbankError as error:
            return tick, replace(outcome, retention_error=error)
        needed = needed_by_servers(retention, tick.children, rules.timetable.zone)
        verdicts = judge(retention, children, rules.timetable.zone, outcome.memory.deleted_in_run, needed)
        lost = [each.child.name for each in verdicts if each.child.state is ChildState.LOST]
        outcome = replace(outcome, verdicts=verdicts, lost=lost)
        if tick.spec.retention.dry_run or all(each.kept for each in verdicts):
            return tick, outcome
        limited = limit_of(retention, len({each.child.volume_id for each in verdicts}))
        try:
            going, found_lost = self._verified(tick, rules, limited, outcome)
            outcome = replace(outcome, lost=list(dict.fromkeys([*lost, *found_lost])))
            # if the policy has changed, the next tick decides by its new rules
            if going and self.objects.is_unchanged(tick.raw):
                return self._prune(tick, outcome, going)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            return tick, replace(outcome, retention_error=error)
        return tick, outcome

    def _verified(
        self, tick: Tick, rules: RunRules, limited: Retention, outcome: Outcome
    ) -> tuple[list[Verdict], list[str]]:
        """Returns at most BATCH backups to delete, as decided by what the API server and the bank have now, and the
        names of backups that are missing from the bank. Reads as many volumes at once as there may be deletions, and
        more only if there is nothing to delete in these."""
        lost: list[str] = []
        for state, min_good in ((ChildState.FAILED, 0), (ChildState.GOOD, limited.min_good)):
            going: list[Verdict] = []
            volumes = _volumes_of(outcome.verdicts or (), state)
            for first in range(0, len(volumes), BATCH):
                some = frozenset(volumes[first : first + BATCH])
                with_siblings = some.union(*(c.server_volumes for c in tick.children if c.volume_id in some))
                truth = self.objects.verified_children(tick.key, with_siblings, min_good)
                needed = needed_by_servers(limited, truth, rules.timetable.zone)
                spent = outcome.memory.deleted_in_run + len(going)
                verdicts = judge(
                    limited, (c for c in truth if c.volume_id in some), rules.timetable.zone, spent, needed
                )
                going += [v for v in verdicts if not v.kept and v.child.state is state]
                lost += [v.child.name for v in verdicts if v.child.state is ChildState.LOST]
                if len(going) >= BATCH:
                    break
            if going:
                return going[:BATCH], lost
        return [], lost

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

    def _drill(self, tick: Tick, selected: frozenset[VolumeId]) -> Condition | None:
        """Creates the drills that are due and deletes old ones; returns the condition Drilled. An error is reported in
        it and stops no backup. Raises only Conflict."""
        asked = tick.spec.drill
        if asked is None:
            return None
        made = self._context.inventory.children(tick.key.namespace, tick.key.name, VOLUME_RESTORE)
        most_at_once = 0 if tick.spec.suspend else asked.max_concurrent
        try:
            interval = parse_duration(asked.interval, "spec.drill.interval")
            plan = plan_drills(interval, most_at_once, tick.children, made, selected, tick.now)
            for child in plan.start:
                self.objects.create_drill(tick.key, tick.spec, child)
            for each in plan.delete:
                self.objects.delete_drill(tick.key.namespace, each.name, each.uid)
        except Conflict:
            raise
        except CinderbankError as error:  # the next tick tries again
            self._context.metrics.error(error.reason)
            return Condition("Drilled", "False", error.reason, error.message)
        return drilled(made, selected, plan.waiting)


def _until(at: datetime | None, now: datetime) -> float:
    """Returns the seconds until `at`, slightly more so that it is over then; infinite without a time."""
    return inf if at is None else max(SHORTEST_DELAY_SECONDS, (at - now).total_seconds() + 0.5)


def _volumes_of(verdicts: Sequence[Verdict], state: ChildState) -> list[VolumeId]:
    """Returns the volumes with a backup in this state that is to be deleted now or later; the one with the oldest comes
    first."""
    going = (v.child for v in verdicts if not v.kept or Why.DELETES_LIMITED in v.why)
    oldest_first = sorted((child for child in going if child.state is state), key=lambda c: (c.point_at, c.name))
    return list(dict.fromkeys(child.volume_id for child in oldest_first))
