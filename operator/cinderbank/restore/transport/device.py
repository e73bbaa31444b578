"""The stages of a restore with transport Device: a Job writes the backup into an empty volume.

    empty volume, marked as unfinished ─► attach ─► write, flush ─► detach ─► (back into its project) ─► name it

A drill attaches its volume a second time and compares it, so that no cache of the first attachment answers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cinderbank.errors import CinderbankError
from cinderbank.facts import ENCRYPTION_TAG, Device, JobAbsent, LostRanges, TransferSucceeded, VolumeFacts, VolumeId
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.drill import StartComparison, believed
from cinderbank.restore.image_properties import CINDERS_OWN
from cinderbank.restore.new_volume import create_volume, wanted_volume
from cinderbank.restore.steps import (
    CreateVolume,
    RestoreMemory,
    RestoreObserved,
    StartTransfer,
    is_about_metadata,
    require_backup,
)
from cinderbank.restore.unfinished import as_unfinished, unfinished
from cinderbank.runs import intents
from cinderbank.runs.image_format import REFUSED_AS_RAW
from cinderbank.runs.intents import UNFINISHED
from cinderbank.runs.rules import settling, transfer_step
from cinderbank.runs.state import Transport, TransportChoice, known
from cinderbank.runs.steps import CancelTransfer, Effect, Step, TickContext
from cinderbank.runs.transport.device import (
    MoveVolume,
    clean_device,
    detach,
    device_choice,
    device_of,
    not_attached,
    with_check,
)

NAME = Transport.DEVICE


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


def observe(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    found = known(seen.found)
    if found.encryption is not None:
        return seen
    is_encrypted, zone = ENCRYPTION_TAG in found.tags, seen.request.wanted.availability_zone
    is_needed = is_encrypted or found.content_format in REFUSED_AS_RAW
    return with_check(seen, context, zone, is_needed=is_needed, is_encrypted=is_encrypted)


def choose(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice | None:
    return device_choice(o) if found.encryption is None else None  # a device takes no ciphertext


def prepare(o: RestoreObserved) -> Step:
    blank = as_unfinished(o, wanted_volume(o, None))
    return clean_device(o, []) or settling(o, intents.VOLUME) or create_volume(o, blank)


def open_volume(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    """The next step for a volume that exists. None once it is finished."""
    if not intents.is_for(o.memory, intents.WRITTEN, volume.id):
        return _job(o, volume, intents.TRANSFER)
    if not intents.is_done(o.memory, intents.WRITTEN):
        return detach(o, [volume]) or Detached()
    if o.request.drill:
        return _job(o, volume, intents.COMPARE)
    if volume not in unfinished(o) and volume.id not in o.moved:
        return None
    return detach(o, [volume]) or (MoveVolume(volume) if volume.id in o.moved else _finish(volume, wanted))


def clean_up(o: RestoreObserved) -> Step | None:
    return clean_device(o, unfinished(o))


def _finish(volume: VolumeFacts, wanted: CreateVolume) -> FinishVolume:
    """What the volume has got since it was created stays: a storage driver may find its LUN by that."""
    own = {key: value for key, value in volume.metadata.items() if key != UNFINISHED and key not in CINDERS_OWN}
    return FinishVolume(volume.id, wanted, own)


def _job(o: RestoreObserved, volume: VolumeFacts, step: str) -> Step:
    """Start the Job that writes (TRANSFER) or compares (COMPARE) the volume, wait for it, and take its result."""
    job, compares = o.transfer, step == intents.COMPARE
    if isinstance(job, JobAbsent):
        device = device_of(o, volume)
        if not isinstance(device, Device):
            return device
        return StartComparison(device) if compares else StartTransfer(device, o.request.salvage)
    if not intents.is_for(o.memory, step, volume.id):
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
