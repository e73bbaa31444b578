"""A restore through Glance: the job uploads the backup into an image, and Cinder creates the volume from it.

The stages are evaluated from the last one back. Is there an image that was verified to contain the backup's data? If not,
transfer the data into one. For a drill, Cinder then copies the scratch volume into a second image, which a job compares.
"""

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, ResourceFailed, Retryable
from cinderbank.facts import ENCRYPTION_TAG, GIB, ImageFacts, JobAbsent, JobFailed, TransferSucceeded, VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.drill import StartComparison, read_back_format, scratch_bytes, step_after_comparison
from cinderbank.restore.encryption import (
    delete_wrong_key_image,
    encrypted_scratch_error,
    encrypted_transport,
    is_encrypted,
    next_step_for_secret,
    plain_text_transport,
)
from cinderbank.restore.new_volume import build_volume_request, create_volume
from cinderbank.restore.steps import (
    CreateImage,
    CreateVolume,
    ProveImage,
    RestoreObserved,
    RestoreState,
    StartTransfer,
    require_backup_content,
)
from cinderbank.runs import intents
from cinderbank.runs.image_format import CONVERSION_FAILED, IMAGE_FORMAT_REFUSED, choose_restore_format, raw_fallback
from cinderbank.runs.retry import COPY_FROM_IMAGE, has_message_about, poll_seconds
from cinderbank.runs.rules import (
    OUTAGE_REASONS,
    UNUSABLE_IMAGE,
    age_seconds,
    delete_images,
    existing_images,
    first_usable,
    remove_failed,
    retry_transfer,
    transfer_step,
    wait_before_retry,
    wait_for_create,
)
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import CancelTransfer, DeleteImage, FallBack, ReconcileContext, Step, Wait, fall_back_to_raw
from cinderbank.runs.transport.disk_size import MAX_EXTRA_DISK_BYTES, image_disk_bytes, is_plausible_size
from cinderbank.runs.transport.glance import (
    ImageUpload,
    UploadToImage,
    await_image,
    check_image_size,
    delete_images_of_cinder,
    delete_stale_image,
    handle_wrong_image,
    upload_step,
)

NAME = Transport.GLANCE

NO_QCOW2_REASONS = frozenset({"ImageContentRefused", "SizeNotInSectors", "TooManyChunks"})
"""Reasons of a failed transfer: Glance responded with 415, or the backup cannot be converted to qcow2."""
RECEIVING_STATUSES = frozenset({"saving", "uploading", "importing"})
MAX_ROUNDING_BYTES = 8 * GIB
"""Dell PowerFlex rounds sizes up to this, and does not report it to Cinder for a volume created from an image."""


@dataclass(frozen=True, slots=True)
class UploadScratch(UploadToImage):
    intent = intents.DRILL_IMAGE


