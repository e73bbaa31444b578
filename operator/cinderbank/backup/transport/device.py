"""A backup from a device: the temporary volume is attached to the Job."""

from cinderbank.backup.encryption import require_device
from cinderbank.backup.snapshot import ensure_clone
from cinderbank.backup.steps import BackupObserved, EncryptedVolumes, StartTransfer
from cinderbank.backup.transport.glance import read_image
from cinderbank.runs import intents
from cinderbank.runs.rules import retry_missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import ReconcileContext, Step
from cinderbank.runs.transport.device import (
    check_attachment,
    clean_device,
    device_choice,
    ensure_device,
    with_attach_check,
)

NAME = Transport.DEVICE


def observe(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    if _needs_ciphertext(seen):
        return seen
    source = required(seen.state.source)
    return with_attach_check(seen, context, source.availability_zone, is_needed=source.encrypted)


def choose(o: BackupObserved) -> TransportChoice | None:
    if _needs_ciphertext(o):
        return None
    if (source := required(o.state.source)).encrypted:
        require_device(o, source)
    return device_choice(o)


def prepare(o: BackupObserved) -> Step:
    volume = read_image(o) or ensure_clone(o)  # an image may exist if status.transport was lost or edited
    if isinstance(volume, Step):
        return volume
    device = ensure_device(o, volume)
    return retry_missing_manifest(o) or (device if isinstance(device, Step) else StartTransfer(device))


def check_job(o: BackupObserved) -> Step | None:
    return check_attachment(o, intents.TRANSFER, is_needed=required(o.state.source).encrypted)


def clean_up(o: BackupObserved) -> Step | None:
    return clean_device(o, o.volumes)


def _needs_ciphertext(o: BackupObserved) -> bool:
    return required(o.state.source).encrypted and o.request.encrypted_volumes is EncryptedVolumes.ESCROW_KEY
