"""The data of one reconciliation: the request, the persisted state (`RunState`), the observation and the report.

controllers/runs/reconciler.py builds a `Record` from a custom resource, and writes the state and the report into its
status. The report is never read back.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum

from cinderbank.errors import CinderbankError, ResourceFailed
from cinderbank.facts import (
    BackupId,
    Condition,
    DeviceFacts,
    ImageFacts,
    ImageId,
    JobAbsent,
    NoDevice,
    RunWarning,
    SnapshotId,
    TransferFacts,
    TransferProgress,
    UserMessage,
    VolumeFacts,
    VolumeId,
)
from cinderbank.ports.ceph import CephAccess
from cinderbank.runs.pvc.interface import PvcVolume
from cinderbank.runs.quota import Shortage


class Phase(StrEnum):
    """The values of `status.phase`. A phase only moves forward, except for Queued and a change of the transport.
    The last three never change."""

    PENDING = "Pending"
    # backup
    SNAPSHOTTING = "Snapshotting"
    CLONING = "Cloning"
    IMAGING = "Imaging"
    QUEUED = "Queued"
    TRANSFERRING = "Transferring"
    COMMITTING = "Committing"
    # restore (Queued and Transferring are shared)
    CREATING_VOLUME = "CreatingVolume"
    # drill (Imaging is shared)
    COMPARING = "Comparing"
    # both
    CLEANING_UP = "CleaningUp"
    DELETING = "Deleting"
    COMPLETED = "Completed"
    FAILED = "Failed"
    CANCELED = "Canceled"


TERMINAL_PHASES = frozenset({Phase.COMPLETED, Phase.FAILED, Phase.CANCELED})


class Transport(StrEnum):
    """How a job reaches a volume: in Ceph, as a device, or as an image in Glance. A choice is never AUTO or GLANCE."""

    AUTO = "Auto"
    CEPH = "Ceph"
    DEVICE = "Device"
    GLANCE = "Glance"
    """Like AUTO, but always an image."""
    RAW = "Raw"
    QCOW2 = "Qcow2"
    """Only for restores."""
    VDI = "Vdi"
    """Only for backups, and for reading back the scratch volume of a drill."""

    @property
    def disk_format(self) -> str:
        """Glance's name of the format, or `raw` if none was chosen."""
        return "raw" if self is Transport.AUTO else self.value.lower()

    @property
    def allows_any_format(self) -> bool:
        """True if the operator chooses the format of the image, and may change it."""
        return self in (Transport.AUTO, Transport.GLANCE)

    @property
    def is_sparse(self) -> bool:
        """True if the image contains only used data, so that Cinder has to convert it."""
        return self in (Transport.QCOW2, Transport.VDI)


_THROUGH_GLANCE = (Transport.AUTO, Transport.GLANCE, Transport.RAW, Transport.QCOW2, Transport.VDI)


@dataclass(frozen=True, slots=True)
class TransportChoice:
    transport: Transport
    reason: str
    """One stable CamelCase word."""
    message: str


@dataclass(frozen=True, slots=True)
class RunIdentity:
    """Identifies the custom resource. `uid` distinguishes it from an earlier object of the same name."""

    namespace: str
    name: str
    uid: str
    generation: int
    deleting: bool = False
    has_finalizer: bool = False


@dataclass(frozen=True, slots=True)
class RunTimeouts:
    """How long a step may take before it counts as failed. `no_progress` applies to the transfer."""

    snapshot: timedelta = timedelta(minutes=10)
    clone: timedelta = timedelta(hours=1)
    image: timedelta = timedelta(hours=6)
    no_progress: timedelta = timedelta(minutes=15)
    attach: timedelta = timedelta(minutes=5)


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """The validated part of `spec` that backups and restores have in common."""

    cancel: bool = False
    timeouts: RunTimeouts = RunTimeouts()
    retry_limit: int = 3
    transport: Transport = Transport.AUTO


@dataclass(frozen=True, slots=True)
class StepIntent:
    """The latest start of one step. It is written before a create, so that a lost response is noticed."""

    step: str
    at: datetime
    tries: int = 1
    """How often the step was started, counting retries after its resource failed or disappeared. 0 after a reset."""
    resource_id: str = ""
    """The ID from the cloud's response or from a listing. Empty while it is unknown whether the resource exists."""
    seen: bool = False
    """True once a later read has confirmed the effect. Nothing of this intent can appear late any more."""


@dataclass(frozen=True, slots=True)
class RecordedError:
    reason: str
    message: str
    at: datetime
    retryable: bool
    request_id: str = ""


class DelayState(StrEnum):
    """What a delayed run does at present. The first three count towards its limit."""

    UNOBSERVED = "Unobserved"
    FAILING = "Failing"
    WAITING = "Waiting"
    QUEUED = "Queued"
    WORKING = "Working"


