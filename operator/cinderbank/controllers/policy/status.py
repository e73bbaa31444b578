"""Builds the status of a VolumeBackupPolicy: its conditions, and its lists of volumes cut to a length that fits."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank import facts
from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED, SUSPENDED_IN_USE
from cinderbank.api.volume_backup_policy import (
    MAX_LISTED,
    MAX_RELEASED_VOLUMES,
    MAX_SELECTED_IDS,
    EarlierBackups,
    GoneVolume,
    PolicyVolume,
    RetentionPreviewEntry,
    RetentionStatus,
    RootDisksLeftOut,
    UnprotectedStatus,
    VolumeBackupPolicySpec,
    VolumeBackupPolicyStatus,
)
from cinderbank.controllers.context.clients import status_conditions
from cinderbank.controllers.policy.objects import VerifiedBackups
from cinderbank.controllers.policy.unsupported_fields import unsupported_fields_error
from cinderbank.errors import CinderbankError, InvalidSpec, format_names
from cinderbank.facts import Condition, VolumeFacts, VolumeId
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.summaries import is_late
from cinderbank.lineage import NOT_OWNER
from cinderbank.model import find_condition, truncate_text
from cinderbank.policy.adoption import OrphanedBackups
from cinderbank.policy.clock_jumps import is_in_future
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.floor import team_policies_condition
from cinderbank.policy.health import (
    backups_succeeded_condition,
    consistent_condition,
    coverage_problem,
    left_out_disks_problem,
    unreadable_condition,
)
from cinderbank.policy.retention import RetentionReason, RetentionVerdict
from cinderbank.policy.rpo import RpoVerdict, evaluate_rpo, rpo_start_time
from cinderbank.policy.schedule import ScheduleState
from cinderbank.policy.volume_selection import (
    MAX_SELECTED_PVCS,
    NOTHING_REMAINS,
    PolicyBackup,
    PolicyBackupState,
    Selection,
    newest_good_backups,
)
from cinderbank.runs.conditions import (
    error_conditions,
    ready_conditions,
    reconciling_conditions,
    retrying_conditions,
    stalled_conditions,
)
from cinderbank.text.time_format import format_time

# Conditions of a policy. No message has an age or the current time, or the status would be written again and again.
# | situation | Ready | Reconciling | Stalled | kstatus says |
# |---|---|---|---|---|
# | on schedule, suspended | True | False | False | Current |
# | a run is active | True | False | False | Current |
# | a backup failed once or is lost; hooks failed; a team's policy is late (the reason says so) | True | False | False | Current |
# | cloud, bank, Secret or PVCs cannot be read; a new policy has no bound PVC yet | False | True | False | InProgress |
# | invalid schedule or time zone; an unsupported field; a read-only bank; no or too many volumes selected; a volume lost, or attached in a suspended namespace; backups rejected, not started, Stalled or failing again | False | False | True | Failed |

NO_STATUS_TIMEOUT = timedelta(minutes=10)
FIRST_PVC_TIMEOUT = timedelta(minutes=5)
NOTHING_SELECTED = (
    "the selector matches no volume of the project; compare spec.selector with the output of `openstack"
    " volume list --long` or `openstack server list --long`, using the credentials of"
    " spec.template.spec.cloudCredentialsRef"
)
NOT_ONE_MOMENT = (
    "the volumes of the group are backed up from snapshots that are taken close together, not at one moment; add"
    " spec.template.spec.hooks that freeze the application (docs/hooks.md)"
)
TOO_MANY_PVCS = (
    f"more than {MAX_SELECTED_PVCS} PersistentVolumeClaims have the labels of spec.selector: only the"
    " first by name are used; select them by more labels, and create several policies"
)


def has_nothing_remaining(spec: VolumeBackupPolicySpec, selection: Selection) -> bool:
    return bool(spec.volumes.remaining_pvcs) and not (selection.volumes or selection.unseen)


def selection_conditions(spec: VolumeBackupPolicySpec, selection: Selection, left_out: int) -> tuple[Condition, ...]:
    """Return Ready, Reconciling and Stalled of a policy whose volumes could be listed."""
    count, absent = len(selection.volumes), selection.absent
    if selection.pvcs_truncated:
        return stalled_conditions("TooManyClaims", TOO_MANY_PVCS)
    if has_nothing_remaining(spec, selection):
        return ready_conditions(NOTHING_REMAINS, "the namespace has no Cinder PVC that needs this policy")
    if count == 0:
        lack = left_out_disks_problem(selection)
        return stalled_conditions("NothingSelected", lack[1] if lack else NOTHING_SELECTED)
    if count > spec.max_volumes:
        return stalled_conditions(
            "TooManyVolumes",
            f"{count} volumes are selected and spec.maxVolumes is {spec.max_volumes}: {count - spec.max_volumes} of"
            " them are not backed up (volumes with backups of this policy come first, then the first by id);"
            " increase spec.maxVolumes, narrow spec.selector, or create several policies",
        )
    parts = [f"{count} volumes are selected"]
    if absent:
        parts.append(f"not found in the project: {', '.join(absent[:5])}{', ...' if len(absent) > 5 else ''}")
    if diskless := [each.id for each in selection.servers if not each.volume_ids]:
        parts.append(f"{len(diskless)} selected servers have no volume and are not backed up, such as {diskless[0]}")
    if left_out:
        parts.append(f"skipped in the last run because an earlier backup is cleaning up or still running: {left_out}")
    if spec.suspend:
        return ready_conditions("Suspended", "; ".join((*parts, "the schedule is suspended")))
    return ready_conditions("OnSchedule", "; ".join(parts))


def root_disks_status(selection: Selection) -> RootDisksLeftOut | None:
    names = [truncate_text(each, 255) for each in selection.root_disks_left_out]
    return RootDisksLeftOut(count=len(names), servers=tuple(names[:MAX_LISTED])) if names else None


def rejection_condition(count: int, first: CinderbankError) -> Condition:
    """Return BackupsMade for a run in which the API server rejected backups. It stays until the next run ends."""
    message = (
        f"{count} VolumeBackups of the last run were rejected and not created; the first: {first.reason}:"
        f" {first.message[:500]}; correct this, then set a new spec.trigger to run again"
    )
    return Condition("BackupsMade", "False", first.reason, message)


def rpo_condition(verdict: RpoVerdict | None) -> Condition:
    if verdict is None:
        return Condition("RPOMet", "False", "NothingSelected", NOTHING_SELECTED)
    worst = f"{verdict.worst.id} ({verdict.worst.name[:100]})" if verdict.worst.name else verdict.worst.id
    point = _time_or_none(verdict.worst_point_at)
    if verdict.met:
        return Condition("RPOMet", "True", "YoungEnough", f"the oldest recovery point belongs to {worst}: {point}")
    return Condition(
        "RPOMet",
        "False",
        "TooOld",
        f"{verdict.late} volumes have no recent enough good backup (in a consistency group: of a complete run);"
        f" the oldest recovery point belongs to {worst}: {point}. `kubectl get vbk -l cinderbank.io/policy=NAME` shows"
        " the backups and their errors",
    )


def retention_condition(
    verdicts: Sequence[RetentionVerdict], *, dry_run: bool, unjudged: Sequence[PolicyBackup] = ()
) -> Condition:
    due = sum(1 for each in verdicts if not each.kept)
    deferred = sum(1 for each in verdicts if RetentionReason.DELETES_LIMITED in each.why)
    failing = {each.child.volume_id for each in verdicts if RetentionReason.NEWEST_FAILED in each.why}
    if dry_run:
        message = f"{due + deferred} VolumeBackups would be deleted; set spec.retention.dryRun to false to delete them"
        return Condition("RetentionApplied", "False", "DryRun", message)
    if deferred:
        message = f"{deferred} more VolumeBackups are to be deleted than spec.retention.maxDeletesPerRun allows; later runs delete them"
        return Condition("RetentionApplied", "False", "DeletesLimited", message)
    if failing:
        message = f"the last backup of {len(failing)} volumes failed, so their older ones are kept; correct the cause of the failure"
        return Condition("RetentionApplied", "False", "NewestFailed", message)
    if unjudged and not any(RetentionReason.NO_RULE in each.why for each in verdicts):
        message = (
            f"the retention rules are not applied to {len(unjudged)} VolumeBackups of volumes that are gone or not"
            f" selected, such as {min(each.name for each in unjudged)}; delete them, or set their spec.hold to keep"
            " them"
        )
        return Condition("RetentionApplied", "False", "VolumesNotSelected", message)
    return Condition(
        "RetentionApplied", "True", "Applied", "no VolumeBackup is due for deletion under the retention rules"
    )


def lost_backups_condition(names: Sequence[str]) -> Condition:
    message = (
        f"Completed, but missing from the bank or damaged: {', '.join(names[:5])}."
        " `cinderbank bank check BACKUP_ID --level full` shows what is lost, and clears the damage report if the"
        " backup is intact; delete the VolumeBackups whose data is lost"
    )
    return Condition("RetentionApplied", "False", "BackupLost", message)


def format_missed_runs(schedule_state: ScheduleState, count: int) -> str:
    last = schedule_state.last_missed_at
    until = "" if last is None else f", the last before or at {format_time(last)}"
    return f"{count} scheduled runs were missed{until}"


def format_clock_ahead(until: datetime) -> str:
    return (
        f"the schedule had been evaluated up to {_time_or_none(until)}, which is far in the future: the operator's clock"
        " was wrong, or is wrong now; the schedule is evaluated from now on again"
    )


def _time_or_none(at: datetime | None) -> str:
    return "none" if at is None else format_time(at)


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyState:
    """A policy and its backups at the start of a reconciliation."""

    key: Key
    raw: Raw
    before: VolumeBackupPolicyStatus
    children: Sequence[PolicyBackup]
    since: datetime
    """When the policy was created."""
    now: datetime
    rpo: timedelta | None
    suspended_site: str | None = None
    """The name of this site, if the namespace is suspended here."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidPolicy(PolicyState):
    spec: VolumeBackupPolicySpec
    project: ProjectKey
    bank_refusal: CinderbankError | None = None
    """Set if its bank is read-only. The policy then creates and deletes no backups, and does everything else."""

    def known_server_ids(self) -> frozenset[str]:
        """Return the servers that the selector names by ID, or of which the policy has a backup."""
        named = self.spec.volumes.servers.ids if self.spec.volumes.servers else ()
        return frozenset(each.server_id for each in self.children if each.server_id).union(named)


