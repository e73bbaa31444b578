"""The custom resource BankCheck: one check of the backups in a bank for lost and damaged data."""

from contextlib import suppress
from dataclasses import asdict
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.run_status import LastErrorStatus
from cinderbank.facts import BackupId, Condition, JobFailed
from cinderbank.model import (
    AGE_COLUMN,
    DEFAULTED,
    INITIAL_CONDITIONS,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    BackupULID,
    Column,
    Conditions,
    Count,
    ObjectRef,
    Resource,
    Time,
    TruncateTo,
    condition_path,
    immutable_rule,
    rule,
    set_once_rule,
)
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest

MAX_DAMAGED_LISTED = 20
_IMMUTABLE_HINT = "create a new BankCheck instead: each runs once"


class CheckLevel(StrEnum):
    MANIFEST = "Manifest"
    EXISTENCE = "Existence"
    SAMPLE = "Sample"
    FULL = "Full"


SAMPLE_RULE = rule(
    "has(self.samplePercent) == (has(self.level) && self.level == 'Sample')",
    "samplePercent is required with level Sample, and not allowed otherwise",
)


class BankCheckSpec(ApiModel):
    """The backups to check, and how thoroughly."""

    rules = (
        set_once_rule("bankRef", _IMMUTABLE_HINT),
        *(immutable_rule(each, _IMMUTABLE_HINT) for each in ("backupID", "level", "samplePercent", "seed")),
        rule("!has(self.seed) || has(self.samplePercent)", "seed requires samplePercent"),
        SAMPLE_RULE,
    )

    bank_ref: Annotated[ObjectRef, DEFAULTED]
    """The BackupBank to check. Damage is also recorded in the bank, unless its accessMode is ReadOnly.
    Required, unless a ClusterBackupBank provides the only bank of the namespace."""
    backup_id: BackupULID | None = None
    """ID of a single backup to check. If unset, all backups of all sites are checked."""
    level: CheckLevel = CheckLevel.EXISTENCE
    """Depth of the check. Manifest checks the commit record, manifest and index of each backup. Existence also checks
    that every chunk exists. Sample also verifies samplePercent of the chunks, and Full all of them."""
    sample_percent: Annotated[int, Field(ge=1, le=100)] | None = None
    """Percentage of chunks to read at level Sample."""

    seed: Annotated[int, Field(ge=0, le=(1 << 32) - 1)] | None = None
    """Selects the chunks to read at level Sample. Consecutive seeds select consecutive parts, so 100/samplePercent
    seeds cover all data. If unset, a random part is read."""

    def to_request(self, seed: int) -> CheckRequest:
        return CheckRequest(
            level=self.level.value.lower(),
            backup_id=None if self.backup_id is None else BackupId(self.backup_id),
            sample_percent=self.sample_percent or 100,
            seed=seed,
        )


class CheckProgressStatus(ApiModel):
    """Progress and results of a check."""

    summary: Annotated[str, Field(max_length=128)]
    """Progress and results in human-readable form."""
    percent: Annotated[int, Field(ge=0, le=100)]
    """Progress in percent."""
    backups: Count
    """Number of checked backups."""
    ok: Count
    """Number of intact backups."""
    damaged: Count
    """Number of damaged backups."""
    unchecked: Count
    """Number of backups that could not be checked; status.damaged has the causes."""
    chunks: Count
    """Number of chunks whose existence was checked; each counts once."""
    chunks_read: Count
    """Number of chunks that were read and verified."""
    bytes_read: Count
    """Number of stored bytes that were read."""


class DamagedBackupStatus(ApiModel):
    """A backup that is damaged or could not be checked."""

    backup_id: BackupULID
    """ID of the backup."""
    site: Annotated[str, Field(max_length=63)]
    """Site that wrote the backup."""
    volume_id: Annotated[str, Field(max_length=36)]
    """ID of the volume in Cinder."""
    outcome: Literal["damaged", "unchecked"]
    """Whether the backup is damaged, or could not be checked."""
    problem: Annotated[str, TruncateTo(512)]
    """Description of the problem."""
    lost_bytes: Count = 0
    """Number of lost bytes of the volume."""
    lost: Annotated[tuple[Annotated[str, Field(max_length=48)], ...], Field(max_length=10)] = ()
    """A partial list of the lost ranges of the volume, as byte offsets in the form FIRST-LAST."""


