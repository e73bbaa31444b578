"""The status of a BackupBank."""

from typing import Annotated

from pydantic import Field

from cinderbank.api.protection_status import NamespaceProtection
from cinderbank.api.selection_status import SelectionStatus
from cinderbank.api.visibility_status import VisibilityStatus
from cinderbank.errors import format_count
from cinderbank.model import ApiModel, BackupULID, Conditions, Count, ObjectName, Time

SYNC_ANNOTATION = "cinderbank.io/sync-request"
"""On a BackupBank: each new value makes the operator sync the catalog at once. A policy, backup or restore is
reconciled at once."""

MAX_IMAGE_CHARACTERS = 1024
MAX_INCOMPLETE_SITES = 256


class CatalogStatus(ApiModel):
    """Result of the last sync of the bank's RecoveryPoints."""

    observed_generation: Count | None = None
    """For internal use. The metadata.generation whose spec.catalog the last sync used."""
    last_sync_time: Time | None = None
    """When a sync was last completed."""
    last_try_time: Time | None = None
    """For internal use. When a sync was last tried, successfully or not."""
    backups: Count = 0
    """For internal use. Number of backups in the bank that match the selector."""
    recovery_points: Count = 0
    """For internal use. Number of these backups that have a RecoveryPoint."""
    left_out: Count = 0
    """Number of these backups without a RecoveryPoint because of maxEntries."""
    volumes: Count | None = None
    """For internal use. Number of volumes that these backups belong to, counted up to 20000."""
    volumes_left_out: Count | None = None
    """Number of these volumes without a RecoveryPoint. 0 means that the catalog shows every volume."""
    pending: Count = 0
    """For internal use. Number of RecoveryPoints that are still to be created or deleted; the sync continues."""
    unreadable: Count = 0
    """Number of RecoveryPoints whose backup cannot be read here, for example because it is damaged or encrypted with
    another key. Their condition Ready says why."""
    names_taken: Count = 0
    """Number of backups without a RecoveryPoint because another object already has its name."""
    incomplete_sites: (
        Annotated[list[Annotated[str, Field(max_length=64)]], Field(max_length=MAX_INCOMPLETE_SITES)] | None
    ) = None
    """For internal use. With spec.at, the sites at which the newest backup of a volume was deleted before that time."""
    reason: Annotated[str, Field(max_length=64)] | None = None
    """Why the last sync failed; unset if it succeeded."""
    message: Annotated[str, Field(max_length=1024)] | None = None
    """Human-readable explanation of the failure, and how to resolve it."""
    observed_request: Annotated[str, Field(max_length=64)] | None = None
    """For internal use. The annotation cinderbank.io/sync-request when the last sync began; empty if there was none. A
    new value of the annotation starts a sync at once."""


COPIED = "Copied"


class CountsStatus(ApiModel):
    """The backups in the bank. They are counted about a minute after a VolumeBackup has ended or was deleted, at each
    validation, and when a catalog sync finds a change."""

    backups: Count
    """Number of backups, counted up to 100000."""
    stored_bytes: Count | None = None
    """Bytes that these backups added to the bank when they were made. Unlike in status.size, chunks of deleted backups
    that later backups still use are not counted. In a bank with many backups it takes several validations until this is
    known."""
    stored: Annotated[str, Field(max_length=32)] | None = None
    """storedBytes in human-readable form, for example 1.2 TiB."""
    newest_backup_id: Annotated[str, Field(max_length=26)] | None = None
    """ID of the newest backup."""
    newest_snapshot_time: Time | None = None
    """Snapshot time of the newest backup."""


class SizeStatus(ApiModel):
    """Size of the bank's current objects, as measured by garbage collection. Old object versions in a versioned bucket
    are not counted, so the object store may charge for more."""

    current_bytes: Count
    """Bytes of the current objects that the garbage collection left in the bank."""
    current: Annotated[str, Field(max_length=32)]
    """currentBytes in human-readable form, for example 1.2 TiB."""
    measured_time: Time
    """When that garbage collection finished. Later backups are not counted."""
    backups: Count | None = None
    """For internal use. Number of backups that the bank had then."""


