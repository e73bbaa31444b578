"""Describes and creates the new volume of a restore, for every transport."""

from cinderbank.errors import ResourceFailed
from cinderbank.facts import ImageId, size_gib
from cinderbank.lineage import RESTORED_BACKUP_ID
from cinderbank.restore.delta import CloneVolume
from cinderbank.restore.delta_snapshot import create_from_snapshot
from cinderbank.restore.drill import as_scratch_volume
from cinderbank.restore.pvc.binding import source_metadata, volume_name
from cinderbank.restore.steps import CreateVolume, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.intents import RESTORE_TAG, without_tags
from cinderbank.runs.rules import wait_before_retry
from cinderbank.runs.state import required
from cinderbank.runs.steps import Step


def build_volume_request(o: RestoreObserved, image_id: ImageId | None) -> CreateVolume:
    source, placement = required(o.state.source), required(o.state.placement)
    description = o.request.description
    metadata = {**source_metadata(o, source), **without_tags(o.request.metadata), RESTORE_TAG: o.identity.uid}
    # A repeated command uses a marked volume instead of the backup, so it must be whole, stay, and belong to no PVC.
    if not (o.request.salvage or o.request.drill or o.request.pvc):
        metadata[RESTORED_BACKUP_ID] = o.backup_id
    create = CreateVolume(
        image_id=image_id,
        name=volume_name(o, source),
        description=source.description if description is None else description,
        size_gib=o.state.target_gib or o.request.size_gib or size_gib(required(o.state.size_bytes)),
        volume_type=placement.volume_type,
        availability_zone=placement.availability_zone,
        metadata=metadata,
    )
    return as_scratch_volume(o, create) if o.request.drill else create


def create_volume(o: RestoreObserved, create: CreateVolume) -> Step:
    error = ResourceFailed("the new volume failed or disappeared", reason="VolumeFailed")
    source_id = o.state.delta_from
    is_retry = intents.count_tries(o.state, intents.VOLUME) > 0  # a fallback resets the tries
    if is_retry and (wait := wait_before_retry(o, intents.VOLUME, error)):
        return wait
    if source_id is None:
        return create
    if o.state.delta_uses_snapshot:
        return create_from_snapshot(o, source_id, create)
    return CloneVolume(source_id, create)
