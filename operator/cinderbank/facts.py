"""Values that describe what was observed in a cloud and in a bank.

They are frozen. Statuses are those of Cinder and Glance, verbatim. Volumes and snapshots are measured in GiB, as in
Cinder, and images in bytes, as in Glance. Times are in UTC and have a time zone.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import ClassVar, NamedTuple, NewType

from cinderbank.errors import CinderbankError

VolumeId = NewType("VolumeId", str)
SnapshotId = NewType("SnapshotId", str)
ImageId = NewType("ImageId", str)
BackupId = NewType("BackupId", str)
"""A ULID: 26 Crockford base32 characters in upper case, which sort by creation time."""

MIB = 1 << 20
GIB = 1 << 30


def size_gib(size_bytes: int) -> int:
    """Convert bytes to GiB, rounding up."""
    return -(-size_bytes // GIB)


@dataclass(frozen=True, slots=True)
class VolumeEncryption:
    """How Cinder encrypts a volume (GET /v3/volumes/{id}/encryption). The key itself is in the key manager."""

    provider: str
    """For example luks or luks2."""
    cipher: str
    """For example aes-xts-plain64."""
    key_size_bits: int
    control_location: str = "front-end"
    key_id: str = ""
    """ID of the secret with the key. It is valid only in the key manager of the volume's own site."""

    def __str__(self) -> str:
        """Return a text that is equal for volumes that are encrypted in the same way. Backups store this text."""
        return f"{self.provider}, {self.cipher}, {self.key_size_bits} bits"


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeFacts:
    id: VolumeId
    name: str
    status: str
    size_gib: int
    description: str = ""
    volume_type: str = ""
    availability_zone: str = ""
    bootable: bool = False
    encrypted: bool = False
    snapshot_id: SnapshotId | None = None
    created_at: datetime | None = None
    metadata: Mapping[str, str] = field(default_factory=dict)
    image_metadata: Mapping[str, str] = field(default_factory=dict)
    encryption: VolumeEncryption | None = None
    """Set only for an encrypted volume that is backed up, or whose key is stored with its backup."""
    server_ids: tuple[str, ...] = ()
    """The servers that it is attached to."""
    attachment_ids: tuple[str, ...] = field(default=(), compare=False)
    updated_at: str = field(default="", compare=False)
    """Cinder's timestamp, verbatim. It changes with the volume's status, and therefore with each attachment."""
    source_volume_id: VolumeId | None = field(default=None, compare=False)
    """The volume that Cinder has cloned this one from."""

    @property
    def is_attached(self) -> bool:
        """An attached volume has another status during an operation, and no server ID if a bare host has it."""
        return self.status == "in-use" or bool(self.server_ids)

    @property
    def is_clone(self) -> bool:
        """True if the volume began with the data of another volume, or of a snapshot."""
        return self.source_volume_id is not None or self.snapshot_id is not None


@dataclass(frozen=True, slots=True)
class VolumeTypeFacts:
    id: str
    name: str
    availability_zones: tuple[str, ...] | None = None
    """The only zones in which volumes of this type may be (extra spec RESKEY:availability_zones). None means any."""
    multiattach: bool | None = field(default=None, compare=False)
    """True if several servers can attach one volume. None if the cloud hides extra specs, as before Xena."""


@dataclass(frozen=True, slots=True)
class FreeQuota:
    """The project's remaining volume quota. None means unlimited or unknown."""

    volumes: int | None
    gib: int | None
    snapshots: int | None = None
    per_volume_gib: int | None = None
    """The largest volume that may be created."""
    of_types: Mapping[str, int] = field(default_factory=dict, hash=False)
    """The remaining quotas of volume types that have a limit, by Cinder's names such as gigabytes_ssd."""
    type_names: Mapping[str, str] = field(default_factory=dict, compare=False)
    """The names of volume types by ID. The key "" has the default type."""
    snapshots_take_gib: bool | None = field(default=True, compare=False)
    """Whether snapshots count against `gib`: False with Cinder's no_snapshot_gb_quota, None if not known yet."""


