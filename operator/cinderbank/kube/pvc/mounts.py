"""Finds out which PVCs the Pods of a namespace mount."""

from collections.abc import Mapping
from typing import Any

from cinderbank.errors import SourceGone, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import namespace_path


def list_mounts(api: KubeApi, namespace: str) -> dict[str, frozenset[str]]:
    """Return the names of the PVCs of each Pod that has any, and has not ended. Raise Forbidden without permission.
    A generic ephemeral volume does not count: it ends with its Pod, so no other volume can depend on its data."""
    mounts = {}
    try:
        for pod in api.list_all(f"{namespace_path(namespace)}/pods"):
            has_ended = (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
            if not has_ended and (pvcs := pvcs_of_pod(pod)):
                mounts[pod["metadata"]["name"]] = pvcs
    except SourceGone as error:  # the list has expired between two pages
        raise Unavailable(error.message) from error
    return mounts


def pvcs_of_pod(pod: Mapping[str, Any]) -> frozenset[str]:
    volumes = (pod.get("spec") or {}).get("volumes") or ()
    return frozenset(source["claimName"] for each in volumes if (source := each.get("persistentVolumeClaim")))
