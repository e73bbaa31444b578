"""The custom resource VolumeBackup: one backup of one Cinder volume into a bank."""

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Annotated, Literal, Self

from pydantic import Field, ValidationError

from cinderbank.api.bank_status import COPIED
from cinderbank.api.run_status import INITIAL_STATUS, RunStatus
from cinderbank.api.unsupported_fields import COPIES_RULES, MAX_COPIES, CopyStatuses, CopyTarget
from cinderbank.backup import sets
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.backup.steps import (
    AdoptionRequest,
    BackupRequest,
    BackupState,
    DeletionPolicy,
    EncryptedVolumes,
    Incremental,
)
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId, SnapshotId, VolumeId
from cinderbank.lineage import root_disk_id
from cinderbank.model import (
    AGE_COLUMN,
    DEFAULTED,
    GROUP,
    LOCKED_UNTIL_COLUMN,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    BackupULID,
    CloudCredentialsRef,
    Column,
    Conditions,
    Count,
    Duration,
    FieldRule,
    ObjectName,
    ObjectRef,
    RegexRule,
    Resource,
    ShortText,
    Tags,
    Time,
    TruncateTo,
    VolumeUUID,
    camel_case,
    exactly_one_rule,
    immutable_rule,
    one_way_rule,
    parse_duration,
    rule,
    set_once_rule,
    uuid_checks,
)
from cinderbank.runs import state

VOLUME_NAME_ANNOTATION = f"{GROUP}/volume-name"
"""The volume's name, on a backup that selects it by ID. Only clients read it, until the status has the name."""

ShortName = Annotated[
    str,
    Field(max_length=63),
    RegexRule("^[a-z0-9]([a-z0-9-]*[a-z0-9])?$", "must be a name of lower-case letters, digits and -, such as shop-1"),
]
BackupIDs = Annotated[tuple[Annotated[str, Field(max_length=26)], ...], Field(max_length=sets.MAX_SET_MEMBERS)]


class HookTarget(ApiModel):
    """A container in which a hook runs."""

    hook: ShortText
    """Name of the hook."""
    pod: ShortText
    """Name of the Pod."""
    container: ShortText
    """Name of the container."""


class SetProblem(ApiModel):
    """Why the snapshot was not taken as requested."""

    reason: ShortText
    """Stable, machine-readable reason, for example HookFailed."""
    message: ShortText
    """What happened, and what to do about it."""
    fatal: bool = False
    """For internal use. True if the backup fails because of it."""


class SetStatus(ApiModel):
    """How far the snapshots of the set are."""

    stage: sets.SetStage
    """Stage of this member of the set. The leader goes through Freezing, Snapshotting and Thawing,
    while the other members are Following. The final stage is Done."""
    deadline: Time
    """For internal use. When the leader stops waiting in this stage."""
    leader: Annotated[str, Field(max_length=26, pattern="^[0-9A-Z]*$")] = ""
    """For internal use. Backup ID of the leader, which is the member that runs the hooks and coordinates the set."""
    members: BackupIDs = ()
    """For internal use. Backup IDs of the members. Set only on the leader."""
    taken: BackupIDs = ()
    """For internal use. The members whose snapshots were available before the thaw was requested. Only the leader lists
    others."""
    targets: Annotated[tuple[HookTarget, ...], Field(max_length=sets.MAX_HOOKS * sets.MAX_PODS_PER_HOOK)] = ()
    """The containers that may be frozen. Set only on the leader."""
    hooks_done: Count = 0
    """For internal use. Number of hooks whose `before` command has finished. Set only on the leader."""
    together: bool = False
    """For internal use. True if all members took their snapshots together."""
    problem: SetProblem | None = None
    """Why the snapshot was not taken as requested."""
    waiting_for: ShortText = ""
    """The hook and Pod that the leader is waiting for, and why. Set only on the leader."""
    silent_since: Time | None = Field(alias="silentSinceTime", default=None)
    """For internal use. The time since which a Pod has been unable to run its hook. Set only on the leader."""


class LossStatus(ApiModel):
    """Why a backup that was committed cannot be restored from its bank now."""

    reason: ShortText
    """Kind of loss: BackupGone, BankGone or BackupDamaged."""
    message: Annotated[str, Field(max_length=1024)]
    """What was found, and what to do about it."""


class _CopyFields(ApiModel):
    copies: CopyStatuses | None = None
    conditions: Conditions | None = None


