"""The names of kinds, and how an object of the API server is identified."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

VOLUME_BACKUP = "VolumeBackup"
VOLUME_RESTORE = "VolumeRestore"
VOLUME_BACKUP_POLICY = "VolumeBackupPolicy"
BACKUP_BANK = "BackupBank"
BANK_CHECK = "BankCheck"
RECOVERY_POINT = "RecoveryPoint"
SECRET = "Secret"  # noqa: S105 - a kind
CONFIG_MAP = "ConfigMap"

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
    return Key(raw["kind"], metadata["namespace"], metadata["name"], metadata["uid"])


def time_of(value: object) -> datetime | None:
    if not isinstance(value, str):
        return None
    try:
        found = datetime.fromisoformat(value)
    except ValueError:
        return None
    return found.astimezone(UTC) if found.tzinfo is not None else None
