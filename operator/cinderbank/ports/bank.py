"""The interface to a bank. Chunks and index parts are written and read by transfers, not through it."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from cinderbank.facts import (
    BackupId,
    BackupSelector,
    BankFacts,
    ChunkPresence,
    PointKey,
    Selection,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    size_gib,
)
from cinderbank.lineage import Kinship
from cinderbank.ports.cloud import KeyManagerSecret


@dataclass(frozen=True, slots=True)
class BackupDescription:
    """A manifest's untrusted description of a backup and its volume, as read from Cinder at the time of the backup."""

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
    """The image format in which the data went through Glance: Raw or Vdi. None with other transports."""
    content_format: str | None = None
    """The disk image format that the volume's own bytes look like (qcow2, vmdk, luks, ...), if any."""
    encryption: VolumeEncryption | None = None
    """Set for an encrypted volume. Its key is then in the manifest, and the data is ciphertext."""
    server: str | None = None
    """The server that had the volume: the JSON text of a `ServerDescription`."""


def source_volume_facts(found: BackupDescription) -> VolumeFacts:
    return VolumeFacts(
        id=found.volume_id,
        name=found.volume_name,
        status="",
        size_gib=size_gib(found.size_bytes),
        description=found.volume_description,
        volume_type=found.volume_type,
        availability_zone=found.availability_zone,
        bootable=found.bootable,
        metadata=dict(found.volume_metadata),
        image_metadata=dict(found.image_metadata),
        encrypted=found.encryption is not None,
        encryption=found.encryption,
    )


@dataclass(frozen=True, slots=True)
class BackupProvenance:
    """A backup of this site, with its untrusted record of the VolumeBackup that created it."""

    backup_id: BackupId
    volume_id: VolumeId
    begun_at: datetime
    snapshot_at: datetime
    name: str = ""
    """Name of the VolumeBackup, or of the backup unless `is_tagged`. Empty if the manifest cannot be read."""
    is_tagged: bool = False
    """Whether the tags name a VolumeBackup. False for a backup made by an earlier release or without an operator."""
    namespace: str = ""
    """Namespace of the VolumeBackup, or empty if unknown."""
    namespace_uid: str = ""
    run: str = ""
    """The value of `lineage.RUN_TAG`."""
    volume_name: str = ""
    pvc: str = ""
    """NAMESPACE/NAME of the backed-up PVC."""
    is_unscheduled: bool = False
    """True if its tags show a policy's run outside the schedule."""


