"""The plan that every restore mode returns, and the function that starts it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, Self

from cinderbank.api.view import or_empty
from cinderbank.api.volume_restore import PlacementStatus
from cinderbank.bank.catalog.retirement import PvcActivity
from cinderbank.bank.catalog.run_choice import RUNS_DIFFER
from cinderbank.bank.catalog.selector import MAX_WARNINGS, NEWER_SKIPPED
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import Cluster
from cinderbank.client.creation import create_once
from cinderbank.client.restore.dry_run import PlannedRestore, quota_warning
from cinderbank.errors import format_names
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.restore.standby.plan import NOT_USED

COMMAND_ANNOTATION = "cinderbank.io/unfinished-command"
"""On a VolumeRestore until its command has ended: a digest of the options that select the backups."""
_MAX_KEPT_NOTES = 10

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

    @classmethod
    def of(
        cls,
        columns: str,
        rows: Sequence[Mapping[str, Any]],
        plans: Sequence[PlannedRestore],
        notes: Sequence[str] = (),
        problems: Mapping[str, ObjectProblem] | None = None,
    ) -> Self:
        # What a planner has noted of a set or a catalog is the same for many volumes.
        shared = [it.message for it, count in Counter(it for each in plans for it in each.noted).items() if count > 1]
        own = (f"{each.label}: {text}" for each in plans for text in each.warnings if text not in shared)
        warnings = [*notes, *shared, *own, *filter(None, [quota_warning(plans)])]
        if standbys := sorted({it.name for each in plans if not each.problem and (it := each.restore.status.standby)}):
            columns, rows = f"{columns} standby", [{"standby": None, **row} for row in rows]
            warnings.append(
                f"this takes the volumes of VolumeStandby {', '.join(standbys)}, which then no longer updates them. For"
                " a practice restore, use --standby never"
            )
        if any("deltaFrom" in row for row in rows):
            columns, rows = f"{columns} deltaFrom", [{"deltaFrom": None, **row} for row in rows]
        refused = {**{it.label: it.problem for it in plans if it.problem}, **(problems or {})}
        return cls(
            columns, rows, warnings, refused, sorted({each.cloud for each in plans}), reminders=reminders_of(plans)
        )


def reminders_of(plans: Sequence[PlannedRestore]) -> list[str]:
    """Return the warnings to repeat at the end: mixed runs, skipped backups, recreated PVCs, and unused standbys,
    which may have newer data than the bank."""
    placed = (it for each in plans for it in or_empty(each.restore.status.placement, PlacementStatus).warnings)
    both = (
        *(it for each in plans for it in each.choice_warnings),
        *(RunWarning(it.reason, it.message) for it in placed),
    )
    found = Counter(each for each in both if each.reason in (RUNS_DIFFER, NEWER_SKIPPED, NOT_USED, PVC_RECREATED))
    texts = [each.message for each in sorted(found, key=lambda each: (each.reason != RUNS_DIFFER, -found[each]))]
    more = [f"the plan has {len(texts) - MAX_WARNINGS} more warnings of this kind"] * (len(texts) > MAX_WARNINGS)
    return [*texts[:MAX_WARNINGS], *more]


class EarlierRollback(Enum):
    """The state of an earlier rollback that takes the place of a new one."""

    RUNNING = auto()
    COMPLETED = auto()
    UNDONE = auto()
    STUCK = auto()
    """It must be canceled before the request is planned again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan(PlanTable):
    """What a request would do. A label names one restore; in a rollback it is the PVC."""

    objects: Mapping[str, Raw] = field(default_factory=dict)
    """The VolumeRestores to create, by label. Empty if the problems prevent the start."""
    dry_runs: Sequence[PlannedRestore] = ()
    keeps_new_volumes: bool = False
    """False for a drill or an undo."""
    pods: Sequence[str] | None = None
    """The Pods that a rollback restarts. None in other modes."""
    existing: Mapping[str, Raw] = field(default_factory=dict)
    """The VolumeRestores of an earlier command that this one continues, by label; in a rollback, by name."""
    earlier: EarlierRollback | None = None
    """The state of `existing` in a rollback."""
    completed: Sequence[Raw] = ()
    """Earlier restores that have created their PVCs."""
    requested: Mapping[str, Raw] = field(default_factory=dict)
    """The specs before backups were chosen, by label. Without a cluster, they identify an interrupted restore."""
    namespaces: Mapping[str, RestorePlan] = field(default_factory=dict)
    """The parts of a reservation. Each is started in its own namespace."""
    activity: Mapping[str, PvcActivity] = field(default_factory=dict)
    """In a part of --all-pvcs: what the backups show about each PVC, by label."""
    exceeds_resource_quota: bool = False
    originals: Sequence[str] = ()
    """In a part: the labels of the PVCs that still have the volume that was backed up."""
    left_out: Sequence[str] = ()
    """In a part of --all-pvcs: the labels of the retired and ephemeral PVCs that are not restored."""
    kept_notes: Mapping[str, str] = field(default_factory=dict)
    """In a part: the warning about each PVC that keeps its running restore or its restored volume, by label."""

    def warnings_for_text(self) -> Sequence[str]:
        """Sum up the PVCs that an earlier command has restored, if there are many."""
        notes: dict[str, str] = {}
        running: set[str] = set()
        for part in self.namespaces.values():
            notes.update(part.kept_notes)
            running.update(part.existing)
        if len(notes) <= _MAX_KEPT_NOTES:
            return self.warnings
        summaries = []
        if running:
            summaries.append(
                f"these PVCs already have a restore: {format_names(sorted(running))}. To choose another backup for"
                " one, cancel its restore. --dry-run -o json lists each with the time of its snapshot"
            )
        if bound := sorted(notes.keys() - running):
            summaries.append(
                "these PVCs are skipped, because they are bound to restored volumes, and may have been written since:"
                f" {format_names(bound)}"
            )
        replaced = set(notes.values())
        return [*summaries, *(text for text in self.warnings if text not in replaced)]


def start_plan(cluster: Cluster, plan: RestorePlan) -> Iterator[Raw]:
    """Create and yield the VolumeRestores one by one, so that the caller knows which exist after an error. One with a
    fixed name is created only once."""
    for body in plan.objects.values():
        yield create_once(cluster, body) if "name" in body["metadata"] else cluster.create(body)
