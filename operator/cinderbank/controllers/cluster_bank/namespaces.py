"""Reads what a ClusterBackupBank needs to know about every namespace, with one list request for each kind."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.protection_status import PvcProtection, RetainedVolume
from cinderbank.api.suspension import annotated_site, sites_of
from cinderbank.api.view import EPOCH, AnyKind
from cinderbank.controllers.cluster_bank.protection import PVC_LOST, UNBOUND, BoundPvc
from cinderbank.controllers.context.clients import Context
from cinderbank.facts import VolumeId
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import kind_path
from cinderbank.kube.pvc.volume_owners import VolumeOwner
from cinderbank.runs.pvc.temporary import is_files_pvc

NAMESPACES_PATH = "/api/v1/namespaces"


@dataclass(slots=True)
class NamespaceState:
    name: str
    is_selected: bool
    pvcs: list[BoundPvc] = field(default_factory=list)
    pvcs_without_volume: list[PvcProtection] = field(default_factory=list)
    """The unbound and Lost PVCs that are not excluded."""
    retained_volumes: list[RetainedVolume] = field(default_factory=list)
    needs_bank: bool = False
    """True if it has a Cinder PVC, or an unbound one, which may wait for a restore."""
    is_stored: bool = False
    """True if the prefix has its bank."""
    banks: dict[str, Raw] = field(default_factory=dict)
    policies: dict[str, Raw] = field(default_factory=dict)
    is_suspended: bool = False
    uid: str = ""


def read_namespaces(context: Context, spec: ClusterBackupBankSpec) -> dict[str, NamespaceState]:
    """Return all namespaces, except the operator's and those that are being deleted. Raises API errors."""
    api = context.api
    access = context.cluster_access
    found: dict[str, NamespaceState] = {}
    annotated: list[Raw] = []
    for raw in api.list_all(NAMESPACES_PATH):
        name = raw["metadata"]["name"]
        if not AnyKind(raw).is_deleting and name != access.secrets_namespace:
            found[name] = NamespaceState(name, access.selects(spec, raw), uid=raw["metadata"]["uid"])
            if annotated_site(raw):
                annotated.append(raw)
    pvcs = [raw for raw in api.list_all("/api/v1/persistentvolumeclaims") if not is_files_pvc(raw)]
    # The PersistentVolumes are listed after the PVCs, so that none of a bound PVC is missing.
    volumes = _cinder_volumes(access.owners.by_volume(is_fresh=True))
    by_pvc_uid = {owner.pvc_uid: (volume_id, owner) for volume_id, owner in volumes}
    for raw in pvcs:
        if state := found.get(raw["metadata"]["namespace"]):
            _add_pvc(state, spec, raw, by_pvc_uid)
    bound_ids = _bound_volume_ids(found)
    for volume_id, owner in volumes:
        if owner.is_retained and volume_id not in bound_ids and owner.namespace in found:
            found[owner.namespace].retained_volumes.append(_retained_volume(volume_id, owner))
    for kind in (BACKUP_BANK, VOLUME_BACKUP_POLICY):
        for raw in api.list_all(kind_path(kind, None)):
            if state := found.get(raw["metadata"]["namespace"]):
                (state.banks if kind == BACKUP_BANK else state.policies)[raw["metadata"]["name"]] = raw
    parents = [*api.list_all(kind_path(CLUSTER_BACKUP_BANK, None))] if annotated else []
    for raw in annotated:
        state = found[raw["metadata"]["name"]]
        state.is_suspended = annotated_site(raw) in sites_of(raw, parents, state.banks.values())
    return found


def _cinder_volumes(owners: Mapping[str, Sequence[VolumeOwner]]) -> list[tuple[VolumeId, VolumeOwner]]:
    volumes: list[tuple[VolumeId, VolumeOwner]] = []
    for handle, of_volume in owners.items():
        volumes += ((VolumeId(handle), owner) for owner in of_volume)
    return volumes


def _add_pvc(
    state: NamespaceState, spec: ClusterBackupBankSpec, raw: Raw, volumes: Mapping[str, tuple[VolumeId, VolumeOwner]]
) -> None:
    """Add a PVC to its namespace. `volumes` are the Cinder volumes by the uid of their PVC."""
    metadata = AnyKind(raw).metadata
    is_excluded = spec.policy is not None and spec.policy.excludes(raw["metadata"])
    phase = (raw.get("status") or {}).get("phase")
    if phase != "Bound":
        state.needs_bank = True
        if not is_excluded:
            reason = PVC_LOST if phase == "Lost" else UNBOUND
            state.pvcs_without_volume.append(PvcProtection(name=metadata.name, reason=reason))
    elif metadata.uid in volumes:
        volume_id, owner = volumes[metadata.uid]
        state.needs_bank = True
        state.pvcs.append(BoundPvc(metadata.name, volume_id, owner.created_at, is_excluded, owner.is_restored))
    else:
        state.pvcs.append(BoundPvc(metadata.name, None, EPOCH, is_excluded))


def _bound_volume_ids(namespaces: Mapping[str, NamespaceState]) -> set[VolumeId | None]:
    found: set[VolumeId | None] = set()
    for state in namespaces.values():
        found.update(each.volume_id for each in state.pvcs)
    return found


def _retained_volume(volume_id: VolumeId, owner: VolumeOwner) -> RetainedVolume:
    return RetainedVolume(
        namespace=owner.namespace,
        pvc=owner.pvc_name,
        persistent_volume=owner.persistent_volume,
        volume_id=volume_id,
        size_bytes=owner.size_bytes,
        is_static=owner.is_static or None,
    )
