"""Decides what the page lists: volumes, backups, runs, problems, policies and banks. Pure functions."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from cinderbank.client.pvc.retained_volumes import is_retained, retained_volumes
from cinderbank.client.volumes.objects import CachedObject, whole_objects
from cinderbank.client.volumes.overview import NO_SURROUNDINGS, Overview, build_overview
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.errors import SourceGone
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import BACKUP_BANK, BANK_CHECK, CLUSTER_BACKUP_BANK, VOLUME_RESTORE, VOLUME_STANDBY, Name
from cinderbank.ui.backup_history import Verifications, daily_history
from cinderbank.ui.cluster_banks import cluster_bank_row
from cinderbank.ui.problems import RUN_KINDS, group_problems, problem_rows
from cinderbank.ui.run_rows import run_order, run_row
from cinderbank.ui.service_rows import bank_row, policy_rows, standby_row
from cinderbank.ui.volume_rows import backup_row, state_of_usable_backups, times_of_restored_data, volume_row

Row = dict[str, Any]

MAX_PROBLEM_OBJECTS = 3
_SEVERITIES_OF_TILES = {"protected": ("good",), "atRisk": ("bad", "warning"), "otherSites": ("neutral",)}


@dataclass(frozen=True, slots=True)
class Lists:
    rows: Mapping[str, list[Row]]
    counts: Mapping[str, int | None]
    notes: list[str]
    """What the lists may lack, besides the gaps of the overview."""
    overview: Overview
    summaries: Mapping[str, VolumeSummary]
    """What all namespaces say about a volume, by its ID."""
    proofs: Verifications

    @property
    def warnings(self) -> Mapping[tuple[str, ...], tuple[RunWarning, ...]]:
        return self.overview.warnings

    @property
    def volumes(self) -> Mapping[Name, VolumeSummary]:
        return self.overview.records

    def days(self, row: Row, noon: float, count: int) -> list[Row]:
        """Return the daily history of the volume in `row`: `count` days, the last of which begins at `noon`."""
        volume = self.summaries[row["volumeID"]]
        return daily_history(volume.counted, volume.attempts, self.proofs, noon, count)

    def backup(self, namespace: str, bank: str, site: str, backup_id: str) -> Row:
        """Return the row of a backup. Raises SourceGone."""
        for row in self.rows["backups"]:
            if (row["namespace"], row["bank"], row["site"], row["backupID"]) == (namespace, bank, site, backup_id):
                return row
        raise SourceGone(f"bank {namespace}/{bank} shows no backup {backup_id!r} of site {site!r}")

    def page(
        self, name: str, search: str, start: int, size: int, volume: Name | None = None, only: str | None = None
    ) -> Row:
        """Return a page of the rows that match `volume` and all words of `search`; the last if `start` is too high.
        `only` names a count, and selects the volumes that it counts."""
        rows = self.rows[name]
        if only and name == "volumes":
            rows = [row for row in rows if row["isCounted"] and row["severity"] in _SEVERITIES_OF_TILES[only]]
        if volume:
            rows = [row for row in rows if row.get("volumeID") == volume[1]]  # any namespace may have backed it up
        for word in search.lower().split():
            rows = [row for row in rows if word in " ".join([v for v in row.values() if type(v) is str]).lower()]
        if name == "problems":
            rows = group_problems(rows, size if search else MAX_PROBLEM_OBJECTS)
        start = max(0, min(start, (len(rows) - 1) // size * size))
        return {"total": len(rows), "start": start, "rows": rows[start : start + size]}


def build_lists(items: Iterable[CachedObject], now: float, surroundings: Surroundings = NO_SURROUNDINGS) -> Lists:
    overview = build_overview(items, now, surroundings)
    by_kind = overview.objects
    moment = datetime.fromtimestamp(now, UTC)
    banks = whole_objects(by_kind[BACKUP_BANK])
    persistent_volumes = surroundings.persistent_volumes and list(filter(is_retained, surroundings.persistent_volumes))
    retained = retained_volumes(banks, whole_objects(by_kind[VOLUME_RESTORE]), persistent_volumes)
    health = overview.health
    data_times = times_of_restored_data(overview)
    bank_names = {(row["namespace"], row["bank"]) for row in overview.backups}
    usable_states = {bank: state_of_usable_backups(health, *bank) for bank in bank_names}
    runs = sorted((run_row(item) for kind in RUN_KINDS for item in by_kind[kind]), key=run_order)
    rows: dict[str, list[Row]] = {
        "volumes": [volume_row(each, overview, data_times) for each in overview.volumes],
        "backups": [backup_row(each, usable_states, data_times) for each in overview.backups],
        "activity": runs,
        "running": [row for row in runs if row["running"]],
        "problems": problem_rows(overview, moment),
        "policies": policy_rows(overview, now),
        "banks": [bank_row(item, health) for item in by_kind[BACKUP_BANK]],
        "clusterBanks": [cluster_bank_row(item, overview, moment) for item in by_kind[CLUSTER_BACKUP_BANK]],
        "standbys": [standby_row(item, health) for item in by_kind[VOLUME_STANDBY]],
        "retained": [each.to_row() for each in retained],
    }
    counts = {
        "protected": overview.counts.protected,
        "atRisk": overview.counts.at_risk,
        "unknown": bool(overview.gaps),
        "otherSites": overview.counts.other_sites,
        "running": len(rows["running"]),
        "problems": len(group_problems(rows["problems"], 0)),
    }
    return Lists(
        rows,
        counts,
        overview.notes,
        overview,
        {each.volume_id: each.summary for each in overview.volumes},
        Verifications(by_kind[BANK_CHECK], by_kind[VOLUME_RESTORE]),
    )
