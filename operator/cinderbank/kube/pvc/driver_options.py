"""Reads StorageClasses, and reads and writes the driver's options of a PersistentVolume. Sends no request. The names
are those of "StorageClass Secrets" in the Kubernetes CSI documentation, and of the Cinder CSI driver."""

from collections.abc import Mapping
from typing import Any

from cinderbank.runs.pvc.interface import CSI_DRIVER, allowed_file_system
from cinderbank.runs.pvc.storage_class import PROVISIONER_SECRET, SECRET_FIELDS, DriverOptions, StorageClassFacts

ZONE_LABEL = "topology.cinder.csi.openstack.org/zone"
"""The label of nodes and of node affinities that the CSI driver sets when its topology feature is on."""

PROVISIONERS = (CSI_DRIVER, "kubernetes.io/cinder")
"""Kubernetes gives the classes of the old built-in driver to the CSI driver."""

_PARAMETER_PREFIX = "csi.storage.k8s.io/"
_DELETION_SECRET = "volume.kubernetes.io/provisioner-deletion-secret-"  # noqa: S105  a prefix of annotations


def class_facts(found: Mapping[str, Any]) -> StorageClassFacts | None:
    """Parse a StorageClass. Return None if it belongs to another driver."""
    if found.get("provisioner") not in PROVISIONERS:
        return None
    parameters = found.get("parameters") or {}
    secrets = {each: pair for each in (PROVISIONER_SECRET, *SECRET_FIELDS) if (pair := _secret_ref(parameters, each))}
    terms = (each for term in found.get("allowedTopologies") or () for each in term.get("matchLabelExpressions") or ())
    return StorageClassFacts(
        name=found["metadata"]["name"],
        volume_type=parameters.get("type", ""),
        zones=(parameters["availability"],) if parameters.get("availability") else _zones(terms),
        fs_type=allowed_file_system(
            parameters.get(f"{_PARAMETER_PREFIX}fstype") or parameters.get("fsType") or parameters.get("fstype") or ""
        ),
        deletes=found.get("reclaimPolicy") != "Retain",
        options=DriverOptions(secrets, tuple(found.get("mountOptions") or ())),
    )


def _secret_ref(parameters: Mapping[str, str], operation: str) -> tuple[str, str] | None:
    legacy_prefix = "csi" + operation.title().replace("-", "") + "Secret"
    for namespace, name in (
        (f"{_PARAMETER_PREFIX}{operation}-secret-namespace", f"{_PARAMETER_PREFIX}{operation}-secret-name"),
        (f"{legacy_prefix}Namespace", f"{legacy_prefix}Name"),
        (f"{_PARAMETER_PREFIX}secret-namespace", f"{_PARAMETER_PREFIX}secret-name"),
    ):
        if name in parameters:
            return parameters.get(namespace, ""), parameters[name]
    return None


def _zones(expressions: Any) -> tuple[str, ...]:
    return tuple(zone for each in expressions if each.get("key") == ZONE_LABEL for zone in each.get("values") or ())


def zone_of(volume: Mapping[str, Any]) -> str:
    """Return the zone in the node affinity of a PersistentVolume; empty if there is none."""
    required = ((volume.get("spec") or {}).get("nodeAffinity") or {}).get("required") or {}
    terms = (each for term in required.get("nodeSelectorTerms") or () for each in term.get("matchExpressions") or ())
    return next(iter(_zones(each for each in terms if each.get("operator") == "In")), "")


def read_driver_options(volume: Mapping[str, Any]) -> DriverOptions:
    spec, annotations = volume.get("spec") or {}, volume["metadata"].get("annotations") or {}
    references = {operation: (spec.get("csi") or {}).get(name) or {} for operation, name in SECRET_FIELDS.items()}
    references[PROVISIONER_SECRET] = {each: annotations.get(_DELETION_SECRET + each) for each in ("namespace", "name")}
    secrets = {key: (each.get("namespace") or "", each["name"]) for key, each in references.items() if each.get("name")}
    return DriverOptions(secrets, tuple(spec.get("mountOptions") or ()))


def add_options(volume: dict[str, Any], options: DriverOptions) -> None:
    for operation, (namespace, name) in options.secrets.items():
        if operation == PROVISIONER_SECRET:
            annotations = {f"{_DELETION_SECRET}namespace": namespace, f"{_DELETION_SECRET}name": name}
            volume["metadata"]["annotations"] |= annotations
        else:
            volume["spec"]["csi"][SECRET_FIELDS[operation]] = {"namespace": namespace, "name": name}
    if options.mount_options and volume["spec"]["volumeMode"] != "Block":
        volume["spec"]["mountOptions"] = list(options.mount_options)
