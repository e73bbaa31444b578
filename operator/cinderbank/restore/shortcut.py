"""What runs/shortcut.py means for a restore: when Auto prefers Glance to a device, and how it gets back to the device."""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.facts import GIB
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.steps import RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.record import known
from cinderbank.runs.rules import delete_images, delete_volumes, end_transfer, settling
from cinderbank.runs.shortcut import ReturnToDevice, Weighed, is_leaving, weigh
from cinderbank.runs.speed import RESTORE_COSTS
from cinderbank.runs.steps import Step, TickContext

NO_VOLUME = frozenset({"ConversionFailed", "TargetTooSmall", "VolumeFailed"})
"""Reasons which say that Cinder has made no usable volume of the image. TargetTooSmall: the type is an encrypted one,
which a member of the project cannot see before."""


def weighed(o: RestoreObserved, found: BackupDescription, gib: int) -> Weighed:
    """Which transport Auto prefers for a new volume of `gib`."""
    if o.request.drill:
        return Weighed(False, "a drill then compares the volume itself, not an image of it")
    return weigh(RESTORE_COSTS, found, gib * GIB, o.runs_at_once)


def may_leave_glance(o: RestoreObserved, memory: RestoreMemory) -> bool:
    """False once there is, or may appear, a volume that has the data and its name: somebody may use it."""
    if intents.find(memory, intents.LOST + intents.VOLUME) or memory.swap is not None:
        return False
    return not intents.made_something(memory, intents.VOLUME) or known(memory.last_error).reason in NO_VOLUME


@dataclass(frozen=True, slots=True)
class RestoreWithDevice(ReturnToDevice):
    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:  # type: ignore[override]
        memory = replace(memory, image_proven=None, created_volume_id=None, lost=None)
        return ReturnToDevice.perform(self, o, context, memory)


def leaving_glance(o: RestoreObserved) -> Step | None:
    if not is_leaving(o.memory):
        return None
    return (
        end_transfer(o)
        or delete_volumes(o, o.volumes)
        or delete_images(o, o.images)
        or settling(o, intents.IMAGE)
        or RestoreWithDevice((intents.IMAGE, intents.VOLUME))
    )
