"""The interfaces to Cinder, Glance, Nova, Barbican, a bank and its jobs, and what each method guarantees.

The operator's decisions depend on these protocols only. openstack/, bank/ and jobs/ implement them, and tests/fakes
in memory.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, Protocol, TypeVar

from cinderbank.facts import (
    Attachment,
    BackupId,
    BackupSelector,
    BankFacts,
    ChunksFound,
    Device,
    DeviceFacts,
    ImageFacts,
    ImageId,
    JobAbsent,
    JobFailed,
    JobRunning,
    PointKey,
    QuotaLeft,
    Selection,
    ServerFacts,
    SnapshotFacts,
    SnapshotId,
    TransferFacts,
    UserMessage,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    VolumeOffer,
    VolumeTypeFacts,
)

# Time and new ids, so that tests can control both.


class Clock(Protocol):
    def now(self) -> datetime:
        """The present time in UTC, with a time zone."""


class Identities(Protocol):
    def mint_backup_id(self) -> BackupId:
        """A new ULID."""


# Cinder.


class Cinder(Protocol):
    """The volumes and snapshots of one project in Cinder.

    Every method MAY raise Unavailable, AuthRefused and Forbidden. Reads are idempotent.

    Creates are not idempotent, because Cinder has no idempotency token. The caller MUST have recorded an intent, and MUST
    look for the resource by its tag before it calls again. If the answer was lost, creates raise OutcomeUnknown.

    Deletes are idempotent and asynchronous. 404 counts as success, the resource is gone once a later read does not find
    it, and a busy resource raises Conflict.

    A tag is one metadata entry (key, value). A resource that carries it was created by cinderbank.
    """

    def find_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        """The volume, or None if this project has no volume with that id (404)."""

    def volumes_named(self, name: str) -> Sequence[VolumeFacts]:
        """All volumes of this project with exactly this name."""

    def volumes(self) -> Sequence[VolumeFacts]:
        """All volumes of this project, oldest first."""

    def volumes_tagged(self, key: str, value: str) -> Sequence[VolumeFacts]:
        """All volumes with metadata {key: value}, oldest first. The result is exact even if the server ignores the
        filter."""

    def find_snapshot(self, snapshot_id: SnapshotId) -> SnapshotFacts | None:
        """The snapshot, or None if this project has no snapshot with that id (404)."""

    def snapshots_tagged(self, key: str, value: str) -> Sequence[SnapshotFacts]:
        """All snapshots with metadata {key: value}, oldest first."""

    def volume_encryption(self, volume_id: VolumeId) -> VolumeEncryption | None:
        """How this volume is encrypted. None if it is not encrypted or does not exist."""

    def create_snapshot(
        self, volume_id: VolumeId, *, name: str, description: str, metadata: Mapping[str, str]
    ) -> SnapshotFacts:
        """Take a snapshot of a volume, attached or not (force). Also raises OverQuota, Conflict (volume busy),
        SourceGone."""

    def create_volume_from_snapshot(
        self, snapshot: SnapshotFacts, *, name: str, description: str, metadata: Mapping[str, str]
    ) -> VolumeFacts:
        """Create a volume of the snapshot's size. Cinder chooses the zone (cloned_volume_same_az). Also raises
        OverQuota, Conflict."""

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
        type or zone, size too small)."""

    def update_volume(self, volume_id: VolumeId, *, name: str, metadata: Mapping[str, str]) -> None:
        """Replace the name and all metadata. Idempotent. Also raises SourceGone."""

    def offer_volume(self, volume_id: VolumeId) -> VolumeOffer:
        """Offer an `available` volume to another project. It becomes `awaiting-transfer`. Also raises Conflict."""

    def accept_volume(self, offer: VolumeOffer) -> None:
        """Make the offered volume one of this project, and `available`. Also raises OverQuota, SourceGone."""

    def withdraw_offer(self, volume_id: VolumeId) -> None:
        """Make an offered volume `available` again. Raises Conflict if there is no offer."""

    def upload_to_image(self, volume_id: VolumeId, *, image_name: str, disk_format: str) -> ImageId:
        """Copy an `available` volume into a new private Glance image. Returns at once (os-volume_upload_image, 3.1).

        Also raises Conflict, SourceGone, and Unsupported (reason ImageFormatRefused) if the cloud does not accept this
        disk_format. If Cinder accepts it but cannot convert the volume, the upload fails later, as any other.
        """

    def set_bootable(self, volume_id: VolumeId, bootable: bool) -> None:
        """Idempotent. Cinder makes every volume from an image bootable, so data volumes need this."""

    def delete_image_metadata(self, volume_id: VolumeId, keys: Sequence[str]) -> None:
        """Remove keys from the volume's image metadata. Keys that do not exist are ignored."""

    def set_image_metadata(self, volume_id: VolumeId, metadata: Mapping[str, str]) -> None:
        """Set entries of the volume's image metadata, replacing existing values. Idempotent. Also raises SourceGone, and
        InvalidSpec if Cinder does not accept a key or a value."""

    def delete_snapshot(self, snapshot_id: SnapshotId) -> None: ...

    def delete_volume(self, volume_id: VolumeId) -> None: ...

    def messages(self, resource_id: str, *, since: datetime) -> Sequence[UserMessage]:
        """User messages about one resource, newest first. Empty if this cloud has no user messages."""

    def volume_types(self) -> Sequence[VolumeTypeFacts]:
        """The volume types that this project may use, sorted by name."""

    def availability_zones(self) -> Sequence[str] | None:
        """Names of the availability zones for volumes, sorted. None if the cloud does not list them."""

    def quota_left(self) -> QuotaLeft | None:
        """How much volume quota the project has left. None if the cloud does not say."""


