"""A backup from a device: the temporary volume is attached to the Job."""

from __future__ import annotations

from cinderbank.backup.encryption import require_device
from cinderbank.backup.snapshot import temporary_volume
from cinderbank.backup.steps import BackupObserved, EncryptedVolumes, StartTransfer
from cinderbank.backup.transport.glance import read_image
from cinderbank.runs import intents
from cinderbank.runs.rules import missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, known
from cinderbank.runs.steps import Step, TickContext
from cinderbank.runs.transport.device import clean_device, device_choice, device_of, not_attached, with_check

NAME = Transport.DEVICE


def observe(seen: BackupObserved, context: TickContext) -> BackupObserved:
    if _needs_ciphertext(seen):
        return seen
    source = known(seen.memory.source)
    return with_check(seen, context, source.availability_zone, is_needed=source.encrypted)


def choose(o: BackupObserved) -> TransportChoice | None:
    if _needs_ciphertext(o):
        return None
    if (source := known(o.memory.source)).encrypted:
        require_device(o, source)
    return device_choice(o)


def prepare(o: BackupObserved) -> Step:
    volume = read_image(o) or temporary_volume(o)  # an image may exist if status.transport was lost or edited
    if isinstance(volume, Step):
        return volume
    device = device_of(o, volume)
    return missing_manifest(o) or (device if isinstance(device, Step) else StartTransfer(device))


def check_job(o: BackupObserved) -> Step | None:
    return not_attached(o, intents.TRANSFER, is_needed=known(o.memory.source).encrypted)


def clean_up(o: BackupObserved) -> Step | None:
    return clean_device(o, o.volumes)


def _needs_ciphertext(o: BackupObserved) -> bool:
    return known(o.memory.source).encrypted and o.request.encrypted_volumes is EncryptedVolumes.ESCROW_KEY
