"""The plan of `--all-pvcs` and `--reserve`, which is a list of the plans of namespaces. A label is NAMESPACE/PVC."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from cinderbank.bank.catalog.retirement import PvcActivity
from cinderbank.bank.catalog.run_choice import NO_COMMON_RUN
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.pvc.operator_managed import SyncReadiness
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.client.restore.plan import RestorePlan, reminders_of
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import ReserveRequest
from cinderbank.errors import format_names
from cinderbank.kube.objects import Raw

COLUMNS = "namespace claim site snapshotAt backupID type zone sizeBytes transferBytes mode"
_ONLY_RESERVE = ("target.persistentVolumeClaim.mode", "Reserve")
_MAX_KEPT_NOTES = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class NamespacePlan:
    """Its restores are started in its own namespace."""

    rows: Sequence[Mapping[str, Any]]
    restores: Sequence[PlannedRestore]
    """The new ones, also those that are not possible."""
    objects: Mapping[str, Raw]
    compared: Sequence[PlannedRestore] = ()
    """What the PVCs that have data would get now."""
    running: Mapping[str, Raw] = field(default_factory=dict)
    """The restores of an earlier command that this one waits for."""
    completed: Sequence[Raw] = ()
    """Earlier restores that have created their PVCs."""
    kept_notes: Mapping[str, str] = field(default_factory=dict)
    """The warning about each PVC that keeps its running restore or its restored volume."""
    originals: Sequence[str] = ()
    """The PVCs that still have the volume that was backed up."""
    activity: Mapping[str, PvcActivity] = field(default_factory=dict)
    left_out: Sequence[str] = ()
    """The retired and ephemeral PVCs that are not restored."""
    exceeds_resource_quota: bool = False
    notes: Sequence[str] = ()
    """About the selection, and about what is already back."""
    warnings: Sequence[str] = ()
    """About the new restores together."""
    problems: Mapping[str, ObjectProblem] = field(default_factory=dict)
    """Those that `restores` do not have."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryPlan(RestorePlan):
    namespaces: Mapping[str, NamespacePlan] = field(default_factory=dict)

    def warnings_for_text(self) -> Sequence[str]:
        """Sum up the PVCs that an earlier command has restored, if there are many."""
        notes: dict[str, str] = {}
        running: set[str] = set()
        for part in self.namespaces.values():
            notes.update(part.kept_notes)
            running.update(part.running)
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


def combine_namespaces(
    parts: Mapping[str, NamespacePlan],
    request: ReserveRequest,
    more_notes: Sequence[str] = (),
    more_problems: Mapping[str, ObjectProblem] | None = None,
) -> RecoveryPlan:
    """Omits the problems of `assess_readiness`, because they prevent no restore."""
    rows: list[Mapping[str, Any]] = []
    restores: list[PlannedRestore] = []
    compared: list[PlannedRestore] = []
    objects: dict[str, Raw] = {}
    notes: list[str] = []
    warnings: list[str] = []
    problems: dict[str, ObjectProblem] = {}
    for part in parts.values():
        rows += part.rows
        restores += part.restores
        compared += part.compared
        objects |= part.objects
        notes += part.notes
        warnings += part.warnings
        problems |= part.problems
    notes = [*notes, *more_notes, *assess_readiness(parts, request).notes(), *warnings]
    plan = RecoveryPlan.of(COLUMNS, rows, restores, notes, {**problems, **(more_problems or {})})
    # Named PVCs are restored all or none, apart from consistency groups for which the user has to choose.
    is_refused = bool(request.pvc) and any(each.reason != NO_COMMON_RUN for each in plan.problems.values())
    return replace(
        plan,
        warnings=[*dict.fromkeys([*plan.warnings, *reminders_of(compared)])],
        reminders=reminders_of([*restores, *compared]),
        objects={} if is_refused else objects,
        keeps_new_volumes=bool(rows),
        namespaces=parts,
    )


def checks_creators(request: ReserveRequest) -> bool:
    """Return False if the user has requested only reserved volumes, so that no PVC is created for a controller."""
    return not request.pvc and _ONLY_RESERVE not in [(name.removeprefix("spec."), it) for name, it in request.set]


def assess_readiness(parts: Mapping[str, NamespacePlan], request: ReserveRequest) -> SyncReadiness:
    readiness = SyncReadiness()
    for namespace, part in parts.items() if checks_creators(request) else ():
        planned = {each.label: each for each in part.restores if not each.problem}
        begun = {f"{namespace}/{it.pvc}": it for it in map(PvcRestore, (*part.completed, *part.running.values()))}
        latest: dict[str, PvcRestore | PlannedRestore] = {**begun, **planned}
        for label, restore in latest.items():
            readiness.add(label, restore)
    return readiness


def with_readiness_problems(plan: RecoveryPlan, request: ReserveRequest) -> RecoveryPlan:
    """Return the plan as the user sees it: also with the problems that prevent no restore."""
    return replace(plan, problems={**plan.problems, **assess_readiness(plan.namespaces, request).problems})