class Devices(Protocol):
    """The claim and the PersistentVolume by which the job of one object gets a volume as a block device."""

    @property
    def other_project(self) -> str | None:
        """The project of the cluster's nodes, if it is not that of the object's volumes."""

    def cinder(self) -> Cinder:
        """The volumes of the project of the nodes."""

    def check(self, zone: str | None) -> None:
        """Raises why a volume of this availability zone cannot be attached: Retryable if that is not known."""

    def observe(self) -> DeviceFacts | None:
        """None if neither exists."""

    def create(self, volume: VolumeFacts) -> None:
        """Create both. Raises Conflict if one exists, and Permanent if they are refused."""

    def delete(self) -> None:
        """Idempotent. They stay while a Pod uses the volume or it is attached. The volume is never deleted."""


# Glance: images, and their data.


class Glance(Protocol):
    """The images of one project in Glance. Errors and idempotency are as in ports.Cinder."""

    def images_named(self, name: str) -> Sequence[ImageFacts]:
        """All images that this project owns and that have exactly this name, oldest first.

        The name serves as the tag, because os-volume_upload_image accepts neither properties nor tags.
        """

    def create_image(self, *, name: str, disk_format: str, encryption_key_id: str | None = None) -> ImageFacts:
        """Create a private `queued` image without data. It has none of the SDK's own properties (owner_specified.*).

        With `encryption_key_id` its data is ciphertext that this secret decrypts. Glance does not delete the secret.

        Also raises Unsupported (reason ImageFormatRefused) if this Glance does not accept the disk_format.
        """

    def delete_image(self, image_id: ImageId) -> None:
        """Delete an image. 404 counts as success. 409 (a volume is a clone of the image) raises Conflict."""


class Body(Protocol):
    """A request body that can be sent more than once.

    keystoneauth answers a 401 by sending the same object again. A generator would be exhausted by then, and Glance would
    create an active image of 0 bytes.
    """

    def __len__(self) -> int: ...

    def __iter__(self) -> Iterator[Any]: ...