class VolumeBackupStatus(RunStatus):
    """The state of the backup. Only the operator writes it."""

    state_class = BackupState

    manifest_digest: Annotated[str, Field(max_length=128, pattern="^[a-z0-9]+:[0-9a-f]+$")] | None = None
    """Digest of the backup's manifest in the bank, `sha256:<hex>`. It is set once the backup is committed."""
    base_id: BackupULID | None = Field(alias="baseBackupID", default=None)
    """ID of the earlier backup, of this volume or a related one, that this incremental backup was deduplicated against;
    see progress.bytesReused. A restore does not need that backup."""
    locked_until: Time | None = None
    """When the S3 Object Lock of the backup expires or has expired, according to its commit record. Unset if it has no
    lock."""
    loss: LossStatus | None = None
    """Set while the backup is missing from the bank, or known to be damaged. Ready and Banked are False then; the phase
    stays Completed."""
    set: SetStatus | None = None
    """Progress of the snapshots and hooks of the set. The conditions Together and Consistent show the result."""
    source_tags: Annotated[dict[str, Annotated[str, Field(max_length=255)]], Field(max_length=16)] | None = None
    """For internal use. Tags that the operator adds to the backup. They record the server of the volume, its PVC in
    another namespace, or that the PVC named in the volume's metadata does not use the volume any more."""
    server_description: Annotated[str, Field(max_length=256 << 10)] | None = None
    """For internal use. Description of the server in the format of spec.server, as JSON text. Set if the volume is the
    only volume of a server."""
    missed_change: Annotated[str, TruncateTo(1024)] | None = None
    """Set if the Ceph transport found changed data that Ceph had reported as unchanged. The text names the earlier
    backups that may contain outdated data."""
    source_parent: Annotated[str, TruncateTo(1024)] | None = None
    """For internal use. The snapshot or volume that the source was created from. If it is deleted while the backup uses
    a temporary volume, the backup fails."""
    source_parent_updated_at: Annotated[str, TruncateTo(1024)] | None = None
    """For internal use. Cinder's updated_at of sourceParent, which shows a deletion that Cinder has refused."""
    adopted: bool | None = None
    """True if this object adopted an existing backup in the bank instead of taking a snapshot."""
    ignores_delete: bool | None = None
    """True if deletionPolicy was already Delete when the object adopted its backup. Deleting the object then keeps the
    backup. To enable deletion, set deletionPolicy to Retain and then back to Delete."""
    copies: CopyStatuses | None = None
    """For internal use. The copies that version 0.6.0 or earlier has made for spec.copies."""

    def with_fields_of(self, previous: Mapping[str, object]) -> Self:
        """Keep the copies and the condition Copied, which controllers/runs/unsupported_copies.py writes."""
        before = {"copies": previous.get("copies"), "conditions": previous.get("conditions")}
        with suppress(ValidationError):
            kept = _CopyFields.model_validate(before)
            copied = [each for each in kept.conditions or () if each.type == COPIED]
            return self.model_copy(update={"copies": kept.copies, "conditions": (*(self.conditions or ()), *copied)})
        return self


CancelSwitch = Annotated[
    bool,
    Field(
        description="Set to true to stop the operation and clean up. The phase then becomes Canceled. The field"
        " cannot be set back to false, and has no effect once the phase is final."
    ),
]
RetryLimit = Annotated[
    int,
    Field(
        ge=0,
        le=100,
        description="Number of retries of a failed step before the phase becomes Failed. Outages do not count.",
    ),
]


class TimeoutsSpec(ApiModel):
    """How long a step may take before it counts as failed, for example 90s, 15m or 1h30m."""

    snapshot: Duration = "10m"
    """Timeout for Cinder to take the snapshot."""
    clone: Duration = "1h"
    """Timeout for Cinder to create the temporary volume of a backup."""
    image: Duration = "6h"
    """Timeout for Cinder to copy the volume into the temporary Glance image or, in a restore, out of it. It also
    applies to each copy of a root disk."""
    no_progress: Duration = "15m"
    """A transfer that makes no progress for this long is started again."""
    attach: Duration = "5m"
    """Timeout for a Job with an attached device to start. After it, the transport Auto falls back to Glance."""

    def to_domain(self) -> state.RunTimeouts:
        """Convert to the timeouts that the rules use. Raise InvalidSpec for an invalid duration."""
        return _parse_timeouts(self)


@lru_cache(maxsize=64)
def _parse_timeouts(spec: TimeoutsSpec) -> state.RunTimeouts:
    """Cached, because every reconciliation needs them, and nearly all runs have the same."""
    durations = {name: parse_duration(text, f"spec.timeouts.{camel_case(name)}") for name, text in spec}
    return state.RunTimeouts(**durations)


