"""Decides what the page lists: volumes, backups, runs, problems, policies and banks. Pure functions."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from cinderbank.api.view import TaskView, VolumeRestore, view_by_kind
from cinderbank.client.advice import describe_activity
from cinderbank.client.pvc.retained_volumes import is_retained, retained_volumes
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.objects import CachedObject, whole_objects
from cinderbank.client.volumes.overview import NO_SURROUNDINGS, Overview, build_overview
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.client.volumes.verdicts import OTHER_SITE
from cinderbank.client.volumes.volume import Volume
from cinderbank.errors import SourceGone, StoreFull
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import BACKUP_BANK, BANK_CHECK, CLUSTER_BACKUP_BANK, VOLUME_RESTORE, VOLUME_STANDBY, Name
from cinderbank.lineage import RESTORED_FROM_BACKUP
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.ui.backup_history import Verifications, daily_history
from cinderbank.ui.cluster_banks import cluster_bank_row
from cinderbank.ui.problems import RUN_KINDS, group_problems, kind_label, problem_rows
from cinderbank.ui.service_rows import bank_row, policy_rows, standby_row
from cinderbank.ui.states import NOT_CONFIRMED, READY, State
from cinderbank.ui.wording import with_buttons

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
    data_times = _times_of_restored_data(overview)
    bank_names = {(row["namespace"], row["bank"]) for row in overview.backups}
    usable_states = {bank: _state_of_usable_backups(health, *bank) for bank in bank_names}
    runs = sorted((_run_row(item) for kind in RUN_KINDS for item in by_kind[kind]), key=_run_order)
    rows: dict[str, list[Row]] = {
        "volumes": [_volume_row(each, overview, data_times) for each in overview.volumes],
        "backups": [_backup_row(each, usable_states, data_times) for each in overview.backups],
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


def _times_of_restored_data(overview: Overview) -> dict[str, float]:
    """Return when the data of each restored volume was backed up, by its ID. That tells two copies apart."""
    backup_times = {row["backupID"]: row["time"] for row in overview.backups}
    times = {}
    for volume in overview.volumes:
        if facts := volume.summary.facts:
            times[volume.volume_id] = backup_times.get(facts.metadata.get(RESTORED_FROM_BACKUP, ""), 0)
    for item in overview.objects[VOLUME_RESTORE]:
        if item.snapshot_at and (volume_id := VolumeRestore(item.raw).status.created_volume_id):
            times[volume_id] = item.snapshot_at
    return times


def _state_of_usable_backups(health: Health, namespace: str, bank: str) -> State:
    """A restore needs the operator and the keys of the bank. It also works from a bank that is full."""
    problem = health.bank_problem(namespace, bank)
    is_unreadable = problem is not None and problem.reason != StoreFull.default_reason
    return NOT_CONFIRMED if is_unreadable or health.operator_problem(namespace) else READY


def _backup_row(backup: BackupRow, usable_states: Mapping[Name, State], data_times: Mapping[str, float]) -> Row:
    state = State(backup["fault"], "bad") if backup["fault"] else usable_states[backup["namespace"], backup["bank"]]
    return {**backup, "state": state.state, "severity": state.severity, "dataAt": data_times.get(backup["volumeID"], 0)}


def _volume_row(volume: Volume, overview: Overview, data_times: Mapping[str, float]) -> Row:
    drill = volume.last_drill
    newest = volume.newest
    location = (newest["namespace"], newest["bank"], newest["site"], newest["backupID"]) if newest else ()
    good = {row["backupID"] for row in volume.backups if not (row["fault"] or (row["past"] and volume.is_own))}
    return {
        "namespace": volume.namespace,
        "volumeID": volume.volume_id,
        "volume": volume.name,
        "claim": volume.pvc_label,
        "own": volume.is_own,
        "state": volume.verdict.label,
        "severity": volume.verdict.severity,
        "cause": volume.verdict.cause,
        "policy": ", ".join(policy.name for policy in volume.policies),
        "site": newest["site"] if newest else "",
        "backups": len(good),
        "newest": newest,
        "origin": volume.summary.origin,
        "recoveryCommand": volume.recovery_command,
        "warnings": [each.message for each in overview.warnings.get(location, ())],
        "superseded": volume.is_replaced,
        "isCounted": not volume.is_replaced and (not volume.is_folded or volume.verdict.reason == OTHER_SITE),
        "dataAt": data_times.get(volume.volume_id, 0),
        "lastDrill": {"result": drill.result, "time": drill.ended_at} if drill else None,
    }


def _run_row(item: CachedObject) -> Row:
    row = {
        "what": kind_label(item),
        "namespace": item.namespace,
        "name": item.name,
        "volume": item.volume_name or item.volume_id,
        "claim": item.pvc,
        "phase": item.phase,
        "running": item.phase not in TERMINAL_PHASES,
        "time": item.ended_at or item.created_at,
        "noCeph": item.no_ceph,
        "missedChange": item.missed_change,
    }
    if item.raw:
        row["message"] = with_buttons(describe_activity(item.raw))
        progress = task.status.progress if isinstance(task := view_by_kind(item.raw), TaskView) else None
        row["percent"] = progress.percent if progress else None
        row["progress"] = progress.summary if progress else None
    if item.kind == VOLUME_RESTORE:
        row |= _restore_fields(item)
    return row


def _restore_fields(item: CachedObject) -> Row:
    """Return the date of a restore's data, and the names that it gives or has given to a volume and a PVC."""
    spec = VolumeRestore(item.raw).spec
    if spec.drill or item.phase in ("Failed", "Canceled"):
        return {"dataAt": item.snapshot_at}
    pvc = spec.target.persistent_volume_claim
    usual_name = "" if pvc else item.volume_name  # the volume of a PVC gets a generated one
    return {"dataAt": item.snapshot_at, "newVolume": spec.target.name or usual_name, "newPVC": pvc.name if pvc else ""}


def _run_order(row: Row) -> tuple[Any, ...]:
    """Return a sort key with running work first. Queued backups must not hide a restore or a transfer."""
    if row["running"]:
        return 0, row["what"] != "restore", not row.get("percent"), row["time"], row["name"]
    return 1, -row["time"], row["name"]
