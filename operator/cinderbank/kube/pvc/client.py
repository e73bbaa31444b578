"""Reads, creates and deletes PersistentVolumeClaims and PersistentVolumes (the port `Pvcs`).

The objects look like those of the driver's own provisioner (compared with cinder-csi-plugin v1.36.0 and
external-provisioner v6.3.0). The annotation pv.kubernetes.io/provisioned-by lets the provisioner delete the Cinder
volume of a PersistentVolume with reclaim policy Delete.
"""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any
from urllib.parse import quote

from kubernetes.utils.quantity import parse_quantity

from cinderbank.errors import BrokenInvariant, Forbidden, SourceGone, Unavailable
from cinderbank.facts import VolumeId, size_gib
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import namespace_path, persistent_volume_path, pvc_path
from cinderbank.kube.pvc import rollback_checks
from cinderbank.kube.pvc.driver_options import ZONE_LABEL, add_options, class_facts, read_driver_options, zone_of
from cinderbank.kube.pvc.mounts import pvcs_of_pod
from cinderbank.lineage import RESTORED_BACKUP
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.pvc.creator import creator_tags
from cinderbank.runs.pvc.interface import (
    CSI_DRIVER,
    MAX_FIELDS_CHARACTERS,
    REPLACE_FORBIDDEN,
    ROLLBACK_FINALIZER,
    NewPersistentVolume,
    NewPvc,
    PersistentVolumeFacts,
    PodFacts,
    PvcFacts,
    PvcVolume,
    ReclaimPolicy,
    RollbackChecks,
    allowed_file_system,
    allowed_request,
    has_volume,
    is_bound,
    is_object_name,
    volume_mode_of,
)
from cinderbank.runs.pvc.metadata import PvcMetadata, portable_metadata
from cinderbank.runs.pvc.storage_class import StorageClassFacts
from cinderbank.system.cache import Cache, RecentValues
from cinderbank.text.mappings import deep_merge
from cinderbank.text.time_format import parse_time_or_none

PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
SELECTED_NODE = "volume.kubernetes.io/selected-node"
RESIZE_REQUIRED = "cinder.csi.openstack.org/resizeRequired"
"""A volume attribute. Without it the driver does not compare the size of the file system with that of the device."""
RETAINED_BY = "cinderbank.io/kept-by"
EARLIER_POLICY = "cinderbank.io/reclaim-policy"
CARRIED_OVER_FIELDS = ("resources", "selector", "dataSource", "dataSourceRef", "volumeAttributesClassName")
"""Fields of the spec that a PVC keeps in a rollback, because its manifest must still apply."""

OLD_STORAGE_CLASS = "volume.beta.kubernetes.io/storage-class"
"""The predecessor of spec.storageClassName. If set, it still takes precedence."""

_MAX_CACHED_PVCS = 50_000
_LABEL_VALUE = re.compile("[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")


class _NotBoundError(Exception):
    """The PersistentVolume is missing or names another PVC. That is not cached: its repair need not change the PVC."""


class VolumeHandles(Cache[tuple[str, str], str]):
    """Caches the volume handle of each bound PVC by uid and resourceVersion. It changes only if the PVC does."""

    def __init__(self) -> None:
        super().__init__(_MAX_CACHED_PVCS)
        self.pvc_names: RecentValues[tuple[str, str], str] = RecentValues(_MAX_CACHED_PVCS)
        """The PVC that last had a volume, by namespace and handle. It proves nothing, but says which PVC to read."""