SnapshotUUID = Annotated[str, *uuid_checks("must be a snapshot's UUID, as shown by `openstack volume snapshot list`")]


class PvcSource(ApiModel):
    """The volume that a PersistentVolumeClaim is bound to."""

    name: ObjectName
    """Name of a PersistentVolumeClaim in this namespace, bound to a volume of cinder.csi.openstack.org. It is looked up
    once, when the backup begins."""


class BackupSource(ApiModel):
    """The volume to back up. Exactly one field must be set."""

    rules = (exactly_one_rule("volumeID", "volumeName", "persistentVolumeClaim", "snapshotID", "rootDiskOf"),)

    volume_id: VolumeUUID | None = None
    """ID (UUID) of the volume in Cinder."""
    volume_name: Annotated[str, Field(min_length=1, max_length=255)] | None = None
    """Name of the volume in Cinder. If several volumes of the project have this name, the backup fails."""
    persistent_volume_claim: PvcSource | None = None
    """A PersistentVolumeClaim in this namespace whose volume is backed up."""
    snapshot_id: SnapshotUUID | None = None
    """ID (UUID) of an existing snapshot in Cinder to back up. No new snapshot is taken, and this one is never deleted.
    It must be available, and must exist until the phase Imaging has ended."""
    root_disk_of: (
        Annotated[str, *uuid_checks("must be a server's UUID, as shown by `openstack server list`")] | None
    ) = None
    """ID of a server that boots from an image. Its root disk is backed up, and some clouds suspend the guest for that.
    See docs/servers.md."""


class BackupSet(ApiModel):
    """VolumeBackups that take their snapshots together."""

    name: ShortName
    """Name of the set. Use a new name each time."""
    size: Annotated[int, Field(ge=1, le=sets.MAX_SET_MEMBERS)]
    """Number of VolumeBackups in the set. The members wait up to two minutes for a missing member to be created."""
    partial: bool | None = None
    """True if related volumes are missing from the set. The conditions Together and Consistent are then False."""


class PodSelector(ApiModel):
    """Selects Pods of this namespace."""

    match_labels: Annotated[
        dict[str, Annotated[str, Field(max_length=63)]],
        Field(max_length=32),
        FieldRule("self.size() > 0", "set at least one label; an empty map would match all Pods"),
    ]
    """A Pod must have all of these labels."""


Script = Annotated[str, Field(min_length=1, max_length=2048)]


class HookSpec(ApiModel):
    """Commands that run in Pods before and after the snapshots."""

    rules = (
        rule("has(self.before) || has(self.after)", "set before, after or both"),
        rule("has(self.before) || !has(self.readyLine)", "readyLine needs before, which prints it"),
    )

    name: ShortName
    """Name of the hook, which is shown in messages."""
    pod_selector: PodSelector
    """Selects the Pods in which the hook runs. It must match 1 to 16 running Pods. The hook runs in all of them in
    parallel."""
    container: ShortName | None = None
    """Container in which the hook runs. It must be listed in the Pod's annotation cinderbank.io/hook-containers, and
    defaults to the first container listed there."""
    before: Script | None = None
    """Command that runs with `sh -ec` before the snapshots. Read passwords from the container's environment or
    files."""
    ready_line: Annotated[str, Field(max_length=255), RegexRule("^[ -~]+$", "must be one line of ASCII")] | None = None
    """If set, the snapshots begin when `before` prints this line. Use it for a database lock that is released when its
    session ends. The command must keep running until its standard input is closed after the snapshots, and then exit
    with code 0."""
    after: Script | None = None
    """Command that runs with `sh -ec` after the snapshots, even if `before` failed. It is tried up to three times."""
    timeout: Duration = "30s"
    """Timeout for each command."""
    max_freeze: Duration = "2m"
    """Maximum time that the application stays frozen after `before`. The container then thaws it automatically. This
    counts as a hook error."""
    on_error: sets.OnError = sets.OnError.FAIL
    """What happens if the hook fails. With Fail, the backups of the set fail. With Continue, they are created, and
    their condition Consistent is False."""

    def to_domain(self) -> sets.FreezeHook:
        """Convert to the hook that the rules use. Raise InvalidSpec for an invalid duration."""
        return sets.FreezeHook(
            name=self.name,
            labels=self.pod_selector.match_labels,
            container=self.container or "",
            before=self.before or "",
            after=self.after or "",
            ready_line=self.ready_line or "",
            timeout=parse_duration(self.timeout, "spec.hooks.timeout"),
            max_freeze=parse_duration(self.max_freeze, "spec.hooks.maxFreeze"),
            on_error=self.on_error,
        )


