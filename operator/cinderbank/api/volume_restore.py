"""The custom resource VolumeRestore: one new Cinder volume from one backup."""

from collections import abc
from dataclasses import replace
from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, Field, PlainSerializer, WithJsonSchema, model_validator

from cinderbank import facts
from cinderbank.api.run_status import INITIAL_STATUS, AccessModes, Metadata, RunStatus, StorageClassName
from cinderbank.api.volume_backup import CancelSwitch, RetryLimit, ShortName, TimeoutsSpec
from cinderbank.errors import InvalidSpec
from cinderbank.facts import MAX_LOST_RANGES, BackupId, BackupSelector, NamedBackup
from cinderbank.model import (
    AGE_COLUMN,
    DEFAULTED,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    BackupULID,
    CloudCredentialsRef,
    CloudID,
    Column,
    Count,
    FieldRule,
    ObjectName,
    ObjectRef,
    Resource,
    ShortText,
    SiteName,
    Tags,
    Text,
    Time,
    TruncateTo,
    VolumeUUID,
    condition_path,
    exactly_one_rule,
    immutable_rule,
    one_way_rule,
    rule,
    set_once_rule,
    type_adapter,
)
from cinderbank.restore.placement import PlacementRequest
from cinderbank.restore.pvc_state import (
    MAX_CAUSE_CHARACTERS,
    MAX_SET_MEMBERS,
    PvcMode,
    RollbackDecision,
    RollbackStage,
    UndoSource,
)
from cinderbank.restore.standby_state import StandbyMode, StandbyStage
from cinderbank.restore.steps import OnDelete, PvcRequest, RestoreRequest, RestoreState
from cinderbank.runs import state
from cinderbank.runs.pvc.interface import (
    MAX_FIELDS_CHARACTERS,
    MAX_VOLUME_GIB,
    FileSystem,
    ReclaimPolicy,
    VolumeMode,
    is_object_name,
)

CinderText = Annotated[str, Field(max_length=255)]
"""Cinder's limit for names, descriptions and metadata values."""
Name = Annotated[str, Field(min_length=1, max_length=255)]
SourceName = Annotated[str, Field(min_length=1, max_length=320)]


class WarningEntry(ApiModel):
    """A warning. It does not stop the restore."""

    reason: ShortText
    """Stable, machine-readable reason, for example VolumeTypeSubstituted."""
    message: Text
    """What the warning is about, and what to do."""


Warnings = Annotated[tuple[WarningEntry, ...], Field(max_length=16)]


class RestoreSelector(ApiModel):
    """Criteria for the backup. All that are set must match. The newest matching backup is restored."""

    rules = (
        rule(
            "has(self.volumeID) || has(self.volumeName) || has(self.backupName)"
            " || (has(self.tags) && self.tags.size() > 0)",
            "set at least one of volumeID, volumeName, backupName and tags",
        ),
        rule("!has(self.volumeID) || !has(self.volumeName)", "set volumeID or volumeName, not both"),
    )

    volume_id: VolumeUUID | None = None
    """ID of the volume at the site that wrote the backup."""
    volume_name: Name | None = None
    """Name that the volume had in its newest backup at or before asOf. The name is followed across restores; see
    docs/restore.md."""
    backup_name: Name | None = None
    """spec.backupName of the VolumeBackup."""
    site: SiteName | None = None
    """Site that wrote the backup. Defaults to any site."""
    tags: Annotated[Tags, Field(max_length=32)] = Field(default_factory=dict)
    """Tags that the backup must have. It may have others. The tags cinderbank.io/pvc-namespace and
    cinderbank.io/pvc-name together find every backup of that PVC, also across restores."""
    as_of: Time | None = None
    """Selects the newest backup whose snapshot was taken at or before this time, for example 2026-11-22T12:00:00Z.
    Defaults to the current time."""
    require_verified: bool = False
    """If true, a backup is selected only after a check that its index is valid and all its chunks exist. By default,
    only backups that are already known to be damaged are excluded."""


class EmptyIfNone(ApiModel):
    """Gives the PVC an empty volume if it is proven that the bank has no backup of it, from any site or time."""

    bank_id: Annotated[str, Field(min_length=1, max_length=64)]
    """The expected status.bankID of the BackupBank. It prevents a wrong bucket or prefix, which has no backups either,
    from resulting in an empty volume."""


