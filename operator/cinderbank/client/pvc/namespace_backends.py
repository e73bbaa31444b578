"""The planning backends for one namespace of a ClusterBackupBank whose bank the client has read itself."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace

from cinderbank.api.volume_restore import ResolvedStatus, RestoreSelector
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.selector import Point
from cinderbank.client.pvc.preflight import Preflight
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.dry_run import PlannedRestore, with_excluded_warnings
from cinderbank.client.restore.requests import AllPvcsRequest
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import BackupSelector, RunWarning, SelectionFailure, size_gib
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.mappings import value_at


def is_of_namespace(point: Point, namespace: str) -> bool:
    """Return False if the backup names a PVC of another namespace. A team can write any tags into its backups."""
    return point.last_claim is None or point.last_claim[0] == namespace


@dataclass
class NamespaceBackend:
    """Plans through the `operator`. It adds the `points` from the bank to the catalog, so that no PVC is missed."""

    operator: ClusterBackend
    bank_name: str
    points: list[Point]

    def __post_init__(self) -> None:
        self.cluster = self.operator.cluster
        self.namespace = self.operator.namespace
        self.credentials: Raw = {"clusterBank": self.bank_name}

    def volumes(self, site: str | None) -> list[tuple[str, str]]:
        return sorted({each.volume for each in self.points if site in (None, each.key.site)})

    def history(self) -> list[Point]:
        by_key = {each.key: each for each in (*self.operator.history(), *self.points)}
        return [each for each in by_key.values() if is_of_namespace(each, self.namespace)]

    def gaps(self) -> list[RunWarning]:
        return self.operator.gaps()

    def plan(self, specs: Mapping[str, Raw]) -> list[PlannedRestore]:
        return self.operator.plan(specs)

    def with_lost(self, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        return self.operator.with_lost(plans)

    def with_known_backups(self, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        return self.with_lost(plans)

    def unfinished(self, spec: Raw) -> Raw | None:
        return self.operator.unfinished(spec)

    def suggest(self, *words: str) -> str:
        return self.operator.suggest(*words)

    def for_bank(self, namespace: str, bank: str | None) -> ClusterBackend:
        return self.operator.for_bank(namespace, bank)


@dataclass
class PreviewBackend(NamespaceBackend):
    """Answers dry runs with the functions that the operator uses. It creates nothing, and needs no namespace."""

    bank: StoredBank
    request: AllPvcsRequest
    preflight: Preflight

    def history(self) -> list[Point]:
        return self.points

    def gaps(self) -> list[RunWarning]:
        return []

    def with_lost(self, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        wanted = BackupSelector(tags=dict(self.request.tag), as_of=self.request.as_of)
        return [*with_excluded_warnings(plans, self.points if self.request.site else (), wanted)]

    def plan(self, specs: Mapping[str, Raw]) -> list[PlannedRestore]:
        head = {"kind": VOLUME_RESTORE, "metadata": {"name": "preview", "namespace": self.namespace}}
        cloud = {"cloud": f"that of ClusterBackupBank {self.bank_name}"}
        return [
            PlannedRestore(label, {**head, "spec": spec, "status": self._status(spec) | cloud})
            for label, spec in specs.items()
        ]

    def _status(self, spec: Raw) -> Raw:
        source = spec["source"]["bank"]
        chosen = None
        if "selector" in source:
            wanted = RestoreSelector.read(source["selector"], "selector").to(BackupSelector)
            if isinstance(selection := self.bank.select(replace(wanted, with_history=True)), SelectionFailure):
                return _failed_status(selection.reason, selection.message)
            source = {"backupID": selection.backup_id, "site": selection.site}
            chosen = selection
        if (found := self.bank.find(source["backupID"], source["site"])) is None:
            raise InvalidSpec(f"backup {source['backupID']} was just deleted", reason="BackupNotFound")
        named = {"backup_id": found.backup_id, "site": found.site, "snapshot_at": found.snapshot_at}
        fields = {**(asdict(chosen) if chosen else named), "bank_name": self.bank_name, "reason": "NewestThatFits"}
        resolved = ResolvedStatus.read(fields, "backup").dump()
        status: Raw = {
            "conditions": [{"type": "Ready", "status": "True"}],
            "resolved": resolved,
            "source": {"id": found.volume_id, "name": found.volume_name, "metadata": dict(found.volume_metadata)},
        }
        plan: Raw = {"sizeGiB": size_gib(found.size_bytes), "warnings": []}
        # A dry run without a PVC only looks up the backup of one that exists.
        if value_at(spec, "target.persistentVolumeClaim"):
            try:
                plan = self.preflight.check(self.bank, found, spec).dump()
            except CinderbankError as error:  # it concerns only this PVC
                return status | _failed_status(error.reason, error.message)
        plan["bytesToMove"] = found.size_bytes if found.data_bytes is None else found.data_bytes
        plan["warnings"] = [*resolved.get("warnings", ()), *plan["warnings"]]
        return status | {"plan": plan}


def _failed_status(reason: str, message: str) -> Raw:
    return {
        "phase": "Failed",
        "conditions": [{"type": "Ready", "status": "False", "reason": reason, "message": message}],
    }
