"""What the CSI provisioner takes from a StorageClass, and a restore must therefore give to its PersistentVolume."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

PROVISIONER_SECRET = "provisioner"  # noqa: S105  the name of an operation
SECRET_FIELDS = {
    "controller-publish": "controllerPublishSecretRef",
    "controller-expand": "controllerExpandSecretRef",
    "node-stage": "nodeStageSecretRef",
    "node-publish": "nodePublishSecretRef",
    "node-expand": "nodeExpandSecretRef",
}
"""The operations of the driver that may need a Secret, and the field of spec.csi that names it."""

_TOKEN = re.compile(r"\$\{([^}]*)\}")
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class DriverOptions:
    """What the driver needs to attach, mount, grow and delete a volume."""

    secrets: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Namespace and name of the Secret of each operation. Those of a class may be templates."""
    mount_options: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StorageClassFacts:
    """A StorageClass of the Cinder CSI driver."""

    name: str
    volume_type: str = ""
    zones: tuple[str, ...] = ()
    """The only zones that it provisions in; empty for any."""
    fs_type: str = ""
    deletes: bool = True
    """True if its reclaim policy is Delete."""
    options: DriverOptions = field(default_factory=DriverOptions)


def expand_secret_templates(
    options: DriverOptions, persistent_volume: str, namespace: str, pvc: str, annotations: Mapping[str, str]
) -> DriverOptions:
    """Expand the templates in Secret references as the provisioner does, and omit those with an invalid result. The
    owner of a PVC chooses its name (`pvc`) and annotations, so these never become the namespace of a Secret."""
    trusted = {"pv.name": persistent_volume, "pvc.namespace": namespace}
    untrusted = {"pvc.name": pvc, **{f"pvc.annotations['{key}']": value for key, value in annotations.items()}}
    secrets = {
        operation: (_expand(where, trusted), _expand(name, trusted | untrusted))
        for operation, (where, name) in options.secrets.items()
    }
    return replace(options, secrets={key: each for key, each in secrets.items() if all(map(_NAME.fullmatch, each))})


def _expand(template: str, values: Mapping[str, str]) -> str:
    return _TOKEN.sub(lambda found: values.get(found[1], found[0]), template)
