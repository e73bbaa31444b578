"""The custom resource BankCheck: one check of the backups in a bank for lost and damaged data."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.run_status import LastError
from cinderbank.facts import BackupId, Condition, JobFailed
from cinderbank.model import (
    AGE,
    MESSAGE,
    REASON,
    WAITING,
    ApiModel,
    BackupULID,
    Column,
    Conditions,
    Count,
    Cut,
    ObjectRef,
    Resource,
    Time,
    condition_path,
    immutable,
    rule,
)
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest

MAX_DAMAGED = 20
_ANOTHER = "create a new BankCheck instead: each runs once"


class CheckLevel(StrEnum):
    MANIFEST = "Manifest"
    EXISTENCE = "Existence"
    SAMPLE = "Sample"
    FULL = "Full"


SAMPLE_RULE = rule(
    "has(self.samplePercent) == (has(self.level) && self.level == 'Sample')",
    "samplePercent goes with level Sample, and only with it",
)


class BankCheckSpec(ApiModel):
    """The backups to check, and how thoroughly."""

    rules = (
        immutable("bankRef", _ANOTHER, required=True),
        *(immutable(each, _ANOTHER) for each in ("backupID", "level", "samplePercent", "seed")),
        rule("!has(self.seed) || has(self.samplePercent)", "seed goes with samplePercent"),
        SAMPLE_RULE,
    )

    bank_ref: ObjectRef
    """The BackupBank to check. Damage is also recorded in the bank, unless its accessMode is ReadOnly."""
    backup_id: BackupULID | None = None
    """Id of a single backup to check. Unset: all backups in the bank, of all sites."""
    level: CheckLevel = CheckLevel.EXISTENCE
    """Manifest checks seal, manifest and index. Existence also checks that every chunk exists. Sample also reads and
    verifies samplePercent of the chunks. Full also reads and verifies all chunks, each once."""
    sample_percent: Annotated[int, Field(ge=1, le=100)] | None = None
    """For level Sample: the share of chunks to read, in percent."""

    seed: Annotated[int, Field(ge=0, le=(1 << 32) - 1)] | None = None
    """For level Sample: selects the chunks to read. Consecutive seeds read consecutive parts, so 100/samplePercent of
    them read everything. Unset: a random part."""

    def to_request(self, seed: int) -> CheckRequest:
        return CheckRequest(
            level=self.level.value.lower(),
            backup_id=None if self.backup_id is None else BackupId(self.backup_id),
            sample_percent=self.sample_percent or 100,
            seed=seed,
        )


class CheckedProgress(ApiModel):
    """Progress and results of a check."""

    summary: Annotated[str, Field(max_length=128)]
    """Progress and results in a readable form."""
    percent: Annotated[int, Field(ge=0, le=100)]
    """Progress in percent."""
    backups: Count
    """Number of checked backups."""
    ok: Count
    """Number of intact backups."""
    damaged: Count
    """Number of damaged backups."""
    unchecked: Count
    """Number of backups that could not be checked, because a key is missing, the store has archived them, or a
    newer version of cinderbank wrote them."""
    chunks: Count
    """Number of chunks whose existence was checked; each counts once."""
    chunks_read: Count
    """Number of chunks that were read and verified."""
    bytes_read: Count
    """Number of stored bytes that were read."""


class Damaged(ApiModel):
    """A backup that is damaged or could not be checked."""

    backup_id: BackupULID
    """Id of the backup."""
    site: Annotated[str, Field(max_length=63)]
    """Site that wrote the backup."""
    volume_id: Annotated[str, Field(max_length=36)]
    """Id of the volume in Cinder."""
    outcome: Literal["damaged", "unchecked"]
    """damaged, or unchecked if the backup could not be checked."""
    problem: Annotated[str, Cut(512)]
    """Description of the problem."""
    lost_bytes: Count = 0
    """Number of lost bytes of the volume."""
    lost: Annotated[tuple[Annotated[str, Field(max_length=48)], ...], Field(max_length=10)] = ()
    """Some of the lost ranges, each as first-last byte of the volume."""


class BankCheckStatus(ApiModel):
    """What the operator found; written by the operator only."""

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
    """Pending, Running, then Completed (the check ran, whatever it found) or Failed (the check could not run)."""
    conditions: Conditions | None = None
    """Ready is True once the phase is Completed; Intact then says whether all backups are intact. Reconciling is True
    while the check runs or is retried, Stalled if a human is needed."""
    progress: CheckedProgress | None = None
    """Progress and results so far."""
    damaged: Annotated[tuple[Damaged, ...], Field(max_length=MAX_DAMAGED)] | None = None
    """The first backups that are damaged or could not be checked; `cinderbank bank check` lists all."""
    seed: Count | None = None
    """For level Sample: the seed that was used. The same seed reads the same chunks again."""
    attempts: Count | None = None
    """Number of started attempts. After an outage or a restart of the operator there is a new one."""
    started_time: Time | None = None
    """When the first attempt started."""
    completed_time: Time | None = None
    """When the check ended."""
    next_try_time: Time | None = None
    """When the check is retried after an error."""
    last_error: LastError | None = None
    """The last error; it is kept after a success."""


BANK_CHECK = Resource(
    kind="BankCheck",
    plural="bankchecks",
    short_name="bchk",
    description="BankCheck checks the backups of a bank once for lost and damaged data. It records damage"
    " in the bank, so that no later backup reuses damaged chunks.",
    spec=BankCheckSpec,
    status=BankCheckStatus,
    status_default={"conditions": WAITING},
    columns=(
        Column("Phase", ".status.phase", "Phase of the check"),
        REASON,
        Column("Progress", ".status.progress.summary", "Progress and results"),
        Column("Intact", condition_path("Intact"), "True if all backups are intact"),
        Column("Bank", ".spec.bankRef.name", "Bank"),
        Column("Level", ".spec.level", "How thorough the check is"),
        AGE,
        Column("Backup-ID", ".spec.backupID", "Single backup to check", wide=True),
        MESSAGE,
    ),
)


def progress_of(seen: CheckProgress | None) -> CheckedProgress | None:
    if seen is None:
        return None
    percent = min(100, max(0, int(seen.percent)))
    found = f"{seen.damaged} damaged" if seen.damaged else "none damaged"
    if seen.unchecked:
        found += f", {seen.unchecked} unknown"
    summary = f"{percent} %  {seen.backups} checked, {found}"
    return CheckedProgress.model_validate({**asdict(seen), "percent": percent, "summary": summary})


def damaged_of(seen: CheckProgress | None) -> tuple[Damaged, ...] | None:
    """Returns the damaged backups for the status. An entry that does not fit the schema is left out, as a job with
    another image version may have written it."""
    damaged = []
    for row in () if seen is None else seen.examples[:MAX_DAMAGED]:
        found = {
            **asdict(row),
            "outcome": "damaged" if row.outcome == "damaged" else "unchecked",
            "lost_bytes": max(0, row.lost_bytes),
            "lost": [f"{first}-{last}" for first, last in row.lost[:10]],
        }
        with suppress(ValueError):  # pydantic's ValidationError is one
            damaged.append(Damaged.model_validate(found))
    return tuple(damaged) or None


def ended_conditions(ended: CheckEnded) -> tuple[Condition, ...]:
    """Ready first, then Intact."""
    seen = ended.progress
    counts = f"{seen.ok} backups are intact, {seen.damaged} damaged, {seen.unchecked} could not be checked"
    if seen.flaws:
        counts += f", {seen.flaws} defects that `cinderbank bank repair` repairs or explains"
    message = "; ".join((counts, *ended.problems))
    if seen.damaged:
        intact = Condition("Intact", "False", "DamageFound", message)
    elif seen.flaws:
        intact = Condition("Intact", "False", "RepairNeeded", message)
    elif seen.unchecked or seen.flaws_unchecked:
        intact = Condition("Intact", "Unknown", "NotAllJudged", message)
    else:
        intact = Condition("Intact", "True", "AllWhole", message)
    return (Condition("Ready", "True", "Checked", message), intact)


def error_of(failed: JobFailed, now: datetime) -> LastError:
    return LastError(reason=failed.reason or "Unknown", message=failed.message, time=now, retryable=failed.retryable)
