"""The interface to a bank. Chunks and index parts are written and read by transfers, not through it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from cinderbank.facts import (
    BackupId,
    BackupSelector,
    BankFacts,
    ChunksFound,
    PointKey,
    Selection,
    VolumeEncryption,
    VolumeFacts,
    VolumeId,
    size_gib,
)
from cinderbank.ports.cloud import Secret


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
    """The server that had the volume: the JSON text of a backup.server_metadata.Server."""


def source_of(found: BackupDescription) -> VolumeFacts:
    """The backed-up volume, as it was then. Its status is empty."""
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
class Made:
    """A backup of our site, and what it says about the VolumeBackup that made it. A reader must not trust it."""

    backup_id: BackupId
    volume_id: VolumeId
    begun_at: datetime
    snapshot_at: datetime
    name: str = ""
    """Of the object, or of the backup if it is not `is_tagged`. Empty if the manifest cannot be read."""
    is_tagged: bool = False
    """False if an earlier release made it, or no operator."""
    namespace: str = ""
    """Of the object; empty if it is not known."""
    namespace_uid: str = ""
    run: str = ""
    """The value of `lineage.RUN_TAG`."""
    volume_name: str = ""
    claim: str = ""
    """namespace/name"""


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

    def doubt_about(self, claim: tuple[str, str], bank_id: str) -> str:
        """Why the bank has, or may have, a backup of the claim with this namespace and name. Empty only if it has the id
        `bank_id`, and every volume of every site is known not to have had the claim. Idempotent read."""

    def damaged_backups(self) -> frozenset[tuple[str, BackupId]]:
        """Site and id of each backup that is reported as damaged. Raises the error of a report that cannot be read."""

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
    of_volumes: tuple[tuple[PointKey, ...], ...] = ()
    """The few newest backups of each volume, whatever the limit. Both in the order of `keys`."""


@dataclass(frozen=True, slots=True)
class Described:
    """A readable backup. Its texts were written by others and must not be trusted."""

    about: BackupDescription
    encrypted: bool
    locked_until: datetime | None = None
    fingerprint: str = ""
    """See `Manifest.fingerprint`."""


@dataclass(frozen=True, slots=True)
class Unreadable:
    """A sealed backup that cannot be read here."""

    reason: str
    message: str
