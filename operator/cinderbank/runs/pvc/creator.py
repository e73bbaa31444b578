"""Records what created a PVC, and infers from a backup how that creator finds its data again. Pure functions.

A backup stores only facts, so that a later release can infer more. docs/databases.md has the rules as a table.
The names in this file are those of Kubernetes and of deployment tools. Every other program counts as a controller.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from cinderbank.lineage import RESTORE_UID
from cinderbank.runs.pvc.metadata import PvcMetadata

OWNER_TAG = "cinderbank.io/pvc-owner"
"""KIND.GROUP/NAME, or NO_OWNER. A backup without this tag has no record of the creator."""
CONTROLLED_TAG = "cinderbank.io/pvc-controlled"
"""Present if that owner is the PVC's controller."""
MANAGER_TAG = "cinderbank.io/pvc-manager"
"""The field manager of spec.accessModes, which every creator must set and nobody can change."""
NO_OWNER = "none"
MANAGED_BY = "app.kubernetes.io/managed-by"

_POD, _STATEFUL_SET = "Pod/", "StatefulSet.apps/"
_KUBERNETES_MANAGERS = ("kube-controller-manager", "k3s", "kubelite")
_TOOL = re.compile(
    r"(kubectl|oc|helm|tiller|argo-?cd|kustomize|flux(cd)?|kapp|fleet(agent)?|terraform|opentofu|hashicorp|pulumi"
    r"|ansible|skaffold|tanka|spinnaker)\b",
    re.IGNORECASE,
)
_GENERAL_LABEL = re.compile(
    r"[^/]*$|([^/]+\.)?((kubernetes|k8s|argoproj|fluxcd|k14s|cattle|velero|cinderbank)\.io|helm\.sh)/"
)


class CreatorKind(StrEnum):
    MANIFEST = "Manifest"
    """A StatefulSet or a deployment tool. It creates a PVC of the same name, and may refuse one that exists."""
    POD = "Pod"
    """A generic ephemeral volume. A Pod does not start on a PVC of that name that it does not own."""
    CONTROLLER = "Controller"
    """A controller may choose another name or initialize the volume, unless it finds the PVC with its labels."""
    UNKNOWN = "Unknown"
    """The backup does not even have the labels."""


@dataclass(frozen=True, slots=True)
class Creator:
    kind: CreatorKind
    evidence: str = ""
    guessed: bool = False


def creator_tags(metadata: Mapping[str, Any]) -> dict[str, str]:
    """Return the backup tags that record the owner and the field manager of a PVC with this ObjectMeta."""
    owners = {_format_owner(each): bool(each.get("controller")) for each in metadata.get("ownerReferences") or ()}
    owner = min(owners, key=lambda it: (not owners[it], it.startswith((_POD, _STATEFUL_SET)), it), default=NO_OWNER)
    managers = (each.get("manager", "") for each in metadata.get("managedFields") or () if _is_creator_entry(each))
    tags = {OWNER_TAG: owner, CONTROLLED_TAG: "true" if owners.get(owner) else "", MANAGER_TAG: next(managers, "")}
    return {name: _make_printable(value) for name, value in tags.items() if value}


def _format_owner(reference: Mapping[str, Any]) -> str:
    group = reference.get("apiVersion", "").rpartition("/")[0]
    return f"{reference.get('kind', '')}{'.' if group else ''}{group}/{reference.get('name', '')}"


def _is_creator_entry(entry: Mapping[str, Any]) -> bool:
    """Return True if this managedFields entry identifies the PVC's creator. A restore only stands in for the creator,
    and `before-first-apply` is the API server's name for an unknown manager."""
    fields = entry.get("fieldsV1") or {}
    is_restore = f"f:{RESTORE_UID}" in fields.get("f:metadata", {}).get("f:labels", ())
    is_named = entry.get("manager") != "before-first-apply"
    return "f:accessModes" in fields.get("f:spec", ()) and is_named and not is_restore


def _make_printable(text: str) -> str:
    return re.sub("[^ -~]", "?", text[:200])


def recorded_owner(tags: Mapping[str, str]) -> str:
    owner = tags.get(OWNER_TAG, NO_OWNER)
    return "" if owner == NO_OWNER else _make_printable(owner)


def is_owned_by_pod(tags: Mapping[str, str]) -> bool:
    """Return True for the `creator_tags` of a generic ephemeral volume, which Kubernetes deletes with its Pod."""
    return recorded_owner(tags).startswith(_POD)


def infer_creator(tags: Mapping[str, str], metadata: PvcMetadata | None) -> Creator:
    """Infer what created a PVC. Labels count least, because controllers copy them from their custom resources."""
    if metadata is None or (metadata.left_out and not metadata.labels and OWNER_TAG not in tags):
        return Creator(CreatorKind.UNKNOWN, "the backup has neither its owner nor its labels", guessed=True)
    owner, manager = recorded_owner(tags), _make_printable(tags.get(MANAGER_TAG, ""))
    managed_by = metadata.labels.get(MANAGED_BY, "")
    names_controller = bool(managed_by) and not _TOOL.match(managed_by)
    is_deployed = bool(_TOOL.match(manager)) if manager else _is_tracked_by_tool(metadata) and not names_controller
    if is_owned_by_pod(tags):
        return Creator(CreatorKind.POD, f"owner {owner}")
    if owner.startswith(_STATEFUL_SET):
        return Creator(CreatorKind.MANIFEST, f"owner {owner}")
    if owner and (CONTROLLED_TAG in tags or not is_deployed):
        return Creator(CreatorKind.CONTROLLER, f"owner {owner}")
    if is_deployed or manager in _KUBERNETES_MANAGERS:
        return Creator(CreatorKind.MANIFEST, f"field manager {manager}" if manager else "tracked by Helm or Argo CD")
    if names_controller:
        return Creator(CreatorKind.CONTROLLER, f"label {MANAGED_BY}={managed_by}")
    if manager:
        kind = CreatorKind.CONTROLLER if metadata.labels else CreatorKind.MANIFEST
        return Creator(kind, f"field manager {manager}", guessed=True)
    if specific := [key for key in metadata.labels if not _GENERAL_LABEL.match(key)]:
        return Creator(CreatorKind.CONTROLLER, f"label {min(specific)}", guessed=True)
    if OWNER_TAG in tags:
        return Creator(CreatorKind.MANIFEST, "no owner, and no label of a controller")
    return Creator(CreatorKind.MANIFEST, "the backup does not record the owner", guessed=True)


def _is_tracked_by_tool(metadata: PvcMetadata) -> bool:
    tracking_id = metadata.annotations.get("argocd.argoproj.io/tracking-id", "")
    return "meta.helm.sh/release-name" in metadata.annotations or ":/PersistentVolumeClaim:" in tracking_id