Hooks = Annotated[
    tuple[HookSpec, ...],
    Field(max_length=sets.MAX_HOOKS),
    FieldRule("self.all(a, self.exists_one(b, a.name == b.name))", "each hook needs a unique name"),
]

_IMMUTABLE_HINT = "create a new VolumeBackup instead"


class VolumeBackupSpec(ApiModel):
    """What to back up, and where to. Only deletionPolicy, cancel, hold and copies can be changed later."""

    rules = (
        immutable_rule("source", _IMMUTABLE_HINT, required=True),
        set_once_rule("cloudCredentialsRef", _IMMUTABLE_HINT),
        set_once_rule("bankRef", _IMMUTABLE_HINT),
        *(
            immutable_rule(each, _IMMUTABLE_HINT)
            for each in (
                "backupName",
                "backupID",
                "description",
                "timeouts",
                "retryLimit",
                "tags",
                "server",
                "incremental",
                "transport",
                "rootDiskVolumeType",
                "set",
                "hooks",
            )
        ),
        # Objects of version 0.1.0 have the default Refuse, and `kubectl replace` applies the current default.
        rule(
            "self.encryptedVolumes == oldSelf.encryptedVolumes"
            " || oldSelf.encryptedVolumes == 'Refuse' && self.encryptedVolumes == 'Reencrypt'",
            f"encryptedVolumes cannot be changed; {_IMMUTABLE_HINT}",
            field="encryptedVolumes",
        ),
        *COPIES_RULES,
        rule(
            "!has(self.source.snapshotID) || !(has(self.set) || has(self.hooks))",
            "source.snapshotID takes no snapshot; remove set and hooks",
        ),
        rule(
            "!has(self.source.rootDiskOf) || !has(self.hooks) || self.hooks.size() == 0",
            "a root disk is not copied during a freeze; remove hooks",
        ),
        one_way_rule("cancel", "cancel cannot be set back to false; " + _IMMUTABLE_HINT),
    )

    source: BackupSource
    """The volume to back up. It may be in use."""
    cloud_credentials_ref: Annotated[CloudCredentialsRef, DEFAULTED]
    """Credentials for the OpenStack project of the volume.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    bank_ref: Annotated[ObjectRef, DEFAULTED]
    """The BackupBank that stores the backup.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    server: ServerDescription | None = None
    """Description of the Nova server that the volume is attached to, which is stored with the backup. It is set by a
    policy with selector.servers, and by `cinderbank backup --server`."""
    backup_name: Annotated[str, Field(min_length=1, max_length=255)] | None = None
    """Name of the backup in the bank. It need not be unique. Defaults to metadata.name."""
    backup_id: BackupULID | None = None
    """ID of an existing backup of this source that this site wrote to the bank. The object adopts that backup instead
    of taking a snapshot. A policy with retention.adopt sets this field."""
    description: Annotated[str, Field(max_length=1024)] | None = None
    """Free text that is stored with the backup, for example its purpose."""
    deletion_policy: DeletionPolicy = DeletionPolicy.RETAIN
    """What happens to the backup in the bank when this object is deleted: Retain keeps it, Delete deletes it unless
    another cluster or namespace owns it. Can be changed at any time."""
    cancel: CancelSwitch = False
    hold: bool = False
    """While true, the backup in the bank is not deleted. If deletionPolicy is Delete, the deletion of this object
    waits. Can be changed at any time."""
    timeouts: TimeoutsSpec = TimeoutsSpec()
    """Timeouts of the individual steps, for example 90s, 15m or 1h30m."""
    retry_limit: RetryLimit = 3
    incremental: Incremental = Incremental.AUTO
    """Auto creates an incremental backup, which stores only the changes since this site's newest usable backup of the
    volume, if there is one. Full stores all data again."""
    transport: Literal["Auto", "Ceph", "Device", "Glance", "Raw", "Vdi", "Qcow2"] = "Auto"
    """How the volume is read. Auto uses the first of Ceph, Device and Glance that is possible. Raw and Vdi use Glance
    with that image format, and Qcow2 means Glance. See docs/transport.md."""
    encrypted_volumes: EncryptedVolumes = EncryptedVolumes.REENCRYPT
    """How to back up a volume that Cinder encrypts. Reencrypt reads the plaintext from a device and encrypts it with
    the bank's encryption key. EscrowKey copies the ciphertext through Glance, and stores the volume's key from the key
    manager (Barbican) with it, encrypted with the bank's key. Both require an encrypted bank, and anyone who has the
    bank's key can restore the volume at any site. With Refuse, the backup fails before anything is created."""
    root_disk_volume_type: Annotated[str, Field(min_length=1, max_length=255)] | None = None
    """Name or ID of an unencrypted volume type for the root disk of a server. By default, Cinder chooses the type.
    Backups of volumes ignore this field. See docs/servers.md."""
    tags: Annotated[Tags, Field(max_length=32)] = Field(default_factory=dict)
    """Labels that are stored with the backup, for example app: db. A restore can select by them."""
    set: BackupSet | None = None
    """VolumeBackups with the same set, cloudCredentialsRef and hooks take their snapshots together, before they wait
    in the queue."""
    hooks: Hooks | None = None
    """Commands that run in Pods of this namespace, before and after the snapshots of a set. See docs/hooks.md."""
    copies: Annotated[tuple[CopyTarget, ...], Field(max_length=MAX_COPIES)] | None = None
    """Not supported: use spec.copyTo of the BackupBank. The field makes no copies, and stops the retention of a policy.
    See docs/copies.md."""

    def to_request(self, name: str) -> BackupRequest:
        """Convert to the request that the rules work with. `name` is metadata.name. Raises InvalidSpec."""
        source, pvc = self.source, self.source.persistent_volume_claim
        sources = (source.volume_id, source.volume_name, pvc, source.snapshot_id, source.root_disk_of)
        if sum(each is not None for each in sources) != 1:
            raise InvalidSpec(
                "spec.source: set exactly one of volumeID, volumeName, persistentVolumeClaim, snapshotID and rootDiskOf"
            )
        hooks = tuple(each.to_domain() for each in self.hooks or ())
        set_name, size = ("", 1) if self.set is None else (self.set.name, self.set.size)
        volume_id = root_disk_id(source.root_disk_of) if source.root_disk_of else source.volume_id
        return BackupRequest(
            volume_id=None if volume_id is None else VolumeId(volume_id),
            root_disk_of=source.root_disk_of,
            root_disk_volume_type=self.root_disk_volume_type,
            volume_name=source.volume_name,
            backup_name=self.backup_name or name,
            description=self.description or "",
            deletion_policy=self.deletion_policy,
            cancel=self.cancel,
            hold=self.hold,
            timeouts=self.timeouts.to_domain(),
            retry_limit=self.retry_limit,
            incremental=self.incremental,
            transport=state.Transport("Glance" if self.transport == "Qcow2" else self.transport),
            encrypted_volumes=self.encrypted_volumes,
            tags=self.tags,
            server=None if self.server is None else self.server.to_text(),
            pvc_name=None if pvc is None else pvc.name,
            snapshot_id=None if source.snapshot_id is None else SnapshotId(source.snapshot_id),
            set=sets.SetRequest(set_name, size, hooks, bool(self.set and self.set.partial))
            if set_name or hooks
            else None,
            earlier=None if self.backup_id is None else AdoptionRequest(BackupId(self.backup_id), is_asked_for=True),
        )


