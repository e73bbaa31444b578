"""The deprecated fields, which keep working (docs/upgrade.md): their models, and warnings that name the successors."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Literal

from pydantic import Field

from cinderbank import lineage
from cinderbank.api.backup_bank import PlainCopy
from cinderbank.api.bank_check import CheckLevel
from cinderbank.api.run_status import ProgressStatus
from cinderbank.facts import MAX_LOST_RANGES
from cinderbank.model import ApiModel, BackupULID, Count, ObjectName, ObjectRef, Time, TruncateTo, rule, uuid_checks
from cinderbank.policy.volume_selection import is_child

DEPRECATED = "Deprecated"
"""Reason of the Events."""

_DEPRECATIONS = "docs/reference/compatibility.md"
_COPIES = "spec.copyTo of the BackupBank"
_NO_FIELD = "the default behavior: remove the field"
SUCCESSORS: Mapping[str, Mapping[str, str]] = {
    "VolumeBackup": {"copies": _COPIES, "transport=Qcow2": "Glance, which has the same effect"},
    "VolumeBackupPolicy": {
        "template.spec.copies": _COPIES,
        "template.spec.transport=Qcow2": "Glance, which has the same effect",
        "group": "spec.selector. The volumes are backed up as a set, without a group snapshot; for backups of the"
        " same point in time, add spec.template.spec.hooks",
        "verify": "spec.maintenance.check of the BackupBank",
        "concurrencyPolicy": f"{_NO_FIELD}, and a run skips a volume whose earlier backup is still running",
        "drill.every": "spec.drill.interval",
        "drill.successfulHistoryLimit": f"{_NO_FIELD}, and the last drill of each volume is kept",
        "drill.failedHistoryLimit": f"{_NO_FIELD}, and the last drill of each volume is kept",
    },
}
"""By kind and by the path of a field below spec, or of one of its values."""


def warnings_of(raw: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each deprecated field or value in a spec. A policy gets those of its VolumeBackups."""
    if is_child(raw["metadata"]["name"], raw["metadata"].get("labels") or {}):
        return
    for name, successor in SUCCESSORS.get(raw["kind"], {}).items():
        path, _, value = name.partition("=")
        found = raw.get("spec")
        for part in path.split("."):
            found = found.get(part) if isinstance(found, Mapping) else None
        if found == value if value else found not in (None, []):
            yield f"spec.{name} is deprecated and still works ({_DEPRECATIONS}). It is replaced by {successor}"


# VolumeBackup.

MOST_COPIES = 8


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
    """The phase is Pending, Copying, and then Completed. After an error it is Retrying, or Stalled if manual action is
    needed. While the object is being deleted, it is Deleting and then Deleted, or Left if the copy stays in its
    bank."""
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
        max_length=MOST_COPIES,
        json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["bank"]},
    ),
]


def owes_copies(raw: Mapping[str, Any]) -> bool:
    """True for a VolumeBackup that has ended as Completed, unless it has exactly the copies of its spec.copies."""
    status = raw.get("status") or {}
    outcome = status.get("outcome") or {}
    wanted = {each["bankRef"]["name"]: "Completed" for each in (raw.get("spec") or {}).get("copies") or ()}
    if outcome.get("phase") != "Completed" or not outcome.get("final"):
        return False
    return wanted != {each["bank"]: each["phase"] for each in status.get("copies") or ()}


# VolumeRestore.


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


def has_ranges_as_objects(raw: Mapping[str, Any]) -> bool:
    """Return whether status.lost.ranges has objects instead of strings, which makes the API server refuse an apply."""
    lost = (raw.get("status") or {}).get("lost") or {}
    return any(isinstance(each, Mapping) for each in lost.get("ranges") or ())


# VolumeBackupPolicy.

GROUP_TAG = lineage.GROUP_TAG
"""Tag of the backups of a policy with spec.group: the id of the group."""
HistoryLimit = Annotated[int, Field(ge=0, le=100)]


class VolumeGroup(ApiModel):
    """A Cinder group whose volumes are backed up as a set."""

    group_id: Annotated[str, *uuid_checks("must be a group's UUID as shown by `openstack volume group list`")]
    """ID (UUID) of the group in Cinder. A run backs up the volumes that the group has at that time."""
    consistency: Literal["Preferred", "Declared", "Required"] = "Preferred"
    """Whether the backups must capture the same point in time, which requires hooks. If it is Declared or Required and
    there are no hooks, the backups are still created, but the policy is not Ready. The condition OneMoment shows the
    result."""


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
    successful_history_limit: HistoryLimit = 3
    """Number of BankChecks of each bank that are kept if they found it intact. The last one is always kept."""
    failed_history_limit: HistoryLimit = 3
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


class DrillCounts(ApiModel):
    """Numbers of the drills of a policy."""

    working: Count
    """Number of running drills."""
    waiting: Count
    """Number of drills that are due and queued."""
    found_different: Count = 0
    """Number of drills that found a difference."""