@dataclass(frozen=True, slots=True)
class OrphanSearch:
    """The search for a policy's orphans: its backups in the bank that have no VolumeBackup."""

    left: OrphanedBackups | None = None
    """The orphans; None until the bank has been searched."""
    is_reading: bool = False
    """True if the next reconciliation continues the search."""
    is_alone: bool = False
    """True if no other cluster can depend on the adopted backups."""
    adopted: int = 0
    error: CinderbankError | None = None


@dataclass(frozen=True, slots=True)
class PolicyResult:
    """What a reconciliation has done, for the status."""

    schedule_state: ScheduleState
    next_at: datetime
    left_out: int | None = None
    """Number of volumes that the run has skipped; None unless a run has just ended."""
    not_made: facts.Condition | None = None
    """The condition BackupsMade, if a run has just ended and could not create all its backups."""
    verdicts: tuple[RetentionVerdict, ...] | None = None
    """The decisions of retention; None if it did not run, because a run is active or the rules are invalid."""
    lost: Sequence[str] = ()
    """Names of Completed backups that are missing from the bank or damaged."""
    retention_error: CinderbankError | None = None
    more: bool = False
    """True if there is more to delete."""
    unprotected: Sequence[VolumeFacts] | None = None
    drilled: facts.Condition | None = None
    """The condition Drilled; None without spec.drill."""
    coverage: Coverage = field(default_factory=Coverage)
    repeat_at: datetime | None = None
    was_repeat: bool = False
    """True if the run that has just ended was a repeat."""
    orphans: OrphanSearch | None = None
    gone: Mapping[VolumeId, datetime] | None = None
    """Since when each volume with expiring backups is gone. None, like `orphans`, if retention stopped earlier."""
    not_owned: Mapping[str, str] = field(default_factory=dict)
    """Why backups that no rule keeps must not be deleted by this namespace, by name."""