VOLUME_BACKUP = Resource(
    kind="VolumeBackup",
    plural="volumebackups",
    short_name="vbk",
    description="VolumeBackup backs up one OpenStack Cinder volume into a BackupBank. It runs"
    " once. Deleting the object keeps the backup, unless spec.deletionPolicy is Delete.",
    spec=VolumeBackupSpec,
    status=VolumeBackupStatus,
    status_default=INITIAL_STATUS,
    columns=(
        Column("Phase", ".status.phase", "Phase of the backup"),
        REASON_COLUMN,
        Column("Progress", ".status.progress.summary", "Percent, speed and remaining time"),
        Column("Volume", ".status.source.name", "Name of the volume"),
        Column("Size-GiB", ".status.source.sizeGiB", "Provisioned size", type="integer"),
        Column("Bank", ".spec.bankRef.name", "The BackupBank"),
        Column("Snapshot-Time", ".status.snapshotTime", "Time of the snapshot", type="date"),
        AGE_COLUMN,
        Column("PVC", ".status.persistentVolumeClaim.name", "The PVC of the volume"),
        Column("Transport", ".status.transport", "Device, Raw or Vdi", wide=True),
        Column("Volume-ID", ".status.source.volumeID", "The volume in Cinder", wide=True),
        Column("Backup-ID", ".status.backupID", "ID of the backup, for a restore at any site", wide=True),
        LOCKED_UNTIL_COLUMN,
        MESSAGE_COLUMN,
    ),
)
