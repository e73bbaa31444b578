"""The `BackupSource` of a command that reads the bank itself. It needs no dry run, and never lags."""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import cached_property

from cinderbank import lineage
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import Backup, VolumeKey
from cinderbank.bank.store.interface import OutOfTime
from cinderbank.client.advice import ObjectProblem, explain_for_restore
from cinderbank.client.catalog import from_bank
from cinderbank.client.catalog.source import (
    BackupSource,
    Lookup,
    deleted_before_view_problem,
    excluded_warnings,
    selector_of,
)
from cinderbank.client.dry_runs import RestoreCheck, run_of_named_backup
from cinderbank.errors import Permanent, format_names
from cinderbank.facts import BackupSelector, RunWarning, SelectionFailure
from cinderbank.kube.objects import Raw
from cinderbank.text.mappings import value_at

MAX_SERVER_MANIFESTS = 10_000
_MAX_SEARCHES = 10
"""A search of a large bank ends after a minute, and the next one continues with what it has cached."""


@dataclass
class BankSource:
    open_bank: Callable[[], StoredBank]
    wanted: BackupSelector
    """The site, the tags and the time of the command."""
    describe_cloud: Callable[[], str]
    """Names the target of the restores, also in a plan that has only problems."""
    namespace: str = ""
    _gaps: list[RunWarning] = field(default_factory=list, init=False)

    def volumes(self, site: str | None) -> list[VolumeKey]:
        return from_bank.volumes_in_bank(self.open_bank(), site)

    def sample(self) -> list[Backup]:
        return from_bank.history_in_bank(self.open_bank(), self.wanted.as_of)

    def all_backups(self) -> list[Backup]:
        return self._all_backups

    @cached_property
    def _all_backups(self) -> list[Backup]:
        bank = self.open_bank()
        backups, self._gaps = from_bank.sample_bank(bank, MAX_SERVER_MANIFESTS, self.wanted.as_of)
        now = bank.now()
        return [each.seen_at(now) for each in backups]

    def recent_backups(self, volume_ids: Collection[str], max_age: timedelta) -> list[Backup]:
        return from_bank.recent_in_bank(self.open_bank(), volume_ids, max_age)

    def gaps(self) -> list[RunWarning]:
        return self._gaps

    def list_problem(self) -> ObjectProblem | None:
        deleted = self.open_bank().deleted_before_view(self.wanted.site)
        if not deleted:
            return None
        # An attacker can delete a backup exactly as its owner does, so only the user knows whether it is still needed.
        names = format_names([f"{key.backup_id} of volume {key.volume_id}" for key in deleted])
        return deleted_before_view_problem(f"the backups {names}")

    def look_up(self, specs: Mapping[str, Raw]) -> dict[str, Lookup]:
        return {label: self._look_up(spec) for label, spec in specs.items()}

    def _look_up(self, spec: Raw) -> Lookup:
        try:
            selector = selector_of(spec)
            return self._search(spec, selector) if selector else self._find_named(spec)
        except Permanent as error:  # such as a missing key, which may concern only this volume
            return self._failure(spec, error.reason, error.message)

    def _failure(self, spec: Raw, reason: str, message: str) -> Lookup:
        problem = explain_for_restore(reason, message, spec, self.namespace)
        return Lookup(
            spec, problem=problem, check=RestoreCheck(spec=spec, cloud=self.describe_cloud(), problem=problem)
        )

    def _search(self, spec: Raw, selector: BackupSelector) -> Lookup:
        bank = self.open_bank()
        for _ in range(_MAX_SEARCHES - 1):
            with suppress(OutOfTime):
                found = bank.history(selector)
                break
        else:
            found = bank.history(selector)
        if isinstance(found, SelectionFailure):
            return self._failure(spec, found.reason, found.message)
        return Lookup(spec, found.newest, found.backups or [found.newest], found.selected.warnings)

    def _find_named(self, spec: Raw) -> Lookup:
        """Return neither a backup nor a problem if it is not found, because its check explains that."""
        backup_id = value_at(spec, "source.bank.backupID")
        about = self.open_bank().find(backup_id, value_at(spec, "source.bank.site")) if backup_id else None
        if about is None:
            return Lookup(spec)
        run_id = lineage.run_id_from_tags(about.tags, about.backup_name) or about.backup_id
        backup = replace(Backup.of(about), run=run_of_named_backup(run_id))
        return Lookup(spec, backup, [backup])

    def out_of_reach(self, found: Mapping[str, Lookup]) -> dict[str, list[RunWarning]]:
        """Return nothing, because without a cluster only the bank records backups."""
        return {}

    def unlisted(self, listed: Mapping[str, Lookup]) -> dict[str, Lookup]:
        return {}


def is_of_namespace(backup: Backup, namespace: str) -> bool:
    """Return False if the backup names a PVC of another namespace. A team can write any tags into its backups."""
    return backup.last_pvc is None or backup.last_pvc[0] == namespace


@dataclass(kw_only=True)
class NamespaceSource(BankSource):
    """The bank of one namespace of a ClusterBackupBank."""

    backups: list[Backup]
    """The sample that the command has read of it."""
    operator: BackupSource | None = None
    """Once the namespace has its BackupBank: adds what the cluster knows, such as the runs that the sample lacks."""

    def volumes(self, site: str | None) -> list[VolumeKey]:
        return sorted({each.volume for each in self.backups if site in (None, each.site)})

    def sample(self) -> list[Backup]:
        now = self.open_bank().now()
        by_key = {each.key: each for each in (self.operator.sample() if self.operator else ())}
        by_key |= {each.key: each.seen_at(now) for each in self.backups}
        return [each for each in by_key.values() if is_of_namespace(each, self.namespace)]

    def gaps(self) -> list[RunWarning]:
        return self.operator.gaps() if self.operator else []

    def out_of_reach(self, found: Mapping[str, Lookup]) -> dict[str, list[RunWarning]]:
        if self.operator:
            return self.operator.out_of_reach(found)
        return excluded_warnings(found, self.backups, self.wanted) if self.wanted.site else {}
