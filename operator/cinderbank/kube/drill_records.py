"""Reads what a drill has tested and found from its VolumeRestore, whoever has created that. Pure functions."""

from collections.abc import Iterable
from datetime import datetime
from enum import StrEnum

from cinderbank import lineage
from cinderbank.api.view import EPOCH, VolumeRestore
from cinderbank.kube.objects import Raw
from cinderbank.policy.volume_selection import VOLUME_LABEL

PVC_ANNOTATION = lineage.PVC_NAME_TAG
"""On a drill: the name of the PVC whose backup it tests. A label could not hold every name."""


class DrillResult(StrEnum):
    RUNNING = "Running"
    PASSED = "Passed"
    FAILED = "Failed"
    """The data is missing, is corrupt or differs from the backup."""
    NOT_TESTED = "NotTested"
    """The drill could not run or was canceled, which says nothing about the backup."""


def drills_among(restores: Iterable[Raw]) -> list[VolumeRestore]:
    """Return the drills that are not being deleted, the oldest first."""
    drills = (each for each in map(VolumeRestore, restores) if each.spec.drill and not each.is_deleting)
    return sorted(drills, key=_creation_order)


def _creation_order(drill: VolumeRestore) -> tuple[datetime, datetime, str]:
    # Times have no fractions of a second. A drill that is repeated at once ends after the one before it.
    created_at = drill.metadata.creation_timestamp or EPOCH
    ended_at = drill.status.completed_at or datetime.max.replace(tzinfo=EPOCH.tzinfo)
    return created_at, ended_at, drill.metadata.name


def drilled_volume_id(drill: VolumeRestore) -> str:
    """Return the ID of the backed-up volume; empty for a drill from a manifest that has not found its backup."""
    if drill.status.source:
        return drill.status.source.id
    return drill.metadata.labels.get(VOLUME_LABEL, "")


def drilled_pvc(drill: VolumeRestore) -> str:
    """Return the name of the PVC whose backup is tested; empty if there is none, or the restore is no drill."""
    if not drill.spec.drill:
        return ""
    if name := drill.metadata.annotations.get(PVC_ANNOTATION):
        return name
    # A drill from a manifest has no annotation, but the backup records for which PVC its volume was made.
    source = drill.status.source
    pvc = lineage.source_pvc({}, source.metadata) if source else None
    return pvc[1] if pvc else ""


def drill_result(drill: VolumeRestore) -> DrillResult:
    """Return what the drill has found. It may still be deleting its scratch volume."""
    is_verified = drill.holds("Verified")
    if is_verified is not None:
        return DrillResult.PASSED if is_verified else DrillResult.FAILED
    return DrillResult.RUNNING if drill.status.outcome is None else DrillResult.NOT_TESTED
