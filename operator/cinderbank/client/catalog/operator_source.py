"""The `BackupSource` of a user who may not read the bank. Lists come from the catalog, which lags by minutes. Histories
come from dry runs, for which the operator reads the bank itself."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cached_property

from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup, or_empty
from cinderbank.bank.catalog.backup import KEY_REASONS, Backup, VolumeKey
from cinderbank.bank.catalog.selector import NEWER_SKIPPED, is_reported_as_skipped
from cinderbank.client.advice import ObjectProblem, explain_reason, is_ready
from cinderbank.client.catalog import from_cluster
from cinderbank.client.catalog.source import (
    Lookup,
    deleted_before_view_problem,
    excluded_warnings,
    lost_warnings,
    selector_of,
)
from cinderbank.client.catalog.sync import CatalogSyncResult, sync_and_wait
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.dry_runs import Checker, RestoreCheck
from cinderbank.client.standby import only_other_site
from cinderbank.errors import Forbidden, InvalidSpec, format_names
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw
from cinderbank.text.time_format import format_time


@dataclass(frozen=True, kw_only=True)
class OperatorSource:
    """It reads only what the command needs, because the user may have few permissions."""

    cluster: Cluster
    read_bank: Callable[[], Raw]
    check: Checker
    wanted: BackupSelector
    """The site, the tags and the time of the command."""
    syncs_catalog: bool = True
    needs_only_newest: bool = False
    is_without_bank: bool = False
    """True for --standby as-is."""
    show_catalog: Callable[[Raw], None] = lambda bank: None
    """Gets the BackupBank when its catalog decides which volumes there are."""

    @cached_property
    def synced(self) -> CatalogSyncResult:
        """The BackupBank after a catalog sync, unless the command skips that."""
        bank = self.read_bank()
        return sync_and_wait(self.cluster, bank) if self.syncs_catalog else CatalogSyncResult(bank)

    def volumes(self, site: str | None) -> list[VolumeKey]:
        if not self.is_without_bank:
            self.show_catalog(self.synced.bank)
            return volumes_in_catalog(self.cluster, self.synced.bank, site)
        backups = self.sample()
        site = site or only_other_site(backups, BackupBank(self.read_bank()).spec.site)
        if not (found := sorted({each.volume for each in backups if each.site == site})):
            raise InvalidSpec(f"no VolumeStandby has a volume of site {site}; see `cinderbank get standbys`")
        return found

    def sample(self) -> list[Backup]:
        read = from_cluster.list_up_to_standby if self.is_without_bank else from_cluster.list_in_cluster
        now = datetime.now(UTC)
        return [each.seen_at(now) for each in read(self.cluster, BackupBank(self.synced.bank).metadata.name)]

    def all_backups(self) -> list[Backup]:
        return self._all_backups

    @cached_property
    def _all_backups(self) -> list[Backup]:
        listed = self.sample()
        return list({each.key: each for each in (*self._in_other_banks(), *listed)}.values())

    def recent_backups(self, volume_ids: Collection[str], max_age: timedelta) -> list[Backup]:
        return [each for each in self.sample() if each.volume_id in volume_ids]

    def gaps(self) -> list[RunWarning]:
        bank, outdated, _ = self.synced
        return [*from_cluster.catalog_warnings(bank, newest_only=self.needs_only_newest), *outdated]

    def list_problem(self) -> ObjectProblem | None:
        if self.is_without_bank:
            return None
        if self.synced.warnings:
            return explain_reason("CatalogNotSynced", "; ".join(each.message for each in self.synced.warnings))
        catalog = or_empty(BackupBank(self.synced.bank).status.catalog, CatalogStatus)
        if sites := [each for each in catalog.incomplete_sites or () if self.wanted.site in (None, each)]:
            return deleted_before_view_problem(f"some backups of site {format_names(sites)}")
        return None

    def look_up(self, specs: Mapping[str, Raw]) -> dict[str, Lookup]:
        return {label: _to_lookup(each) for label, each in self.check(specs).items()}

    def out_of_reach(self, found: Mapping[str, Lookup]) -> dict[str, list[RunWarning]]:
        if not any(each.backup and selector_of(each.spec) for each in found.values()):
            return {}
        try:
            lost = [each for each in from_cluster.list_volume_backups(self.cluster, self._bank_name) if each.fault]
            elsewhere = self._in_other_banks()
        except Forbidden:
            return {}  # a restore does not need permission to list backups
        excluded = self._excluded(found)
        warnings = {}
        for label, lookup in found.items():
            # The operator's search has already warned of a damaged backup that is still in the bank.
            unseen = [each for each in lost if not is_reported_as_skipped(each, lookup.warnings)]
            warnings[label] = lost_warnings(lookup, [*unseen, *elsewhere]) + excluded.get(label, [])
        return warnings

    def _excluded(self, found: Mapping[str, Lookup]) -> dict[str, list[RunWarning]]:
        if not (self.is_without_bank or self.wanted.site):
            return {}
        try:
            return excluded_warnings(found, from_cluster.list_in_cluster(self.cluster, self._bank_name), self.wanted)
        except Forbidden:
            return {}

    def unlisted(self, listed: Mapping[str, Lookup]) -> dict[str, Lookup]:
        if not listed:
            return {}
        readable_ids = {each.backup_id for each in self.all_backups() if not each.unreadable}
        newest = self.look_up({label: each.spec for label, each in listed.items()})
        return {label: _compare(each, newest[label], readable_ids) for label, each in listed.items()}

    @property
    def _bank_name(self) -> str:
        return BackupBank(self.read_bank()).metadata.name

    def _in_other_banks(self) -> list[Backup]:
        return from_cluster.find_in_other_banks(self.cluster, self._bank_name, replace(self.wanted, site=None))


def _to_lookup(check: RestoreCheck) -> Lookup:
    problem = None if check.backup else check.problem
    return Lookup(check.spec, check.backup, check.history, check.backup_warnings, problem, check)


def _compare(listed: Lookup, in_bank: Lookup, readable_ids: Collection[str]) -> Lookup:
    if (problem := in_bank.check and in_bank.check.problem) and problem.reason in KEY_REASONS:
        return replace(listed, problem=problem)
    warnings = list(in_bank.warnings)
    newest = in_bank.backup
    if newest and listed.backup and newest.at > listed.backup.at and newest.backup_id not in readable_ids:
        message = (
            f"the newer backup {newest.backup_id} of volume {newest.volume_id}, of {format_time(newest.at)}, is"
            " skipped: the catalog does not have it. Wait for its next sync, or use a bank configuration file"
        )
        warnings.append(RunWarning(NEWER_SKIPPED, message))
    return replace(listed, warnings=warnings)


def volumes_in_catalog(cluster: Cluster, bank: Raw, site: str | None) -> list[VolumeKey]:
    """Return the site and ID of each volume in the bank's catalog or with a completed VolumeBackup, which may be newer,
    or lost (the plan reports that). Raises InvalidSpec if the catalog is incomplete, as volumes would be missed."""
    name, catalog = bank["metadata"]["name"], or_empty(BackupBank(bank).status.catalog, CatalogStatus)
    if not catalog.last_sync_time or catalog.pending or catalog.reason:
        raise InvalidSpec(
            f"the catalog of {title(bank)} is not complete yet; `cinderbank describe {title(bank)}` shows its state."
            " Try again later, or name the volumes"
        )
    if from_cluster.lacks_volumes(catalog):
        raise InvalidSpec(
            f"the catalog of {title(bank)} omits {catalog.left_out} backups, so it may lack volumes. Run `cinderbank"
            f" init --bank {name} --set catalog.everyVolume=true --set catalog.maxEntries=10000`, or name the volumes"
        )
    points = (RecoveryPoint(raw).spec for raw in cluster.all(RECOVERY_POINT))
    found = {(each.site, each.volume_id) for each in points if each.bank_ref.name == name}
    for raw in cluster.all(VOLUME_BACKUP):
        backup = VolumeBackup(raw)
        if backup.spec.bank_ref.name == name and (is_ready(raw) or backup_of(raw)):
            found.add((backup.status.site or "", or_empty(backup.status.source, SourceVolume).id))
    sites = sorted({each for each, _ in found})
    if not sites or (site and site not in sites):
        raise InvalidSpec(
            f"the catalog of {title(bank)} has no backups{f' of site {site}' if site else ''}; it has backups of:"
            f" {', '.join(sites) or 'none'}. It may lack those made after {format_time(catalog.last_sync_time)};"
            f" `cinderbank bank list --bank {name}` reads the bank itself"
        )
    if not site and len(sites) > 1:
        raise InvalidSpec(f"choose a site with --site; {title(bank)} has backups of: {', '.join(sites)}")
    return sorted(each for each in found if site in (None, each[0]))
