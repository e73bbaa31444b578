"""Backs up the root disk of a server that boots from an image. A Glance image from Nova takes the place of the snapshot.

    server ──createImage──► image ──► temporary volume ──► Device or Glance, as for any volume

The image has the snapshot's intent and its place in the clean-up, after the volume, which may be a clone of it. Nova
refuses our tags, so the image is found by its name. Cinder decodes whatever format the cloud has chosen.

On Ceph, Nova copies the disk into Glance's pool, hands the location to Glance, and ends its task. Since Nova 32, Glance
then imports the location in the background. Until it has, neither service would delete that copy with the image.

Glance's quota cannot be reserved. After a failure, a backup therefore waits until other runs have deleted their images,
and it deletes its first image to free quota for that of the Glance transport.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from cinderbank.backup.root_volume import ROOT_DISK_UNSUPPORTED, resolve_volume_type
from cinderbank.backup.steps import BackupObserved, BackupState
from cinderbank.errors import CinderbankError, Conflict, Forbidden, OverQuota, ResourceFailed, SourceGone, Unsupported
from cinderbank.facts import (
    ImageFacts,
    ImageId,
    ServerFacts,
    SnapshotFacts,
    SnapshotId,
    VolumeFacts,
    VolumeId,
    size_gib,
)
from cinderbank.lineage import root_disk_id
from cinderbank.runs import intents
from cinderbank.runs.quota_steps import HEAD_POLL_SECONDS, WAITING_FOR_QUOTA
from cinderbank.runs.reconcile import MAX_REFUSALS
from cinderbank.runs.retry import QUOTA_EXCEEDED, UPLOAD_TO_IMAGE, has_message_about, poll_seconds
from cinderbank.runs.rules import (
    UNUSABLE_IMAGE,
    age_seconds,
    existing_images,
    throttle_delete,
    wait_before_retry,
    wait_for_create,
)
from cinderbank.runs.state import RunObserved, RunState, required
from cinderbank.runs.steps import DeleteSnapshot, Effect, ReconcileContext, Step, Wait
from cinderbank.runs.transport.glance import UploadToImage, wait_for_import_to_end
from cinderbank.runs.volume_properties import is_restored_property

IMAGE_FAILED = "RootImageFailed"
_MAX_RETRIES = 1
"""Some clouds suspend the guest for each image."""
_MAX_UNANSWERED = 3
_VERSIONED_MACHINE_TYPE = re.compile(r"(pc-q35|pc-i440fx|virt|pseries|s390-ccw-virtio)-.+")
_MACHINE_TYPE_ALIASES = {"pc-q35": "q35", "pc-i440fx": "pc"}
_TEMPORARY_IMAGE = re.compile("cinderbank-[0-9A-Z]{26}-(root|image)")
_READY_STATUSES = frozenset({"ACTIVE", "SHUTOFF", "PAUSED", "SUSPENDED"})
_REMEDIES = {
    **dict.fromkeys(("SHELVED", "SHELVED_OFFLOADED"), "unshelve"),
    "RESCUE": "unrescue",
    "VERIFY_RESIZE": "resize confirm",
    "SOFT_DELETED": "restore",
    "ERROR": "reboot --hard",
}
_PROPERTIES_OF_THIS_IMAGE = re.compile(
    "(instance|owner|image|cinder)_|(user_id|base_image_ref|boot_roles|kernel_id|ramdisk_id|clean_attempts)$"
)


@dataclass(frozen=True, slots=True)
class RootImage(SnapshotFacts):
    """The image of a root disk as a snapshot: `available` if it is active. The size is that of a volume for it."""

    properties: Mapping[str, str] = field(default_factory=dict)
    """Those that a restored volume needs, such as hw_firmware_type."""
    obstacle: str = ""
    is_importing: bool = False
    """True if Nova has finished its copy, and Glance has yet to activate the image."""


def root_disk_of(server: ServerFacts) -> VolumeFacts:
    """Present a root disk as a volume. Its status is `in-use` if Nova would create an image now."""
    if _accepts_image_request(server):
        status = "in-use"
    elif server.status == "BUILD":
        status = "creating"
    else:
        status = "busy"
    return VolumeFacts(
        id=VolumeId(root_disk_id(server.id)),
        name=f"{server.name[:250]}-root",
        status=status,
        size_gib=max(1, server.disk_gib),
        bootable=True,
        created_at=server.created_at,
        server_ids=(server.id,),
    )


def _accepts_image_request(server: ServerFacts) -> bool:
    return server.status in _READY_STATUSES and not server.task_state


def with_root_disk(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the server and its root disk. Raise if it is gone or boots from a volume, and on every error of Nova."""
    nova = required(context.nova)()
    server_id = required(o.request.root_disk_of)
    server = nova.find_own_server(server_id)
    if server is None:
        raise _server_gone_error(o)
    if o.state.source is None and not nova.has_root_disk(server):
        message = f"server {server_id} of spec.source.rootDiskOf boots from a volume; back up that volume instead"
        raise Unsupported(message, reason=ROOT_DISK_UNSUPPORTED)
    disk = root_disk_of(server)
    if o.state.source is None:  # a misspelled type must fail before Nova copies the disk
        disk = replace(disk, volume_type=resolve_volume_type(o.request.root_disk_volume_type, context.cinder))
    return replace(o, server=server, source=disk)


