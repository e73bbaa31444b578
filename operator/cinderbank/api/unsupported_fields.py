"""The models of spec.copies of a VolumeBackup and spec.verify of a policy, which the operator does not act on.

They are in the CRDs because stored objects have them. Otherwise the API server would drop them, and the copies and
checks would stop without notice. The modules named unsupported_* in controllers/ report them.
"""

from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.backup_bank import PlainCopy
from cinderbank.api.bank_check import CheckLevel
from cinderbank.api.run_status import ProgressStatus
from cinderbank.model import ApiModel, BackupULID, Count, ObjectName, ObjectRef, Time, TruncateTo, rule

COPIES_NOT_SUPPORTED = "CopiesNotSupported"
VERIFY_NOT_SUPPORTED = "VerifyNotSupported"

MAX_COPIES = 8


class CopyTarget(ApiModel):
    """Another bank that gets a copy of the backup."""

    bank_ref: ObjectRef
    """The BackupBank that gets the copy. It must have the same site as the bank of the backup."""
    plain_copy: PlainCopy = PlainCopy.REFUSED
    """Whether an encrypted backup may be copied into a bank without encryption."""


COPIES_RULES = (
    rule(
        "!has(self.copies) || !has(self.bankRef) || self.copies.all(one, one.bankRef.name != self.bankRef.name)",
        "a copy must go to another bank than bankRef",
        field="copies",
    ),
    rule(
        "!has(self.copies) || self.copies.all(one,"
        " self.copies.exists_one(other, other.bankRef.name == one.bankRef.name))",
        "each bank can have one copy",
        field="copies",
    ),
)
CopyPhase = Literal["Pending", "Copying", "Retrying", "Stalled", "Completed", "Deleting", "Deleted", "Left"]


class CopyStatus(ApiModel):
    """One copy of the backup in another bank."""

    bank: ObjectName
    """Name of the BackupBank with the copy."""
    backup_id: BackupULID
    """ID of the copy in that bank. It is the ID of the backup, unless that bank has lost an earlier copy."""
    phase: CopyPhase
    """Completed if the copy was made. The operator removes the entries with another phase."""
    reason: Annotated[str, TruncateTo(128)]
    """Stable, machine-readable reason in CamelCase."""
    message: Annotated[str, TruncateTo(1024)]
    """Human-readable explanation."""
    last_transition_time: Time | None = None
    """When the phase last changed."""
    attempts: Count = 0
    """How many jobs were started for the copy."""
    failures: Count = 0
    """Number of consecutive failures."""
    next_try_time: Time | None = None
    """When the operator retries after a failure."""
    completion_time: Time | None = None
    """When the copy was completed."""
    locked_until: Time | None = None
    """When the S3 Object Lock of the copy expires, according to its commit record. Unset if the copy is not locked."""
    progress: ProgressStatus | None = None
    """Progress of the copy."""


CopyStatuses = Annotated[
    tuple[CopyStatus, ...],
    Field(
        max_length=MAX_COPIES,
        json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["bank"]},
    ),
]


class PolicyVerify(ApiModel):
    """BankChecks of the banks of a policy, on a schedule."""

    rules = (
        rule(
            "has(self.samplePercent) == (!has(self.level) || self.level == 'Sample')",
            "samplePercent is required with level Sample, and not allowed otherwise",
        ),
    )

    schedule: Annotated[str, Field(min_length=1, max_length=128)]
    """Cron schedule in the format of spec.schedule. spec.timeZone, spec.jitter and spec.suspend apply to it."""
    level: CheckLevel = CheckLevel.SAMPLE
    """Level of the BankChecks: Manifest, Existence, Sample or Full."""
    sample_percent: Annotated[int, Field(ge=1, le=100)] | None = None
    """Percentage of chunks that each BankCheck reads at level Sample. Each continues where the previous one ended."""
    successful_history_limit: Annotated[int, Field(ge=0, le=100)] = 3
    """Number of BankChecks of each bank that are kept if they found it intact. The last one is always kept."""
    failed_history_limit: Annotated[int, Field(ge=0, le=100)] = 3
    """Number of other BankChecks of each bank that are kept."""


class VerifyStatus(ApiModel):
    """State of the schedule of spec.verify."""

    next_run_time: Time | None = None
    """When the next BankChecks are created."""
    last_run_time: Time | None = None
    """Scheduled time of the last BankChecks."""
    runs: Count = 0
    """Number of runs, which is the seed of the next one."""
    missed_runs: Count = 0
    """Total number of missed runs."""
    scheduled_until: Time | None = None
    """All scheduled times up to this one were run, missed or suspended."""
    observed_schedule: Annotated[str, Field(max_length=256)] | None = None
    """The schedule and time zone that scheduledUntil refers to."""
