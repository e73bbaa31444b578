"""The status fields that VolumeBackup and VolumeRestore have in common.

There are two sorts of fields. The operator reads back what it has to remember; these fields have the names of
`runs.state.Memory`. All others are only shown to users and come from `Report`.

Nothing that is read is trusted, because anyone who may patch a status may have written it. An invalid value that has to
be remembered raises InvalidSpec: a guess could leave resources behind in the cloud. Invalid values of other fields are
ignored.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import fields
from datetime import datetime
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, ValidationError

from cinderbank.errors import BrokenInvariant
from cinderbank.facts import TransferProgress
from cinderbank.model import (
    WAITING,
    ApiModel,
    BackupULID,
    CloudID,
    Conditions,
    Count,
    Cut,
    Matching,
    ObjectName,
    SiteName,
    Text,
    Time,
    Word,
    adapter,
    merge_conditions,
    rule,
)
from cinderbank.runs.pvc.creator import CreatorKind
from cinderbank.runs.pvc.interface import AccessMode, VolumeMode
from cinderbank.runs.pvc.metadata import MOST_KEY_CHARACTERS, MOST_NAMED
from cinderbank.runs.state import TERMINAL_PHASES, Memory, Phase, Report

TEMPORARIES_LIMIT = 64

Metadata = Annotated[dict[str, Annotated[str, Field(max_length=65536)]], Field(max_length=1024)]

AccessModes = Annotated[tuple[AccessMode, ...], Field(max_length=4)]
StorageClassName = Annotated[
    str,
    Field(max_length=253),
    Matching("^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$", "must be the name of a StorageClass, or empty for none"),
]


class ClaimMetadata(ApiModel):
    """The labels and annotations of a claim, without those that belong to its cluster."""

    labels: Metadata = Field(default_factory=dict)
    """The labels of the claim, without those that belong to its cluster."""
    annotations: Metadata = Field(default_factory=dict)
    """The annotations."""
    left_out: Annotated[tuple[Annotated[str, Cut(MOST_KEY_CHARACTERS)], ...], Field(max_length=MOST_NAMED)] = ()
    """Keys that are not kept because they are too large or invalid."""


class ClaimCreator(ApiModel):
    """What created a backed-up PVC."""

    kind: CreatorKind = CreatorKind.UNKNOWN
    """Manifest (a StatefulSet or a deployment tool), Controller, Pod (an ephemeral volume) or Unknown."""
    evidence: Annotated[str, Cut(512)] = ""
    """The owner, field manager or label that shows it."""
    guessed: bool = False
    """True if the evidence is weak."""


class ClaimStatus(ApiModel):
    """A PersistentVolumeClaim and its PersistentVolume."""

    name: ObjectName
    """Name of the PersistentVolumeClaim in this namespace."""
    persistent_volume: ObjectName
    """Name of the PersistentVolume."""
    storage_class: StorageClassName = Field(alias="storageClassName", default="")
    """Its StorageClass; empty for none."""
    access_modes: AccessModes = ()
    """Its access modes."""
    volume_mode: VolumeMode = VolumeMode.FILESYSTEM
    """Filesystem or Block."""
    fs_type: Annotated[str, Field(max_length=32)] = ""
    """File system that the PersistentVolume names, if any. `unknown` if the operator may not read it."""
    metadata: ClaimMetadata | None = None
    """The labels and annotations that a backup stores, or that a restore gives to a claim that it creates."""
    creator: ClaimCreator | None = None
    """Only in a restore: what created the backed-up PVC. See docs/databases.md."""


class Progress(ApiModel):
    """How far the transfer is. All figures count bytes of the volume, except bytesStored."""

    summary: Word = Field(description="The most important figures in one line, for example `41 %  212 MiB/s  ETA 3m`.")
    percent: Annotated[int, Field(ge=0, le=100)]
    """Share of the volume that is done. 100 only if all of it is."""
    bytes_total: Count
    """Size of the volume in bytes."""
    bytes_processed: Count
    """Bytes of the volume that are done."""
    bytes_stored: Count
    """Bytes written into the bank, after compression. 0 for a restore."""
    bytes_reused: Count
    """Bytes that an earlier backup had already stored."""
    bytes_zero: Count
    """Bytes in chunks that contain only zeros, which are skipped. Zeros in other chunks are not counted here; compression
    removes them."""
    rate_bytes_per_second: Count
    """Current speed in bytes of the volume per second. 0 if no transfer runs."""
    eta_seconds: Count | None = None
    """Estimated seconds until the transfer is done. Set only while the speed has been steady for a while."""


class VolumeEncryption(ApiModel):
    """How Cinder encrypts the volume. It does not contain the key."""

    provider: Word
    """For example luks."""
    cipher: Word = ""
    """For example aes-xts-plain64."""
    key_size_bits: Annotated[int, Field(ge=0, le=1 << 20)] = 0
    """For example 256."""
    control_location: Word = ""
    """Where the volume is decrypted. front-end: on the server's host."""
    key_id: Annotated[str, Field(max_length=64, pattern="^[A-Za-z0-9-]*$")] = ""
    """Id of the key in the key manager of the volume's own site."""


