"""The custom resource VolumeStandby: Cinder volumes at a recovery site that follow the backups of another site."""

from enum import StrEnum
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.volume_restore import Mappings, Name, SourceName
from cinderbank.model import (
    AGE_COLUMN,
    DEFAULTED,
    INITIAL_CONDITIONS,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    BackupULID,
    CloudCredentialsRef,
    CloudID,
    Column,
    Conditions,
    Count,
    Duration,
    ObjectName,
    ObjectRef,
    Resource,
    ShortText,
    SiteName,
    Tags,
    Time,
    condition_path,
    immutable_rule,
    rule,
    set_once_rule,
)
from cinderbank.restore.standby_state import StandbyMode

MAX_STANDBY_VOLUMES = 256
_IMMUTABLE_HINT = "create another VolumeStandby instead"
_Names = Annotated[tuple[SourceName, ...], Field(max_length=MAX_STANDBY_VOLUMES)]


class StandbySelector(ApiModel):
    """Selects backed-up volumes."""

    volumes: _Names = ()
    """Names or IDs of volumes at the original site."""
    pvcs: _Names = ()
    """PVCs at the original site, as NAMESPACE/NAME, or as NAME if the namespace has the same name as this one."""
    namespaces: Annotated[tuple[ObjectName, ...], Field(max_length=64)] = ()
    """Selects all PVCs of these namespaces at the original site."""
    exclude: _Names = ()
    """Volumes and PVCs to leave out, in the form of the fields volumes and pvcs."""
    tags: Annotated[Tags, Field(max_length=32)] = Field(default_factory=dict)
    """Only backups with all of these tags are used."""


class VolumeStandbySpec(ApiModel):
    """Which volumes to keep ready, and where."""

    rules = (
        set_once_rule("bankRef", _IMMUTABLE_HINT),
        immutable_rule("site", _IMMUTABLE_HINT, required=True),
        rule(
            "!has(oldSelf.cloudCredentialsRef) || has(self.cloudCredentialsRef)"
            " && has(self.cloudCredentialsRef.clusterBank) == has(oldSelf.cloudCredentialsRef.clusterBank)"
            " && (!has(self.cloudCredentialsRef.clusterBank) || self.cloudCredentialsRef == oldSelf.cloudCredentialsRef)",
            f"cloudCredentialsRef.clusterBank cannot be changed; {_IMMUTABLE_HINT}",
        ),
    )

    bank_ref: Annotated[ObjectRef, DEFAULTED]
    """The BackupBank to read from. It may be ReadOnly.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    site: SiteName
    """The site whose backups are followed."""
    cloud_credentials_ref: Annotated[CloudCredentialsRef, DEFAULTED]
    """Credentials for the OpenStack project that gets the standby volumes. The project cannot be changed.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    selector: StandbySelector = StandbySelector()
    """Selects the volumes that match any entry of volumes, pvcs or namespaces. If these are empty, all volumes of the
    site are selected. The limit is 256 volumes."""
    volume_type: Name | None = None
    """Volume type of new standby volumes. The default is chosen as for a VolumeRestore."""
    availability_zone: Name | None = None
    """Availability zone of new standby volumes. The default is chosen as for a VolumeRestore."""
    mappings: Mappings = Field(default_factory=Mappings)
    """Maps the names of the original site to those of this site. Use the same mappings in the restore."""
    delta: bool | None = None
    """If true, a new standby volume starts as a clone of a volume of the same lineage in this project. See
    docs/delta.md."""
    interval: Duration = "1m"
    """How often the bank is checked for new backups. Values below 5s count as 5s."""
    max_lag: Duration | None = None
    """Ready is False while the data of a volume is older than this, for example 2h. If unset, the lag does not affect
    Ready."""
    deletion_policy: Literal["Retain", "Delete"] = "Retain"
    """What happens to a standby volume when this object is deleted or no longer selects it. Retain keeps it, and a
    VolumeStandby with the same namespace and name can adopt it. Volumes that were handed over are never deleted."""
    accepted_volume_ids: _Names = Field(alias="acceptedVolumeIDs", default=())
    """IDs of volumes at the original site that the standby may follow although they are unrelated to the ones it holds,
    for example after a PVC was recreated. Their backups overwrite the standby's data."""


class StandbyBackup(ApiModel):
    """A backup of the source."""

    backup_id: BackupULID
    """ID of the backup."""
    snapshot_at: Time = Field(alias="snapshotTime")
    """Time of its snapshot."""
    run: ShortText = ""
    """The run that made it. The volumes of one run advance together."""


