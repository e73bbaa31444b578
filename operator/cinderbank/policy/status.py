"""Builds the status of a VolumeBackupPolicy: its conditions, and its lists of volumes cut to a length that fits."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank import facts
from cinderbank.errors import CinderbankError
from cinderbank.facts import Condition, VolumeFacts, VolumeId
from cinderbank.kube.context import merged
from cinderbank.kube.inventory import Key, Project, Raw
from cinderbank.policy.api import (
    MAX_LISTED,
    Judgement,
    PolicyVolume,
    RetentionStatus,
    Unprotected,
    VolumeBackupPolicySpec,
    VolumeBackupPolicyStatus,
)
from cinderbank.policy.retention import RpoVerdict, Verdict, Why, judge_rpo
from cinderbank.policy.schedule import RunMemory
from cinderbank.policy.selection import MOST_CLAIMS, Child, Selection, newest_good
from cinderbank.runs.conditions import ready, retrying, stalled
from cinderbank.runs.model import clipped, condition_of

# Conditions of a policy, for users, kubectl, Argo CD and Flux.
#
# No message contains an age or the current time, or the status would be written again and again.
#
# | situation | Ready | Reconciling | Stalled | kstatus says |
# |---|---|---|---|---|
# | on schedule, suspended | True | False | False | Current |
# | a run is active | True | False | False | Current |
# | cloud, Secret or claims cannot be read | False | True | False | InProgress |
# | invalid schedule or time zone; no or too many volumes selected; backups rejected or not started | False | False | True | Failed |

NO_STATUS_LIMIT = timedelta(minutes=10)
NOTHING_SELECTED = (
    "the selector matches no volume of the project; compare spec.selector with the output of `openstack"
    " volume list --long` or `openstack server list --long`, using the credentials of"
    " spec.template.spec.cloudCredentialsRef"
)


TOO_MANY_CLAIMS = (
    f"more than {MOST_CLAIMS} PersistentVolumeClaims have the labels of spec.selector: only the"
    " first by name are used; select them by more labels, and create several policies"
)


def volumes_selected(spec: VolumeBackupPolicySpec, selection: Selection, left_out: int) -> tuple[Condition, ...]:
    """Returns Ready, Reconciling and Stalled of a policy whose volumes could be listed."""
    count, absent = len(selection.volumes), selection.absent
    if selection.claims_cut:
        return stalled("TooManyClaims", TOO_MANY_CLAIMS)
    if count == 0:
        return stalled("NothingSelected", NOTHING_SELECTED)
    if count > spec.max_volumes:
        return stalled(
            "TooManyVolumes",
            f"{count} volumes are selected and spec.maxVolumes is {spec.max_volumes}: {count - spec.max_volumes} of"
            " them are not backed up (volumes with backups of this policy come first, then the first by id);"
            " increase spec.maxVolumes, narrow spec.selector, or create several policies",
        )
    parts = [f"{count} volumes are selected"]
    if absent:
        parts.append(f"not found in the project: {', '.join(absent[:5])}{', ...' if len(absent) > 5 else ''}")
    if bare := [each.id for each in selection.servers if not each.volume_ids]:
        parts.append(f"{len(bare)} selected servers have no volume and are not backed up, such as {bare[0]}")
    if left_out:
        parts.append(f"skipped in the last run because an earlier backup is still running: {left_out}")
    if spec.suspend:
        return ready("Suspended", "; ".join((*parts, "the schedule is suspended")))
    return ready("OnSchedule", "; ".join(parts))


def backups_refused(count: int, first: CinderbankError) -> Condition:
    """Returns the condition BackupsMade for a run in which the API server rejected backups. It stays until the next run
    ends."""
    message = (
        f"{count} VolumeBackups of the last run were rejected and not created; the first: {first.reason}:"
        f" {first.message[:500]}; correct this, then set a new spec.trigger to run again"
    )
    return Condition("BackupsMade", "False", first.reason, message)


def rpo_met(verdict: RpoVerdict | None) -> Condition:
    if verdict is None:
        return Condition("RPOMet", "False", "NothingSelected", NOTHING_SELECTED)
    worst = f"{verdict.worst.id} ({verdict.worst.name[:100]})" if verdict.worst.name else ""
    worst = worst or verdict.worst.id
    point = _time(verdict.worst_point_at)
    if verdict.met:
        return Condition("RPOMet", "True", "YoungEnough", f"the oldest recovery point is of {worst}: {point}")
    return Condition(
        "RPOMet",
        "False",
        "TooOld",
        f"{verdict.late} volumes have no recent enough good backup; the oldest recovery point is of {worst}: {point}."
        " `kubectl get vbk -l cinderbank.io/policy=NAME` shows the backups and their errors",
    )


def retention_applied(verdicts: Sequence[Verdict], *, dry_run: bool) -> Condition:
    going = sum(1 for each in verdicts if not each.kept)
    later = sum(1 for each in verdicts if Why.DELETES_LIMITED in each.why)
    broken = {each.child.volume_id for each in verdicts if Why.NEWEST_FAILED in each.why}
    if dry_run:
        message = f"{going + later} VolumeBackups would be deleted; set spec.retention.dryRun to false to delete them"
        return Condition("RetentionApplied", "False", "DryRun", message)
    if later:
        message = f"{later} more VolumeBackups are to be deleted than spec.retention.maxDeletesPerRun allows; later runs delete them"
        return Condition("RetentionApplied", "False", "DeletesLimited", message)
    if broken:
        message = f"the last backup of {len(broken)} volumes failed, so their older ones are kept; correct the cause of the failure"
        return Condition("RetentionApplied", "False", "NewestFailed", message)
    return Condition("RetentionApplied", "True", "Applied", "no backup is left that the rules do not keep")


def backups_lost(names: Sequence[str]) -> Condition:
    message = (
        f"Completed, but missing from the bank or damaged there: {', '.join(names[:5])}."
        " `cinderbank bank check BACKUP_ID --level full` shows what is lost, and withdraws the report of damage"
        " if the backup is intact; delete the VolumeBackups whose data is lost"
    )
    return Condition("RetentionApplied", "False", "BackupLost", message)


def runs_missed(memory: RunMemory, count: int) -> str:
    last = memory.last_missed_at
    until = "" if last is None else f", the last before or at {_time(last)}"
    return f"{count} scheduled runs were missed{until}"


def clock_was_ahead(until: datetime) -> str:
    return (
        f"the schedule had been evaluated up to {_time(until)}, which is far in the future: the operator's clock"
        " was wrong, or is wrong now; the schedule is evaluated from now on again"
    )


def _time(at: datetime | None) -> str:
    return "none" if at is None else at.strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass(frozen=True, slots=True)
class PolicyState:
    """A policy and its backups at the start of a tick."""

    key: Key
    raw: Raw
    before: VolumeBackupPolicyStatus
    children: Sequence[Child]
    since: datetime
    """When the policy was created."""
    now: datetime
    rpo: timedelta | None


@dataclass(frozen=True, slots=True)
class Tick(PolicyState):
    """A policy whose spec is valid."""

    spec: VolumeBackupPolicySpec
    project: Project


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a tick has done, for the status."""

    memory: RunMemory
    next_at: datetime
    left_out: int | None = None
    """Number of volumes that a run which ended at this tick has skipped; None if no run has ended."""
    not_made: facts.Condition | None = None
    """The condition BackupsMade, if a run ended at this tick and could not create all its backups."""
    verdicts: tuple[Verdict, ...] | None = None
    """The decisions of retention; None if it did not run, because a run is active or the rules are invalid."""
    lost: Sequence[str] = ()
    """Names of Completed backups that the bank does not have, or has damaged."""
    retention_error: CinderbankError | None = None
    more: bool = False
    """True if there is more to delete."""
    unprotected: Sequence[VolumeFacts] | None = None
    drilled: facts.Condition | None = None
    """The condition Drilled; None without spec.drill."""


