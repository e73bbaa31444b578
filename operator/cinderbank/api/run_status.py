"""The status fields that VolumeBackup and VolumeRestore have in common.

The operator reads back only the persisted state, whose fields are named as in `runs.state.RunState`; the others come from
`RunReport`. Anyone who may patch a status may have written it. An invalid persisted value raises InvalidSpec, as a
guess could leave orphans in the cloud.
"""

import math
from collections.abc import Mapping
from datetime import datetime
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, ValidationError

from cinderbank.errors import BrokenInvariant
from cinderbank.facts import TransferProgress
from cinderbank.model import (
    INITIAL_CONDITIONS,
    ApiModel,
    BackupULID,
    CloudID,
    Conditions,
    Count,
    ObjectName,
    RegexRule,
    ShortText,
    SiteName,
    Text,
    Time,
    TruncateTo,
    merge_conditions,
    rule,
    type_adapter,
)
from cinderbank.runs.pvc.creator import CreatorKind
from cinderbank.runs.pvc.interface import AccessMode, ReclaimPolicy, VolumeMode
from cinderbank.runs.pvc.metadata import MAX_KEY_CHARACTERS, MAX_OMITTED_KEYS
from cinderbank.runs.state import TERMINAL_PHASES, Phase, RunReport, RunState
from cinderbank.runs.transport.traits import traits_of
from cinderbank.text.size_format import format_binary_size

MAX_TEMPORARIES = 64

Metadata = Annotated[dict[str, Annotated[str, Field(max_length=65536)]], Field(max_length=1024)]

AccessModes = Annotated[tuple[AccessMode, ...], Field(max_length=4)]
StorageClassName = Annotated[
    str,
    Field(max_length=253),
    RegexRule("^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$", "must be the name of a StorageClass, or empty for none"),
]


class PvcMetadataStatus(ApiModel):
    """The labels and annotations of a PVC, without those that belong to its cluster."""

    labels: Metadata = Field(default_factory=dict)
    """For internal use. Labels of the PVC, except for cluster-specific ones."""
    annotations: Metadata = Field(default_factory=dict)
    """For internal use. Annotations of the PVC, except for cluster-specific ones."""
    left_out: Annotated[
        tuple[Annotated[str, TruncateTo(MAX_KEY_CHARACTERS)], ...], Field(max_length=MAX_OMITTED_KEYS)
    ] = ()
    """Keys that are not kept because they are too large or invalid."""


class PvcCreatorStatus(ApiModel):
    """What created a backed-up PVC."""

    kind: CreatorKind = CreatorKind.UNKNOWN
    """Kind of creator. Manifest means a StatefulSet or a deployment tool, and Pod an ephemeral volume."""
    evidence: Annotated[str, TruncateTo(512)] = ""
    """The owner reference, field manager or label that identifies the creator."""
    guessed: bool = False
    """True if the evidence is weak."""


class PvcStatus(ApiModel):
    """A PersistentVolumeClaim and its PersistentVolume."""

    name: ObjectName
    """Name of the PersistentVolumeClaim in this namespace."""
    persistent_volume: ObjectName
    """Name of the PersistentVolume."""
    storage_class: StorageClassName = Field(alias="storageClassName", default="")
    """For internal use. StorageClass of the PVC. Empty if it has none."""
    access_modes: AccessModes = ()
    """For internal use. Access modes of the PVC."""
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    """For internal use. Volume mode of the PVC: Filesystem or Block."""
    fs_type: Annotated[str, Field(max_length=32)] = ""
    """For internal use. File system type of the PersistentVolume, if any. It is `unknown` if the operator may not read
    the PersistentVolume."""
    metadata: PvcMetadataStatus | None = None
    """The labels and annotations that a backup stores, or that a restore gives to a PVC that it creates."""
    creator: PvcCreatorStatus | None = None
    """What created the backed-up PVC. Set only in a restore. See docs/databases.md."""
    request: Annotated[str, Field(max_length=32)] = ""
    """For internal use. Storage that the backed-up PVC requests, for example 1500Mi. A restore gives it to a PVC that
    it creates."""
    reclaim_policy: ReclaimPolicy | None = None
    """For internal use. Reclaim policy of the backed-up PersistentVolume. In a restore, it is set if the backup decides
    the policy."""


