"""The custom resource VolumeRestore: one new Cinder volume from one backup."""

from __future__ import annotations

from collections import abc
from typing import Annotated, Literal, Self

from pydantic import BeforeValidator, Field, PlainSerializer, WithJsonSchema, model_validator

from cinderbank import facts
from cinderbank.api.compat import ByteBounds, Difference, DrillStatus
from cinderbank.api.run_status import UNSEEN, AccessModes, RunStatus, StorageClassName
from cinderbank.api.volume_backup import CancelSwitch, RetryLimit, ShortName, Timeouts
from cinderbank.errors import InvalidSpec
from cinderbank.facts import MAX_LOST_RANGES, BackupId, BackupSelector, Named
from cinderbank.model import (
    AGE,
    MESSAGE,
    REASON,
    ApiModel,
    BackupULID,
    CloudCredentialsRef,
    CloudID,
    Column,
    Count,
    ObjectName,
    ObjectRef,
    Resource,
    Ruled,
    SiteName,
    Tags,
    Text,
    Time,
    VolumeUUID,
    Word,
    adapter,
    condition_path,
    exactly_one,
    immutable,
    one_way,
    rule,
)
from cinderbank.restore.drill import read_back_as
from cinderbank.restore.placement import Wanted
from cinderbank.restore.pvc_state import MOST_CAUSE_CHARACTERS, MOST_MEMBERS, ClaimMode, Decision, SwapStage, Undone
from cinderbank.restore.steps import ClaimRequest, OnDelete, RestoreMemory, RestoreRequest
from cinderbank.runs import intents, state
from cinderbank.runs.pvc.interface import MOST_FIELDS_CHARACTERS, FileSystem, ReclaimPolicy, VolumeMode, is_object_name

CinderText = Annotated[str, Field(max_length=255)]
"""Cinder's limit for names, descriptions and metadata values."""
Name = Annotated[str, Field(min_length=1, max_length=255)]


class Warned(ApiModel):
    """A warning. It does not stop the restore."""

    reason: Word
    """One stable CamelCase word, for example VolumeTypeSubstituted."""
    message: Text
    """What the warning is about, and what to do."""


Warnings = Annotated[tuple[Warned, ...], Field(max_length=16)]


class Selector(ApiModel):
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
    """Id of the volume at the site that wrote the backup."""
    volume_name: Name | None = None
    """Name that the volume had in its newest backup not later than asOf. The name is followed to a restored volume
    that has replaced it. If other volumes match, too, the restore fails."""
    backup_name: Name | None = None
    """spec.backupName of the VolumeBackup."""
    site: SiteName | None = None
    """Site that wrote the backup. Defaults to any site."""
    tags: Annotated[Tags, Field(max_length=32)] = Field(default_factory=dict)
    """Tags that the backup must have. It may have others. The tags cinderbank.io/pvc-namespace and
    cinderbank.io/pvc-name together find every backup of that claim, also across restores."""
    as_of: Time | None = None
    """The snapshot must not be later than this, for example 2026-11-22T12:00:00Z. Defaults to the present time."""
    require_verified: bool = False
    """Only select a backup whose index is valid and whose chunks all exist, which is checked first. By default only
    backups that a check found damaged are excluded."""


class EmptyIfNone(ApiModel):
    """Gives the claim an empty volume if it is proven that the bank has no backup of it, from any site or time."""

    bank_id: Annotated[str, Field(min_length=1, max_length=64)]
    """status.bankID of the BackupBank. A wrong bucket or prefix has no backups either, so no other bank proves it."""


class BankSource(ApiModel):
    """A backup in a bank, from any site."""

    rules = (
        exactly_one("backupID", "selector"),
        rule(
            "!has(self.site) || has(self.backupID)",
            "site can only be set with backupID; with a selector set selector.site",
        ),
        rule("!has(self.emptyIfNone) || has(self.selector)", "emptyIfNone needs a selector"),
    )

    bank_ref: ObjectRef
    """The BackupBank to read from. It may be ReadOnly."""
    backup_id: BackupULID | None = None
    """Id of the backup: 26 letters and digits, as in status.backupID of its VolumeBackup."""
    site: SiteName | None = None
    """Site that wrote the backup. Needed only if several sites have a backup with this id."""
    selector: Selector | None = None
    """Criteria for the backup, instead of its id. They are evaluated once; status.resolved shows the result."""
    warnings: Warnings | None = None
    """With backupID: the warnings of the plan that chose this backup. `cinderbank restore` sets them, and
    status.resolved repeats them. They change nothing else."""
    empty_if_none: EmptyIfNone | None = None
    """Creates an empty volume if the bank has no backup of the target claim. It needs a claim that exists, and the mode
    Reserve. Without it the restore fails if no backup matches."""

    def to_domain(self) -> Named:
        return Named(BackupId(self.backup_id or ""), self.bank_ref.name, self.site)


