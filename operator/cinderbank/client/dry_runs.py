"""Finds out what restores would do, before anything is created in the cloud. The operator does that (spec.dryRun), so it
follows the same rules as the restore, and the user needs no access to the bank or the cloud."""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial

from cinderbank.api.run_status import PvcStatus, SourceVolume
from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.api.volume_restore import PlacementStatus, PlanStatus, QuotaStatus, WarningEntry
from cinderbank.bank.catalog.backup import Backup, lineage_metadata
from cinderbank.bank.catalog.runs import Run
from cinderbank.client.advice import ObjectProblem, explain_reason, find_problems, is_ready
from cinderbank.client.cluster import Cluster, describe_credentials, new_object
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId, PointKey, RunWarning, VolumeId
from cinderbank.kube.backup_records import read_history
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import MADE_AS_BATCH, MADE_AS_SET
from cinderbank.runs.pvc.creator import Creator, infer_creator
from cinderbank.runs.pvc.interface import VolumeMode
from cinderbank.runs.pvc.metadata import PvcMetadata

IDLE_TIMEOUT_SECONDS = 150.0
"""Dry runs are abandoned if none changes for this long. The search and the chunk check take up to a minute each."""
_MAX_GETS_PER_POLL = 2
"""Dry runs are polled only briefly, and a recovery polls those of several namespaces at once."""
_BACKLOG_SECONDS = 10.0
"""Dry runs that take longer are polled half as often, so that the polls do not slow a busy cluster down further."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreCheck:
    """What a VolumeRestore would do. After a `problem`, the other fields have what was known until then."""

    spec: Raw
    """As the API server has accepted it, with its defaults."""
    cloud: str
    """The target cloud, project and region."""
    problem: ObjectProblem | None = None
    bank_name: str = ""
    backup: Backup | None = None
    history: Sequence[Backup] = ()
    """`backup` and those before it. A backup that was named, or is taken from a standby, is alone."""
    backup_warnings: Sequence[RunWarning] = ()
    """The warnings about the search for the backup."""
    source: SourceVolume = field(default_factory=lambda: or_empty(None, SourceVolume))
    warnings: Sequence[RunWarning] = ()
    """All warnings of a restore that is possible."""
    placement_warnings: Sequence[RunWarning] = ()
    volume_type: str = ""
    availability_zone: str = ""
    size_gib: int = 0
    transfer_bytes: int = 0
    quota_left: QuotaStatus | None = None
    standby: str = ""
    """The VolumeStandby whose volume it takes."""
    delta_from: str = ""
    pvc_creator: Creator | None = None
    pvc_storage_class: str = ""
    is_block_pvc: bool = False
    pvc_request: str = ""
    """Empty if the PVC requests the size of its volume."""


Checker = Callable[[Mapping[str, Raw]], Mapping[str, RestoreCheck]]
"""Checks the spec of a VolumeRestore for each label, and creates nothing in the cloud. Raises CinderbankError."""


def check_with_operator(cluster: Cluster, specs: Mapping[str, Raw]) -> dict[str, RestoreCheck]:
    """The `Checker` of a cluster. Deletes its dry runs, also when it is interrupted. A command that waits out outages
    gets new dry runs until the end of one, because the operator's back-off grows to minutes."""
    outages = cluster.outages
    checks = _check_once(cluster, specs)
    since = time.monotonic()
    while held := {label: it.problem for label, it in checks.items() if _is_held_up(cluster, it) and it.problem}:
        problem = next(iter(held.values()))
        if not outages.pause(problem.reason, _describe_outage(problem), since):
            break
        # One dry run shows whether the service is back.
        first = next(iter(held))
        checks |= _check_once(cluster, {first: specs[first]})
        if not _is_held_up(cluster, checks[first]):
            checks |= _check_once(cluster, {label: specs[label] for label in held if label != first})
    return checks


def _is_held_up(cluster: Cluster, check: RestoreCheck) -> bool:
    return check.problem is not None and cluster.outages.is_outage(check.problem.reason)


def _describe_outage(problem: ObjectProblem) -> str:
    """The advice for a bank names the way to go on without it, which must not wait in a disaster."""
    return f"{problem.message}. {problem.action}" if problem.reason == "BankUnavailable" else problem.message


def _check_once(cluster: Cluster, specs: Mapping[str, Raw]) -> dict[str, RestoreCheck]:
    runs: list[Raw] = []
    try:
        for label, spec in specs.items():
            runs.append(cluster.create(new_object(VOLUME_RESTORE, f"plan-{label}", {**spec, "dryRun": True})))
        began_at = time.monotonic()
        changed_at = began_at
        for current in cluster.follow(runs, max_gets=_MAX_GETS_PER_POLL):
            if current != runs:
                runs, changed_at = current, time.monotonic()
            if _are_settled(cluster, runs) or cluster.outages.is_past(changed_at + IDLE_TIMEOUT_SECONDS):
                break
            if time.monotonic() - began_at > _BACKLOG_SECONDS:
                cluster.pause()
        return dict(zip(specs, map(read_check, runs), strict=True))
    finally:
        for raw in runs:
            with suppress(CinderbankError):  # a dry run that stays holds nothing in the cloud
                cluster.api.delete(cluster.path(raw), raw["metadata"]["uid"])


