"""Checks that a PVC or a reserved volume that exists already has the backup that the command would choose now."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.view import EPOCH, AnyKind, or_empty
from cinderbank.api.volume_restore import BankSource
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.catalog.run_choice import RunChoice, last_snapshot_at
from cinderbank.bank.layout import is_backup_id
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc import disaster_recovery
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.run_messages import as_of_option
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.errors import Forbidden
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.restore.pvc_state import MAX_SET_MEMBERS
from cinderbank.text.mappings import value_at
from cinderbank.text.time_format import format_time, parse_time_or_none

OTHER_BACKUP = "ClaimHasOtherBackup"
_NO_BACKUP_REASONS = ("NoBackupFits", "StandbyUnavailable")
"""The backups have expired, or the standby has handed the volume over."""


@dataclass(frozen=True, slots=True)
class ExistingData:
    """What a PVC has, or will get from a restore that has begun."""

    volume: str
    """The PersistentVolume, if the PVC is bound."""
    running: PvcRestore | None
    is_restored: bool = True
    site: str = ""
    backup_id: str = ""
    snapshot_at: datetime = EPOCH
    """If the backup is not known: when the PVC was created."""
    volume_id: str = ""
    restored_at: datetime = EPOCH
    catalog: Sequence[Backup] = ()
    """The backups of the PVC that the catalog lists."""

    @property
    def is_original(self) -> bool:
        """True if all backups are of the PVC's own volume. A PVC that was created empty may have been backed up too,
        but its name then also has the backups of another volume."""
        return not self.is_restored and {each.key.volume_id for each in self.catalog} == {self.volume_id}


def read_existing(
    cluster: Cluster, history: RestoreHistory, pvc: str, volume: str, catalog: Sequence[Backup]
) -> ExistingData | None:
    """Return the data that a PVC has or will get, or None if it has neither a volume nor a running restore."""
    found = ExistingData(volume, history.at_work(pvc), catalog=catalog)
    if volume and not disaster_recovery.is_restored(history, pvc, volume):
        # A team may not read PersistentVolumes. But the CSI driver gives a volume the name of its PersistentVolume.
        volume_id = next((each.key.volume_id for each in catalog if each.name == volume), "")
        with suppress(Forbidden):
            volume_id = value_at(cluster.api.get(persistent_volume_path(volume)), "spec.csi.volumeHandle") or ""
        return replace(found, is_restored=False, volume_id=volume_id)
    if restore := found.running or (disaster_recovery.find_creating_restore(history, pvc, volume) if volume else None):
        status, named = restore.view.status, or_empty(restore.view.spec.source.bank, BankSource)
        if it := status.resolved:
            found = replace(found, site=it.site, backup_id=it.backup_id, snapshot_at=it.snapshot_at)
        elif named.backup_id and is_backup_id(named.backup_id):
            found = replace(found, backup_id=named.backup_id, snapshot_at=begun_at(named.backup_id))
        return replace(found, volume_id=status.created_volume_id or "", restored_at=restore.age[0])
    if not volume:
        return None
    created_at = AnyKind(cluster.api.get(pvc_path(cluster.namespace, pvc))).metadata.creation_timestamp or EPOCH
    found = replace(found, snapshot_at=created_at, restored_at=created_at)
    with suppress(Forbidden):
        raw = cluster.api.get(persistent_volume_path(volume)) or {}
        found = replace(found, volume_id=value_at(raw, "spec.csi.volumeHandle") or "")
        parts = AnyKind(raw).metadata.annotations.get(lineage.RESTORED_BACKUP, "").split()
        if len(parts) == 3 and (snapshot_at := parse_time_or_none(parts[2])):
            return replace(found, site=parts[0], backup_id=parts[1], snapshot_at=snapshot_at)
    return found


def needs_history(data: ExistingData, request: UserRestoreRequest) -> bool:
    """Return False if the catalog is enough to check the data. That needs usable backups that are part of no run."""
    catalog = data.catalog
    if not catalog or any(each.problem or lineage.run_id_from_tags(each.tags, each.backup_name) for each in catalog):
        return True
    has_chosen_backup = not request.tag and max(each.at for each in catalog) == data.snapshot_at
    return data.is_restored and not exclusion_reason(data, request) and not has_chosen_backup


def find_conflict(
    data: ExistingData, request: UserRestoreRequest, plan: PlannedRestore | None, chosen: Backup | None
) -> ObjectProblem | None:
    """Return why the data is not what `plan` and `chosen` would give a new PVC. The caller adds the commands."""
    history = plan.history if plan else []
    if not data.is_restored:
        return unrestored_problem(data, "")
    sources = {each.volume_id for each in (*history[:1], chosen) if each}
    if data.volume_id and data.volume_id in sources and not request.as_of:
        return None  # the backup is of the PVC's own volume
    if history and data.running and not data.backup_id:  # its selector will find the newest backup
        data = replace(data, backup_id=history[0].backup_id, snapshot_at=history[0].at)
    summary, reason = _describe_data(data), exclusion_reason(data, request)
    if plan and not reason and _is_kept_by_as_of(data, request, plan):
        return None
    if plan and plan.refusal:
        written = ", and may have been written since" if data.volume else "; cancel its restore to choose another"
        return replace(plan.refusal, message=f"{plan.refusal.message}. Note that {summary}{written}")
    if plan and not reason:
        if chosen:
            reason = _mismatch_reason(data, request, history, chosen)
        elif plan.problem and plan.problem.reason in _NO_BACKUP_REASONS and (request.as_of or not request.tag):
            reason = _leftover_reason(data, request)
        else:
            return plan.problem
    return explain_reason(OTHER_BACKUP, f"{summary}, {reason}") if reason else None


def continuing_site(data: ExistingData) -> str:
    """Return the site that has backed up a restored copy of the PVC's volume under the PVC's name, or ""."""
    if not (data.volume and data.volume_id):
        return ""
    own_sites = {each.key.site for each in data.catalog if each.key.volume_id == data.volume_id}
    for each in sorted(data.catalog, key=lambda each: each.rank, reverse=True):
        is_descendant = data.volume_id in (each.origin, each.metadata.get(lineage.RESTORED_FROM))
        if is_descendant and each.key.site not in own_sites:
            return each.key.site
    return ""


def move_advice(site: str, namespace: str) -> str:
    return (
        f"If the application runs at site {site}, `cinderbank move --from CONTEXT --to CONTEXT -n {namespace}` brings"
        " its current data here (docs/failback.md)."
    )


def unrestored_problem(data: ExistingData, rollback: str) -> ObjectProblem:
    """Explain a PVC whose volume no restore has created: it is outdated, the original, or was created too early."""
    problem = disaster_recovery.other_volume_problem(data.volume, rollback, data.running)
    bound = f"the PVC is bound to its original PersistentVolume {data.volume}"
    cancel = f"cancel {data.running.title}. Then " if data.running else ""
    replaces = f"{cancel}{rollback} replaces the volume and retains the current one."
    if site := continuing_site(data):
        return replace(
            problem,
            message=f"{bound}, whose data has since been restored at site {site}",
            meaning="The PVC is outdated, unless that restore was a rehearsal.",
            action=f"If that site is lost, {replaces}",
        )
    if data.is_original:
        return replace(
            problem,
            message=f"{bound}, so nothing is restored",
            meaning="The backups were made from the volume that the PVC still has.",
            action=f"If its data is right, nothing is needed. Otherwise, {replaces}",
        )
    return problem


def _is_kept_by_as_of(data: ExistingData, request: UserRestoreRequest, plan: PlannedRestore) -> bool:
    """Return True if the data's backup has left the bank, and --as-of rules out all newer ones. The older ones then do
    not matter, even if they are incomplete or ambiguous."""
    if not request.as_of or not (plan.history or (plan.problem and plan.problem.reason == "SelectorAmbiguous")):
        return False
    times = [each.at for each in plan.history] or [it.at for it in data.catalog if it.at <= request.as_of]
    return bool(times) and max(times) < data.snapshot_at <= request.as_of


def _describe_data(data: ExistingData) -> str:
    if not (data.backup_id or data.site):
        return f"the PVC was created at {format_time(data.snapshot_at)} from an unknown backup"
    return f"the PVC {'was restored from' if data.volume else 'gets'} the snapshot of {format_time(data.snapshot_at)}"


def _mismatch_reason(data: ExistingData, request: UserRestoreRequest, history: Sequence[Backup], chosen: Backup) -> str:
    """Return how the data differs from the chosen backup, or "". --as-of also accepts data whose backup is gone."""
    is_gone = data.snapshot_at > chosen.at and all(each.backup_id != data.backup_id for each in history)
    if data.backup_id == chosen.backup_id or (is_gone and request.as_of and request.as_of >= data.snapshot_at):
        return ""
    if request.same_run and _has_missed_objective_since(data, history, chosen):
        return ""
    reason = f"but this command would now choose the snapshot of {format_time(chosen.at)}"
    return f"{reason}. This volume may be the only copy of the newer data" if is_gone and data.backup_id else reason


def _has_missed_objective_since(data: ExistingData, history: Sequence[Backup], chosen: Backup) -> bool:
    """Return True if an earlier attempt of the command took the last complete run, and only time has passed since.
    Data from a rehearsal differs: it was restored before the chosen backup was made."""
    complete = next((each for each in history if each.run.is_complete), None)
    if chosen.run.group or complete is None or complete.backup_id != data.backup_id:
        return False
    return complete.meets_objective is False and data.restored_at > chosen.at


def _leftover_reason(data: ExistingData, request: UserRestoreRequest) -> str:
    """Describe a source backup later than the restore, or return "". It shows the data is not from this failover."""
    times = (each.at for each in data.catalog if each.key.volume_id != data.volume_id)
    later = [each for each in times if data.restored_at < each <= (request.as_of or each)]
    return f"but the catalog lists a snapshot of {format_time(max(later))}" if later else ""


def exclusion_reason(data: ExistingData, request: UserRestoreRequest) -> str:
    """Return a phrase on the option (--as-of or --site) that rules the data out whatever the bank has, or ""."""
    if data.site and request.as_of and data.snapshot_at > request.as_of:
        return "which is later than --as-of"
    if data.site and request.site not in (None, data.site):
        return f"which is of site {data.site}, not of {request.site}"
    return ""


def has_mixed_runs(
    existing: Mapping[str, ExistingData], plans: Mapping[str, PlannedRestore], choice: RunChoice
) -> bool:
    """Return True if only --mixed-runs would choose the existing data."""
    own = {name: it for name, plan in plans.items() for it in plan.history if it.backup_id == existing[name].backup_id}
    is_split = any(len({own[name].run_key for name in group if name in own}) > 1 for group in choice.groups)
    chosen = choice.backups
    return is_split or any(name not in chosen or it.at > chosen[name].at for name, it in own.items())


def options_to_keep(
    data: ExistingData, request: UserRestoreRequest, chosen: Backup | None, times: Iterable[datetime]
) -> str:
    """Return the options with which the command accepts this data. `times` are those of all existing data."""
    newer_at = chosen.at if chosen and chosen.at > data.snapshot_at else None
    site = f"--site={data.site} " if data.site and request.site not in (None, data.site) else ""
    return site + as_of_option(max(each for each in times if newer_at is None or each < newer_at))


def conflict_advice(data: ExistingData, keep: str, cancel: str, rollback: str) -> str:
    stale = "If it is left from a rehearsal or an earlier failover"
    if not data.volume:
        return (
            f"If the volume has the right data, {keep}. {stale}, discard it with {cancel}, and run this command again."
        )
    return (
        f"The PVC may have been written since it was restored. If it has your current data, {keep}. {stale}, {rollback}"
        " replaces the volume and retains the current one."
    )


def rollback_commands(
    plans: Mapping[str, PlannedRestore], chosen: Mapping[str, Backup], command: Callable[[Sequence[str], str], str]
) -> Iterator[tuple[str, str]]:
    """Yield each label with the rollback that gives it its chosen backup. The PVCs of one run share a command."""
    runs: dict[object, list[str]] = defaultdict(list)
    for label in plans.keys() & chosen.keys():
        runs[value_at(plans[label].spec, "source.bank.bankRef.name"), chosen[label].run_key].append(label)
    for labels in map(sorted, runs.values()):
        is_newest = all(plans[each].history[0].backup_id == chosen[each].backup_id for each in labels)
        option = "" if is_newest else as_of_option(last_snapshot_at(chosen[each] for each in labels))
        for first in range(0, len(labels), MAX_SET_MEMBERS):
            batch = labels[first : first + MAX_SET_MEMBERS]
            yield from dict.fromkeys(batch, command(batch, option)).items()
