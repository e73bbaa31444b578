"""The paths of the Kubernetes resources that we use. Nothing here sends a request."""

from urllib.parse import quote

from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.model import API_VERSION, GROUP

GROUP_VERSION_PATH = f"/apis/{API_VERSION}"
_BY_KIND = {each.kind: each for each in ALL_RESOURCES}


def kind_path(kind: str, namespace: str | None) -> str:
    if namespace is None or not _BY_KIND[kind].is_namespaced:
        return f"{GROUP_VERSION_PATH}/{_BY_KIND[kind].plural}"
    return f"{GROUP_VERSION_PATH}/namespaces/{quote(namespace, safe='')}/{_BY_KIND[kind].plural}"


def object_path(kind: str, namespace: str, name: str) -> str:
    return f"{kind_path(kind, namespace)}/{quote(name, safe='')}"


def namespace_path(namespace: str) -> str:
    return f"/api/v1/namespaces/{quote(namespace, safe='')}"


def secret_path(namespace: str, name: str) -> str:
    return f"{namespace_path(namespace)}/secrets/{quote(name, safe='')}"


def pvc_path(namespace: str, name: str = "") -> str:
    return f"{namespace_path(namespace)}/persistentvolumeclaims/{quote(name, safe='')}".rstrip("/")


def pvcs_path(namespace: str | None) -> str:
    """Return the path of the PVCs of a namespace, or of all."""
    return "/api/v1/persistentvolumeclaims" if namespace is None else pvc_path(namespace)


def pods_path(namespace: str, name: str = "") -> str:
    return f"{namespace_path(namespace)}/pods/{quote(name, safe='')}".rstrip("/")


def jobs_path(namespace: str, name: str = "") -> str:
    return f"/apis/batch/v1/namespaces/{quote(namespace, safe='')}/jobs/{quote(name, safe='')}".rstrip("/")


def persistent_volume_path(name: str = "") -> str:
    return f"/api/v1/persistentvolumes/{quote(name, safe='')}".rstrip("/")


def events_path(namespace: str) -> str:
    return f"/apis/events.k8s.io/v1/namespaces/{quote(namespace, safe='')}/events"


def crd_path(kind: str) -> str:
    return f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{_BY_KIND[kind].plural}.{GROUP}"