def build_status(
    state: ValidPolicy, outcome: PolicyResult, selection: Selection, verified_backups: VerifiedBackups | None = None
) -> tuple[VolumeBackupPolicyStatus, datetime | None]:
    """Return the status, and when RPOMet becomes False without a new backup."""
    verified_backups = verified_backups or VerifiedBackups(state.children, newest_good_backups(state.children))
    before, newest = state.before, newest_good_backups(verified_backups.children)
    volumes, coverage = selection.volumes, outcome.coverage
    conditions = _health_conditions(state, outcome, selection, verified_backups)
    unseen = (VolumeFacts(id=volume_id, name=pvc, status="", size_gib=0) for volume_id, pvc in selection.unseen.items())
    required = [*volumes, *coverage.lost, *unseen] if volumes else []
    met, rpo_due_at = (
        (None, None)
        if has_nothing_remaining(state.spec, selection)
        else _evaluate_rpo(state, required, verified_backups)
    )
    conditions += filter(None, (met, _evaluate_retention(state, outcome), outcome.drilled))
    ends = [before.last_success_time, *(child.ended_at for child in newest.values())]
    last_success_at = max((each for each in ends if each and not is_in_future(each, state.now)), default=None)
    status = before.model_copy(
        update={
            "observed_generation": state.raw["metadata"].get("generation", 0),
            "conditions": status_conditions(state.raw, conditions, state.now),
            "next_run_time": outcome.next_at,
            "next_repeat_time": outcome.repeat_at,
            "last_success_time": last_success_at,
            "volumes_selected": len(volumes),
            "volumes_covered": sum(volume.id in newest for volume in volumes),
            "volumes": _list_worst_first(volumes, newest),
            "selected_volume_ids": _list_ids(volumes) if len(volumes) > MAX_LISTED else None,
            "late_volume_ids": _late_volume_ids(state, required, verified_backups.points),
            "oldest_recovery_point": _oldest_point(state, required, verified_backups.points),
            "lost_volumes": _list_worst_first(coverage.lost, newest) or None,
            "released_volume_ids": tuple(sorted(coverage.released)[:MAX_RELEASED_VOLUMES]) or None,
            "observed_selector": state.spec.volumes.digest(),
            "root_disks_left_out": root_disks_status(selection),
            "verify": None,
            "retention": _retention_status(state, outcome),
            **_history_fields(outcome),
            "unprotected": _unprotected_status(outcome.unprotected),
        }
    )
    return status.remembering(outcome.schedule_state), rpo_due_at


