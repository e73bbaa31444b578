"""Finds the PVC, or else the server, that the source volume belongs to, however the spec names that volume.

| the volume | the backup records |
|---|---|
| is bound to a PVC of this namespace | the PVC, with labels, annotations and creator |
| is bound to the PVC of another namespace that its metadata names | what the PersistentVolume says; the PVC is not read |
| is no longer bound to the PVC that its metadata names | the tag `pvc-unbound` |
| has no PVC, and is attached | the server, the device, and whether it is the boot disk |

A Kubernetes outage delays the backup. After a permission error or any Nova error, it records less and warns.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cinderbank import lineage
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.facts import VolumeFacts
from cinderbank.runs.pvc.interface import (
    CSI_DRIVER,
    UNKNOWN_FILE_SYSTEM,
    PersistentVolumeFacts,
    PvcFacts,
    Pvcs,
    PvcVolume,
    allowed_file_system,
    has_volume,
    is_object_name,
    pvc_to_tags,
    to_pvc_volume,
)
from cinderbank.runs.pvc.metadata import PvcMetadata, metadata_tags
from cinderbank.runs.state import RunIdentity
from cinderbank.runs.steps import ReconcileContext

NOT_DESCRIBED = "SourceNotDescribed"


@dataclass(frozen=True, slots=True)
class SourceDetails:
    pvc: PvcVolume | None = None
    """The PVC, if it is in the backup's own namespace."""
    tags: Mapping[str, str] = field(default_factory=dict)
    server: str | None = None
    """The description of a server that has no other volume, so that this backup is a complete set."""
    gap: str = ""
    """What the backup does not record, and why."""


_UNBOUND = SourceDetails(tags={lineage.UNBOUND_TAG: "true"})


def describe_pvc(pvc: PvcFacts, volume: PersistentVolumeFacts) -> SourceDetails:
    found = to_pvc_volume(pvc, volume)
    if found.metadata is None or not found.metadata.left_out:
        return _pvc_details(found, pvc)
    keys = ", ".join(found.metadata.left_out)
    return _pvc_details(
        found, pvc, gap=f'labels or annotations of PVC "{pvc.name}" are too large to be backed up: {keys}'
    )


def _pvc_details(pvc: PvcVolume, facts: PvcFacts, gap: str = "") -> SourceDetails:
    """Return the details of a PVC that was read. Record even empty labels, to distinguish them from unread ones."""
    no_labels = metadata_tags(PvcMetadata()) if pvc.metadata is None else {}
    return SourceDetails(pvc, {**no_labels, **facts.creator_tags}, gap=gap)


def describe_source(
    volume: VolumeFacts, identity: RunIdentity, context: ReconcileContext, *, with_server: bool
) -> SourceDetails:
    """Return the volume's PVC or, `with_server`, its server. Kubernetes errors other than Forbidden propagate."""
    found = _find_pvc_details(volume, identity.namespace, context.pvcs)
    # The server of a PVC is whichever node runs its Pod today.
    has_pvc = found.pvc is not None or lineage.source_pvc(found.tags, volume.metadata) is not None
    if has_pvc or not with_server or not volume.server_ids or context.nova is None:
        return found
    server_id = volume.server_ids[0]
    tags = {**found.tags, lineage.SERVER_ID_TAG: server_id}
    try:
        attachment = context.nova().attachment(server_id, volume.id, identity.uid)
    except CinderbankError as error:
        return SourceDetails(tags=tags, gap=f"the backup has only the id of server {server_id}: {error.message}")
    if attachment is None:
        return SourceDetails(tags=tags)
    tags[lineage.SERVER_NAME_TAG] = attachment.server_name
    if attachment.device:
        tags |= {lineage.SERVER_DEVICE_TAG: attachment.device, lineage.SERVER_BOOT_TAG: str(attachment.is_boot).lower()}
    return SourceDetails(tags=tags, server=attachment.whole_server, gap=attachment.gap)


def _find_pvc_details(volume: VolumeFacts, namespace: str, pvcs: Pvcs | None) -> SourceDetails:
    if pvcs is None:
        return SourceDetails()
    pvc_key = lineage.source_pvc({}, volume.metadata)
    try:
        if pvc_key is not None and pvc_key[0] == namespace and is_object_name(pvc_key[1]):
            return _describe_local_pvc(volume, pvc_key[1], pvcs)
        if pair := pvcs.find_pvc_of(volume.id):
            return describe_pvc(*pair)
        return SourceDetails() if pvc_key is None else _describe_foreign_pvc(volume, pvc_key, pvcs)
    except Forbidden as error:
        return SourceDetails(gap="" if pvc_key is None else f"the backup has only the name of its PVC: {error.message}")


def _describe_local_pvc(volume: VolumeFacts, name: str, pvcs: Pvcs) -> SourceDetails:
    """Describe the volume's PVC in this namespace. `name` is a hint from its metadata, and may be stale or copied."""
    pvc = pvcs.find_pvc(name)
    try:
        pv = pvcs.find_persistent_volume(pvc.volume_name) if pvc and pvc.volume_name else None
        if pvc is not None and pv is not None and has_volume(pvc, pv, volume.id):
            return describe_pvc(pvc, pv)
        pair = pvcs.find_pvc_of(volume.id)
    except Forbidden as error:
        created_for = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, volume.name)
        if pvc is None or pvc.phase != "Bound" or pvc.volume_name != created_for:
            return _UNBOUND
        found = to_pvc_volume(pvc, PersistentVolumeFacts(created_for, ""))
        found = replace(found, fs_type=UNKNOWN_FILE_SYSTEM, reclaim_policy=None)
        return _pvc_details(
            found, pvc, gap=f'the backup does not record the file system of PVC "{name}": {error.message}'
        )
    return _UNBOUND if pair is None else describe_pvc(*pair)


def _describe_foreign_pvc(volume: VolumeFacts, pvc_key: tuple[str, str], pvcs: Pvcs) -> SourceDetails:
    """Describe a PVC of another namespace from its PersistentVolume. Record only names that the volume shows anyway."""
    name = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, "")
    found = pvcs.find_persistent_volume(name) if is_object_name(name) else None
    if found is None or found.driver != CSI_DRIVER:
        return SourceDetails()  # the volume may belong to another cluster
    if (found.volume_handle, found.phase, found.pvc_namespace, found.pvc_name) != (volume.id, "Bound", *pvc_key):
        return _UNBOUND
    file_system = allowed_file_system(found.fs_type)
    pvc = PvcVolume(pvc_key[1], name, found.storage_class, found.access_modes, found.volume_mode, file_system)
    return SourceDetails(tags=pvc_to_tags(replace(pvc, reclaim_policy=found.own_policy), pvc_key[0]))