class RestoreSource(ApiModel):
    """The backup to restore. Exactly one field must be set."""

    rules = (exactly_one("backupRef", "bank", "recoveryPointRef", "undoRef"),)

    backup_ref: ObjectRef | None = None
    """A VolumeBackup in this namespace. The backup is read from the bank in its bankRef."""
    bank: BankSource | None = None
    """A backup in a bank, by its id or by criteria. It needs no VolumeBackup."""
    recovery_point_ref: ObjectRef | None = None
    """A RecoveryPoint in this namespace. The catalogue of a BackupBank creates them."""
    undo_ref: ObjectRef | None = None
    """A Completed VolumeRestore in this namespace that has replaced the volume of the target claim. The claim gets the
    kept volume back; no backup is read. It needs the mode Replace."""


Why = Literal["Requested", "Mapped", "SameName", "Default", "Claim"]
_WHY = " Requested in spec.target, Mapped by spec.mappings, SameName as before, what the Claim needs, or the cloud's Default."


class Resolved(ApiModel):
    """The backup that spec.source names. It is determined once."""

    backup_id: BackupULID
    """Id of the backup."""
    bank_name: ObjectName = Field(alias="bank")
    """The BackupBank that the backup is read from."""
    site: SiteName
    """Site that wrote the backup."""
    snapshot_at: Time = Field(alias="snapshotTime")
    """Time of the snapshot."""
    reason: Word
    """NewestThatFits if a selector was used, otherwise Named."""
    message: Text = ""
    """What was searched."""
    warnings: Warnings = ()
    """Newer backups that were passed over, each with its reason, and other volumes that may have been meant."""


class Placement(ApiModel):
    """Volume type and availability zone of the new volume. The cloud chooses what is unset."""

    volume_type: Word | None = None
    """Requested volume type."""
    volume_type_why: Why = Field(description="Why this type." + _WHY)
    availability_zone: Word | None = None
    """Requested availability zone."""
    availability_zone_why: Why = Field(description="Why this zone." + _WHY)
    warnings: Warnings = ()
    """Set if type or zone differ from those of the backed-up volume."""


class Quota(ApiModel):
    """Quota that the project has left. Unset values are unlimited or unknown."""

    volumes: Count | None = None
    """Number of volumes."""
    gib: Count | None = Field(alias="volumeGiB", default=None)
    """GiB of volumes."""


class Chunks(ApiModel):
    """Whether the data of the backup exists in the bank. The data itself is not read."""

    total: Count
    """Number of chunks of the volume."""
    looked: Count
    """How many chunks were checked."""
    missing: Count
    """How many of the checked chunks do not exist, or are known to be damaged."""
    problem: Text = ""
    """Why the check stopped early."""


class Plan(ApiModel):
    """What a restore would do. status.backupID, status.transport and status.placement have the rest."""

    size_gib: Count
    """Size of the new volume in GiB."""
    bytes_to_move: Count
    """Bytes to transfer from the bank: only used data, or everything with Raw."""
    quota_left: Quota | None = None
    """Quota that the project has left. Unset if the cloud does not report it."""
    chunks: Chunks
    """Whether the data of the backup exists."""
    warnings: Warnings = ()
    """What would make the restore fail or change its result."""
    run: Annotated[str, Field(max_length=128)] | None = None
    """The run that made the backup: POLICY/TIME, set/NAME or batch/ID. Unset if the backup was made alone."""
    backup_id: BackupULID | None = None
    """Deprecated: use status.backupID."""
    transport: Literal["Raw", "Qcow2"] | None = None
    """Deprecated: use status.transport. Unset with a device."""
    volume_type: Word | None = None
    """Deprecated: use status.placement.volumeType."""
    availability_zone: Word | None = None
    """Deprecated: use status.placement.availabilityZone."""


