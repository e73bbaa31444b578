"""The volumes, snapshots, images and secrets of one fake OpenStack project. All fakes of services share them.

As in a real cloud, changes take time: they happen when the test advances the clock. Contents are short texts, so that a
test can follow the data from the source to the restored volume.
"""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.errors import Unsupported
from cinderbank.facts import (
    GIB,
    FreeQuota,
    ImageFacts,
    ImageId,
    ServerFacts,
    SnapshotFacts,
    SnapshotId,
    UserMessage,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
)
from tests.fakes import contents
from tests.fakes.clock import FakeClock
from tests.fakes.faults import Faults


@dataclass
class Volume:
    id: VolumeId
    name: str
    size_gib: int
    status: str
    content: str
    created_at: datetime
    visible_at: datetime
    description: str = ""
    volume_type: str = "ssd"
    availability_zone: str = "nova"
    bootable: bool = False
    encrypted: bool = False
    snapshot_id: SnapshotId | None = None
    image_id: ImageId | None = None
    project: str = ""
    server_ids: tuple[str, ...] = ()
    parent: str = ""
    """The image or the snapshot that it shares its data with."""
    metadata: dict[str, str] = field(default_factory=dict)
    image_metadata: dict[str, str] = field(default_factory=dict)
    next: list[tuple[datetime, str]] = field(default_factory=list)
    """The pending change, as (time, status). The status "gone" removes the resource."""
    told_on_error: tuple[str, str] | None = ("VOLUME_VOLUME_001_003", "no weighed backends")
    encryption: VolumeEncryption | None = None

    changes = attachments = 0  # the stored runs of earlier releases lack them
    second_save_at = source_volume_id = None
    copy_of = None
    """The volume whose data it began with, directly or through a snapshot."""
    is_inner_disk = False
    """True if Cinder has replaced the data with the disk of an image that it found there. No API shows that."""

    def __setattr__(self, name, value):
        """Counts the changes that Cinder's updated_at shows, and the attachments."""
        own = vars(self)
        if name in ("status", "name", "description", "size_gib", "project") and own.get(name) != value:
            own["changes"] = own.get("changes", 0) + 1
            own["attachments"] = own.get("attachments", 0) + (value == "in-use")
        own[name] = value

    def facts(self) -> VolumeFacts:
        return VolumeFacts(
            id=self.id,
            name=self.name,
            status=self.status,
            size_gib=self.size_gib,
            description=self.description,
            volume_type=self.volume_type,
            availability_zone=self.availability_zone,
            bootable=self.bootable,
            encrypted=self.encryption is not None or self.encrypted,
            snapshot_id=self.snapshot_id,
            created_at=self.created_at,
            metadata=dict(self.metadata),
            image_metadata=dict(self.image_metadata),
            server_ids=self.server_ids,
            source_volume_id=self.source_volume_id,
            attachment_ids=(f"attachment-{self.attachments}",) * (self.status in ("in-use", "detaching")),
            updated_at=f"change {self.changes}",
        )


@dataclass
class Snapshot:
    id: SnapshotId
    name: str
    status: str
    volume_id: VolumeId
    size_gib: int
    content: str
    created_at: datetime
    visible_at: datetime
    metadata: dict[str, str]
    next: list[tuple[datetime, str]] = field(default_factory=list)
    encryption: VolumeEncryption | None = None

    changes = 0  # the stored runs of earlier releases lack it

    def __setattr__(self, name, value):
        """Counts the changes that Cinder's updated_at shows."""
        own = vars(self)
        if name in ("status", "name") and own.get(name) != value:
            own["changes"] = self.changes + 1
        own[name] = value

    def facts(self) -> SnapshotFacts:
        updated_at = f"change {self.changes}"
        return SnapshotFacts(
            self.id, self.name, self.status, self.volume_id, self.size_gib, self.created_at, updated_at
        )


