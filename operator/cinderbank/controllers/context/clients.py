"""Holds the clients that all reconcilers share, in one Context."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from cinderbank import facts
from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_conditions import bank_not_ready_error
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.config import DEFAULT_CLOUD_REQUESTS_PER_SECOND, CephCluster
from cinderbank.controllers.context.banks import BankClients, OpenBank
from cinderbank.controllers.context.clouds import CloudCache, CloudClients
from cinderbank.controllers.context.cluster_access import ClusterAccess, NamespaceCloud, require_same_owner
from cinderbank.controllers.context.orphans import OrphanCleaner
from cinderbank.controllers.context.owner_cache import OwnerCache
from cinderbank.controllers.context.protection_reports import ProtectionReports
from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.jobs.credential_renewal import RENEWAL_WAIT_SECONDS
from cinderbank.jobs.job import JobAccess
from cinderbank.kube.client import KubeApi
from cinderbank.kube.inventory import ProjectKey, ResourceInventory
from cinderbank.kube.jobs import Runner
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.kube.set_index import SetIndex
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.kube.work_queue import RunQueue
from cinderbank.lineage import BackupOrigin
from cinderbank.metrics import Metrics
from cinderbank.model import ApiCondition, find_condition, merge_conditions
from cinderbank.ports.clock import BackupIdSource, Clock
from cinderbank.system.address_filter import list_denied_networks
from cinderbank.system.cache import Cache, RecentValues

MAX_CACHED_ORIGINS = 100_000
"""This many cached backup origins take about 30 MiB."""

_MAX_RECENT_COMMITS = 1000
_RECENT_COMMIT_SECONDS = 120.0

CLUSTER_ID_NAMESPACE = "kube-system"
"""The uid of this namespace is the usual id of a cluster: it exists as long as the cluster does."""


def read_cluster_uid(api: KubeApi) -> str | None:
    """Return the cluster's uid; None if a namespaced operator may not read it. Raises Unavailable, AuthRefused."""
    try:
        raw = api.get(namespace_path(CLUSTER_ID_NAMESPACE))
    except Forbidden:
        return None
    return None if raw is None else str(raw["metadata"]["uid"])


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    """Whether and where Jobs get volumes as devices; see `config.Settings`."""

    are_enabled: bool = False
    namespace: str = ""
    cross_az_attach: bool = False