class Bank(Protocol):
    """One bank: a prefix in a bucket.

    Every method may raise Unavailable (reason BankUnavailable or BucketNotFound), StoreFull when it writes,
    AuthRefused, Forbidden (reason BankAccessDenied), DataCorrupt (an object does not have the bank's format), and
    InvalidSpec (this is another bank than before, or its format is too new).

    `site` is the site that wrote the backup. Ids are checked before they become part of a key.
    """

    def observe(self, site: str, backup_id: BackupId) -> BankFacts:
        """Return the state of this backup in the bank. Read-only."""

    def previous(self, site: str, volume_id: VolumeId) -> BackupDescription | None:
        """Return this site's newest committed, undeleted and readable backup of the volume, or None. Read-only."""

    def keeps_secrets(self) -> bool:
        """Return whether the bank encrypts what it stores, so that it may hold the key of a volume."""

    def escrowed_key(self, site: str, backup_id: BackupId) -> KeyManagerSecret:
        """Return the volume's encryption key that is stored with this committed backup. Read-only. Raise SourceGone
        (BackupNotFound, or EncryptionKeyNotFound if the backup has no key)."""

    def open_session(
        self,
        site: str,
        backup_id: BackupId,
        volume_id: VolumeId,
        *,
        incremental: bool = True,
        find_kinship: Callable[[], Kinship] | None = None,
    ) -> None:
        """Write the session's intent, which must precede any chunk (rule W1 in docs/adr/bank-format.md). With
        `incremental`, pin this site's newest usable backup of the volume, whose unchanged chunks are then reused. If
        there is none and the bank has families, call `find_kinship` and pin the backup of a related volume. An existing
        intent is not changed. Idempotent until the session ends."""

    def commit(self, site: str, backup_id: BackupId, volume_id: VolumeId) -> str:
        """Commit a session whose manifest exists (rules W5 to W7), and return `sha256:<hex>` of the manifest.
        Idempotent for the same manifest. Raise SourceGone (SessionBroken) without an intent or a commit record."""

    def discard(self, site: str, backup_id: BackupId) -> bool:
        """Delete the intent, chunks, index parts and manifest of an uncommitted session. Idempotent. The work per call
        is bounded: return False if another call is needed. Raise BrokenInvariant for a committed backup."""

    def delete(self, site: str, backup_id: BackupId) -> bool:
        """Write the tombstone of a committed backup, then delete the chunks that no other backup uses. Idempotent.

        If there are many, the next garbage collection deletes them. Each call does a bounded amount of work. Return
        True if done or if the backup is unknown, or False if the caller should call again.
        """

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription | None:
        """Return the committed, undeleted backup with this ID, site and volume, or None. Without `site`, search all
        sites, and raise SourceGone (BackupAmbiguous) if several have a backup with this ID, readable or not."""

    def select(self, selector: BackupSelector) -> Selection:
        """Find the newest backup that matches the selector. All matches must belong to one lineage of volumes.

        Requests and memory are bounded, whatever the size of the bank. The result names the newer backups that were
        skipped. Raise InvalidSpec if one of them only lacks its encryption key. Read-only.
        """

    def doubt_about(self, pvc: tuple[str, str], bank_id: str) -> str:
        """Return why the bank has or may have a backup of the PVC `pvc` (namespace, name). Read-only. Return "" only
        if the bank has the ID `bank_id` and it is proven that no volume of any site belonged to the PVC."""

    def damaged_backups(self) -> frozenset[tuple[str, BackupId]]:
        """Return the site and ID of each backup that is reported as damaged. Raise if a report cannot be read."""

    def find_chunks(self, site: str, backup_id: BackupId) -> ChunkPresence:
        """Check whether the chunks of this backup exist, with one LIST request per thousand, up to a limit. Report
        the damage that this proves. Raise SourceGone (BackupNotFound) if the backup does not exist."""

    def read_start(self, site: str, backup_id: BackupId, count_bytes: int) -> bytes:
        """Return the first bytes of the volume, up to one chunk. Raise SourceGone if the backup does not exist."""

    def report_difference(self, site: str, backup_id: BackupId, volume_id: VolumeId, drill: str) -> bool:
        """Report this backup as damaged because a drill read back other data. `drill` is the VolumeRestore's UID.

        The report counts at this site, and at every site if this one wrote the backup, until a full check finds the
        backup intact. Return False if the bank is ReadOnly and nothing was reported. Idempotent.
        """

    def pin(self, site: str, backup_id: BackupId, reader: str) -> None:
        """Protect the chunks of this backup while a restore reads them. `reader` is the uid of the VolumeRestore. Does nothing
        if the bank is ReadOnly or full. Idempotent."""

    def heartbeat(self, session: str, site: str | None = None) -> None:
        """Write a heartbeat for a session (backup ID and site) or a reader (UID), at most once a minute, unless the
        bank is ReadOnly. Idempotent. After a day without one, maintenance considers the session or reader abandoned."""

    def unpin(self, reader: str) -> None:
        """Remove the protection that `pin` wrote. Idempotent."""


# What the operator reads of a bank to create its RecoveryPoints.


@dataclass(frozen=True, slots=True)
class CatalogFilter:
    """Which backups to list. An empty set means all."""

    limit: int
    """Maximum number of backups. The newest are listed."""
    sites: frozenset[str] = frozenset()
    volume_ids: frozenset[VolumeId] = frozenset()
    since: datetime | None = None
    """Only backups that began at this time or later."""


@dataclass(frozen=True, slots=True)
class NewestBackups:
    keys: tuple[PointKey, ...]
    """Newest first. Backups whose ID has a time in the future come last."""
    backups: int
    """Number of all backups, without those that the caller excluded."""
    passed: frozenset[PointKey]
    """The backups that the caller excluded and that still exist."""
    of_volumes: tuple[tuple[PointKey, ...], ...] = ()
    """The newest few backups of each volume, regardless of the limit. Volumes and backups are sorted like `keys`."""


@dataclass(frozen=True, slots=True)
class ReadableBackup:
    """A readable backup. Its texts were written by others and must not be trusted."""

    about: BackupDescription
    encrypted: bool
    locked_until: datetime | None = None
    fingerprint: str = ""
    """See `Manifest.fingerprint`."""


@dataclass(frozen=True, slots=True)
class UnreadableBackup:
    """A committed backup that cannot be read here."""

    reason: str
    message: str