class ImageData(Protocol):
    """The data of the images of one project. The connection has a new token. Errors are as in ports.Cinder."""

    def show(self, image_id: ImageId) -> ImageFacts:
        """Also raises SourceGone."""

    def download(
        self, image_id: ImageId, size_bytes: int, block_bytes: int = ...
    ) -> AbstractContextManager[Iterator[bytes]]:
        """The image's data in blocks of `block_bytes`. Blocks may be shorter at the end, and where a broken connection was
        resumed. The caller still has to count and hash them.

        A broken connection is resumed at the same position if Glance's store supports it (206 with exactly the requested
        range). Otherwise the error is raised. Raises DataCorrupt if Glance announces another length or has no data (204).
        """

    def upload(self, image_id: ImageId, body: Body) -> None:
        """Send the data of a `queued` image. Returns when Glance has stored it. Not idempotent: Glance refuses data for an
        image that is not queued. The body is sent a second time only after a 401, with a new token."""


class Nova(Protocol):
    """The servers of one project. Errors are as in ports.Cinder, and InvalidSpec (ComputeNotFound) without Nova."""

    def find_server(self, server_id: str) -> ServerFacts | None:
        """The server, or None (404). An administrator also finds those of other projects: see its `project_id`."""

    def servers(self) -> Sequence[ServerFacts]:
        """All servers of this project, sorted by name."""

    def attachment(self, server_id: str, volume_id: VolumeId, set_id: str) -> Attachment | None:
        """None if the server does not exist or does not have the volume. `set_id` goes into its description."""


# The key manager (Barbican).

MAX_PAYLOAD_BYTES = 20_000
"""Barbican's default limit (max_allowed_secret_in_bytes)."""


@dataclass(frozen=True, slots=True)
class Secret:
    """A key, with its attributes in the key manager."""

    payload: bytes = field(repr=False)
    """1 to MAX_PAYLOAD_BYTES bytes. Never write it to a log, a message, a status or a file."""
    secret_type: str
    """symmetric for all keys of volumes; also passphrase or opaque."""
    algorithm: str
    bit_length: int
    """0 if unknown."""


class KeyManager(Protocol):
    """The secrets of one project in the key manager.

    Errors are as in ports.Cinder, and InvalidSpec (KeyManagerNotFound) if the cloud's catalogue has no key manager. No
    message repeats a payload, or an answer that may quote one.
    """

    def read_secret(self, secret_id: str) -> Secret:
        """The secret with its payload. Idempotent. Also raises SourceGone (EncryptionKeyNotFound), Forbidden
        (EncryptionKeyForbidden), and Unsupported (EncryptionKeyUnsupported) for a secret of another type."""

    def marked_secrets(self, mark: str) -> Sequence[str]:
        """Ids of the secrets of this project that `create_secret` created with this mark, oldest first. When Cinder copies a
        secret, the copy does not carry the mark."""

    def create_secret(self, mark: str, secret: Secret) -> str:
        """Returns the id. Not idempotent. Raises OutcomeUnknown if the answer was lost, and Forbidden (EncryptionKeyForbidden)."""

    def delete_secret(self, secret_id: str) -> None:
        """The secret is gone when this returns. 404 counts as success."""


# The bank. Chunks and index parts are written and read by transfers, not through this interface.


@dataclass(frozen=True, slots=True)
class BackupDescription:
    """What the manifest says about the backup and its volume. The values were read from Cinder when the backup was made.
    A reader must not trust them."""

    backup_id: BackupId
    volume_id: VolumeId
    site: str
    size_bytes: int
    backup_name: str
    description: str
    snapshot_at: datetime
    content_hash: str
    """SHA-256 over the hashes of all chunks in order, in hex. A hole counts as 32 zero bytes."""
    volume_name: str
    volume_description: str
    volume_type: str
    availability_zone: str
    bootable: bool
    volume_metadata: dict[str, str]
    image_metadata: dict[str, str]
    tags: dict[str, str]
    stored_bytes: int
    reused_bytes: int = 0
    """Bytes of the volume that are in chunks of an earlier backup."""
    base_id: BackupId | None = None
    """The backup that this one was compared with. None if all data was stored."""
    data_bytes: int | None = None
    """Bytes of the volume in those 1/64 parts of chunks that are not all zeros. A restore has to move these."""
    transport: str | None = None
    """How the data went through Glance: Raw or Vdi. None if it was read from a device."""
    content_format: str | None = None
    """The disk image format that the volume's own bytes look like (qcow2, vmdk, luks, ...), if any."""
    encryption: VolumeEncryption | None = None
    """Set for an encrypted volume. Its key is then in the manifest, and the data is ciphertext."""
    server: str | None = None
    """The server that had the volume: the JSON text of a backup.server.Server."""


