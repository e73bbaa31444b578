"""The interfaces to Cinder, Glance, Nova and Barbican, and what each method guarantees."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Protocol

from cinderbank.facts import (
    Attachment,
    DeviceFacts,
    FreeQuota,
    ImageFacts,
    ImageId,
    ServerFacts,
    ServerList,
    SnapshotFacts,
    SnapshotId,
    UserMessage,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    VolumeOffer,
    VolumeTypeFacts,
)


class Cinder(Protocol):
    """The volumes and snapshots of one project in Cinder.

    Every method may raise Unavailable, AuthRefused and Forbidden. Reads are idempotent.

    Creates are not idempotent, because Cinder has no idempotency token. The caller must have recorded an intent, and
    must look for the resource by its tag before it calls again. If the response was lost, creates raise OutcomeUnknown.

    Deletes are idempotent and asynchronous. 404 counts as success, the resource is gone once a later read does not find
    it, and a busy resource raises Conflict.

    A copy into or from an image is requested with a new token, because Cinder calls Glance with it, maybe much later.

    A tag is one metadata entry (key, value). A resource that carries it was created by cinderbank.
    """

    def max_microversion(self) -> tuple[int, int]:
        """Return the highest microversion that the API announces, or 3.0 if it announces none."""

    def find_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        """Return the volume, or None if this project has no volume with that id (404)."""

    def find_parent_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        """Return a volume of this project, or None. Unlike `find_volume`, it ignores who owns that, so the result only
        serves to notice its deletion."""

    def volumes_named(self, name: str) -> Sequence[VolumeFacts]:
        """Return all volumes of this project with exactly this name."""

    def volumes(self) -> Sequence[VolumeFacts]:
        """Return all volumes of this project, oldest first."""

    def volumes_tagged(self, key: str, value: str) -> Sequence[VolumeFacts]:
        """Return the volumes with this metadata entry, oldest first, even if the server ignores the filter."""

    def find_snapshot(self, snapshot_id: SnapshotId) -> SnapshotFacts | None:
        """Return the snapshot, or None if this project has no snapshot with that id (404)."""

    def find_parent_snapshot(self, volume: VolumeFacts) -> SnapshotFacts | None:
        """Return the snapshot from which the volume was created, or None. Unlike `find_snapshot`, it ignores who owns
        that within the project, so nothing may be created from the result."""

    def snapshots_tagged(self, key: str, value: str, *, volume_id: VolumeId | None = None) -> Sequence[SnapshotFacts]:
        """Return all snapshots with metadata {key: value}, oldest first. With `volume_id`, only those of that volume."""

    def snapshots_named(self, name: str) -> Sequence[SnapshotFacts]:
        """Return all snapshots with exactly this name."""

    def volume_encryption(self, volume_id: VolumeId) -> VolumeEncryption | None:
        """Return how this volume is encrypted, or None if it is not encrypted or does not exist."""

    def create_snapshot(
        self, volume_id: VolumeId, *, name: str, description: str, metadata: Mapping[str, str]
    ) -> SnapshotFacts:
        """Snapshot a volume, even if attached. Also raises OverQuota, Conflict (volume busy), SourceGone."""

    def create_volume_from_snapshot(
        self,
        snapshot: SnapshotFacts,
        *,
        name: str,
        description: str,
        metadata: Mapping[str, str],
        size_gib: int | None = None,
    ) -> VolumeFacts:
        """Create a volume, by default of the snapshot's size. Cinder chooses the zone (cloned_volume_same_az). Also
        raises OverQuota, Conflict."""

    def clone_volume(
        self, source_id: VolumeId, *, name: str, description: str, size_gib: int, metadata: Mapping[str, str]
    ) -> VolumeFacts:
        """Create a volume with the data, type, zone, bootable flag and image metadata of another one, which must not
        be larger. Also raises OverQuota, SourceGone, Conflict, InvalidSpec."""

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
        """Create a volume from an active image, or an empty one. Also raises OverQuota, Conflict, InvalidSpec (unknown
        type or zone, size too small, an entry of the metadata)."""

    def update_volume(self, volume_id: VolumeId, *, name: str, metadata: Mapping[str, str]) -> None:
        """Replace the name and all metadata. Idempotent. Also raises SourceGone, and InvalidSpec for an entry."""

    def set_description(self, volume_id: VolumeId, description: str) -> None:
        """Replace the volume's description. Idempotent. Also raises SourceGone."""

    def add_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        """Set these entries and keep the others. `updated_at` does not change. Idempotent. Also raises SourceGone."""

    def extend_volume(self, volume_id: VolumeId, size_gib: int) -> None:
        """Begin to extend an `available` volume. Also raises OverQuota, Conflict, SourceGone."""

    def offer_volume(self, volume_id: VolumeId) -> VolumeOffer:
        """Offer an `available` volume to another project. It becomes `awaiting-transfer`. Also raises Conflict."""

    def accept_volume(self, offer: VolumeOffer) -> None:
        """Move the offered volume into this project, where it is `available`. Also raises OverQuota, SourceGone."""

    def withdraw_offer(self, volume_id: VolumeId) -> None:
        """Make an offered volume `available` again. Raises Conflict if there is no offer."""

    def upload_to_image(self, volume_id: VolumeId, *, image_name: str, disk_format: str) -> ImageId:
        """Copy an `available` volume into a new private Glance image. Returns at once (os-volume_upload_image, 3.1).

        Also raises Conflict, SourceGone, and Unsupported (reason ImageFormatRefused) if the cloud does not accept this
        disk_format. If Cinder accepts it but cannot convert the volume, the upload fails later, as any other.
        """

    def set_bootable(self, volume_id: VolumeId, bootable: bool) -> None:
        """Set the bootable flag. Idempotent. Data volumes need this, as Cinder sets it on all volumes from images."""

    def delete_image_metadata(self, volume_id: VolumeId, keys: Sequence[str]) -> None:
        """Remove keys from the volume's image metadata. Keys that do not exist are ignored."""

    def set_image_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        """Set entries of the volume's image metadata, replacing existing values. Idempotent. Also raises SourceGone, and
        InvalidSpec if Cinder does not accept a key or a value; it then sets none."""

    def delete_snapshot(self, snapshot_id: SnapshotId) -> None: ...

    def delete_volume(self, volume_id: VolumeId) -> None: ...

    def messages(self, resource_id: str, *, since: datetime) -> Sequence[UserMessage]:
        """Return the user messages about one resource, newest first. Empty if this cloud has no user messages."""

    def volume_types(self) -> Sequence[VolumeTypeFacts]:
        """Return the volume types that this project may use, sorted by name."""

    def availability_zones(self) -> Sequence[str] | None:
        """Return the sorted names of the availability zones for volumes, or None if the cloud does not list them."""

    def quota_left(self) -> FreeQuota | None:
        """Return the project's free volume quota, or None if the cloud does not report it."""