class ProgressStatus(ApiModel):
    """How far the transfer is. All figures count bytes of the volume, except bytesStored."""

    summary: ShortText = Field(
        description="The most important figures in one line, for example `41 %  212 MiB/s  ETA 3m`."
    )
    percent: Annotated[int, Field(ge=0, le=100)]
    """Percentage of the volume that has been processed. It is 100 only when the whole volume is done."""
    bytes_total: Count
    """Size of the volume in bytes."""
    bytes_processed: Count
    """Bytes of the volume that have been processed."""
    bytes_read: Count | None = None
    """Bytes that a backup has read from Ceph, which excludes holes and unchanged data. Unset with other transports."""
    bytes_stored: Count
    """Bytes written into the bank, after compression. 0 for a restore."""
    bytes_reused: Count
    """Bytes that were deduplicated, because an earlier backup had already stored them. For a delta restore or the
    update of a standby, the bytes that the volume already had."""
    bytes_zero: Count
    """Bytes in chunks that contain only zeros, which are skipped. Zeros in other chunks are not counted here; compression
    removes them."""
    rate_bytes_per_second: Count
    """Current speed in bytes of the volume per second. 0 if no transfer runs."""
    eta_seconds: Count | None = None
    """Estimated seconds until the transfer is done. Set only while the speed has been steady for a while."""


class VolumeEncryptionStatus(ApiModel):
    """How Cinder encrypts the volume. It does not contain the key."""

    provider: ShortText
    """Encryption provider, for example luks."""
    cipher: ShortText = ""
    """Cipher, for example aes-xts-plain64."""
    key_size_bits: Annotated[int, Field(ge=0, le=1 << 20)] = 0
    """Key size in bits, for example 256."""
    control_location: ShortText = ""
    """Where the volume is decrypted. The value front-end means on the compute host."""
    key_id: Annotated[str, Field(max_length=64, pattern="^[A-Za-z0-9-]*$")] = ""
    """ID of the key in the key manager of the volume's own site."""


class SourceVolume(ApiModel):
    """The backed-up volume, as it was when the backup began."""

    id: CloudID = Field(alias="volumeID")
    """ID of the volume in Cinder."""
    name: ShortText = ""
    """Name of the volume."""
    size_gib: Count
    """Provisioned size in GiB."""
    description: Text = ""
    """For internal use. Description of the volume."""
    volume_type: ShortText = ""
    """For internal use. Volume type, for example ssd."""
    availability_zone: ShortText = ""
    """For internal use. Availability zone, for example nova."""
    bootable: bool = False
    """For internal use. True if a server can boot from the volume."""
    encrypted: bool = False
    """For internal use. True if Cinder encrypts the volume."""
    encryption: VolumeEncryptionStatus | None = None
    """For internal use. How the volume is encrypted. For a restore it is set only if the key is stored in the bank with
    the backup."""
    status: ShortText = ""
    """For internal use. Cinder's status of the volume at that time, for example in-use."""
    snapshot_id: CloudID | None = None
    """For internal use. ID of the snapshot that the volume was created from, if any."""
    created_at: Time | None = Field(alias="createdTime", default=None)
    """For internal use. When the volume was created."""
    metadata: Metadata = Field(default_factory=dict)
    """For internal use. Metadata of the volume. It is stored in the backup."""
    image_metadata: Metadata = Field(default_factory=dict)
    """For internal use. Properties of the image that the volume was created from. They are needed to boot from it."""
    server_ids: tuple[CloudID, ...] = Field(alias="serverIDs", default=(), max_length=4096)
    """For internal use. IDs of the servers that the volume was attached to."""


class IntentStatus(ApiModel):
    """An action that the operator started. If the response is lost, the operator uses this record to find the
    result."""

    step: ShortText
    """The action, for example snapshot or transfer."""
    at: Time = Field(alias="time")
    """Time just before the request was sent."""
    tries: Count = 1
    """Number of attempts. An action is repeated if its result failed or disappeared. Attempts before a change of
    transport do not count."""
    resource_id: Annotated[str, Field(max_length=64, pattern="^[A-Za-z0-9._-]*$")] = ""
    """ID of the result, if it is known."""
    seen: bool = False
    """True once the result was confirmed, so that it cannot appear late."""


class LastErrorStatus(ApiModel):
    """The last error. It stays after a retry has succeeded."""

    reason: ShortText
    """Stable, machine-readable reason, for example QuotaExceeded."""
    message: Text
    """What failed, and what to do about it."""
    request_id: ShortText = ""
    """OpenStack request ID (req-...), for finding the request in the logs of the cloud."""
    at: Time = Field(alias="time")
    """When the error occurred."""
    retryable: bool
    """True if the operator retries automatically."""