@dataclass(frozen=True, slots=True)
class SnapshotFacts:
    id: SnapshotId
    name: str
    status: str
    volume_id: VolumeId
    size_gib: int
    created_at: datetime | None = None
    updated_at: str = field(default="", compare=False)
    """Cinder's timestamp, verbatim. It changes with the snapshot's status."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageFacts:
    """A Glance image (GET /v2/images/{id}). Sizes and hash are None until it is `active`."""

    id: ImageId
    name: str
    status: str
    disk_format: str = "raw"
    size_bytes: int | None = None
    virtual_size_bytes: int | None = None
    """Size of the disk inside the image. None where Glance did not determine it."""
    hash_algo: str | None = None
    hash_value: str | None = None
    created_at: datetime | None = None
    encryption_key_id: str | None = None
    """Property cinder_encryption_key_id: id of the secret that decrypts the image's data."""
    owns_key: bool = False
    """True if Glance should delete that secret together with the image (policy on_image_deletion)."""
    is_importing: bool = False
    """True if Nova or Cinder has handed over the location of the data, and Glance has yet to activate the image."""
    min_disk_gib: int = field(default=0, compare=False)
    properties: Mapping[str, str] = field(default_factory=dict, compare=False)
    """The custom properties and min_ram. Read only for an image of a server."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerFacts:
    id: str
    name: str
    project_id: str
    status: str = "ACTIVE"
    availability_zone: str = ""
    volume_ids: tuple[VolumeId, ...] = ()
    metadata: Mapping[str, str] = field(default_factory=dict)
    has_image: bool = field(default=False, compare=False)
    """Nova also shows an image for some servers that boot from a volume; see `Nova.has_root_disk`."""
    image_id: str = field(default="", compare=False)
    """The image from which it was built, if Nova shows one."""
    task_state: str | None = field(default="", compare=False)
    """Empty if the server is idle, and None if the cloud hides it."""
    disk_gib: int = field(default=0, compare=False)
    """The flavor's root disk, or 0 if it is unknown or follows the image."""
    ephemeral_gib: int = field(default=0, compare=False)
    """The flavor's ephemeral disks, which Nova cannot copy."""
    created_at: datetime | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class ServerList:
    servers: Sequence[ServerFacts] = ()
    """Those that Nova describes, sorted by name."""
    unreachable_ids: tuple[str, ...] = ()
    """The servers of cells that are down. They exist, and may have any name, metadata and volumes."""


@dataclass(frozen=True, slots=True)
class Attachment:
    server_name: str
    device: str
    """The device name. Empty if Nova does not report it, in which case `is_boot` is unreliable."""
    is_boot: bool
    whole_server: str | None = None
    """The `backup.server_metadata.ServerDescription` as JSON, if this is the server's only volume."""
    gap: str = ""
    """A warning about what `whole_server` lacks."""


@dataclass(frozen=True, slots=True)
class VolumeOffer:
    """A Cinder volume transfer that is not accepted yet. Whoever has its key can take the volume."""

    id: str
    key: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Device:
    """A volume that a job gets as a block device."""

    volume_id: VolumeId
    pvc: str = field(metadata={"alias": "claim"})
    """The PersistentVolumeClaim, in the operator's namespace. The alias is its key in the job file."""
    size_bytes: int
    encrypted: bool = False
    """True if Cinder encrypts the volume. The device has the plain text."""
    path: str = "/dev/cinderbank-volume"
    clone_of: VolumeId | None = None
    """Set if the volume is a clone of that volume, so that a restore writes only what differs."""
    LIBRARY_BYTES = 0
    __pydantic_config__: ClassVar = {"serialize_by_alias": True}

    def secrets(self) -> list[str]:
        return []


@dataclass(frozen=True, slots=True)
class DeviceFacts:
    """The state of the PVC and the PersistentVolume of a `Device`. One of them may be missing."""

    name: str
    uids: Mapping[str, str]
    """The UIDs of the objects, by their kind in lower case."""
    volume_id: VolumeId
    is_bound: bool
    is_broken: bool
    """True if the device can never be used, because one of the two objects is missing or being deleted."""
    is_deleted: bool
    """True if all that exist are being deleted."""


@dataclass(frozen=True, slots=True)
class NoDevice:
    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class UserMessage:
    """A Cinder user message (GET /v3/messages). Only these say why an operation failed in the background."""

    event_id: str
    text: str
    resource_id: str
    created_at: datetime
    request_id: str = ""


NOT_ENCRYPTED = "ManifestNotEncrypted"


@dataclass(frozen=True, slots=True)
class BankFacts:
    """The state of one backup in a bank: whether its intent, manifest, commit record (`committed`) and tombstone exist."""

    intent: bool = False
    manifest: bool = False
    """For a committed backup, only the manifest that the commit record names counts."""
    committed: bool = False
    has_tombstone: bool = False
    manifest_digest: str | None = None
    """`sha256:<hex>` of the manifest object, if there is one."""
    size_bytes: int | None = None
    stored_bytes: int | None = None
    zero_bytes: int | None = None
    reused_bytes: int | None = None
    base_id: BackupId | None = None
    """The earlier backup whose chunks it shares, if any."""
    content_format: str | None = None
    """The disk image format that the volume's own bytes look like. Known only until the backup is committed."""
    not_ours: str = ""
    """Why this operator cannot have written the manifest, or empty. If set, the manifest's figures are omitted."""
    not_ours_reason: str = NOT_ENCRYPTED
    unreadable: CinderbankError | None = None
    """Why it is unknown whether this operator wrote a committed backup: a key is missing, or the format is newer."""
    locked_until: datetime | None = None
    """When the Object Lock of all objects of the backup expires, according to its commit record."""


