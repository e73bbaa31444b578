"""Lists the backups of a bank from a cluster's objects, for commands that choose among many volumes."""

from collections.abc import Iterator
from dataclasses import replace

from cinderbank import lineage
from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup, or_empty, raw_json
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import NOT_ALL_SEARCHED, group_by_volume, has_tags, is_in_time
from cinderbank.client.cluster import Cluster, title
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.backup_records import backup_of, selector_tags
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw
from cinderbank.kube.standby_backups import recovery_points


def source_pvc_of(raw: Raw) -> str:
    """Return NAMESPACE/NAME of the PVC that a RecoveryPoint or a VolumeBackup has backed up, or ""."""
    if raw["kind"] != VOLUME_BACKUP:
        return RecoveryPoint(raw).status.pvc or ""
    backup = VolumeBackup(raw)
    return "/".join(
        lineage.source_pvc(selector_tags(backup), or_empty(backup.status.source, SourceVolume).metadata) or ()
    )


def list_volume_backups(cluster: Cluster, bank: str) -> Iterator[Backup]:
    in_bank = (raw for raw in cluster.all(VOLUME_BACKUP) if VolumeBackup(raw).spec.bank_ref.name == bank)
    return filter(None, map(backup_of, in_bank))


def find_in_other_banks(cluster: Cluster, bank: str, wanted: BackupSelector) -> list[Backup]:
    """Return each volume's newest matching VolumeBackup in another BackupBank. Its `fault` names that bank, and it is
    part of no server's set here."""
    found = []
    for raw in cluster.all(VOLUME_BACKUP):
        other = VolumeBackup(raw).spec.bank_ref.name
        if other != bank and (backup := backup_of(raw)) and not backup.fault:
            found.append(replace(backup, fault=f"it was made in BackupBank {other}; add --bank {other}", server=None))
    matching = (each for each in found if is_in_time(each, wanted) and has_tags(each, wanted))
    return [own[0] for own in group_by_volume(matching).values()]


def list_in_cluster(cluster: Cluster, bank: str) -> list[Backup]:
    """Merge the RecoveryPoints and VolumeBackups of a BackupBank. A problem that either shows counts."""
    found = {each.key: each for each in list_volume_backups(cluster, bank)}
    for listed in filter(None, map(backup_of, cluster.all(RECOVERY_POINT, f"{BANK_LABEL}={bank}"))):
        own = found.setdefault(listed.key, listed)
        is_pending = listed.unreadable is not None and listed.unreadable.reason == "Pending"
        if own is not listed and not is_pending:
            # A RecoveryPoint may have had no space for the whole description of the server.
            found[listed.key] = replace(listed, fault=listed.fault or own.fault, server=own.server or listed.server)
    return list(found.values())


def list_up_to_standby(cluster: Cluster, bank: str) -> list[Backup]:
    """List the backups of a BackupBank, but for a volume with a standby only up to the standby's recovery point. The
    other volumes stay in the list, so that a plan reports them."""
    ready = {each.volume: each for each in map(Backup.of, recovery_points(cluster.api, cluster.namespace, bank))}
    found = {each.key: each for each in ready.values()}
    for backup in list_in_cluster(cluster, bank):
        if (last := ready.get(backup.volume)) is None or backup.backup_id <= last.backup_id:
            found[backup.key] = backup
    return [*found.values()]


def lacks_volumes(catalog: CatalogStatus) -> bool:
    """Return True if the limit of the catalog may hide a volume. An earlier operator does not count volumes."""
    return bool(catalog.left_out) and catalog.volumes_left_out != 0


def catalog_warnings(bank: Raw, *, newest_only: bool = False) -> list[RunWarning]:
    """Warn if the RecoveryPoints of this BackupBank may lack backups; with `newest_only`, the newest of a volume."""
    found = BackupBank(bank)
    spec, status = found.spec.catalog, or_empty(found.status.catalog, CatalogStatus)
    causes = {
        "it is not complete yet": not status.last_sync_time or status.pending,
        f"its last sync failed ({status.reason})": status.reason,
        "it is suspended": spec.suspend,
        "it has a selector": any(raw_json(spec.selector).values()),
        "it omits backups": (lacks_volumes(status) if newest_only else status.left_out) or status.names_taken,
    }
    reason = ", and ".join(text for text, holds in causes.items() if holds)
    return [RunWarning(NOT_ALL_SEARCHED, f"the catalog of {title(bank)} may lack backups: {reason}")] if reason else []
