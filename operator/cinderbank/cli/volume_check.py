"""Reads what `get volumes --max-age` and `--exclude` need: the disks that exist, and whether the bank can be read."""

from collections import defaultdict
from collections.abc import Sequence, Set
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
from cinderbank.client.catalog.source import BackupSource
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.protection import NOT_CONFIRMED
from cinderbank.client.volumes.health import Health
from cinderbank.errors import CinderbankError, StoreFull
from cinderbank.facts import ServerFacts, VolumeFacts
from cinderbank.lineage import is_root_disk_id
from cinderbank.policy.volume_selection import TRANSIENT_STATUSES


@dataclass
class Disks:
    """The volumes and root disks that exist now."""

    volumes: list[VolumeFacts] = field(default_factory=list)
    root_disks: list[VolumeFacts] = field(default_factory=list)
    servers: Sequence[ServerFacts] = ()
    skipped_ids: Set[str] = frozenset()
    """The volumes that a ClusterBackupBank leaves out on purpose."""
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


def bank_problem(bank: BackupBank, health: Health) -> ObjectProblem | None:
    """Return why the cluster's objects do not prove that the bank has their backups. They outlast a lost bucket."""
    namespace = bank.metadata.namespace
    name = f"bank/{bank.metadata.name} of namespace {namespace}"
    ready = bank.condition("Ready")
    is_full = ready.reason == StoreFull.default_reason  # a full store can be read
    if ready.status != "True" and not is_full:
        cause = ready.message or "no operator has validated it"
        return explain_reason(ready.reason or "BankNotReady", f"{name} is not Ready: {cause}")
    if down := health.operator_problem(namespace):
        return explain_reason(NOT_CONFIRMED, down.message)
    if reason := or_empty(bank.status.catalog, CatalogStatus).reason:
        return explain_reason(reason, f"{name} could not be read in the last sync of its catalog ({reason})")
    return None if is_full else health.bank_problem(namespace, bank.metadata.name)


def judge_disks(
    disks: Sequence[VolumeFacts], history: Sequence[Backup], max_age: timedelta, sampled: BackupSource | None
) -> dict[str, AgeVerdict]:
    """Return the verdicts by volume ID. A disk that is being created or deleted cannot be backed up, and gets none.
    `sampled` is the source of `history` if that is only a sample."""
    limit = AgeLimit(max_age, datetime.now(UTC))
    backups: dict[str, list[Backup]] = defaultdict(list)
    for point in history:
        backups[point.key.volume_id].append(point)
    judged = [each for each in disks if each.status not in TRANSIENT_STATUSES]
    # In a sample, newer bad backups may hide a good one.
    if sampled and (suspects := {each.id for each in judged if limit.why_overdue(each, backups[each.id])}):
        for point in sampled.recent_backups(suspects, max_age):
            backups[point.key.volume_id].append(point)
    verdicts: dict[str, AgeVerdict] = {}
    for disk in judged:
        own = backups[disk.id]
        verdicts[disk.id] = AgeVerdict(limit.newest_good(own), limit.why_overdue(disk, own))
    return verdicts
