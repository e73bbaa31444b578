"""Chooses the local volume that a delta restore or a standby clones. The choice affects only the speed: every chunk of
the clone is compared with the backup."""

from collections.abc import Sequence

from cinderbank import lineage
from cinderbank.facts import ENCRYPTION_TAG, VolumeFacts, VolumeId
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.placement import PlacementOptions, VolumePlacement
from cinderbank.runs.intents import RESTORE_TAG, is_temporary
from cinderbank.runs.transport.device import ATTACHED

_USABLE_STATUSES = ("available", *ATTACHED)
"""Cinder clones only an available or in-use volume, but the other statuses usually pass within seconds."""


def find_related_volumes(cinder: Cinder, backup: BackupDescription, replaced_id: str) -> list[VolumeFacts]:
    """Return the `related_volumes` without listing the whole project."""
    origin_id = lineage.origin_volume_id(backup.volume_id, backup.volume_metadata)
    named = (cinder.find_volume(VolumeId(it)) for it in dict.fromkeys([*_closest_ids(backup, replaced_id), origin_id]))
    volumes = [*filter(None, named), *cinder.volumes_tagged(lineage.ORIGIN, origin_id)]
    return related_volumes(volumes, backup, replaced_id)


def related_volumes(
    volumes: Sequence[VolumeFacts], backup: BackupDescription, replaced_id: str = ""
) -> list[VolumeFacts]:
    """Select the replaced volume and the backup's lineage, the closest first. `volumes` has the oldest first."""
    origin_id = lineage.origin_volume_id(backup.volume_id, backup.volume_metadata)
    by_id = {str(each.id): each for each in reversed(volumes) if not is_temporary(each)}
    others = (it.id for it in by_id.values() if lineage.origin_volume_id(it.id, it.metadata) == origin_id)
    return [by_id[each] for each in dict.fromkeys([*_closest_ids(backup, replaced_id), *others]) if each in by_id]


def _closest_ids(backup: BackupDescription, replaced_id: str) -> list[str]:
    return [it for it in (replaced_id, backup.volume_id, backup.volume_metadata.get(lineage.RESTORED_FROM)) if it]


def choose_source(
    candidates: Sequence[VolumeFacts],
    backup: BackupDescription,
    placement: VolumePlacement,
    offered: PlacementOptions,
    size_gib: int,
) -> VolumeFacts | str:
    """Return the first candidate whose clone can become the new volume, or else why there is none."""
    if backup.encryption is not None or ENCRYPTION_TAG in backup.tags:
        return "the backup is of a volume that Cinder encrypts"
    if not candidates:
        return f"this project has neither the backed-up volume {backup.volume_id} nor another volume of its lineage"
    type_name = next((it.name for it in offered.volume_types if it.id == placement.volume_type), placement.volume_type)
    obstacles = {it.id: _find_obstacle(it, type_name, placement.availability_zone, size_gib) for it in candidates}
    first = candidates[0].id
    suitable = [each for each in candidates if not obstacles[each.id]]
    independent = (each for each in suitable if not _may_depend_on_any(each, suitable))
    return next(independent, f"volume {first} {obstacles[first]}")


def _may_depend_on_any(volume: VolumeFacts, others: Sequence[VolumeFacts]) -> bool:
    """Return True if an earlier delta restore may have left the volume a thin clone of one of the `others`. Deleting
    that one would flatten the volume, and a clone of it that is in use would then read zeros (ADR 58)."""
    if volume.snapshot_id is None or RESTORE_TAG not in volume.metadata or volume.created_at is None:
        return False
    return any(each.created_at is not None and each.created_at < volume.created_at for each in others)


def _find_obstacle(volume: VolumeFacts, volume_type: str | None, zone: str | None, size_gib: int) -> str:
    if volume.encrypted:
        return "is encrypted by Cinder"
    if is_temporary(volume):
        return "is a temporary or standby volume of cinderbank"
    for what, wanted, actual, option in (
        ("volume type", volume_type, volume.volume_type, "--volume-type"),
        ("availability zone", zone, volume.availability_zone, "--availability-zone"),
    ):
        if wanted not in (None, actual):
            return f'has the {what} "{actual}", and the new volume needs "{wanted}" (see {option})'
    if volume.size_gib > size_gib:
        return f"has {volume.size_gib} GiB, which is more than the {size_gib} GiB of the new volume"
    return "" if volume.status in _USABLE_STATUSES else f"is {volume.status}"
