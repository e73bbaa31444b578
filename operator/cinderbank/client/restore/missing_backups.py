"""Explains that one of several PVCs has no matching backup. The operator sees each PVC alone, so it suspects the bank."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from cinderbank.client.advice import ObjectProblem
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.text.time_format import format_time

NO_BACKUP = "NoBackupFits"


def advise_pvcs_without_backup(
    plans: Iterable[PlannedRestore], request: UserRestoreRequest, action: str
) -> list[PlannedRestore]:
    """Give the plans that have found no backup this `action`. Call it only if the bank has backups of other PVCs."""
    limit = f" up to {format_time(request.as_of)}" if request.as_of else ""
    meaning = f"Other PVCs have a matching backup{limit}, but this one has none. It may have been created later."
    advised = []
    for plan in plans:
        if plan.problem and plan.problem.reason == NO_BACKUP:
            finding = plan.problem.message.partition(". Check the bank's location")[0]
            advised.append(replace(plan, search_problem=ObjectProblem(NO_BACKUP, finding, meaning, action)))
        else:
            advised.append(plan)
    return advised


def pvc_command(
    backend: PlanningBackend, request: UserRestoreRequest, start: Sequence[str], sources: Iterable[tuple[str, str]]
) -> str:
    """Return the command that repeats the request for only these PVCs, given by the namespace and name in the bank."""
    words = list(start)
    for namespace, name in sources:
        words += ["--pvc", name if namespace == backend.namespace else f"{namespace}/{name}"]
    return backend.suggest(*words, *request.options(run_option(request)))


def run_option(request: UserRestoreRequest) -> str:
    """Return the option with which the user has chosen among runs, or ""."""
    if request.mixed_runs:
        return "--mixed-runs"
    return "--same-run" if request.same_run else ""