@dataclass(frozen=True, slots=True)
class ChunkPresence:
    total: int
    """Number of chunks of the volume. Holes count, and are never missing."""
    looked: int
    """How many chunks were checked."""
    missing: int
    """How many of the checked chunks do not exist, or are known to be damaged."""
    problem: str = ""
    """Why the check stopped early: the index is damaged, or an object is in an archive or under a key that is lost."""
    problem_reason: str = field(default="BackupDamaged", compare=False)
    cause: str = field(default="", compare=False)
    """The error of the first missing chunk, which also says whether the damage was recorded in the bank."""

    @property
    def is_intact(self) -> bool:
        return self.looked == self.total and not self.missing and not self.problem


@dataclass(frozen=True, slots=True)
class BackupLoss:
    """Why a backup that was committed cannot be restored from its bank now."""

    reason: str
    message: str

    @classmethod
    def from_damage(
        cls, backup_id: str, cause: str = "a read, a check or a restore drill found it damaged"
    ) -> BackupLoss:
        command = f"cinderbank bank check {backup_id} --level full"
        return cls("BackupDamaged", f"backup {backup_id}: {cause}. Make a new backup; `{command}` shows what is lost")


BANK_GONE = "BankGone"
"""The reason of a `BackupLoss` when the bucket holds no bank any more, or another one."""


@dataclass(frozen=True, slots=True)
class StoreCapabilities:
    read_after_write: bool
    list_after_write: bool
    delete_visible: bool
    conditional_put: bool
    """True if only one of several concurrent creates of a key succeeds, and an existing object is never overwritten."""

    @property
    def fit(self) -> bool:
        """Whether the store can safely hold a bank: acknowledged changes are visible. Conditional PUT is optional."""
        return self.read_after_write and self.list_after_write and self.delete_visible

    def is_sufficient(self, *, expects_stale_listings: bool) -> bool:
        """Return `fit`, except that a bank which expects stale listings needs only current reads."""
        return self.read_after_write and self.delete_visible if expects_stale_listings else self.fit


@dataclass(frozen=True, slots=True)
class BackupCount:
    backups: int = 0
    stored_bytes: int | None = None
    """Bytes that these backups added, according to their commit records, or None until all of those are read. Chunks of
    deleted backups that later ones still use are not included."""
    newest: BackupId | None = None
    newest_snapshot_at: datetime | None = None
    """None also when the manifest cannot be read: its key is missing, or it is damaged."""


@dataclass(frozen=True, slots=True)
class TransferProgress:
    """How far a transfer is. Everything counts bytes of the volume, except `bytes_stored`: bytes in the bank."""

    bytes_total: int
    bytes_processed: int
    bytes_stored: int = 0
    bytes_zero: int = 0
    bytes_reused: int = 0
    rate_bytes_per_second: float = 0.0
    eta_seconds: float | None = None
    bytes_read: int | None = None
    """Set if the transport reads only a part of what it processes."""


@dataclass(frozen=True, slots=True)
class JobAbsent:
    """There is no job: none was started, or a restart of the operator ended it."""


@dataclass(frozen=True, slots=True)
class JobRunning[ProgressT]:
    progress: ProgressT | None
    """None until the job reports some."""
    moved_at: datetime | None = None
    """When a transfer's `bytes_processed` last grew, or else its start time. None for other jobs."""
    waiting: str = ""
    """For a Kubernetes Job: what its Pod waits for. Empty once it has started."""
    is_starting: bool = False
    """True if `waiting` describes the normal startup of a Pod, and no problem is known."""
    is_suspended: bool = False
    """True if a queueing system or a user has suspended the Job."""

    @property
    def obstacle(self) -> str:
        """Why the Pod does not start. Empty if it has, or if nothing is known to prevent it."""
        return "" if self.is_starting else self.waiting


@dataclass(frozen=True, slots=True)
class JobFailed:
    """The job could not do its work. A failed check says nothing about any backup."""

    reason: str
    message: str
    retryable: bool


MAX_LOST_RANGES = 100


@dataclass(frozen=True, slots=True)
class LostRanges:
    """Ranges of a volume that are lost or different, in the order of the volume."""

    count: int
    lost_bytes: int
    ranges: tuple[tuple[int, int], ...]
    """First and last byte of each range. Only the first MAX_LOST_RANGES are kept; `count` counts all."""