class BankSource(ApiModel):
    """A backup in a bank, from any site."""

    rules = (
        exactly_one_rule("backupID", "selector"),
        rule(
            "!has(self.site) || has(self.backupID)",
            "site can only be set with backupID; with a selector set selector.site",
        ),
        rule("!has(self.emptyIfNone) || has(self.selector)", "emptyIfNone needs a selector"),
    )

    bank_ref: Annotated[ObjectRef, DEFAULTED]
    """The BackupBank to read from. It may be ReadOnly.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    backup_id: BackupULID | None = None
    """ID of the backup."""
    site: SiteName | None = None
    """Site that wrote the backup. Needed only if several sites have a backup with this ID."""
    selector: RestoreSelector | None = None
    """Selects the newest backup that matches all of these criteria, as an alternative to backupID. status.resolved
    shows the result."""
    warnings: Warnings | None = None
    """Warnings of the restore plan that chose backupID. `cinderbank restore` sets them, and the operator copies them to
    status.resolved. They have no other effect."""
    empty_if_none: EmptyIfNone | None = None
    """Creates an empty volume if the bank has no backup of the target PVC from any site or time. It requires an
    existing PVC and the mode Reserve. If unset, the restore fails when no backup matches."""

    def to_domain(self) -> NamedBackup:
        return NamedBackup(BackupId(self.backup_id or ""), self.bank_ref.name, self.site)


class RestoreSource(ApiModel):
    """The backup to restore. Exactly one field must be set."""

    rules = (exactly_one_rule("backupRef", "bank", "recoveryPointRef", "undoRef"),)

    backup_ref: ObjectRef | None = None
    """A VolumeBackup in this namespace. The backup is read from the bank in its bankRef."""
    bank: BankSource | None = None
    """A backup in a bank, by its ID or by criteria. It needs no VolumeBackup."""
    recovery_point_ref: ObjectRef | None = None
    """A RecoveryPoint in this namespace. The catalog of a BackupBank creates them."""
    undo_ref: ObjectRef | None = None
    """Undoes a rollback. It names a Completed VolumeRestore in this namespace that replaced the volume of the target
    PVC. The PVC gets its retained volume back, and no backup is read. It requires the mode Replace."""


PlacementReasonName = Literal["Requested", "Mapped", "SameName", "Default", "Claim"]


class RunBackupStatus(ApiModel):
    """A usable backup, and the state of its run in the bank."""

    site: SiteName
    """Site that wrote the backup."""
    backup_id: BackupULID
    """ID of the backup."""
    volume_id: ShortText
    """ID of the backed-up volume."""
    snapshot_at: Time = Field(alias="snapshotTime")
    """Time of the snapshot."""
    run: ShortText
    """POLICY/TIME, set/NAME, set/NAME#LEADER or batch/ID, or the ID of a backup that was made alone."""
    original_run: ShortText
    """The run whose failed backups this one repeats, or else the same as run."""
    policy: ShortText = ""
    """NAMESPACE/NAME of the policy that made the backup."""
    group: ShortText = ""
    """The consistency group of the backup, if it has one."""
    number: Count = 0
    """Sequence number of the run in its policy, or 0."""
    is_complete: bool = Field(alias="complete", default=False)
    """True if the run was checked, and the bank has a usable backup of each of its volumes. The check stops at the
    newest complete run."""
    members: Annotated[tuple[ShortText, ...], Field(max_length=facts.MAX_LISTED_MEMBERS)] = ()
    """IDs of the volumes of the consistency group, if the run is complete."""
    missing: ShortText = ""
    """The volumes that the run lacks, if it was checked."""
    is_restored: bool = Field(alias="restored", default=False)
    """True if a restore created the backed-up volume."""
    meets_objective: bool | None = None
    """Whether the backup is known to meet the objective of its ClusterBackupBank now, or at asOf. Unset in other
    banks."""


class ResolvedStatus(ApiModel):
    """The backup that spec.source names. It is determined once."""

    backup_id: BackupULID
    """For internal use. ID of the backup."""
    bank_name: ObjectName = Field(alias="bank")
    """The BackupBank that the backup is read from."""
    site: SiteName
    """For internal use. Site that wrote the backup."""
    snapshot_at: Time = Field(alias="snapshotTime")
    """For internal use. Time of the snapshot."""
    reason: ShortText
    """How the backup was chosen: NewestThatFits if a selector was used, and otherwise Named."""
    message: Text = ""
    """Human-readable description of the search."""
    warnings: Warnings = ()
    """Warnings about newer backups that were skipped, and about other volumes that you may have meant."""
    history: Annotated[tuple[RunBackupStatus, ...], Field(max_length=facts.MAX_HISTORY)] | None = None
    """For internal use. The selected backup and those before it, from which a restore of several volumes chooses one
    run. Set only for a selector, in a dry run or with the mode Reserve."""


