"""Computes whether PVCs fit into the ResourceQuotas of their namespace, as Kubernetes charges them."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal
from typing import NamedTuple

from kubernetes.utils.quantity import parse_quantity

from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import namespace_path


class ResourceQuota(NamedTuple):
    name: str
    used: Mapping[str, str]
    hard: Mapping[str, str]


def read_quotas(api: KubeApi, namespace: str) -> list[ResourceQuota]:
    """Return the ResourceQuotas that apply to all PVCs of the namespace."""
    return [
        ResourceQuota(raw["metadata"]["name"], raw.get("status", {}).get("used") or {}, raw["spec"].get("hard") or {})
        for raw in api.list_all(f"{namespace_path(namespace)}/resourcequotas")
        if not raw["spec"].get("scopeSelector")
    ]


def quota_usage(storage_class: str, requested_bytes: int) -> Counter[str]:
    usage = {"persistentvolumeclaims": 1, "requests.storage": requested_bytes}
    of_class = {f"{storage_class}.storageclass.storage.k8s.io/{key}": value for key, value in usage.items()}
    return Counter({**usage, **of_class, "count/persistentvolumeclaims": 1})


def shortages(quotas: Iterable[ResourceQuota], needed: Mapping[str, int], freed: Mapping[str, int]) -> Iterator[str]:
    """Describe each limit that is exceeded once `freed` is gone and `needed` is added."""
    for quota in quotas:
        for key, amount in needed.items():
            used, hard = quota.used.get(key, "0"), quota.hard.get(key)
            if hard is not None and _parse_quantity(used) - freed.get(key, 0) + amount > _parse_quantity(hard):
                yield f"the quota {quota.name} limits {key} to {hard}, and {used} is in use"


def _parse_quantity(quantity: str) -> Decimal:
    number: Decimal = parse_quantity(quantity)  # type: ignore[no-untyped-call]
    return number
