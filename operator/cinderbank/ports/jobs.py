"""The interface to jobs: long-running work on a bank, outside of the operator's process.

A job is a transfer, a check or a garbage collection. Requests and results can be written as JSON, so a job may run
anywhere: cinderbank.jobs has the job file, the events and the runner.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Protocol

from cinderbank.facts import (
    BackupId,
    Device,
    ImageFacts,
    ImageId,
    JobAbsent,
    JobFailed,
    JobRunning,
    TransferFacts,
    VolumeFacts,
)
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.visibility import Visibility

IMAGE_UNPROVEN = "ImageUnproven"
"""Reason: it is not certain that an image has the bytes of its volume (backup/image_proof.py)."""

NO_PROGRESS_SECONDS = 900.0
"""By default, a transfer without progress is stopped after this time. Its job must give up on an outage earlier."""


@dataclass(frozen=True, slots=True)
class ExtendedDisk:
    """The disk in the image of a temporary volume that was extended. The backup is only its beginning."""

    size_bytes: int
    needs_chunk_of_base: bool = False
    """If True, the job fails with `IMAGE_UNPROVEN` unless some chunk with data is the same as in the base backup."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupTransfer:
    """Store an image, device or RBD snapshot as chunks, index parts and manifest. The operator commits afterwards."""

    site: str
    backup_id: BackupId
    attempt: int
    """1, 2, ... It is part of every chunk's key, so that no key is written twice."""
    image: ImageFacts | Device | RbdVolume
    size_bytes: int
    """Size of the volume. An image must have this size, or that of `extended`. A slightly larger device is stored in full."""
    source: VolumeFacts
    backup_name: str
    description: str
    snapshot_at: datetime
    tags: Mapping[str, str] = field(default_factory=dict)
    server: str | None = None
    kind: Literal["backup"] = "backup"
    extended: ExtendedDisk | None = None
    no_progress_seconds: float = NO_PROGRESS_SECONDS


@dataclass(frozen=True, slots=True)
class RestoreTransfer:
    """Copy a backup into a device, an RBD image or a `queued` Glance image, or compare an `active` image with the backup."""

    site: str
    backup_id: BackupId
    attempt: int
    target: ImageId | Device | RbdVolume
    size_bytes: int
    salvage: bool = False
    """Write zeros for data that the bank has lost, instead of failing."""
    kind: Literal["restore"] = "restore"
    no_progress_seconds: float = NO_PROGRESS_SECONDS


@dataclass(frozen=True, slots=True)
class UpdateTransfer:
    """Make a standby volume equal to a backup, whatever it contains."""

    site: str
    backup_id: BackupId
    target: Device | RbdVolume
    sequence: int
    """Grows with each job for this volume. In Ceph it keeps a delayed job from writing after a later one."""
    base_id: BackupId | None = None
    """The backup that was last written to the volume."""
    base_hash: str = ""
    stamp: str = ""
    """`StandbyUpdateResult.stamp` of the last write."""
    is_untouched: bool = False
    """True if Cinder's record shows no attachment since that write. A stamp takes precedence."""
    sample: int | None = None
    """Selects the sample of unchanged chunks that is compared. None disables sampling."""
    kind: Literal["update"] = "update"
    no_progress_seconds: float = NO_PROGRESS_SECONDS

    @property
    def size_bytes(self) -> int:
        return self.target.size_bytes


@dataclass(frozen=True, slots=True)
class CompareTransfer:
    """Compare a drill's scratch volume, as a device or an `active` image, with the backup. It changes nothing."""

    site: str
    backup_id: BackupId
    target: ImageId | Device | RbdVolume
    size_bytes: int
    volume_bytes: int
    """Size of the scratch volume, which the image's disk must have. Data beyond the backup's end is not compared."""
    kind: Literal["compare"] = "compare"
    no_progress_seconds: float = NO_PROGRESS_SECONDS


@dataclass(frozen=True, slots=True)
class CopyTransfer:
    """Copy a committed backup into another bank, and commit the copy. It needs no cloud."""

    site: str
    """The site that wrote the backup. Its copy belongs to the same site."""
    backup_id: BackupId
    copy_id: BackupId
    """Id of the copy. The same as backup_id, unless the other bank had a session with that id that has ended."""
    size_bytes: int
    """Size of the volume. The backup must have exactly this size."""
    allow_plain: bool = False
    """True if an encrypted backup may be written into a bank that does not encrypt."""
    kind: Literal["copy"] = "copy"
    no_progress_seconds: float = NO_PROGRESS_SECONDS


Transfer = BackupTransfer | RestoreTransfer | UpdateTransfer | CompareTransfer | CopyTransfer


