"""Copies a volume into an image for a transfer to read: the temporary volume of a backup, or the scratch volume of a drill.

If possible the image has the format VDI, which contains only used data. Cinder may unpack data that looks like a disk
image when it converts the volume, and some clouds convert none. Then Auto continues with a raw image. Glance in
turn refuses some partition tables only in a raw image, so a backup may also change from raw to VDI, once.

A failed image is created again, up to `retry_limit` times. Cinder gives the image the volume's image properties, which
Glance may refuse in many ways (Cinder bug 1945500). Nothing needs them there, so they are removed before a second try.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.errors import (
    CinderbankError,
    DataCorrupt,
    InvalidSpec,
    Permanent,
    ResourceFailed,
    Retryable,
    Unsupported,
)
from cinderbank.facts import CONVERTED_FORMATS, ImageFacts, JobFailed, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.cleanup import cleaning_seconds
from cinderbank.runs.image_format import (
    CONTENT_IS_IMAGE,
    CONVERSION_FAILED,
    IMAGE_FORMAT_REFUSED,
    raw_fallback,
    vdi_fallback,
    with_transport_advice,
)
from cinderbank.runs.retry import UPLOAD_TO_IMAGE, cinder_failure, poll_seconds
from cinderbank.runs.rules import (
    UNUSABLE_IMAGE,
    UNUSABLE_VOLUME,
    age_seconds,
    delete_images,
    existing_images,
    first_usable,
    remove_failed,
    throttle_delete,
    timeout_error,
    wait_before_retry,
    wait_for_create,
)
from cinderbank.runs.state import RunObserved, RunState, Transport
from cinderbank.runs.steps import (
    DeleteImage,
    Effect,
    FallBack,
    ReconcileContext,
    Step,
    Wait,
    fall_back_to_raw,
    handle_refused_format,
)

WRONG_IMAGE_REASONS = frozenset({"ImageSizeMismatch", "ImageUnsupported"})
"""Reasons of a transfer that read a VDI image and found that it does not contain the volume."""

MAX_REMOVAL_TRIES = 5
MAX_IMPORT_WAIT_SECONDS = 2 * 3600
"""For a clean-up. After this time, Glance itself regards a task that has not started as lost."""


@dataclass(frozen=True, slots=True)
class ImageUpload:
    step: str
    """The intent of the upload."""
    reader: str
    """The intent of the transfer that reads the image."""
    asked: Transport
    """The requested transport. `AUTO` and `GLANCE` allow a fallback from VDI to raw."""
    transport: Transport
    retries_before_fallback: int = 0
    may_change_to_vdi: bool = False
    """True if a raw image that fails is followed by a VDI image. Only a backup can prove such an image."""


@dataclass(frozen=True, slots=True)
class FallBackToVdi(FallBack):
    """Record the change too, so that the formats do not alternate for ever if both fail."""

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        state = intents.mark_begun(state, intents.RAW_REFUSED, o.now, creates=False)
        return FallBack.perform(self, o, context, state)


@dataclass(frozen=True, slots=True)
class UploadToImage(Effect):
    intent = intents.IMAGE
    durable = True
    volume: VolumeFacts
    image_name: str
    upload: ImageUpload

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        upload, disk_format = self.upload, self.upload.transport.disk_format
        try:
            new_id = context.cinder.upload_to_image(self.volume.id, image_name=self.image_name, disk_format=disk_format)
        except (Unsupported, InvalidSpec) as error:
            if not _is_format_error(error, self.volume) and _has_properties_to_remove(o, self.volume):
                raise Retryable(error.message, reason=error.reason, request_id=error.request_id) from error
            if upload.may_change_to_vdi and _is_format_named(error):
                return FallBackToVdi(vdi_fallback(error.message)).perform(o, context, state)
            if not isinstance(error, Unsupported):
                raise
            return handle_refused_format(error, upload.asked, upload.transport).perform(o, context, state)
        return intents.record_id(state, self.intent, new_id)


@dataclass(frozen=True, slots=True)
class RemoveImageProperties(Effect):
    """Remove the temporary volume's image properties, where Cinder allows it. The backup stores the source's own."""

    intent = "image-properties"
    volume: VolumeFacts

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        for key in self.volume.image_metadata:
            with suppress(Permanent):  # the next upload shows whether this one matters
                context.cinder.delete_image_metadata(self.volume.id, [key])
        return intents.record_id(state, self.intent, self.volume.id)


def _is_format_error(error: CinderbankError, volume: VolumeFacts) -> bool:
    """Return True if Glance refused the format. It refuses a property in the same words, but quotes its name."""
    quoted = (f"'{key}'" in error.message for key in volume.image_metadata if key != "disk_format")
    return error.reason == IMAGE_FORMAT_REFUSED and not any(quoted)


def _is_format_named(error: CinderbankError) -> bool:
    """Return True if a refusal is about the disk_format. That of a raw image has no reason of its own."""
    return "disk_format" in error.message.replace(" ", "_")


def _has_properties_to_remove(o: RunObserved, volume: VolumeFacts) -> bool:
    last = intents.find(o.state, RemoveImageProperties.intent)
    return bool(volume.image_metadata) and (
        last is None or (last.resource_id != volume.id and last.tries < MAX_REMOVAL_TRIES)
    )


def await_image(o: RunObserved, upload: ImageUpload, found: Iterable[ImageFacts]) -> ImageFacts | Step | None:
    """Return the image once it is active, or else the step that waits for it or replaces it, or None without one."""
    images = existing_images(found)
    if upload.transport is Transport.RAW and (
        step := delete_stale_image(o, images, upload.step, "UploadToImageFailed")
    ):
        return step
    image = first_usable(images, UNUSABLE_IMAGE)
    if image is None or image.status == "active":
        return image
    if image.status == "deactivated":
        message = f"image {image.id} was deactivated by an administrator, so it cannot be read"
        raise ResourceFailed(message, reason="ImageDeactivated")
    if image.status == "killed":
        return _recreate_image(o, upload, image, f"image {image.id} was killed")
    age, limit = age_seconds(o, upload.step), o.request.timeouts.image
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    is_in_progress = image.is_importing or (volume is not None and volume.status == "uploading")
    if not is_in_progress and age > intents.SETTLE_SECONDS:
        # Cinder ends `uploading` only once the image is active or being imported, and volumes are read before images.
        detail = f"image {image.id} is {image.status}, but Cinder no longer uploads to it"
        return _recreate_image(o, upload, image, detail)
    state = "being imported by Glance" if image.is_importing else image.status
    if age > limit.total_seconds():
        raise timeout_error("ImageTimeout", f"image {image.id} is still {state}", limit, volume)
    return Wait(poll_seconds(age), "Imaging", f"image {image.id} is {state}")


def delete_images_of_cinder(o: RunObserved, images: Sequence[ImageFacts]) -> Step | None:
    """Return the clean-up's next step for the images that Cinder has created, or None if they are gone."""
    importing = next((each for each in images if each.is_importing), None)
    if importing is not None and (wait := wait_for_import_to_end(o, importing.id)):
        return wait
    return delete_images(o, images)


