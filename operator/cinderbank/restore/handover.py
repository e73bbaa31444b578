"""The last part of a restore, in which its volume has the data, and somebody may use it before the restore has ended."""

from __future__ import annotations

from cinderbank.restore.device import unfinished
from cinderbank.restore.steps import RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.device import ATTACHED


def has_left_bank(memory: RestoreMemory) -> bool:
    """True once the new volume has its data, or gets it from a verified image. Never for a drill."""
    if memory.image_proven is not None:
        return intents.made_something(memory, intents.VOLUME) and memory.created_volume_id is not None
    written = intents.find(memory, intents.WRITTEN)
    return written is not None and written.resource_id == memory.created_volume_id


def may_be_in_use(o: RestoreObserved) -> bool:
    """True if giving the restore up might delete a volume that a server or a Pod has begun to use."""
    memory = o.memory
    if o.request.drill:
        return False
    if o.is_offline:
        from_image = memory.image_proven is not None and intents.find(memory, intents.VOLUME) is not None
        return from_image or intents.is_done(memory, intents.WRITTEN)
    is_bound = o.claim is not None and o.claim.phase == "Bound" and not o.claim.deleting
    return is_bound or any(each.status in ATTACHED and each not in unfinished(o) for each in o.volumes)
