"""Makes the default policy of a ClusterBackupBank a floor under the policies of a team. Pure functions.

The default policy leaves a PVC to a working policy of the team while that meets the cluster's objective in the
cluster's bank. Otherwise it backs up the PVC and the rest of its consistency group. When a PVC that it has left to a
team becomes overdue, it starts a run at once, because the next scheduled one may be a whole period away. After a suspension
of the namespace, the team's policies first have one objective to make a backup, with their hooks.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank.errors import format_names
from cinderbank.facts import Condition, VolumeFacts, VolumeId
from cinderbank.lineage import STAND_IN_TAG, StandIn
from cinderbank.policy.consistency_groups import GroupKind, complete_groups, names_in_groups, recovery_points
from cinderbank.policy.objective import Objective
from cinderbank.policy.restorable import RestorablePoints
from cinderbank.policy.schedule import RunDecision, with_run_begun
from cinderbank.policy.volume_selection import Floor, PolicyBackup, PolicyBackupState, newest_good_backups

TEAM_POLICIES_ON_TIME = "TeamPoliciesOnTime"
TEAM_POLICY_LATE = "TeamPolicyLate"
MAX_NAMES_SHOWN = 3


@dataclass(frozen=True, slots=True)
class TeamPolicy:
    """A valid policy of a team that is not suspended, and whose bank is ready."""

    name: str
    created_at: datetime
    volumes: Sequence[VolumeFacts]
    groups: Sequence[Sequence[VolumeId]]
    """The selected volumes, divided into those that need each other."""
    backups: Sequence[PolicyBackup]
    """Its backups in the cluster's bank."""
    uses_cluster_bank: bool
    is_one_group: bool
    """True if its volumes form a consistency group, as with hooks, even if it has only one."""


@dataclass(frozen=True, slots=True)
class DefaultPolicy:
    objective: Objective
    created_at: datetime
    pvcs: Mapping[VolumeId, str]
    """The names of the namespace's PVCs that it does not exclude."""
    backups: Sequence[PolicyBackup]
    restorable: RestorablePoints
    """What a restore from its bank gives the volumes, from the backups of all policies."""
    resumed_at: datetime | None = None
    """When the last suspension of the namespace ended."""


def decide_floor(
    default: DefaultPolicy, policies: Sequence[TeamPolicy], backups: Sequence[PolicyBackup], now: datetime
) -> Floor:
    """Decide which volumes the default policy takes over. `backups` are those that count, of all policies."""
    lapse_at = _postponed_after_resume(_lapse_times(default, policies, backups), default)
    on_time = {volume_id for volume_id, at in lapse_at.items() if now <= at}
    taken_over: set[VolumeId] = set()
    groups: dict[str, list[VolumeId]] = {}
    late_policies: dict[str, list[str]] = {}
    for policy in policies:
        for group in policy.groups:
            members = [each for each in group if each in default.pvcs]
            if late := [each for each in members if each not in on_time]:
                # A restore needs the whole group from one run, also the members that another policy has backed up.
                taken_over.update(members)
                if policy.is_one_group:
                    grouped = set[VolumeId]().union(*groups.values())
                    groups[policy.name] = [each for each in members if each not in grouped]
                if policy.uses_cluster_bank:  # any other may work well, and only writes elsewhere
                    late_policies.setdefault(policy.name, []).extend(default.pvcs[each] for each in late)
    own_names = {each.name for each in default.backups}
    overdue_at = dict(lapse_at)
    for volume_id, newest in newest_good_backups(backups).items():
        # The second case is a PVC whose policy was suspended or deleted since the default policy's last run.
        was_left_to_team = volume_id in lapse_at or newest.name not in own_names
        if was_left_to_team and volume_id in default.restorable:
            overdue_at[volume_id] = default.restorable[volume_id].protects_until(default.objective)
    return Floor(
        volumes=frozenset(taken_over),
        groups=groups,
        late_policies=late_policies,
        next_lapse_at=min((lapse_at[each] for each in on_time), default=None),
        overdue_at=_postponed_after_resume(overdue_at, default),
    )


def _postponed_after_resume(deadlines: dict[VolumeId, datetime], default: DefaultPolicy) -> dict[VolumeId, datetime]:
    """No policy could run during a suspension, so that time does not count against it."""
    if default.resumed_at is None:
        return deadlines
    earliest = default.objective.deadline(default.resumed_at)
    return {volume_id: max(at, earliest) for volume_id, at in deadlines.items()}


