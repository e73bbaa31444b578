"""Decides what the page lists: backups, volumes and their protection, runs, problems, policies, banks. Pure functions."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, NamedTuple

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
    raw_json,
    view_by_kind,
)
from cinderbank.api.volume_backup_policy import UnprotectedStatus
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import limit_warnings, skip_warnings, superseded_warnings
from cinderbank.client.advice import describe_activity, find_problems, kind_word
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.catalog.sync import can_request_sync
from cinderbank.client.cluster import KIND_WORDS
from cinderbank.client.object_lock import format_lock_setting
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words, selection_in_words
from cinderbank.client.policy.updates import is_default_policy, manager_of
from cinderbank.client.pvc.retained_volumes import retained_volumes
from cinderbank.client.root_disks import left_out_warning
from cinderbank.client.staleness import why_bank_is_stale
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
from cinderbank.kube.summaries import rpo_seconds
from cinderbank.lineage import RESTORED_FROM
from cinderbank.runs.state import TERMINAL_PHASES
from cinderbank.ui.backup_history import Verifications, daily_history
from cinderbank.ui.cluster_banks import cluster_bank_problems, cluster_bank_row
from cinderbank.ui.object_cache import CachedObject, unix_time
from cinderbank.ui.verdicts import SUSPENSION_STATES, UNCONFIRMED_STATE, Verdicts, verdict_fields

Row = dict[str, Any]
_ReplacedVolumes = Mapping[Name, Mapping[tuple[str, str], RunWarning]]
"""For each bank, the site and ID of the volumes that a restored volume has replaced."""

RUN_KINDS = (VOLUME_BACKUP, VOLUME_RESTORE, BANK_CHECK)
LATE_SECONDS = 900
"""An operator that works is never this late with a scheduled run, and a sync of a catalog never takes this long."""
MAX_PROBLEM_OBJECTS = 3

STATES = {
    "PVC lost": "bad",
    "Suspended, but in use": "bad",
    "No backup": "bad",
    "Too old": "bad",
    "Bank not ready": "bad",
    "Last backup failed": "warning",
    "Policy not running": "warning",
    "No policy": "warning",
    UNCONFIRMED_STATE: "warning",
    "No backup yet": "warning",
    "Protected": "good",
    "Suspended": "plain",
    "Skipped": "plain",
    "Other site": "neutral",
}
"""The states of a volume with their usual severity, in the order of the list. See docs/reference/web-ui.md."""


@dataclass(frozen=True, slots=True)
class Lists:
    rows: Mapping[str, list[Row]]
    counts: Mapping[str, int]
    notes: list[str]
    """Which volumes and backups the lists may lack."""
    warnings: Mapping[tuple[str, ...], tuple[RunWarning, ...]] = field(default_factory=dict)
    """What is newer than the newest usable backup of a volume, by namespace, bank, site and id of that backup."""
    volumes: Mapping[Name, VolumeSummary] = field(default_factory=dict)
    """By namespace and id."""
    proofs: Verifications = field(default_factory=Verifications)

    def nights(self, row: Row, noon: float, count: int) -> list[Row]:
        """Return the daily history of the volume in `row`: `count` days, the last of which begins at `noon`."""
        volume = self.volumes[row["namespace"], row["volumeID"]]
        return daily_history(volume.counted, volume.attempts, self.proofs, noon, count)

    def page(self, name: str, search: str, start: int, size: int, volume: Name | None = None) -> Row:
        """Return a page of the rows that match `volume` and all words of `search`; the last if `start` is too high."""
        rows = self.rows[name]
        if volume:
            rows = [row for row in rows if (row["namespace"], row.get("volumeID")) == volume]
        for word in search.lower().split():
            rows = [row for row in rows if word in " ".join([v for v in row.values() if type(v) is str]).lower()]
        if name == "problems":
            rows = _group_problems(rows, size if search else MAX_PROBLEM_OBJECTS)
        start = max(0, min(start, (len(rows) - 1) // size * size))
        return {"total": len(rows), "start": start, "rows": rows[start : start + size]}


def build_lists(items: Iterable[CachedObject], now: float, persistent_volumes: Iterable[Raw] | None = None) -> Lists:
    """Build all lists. `persistent_volumes` is None if the user may not list them."""
    by_kind: dict[str, list[CachedObject]] = defaultdict(list)
    for item in items:
        if not (item.kind == VOLUME_RESTORE and VolumeRestore(item.raw).spec.dry_run):
            by_kind[item.kind].append(item)
    backups, points = _backup_rows(by_kind, now)
    replaced = {bank: superseded_warnings(own) for bank, own in points.items()}
    warnings = dict(_restore_warnings(points, replaced))
    moment = datetime.fromtimestamp(now, UTC)
    banks = _whole_objects(by_kind[BACKUP_BANK])
    verdicts = Verdicts(banks, _whole_objects(by_kind[CLUSTER_BACKUP_BANK]), moment)
    summaries = dict(_collect_volumes(by_kind, backups, now))
    for key, verdict in verdicts.by_volume.items():
        summaries.setdefault(key, VolumeSummary(name=verdict.pvc.name))
    volumes = [_volume_row(key, volume, verdicts, now) for key, volume in summaries.items()]
    retained = retained_volumes(banks, _whole_objects(by_kind[VOLUME_RESTORE]), persistent_volumes)
    for row in volumes:
        newest = tuple(row["newest"][each] for each in ("namespace", "bank", "site", "backupID") if row["newest"])
        row["warnings"] = [each.message for each in warnings.get(newest, ())]
        key = row["namespace"], row["volumeID"]
        is_in_use = key in verdicts.by_volume  # an undo binds a replaced volume again
        row["superseded"] = not is_in_use and _is_superseded(summaries[key], replaced)
    volumes.sort(key=_volume_order)
    runs = sorted((_run_row(item) for kind in RUN_KINDS for item in by_kind[kind]), key=_run_order)
    rows = {
        "volumes": volumes,
        "backups": backups,
        "activity": runs,
        "running": [row for row in runs if row["running"]],
        "problems": list(_problem_rows(by_kind, now)),
        "policies": sorted((_policy_row(item, now) for item in by_kind[VOLUME_BACKUP_POLICY]), key=_policy_order),
        "banks": [_bank_row(item, moment) for item in by_kind[BACKUP_BANK]],
        "clusterBanks": [cluster_bank_row(item, moment) for item in by_kind[CLUSTER_BACKUP_BANK]],
        "standbys": [_standby_row(item) for item in by_kind[VOLUME_STANDBY]],
        "retained": [each.to_row() for each in retained],
    }
    severities = Counter(row["severity"] for row in volumes if not row["superseded"])
    superseded_keys = {(row["namespace"], row["volumeID"]) for row in volumes if row["superseded"]}
    without_policy = sum(_count_unprotected(policy, superseded_keys) for policy in by_kind[VOLUME_BACKUP_POLICY])
    unprotected_pvcs = (row["pvcs"].get("unprotected", 0) + row["pvcs"].get("lost", 0) for row in rows["clusterBanks"])
    at_risk = severities["bad"] + severities["warning"] + verdicts.count_lost()
    counts = {
        "protected": severities["good"],
        "atRisk": max(at_risk, without_policy, *unprotected_pvcs),
        "otherSites": severities["neutral"],
        "running": len(rows["running"]),
        "problems": len(_group_problems(rows["problems"], 0)),
    }
    return Lists(
        rows,
        counts,
        [*_completeness_notes(by_kind), *verdicts.notes()],
        warnings,
        summaries,
        Verifications(by_kind[BANK_CHECK], by_kind[VOLUME_RESTORE]),
    )


def _whole_objects(items: Iterable[CachedObject]) -> list[Raw]:
    return [item.raw for item in items if item.raw]


def _backup_rows(by_kind: Mapping[str, list[CachedObject]], now: float) -> tuple[list[Row], dict[Name, list[Backup]]]:
    """Return a row for each backup in each bank, newest first, and the backups by bank. A VolumeBackup shows how a
    backup was made; only its RecoveryPoint shows whether it is still intact."""

    def by_location(items: Iterable[CachedObject]) -> dict[tuple[str, ...], CachedObject]:
        return {(item.namespace, item.bank, item.site, item.volume_id, item.backup_id): item for item in items}

    completed = by_location(
        item for item in by_kind[VOLUME_BACKUP] if (item.ready or item.point) and item.phase != "Deleting"
    )
    points = by_location(item for item in by_kind[RECOVERY_POINT] if item.reason != "Pending")
    own_sites = {(bank.namespace, bank.site) for bank in by_kind[BACKUP_BANK]}
    past = {(bank.namespace, bank.name) for bank in by_kind[BACKUP_BANK] if BackupBank(bank.raw).spec.at}
    of_cluster = {(it.namespace, it.name) for it in by_kind[BACKUP_BANK] if BackupBank(it.raw).spec.cluster_bank}
    catalogued_until = dict(_complete_catalogs(by_kind[BACKUP_BANK], points.values()))
    rows, by_bank = [], defaultdict(list)
    for key, item in (points | completed).items():
        point = points.get(key)
        if item.point and item.point.fault:
            fault = item.reason
        elif point:
            fault = "" if point.ready else point.reason
        else:
            fault = "BackupLost" if 0 < item.ended_at < catalogued_until.get((item.namespace, item.bank), 0) else ""
        if shown := (point or item).point:
            by_bank[item.namespace, item.bank].append(replace(shown, fault=shown.fault or fault))
        locked_until = (point and point.locked_until) or item.locked_until
        rows.append(
            {
                "namespace": item.namespace,
                "name": item.name if key in completed else "",
                "volume": item.volume_name,
                "claim": item.claim,
                "volumeID": item.volume_id,
                "backupID": item.backup_id,
                "bank": item.bank,
                "site": item.site,
                "own": key in completed or (item.namespace, item.site) in own_sites,
                "policy": item.policy,
                "time": item.snapshot_at or (shown.at.timestamp() if shown else 0),
                "sizeGiB": item.size_gib,
                "fault": fault,
                "point": point.name if point else "",
                "run": (point or item).run,
                "consistent": item.consistent,
                "storedBytes": (point or item).stored_bytes,
                "readBytes": item.read_bytes,
                "missedChange": item.missed_change,
                "lockedUntil": locked_until or None,
                "locked": locked_until > now,
                "past": (item.namespace, item.bank) in past,
                "inClusterBank": (item.namespace, item.bank) in of_cluster,
                "origin": describe_restore_origin(shown.metadata) if shown else "",
                "inBankAt": item.ended_at if key in completed else item.created_at,
            }
        )
    return sorted(rows, key=lambda row: (row["time"], row["name"]), reverse=True), by_bank


def _restore_warnings(
    by_bank: Mapping[Name, list[Backup]], replaced: _ReplacedVolumes
) -> Iterator[tuple[tuple[str, ...], tuple[RunWarning, ...]]]:
    for bank, points in by_bank.items():
        volumes = defaultdict(list)
        for point in points:
            volumes[point.volume].append(point)
        for volume, own in volumes.items():
            if good := max((each for each in own if not each.problem), key=lambda each: each.rank, default=None):
                skipped = skip_warnings((each, each.problem) for each in own if each.is_newer_than(good))
                found = filter(None, (replaced[bank].get(volume), *skipped))
                yield (*bank, good.key.site, good.key.backup_id), limit_warnings(found)


def _complete_catalogs(banks: Sequence[CachedObject], points: Iterable[CachedObject]) -> Iterator[tuple[Name, float]]:
    """Yield each bank that has a RecoveryPoint for every backup, and up to which time that holds."""
    counts = Counter((point.namespace, point.bank) for point in points)
    for bank in banks:
        name, found = (bank.namespace, bank.name), BackupBank(bank.raw)
        spec, status = found.spec.catalog, or_empty(found.status.catalog, CatalogStatus)
        is_limited = spec.max_entries == 0 or any(raw_json(spec.selector).values()) or found.spec.at is not None
        is_current = status.observed_generation == found.metadata.generation
        if is_current and not is_limited and status.backups == counts[name]:
            yield name, unix_time(status.last_sync_time) - LATE_SECONDS


@dataclass(slots=True, kw_only=True)
class VolumeSummary:
    name: str = ""
    backups: list[Row] = field(default_factory=list)
    """The newest first."""
    made_by: dict[str, float] = field(default_factory=dict)
    """Each policy that has tried to back it up, with the time of its newest completed backup or 0."""
    policies: list[_PolicyCoverage] = field(default_factory=list)
    """The policies that select it now."""
    failed_at: float = 0
    """When the newest failed backup was created."""
    attempts: list[tuple[float, str]] = field(default_factory=list)
    """The time of each backup that is "running" or has "failed"."""
    known_by: tuple[str, str] | None = None
    """Kind and name of an object that has the credentials for it."""
    cinder_name: str = ""
    """Empty unless it is known exactly. `name` may be that of a PVC."""
    origin: str = ""
    """Says what the volume was restored from; empty unless a restore created it."""
    root_disk_of: str = ""
    is_late: bool = False
    """True if the operator says that it misses the RPO of a policy."""

    @property
    def is_own(self) -> bool:
        return bool(self.policies or self.made_by) or any(row["own"] for row in self.backups)

    @property
    def counted(self) -> list[Row]:
        """The backups that count for this volume. Another site's backups with the ID of one of our volumes do not."""
        return [row for row in self.backups if row["own"]] if self.is_own else self.backups


