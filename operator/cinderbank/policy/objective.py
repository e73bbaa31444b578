"""What a ClusterBackupBank requires of a PVC's backups: that they are recent, and in its bank."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import PolicyBackup


@dataclass(frozen=True, slots=True)
class Objective:
    """When a backup is too old: after `rpo` or, without one, when the second run after it is due."""

    rpo: timedelta | None
    rules: RunRules

    def deadline(self, backup_at: datetime) -> datetime:
        if self.rpo is not None:
            return backup_at + self.rpo
        timetable = self.rules.timetable
        jitter = self.rules.jitter
        return timetable.next_after(timetable.next_after(backup_at - jitter)) + jitter


def is_in_cluster_bank(backup: PolicyBackup, name: str) -> bool:
    """A team can give its own BackupBank that name, but cannot use it with the cluster's cloud credentials."""
    return backup.bank == name and bool(backup.cluster_bank)
