"""A fake of Cinder: requests take time, answers get lost, and wrong statuses are refused."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from cinderbank.errors import Conflict, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import (
    GIB,
    FreeQuota,
    ImageId,
    SnapshotFacts,
    SnapshotId,
    UserMessage,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    VolumeOffer,
    VolumeTypeFacts,
)
from cinderbank.runs.intents import TAG_PREFIX
from tests.fakes.cloud import FakeCloud, Image, Snapshot, Volume
from tests.fakes.contents import disk_image, restored
from tests.fakes.quota import FakeQuota

NOT_CONVERTED = ("VOLUME_VOLUME_005_029", "The image disk format must be the same as the volume's.")
REFUSED_PROPERTIES = {"stores", "direct_url", "self", "file", "schema", "location", "deleted", "deleted_at"}
"""Glance lets nobody set these, and Cinder passes a volume's image metadata on to it."""
DELETABLE = ("available", "error", "error_restoring", "error_extending", "error_managing")


def require_valid(metadata: Mapping[str, str], longest: int = 255) -> None:
    """As the schemas in cinder/api/validation/parameter_types.py: one entry refuses the whole request."""
    for key, value in metadata.items():
        if not re.fullmatch("[a-zA-Z0-9_:. /-]{1,255}", key):
            said = f"Invalid input for field/attribute metadata. {key!r} does not match any of the regexes"
            raise InvalidSpec(f"HTTP 400: {said}", status_code=400)
        if len(value) > longest:
            raise InvalidSpec(f"HTTP 400: Invalid input for field/attribute {key}. It is too long", status_code=400)