class PlacementStatus(ApiModel):
    """Volume type and availability zone of the new volume. The cloud chooses what is unset."""

    volume_type: ShortText | None = None
    """Requested volume type."""
    volume_type_why: PlacementReasonName
    """Why this volume type was chosen. The value is Requested (set in spec.target), Mapped (by spec.mappings), SameName
    (as for the backed-up volume), `Claim` (required by the PVC) or Default (chosen by the cloud)."""
    availability_zone: ShortText | None = None
    """Requested availability zone."""
    availability_zone_why: PlacementReasonName
    """Why this availability zone was chosen. The values mean the same as in volumeTypeWhy."""
    warnings: Warnings = ()
    """Set if type or zone differ from those of the backed-up volume."""


class QuotaStatus(ApiModel):
    """Quota that the project has left. Unset values are unlimited or unknown."""

    volumes: Count | None = None
    """Number of volumes that the project can still create."""
    gib: Count | None = Field(alias="volumeGiB", default=None)
    """Remaining volume capacity in GiB."""


class ChunkCheckStatus(ApiModel):
    """Whether the data of the backup exists in the bank. The data itself is not read."""

    total: Count
    """Number of chunks of the volume."""
    looked: Count
    """How many chunks were checked."""
    missing: Count
    """How many of the checked chunks do not exist, or are known to be damaged."""
    problem: Text = ""
    """Why the check stopped early."""


class PlanStatus(ApiModel):
    """What a restore would do. status.backupID, status.transport and status.placement have the rest."""

    size_gib: Count
    """Size of the new volume in GiB."""
    bytes_to_move: Count
    """Bytes to transfer from the bank. This is only the used data, or the whole volume with the transport Raw.
    For a delta restore it is the upper limit, because only the comparison shows what differs."""
    quota_left: QuotaStatus | None = None
    """Quota that the project has left. Unset if the cloud does not report it."""
    chunks: ChunkCheckStatus
    """Result of checking that the chunks of the backup exist. Their data is not read."""
    warnings: Warnings = ()
    """What would make the restore fail or change its result."""
    run: Annotated[str, Field(max_length=128)] | None = None
    """For internal use. The run that made the backup: POLICY/TIME, set/NAME or batch/ID. Unset if the backup was made
    alone."""


def _parse_byte_range(value: object) -> object:
    if isinstance(value, dict):
        return value.get("firstByte"), value.get("lastByte")
    return value.split("-") if isinstance(value, str) else value


_RANGE_SCHEMA = {"type": "string", "pattern": "^[0-9]{1,19}-[0-9]{1,19}$", "maxLength": 39}
ByteRange = Annotated[
    tuple[Count, Count],
    BeforeValidator(_parse_byte_range),
    PlainSerializer(lambda found: f"{found[0]}-{found[1]}", return_type=str, when_used="json"),
    WithJsonSchema(_RANGE_SCHEMA),
]
"""First and last byte."""
StoredByteRange = Annotated[ByteRange, WithJsonSchema({**_RANGE_SCHEMA, "x-kubernetes-preserve-unknown-fields": True})]
"""Version 0.1.0 stored a range as an object, which the API server would return empty without this extension."""


class RangesStatus(ApiModel):
    """Ranges of the volume."""

    count: Annotated[int, Field(ge=1)]
    """Number of ranges."""
    lost_bytes: Count = Field(alias="bytes")
    """Total size of the ranges in bytes."""
    ranges: Annotated[tuple[ByteRange, ...], Field(max_length=MAX_LOST_RANGES)]
    """The first and last byte of the first 100 ranges, for example 4194304-8388607."""


class LostRangesStatus(ApiModel):
    """Ranges of the volume."""

    count: Annotated[int, Field(ge=1)]
    """Number of ranges."""
    lost_bytes: Count | None = Field(alias="bytes", default=None)
    """Total size of the ranges in bytes."""
    earlier_bytes: Count | None = Field(alias="lostBytes", default=None)
    """For internal use. Written only by version 0.6.0 and earlier. Use bytes."""
    ranges: Annotated[tuple[StoredByteRange, ...], Field(max_length=MAX_LOST_RANGES)]
    """The first and last byte of the first 100 ranges, for example 4194304-8388607."""

    @model_validator(mode="after")
    def _require_size(self) -> Self:
        if self.lost_bytes is None:
            if self.earlier_bytes is None:
                raise ValueError("bytes is missing")
            vars(self)["lost_bytes"] = self.earlier_bytes  # version 0.1.0 stored only this
        return self


class ByteBounds(ApiModel):
    """A range of the volume."""

    first_byte: Count
    """Offset of the first byte, counted from 0."""
    last_byte: Count
    """Offset of the last byte."""