def wait_for_import_to_end(o: RunObserved, image_id: str) -> Wait | None:
    """Return a clean-up's wait for an image that Glance is importing, or None if it has waited long enough. Until the
    import has ended, no service would delete the copy in the storage back end with the image."""
    waited_seconds = cleaning_seconds(o)
    if waited_seconds >= MAX_IMPORT_WAIT_SECONDS:
        return None
    message = f"image {image_id} is deleted when Glance has imported it; otherwise its data would stay in the back end"
    return Wait(poll_seconds(waited_seconds), "CleaningUp", message)


def upload_step(o: RunObserved, create: UploadToImage) -> Step:
    """Return `create` once the volume is `available` and a try is due, or else the step that must come first."""
    volume, step = create.volume, create.upload.step
    if wait := wait_until_available(o, volume, step) or wait_for_create(o, step):
        return wait
    if intents.find(o.state, step) and _has_properties_to_remove(o, volume):
        return RemoveImageProperties(volume)
    error = _upload_error(o, create.upload, f"Cinder deleted the image of volume {volume.id} again")
    if intents.made_something(o.state, step) and (fallback := _format_fallback(o, create.upload)):
        return fallback
    return wait_before_retry(o, step, error) or create


def wait_until_available(o: RunObserved, volume: VolumeFacts, step: str) -> Wait | None:
    """Return a wait while `step` keeps the volume busy, or None. Raise after spec.timeouts.image."""
    if volume.status == "available":
        return None
    age = age_seconds(o, step if intents.find(o.state, step) else intents.VOLUME)
    limit = o.request.timeouts.image
    if age > limit.total_seconds():
        raise timeout_error("VolumeTimeout", f"volume {volume.id} is still {volume.status}", limit, volume)
    return Wait(poll_seconds(age), "Imaging", f"volume {volume.id} is {volume.status}")


