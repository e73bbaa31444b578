"""A backup through Glance: Cinder copies the temporary volume into an image, which the job downloads."""

from dataclasses import replace

from cinderbank.backup.image_proof import (
    extension_step,
    handle_failed_short_proof,
    images_to_judge,
    judge_image,
    plan_proof,
)
from cinderbank.backup.root_disk import ReplaceRootImage
from cinderbank.backup.snapshot import ensure_clone
from cinderbank.backup.steps import BackupObserved, StartTransfer
from cinderbank.errors import SourceGone
from cinderbank.facts import ImageFacts
from cinderbank.runs import intents
from cinderbank.runs.image_format import ENCRYPTED_AS_RAW, choose_backup_format, may_change_to_vdi
from cinderbank.runs.rules import retry_missing_manifest
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import FallBack, ReconcileContext, Step
from cinderbank.runs.transport.glance import (
    ImageUpload,
    UploadToImage,
    await_image,
    check_image_size,
    delete_images_of_cinder,
    handle_wrong_image,
    upload_step,
)

NAME = Transport.GLANCE


def observe(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the volume's last backup, if the image format and its proof depend on it."""
    source = required(seen.state.source)
    if seen.can_attach or source.encrypted or not seen.request.transport.allows_any_format:
        return seen
    previous = context.bank.previous(required(seen.state.site), source.id)
    return replace(seen, previous=previous, state=plan_proof(seen, previous))


def choose(o: BackupObserved) -> TransportChoice:
    return (
        ENCRYPTED_AS_RAW
        if required(o.state.source).encrypted
        else choose_backup_format(o.request.transport, o.previous)
    )


def prepare(o: BackupObserved) -> Step:
    if o.state.transport is Transport.QCOW2:  # chosen by an earlier release
        message = "an earlier release chose a qcow2 image, which backups do not read; continuing with a raw image"
        return FallBack(TransportChoice(Transport.RAW, "Qcow2NotRead", message))
    volume = extension_step(o) or read_image(o) or ensure_clone(o)
    if isinstance(volume, Step):
        return volume
    upload = ReplaceRootImage if o.request.root_disk_of and intents.find(o.state, intents.IMAGE) else UploadToImage
    return upload_step(o, upload(volume, intents.image_name(required(o.state.backup_id)), _upload_spec(o)))


def check_job(o: BackupObserved) -> Step | None:
    return handle_failed_short_proof(o) or handle_wrong_image(o, _upload_spec(o))


def clean_up(o: BackupObserved) -> Step | None:
    return delete_images_of_cinder(o, o.images)


def read_image(o: BackupObserved) -> Step | None:
    """Return the next step towards a job that reads the image, or None if there is no image."""
    image = await_image(o, _upload_spec(o), images_to_judge(o))
    if not isinstance(image, ImageFacts):
        return image
    verdict = retry_missing_manifest(o) or judge_image(o, image)
    if isinstance(verdict, Step):
        return verdict
    if verdict is not None:
        return StartTransfer(image, extended=verdict)
    if step := check_image_size(o, _upload_spec(o), image, required(o.state.size_bytes)):
        return step
    if required(o.state.source).encryption is not None and image.encryption_key_id is None:
        message = f"image {image.id} of the encrypted volume names no key, so the backup could not be decrypted"
        raise SourceGone(message, reason="EncryptionKeyNotFound")
    return StartTransfer(image)


def _upload_spec(o: BackupObserved) -> ImageUpload:
    # Nova's image may have filled the Glance quota. The retry deletes it, whereas a raw image would need even more.
    retries = 1 if o.request.root_disk_of else 0
    chosen = required(o.state.transport)
    return ImageUpload(
        intents.IMAGE, intents.TRANSFER, o.request.transport, chosen, retries, may_change_to_vdi(o.state)
    )
