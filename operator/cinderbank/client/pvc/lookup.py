"""Finds the PVCs that a user means, and the Pods that use them, with the user's permissions."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple
from urllib.parse import quote

from cinderbank.client.cluster import Cluster
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.facts import size_gib
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import namespace_path, pvc_path
from cinderbank.kube.pvc.client import quantity_bytes
from cinderbank.runs.pvc.creator import creator_tags, recorded_owner
from cinderbank.runs.pvc.temporary import is_files_pvc
from cinderbank.text.mappings import value_at


class SelectedPvcs(NamedTuple):
    names: list[str]
    idle: frozenset[str] = frozenset()
    """The PVCs of replicas that are scaled down, while others run."""
    min_gib: tuple[tuple[str, int], ...] = ()
    """What each PVC requests when its StatefulSet creates it again."""


class PvcUser(NamedTuple):
    """A Pod that uses a PVC, and that a rollback therefore deletes."""

    name: str
    returns: bool
    """False if no controller creates it again."""


def _list_pvcs(cluster: Cluster, selector: str = "") -> list[Raw]:
    return [each for each in cluster.api.list_all(pvc_path(cluster.namespace), selector) if not is_files_pvc(each)]


def volumes_of_pvcs(cluster: Cluster, selector: str = "") -> dict[str, str]:
    """Return the PersistentVolume of each PVC of the namespace; empty for one that has none. Raises Forbidden."""
    with _explain_forbidden(cluster, "list persistentvolumeclaims"):
        pvcs = _list_pvcs(cluster, selector)
        return {value_at(each, "metadata.name"): value_at(each, "spec.volumeName") or "" for each in pvcs}


def owners_of_pvcs(cluster: Cluster) -> dict[str, str]:
    """Return the owner of each PVC of the namespace; empty for one that has none. Raises Forbidden."""
    with _explain_forbidden(cluster, "list persistentvolumeclaims"):
        pvcs = _list_pvcs(cluster)
        return {value_at(each, "metadata.name"): recorded_owner(creator_tags(each["metadata"])) for each in pvcs}


def select_by_labels(cluster: Cluster, selector: str) -> SelectedPvcs:
    """Return the PVCs that match a label selector. Raises Forbidden, and SourceGone if there is none."""
    if not (names := sorted(volumes_of_pvcs(cluster, selector))):
        raise SourceGone(
            f"no PVC of namespace {cluster.namespace} has the labels {selector!r}; `kubectl get pvc --show-labels`"
            " lists them"
        )
    return SelectedPvcs(names)


def unbound_pvcs(cluster: Cluster, selector: str) -> dict[str, str]:
    """Return the matching PVCs that are not bound, with the PersistentVolume that each names, if any."""
    found = {}
    for pvc in _list_pvcs(cluster, selector):
        volume = value_at(pvc, "spec.volumeName") or ""
        if not volume or value_at(pvc, "status.phase") in ("Pending", "Lost"):
            found[value_at(pvc, "metadata.name")] = volume
    return found


def select_by_stateful_set(cluster: Cluster, name: str, existing: Iterable[str]) -> SelectedPvcs:
    """Return the PVCs of a StatefulSet. Raises Forbidden, and SourceGone if it does not exist or has no PVCs."""
    namespace = quote(cluster.namespace, safe="")
    with _explain_forbidden(cluster, "get statefulsets"):
        found = cluster.api.get(f"/apis/apps/v1/namespaces/{namespace}/statefulsets/{quote(name, safe='')}")
    if found is None:
        raise SourceGone(
            f"namespace {cluster.namespace} has no StatefulSet {name!r}; name the PVCs with --pvc or --selector"
        )
    if not (selected := pvcs_of_stateful_set(found, existing)).names:
        raise SourceGone(
            f"the volumeClaimTemplates of StatefulSet {name} have no PVCs; name the PVCs with --pvc or --selector"
        )
    return selected


def pvcs_of_stateful_set(found: Raw, existing: Iterable[str]) -> SelectedPvcs:
    """Return, by ordinal, the PVCs of a StatefulSet's replicas, even absent ones, and those left by other ordinals."""
    first, replicas = value_at(found, "spec.ordinals.start") or 0, value_at(found, "spec.replicas")
    running = range(first, first + (1 if replicas is None else replicas))
    templates = value_at(found, "spec.volumeClaimTemplates") or ()
    prefixes = [f"{value_at(each, 'metadata.name')}-{value_at(found, 'metadata.name')}" for each in templates]
    ordinals = {f"{prefix}-{ordinal}": ordinal for prefix in prefixes for ordinal in running}
    for name in existing:
        prefix, _, ordinal = name.rpartition("-")
        if prefix in prefixes and re.fullmatch("0|[1-9][0-9]*", ordinal):
            ordinals[name] = int(ordinal)
    idle = frozenset(name for name, each in ordinals.items() if running and each not in running)
    requested = (quantity_bytes(str(value_at(each, "spec.resources.requests.storage") or 0)) for each in templates)
    sizes = dict(zip(prefixes, map(size_gib, requested), strict=True))
    names = sorted(ordinals, key=lambda name: (ordinals[name], name))
    return SelectedPvcs(names, idle, tuple((name, sizes[name.rpartition("-")[0]]) for name in names))