def delete_stale_image(o: RunObserved, images: Sequence[ImageFacts], step: str, reason: str) -> Step | None:
    """Return the step that deletes a converted image that remains from before a fallback to raw, or None."""
    stale = next((image for image in images if image.disk_format in CONVERTED_FORMATS), None)
    if stale is None:
        return None
    message = f"image {stale.id} is {stale.disk_format}, which is not needed any more"
    return remove_failed(o, step, DeleteImage(stale.id), ResourceFailed(message, reason=reason))


def check_image_size(o: RunObserved, upload: ImageUpload, image: ImageFacts, size_bytes: int) -> FallBack | None:
    """Return None if the disk in the image has the volume's size. Otherwise fall back to raw, or raise. If Glance did
    not determine the disk size of a converted image, the transfer checks it instead."""
    converted = image.disk_format in CONVERTED_FORMATS
    disk_bytes = image.virtual_size_bytes if converted else image.size_bytes
    if disk_bytes == size_bytes or (not disk_bytes and converted):
        return None
    message = (
        f"the image that Cinder created has a disk of {disk_bytes} bytes, but the volume has {size_bytes}. "
        "If a volume's data is a disk image (qcow2, vmdk, ...), Cinder unpacks it instead of copying the "
        "bytes, so the image is not used"
    )
    if not converted:
        message += ". This cloud cannot copy such a volume into an image"
    return _reject_image(upload, DataCorrupt(message, reason="ImageSizeMismatch"))


def handle_wrong_image(o: RunObserved, upload: ImageUpload) -> FallBack | None:
    """Fall back to raw, or raise, if the job found that the image does not contain the volume. Else return None."""
    job = o.transfer
    if not isinstance(job, JobFailed) or job.reason not in WRONG_IMAGE_REASONS:
        return None
    return _reject_image(upload, DataCorrupt(job.message, reason=job.reason))


def _reject_image(upload: ImageUpload, error: CinderbankError) -> FallBack:
    """Return a fallback to raw for a wrong or unreadable image. Raise `error` if no fallback is allowed."""
    reason, detail = (
        CONTENT_IS_IMAGE,
        "Cinder unpacked a disk image that it found in the volume, or the back end rounds sizes up",
    )
    if error.reason == "ImageUnsupported":
        reason, detail = CONVERSION_FAILED, "the image that Cinder created cannot be read"
    return fall_back_to_raw(error, upload.asked, upload.transport, reason, detail)


def _format_fallback(o: RunObserved, upload: ImageUpload) -> FallBack | None:
    """Return the change to the other format after a failed upload. None if not allowed, or a job has read an image."""
    if intents.find(o.state, upload.reader) is not None:
        return None
    # A change of the format resets the tries, so the new format is always tried before the next change.
    if intents.count_tries(o.state, upload.step) <= min(upload.retries_before_fallback, o.request.retry_limit):
        return None
    detail = f"Cinder created no {upload.transport.disk_format} image of the volume"
    if upload.may_change_to_vdi:
        return FallBackToVdi(vdi_fallback(detail))
    choice = raw_fallback(upload.asked, upload.transport, CONVERSION_FAILED, detail)
    return None if choice is None else FallBack(choice)


def _recreate_image(o: RunObserved, upload: ImageUpload, image: ImageFacts, detail: str) -> Step:
    fallback = _format_fallback(o, upload)
    if isinstance(fallback, FallBackToVdi):
        # The raw image goes first. Afterwards it would be taken for a failed VDI image.
        return throttle_delete(o, DeleteImage(image.id))
    if fallback is not None:
        return fallback
    error = _upload_error(o, upload, detail)
    return remove_failed(o, upload.step, DeleteImage(image.id, because=error), error)


def _upload_error(o: RunObserved, upload: ImageUpload, detail: str) -> CinderbankError:
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    error = cinder_failure(o, detail, "UploadToImageFailed", "" if volume is None else volume.id, UPLOAD_TO_IMAGE)
    error.message = with_transport_advice(error.message, upload.asked)
    return error


def failed_uploads(o: RunObserved, step: str, images: Sequence[ImageFacts]) -> list[tuple[VolumeFacts, str]]:
    """Return the volumes whose upload has produced no usable image, each with `step`, to look up Cinder's messages."""
    if not intents.made_something(o.state, step) or any(image.status == "active" for image in images):
        return []
    return [(v, step) for v in o.volumes if v.status not in UNUSABLE_VOLUME and v.status != "uploading"]


def may_have_image(state: RunState) -> bool:
    """Return False if Glance need not be queried: the transport is direct, and no image can appear late."""
    return not state.is_direct or intents.find(state, intents.LOST + intents.IMAGE) is not None