class BankCheckStatus(ApiModel):
    """The state and results of the check. Only the operator writes it."""

    rules = (
        rule(
            "!has(oldSelf.phase) || !(oldSelf.phase in ['Completed', 'Failed'])"
            " || (has(self.phase) && self.phase == oldSelf.phase)",
            "a phase of Completed or Failed never changes",
        ),
    )

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    phase: Literal["Pending", "Running", "Completed", "Failed"] | None = None
    """Current phase. Completed means that the check ran, even if it found damage. Failed means that it could not
    run."""
    conditions: Conditions | None = None
    """Ready is True once the phase is Completed, and Intact then says whether all backups are intact. Reconciling is
    True while the check is running or being retried. Stalled is True if manual action is needed."""
    progress: CheckProgressStatus | None = None
    """Progress and results so far."""
    damaged: Annotated[tuple[DamagedBackupStatus, ...], Field(max_length=MAX_DAMAGED_LISTED)] | None = None
    """The first backups that are damaged or could not be checked; `cinderbank bank check` lists all."""
    seed: Count | None = None
    """The seed that was used at level Sample. The same seed selects the same chunks again."""
    attempts: Count | None = None
    """For internal use. Number of attempts. A new attempt starts after an outage or a restart of the operator."""
    started_time: Time | None = None
    """When the first attempt started."""
    completed_time: Time | None = None
    """When the check ended."""
    next_try_time: Time | None = None
    """When the check is retried after an error."""
    last_error: LastErrorStatus | None = None
    """The last error; it is kept after a success."""


BANK_CHECK = Resource(
    kind="BankCheck",
    plural="bankchecks",
    short_name="bchk",
    description="BankCheck checks the backups of a bank once for lost and damaged data. It records damage"
    " in the bank, so that no later backup reuses damaged chunks.",
    spec=BankCheckSpec,
    status=BankCheckStatus,
    status_default={"conditions": INITIAL_CONDITIONS},
    columns=(
        Column("Phase", ".status.phase", "Phase of the check"),
        REASON_COLUMN,
        Column("Progress", ".status.progress.summary", "Progress and results"),
        Column("Intact", condition_path("Intact"), "True if all backups are intact"),
        Column("Bank", ".spec.bankRef.name", "Bank"),
        Column("Level", ".spec.level", "How thorough the check is"),
        AGE_COLUMN,
        Column("Backup-ID", ".spec.backupID", "Single backup to check", wide=True),
        MESSAGE_COLUMN,
    ),
)


def check_progress_status(seen: CheckProgress | None) -> CheckProgressStatus | None:
    if seen is None:
        return None
    percent = min(100, max(0, int(seen.percent)))
    findings = f"{seen.damaged} damaged" if seen.damaged else "none damaged"
    if seen.unchecked:
        findings += f", {seen.unchecked} unknown"
    summary = f"{percent} %  {seen.backups} checked, {findings}"
    return CheckProgressStatus.model_validate({**asdict(seen), "percent": percent, "summary": summary})


def damaged_backup_statuses(seen: CheckProgress | None) -> tuple[DamagedBackupStatus, ...] | None:
    """Convert a job's progress to status.damaged. Skip invalid entries, as the job may run another version."""
    damaged = []
    for row in () if seen is None else seen.examples[:MAX_DAMAGED_LISTED]:
        values = {
            **asdict(row),
            "outcome": "damaged" if row.outcome == "damaged" else "unchecked",
            "lost_bytes": max(0, row.lost_bytes),
            "lost": [f"{first}-{last}" for first, last in row.lost[:10]],
        }
        with suppress(ValueError):  # includes pydantic's ValidationError
            damaged.append(DamagedBackupStatus.model_validate(values))
    return tuple(damaged) or None


def completed_check_conditions(ended: CheckEnded) -> tuple[Condition, ...]:
    """Return the conditions Ready and Intact, in this order, for a check that ran to its end."""
    progress = ended.progress
    counts = f"{progress.ok} backups are intact, {progress.damaged} damaged, {progress.unchecked} could not be checked"
    if progress.flaws:
        counts += f", {progress.flaws} defects that `cinderbank bank repair` repairs or explains"
    message = "; ".join((counts, *ended.problems))
    if progress.damaged:
        intact = Condition("Intact", "False", "DamageFound", message)
    elif progress.flaws:
        intact = Condition("Intact", "False", "RepairNeeded", message)
    elif progress.unchecked or progress.flaws_unchecked:
        intact = Condition("Intact", "Unknown", "NotAllJudged", message)
    else:
        intact = Condition("Intact", "True", "AllWhole", message)
    return (Condition("Ready", "True", "Checked", message), intact)


def last_error_from_job(failed: JobFailed, now: datetime) -> LastErrorStatus:
    return LastErrorStatus(
        reason=failed.reason or "Unknown", message=failed.message, time=now, retryable=failed.retryable
    )