def _collect_volumes(
    by_kind: Mapping[str, list[CachedObject]], backups: Sequence[Row], now: float
) -> dict[Name, VolumeSummary]:
    volumes: dict[Name, VolumeSummary] = defaultdict(VolumeSummary)
    for item in sorted((each for each in by_kind[VOLUME_BACKUP] if each.volume_id), key=lambda each: each.created_at):
        volume = volumes[item.namespace, item.volume_id]
        volume.name = item.volume_name or volume.name
        volume.made_by[item.policy] = item.snapshot_at if item.ready else volume.made_by.get(item.policy, 0)
        volume.known_by = item.kind, item.name
        volume.cinder_name = item.point.name if item.point else volume.cinder_name
        if item.phase == "Failed":
            volume.failed_at = item.created_at
            volume.attempts.append((item.snapshot_at or item.created_at, "failed"))
        elif item.phase not in (*TERMINAL_PHASES, "Deleting") and not item.ready:
            volume.attempts.append((item.snapshot_at or item.created_at, "running"))
    for row in backups:
        volume = volumes[row["namespace"], row["volumeID"]]
        volume.name = volume.name or row["volume"]
        volume.origin = volume.origin or row["origin"]
        volume.backups.append(row)
    for policy in by_kind[VOLUME_BACKUP_POLICY]:
        _add_policy(volumes, policy, now)
    for item in (*by_kind[VOLUME_BACKUP], *by_kind[RECOVERY_POINT]):
        if item.root_disk_of and (disk := volumes.get((item.namespace, item.volume_id))):
            disk.root_disk_of = item.root_disk_of
    for item in by_kind[VOLUME_RESTORE]:  # until a restored volume has a backup, only its restore shows the origin
        restore = VolumeRestore(item.raw)
        if item.backup_id and (restored := volumes.get((item.namespace, restore.status.created_volume_id or ""))):
            restored.origin = restored.origin or describe_restore_origin({RESTORED_FROM: item.volume_id})
    return volumes


