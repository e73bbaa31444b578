"""The rule of runs/compat.py for a restore."""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeFacts
from cinderbank.restore.encryption import check_volume_encryption
from cinderbank.restore.steps import CREATING_STATUSES, RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.compat import ReturnToDevice, is_leaving
from cinderbank.runs.image_format import is_glance_shortcut
from cinderbank.runs.rules import UNUSABLE_VOLUME, delete_images, delete_volumes, end_transfer, wait_for_create
from cinderbank.runs.steps import ReconcileContext, Step


def leaving_glance(o: RestoreObserved) -> Step | None:
    if not (is_leaving(o.memory) or (is_glance_shortcut(o.memory) and may_leave_glance(o, o.memory))):
        return None
    return (
        end_transfer(o)
        or delete_volumes(o, o.volumes)
        or delete_images(o, o.images)
        or wait_for_create(o, intents.IMAGE)
        or RestoreWithDevice((intents.IMAGE, intents.VOLUME))
    )


def may_leave_glance(o: RestoreObserved, memory: RestoreMemory) -> bool:
    """False once there is, or may appear, a volume that has the data and its name: somebody may use it."""
    if intents.find(memory, intents.LOST + intents.VOLUME) or memory.swap is not None:
        return False
    if intents.made_something(memory, intents.VOLUME) and intents.unsettled_seconds(memory, intents.VOLUME, o.now):
        return False
    return all(_is_useless(o, volume) for volume in o.volumes)


def _is_useless(o: RestoreObserved, volume: VolumeFacts) -> bool:
    """True if Cinder has failed to create the volume, or may have cut off its end to encrypt it."""
    try:
        if volume.status not in CREATING_STATUSES:
            check_volume_encryption(o, volume)
    except InvalidSpec:
        return True
    return volume.status in UNUSABLE_VOLUME


@dataclass(frozen=True, slots=True)
class RestoreWithDevice(ReturnToDevice):
    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:  # type: ignore[override]
        memory = replace(memory, image_proven=None, created_volume_id=None, lost=None)
        return ReturnToDevice.perform(self, o, context, memory)
