"""Decides whether a policy meets its RPO: the newest good backup of every selected volume is recent enough."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import PolicyBackup


@dataclass(frozen=True, slots=True)
class RpoVerdict:
    met: bool
    late: int
    """Number of volumes without a recent enough good backup."""
    worst: VolumeFacts
    """The volume with the oldest recovery point."""
    worst_point_at: datetime | None
    """The newest recovery point of that volume; None if it has none."""
    next_late_at: datetime | None
    """When the next volume becomes late without a new backup; None if all are late already."""


def rpo_start_time(volume: VolumeFacts, newest: PolicyBackup | None, since: datetime) -> datetime:
    return newest.point_at if newest is not None else max(since, volume.created_at or since)


def evaluate_rpo(
    rpo: timedelta,
    volumes: Iterable[VolumeFacts],
    newest: Mapping[VolumeId, PolicyBackup],
    now: datetime,
    since: datetime,
) -> RpoVerdict | None:
    """Check each volume against the RPO; return None if there are no volumes. Without a backup, a volume is late only
    once `rpo` has passed since both the policy (`since`) and the volume were created."""
    starts = [(rpo_start_time(each, newest.get(each.id), since), each) for each in volumes]
    if not starts:
        return None
    deadlines = [at + rpo for at, _ in starts if now - at <= rpo]
    _, worst = min(starts, key=lambda each: (each[0], each[1].id))
    late, child = len(starts) - len(deadlines), newest.get(worst.id)
    return RpoVerdict(late == 0, late, worst, None if child is None else child.point_at, min(deadlines, default=None))