def require_template_size(selected: SelectedPvcs, planned_gib: Mapping[str, int]) -> None:
    """Raise InvalidSpec if a template requests more than the new volume has: its PVC would get an empty volume."""
    for name, min_gib in selected.min_gib:
        if planned_gib.get(name, min_gib) < min_gib:
            raise InvalidSpec(
                f"the StatefulSet creates the PVC {name} with {min_gib} GiB, but the restored volume would have"
                f" {planned_gib[name]}. Add --size-gib {min_gib}, or expand the PVC first",
                reason="ClaimIncompatible",
            )


def find_pods_using(cluster: Cluster, pvcs: Collection[str]) -> list[PvcUser]:
    """Return the scheduled Pods that use one of these PVCs. Raises Forbidden."""
    with _explain_forbidden(cluster, "list pods"):
        found = [
            PvcUser(value_at(pod, "metadata.name"), bool(value_at(pod, "metadata.ownerReferences")))
            for pod in cluster.api.list_all(f"{namespace_path(cluster.namespace)}/pods")
            if value_at(pod, "spec.nodeName")
            if any(
                value_at(each, "persistentVolumeClaim.claimName") in pvcs
                for each in value_at(pod, "spec.volumes") or ()
            )
        ]
    return sorted(found)


def pod_problems(cluster: Cluster, pvcs: Collection[str], needing_pods: Iterable[str]) -> dict[str, str]:
    """Return why each Pod of these PVCs is not ready; empty for one that is. A PVC of `needing_pods` that no Pod
    uses has an entry of its own. Raises Forbidden."""
    found, unused = {}, set(needing_pods)
    with _explain_forbidden(cluster, "list pods"):
        for pod in cluster.api.list_all(f"{namespace_path(cluster.namespace)}/pods"):
            used = {value_at(each, "persistentVolumeClaim.claimName") for each in value_at(pod, "spec.volumes") or ()}
            is_leaving = value_at(pod, "metadata.deletionTimestamp") or value_at(pod, "status.phase") == "Failed"
            if not used.isdisjoint(pvcs) and not is_leaving:
                found[f"pod/{value_at(pod, 'metadata.name')}"] = _not_ready_reason(pod)
                unused -= used
    return found | {f"pvc/{name}": "no Pod uses it" for name in sorted(unused)}


def _not_ready_reason(pod: Raw) -> str:
    phase = value_at(pod, "status.phase") or "Pending"
    failing = {each["type"]: each for each in value_at(pod, "status.conditions") or () if each["status"] != "True"}
    if phase == "Succeeded" or (phase == "Running" and "Ready" not in failing):
        return ""
    containers = [
        *(value_at(pod, "status.initContainerStatuses") or ()),
        *(value_at(pod, "status.containerStatuses") or ()),
    ]
    reasons = [
        *(value_at(each, "state.waiting.reason") for each in containers),
        *(it.get("reason") for it in failing.values()),
    ]
    return ", ".join([phase, *filter(None, reasons)][:2])


@contextmanager
def _explain_forbidden(cluster: Cluster, action: str) -> Iterator[None]:
    try:
        yield
    except Forbidden as error:
        raise Forbidden(
            f"you need permission to {action} in namespace {cluster.namespace}. The ClusterRole `view` has it;"
            f" cinderbank's own roles do not ({error.message})"
        ) from error
