"""One restore on its way through the steps of a plan."""

from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import limit_warnings
from cinderbank.bank.store.interface import ARCHIVED_REASON
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.catalog.source import Lookup
from cinderbank.client.cluster import new_object
from cinderbank.client.dry_runs import RestoreCheck
from cinderbank.client.run_specs import with_backup_id
from cinderbank.errors import BAD_DATA_REASONS
from cinderbank.facts import GIB, RunWarning
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.runs.state import required
from cinderbank.text.mappings import value_at

_UNREADABLE_REASONS = BAD_DATA_REASONS | {ARCHIVED_REASON}


@dataclass(frozen=True, slots=True)
class PlannedRestore:
    label: str
    spec: Raw
    """The spec of its VolumeRestore. The source may still be a selector."""
    history: Sequence[Backup] = ()
    """The backups that it could get, newest first."""
    backup: Backup | None = None
    """The one that it gets. If it is refused: the newest."""
    check: RestoreCheck | None = None
    """The check of `backup`. None before that step, and for what is already back."""
    search_warnings: Sequence[RunWarning] = ()
    noted: tuple[RunWarning, ...] = ()
    """The command's own warnings about the choice of the backup. Many restores may have the same."""
    search_problem: ObjectProblem | None = None
    """Why no backup was found."""
    refusal: ObjectProblem | None = None
    """Why the command does not start the restore, although the operator would."""

    @classmethod
    def of(cls, label: str, found: Lookup) -> PlannedRestore:
        return cls(
            label, found.spec, found.history, found.backup, found.check, found.warnings, search_problem=found.problem
        )

    def with_backup(self, backup: Backup) -> PlannedRestore:
        if self.backup and self.backup.key == backup.key:
            return self
        return replace(self, backup=backup, check=None, search_problem=None)

    def with_check(self, check: RestoreCheck) -> PlannedRestore:
        backup = self.backup or check.backup
        return replace(self, spec=check.spec, history=self.history or check.history, backup=backup, check=check)

    def noting(self, warnings: Iterable[RunWarning]) -> PlannedRestore:
        return replace(self, noted=limit_warnings((*self.noted, *warnings)))

    @property
    def problem(self) -> ObjectProblem | None:
        """Why the restore is not possible now; None if it is."""
        return self.refusal or self.search_problem or (self.check.problem if self.check else None)

    @property
    def lacks_data(self) -> bool:
        """True if the check has found chunks that cannot be read, and the restore does not accept that."""
        if self.check is None or self.spec.get("salvage"):
            return False
        return any(each.reason in _UNREADABLE_REASONS for each in self.check.warnings)

    @property
    def pvc(self) -> str:
        """The name of the PVC that gets the volume, if any."""
        return value_at(self.spec, "target.persistentVolumeClaim.name") or ""

    @property
    def pvc_mode(self) -> str:
        return value_at(self.spec, "target.persistentVolumeClaim.mode") or ""

    @property
    def warnings(self) -> list[str]:
        own = list(self.check.warnings) if self.check else []
        if self.check and not self.check.problem:
            own = [*self.search_warnings, *own]
        return [each.message for each in (*self.noted, *dict.fromkeys(own))]

    @property
    def choice_warnings(self) -> tuple[RunWarning, ...]:
        of_check = self.check.backup_warnings if self.check else ()
        return *self.noted, *dict.fromkeys((*self.search_warnings, *of_check))

    @property
    def row(self) -> dict[str, Any]:
        """The row of the plan table: what the restore would do. Only for a checked restore without a `problem`."""
        backup = required(self.backup)
        check = required(self.check)
        return {
            "volume": check.source.name or check.source.id,
            "site": backup.site,
            "snapshotAt": backup.at,
            "backupID": backup.backup_id,
            "target": value_at(self.spec, "target.name") or ("(generated)" if self.pvc else check.source.name),
            "claim": self.pvc or None,
            "type": check.volume_type or "(default)",
            "zone": check.availability_zone or "(default)",
            "sizeBytes": check.size_gib * GIB,
            "transferBytes": check.transfer_bytes,
            "cloud": check.cloud,
            **({"standby": check.standby} if check.standby else {}),
            **({"deltaFrom": check.delta_from} if check.delta_from else {}),
        }

    @property
    def body(self) -> Raw:
        """The VolumeRestore to create. It names the checked backup, and keeps the warnings about that choice."""
        backup = required(self.backup)
        spec = with_backup_id(self.spec, required(self.check).bank_name, backup.site, backup.backup_id)
        if warnings := limit_warnings(self.choice_warnings):
            spec["source"]["bank"]["warnings"] = list(map(asdict, warnings))
        return new_object(VOLUME_RESTORE, self.pvc or self.row["target"] or "", spec)
