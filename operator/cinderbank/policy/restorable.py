"""Predicts which backup the restore of a whole namespace gives each PVC. Pure functions.

The restore's own rules decide (`choose_backups`), so that what counts as protected is what comes back. `--same-run`
needs no prediction: it goes back only to a backup that meets the objective.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import choose_backups
from cinderbank.bank.catalog.run_members import histories_among, objective_ends_at
from cinderbank.facts import VolumeId
from cinderbank.policy.objective import Objective


@dataclass(frozen=True, slots=True)
class BankedBackup:
    """A completed VolumeBackup in the bank of a ClusterBackupBank, made by a policy or by hand."""

    backup: Backup
    point_at: datetime
    """The time of its data by the operator's clock. A restore orders backups by the cloud's, which `backup` has."""


@dataclass(frozen=True, slots=True)
class RestorablePoint:
    at: datetime
    refused_after: datetime | None = None
    """For a group that goes several runs back: from when the restore asks the user instead."""

    def protects_until(self, objective: Objective) -> datetime:
        deadline = objective.deadline(self.at)
        return min(deadline, self.refused_after or deadline)


RestorablePoints = Mapping[VolumeId, RestorablePoint]


def restorable_points(intact: Iterable[BankedBackup]) -> RestorablePoints:
    """Return the data that each volume gets. A volume is missing if its PVC gets nothing, or another volume's data."""
    backups = sorted(intact, key=lambda each: each.backup.rank, reverse=True)
    by_pvc: dict[str, list[Backup]] = defaultdict(list)
    for each in backups:
        # The name of the PVC and its lineage identify the history that a restore searches.
        by_pvc[f"{each.backup.name} {each.backup.origin}"].append(each.backup)
    grouped = {name: history for name, history in by_pvc.items() if any(each.run.group for each in history)}
    time_of: dict[str, datetime] = {each.backup.key.backup_id: each.point_at for each in backups}
    newest = (history[0].key for name, history in by_pvc.items() if name not in grouped)
    points = {each.volume_id: RestorablePoint(time_of[each.backup_id]) for each in newest}
    if not grouped:
        return points
    all_backups = [each.backup for each in backups]
    choice = choose_backups(histories_among(grouped, all_backups))
    if any(not each.run.group for each in choice.backups.values()):
        # A group may have gone back to before it was formed. That takes other PVCs along.
        grouped = by_pvc
        choice = choose_backups(histories_among(grouped, all_backups))
        points.clear()
    limits: dict[str, datetime] = {}
    for held in choice.held_back:
        if held.needs_consent and held.names[0] in choice.backups:
            ends = (_objective_end(grouped[name], choice.backups[name].backup_id) for name in held.names)
            limits |= dict.fromkeys(held.names, min(ends))
    for name, chosen in choice.backups.items():
        points[chosen.volume_id] = RestorablePoint(time_of[chosen.backup_id], limits.get(name))
    return points


def _objective_end(history: list[Backup], backup_id: str) -> datetime:
    chosen = next(each for each in history if each.key.backup_id == backup_id)
    return objective_ends_at(chosen, newest=history[0]) or chosen.at
