"""Summarizes our custom resources for the inventory. Pure functions. Anybody may have written their fields, so an
unexpected value is ignored and never an error."""

import math
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache
from typing import Any

from cinderbank import lineage
from cinderbank.api.backup_bank import BackupBankSpec, is_read_only
from cinderbank.api.bank_status import COPIED, SYNC_ANNOTATION
from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL
from cinderbank.api.run_status import OutcomeStatus, PvcStatus, SourceVolume
from cinderbank.api.suspension import SUSPENDED_IN_USE, reports_suspension
from cinderbank.api.view import (
    EPOCH,
    BackupBank,
    BankCheck,
    ResourceView,
    RunView,
    TaskView,
    VolumeBackup,
    VolumeBackupPolicy,
    VolumeRestore,
    VolumeStandby,
    raw_json,
    view_as,
    view_by_kind,
)
from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.errors import BAD_DATA_REASONS, InvalidSpec
from cinderbank.facts import BackupId, VolumeId
from cinderbank.kube.banked_backups import read_banked_backup
from cinderbank.kube.objects import (
    BACKUP_BANK,
    RECOVERY_POINT,
    SECRET,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
)
from cinderbank.model import ApiCondition, kubernetes_time, parse_duration
from cinderbank.policy.restorable import BankedBackup
from cinderbank.policy.volume_selection import (
    NOTHING_REMAINS,
    POLICY_LABEL,
    REPEAT_LABEL,
    RUN_LABEL,
    SELECTOR_LABEL,
    TRIGGER_LABEL,
    VOLUME_LABEL,
    PolicyBackup,
    PolicyBackupState,
    RetryAttempt,
    VolumeIdentity,
    identity_of,
    is_child,
    is_requested_drill,
    read_run_label,
)
from cinderbank.runs.intents import outlives_run
from cinderbank.runs.transport.traits import traits_of

RPO_METRIC = "policy_rpo_seconds"
OLDEST_POINT_METRIC = "policy_oldest_recovery_point_timestamp_seconds"

_parse_run_time = lru_cache(maxsize=256)(read_run_label)
"""Cached, because parsing is slow and all backups of a run have the same label."""

DAMAGE_REASONS = ("DataCorrupt", "BackupDamaged")