class DelayStatus(ApiModel):
    """What has held the run up since its last progress."""

    state: Literal["Unobserved", "Failing", "Waiting", "Queued", "Working"]
    """Kind of delay. Unobserved means that the cloud, bank or cluster cannot be read. Failing means
    that a step or transfer is failing. Waiting means that a Pod, PVC or other resource is not ready. Queued means that
    other operations are ahead in the queue. Working means that the cause is resolved, but there is no new progress
    yet."""
    reason: ShortText = ""
    """The latest cause as a stable, machine-readable reason, for example PodNotStarted."""
    message: Text = ""
    """Human-readable explanation of the latest cause."""
    at: Time = Field(alias="time")
    """For internal use. The time up to which the durations of this delay are counted."""
    needs_person: bool = False
    """True if manual action is needed to resolve the cause."""
    held_seconds: Count = 0
    """Total delay in seconds, from all causes."""
    paused_seconds: Count = 0
    """For internal use. Seconds spent in the state Working, or in the state Queued at the same queue position."""
    worked_seconds: Count = 0
    """For internal use. Seconds of work before the delay. The more work would be lost, the longer the operator waits
    before it gives up."""


class OutcomeStatus(ApiModel):
    """How the run ends. It is written once. While final is false, the cleanup is still in progress."""

    phase: Literal["Completed", "Failed", "Canceled"]
    """The final phase: Completed, Failed or Canceled."""
    reason: ShortText
    """Stable, machine-readable reason in CamelCase."""
    message: Text
    """Human-readable explanation."""
    at: Time = Field(alias="time")
    """When the outcome was decided."""
    final: bool = False
    """True once no temporary resource is left in the cloud."""


class NoCephStatus(ApiModel):
    """Why the volume is not accessed directly in Ceph."""

    reason: ShortText
    """Stable, machine-readable reason, for example CephUnavailable."""
    message: Text
    """What went wrong, and what to do about it."""


class NoDeviceStatus(ApiModel):
    """Why the volume is not used as a device."""

    reason: ShortText
    """Stable, machine-readable reason, for example DriverMissing."""
    message: Text
    """What is missing, and what to do about it."""


class TemporaryStatus(ApiModel):
    """A temporary resource that currently exists because of this object."""

    kind: ShortText
    """Kind of resource: snapshot, volume, image, persistentvolume or persistentvolumeclaim."""
    id: CloudID
    """ID of the resource in Cinder or Glance, or its UID in Kubernetes."""
    name: ShortText = ""
    """Name of the resource."""


_TERMINAL = ", ".join(f"'{phase}'" for phase in sorted(TERMINAL_PHASES))
_NOT_READ_BACK = {"observedGeneration", "phase", "conditions", "progress", "temporaries", "copies"}
"""Fields of status that are never read back. Invalid values in them are ignored."""