class Difference(ApiModel):
    """Where the scratch volume differs from the backup."""

    count: Annotated[int, Field(ge=1)]
    """Number of ranges."""
    different_bytes: Count
    """Total size of the ranges in bytes."""
    ranges: Annotated[tuple[ByteBounds, ...], Field(max_length=MAX_LOST_RANGES)]
    """The first 100 ranges."""


class DrillStatus(ApiModel):
    """How a drill has read its scratch volume back through Glance."""

    transport: Literal["Raw", "Qcow2", "Vdi"]
    """Format of the image."""
    transport_reason: Annotated[str, TruncateTo(128)] | None = None
    """Why this format was chosen, if it is the same as status.transport."""
    compared: bool = False
    """True if the whole volume was compared."""
    different: Difference | None = None
    """The ranges in which the volume differs from the backup."""


def has_ranges_as_objects(raw: abc.Mapping[str, Any]) -> bool:
    """Return True if status.lost.ranges has the objects of version 0.1.0, which make the API server refuse an apply."""
    lost = (raw.get("status") or {}).get("lost") or {}
    return any(isinstance(each, abc.Mapping) for each in lost.get("ranges") or ())


class RollbackStatus(ApiModel):
    """Progress of binding the PVC to the new volume."""

    stage: RollbackStage
    """Current stage. Reserved means that the new volume is fully restored and waits for the PVC. The other stages occur
    only with the mode Replace. Committed means that all volumes of the set are restored and the checks have passed.
    Closed means that no new Pod can use the old PVC. Stopped means that no Pod uses it."""
    at: Time = Field(alias="time")
    """For internal use. When this stage began."""
    old_volume: Annotated[str, Field(max_length=253)] = ""
    """The previous PersistentVolume of the PVC. It is kept with the reclaim policy Retain."""
    old_volume_id: Annotated[str, Field(max_length=64)] = ""
    """Cinder ID of the previous volume."""
    pvc_uid: Annotated[str, Field(max_length=64)] = Field(alias="claimUID", default="")
    """For internal use. UID of the old PVC."""
    pvc_fields: Annotated[str, Field(max_length=MAX_FIELDS_CHARACTERS)] = Field(alias="claimFields", default="")
    """For internal use. Owners, size and data source of the old PVC, as JSON. The new PVC gets them."""
    stateful_set: Annotated[str, Field(max_length=253)] = ""
    """For internal use. The StatefulSet whose Pod used the old PVC. It is cleared once the StatefulSet has been
    notified that the new PVC is bound."""
    restarts_pods: bool = False
    """For internal use. True if a Pod used the old PVC, and its controller is expected to create it again."""
    decision: RollbackDecision | None = None
    """Whether the rollback is kept or reverted. Bound means that the PVC has the new volume and waits
    for the rest of its set. Confirmed means that the set keeps its new volumes and cannot be canceled. In Withdrawing
    and Withdrawn, the operator makes sure that no Pod has started on a new volume. Reverting means that no Pod has, and
    the PVC gets its old volume back."""
    cause: Annotated[str, Field(max_length=MAX_CAUSE_CHARACTERS)] = ""
    """Why the operator began to revert the rollback."""
    changed_at: Time | None = Field(alias="lastProgressTime", default=None)
    """For internal use. When the replacement of the volume last made progress."""
    capacity_gib: Count | None = Field(alias="capacityGiB", default=None)
    """For internal use. With the mode Reserve, the largest PVC that can bind to the reserved volume. It is 0 while that
    is extended."""


class StandbyResult(ApiModel):
    """The result of the job."""

    compared_all: bool
    """True if every chunk of the volume was compared with the backup."""
    foreign_bytes: Count = 0
    """Size of the chunks that matched neither the old backup nor the new one, and were repaired."""
    stamp: ShortText = ""
    """For internal use. Digest of the versions of the volume's Ceph objects."""


class StandbyUseStatus(ApiModel):
    """The use of a standby volume."""

    name: ObjectName
    """Name of the VolumeStandby."""
    source: SourceName
    """The entry in its status.volumes."""
    stage: StandbyStage = StandbyStage.WAITING
    """For internal use. Waiting for the volume, Leased while it is written, Written, and then Taken. Returned means
    that the restore has left the volume to the standby."""
    tags: Metadata | None = None
    """For internal use. Tags of the backup. An update keeps them for a failover without the bank."""
    backup_name: ShortText = ""
    """For internal use. Name of the backup, which an update keeps for the same purpose."""
    lease: Count = 0
    """For internal use. Number of the lease."""
    updated_at: ShortText = ""
    """For internal use. Cinder's updated_at of the volume when it was last read."""
    attachment_id: ShortText = ""
    """For internal use. The attachment of the job."""
    has_started: bool = Field(alias="started", default=False)
    """For internal use. True once a job may have written to the volume."""
    has_base: bool = False
    """For internal use. True if Cinder's record proves that the volume still had the previous backup when the job
    started."""
    is_untouched: bool = Field(alias="untouched", default=False)
    """For internal use. True if Cinder's record shows no foreign attachment since the last job started."""
    result: StandbyResult | None = None
    """For internal use. The result of the job. Unset if none was needed."""