class Devices(Protocol):
    """The PVC and the PersistentVolume by which the job of one object gets a volume as a block device."""

    @property
    def other_project(self) -> str | None:
        """The project of the cluster's nodes, if it is not that of the object's volumes."""

    def cinder(self) -> Cinder:
        """Return the Cinder client for the project of the cluster's nodes."""

    def check(self, zone: str | None) -> None:
        """Raise an error if a volume of this availability zone cannot be attached, or Retryable if that is unknown."""

    def observe(self) -> DeviceFacts | None:
        """Return the state of the PVC and the PersistentVolume, or None if neither exists."""

    def create(self, volume: VolumeFacts) -> None:
        """Create the PVC and the PersistentVolume. Raise Conflict if one exists, and Permanent if they are refused."""

    def delete(self) -> None:
        """Delete the PVC and the PersistentVolume, but never the Cinder volume. Idempotent. Both objects remain while a
        Pod uses the volume or it is attached."""


class Glance(Protocol):
    """The images of one project in Glance. Errors and idempotency are as in `Cinder`."""

    def images_named(self, name: str) -> Sequence[ImageFacts]:
        """Return the images that this project owns and that have exactly this name, oldest first. The name serves as
        the tag, because os-volume_upload_image accepts neither properties nor tags."""

    def images_since(self, created_at: datetime) -> Sequence[ImageFacts]:
        """Return the images that this project has created since that time."""

    def create_image(self, *, name: str, disk_format: str, encryption_key_id: str | None = None) -> ImageFacts:
        """Create a private `queued` image without data. It has none of the SDK's own properties (owner_specified.*).

        With `encryption_key_id` its data is ciphertext that this secret decrypts. Glance does not delete the secret.

        Also raises Unsupported (reason ImageFormatRefused) if this Glance does not accept the disk_format.
        """

    def delete_image(self, image_id: ImageId) -> None:
        """Delete an image. 404 counts as success. 409 (a volume is a clone of the image) raises Conflict."""


