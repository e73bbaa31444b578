"""The rule of runs/former_shortcut.py for a backup."""

from __future__ import annotations

from cinderbank.backup.steps import BackupObserved
from cinderbank.runs import intents
from cinderbank.runs.failure import poll_seconds
from cinderbank.runs.former_shortcut import ReturnToDevice
from cinderbank.runs.rules import age_seconds, delete_images, end_transfer, settling, undeletable_volume
from cinderbank.runs.steps import Step, Wait
from cinderbank.runs.transport import is_shortcut


def leaving_glance(o: BackupObserved) -> Step | None:
    """The temporary volume stays, so the device has the data of the same snapshot."""
    if not is_shortcut(o.memory):
        return None
    if step := end_transfer(o) or delete_images(o, o.images) or settling(o, intents.IMAGE):
        return step
    for volume in o.volumes:
        if volume.status == "uploading":
            seconds = poll_seconds(age_seconds(o, intents.IMAGE))
            return Wait(seconds, "Imaging", undeletable_volume(volume), lacks_timeout=True)
    return ReturnToDevice((intents.IMAGE,))
