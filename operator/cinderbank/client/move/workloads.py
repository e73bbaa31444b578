"""Finds the workloads that stand in the way of a move."""

from collections.abc import Collection, Iterable

from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.lookup import pvcs_of_stateful_set
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.text.mappings import value_at


def workloads_using(cluster: Cluster, pvcs: Collection[str]) -> list[str]:
    """Return KIND/NAME of the workloads whose Pods use these PVCs. A Pod that is Pending or Terminating counts."""
    if not pvcs:
        return []
    return workloads_among(cluster.api.list_all(f"{namespace_path(cluster.namespace)}/pods"), pvcs)


def workloads_among(pods: Iterable[Raw], pvcs: Collection[str]) -> list[str]:
    found = set()
    for pod in pods:
        if value_at(pod, "status.phase") in ("Succeeded", "Failed"):
            continue
        volumes = value_at(pod, "spec.volumes") or ()
        if any(value_at(each, "persistentVolumeClaim.claimName") in pvcs for each in volumes):
            found.add(workload_of(pod))
    return sorted(found)


def workload_of(pod: Raw) -> str:
    """Return what a user scales or deletes to stop this Pod."""
    owner = controller_of(pod)
    if owner is None:
        return f"pod/{pod['metadata']['name']}"
    template_hash = value_at(pod, "metadata.labels.pod-template-hash")
    if owner["kind"] == "ReplicaSet" and template_hash:
        return f"deployment/{owner['name'].removesuffix(f'-{template_hash}')}"
    return f"{owner['kind'].lower()}/{owner['name']}"


def controller_of(raw: Raw) -> Raw | None:
    return next((each for each in value_at(raw, "metadata.ownerReferences") or () if each.get("controller")), None)


def stateful_sets_that_delete_pvcs(cluster: Cluster) -> list[str]:
    """Return the StatefulSets that delete their PVCs when they are stopped."""
    found = []
    for each in _stateful_sets(cluster):
        deletes = value_at(each, "spec.persistentVolumeClaimRetentionPolicy.whenScaled") == "Delete"
        if deletes and value_at(each, "spec.volumeClaimTemplates"):
            found.append(f"statefulset/{each['metadata']['name']}")
    return found


def stateful_sets_of(cluster: Cluster, pvcs: Collection[str]) -> dict[str, str]:
    """Return KIND/NAME of the StatefulSet that would create each of these PVCs, if there is one."""
    found: dict[str, str] = {}
    for each in _stateful_sets(cluster) if pvcs else ():
        for name in set(pvcs).intersection(pvcs_of_stateful_set(each, pvcs).names):
            found[name] = f"statefulset/{each['metadata']['name']}"
    return found


def _stateful_sets(cluster: Cluster) -> Iterable[Raw]:
    return cluster.api.list_all(f"/apis/apps/v1/namespaces/{cluster.namespace}/statefulsets")