class ReplayableBody(Protocol):
    """A request body that can be sent more than once, as keystoneauth does after a 401. A generator would be exhausted
    by then, and Glance would create an active image of 0 bytes."""

    def __len__(self) -> int: ...

    def __iter__(self) -> Iterator[Any]: ...


class ImageData(Protocol):
    """The data of the images of one project. The connection has a new token. Errors are as in `Cinder`."""

    def show(self, image_id: ImageId) -> ImageFacts:
        """Return the image's properties. Raise SourceGone if it does not exist."""

    def download(
        self, image_id: ImageId, size_bytes: int, block_bytes: int = ...
    ) -> AbstractContextManager[Iterator[bytes]]:
        """Stream the image's data in blocks of `block_bytes`. Blocks may be shorter at the end, and where a broken
        connection was resumed. The caller still has to count and hash them.

        A broken connection is resumed at the same position if Glance's store supports it (206 with exactly the requested
        range). Otherwise the error is raised. Raises DataCorrupt if Glance announces another length or has no data (204).
        """

    def upload(self, image_id: ImageId, body: ReplayableBody) -> None:
        """Send the data of a `queued` image. Returns when Glance has stored it. Not idempotent: Glance refuses data for an
        image that is not queued. The body is sent a second time only after a 401, with a new token."""


class Nova(Protocol):
    """The servers of one project. Errors are as in `Cinder`, and InvalidSpec (ComputeNotFound) without Nova."""

    def find_server(self, server_id: str) -> ServerFacts | None:
        """Return the server, or None (404). An administrator also finds those of other projects: see `project_id`."""

    def find_own_server(self, server_id: str) -> ServerFacts | None:
        """Return the server with the size of its flavor's disk, or None if this project does not have it."""

    def has_root_disk(self, server: ServerFacts) -> bool:
        """Return True if the server boots from a local disk instead of a volume. An error is never a guess."""

    def create_image(self, server_id: str, name: str, properties: Mapping[str, str] | None = None) -> ImageId:
        """Begin to copy the root disk into a new private image, which Nova deletes if that fails. Not idempotent. Also
        raises Conflict (the server's state or task), SourceGone, OverQuota."""

    def servers(self) -> Sequence[ServerFacts]:
        """Return the servers of this project, sorted by name. Nova may leave out those of a cell that is down."""

    def list_servers(self, expected_ids: Collection[str] = ()) -> ServerList:
        """Return the servers of this project, and name those of cells that are down, if Nova has microversion 2.69.
        If they do not fit into one page, only those in `expected_ids` or with a volume are certain to be named."""

    def attachment(self, server_id: str, volume_id: VolumeId, set_id: str) -> Attachment | None:
        """Return how the volume is attached to the server, or None if it is not or the server does not exist. `set_id`
        becomes part of `Attachment.whole_server`."""


MAX_PAYLOAD_BYTES = 20_000
"""Barbican's default limit (max_allowed_secret_in_bytes)."""


@dataclass(frozen=True, slots=True)
class KeyManagerSecret:
    payload: bytes = field(repr=False)
    """1 to MAX_PAYLOAD_BYTES bytes. Never write it to a log, a message, a status or a file."""
    secret_type: str
    """symmetric for all keys of volumes; also passphrase or opaque."""
    algorithm: str
    bit_length: int
    """0 if unknown."""


class KeyManager(Protocol):
    """The secrets of one project in Barbican. Errors are as in `Cinder`, and InvalidSpec (KeyManagerNotFound) if the
    cloud's catalog has no key manager. No message repeats a payload, or a response that may quote one."""

    def read_secret(self, secret_id: str) -> KeyManagerSecret:
        """Return the secret with its payload. Idempotent. Also raises SourceGone (EncryptionKeyNotFound), Forbidden
        (EncryptionKeyForbidden), and Unsupported (EncryptionKeyUnsupported) for a secret of another type."""

    def marked_secrets(self, mark: str) -> Sequence[str]:
        """Return the IDs of this project's secrets that `create_secret` created with this mark, oldest first. When
        Cinder copies a secret, the copy does not carry the mark."""

    def create_secret(self, mark: str, secret: KeyManagerSecret) -> str:
        """Store the secret with a mark by which `marked_secrets` finds it, and return its ID. Not idempotent. Raise
        OutcomeUnknown if the response was lost, and Forbidden (EncryptionKeyForbidden)."""

    def delete_secret(self, secret_id: str) -> None:
        """Delete the secret synchronously. 404 counts as success."""
