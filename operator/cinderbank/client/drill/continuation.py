"""Lets a repeated command continue an interrupted one. A drill has a mark until its command has reported the result,
so the cluster holds all that is needed, and the command may be repeated on another machine."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from cinderbank.api.view import EPOCH, VolumeRestore
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Conflict, SourceGone
from cinderbank.kube.drill_records import drills_among
from cinderbank.kube.objects import VOLUME_RESTORE
from cinderbank.policy.volume_selection import REQUESTED_DRILL_LABEL

UNREPORTED_ANNOTATION = "cinderbank.io/unreported-drill"
"""The mark: a digest of the options that say what is tested."""
MAX_PAUSE = timedelta(hours=24)
"""A command that is repeated later than this after its last drill starts over: it is asked to test now."""


def find_unreported(cluster: Cluster, mark: str, *, everywhere: bool) -> list[VolumeRestore]:
    """Return the drills with this mark, the oldest first."""
    requested = drills_among(cluster.all(VOLUME_RESTORE, f"{REQUESTED_DRILL_LABEL}=true", everywhere=everywhere))
    return [each for each in requested if each.metadata.annotations.get(UNREPORTED_ANNOTATION) == mark]


def outdated_drills(unreported: Sequence[VolumeRestore], now: datetime) -> list[VolumeRestore]:
    """Return the ended drills if their command was given up. A command for many PVCs can take days, so the pause
    counts from the last event of any drill."""
    events = (each.status.completed_at or each.metadata.creation_timestamp or EPOCH for each in unreported)
    if now - max(events, default=now) <= MAX_PAUSE:
        return []
    return [each for each in unreported if each.status.completed_at is not None]


def remove_marks(cluster: Cluster, drills: Sequence[VolumeRestore]) -> None:
    for drill in drills:
        change = {"metadata": {"uid": drill.metadata.uid, "annotations": {UNREPORTED_ANNOTATION: None}}}
        with suppress(Conflict, SourceGone):  # it was deleted, and its mark with it
            cluster.api.merge_patch(cluster.path(dict(drill.raw)), change)