def _add_policy(volumes: Mapping[Name, VolumeSummary], policy: CachedObject, now: float) -> None:
    """Add what the status of a policy says. `volumes` must create the entries that it lacks."""
    status = VolumeBackupPolicy(policy.raw).status
    for each in (*status.volumes, *_unprotected_status(policy).volumes):
        volume = volumes[policy.namespace, each.volume_id]
        volume.name = volume.name or each.name or ""
        volume.known_by = volume.known_by or (policy.kind, policy.name)
        volume.cinder_name = each.name or ""
    coverage = _policy_coverage(policy, now)
    listed_ids = {each.volume_id for each in status.volumes}
    for volume_id in status.selected_volume_ids or listed_ids:
        volume = volumes[policy.namespace, volume_id]
        volume.policies.append(coverage)
        volume.known_by = policy.kind, volume.policies[0].name
    for volume_id in status.late_volume_ids or ():
        volumes[policy.namespace, volume_id].is_late = True


def _unprotected_status(policy: CachedObject) -> UnprotectedStatus:
    return or_empty(VolumeBackupPolicy(policy.raw).status.unprotected, UnprotectedStatus)


def _count_unprotected(policy: CachedObject, ignored: set[Name]) -> int:
    found = _unprotected_status(policy)
    return found.count - sum((policy.namespace, each.volume_id) in ignored for each in found.volumes)