@dataclass(frozen=True, slots=True)
class StandbyUpdateResult:
    compared_all: bool
    foreign_bytes: int = 0
    """Size of the chunks that matched neither the old backup nor the new one."""
    stamp: str = ""
    """Changes with every later write. Empty if the transport has no stamps."""


@dataclass(frozen=True, slots=True)
class TransferSucceeded:
    progress: TransferProgress
    content_hash: str
    """The hash in the manifest, also after a salvage: then it is the hash of the undamaged content."""
    lost: LostRanges | None = None
    """For a restore with salvage: the ranges that are now filled with zeros. None if nothing is lost."""
    compared: bool = False
    """For a drill: true if every byte of the scratch volume was compared with the backup."""
    different: LostRanges | None = None
    """For a drill: the chunks that differ. None if all bytes are the same."""
    update: StandbyUpdateResult | None = None


TransferFacts = JobAbsent | JobRunning[TransferProgress] | TransferSucceeded | JobFailed


@dataclass(frozen=True, slots=True)
class Condition:
    """A metav1.Condition without lastTransitionTime, which is added when the status is written."""

    type: str
    status: str
    """True, False or Unknown."""
    reason: str
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupSelector:
    """Criteria that must all match. At least one of `volume_id`, `volume_name`, `backup_name` and `tags` is set."""

    volume_id: VolumeId | None = None
    volume_name: str | None = None
    """The name that the volume had in its newest backup not later than `as_of`."""
    backup_name: str | None = None
    site: str | None = None
    tags: Mapping[str, str] = field(default_factory=dict)
    as_of: datetime | None = None
    """The snapshot must not be later than this. None means now."""
    require_verified: bool = False
    """Only select a backup whose index is valid and whose chunks all exist, checked at that moment."""
    with_history: bool = False
    """Also read `SelectedBackup.history`."""


@dataclass(frozen=True, slots=True)
class NamedBackup:
    """The backup that spec.source names. An ID alone may be ambiguous, as each site writes its own part of a bank."""

    backup_id: BackupId
    """Empty until a selector has found the backup."""
    bank_name: str
    site: str | None = None
    volume_id: VolumeId | None = None


@dataclass(frozen=True, slots=True)
class RunWarning:
    """A warning for the user. It does not stop the backup or restore."""

    reason: str
    message: str


MAX_HISTORY = 64
MAX_LISTED_MEMBERS = 1024


@dataclass(frozen=True, slots=True)
class HistoryEntry:
    """A `Backup` and its `Run`, as a status stores them. `RunBackupStatus` in api/volume_restore.py has the fields."""

    site: str
    backup_id: str
    volume_id: str
    snapshot_at: datetime
    run: str
    original_run: str
    policy: str = ""
    group: str = ""
    number: int = 0
    is_complete: bool = False
    members: tuple[str, ...] = ()
    missing: str = ""
    is_restored: bool = False
    meets_objective: bool | None = None


@dataclass(frozen=True, slots=True)
class SelectedBackup:
    backup_id: BackupId
    site: str
    snapshot_at: datetime
    message: str
    """What was searched, for the user."""
    warnings: tuple[RunWarning, ...] = ()
    """Newer backups that were skipped, and other volumes that the user may have meant."""
    history: tuple[HistoryEntry, ...] | None = None


@dataclass(frozen=True, slots=True)
class SelectionFailure:
    """No backup matches the selector, or more than one volume does."""

    reason: str
    message: str


Selection = SelectedBackup | SelectionFailure


@dataclass(frozen=True, slots=True, kw_only=True)
class ResolvedBackup:
    """The backup that spec.source was resolved to. It is determined once and then kept."""

    backup_id: BackupId
    bank_name: str
    """The BackupBank that the backup is read from."""
    site: str
    snapshot_at: datetime
    reason: str
    message: str
    warnings: tuple[RunWarning, ...] = ()
    history: tuple[HistoryEntry, ...] | None = None


class PointKey(NamedTuple):
    """Identifies one backup in a bank, by the parts of its commit record's key."""

    site: str
    backup_id: BackupId
    volume_id: VolumeId


CONVERTED_FORMATS = frozenset({"qcow2", "vdi"})
"""Disk formats of images that Cinder creates with qemu-img."""

DELTA_NOT_USED = "DeltaNotUsed"
"""The reason of the warning that a delta restore has become a full one, and of a job that refuses its clone."""
SNAPSHOT_NOT_USED = "DeltaSnapshotNotUsed"
"""The reason of the warning that a delta restore clones the old volume directly, without a temporary snapshot."""
ENCRYPTION_TAG = "cinderbank.io/volume-encryption"
"""Tag of a backup that holds the plaintext of an encrypted volume. Its value describes Cinder's encryption."""