ANY_NAME = "*"
"""In a reference: all other objects of that kind in the namespace."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceSummary:
    generation: int
    deleting: bool
    phase: str
    ready: bool
    finished: bool
    """True if the object is in a final state, cleaned up, and has not changed since: it needs no reconciliation."""
    references: tuple[tuple[str, str], ...]
    """Kind and name of the objects in its namespace that it depends on."""
    policy: str = ""
    """Name of the policy that created it."""
    made: PolicyBackup | None = None
    """The object as that policy sees it: one of its backups or drills."""
    figures: Mapping[str, float | None] = field(default_factory=dict)
    """Only for a VolumeBackupPolicy or a VolumeStandby: the values of its metrics."""
    uncopied_since: float | None = None
    """Only for a BackupBank with spec.copyTo: Unix time of the oldest backup without a copy; infinite if none."""
    intact: tuple[str, bool] | None = None
    """Only for a completed BankCheck of a whole bank: the completion time, and whether it found no damage."""
    version: str = ""
    """Only for a BackupBank: changes with its spec and its keys."""
    is_read_only: bool = False
    sync_request: str = ""
    is_default_policy: bool = False
    committed: tuple[str, BackupId, str] | None = None
    """Only for a VolumeBackup that was committed and is not being deleted: site, id, and the reason of status.loss."""
    banked: BankedBackup | None = None
    """Only for an intact VolumeBackup in the bank of a ClusterBackupBank."""
    damaged_bank: str = ""
    """Only for a restore, a drill or a check that has met damage, and so has reported it: the name of its BackupBank."""


def summarize(raw: Mapping[str, Any]) -> ResourceSummary:
    resource = view_by_kind(raw)
    generation, deleting = resource.metadata.generation, resource.is_deleting
    child = _to_child(resource) if isinstance(resource, RunView) else None
    takes_sync_requests = isinstance(resource, BackupBank | VolumeBackupPolicy | VolumeBackup | VolumeRestore)
    return ResourceSummary(
        generation=generation,
        deleting=deleting,
        phase=sys.intern(str(resource.status.phase or "")) if isinstance(resource, TaskView) else "",
        ready=resource.holds("Ready") is True,
        finished=isinstance(resource, TaskView) and not deleting and _is_finished(resource),
        references=tuple(dict.fromkeys((kind, sys.intern(name)) for kind, name in _references(resource) if name)),
        policy="" if child is None else sys.intern(resource.metadata.labels[POLICY_LABEL]),
        made=child,
        figures=_policy_metrics(resource) if isinstance(resource, VolumeBackupPolicy) else _standby_metrics(resource),
        version=_bank_version(resource) if isinstance(resource, BackupBank) else "",
        is_read_only=isinstance(resource, BackupBank) and is_read_only(resource.spec),
        sync_request=sync_request_of(raw) if takes_sync_requests else "",
        is_default_policy=isinstance(resource, VolumeBackupPolicy) and is_default_policy(raw),
        uncopied_since=_uncopied_since(resource) if isinstance(resource, BackupBank) else None,
        committed=_committed_backup(resource.status) if isinstance(resource, VolumeBackup) and not deleting else None,
        intact=_check_verdict(resource) if isinstance(resource, BankCheck) else None,
        banked=read_banked_backup(resource, child) if isinstance(resource, VolumeBackup) else None,
        damaged_bank=_damaged_bank(resource),
    )


def _damaged_bank(resource: ResourceView) -> str:
    if isinstance(resource, BankCheck):
        return resource.spec.bank_ref.name if resource.holds("Intact") is False else ""
    if not isinstance(resource, VolumeRestore) or resource.status.outcome is None:
        return ""
    has_failed_by_damage = resource.status.outcome.reason in DAMAGE_REASONS
    if not (has_failed_by_damage or resource.spec.salvage or resource.holds("Verified") is False):
        return ""
    if resource.status.resolved:
        return resource.status.resolved.bank_name
    return resource.spec.source.bank.bank_ref.name if resource.spec.source.bank else ""


def sync_request_of(bank: Mapping[str, Any]) -> str:
    return BackupBank(bank).metadata.annotations.get(SYNC_ANNOTATION, "")[:64]


def next_try_at(raw: Mapping[str, Any]) -> datetime | None:
    """Return when the wait of an object after an error ends."""
    found = view_by_kind(raw)
    if isinstance(found, BankCheck):
        return found.status.next_try_time
    return found.status.next_try_at if isinstance(found, RunView) else None


def _has_ended(task: TaskView) -> bool:
    if isinstance(task, BankCheck):
        return task.status.phase in ("Completed", "Failed")
    outcome = task.status.outcome
    return outcome is not None and outcome.final


def _is_finished(task: TaskView) -> bool:
    if not _has_ended(task) or task.status.observed_generation != task.metadata.generation:
        return False
    return isinstance(task, BankCheck) or not any(outlives_run(each.step) for each in task.status.intents)


def _committed_backup(status: VolumeBackupStatus) -> tuple[str, BackupId, str] | None:
    site, backup_id, outcome, loss = status.site, status.backup_id, status.outcome, status.loss
    if outcome is None or outcome.phase != "Completed" or not (site and backup_id):
        return None
    return sys.intern(site), BackupId(backup_id), loss.reason if loss else ""


def _references(resource: ResourceView) -> Iterator[tuple[str, str]]:
    """Yield kind and name of what a spec refers to, some twice, and some with an empty name."""
    spec = raw_json(resource.spec.template.spec if isinstance(resource, VolumeBackupPolicy) else resource.spec)
    # A field has the same meaning in each kind that has it.
    backup, source = view_as(VolumeBackupSpec, spec), view_as(VolumeRestoreSpec, spec).source
    yield BACKUP_BANK, backup.bank_ref.name
    if source.bank:
        yield BACKUP_BANK, source.bank.bank_ref.name
    if source.backup_ref:
        yield VOLUME_BACKUP, source.backup_ref.name
    if source.recovery_point_ref:
        yield RECOVERY_POINT, source.recovery_point_ref.name
    yield SECRET, backup.cloud_credentials_ref.secret_name or ""
    if isinstance(resource, BackupBank):
        yield from _bank_references(resource.spec)
    if isinstance(resource, VolumeBackupPolicy) and resource.spec.selector and resource.spec.selector.remaining_pvcs:
        yield VOLUME_BACKUP_POLICY, ANY_NAME


def _bank_references(spec: BackupBankSpec) -> Iterator[tuple[str, str]]:
    if spec.copy_to:
        yield BACKUP_BANK, spec.copy_to.name
    if spec.cluster_bank:
        return  # its Secrets are in another namespace
    if spec.s3.credentials_secret_ref:
        yield SECRET, spec.s3.credentials_secret_ref.name
    if spec.s3.ca_secret_ref:
        yield SECRET, spec.s3.ca_secret_ref.name
    if spec.encryption:
        yield SECRET, spec.encryption.key_secret_ref.name


def _bank_version(bank: BackupBank) -> str:
    keys = bank.status.encryption
    parts = bank.metadata.uid, bank.metadata.generation, bank.status.bank_id, bank.holds("Stalled")
    return repr((*parts, keys and (keys.key_ids, keys.removed_key_ids)))


def _uncopied_since(bank: BackupBank) -> float | None:
    copies = bank.status.copies
    if copies is None:
        return None
    if copies.oldest_missing_time:
        return copies.oldest_missing_time.timestamp()
    # While the banks cannot be compared, new backups are not counted.
    if copies.reason and (since := bank.condition(COPIED).last_transition_time) != EPOCH:
        return since.timestamp()
    return None if copies.missing is None else math.inf


def _check_verdict(check: BankCheck) -> tuple[str, bool] | None:
    if check.spec.backup_id is not None or not _has_ended(check):
        return None
    return kubernetes_time(check.status.completed_time or EPOCH), check.holds("Intact") is True


def child_of(raw: Mapping[str, Any]) -> PolicyBackup | None:
    """Read a VolumeBackup or a restore drill that a policy has created; None for any other object."""
    is_restore = raw.get("kind") == VOLUME_RESTORE  # backups in a list have no kind
    return _to_child(VolumeRestore(raw) if is_restore else VolumeBackup(raw))


def _to_child(run: RunView) -> PolicyBackup | None:
    metadata, status, labels = run.metadata, run.status, run.metadata.labels
    is_drill = isinstance(run, VolumeRestore)
    if POLICY_LABEL not in labels or (isinstance(run, VolumeRestore) and not run.spec.drill):
        return None
    if not is_child(metadata.name, labels, drill=is_drill):
        return None
    if isinstance(run, VolumeBackup) and not _is_backup_of(run, labels[VOLUME_LABEL]):
        return None
    run_at = _parse_run_time(labels[RUN_LABEL])
    assert run_at is not None  # is_child has read it
    stuck = _stuck_cleanup_outcome(run)
    phase = stuck.phase if stuck else status.phase
    state = _child_state(run, phase, has_ended=stuck is not None or _has_ended(run))
    is_working = state is PolicyBackupState.WORKING
    has_reason = is_drill and (not is_working or status.failures > 0)
    has_reason = has_reason or (is_working and run.holds("Stalled") is True) or state is PolicyBackupState.FAILED
    # Of these fields a drill has only `cancel`.
    spec = view_as(VolumeBackupSpec, raw_json(run.spec))
    in_set, server, source = spec.set, spec.server, status.source
    needed = (each.volume_id for each in server.volumes if not each.excluded) if server else ()
    backup_id, site, ended_at = status.backup_id, status.site, status.completed_at
    is_written = not is_working or bool(run.condition("Reconciling").type)
    consistent = run.condition("Consistent")
    # A policy's backup never starts before its run. If this one has, its label must not make its data look newer.
    began_at = min(run_at, status.started_at or run_at)
    if isinstance(run, VolumeBackup) and run.spec.source.snapshot_id:
        began_at = min(began_at, status.snapshot_taken_at or began_at)  # an existing snapshot may be of any age
    attempt = RetryAttempt.read(labels.get(REPEAT_LABEL, ""))
    first_run = labels[RUN_LABEL] if attempt is None else labels[REPEAT_LABEL].partition("-")[0]
    return PolicyBackup(
        name=metadata.name,
        uid=metadata.uid,
        volume_id=VolumeId(labels[VOLUME_LABEL]),
        run_at=run_at,
        state=state,
        point_at=_recovery_point_time(status.snapshot_taken_at, began_at, ended_at),
        ended_at=ended_at or (stuck.at if stuck and stuck.at != EPOCH else None),
        hold=spec.hold,
        encrypted=source is not None and source.encrypted and not traits_of(status.transport).sees_plaintext,
        bank=sys.intern(spec.bank_ref.name),
        stored=None if site is None or backup_id is None else (site, BackupId(backup_id)),
        reason=_reason(run) if has_reason else "",
        trigger=labels.get(TRIGGER_LABEL, ""),
        selector=sys.intern(labels.get(SELECTOR_LABEL, "")),
        server_id=sys.intern(server.id) if server else "",
        server_volumes=tuple(VolumeId(sys.intern(each)) for each in needed),
        no_status_since=None if is_written else metadata.creation_timestamp,
        set_name=sys.intern(in_set.name) if in_set else "",
        set_size=(in_set.size or 1) if in_set else 1,
        has_hooks=bool(spec.hooks or consistent.type),
        is_consistent=_set_condition_status(consistent) == "True",
        is_apart=_set_condition_status(run.condition("Together")) == "False",
        is_canceled=phase == "Canceled" or (spec.cancel and state is PolicyBackupState.FAILED),
        is_unsupported=run.condition("Ready").reason == "RootDiskUnsupported",
        attempt=attempt,
        identity=_volume_identity(metadata.namespace, labels[VOLUME_LABEL], source, status.pvc),
        is_requested=is_drill and is_requested_drill(labels),
        is_adopted=isinstance(run, VolumeBackup) and bool(run.status.adopted or spec.backup_id),
        size_gib=(source.size_gib or 0) if source else 0,
        project=sys.intern(status.project or ""),
        created_at=metadata.creation_timestamp,
        run_size=lineage.read_count(metadata.annotations, lineage.RUN_SIZE_TAG),
        run_number=lineage.read_count(metadata.annotations, lineage.RUN_NUMBER_TAG),
        stand_in=lineage.StandIn.read(metadata.annotations),
        pod_group=lineage.PodGroup.read(metadata.annotations),
        cluster_bank=sys.intern(spec.cloud_credentials_ref.cluster_bank or ""),
        has_volume_group=lineage.GROUP_TAG in spec.tags,
        is_unscheduled=lineage.is_unscheduled_run(metadata.annotations, first_run, has_trigger=TRIGGER_LABEL in labels),
        snapshot_at=status.snapshot_taken_at,
        leftover_kinds=tuple(each.kind for each in status.temporaries if stuck and each.kind in ("snapshot", "volume")),
    )


def _is_backup_of(backup: VolumeBackup, volume_id: str) -> bool:
    """Return True if the backup is of this volume. Only its status and its immutable source tell."""
    source = backup.spec.source
    if backup.status.source is not None and backup.status.source.id:
        return backup.status.source.id.lower() == volume_id.lower()
    if source.persistent_volume_claim or source.volume_name:
        return False  # it has not found its volume yet, which may turn out to be any
    named = lineage.root_disk_id(source.root_disk_of) if source.root_disk_of else source.volume_id
    # Without either it names a snapshot, as version 0.1.0 did for the volumes of a Cinder group.
    return named is None or named.lower() == volume_id.lower()


def is_default_policy(raw: Mapping[str, Any]) -> bool:
    """Return True if the policy has the name, the label and the template that a ClusterBackupBank gives its own."""
    policy = VolumeBackupPolicy(raw)
    name = policy.metadata.name
    template = policy.spec.template.spec
    return (
        policy.metadata.labels.get(CLUSTER_BANK_LABEL) == name
        and template.cloud_credentials_ref.cluster_bank == name
        and template.bank_ref.name == name
    )


def _stuck_cleanup_outcome(run: RunView) -> OutcomeStatus | None:
    """Return the outcome of a run whose clean-up is failing. That may last days, and must not block later backups."""
    is_stuck = run.condition("CleanedUp").reason == "CleanUpFailing"
    return outcome if is_stuck and (outcome := run.status.outcome) and outcome.phase else None


def _child_state(run: RunView, phase: str | None, *, has_ended: bool) -> PolicyBackupState:
    if run.is_deleting:
        return PolicyBackupState.LEAVING
    if not has_ended:
        return PolicyBackupState.WORKING
    if isinstance(run, VolumeRestore):
        if run.condition("Verified").reason in BAD_DATA_REASONS:
            return PolicyBackupState.FAILED  # a later drill replaces it, while one with a difference is kept
        return {True: PolicyBackupState.GOOD, False: PolicyBackupState.DIFFERENT, None: PolicyBackupState.FAILED}[
            run.holds("Verified")
        ]
    if phase != "Completed":
        return PolicyBackupState.FAILED
    return PolicyBackupState.LOST if run.holds("Banked") is False else PolicyBackupState.GOOD


def _reason(run: RunView) -> str:
    ready = run.condition("Ready")
    return (ready if ready.type else run.condition("Stalled")).reason


def _set_condition_status(condition: ApiCondition) -> str:
    """Return a condition's status, counting SetPartial as "True": only the members that the set had matter."""
    return "True" if condition.reason == "SetPartial" else condition.status


