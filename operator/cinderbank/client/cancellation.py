"""Cancels a backup or a restore."""

from __future__ import annotations

from enum import Enum, auto

from cinderbank.api.view import VolumeBackup, VolumeRestore
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.swaps import ClaimRestore
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.restore.pvc_state import Decision

_NO_WAY_FORWARD = ("ClaimHasOtherVolume", "ClaimIncompatible")
"""With these, a cancel ends even a confirmed swap."""


class TooLate(Enum):
    ENDED = auto()
    """It has an outcome."""
    SWAPPING = auto()
    """A Pod may have started on a new volume. Only an undo goes back."""


def too_late(raw: Raw) -> TooLate | None:
    """Returns why this VolumeBackup or VolumeRestore cannot be canceled; None if it can."""
    if raw["kind"] == VOLUME_BACKUP:
        return TooLate.ENDED if VolumeBackup(raw).status.outcome else None
    if VolumeRestore(raw).status.outcome:
        return TooLate.ENDED
    is_hopeless = VolumeRestore(raw).condition("Stalled").reason in _NO_WAY_FORWARD
    return TooLate.SWAPPING if ClaimRestore(raw).swap.decision is Decision.CONFIRMED and not is_hopeless else None


def cancel(cluster: Cluster, raw: Raw) -> TooLate | None:
    """Asks the operator to cancel this very object, unless it is too late. Idempotent."""
    if not (why := too_late(raw)):
        change = {"metadata": {"uid": raw["metadata"]["uid"]}, "spec": {"cancel": True}}
        cluster.api.merge_patch(cluster.path(raw), change)
    return why