class KubePvcs:
    """Implements `runs.pvc.interface.Pvcs` for one namespace. `refusal` says why volumes of this cloud must not become
    PersistentVolumes; None allows it."""

    def __init__(
        self,
        api: KubeApi,
        namespace: str,
        refusal: str | None,
        handles: VolumeHandles | None = None,
        *,
        cross_az_attach: bool = False,
    ) -> None:
        self._cross_az_attach = cross_az_attach
        self._handles = handles or VolumeHandles()
        self._api = api
        self._namespace = namespace
        self._refusal = refusal

    def check_allowed(self) -> None:
        if self._refusal is not None:
            raise Forbidden(self._refusal, reason="ClaimsNotAllowed")

    def find_pvc(self, name: str) -> PvcFacts | None:
        found = self._api.get(pvc_path(self._namespace, name))
        return None if found is None else pvc_facts(found)

    def find_persistent_volume(self, name: str) -> PersistentVolumeFacts | None:
        with _explain_forbidden("PersistentVolumes"):
            found = self._api.get(persistent_volume_path(name))
        return None if found is None else persistent_volume_facts(found)

    def find_pvc_of(self, volume_id: VolumeId) -> tuple[PvcFacts, PersistentVolumeFacts] | None:
        for pvc in self._pvcs_with(volume_id):
            volume = self.find_persistent_volume(pvc.volume_name)
            if volume is not None and has_volume(pvc, volume, volume_id):
                return pvc, volume
        return None

    def bound_volumes(self) -> dict[VolumeId, PvcFacts]:
        """Return the PVCs by their Cinder volume, if its PersistentVolume refers back to them."""
        return {VolumeId(handle): pvc for handle, pvc in self._bound_pvcs()}

    def select_bound(self, volume_ids: Sequence[VolumeId]) -> set[VolumeId]:
        """Return those of the volumes that `bound_volumes` has. A single one usually needs no list."""
        if len(volume_ids) == 1:
            return {each for each in volume_ids if any(self._pvcs_with(each))}
        return set(volume_ids).intersection(self.bound_volumes())

    def _pvcs_with(self, volume_id: VolumeId) -> Iterator[PvcFacts]:
        """Yield the PVCs that have the volume now. Read the one that last had it first, and list all only for more."""
        name = self._handles.pvc_names.find((self._namespace, volume_id))
        last = self.find_pvc(name) if name else None
        if last is not None and self._handle_of(last) == volume_id:
            yield last
        # The list is read to its end, so that it serves the other backups of the namespace too.
        yield from [pvc for handle, pvc in self._bound_pvcs() if handle == volume_id]

    def _bound_pvcs(self) -> Iterator[tuple[str, PvcFacts]]:
        try:
            for pvc in map(pvc_facts, self._api.list_all(pvc_path(self._namespace))):
                if handle := self._handle_of(pvc):
                    self._handles.pvc_names.put((self._namespace, handle), pvc.name)
                    yield handle, pvc
        except SourceGone as error:  # the list has expired between two pages
            raise Unavailable(error.message) from error

    def _handle_of(self, pvc: PvcFacts) -> str:
        if pvc.phase != "Bound" or not pvc.volume_name:
            return ""
        try:
            return self._handles.get((pvc.uid, pvc.version), partial(self._read_volume_handle, pvc))
        except _NotBoundError:
            return ""

    def _read_volume_handle(self, pvc: PvcFacts) -> str:
        found = self.find_persistent_volume(pvc.volume_name)
        if found is None or not is_bound(pvc, found):
            raise _NotBoundError
        return found.volume_handle if has_volume(pvc, found, found.volume_handle) else ""  # else another driver's

    def has_nodes_in(self, zone: str) -> bool:
        if not _LABEL_VALUE.fullmatch(zone):
            return False
        with _explain_forbidden("Nodes"):
            return self._api.has_any("/api/v1/nodes", f"{ZONE_LABEL}={zone}")

    def zones_matter(self) -> bool:
        with _explain_forbidden("Nodes"):
            return not self._cross_az_attach and self._api.has_any("/api/v1/nodes", ZONE_LABEL)

    def is_node_in(self, node: str, zone: str) -> bool:
        if not is_object_name(node) or not _LABEL_VALUE.fullmatch(zone):
            return False
        with _explain_forbidden("Nodes"):
            return any(self._api.list_all("/api/v1/nodes", f"{ZONE_LABEL}={zone}", f"metadata.name={node}"))

    def find_class(self, name: str) -> StorageClassFacts | None:
        found = self._api.get(f"/apis/storage.k8s.io/v1/storageclasses/{quote(name, safe='')}")
        return None if found is None else class_facts(found)

    def create_persistent_volume(self, wanted: NewPersistentVolume) -> str:
        self.check_allowed()
        with _explain_forbidden("PersistentVolumes"):
            body = persistent_volume_body(wanted, self._namespace)
            return _uid(self._api.create(persistent_volume_path(), body))

    def create_pvc(self, wanted: NewPvc) -> str:
        return _uid(self._api.create(pvc_path(self._namespace), pvc_body(wanted)))

    def pvc_refusal(self, wanted: NewPvc) -> str:
        return rollback_checks.dry_run_create(self._api, self._namespace, pvc_body(wanted))

    def delete_persistent_volume(self, name: str, uid: str) -> None:
        with _explain_forbidden("PersistentVolumes"):
            self._api.delete(persistent_volume_path(name), uid)

    def delete_pvc(self, name: str, uid: str, version: str = "") -> None:
        self._api.delete(pvc_path(self._namespace, name), uid, version or None)

    def check_replacing(self, pvc: PvcFacts | None, volume: PersistentVolumeFacts | None) -> None:
        paths = [pvc_path(self._namespace, pvc.name)] if pvc else []
        paths += [persistent_volume_path(volume.name)] if volume and volume.driver == CSI_DRIVER else []
        for path in paths:
            with _explain_rollback_forbidden(), suppress(SourceGone):
                self._api.merge_patch(f"{path}?dryRun=All", {})

    def check_rollback(self, wanted: NewPvc, old: PvcFacts | None, pods: Sequence[PodFacts]) -> RollbackChecks:
        api, namespace, body = self._api, self._namespace, pvc_body(wanted)
        identity = {"metadata": {"namespace": namespace, "name": wanted.pvc.name, "uid": ""}}
        with _explain_rollback_forbidden():
            templates = rollback_checks.find_pvc_templates(api, namespace, wanted.pvc.name)
            refusal = rollback_checks.creation_refusal(api, body, pvc_facts(body | identity), old)
            return RollbackChecks(
                refusal=refusal or (rollback_checks.deletion_refusal(api, old, pods) if old else ""),
                templates={owner: pvc_facts({**template, **identity}) for owner, template in templates},
                is_guarded=rollback_checks.is_guarded(api, namespace, body),
            )

    def pods_using(self, pvc: str) -> Sequence[PodFacts]:
        try:
            with _explain_rollback_forbidden():
                listed = self._api.list_all(f"{namespace_path(self._namespace)}/pods")
                return [_pod_facts(each) for each in listed if _is_scheduled_with_pvc(each, pvc)]
        except SourceGone as error:  # the list has expired between two pages
            raise Unavailable(error.message) from error

    def delete_pod(self, pod: PodFacts) -> None:
        with _explain_rollback_forbidden():
            self._api.delete(f"{namespace_path(self._namespace)}/pods/{quote(pod.name, safe='')}", pod.uid)

    def wake_stateful_set(self, name: str, message: str) -> None:
        # Any change wakes its controller. Permission for the status alone cannot change what its Pods run.
        path = f"/apis/apps/v1/namespaces/{quote(self._namespace, safe='')}/statefulsets/{quote(name, safe='')}/status"
        condition = {"type": "VolumeSwapped", "status": "True", "reason": "ClaimBound", "message": message}
        with _explain_rollback_forbidden():
            self._api.merge_patch(path, {"status": {"conditions": [condition]}})

    def hold_pvc(self, pvc: PvcFacts, *, is_held: bool) -> None:
        finalizers = [each for each in pvc.finalizers if each != ROLLBACK_FINALIZER] + [ROLLBACK_FINALIZER] * is_held
        patch = {"metadata": {"resourceVersion": pvc.version, "finalizers": finalizers}}
        with _explain_rollback_forbidden():
            self._api.merge_patch(pvc_path(self._namespace, pvc.name), patch)

    def disown_pvc(self, pvc: PvcFacts) -> None:
        path = pvc_path(self._namespace, pvc.name)
        if found := self._api.get(path):
            patch = {"metadata": {"resourceVersion": pvc.version, "managedFields": _disowned_fields(found["metadata"])}}
            with _explain_rollback_forbidden():
                self._api.merge_patch(path, patch)

    def keep_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        annotations = {RETAINED_BY: restore_uid, EARLIER_POLICY: str(volume.own_policy)}
        self._patch_volume(volume, {"persistentVolumeReclaimPolicy": "Retain"}, annotations=annotations)

    def unkeep_volume(self, volume: PersistentVolumeFacts) -> None:
        spec = {"persistentVolumeReclaimPolicy": str(volume.own_policy)}
        self._patch_volume(volume, spec, annotations={RETAINED_BY: None, EARLIER_POLICY: None})

    def reopen_volume(self, volume: PersistentVolumeFacts) -> None:
        self._patch_volume(volume, {"claimRef": {"uid": None, "resourceVersion": None}})

    def close_volume(self, volume: PersistentVolumeFacts, restore_uid: str) -> None:
        self._patch_volume(volume, {"claimRef": {"uid": restore_uid}, "persistentVolumeReclaimPolicy": "Retain"})

    def _patch_volume(self, volume: PersistentVolumeFacts, spec: Mapping[str, Any], **metadata: Any) -> None:
        if volume.pvc_namespace != self._namespace:
            raise BrokenInvariant(f"PersistentVolume {volume.name} does not belong to this namespace")
        patch = {"metadata": {"resourceVersion": volume.version, **metadata}, "spec": spec}
        with _explain_rollback_forbidden():
            self._api.merge_patch(persistent_volume_path(volume.name), patch)