def _read_range(value: object) -> object:
    if isinstance(value, dict):
        return value.get("firstByte"), value.get("lastByte")
    return value.split("-") if isinstance(value, str) else value


_RANGE_SCHEMA = {"type": "string", "pattern": "^[0-9]{1,19}-[0-9]{1,19}$", "maxLength": 39}
ByteRange = Annotated[
    tuple[Count, Count],
    BeforeValidator(_read_range),
    PlainSerializer(lambda found: f"{found[0]}-{found[1]}", return_type=str, when_used="json"),
    WithJsonSchema(_RANGE_SCHEMA),
]
"""First and last byte."""
StoredByteRange = Annotated[ByteRange, WithJsonSchema({**_RANGE_SCHEMA, "x-kubernetes-preserve-unknown-fields": True})]
"""Version 0.1.0 stored it as an object, which the API server would return empty without this extension."""


class Ranges(ApiModel):
    """Ranges of the volume."""

    count: Annotated[int, Field(ge=1)]
    """Number of ranges."""
    lost_bytes: Count = Field(alias="bytes")
    """Bytes in all ranges."""
    ranges: Annotated[tuple[ByteRange, ...], Field(max_length=MAX_LOST_RANGES)]
    """The first and last byte of the first 100 ranges, for example 4194304-8388607."""


class LostRanges(ApiModel):
    """Ranges of the volume."""

    count: Annotated[int, Field(ge=1)]
    """Number of ranges."""
    total_bytes: Count | None = Field(alias="bytes", default=None)
    """Bytes in all ranges."""
    lost_bytes: Count | None = None
    """Deprecated: use bytes."""
    ranges: Annotated[tuple[StoredByteRange, ...], Field(max_length=MAX_LOST_RANGES)]
    """The first and last byte of the first 100 ranges, for example 4194304-8388607."""

    @model_validator(mode="after")
    def _with_both_names(self) -> Self:
        found = self.lost_bytes if self.total_bytes is None else self.total_bytes
        if found is None:
            raise ValueError("bytes is missing")
        vars(self).update(total_bytes=found, lost_bytes=found)
        return self


class SwapStatus(ApiModel):
    """How far the claim is on its way to the new volume."""

    stage: SwapStage
    """Reserved: the new volume is whole, and waits for the claim. Only with the mode Replace follow Committed (so are all
    of the set, and the checks have passed), Closed (no new Pod can use the old claim) and Stopped (none uses it)."""
    at: Time = Field(alias="time")
    """When this stage began."""
    old_volume: Annotated[str, Field(max_length=253)] = ""
    """The PersistentVolume that the claim had. It is kept, with the reclaim policy Retain."""
    old_volume_id: Annotated[str, Field(max_length=64)] = ""
    """Id of its volume in Cinder."""
    claim_uid: Annotated[str, Field(max_length=64)] = Field(alias="claimUID", default="")
    """Uid of the old claim."""
    claim_fields: Annotated[str, Field(max_length=MOST_FIELDS_CHARACTERS)] = ""
    """Owners, size and data source of the old claim, as JSON. The new claim gets them."""
    stateful_set: Annotated[str, Field(max_length=253)] = ""
    """The StatefulSet whose Pod used the old claim, until it was told that the new claim is bound."""
    restarts_pods: bool = False
    """True if a Pod used the old PVC, and its controller is expected to create it again."""
    decision: Decision | None = None
    """Bound: the PVC has the new volume, and waits for its set. Confirmed: the set keeps its new volumes, and cannot be
    canceled. Withdrawing and Withdrawn: the set makes sure that no Pod has started on a new volume. Reverting: none has,
    and the PVC gets its old volume back."""
    cause: Annotated[str, Field(max_length=MOST_CAUSE_CHARACTERS)] = ""
    """Why the swap began to withdraw."""
    changed_at: Time | None = Field(alias="lastProgressTime", default=None)
    """When the swap last made progress."""