def _volume_identity(
    namespace: str, volume_id: str, source: SourceVolume | None, pvc: PvcStatus | None
) -> VolumeIdentity | None:
    if source is None or not raw_json(source):
        return None
    pvc_name = f"{namespace}/{pvc.name}" if pvc and pvc.name else ""
    return identity_of(volume_id, source.name, source.metadata, pvc_name)


def _recovery_point_time(taken_at: datetime | None, began_at: datetime, ended_at: datetime | None) -> datetime:
    """Return the snapshot time, clamped to the operator's own start and end times. It comes from the cloud's
    clock, which may be wrong: with a clock that is ahead, one backup would be the newest for a long time."""
    point_at = began_at if taken_at is None else max(taken_at, began_at)
    return point_at if ended_at is None else min(point_at, ended_at)


def is_late(policy: Mapping[str, Any], now: datetime) -> bool:
    """Return True if a recovery point in the status of a policy is older than its spec.rpo."""
    return exceeds_rpo(_policy_metrics(VolumeBackupPolicy(policy)), now)


def exceeds_rpo(figures: Mapping[str, float | None], now: datetime) -> bool:
    limit_seconds, oldest = figures[RPO_METRIC], figures[OLDEST_POINT_METRIC]
    return limit_seconds is not None and oldest is not None and now.timestamp() - oldest > limit_seconds