def build_status(
    tick: Tick, outcome: Outcome, selection: Selection
) -> tuple[VolumeBackupPolicyStatus, datetime | None]:
    """Returns the status, and when RPOMet turns False without a new backup."""
    before, newest = tick.before, newest_good(tick.children)
    volumes = selection.volumes
    conditions = list(volumes_selected(tick.spec, selection, outcome.left_out or 0))
    silent = [c.name for c in tick.children if c.no_status_since and tick.now - c.no_status_since > NO_STATUS_LIMIT]
    if silent:
        message = f"the status of {len(silent)} VolumeBackups was never written; see the Events of {min(silent)}"
        conditions = [*stalled("BackupsNotStarted", message)]
    not_made = outcome.not_made if outcome.left_out is not None else _previous(before, "BackupsMade")
    if not_made is not None and volumes:
        conditions = [*stalled(not_made.reason, not_made.message), not_made]
    turns_at = None
    if tick.rpo is not None:
        verdict = judge_rpo(tick.rpo, volumes, newest, tick.now, tick.since)
        turns_at = None if verdict is None else verdict.turns_at
        conditions.append(rpo_met(verdict))
    retention = _retention(tick, outcome, conditions)
    if outcome.drilled is not None:
        conditions.append(outcome.drilled)
    ends = [before.last_success_time, *(child.ended_at for child in newest.values())]
    status = before.model_copy(
        update={
            "observed_generation": tick.raw["metadata"].get("generation", 0),
            "conditions": merged(tick.raw, conditions, tick.now),
            "next_run_time": outcome.next_at,
            "last_success_time": max((each for each in ends if each is not None), default=None),
            "volumes_selected": len(volumes),
            "volumes_covered": sum(volume.id in newest for volume in volumes),
            "volumes": _worst_first(volumes, newest),
            "retention": retention,
            "unprotected": _unprotected(outcome.unprotected),
        }
    )
    return status.remembering(outcome.memory), turns_at


