"""Reads, creates and deletes PersistentVolumeClaims and PersistentVolumes (the port `Claims`).

The objects look like those of the driver's own provisioner (compared with cinder-csi-plugin v1.36.0 and
external-provisioner v6.3.0). The annotation pv.kubernetes.io/provisioned-by lets the provisioner delete the Cinder
volume of a PersistentVolume with reclaim policy Delete.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

from kubernetes.utils.quantity import parse_quantity

from cinderbank.cache import Cache
from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.facts import VolumeId
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import claim_path, persistent_volume_path
from cinderbank.runs.claim import (
    CSI_DRIVER,
    ClaimedVolume,
    ClaimFacts,
    NewClaim,
    NewPersistentVolume,
    PersistentVolumeFacts,
    has_volume,
    known_file_system,
    volume_mode_of,
)
from cinderbank.runs.claim_metadata import ClaimMetadata, portable
from cinderbank.runs.intents import RESTORE_TAG

ZONE_LABEL = "topology.cinder.csi.openstack.org/zone"
"""The label of nodes and of node affinities that the CSI driver sets when its topology feature is on."""

PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"

OLD_STORAGE_CLASS = "volume.beta.kubernetes.io/storage-class"
"""The annotation that was there before spec.storageClassName; where it is set, it still counts."""

_LABEL_VALUE = re.compile("[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")


class VolumeHandles(Cache[tuple[str, str], str]):
    """The volume of each bound claim, by its uid and resourceVersion. It cannot change unless the claim changes."""

    def __init__(self) -> None:
        super().__init__(size=50_000)


class KubeClaims:
    """Implements `runs.claim.Claims` for one namespace. `refusal` says why volumes of this cloud must not become
    PersistentVolumes; None allows it."""

    def __init__(self, api: KubeApi, namespace: str, refusal: str | None, handles: VolumeHandles | None = None) -> None:
        self._handles = handles or VolumeHandles()
        self._api = api
        self._namespace = namespace
        self._refusal = refusal

    def check_allowed(self) -> None:
        if self._refusal is not None:
            raise Forbidden(self._refusal, reason="ClaimsNotAllowed")

    def find_claim(self, name: str) -> ClaimFacts | None:
        found = self._api.get(claim_path(self._namespace, name))
        return None if found is None else claim_facts(found)

    def find_persistent_volume(self, name: str) -> PersistentVolumeFacts | None:
        with _rights("PersistentVolumes"):
            found = self._api.get(persistent_volume_path(name))
        return None if found is None else persistent_volume_facts(found)

    def find_claim_of(self, volume_id: VolumeId) -> tuple[ClaimFacts, PersistentVolumeFacts] | None:
        try:
            for found in self._api.list_all(claim_path(self._namespace)):
                claim = claim_facts(found)
                if claim.phase != "Bound" or not claim.volume_name:
                    continue
                state = claim.uid, found["metadata"]["resourceVersion"]
                if self._handles.get(state, partial(self._handle_of, claim.volume_name)) != volume_id:
                    continue
                volume = self.find_persistent_volume(claim.volume_name)
                if volume is not None and has_volume(claim, volume, volume_id):
                    return claim, volume
        except SourceGone as error:  # the list has expired between two pages
            raise Unavailable(error.message) from error
        return None

    def _handle_of(self, name: str) -> str:
        found = self.find_persistent_volume(name)
        return "" if found is None else found.volume_handle

    def has_nodes_in(self, zone: str) -> bool:
        if not _LABEL_VALUE.fullmatch(zone):
            return False
        with _rights("Nodes"):
            return self._api.has_any("/api/v1/nodes", f"{ZONE_LABEL}={zone}")

    def create_persistent_volume(self, wanted: NewPersistentVolume) -> str:
        self.check_allowed()
        with _rights("PersistentVolumes"):
            body = persistent_volume_body(wanted, self._namespace)
            return _uid(self._api.create(persistent_volume_path(), body))

    def create_claim(self, wanted: NewClaim) -> str:
        return _uid(self._api.create(claim_path(self._namespace), claim_body(wanted)))

    def delete_persistent_volume(self, name: str, uid: str) -> None:
        with _rights("PersistentVolumes"):
            self._api.delete(persistent_volume_path(name), uid)

    def delete_claim(self, name: str, uid: str) -> None:
        self._api.delete(claim_path(self._namespace, name), uid)


def claim_facts(found: Mapping[str, Any]) -> ClaimFacts:
    metadata, spec = found["metadata"], found.get("spec") or {}
    requests = (spec.get("resources") or {}).get("requests") or {}
    return ClaimFacts(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=metadata["uid"],
        phase=(found.get("status") or {}).get("phase") or "Pending",
        volume_name=spec.get("volumeName") or "",
        storage_class=(metadata.get("annotations") or {}).get(OLD_STORAGE_CLASS) or spec.get("storageClassName") or "",
        access_modes=tuple(spec.get("accessModes") or ()),
        volume_mode=volume_mode_of(spec.get("volumeMode")),
        requested_bytes=quantity_bytes(str(requests.get("storage", "0"))),
        restore_uid=(metadata.get("labels") or {}).get(RESTORE_TAG, ""),
        wants_other_data=any(spec.get(field) for field in ("selector", "dataSource", "dataSourceRef")),
        deleting="deletionTimestamp" in metadata,
        labels=metadata.get("labels") or {},
        annotations=metadata.get("annotations") or {},
    )


def persistent_volume_facts(found: Mapping[str, Any]) -> PersistentVolumeFacts:
    metadata, spec = found["metadata"], found.get("spec") or {}
    csi, claim = csi_of(found), spec.get("claimRef") or {}
    return PersistentVolumeFacts(
        name=metadata["name"],
        uid=metadata["uid"],
        phase=(found.get("status") or {}).get("phase") or "Pending",
        driver=csi.get("driver") or "",
        volume_handle=str(csi.get("volumeHandle") or "").lower(),
        claim_namespace=claim.get("namespace") or "",
        claim_name=claim.get("name") or "",
        claim_uid=claim.get("uid") or "",
        fs_type=csi.get("fsType") or "",
        restore_uid=(metadata.get("labels") or {}).get(RESTORE_TAG, ""),
        deleting="deletionTimestamp" in metadata,
        storage_class=spec.get("storageClassName") or "",
        access_modes=tuple(dict.fromkeys(spec.get("accessModes") or ())),
        volume_mode=volume_mode_of(spec.get("volumeMode")),
    )


def csi_of(volume: Mapping[str, Any]) -> Mapping[str, Any]:
    """spec.csi of a v1 PersistentVolume. Empty if it is not a CSI volume.

    A PersistentVolume from before the Cinder CSI driver keeps spec.cinder. Kubernetes gives it to that driver.
    """
    spec = volume.get("spec") or {}
    if in_tree := spec.get("cinder"):
        return {"driver": CSI_DRIVER, "volumeHandle": in_tree.get("volumeID"), "fsType": in_tree.get("fsType")}
    return spec.get("csi") or {}


def quantity_bytes(text: str) -> int:
    """A Kubernetes quantity in bytes, rounded up. An unreadable one counts as larger than any volume."""
    most = 1 << 100
    try:
        size: int = math.ceil(min(parse_quantity(text), most))  # type: ignore[no-untyped-call]
    except (ValueError, ArithmeticError):
        return most
    return size


def persistent_volume_body(wanted: NewPersistentVolume, namespace: str) -> dict[str, Any]:
    claim = wanted.claim
    csi = {"driver": CSI_DRIVER, "volumeHandle": wanted.volume_id}
    if file_system := known_file_system(claim.fs_type):  # it may come from a status, which others can write
        csi["fsType"] = file_system
    spec = {
        **_shared(claim),
        "capacity": {"storage": f"{wanted.size_gib}Gi"},
        "persistentVolumeReclaimPolicy": str(wanted.reclaim_policy),
        "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": namespace, "name": claim.name},
        "csi": csi,
    }
    if wanted.zone:
        spec |= zone_affinity(wanted.zone)
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": claim.persistent_volume,
            "labels": {RESTORE_TAG: wanted.restore_uid},
            "annotations": {PROVISIONED_BY: CSI_DRIVER},
        },
        "spec": spec,
    }


def zone_affinity(zone: str) -> dict[str, Any]:
    in_zone = {"key": ZONE_LABEL, "operator": "In", "values": [zone]}
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [in_zone]}]}}}


def claim_body(wanted: NewClaim) -> dict[str, Any]:
    claim = wanted.claim
    given = claim.metadata or ClaimMetadata()
    kept = portable(given.labels, given.annotations) or ClaimMetadata()  # they come from a status, too
    metadata = {"name": claim.name, "labels": {**kept.labels, RESTORE_TAG: wanted.restore_uid}}
    if kept.annotations:
        metadata["annotations"] = dict(kept.annotations)
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata,
        "spec": {
            **_shared(claim),
            "volumeName": claim.persistent_volume,
            "resources": {"requests": {"storage": f"{wanted.size_gib}Gi"}},
        },
    }


def _shared(claim: ClaimedVolume) -> dict[str, Any]:
    """Fields that must be equal on both objects, or Kubernetes does not bind them. A missing class would become the
    default class."""
    return {
        "storageClassName": claim.storage_class,
        "accessModes": list(claim.access_modes),
        "volumeMode": str(claim.volume_mode),
    }


def _uid(made: Mapping[str, Any]) -> str:
    return str(made["metadata"]["uid"])


@contextmanager
def _rights(kind: str) -> Iterator[None]:
    """Explains a missing right to `kind`. Not for claims: every installation has the right to those, and for them a
    quota or an admission webhook answers 403, too."""
    try:
        yield
    except Forbidden as error:
        if error.reason == "ClaimsNotAllowed":
            raise
        raise Forbidden(
            f"the operator has no right to do this with {kind}: a cluster administrator can apply "
            f"deploy/persistent-volumes.yaml to grant it ({error.message})",
            reason="PersistentVolumesForbidden",
            status_code=error.status_code,
        ) from error
