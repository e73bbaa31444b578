"""Deletes the backups of a policy that its retention rules (`policy.retention`) do not keep.

Retention decides twice. The first decision uses the inventory, which may be stale, and only finds the volumes with
something to delete. The second reads those from the API server and the bank, so its cost follows the deletions. Only
what the second decision names is deleted.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.adoption import confirm_gone, find_and_adopt_orphans, find_gone_volumes
from cinderbank.controllers.policy.cluster_rules import read_cluster_rules
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.ownership import DeletionGuard
from cinderbank.controllers.policy.schedule_state import persist_state
from cinderbank.controllers.policy.status import PolicyResult, ValidPolicy
from cinderbank.controllers.policy.unsupported_fields import deletion_refusal
from cinderbank.errors import CinderbankError, Permanent, Unavailable
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.cluster_rules import ClusterRules, kept_by_clusters
from cinderbank.policy.deleted_volumes import expired_volumes
from cinderbank.policy.health import unreadable_condition
from cinderbank.policy.retention import (
    RetentionReason,
    RetentionRules,
    RetentionVerdict,
    backups_in_kept_groups,
    evaluate_retention,
    has_schedule,
    with_delete_limit,
)
from cinderbank.policy.schedule import RunRules, ScheduleState
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState

log = logging.getLogger(__name__)

DELETE_BATCH_SIZE = 20
"""Maximum number of VolumeBackups that one reconciliation deletes, and of lineages that one request reads."""


@dataclass(slots=True)
class _Verified:
    """The result of the second decision."""

    to_delete: list[RetentionVerdict] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    """The names of the backups that the bank does not have intact."""
    unreadable: list[PolicyBackup] = field(default_factory=list)


class PolicyRetention:
    """The retention of one reconciliation, in which no run may be active."""

    def __init__(
        self, context: Context, objects: PolicyObjects, state: ValidPolicy, run_rules: RunRules, outcome: PolicyResult
    ) -> None:
        self._context = context
        self._objects = objects
        self._state = state
        self._run_rules = run_rules
        self._outcome = outcome
        self._zone = run_rules.timetable.zone
        self._lineages = outcome.coverage.watched
        self._clusters: Sequence[ClusterRules] = ()
        self._guard = DeletionGuard(context, state.key.namespace, adopts=state.spec.retention.adopt == "Prune")

    def apply(
        self, volumes: Sequence[VolumeFacts], selected: Sequence[VolumeFacts]
    ) -> tuple[ValidPolicy, PolicyResult]:
        """Delete one batch, and return the updated state and outcome. `volumes` are all of the project."""
        rules = self._read_rules(volumes, selected)
        if rules is not None:
            rules, verdicts = self._decide_from_inventory(rules)
            if refusal := deletion_refusal(self._state.spec):
                self._report(refusal)  # the status still shows what the rules would delete
            elif not self._state.spec.retention.dry_run and not all(each.kept for each in verdicts):
                self._try_to_delete(rules, verdicts)
        return self._state, self._outcome

    def _read_rules(self, volumes: Sequence[VolumeFacts], selected: Sequence[VolumeFacts]) -> RetentionRules | None:
        """Find gone volumes and adopt orphans, and return the rules with both results. None after a reported error."""
        state = self._state
        spec = state.spec.retention
        gone_since: Mapping[VolumeId, datetime] = {}
        try:
            is_on_schedule = has_schedule(state.children, is_suspended=state.spec.suspend)
            rules = replace(spec.to_domain(), now=state.now, has_schedule=is_on_schedule)
            expiry = spec.to_expiry()
            # If the policy finds no volume at all, wrong credentials or a disaster are likelier than a clean-up.
            if expiry is not None and selected:
                gone_since = find_gone_volumes(self._context, state, volumes, self._outcome.coverage)
            self._clusters = read_cluster_rules(self._context, state, gone_since)
        except CinderbankError as error:
            self._report(error)
            return None
        orphans = find_and_adopt_orphans(
            self._context, self._objects, state, self._run_rules, rules, volumes, selected, self._clusters
        )
        self._outcome = replace(self._outcome, gone=gone_since, orphans=orphans)
        # Adopted backups stay while another cluster may use them, or while the inventory lacks those just adopted.
        prunes_adopted = spec.adopt == "Prune" and orphans.is_alone and not orphans.adopted
        return replace(rules, expired=expired_volumes(gone_since, expiry, state.now), prunes_adopted=prunes_adopted)

    def _decide_from_inventory(self, rules: RetentionRules) -> tuple[RetentionRules, Sequence[RetentionVerdict]]:
        """Make the first decision, which the status shows. Also return the rules, with the backups of other owners."""
        # A volume that is no longer selected gets no new backups. It keeps all that it has, until it expires.
        in_scope = rules.expired.union(self._outcome.coverage.lineages)
        children = [each for each in self._state.children if each.volume_id in in_scope]
        needed = self._needed(rules, self._state.children)
        deleted = self._outcome.schedule_state.deleted_in_run
        verdicts = evaluate_retention(rules, children, self._zone, deleted, needed, self._lineages)
        self._guard.read_ahead(verdicts)
        if self._guard.reasons:
            # The objects were copied from another cluster. Its backups stay, and must not use up the limit.
            rules = replace(rules, not_owned=frozenset(self._guard.reasons))
            verdicts = evaluate_retention(rules, children, self._zone, deleted, needed, self._lineages)
        not_owned = dict(self._guard.reasons)
        self._outcome = replace(self._outcome, verdicts=verdicts, lost=_lost_names(verdicts), not_owned=not_owned)
        return rules, verdicts

    def _needed(self, rules: RetentionRules, children: Sequence[PolicyBackup]) -> Mapping[str, RetentionReason]:
        """Return the backups that stay for the sake of the cluster or of a group, by name."""
        for_cluster = kept_by_clusters(self._clusters, children, self._lineages)
        return for_cluster | backups_in_kept_groups(rules, children, self._zone, self._lineages)

    def _try_to_delete(self, rules: RetentionRules, verdicts: Sequence[RetentionVerdict]) -> None:
        """Delete what passes every check. An error in a check deletes nothing."""
        if self._state.bank_refusal is not None:
            self._report(self._state.bank_refusal)  # the bank is read-only, so the deletions could not finish
            return
        # The default limit depends on the number of volumes, and the second decision sees only some of them.
        rules = with_delete_limit(rules, len({each.child.volume_id for each in verdicts}))
        try:
            verified = self._decide_again(rules, verdicts)
            self._report_findings(verified)
            to_delete = self._only_owned(verified.to_delete)
            if not to_delete:
                return
            if not self._objects.is_unchanged(self._state.raw):
                return  # a user may just have corrected the rules; the next reconciliation decides by the new ones
            # An expired volume loses its last backups. This raises unless Cinder confirms that it is still gone.
            confirm_gone(self._context, self._state, rules.expired & {each.child.volume_id for each in to_delete})
            self._delete(to_delete)
        except CinderbankError as error:
            self._context.metrics.error(error.reason)
            self._report(error)

    def _decide_again(self, rules: RetentionRules, first_verdicts: Sequence[RetentionVerdict]) -> _Verified:
        """Make the second decision, for only as many volumes as fill one batch."""
        verified = _Verified()
        # Failed backups go first, without the bank: they have no data there, and pile up when it is unreachable.
        for state in (PolicyBackupState.FAILED, PolicyBackupState.GOOD):
            lineages = self._lineages_to_prune(first_verdicts, state)
            for first in range(0, len(lineages), DELETE_BATCH_SIZE):
                batch = frozenset(lineages[first : first + DELETE_BATCH_SIZE])
                planned = len(verified.to_delete)
                verdicts = self._current_verdicts(rules, batch, planned, checks_bank=state is PolicyBackupState.GOOD)
                verified.to_delete += [each for each in verdicts if not each.kept and each.child.state is state]
                verified.lost += _lost_names(verdicts)
                verified.unreadable += [
                    each.child for each in verdicts if each.child.state is PolicyBackupState.UNREADABLE
                ]
                if len(verified.to_delete) >= DELETE_BATCH_SIZE:
                    break
            if verified.to_delete:
                break
        return replace(verified, to_delete=verified.to_delete[:DELETE_BATCH_SIZE])

    def _lineages_to_prune(self, verdicts: Sequence[RetentionVerdict], state: PolicyBackupState) -> list[VolumeId]:
        """Return the lineages with a backup in this state that is due for deletion, oldest backup first."""
        due = [each.child for each in verdicts if each.is_due_for_deletion and each.child.state is state]
        due.sort(key=lambda each: (each.point_at, each.name))
        return list(dict.fromkeys(self._lineages.get(each.volume_id, each.volume_id) for each in due))

    def _current_verdicts(
        self, rules: RetentionRules, lineages: frozenset[VolumeId], planned: int, *, checks_bank: bool
    ) -> Sequence[RetentionVerdict]:
        """Decide about these lineages from their objects as they are now, so that a new hold counts. With `checks_bank`,
        a backup that the bank has lost replaces no older one. `planned` deletions count against the limit."""
        state = self._state
        volumes = lineages.union(each for each, lineage in self._lineages.items() if lineage in lineages)
        to_read = volumes | _sibling_volumes(state.children, volumes)
        min_good = max([rules.min_good, *(each.rules.min_good for each in self._clusters)])
        count_to_check = min_good if checks_bank else 0
        current = self._objects.verified_children(state.key, to_read, count_to_check, state.children, self._lineages)
        needed = self._needed(rules, current)
        children = [each for each in current if each.volume_id in volumes]
        deleted = self._outcome.schedule_state.deleted_in_run + planned
        return evaluate_retention(rules, children, self._zone, deleted, needed, self._lineages)

    def _report_findings(self, verified: _Verified) -> None:
        lost = dict.fromkeys([*self._outcome.lost, *verified.lost])
        self._outcome = replace(self._outcome, lost=list(lost))
        if verified.unreadable and not verified.to_delete:
            condition = unreadable_condition("RetentionApplied", verified.unreadable)
            self._report(Unavailable(condition.message, reason=condition.reason))

    def _only_owned(self, verdicts: Sequence[RetentionVerdict]) -> list[RetentionVerdict]:
        """Leave out the backups that another namespace or cluster owns, or whose owner cannot be read."""
        owned = [each for each in verdicts if self._guard.allows(each.child)]
        if self._guard.errors:
            self._report(next(iter(self._guard.errors.values())))
        # A newly refused backup frees a place within the limit, so the next reconciliation may find more to delete.
        has_new_refusal = len(self._guard.reasons) > len(self._outcome.not_owned)
        self._outcome = replace(self._outcome, more=has_new_refusal)
        return owned

    def _delete(self, verdicts: Sequence[RetentionVerdict]) -> None:
        """Delete backups. Their number is persisted first, so that an interrupted run never exceeds its limit."""
        self._state = persist_state(self._context, self._state, self._state_after(len(verdicts)))
        deleted = 0
        error = None
        for verdict in verdicts:
            try:
                was_deleted = self._objects.delete_child(self._state.key, verdict.child)
            except CinderbankError as failure:
                self._context.metrics.error(failure.reason)
                error = failure
                if not isinstance(failure, Permanent):
                    deleted += 1  # only the response may have been lost
                break
            if was_deleted:
                deleted += 1
                self._announce_deletion(verdict)
        more = deleted > 0 and error is None
        self._outcome = replace(
            self._outcome, schedule_state=self._state_after(deleted), more=more, retention_error=error
        )

    def _state_after(self, deletions: int) -> ScheduleState:
        schedule_state = self._outcome.schedule_state
        return replace(schedule_state, deleted_in_run=schedule_state.deleted_in_run + deletions)

    def _announce_deletion(self, verdict: RetentionVerdict) -> None:
        reasons = ", ".join(verdict.why)
        log.info("%s is deleted: %s", verdict.child.name, reasons)
        self._context.events.say(self._state.raw, "RetentionDeleted", f"{verdict.child.name} is deleted ({reasons})")

    def _report(self, error: CinderbankError) -> None:
        self._outcome = replace(self._outcome, retention_error=error)


def _lost_names(verdicts: Iterable[RetentionVerdict]) -> list[str]:
    return [each.child.name for each in verdicts if each.child.state is PolicyBackupState.LOST]


def _sibling_volumes(children: Sequence[PolicyBackup], volumes: frozenset[VolumeId]) -> set[VolumeId]:
    """Return the volumes that have shared a server, a Pod, or a set with hooks, with one of `volumes`."""
    ours = [each for each in children if each.volume_id in volumes]
    sets = {each.set_name for each in ours if each.set_name and (each.has_hooks or each.pod_group)}
    siblings = {each.volume_id for each in children if each.set_name in sets}
    for each in ours:
        siblings.update(each.server_volumes)
    return siblings