@dataclass(frozen=True, slots=True)
class RunDelay:
    """What has delayed a run since its last progress (runs/wait_limits.py). The seconds are counted up to `at`."""

    state: DelayState
    reason: str
    message: str
    at: datetime
    needs_person: bool = False
    held_seconds: int = 0
    paused_seconds: int = 0
    worked_seconds: int = 0


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """How the run ends. It is written once. Until `final` is true, the clean-up is still in progress."""

    phase: Phase
    reason: str
    message: str
    at: datetime
    final: bool = False
    """True once no temporary resource is left, except for those of `intents.outlives_run`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunState:
    """The state of a run that is persisted in its status: only what cannot be observed in the cloud or the bank."""

    project: str | None = None
    """The OpenStack project in which the run creates its resources."""
    cloud: str | None = None
    """The cloud, project and region, for display."""
    nodes_project: str | None = None
    """Set if a volume has to be moved into this project before it can be attached."""
    backup_id: BackupId | None = None
    site: str | None = None
    """The site that wrote the backup. For a backup this is our own site."""
    started_at: datetime | None = None
    source: VolumeFacts | None = None
    """The source volume as it was when the run began. Its status is not current."""
    pvc: PvcVolume | None = None
    """For a backup: the PVC that led to the source volume. For a restore: the PVC that gets the new volume."""
    snapshot_taken_at: datetime | None = None
    size_bytes: int | None = None
    content_hash: str | None = None
    content_format: str | None = None
    """The disk image format that the volume's own bytes look like (qcow2, vmdk, luks, ...), if any."""
    transport: Transport | None = None
    """Set when it is chosen, before the first image is requested."""
    transport_reason: str = ""
    no_device: NoDevice | None = None
    no_ceph: RunWarning | None = None
    intents: tuple[StepIntent, ...] = ()
    transfer_attempt: int = 0
    failures: int = 0
    """Number of failures in a row of the current step."""
    next_try_at: datetime | None = None
    last_error: RecordedError | None = None
    outcome: RunOutcome | None = None
    completed_at: datetime | None = None
    delay: RunDelay | None = None
    furthest_bytes: int | None = None
    """The most bytes that any attempt of the current transfer has processed."""

    @property
    def has_standby_volume(self) -> bool:
        """True for a restore that updates or takes a standby volume instead of creating one."""
        return False

    @property
    def restored_volume_id(self) -> str | None:
        """The volume of a restore that has completed. It is the result, and no longer temporary."""
        return None

    @property
    def is_direct(self) -> bool:
        """True if a transport is chosen whose job accesses the data itself, without a Glance image."""
        return self.transport is not None and self.transport not in _THROUGH_GLANCE

    @property
    def is_final(self) -> bool:
        return self.outcome is not None and self.outcome.final

    @property
    def current_error(self) -> RecordedError | None:
        """The error that the operator is backing off from. None if the last reconciliation succeeded."""
        return self.last_error if self.failures > 0 else None


def required[T](value: T | None) -> T:
    """Return a value that the persisted state must have by now. Raise ResourceFailed (StatusLost) if it is None."""
    if value is None:
        raise ResourceFailed(
            "the status of this object was emptied or edited, and does not contain what the operator needs to"
            " continue. Everything it created is deleted; create a new object",
            reason="StatusLost",
        )
    return value


@dataclass(frozen=True, slots=True)
class Record:
    identity: RunIdentity
    request: Request
    state: RunState

    @property
    def is_canceled(self) -> bool:
        return self.request.cancel or self.identity.deleting

    @property
    def is_ending(self) -> bool:
        return self.state.outcome is not None or self.is_canceled


@dataclass(frozen=True, slots=True, kw_only=True)
class RunObserved(Record):
    """Everything that the next step depends on, as it was observed in this reconciliation.

    Resources are those with cinderbank's tag or name for this object, oldest first. Volumes are read before images. So
    if a volume was `available`, its upload had ended before the image was read, and an image that is not `active` has
    failed.
    """

    now: datetime
    is_offline: bool = False
    """True if the cloud or the bank cannot be reached. Then nothing below was observed."""
    queue_error: CinderbankError | None = None
    """Set while the run waits in the run queue, and so may create nothing in the cloud."""
    shortage: Shortage | None = None
    """Why the quota does not allow the next step."""
    volumes: Sequence[VolumeFacts] = ()
    images: Sequence[ImageFacts] = ()
    transfer: TransferFacts = field(default_factory=JobAbsent)
    messages: Sequence[UserMessage] = ()
    """Cinder's messages about failed resources since their step began, newest first."""
    can_attach: bool = False
    """True if the volume can be used as a device. Observed only until a transport is chosen."""
    ceph: tuple[CephAccess, ...] = ()
    """The Ceph clusters that may be used. Observed to choose the transport, and before each job."""
    device: DeviceFacts | None = None
    moved: frozenset[VolumeId] = frozenset()
    """The IDs of the `volumes` that are in the project of the nodes."""
    unread: CinderbankError | None = None
    """The error that left this observation incomplete. Only a clean-up continues then, with what could be read."""
    unread_kinds: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class TempResource:
    """A resource that currently exists because of this object and that will be deleted."""

    kind: str
    """snapshot | volume | image | secret | persistentvolume | persistentvolumeclaim"""
    id: SnapshotId | VolumeId | ImageId | str
    name: str


@dataclass(frozen=True, slots=True)
class RunReport:
    """What the status shows to users. It is computed again in every reconciliation."""

    phase: Phase
    conditions: tuple[Condition, ...]
    progress: TransferProgress | None = None
    """None if there is no new progress. The status then keeps the last one."""
    temporaries: tuple[TempResource, ...] = ()
