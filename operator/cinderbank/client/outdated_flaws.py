"""Tells the flaws of completed backups that still need attention from those that a later backup has overcome."""

from collections.abc import Sequence
from datetime import datetime

from cinderbank.api.view import EPOCH, VolumeBackup
from cinderbank.client.advice import find_problems, is_ready
from cinderbank.kube.objects import VOLUME_BACKUP, Raw

_SNAPSHOT_CONDITIONS = ("Together", "Consistent")
"""They say how a snapshot was taken, so no action ever changes them."""


def without_outdated_flaws(objects: Sequence[Raw]) -> list[Raw]:
    """Leave out each usable backup whose only problem is how its snapshot was taken, if a later backup of its volume has
    done better. `describe` and the plan of a restore still show the flaw."""
    backups = [VolumeBackup(raw) for raw in objects if raw["kind"] == VOLUME_BACKUP and is_ready(raw)]
    last_held_at: dict[tuple[str, ...], datetime] = {}
    for backup in backups:
        for condition in filter(backup.holds, _SNAPSHOT_CONDITIONS):
            key = _history_of(backup, condition)
            last_held_at[key] = max(_created_at(backup), last_held_at.get(key, EPOCH))

    def is_outdated(backup: VolumeBackup) -> bool:
        overcome = set()
        for condition in _SNAPSHOT_CONDITIONS:
            if last_held_at.get(_history_of(backup, condition), EPOCH) > _created_at(backup):
                overcome.add(backup.condition(condition).reason)
        flaws = {backup.condition(each).reason for each in _SNAPSHOT_CONDITIONS if backup.holds(each) is False}
        return bool(flaws) and {each.reason for each in find_problems(dict(backup.raw))} <= overcome

    outdated = {each.metadata.uid for each in backups if is_outdated(each)}
    return [raw for raw in objects if raw["metadata"].get("uid") not in outdated]


def _history_of(backup: VolumeBackup, condition: str) -> tuple[str, ...]:
    volume_id = backup.status.source.id if backup.status.source else backup.metadata.uid
    return backup.metadata.namespace, backup.spec.bank_ref.name, volume_id, condition


def _created_at(backup: VolumeBackup) -> datetime:
    return backup.metadata.creation_timestamp or EPOCH