class StandbyContent(StandbyBackup):
    """A backup that was written to the volume."""

    content_hash: ShortText
    """For internal use. Identifies the data of the backup."""
    size_gib: Count
    """For internal use. Size of the volume after the write."""
    transport: Literal["Ceph", "Device"]
    """For internal use. The transport that wrote it."""
    updated_at: ShortText = ""
    """For internal use. Cinder's updated_at after the write. Empty if a foreign attachment cannot be ruled out."""
    stamp: ShortText = ""
    """For internal use. Digest of the versions of the volume's Ceph objects after the write."""
    restore: ShortText = ""
    """For internal use. The VolumeRestore of the update. Its status describes the backup if the bank is lost."""


class StandbyLease(ApiModel):
    """The exclusive right of one VolumeRestore to write the volume."""

    restore: ShortText
    """Name of the VolumeRestore."""
    uid: ShortText
    """UID of the VolumeRestore."""
    mode: StandbyMode
    """Its spec.standby."""
    backup_id: BackupULID
    """The backup that it writes."""
    stage: Literal["Writing", "Written", "Released"] = "Writing"
    """Writing, Written, or Released once the VolumeRestore may keep the volume."""
    release_by: Time | None = Field(alias="releaseTime", default=None)
    """When the volume is released to the application even if its snapshot still exists."""
    skips_verification: bool = False
    """True if a change of Cinder's updated_at does not stop the handover: the volume is a new clone of the snapshot, or
    the VolumeRestore has spec.allowUnverified."""


class StandbyHold(ApiModel):
    """Why the data of the volume must not be overwritten."""

    reason: ShortText
    """StandbyAheadOfBank or StandbySourceReplaced."""
    message: ShortText
    """Human-readable explanation."""
    new_volume_id: ShortText | None = None
    """The unrelated volume that the PVC has now. To follow it, add it to spec.acceptedVolumeIDs."""


class VolumeExtension(ApiModel):
    """An extension of a verified volume. It explains the next change of Cinder's updated_at."""

    size_gib: Count
    """The requested size."""
    seen_at: Time = Field(alias="lastSeenTime")
    """When the volume was last seen unchanged or extending."""


class LeaseRefusal(ApiModel):
    """Why a VolumeRestore does not get the volume."""

    uid: ShortText
    """UID of the VolumeRestore."""
    message: ShortText
    """Human-readable explanation."""


class StandbyFailure(ApiModel):
    """Why the volume is not created or updated."""

    reason: ShortText
    """Stable, machine-readable reason, for example QuotaTooSmall."""
    message: ShortText
    """What failed, and what to do about it."""
    retry_at: Time = Field(alias="nextTryTime")
    """When the operator tries again."""


class Handover(ApiModel):
    """A volume that a restore has taken."""

    restore: ShortText = ""
    """Name of the VolumeRestore."""
    volume_id: CloudID
    """ID of the volume. Once it is deleted, a new standby volume is created."""
    is_as_is: bool = Field(alias="asIs", default=False)
    """For internal use. True if it was taken without the bank. The other volumes of its run then stay at that run."""
    release_by: Time | None = Field(alias="releaseTime", default=None)
    """For internal use. Set while the volume's snapshot is being deleted. The VolumeRestore waits for that, at most
    until this time."""


class SourceProperties(ApiModel):
    """Properties of the backed-up volume."""

    volume_type: ShortText = ""
    """Volume type at the original site."""
    availability_zone: ShortText = ""
    """Availability zone at the original site."""
    bootable: bool = False
    """True if a server can boot from the volume."""
    tags: Annotated[dict[str, ShortText], Field(max_length=32)] = Field(default_factory=dict)
    """The tags of its backups that describe its PVC and its encryption."""


class VolumeState(StrEnum):
    FILLING = "Filling"
    CURRENT = "Current"
    UPDATING = "Updating"
    MODIFIED = "Modified"
    IN_USE = "InUse"
    FAILED = "Failed"
    HANDING_OVER = "HandingOver"
    USED_UP = "UsedUp"


