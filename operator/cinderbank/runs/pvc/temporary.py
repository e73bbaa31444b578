"""Recognizes the PVCs that cinderbank creates for its own use. They are neither backed up, moved nor counted."""

import re
from collections.abc import Mapping
from typing import Any

from cinderbank.runs.pvc.creator import creator_tags, is_owned_by_pod
from cinderbank.runs.pvc.interface import DEVICE_LABEL

FILES_VOLUME = "backup"
"""The generic ephemeral volume in the Pod of `cinderbank files`. Kubernetes names its PVC POD-VOLUME."""
_FILES_PVC = re.compile(rf"cinderbank-files-[0-9a-f]{{8}}-[a-z0-9]{{5}}-{FILES_VOLUME}")


def files_job_name(random_bits: int) -> str:
    """Return the name of the Job of `cinderbank files` for a number of 32 bits."""
    return f"cinderbank-files-{random_bits:08x}"


def is_files_pvc_name(name: str) -> bool:
    """Return True for the name that the PVC in a Job with a `files_job_name` gets."""
    return _FILES_PVC.fullmatch(name) is not None


def is_temporary_pvc(pvc: Mapping[str, Any]) -> bool:
    """Return True for a PVC through which one of our Jobs attaches a volume, or `cinderbank files` reads a backup."""
    return DEVICE_LABEL in (pvc["metadata"].get("labels") or {}) or is_files_pvc(pvc)


def is_files_pvc(pvc: Mapping[str, Any]) -> bool:
    """The name alone is not enough: a PVC that outlives its Pod may have data that needs a backup."""
    metadata = pvc["metadata"]
    return is_files_pvc_name(metadata["name"]) and is_owned_by_pod(creator_tags(metadata))
