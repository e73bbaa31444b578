"""Finds the PVC, or else the server, that the source volume belongs to, however the spec names that volume.

| the volume | the backup records |
|---|---|
| is bound to a PVC of this namespace | the PVC, with labels, annotations and creator |
| is bound to the PVC of another namespace that its metadata names | what the PersistentVolume says; the PVC is not read |
| is no longer bound to the PVC that its metadata names | the tag `pvc-unbound` |
| has no PVC, and is attached | the server, the device, and whether it is the boot disk |

A Kubernetes outage delays the backup. After a permission error or any Nova error, it records less and warns.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cinderbank import lineage
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.facts import VolumeFacts
from cinderbank.runs.pvc.interface import (
    CSI_DRIVER,
    UNKNOWN_FILE_SYSTEM,
    ClaimedVolume,
    ClaimFacts,
    Claims,
    PersistentVolumeFacts,
    claimed,
    has_volume,
    is_object_name,
    known_file_system,
    to_tags,
)
from cinderbank.runs.pvc.metadata import ClaimMetadata, metadata_tags
from cinderbank.runs.state import Identity
from cinderbank.runs.steps import TickContext

NOT_DESCRIBED = "SourceNotDescribed"


@dataclass(frozen=True, slots=True)
class Subject:
    claim: ClaimedVolume | None = None
    """The PVC, if it is in the backup's own namespace."""
    tags: Mapping[str, str] = field(default_factory=dict)
    server: str | None = None
    """The description of a server that has no other volume, so that this backup is a complete set."""
    gap: str = ""
    """What the backup does not record, and why."""


_UNBOUND = Subject(tags={lineage.UNBOUND_TAG: "true"})


def of_claim(claim: ClaimFacts, volume: PersistentVolumeFacts) -> Subject:
    found = claimed(claim, volume)
    if found.metadata is None or not found.metadata.left_out:
        return _of_read(found, claim)
    keys = ", ".join(found.metadata.left_out)
    return _of_read(
        found, claim, gap=f'labels or annotations of PVC "{claim.name}" are too large to be backed up: {keys}'
    )


def _of_read(pvc: ClaimedVolume, facts: ClaimFacts, gap: str = "") -> Subject:
    """Return the details of a PVC that was read. Record even empty labels, to distinguish them from unread ones."""
    no_labels = metadata_tags(ClaimMetadata()) if pvc.metadata is None else {}
    return Subject(pvc, {**no_labels, **facts.creator_tags}, gap=gap)


def of_volume(volume: VolumeFacts, identity: Identity, context: TickContext, *, with_server: bool) -> Subject:
    """Return the volume's PVC or, `with_server`, its server. Kubernetes errors other than Forbidden propagate."""
    found = _in_cluster(volume, identity.namespace, context.claims)
    # The server of a PVC is whichever node runs its Pod today.
    has_pvc = found.claim is not None or lineage.claim_of(found.tags, volume.metadata) is not None
    if has_pvc or not with_server or not volume.server_ids or context.nova is None:
        return found
    server_id = volume.server_ids[0]
    tags = {**found.tags, lineage.SERVER_ID_TAG: server_id}
    try:
        attachment = context.nova().attachment(server_id, volume.id, identity.uid)
    except CinderbankError as error:
        return Subject(tags=tags, gap=f"the backup has only the id of server {server_id}: {error.message}")
    if attachment is None:
        return Subject(tags=tags)
    tags[lineage.SERVER_NAME_TAG] = attachment.server_name
    if attachment.device:
        tags |= {lineage.SERVER_DEVICE_TAG: attachment.device, lineage.SERVER_BOOT_TAG: str(attachment.is_boot).lower()}
    return Subject(tags=tags, server=attachment.whole_server)


def _in_cluster(volume: VolumeFacts, namespace: str, pvcs: Claims | None) -> Subject:
    if pvcs is None:
        return Subject()
    pvc_key = lineage.claim_of({}, volume.metadata)
    try:
        if pvc_key is not None and pvc_key[0] == namespace and is_object_name(pvc_key[1]):
            return _named_here(volume, pvc_key[1], pvcs)
        if pair := pvcs.find_claim_of(volume.id):
            return of_claim(*pair)
        return Subject() if pvc_key is None else _named_elsewhere(volume, pvc_key, pvcs)
    except Forbidden as error:
        return Subject(gap="" if pvc_key is None else f"the backup has only the name of its PVC: {error.message}")


def _named_here(volume: VolumeFacts, name: str, pvcs: Claims) -> Subject:
    """Describe the volume's PVC in this namespace. `name` is a hint from its metadata, and may be stale or copied."""
    pvc = pvcs.find_claim(name)
    try:
        pv = pvcs.find_persistent_volume(pvc.volume_name) if pvc and pvc.volume_name else None
        if pvc is not None and pv is not None and has_volume(pvc, pv, volume.id):
            return of_claim(pvc, pv)
        pair = pvcs.find_claim_of(volume.id)
    except Forbidden as error:
        created_for = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, volume.name)
        if pvc is None or pvc.phase != "Bound" or pvc.volume_name != created_for:
            return _UNBOUND
        found = replace(claimed(pvc, PersistentVolumeFacts(created_for, "")), fs_type=UNKNOWN_FILE_SYSTEM)
        return _of_read(found, pvc, gap=f'the backup does not record the file system of PVC "{name}": {error.message}')
    return _UNBOUND if pair is None else of_claim(*pair)


def _named_elsewhere(volume: VolumeFacts, pvc_key: tuple[str, str], pvcs: Claims) -> Subject:
    """Describe a PVC of another namespace from its PersistentVolume. Record only names that the volume shows anyway."""
    name = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, "")
    found = pvcs.find_persistent_volume(name) if is_object_name(name) else None
    if found is None or found.driver != CSI_DRIVER:
        return Subject()  # the volume may belong to another cluster
    if (found.volume_handle, found.phase, found.claim_namespace, found.claim_name) != (volume.id, "Bound", *pvc_key):
        return _UNBOUND
    file_system = known_file_system(found.fs_type)
    pvc = ClaimedVolume(pvc_key[1], name, found.storage_class, found.access_modes, found.volume_mode, file_system)
    return Subject(tags=to_tags(pvc, pvc_key[0]))