class VolumeRestoreStatus(RunStatus):
    """The state of the restore. Only the operator writes it."""

    state_class = RestoreState

    created_volume_id: CloudID | None = Field(alias="volumeID", default=None)
    """ID of the new volume in Cinder. Use the volume only once the phase is Completed."""
    image_proven: CloudID | None = None
    """For internal use. ID of the temporary image that was verified to contain the backup's data."""
    required_encryption: ShortText | None = None
    """For internal use. How the new volume must be encrypted, if the backup has the plaintext of an encrypted
    volume."""
    lost: LostRangesStatus | None = None
    """Ranges that are missing from the bank and were replaced by zeros. Set only with spec.salvage."""
    resolved: ResolvedStatus | None = None
    """The backup that spec.source names."""
    placement: PlacementStatus | None = None
    """Volume type and availability zone of the new volume, and why they were chosen."""
    plan: PlanStatus | None = None
    """What the restore would do. Set only with spec.dryRun."""
    different: RangesStatus | None = None
    """Where the scratch volume of a drill differs from the backup, in whole chunks."""
    rollback: RollbackStatus | None = Field(alias="swap", default=None)
    """Progress of binding the PVC to the new volume. Set only with the modes Reserve and Replace."""
    target_gib: Count | None = Field(alias="sizeGiB", default=None)
    """For internal use. Size of the new volume in GiB, if its PVC requires more than spec.target.sizeGiB or the size of
    the backup."""
    is_empty: bool | None = Field(alias="empty", default=None)
    """True if the PVC gets an empty volume, because emptyIfNone is set and the bank has no backup of it."""
    standby: StandbyUseStatus | None = None
    """The VolumeStandby whose volume the restore uses, or would use without spec.dryRun."""
    delta_from: CloudID | None = None
    """ID of the volume that a delta restore clones. Unset for a full restore, also after a fallback to one."""
    delta_uses_snapshot: bool | None = None
    """For internal use. True if the clone is made from a temporary snapshot of that volume. The snapshot may outlast
    the phase Completed; the condition CleanedUp shows when it is deleted."""
    drill: DrillStatus | None = None
    """For internal use. Written only by version 0.6.0 and earlier. Use status.transport, status.different and the
    condition Verified."""

    @model_validator(mode="after")
    def _migrate_drill_difference(self) -> Self:
        """Version 0.1.0 stored the difference only in status.drill."""
        if self.different is None and self.drill is not None and (found := self.drill.different) is not None:
            ranges = tuple((each.first_byte, each.last_byte) for each in found.ranges)
            vars(self)["different"] = RangesStatus(count=found.count, bytes=found.different_bytes, ranges=ranges)
        return self


class RestoreSet(ApiModel):
    """VolumeRestores that replace their volumes in one restart, once all are restored. If one fails, all do."""

    name: ShortName
    """Name of the set. Use a new name each time."""
    size: Annotated[int, Field(ge=1, le=MAX_SET_MEMBERS)]
    """Number of VolumeRestores in the set."""


_IS_REPLACE_MODE = "(has(self.mode) && self.mode == 'Replace')"


