"""Finds out how the workload of a PVC runs, so that the temporary Pod can read what that can read."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import quote

from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.lookup import pvcs_of_stateful_set
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import pods_path
from cinderbank.text.mappings import value_at

_TEMPLATES = (
    ("apps", "statefulsets", "spec.template"),
    ("apps", "deployments", "spec.template"),
    ("batch", "cronjobs", "spec.jobTemplate.spec.template"),
)
"""The API group, the plural and the Pod template of the workloads that may have no Pod at the moment."""


@dataclass(frozen=True, slots=True)
class User:
    uid: int
    gid: int

    def __str__(self) -> str:
        return f"{self.uid}:{self.gid}"


@dataclass(frozen=True, slots=True)
class Workload:
    user: User | None = None
    groups: Sequence[int] = ()
    """Its supplemental groups and its fsGroup."""
    pull_secrets: Sequence[Raw] = ()
    tolerations: Sequence[Raw] = ()


class _Mounter(NamedTuple):
    pod: Raw
    """A Pod, or the template of one."""
    container: Raw


def find_workload(cluster: Cluster, pvc: str) -> Workload:
    """Describe a container that mounts the PVC. Return an empty description if there is none."""
    for pods in _candidate_pods(cluster, pvc):
        if mounter := _find_mounter(pods, pvc):
            return _describe(cluster, mounter)
    return Workload()


def _candidate_pods(cluster: Cluster, pvc: str) -> Iterator[list[Raw]]:
    """Yield the Pods, the running ones first, and then the templates of each kind of workload."""
    pods = _list_if_allowed(cluster, pods_path(cluster.namespace))
    yield sorted(pods, key=lambda pod: value_at(pod, "status.phase") != "Running")
    for group, plural, field in _TEMPLATES:
        path = f"/apis/{group}/v1/namespaces/{quote(cluster.namespace, safe='')}/{plural}"
        yield [_with_claim_templates(value_at(each, field), each, pvc) for each in _list_if_allowed(cluster, path)]


def _list_if_allowed(cluster: Cluster, path: str) -> list[Raw]:
    with suppress(Forbidden):
        return list(cluster.api.list_all(path))
    return []


def _with_claim_templates(template: Raw, workload: Raw, pvc: str) -> Raw:
    """Add the volume through which a StatefulSet would give this PVC to a Pod."""
    if pvc not in pvcs_of_stateful_set(workload, [pvc]).names:
        return template
    name = pvc.rpartition("-")[0].removesuffix(f"-{workload['metadata']['name']}")
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": pvc}}]
    return {"spec": template["spec"] | {"volumes": volumes}}


def _find_mounter(pods: Sequence[Raw], pvc: str) -> _Mounter | None:
    """Prefer a container that may write, because it owns the files."""
    first = None
    for pod in pods:
        for container, mount in _mounts_of(pod["spec"], pvc):
            if not mount.get("readOnly"):
                return _Mounter(pod, container)
            first = first or _Mounter(pod, container)
    return first


def _mounts_of(spec: Raw, pvc: str) -> Iterator[tuple[Raw, Raw]]:
    volumes = spec.get("volumes") or ()
    names = {each.get("name") for each in volumes if value_at(each, "persistentVolumeClaim.claimName") == pvc}
    for container in spec.get("containers") or ():
        for mount in container.get("volumeMounts") or ():
            if mount["name"] in names:
                yield container, mount


def _describe(cluster: Cluster, mounter: _Mounter) -> Workload:
    spec = mounter.pod["spec"]
    context = spec.get("securityContext") or {}
    groups = set(context.get("supplementalGroups") or ())
    if context.get("fsGroup") is not None:
        groups.add(context["fsGroup"])
    running = _reported_ids(mounter) or _declared_ids(mounter) or _ask_container(cluster, mounter)
    if running:
        groups.update(running.get("supplementalGroups") or ())
    return Workload(
        user=User(running["uid"], running["gid"]) if running else None,
        groups=sorted(groups),
        pull_secrets=spec.get("imagePullSecrets") or (),
        tolerations=spec.get("tolerations") or (),
    )


def _reported_ids(mounter: _Mounter) -> Raw | None:
    """Return the IDs that a recent container runtime reports. They include those of the image."""
    for status in value_at(mounter.pod, "status.containerStatuses") or ():
        if status["name"] == mounter.container["name"]:
            reported: Raw | None = value_at(status, "user.linux")
            return reported
    return None


def _declared_ids(mounter: _Mounter) -> Raw | None:
    context = (mounter.pod["spec"].get("securityContext") or {}) | (mounter.container.get("securityContext") or {})
    if context.get("runAsUser") is None:
        return None
    return {"uid": context["runAsUser"], "gid": context.get("runAsGroup", context["runAsUser"])}


def _ask_container(cluster: Cluster, mounter: _Mounter) -> Raw | None:
    """Run `id` in a container whose user only its image names. Return None if that fails."""
    if value_at(mounter.pod, "status.phase") != "Running":
        return None
    try:
        pod = pods_path(cluster.namespace, mounter.pod["metadata"]["name"])
        output = cluster.api.execute(pod, mounter.container["name"], ["id"])
    except CinderbankError:
        return None
    found = re.match(r"uid=(\d{1,10})\b.*? gid=(\d{1,10})\b", output)
    if found is None:
        return None
    groups = re.findall(r"(?: groups=|,)(\d{1,10})\b", output.partition(" context=")[0])
    return {"uid": int(found[1]), "gid": int(found[2]), "supplementalGroups": list(map(int, groups))}