def _history_fields(outcome: PolicyResult) -> dict[str, object]:
    fields: dict[str, object] = {}
    if outcome.gone is not None:
        gone = (GoneVolume(volume_id=each, since_time=at) for each, at in sorted(outcome.gone.items()))
        fields["gone_volumes"] = tuple(gone) or None
    if outcome.orphans is not None and (orphans := outcome.orphans.left) is not None:
        times = [each.point_at.replace(microsecond=0) for each in orphans.ours]
        earlier = EarlierBackups(
            count=len(orphans.ours),
            volumes=len({each.volume_id for each in orphans.ours}),
            oldest_time=min(times, default=None),
            newest_time=max(times, default=None),
            unproven=orphans.unproven,
        )
        fields["earlier_backups"] = earlier if orphans.ours or orphans.unproven else None
    return fields


def _awaits_first_pvc(state: ValidPolicy, selection: Selection) -> bool:
    """Return True for a policy that may have been applied together with its PVCs, which take a while to be bound."""
    if state.spec.volumes.persistent_volume_claims is None or selection.volumes or selection.pvcs_truncated:
        return False
    return state.now - state.since < FIRST_PVC_TIMEOUT and not has_nothing_remaining(state.spec, selection)


def _baseline_conditions(state: ValidPolicy, selection: Selection, left_out: int) -> tuple[Condition, ...]:
    if _awaits_first_pvc(state, selection):
        # Flux fails the whole sync as soon as one object is Stalled, and tries again only after its interval.
        return reconciling_conditions("NothingSelected", "no bound Cinder PVC has the labels of spec.selector yet")
    return selection_conditions(state.spec, selection, left_out)