class SourceVolume(ApiModel):
    """The backed-up volume, as it was when the backup began."""

    id: CloudID = Field(alias="volumeID")
    """Id of the volume in Cinder."""
    name: Word = ""
    """Name of the volume."""
    size_gib: Count
    """Provisioned size in GiB."""
    description: Text = ""
    """Description of the volume."""
    volume_type: Word = ""
    """Volume type, for example ssd."""
    availability_zone: Word = ""
    """Availability zone, for example nova."""
    bootable: bool = False
    """True if a server can boot from the volume."""
    encrypted: bool = False
    """True if Cinder encrypts the volume."""
    encryption: VolumeEncryption | None = None
    """How the volume is encrypted. For a restore it is set only if the key is stored in the bank with the backup."""
    status: Word = ""
    """Cinder's status of the volume at that time, for example in-use."""
    snapshot_id: CloudID | None = None
    """Id of the snapshot that the volume was created from, if any."""
    created_at: Time | None = Field(alias="createdTime", default=None)
    """When the volume was created."""
    metadata: Metadata = Field(default_factory=dict)
    """Metadata of the volume. It is stored in the backup."""
    image_metadata: Metadata = Field(default_factory=dict)
    """Properties of the image that the volume was created from. They are needed to boot from it."""
    server_ids: tuple[CloudID, ...] = Field(alias="serverIDs", default=(), max_length=4096)
    """Ids of the servers that the volume was attached to."""


class Intent(ApiModel):
    """An action that the operator began. After a lost answer it uses this to find the result."""

    step: Word
    """The action, for example snapshot or transfer."""
    at: Time = Field(alias="time")
    """Time just before the request was sent."""
    tries: Count = 1
    """How often the action was started because its earlier result failed or disappeared. Tries before a change of
    transport do not count."""
    resource_id: Annotated[str, Field(max_length=64, pattern="^[A-Za-z0-9._-]*$")] = ""
    """Id of the result, if it is known."""
    seen: bool = False
    """True once the result was confirmed, so that it cannot appear late."""


class LastError(ApiModel):
    """The last error. It stays after a retry has succeeded."""

    reason: Word
    """One stable CamelCase word, for example QuotaExceeded."""
    message: Text
    """What failed, and what to do about it."""
    request_id: Word = ""
    """OpenStack's request id (req-...), which the logs of the cloud contain."""
    at: Time = Field(alias="time")
    """When the error occurred."""
    retryable: bool
    """True if the operator retries by itself."""


class Delay(ApiModel):
    """What has held the run up since its last progress."""

    state: Literal["Unobserved", "Failing", "Waiting", "Queued", "Working"]
    """Unobserved: cloud, bank or cluster cannot be read. Failing: a step or a transfer fails. Waiting: for a Pod, a claim
    or a resource. Queued: others come first. Working: the cause is gone, but the run is no further than before."""
    reason: Word = ""
    """The latest cause in one stable CamelCase word, for example PodNotStarted."""
    message: Text = ""
    """The latest cause, for people."""
    at: Time = Field(alias="time")
    """The seconds are counted up to this time."""
    needs_person: bool = False
    """True if the cause stays until someone corrects it."""
    held_seconds: Count = 0
    """How long the run was held up, by all causes together."""
    paused_seconds: Count = 0
    """How long it has been Working, or Queued at the same position."""
    worked_seconds: Count = 0
    """How long it had worked before. The more work would be lost, the longer the run waits."""


class Outcome(ApiModel):
    """How the run ends. It is written once. While final is false, the clean-up is still in progress."""

    phase: Literal["Completed", "Failed", "Canceled"]
    """Completed, Failed or Canceled."""
    reason: Word
    """One stable CamelCase word that says why."""
    message: Text
    """An explanation for people."""
    at: Time = Field(alias="time")
    """When the outcome was decided."""
    final: bool = False
    """True once no temporary resource is left in the cloud."""


class NoDevice(ApiModel):
    """Why the volume is not used as a device."""

    reason: Word
    """One stable CamelCase word, for example DriverMissing."""
    message: Text
    """What is missing, and what to do about it."""