class Capabilities(ApiModel):
    """Features of the S3 store, as tested. The test runs at the first validation, after a change of the spec and after
    an error, unless accessMode is ReadOnly."""

    read_after_write: bool = True
    """True if an object can be read as soon as it is written. Required."""
    list_after_write: bool = True
    """True if an object is listed as soon as it is written. Required, except on OpenStack Swift and with
    spec.s3.listingConsistency Eventual."""
    delete_visible: bool = True
    """True if an object is gone as soon as it is deleted. Required."""
    conditional_put: bool
    """True if the object store can refuse to overwrite an object (If-None-Match), also when several clients write at
    once. Without it, the space of abandoned backups is not freed."""


class EncryptionStatus(ApiModel):
    """Encryption of the bank. IDs of keys are not secret."""

    encrypted: bool
    """True if new backups are encrypted."""
    key_ids: Annotated[list[Annotated[str, Field(max_length=16)]], Field(max_length=64)]
    """IDs of the encryption keys of the bank, as shown by `cinderbank bank key list`."""
    newest_data_key_id: Annotated[str, Field(max_length=32, pattern="^[0-9a-f]{32}$")] | None = None
    """ID of the data key that encrypts new backups, as found by the last validation. Older data keys are never used for
    new backups again, even if objects in the bucket are changed or deleted."""
    removed_key_ids: Annotated[list[Annotated[str, Field(max_length=16)]], Field(max_length=64)] = Field(
        default_factory=list
    )
    """For internal use. IDs of keys that were in the Secret when they were removed from the bank. They are never used
    again, whatever the bucket contains."""


class MaintenanceStatus(ApiModel):
    """Result of the last garbage collection."""

    last_run_time: Time | None = None
    """When the last garbage collection finished."""
    freed_objects: Count = 0
    """For internal use. Number of objects that the last garbage collection deleted."""
    freed_bytes: Count = 0
    """Size of these objects in bytes. The object store may free the space later."""
    refused_deletes: Count = 0
    """Number of objects that the object store refused to delete because of Object Lock or an access policy. The next
    garbage collection tries again."""
    complete: bool = True
    """False if unused data remains. The next garbage collection continues with it."""
    deferred_backups: Count | None = None
    """Number of deleted backups that still use space, because listings of the object store can be stale. Unset if there
    are none."""
    kept_volumes: Count = 0
    """Number of volumes that were skipped because metadata that may refer to their chunks is missing or unreadable. The
    next garbage collection tries again."""
    kept_message: Annotated[str, Field(max_length=1024)] | None = None
    """Why the first of these volumes was skipped, and the command that resolves the problem."""
    refused_reason: Annotated[str, Field(max_length=64)] | None = None
    """Why garbage collection failed and deleted nothing. Unset if it succeeded."""
    refused_message: Annotated[str, Field(max_length=1024)] | None = None
    """Human-readable explanation of the failure, and how to resolve it."""


class CopiesStatus(ApiModel):
    """State of the copies in the bank of spec.copyTo."""

    bank: ObjectName
    """Name of the BackupBank with the copies."""
    missing: Count | None = None
    """Number of backups of spec.site without a copy; unset until both banks have been compared."""
    oldest_missing_id: BackupULID | None = None
    """ID of the oldest backup without a copy; unset if every backup has one."""
    oldest_missing_time: Time | None = None
    """When that backup was started."""
    last_success_time: Time | None = None
    """When a copy was last completed."""
    last_deselected_time: Time | None = None
    """For internal use. When a ClusterBackupBank was last seen not to select the namespace. No copy expires for 7 days
    after that."""
    reason: Annotated[str, Field(max_length=64)] | None = None
    """Why the last copy failed or why no copy can be made; unset after a success."""
    message: Annotated[str, Field(max_length=1024)] | None = None
    """Human-readable explanation of the failure, and how to resolve it."""


MAX_DIVERGED_PVCS = 20


class DivergedPvc(ApiModel):
    """A PVC that has been backed up both here and elsewhere since a restore copied it."""

    name: Annotated[str, Field(max_length=253)]
    """Name of the PVC."""
    message: Annotated[str, Field(max_length=1024)]
    """The volume of each side, whether it has changed since the restore, and when it was last backed up."""


