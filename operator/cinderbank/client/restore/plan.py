"""What a user sees of a plan, and the VolumeRestores that it creates."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from cinderbank.bank.catalog.run_choice import RUNS_DIFFER
from cinderbank.bank.catalog.selector import MAX_WARNINGS, NEWER_SKIPPED
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.dry_runs import RestoreCheck
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.restore.standby.plan import NOT_USED

COMMAND_ANNOTATION = "cinderbank.io/unfinished-command"
"""On a VolumeRestore until its command has ended: a digest of the options that select the backups."""
PVC_RECREATED = "PVCRecreated"


@dataclass(frozen=True, slots=True)
class PlanTable:
    columns: str
    rows: Sequence[Mapping[str, Any]]
    warnings: Sequence[str]
    problems: Mapping[str, ObjectProblem] = field(default_factory=dict)
    clouds: Sequence[str] = ()
    """Cloud, project and region."""
    reminders: Sequence[str] = ()
    """The warnings that runs are mixed or newer backups are skipped. The output ends with them."""

    def warnings_for_text(self) -> Sequence[str]:
        """Return the warnings for people to read. JSON has all of `warnings`."""
        return self.warnings


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan(PlanTable):
    """What a request would do. A label names one restore; in a rollback it is the PVC."""

    restores: Sequence[PlannedRestore] = ()
    """The new ones, also those that are not possible."""
    objects: Mapping[str, Raw] = field(default_factory=dict)
    """The VolumeRestores to create, by label. Empty if the problems prevent the start."""
    keeps_new_volumes: bool = False
    """False for a drill or an undo."""

    @property
    def lacks_data(self) -> bool:
        return any(each.lacks_data for each in self.restores)

    @property
    def would_fail(self) -> bool:
        """True if the command would not restore everything. A dry run then fails too."""
        return bool(self.problems) or self.lacks_data

    @classmethod
    def of(
        cls,
        columns: str,
        rows: Sequence[Mapping[str, Any]],
        restores: Sequence[PlannedRestore],
        notes: Sequence[str] = (),
        problems: Mapping[str, ObjectProblem] | None = None,
    ) -> Self:
        # What a target has noted of a set or a catalog is the same for many volumes.
        counts = Counter(warning for each in restores for warning in each.noted)
        shared = [warning.message for warning, count in counts.items() if count > 1]
        own = (f"{each.label}: {text}" for each in restores for text in each.warnings if text not in shared)
        warnings = [*notes, *shared, *own, *filter(None, [quota_warning(restores)])]
        if standbys := sorted({each.standby for each in possible_checks(restores) if each.standby}):
            columns, rows = f"{columns} standby", [{"standby": None, **row} for row in rows]
            warnings.append(
                f"this takes the volumes of VolumeStandby {', '.join(standbys)}, which then no longer updates them. For"
                " a practice restore, use --standby never"
            )
        if any("deltaFrom" in row for row in rows):
            columns, rows = f"{columns} deltaFrom", [{"deltaFrom": None, **row} for row in rows]
        refused = {**{each.label: each.problem for each in restores if each.problem}, **(problems or {})}
        clouds = sorted({each.check.cloud for each in restores if each.check})
        return cls(columns, rows, warnings, refused, clouds, reminders_of(restores), restores=restores)


def possible_checks(restores: Sequence[PlannedRestore]) -> list[RestoreCheck]:
    return [each.check for each in restores if each.check and not each.problem]


def reminders_of(restores: Sequence[PlannedRestore]) -> list[str]:
    """Return the warnings to repeat at the end: mixed runs, skipped backups, recreated PVCs, and unused standbys,
    which may have newer data than the bank."""
    warnings: list[RunWarning] = []
    for each in restores:
        warnings += each.choice_warnings
    for each in restores:
        warnings += each.check.placement_warnings if each.check else ()
    found = Counter(each for each in warnings if each.reason in (RUNS_DIFFER, NEWER_SKIPPED, NOT_USED, PVC_RECREATED))
    texts = [each.message for each in sorted(found, key=lambda each: (each.reason != RUNS_DIFFER, -found[each]))]
    if len(texts) <= MAX_WARNINGS:
        return texts
    return [*texts[:MAX_WARNINGS], f"the plan has {len(texts) - MAX_WARNINGS} more warnings of this kind"]


def quota_warning(restores: Sequence[PlannedRestore]) -> str | None:
    """Return a warning if the restores together exceed the quota. Each check covers only its own volume."""
    found = [each for each in possible_checks(restores) if not each.standby]
    if len(found) < 2:
        return None
    # Some restores may have begun before the later checks, and their volumes must not count twice.
    readings = [each.quota_left for each in found if each.quota_left is not None]
    free_gib = max((each.gib for each in readings if each.gib is not None), default=None)
    free_volumes = max((each.volumes for each in readings if each.volumes is not None), default=None)
    for free, needed, unit in (
        (free_gib, sum(each.size_gib for each in found), "GiB"),
        (free_volumes, len(found), "volumes"),
    ):
        if free is not None and free < needed:
            return f"the restores need {needed} {unit}, and the quota has {free} left; some wait until it is raised"
    return None
