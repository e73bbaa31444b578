"""The stages of a restore with transport Device: a Job writes the backup into an empty volume.

    empty volume, marked as unfinished ─► attach ─► write, flush ─► detach ─► (back into its project) ─► name it

Cinder calls the volume `available` from the start. So until all of it is written and it is detached, it has a name of
its own and the tag UNFINISHED. A volume with either is never handed over, whatever the status of the restore says.
A drill attaches its volume a second time and compares it, so that no cache of the first attachment answers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cinderbank.errors import CinderbankError
from cinderbank.facts import Device, JobAbsent, LostRanges, TransferSucceeded, VolumeFacts, VolumeId
from cinderbank.restore.drill import StartComparison, believed
from cinderbank.restore.image_properties import CINDERS_OWN
from cinderbank.restore.steps import (
    CreateVolume,
    RestoreMemory,
    RestoreObserved,
    StartTransfer,
    is_about_metadata,
    require_backup,
)
from cinderbank.runs import intents
from cinderbank.runs.image_format import REFUSED_AS_RAW
from cinderbank.runs.intents import UNFINISHED
from cinderbank.runs.rules import delete_volumes, transfer_step
from cinderbank.runs.state import Transport
from cinderbank.runs.steps import CancelTransfer, Effect, Step, TickContext
from cinderbank.runs.transport.device import MoveVolume, clean_device, detach, device_of, not_attached


@dataclass(frozen=True, slots=True)
class ProveVolume(Step):
    """Remember that this volume contains the backup's data, except for the ranges in `lost`."""

    volume_id: VolumeId
    lost: LostRanges | None

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        memory = intents.begun(memory, intents.WRITTEN, o.now, creates=False)
        return replace(intents.answered(memory, intents.WRITTEN, self.volume_id), lost=self.lost)


@dataclass(frozen=True, slots=True)
class Detached(Step):
    """Remember that the written volume was detached."""

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        return intents.done(memory, intents.WRITTEN)


@dataclass(frozen=True, slots=True)
class FinishVolume(Effect):
    """Give the volume its name and its metadata, without UNFINISHED."""

    volume_id: VolumeId
    wanted: CreateVolume
    own: Mapping[str, str] = field(default_factory=dict)
    """The metadata that it has, and keeps."""

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        name, metadata = self.wanted.name, self.wanted.metadata
        try:
            context.cinder.update_volume(self.volume_id, name=name, metadata={**metadata, **self.own})
        except CinderbankError as error:
            if not is_about_metadata(error):
                raise
            context.cinder.update_volume(
                self.volume_id, name=name, metadata={**intents.only_tags(metadata), **self.own}
            )
        return memory


def as_unfinished(o: RestoreObserved, wanted: CreateVolume) -> CreateVolume:
    """The empty volume to create. It has only our tags, so that nobody selects it by the metadata of its source."""
    name = wanted.name if o.request.drill else _unfinished_name(o)
    return replace(wanted, name=name, metadata={**intents.only_tags(wanted.metadata), UNFINISHED: "true"})


def _unfinished_name(o: RestoreObserved) -> str:
    return f"cinderbank-restore-{o.identity.uid}-unfinished"


def unfinished(o: RestoreObserved) -> list[VolumeFacts]:
    """Either mark is enough, because others may change names and metadata."""
    return [each for each in o.volumes if UNFINISHED in each.metadata or each.name == _unfinished_name(o)]


def with_own_volumes(o: RestoreObserved) -> RestoreObserved:
    """Excludes finished volumes that this run has not written: a copy, or the result from before its status was emptied.
    They may be in use, so they must be neither overwritten nor deleted."""
    if o.memory.transport is not Transport.DEVICE or o.request.drill:
        return o
    written = intents.find(o.memory, intents.WRITTEN)
    own = {*(each.id for each in unfinished(o)), None if written is None else written.resource_id}
    return replace(o, volumes=[each for each in o.volumes if each.id in own])


def given_up(o: RestoreObserved) -> Step | None:
    """Delete what a device has left, before the restore continues through Glance."""
    if o.memory.transport is Transport.DEVICE:
        return None
    return clean_device(o, unfinished(o)) or delete_volumes(o, unfinished(o))


def write_stage(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    """The next step for a volume that exists. None once it is finished."""
    written = intents.find(o.memory, intents.WRITTEN)
    if written is None or written.resource_id != volume.id:
        return _job(o, volume, intents.TRANSFER)
    if not written.seen:
        return detach(o, [volume]) or Detached()
    if o.request.drill:
        return _job(o, volume, intents.COMPARE)
    if volume not in unfinished(o) and volume.id not in o.moved:
        return None
    return detach(o, [volume]) or (MoveVolume(volume) if volume.id in o.moved else _finish(volume, wanted))


def _finish(volume: VolumeFacts, wanted: CreateVolume) -> FinishVolume:
    """What the volume has got since it was created stays: a storage driver may find its LUN by that."""
    own = {key: value for key, value in volume.metadata.items() if key != UNFINISHED and key not in CINDERS_OWN}
    return FinishVolume(volume.id, wanted, own)


def _job(o: RestoreObserved, volume: VolumeFacts, step: str) -> Step:
    """Start the Job that writes (TRANSFER) or compares (COMPARE) the volume, wait for it, and take its result."""
    begun, job, compares = intents.find(o.memory, step), o.transfer, step == intents.COMPARE
    if isinstance(job, JobAbsent):
        device = device_of(o, volume)
        if not isinstance(device, Device):
            return device
        return StartComparison(device) if compares else StartTransfer(device, o.request.salvage)
    if begun is None or begun.resource_id != volume.id:
        return CancelTransfer()  # it works on another volume
    if not isinstance(job, TransferSucceeded):
        is_needed = bool(o.memory.required_encryption) or o.memory.content_format in REFUSED_AS_RAW
        return not_attached(o, step, is_needed=is_needed) or transfer_step(o) or CancelTransfer()
    if job.compared != compares:
        return CancelTransfer()
    if compares:
        return believed(o, job)
    require_backup(o, job)
    return ProveVolume(volume.id, job.lost)