class Bank(Protocol):
    """One bank: a prefix in a bucket.

    Every method MAY raise Unavailable (reason BankUnavailable or BucketNotFound), StoreFull when it writes, AuthRefused,
    Forbidden (reason BankAccessDenied), DataCorrupt (an object does not have the bank's format), and InvalidSpec (this is
    another bank than before, or its format is too new).

    `site` is the site that wrote the backup. Ids are checked before they become part of a key.
    """

    def observe(self, site: str, backup_id: BackupId) -> BankFacts:
        """What the bank holds of this backup. Idempotent read."""

    def previous(self, site: str, volume_id: VolumeId) -> BackupDescription | None:
        """The newest backup of this volume at this site that is sealed, not deleted and readable. None if there is none.
        Idempotent read."""

    def keeps_secrets(self) -> bool:
        """True if the bank encrypts what it stores, so that it may hold the key of a volume."""

    def escrowed_key(self, site: str, backup_id: BackupId) -> Secret:
        """The key of the encrypted volume that this sealed backup was made of. Idempotent read. Raises SourceGone
        (BackupNotFound, or EncryptionKeyNotFound if the backup has no key)."""

    def open_session(self, site: str, backup_id: BackupId, volume_id: VolumeId, *, incremental: bool = True) -> None:
        """Write the session's intent (step W1 of docs/bank-format.md). It MUST exist before any chunk is written. Idempotent
        until the session ends.

        With `incremental` it pins the newest usable backup of this volume at this site, whose unchanged chunks the new
        one then shares. An intent that exists already is not changed.
        """

    def seal(self, site: str, backup_id: BackupId, volume_id: VolumeId) -> str:
        """Commit a session whose manifest exists (steps W5 to W7). Returns `sha256:<hex>` of the manifest.

        Idempotent: a seal that exists already and names the same manifest counts as success. Raises SourceGone (reason
        SessionBroken) if neither the intent nor a seal exists.
        """

    def discard(self, site: str, backup_id: BackupId) -> bool:
        """Delete the intent, chunks, index parts and manifest of a session that is NOT sealed. Each call does a bounded
        amount of work.

        Returns true if nothing is left, false if the caller should call again. Idempotent. Raises BrokenInvariant for a
        sealed backup.
        """

    def delete(self, site: str, backup_id: BackupId) -> bool:
        """Write the tombstone of a sealed backup, then free the chunks that no other backup uses. If there are many, the
        next collection frees them. Each call does a bounded amount of work.

        Returns true if done, false if the caller should call again. Idempotent; true for an unknown backup.
        """

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription | None:
        """The sealed backup with this id, site and volume that is not deleted. None if there is none.

        Without `site` all sites are searched. Raises SourceGone (BackupAmbiguous) if several sites have a backup with
        this id, readable or not.
        """

    def select(self, selector: BackupSelector) -> Selection:
        """The newest backup that matches the selector. All matches must be of one volume, or of those that restores
        have made of it.

        Requests and memory are bounded, whatever the size of the bank. The result names the newer backups that
        were passed over. Raises InvalidSpec if a key would open one of them. Idempotent read.
        """

    def find_chunks(self, site: str, backup_id: BackupId) -> ChunksFound:
        """Whether the chunks of this backup exist: one LIST request for a thousand of them, up to a limit. Idempotent read.
        Raises SourceGone (BackupNotFound)."""

    def report_difference(self, site: str, backup_id: BackupId, volume_id: VolumeId, drill: str) -> bool:
        """Report this backup as damaged: a restore drill read other bytes back. `drill` is the uid of its
        VolumeRestore.

                The report counts at this site, and at every site if this one wrote the backup, until a full check finds the
                backup intact. Returns false if the bank is ReadOnly and nothing was reported. Idempotent.
        """

    def pin(self, site: str, backup_id: BackupId, reader: str) -> None:
        """Protect the chunks of this backup while a restore reads them. `reader` is the uid of the VolumeRestore. Does nothing
        if the bank is ReadOnly or full. Idempotent."""

    def heartbeat(self, session: str, site: str | None = None) -> None:
        """Write a heartbeat for a session (a backup id and its site) or for a reader (its uid). Without one for a day,
        maintenance considers it abandoned. Does nothing if the bank is ReadOnly. Idempotent, and at most one request a
        minute for each session."""

    def unpin(self, reader: str) -> None:
        """Remove the protection that `pin` wrote. Idempotent."""