class StandbyVolume(ApiModel):
    """The standby of one volume or PVC."""

    source: SourceName
    """NAMESPACE/NAME of the backed-up PVC, or the ID of a backed-up volume without a PVC."""
    source_volume_id: ShortText = ""
    """ID of the backed-up volume."""
    origin_id: ShortText | None = None
    """For internal use. ID of the first volume in its lineage. Rollbacks and restores keep it."""
    name: ShortText = ""
    """Name of the backed-up volume."""
    properties: SourceProperties = Field(alias="sourceProperties", default_factory=SourceProperties)
    """For internal use. What a failover without the bank uses if the VolumeRestore of the last update was deleted."""
    state: VolumeState = VolumeState.FILLING
    """State of the standby volume. Modified means that somebody else may have written to it."""
    message: ShortText = ""
    """Human-readable explanation of the state."""
    volume_id: CloudID | None = None
    """ID of the standby volume in Cinder. Do not attach it."""
    size_gib: Count = 0
    """Size of the standby volume."""
    volume_type: ShortText = ""
    """Volume type of the standby volume."""
    availability_zone: ShortText = ""
    """Availability zone of the standby volume."""
    requested_type: ShortText | None = None
    """For internal use. The volume type that was requested. Unset for the cloud's default."""
    requested_zone: ShortText | None = None
    """For internal use. The availability zone that was requested. Unset for the cloud's default."""
    delta_from: CloudID | None = None
    """ID of the volume that the standby volume was cloned from."""
    no_delta: ShortText | None = None
    """Why the standby volume started empty, although spec.delta is set."""
    no_delta_snapshot: ShortText | None = None
    """Why the old volume was cloned directly, although Ceph and Cinder are suited to a temporary snapshot."""
    may_be_flattened: bool | None = None
    """For internal use. True until a volume from a temporary snapshot has been compared after that was deleted."""
    recovery_point: StandbyContent | None = None
    """The backup that a failover without the bank gives. It changes when all volumes of a run have the new backup."""
    target: StandbyBackup | None = None
    """The backup of the newest complete run."""
    content: StandbyContent | None = None
    """For internal use. The backup that was last written to the volume. Unset if that write was interrupted."""
    snapshot_id: CloudID | None = None
    """For internal use. The snapshot that preserves the recovery point during an update."""
    busy_since: Time | None = Field(alias="busySinceTime", default=None)
    """For internal use. Since when Cinder has been creating or extending the volume, or creating or deleting a snapshot
    of it."""
    update: ShortText | None = None
    """Name of the VolumeRestore of the current update."""
    lease: StandbyLease | None = None
    """For internal use. The VolumeRestore that may write the volume."""
    handover: Handover | None = None
    """Set once a restore has taken the volume."""
    hold: StandbyHold | None = None
    """Set while the volume may have the only copy of its data. Neither an update nor a restore overwrites it."""
    extension: VolumeExtension | None = None
    """For internal use. Set while the operator extends the volume."""
    cloned_for: ShortText | None = None
    """For internal use. UID of the VolumeRestore for which the volume was created from the snapshot."""
    failure: StandbyFailure | None = None
    """Why the volume is not created or updated."""
    failures: Count = 0
    """For internal use. Number of consecutive failures."""
    refusal: LeaseRefusal | None = None
    """For internal use. The last VolumeRestore that was refused."""
    sequence: Count = 0
    """For internal use. Numbers the leases, updates and snapshots."""
    is_blank: bool = Field(alias="blank", default=False)
    """For internal use. True from the creation of the volume until it is filled."""
    has_snapshots: bool = Field(alias="supportsSnapshots", default=False)
    """For internal use. True once the storage backend has created a snapshot of the volume."""
    obsolete_volume_ids: Annotated[tuple[CloudID, ...], Field(max_length=64)] = Field(
        alias="obsoleteVolumeIDs", default=()
    )
    """For internal use. Former standby volumes that are being deleted."""


class VolumeStandbyStatus(ApiModel):
    """The state of the standby. Only the operator writes it."""

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    conditions: Conditions | None = None
    """Ready is True if every volume has a verified recovery point and follows the bank. Synced is True if every volume
    has the newest complete run. Reconciling is True while the operator works towards Ready. Stalled is True if manual
    action is needed. Accepted is False if the cloud credentials cannot be used."""
    project: ShortText | None = None
    """For internal use. ID, region and Keystone of the OpenStack project of the volumes."""
    volume_count: Count | None = None
    """Number of selected volumes."""
    ready_count: Count | None = None
    """Number of volumes with a verified recovery point."""
    oldest_snapshot_at: Time | None = Field(alias="oldestSnapshotTime", default=None)
    """Time of the oldest recovery point. Its age is the lag."""
    volumes: Annotated[tuple[StandbyVolume, ...], Field(max_length=MAX_STANDBY_VOLUMES)] = ()
    """The standby of each selected volume or PVC."""


VOLUME_STANDBY = Resource(
    kind="VolumeStandby",
    plural="volumestandbys",
    short_name="vsb",
    description="VolumeStandby keeps Cinder volumes at a recovery site up to date with the backups of another site."
    " A VolumeRestore takes such a volume instead of transferring all data.",
    spec=VolumeStandbySpec,
    status=VolumeStandbyStatus,
    status_default={"conditions": INITIAL_CONDITIONS},
    watched=False,
    columns=(
        Column("Site", ".spec.site", "Site whose backups are followed"),
        Column("Volumes", ".status.volumeCount", "Number of selected volumes", type="integer"),
        Column("Lag", ".status.oldestSnapshotTime", "Age of the oldest recovery point", type="date"),
        Column("Ready", condition_path("Ready"), "True if every volume is ready for a failover"),
        REASON_COLUMN,
        AGE_COLUMN,
        Column("Bank", ".spec.bankRef.name", "The BackupBank", wide=True),
        MESSAGE_COLUMN,
    ),
)