def observe(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    return seen  # the description of the backup decides the image format


def choose(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice:
    if found.encryption is not None:
        return encrypted_transport(o.request)
    through_glance = choose_restore_format(
        o.request.transport,
        size_bytes=found.size_bytes,
        data_bytes=found.data_bytes,
        content_format=found.content_format,
        target_gib=gib,
    )
    return plain_text_transport(o, gib, found.size_bytes) if ENCRYPTION_TAG in found.tags else through_glance


def prepare(o: RestoreObserved) -> Step:
    return wait_for_create(o, intents.VOLUME) or _next_step_for_transfer(o)


def open_volume(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    return upload_scratch_volume(o, volume) if o.request.drill else None


def clean_up(o: RestoreObserved) -> Step | None:
    """Delete a drill's images. `delete_uploaded_images` deletes the uploaded one later: the volume may be its clone."""
    return delete_images_of_cinder(o, o.drill_images)


def _next_step_for_transfer(o: RestoreObserved) -> Step:
    if o.state.transport is Transport.RAW and (
        step := delete_stale_image(o, existing_images(o.images), intents.IMAGE, "ImageFailed")
    ):
        return step
    if step := delete_wrong_key_image(o):
        return step
    image = _first_image(o)
    if isinstance(o.transfer, JobFailed) and o.transfer.reason in NO_QCOW2_REASONS:
        return _fall_back_to_raw(o, o.transfer)
    if image is not None and image.status == "active" and image.id == o.state.image_proven:
        return _step_for_active_image(o, image)  # whatever a later transfer reports
    if (
        isinstance(o.transfer, JobFailed)
        and o.transfer.retryable
        and o.transfer.reason not in OUTAGE_REASONS
        and image is not None
        and image.status == "active"
    ):
        # For Glance the image is complete, for the transfer it is not. No more data can be sent to it.
        error = ResourceFailed(o.transfer.message, reason=o.transfer.reason)
        return _delete_failed_image(o, image, error)
    return transfer_step(o) or _next_step_for_image(o, image)


def _fall_back_to_raw(o: RestoreObserved, failed: JobFailed) -> Step:
    """Switch to a raw image, or fail, after qcow2 conversion was impossible or Glance refused the content."""
    message = "Glance refuses the qcow2 image, or this backup cannot be converted to one"
    error = ResourceFailed(failed.message, reason=failed.reason)
    return fall_back_to_raw(error, o.request.transport, o.state.transport, IMAGE_FORMAT_REFUSED, message)


def _next_step_for_image(o: RestoreObserved, image: ImageFacts | None) -> Step:
    if image is None:
        return _create_image(o)
    if image.status == "active":
        return _step_for_active_image(o, image)
    if isinstance(o.transfer, TransferSucceeded):
        error = Retryable(f"image {image.id} is {image.status}", reason="ImageNotActive")
        return retry_transfer(o, error)
    if image.status == "queued":
        return StartTransfer(image.id, o.request.salvage)
    if image.status in RECEIVING_STATUSES:
        age = age_seconds(o, intents.BUSY)
        if age <= o.request.timeouts.no_progress.total_seconds():
            message = f"waiting for Glance to end the interrupted upload to image {image.id}"
            return Wait(poll_seconds(age), "Transferring", message)
    error_ = ResourceFailed(f"image {image.id} is {image.status}", reason="ImageFailed")
    return _delete_failed_image(o, image, error_)


def _step_for_active_image(o: RestoreObserved, image: ImageFacts) -> Step:
    state = o.state
    size_bytes = image.size_bytes
    if image.disk_format != "raw" and size_bytes:
        # The transfer checks the size of the image itself. The size of the disk in it is known if Glance determined it.
        size_bytes = image.virtual_size_bytes or state.size_bytes
    if size_bytes != state.size_bytes:
        # For example, an image becomes active with 0 bytes if a request is retried without its body.
        error = ResourceFailed(
            f"image {image.id} is active with {size_bytes} of {state.size_bytes} bytes", reason="ImageSizeMismatch"
        )
        return _delete_failed_image(o, image, error)
    if state.image_proven == image.id:
        return create_volume(o, build_volume_request(o, image.id))
    if not isinstance(o.transfer, TransferSucceeded):
        return StartTransfer(image.id, o.request.salvage)
    if not intents.is_for(state, intents.TRANSFER, image.id):
        return CancelTransfer()  # it belongs to another image
    require_backup_content(o, o.transfer)
    return ProveImage(image.id, o.transfer.lost)


def _create_image(o: RestoreObserved) -> Step:
    error = ResourceFailed("the temporary image failed or disappeared", reason="ImageFailed")
    return (
        wait_for_create(o, intents.IMAGE)
        or next_step_for_secret(o)
        or wait_before_retry(o, intents.IMAGE, error)
        or CreateImage(required(o.state.transport).disk_format, o.secrets[0] if is_encrypted(o) else None)
    )


def _delete_failed_image(o: RestoreObserved, image: ImageFacts, error: CinderbankError) -> Step:
    return remove_failed(o, intents.IMAGE, DeleteImage(image.id, because=error), error)


def _first_image(o: RestoreObserved) -> ImageFacts | None:
    images = existing_images(o.images)
    proven = [image for image in images if image.id == o.state.image_proven]
    return first_usable(proven or images, UNUSABLE_IMAGE)


def conversion_fallback(o: RestoreObserved, volume: VolumeFacts) -> FallBack | None:
    if not has_message_about(o, volume.id, COPY_FROM_IMAGE):
        return None
    message = "Cinder could not create the volume from a qcow2 image"
    choice = raw_fallback(o.request.transport, o.state.transport, CONVERSION_FAILED, message)
    return None if choice is None else FallBack(choice)


def delete_uploaded_images(o: RestoreObserved) -> Step | None:
    step = delete_images(o, o.images)
    return with_refusal_message(o, step) if isinstance(step, DeleteImage) else step


def with_refusal_message(o: RestoreObserved, step: DeleteImage) -> DeleteImage:
    """Add the message for an image that has a clone. Cinder clones only raw images, into unencrypted volumes."""
    state, image_id = o.state, step.resource_id
    if state.transport is not Transport.RAW or is_encrypted(o):
        return step
    message = (
        f"Glance keeps the temporary image {image_id} while volume {state.created_volume_id} is a clone of "
        "it in Ceph. cinderbank deletes the image once the volume is deleted, or once an administrator of "
        "Ceph has flattened it (rbd flatten). Should it remain after that, run: "
        f"openstack image delete {image_id}"
    )
    return replace(step, in_use=message)


def next_step_for_drill(o: RestoreObserved) -> Step | None:
    """Return the next step to compare a drill's image with the backup. None while there is no such image."""
    if not o.request.drill:
        return None
    upload = _drill_upload(o.state)
    image = await_image(o, upload, o.drill_images)
    if not isinstance(image, ImageFacts):
        return image
    disk_bytes = _disk_bytes(o.state, image)
    if step := check_image_size(o, upload, image, disk_bytes):
        return step
    transfer = o.transfer
    if isinstance(transfer, JobAbsent):
        return StartComparison(image.id, disk_bytes)
    if not intents.is_for(o.state, intents.COMPARE, image.id):
        return CancelTransfer()  # the transfer that filled the volume, or that compared an earlier image
    if isinstance(transfer, TransferSucceeded):
        return step_after_comparison(o, transfer) if transfer.compared else CancelTransfer()
    return handle_wrong_image(o, upload) or transfer_step(o) or StartComparison(image.id, disk_bytes)


def upload_scratch_volume(o: RestoreObserved, volume: VolumeFacts) -> Step:
    if volume.encrypted:
        raise encrypted_scratch_error(volume)
    if not isinstance(o.transfer, JobAbsent):
        return CancelTransfer()  # the transfer that filled the volume, or compared an earlier image
    return upload_step(o, UploadScratch(volume, intents.drill_image_name(o.identity.uid), _drill_upload(o.state)))


def _drill_upload(state: RestoreState) -> ImageUpload:
    return ImageUpload(intents.DRILL_IMAGE, intents.COMPARE, Transport.AUTO, read_back_format(state))


def _disk_bytes(state: RestoreState, image: ImageFacts) -> int:
    """Return the size of the scratch volume's disk, which a storage array may have rounded up. More excess is accepted
    if the content is not a disk image, because only rounding can explain it then."""
    expected, actual = scratch_bytes(state), image_disk_bytes(image) or 0
    max_extra_bytes = MAX_EXTRA_DISK_BYTES if state.content_format else MAX_ROUNDING_BYTES
    return actual if is_plausible_size(expected, actual, max_extra_bytes) else expected