# What the operator reads of a bank to create its RecoveryPoints.


@dataclass(frozen=True, slots=True)
class Choice:
    """Which backups to list. An empty set means all."""

    limit: int
    """How many backups at most. The newest are taken."""
    sites: frozenset[str] = frozenset()
    volume_ids: frozenset[VolumeId] = frozenset()
    since: datetime | None = None
    """Only backups that began at this time or later."""


@dataclass(frozen=True, slots=True)
class Newest:
    """The newest backups of a bank."""

    keys: tuple[PointKey, ...]
    """Newest first. Backups whose id claims a time in the future come last."""
    backups: int
    """Number of all backups, without those that the caller excluded."""
    passed: frozenset[PointKey]
    """Those of the excluded backups that still exist."""


@dataclass(frozen=True, slots=True)
class Described:
    """A readable backup. Its texts were written by others and must not be trusted."""

    about: BackupDescription
    encrypted: bool


@dataclass(frozen=True, slots=True)
class Unreadable:
    """A sealed backup that cannot be read here."""

    reason: str
    message: str


# Jobs: long-running work on a bank, outside of the operator's process.
#
# A job is a transfer, a check or a collection. Requests and results can be written as JSON, so a job may
# run anywhere: cinderbank.jobs has the job file, the events and the runner.


@dataclass(frozen=True, slots=True)
class BackupTransfer:
    """Copy a Glance image or a device into the bank as chunks, index parts and manifest. The operator writes the seal
    afterwards."""

    site: str
    backup_id: BackupId
    attempt: int
    """1, 2, ... It is part of every chunk's key, so that no key is written twice."""
    image: ImageFacts | Device
    size_bytes: int
    """Size of the volume. The image MUST have exactly this size."""
    source: VolumeFacts
    backup_name: str
    description: str
    snapshot_at: datetime
    tags: Mapping[str, str] = field(default_factory=dict)
    server: str | None = None
    kind: Literal["backup"] = "backup"


@dataclass(frozen=True, slots=True)
class RestoreTransfer:
    """Copy a backup into a device or a `queued` Glance image, or compare an `active` image with the backup."""

    site: str
    backup_id: BackupId
    attempt: int
    target: ImageId | Device
    size_bytes: int
    salvage: bool = False
    """Write zeros for data that the bank has lost, instead of failing."""
    kind: Literal["restore"] = "restore"


@dataclass(frozen=True, slots=True)
class CompareTransfer:
    """Compare a drill's scratch volume, as a device or an `active` image, with the backup. It changes nothing."""

    site: str
    backup_id: BackupId
    target: ImageId | Device
    size_bytes: int
    volume_bytes: int
    """Size of the scratch volume. The image MUST be of a disk of this size. Data behind the end of the backup is not
    compared."""
    kind: Literal["compare"] = "compare"


@dataclass(frozen=True, slots=True)
class CopyTransfer:
    """Copy a sealed backup into another bank, and seal the copy. It needs no cloud."""

    site: str
    """The site that wrote the backup. Its copy belongs to the same site."""
    backup_id: BackupId
    copy_id: BackupId
    """Id of the copy. The same as backup_id, unless the other bank had a session with that id that has ended."""
    size_bytes: int
    """Size of the volume. The backup MUST have exactly this size."""
    allow_plain: bool = False
    """True if an encrypted backup may be written into a bank that does not encrypt."""
    kind: Literal["copy"] = "copy"