class RunStatus(ApiModel):
    """The state of the run. Only the operator writes it."""

    rules = (
        rule(
            f"!has(oldSelf.phase) || !(oldSelf.phase in [{_TERMINAL}])"
            " || (has(self.phase) && self.phase in [oldSelf.phase, 'Deleting'])",
            "the phases Completed, Failed and Canceled are final",
        ),
        rule(
            "!has(oldSelf.backupID) || (has(self.backupID) && self.backupID == oldSelf.backupID)",
            "backupID cannot be changed: resources in the cloud and in the bank are found by it",
        ),
    )

    state_class: ClassVar[type[RunState]]
    """The class of the persisted state that this kind of status holds."""

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    phase: Phase | None = None
    """Current phase. A backup goes through Pending, Snapshotting, Cloning, Imaging, Transferring, Committing and
    CleaningUp. A restore goes through Pending, Transferring, CreatingVolume and CleaningUp, and a drill also through
    Imaging and Comparing. The Ceph and Device transports skip Imaging, and have CreatingVolume before Transferring.
    Ceph also skips Cloning. Queued means waiting for a free transfer slot. The final phase is Completed, Failed or
    Canceled, and can only change to Deleting."""
    conditions: Conditions | None = None
    """Ready is True when the phase is Completed. Reconciling is True while the operator is working on the object.
    Stalled is True if manual action is needed. Other conditions include Accepted, Banked and CleanedUp."""
    progress: ProgressStatus | None = None
    """Progress of the transfer. All byte counts except bytesStored refer to uncompressed volume data."""
    backup_id: BackupULID | None = None
    """ID of the backup in the bank. IDs sort by time. For a VolumeBackup it is chosen before anything is created; with
    the name of the site it identifies the backup at every other site. For a VolumeRestore it is the backup that is
    restored."""
    site: SiteName | None = None
    """Site that wrote the backup (spec.site of its BackupBank)."""
    project: ShortText | None = None
    """For internal use. ID, region and Keystone of the OpenStack project that contains the temporary resources."""
    cloud: ShortText | None = None
    """For internal use. Human-readable description of the cloud, project and region. The wording may change in any
    release."""
    nodes_project: ShortText | None = None
    """For internal use. The project of the cluster's nodes, if a volume is moved there to be attached."""
    source: SourceVolume | None = None
    """Properties of the backed-up volume at the time of the backup."""
    pvc: PvcStatus | None = Field(alias="persistentVolumeClaim", default=None)
    """The PersistentVolumeClaim (PVC) and its PersistentVolume. In a backup, this is the PVC of the source volume. In a
    restore, it is the PVC that gets the new volume."""
    snapshot_taken_at: Time | None = Field(alias="snapshotTime", default=None)
    """Time of the snapshot. The backup does not contain anything written later."""
    size_bytes: Count | None = None
    """Size of the volume in bytes."""
    content_hash: Annotated[str, Field(max_length=128, pattern="^[0-9a-f]*$")] | None = None
    """Identifies the content: SHA-256 over the hashes of its chunks."""
    content_format: Annotated[str, TruncateTo(64)] | None = None
    """The disk image format that the volume's own bytes look like, such as qcow2, vmdk or luks. Unset for an ordinary
    disk. A cloud may mistake such a volume for an image."""
    transport: Literal["Ceph", "Device", "Raw", "Qcow2", "Vdi"] | None = None
    """The transport in use. For Glance, it is the image format."""
    no_ceph: NoCephStatus | None = None
    """Why the Ceph transport is not used, although it is configured and spec.transport allows it."""
    no_device: NoDeviceStatus | None = None
    """Why the Device transport is not used, although spec.transport allows it."""
    transport_reason: Annotated[str, Field(max_length=64)] | None = None
    """Why this transport was chosen, as a stable, machine-readable reason, for example MostlyEmpty."""
    started_at: Time | None = Field(alias="startTime", default=None)
    """When the backup or restore started."""
    completed_at: Time | None = Field(alias="completionTime", default=None)
    """When the phase became Completed, Failed or Canceled."""
    outcome: OutcomeStatus | None = None
    """For internal use. Result of the backup or restore. It is decided once, before the cleanup of temporary resources
    has finished."""
    last_error: LastErrorStatus | None = None
    """The last error. It stays after a retry has succeeded."""
    failures: Count = 0
    """For internal use. Number of consecutive failures. The operator backs off longer after each one. spec.retryLimit
    applies to the tries in status.intents, not to this number."""
    next_try_at: Time | None = Field(alias="nextTryTime", default=None)
    """When the operator retries after a failure."""
    delay: DelayStatus | None = None
    """What has delayed the backup or restore since it last made progress, and for how long."""
    furthest_bytes: Count | None = None
    """For internal use. Highest number of bytes that any attempt of the current transfer has processed. A new attempt
    counts as progress only after it exceeds this number."""
    transfer_attempt: Count = 0
    """For internal use. How many transfers were started."""
    temporaries: Annotated[tuple[TemporaryStatus, ...], Field(max_length=MAX_TEMPORARIES)] = ()
    """Temporary resources that currently exist because of this object. Empty after the cleanup."""
    intents: Annotated[tuple[IntentStatus, ...], Field(max_length=32)] = ()
    """For internal use. Actions that the operator has started."""

    @classmethod
    def remembered(cls, raw: object) -> RunState:
        """Parse the run's persisted state from the JSON status, which may be None. Raise InvalidSpec if invalid."""
        if isinstance(raw, Mapping):
            raw = {k: v for k, v in raw.items() if k not in _NOT_READ_BACK and v is not None}
        found = cls.read(raw, "status").model_dump()
        state: RunState = type_adapter(cls.state_class).validate_python(
            {k: v for k, v in found.items() if v is not None}
        )
        return state

    @classmethod
    def of(cls, state: RunState, report: RunReport, previous: object, generation: int, now: datetime) -> Self:
        """Build the status to write from the persisted state and the report. Condition times and the last progress
        carry over from the `previous` status. Raise BrokenInvariant if the API server would refuse the result."""
        before = previous if isinstance(previous, Mapping) else {}
        values = {
            **cls.values_of(state),
            "transport_reason": state.transport_reason or None,
            "observed_generation": generation,
            "phase": report.phase,
            "conditions": merge_conditions(report.conditions, before.get("conditions"), generation, now),
            "progress": _updated_progress(state, report, before.get("progress")),
            "temporaries": report.temporaries[:MAX_TEMPORARIES],
        }
        try:
            return cls.model_validate(values).with_fields_of(before)
        except ValidationError as error:
            raise BrokenInvariant(f"status does not fit its own schema: {error}") from error

    def with_fields_of(self, previous: Mapping[str, object]) -> Self:
        """Return this status with the parts of the `previous` one that are not derived from the run's state."""
        return self