def blocked_status(
    about: PolicyState, error: CinderbankError, *, human: bool
) -> tuple[VolumeBackupPolicyStatus, datetime | None]:
    """Returns the status of a policy that cannot work now, and when RPOMet turns False without a new backup.
    RetentionApplied is left out, as it may no longer be true. RPOMet is judged by what is known, as it matters most
    during an outage."""
    before = about.before
    conditions = [*(stalled(error.reason, error.message) if human else retrying(error))]
    # An outage of the cloud does not change these.
    for type_ in ("BackupsMade", "Drilled"):
        if (previous := _previous(before, type_)) is not None:
            conditions.append(previous)
    met, turns_at = _rpo_when_blocked(about)
    if met is not None:
        conditions.append(met)
    changes = {
        "observed_generation": about.raw["metadata"].get("generation", 0),
        "conditions": merged(about.raw, conditions, about.now),
    }
    return before.model_copy(update=changes), turns_at


def _rpo_when_blocked(about: PolicyState) -> tuple[facts.Condition | None, datetime | None]:
    """Judges RPOMet by the volumes in the status, which are those with the oldest recovery points, and by their current
    backups."""
    if about.rpo is None:
        return None, None
    known = [
        VolumeFacts(VolumeId(each.volume_id), each.name or "", "", 0, created_at=each.created_time)
        for each in about.before.volumes
    ]
    verdict = judge_rpo(about.rpo, known, newest_good(about.children), about.now, about.since)
    if verdict is not None:
        return rpo_met(verdict), verdict.turns_at
    if (previous := _previous(about.before, "RPOMet")) is not None:
        return previous, None
    if about.now - about.since > about.rpo:
        message = "the volumes could not be listed since the policy was created; condition Ready says why"
        return Condition("RPOMet", "False", "TooOld", message), None
    return None, about.since + about.rpo


def _retention(tick: Tick, outcome: Outcome, conditions: list[facts.Condition]) -> RetentionStatus | None:
    """Returns the retention status and adds the condition RetentionApplied. While a run is active both stay as they
    were."""
    if outcome.retention_error is not None:
        error = outcome.retention_error
        conditions.append(Condition("RetentionApplied", "False", error.reason, error.message))
    elif outcome.lost and not tick.spec.retention.dry_run:
        conditions.append(backups_lost(outcome.lost))
    elif outcome.verdicts is not None:
        dry_run = tick.spec.retention.dry_run
        conditions.append(retention_applied(outcome.verdicts, dry_run=dry_run))
    elif (previous := _previous(tick.before, "RetentionApplied")) is not None:
        conditions.append(previous)
    if outcome.verdicts is None:
        return tick.before.retention or RetentionStatus(kept=0, to_delete=0)
    kept = sum(1 for each in outcome.verdicts if each.kept)
    return RetentionStatus(
        kept=kept,
        to_delete=len(outcome.verdicts) - kept,
        preview=tuple(_judgement(each) for each in outcome.verdicts[:MAX_LISTED]),
    )


def _previous(before: VolumeBackupPolicyStatus, type_: str) -> facts.Condition | None:
    found = condition_of(before.conditions, type_)
    return None if found is None else found.to(facts.Condition)


def _judgement(verdict: Verdict) -> Judgement:
    child, why = verdict.child, tuple(map(str, verdict.why))
    return Judgement(name=child.name, recovery_point=child.point_at, kept=verdict.kept, why=why)


def _worst_first(volumes: Sequence[VolumeFacts], newest: dict[VolumeId, Child]) -> tuple[PolicyVolume, ...]:
    points = {volume.id: newest[volume.id].point_at for volume in volumes if volume.id in newest}
    without = sorted((each for each in volumes if each.id not in points), key=lambda each: each.id)
    others = sorted((each for each in volumes if each.id in points), key=lambda each: (points[each.id], each.id))
    return tuple(_volume(volume, points.get(volume.id)) for volume in [*without, *others][:MAX_LISTED])


def _volume(volume: VolumeFacts, point_at: datetime | None) -> PolicyVolume:
    name = clipped(volume.name, 255) or None
    created_at = volume.created_at if point_at is None else None
    return PolicyVolume(volume_id=volume.id, name=name, recovery_point=point_at, created_time=created_at)


def _unprotected(found: Sequence[VolumeFacts] | None) -> Unprotected | None:
    if found is None:
        return None
    listed = sorted(found, key=lambda volume: volume.id)[:MAX_LISTED]
    return Unprotected(count=len(found), volumes=tuple(_volume(each, None) for each in listed))