class VolumeRestoreStatus(RunStatus):
    """The state of the restore. Only the operator writes it."""

    memory = RestoreMemory

    created_volume_id: CloudID | None = Field(alias="volumeID", default=None)
    """Id of the new volume in Cinder. Use the volume only once the phase is Completed."""
    image_proven: CloudID | None = None
    """Id of the temporary image that was verified to contain the backup's data."""
    required_encryption: Word | None = None
    """How the new volume must be encrypted, if the backup has the plain text of an encrypted volume."""
    lost: LostRanges | None = None
    """Data that is missing in the bank and was replaced by zeros. Only with spec.salvage."""
    resolved: Resolved | None = None
    """The backup that spec.source names. It is determined once, before anything is created."""
    placement: Placement | None = None
    """Volume type and availability zone of the new volume, and why they were chosen."""
    plan: Plan | None = None
    """What a restore would do. Only with spec.dryRun."""
    different: Ranges | None = None
    """Where the scratch volume of a drill differs from the backup, in whole chunks."""
    swap: SwapStatus | None = None
    """How far the claim is on its way to the new volume. Only with the modes Reserve and Replace."""
    target_gib: Count | None = Field(alias="sizeGiB", default=None)
    """Size of the new volume in GiB, if its claim needs more than spec.target.sizeGiB or the backup give."""
    is_empty: bool | None = Field(alias="empty", default=None)
    """True if the bank has no backup of the claim, so that it gets an empty volume, as emptyIfNone asks."""
    drill: DrillStatus | None = None
    """Deprecated: use status.transport, status.different and condition Verified. Unset with a device."""
    manifest_digest: Annotated[str, Field(max_length=128, pattern="^[a-z0-9]+:[0-9a-f]+$")] | None = None
    """Deprecated: use status.manifestDigest of the VolumeBackup. Never set."""

    @model_validator(mode="after")
    def _with_difference_of_drill(self) -> Self:
        if self.different is None and self.drill is not None and (found := self.drill.different) is not None:
            ranges = tuple((each.first_byte, each.last_byte) for each in found.ranges)
            vars(self)["different"] = Ranges(count=found.count, bytes=found.different_bytes, ranges=ranges)
        return self

    def with_deprecated(self, memory: state.Memory, previous: abc.Mapping[str, object]) -> Self:
        assert isinstance(memory, RestoreMemory)
        plan, placed = self.plan, self.placement
        if plan is not None:
            told = {
                "backup_id": self.backup_id,
                "transport": self.transport if self.transport in ("Raw", "Qcow2") else None,
                "volume_type": placed and placed.volume_type,
                "availability_zone": placed and placed.availability_zone,
            }
            plan = plan.model_copy(update=told)
        is_read_back = intents.find(memory, intents.DRILL_IMAGE) or previous.get("drill")  # intents end with the run
        return self.model_copy(update={"plan": plan, "drill": _drill_status(memory) if is_read_back else None})


def _drill_status(memory: RestoreMemory) -> DrillStatus:
    transport, found, different = read_back_as(memory), memory.different, None
    if found is not None:
        ranges = tuple(ByteBounds(first_byte=first, last_byte=last) for first, last in found.ranges)
        different = Difference(count=found.count, different_bytes=found.lost_bytes, ranges=ranges)
    return DrillStatus(
        transport="Raw" if transport is state.Transport.RAW else "Vdi",
        transport_reason=memory.transport_reason if transport is memory.transport else None,
        compared=found is not None or (memory.outcome is not None and memory.outcome.phase is state.Phase.COMPLETED),
        different=different,
    )


class RestoreSet(ApiModel):
    """VolumeRestores that swap their volumes in one restart, once all of them are whole. If one fails, all do."""

    name: ShortName
    """Name of the set. Use a new name each time."""
    size: Annotated[int, Field(ge=1, le=MOST_MEMBERS)]
    """Number of VolumeRestores in the set."""


_REPLACES = "(has(self.mode) && self.mode == 'Replace')"


