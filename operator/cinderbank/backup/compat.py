"""Moves a backup that version 0.3.0 sent through Glance to the Device transport; see runs/compat.py."""

from __future__ import annotations

from cinderbank.backup.steps import BackupObserved
from cinderbank.runs import intents
from cinderbank.runs.compat import ReturnToDevice
from cinderbank.runs.image_format import is_glance_shortcut
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import age_seconds, delete_images, end_transfer, explain_undeletable, wait_for_create
from cinderbank.runs.steps import Step, Wait


def leaving_glance(o: BackupObserved) -> Step | None:
    """Return the next step from Glance to a device, or None. The temporary volume stays, so the data is the same."""
    if not is_glance_shortcut(o.memory):
        return None
    if step := end_transfer(o) or delete_images(o, o.images) or wait_for_create(o, intents.IMAGE):
        return step
    for volume in o.volumes:
        if volume.status == "uploading":
            seconds = poll_seconds(age_seconds(o, intents.IMAGE))
            return Wait(seconds, "Imaging", explain_undeletable(volume), lacks_timeout=True)
    return ReturnToDevice((intents.IMAGE,))
