"""Starts a run when the volume of a PVC has grown. Pure functions.

Until its next backup, a recovery would reserve a volume that is too small for the PVC's manifest. Whether a run is due
follows from the volumes and the backups, so no crash loses or repeats it.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime

from cinderbank.facts import VolumeFacts
from cinderbank.policy.schedule import RunDecision, with_run_begun
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, last_by_volume


def with_run_after_growth(
    decision: RunDecision, volumes: Iterable[VolumeFacts], children: Sequence[PolicyBackup], now: datetime
) -> RunDecision:
    """Start a run in the decision if a PVC's volume is larger than in its last backup. Growth causes one such run, and
    `policy.retry` repeats it if it fails."""
    schedule_state = decision.schedule_state
    if schedule_state.run is not None or any(each.state is PolicyBackupState.WORKING for each in children):
        return decision  # the run would skip a busy volume, and a restore skips an incomplete run
    run_at = now.replace(microsecond=0)
    if schedule_state.last_run_at is not None and schedule_state.last_run_at >= run_at:
        return decision  # the names of backups have the second of their run
    last = last_by_volume(children)
    is_due = any(_is_owed_a_run(each, last[each.id], schedule_state.last_run_at) for each in volumes if each.id in last)
    return with_run_begun(decision, run_at) if is_due else decision


def _is_owed_a_run(volume: VolumeFacts, backup: PolicyBackup, last_run_at: datetime | None) -> bool:
    is_of_pvc = backup.identity is not None and bool(backup.identity.pvc)
    if not is_of_pvc or not 0 < backup.size_gib < volume.size_gib:
        return False
    # A later run without a backup of this volume was refused, which BackupsMade reports. Another would be refused too.
    return last_run_at is None or last_run_at <= (backup.ended_at or backup.run_at)
