"""The steps and rules of the transports whose job writes the new volume itself: Ceph and Device."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from cinderbank.errors import CinderbankError
from cinderbank.facts import Device, JobAbsent, LostRanges, TransferSucceeded, VolumeFacts, VolumeId
from cinderbank.ports.ceph import RbdVolume
from cinderbank.restore.drill import StartComparison, step_after_comparison
from cinderbank.restore.image_properties import ATTACHMENT_KEYS
from cinderbank.restore.steps import (
    CreateVolume,
    RestoreObserved,
    RestoreState,
    StartTransfer,
    is_metadata_error,
    require_backup_content,
)
from cinderbank.runs import intents
from cinderbank.runs.intents import UNFINISHED
from cinderbank.runs.state import Transport
from cinderbank.runs.steps import CancelTransfer, Effect, ReconcileContext, Step


@dataclass(frozen=True, slots=True)
class ProveVolume(Step):
    """Record that this volume contains the backup's data, except for the ranges in `lost`."""

    volume_id: VolumeId
    lost: LostRanges | None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        state = intents.mark_begun(state, intents.WRITTEN, o.now, creates=False)
        if state.transport is Transport.CEPH:
            state = intents.mark_done(state, intents.WRITTEN)  # there is nothing to detach
        return replace(intents.record_id(state, intents.WRITTEN, self.volume_id), lost=self.lost)


@dataclass(frozen=True, slots=True)
class FinishVolume(Effect):
    """Give the volume its final name and metadata, and remove the tag `UNFINISHED`."""

    volume_id: VolumeId
    wanted: CreateVolume
    own: Mapping[str, str] = field(default_factory=dict)
    """The volume's existing metadata, which is preserved."""

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        name, wanted = self.wanted.name, self.wanted.metadata
        try:
            context.cinder.update_volume(self.volume_id, name=name, metadata={**wanted, **self.own})
        except CinderbankError as error:
            if not is_metadata_error(error):
                raise
            context.cinder.update_volume(self.volume_id, name=name, metadata={**intents.only_tags(wanted), **self.own})
        return state


def finish_volume(volume: VolumeFacts, wanted: CreateVolume) -> FinishVolume:
    """Return the step that names the volume. Its existing metadata stays: a storage driver may find its LUN by it."""
    own = {key: value for key, value in volume.metadata.items() if key != UNFINISHED and key not in ATTACHMENT_KEYS}
    return FinishVolume(volume.id, wanted, own)


def next_step_for_job(
    o: RestoreObserved,
    volume: VolumeFacts,
    intent: str,
    target_of: Callable[[RestoreObserved, VolumeFacts], Device | RbdVolume | Step],
    check_job: Callable[[RestoreObserved], Step | None],
) -> Step:
    """Return the next step to start, await or evaluate the job that writes or compares the volume."""
    job, compares = o.transfer, intent == intents.COMPARE
    if isinstance(job, JobAbsent):
        target = target_of(o, volume)
        if isinstance(target, Step):
            return target
        return StartComparison(target) if compares else StartTransfer(target, o.request.salvage)
    if not intents.is_for(o.state, intent, volume.id):
        return CancelTransfer()  # it works on another volume
    if not isinstance(job, TransferSucceeded):
        return check_job(o) or CancelTransfer()
    if job.compared != compares:
        return CancelTransfer()
    if compares:
        return step_after_comparison(o, job)
    require_backup_content(o, job)
    return ProveVolume(volume.id, job.lost)
