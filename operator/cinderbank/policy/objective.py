"""What a ClusterBackupBank requires of a PVC's backups: that they are recent, and come from the cluster's cloud."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import Child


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


@dataclass(frozen=True, slots=True)
class ClusterCloud:
    """The OpenStack project of the PVCs. Any other cloud can have other data under the ID of a PVC's volume."""

    project: str
    """As in status.project of a backup: ID, region and Keystone URL. Empty while the cloud cannot be opened."""
    csi_auth_urls: Collection[str]

    def is_project(self, project: str) -> bool:
        """Return True if `project` names this project, perhaps with another of the CSI driver's Keystone URLs."""
        if not (self.project and project):
            return False
        if project == self.project:
            return True
        # A team's own Keystone can answer with any project ID. With more spaces, it is unclear which part is the URL.
        match project.split(" "):
            case [project_id, _region, auth_url]:
                is_trusted = auth_url.rstrip("/") in {url.rstrip("/") for url in self.csi_auth_urls}
                return is_trusted and project_id == self.project.partition(" ")[0]
        return False

    def is_source_of(self, backup: Child) -> bool:
        return bool(backup.cluster_bank) or self.is_project(backup.project)


def is_in_cluster_bank(backup: Child, name: str) -> bool:
    """A team can give its own BackupBank that name, but cannot use it with the cluster's cloud credentials."""
    return backup.bank == name and bool(backup.cluster_bank)
