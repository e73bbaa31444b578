"""A backup through Glance: Cinder copies the temporary volume into an image, which the job downloads."""

from __future__ import annotations

from dataclasses import replace

from cinderbank.backup.snapshot import temporary_volume
from cinderbank.backup.steps import BackupObserved, StartTransfer
from cinderbank.errors import SourceGone
from cinderbank.facts import ImageFacts
from cinderbank.runs import intents
from cinderbank.runs.image_format import ENCRYPTED_AS_RAW, for_backup
from cinderbank.runs.rules import delete_images, missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, known
from cinderbank.runs.steps import FallBack, Step, TickContext
from cinderbank.runs.transport.glance import (
    Upload,
    UploadToImage,
    finished_image,
    not_readable,
    not_the_volume,
    upload_stage,
)

NAME = Transport.GLANCE


def observe(seen: BackupObserved, context: TickContext) -> BackupObserved:
    """Add the volume's last backup, if the image format depends on it."""
    source = known(seen.memory.source)
    if seen.can_attach or source.encrypted or not seen.request.transport.allows_any_format:
        return seen
    return replace(seen, previous=context.bank.previous(known(seen.memory.site), source.id))


def choose(o: BackupObserved) -> TransportChoice:
    return ENCRYPTED_AS_RAW if known(o.memory.source).encrypted else for_backup(o.request.transport, o.previous)


def prepare(o: BackupObserved) -> Step:
    if o.memory.transport is Transport.QCOW2:  # chosen by an earlier release
        message = "transport Qcow2 is deprecated for backups; continuing with a raw image"
        return FallBack(TransportChoice(Transport.RAW, "Deprecated", message))
    volume = read_image(o) or temporary_volume(o)
    if isinstance(volume, Step):
        return volume
    return upload_stage(o, UploadToImage(volume, intents.image_name(known(o.memory.backup_id)), _upload(o)))


def check_job(o: BackupObserved) -> Step | None:
    return not_readable(o, _upload(o))


def clean_up(o: BackupObserved) -> Step | None:
    return delete_images(o, o.images)


def read_image(o: BackupObserved) -> Step | None:
    """Return the next step towards a job that reads the image, or None if there is no image."""
    image = finished_image(o, _upload(o), o.images)
    if not isinstance(image, ImageFacts):
        return image
    if step := missing_manifest(o) or not_the_volume(o, _upload(o), image, known(o.memory.size_bytes)):
        return step
    if known(o.memory.source).encryption is not None and image.encryption_key_id is None:
        message = f"image {image.id} of the encrypted volume names no key, so the backup could not be decrypted"
        raise SourceGone(message, reason="EncryptionKeyNotFound")
    return StartTransfer(image)


def _upload(o: BackupObserved) -> Upload:
    return Upload(intents.IMAGE, intents.TRANSFER, o.request.transport, known(o.memory.transport))
