"""The names of kinds, and how an object of the API server is identified."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

VOLUME_BACKUP = "VolumeBackup"
VOLUME_RESTORE = "VolumeRestore"
VOLUME_BACKUP_POLICY = "VolumeBackupPolicy"
VOLUME_STANDBY = "VolumeStandby"
BACKUP_BANK = "BackupBank"
CLUSTER_BACKUP_BANK = "ClusterBackupBank"
BANK_CHECK = "BankCheck"
RECOVERY_POINT = "RecoveryPoint"
SECRET = "Secret"  # noqa: S105 - a kind
CONFIG_MAP = "ConfigMap"
PVC = "PersistentVolumeClaim"

Raw = dict[str, Any]
"""An object as the API server returns it."""
Name = tuple[str, str]
"""Namespace and name."""


@dataclass(frozen=True, slots=True)
class Key:
    """Identifies one object. The uid distinguishes it from an earlier object of the same name."""

    kind: str
    namespace: str
    name: str
    uid: str

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name} ({self.uid})"


def key_of(raw: Mapping[str, Any]) -> Key:
    metadata = raw["metadata"]
    return Key(raw["kind"], metadata.get("namespace", ""), metadata["name"], metadata["uid"])
