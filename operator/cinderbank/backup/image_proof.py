"""Proves that a VDI image has the bytes of the volume, and not those of a disk image that was written onto the volume.

Cinder lets qemu-img guess the format of a volume, and converts the inner disk of an image that it finds. The VDI image
does not show that. But an inner disk has a size of its own, whereas the volume's disk follows an extension. So the
temporary volume is extended, and the job stores only the original size.

| proof | used for | Cinder's uploads | the image is the volume if |
|---|---|---|---|
| short | an incremental backup | one, after an extension by a varying size | it has that size, and a chunk of the last backup |
| full | every other backup | one before and one after an extension by 1 GiB | the first has the volume's size, and the second is larger |

An inner disk of just the extended size would pass the size check of the short proof. So would any on NFS, where the
snapshot unpacks it before the extension. That is why the job must also find a chunk of the last backup. If it does not,
the full proof follows with a new temporary volume. If the full proof fails or is impossible, the backup continues with
a raw image. docs/adr/0076-vdi-images-are-proven-by-an-extension.md has the alternatives.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from cinderbank.backup.quota import reserve_extension_quota
from cinderbank.backup.size import extension_gib
from cinderbank.backup.steps import BackupObserved, BackupState, Incremental
from cinderbank.errors import CinderbankError, Conflict, Forbidden, InvalidSpec, OverQuota, Unsupported
from cinderbank.facts import GIB, MIB, ImageFacts, JobFailed, VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.jobs import IMAGE_UNPROVEN, ExtendedDisk
from cinderbank.runs import intents
from cinderbank.runs.image_format import CONTENT_IS_IMAGE, RAW_FALLBACK_SUFFIX
from cinderbank.runs.rules import (
    UNUSABLE_VOLUME,
    delete_images,
    existing_images,
    first_usable,
    throttle_delete,
    wait_for_create,
)
from cinderbank.runs.state import Phase, RunState, StepIntent, Transport, TransportChoice, required
from cinderbank.runs.steps import DeleteVolume, Effect, FallBack, ReconcileContext, Step
from cinderbank.runs.transport.disk_size import image_disk_bytes
from cinderbank.runs.transport.glance import wait_until_available

LITTLE_DATA_BYTES = 4 * MIB
"""With so little data, every chunk may have changed since the last backup, and a second upload costs almost nothing."""


def needs_proof(o: BackupObserved) -> bool:
    """Return True if the operator has chosen VDI. `transport: Vdi` is an order that allows no fallback."""
    return o.state.transport is Transport.VDI and o.request.transport.allows_any_format


def plan_proof(o: BackupObserved, previous: BackupDescription | None) -> BackupState:
    """Return the state with the choice of the short proof, if that is likely to succeed."""
    request = o.request
    # Only a snapshot that the backup keeps to its end can give the second temporary volume that a doubt needs.
    has_own_snapshot = not (request.snapshot_id or request.root_disk_of)
    is_short = has_own_snapshot and request.incremental is Incremental.AUTO and _suits_short_proof(previous)
    return intents.track_since(o.state, intents.SHORT_PROOF, o.now, holds=is_short)


def _suits_short_proof(previous: BackupDescription | None) -> bool:
    if previous is None or (previous.data_bytes or 0) <= LITTLE_DATA_BYTES:
        return False
    if previous.size_bytes % GIB:
        return False  # the back end rounds sizes up, so the image would not have the expected size
    was_rewritten = previous.base_id is not None and previous.reused_bytes == 0
    return not was_rewritten


def _is_short(state: RunState) -> bool:
    return intents.find(state, intents.SHORT_PROOF) is not None


def _is_measured(state: RunState) -> bool:
    return intents.find(state, intents.MEASURED) is not None


def _is_extended(state: RunState, volume: VolumeFacts) -> bool:
    has_asked = intents.find(state, intents.EXTENSION) is not None
    return has_asked and volume.size_gib * GIB > required(state.size_bytes)


def with_findings(o: BackupObserved, state: BackupState) -> BackupState:
    """Return the state that records a finished extension, and a VDI image with exactly the size of the volume."""
    if state.size_bytes is None:
        return state
    extended_ids = [each.id for each in o.volumes if _is_extended(state, each)]
    state = intents.record_listing(state, intents.EXTENSION, extended_ids)
    matching = [each for each in o.images if each.disk_format == "vdi" and image_disk_bytes(each) == state.size_bytes]
    if matching and needs_proof(o) and not _is_measured(state):
        # An image from before the extension has done its job. One from after it has yet to be judged.
        used_up_id = "" if extended_ids else matching[0].id
        state = intents.put(state, StepIntent(intents.MEASURED, o.now, resource_id=used_up_id))
    return state


def images_to_judge(o: BackupObserved) -> list[ImageFacts]:
    """Return the images without the one that was measured before the extension, which Glance may have kept."""
    return [each for each in o.images if not intents.is_for(o.state, intents.MEASURED, each.id)]


def extension_step(o: BackupObserved) -> Step | None:
    """Return the next step towards a temporary volume of the size that the next upload needs, or None."""
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    if volume is None or volume.status in (*UNUSABLE_VOLUME, "creating", "downloading"):
        return None
    if volume.status == "error_extending":
        if needs_proof(o):
            return _use_raw(f"Cinder failed to extend the temporary volume {volume.id}")
        return _replace_volume(o, volume)  # Cinder uploads no volume with this status
    if volume.status == "extending":
        return wait_until_available(o, volume, intents.EXTENSION)
    may_be_extended = _is_measured(o.state) or (needs_proof(o) and _is_short(o.state))
    if _is_extended(o.state, volume):
        # Without any proof, the extension may hide that the snapshot has unpacked an inner disk.
        return None if may_be_extended else _replace_volume(o, volume)
    if needs_proof(o) and may_be_extended:
        return _extend(o, volume)
    return None


def _extend(o: BackupObserved, volume: VolumeFacts) -> Step:
    if wait := wait_until_available(o, volume, intents.IMAGE) or wait_for_create(o, intents.EXTENSION):
        return wait
    if intents.is_for(o.state, intents.EXTENSION, volume.id):
        return _use_raw(f"Cinder accepted the extension of the temporary volume {volume.id}, but did not carry it out")
    return ExtendVolume(volume, extension_gib(o.state), tuple(existing_images(o.images)))


def _replace_volume(o: BackupObserved, volume: VolumeFacts) -> Step:
    if step := delete_images(o, images_to_judge(o)) or wait_for_create(o, intents.IMAGE):
        return step
    if volume.status != "error_extending" and (wait := wait_until_available(o, volume, intents.IMAGE)):
        return wait
    return throttle_delete(o, DeleteExtendedVolume(volume.id))


def judge_image(o: BackupObserved, image: ImageFacts) -> ExtendedDisk | Step | None:
    """Return how the job reads an active image of the extended volume, or the step for an image that proves nothing.
    Return None if the image must have the size of the volume, as without a proof."""
    state, disk_bytes = o.state, image_disk_bytes(image)
    size_bytes = required(state.size_bytes)
    if _is_measured(state) and intents.is_done(state, intents.EXTENSION) and (disk_bytes or 0) > size_bytes:
        return ExtendedDisk(required(disk_bytes))  # a raw image too; the back end may have rounded the extension up
    if not needs_proof(o) or image.disk_format != "vdi":
        return None
    if _is_short(state) and not _is_measured(state):
        expected_bytes = size_bytes + extension_gib(state) * GIB
        if disk_bytes in (expected_bytes, None):  # if Glance does not know the size, the job checks it
            return ExtendedDisk(expected_bytes, needs_chunk_of_base=True)
        return RequireFullProof(f"the disk in the image has {disk_bytes} bytes instead of {expected_bytes}")
    if disk_bytes is None:
        return _use_raw("Glance does not report the size of the disk in an image")
    message = (
        f"the disk in the image has {disk_bytes} bytes, unlike the temporary volume: Cinder unpacked a disk image that"
        " it found in the volume, or the back end rounds sizes up"
    )
    return FallBack(TransportChoice(Transport.RAW, CONTENT_IS_IMAGE, message + RAW_FALLBACK_SUFFIX))


def handle_failed_short_proof(o: BackupObserved) -> Step | None:
    job = o.transfer
    if isinstance(job, JobFailed) and job.reason in (IMAGE_UNPROVEN, "ImageSizeMismatch") and _is_short(o.state):
        return RequireFullProof(job.message)
    return None


def _use_raw(obstacle: str) -> FallBack:
    message = f"it cannot be proven that a VDI image has the bytes of the volume: {obstacle}"
    return FallBack(TransportChoice(Transport.RAW, IMAGE_UNPROVEN, message + RAW_FALLBACK_SUFFIX))


@dataclass(frozen=True, slots=True)
class ExtendVolume(Effect):
    """Extend the temporary volume with quota that no other run has reserved, or else continue with a raw image."""

    intent = intents.EXTENSION
    durable = True
    volume: VolumeFacts
    extra_gib: int
    old_images: tuple[ImageFacts, ...]

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        # The next upload is not a retry of the one that was measured.
        return Effect.begun(self, intents.drop(state, intents.IMAGE), now)

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        for image in self.old_images:
            with suppress(CinderbankError):  # it only frees Glance's quota early; the clean-up tries again
                context.glance.delete_image(image.id)
        try:
            reserve_extension_quota(o, context)
            context.cinder.extend_volume(self.volume.id, self.volume.size_gib + self.extra_gib)
        except (OverQuota, Forbidden, Conflict, InvalidSpec, Unsupported) as refusal:
            obstacle = f"the temporary volume cannot be extended by {self.extra_gib} GiB: {refusal.message}"
            return _use_raw(obstacle).perform(o, context, state)
        return intents.record_id(state, self.intent, self.volume.id)


@dataclass(frozen=True, slots=True)
class RequireFullProof(Effect):
    """Give up the short proof, without counting a failure. The extended volume is replaced next."""

    doubt: str

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        context.transfers.forget()
        context.records.event(str(Phase.IMAGING), f"{self.doubt}. Checking whether the volume contains a disk image")
        return intents.reset_tries(intents.drop(state, intents.SHORT_PROOF), intents.VOLUME)


@dataclass(frozen=True, slots=True)
class DeleteExtendedVolume(DeleteVolume):
    """Delete a temporary volume whose images are gone. The upload of the next one is not a retry."""

    durable = True

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        return DeleteVolume.begun(self, intents.drop(state, intents.IMAGE), now)
