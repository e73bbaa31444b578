"""Starts a run after a rollback or an undo. Pure functions.

Until the PVC's next backup, the newest one in the bank has the data that the rollback has discarded, and a recovery would
bring that back. Whether a run is due follows from the VolumeRestores and the backups, so no crash loses or repeats it.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.schedule import RunDecision, with_run_begun
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, newest_good_backups

MAX_WAIT = timedelta(minutes=15)
"""How long the run waits for other rollbacks and for running backups. Either may be stuck."""


@dataclass(frozen=True, slots=True)
class Rollbacks:
    """The rollbacks and undos of a namespace."""

    completed_at: Mapping[VolumeId, datetime] = field(default_factory=dict)
    """For the present volume of each PVC: when its last rollback was completed."""
    is_any_running: bool = False


def with_run_after_rollback(
    decision: RunDecision,
    rollbacks: Rollbacks,
    selected: Collection[VolumeId],
    children: Sequence[PolicyBackup],
    now: datetime,
) -> tuple[RunDecision, datetime | None]:
    """Start a run in the decision if a selected volume has had none since its rollback. Otherwise also return when one
    will start at the latest. A rollback causes one such run, and `policy.retry` repeats it if it fails."""
    schedule_state = decision.schedule_state
    if schedule_state.run is not None:
        return decision, None
    owed_since = []
    for volume_id, completed_at in rollbacks.completed_at.items():
        backups = [each for each in children if each.volume_id == volume_id]
        if volume_id in selected and (since := _run_owed_since(completed_at, backups, schedule_state.last_run_at)):
            owed_since.append(since)
    if not owed_since:
        return decision, None
    run_at = now.replace(microsecond=0)
    # Runs have whole seconds, and this one must count as later than the rollbacks.
    due_at = max(owed_since).replace(microsecond=0) + timedelta(seconds=1)
    if rollbacks.is_any_running or any(each.state is PolicyBackupState.WORKING for each in children):
        # The run would miss the rest of a set, or skip a busy volume, and a restore skips an incomplete run.
        due_at = max(due_at, min(owed_since) + MAX_WAIT)
    if due_at > run_at:
        return decision, due_at
    return with_run_begun(decision, run_at), None


def is_stopped_since_rollback(
    rollbacks: Rollbacks, selected: Sequence[VolumeFacts], children: Sequence[PolicyBackup]
) -> bool:
    """Return True if a volume has had no good backup since its rollback, and nothing can write to any of the volumes.
    Hooks then find no Pod. That must not fail the run, or the discarded data would stay the newest in the bank."""
    if any(each.is_attached for each in selected):
        return False
    newest = newest_good_backups(children)
    for volume in selected:
        completed_at = rollbacks.completed_at.get(volume.id)
        if completed_at and (volume.id not in newest or newest[volume.id].point_at < completed_at):
            return True
    return False


def _run_owed_since(
    completed_at: datetime, backups: Sequence[PolicyBackup], last_run_at: datetime | None
) -> datetime | None:
    """Return since when a volume with these backups is owed a run, or None if it is not."""
    if any(each.point_at >= completed_at or each.state is PolicyBackupState.WORKING for each in backups):
        return None  # it has had its run, or a run would skip it now
    # An undo can return a volume whose last backup is still running. The runs until its end have skipped the volume.
    since = max([completed_at, *(each.ended_at for each in backups if each.ended_at)])
    if last_run_at is not None and last_run_at > since:
        return None  # the API server has refused its backup, which BackupsMade reports
    return since