@dataclass
class Image:
    id: ImageId
    name: str
    status: str
    content: str
    full_size_bytes: int
    """The size of the inner disk. For a raw image it is the size of the image."""
    created_at: datetime
    visible_at: datetime
    disk_format: str = "raw"
    length_bytes: int = 196_624
    """The size of the file in Glance, if the image is not raw."""
    inspected: bool = True
    """Whether this Glance determines the virtual size."""
    next: list[tuple[datetime, str]] = field(default_factory=list)
    encryption_key_id: str | None = None
    owns_key: bool = False
    properties = None
    handed_over_at = None
    """When Nova gives Glance the location of a direct RBD snapshot."""
    is_importing = False
    is_inner_disk = False

    def facts(self) -> ImageFacts:
        size = self.full_size_bytes if self.disk_format == "raw" else self.length_bytes
        active = self.status == "active"
        task = {"os_glance_import_task": "task"} if self.is_importing else {}
        return ImageFacts(
            id=self.id,
            name=self.name,
            status=self.status,
            disk_format=self.disk_format,
            size_bytes=size if active else None,
            virtual_size_bytes=self.full_size_bytes if active and self.inspected else None,
            created_at=self.created_at,
            encryption_key_id=self.encryption_key_id,
            owns_key=self.owns_key,
            is_importing=self.is_importing,
            properties=(self.properties or {}) | task,
        )


@dataclass
class RootDisk:
    content: str
    properties: dict[str, str] = field(default_factory=lambda: {"hw_firmware_type": "uefi"})
    disk_format: str = "qcow2"
    copied_until: datetime | None = None
    images_made: int = 0


@dataclass
class StoredSecret:
    """A secret in the key manager. Cinder's copies of it have no `mark`."""

    payload: bytes
    mark: str
    visible_at: datetime


LUKS = VolumeEncryption("luks", "aes-xts-plain64", 256, "front-end", "")
LUKS_HEADER_BYTES = 2_068_480