def job_volume(request: object) -> Device | RbdVolume | None:
    """Return the volume that a job accesses directly, or None. Such a job needs no cloud credentials."""
    found: object = None
    if isinstance(request, BackupTransfer):
        found = request.image
    elif isinstance(request, RestoreTransfer | UpdateTransfer | CompareTransfer):
        found = request.target
    return found if isinstance(found, Device | RbdVolume) else None


def job_device(request: object) -> Device | None:
    found = job_volume(request)
    return found if isinstance(found, Device) else None


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """What to check. `level` is manifest, existence, sample or full."""

    level: str
    backup_id: BackupId | None = None
    """None means every backup in the bank, of all sites."""
    sample_percent: int = 100
    seed: int = 0
    kind: Literal["check"] = "check"
    expected: tuple[tuple[str, BackupId], ...] = ()
    """Site and ID of backups that have a VolumeBackup, and so must exist or have been deleted."""
    requires_backups: bool = False
    """Whether a bank without a trace of any backup counts as not checked."""
    visibility: Visibility | None = None
    """If set, only the backups that it shows are checked."""


@dataclass(frozen=True, slots=True)
class DamagedBackup:
    """A backup that is damaged, or that could not be checked (`outcome` unchecked)."""

    backup_id: str
    site: str
    volume_id: str
    outcome: str
    problem: str
    lost_bytes: int
    lost: tuple[tuple[int, int], ...]
    """First and last byte of some of the lost ranges of the volume."""


@dataclass(slots=True)
class CheckProgress:
    """The progress or result of a check, which updates these counters as it runs."""

    percent: float = 0.0
    backups: int = 0
    """How many backups were checked."""
    ok: int = 0
    damaged: int = 0
    unchecked: int = 0
    flaws: int = 0
    """Number of problems that are not about chunks. `cinderbank bank repair` fixes most of them."""
    flaws_unchecked: int = 0
    """Number of objects that cannot be checked without a key, or by this version."""
    chunks: int = 0
    """Number of distinct chunks whose existence was checked."""
    chunks_read: int = 0
    bytes_read: int = 0
    """Number of stored bytes that were read and compared."""
    examples: tuple[DamagedBackup, ...] = ()
    """The first of the damaged or unchecked backups."""


@dataclass(frozen=True, slots=True)
class CheckEnded:
    """The result of a check that ran to its end, whether or not it found damage."""

    progress: CheckProgress
    problems: tuple[str, ...] = ()
    """Some of the problems that are not about a single backup."""


CheckFacts = JobAbsent | JobRunning[CheckProgress] | CheckEnded | JobFailed


@dataclass(frozen=True, slots=True)
class GcRequest:
    """Delete the data in a bank that no backup needs."""

    max_delete_percent: int
    """Refuse to delete more than this share of all chunks."""
    kind: Literal["collection"] = "collection"


@dataclass(frozen=True, slots=True)
class GcEnded:
    """The result of a garbage collection that read the whole bank. A failed one also leaves the bank consistent."""

    freed_objects: int
    freed_bytes: int
    refused_deletes: int
    """Number of objects that the store refused to delete, for example because of an object lock."""
    complete: bool
    """False if there is more to delete."""
    kept_volumes: int = 0
    """Number of volumes of which nothing was deleted, because it is unknown what their backups need."""
    kept_message: str | None = None
    """Why the first of the `kept_volumes` was skipped, and what to do about it."""
    current_bytes: int | None = None
    """Size of the bank's current objects afterwards. None if the listing failed, and from a Job before version 0.6.0."""
    live_backups: int | None = None
    """Number of backups that it kept. None from a Job before version 0.6.0."""
    deferred_backups: int = 0
    """Number of deleted backups whose space is freed later, because the store's listings can be stale."""


GcFacts = JobAbsent | JobRunning[None] | GcEnded | JobFailed


class Jobs[Request, Facts](Protocol):
    """The jobs of one custom resource, at most one at a time. Only some runners keep their jobs when the operator
    restarts, so `observe` then returns either JobAbsent or what the job has done in the meantime."""

    def observe(self) -> Facts:
        """Return the state or result of the latest job. Raise Unavailable if that is unknown: it may still run."""

    def start(self, request: Request) -> None:
        """Start a job. Returns at once. Raises Conflict while another one runs, and Unavailable if no slot is free
        (NoTransferSlot, NoCheckSlot, NoCollectionSlot)."""

    def forget(self) -> None:
        """End a running job and discard its result. Returns once no part of it runs any more. Idempotent. Raises
        Unavailable if that takes too long: call it again."""


Transfers = Jobs[Transfer, TransferFacts]
Checks = Jobs[CheckRequest, CheckFacts]
GcJobs = Jobs[GcRequest, GcFacts]
