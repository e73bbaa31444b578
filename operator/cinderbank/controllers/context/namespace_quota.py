"""Applies a namespace's ResourceQuotas to the volumes that Kubernetes does not charge to them."""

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
    charged_gib: int = 0
    """The rest of a bound volume, which its PVC requests."""
    charged_class: str = ""
    """The StorageClass of that PVC. A restore may name one that has another volume type."""


@dataclass(frozen=True, slots=True)
class QuotaUsage:
    limits: Mapping[str, int]
    class_types: Mapping[str, str]
    type_names: Mapping[str, str]
    """The name of each volume type, by its ID."""
    held: Sequence[UnchargedVolume]

    def require_fit(self, gib: int, volume_type: str) -> None:
        new = UnchargedVolume(gib, self.type_names.get(volume_type, volume_type))
        require_within_limits(self.limits, self.class_types, self.held, new)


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
    _require_fit(limits, [""], [*held, new])
    for classes in _possible_classes(new, class_types):
        of_type = [each for each in held if _classes_of(each.volume_type, class_types) == classes]
        uncharged = [_uncharged_in(classes, each) for each in of_type]
        _require_fit(limits, [f"{name}.storageclass.storage.k8s.io/" for name in classes], [*uncharged, new])


def _classes_of(volume_type: str, class_types: Mapping[str, str]) -> list[str]:
    """Return the StorageClasses of a volume type. A type that none of them names may be the cloud's default."""
    if volume_type not in class_types.values():
        volume_type = ""
    return [name for name, each in class_types.items() if each == volume_type]


def _possible_classes(new: UnchargedVolume, class_types: Mapping[str, str]) -> list[list[str]]:
    """Return the StorageClasses whose quotas a new volume must fit, grouped by volume type."""
    if classes := _classes_of(new.volume_type, class_types):
        return [classes]
    if new.volume_type:
        return []
    # It gets the cloud's default type, which may be that of any class.
    return [_classes_of(each, class_types) for each in sorted(set(class_types.values()))]


def _uncharged_in(classes: Sequence[str], volume: UnchargedVolume) -> UnchargedVolume:
    """Return the part of a volume that Kubernetes does not charge to the StorageClasses of its type."""
    if volume.charged_gib and volume.charged_class not in classes:
        return UnchargedVolume(volume.gib + volume.charged_gib, volume.volume_type)
    return volume


def _require_fit(limits: Mapping[str, int], prefixes: Sequence[str], volumes: Sequence[UnchargedVolume]) -> None:
    """Raise unless the volumes fit into the sum of the limits whose names have these prefixes."""
    without_pvc = [each for each in volumes if not each.is_bound]
    needs = ((_STORAGE, sum(each.gib for each in volumes), "GiB"), (_COUNT, len(without_pvc), "volumes"))
    for resource, needed, unit in needs:
        limit = sum(limits.get(prefix + resource, math.inf) for prefix in prefixes)
        if needed > limit:
            raise ResourceFailed(
                f"this namespace would have {needed} {unit} besides its PVCs (restores, drills, standbys, retained"
                " volumes, and restored volumes whose PVC has a StorageClass of another volume type), and its"
                f" ResourceQuota {prefixes[0]}{resource} allows {limit}. Delete those that you do not need, or restore"
                " with another volume type. An administrator can also delete the retained PersistentVolumes, or raise"
                " the quota",
                reason="NamespaceQuotaExceeded",
            )