def _is_superseded(volume: VolumeSummary, replaced: _ReplacedVolumes) -> bool:
    """Return True if a bank with the volume's newest backup shows that a restored volume has replaced it. A volume that
    an unsuspended policy selects is still in use: its backups may just fail while a restored copy is backed up."""
    backups = volume.counted
    return all(policy.is_suspended for policy in volume.policies) and any(
        (row["site"], row["volumeID"]) in replaced.get((row["namespace"], row["bank"]), ())
        for row in backups
        if row["backupID"] == backups[0]["backupID"]
    )


def _volume_row(key: Name, volume: VolumeSummary, verdicts: Verdicts, now: float) -> Row:
    # A backup that only a bank with spec.at shows has been deleted. It can be restored, but protects nothing.
    backups = [row for row in volume.counted if not (row["past"] and volume.is_own)]
    good = [row for row in backups if not row["fault"]]
    newest = next((row for row in (*good, *volume.counted) if not row["fault"]), None)
    if verdict := verdicts.by_volume.get(key):
        pvc = verdict.label
        state, severity = verdicts.state_of(verdict)
    else:
        pvc = newest["claim"] if newest else next((row["claim"] for row in volume.counted), "")
        state = _state_from_policies(volume, backups, now)
        if state == "Protected" and verdicts.contradicts(key[0], pvc):
            state = UNCONFIRMED_STATE
        severity = STATES[state]
    return {
        "namespace": key[0],
        "volumeID": key[1],
        "volume": volume.name,
        "claim": pvc,
        "own": bool(verdict) or volume.is_own or not backups,
        "state": state,
        "severity": severity,
        "policy": ", ".join(policy.name for policy in volume.policies),
        "site": newest["site"] if newest else "",
        "backups": len({row["backupID"] for row in good}),
        "newest": newest,
        "origin": volume.origin,
        **verdict_fields(verdict),
    }


