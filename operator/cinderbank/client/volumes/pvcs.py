"""Finds the PVCs that exist, and the volume that each has now, from the best source that the user may read."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from cinderbank.api.view import AnyKind, BackupBank, VolumeRestore
from cinderbank.client.protection import NOT_CINDER, PVC_LOST, UNBOUND, PvcVerdict, best_verdicts
from cinderbank.client.volumes.objects import ByKind, whole_objects
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_RESTORE, Name, Raw
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.pvc.temporary import is_temporary_pvc
from cinderbank.text.mappings import value_at

_PROVISIONER = "volume.kubernetes.io/storage-provisioner"


@dataclass(frozen=True, slots=True, kw_only=True)
class Surroundings:
    """What is known besides our own objects. Every part is optional, because it needs a permission of its own."""

    namespace: str | None = None
    """The namespace of `pvcs`; None for all."""
    pvcs: Sequence[Raw] | None = None
    persistent_volumes: Sequence[Raw] | None = None
    operators: Sequence[Raw] = ()
    """The Deployments of the operator."""
    projects: Mapping[str, Sequence[VolumeFacts]] = field(default_factory=dict)
    """The volumes that Cinder lists for the credentials of a namespace, without the temporary ones."""

    def lists_pvcs_of(self, namespace: str) -> bool:
        return self.pvcs is not None and self.namespace in (None, namespace)


@dataclass(frozen=True, slots=True, kw_only=True)
class Pvc:
    namespace: str
    name: str
    uid: str = ""
    volume_id: str = ""
    """Empty if it has no Cinder volume, or if that is not known."""
    lack: str = ""
    """Unbound, PVCLost or NotCinder if it has no Cinder volume."""
    size_bytes: int | None = None
    created_at: datetime | None = None
    report: PvcVerdict | None = None
    """The operator's verdict, if a ClusterBackupBank serves the namespace and has seen this volume."""
    has_first_volume: bool = False
    """True if it is known to have the volume that was provisioned for it. Cinder's name of that is predictable."""

    @property
    def label(self) -> str:
        return f"{self.namespace}/{self.name}"


def find_pvcs(
    by_kind: ByKind, summaries: Mapping[Name, VolumeSummary], surroundings: Surroundings, now: float
) -> list[Pvc]:
    """Return the listed PVCs, and those that the operator reports for the namespaces that were not listed."""
    verdicts = best_verdicts(whole_objects(by_kind[BACKUP_BANK]), datetime.fromtimestamp(now, UTC))
    reports = {(each.namespace, each.pvc.name): each for each in verdicts}
    found = [_from_report(each) for each in verdicts if not surroundings.lists_pvcs_of(each.namespace)]
    persistent_volumes = {raw["metadata"]["name"]: raw for raw in surroundings.persistent_volumes or ()}
    recorded = dict(_recorded_volumes(by_kind, summaries))
    for raw in surroundings.pvcs or ():
        metadata = AnyKind(raw).metadata
        report = reports.get((metadata.namespace, metadata.name))
        if report is None and is_temporary_pvc(raw):
            continue
        found.append(_from_object(raw, report, persistent_volumes, recorded))
    return found


def has_complete_report(bank: BackupBank) -> bool:
    """Return True if the status of this BackupBank names every PVC of its namespace."""
    report = bank.status.protection
    return report is not None and report.pvc_count == len(report.pvcs)


def _from_report(report: PvcVerdict) -> Pvc:
    volume_id = report.pvc.volume_id or ""
    lack = "" if volume_id else report.pvc.reason or ""
    return Pvc(namespace=report.namespace, name=report.pvc.name, volume_id=volume_id, lack=lack, report=report)


def _from_object(
    raw: Raw, report: PvcVerdict | None, persistent_volumes: Mapping[str, Raw], recorded: Mapping[str, str]
) -> Pvc:
    metadata = AnyKind(raw).metadata
    size = value_at(raw, "status.capacity.storage") or value_at(raw, "spec.resources.requests.storage")
    volume_name = value_at(raw, "spec.volumeName") or ""
    pvc = Pvc(
        namespace=metadata.namespace,
        name=metadata.name,
        uid=metadata.uid,
        size_bytes=quantity_bytes(str(size)) if size else None,
        created_at=metadata.creation_timestamp,
        has_first_volume=volume_name == f"pvc-{metadata.uid}",
    )
    phase = value_at(raw, "status.phase")
    if phase != "Bound":
        return replace(pvc, lack=PVC_LOST if phase == "Lost" else UNBOUND)
    if persistent_volume := persistent_volumes.get(volume_name):
        if value_at(persistent_volume, "spec.csi.driver") != CSI_DRIVER:
            return replace(pvc, lack=NOT_CINDER)
        volume_id = value_at(persistent_volume, "spec.csi.volumeHandle") or ""
        # Right after a rollback, the report is still about the volume that the PVC had before.
        is_current = report is not None and report.pvc.volume_id == volume_id
        return replace(pvc, volume_id=volume_id, report=report if is_current else None)
    if report and report.pvc.volume_id:
        return replace(pvc, volume_id=report.pvc.volume_id, report=report)
    if volume_name in recorded:
        return replace(pvc, volume_id=recorded[volume_name])
    has_other_driver = metadata.annotations.get(_PROVISIONER, CSI_DRIVER) != CSI_DRIVER
    if has_other_driver or (report and report.pvc.reason == NOT_CINDER):
        return replace(pvc, lack=NOT_CINDER)
    return pvc


def _recorded_volumes(by_kind: ByKind, summaries: Mapping[Name, VolumeSummary]) -> Iterator[tuple[str, str]]:
    """Yield the names of PersistentVolumes with their volumes, for a team, which may not read them. The best come last."""
    for (_, volume_id), summary in summaries.items():
        name = summary.cinder_name or summary.name
        # The CSI driver names a volume after its PersistentVolume. A restored copy may have taken that name over.
        if name.startswith("pvc-") and not summary.origin:
            yield name, volume_id
    for item in by_kind[VOLUME_RESTORE]:
        status = VolumeRestore(item.raw).status
        if status.pvc and status.created_volume_id:
            yield status.pvc.persistent_volume, status.created_volume_id
    for item in by_kind[VOLUME_BACKUP]:
        if item.persistent_volume and item.volume_id:
            yield item.persistent_volume, item.volume_id