class PvcTarget(ApiModel):
    """The PersistentVolumeClaim that gets the new volume. Unset fields default to those of the backed-up PVC."""

    rules = (
        rule(
            f"{_IS_REPLACE_MODE} == has(self.oldVolume)",
            "the mode Replace needs oldVolume, and other modes forbid it; see the VOLUME column of `kubectl get pvc`",
        ),
        rule(f"{_IS_REPLACE_MODE} || !has(self.set)", "set needs the mode Replace"),
    )

    name: ObjectName
    """Name of the PersistentVolumeClaim in this namespace. It is created if it does not exist. An existing PVC is used
    if it is not bound yet and its fields match."""
    storage_class: StorageClassName | None = Field(alias="storageClassName", default=None)
    """StorageClass of the PVC and its PersistentVolume, or an empty string for none. The class is not used to provision
    the volume. Defaults to the class of the existing PVC, then to that of the backed-up PVC, then to none."""
    access_modes: AccessModes = ()
    """Access modes of the PVC. Defaults to those of the existing PVC, then to those of the backed-up PVC, then to
    ReadWriteOnce."""
    volume_mode: VolumeMode | None = None
    """Volume mode of the PVC. Defaults to that of the existing PVC, then to that of the backed-up PVC, then to
    Filesystem. A backup without a file system may require this field."""
    fs_type: FileSystem | None = None
    """File system type with which the CSI driver mounts the volume, for example xfs. Defaults to that of the backed-up
    PVC, then to the driver's default. If the driver does not recognize the content of the volume, it formats the volume
    at the first mount, so set volumeMode to Block for raw data."""
    reclaim_policy: ReclaimPolicy = ReclaimPolicy.RETAIN
    """What happens to the Cinder volume when the PVC is deleted: Retain keeps it, Delete deletes it. Inherit takes the
    policy of the replaced volume, the backup or the StorageClass; see docs/reference/pvcs.md."""
    mode: PvcMode | None = None
    """How the PVC gets the volume. Create (the default) creates the PVC. Reserve reserves the volume for a PVC with
    this name, and waits until one is bound to it. Replace performs an in-place restore (rollback), which restarts the
    Pods and retains the old volume. See docs/rollback.md."""
    old_volume: Annotated[str, Field(max_length=253)] | None = None
    """The current PersistentVolume of the PVC, or an empty string if it has none. The mode Replace requires it. The
    restore fails if the PVC has a different volume, so applying the same manifest again replaces nothing."""
    set: RestoreSet | None = None
    """Groups VolumeRestores with the mode Replace. Their PVCs switch to the new volumes in a single restart, after all
    volumes are restored. If one restore fails, all of them fail."""

    def to_request(self, mappings: Mappings) -> PvcRequest:
        """Convert to the PVC request that the rules use. Raise InvalidSpec for a wrong oldVolume or mapping."""
        if (self.mode is PvcMode.REPLACE) != (self.old_volume is not None):
            raise InvalidSpec(
                "spec.target.persistentVolumeClaim: the mode Replace needs oldVolume, and other modes forbid it"
            )
        if invalid := [each for each in (mappings.storage_class or {}).values() if not is_object_name(each)]:
            raise InvalidSpec(f"spec.mappings.storageClass: {invalid[0]!r} is not the name of a StorageClass")
        values = {**self.model_dump(exclude_none=True), "storage_classes": mappings.storage_class or {}}
        found: PvcRequest = type_adapter(PvcRequest).validate_python(values)
        return found


class RestoreTarget(ApiModel):
    """Properties of the new volume. Unset fields default to those of the backed-up volume."""

    name: Name | None = None
    """Name of the new volume. Defaults to the backed-up volume's name."""
    description: CinderText | None = None
    """Description of the new volume."""
    volume_type: Name | None = None
    """Volume type at this site, for example ssd. Defaults to the type from spec.mappings, then to the type with the
    original name, then to the cloud's default type."""
    availability_zone: Name | None = None
    """Availability zone at this site, for example nova. The default is chosen in the same way as for volumeType."""
    size_gib: Annotated[int, Field(ge=1, le=1 << 24)] | None = None
    """Size of the new volume in GiB. It must not be smaller than the backed-up volume, whose size is the default."""
    metadata: Annotated[
        dict[str, CinderText],
        Field(max_length=64),
        FieldRule(
            "self.all(key, key.size() >= 1 && key.size() <= 255)", "a metadata key must have 1 to 255 characters"
        ),
    ] = Field(default_factory=dict)
    """Additional metadata for the new volume, for example app: db."""
    bootable: bool | None = None
    """True if a server can boot from the volume. Defaults to the value of the backed-up volume."""
    persistent_volume_claim: PvcTarget | None = None
    """A PersistentVolumeClaim (PVC) in this namespace that gets the new volume, through a PersistentVolume of the
    Cinder CSI driver. See docs/restore-pvc.md."""


NameMapping = Annotated[
    dict[str, Name],
    Field(max_length=64),
    FieldRule("self.all(key, key.size() >= 1 && key.size() <= 255)", "a name must have 1 to 255 characters"),
]


class Mappings(ApiModel):
    """Volume types and availability zones of the site that wrote the backup, with their names at this site."""

    volume_type: NameMapping = Field(default_factory=dict)
    """Maps original volume types to those of this site, for example ssd: nvme."""
    availability_zone: NameMapping = Field(default_factory=dict)
    """Maps original availability zones to those of this site, for example az1: nova."""
    storage_class: NameMapping | None = None
    """Maps original StorageClasses to those of this cluster, for example fast: premium."""


_IMMUTABLE_HINT = "create a new VolumeRestore instead"
_HAS_MODE = "has(self.target) && has(self.target.persistentVolumeClaim) && has(self.target.persistentVolumeClaim.mode)"