class DivergenceStatus(ApiModel):
    """The diverged PVCs of this namespace. See docs/reference/recovery.md."""

    count: Count
    """Number of diverged PVCs."""
    pvcs: Annotated[tuple[DivergedPvc, ...], Field(max_length=MAX_DIVERGED_PVCS)] = ()
    """Up to 20 of these PVCs, sorted by name."""


def summarize_divergence(found: DivergenceStatus, maximum: int) -> str:
    """Return a message with the state of each side for the first `maximum` PVCs."""
    parts = [f"the volumes of {format_count(found.count, 'PVC')} were backed up in two places"]
    parts += (f"PVC {each.name}: {each.message}" for each in found.pvcs[:maximum])
    return ". ".join(parts)


class BackupBankStatus(ApiModel):
    """The observed state of the bank. Only the operator writes it."""

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    conditions: Conditions | None = None
    """Ready is True if the bank can be used as spec.accessMode says. Copied is True if the bank of spec.copyTo has
    every backup. SiteShared is present only while another operator writes to the bank as spec.site. RolledBack is
    present for a week after the newest data key was found missing from the bucket."""
    bank_id: Annotated[str, Field(max_length=64)] | None = None
    """ID of the bank, which is stored in the bucket. If the ID in the bucket changes, the operator stops using the
    bank, so that two banks are never mixed."""
    selection: SelectionStatus | None = None
    """For internal use. Set while a ClusterBackupBank provides this bank and selects the namespace. Without it, nothing
    is deleted from such a bank."""
    visibility: VisibilityStatus | None = None
    """Set if a ClusterBackupBank provides this bank, and the name of the namespace has had another owner, whose backups
    are hidden until an administrator grants them. The counts and the catalog leave them out, and size is unset."""
    writer_id: Annotated[str, Field(max_length=64)] | None = None
    """ID that identifies this cluster in the bank. It is the UID of the namespace kube-system, or of this BackupBank if
    the operator may not read that namespace."""
    concurrent_writers: Annotated[tuple[Annotated[str, Field(max_length=64)], ...], Field(max_length=16)] | None = None
    """Other clusters that have written under the same site name while this BackupBank was writing. Each is listed for
    30 days after its last write, and may own backups for that long."""
    format_version: Count | None = None
    """For internal use. Version of the bank's format, for example 1."""
    patches: bool | None = None
    """True if new backups store only the changed blocks of a chunk; see spec.patches."""
    counts: CountsStatus | None = None
    """Statistics of the backups of all sites."""
    site_counts: CountsStatus | None = None
    """Statistics of the backups of spec.site."""
    size: SizeStatus | None = None
    """Size of the bank's current objects at the last successful garbage collection. Old object versions are not
    counted. After the first backup of a bank, it is unset until the next garbage collection."""
    capabilities: Capabilities | None = None
    """Tested features of the object store. The test runs at the first validation, after a change of the spec and after
    an error, unless accessMode is ReadOnly."""
    encryption: EncryptionStatus | None = None
    """Encryption state of the bank, and the IDs of its keys. Key IDs are not secret."""
    job_image: Annotated[str, Field(max_length=MAX_IMAGE_CHARACTERS)] | None = None
    """Container image of the operator's Jobs. `cinderbank files` runs it in the namespace to read a backup without the
    bank's credentials."""
    last_validation_time: Time | None = None
    """When the bank was last validated."""
    maintenance: MaintenanceStatus | None = None
    """Result of the last garbage collection."""
    next_check_time: Time | None = None
    """When the next BankCheck of spec.maintenance.check is created."""
    catalog: CatalogStatus | None = None
    """Result of the last sync of the bank's RecoveryPoints."""
    copies: CopiesStatus | None = None
    """State of the copies in the bank of spec.copyTo; unset without it."""
    divergence: DivergenceStatus | None = None
    """The PVCs of this namespace that have diverged between spec.site and another site or cluster, as of the last
    catalog sync. Unset if there are none. It affects no condition."""
    protection: NamespaceProtection | None = None
    """Which PVCs of this namespace are protected, and which volumes rollbacks have retained. Set only in the BackupBank
    that a ClusterBackupBank maintains, unless that is read-only or only receives copies."""
