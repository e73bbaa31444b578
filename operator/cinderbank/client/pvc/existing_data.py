"""Checks that a PVC or a reserved volume that exists already has the backup that the command would choose now."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.view import EPOCH, AnyKind, or_empty, time_of
from cinderbank.api.volume_restore import BankSource
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.catalog.run_choice import format_time, last_snapshot_at
from cinderbank.bank.catalog.selector import Point
from cinderbank.bank.layout import is_backup_id
from cinderbank.client.advice import Problem, explained
from cinderbank.client.cluster import Cluster, at
from cinderbank.client.pvc import disaster_recovery
from cinderbank.client.pvc.swaps import ClaimRestore, History
from cinderbank.client.restore.choice import as_of_option
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.run_specs import RestoreRequest
from cinderbank.errors import Forbidden
from cinderbank.facts import RunBackup
from cinderbank.kube.paths import claim_path, persistent_volume_path
from cinderbank.restore.pvc_state import MOST_MEMBERS

OTHER_BACKUP = "ClaimHasOtherBackup"
_NO_BACKUP = ("NoBackupFits", "StandbyUnavailable")
"""The backups have expired, or the standby has handed the volume over. Nothing newer can be restored then."""


@dataclass(frozen=True, slots=True)
class ExistingData:
    """What a PVC has, or will get from a restore that has begun."""

    volume: str
    """The PersistentVolume, if the PVC is bound."""
    running: ClaimRestore | None
    is_restored: bool = True
    site: str = ""
    backup_id: str = ""
    snapshot_at: datetime = EPOCH
    """If the backup is not known: when the PVC was created."""
    volume_id: str = ""


def read_existing(cluster: Cluster, history: History, claim: str, volume: str) -> ExistingData | None:
    """Returns None if the PVC has neither a volume nor a running restore."""
    found = ExistingData(volume, history.at_work(claim))
    if volume and not disaster_recovery.is_restored(history, claim, volume):
        return replace(found, is_restored=False)
    if restore := found.running or (disaster_recovery.maker_of(history, claim, volume) if volume else None):
        status, named = restore.view.status, or_empty(restore.view.spec.source.bank, BankSource)
        if it := status.resolved:
            found = replace(found, site=it.site, backup_id=it.backup_id, snapshot_at=it.snapshot_at)
        elif named.backup_id and is_backup_id(named.backup_id):
            found = replace(found, backup_id=named.backup_id, snapshot_at=begun_at(named.backup_id))
        return replace(found, volume_id=status.created_volume_id or "")
    if not volume:
        return None
    with suppress(Forbidden):
        raw = cluster.api.get(persistent_volume_path(volume)) or {}
        found = replace(found, volume_id=at(raw, "spec.csi.volumeHandle") or "")
        words = AnyKind(raw).metadata.annotations.get(lineage.RESTORED_BACKUP, "").split()
        if len(words) == 3 and (snapshot_at := time_of(words[2])):
            return replace(found, site=words[0], backup_id=words[1], snapshot_at=snapshot_at)
    created_at = AnyKind(cluster.api.get(claim_path(cluster.namespace, claim))).metadata.creation_timestamp
    return replace(found, snapshot_at=created_at or EPOCH)


def needs_dry_run(data: ExistingData, request: RestoreRequest, catalog: Sequence[Point]) -> bool:
    """False if the PVC's backups in the catalog settle the matter, because none of them is part of a run."""
    if not catalog or any(each.problem or lineage.run_of(each.tags, each.backup_name) for each in catalog):
        return True
    return not excluded_by(data, request) and max(each.at for each in catalog) != data.snapshot_at


