"""Lists the backups that the VolumeBackups and RecoveryPoints show, and which of them are usable. Pure functions."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TypedDict

from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.view import BackupBank, or_empty, raw_json
from cinderbank.bank.catalog.backup import Backup, VolumeKey
from cinderbank.bank.catalog.selector import limit_warnings, skip_warnings, superseded_warnings
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.client.volumes.objects import ByKind, CachedObject, unix_time
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, Name

LATE_SECONDS = 900
"""An operator that works is never this late with a scheduled run, and a sync of a catalog never takes this long."""

Successions = Mapping[Name, Mapping[VolumeKey, RunWarning]]
"""For each bank, the volumes whose PVC or name a restored volume has taken."""


class BackupRow(TypedDict):
    """One backup in one BackupBank. The web UI sends it to the page as it is. Times are Unix times."""

    namespace: str
    name: str
    """Its VolumeBackup, or ""."""
    volume: str
    claim: str
    volumeID: str
    backupID: str
    bank: str
    site: str
    own: bool
    """True if this site has made it."""
    policy: str
    time: float
    """When its snapshot was taken."""
    sizeGiB: int
    fault: str
    """The reason why it cannot be restored, or ""."""
    point: str
    """Its RecoveryPoint, or ""."""
    run: str
    consistent: bool | None
    storedBytes: int | None
    readBytes: int | None
    missedChange: str
    lockedUntil: float | None
    locked: bool
    past: bool
    """True if the BackupBank is a point-in-time view."""
    inClusterBank: bool
    origin: str
    inBankAt: float


def list_backups(by_kind: ByKind, now: float) -> tuple[list[BackupRow], dict[Name, list[Backup]]]:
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
    rows: list[BackupRow] = []
    by_bank: dict[Name, list[Backup]] = defaultdict(list)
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
                "claim": item.pvc,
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


def find_successions(rows: Sequence[BackupRow], by_bank: Mapping[Name, list[Backup]]) -> Successions:
    """Compare only the volumes of one PVC or name, as their newest backups have it. Another copy replaces nothing."""
    names: dict[VolumeKey, str] = {}
    for row in rows:
        if name := row["claim"] or row["volume"]:
            names.setdefault((row["site"], row["volumeID"]), name)
    return {bank: _successions_in(backups, names) for bank, backups in by_bank.items()}


def _successions_in(backups: Sequence[Backup], names: Mapping[VolumeKey, str]) -> dict[VolumeKey, RunWarning]:
    namesakes: dict[str, list[Backup]] = defaultdict(list)
    for backup in backups:
        namesakes[names.get(backup.volume, "")].append(backup)
    found: dict[VolumeKey, RunWarning] = {}
    for group in namesakes.values():
        if any(each.is_restored for each in group):
            found |= superseded_warnings(group)
    return found


def restore_warnings(
    by_bank: Mapping[Name, list[Backup]], successions: Successions
) -> Iterator[tuple[tuple[str, ...], tuple[RunWarning, ...]]]:
    """Yield the namespace, bank, site and ID of each volume's newest usable backup, and what is newer than it."""
    for bank, backups in by_bank.items():
        volumes: dict[VolumeKey, list[Backup]] = defaultdict(list)
        for backup in backups:
            volumes[backup.volume].append(backup)
        for volume, own in volumes.items():
            if good := max((each for each in own if not each.problem), key=lambda each: each.rank, default=None):
                skipped = skip_warnings((each, each.problem) for each in own if each.is_newer_than(good))
                found = filter(None, (successions[bank].get(volume), *skipped))
                yield (*bank, good.key.site, good.key.backup_id), limit_warnings(found)