class FakeCinder:
    def __init__(self, cloud: FakeCloud, project: str = "") -> None:
        self.project = project
        self.cloud = cloud
        self._faults = cloud.faults
        self.quota = FakeQuota(cloud, project)

    def max_microversion(self) -> tuple[int, int]:
        return (3, 71) if self.cloud.flattens_clones else (3, 70)

    def find_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        self._faults.read("find_volume")
        self.cloud.settle()
        volume = self.cloud.volumes.get(volume_id)
        return None if volume is None or volume.project != self.project else volume.facts()

    def find_parent_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        return self.find_volume(volume_id)

    def volumes_named(self, name: str) -> Sequence[VolumeFacts]:
        self._faults.read("volumes_named")
        shown = self.cloud.shown(self.cloud.volumes)
        return [volume.facts() for volume in shown if volume.name == name]

    def volumes(self) -> Sequence[VolumeFacts]:
        self._faults.read("volumes")
        return [volume.facts() for volume in self.cloud.shown(self.cloud.volumes)]

    def volumes_tagged(self, key: str, value: str) -> Sequence[VolumeFacts]:
        self._faults.read("volumes_tagged")
        shown = self.cloud.shown(self.cloud.volumes)
        return [
            volume.facts() for volume in shown if volume.metadata.get(key) == value and volume.project == self.project
        ]

    def find_snapshot(self, snapshot_id: SnapshotId) -> SnapshotFacts | None:
        self._faults.read("find_snapshot")
        self.cloud.settle()
        snapshot = self.cloud.snapshots.get(snapshot_id)
        return None if snapshot is None else snapshot.facts()

    def find_parent_snapshot(self, volume):
        return None if volume.snapshot_id is None else self.find_snapshot(volume.snapshot_id)

    def snapshots_tagged(self, key: str, value: str, *, volume_id: VolumeId | None = None) -> Sequence[SnapshotFacts]:
        self._faults.read("snapshots_tagged")
        self.cloud.settle()
        now = self.cloud.clock.now()
        return [
            snapshot.facts()
            for snapshot in self.cloud.snapshots.values()
            if snapshot.metadata.get(key) == value
            and snapshot.visible_at <= now
            and volume_id in (None, snapshot.volume_id)
        ]

    def snapshots_named(self, name: str) -> Sequence[SnapshotFacts]:
        self._faults.read("snapshots_named")
        self.cloud.settle()
        return [each.facts() for each in self.cloud.snapshots.values() if each.name == name]

    def create_snapshot(
        self, volume_id: VolumeId, *, name: str, description: str, metadata: Mapping[str, str]
    ) -> SnapshotFacts:
        cloud = self.cloud
        with self._faults.effect("create_snapshot"):
            cloud.settle()
            source = cloud.volumes.get(volume_id)
            if source is None:
                raise SourceGone(f"volume {volume_id} not found", reason="VolumeNotFound")
            if source.status not in ("available", "in-use"):
                raise Conflict(f"volume {volume_id} is {source.status}")
            self.quota.require("snapshots", source.size_gib, source.volume_type)
            now = cloud.clock.now()
            snapshot = Snapshot(
                SnapshotId(cloud.new_id("snapshot")),
                name,
                "creating",
                volume_id,
                source.size_gib,
                source.content,
                now,
                cloud.visible_at("snapshot"),
                dict(metadata),
                encryption=source.encryption,
            )
            becomes = cloud.becomes("snapshot", "available")
            snapshot.next = [(cloud.after(cloud.snapshot_seconds), becomes)]
            cloud.snapshots[snapshot.id] = snapshot
            cloud.snapshots_made += 1
        return snapshot.facts()

    def create_volume_from_snapshot(
        self,
        snapshot: SnapshotFacts,
        *,
        name: str,
        description: str,
        metadata: Mapping[str, str],
        size_gib: int | None = None,
    ) -> VolumeFacts:
        cloud = self.cloud
        with self._faults.effect("create_volume_from_snapshot"):
            cloud.settle()
            origin = cloud.snapshots.get(snapshot.id)
            if origin is None:
                raise SourceGone(f"snapshot {snapshot.id} not found", reason="SnapshotNotFound")
            if origin.status != "available":
                raise Conflict(f"snapshot {snapshot.id} is {origin.status}")
            source = cloud.volumes.get(origin.volume_id)
            size_gib = size_gib or origin.size_gib
            if size_gib < origin.size_gib:
                raise InvalidSpec(f"Volume size '{size_gib}'GB cannot be smaller than the snapshot size")
            self.quota.require("volumes", size_gib, source.volume_type if source else cloud.volume_types[0])
            volume = self._new_volume(name, cloud.rounded_gib(size_gib), origin.content, description, metadata)
            volume.snapshot_id, volume.parent = snapshot.id, snapshot.id
            volume.copy_of = origin.volume_id
            if source is not None:
                volume.bootable, volume.volume_type = source.bootable, source.volume_type
                volume.image_metadata = dict(source.image_metadata)
                volume.availability_zone = source.availability_zone
            volume.encryption = cloud.copied_key(origin.encryption)
            becomes = cloud.becomes("volume", "available")
            volume.next = [(cloud.after(cloud.clone_seconds), becomes)]
        return volume.facts()

    def clone_volume(self, source_id, *, name, description, size_gib, metadata):
        cloud = self.cloud
        with self._faults.effect("clone_volume"):
            source = self._volume(source_id)
            if source.status not in ("available", "in-use"):
                raise Conflict(f"volume {source_id} is {source.status}")
            if size_gib < source.size_gib:
                raise InvalidSpec(f"Volume size '{size_gib}'GB cannot be smaller than original volume size")
            self.quota.require("volumes", size_gib, source.volume_type)
            volume = self._new_volume(name, cloud.rounded_gib(size_gib), source.content, description, metadata)
            volume.source_volume_id, volume.encryption = source_id, cloud.copied_key(source.encryption)
            volume.volume_type, volume.availability_zone = source.volume_type, source.availability_zone
            volume.copy_of = source_id
            if source.bootable:
                volume.bootable, volume.image_metadata = True, dict(source.image_metadata)
            volume.next = [(cloud.after(cloud.clone_seconds), cloud.becomes("volume", "available"))]
        return volume.facts()

    def create_volume(
        self,
        image_id: ImageId | None,
        *,
        name: str,
        description: str,
        size_gib: int,
        volume_type: str | None,
        availability_zone: str | None,
        metadata: Mapping[str, str],
    ) -> VolumeFacts:
        cloud = self.cloud
        with self._faults.effect("create_volume"):
            require_valid(metadata)
            cloud.settle()
            self.quota.require("volumes", size_gib, volume_type or cloud.volume_types[0])
            if image_id is None:
                volume = self._new_volume(name, cloud.rounded_gib(size_gib), "", description, metadata)
                volume.volume_type = volume_type or cloud.volume_types[0]
                if kind := cloud.encrypted_types.get(volume.volume_type):
                    volume.encryption = replace(kind, key_id=cloud.add_secret(b"new"))
                volume.next = [(cloud.after(cloud.clone_seconds), cloud.becomes("volume", "available"))]
                return volume.facts()
            image = cloud.images.get(image_id)
            if image is None:
                raise SourceGone(f"image {image_id} not found", reason="ImageNotFound")
            if image.status != "active":
                raise Conflict(f"image {image_id} is {image.status}")
            if volume_type is not None and volume_type not in cloud.volume_types:
                raise InvalidSpec(f"volume type {volume_type} unknown", reason="VolumeTypeNotFound")
            gib = -(-max(image.facts().size_bytes or 0, image.facts().virtual_size_bytes or 0) // GIB)
            if gib > size_gib:
                raise InvalidSpec(f"Size of specified image {gib}GB is larger than volume size {size_gib}GB.")
            default_zone = cloud.availability_zones[0] if cloud.has_default_zone else "nova"
            availability_zone = availability_zone or default_zone
            if availability_zone not in cloud.availability_zones:
                raise InvalidSpec(f"Availability zone '{availability_zone}' is invalid.")
            volume = self._new_volume(name, size_gib, image.content, description, metadata)
            volume.volume_type = volume_type or cloud.volume_types[0]
            volume.availability_zone = availability_zone
            volume.image_id, volume.bootable = image_id, True
            volume.image_metadata = {
                "image_id": image_id,
                "image_name": image.name,
                "disk_format": image.disk_format,
                "os_distro": "of the temporary image",
                **cloud.added_properties,
            }
            becomes = cloud.becomes("volume", "available")
            if image.disk_format != "raw" and not cloud.converts:
                becomes, volume.told_on_error = "error", NOT_CONVERTED
            content = restored(image.content, cloud.backend, image.disk_format)
            if content is None:
                becomes, volume.told_on_error = "error", None
            else:
                volume.content = content
            self._encrypt(volume, image)
            if image.encryption_key_id is not None and volume.encryption is None:
                becomes, volume.told_on_error = "error", None
            if cloud.clones_images and image.disk_format == "raw" and volume.encryption is None:
                volume.parent = image_id
            half = cloud.download_seconds / 2
            volume.next = [(cloud.after(half), "downloading"), (cloud.after(2 * half), becomes)]
        return volume.facts()

    def _encrypt(self, volume: Volume, image: Image) -> None:
        kind = self.cloud.encrypted_types.get(volume.volume_type)
        if kind is None:
            return
        if image.encryption_key_id is None:
            volume.content = f"encrypted again: {volume.content}"
            volume.encryption = replace(kind, key_id=self.cloud.add_secret(b"new"))
        else:
            volume.encryption = self.cloud.copied_key(replace(kind, key_id=image.encryption_key_id))

    def volume_encryption(self, volume_id: VolumeId) -> VolumeEncryption | None:
        self._faults.read("volume_encryption")
        self.cloud.settle()
        volume = self.cloud.volumes.get(volume_id)
        return None if volume is None else volume.encryption

    def _new_volume(
        self, name: str, size_gib: int, content: str, description: str, metadata: Mapping[str, str]
    ) -> Volume:
        cloud = self.cloud
        volume = Volume(
            VolumeId(cloud.new_id("volume")),
            name,
            size_gib,
            "creating",
            content,
            cloud.clock.now(),
            cloud.visible_at("volume"),
            description=description,
            metadata=dict(metadata),
        )
        cloud.volumes[volume.id] = volume
        return volume

    def upload_to_image(self, volume_id: VolumeId, *, image_name: str, disk_format: str) -> ImageId:
        cloud = self.cloud
        with self._faults.effect("upload_to_image"):
            cloud.settle()
            volume = cloud.volumes.get(volume_id)
            if volume is None:
                raise SourceGone(f"volume {volume_id} not found", reason="VolumeNotFound")
            if volume.status != "available":
                raise Conflict(f"volume {volume_id} status must be available")
            cloud.refuse_format(disk_format)
            reserved = {key for key in volume.image_metadata if key.startswith("os_glance") and cloud.passes_reserved}
            if refused := REFUSED_PROPERTIES & volume.image_metadata.keys() | reserved:
                said = f"HTTP 400: HTTP 403 Forbidden: Attribute '{min(refused)}' is read-only."
                raise Unsupported(said, reason="ImagePropertyProtected", status_code=400)
            if volume.encryption is not None and disk_format != "raw":
                raise Unsupported("must use 'raw' disk_format", reason="ImageFormatRefused")
            made = cloud.uploaded(volume, disk_format)
            content, size_bytes = made or ("", 0)
            image = Image(
                ImageId(cloud.new_id("image")),
                image_name,
                "queued",
                content,
                size_bytes,
                cloud.clock.now(),
                cloud.visible_at("image"),
                disk_format,
                inspected=cloud.inspects,
            )
            image.is_inner_disk = volume.is_inner_disk or content != volume.content
            if (key := cloud.copied_key(volume.encryption)) is not None:
                image.encryption_key_id, image.owns_key = key.key_id, True
            cloud.images[image.id] = image
            done = cloud.after(cloud.upload_seconds)
            becomes = cloud.becomes("image", "active") if made else "gone"
            if disk_format == "raw" and becomes == "active":
                becomes = cloud.raw_upload_becomes
            if cloud.failing_uploads:
                cloud.failing_uploads -= 1
                becomes = "gone"
            volume.status = "uploading"
            if becomes != "stuck":  # stuck: cinder-volume died, so volume and image keep their status
                image.next = [(cloud.after(1), "saving"), (done, becomes)]
                volume.next = [(done, "available")]
            if disk_format == "raw" and cloud.clone_import_seconds is not None:
                image.handed_over_at = done
                image.next = [(cloud.after(cloud.upload_seconds + cloud.clone_import_seconds), becomes)]
            if becomes == "gone":
                text = "Failed to upload volume to image at backend."
                cloud.tell("VOLUME_VOLUME_003_004", text, volume_id)
        return image.id

    def update_volume(self, volume_id: VolumeId, *, name: str, metadata: Mapping[str, str]) -> None:
        with self._faults.effect("update_volume"):
            require_valid(metadata)
            volume = self._volume(volume_id)
            volume.name, volume.metadata = name, dict(metadata)

    def set_description(self, volume_id, description):
        with self._faults.effect("set_description"):
            self._volume(volume_id).description = description

    def add_metadata(self, volume_id, metadata):
        with self._faults.effect("add_metadata"):
            require_valid(metadata)
            self._volume(volume_id).metadata.update(metadata)

    def extend_volume(self, volume_id, size_gib):
        with self._faults.effect("extend_volume"):
            volume = self._volume(volume_id)
            if volume.status != "available" or size_gib <= volume.size_gib:
                raise Conflict(f"volume {volume_id} is {volume.status} and has {volume.size_gib} GiB")
            self.quota.require_extension(volume, size_gib)
            volume.status = "extending"
            # As with Storwize and several other drivers.
            fails = any(each.volume_id == volume_id for each in self.cloud.snapshots.values())
            # On NFS, a volume from a snapshot is the inner disk already. qemu-img resizes that, but does not shrink it.
            inner = disk_image(volume.content) if self.cloud.backend == "nfs" and volume.snapshot_id else None
            if inner is not None and inner.size_bytes > size_gib * GIB:
                fails = True
            becomes = "error_extending" if fails else self.cloud.becomes("extension", "available")
            volume.next = [(self.cloud.after(1), becomes)]
            if becomes == "available":
                volume.size_gib = size_gib
                if inner is not None:
                    volume.content, volume.is_inner_disk = inner.inner, True

    def offer_volume(self, volume_id: VolumeId) -> VolumeOffer:
        with self._faults.effect("offer_volume"):
            self._change(self._volume(volume_id), "available", "awaiting-transfer")
        return VolumeOffer(volume_id, "key")

    def accept_volume(self, offer: VolumeOffer) -> None:
        with self._faults.effect("accept_volume"):
            offered = self.cloud.volumes[offer.id]
            self.quota.require("volumes", offered.size_gib, offered.volume_type)
            self._change(self.cloud.volumes[offer.id], "awaiting-transfer", "available")
            self.cloud.volumes[offer.id].project = self.project

    def withdraw_offer(self, volume_id: VolumeId) -> None:
        with self._faults.effect("withdraw_offer"):
            self._change(self._volume(volume_id), "awaiting-transfer", "available")

    def _change(self, volume: Volume, before: str, after: str) -> None:
        if volume.status != before:
            raise Conflict(f"volume {volume.id} status must be {before}")
        volume.status = after

    def set_bootable(self, volume_id: VolumeId, bootable: bool) -> None:
        with self._faults.effect("set_bootable"):
            self._volume(volume_id).bootable = bootable

    def delete_image_metadata(self, volume_id: VolumeId, keys: Sequence[str]) -> None:
        with self._faults.effect("delete_image_metadata"):
            volume = self._volume(volume_id)
            for key in keys:
                volume.image_metadata.pop(key, None)

    def set_image_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        with self._faults.effect("set_image_metadata"):
            require_valid(metadata, self.cloud.longest_property)
            self._volume(volume_id).image_metadata.update(metadata)

    def _volume(self, volume_id: VolumeId) -> Volume:
        self.cloud.settle()
        volume = self.cloud.volumes.get(volume_id)
        if volume is None or volume.project != self.project:
            raise SourceGone(f"volume {volume_id} not found", reason="VolumeNotFound")
        return volume

    def delete_snapshot(self, snapshot_id: SnapshotId) -> None:
        cloud = self.cloud
        with self._faults.effect("delete_snapshot"):
            cloud.settle()
            snapshot = cloud.snapshots.get(snapshot_id)
            if snapshot is None:
                return
            self._note_untagged(snapshot_id, snapshot.metadata)
            if snapshot.status not in ("available", "error"):
                raise Conflict(f"snapshot {snapshot_id} status must be available or error")
            snapshot.status = "deleting"
            accepted = ("available", "in-use", "backing-up", "deleting", "downloading")
            fails = cloud.checks_source_of_snapshots and cloud.volumes[snapshot.volume_id].status not in accepted
            seconds = cloud.delete_seconds
            if cloud.flattens_clones and any(each.parent == snapshot_id for each in cloud.volumes.values()):
                seconds += cloud.flatten_seconds
            snapshot.next = [(cloud.after(seconds), "error_deleting" if fails else "gone")]

    def delete_volume(self, volume_id: VolumeId) -> None:
        cloud = self.cloud
        with self._faults.effect("delete_volume"):
            cloud.settle()
            volume = cloud.volumes.get(volume_id)
            if volume is None or volume.project != self.project:
                return
            self._note_untagged(volume_id, volume.metadata)
            if volume.status not in DELETABLE:
                raise Conflict(f"volume {volume_id} status must be available or error")
            if any(snapshot.volume_id == volume_id for snapshot in cloud.snapshots.values()):
                raise Conflict(f"volume {volume_id} must not have snapshots")
            volume.status = "deleting"
            volume.next = [(cloud.after(cloud.delete_seconds), "gone")]

    def _note_untagged(self, resource_id: str, metadata: Mapping[str, str]) -> None:
        if not any(key.startswith(TAG_PREFIX) for key in metadata):
            self.cloud.untagged_deletes.append(resource_id)

    def messages(self, resource_id: str, *, since: datetime) -> Sequence[UserMessage]:
        self._faults.read("messages")
        found = [m for m in self.cloud.messages if m.resource_id == resource_id]
        return [m for m in reversed(found) if m.created_at >= since]

    def volume_types(self) -> Sequence[VolumeTypeFacts]:
        self._faults.read("volume_types")
        shared = self.cloud.multiattach
        return [VolumeTypeFacts(f"id-of-{name}", name, None, shared.get(name)) for name in self.cloud.volume_types]

    def availability_zones(self) -> Sequence[str] | None:
        self._faults.read("availability_zones")
        return list(self.cloud.availability_zones)

    def quota_left(self) -> FreeQuota | None:
        self._faults.read("quota_left")
        return self.quota.left()