class ClaimTarget(ApiModel):
    """The PersistentVolumeClaim that gets the new volume. Unset fields default to those of the backed-up claim."""

    rules = (
        rule(
            f"{_REPLACES} == has(self.oldVolume)",
            "the mode Replace, and no other, needs oldVolume: the column VOLUME of `kubectl get pvc`",
        ),
        rule(f"{_REPLACES} || !has(self.set)", "set needs the mode Replace"),
    )

    name: ObjectName
    """Name of the PersistentVolumeClaim in this namespace. It is created if it does not exist. An existing claim is
    used if it is not bound yet and its fields match."""
    storage_class: StorageClassName | None = Field(alias="storageClassName", default=None)
    """StorageClass of the claim and its PersistentVolume; empty for none. The class provisions nothing here. Defaults
    to the class of the existing claim, then of the backed-up claim, then to none."""
    access_modes: AccessModes = ()
    """Access modes of the claim. Defaults like storageClassName, and finally to ReadWriteOnce."""
    volume_mode: VolumeMode | None = None
    """Filesystem or Block. Defaults like storageClassName, and finally to Filesystem."""
    fs_type: FileSystem | None = None
    """File system in the volume, for example xfs. The driver mounts the volume with this type. Defaults to that of the
    backed-up claim, then to the driver's default. If the driver does not recognise the volume's content, it formats the
    volume at the first mount: for raw data set volumeMode to Block."""
    reclaim_policy: ReclaimPolicy = ReclaimPolicy.RETAIN
    """What happens to the Cinder volume when the claim is deleted: Retain keeps it, Delete deletes it. Inherit takes the
    policy of the replaced volume, else that of the StorageClass, else Retain."""
    mode: ClaimMode | None = None
    """Create (the default) creates the claim. Reserve only reserves the volume for a claim of this name, and waits until
    one is bound to it. Replace restores while the claim is in use, then deletes the claim and its Pods, and creates the
    claim again; the old volume is kept. See docs/rollback.md."""
    old_volume: Annotated[str, Field(max_length=253)] | None = None
    """With Replace: the PersistentVolume that the claim has now; empty if it has none. The restore fails if it has
    another, so a manifest that is applied again replaces nothing."""
    set: RestoreSet | None = None
    """With Replace: the restores whose claims are swapped together."""

    def to_request(self, mappings: Mappings) -> ClaimRequest:
        """Raises InvalidSpec."""
        if (self.mode is ClaimMode.REPLACE) != (self.old_volume is not None):
            raise InvalidSpec("spec.target.persistentVolumeClaim: the mode Replace, and no other, needs oldVolume")
        if wrong := [each for each in (mappings.storage_class or {}).values() if not is_object_name(each)]:
            raise InvalidSpec(f"spec.mappings.storageClass: {wrong[0]!r} is not the name of a StorageClass")
        given = {**self.model_dump(exclude_none=True), "storage_classes": mappings.storage_class or {}}
        found: ClaimRequest = adapter(ClaimRequest).validate_python(given)
        return found


class RestoreTarget(ApiModel):
    """Properties of the new volume. Unset fields default to those of the backed-up volume."""

    name: Name | None = None
    """Name of the new volume. Defaults to the backed-up volume's name."""
    description: CinderText | None = None
    """Description of the new volume."""
    volume_type: Name | None = None
    """Volume type at this site, for example ssd. Defaults to the type that spec.mappings gives for the backed-up
    volume's type, then to the type with the same name, then to the cloud's default type, with a warning in
    status.placement.warnings."""
    availability_zone: Name | None = None
    """Availability zone at this site, for example nova. Defaults like volumeType."""
    size_gib: Annotated[int, Field(ge=1, le=1 << 24)] | None = None
    """Size of the new volume in GiB. It must not be smaller than the backed-up volume, whose size is the default."""
    metadata: Annotated[
        dict[str, CinderText],
        Field(max_length=64),
        Ruled("self.all(key, key.size() >= 1 && key.size() <= 255)", "a metadata key must have 1 to 255 characters"),
    ] = Field(default_factory=dict)
    """Additional metadata for the new volume, for example app: db."""
    bootable: bool | None = None
    """True if a server can boot from the volume. Defaults to the value of the backed-up volume."""
    persistent_volume_claim: ClaimTarget | None = None
    """A PersistentVolumeClaim in this namespace that gets the new volume, through a PersistentVolume of the Cinder CSI
    driver. See docs/kubernetes-volumes.md."""


Mapping = Annotated[
    dict[str, Name],
    Field(max_length=64),
    Ruled("self.all(key, key.size() >= 1 && key.size() <= 255)", "a name must have 1 to 255 characters"),
]


class Mappings(ApiModel):
    """Volume types and availability zones of the site that wrote the backup, with their names at this site."""

    volume_type: Mapping = Field(default_factory=dict)
    """Old volume type to new one, for example ssd: nvme."""
    availability_zone: Mapping = Field(default_factory=dict)
    """Old availability zone to new one, for example az1: nova."""
    storage_class: Mapping | None = None
    """Old StorageClass of the claim to new one, for example fast: premium."""