def _unmet_request(spec: VolumeBackupPolicySpec) -> InvalidSpec | None:
    """Return what the spec asks for in vain. The policy still makes its backups."""
    if error := unsupported_fields_error(spec):
        return error
    group = spec.group
    if group is not None and group.consistency != "Preferred" and not spec.template.spec.hooks:
        message = f"spec.group.consistency is {group.consistency}, but {NOT_ONE_MOMENT}"
        return InvalidSpec(message, reason="NotOneMoment")
    return None


def _spec_problem(spec: VolumeBackupPolicySpec, selection: Selection) -> tuple[str, str] | None:
    """Return reason and message if the backups are made, but the spec needs a correction or a choice."""
    if unmet := _unmet_request(spec):
        return unmet.reason, unmet.message
    return left_out_disks_problem(selection)


def _health_conditions(
    state: ValidPolicy, outcome: PolicyResult, selection: Selection, verified: VerifiedBackups
) -> list[Condition]:
    """Return Ready, Reconciling and Stalled, by the worst finding, and the conditions about the last backups."""
    ids = {each.id for each in selection.volumes}
    succeeded, needs_person = backups_succeeded_condition(verified.children, ids, outcome.repeat_at)
    consistent = consistent_condition(verified.children, ids) if state.spec.template.spec.hooks else None
    others = [each for each in (succeeded, team_policies_condition(selection.floor), consistent) if each is not None]
    rejection, group = outcome.not_made, state.spec.group
    if outcome.left_out is None or outcome.was_repeat:
        rejection = rejection or _previous_condition(state.before, "BackupsMade")
    stuck = [c.name for c in state.children if c.no_status_since and state.now - c.no_status_since > NO_STATUS_TIMEOUT]
    readiness: tuple[Condition, ...]
    baseline = _baseline_conditions(state, selection, outcome.left_out or 0)
    if rejection is not None and ids:
        readiness = (*stalled_conditions(rejection.reason, rejection.message), rejection)
    elif stuck:
        message = f"the status of {len(stuck)} VolumeBackups was never written; see the Events of {min(stuck)}"
        readiness = stalled_conditions("BackupsNotStarted", message)
    elif not selection.pvcs_truncated and (gap := coverage_problem(selection, outcome.coverage)):
        readiness = stalled_conditions(*gap)
    elif baseline[0].status != "True":
        readiness = baseline
    elif verified.error is not None:
        readiness = error_conditions(verified.error)
    elif needs_person:
        readiness = stalled_conditions(succeeded.reason, succeeded.message)
    elif unmet := _spec_problem(state.spec, selection):
        readiness = stalled_conditions(*unmet)
    elif bad := [each for each in others if each.status == "False"]:
        readiness = ready_conditions(bad[0].reason, f"{bad[0].message}. {baseline[0].message}")
    else:
        readiness = baseline
    readiness = readiness if state.bank_refusal is None else error_conditions(state.bank_refusal)
    if group is None:
        return [*readiness, *others]
    moment = replace(others[-1], type="OneMoment")
    if not state.spec.template.spec.hooks:
        moment = Condition("OneMoment", "False", "NotOneMoment", NOT_ONE_MOMENT)
    return [*readiness, *others, moment]


def _evaluate_rpo(
    state: PolicyState, volumes: Sequence[VolumeFacts], verified: VerifiedBackups
) -> tuple[Condition | None, datetime | None]:
    """Return RPOMet, which is True only if each volume can be restored, and when it becomes False."""
    if state.rpo is None:
        return None, None
    verdict = evaluate_rpo(state.rpo, volumes, verified.points, state.now, state.since)
    if verdict is None or not verdict.met:
        return rpo_condition(verdict), None if verdict is None else verdict.next_late_at
    condition, no_backup = rpo_condition(verdict), {each.id for each in volumes} - verified.points.keys()
    unused = [each for each in verified.children if each.volume_id in no_backup]
    lost = sorted(each.name for each in unused if each.state is PolicyBackupState.LOST)
    unreadable = [each for each in unused if each.state is PolicyBackupState.UNREADABLE]
    if (lost or unreadable) and verified.error is not None:
        condition = Condition("RPOMet", "False", verified.error.reason, verified.error.message)
    elif unreadable:
        condition = unreadable_condition("RPOMet", unreadable)
    elif lost:
        condition = Condition("RPOMet", "False", "BackupLost", lost_backups_condition(lost).message)
    elif no_backup:
        message = (
            f"{len(no_backup)} of {len(volumes)} volumes wait for their first complete backup, such as {min(no_backup)}"
        )
        condition = Condition("RPOMet", "Unknown", "NoBackupYet", message)
    elif not verified.is_proven:
        condition = Condition("RPOMet", "Unknown", "NotConfirmed", "the bank has not confirmed the newest backups yet")
    return condition, verdict.next_late_at