def with_root_images(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the images as `snapshots`, and the server while one is unfinished. A clean-up does not need Nova."""
    name = intents.root_image_name(required(o.state.backup_id))
    images = existing_images(context.glance.images_named(name))
    volume_snapshots: Sequence[SnapshotFacts] = ()
    if o.is_ending:
        # If the server boots from a volume after all, Nova has taken a snapshot of each of its volumes. Their name
        # contains this backup's ID, so the clean-up may delete them.
        volume_snapshots = context.cinder.snapshots_named(f"snapshot for {name}")
    else:
        if images and not any(map(_is_active, images)):
            # Nova ends its task after Glance has the data or its location, so the image must be read last. Otherwise,
            # an image that has just been finished would look abandoned, and be deleted.
            nova = required(context.nova)()
            o = replace(o, server=nova.find_own_server(required(o.request.root_disk_of)))
            images = existing_images(context.glance.images_named(name))
        if not images and _may_have_lacked_quota(o.state):
            o = replace(o, shares_image_quota=_has_temporary_images(o, context))
    # A repeated request may have left several images. The rules use the first, and the clean-up deletes all.
    images.sort(key=_is_active, reverse=True)
    root_images = [_as_snapshot(each, required(o.state.source)) for each in images]
    return replace(o, snapshots=[*root_images, *volume_snapshots])


def _is_active(image: ImageFacts) -> bool:
    return image.status == "active"


def _may_have_lacked_quota(state: BackupState) -> bool:
    """For a backup without an image: True if Glance has refused one, or Nova may have deleted one after its upload."""
    return _was_over_quota(state) or intents.has_created(state)


def _was_over_quota(state: RunState) -> bool:
    return state.last_error is not None and state.last_error.reason == OverQuota.default_reason


def _has_temporary_images(o: BackupObserved, context: ReconcileContext) -> bool:
    recent = existing_images(context.glance.images_since(o.now - o.request.timeouts.image))
    return any(_TEMPORARY_IMAGE.fullmatch(each.name) for each in recent)


def _as_snapshot(image: ImageFacts, disk: VolumeFacts) -> RootImage:
    return RootImage(
        id=SnapshotId(image.id),
        name=image.name,
        status="available" if _is_active(image) else image.status,
        volume_id=disk.id,
        size_gib=_volume_gib_for(image, disk),
        created_at=image.created_at,
        properties=_guest_properties(image),
        obstacle=_why_unusable(image),
        is_importing=image.is_importing,
    )


def _volume_gib_for(image: ImageFacts, disk: VolumeFacts) -> int:
    """Return the largest known size, because the flavor may give none, and Glance may not know the virtual size."""
    image_bytes = max(image.virtual_size_bytes or 0, image.size_bytes or 0)
    return max(disk.size_gib, image.min_disk_gib, size_gib(image_bytes))


def _guest_properties(image: ImageFacts) -> dict[str, str]:
    """Return the properties for a restored volume. Nova adds the machine type of its host, such as pc-q35-rhel9.0.0,
    which the QEMU of another distribution does not have. Every QEMU has the alias without a version."""
    properties = {key: value for key, value in image.properties.items() if _describes_guest(key)}
    if versioned := _VERSIONED_MACHINE_TYPE.fullmatch(properties.get("hw_machine_type", "")):
        family = versioned[1]
        properties["original_hw_machine_type"] = properties["hw_machine_type"]
        properties["hw_machine_type"] = _MACHINE_TYPE_ALIASES.get(family, family)
    return properties


def _describes_guest(key: str) -> bool:
    return is_restored_property(key) and not _PROPERTIES_OF_THIS_IMAGE.match(key)


def _why_unusable(image: ImageFacts) -> str:
    """Return why a backup of this image would not restore the server, or ""."""
    if image.properties.get("kernel_id", "") not in ("", "nokernel", "None"):
        return "boots a separate kernel image (kernel_id), so its disk cannot boot alone; back it up from inside"
    if _is_active(image) and not image.size_bytes:
        # Such an image has no data. It only refers to snapshots of the server's volumes.
        return "boots from a volume; set that volume's bootable flag, and back it up as a volume"
    return ""


def ensure_root_image(o: BackupObserved) -> SnapshotFacts | Step:
    """Return the image once it is active, or else the next step towards it. Raise if there will be none."""
    image = next((each for each in o.snapshots if isinstance(each, RootImage)), None)
    if image is not None and image.obstacle:
        raise Unsupported(f"server {o.request.root_disk_of} {image.obstacle}", reason=ROOT_DISK_UNSUPPORTED)
    if image is not None and image.status == "available":
        return image
    if o.state.snapshot_taken_at is not None:
        message = "the image of the root disk was deleted or deactivated while it was needed; create a new VolumeBackup"
        raise SourceGone(message, reason="SnapshotLost")
    if image is not None and image.is_importing:
        return _await_import(o, image)  # the copy is complete, so the server no longer matters
    if o.server is None:
        raise _server_gone_error(o)
    return _request_image(o, o.server) if image is None else _await_image(o, o.server, image)


def delete_root_image(o: BackupObserved, image: RootImage) -> Step:
    """Return the clean-up's next step for this image. Nova deletes an unfinished copy when it finds the image gone."""
    if image.is_importing and (wait := wait_for_import_to_end(o, image.id)):
        return wait
    return throttle_delete(o, DeleteRootImage(image.id, may_leave_data=image.is_importing))


def _await_import(o: BackupObserved, image: RootImage) -> Wait:
    age = age_seconds(o, intents.SNAPSHOT)
    limit = o.request.timeouts.image
    if age > limit.total_seconds():
        raise ResourceFailed(
            f"Nova has copied the root disk, but Glance has not imported image {image.id} within spec.timeouts.image"
            f" ({limit}). Raise it, or ask the cloud's administrator whether Glance's tasks are stuck",
            reason="ImageTimeout",
        )
    return Wait(poll_seconds(age), "Snapshotting", f"Glance is importing image {image.id} of the root disk")


def _await_image(o: BackupObserved, server: ServerFacts, image: RootImage) -> Step:
    age = age_seconds(o, intents.SNAPSHOT)
    limit = o.request.timeouts.image
    if _is_abandoned(image, server, age):
        # No volume was made from it yet, so its deletion loses nothing, and frees the quota for another try.
        error = ResourceFailed(
            f"Nova has abandoned image {image.id} of server {server.id}, which is still {image.status}; its compute"
            " service may have been restarted, or Glance's import has failed. Try again, and tell the cloud's"
            " administrator if it recurs",
            reason=IMAGE_FAILED,
        )
        _require_retry(o, error)
        return throttle_delete(o, DeleteRootImage(image.id, because=error))
    if age > limit.total_seconds():
        raise ResourceFailed(
            f"Nova has not finished image {image.id} of server {server.id} within spec.timeouts.image ({limit}). Raise"
            " it for a large disk; otherwise ask the cloud's administrator whether the server's host is down",
            reason="ImageTimeout",
        )
    return Wait(poll_seconds(age), "Snapshotting", f"Nova is copying the root disk into image {image.id}")


def _is_abandoned(image: RootImage, server: ServerFacts, requested_seconds_ago: float) -> bool:
    """True if an unfinished image will never become active. Its age alone proves nothing: a copy can take hours."""
    if image.status in UNUSABLE_IMAGE:
        return True
    if server.task_state is None:
        return False  # the cloud hides the task, so only spec.timeouts.image ends the wait
    if _is_being_imaged(server):
        return False
    return requested_seconds_ago > intents.SETTLE_SECONDS  # Nova creates the image before it sets the task


def _is_being_imaged(server: ServerFacts) -> bool:
    return (server.task_state or "").startswith("image_")


def _request_image(o: BackupObserved, server: ServerFacts) -> Step:
    state = o.state
    last = o.state.last_error
    if wait := wait_for_create(o, intents.SNAPSHOT):
        return wait
    error = ResourceFailed(
        f"Nova has deleted the image of server {server.id} again, and does not tell users why. Usually the Glance quota"
        f" is too small for {required(state.source).size_gib} GiB: delete images, or ask for more. Otherwise, the guest"
        " agent that os_require_quiesce needs is not running, or Glance has refused the disk or an expired token",
        reason=IMAGE_FAILED,
    )
    if intents.made_something(state, intents.SNAPSHOT):
        _require_retry(o, error)
    is_refused = last is not None and last.reason == Conflict.default_reason and state.failures >= MAX_REFUSALS
    if is_refused or intents.count_tries(state, intents.LOST + intents.SNAPSHOT) >= _MAX_UNANSWERED:
        message = f"Nova creates no image of server {server.id}; tell the cloud's administrator"
        raise ResourceFailed(message + (f": {last.message}" if last else ""), reason=IMAGE_FAILED)
    if o.shares_image_quota and age_seconds(o, intents.SNAPSHOT) < o.request.timeouts.image.total_seconds():
        message = "the image of the root disk has failed; it is tried again when other backups have freed Glance quota"
        return Wait(HEAD_POLL_SECONDS, WAITING_FOR_QUOTA, message)
    return _wait_for_server(o, server) or wait_before_retry(o, intents.SNAPSHOT, error) or CreateRootImage(server.id)


def _wait_for_server(o: BackupObserved, server: ServerFacts) -> Wait | None:
    if _accepts_image_request(server):
        return None
    subject = f'server {server.id} ("{server.name}")'
    if not server.task_state and server.status in _REMEDIES:
        raise ResourceFailed(
            f"{subject} is {server.status}, so Nova creates no image of its root disk; run `openstack server"
            f" {_REMEDIES[server.status]} {server.id}` and try again, or exclude the server",
            reason="ServerNotReady",
        )
    if _is_being_imaged(server):
        timeout, limit = "image", o.request.timeouts.image
    else:
        timeout, limit = "snapshot", o.request.timeouts.snapshot
    age = age_seconds(o, intents.BUSY)
    message = f"{subject} is busy ({server.task_state or server.status})"
    if age > limit.total_seconds():
        raise ResourceFailed(
            f"{message} for longer than spec.timeouts.{timeout} ({limit}); try again when that has ended, or ask the"
            " cloud's administrator to reset its state",
            reason="ServerNotReady",
        )
    return Wait(poll_seconds(age), "VolumeBusy", message)


def _require_retry(o: BackupObserved, error: ResourceFailed) -> None:
    if intents.count_tries(o.state, intents.SNAPSHOT) > min(_MAX_RETRIES, o.request.retry_limit):
        raise error


def _server_gone_error(o: BackupObserved) -> SourceGone:
    cause = "check the ID and the credentials"
    if o.state.source is not None:
        cause = "it was deleted before its root disk was copied. Its earlier backups can still be restored"
    return SourceGone(f"the project has no server {o.request.root_disk_of}; {cause}", reason="ServerNotFound")


@dataclass(frozen=True, slots=True)
class CreateRootImage(Effect):
    intent = intents.SNAPSHOT
    durable = True
    server_id: str

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        name = intents.root_image_name(required(state.backup_id))
        properties = {intents.OWNER_PROPERTY: o.request.owner} if o.request.owner else None
        try:
            image_id = required(context.nova)().create_image(self.server_id, name, properties)
        except (Forbidden, OverQuota) as error:
            if isinstance(error, OverQuota) and _has_temporary_images(o, context):
                raise
            remedy = "delete images, or ask for more" if isinstance(error, OverQuota) else "this needs the role member"
            raise ResourceFailed(f"{error.message}; {remedy}", reason=IMAGE_FAILED) from error
        return intents.record_id(state, self.intent, image_id)


@dataclass(frozen=True, slots=True)
class ReplaceRootImage(UploadToImage):
    """Repeat a failed upload without Nova's image. Otherwise backups could wait for each other's Glance quota."""

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        with suppress(CinderbankError):  # Glance may refuse while the image has a clone; the clean-up tries again
            for image in context.glance.images_named(intents.root_image_name(required(state.backup_id))):
                # The volume may be an RBD clone of a raw image. Glance would then only move the image into Ceph's
                # trash, which an administrator has to purge. That is worth it only to save the backup.
                may_have_clone = image.disk_format == "raw"
                if _is_active(image) and (not may_have_clone or self._may_fail_for_quota(o)):
                    context.glance.delete_image(image.id)
        return UploadToImage.perform(self, o, context, state)

    def _may_fail_for_quota(self, o: RunObserved) -> bool:
        is_last_try = intents.count_tries(o.state, self.intent) >= o.request.retry_limit  # Cinder may give no reason
        was_cut_off = has_message_about(o, self.volume.id, UPLOAD_TO_IMAGE, QUOTA_EXCEEDED)
        return _was_over_quota(o.state) or was_cut_off or is_last_try


@dataclass(frozen=True, slots=True)
class DeleteRootImage(DeleteSnapshot):
    kind = "image"
    may_leave_data: bool = False

    def delete(self, context: ReconcileContext) -> None:
        context.glance.delete_image(ImageId(self.resource_id))
        if self.may_leave_data:
            message = (
                f"Glance never finished the import of image {self.resource_id}, which is deleted now. Ask the cloud's"
                " administrator to remove the RBD image of that name from Glance's pool"
            )
            context.records.event(IMAGE_FAILED, message, warning=True)