_ANEW = "create a new VolumeRestore instead"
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
    """What to restore, and its new properties. Only onDelete and cancel can be changed later."""

    rules = (
        immutable("source", _ANEW, required=True),
        immutable("cloudCredentialsRef", _ANEW, required=True),
        *(immutable(each, _ANEW) for each in ("target", "mappings", "dryRun", "drill")),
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
        *(immutable(each, _ANEW) for each in ("timeouts", "retryLimit", "transport", "salvage")),
        one_way("cancel", "cancel cannot be set back to false; " + _ANEW),
    )

    source: RestoreSource
    """The backup to restore."""
    cloud_credentials_ref: CloudCredentialsRef
    """Credentials for the OpenStack project that gets the new volume."""
    target: RestoreTarget = Field(default_factory=RestoreTarget)
    """Properties of the new volume."""
    mappings: Mappings = Field(default_factory=Mappings)
    """Names to use instead of those of the backed-up volume. spec.target takes precedence."""
    dry_run: bool = False
    """Create nothing. Check everything, write a plan into status.plan, and end as Completed with the reason DryRun, or
    as Failed with the reason that the restore would fail with."""
    drill: bool = False
    """Run a restore drill: restore into a scratch volume, read it back, compare it with the backup byte by byte, and
    delete it. The condition Verified shows the result. In spec.target only volumeType and availabilityZone may be set.
    See docs/verification.md."""
    on_delete: OnDelete = OnDelete.DETACH
    """What happens to the restored volume when this object is deleted: Detach keeps it, Delete deletes it. Can be
    changed at any time."""
    transport: Literal["Auto", "Device", "Glance", "Raw", "Qcow2"] = "Auto"
    """How the volume is written. Device attaches it to a Job. Raw and Qcow2 create it from a Glance image of that format;
    Qcow2 has only used data. Glance chooses between these two. Auto uses Device, unless that is impossible;
    status.noDevice then says why. A backup whose content looks like a disk image (other than LUKS)
    needs Device, or Qcow2 and a back end such as Ceph: docs/transport.md."""
    salvage: bool = False
    """Restore as much as possible of a damaged backup: missing data is replaced by zeros, and status.lost lists it. By
    default the restore of a damaged backup fails, and no volume is created."""
    cancel: CancelSwitch = False
    timeouts: Timeouts = Timeouts()
    """Time limits of the steps."""
    retry_limit: RetryLimit = 3

    def to_request(self, backup_id: BackupId, bank_name: str) -> RestoreRequest:
        """Convert to the request that the rules work with. `backup_id` is empty if `source` has a selector. Raises
        InvalidSpec."""
        target, bank = self.target, self.source.bank
        claim = self.target.persistent_volume_claim
        selector = None if bank is None or bank.selector is None else bank.selector.to(BackupSelector)
        return RestoreRequest(
            backup_id=backup_id,
            volume_name=target.name or "",
            description=target.description,
            wanted=Wanted(
                target.volume_type, target.availability_zone, self.mappings.volume_type, self.mappings.availability_zone
            ),
            size_gib=target.size_gib,
            metadata=target.metadata,
            bootable=target.bootable,
            transport=state.Transport(self.transport),
            bank_name=bank_name,
            selector=selector,
            warnings=tuple(each.to(facts.Warned) for each in (bank and bank.warnings) or ()),
            dry_run=self.dry_run,
            drill=self.drill,
            salvage=self.salvage,
            claim=None if claim is None else claim.to_request(self.mappings),
            undoes=None if self.source.undo_ref is None else Undone(self.source.undo_ref.name),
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
    status_default=UNSEEN,
    columns=(
        Column("Phase", ".status.phase", "Phase of the restore"),
        REASON,
        Column("Progress", ".status.progress.summary", "Percent, speed and remaining time"),
        Column("Restored-Volume", ".status.volumeID", "The new volume in Cinder"),
        Column("Target", ".spec.target.name", "Requested name of the new volume"),
        Column("Verified", condition_path("Verified"), "Result of a drill: True if all bytes are those of the backup"),
        Column("Claim", ".status.persistentVolumeClaim.name", "The claim that gets the new volume", wide=True),
        Column("Snapshot-Time", ".status.snapshotTime", "Time of the snapshot", type="date"),
        AGE,
        Column("Transport", ".status.transport", "Device, Raw or Qcow2", wide=True),
        Column("Backup-ID", ".status.backupID", "The backup in the bank", wide=True),
        Column("Site", ".status.site", "Site that wrote the backup", wide=True),
        MESSAGE,
    ),
)
