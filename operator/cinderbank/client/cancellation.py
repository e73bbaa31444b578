"""Cancels a backup or a restore."""

from enum import Enum, auto

from cinderbank.api.view import VolumeBackup, VolumeRestore
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.kube.objects import VOLUME_BACKUP, Raw
from cinderbank.restore.pvc_state import RollbackDecision

_DEAD_END_REASONS = ("ClaimHasOtherVolume", "ClaimIncompatible")
"""A rollback that is stalled for one of these reasons can be canceled even after it was confirmed."""


class CancelRefusal(Enum):
    ENDED = auto()
    ROLLING_BACK = auto()
    """The rollback is confirmed, so a Pod may have started on a new volume. Only an undo reverts it."""


def cancel_refusal(raw: Raw) -> CancelRefusal | None:
    """Return why this VolumeBackup or VolumeRestore cannot be canceled; None if it can."""
    if raw["kind"] == VOLUME_BACKUP:
        return CancelRefusal.ENDED if VolumeBackup(raw).status.outcome else None
    if VolumeRestore(raw).status.outcome:
        return CancelRefusal.ENDED
    stuck = VolumeRestore(raw).condition("Stalled").reason in _DEAD_END_REASONS
    return (
        CancelRefusal.ROLLING_BACK
        if PvcRestore(raw).rollback.decision is RollbackDecision.CONFIRMED and not stuck
        else None
    )


def cancel(cluster: Cluster, raw: Raw) -> CancelRefusal | None:
    """Set spec.cancel on the object with this UID and return None, or return why it is too late. Idempotent."""
    if not (refusal := cancel_refusal(raw)):
        change = {"metadata": {"uid": raw["metadata"]["uid"]}, "spec": {"cancel": True}}
        cluster.api.merge_patch(cluster.path(raw), change)
    return refusal
