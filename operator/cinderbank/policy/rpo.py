"""Decides whether a policy meets its RPO: the newest good backup of every selected volume is recent enough."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import Child


@dataclass(frozen=True, slots=True)
class RpoVerdict:
    """Whether a policy meets its RPO."""

    met: bool
    late: int
    """Number of volumes without a recent enough good backup."""
    worst: VolumeFacts
    """The volume with the oldest recovery point."""
    worst_point_at: datetime | None
    """The newest recovery point of that volume; None if it has none."""
    turns_at: datetime | None
    """When the next volume becomes late without a new backup; None if all are late already."""


def counted_from(volume: VolumeFacts, newest: Child | None, since: datetime) -> datetime:
    """Returns the time from which the RPO of a volume counts."""
    return newest.point_at if newest is not None else max(since, volume.created_at or since)


def judge_rpo(
    rpo: timedelta, volumes: Iterable[VolumeFacts], newest: Mapping[VolumeId, Child], now: datetime, since: datetime
) -> RpoVerdict | None:
    """Returns None if no volume is selected. A volume without a backup is late once `rpo` has passed since the policy
    (`since`) and the volume were created, so a new one is not late at once."""
    worst: tuple[datetime, VolumeFacts, datetime | None] | None = None
    late, turns_at = 0, None
    for volume in volumes:
        child = newest.get(volume.id)
        counted = counted_from(volume, child, since)
        if now - counted > rpo:
            late += 1
        elif turns_at is None or counted + rpo < turns_at:
            turns_at = counted + rpo
        if worst is None or (counted, volume.id) < (worst[0], worst[1].id):
            worst = (counted, volume, None if child is None else child.point_at)
    if worst is None:
        return None
    return RpoVerdict(late == 0, late, worst[1], worst[2], turns_at)
