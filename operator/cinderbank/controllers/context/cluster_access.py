"""Decides whether a namespace gets the credentials of a ClusterBackupBank; see docs/reference/security.md."""

import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, fields, replace
from typing import Any, NoReturn, cast

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.selection_status import SelectionStatus
from cinderbank.api.view import AnyKind, ClusterBackupBank
from cinderbank.api.volume_restore import Mappings
from cinderbank.controllers.context.banks import OpenBank
from cinderbank.controllers.context.clouds import CloudCache, CloudClients
from cinderbank.controllers.context.namespace_quota import read_class_types
from cinderbank.controllers.context.namespace_volumes import NamespaceVolumes
from cinderbank.errors import CinderbankError, Forbidden, Unavailable, Unsupported, format_names
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.client import SHARED_READ_SECONDS, KubeApi
from cinderbank.kube.namespace_grants import NamespaceGrants
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import kind_path, namespace_path, object_path
from cinderbank.kube.pvc.client import KubePvcs, VolumeHandles
from cinderbank.kube.pvc.volume_owners import VolumeOwners
from cinderbank.ports.clock import Clock
from cinderbank.system.cache import Cache, TtlCache

NOT_ALLOWED = "NotAllowedForTeams"
NOT_SERVED = "NamespaceNotServed"
_MAX_CACHED_HOMES = 100_000
_MAX_CACHED_SPECS = 8


def not_allowed_error(what: str, remedy: str) -> Unsupported:
    return Unsupported(f"{what} cannot be used with a ClusterBackupBank; {remedy}", reason=NOT_ALLOWED)


def require_same_owner(bank: OpenBank, is_of_cluster: bool) -> None:
    """Raise Unsupported unless the bank and its counterpart, a cloud or a bank, are both the cluster's or the team's."""
    if bool(bank.spec.cluster_bank) != is_of_cluster:
        raise not_allowed_error(
            "a bank or a cloud Secret of the namespace",
            "use the cluster's bank with cloudCredentialsRef.clusterBank, or your own bank with your own Secret",
        )


class _NoKeyManager:
    def __getattr__(self, name: str) -> NoReturn:
        raise not_allowed_error("the key manager", "use encryptedVolumes: Reencrypt, with the Device transport")


@dataclass(frozen=True, slots=True, kw_only=True)
class NamespaceCloud(CloudClients):
    """The cloud of a ClusterBackupBank, as one namespace may use it."""

    unrestricted: CloudClients
    cluster_bank: ClusterBackupBankSpec

    @property
    def volumes(self) -> NamespaceVolumes:
        return cast(NamespaceVolumes, self.cinder)

    @property
    def nova(self) -> NoReturn:
        raise not_allowed_error("servers", "select PVCs instead")

    @property
    def groups(self) -> NoReturn:
        raise not_allowed_error("volume groups", "select PVCs instead")

    def for_job(self) -> JobCloud:
        return self.unrestricted.for_job()

    def with_default_mappings(self, own: Mappings) -> Mappings:
        defaults = self.cluster_bank.mappings or Mappings()
        return Mappings(**{name: {**(getattr(defaults, name) or {}), **(values or {})} for name, values in own})

    def require_offered_types(self, names: Iterable[str | None]) -> None:
        """Raise Unsupported for a volume type that neither a StorageClass nor the ClusterBackupBank names."""
        policy, offered = self.cluster_bank.policy, {*(self.cluster_bank.mappings or Mappings()).volume_type.values()}
        offered.add((policy and policy.drill and policy.drill.volume_type) or "")
        if wanted := set(filter(None, names)) - offered:
            offered.update(read_class_types(self.volumes.api).values())
        if refused := wanted - offered:
            remedy = (
                f"remove it, or choose one that the cluster offers: {format_names(sorted(offered - {''})) or 'none'}"
            )
            raise not_allowed_error(f'the volume type "{min(refused)}"', remedy)


def unrestricted(cloud: CloudClients) -> CloudClients:
    """Return the clients of the whole project. What they read must not reach a status unfiltered."""
    return cloud.unrestricted if isinstance(cloud, NamespaceCloud) else cloud


def for_next_reconciliation(cloud: CloudClients) -> CloudClients:
    """Return the same clients, without what they have learnt about the owners of volumes."""
    if not isinstance(cloud, NamespaceCloud):
        return cloud
    volumes: Any = replace(cloud.volumes)
    return replace(cloud, cinder=volumes)


def is_same_cloud(one: CloudClients, other: CloudClients) -> bool:
    """Return True if two openings of the same reference have found the same credentials and restrictions."""
    if isinstance(one, NamespaceCloud) and isinstance(other, NamespaceCloud) and one.cluster_bank != other.cluster_bank:
        return False
    return one.secret == other.secret