def _lapse_times(
    default: DefaultPolicy, policies: Sequence[TeamPolicy], backups: Sequence[PolicyBackup]
) -> dict[VolumeId, datetime]:
    """Return for each volume when the last of its policies misses the objective."""
    lapse_at: dict[VolumeId, datetime] = {}
    for policy in policies:
        if not policy.uses_cluster_bank:
            continue  # none of its backups will count, so there is nothing to wait for
        for volume_id, covered_at in _covered_times(policy, backups, default).items():
            if volume_id in default.pvcs:
                deadline = default.objective.deadline(covered_at)
                if point := default.restorable.get(volume_id):
                    # The group of another policy, or a manual set, can hold the volume back in a restore.
                    deadline = min(deadline, point.protects_until(default.objective))
                lapse_at[volume_id] = max(deadline, lapse_at.get(volume_id, deadline))
    return lapse_at


def _covered_times(
    policy: TeamPolicy, backups: Sequence[PolicyBackup], default: DefaultPolicy
) -> dict[VolumeId, datetime]:
    """Return for each volume of the policy the time from which the objective counts."""
    # Groups that overlap may have no run in common, although each is complete.
    complete = {each: backup for each, backup in _last_complete_runs(policy).items() if each in default.restorable}
    # A new policy has only the time that the PVC had left. So creating it again and again postpones no backup.
    inherited = newest_good_backups(each for each in backups if each.point_at <= policy.created_at)
    first_chance_at = min(policy.created_at, default.created_at)
    found: dict[VolumeId, datetime] = {}
    for volume in policy.volumes:
        times = [each[volume.id].point_at for each in (complete, inherited) if volume.id in each]
        found[volume.id] = max(times, default=max(first_chance_at, volume.created_at or first_chance_at))
    return found


def _last_complete_runs(policy: TeamPolicy) -> dict[VolumeId, PolicyBackup]:
    """Return each volume's newest backup whose consistency group is complete."""
    lineages = {each.id: each.id for each in policy.volumes}
    if not policy.is_one_group:
        return recovery_points(policy.backups, lineages)
    # A restore also misses a member that never had a backup, such as a PVC whose volume is gone from Cinder.
    restorable = names_in_groups(complete_groups(policy.backups, lineages), GroupKind.RESTORE)
    # Backups of version 0.4.0 or earlier do not record the size of their run.
    return recovery_points((it for it in policy.backups if it.name in restorable or not it.run_size), lineages)


def with_due_catch_up(
    decision: RunDecision,
    floor: Floor,
    selected: Iterable[VolumeId],
    children: Sequence[PolicyBackup],
    since: datetime,
    now: datetime,
) -> tuple[RunDecision, datetime | None]:
    """Start a run in the decision if a volume has become overdue since the last run, which has left it out. Otherwise
    also return when that will happen. A volume causes one such run, and `policy.retry` repeats it if it fails."""
    schedule_state = decision.schedule_state
    if schedule_state.run is not None or not floor.overdue_at:
        return decision, None
    last_run_at = schedule_state.last_run_at or since
    # A scheduled time at which the team's policies had all PVCs starts no run.
    last_chance_at = max(last_run_at, schedule_state.judged_until or last_run_at)
    tried = {it.volume_id for it in children if it.began_at >= last_chance_at or it.state is PolicyBackupState.WORKING}
    left_out = [each for each in selected if each in floor.overdue_at and each not in tried]
    times = [floor.overdue_at[each] for each in left_out]
    due_at = min((each for each in times if each > last_run_at), default=None)
    run_at = now.replace(microsecond=0)
    if due_at is None or due_at > run_at:
        return decision, due_at
    return with_run_begun(decision, run_at), None


def with_floor_groups(units: Sequence[Sequence[VolumeId]], floor: Floor) -> list[Sequence[VolumeId]]:
    """Return the selected volumes that are retried together, given their `units` without the floor."""
    selected = set[VolumeId]().union(*units)
    grouped = set[VolumeId]().union(*floor.groups.values())
    groups = [sorted(selected.intersection(members)) for members in floor.groups.values()]
    others = [[each for each in unit if each not in grouped] for unit in units]
    return [each for each in (*others, *groups) if each]


def stand_in_tags(floor: Floor, volume_id: VolumeId) -> dict[str, str]:
    """Return the tag that keeps a volume's backup in the consistency group of the team's policy, if it has one."""
    for policy, members in floor.groups.items():
        if volume_id in members:
            return {STAND_IN_TAG: StandIn(policy, len(members)).to_tag()}
    return {}


def team_policies_condition(floor: Floor) -> Condition | None:
    """Return the condition of a default policy that stands in for a late policy of the team, otherwise None."""
    if not floor.late_policies:
        return None
    late = []
    for name, pvcs in sorted(floor.late_policies.items()):
        late.append(f"{name} (for {format_names(sorted(pvcs), maximum=MAX_NAMES_SHOWN)})")
    message = (
        "the default policy stands in, without hooks, for policies that have no complete run within its objective:"
        f" {format_names(late, maximum=MAX_NAMES_SHOWN)}. Correct their failures or their schedule"
    )
    return Condition(TEAM_POLICIES_ON_TIME, "False", TEAM_POLICY_LATE, message)
