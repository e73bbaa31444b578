"""Reads what `get volumes --max-age` and `--exclude` need: the disks that exist, and whether the bank can be read."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.view import BackupBank, or_empty
from cinderbank.backup.root_disk import root_disk_of
from cinderbank.bank.catalog.backup import Backup
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.backup_age import AgeLimit
from cinderbank.client.cluster import Cluster
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.protection import HARMLESS_STATES, NOT_CONFIRMED
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.errors import CinderbankError, Forbidden, StoreFull
from cinderbank.facts import ServerFacts, VolumeFacts, VolumeId
from cinderbank.kube.paths import pvc_path
from cinderbank.lineage import is_root_disk_id
from cinderbank.policy.volume_selection import TRANSIENT_STATUSES
from cinderbank.time_format import parse_time_or_none


@dataclass
class Disks:
    """The volumes and root disks that exist now."""

    volumes: list[VolumeFacts] = field(default_factory=list)
    root_disks: list[VolumeFacts] = field(default_factory=list)
    servers: Sequence[ServerFacts] = ()
    gaps: dict[str, ObjectProblem] = field(default_factory=dict)
    """Why there may be more, by the name of what could not be read."""

    @property
    def all(self) -> list[VolumeFacts]:
        return [*self.volumes, *self.root_disks]


@dataclass(frozen=True, slots=True)
class AgeVerdict:
    newest_good: Backup | None
    why_overdue: str


def read_project_disks(
    backend: Backend, volumes: Sequence[VolumeFacts], history: Sequence[Backup], exclusion: Exclusion
) -> Disks:
    """Add the root disks to the project's volumes. If Nova fails, that is a gap, and the volumes can still be judged."""
    # The SDK takes a second to load.
    from cinderbank.cli.server_backups import may_have_root_disk
    from cinderbank.client.clouds import open_connection
    from cinderbank.openstack.nova import OpenStackNova, unreachable_server_error

    disks = Disks(list(volumes))
    try:
        with open_connection(backend.cloud()) as connection:
            nova = OpenStackNova(connection)
            listed = nova.list_servers()
            disks.root_disks = [root_disk_of(each) for each in listed.servers if may_have_root_disk(nova, each)]
    except CinderbankError as error:
        if error.reason == "ComputeNotFound" and not _has_signs_of_servers(volumes, history):
            say("The cloud has no Nova, so there are no root disks.")
        else:
            disks.gaps["servers"] = explain_reason(error.reason, f"Nova cannot be read: {error.message}")
        return disks
    disks.servers = listed.servers
    for server_id in listed.unreachable_ids:
        if not exclusion.matches_id(server_id):
            cause = unreachable_server_error(server_id)
            disks.gaps[f"server/{server_id}"] = explain_reason(cause.reason, cause.message)
    return disks


def _has_signs_of_servers(volumes: Sequence[VolumeFacts], history: Sequence[Backup]) -> bool:
    """Distinguish a catalog that lacks the cloud's Nova from a standalone Cinder."""
    return any(each.server_ids for each in volumes) or any(is_root_disk_id(each.key.volume_id) for each in history)


def read_team_disks(cluster: Cluster, bank: BackupBank, exclusion: Exclusion) -> Disks:
    """Return the volumes of the namespace's PVCs, as the operator reports them. A team cannot query the cloud."""
    disks = Disks()
    report = bank.status.protection
    if report is None or report.pvc_count != len(report.pvcs):
        message = f"bank/{bank.metadata.name} does not list all PVCs of namespace {cluster.namespace}"
        disks.gaps["claims"] = explain_reason(NOT_CONFIRMED, message)
    created_at = {}
    with suppress(Forbidden):  # then no PVC counts as new
        for raw in cluster.api.list_all(pvc_path(cluster.namespace)):
            created_at[raw["metadata"]["name"]] = parse_time_or_none(raw["metadata"].get("creationTimestamp"))
    for pvc in report.pvcs if report else ():
        label = f"{cluster.namespace}/{pvc.name}"
        is_excluded = exclusion.matches_name(pvc.name) or exclusion.matches_name(label)
        if pvc.volume_id:
            disks.volumes.append(
                VolumeFacts(
                    id=VolumeId(pvc.volume_id), name="", status="", size_gib=0, created_at=created_at.get(pvc.name)
                )
            )
        elif pvc.reason and pvc.reason not in HARMLESS_STATES and not is_excluded:
            message = f"the volume of PVC {label} is not known ({pvc.reason})"
            disks.gaps[f"claim/{pvc.name}"] = explain_reason(pvc.reason, message)
    return disks


def bank_problems(bank: BackupBank) -> dict[str, ObjectProblem]:
    """Return why the cluster's objects do not prove that the bank has their backups. They outlast a lost bucket."""
    name = f"bank/{bank.metadata.name}"
    ready = bank.condition("Ready")
    if ready.status != "True" and ready.reason != StoreFull.default_reason:  # a full store can be read
        cause = ready.message or "no operator has validated it"
        return {name: explain_reason(ready.reason or "BankNotReady", f"{name} is not Ready: {cause}")}
    if stale := why_bank_is_stale(bank, datetime.now(UTC)):
        return {name: explain_reason(NOT_CONFIRMED, f"{name}: {stale}")}
    if reason := or_empty(bank.status.catalog, CatalogStatus).reason:
        return {name: explain_reason(reason, f"{name} could not be read in the last sync of its catalog ({reason})")}
    return {}


def judge_disks(
    backend: Backend, disks: Sequence[VolumeFacts], history: Sequence[Backup], max_age: timedelta
) -> dict[str, AgeVerdict]:
    """Return the verdicts by volume ID. A disk that is being created or deleted cannot be backed up, and gets none."""
    limit = AgeLimit(max_age, datetime.now(UTC))
    backups: dict[str, list[Backup]] = defaultdict(list)
    for point in history:
        backups[point.key.volume_id].append(point)
    judged = [each for each in disks if each.status not in TRANSIENT_STATUSES]
    # The history may be a sample, in which newer bad backups hide a good one.
    if suspects := {each.id for each in judged if limit.why_overdue(each, backups[each.id])}:
        for point in backend.source.recent_backups(suspects, max_age):
            backups[point.key.volume_id].append(point)
    verdicts: dict[str, AgeVerdict] = {}
    for disk in judged:
        own = backups[disk.id]
        verdicts[disk.id] = AgeVerdict(limit.newest_good(own), limit.why_overdue(disk, own))
    return verdicts