class ClusterAccess:
    """Checks each use of a ClusterBackupBank against the API server. Thread-safe. Raises CinderbankError."""

    def __init__(self, api: KubeApi, clock: Clock, secrets_namespace: str) -> None:
        self.secrets_namespace = secrets_namespace
        self.grants = NamespaceGrants(api, secrets_namespace)
        self.handles = VolumeHandles()
        self.owners = VolumeOwners(api, clock)
        self.home_banks: Cache[tuple[str, ...], str] = Cache(_MAX_CACHED_HOMES)
        """The `lineage.HOME_BANK_TAG` of each backup; see `controllers.ownership`."""
        self._api = api
        self._clock = clock
        self._quota_locks: Cache[str, threading.Lock] = Cache(10_000)
        self._specs: Cache[str, ClusterBackupBankSpec] = Cache(_MAX_CACHED_SPECS)
        self._parents: TtlCache[str, Raw | None] = TtlCache(SHARED_READ_SECONDS, SHARED_READ_SECONDS, time.monotonic)

    def selects(self, spec: ClusterBackupBankSpec, namespace: Raw | None) -> bool:
        metadata = AnyKind(namespace).metadata
        return metadata.name not in ("", self.secrets_namespace) and spec.namespace_selector.matches(metadata.labels)

    def find_selection(self, name: str, namespace: str) -> SelectionStatus | None:
        """Return the proof that the ClusterBackupBank `name` selects the namespace now, or None. Uses no cache."""
        parent = self._api.get(object_path(CLUSTER_BACKUP_BANK, "", name))
        selected = self._find_selected(parent, namespace)
        if parent is None or selected is None:
            return None
        return SelectionStatus(
            since_time=self._clock.now().replace(microsecond=0),
            cluster_bank_uid=parent["metadata"]["uid"],
            cluster_bank_generation=parent["metadata"]["generation"],
            namespace_version=selected["metadata"]["resourceVersion"],
        )

    def find_spec(self, name: str) -> ClusterBackupBankSpec | None:
        """Return the spec of the ClusterBackupBank `name`, which may be a second old, or None if it does not exist."""
        raw = self._parents.get(name, lambda _: self._api.get(object_path(CLUSTER_BACKUP_BANK, "", name)))
        return None if raw is None else self._validated_spec(raw)

    def may_hold_copies(self, name: str) -> bool:
        """Return True if the ClusterBackupBank `name` receives copies, or may have: it makes no backups of its own."""
        for parent in map(ClusterBackupBank, self._api.list_all(kind_path(CLUSTER_BACKUP_BANK, None))):
            target = parent.spec.bank.copy_to
            if target is not None and target.name == name:
                return True
            if parent.metadata.name == name and parent.spec.policy is None:
                return True
        return False

    def require_genuine(self, namespace: str, name: str, bank: BackupBankSpec, *, was_validated: bool) -> None:
        """Raise unless this BackupBank is the one that its ClusterBackupBank defines for the namespace. One that
        `was_validated` outlasts the selection of its namespace, so that its runs can clean up before it is deleted."""
        if name != bank.cluster_bank:
            raise not_allowed_error(f"BackupBank {name}", f"delete it, and use BackupBank {bank.cluster_bank}")
        if not self.is_genuine(namespace, name, bank, was_validated=was_validated):
            message = f"BackupBank {name} differs from its ClusterBackupBank; waiting until the operator has updated it"
            raise Unavailable(message, reason="BankNotReady")

    def is_genuine(self, namespace: str, name: str, bank: BackupBankSpec, *, was_validated: bool = True) -> bool:
        # The BackupBank may be newer than the cached ClusterBackupBank.
        specs = (self._read(name, namespace, was_admitted=was_validated, is_fresh=each) for each in (False, True))
        return any(bank == spec.bank_for(name, namespace) for spec in specs)

    def open_cloud(self, clouds: CloudCache, namespace: str, name: str, *, has_begun: bool) -> NamespaceCloud:
        """Open the cloud of a ClusterBackupBank for a selected namespace, or for work that `has_begun` in one."""
        spec = self._read(name, namespace, was_admitted=has_begun)
        reference = spec.cloud_credentials_ref
        try:
            cloud = clouds.open(self.secrets_namespace, reference.secret_name, reference.cloud_name)
        except CinderbankError as error:  # its message may quote clouds.yaml
            message = f"the cloud of ClusterBackupBank {name} cannot be opened; an administrator sees why in its status"
            raise Unavailable(message, reason=error.reason) from None
        pvcs, lock = (
            KubePvcs(self._api, namespace, None, self.handles),
            self._quota_locks.get(namespace, threading.Lock),
        )
        volumes = NamespaceVolumes(
            cloud.cinder, self._api, pvcs, self.owners, namespace, self.secrets_namespace, spec.bank.site, lock
        )
        values = {each.name: getattr(cloud, each.name) for each in fields(CloudClients)}
        values |= {"cinder": volumes, "key_manager": _NoKeyManager(), "origin": f"{namespace} {cloud.origin}"}
        return NamespaceCloud(**values, unrestricted=cloud, cluster_bank=spec)

    def _read(self, name: str, namespace: str, *, was_admitted: bool, is_fresh: bool = False) -> ClusterBackupBankSpec:
        """Return the spec, or raise Forbidden. Only work that `was_admitted` gets a cached one."""
        path = object_path(CLUSTER_BACKUP_BANK, "", name)
        raw = (
            self._parents.get(name, lambda _: self._api.get(path))
            if was_admitted and not is_fresh
            else self._api.get(path)
        )
        if raw is not None and (was_admitted or self._find_selected(raw, namespace)):
            return self._validated_spec(raw)
        raise Forbidden(
            f"ClusterBackupBank {name} does not exist, is not accepted, or does not select namespace {namespace}; an"
            " administrator sees which in its status",
            reason=NOT_SERVED,
        )

    def _find_selected(self, parent: Raw | None, namespace: str) -> Raw | None:
        """Return the namespace if this ClusterBackupBank is in service and selects it."""
        if parent is None:
            return None
        spec = self._validated_spec(parent)
        if not AnyKind(parent).holds("Accepted") or AnyKind(parent).is_deleting:
            return None
        found = self._api.get(namespace_path(namespace))
        return found if self.selects(spec, found) else None

    def _validated_spec(self, parent: Raw) -> ClusterBackupBankSpec:
        """Return the spec of a ClusterBackupBank that was just read. It is validated again only if it differs."""
        spec = parent.get("spec")
        return self._specs.get(repr(spec), lambda: ClusterBackupBankSpec.read(spec, "spec"))