def _are_settled(cluster: Cluster, runs: Sequence[Raw]) -> bool:
    observed = [bool(VolumeRestore(raw).status.observed_generation) for raw in runs]
    if any(observed) and not all(observed):  # the operator is running, but has a backlog
        return False
    ends_wait = partial(_ends_wait, cluster)
    return all(is_ready(raw) or any(map(ends_wait, find_problems(raw))) for raw in runs)


def _ends_wait(cluster: Cluster, problem: ObjectProblem) -> bool:
    if cluster.outages.is_outage(problem.reason):
        return True  # `check_with_operator` asks again
    return not problem.passes or problem.reason == "BackupNotCompleted"  # a backup may take hours


def read_check(dry_run: Raw) -> RestoreCheck:
    restore = VolumeRestore(dry_run)
    status = restore.status
    plan = or_empty(status.plan, PlanStatus)
    placement = or_empty(status.placement, PlacementStatus)
    history = read_history(restore)
    backup = _resolved_backup(restore, history)
    return RestoreCheck(
        spec={name: value for name, value in dry_run["spec"].items() if name != "dryRun"},
        # An earlier operator reports less.
        cloud=status.cloud or status.project or describe_credentials(restore.spec.cloud_credentials_ref),
        problem=_problem_of(dry_run),
        bank_name=status.resolved.bank_name if status.resolved else "",
        backup=backup,
        history=history or [*filter(None, [backup])],
        backup_warnings=read_warnings(status.resolved.warnings if status.resolved else ()),
        source=or_empty(status.source, SourceVolume),
        warnings=read_warnings(plan.warnings),
        placement_warnings=read_warnings(placement.warnings),
        volume_type=placement.volume_type or "",
        availability_zone=placement.availability_zone or "",
        size_gib=plan.size_gib,
        transfer_bytes=plan.bytes_to_move,
        quota_left=plan.quota_left,
        standby=status.standby.name if status.standby else "",
        pvc_storage_class=status.pvc.storage_class if status.pvc else "",
        is_block_pvc=bool(status.pvc and status.pvc.volume_mode == VolumeMode.BLOCK),
        pvc_request=status.pvc.request if status.pvc else "",
        delta_from=status.delta_from or "",
        pvc_creator=pvc_creator_of(restore),
    )


def read_warnings(stored: Iterable[WarningEntry]) -> tuple[RunWarning, ...]:
    return tuple(RunWarning(each.reason, each.message) for each in stored)


def _problem_of(dry_run: Raw) -> ObjectProblem | None:
    if is_ready(dry_run):
        return None
    unfinished = explain_reason("NotSeen", "the operator has not finished the plan")
    return next(iter(find_problems(dry_run)), unfinished)


def _resolved_backup(restore: VolumeRestore, history: Sequence[Backup]) -> Backup | None:
    resolved = restore.status.resolved
    if resolved is None or not resolved.backup_id:
        return None
    source = or_empty(restore.status.source, SourceVolume)
    backup = next((each for each in history if each.backup_id == resolved.backup_id), None)
    if backup is None:
        key = PointKey(resolved.site, BackupId(resolved.backup_id), VolumeId(source.id))
        run_id = or_empty(restore.status.plan, PlanStatus).run
        backup = Backup(key=key, at=resolved.snapshot_at, run=run_of_named_backup(run_id or resolved.backup_id))
    return replace(backup, name=source.name, metadata=lineage_metadata(source.metadata), origin="")


def run_of_named_backup(run_id: str) -> Run:
    """Return a run that is in no group, because a backup that the user names by its ID is always restored."""
    maker = run_id.rpartition("/")[0]
    return Run(run_id, run_id, policy="" if maker in (MADE_AS_SET, MADE_AS_BATCH) else maker)


def pvc_creator_of(restore: VolumeRestore) -> Creator | None:
    """Return what created the backed-up PVC; None until the backup is found. Old operators report only its metadata."""
    pvc = or_empty(restore.status.pvc, PvcStatus)
    if pvc.creator:
        return Creator(pvc.creator.kind, pvc.creator.evidence, pvc.creator.guessed)
    metadata = PvcMetadata(pvc.metadata.labels, pvc.metadata.annotations) if pvc.metadata else None
    return infer_creator({}, metadata) if pvc.name else None