def _oldest_point(policy: VolumeBackupPolicy) -> float | None:
    found, created = policy.status.oldest_recovery_point, policy.metadata.creation_timestamp
    if policy.condition("Ready").reason == NOTHING_REMAINS or reports_suspension(policy):
        return None
    if found is None and created is not None:  # no reconciliation of this release has succeeded
        points = (each.recovery_point or max(created, each.created_time or created) for each in policy.status.volumes)
        found = min(points, default=created)
    return None if found is None else found.timestamp()


def rpo_seconds(policy: VolumeBackupPolicy) -> float | None:
    """Return spec.rpo in seconds, or None if it is missing or invalid. The policy itself reports an invalid one."""
    try:
        return parse_duration(policy.spec.rpo or "", "spec.rpo").total_seconds()
    except InvalidSpec:
        return None


def _policy_metrics(policy: VolumeBackupPolicy) -> dict[str, float | None]:
    status, success = policy.status, policy.status.last_success_time
    hooks_failed = policy.condition("Consistent").reason == "HooksFailed"
    return {
        RPO_METRIC: rpo_seconds(policy),
        OLDEST_POINT_METRIC: _oldest_point(policy),
        "policy_backups_failing": policy.holds("BackupsSucceeded") is False or hooks_failed,
        "policy_rpo_met": policy.holds("RPOMet"),
        "policy_namespace_suspended": reports_suspension(policy),
        "policy_suspended_in_use": policy.condition("Ready").reason == SUSPENDED_IN_USE,
        "policy_drilled": policy.holds("Drilled"),
        "policy_volumes_selected": max(0, status.volumes_selected),
        "policy_volumes_covered": max(0, status.volumes_covered),
        "policy_missed_runs": max(0, status.missed),
        "policy_last_success_timestamp_seconds": None if success is None else success.timestamp(),
    }


def _standby_metrics(resource: ResourceView) -> dict[str, float | None]:
    if not isinstance(resource, VolumeStandby):
        return {}
    oldest = resource.status.oldest_snapshot_at
    metrics: dict[str, float | None] = {"oldest": oldest.timestamp() if oldest else None}
    with suppress(InvalidSpec):
        metrics["standby_max_lag_seconds"] = parse_duration(resource.spec.max_lag or "26h", "").total_seconds()
    return metrics
