"""Takes over the runs that version 0.3.0 sent through Glance although it could have attached their volume.

Such a run has the reason GLANCE_IS_FASTER in `Memory.no_device`. It deletes what it has created for Glance and continues
with a device, unless its data has arrived already. No new run gets into this state.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank.runs import intents
from cinderbank.runs.image_format import is_glance_shortcut, with_choice
from cinderbank.runs.state import M, Memory, RunObserved, Transport, TransportChoice
from cinderbank.runs.steps import ReconcileContext, Step

GLANCE_FAILED = "GlanceFailed"
LEAVING = "leave-glance"
"""An intent that is not an effect: that release had met an error in Glance, and had begun to return to the device."""


def is_leaving(memory: Memory) -> bool:
    return is_glance_shortcut(memory) and intents.find(memory, LEAVING) is not None


@dataclass(frozen=True, slots=True)
class ReturnToDevice(Step):
    """Continue with a device, and reset the retry counts. `undone` are the steps whose resources were deleted."""

    undone: tuple[str, ...]

    def perform(self, o: RunObserved, context: ReconcileContext, memory: M) -> M:
        reason, why = "DeviceAvailable", "transport Auto now attaches a volume whenever it can"
        if is_leaving(memory):
            cause = "" if memory.last_error is None else f": {memory.last_error.message}"
            reason, why = GLANCE_FAILED, f"the transfer through Glance has failed{cause}"
        choice = TransportChoice(Transport.DEVICE, reason, f"continuing with a device, because {why}")
        context.records.event(reason, choice.message, warning=reason == GLANCE_FAILED)
        for step in (*self.undone, LEAVING, intents.TRANSFER, intents.TRANSFER_ERRORS, intents.TRANSFER_OUTAGES):
            memory = intents.drop(memory, step)
        return with_choice(replace(memory, no_device=None), choice)