def _oldest_point(
    state: PolicyState, volumes: Sequence[VolumeFacts], points: Mapping[VolumeId, PolicyBackup]
) -> datetime | None:
    return min((rpo_start_time(each, points.get(each.id), state.since) for each in volumes), default=None)


def _late_volume_ids(
    state: PolicyState, volumes: Sequence[VolumeFacts], points: Mapping[VolumeId, PolicyBackup]
) -> tuple[str, ...] | None:
    if state.rpo is None:
        return None
    late = [it for it in volumes if state.now - rpo_start_time(it, points.get(it.id), state.since) > state.rpo]
    return _list_ids(late) or None


def _list_ids(volumes: Sequence[VolumeFacts]) -> tuple[str, ...]:
    return tuple(sorted(each.id for each in volumes)[:MAX_SELECTED_IDS])


def last_known_volumes(about: PolicyState) -> list[VolumeFacts]:
    """Return the volumes in the status and, if that list is truncated, those of the last run. Used in an outage."""
    before = about.before
    found = {
        each.volume_id: VolumeFacts(
            id=VolumeId(each.volume_id), name=each.name or "", status="", size_gib=0, created_at=each.created_time
        )
        for each in (*before.volumes, *(before.lost_volumes or ()))
    }
    if before.volumes_selected > len(before.volumes):
        for child in about.children:
            if child.run_at == before.last_run_at:
                found.setdefault(child.volume_id, VolumeFacts(id=child.volume_id, name="", status="", size_gib=0))
    return list(found.values())


def blocked_status(
    about: PolicyState, error: CinderbankError, *, needs_user: bool, verified_backups: VerifiedBackups | None = None
) -> tuple[VolumeBackupPolicyStatus, datetime | None]:
    """Return the status of a policy that cannot work now, and when RPOMet becomes False without a new backup. RPOMet
    matters most in an outage, so it uses the last known volumes. RetentionApplied may be stale, and is left out."""
    before, volumes = about.before, last_known_volumes(about)
    verified_backups = verified_backups or VerifiedBackups(about.children, newest_good_backups(about.children))
    conditions = [*(stalled_conditions(error.reason, error.message) if needs_user else retrying_conditions(error))]
    if about.suspended_site:
        return _with_suspension(before, about, conditions), None
    # An outage of the cloud does not change these.
    kept = (_previous_condition(before, type_) for type_ in ("BackupsMade", "Drilled"))
    met, rpo_due_at = _evaluate_rpo(about, volumes, verified_backups) if volumes else _rpo_without_volumes(about)
    conditions += filter(None, (*kept, met))
    changes = {
        "observed_generation": about.raw["metadata"].get("generation", 0),
        "conditions": status_conditions(about.raw, conditions, about.now),
        "late_volume_ids": _late_volume_ids(about, volumes, verified_backups.points),
        "oldest_recovery_point": _oldest_point(about, volumes, verified_backups.points),
    }
    return before.model_copy(update=changes), rpo_due_at


def suspended_status(
    status: VolumeBackupPolicyStatus, state: PolicyState, attached: Sequence[str]
) -> VolumeBackupPolicyStatus:
    """Return `status` as that of a policy whose namespace is suspended. `attached` names the volumes in use."""
    if not attached:
        return _with_suspension(status, state, ready_conditions(NAMESPACE_SUSPENDED, _describe_suspension(state)))
    message = f"{_describe_suspension(state)}, but these volumes are attached: {format_names(attached, maximum=5)}"
    return _with_suspension(status, state, stalled_conditions(SUSPENDED_IN_USE, message))


