"""Applies a namespace's ResourceQuotas to the volumes that Kubernetes does not charge to them."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cinderbank.errors import ResourceFailed
from cinderbank.facts import size_gib
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.kube.pvc.driver_options import class_facts

_STORAGE, _COUNT = "requests.storage", "persistentvolumeclaims"


@dataclass(frozen=True, slots=True)
class UnchargedVolume:
    """A volume without a PVC, or the part of a bound one that exceeds the request of its PVC."""

    gib: int
    volume_type: str
    is_bound: bool = False


def read_storage_limits(api: KubeApi, namespace: str) -> dict[str, int]:
    """Return the lowest limit of each storage resource, in GiB or PVCs. Quotas with a scope are ignored."""
    limits: dict[str, int] = {}
    for raw in api.list_all(f"{namespace_path(namespace)}/resourcequotas"):
        spec = raw.get("spec") or {}
        for key, text in () if spec.get("scopes") or spec.get("scopeSelector") else (spec.get("hard") or {}).items():
            if (resource := key.rpartition("/")[2]) in (_STORAGE, _COUNT):
                name, amount = key.removeprefix("count/"), quantity_bytes(str(text))
                amount = size_gib(amount) if resource == _STORAGE else amount
                limits[name] = min(amount, limits.get(name, amount))
    return limits


def read_class_types(api: KubeApi) -> dict[str, str]:
    """Return the volume type of each StorageClass of the Cinder CSI driver; empty for the cloud's default type."""
    classes = map(class_facts, api.list_all("/apis/storage.k8s.io/v1/storageclasses"))
    return {each.name: each.volume_type for each in classes if each is not None}


def require_within_limits(
    limits: Mapping[str, int], class_types: Mapping[str, str], held: Sequence[UnchargedVolume], new: UnchargedVolume
) -> None:
    """Raise ResourceFailed (NamespaceQuotaExceeded) if `new` does not fit beside `held`."""

    def classes_of(volume: UnchargedVolume) -> list[str]:
        volume_type = volume.volume_type if volume.volume_type in class_types.values() else ""
        return [name for name, each in class_types.items() if each == volume_type]

    scopes = [([""], [*held, new])]
    if classes := classes_of(new):
        prefixes = [f"{name}.storageclass.storage.k8s.io/" for name in classes]
        scopes.append((prefixes, [each for each in (*held, new) if classes_of(each) == classes]))
    for prefixes, volumes in scopes:
        for resource, needed, unit in (
            (_STORAGE, sum(each.gib for each in volumes), "GiB"),
            (_COUNT, sum(not each.is_bound for each in volumes), "volumes"),
        ):
            if needed > (limit := sum(limits.get(prefix + resource, math.inf) for prefix in prefixes)):
                raise ResourceFailed(
                    f"this namespace would have {needed} {unit} besides its PVCs (restores, drills, standbys and"
                    f" retained volumes), and its ResourceQuota {prefixes[0]}{resource} allows {limit}. Delete restores"
                    " or standbys that you do not need, or ask an administrator to delete the retained"
                    " PersistentVolumes or to raise the quota",
                    reason="NamespaceQuotaExceeded",
                )