DRILL_RULES = (
    rule(
        "!has(self.drill) || !self.drill || !(has(self.dryRun) && self.dryRun"
        " || has(self.salvage) && self.salvage || has(self.onDelete) && self.onDelete == 'Delete')",
        "drill cannot be combined with dryRun, salvage or onDelete: Delete; its volume is always deleted",
    ),
    rule(
        "!has(self.drill) || !self.drill || !has(self.target)"
        " || !(has(self.target.name) || has(self.target.description) || has(self.target.sizeGiB)"
        " || has(self.target.bootable) || has(self.target.persistentVolumeClaim)"
        " || has(self.target.metadata) && self.target.metadata.size() > 0)",
        "with drill, only volumeType and availabilityZone of spec.target can be set",
    ),
)


class VolumeRestoreSpec(ApiModel):
    """What to restore, and its new properties. Only onDelete, extendToGiB and cancel can be changed later."""

    rules = (
        rule(  # nothing is done with a source until it has its bankRef
            "self.source == oldSelf.source || has(oldSelf.source.bank) && !has(oldSelf.source.bank.bankRef)",
            f"source cannot be changed; {_IMMUTABLE_HINT}",
            field="source",
        ),
        set_once_rule("cloudCredentialsRef", _IMMUTABLE_HINT),
        *(immutable_rule(each, _IMMUTABLE_HINT) for each in ("target", "mappings", "dryRun", "drill")),
        *DRILL_RULES,
        rule(
            f"!has(self.source.undoRef) || ({_HAS_MODE} && self.target.persistentVolumeClaim.mode == 'Replace')",
            "source.undoRef needs target.persistentVolumeClaim with the mode Replace",
        ),
        rule(
            "!has(self.source.bank) || !has(self.source.bank.emptyIfNone)"
            f" || ({_HAS_MODE} && self.target.persistentVolumeClaim.mode == 'Reserve')",
            "source.bank.emptyIfNone needs target.persistentVolumeClaim with the mode Reserve",
        ),
        rule(
            f"!has(self.extendToGiB) || ({_HAS_MODE} && self.target.persistentVolumeClaim.mode == 'Reserve')",
            "extendToGiB needs target.persistentVolumeClaim with the mode Reserve",
        ),
        *(
            immutable_rule(each, _IMMUTABLE_HINT)
            for each in ("timeouts", "retryLimit", "transport", "salvage", "standby", "delta", "deltaFrom")
        ),
        rule(
            "!has(self.standby) || self.standby in ['Auto', 'Never'] || !(has(self.drill) && self.drill"
            " || has(self.salvage) && self.salvage)",
            "drill and salvage never use a standby volume; remove standby",
        ),
        one_way_rule("cancel", "cancel cannot be set back to false; " + _IMMUTABLE_HINT),
    )

    source: RestoreSource
    """The backup to restore."""
    cloud_credentials_ref: Annotated[CloudCredentialsRef, DEFAULTED]
    """Credentials for the OpenStack project that gets the new volume.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    target: RestoreTarget = Field(default_factory=RestoreTarget)
    """Properties of the new volume. Unset fields default to those of the backed-up volume."""
    mappings: Mappings = Field(default_factory=Mappings)
    """Maps the names of the original site to those of this site. spec.target takes precedence."""
    dry_run: bool = False
    """If true, the operator runs all checks and writes status.plan, but creates nothing. The object ends as Completed
    with the reason DryRun, or as Failed with the reason that the real restore would fail with."""
    drill: bool = False
    """If true, the restore is a drill (restore test). The condition Verified shows the result. In spec.target, only
    volumeType and availabilityZone may be set. See docs/verification.md."""
    on_delete: OnDelete = OnDelete.DETACH
    """What happens to the restored volume when this object is deleted: Detach keeps it, Delete deletes it. Can be
    changed at any time."""
    transport: Literal["Auto", "Ceph", "Device", "Glance", "Raw", "Qcow2"] = "Auto"
    """How the volume is written. Auto uses the first of Ceph, Device and Glance that is possible. Raw and Qcow2 use
    Glance with that image format. A backup whose content looks like a disk image (other than LUKS) requires Ceph,
    Device, or Qcow2 with a storage backend such as Ceph. See docs/transport.md."""
    salvage: bool = False
    """If true, a damaged backup is restored as far as possible. Missing data is replaced by zeros and listed in
    status.lost. By default the restore of a damaged backup fails, and no volume is created."""
    standby: StandbyMode | None = None
    """Whether the restore takes the volume of a VolumeStandby. Auto (the default) takes one that fits, and applies what
    is missing. Never leaves the standby alone, for a practice restore. AsIs takes the standby's recovery point without
    reading the bank. Update is set only by a VolumeStandby. See docs/standby.md."""
    allow_unverified: bool | None = None
    """With standby AsIs, also takes a volume whose record in Cinder has changed since its last update. Somebody may
    have written to such a volume."""
    delta: bool | None = None
    """If true, the new volume starts as a clone of a local volume, and only the chunks that differ are downloaded. See
    docs/delta.md."""
    delta_from: Name | None = None
    """Name or ID of the volume to clone. It implies delta, unless that is false. docs/delta.md says which one is cloned
    by default."""
    extend_to_gib: Annotated[int, Field(ge=1, le=MAX_VOLUME_GIB)] | None = Field(alias="extendToGiB", default=None)
    """With the mode Reserve, extends the reserved volume to this size, for a PVC that was enlarged after its backup. It
    can be changed until the PVC is bound, and never shrinks the volume. `cinderbank extend` sets it."""
    cancel: CancelSwitch = False
    timeouts: TimeoutsSpec = TimeoutsSpec()
    """Timeouts of the individual steps, for example 90s, 15m or 1h30m."""
    retry_limit: RetryLimit = 3

    def to_request(self, backup_id: BackupId, bank_name: str) -> RestoreRequest:
        """Convert to the request that the rules use, or raise InvalidSpec. `backup_id` is empty for a selector."""
        target, bank = self.target, self.source.bank
        pvc = self.target.persistent_volume_claim
        selector = None if bank is None or bank.selector is None else bank.selector.to(BackupSelector)
        if selector and (self.dry_run or (pvc and pvc.mode is PvcMode.RESERVE)):
            selector = replace(selector, with_history=True)
        return RestoreRequest(
            backup_id=backup_id,
            volume_name=target.name or "",
            description=target.description,
            wanted=PlacementRequest(
                target.volume_type, target.availability_zone, self.mappings.volume_type, self.mappings.availability_zone
            ),
            size_gib=target.size_gib,
            metadata=target.metadata,
            bootable=target.bootable,
            transport=state.Transport(self.transport),
            bank_name=bank_name,
            selector=selector,
            warnings=tuple(each.to(facts.RunWarning) for each in (bank and bank.warnings) or ()),
            dry_run=self.dry_run,
            drill=self.drill,
            salvage=self.salvage,
            standby=self.standby or StandbyMode.AUTO,
            delta=bool(self.delta_from) if self.delta is None else self.delta,
            delta_from=self.delta_from,
            extend_to_gib=self.extend_to_gib,
            pvc=None if pvc is None else pvc.to_request(self.mappings),
            undoes=None if self.source.undo_ref is None else UndoSource(self.source.undo_ref.name),
            empty_in_bank=None if bank is None or bank.empty_if_none is None else bank.empty_if_none.bank_id,
            cancel=self.cancel,
            on_delete=OnDelete.DETACH if self.source.undo_ref else self.on_delete,  # an undo creates no volume
            timeouts=self.timeouts.to_domain(),
            retry_limit=self.retry_limit,
        )


VOLUME_RESTORE = Resource(
    kind="VolumeRestore",
    plural="volumerestores",
    short_name="vrs",
    description="VolumeRestore creates one new OpenStack Cinder volume from one backup. It runs once."
    " Deleting the object keeps the new volume, unless spec.onDelete is Delete.",
    spec=VolumeRestoreSpec,
    status=VolumeRestoreStatus,
    status_default=INITIAL_STATUS,
    columns=(
        Column("Phase", ".status.phase", "Phase of the restore"),
        REASON_COLUMN,
        Column("Progress", ".status.progress.summary", "Percent, speed and remaining time"),
        Column("Restored-Volume", ".status.volumeID", "The new volume in Cinder"),
        Column("Target", ".spec.target.name", "Requested name of the new volume"),
        Column("Verified", condition_path("Verified"), "Result of a drill: True if the data matches the backup"),
        Column("Claim", ".status.persistentVolumeClaim.name", "The PVC that gets the new volume", wide=True),
        Column("Standby-Of", ".status.standby.source", "The PVC or volume whose standby is updated or taken"),
        Column("Snapshot-Time", ".status.snapshotTime", "Time of the snapshot", type="date"),
        AGE_COLUMN,
        Column("PVC", ".spec.target.persistentVolumeClaim.name", "The PVC that is restored"),
        Column("Transport", ".status.transport", "Ceph, Device, Raw or Qcow2", wide=True),
        Column("Backup-ID", ".status.backupID", "The backup in the bank", wide=True),
        Column("Site", ".status.site", "Site that wrote the backup", wide=True),
        MESSAGE_COLUMN,
    ),
)
