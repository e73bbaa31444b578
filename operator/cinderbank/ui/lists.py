"""Decides what the page lists: volumes, backups, runs, problems, policies and banks. Pure functions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import (
    BackupBank,
    BankCheck,
    TaskView,
    VolumeBackup,
    VolumeBackupPolicy,
    VolumeRestore,
    VolumeStandby,
    or_empty,
    view_by_kind,
)
from cinderbank.client.advice import describe_activity, find_problems, kind_word
from cinderbank.client.catalog.sync import can_request_sync
from cinderbank.client.cluster import KIND_WORDS
from cinderbank.client.object_lock import format_lock_setting
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words, selection_in_words
from cinderbank.client.policy.updates import is_default_policy, manager_of
from cinderbank.client.pvc.retained_volumes import retained_volumes
from cinderbank.client.root_disks import left_out_warning
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.client.volumes.backups import LATE_SECONDS
from cinderbank.client.volumes.objects import CachedObject, unix_time, whole_objects
from cinderbank.client.volumes.overview import NO_SURROUNDINGS, Overview, build_overview
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.client.volumes.volume import Volume
from cinderbank.errors import format_names
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import (
    BACKUP_BANK,
    BANK_CHECK,
    CLUSTER_BACKUP_BANK,
    RECOVERY_POINT,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Name,
    Raw,
)
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.ui.backup_history import Verifications, daily_history
from cinderbank.ui.cluster_banks import cluster_bank_problems, cluster_bank_row

Row = dict[str, Any]

RUN_KINDS = (VOLUME_BACKUP, VOLUME_RESTORE, BANK_CHECK)
MAX_PROBLEM_OBJECTS = 3


@dataclass(frozen=True, slots=True)
class Lists:
    rows: Mapping[str, list[Row]]
    counts: Mapping[str, int | None]
    notes: list[str]
    """Which volumes and backups the lists may lack."""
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

    def nights(self, row: Row, noon: float, count: int) -> list[Row]:
        """Return the daily history of the volume in `row`: `count` days, the last of which begins at `noon`."""
        volume = self.summaries[row["volumeID"]]
        return daily_history(volume.counted, volume.attempts, self.proofs, noon, count)

    def page(self, name: str, search: str, start: int, size: int, volume: Name | None = None) -> Row:
        """Return a page of the rows that match `volume` and all words of `search`; the last if `start` is too high."""
        rows = self.rows[name]
        if volume:
            rows = [row for row in rows if row.get("volumeID") == volume[1]]  # any namespace may have backed it up
        for word in search.lower().split():
            rows = [row for row in rows if word in " ".join([v for v in row.values() if type(v) is str]).lower()]
        if name == "problems":
            rows = _group_problems(rows, size if search else MAX_PROBLEM_OBJECTS)
        start = max(0, min(start, (len(rows) - 1) // size * size))
        return {"total": len(rows), "start": start, "rows": rows[start : start + size]}


def build_lists(
    items: Iterable[CachedObject],
    now: float,
    persistent_volumes: Iterable[Raw] | None = None,
    surroundings: Surroundings = NO_SURROUNDINGS,
) -> Lists:
    """Build all lists. `persistent_volumes` are the retained ones, or None if the user may not list them."""
    overview = build_overview(items, now, surroundings)
    by_kind = overview.objects
    moment = datetime.fromtimestamp(now, UTC)
    banks = whole_objects(by_kind[BACKUP_BANK])
    retained = retained_volumes(banks, whole_objects(by_kind[VOLUME_RESTORE]), persistent_volumes)
    runs = sorted((_run_row(item) for kind in RUN_KINDS for item in by_kind[kind]), key=_run_order)
    rows: dict[str, list[Row]] = {
        "volumes": [_volume_row(each, overview) for each in overview.volumes if each.volume_id],
        "backups": [dict(each) for each in overview.backups],
        "activity": runs,
        "running": [row for row in runs if row["running"]],
        "problems": list(_problem_rows(by_kind, now)),
        "policies": sorted((_policy_row(item, now) for item in by_kind[VOLUME_BACKUP_POLICY]), key=_policy_order),
        "banks": [_bank_row(item, moment) for item in by_kind[BACKUP_BANK]],
        "clusterBanks": [cluster_bank_row(item, moment) for item in by_kind[CLUSTER_BACKUP_BANK]],
        "standbys": [_standby_row(item) for item in by_kind[VOLUME_STANDBY]],
        "retained": [each.to_row() for each in retained],
    }
    counts = {
        "protected": overview.counts.protected,
        "atRisk": overview.counts.at_risk,
        "unknown": bool(overview.gaps),
        "otherSites": overview.counts.other_sites,
        "running": len(rows["running"]),
        "problems": len(_group_problems(rows["problems"], 0)),
    }
    return Lists(
        rows,
        counts,
        list(_notes(overview)),
        overview,
        {each.volume_id: each.summary for each in overview.volumes},
        Verifications(by_kind[BANK_CHECK], by_kind[VOLUME_RESTORE]),
    )


def _volume_row(volume: Volume, overview: Overview) -> Row:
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
    }


def _notes(overview: Overview) -> Iterator[str]:
    yield from (each.message for each in overview.gaps)
    yield from overview.notes
    if names := [f"{each.pvc_label} ({each.verdict.reason})" for each in overview.pvcs if not each.volume_id]:
        yield f"No Cinder volume is known for these PVCs: {format_names(names)}."


def _kind_label(item: CachedObject) -> str:
    return kind_word(VolumeRestore(item.raw)) if item.kind == VOLUME_RESTORE else KIND_WORDS[item.kind]


def _run_row(item: CachedObject) -> Row:
    row = {
        "what": _kind_label(item),
        "namespace": item.namespace,
        "name": item.name,
        "volume": item.volume_name or item.volume_id,
        "claim": item.claim,
        "phase": item.phase,
        "running": item.phase not in TERMINAL_PHASES,
        "time": item.ended_at or item.created_at,
        "noCeph": item.no_ceph,
        "missedChange": item.missed_change,
    }
    if item.raw:
        row["message"] = describe_activity(item.raw)
        progress = task.status.progress if isinstance(task := view_by_kind(item.raw), TaskView) else None
        row["percent"] = progress.percent if progress else None
        row["progress"] = progress.summary if progress else None
    return row


def _run_order(row: Row) -> tuple[Any, ...]:
    """Return a sort key with running work first. Queued backups must not hide a restore or a transfer."""
    if row["running"]:
        return 0, row["what"] != "restore", not row.get("percent"), row["time"], row["name"]
    return 1, -row["time"], row["name"]


def _problem_rows(by_kind: Mapping[str, list[CachedObject]], now: float) -> Iterator[Row]:
    """Yield problems, first those of banks, which cause others. Omit runs that were canceled, only wait, or were
    retried successfully."""
    for item in by_kind[CLUSTER_BACKUP_BANK]:
        yield from cluster_bank_problems(item, datetime.fromtimestamp(now, UTC))
    succeeded = (item for kind in RUN_KINDS for item in by_kind[kind] if item.ready)
    succeeded_at = {
        key: item.created_at for item in sorted(succeeded, key=lambda each: each.created_at) for key in _task_keys(item)
    }
    for kind in (
        BACKUP_BANK,
        VOLUME_RESTORE,
        VOLUME_BACKUP,
        BANK_CHECK,
        RECOVERY_POINT,
        VOLUME_BACKUP_POLICY,
        VOLUME_STANDBY,
    ):
        for item in sorted((each for each in by_kind[kind] if each.raw), key=lambda each: -each.created_at):
            has_ended = item.phase in TERMINAL_PHASES
            if item.phase == "Canceled" or (has_ended and succeeded_at.get(_task_keys(item)[0], 0) > item.created_at):
                continue
            for problem in find_problems(item.raw or {}, datetime.fromtimestamp(now, UTC)):
                if not (problem.passes and kind in RUN_KINDS and item.phase != "Failed"):
                    subject = {"namespace": item.namespace, "name": item.name, "volume": item.volume_name}
                    subject["phase"] = item.phase if kind in RUN_KINDS else ""
                    yield {"what": _kind_label(item), "time": item.ended_at, **subject, **asdict(problem)}


def _task_keys(item: CachedObject) -> list[tuple[Any, ...]]:
    """Return keys that identify what a run does, the most exact first. A retry has the same keys."""
    if item.kind == VOLUME_BACKUP:
        subjects: list[object] = [item.volume_id or VolumeBackup(item.raw).spec.source.volume_id, item.volume_name]
    elif item.kind == BANK_CHECK:
        subjects = [(item.backup_id, BankCheck(item.raw).spec.level)]
    else:  # an undo and an empty volume have no backup, but a PVC
        pvc = VolumeRestore(item.raw).spec.target.persistent_volume_claim
        subjects = [item.backup_id, pvc and pvc.mode and pvc.name]
    return [(item.namespace, _kind_label(item), item.bank, it) for it in list(filter(None, subjects)) or [item.name]]


def _group_problems(rows: Iterable[Row], max_objects: int) -> list[Row]:
    """Group problems by reason, so that a thousand backups that fail in the same way are one row."""
    groups: dict[tuple[str, str, str], list[Row]] = defaultdict(list)
    for row in rows:
        groups[row["reason"], row["meaning"], row["action"]].append(row)
    return [
        {"reason": reason, "meaning": meaning, "action": action, "count": len(found), "objects": found[:max_objects]}
        for (reason, meaning, action), found in groups.items()
    ]


def _policy_row(item: CachedObject, now: float) -> Row:
    policy = VolumeBackupPolicy(item.raw)
    spec, status = policy.spec, policy.status
    is_current = status.observed_generation == policy.metadata.generation
    next_run = unix_time(status.next_run_time) if is_current and not spec.suspend else 0
    fault = next((it for it in find_problems(item.raw or {}, datetime.fromtimestamp(now, UTC)) if not it.passes), None)
    if fault:
        state, severity = fault.reason, "bad"
    elif reports_suspension(policy):
        state = "Namespace suspended"
        severity = "warning"
    elif spec.suspend:
        state, severity = "Suspended", "warning"
    elif not (item.ready and is_current):
        state, severity = "Pending" if item.ready else item.reason, "neutral"
    elif next_run < now - LATE_SECONDS:
        state, severity = "Late", "bad"
    else:
        state, severity = "Ready", "good"
    return {
        "namespace": item.namespace,
        "name": item.name,
        "state": state,
        "severity": severity,
        "schedule": spec.schedule,
        "timeZone": spec.time_zone,
        "bank": spec.template.spec.bank_ref.name,
        "nextRun": next_run,
        "selected": status.volumes_selected,
        "covered": status.volumes_covered,
        "suspended": spec.suspend,
        "runs": schedule_in_words(spec.schedule),
        "selects": selection_in_words(spec),
        "warning": left_out_warning(policy),
        "keeps": retention_in_words(spec.retention),
        "isDefault": is_default_policy(item.raw or {}),
        "manager": manager_of(item.raw or {}),
    }


def _policy_order(row: Row) -> tuple[Any, ...]:
    return row["severity"] == "good", row["nextRun"], row["namespace"], row["name"]


def _standby_row(item: CachedObject) -> Row:
    standby = VolumeStandby(item.raw)
    return {
        "namespace": item.namespace,
        "name": item.name,
        "site": standby.spec.site,
        "fault": "" if item.ready else item.reason,
        "message": standby.condition("Ready").message,
        "volumes": standby.status.volume_count,
        "readyVolumes": standby.status.ready_count,
        "oldestSnapshotAt": unix_time(standby.status.oldest_snapshot_at),
    }


def _bank_row(item: CachedObject, now: datetime) -> Row:
    bank = BackupBank(item.raw)
    size = bank.status.size
    fault = "" if item.ready else item.reason
    counts, copy_to, copies = bank.status.counts, bank.spec.copy_to, bank.status.copies
    return {
        "namespace": item.namespace,
        "name": item.name,
        "site": item.site,
        "clusterBank": bank.spec.cluster_bank,
        "readOnly": is_read_only(bank.spec),
        "lock": format_lock_setting(bank.spec),
        "at": unix_time(bank.spec.at) or None,
        "fault": "NotSeen" if why_bank_is_stale(bank, now) else fault,
        "size": size.current if size else None,
        "sizeAt": unix_time(size.measured_time) if size else None,
        "backups": counts.backups if counts else None,
        "stored": counts.stored if counts else None,
        "copyTo": copy_to.name if copy_to else None,
        "uncopied": copies.missing if copies else None,
        "syncedAt": unix_time(or_empty(bank.status.catalog, CatalogStatus).last_sync_time),
        "canSync": can_request_sync(item.raw or {}),
    }
