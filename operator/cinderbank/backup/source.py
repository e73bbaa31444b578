"""Finds out what a backup is of, however its volume was named: the claim, or else the server.

| the volume | the backup records |
|---|---|
| is bound to a claim of this namespace | the claim, with labels, annotations and creator |
| is bound to the claim of another namespace that its metadata names | what the PersistentVolume says; the claim is not read |
| is no longer bound to the claim that its metadata names | the tag `pvc-unbound` |
| has no claim, and is attached | the server, the device, and whether it is the boot disk |

An outage of Kubernetes delays the backup. A missing right, or any error of Nova, only makes it know less, with a warning.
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
    """Only a claim of the backup's own namespace."""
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


def _of_read(claim: ClaimedVolume, read: ClaimFacts, gap: str = "") -> Subject:
    """Records that a claim has no labels, so that a restore can tell it from one whose labels were not read."""
    no_labels = metadata_tags(ClaimMetadata()) if claim.metadata is None else {}
    return Subject(claim, {**no_labels, **read.creator_tags}, gap=gap)


def of_volume(volume: VolumeFacts, identity: Identity, context: TickContext, *, with_server: bool) -> Subject:
    """Raises what `Claims` raises, except Forbidden."""
    found = _in_cluster(volume, identity.namespace, context.claims)
    # The server of a claim is whichever node runs its Pod today.
    is_of_claim = found.claim is not None or lineage.claim_of(found.tags, volume.metadata) is not None
    if is_of_claim or not with_server or not volume.server_ids or context.nova is None:
        return found
    server_id = volume.server_ids[0]
    tags = {**found.tags, lineage.SERVER_ID_TAG: server_id}
    try:
        attached = context.nova().attachment(server_id, volume.id, identity.uid)
    except CinderbankError as error:
        return Subject(tags=tags, gap=f"the backup has only the id of server {server_id}: {error.message}")
    if attached is None:
        return Subject(tags=tags)
    tags[lineage.SERVER_NAME_TAG] = attached.server_name
    if attached.device:
        tags |= {lineage.SERVER_DEVICE_TAG: attached.device, lineage.SERVER_BOOT_TAG: str(attached.is_boot).lower()}
    return Subject(tags=tags, server=attached.whole_server)


def _in_cluster(volume: VolumeFacts, namespace: str, claims: Claims | None) -> Subject:
    if claims is None:
        return Subject()
    named = lineage.claim_of({}, volume.metadata)
    try:
        if named is not None and named[0] == namespace and is_object_name(named[1]):
            return _named_here(volume, named[1], claims)
        if pair := claims.find_claim_of(volume.id):
            return of_claim(*pair)
        return Subject() if named is None else _named_elsewhere(volume, named, claims)
    except Forbidden as error:
        return Subject(gap="" if named is None else f"the backup has only the name of its PVC: {error.message}")


def _named_here(volume: VolumeFacts, name: str, claims: Claims) -> Subject:
    """The metadata is a hint that saves the search. It may be stale, or copied from another volume."""
    claim = claims.find_claim(name)
    try:
        persistent = claims.find_persistent_volume(claim.volume_name) if claim and claim.volume_name else None
        if claim is not None and persistent is not None and has_volume(claim, persistent, volume.id):
            return of_claim(claim, persistent)
        pair = claims.find_claim_of(volume.id)
    except Forbidden as error:
        created_for = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, volume.name)
        if claim is None or claim.phase != "Bound" or claim.volume_name != created_for:
            return _UNBOUND
        found = replace(claimed(claim, PersistentVolumeFacts(created_for, "")), fs_type=UNKNOWN_FILE_SYSTEM)
        return _of_read(
            found, claim, gap=f'the backup does not record the file system of PVC "{name}": {error.message}'
        )
    return _UNBOUND if pair is None else of_claim(*pair)


def _named_elsewhere(volume: VolumeFacts, named: tuple[str, str], claims: Claims) -> Subject:
    """Records no name that the metadata of the volume does not show anyway."""
    name = volume.metadata.get(lineage.CSI_PERSISTENT_VOLUME, "")
    found = claims.find_persistent_volume(name) if is_object_name(name) else None
    if found is None or found.driver != CSI_DRIVER:
        return Subject()  # it may be of another cluster
    if (found.volume_handle, found.phase, found.claim_namespace, found.claim_name) != (volume.id, "Bound", *named):
        return _UNBOUND
    file_system = known_file_system(found.fs_type)
    claim = ClaimedVolume(named[1], name, found.storage_class, found.access_modes, found.volume_mode, file_system)
    return Subject(tags=to_tags(claim, named[0]))
