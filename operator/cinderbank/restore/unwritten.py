"""The proof that a restored volume still has exactly the data of its backup.

Cinder changes `updated_at` with each attachment, but not with metadata (docs/adr/0049-warm-standby.md). So the last step
of a restore copies that time into the metadata, and nobody has attached the volume for as long as the two are equal.
"""

from contextlib import suppress
from dataclasses import dataclass

from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.lineage import RESTORED_BACKUP_ID, UNWRITTEN_AT
from cinderbank.restore.steps import RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.steps import Effect, ReconcileContext, Step, Wait

SECOND_SAVE_SECONDS = 2.0
"""Cinder saves a new volume again just after it has become available, which would void an earlier proof."""


@dataclass(frozen=True, slots=True)
class MarkUnwritten(Effect):
    """Record the proof. An error does not hold up the restore, because a missing proof costs at most a second one."""

    intent = intents.MARK_UNWRITTEN
    volume_id: VolumeId
    updated_at: str

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        with suppress(CinderbankError):
            context.cinder.add_metadata(self.volume_id, {UNWRITTEN_AT: self.updated_at})
        return intents.mark_done(state, self.intent)


def track_availability(o: RestoreObserved, state: RestoreState) -> RestoreState:
    is_pending = state.outcome is None and any(_needs_proof(state, each) for each in o.volumes)
    return intents.track_since(state, intents.AVAILABLE, o.now, holds=is_pending)


def mark_unwritten(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """Return the step that records the proof. A volume that somebody has attached already gets none."""
    if not _needs_proof(o.state, volume):
        return None
    if age_seconds(o, intents.AVAILABLE) < SECOND_SAVE_SECONDS:
        return Wait(SECOND_SAVE_SECONDS, "CreatingVolume", f"volume {volume.id} has just become available")
    return MarkUnwritten(volume.id, volume.updated_at)


def _needs_proof(state: RestoreState, volume: VolumeFacts) -> bool:
    is_unmarked = RESTORED_BACKUP_ID in volume.metadata and UNWRITTEN_AT not in volume.metadata
    return is_unmarked and _is_idle(volume) and not intents.is_done(state, MarkUnwritten.intent)


def is_unwritten(volume: VolumeFacts) -> bool:
    """Return True if nobody has attached the volume since its restore. False without proof."""
    return _is_idle(volume) and volume.metadata.get(UNWRITTEN_AT) == volume.updated_at


def _is_idle(volume: VolumeFacts) -> bool:
    return volume.status == "available" and not volume.is_attached and bool(volume.updated_at)