def _with_suspension(
    status: VolumeBackupPolicyStatus, state: PolicyState, readiness: Sequence[Condition]
) -> VolumeBackupPolicyStatus:
    """Leave out the conditions about the last run and the age of its backups, which no later run could clear."""
    message = _describe_suspension(state)
    conditions = [*readiness, Condition(SUSPENDED, "True", NAMESPACE_SUSPENDED, message)]
    if state.rpo is not None:
        conditions.append(Condition("RPOMet", "Unknown", NAMESPACE_SUSPENDED, message))
    changes = {
        "observed_generation": state.raw["metadata"].get("generation", 0),
        "conditions": status_conditions(state.raw, conditions, state.now),
        "next_run_time": None,
        "next_repeat_time": None,
        "late_volume_ids": None,
        "gone_volumes": None,  # the time of a suspension must not count towards the expiry of their backups
    }
    return status.model_copy(update=changes)


def _describe_suspension(state: PolicyState) -> str:
    return f"the scheduled backups of namespace {state.key.namespace} are suspended at site {state.suspended_site}"


def failed_status(raw: Raw, error: CinderbankError, now: datetime) -> Raw:
    """Return the status of a policy whose reconciliation has raised `error`. Only the conditions change, as the other
    fields may have caused the error. No earlier condition stays True."""
    before = VolumeBackupPolicyStatus.readable(raw.get("status"))
    conditions = {each.type: each for each in error_conditions(error)}
    message = "the reconciliation of the policy fails; the Ready condition explains why"
    for each in before.conditions or ():
        unknown = Condition(each.type, "Unknown", "NotConfirmed", message)
        conditions.setdefault(each.type, each.to(Condition) if each.status == "False" else unknown)
    if "RPOMet" in conditions and conditions["RPOMet"].status != "False" and is_late(raw, now):
        conditions["RPOMet"] = Condition("RPOMet", "False", "TooOld", f"no recent backup is known: {message}")
    return {
        **(raw.get("status") or {}),
        "observedGeneration": raw["metadata"].get("generation", 0),
        "conditions": [each.dump() for each in status_conditions(raw, conditions.values(), now)],
    }


def _rpo_without_volumes(state: PolicyState) -> tuple[facts.Condition | None, datetime | None]:
    if state.rpo is None:
        return None, None
    if (previous := _previous_condition(state.before, "RPOMet")) is not None and previous.status == "False":
        return previous, None
    if state.now - state.since > state.rpo:
        message = "the volumes could not be listed since the policy was created; the Ready condition explains why"
        return Condition("RPOMet", "False", "TooOld", message), None
    return None, state.since + state.rpo


def _evaluate_retention(state: ValidPolicy, outcome: PolicyResult) -> Condition | None:
    """Return RetentionApplied. While a run is active it stays as it was, and so does status.retention."""
    dry_run, error = state.spec.retention.dry_run, outcome.retention_error
    if error is not None:
        return Condition("RetentionApplied", "False", error.reason, error.message)
    if outcome.lost and not dry_run:
        return lost_backups_condition(outcome.lost)
    if outcome.not_owned:
        return _not_owner_condition(outcome.not_owned, state)
    if outcome.verdicts is None:
        return _previous_condition(state.before, "RetentionApplied")
    judged = {each.child.volume_id for each in outcome.verdicts}.union(outcome.coverage.lineages, outcome.gone or ())
    others = (each for each in state.children if each.volume_id not in judged)
    unjudged = [each for each in others if each.state is PolicyBackupState.GOOD and not each.hold]
    applied = retention_condition(outcome.verdicts, dry_run=dry_run, unjudged=unjudged)
    return _with_orphans(applied, state, outcome) if applied.status == "True" else applied