class Temporary(ApiModel):
    """A temporary resource that currently exists because of this object."""

    kind: Word
    """snapshot, volume, image, persistentvolume or persistentvolumeclaim."""
    id: CloudID
    """Its id in Cinder or Glance, or its uid in Kubernetes."""
    name: Word = ""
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

    memory: ClassVar[type[Memory]]
    """The class of what a status of this kind remembers."""

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    phase: Phase | None = None
    """Phase of the run. A backup goes through Pending, Snapshotting, Cloning, Imaging, Transferring, Committing and
    CleaningUp. A restore goes through Pending, Transferring, CreatingVolume and CleaningUp; a drill also through
    Imaging and Comparing. With a device there is no Imaging, and CreatingVolume comes before Transferring.
    Queued means that it waits for a free transfer slot. Both end in Completed, Failed or
    Canceled. After that the phase only changes to Deleting."""
    conditions: Conditions | None = None
    """Ready (True when Completed), Reconciling (True while the operator works on it), Stalled (True when someone has to
    act), Accepted, Banked, CleanedUp."""
    progress: Progress | None = None
    """How far the transfer is."""
    backup_id: BackupULID | None = None
    """Id of the backup in the bank: 26 letters and digits that sort by time. For a VolumeBackup it is chosen before
    anything is created; with the name of the site it identifies the backup at every other site. For a VolumeRestore it
    is the backup that is restored."""
    site: SiteName | None = None
    """Site that wrote the backup (spec.site of its BackupBank)."""
    project: Word | None = None
    """The OpenStack project in which the temporary resources are: its id, region and Keystone."""
    cloud: Word | None = None
    """Cloud, project and region, for people. The wording may change in any release."""
    nodes_project: Word | None = None
    """The project of the cluster's nodes, if a volume is moved there to be attached."""
    source: SourceVolume | None = None
    """The backed-up volume, as it was at that time."""
    claim: ClaimStatus | None = Field(alias="persistentVolumeClaim", default=None)
    """The PersistentVolumeClaim and its PersistentVolume. For a backup: the claim that has the source. For a restore:
    the claim that gets the new volume."""
    snapshot_taken_at: Time | None = Field(alias="snapshotTime", default=None)
    """Time of the snapshot. The backup does not contain anything written later."""
    size_bytes: Count | None = None
    """Size of the volume in bytes."""
    content_hash: Annotated[str, Field(max_length=128, pattern="^[0-9a-f]*$")] | None = None
    """Identifies the content: SHA-256 over the hashes of its chunks."""
    content_format: Annotated[str, Cut(64)] | None = None
    """The disk image format that the volume's own bytes look like, such as qcow2, vmdk or luks. Unset for an ordinary
    disk. A cloud may mistake such a volume for an image."""
    transport: Literal["Device", "Raw", "Qcow2", "Vdi"] | None = None
    """Device, or the image format in which the data goes through Glance: as in spec.transport, or as Auto chose."""
    no_device: NoDevice | None = None
    """Why the volume is not used as a device, although spec.transport allows that."""
    transport_reason: Annotated[str, Field(max_length=64)] | None = None
    """Why this transport was chosen, in one stable CamelCase word, for example MostlyEmpty."""
    started_at: Time | None = Field(alias="startTime", default=None)
    """When the work began."""
    completed_at: Time | None = Field(alias="completionTime", default=None)
    """When the run ended as Completed, Failed or Canceled."""
    outcome: Outcome | None = None
    """How the run ends."""
    last_error: LastError | None = None
    """The last error. It stays after a retry has succeeded."""
    failures: Count = 0
    """Number of failures in a row. The operator waits longer after each of them. spec.retryLimit does not limit these,
    but the tries in intents."""
    next_try_at: Time | None = Field(alias="nextTryTime", default=None)
    """When the operator retries after a failure."""
    delay: Delay | None = None
    """What has held the run up since its last progress, and for how long."""
    furthest_bytes: Count | None = None
    """The most bytes that any attempt of the present transfer has processed. Only more than this counts as progress."""
    transfer_attempt: Count = 0
    """How many transfers were started."""
    temporaries: Annotated[tuple[Temporary, ...], Field(max_length=TEMPORARIES_LIMIT)] = ()
    """Temporary resources that currently exist because of this object. Empty after the clean-up."""
    intents: Annotated[tuple[Intent, ...], Field(max_length=32)] = ()
    """Actions that the operator has begun. For its own use."""

    @classmethod
    def remembered(cls, raw: object) -> Memory:
        """The memory in a status, as the API server returned it, or None. Raises InvalidSpec."""
        if isinstance(raw, Mapping):
            raw = {k: v for k, v in raw.items() if k not in _NOT_READ_BACK and v is not None}
        found = cls.read(raw, "status").model_dump()
        memory: Memory = adapter(cls.memory).validate_python({k: v for k, v in found.items() if v is not None})
        return memory

    @classmethod
    def of(cls, memory: Memory, report: Report, previous: object, generation: int, now: datetime) -> Self:
        """The status to write. `previous` is the one that was read: its conditions keep their times, and its progress
        stays visible.

        Raises BrokenInvariant if the schema does not allow the result, because the API server would refuse it.
        """
        before = previous if isinstance(previous, Mapping) else {}
        found = {
            **{each.name: getattr(memory, each.name) for each in fields(memory)},
            "transport_reason": memory.transport_reason or None,
            "observed_generation": generation,
            "phase": report.phase,
            "conditions": merge_conditions(report.conditions, before.get("conditions"), generation, now),
            "progress": _progress(report, before.get("progress")),
            "temporaries": report.temporaries[:TEMPORARIES_LIMIT],
        }
        try:
            return cls.model_validate(found).with_deprecated(memory, before)
        except ValidationError as wrong:
            raise BrokenInvariant(f"status does not fit its own schema: {wrong}") from wrong

    def with_deprecated(self, memory: Memory, previous: Mapping[str, object]) -> Self:
        """Returns this status with the values of its deprecated fields."""
        return self