def _state_from_policies(volume: VolumeSummary, backups: Sequence[Row], now: float) -> str:
    """Return the state of a volume on which no ClusterBackupBank reports. Its `backups` begin with the newest."""
    for policy in volume.policies:
        if policy.reason in SUSPENSION_STATES:
            return SUSPENSION_STATES[policy.reason]
    good = next((row for row in backups if not row["fault"]), None)
    if good is None:
        return "No backup"
    if not volume.is_own:
        return "Other site"
    if volume.is_late or any(now - good["time"] > policy.rpo_seconds for policy in volume.policies):
        return "Too old"
    if max(volume.failed_at, backups[0]["time"]) > good["time"]:
        return "Last backup failed"
    if not volume.policies:
        return "No policy"
    return "Protected" if any(policy.is_running for policy in volume.policies) else "Policy not running"


def _volume_order(row: Row) -> tuple[Any, ...]:
    """Return a sort key: volumes in use, least protected first, and then superseded ones, newest first."""
    time = row["newest"]["time"] if row["newest"] else 0
    if row["superseded"]:
        return len(STATES), -time, row["volume"]
    rank = list(STATES).index(row["state"]) if row["state"] in STATES else 0  # a reason of a newer operator
    return rank, time, row["volume"]


class _PolicyCoverage(NamedTuple):
    name: str
    rpo_seconds: float
    is_running: bool
    is_suspended: bool
    reason: str


def _policy_coverage(policy: CachedObject, now: float) -> _PolicyCoverage:
    found = VolumeBackupPolicy(policy.raw)
    is_late = unix_time(found.status.next_run_time) < now - LATE_SECONDS
    is_running = policy.ready and not found.spec.suspend and not is_late
    return _PolicyCoverage(
        policy.name, rpo_seconds(found) or math.inf, is_running, found.spec.suspend, found.condition("Ready").reason
    )


def _completeness_notes(by_kind: Mapping[str, list[CachedObject]]) -> Iterator[str]:
    for policy in by_kind[VOLUME_BACKUP_POLICY]:
        name, status = f"{policy.namespace}/{policy.name}", VolumeBackupPolicy(policy.raw).status
        yield from filter(None, [left_out_warning(VolumeBackupPolicy(policy.raw))])
        unprotected = _unprotected_status(policy)
        selected = status.selected_volume_ids or status.volumes
        for count, listed, lack in (
            (unprotected.count, unprotected.volumes, "a policy"),
            (status.volumes_selected - status.volumes_covered, selected, "a backup"),
        ):
            if count > len(listed):
                yield f"Policy {name} has found {count} volumes without {lack}, but lists only {len(listed)} of them."
    for bank in by_kind[BACKUP_BANK]:
        name, catalog = f"{bank.namespace}/{bank.name}", or_empty(BackupBank(bank.raw).status.catalog, CatalogStatus)
        if catalog.pending:
            yield f"The catalog of bank {name} is still being read."
        elif count := catalog.left_out:
            yield (
                f"The catalog of bank {name} leaves out the {count} oldest backups. They are missing here unless"
                " they have a VolumeBackup. Raise `spec.catalog.maxEntries` to see them."
            )
    without = {it.namespace for it in by_kind[BACKUP_BANK]} - {it.namespace for it in by_kind[VOLUME_BACKUP_POLICY]}
    if without:
        names = ", ".join(sorted(without)[:5]) + (", ..." if len(without) > 5 else "")
        yield f"Only a policy finds volumes that were never backed up. There is none in namespace {names}."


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