INITIAL_STATUS = {"phase": Phase.PENDING.value, "conditions": INITIAL_CONDITIONS}
"""The status of a new object, before the operator has seen it."""


# Progress as users see it: percent, rate, remaining time, and the text of the column Progress


def transfer_progress_status(seen: TransferProgress) -> ProgressStatus:
    """Convert a job's progress to status.progress. Negative or non-finite values become 0 or are omitted."""
    percent = _percent_done(seen.bytes_processed, seen.bytes_total)
    rate = _to_count(seen.rate_bytes_per_second)
    eta = None if seen.eta_seconds is None or not math.isfinite(seen.eta_seconds) else _to_count(seen.eta_seconds)
    return ProgressStatus(
        summary=_format_summary(percent, rate, eta),
        percent=percent,
        bytes_total=_to_count(seen.bytes_total),
        bytes_processed=_to_count(seen.bytes_processed),
        bytes_read=None if seen.bytes_read is None else _to_count(seen.bytes_read),
        bytes_stored=_to_count(seen.bytes_stored),
        bytes_reused=_to_count(seen.bytes_reused),
        bytes_zero=_to_count(seen.bytes_zero),
        rate_bytes_per_second=rate,
        eta_seconds=eta,
    )


def final_progress(last: ProgressStatus, *, completed: bool) -> ProgressStatus:
    """Return the progress of a transfer that has ended: without rate and ETA, and at 100 % if `completed`."""
    processed = last.bytes_total if completed else last.bytes_processed
    percent = 100 if completed else _percent_done(processed, last.bytes_total)
    return last.model_copy(
        update={
            "summary": _format_summary(percent, 0, None),
            "percent": percent,
            "bytes_processed": processed,
            "rate_bytes_per_second": 0,
            "eta_seconds": None,
        }
    )


def _to_count(number: float) -> int:
    return max(0, int(number)) if math.isfinite(number) else 0


def _percent_done(done: int, total: int) -> int:
    """Return the percentage, rounded down so that 100 means complete."""
    return min(100, max(0, done * 100 // total)) if total > 0 else 0


def _format_summary(percent: int, rate: int, eta_seconds: int | None) -> str:
    parts = [f"{percent} %"]
    if rate and percent < 100:
        parts.append(f"{format_binary_size(rate)}/s")
        if eta_seconds is not None:
            parts.append(f"ETA {format_short_duration(eta_seconds)}")
    return "  ".join(parts)


def format_short_duration(seconds: int) -> str:
    """Format a duration with at most two units: `45s`, `3m`, `1h5m`, `2d3h`."""
    if seconds < 60:
        return f"{seconds}s"
    minutes = seconds // 60
    if minutes < 60:
        return f"{minutes}m"
    hours = minutes // 60
    if hours < 24:
        return f"{hours}h{minutes % 60}m"
    return f"{hours // 24}d{hours % 24}h"


def _updated_progress(state: RunState, report: RunReport, previous: object) -> ProgressStatus | None:
    try:
        last = ProgressStatus.model_validate(previous)
    except ValidationError:
        last = None
    if report.progress is None:
        return last and final_progress(last, completed=report.phase is Phase.COMPLETED)
    progress = transfer_progress_status(report.progress)
    if last and progress.bytes_read is None and traits_of(state.transport).skips_unchanged:
        return progress.model_copy(update={"bytes_read": last.bytes_read})  # missing from the commit record
    return progress