UNSEEN = {"phase": Phase.PENDING.value, "conditions": WAITING}
"""The status of a new object, before the operator has seen it."""


# --- progress for people: percent, rate, time left, and the text of the column Progress -------------

_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")


def progress_of(seen: TransferProgress) -> Progress:
    """The progress that a transfer reported, for the status. Invalid values (negative, infinite) become 0 or are left
    out."""
    percent = _percent(seen.bytes_processed, seen.bytes_total)
    rate = _whole(seen.rate_bytes_per_second)
    eta = None if seen.eta_seconds is None or not math.isfinite(seen.eta_seconds) else _whole(seen.eta_seconds)
    return Progress(
        summary=_summary(percent, rate, eta),
        percent=percent,
        bytes_total=_whole(seen.bytes_total),
        bytes_processed=_whole(seen.bytes_processed),
        bytes_stored=_whole(seen.bytes_stored),
        bytes_reused=_whole(seen.bytes_reused),
        bytes_zero=_whole(seen.bytes_zero),
        rate_bytes_per_second=rate,
        eta_seconds=eta,
    )


def at_rest(last: Progress, *, completed: bool) -> Progress:
    """The last progress of a transfer that has ended: without rate and remaining time, and complete if Completed."""
    processed = last.bytes_total if completed else last.bytes_processed
    percent = 100 if completed else _percent(processed, last.bytes_total)
    return last.model_copy(
        update={
            "summary": _summary(percent, 0, None),
            "percent": percent,
            "bytes_processed": processed,
            "rate_bytes_per_second": 0,
            "eta_seconds": None,
        }
    )


def _whole(number: float) -> int:
    return max(0, int(number)) if math.isfinite(number) else 0


def _percent(done: int, total: int) -> int:
    """Rounded down, so that 100 means all."""
    return min(100, max(0, done * 100 // total)) if total > 0 else 0


def _summary(percent: int, rate: int, eta_seconds: int | None) -> str:
    parts = [f"{percent} %"]
    if rate and percent < 100:
        parts.append(f"{shown_bytes(rate)}/s")
        if eta_seconds is not None:
            parts.append(f"ETA {shown_seconds(eta_seconds)}")
    return "  ".join(parts)


def shown_bytes(count: int) -> str:
    """1536 -> `1.5 KiB`. No decimals from 10 on."""
    value, unit = float(count), 0
    while value >= 1024 and unit < len(_UNITS) - 1:
        value, unit = value / 1024, unit + 1
    digits = 0 if unit == 0 or value >= 10 else 1
    return f"{value:.{digits}f} {_UNITS[unit]}"


def shown_seconds(seconds: int) -> str:
    """The two largest units: `45s`, `3m`, `1h5m`, `2d3h`."""
    if seconds < 60:
        return f"{seconds}s"
    minutes = seconds // 60
    if minutes < 60:
        return f"{minutes}m"
    hours = minutes // 60
    if hours < 24:
        return f"{hours}h{minutes % 60}m"
    return f"{hours // 24}d{hours % 24}h"


def _progress(report: Report, previous: object) -> Progress | None:
    if report.progress is not None:
        return progress_of(report.progress)
    try:
        last = Progress.model_validate(previous)
    except ValidationError:
        return None
    return at_rest(last, completed=report.phase is Phase.COMPLETED)