def conflict_of(
    data: ExistingData, request: RestoreRequest, plan: Planned | None, chosen: RunBackup | None
) -> Problem | None:
    """Returns why the data is not what `plan` and `chosen` would give a new PVC. The caller adds the commands."""
    has = f"the PVC {'was restored from' if data.volume else 'gets'} the snapshot of {format_time(data.snapshot_at)}"
    if not data.is_restored:
        return disaster_recovery.other_volume(data.volume, "", data.running)
    if plan and data.volume_id and not request.as_of and any(it.volume_id == data.volume_id for it in plan.history[:1]):
        return None  # the newest backup is of the PVC's own volume
    if why := excluded_by(data, request):
        return explained(OTHER_BACKUP, f"{has}, {why}")
    if plan is None or (plan.problem and plan.problem.reason in _NO_BACKUP and not chosen):
        return None
    if chosen is None or plan.refusal:
        return plan.problem
    if not data.backup_id and data.running:  # its selector is not resolved yet, and will find the newest backup
        data = replace(data, backup_id=plan.resolved.backup_id, snapshot_at=plan.resolved.snapshot_at)
        return conflict_of(data, request, plan, chosen)
    if not data.backup_id:
        has = f"the PVC was created at {format_time(data.snapshot_at)}, from a backup that is not recorded"
    is_gone = data.snapshot_at > chosen.snapshot_at and all(each.backup_id != data.backup_id for each in plan.history)
    if data.backup_id == chosen.backup_id or (is_gone and request.as_of and request.as_of >= data.snapshot_at):
        return None
    gone = ". The bank no longer offers the newer backup, so this volume may be the only copy"
    now = f"this command would now choose the snapshot of {format_time(chosen.snapshot_at)}"
    return explained(OTHER_BACKUP, f"{has}, but {now}{gone if is_gone and data.backup_id else ''}")


def excluded_by(data: ExistingData, request: RestoreRequest) -> str:
    """Says which option rules the data out, whatever the bank has."""
    if data.site and request.as_of and data.snapshot_at > request.as_of:
        return "which is later than --as-of"
    if data.site and request.site not in (None, data.site):
        return f"which is of site {data.site}, not of {request.site}"
    return ""


def option_to_keep(
    data: ExistingData, plan: Planned | None, chosen: RunBackup | None, times: Iterable[datetime]
) -> str:
    """Returns the options with which the command accepts this data. `times` are those of all existing data."""
    newer_at = chosen.snapshot_at if chosen and chosen.snapshot_at > data.snapshot_at else None
    option = as_of_option(max(each for each in times if newer_at is None or each < newer_at))
    is_skipped = not newer_at and plan and any(each.backup_id == data.backup_id for each in plan.history)
    return "--mixed-runs" if is_skipped else option


def remedy(data: ExistingData, request: RestoreRequest, cancel: str, rollback: str, option: str) -> str:
    site = f"--site={data.site} " if data.site and request.site not in (None, data.site) else ""
    keep = f"repeat this command with {site}{option} to keep"
    if not data.volume:
        return f"To replace the reserved volume, run {cancel}, and then this command again. Or {keep} it."
    return (
        f"The PVC may have been written since it was restored. If it has your current data, {keep} it. If it is left"
        f" from a rehearsal or an earlier failover, {rollback} replaces the volume and retains the current one."
    )


def rollback_commands(
    plans: Mapping[str, Planned], chosen: Mapping[str, RunBackup], command: Callable[[Sequence[str], str], str]
) -> Iterator[tuple[str, str]]:
    """Yields each label with the rollback that gives it its chosen backup. The PVCs of one run share a command."""
    runs: dict[object, list[str]] = defaultdict(list)
    for label in plans.keys() & chosen.keys():
        runs[plans[label].resolved.bank_name, chosen[label].run_key].append(label)
    for labels in map(sorted, runs.values()):
        is_newest = all(plans[each].resolved.backup_id == chosen[each].backup_id for each in labels)
        option = "" if is_newest else as_of_option(last_snapshot_at(chosen[each] for each in labels))
        for first in range(0, len(labels), MOST_MEMBERS):
            some = labels[first : first + MOST_MEMBERS]
            yield from dict.fromkeys(some, command(some, option)).items()
