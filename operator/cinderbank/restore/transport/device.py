"""The stages of a restore with transport Device: a Job writes the backup into an empty volume.

    empty volume, marked as unfinished ─► attach ─► write, flush ─► detach ─► (back into its project) ─► name it

A drill attaches its volume a second time and compares it, so that it reads no cache of the first attachment.
"""

from dataclasses import dataclass

from cinderbank.facts import ENCRYPTION_TAG, VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.new_volume import build_volume_request, create_volume
from cinderbank.restore.steps import CreateVolume, RestoreObserved, RestoreState
from cinderbank.restore.transport.direct import finish_volume, next_step_for_job
from cinderbank.restore.unfinished import as_unfinished, unfinished_volumes
from cinderbank.runs import intents
from cinderbank.runs.image_format import REFUSED_AS_RAW
from cinderbank.runs.rules import transfer_step, wait_for_create
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import ReconcileContext, Step
from cinderbank.runs.transport.device import (
    MoveVolume,
    check_attachment,
    clean_device,
    detach,
    device_choice,
    ensure_device,
    with_attach_check,
)

NAME = Transport.DEVICE


@dataclass(frozen=True, slots=True)
class Detached(Step):
    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        return intents.mark_done(state, intents.WRITTEN)


def observe(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    found = required(seen.found)
    if found.encryption is not None:
        return seen
    is_encrypted, zone = ENCRYPTION_TAG in found.tags, seen.request.wanted.availability_zone
    is_needed = is_encrypted or found.content_format in REFUSED_AS_RAW
    return with_attach_check(seen, context, zone, is_needed=is_needed, is_encrypted=is_encrypted)


def choose(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice | None:
    return device_choice(o) if found.encryption is None else None  # a device takes no ciphertext


def prepare(o: RestoreObserved) -> Step:
    blank = as_unfinished(o, build_volume_request(o, None))
    return clean_device(o, []) or wait_for_create(o, intents.VOLUME) or create_volume(o, blank)


def open_volume(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    if not intents.is_for(o.state, intents.WRITTEN, volume.id):
        return _next_step_for_job(o, volume, intents.TRANSFER)
    if not intents.is_done(o.state, intents.WRITTEN):
        return detach(o, [volume]) or Detached()
    if o.request.drill:
        return _next_step_for_job(o, volume, intents.COMPARE)
    if volume not in unfinished_volumes(o) and volume.id not in o.moved:
        return None
    return detach(o, [volume]) or (MoveVolume(volume) if volume.id in o.moved else finish_volume(volume, wanted))


def clean_up(o: RestoreObserved) -> Step | None:
    return clean_device(o, unfinished_volumes(o))


def _next_step_for_job(o: RestoreObserved, volume: VolumeFacts, intent: str) -> Step:
    is_needed = bool(o.state.required_encryption) or o.state.content_format in REFUSED_AS_RAW
    return next_step_for_job(
        o, volume, intent, ensure_device, lambda o: check_attachment(o, intent, is_needed=is_needed) or transfer_step(o)
    )