Transfer = BackupTransfer | RestoreTransfer | CompareTransfer | CopyTransfer


def device_in(request: object) -> Device | None:
    """The device that a job works on, if any."""
    found = getattr(request, "image" if isinstance(request, BackupTransfer) else "target", None)
    return found if isinstance(found, Device) else None


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """What to check. `level` is manifest, existence, sample or full."""

    level: str
    backup_id: BackupId | None = None
    """None means every backup in the bank, of all sites."""
    sample_percent: int = 100
    seed: int = 0
    kind: Literal["check"] = "check"


@dataclass(frozen=True, slots=True)
class DamagedBackup:
    """A backup that is damaged, or that could not be checked (`outcome` unchecked)."""

    backup_id: str
    site: str
    volume_id: str
    outcome: str
    problem: str
    lost_bytes: int
    lost: tuple[tuple[int, int], ...]
    """First and last byte of some of the lost ranges of the volume."""


@dataclass(slots=True)
class CheckProgress:
    """How far a check is, or its result. The check counts in it."""

    percent: float = 0.0
    backups: int = 0
    """How many backups were checked."""
    ok: int = 0
    damaged: int = 0
    unchecked: int = 0
    flaws: int = 0
    """Number of problems that are not about chunks. `cinderbank bank repair` fixes most of them."""
    flaws_unchecked: int = 0
    """Number of objects that cannot be checked without a key, or by this version."""
    chunks: int = 0
    """Number of distinct chunks whose existence was checked."""
    chunks_read: int = 0
    bytes_read: int = 0
    """Number of stored bytes that were read and compared."""
    examples: tuple[DamagedBackup, ...] = ()
    """The first of the damaged or unchecked backups."""


@dataclass(frozen=True, slots=True)
class CheckEnded:
    """The check is complete."""

    progress: CheckProgress
    problems: tuple[str, ...] = ()
    """Some of the problems that are not about a single backup."""


CheckFacts = JobAbsent | JobRunning[CheckProgress] | CheckEnded | JobFailed


@dataclass(frozen=True, slots=True)
class CollectionRequest:
    """Delete the data in a bank that no backup needs."""

    max_delete_percent: int
    """Refuse to delete more than this share of all chunks."""
    kind: Literal["collection"] = "collection"


@dataclass(frozen=True, slots=True)
class CollectionEnded:
    """The collection read the whole bank and deleted what it may. If one fails half way, the bank is still
    consistent."""

    freed_objects: int
    freed_bytes: int
    refused_deletes: int
    """Number of objects that the store refused to delete, for example because of an object lock."""
    complete: bool
    """False if there is more to delete."""
    kept_volumes: int = 0
    """Number of volumes of which nothing was deleted, because it is unknown what their backups need."""
    kept_message: str | None = None
    """Why, for the first of these volumes, and what to do about it."""


CollectionFacts = JobAbsent | JobRunning[None] | CollectionEnded | JobFailed

Request = TypeVar("Request", contravariant=True)
Facts = TypeVar("Facts", covariant=True)


class Jobs(Protocol[Request, Facts]):
    """The jobs of one custom resource, at most one at a time.

    Some runners end their jobs when the operator stops, others find them again after a restart. Callers must handle
    both: after a restart `observe` returns JobAbsent, or what the job has done in the meantime.
    """

    def observe(self) -> Facts:
        """The state or the result of the job that was started last. Raises Unavailable while the state is unknown; the
        job may still run."""

    def start(self, request: Request) -> None:
        """Start a job. Returns at once. Raises Conflict while another one runs, and Unavailable if no slot is free
        (NoTransferSlot, NoCheckSlot, NoCollectionSlot)."""

    def forget(self) -> None:
        """End a running job and discard its result. Returns once no part of it runs any more. Idempotent. Raises
        Unavailable if that takes too long: call it again."""


Transfers = Jobs[Transfer, TransferFacts]
Checks = Jobs[CheckRequest, CheckFacts]
Collections = Jobs[CollectionRequest, CollectionFacts]