def _is_scheduled_with_pvc(pod: Mapping[str, Any], pvc: str) -> bool:
    return bool((pod.get("spec") or {}).get("nodeName")) and pvc in pvcs_of_pod(pod)


def _pod_facts(pod: Mapping[str, Any]) -> PodFacts:
    metadata, has_ended = pod["metadata"], (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
    has_controller = has_ended or any(it.get("controller") for it in metadata.get("ownerReferences") or ())
    owners = {(it.get("apiVersion"), it.get("kind")): it["name"] for it in metadata.get("ownerReferences") or ()}
    stateful_set = owners.get(("apps/v1", "StatefulSet"), "")
    return PodFacts(
        metadata["name"],
        metadata["uid"],
        "deletionTimestamp" in metadata,
        has_controller,
        stateful_set,
        has_ended,
        metadata.get("deletionGracePeriodSeconds") or 0,
        parse_time_or_none(metadata.get("deletionTimestamp")),
        tuple(metadata.get("finalizers") or ()),
    )


def _carried_fields_json(pvc: Mapping[str, Any]) -> str:
    """Return the fields and owners that a PVC keeps in a rollback. If too long, drop the owners, then everything."""
    spec = pvc.get("spec") or {}
    fields = {name: spec[name] for name in CARRIED_OVER_FIELDS if spec.get(name)}
    with_owners = {**fields, "ownerReferences": pvc["metadata"].get("ownerReferences") or []}
    return next(text for text in map(json.dumps, (with_owners, fields, {})) if len(text) <= MAX_FIELDS_CHARACTERS)


def _disowned_fields(metadata: Mapping[str, Any]) -> list[Any]:
    """Return managedFields in which the manager of our label owns only that label. One entry must remain, or the next
    apply finds all fields owned by `before-first-apply`."""
    label = f"f:{RESTORE_TAG}"
    return [
        {**each, "fieldsV1": {"f:metadata": {"f:labels": {label: {}}}}}
        if each.get("operation") == "Update"
        and label in each.get("fieldsV1", {}).get("f:metadata", {}).get("f:labels", ())
        else each
        for each in metadata.get("managedFields") or ()
    ]


def pvc_facts(found: Mapping[str, Any]) -> PvcFacts:
    metadata, spec = found["metadata"], found.get("spec") or {}
    requests, annotations = (spec.get("resources") or {}).get("requests") or {}, metadata.get("annotations") or {}
    return PvcFacts(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=metadata["uid"],
        phase=(found.get("status") or {}).get("phase") or "Pending",
        volume_name=spec.get("volumeName") or "",
        storage_class=annotations.get(OLD_STORAGE_CLASS) or spec.get("storageClassName") or "",
        access_modes=tuple(spec.get("accessModes") or ()),
        volume_mode=volume_mode_of(spec.get("volumeMode")),
        requested_bytes=quantity_bytes(str(requests.get("storage", "0"))),
        request=str(requests.get("storage", "")),
        restore_uid=(metadata.get("labels") or {}).get(RESTORE_TAG, ""),
        wants_other_data=any(spec.get(field) for field in ("selector", "dataSource", "dataSourceRef")),
        deleting="deletionTimestamp" in metadata,
        labels=metadata.get("labels") or {},
        annotations=annotations,
        version=metadata.get("resourceVersion", ""),
        finalizers=tuple(metadata.get("finalizers") or ()),
        selected_node=annotations.get(SELECTED_NODE, ""),
        is_ephemeral=any(each.get("kind") == "Pod" for each in metadata.get("ownerReferences") or ()),
        creator_tags=creator_tags(metadata),
        fields=_carried_fields_json(found),
        names_volume=BIND_COMPLETED in annotations and BOUND_BY_CONTROLLER not in annotations,
        is_managed_by_restore=_disowned_fields(metadata) != (metadata.get("managedFields") or []),
    )


def persistent_volume_facts(found: Mapping[str, Any]) -> PersistentVolumeFacts:
    metadata, spec = found["metadata"], found.get("spec") or {}
    csi, claim_ref = csi_of(found), spec.get("claimRef") or {}
    annotations = metadata.get("annotations") or {}
    return PersistentVolumeFacts(
        name=metadata["name"],
        uid=metadata["uid"],
        phase=(found.get("status") or {}).get("phase") or "Pending",
        driver=csi.get("driver") or "",
        volume_handle=str(csi.get("volumeHandle") or "").lower(),
        pvc_namespace=claim_ref.get("namespace") or "",
        pvc_name=claim_ref.get("name") or "",
        pvc_uid=claim_ref.get("uid") or "",
        fs_type=csi.get("fsType") or "",
        restore_uid=(metadata.get("labels") or {}).get(RESTORE_TAG, ""),
        deleting="deletionTimestamp" in metadata,
        storage_class=spec.get("storageClassName") or "",
        access_modes=tuple(dict.fromkeys(spec.get("accessModes") or ())),
        volume_mode=volume_mode_of(spec.get("volumeMode")),
        version=metadata.get("resourceVersion", ""),
        size_gib=size_gib(quantity_bytes(str((spec.get("capacity") or {}).get("storage", "0")))),
        zone=zone_of(found),
        options=read_driver_options(found),
        reclaim_policy=_reclaim_policy(spec.get("persistentVolumeReclaimPolicy")),
        kept_by=annotations.get(RETAINED_BY, ""),
        earlier_policy=_reclaim_policy(annotations[EARLIER_POLICY]) if EARLIER_POLICY in annotations else None,
    )


def _reclaim_policy(text: object) -> ReclaimPolicy:
    return ReclaimPolicy.DELETE if text in ("Delete", "Recycle") else ReclaimPolicy.RETAIN


def csi_of(volume: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return spec.csi of a PersistentVolume, or {}. An in-tree spec.cinder is converted, as Kubernetes does."""
    spec = volume.get("spec") or {}
    if in_tree := spec.get("cinder"):
        return {"driver": CSI_DRIVER, "volumeHandle": in_tree.get("volumeID"), "fsType": in_tree.get("fsType")}
    return spec.get("csi") or {}


def quantity_bytes(text: str) -> int:
    """Return a Kubernetes quantity in bytes, rounded up. An invalid one counts as larger than any volume."""
    max_bytes = 1 << 100
    try:
        size: int = math.ceil(min(parse_quantity(text), max_bytes))  # type: ignore[no-untyped-call]
    except ValueError, ArithmeticError:
        return max_bytes
    return size


def persistent_volume_body(wanted: NewPersistentVolume, namespace: str) -> dict[str, Any]:
    pvc = wanted.pvc
    csi: dict[str, Any] = {"driver": CSI_DRIVER, "volumeHandle": wanted.volume_id}
    if wanted.grows:
        csi["volumeAttributes"] = {RESIZE_REQUIRED: "true"}
    if file_system := allowed_file_system(pvc.fs_type):  # it may come from a status, which others can write
        csi["fsType"] = file_system
    spec = {
        **_binding_fields(pvc),
        "capacity": {"storage": f"{wanted.size_gib}Gi"},
        "persistentVolumeReclaimPolicy": str(wanted.reclaim_policy),
        "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": namespace, "name": pvc.name},
        "csi": csi,
    }
    if wanted.zone:
        spec |= zone_affinity(wanted.zone)
    body = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": pvc.persistent_volume,
            "labels": {RESTORE_TAG: wanted.restore_uid},
            "annotations": {PROVISIONED_BY: CSI_DRIVER, **({RESTORED_BACKUP: wanted.backup} if wanted.backup else {})},
        },
        "spec": spec,
    }
    add_options(body, wanted.options)
    return body


def zone_affinity(zone: str) -> dict[str, Any]:
    in_zone = {"key": ZONE_LABEL, "operator": "In", "values": [zone]}
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [in_zone]}]}}}


def pvc_body(wanted: NewPvc) -> dict[str, Any]:
    pvc = wanted.pvc
    given = pvc.metadata or PvcMetadata()
    # Filter the labels and annotations: they come from a status, which others can write.
    kept = portable_metadata(given.labels, given.annotations, in_place=bool(wanted.fields)) or PvcMetadata()
    carried = json.loads(wanted.fields or "{}")
    resources = carried.pop("resources", None) or {"requests": {"storage": f"{wanted.size_gib}Gi"}}
    if request := allowed_request(pvc.request):
        resources = deep_merge(resources, {"requests": {"storage": request}})
    metadata: dict[str, Any] = {"name": pvc.name, "labels": {**kept.labels, RESTORE_TAG: wanted.restore_uid}}
    if kept.annotations:
        metadata["annotations"] = dict(kept.annotations)
    if owners := carried.get("ownerReferences"):
        # blockOwnerDeletion may need a permission on the owner.
        metadata["ownerReferences"] = [{**each, "blockOwnerDeletion": False} for each in owners]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata,
        "spec": {
            **_binding_fields(pvc),
            "volumeName": pvc.persistent_volume,
            "resources": resources,
            **{name: carried[name] for name in CARRIED_OVER_FIELDS if name in carried},
        },
    }


def _binding_fields(pvc: PvcVolume) -> dict[str, Any]:
    """Return the fields that must match for a PVC and its volume to bind. An omitted class would mean the default."""
    return {
        "storageClassName": pvc.storage_class,
        "accessModes": list(pvc.access_modes),
        "volumeMode": str(pvc.volume_mode),
    }


def _uid(raw: Mapping[str, Any]) -> str:
    return str(raw["metadata"]["uid"])


@contextmanager
def _explain_rollback_forbidden() -> Iterator[None]:
    try:
        yield
    except Forbidden as error:
        raise Forbidden(
            "the operator lacks permission to replace the volume of a PVC: a cluster administrator can set the chart's"
            " value replaceClaims=true, or without Helm apply deploy/replace-claims.yaml of this release"
            f" ({error.message})",
            reason=REPLACE_FORBIDDEN,
            status_code=error.status_code,
        ) from error


@contextmanager
def _explain_forbidden(kind: str) -> Iterator[None]:
    """Add to a Forbidden error how to grant permission for `kind`. Not for PVCs: every installation may use those, and
    quotas or admission webhooks return 403 for them too."""
    try:
        yield
    except Forbidden as error:
        raise Forbidden(
            f"the operator lacks permission for this operation on {kind}: a cluster administrator can set the chart's"
            f" value persistentVolumes=true, or without Helm apply deploy/persistent-volumes.yaml ({error.message})",
            reason="PersistentVolumesForbidden",
            status_code=error.status_code,
        ) from error