@dataclass
class FakeCloud:
    clock: FakeClock
    faults: Faults
    snapshot_seconds: float = 2.0
    clone_seconds: float = 3.0
    upload_seconds: float = 12.0
    download_seconds: float = 8.0
    delete_seconds: float = 2.0
    volumes: dict[str, Volume] = field(default_factory=dict)
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    servers: dict[str, ServerFacts] = field(default_factory=dict)
    root_disks: dict[str, RootDisk] = field(default_factory=dict, kw_only=True)
    """By the ID of their server."""
    images: dict[str, Image] = field(default_factory=dict)
    messages: list[UserMessage] = field(default_factory=list)
    volume_types: list[str] = field(default_factory=lambda: ["ssd", "hdd"])
    multiattach: dict[str, bool | None] = field(default_factory=dict, kw_only=True)
    """By type, as far as the cloud shows it."""
    """The first one is the default. The same applies to the zones."""
    availability_zones: list[str] = field(default_factory=lambda: ["nova"])
    quota_left: FreeQuota | None = field(default_factory=lambda: FreeQuota(None, None))
    """What a project without `quotas` reports; it is not enforced. None: the cloud shows no quota to any project."""
    quotas: dict[str, dict[str, int]] = field(default_factory=dict)
    """The enforced limits of each project, by Cinder's names. The usual project is the empty text."""
    no_snapshot_gb_quota: bool = False
    over_quota: list[str] = field(default_factory=list)
    """The name of the quota, for each request that was answered with 413."""
    image_size_bytes: int | None = None
    """The size of the image that upload-to-image creates, if it differs from that of the volume."""
    extra_bytes: int = field(default=0, kw_only=True)
    """By how much the back end makes each disk larger than Cinder says."""
    gib_at_once: int = field(default=1, kw_only=True)
    """Disks are multiples of this. As with PowerFlex, Cinder learns that unless the volume is made from an image."""
    longest_property: int = field(default=65_535, kw_only=True)
    """Of os-set_image_metadata. Up to Zed it is 255."""
    passes_reserved: bool = field(default=False, kw_only=True)
    """True if Cinder passes os_glance_* on to Glance, which refuses them (Cinder bug 1945500)."""
    added_properties: dict[str, str] = field(default_factory=dict, kw_only=True)
    """What this Glance adds to every image, and so to the volumes from them."""
    clones_images: bool = False
    """Glance keeps its images in the Ceph of the volumes, in clone format 1."""
    backend: str = "rbd"
    converts: bool = True
    """False: image_conversion_disable in cinder.conf."""
    disk_formats: tuple[str, ...] = ("raw", "qcow2", "vdi")
    """The disk formats that Glance accepts."""
    inspects: bool = True
    """Whether Glance reports virtual_size."""
    refused_contents: tuple[str, ...] = ()
    """Disk formats whose data Glance answers with 415."""
    image_pinned: bool = False
    """The image store refuses deletes: 409."""
    snapshots_made: int = 0
    secrets: dict[str, StoredSecret] = field(default_factory=dict)
    encrypted_types: dict[str, VolumeEncryption] = field(default_factory=lambda: {"luks": LUKS})
    deletes_keys: bool = False
    """Whether Glance can delete a key with its image: not with an application credential."""
    header_bytes: int = LUKS_HEADER_BYTES
    untagged_deletes: list[str] = field(default_factory=list)
    _turn_out: dict[str, list[str]] = field(default_factory=dict)
    _late: dict[str, float] = field(default_factory=dict)
    _ids: int = 0

    def turn_out(self, kind: str, status: str, *, times: int = 1) -> None:
        """What the next resources of a kind (snapshot, volume, extension, image) become; "gone" for an image."""
        self._turn_out.setdefault(kind, []).extend([status] * times)

    def appear_late(self, kind: str, seconds: float) -> None:
        """For how long listings omit the next resource of this kind."""
        self._late[kind] = seconds

    def add_volume(self, volume_id: str, **changes: object) -> Volume:
        now = self.clock.now()
        volume = Volume(VolumeId(volume_id), "db", 1, "available", "data", now, now)
        for name, value in changes.items():
            setattr(volume, name, value)
        self.volumes[volume_id] = volume
        return volume

    def add_image_server(self, name: str, content: str, *volumes: Volume, server_id: str = "") -> str:
        """Add a server that boots from an image, and return its ID."""
        server_id, volume_ids = server_id or self.new_id("server"), tuple(each.id for each in volumes)
        self.servers[server_id] = ServerFacts(
            id=server_id, name=name, project_id="project", volume_ids=volume_ids, has_image=True, disk_gib=1
        )
        self.root_disks[server_id] = RootDisk(content)
        for each in volumes:
            each.status, each.server_ids = "in-use", (server_id,)
        return server_id

    def add_secret(self, payload: bytes, mark: str = "") -> str:
        secret_id = self.new_id("secret")
        self.secrets[secret_id] = StoredSecret(payload, mark, self.visible_at("secret"))
        return secret_id

    def copied_key(self, of: VolumeEncryption | None) -> VolumeEncryption | None:
        """As Cinder does it for every clone."""
        if of is None:
            return None
        return replace(of, key_id=self.add_secret(self.secrets[of.key_id].payload))

    def key_of(self, volume: Volume) -> bytes:
        """Return the key that decrypts the volume."""
        assert volume.encryption is not None
        return self.secrets[volume.encryption.key_id].payload

    def new_id(self, kind: str) -> str:
        self._ids += 1
        return f"{kind}-{self._ids}"

    def becomes(self, kind: str, normally: str) -> str:
        waiting = self._turn_out.get(kind)
        return waiting.pop(0) if waiting else normally

    def visible_at(self, kind: str) -> datetime:
        return self.after(self._late.pop(kind, 0.0))

    def after(self, seconds: float) -> datetime:
        return self.clock.now() + timedelta(seconds=seconds)

    def tell(self, event_id: str, text: str, resource_id: str) -> None:
        now = self.clock.now()
        self.messages.append(UserMessage(event_id, text, resource_id, now, f"req-{resource_id}"))

    keeps_cloned_volumes = False
    """True if the driver raises VolumeIsBusy for a volume with a clone, which makes it available again."""
    checks_source_of_snapshots = False
    """Like the NFS driver, fail to delete the snapshot of a busy volume (cinder/volume/drivers/remotefs.py)."""
    flattens_clones = False
    """Cinder's RBD driver does that in 2024.1 and later, so that their snapshot can be deleted."""
    flatten_seconds = 0.0

    import_seconds = None
    """With direct RBD snapshots: how long after the end of Nova's task Glance activates the image."""
    clone_import_seconds = None
    """With image_upload_use_cinder_backend: how long after the end of a raw upload Glance activates the image."""
    image_cap_bytes = None
    """Glance's image_size_cap, for the uploads of restores."""
    failing_uploads = 0
    """How many of the next uploads of Cinder fail for a passing reason."""
    raw_upload_becomes = "active"
    """Glance 30 and later refuse a raw image with an unusual partition table. Cinder deletes it then: "gone"."""
    trashes_images = False
    """With clone format 2, Glance moves an image that has a clone into the trash (glance_store/_drivers/rbd.py)."""
    left_in_pool = ()
    """The deleted images whose data is still in Ceph."""
    has_default_zone = True
    unreachable_servers = ()
    """The IDs of the servers whose cell is down."""

    second_save_seconds = 0.3
    """So long after a new volume has become available, Cinder's volume manager saves it again."""

    def restart_driver(self) -> None:
        """Some drivers save the record of every volume when cinder-volume starts."""
        for volume in self.volumes.values():
            volume.changes += 1

    def settle(self) -> None:
        """Apply all changes that are due."""
        now = self.clock.now()
        for volume in list(self.volumes.values()):
            self._settle_volume(volume, now)
        for snapshot in list(self.snapshots.values()):
            while snapshot.next and snapshot.next[0][0] <= now:
                self._snapshot_becomes(snapshot, snapshot.next.pop(0)[1])
        for image in list(self.images.values()):
            while image.next and image.next[0][0] <= now:
                image.status = image.next.pop(0)[1]
                if image.status == "gone":
                    self.take_away(image)
            if image.handed_over_at is not None:
                image.is_importing = bool(image.next) and image.handed_over_at <= now

    def _settle_volume(self, volume: Volume, now: datetime) -> None:
        while volume.next and volume.next[0][0] <= now:
            at, status = volume.next.pop(0)
            if volume.status in ("creating", "downloading") and status == "available":
                volume.second_save_at = at + timedelta(seconds=self.second_save_seconds)
            if status == "gone" and self.keeps_cloned_volumes:
                status = (
                    "available" if any(it.source_volume_id == volume.id for it in self.volumes.values()) else status
                )
            if status == "gone" and self.is_being_flattened(volume):
                status = "available"  # the driver has the image open, and raises VolumeIsBusy
            volume.status = status
            if volume.status == "gone":
                del self.volumes[volume.id]
                if volume.encryption is not None:
                    self.secrets.pop(volume.encryption.key_id, None)
            elif volume.status == "error" and volume.told_on_error is not None:
                self.tell(*volume.told_on_error, volume.id)
        if volume.second_save_at and volume.second_save_at <= now:
            volume.changes, volume.second_save_at = volume.changes + 1, None

    def is_being_flattened(self, volume: Volume) -> bool:
        parent = self.snapshots.get(volume.parent)
        return self.flatten_seconds > 0 and parent is not None and parent.status == "deleting"

    def _snapshot_becomes(self, snapshot: Snapshot, status: str) -> None:
        children = [v for v in self.volumes.values() if v.parent == snapshot.id]
        if status == "gone" and children and not self.flattens_clones:
            snapshot.status = "available"
            self.tell("VOLUME_VOLUME_SNAPSHOT_010_015", "snapshot is busy", snapshot.id)
            return
        snapshot.status = status
        if status == "gone":
            del self.snapshots[snapshot.id]
        if status == "error":
            self.tell("VOLUME_VOLUME_SNAPSHOT_009_013", "driver failed", snapshot.id)

    def take_away(self, image: Image) -> None:
        del self.images[image.id]
        if image.owns_key and self.deletes_keys:
            self.secrets.pop(image.encryption_key_id or "", None)

    def shown(self, resources: dict[str, Volume]) -> list[Volume]:
        self.settle()
        return [v for v in resources.values() if v.visible_at <= self.clock.now()]

    def refuse_format(self, disk_format: str) -> None:
        """The error is that of Glance. Cinder forwards it."""
        if disk_format not in self.disk_formats:
            text = f"Unable to set 'disk_format' to '{disk_format}': it is not one of {self.disk_formats}"
            raise Unsupported(text, reason="ImageFormatRefused", status_code=400)

    def rounded_gib(self, size_gib: int) -> int:
        return -(-size_gib // self.gib_at_once) * self.gib_at_once

    def disk_bytes(self, volume: Volume) -> int:
        return self.rounded_gib(volume.size_gib) * GIB + self.extra_bytes

    def uploaded(self, volume: Volume, disk_format: str) -> tuple[str, int] | None:
        """Content and size of the disk in the image that upload-to-image makes; None: none is made."""
        if disk_format != "raw" and not self.converts:
            return None
        size = self.disk_bytes(volume)
        if volume.encryption is not None:
            return volume.content, size + self.header_bytes
        made = contents.uploaded(volume.content, size, self.backend, disk_format)
        return made and (made[0], self.image_size_bytes or made[1])