@dataclass(kw_only=True)
class Context:
    """What every reconciler uses: the API server, clouds, banks and jobs. `collections` runs garbage collection."""

    api: KubeApi
    writer: StatusWriter
    events: KubeEvents
    metrics: Metrics
    inventory: ResourceInventory
    clouds: CloudCache
    banks: BankClients
    transfers: Runner
    checks: Runner
    collections: Runner
    clock: Clock
    identities: BackupIdSource
    transfer_slots: int
    """Number of transfers that this operator runs at once."""
    retry_seconds: float
    """The longest retry delay of an object that waits for something that is not watched."""
    left: OrphanCleaner
    run_queue: RunQueue
    sets: SetIndex
    csi_auth_urls: tuple[str, ...] = ()
    cloud_requests_per_second: float = DEFAULT_CLOUD_REQUESTS_PER_SECOND
    devices: DeviceSettings = field(default_factory=DeviceSettings)
    ceph_clusters: tuple[CephCluster, ...] = ()
    pvc_restores: RestoreIndex = field(default_factory=RestoreIndex)
    owner_cache: OwnerCache = field(default_factory=OwnerCache)
    origins: Cache[tuple[str, ...], BackupOrigin] = field(default_factory=lambda: Cache(MAX_CACHED_ORIGINS))
    """Which namespace created each backup, according to its manifest; see `controllers.ownership`."""
    started_at: datetime | None = None
    """When this operator began to work."""
    protection_reports: ProtectionReports = field(default_factory=ProtectionReports)

    @cached_property
    def cluster_access(self) -> ClusterAccess:
        return ClusterAccess(self.api, self.clock, self.devices.namespace)

    @cached_property
    def recent_commits(self) -> RecentValues[tuple[object, ...], str]:
        """`ResourceInventory.bank_version` at the time of each commit, by namespace, BackupBank, and site with ID."""
        return RecentValues(_MAX_RECENT_COMMITS, _RECENT_COMMIT_SECONDS)

    def open_cloud(self, project: ProjectKey, *, has_begun: bool = False) -> CloudClients:
        """Open a cloud as its namespace may use it. Work that `has_begun` outlasts the selection of the namespace."""
        if project.cluster_bank is None:
            return self.clouds.open(project.namespace, project.secret_name, project.cloud_name)
        return self.cluster_access.open_cloud(self.clouds, project.namespace, project.cluster_bank, has_begun=has_begun)

    def secrets_namespace(self, namespace: str, name: str, spec: BackupBankSpec, bank_id: str | None) -> str:
        """Return the namespace of a BackupBank's Secrets. Raises CinderbankError for an edited or forged child."""
        if spec.cluster_bank is None:
            return namespace
        self.cluster_access.require_genuine(namespace, name, spec, was_validated=bank_id is not None)
        return self.cluster_access.secrets_namespace

    def open_bank(self, namespace: str, name: str) -> OpenBank:
        """Open the bank of a BackupBank, without the backups that are hidden from its namespace. Raises CinderbankError
        with a reason if it is missing or unusable."""
        raw = self.api.get(object_path(BACKUP_BANK, namespace, name))
        if raw is None:
            raise InvalidSpec(
                f"BackupBank {namespace}/{name} does not exist; create it, and work continues automatically",
                reason="BankNotFound",
            )
        spec = BackupBankSpec.read(raw.get("spec"), "spec")
        # An unreadable bankID must not count as a missing one.
        status = BackupBankStatus.read(_without_protection(raw.get("status")), "status")
        ready, stalled = find_condition(status.conditions, "Ready"), find_condition(status.conditions, "Stalled")
        not_ready = ready is not None and ready.status == "False"
        error = bank_not_ready_error(
            f"{namespace}/{name}",
            bank_id=status.bank_id,
            not_ready=(ready.reason, ready.message) if ready is not None and not_ready else None,
            stalled=stalled is not None and stalled.status == "True",
            deleting="deletionTimestamp" in raw["metadata"],
        )
        if error is not None:
            if spec.copy_to is not None and not_ready:
                error.message += (
                    f". BackupBank {spec.copy_to.name} has copies of its backups: a VolumeRestore with"
                    " source.bank restores them"
                )
            raise error
        secrets_namespace = self.secrets_namespace(namespace, name, spec, status.bank_id)
        visibility = status.visibility.to_domain(namespace) if status.visibility else None
        return self.banks.open(secrets_namespace, spec, status.bank_id, status.encryption, visibility)

    def job_access(
        self, bank: OpenBank, cloud: CloudClients | None = None, *, target: OpenBank | None = None
    ) -> JobAccess:
        """Return the credentials of a job. Raises Unsupported if only some of them belong to ClusterBackupBanks."""
        if target is not None:
            require_same_owner(bank, bool(target.spec.cluster_bank))
        if cloud is not None:
            require_same_owner(bank, isinstance(cloud, NamespaceCloud))
        return JobAccess(
            bank.for_job(self.transfer_slots),
            None if cloud is None else cloud.for_job(),
            None if target is None else target.for_job(self.transfer_slots),
            list_denied_networks(),
            RENEWAL_WAIT_SECONDS,
        )


def status_conditions(raw: Raw, found: Iterable[facts.Condition], now: datetime) -> tuple[ApiCondition, ...]:
    """Convert `found` to conditions for the status of `raw`; unchanged conditions keep their transition times."""
    previous = (raw.get("status") or {}).get("conditions")
    return merge_conditions(found, previous, raw["metadata"].get("generation", 0), now)


def _without_protection(status: object) -> object:
    """Omit the part of a BackupBank's status that lists each PVC. Every backup of the namespace would validate it."""
    if not isinstance(status, dict):
        return status
    return {name: value for name, value in status.items() if name != "protection"}