def _retention_status(state: ValidPolicy, outcome: PolicyResult) -> RetentionStatus:
    if outcome.verdicts is None:
        return state.before.retention or RetentionStatus(kept=0, to_delete=0)
    kept = sum(1 for each in outcome.verdicts if each.kept)
    return RetentionStatus(
        kept=kept,
        to_delete=len(outcome.verdicts) - kept,
        preview=tuple(_preview_entry(each) for each in outcome.verdicts[:MAX_LISTED]),
    )


def _not_owner_condition(refusals: Mapping[str, str], state: ValidPolicy) -> Condition:
    name = max(refusals)
    message = f"{len(refusals)} backups stay although no retention rule keeps them, such as {name}: {refusals[name]}"
    if state.spec.retention.adopt != "Prune":
        message += ". If this namespace replaces their owner, set spec.retention.adopt to Prune"
    return Condition("RetentionApplied", "False", NOT_OWNER, message)


def _with_orphans(applied: Condition, state: ValidPolicy, outcome: PolicyResult) -> Condition:
    """Return the True condition `applied`, or another if retention may not reach all earlier backups in the bank."""
    search, adopt = outcome.orphans, state.spec.retention.adopt
    verdicts = outcome.verdicts or ()
    if search is None or not state.spec.retention.has_rules:
        return applied
    if search.error is not None:
        return Condition(applied.type, "False", search.error.reason, search.error.message)
    if search.left is None:
        return Condition(applied.type, "Unknown", "SearchingBank", "searching the bank for earlier backups")
    if count := len(search.left.ours):
        message = (
            f"{count} backups of this policy in the bank have no VolumeBackup, so the retention rules do not apply to"
            " them; "
        )
        if adopt is None:
            message += "spec.retention.adopt creates VolumeBackups for them"
        elif search.adopted:
            message += "they are being adopted"
        else:
            message += "other VolumeBackups have their names. `cinderbank bank delete` deletes a backup"
        return Condition(applied.type, "False", "EarlierBackups", message)
    if count := sum(RetentionReason.ADOPTED in each.why for each in verdicts):
        until = "their previous owner has missed a scheduled run"
        if adopt != "Prune":
            until = "spec.retention.adopt is Prune; before that, set spec.hold on those that were held"
        return Condition(applied.type, "False", "AdoptedKept", f"{count} adopted backups are kept until {until}")
    if count := search.left.unproven:
        message = (
            f"{count} backups in the bank may belong to this policy, but do not record it, so they stay; `cinderbank"
            " bank list` lists them, and `cinderbank bank delete` deletes one"
        )
        return Condition(applied.type, "False", "EarlierBackups", message)
    return applied


def _previous_condition(before: VolumeBackupPolicyStatus, type_: str) -> facts.Condition | None:
    found = find_condition(before.conditions, type_)
    return None if found is None else found.to(facts.Condition)


def _preview_entry(verdict: RetentionVerdict) -> RetentionPreviewEntry:
    child, reasons = verdict.child, tuple(map(str, verdict.why))
    return RetentionPreviewEntry(name=child.name, recovery_point=child.point_at, kept=verdict.kept, why=reasons)


def _list_worst_first(volumes: Sequence[VolumeFacts], newest: dict[VolumeId, PolicyBackup]) -> tuple[PolicyVolume, ...]:
    points = {volume.id: newest[volume.id].point_at for volume in volumes if volume.id in newest}
    no_backup = sorted((each for each in volumes if each.id not in points), key=lambda each: each.id)
    others = sorted((each for each in volumes if each.id in points), key=lambda each: (points[each.id], each.id))
    return tuple(_volume_entry(volume, points.get(volume.id)) for volume in [*no_backup, *others][:MAX_LISTED])


def _volume_entry(volume: VolumeFacts, point_at: datetime | None) -> PolicyVolume:
    name = truncate_text(volume.name, 255) or None
    created_at = volume.created_at if point_at is None else None
    return PolicyVolume(volume_id=volume.id, name=name, recovery_point=point_at, created_time=created_at)


def _unprotected_status(found: Sequence[VolumeFacts] | None) -> UnprotectedStatus | None:
    if found is None:
        return None
    listed = sorted(found, key=lambda volume: volume.id)[:MAX_LISTED]
    return UnprotectedStatus(count=len(found), volumes=tuple(_volume_entry(each, None) for each in listed))
