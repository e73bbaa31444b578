"""Applies `choose_backups` to the dry runs of a command, and explains the result in terms of its options."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from cinderbank.bank.catalog.name_resolution import SAME_RUN_WINDOW
from cinderbank.bank.catalog.run_choice import (
    RUNS_DIFFER,
    RunChoice,
    RunChoiceMode,
    describe_mixed_runs,
    last_snapshot_at,
)
from cinderbank.bank.catalog.selector import NEWER_SKIPPED, limit_warnings
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.requests import AllPvcsRequest, AllVolumesRequest
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.errors import format_names
from cinderbank.facts import RunBackup, RunWarning
from cinderbank.model import kubernetes_time

NO_COMMON_RUN = "NoCommonRun"


def choice_mode_of(request: UserRestoreRequest) -> RunChoiceMode:
    if request.mixed_runs or (len(request.volumes) + len(request.pvc) == 1 and not request.same_run):
        return RunChoiceMode.MIXED
    return RunChoiceMode.SAME_RUN if request.same_run else RunChoiceMode.GROUPS


def histories_of(plans: Iterable[PlannedRestore]) -> dict[str, list[RunBackup]]:
    return {each.label: history for each in plans if (history := each.history)}


def as_of_option(snapshot_at: datetime) -> str:
    """Return the option that includes this snapshot. A status drops the fraction of a second."""
    next_second = snapshot_at.replace(microsecond=0) + timedelta(seconds=1)
    return f"--as-of={kubernetes_time(next_second)}"


def apply_choice(
    backend: PlanningBackend, request: UserRestoreRequest, plans: Sequence[PlannedRestore], choice: RunChoice
) -> list[PlannedRestore]:
    """Plan again where the choice is not the newest backup, and add the warnings."""
    specs = {
        each.label: each.spec_for(backup.site, backup.backup_id)
        for each in plans
        if (backup := choice.backups.get(each.label)) and backup.backup_id != each.resolved.backup_id
        if not each.refusal
    }
    older = {each.label: each for each in backend.plan(specs)} if specs else {}
    chosen = [older[each.label].noting(each.choice_warnings) if each.label in older else each for each in plans]
    return with_warnings(chosen, choice, request)


def with_warnings(
    plans: Sequence[PlannedRestore], choice: RunChoice, request: UserRestoreRequest
) -> list[PlannedRestore]:
    """Add the warnings about runs to the plans. They come first, because a plan keeps only the first few."""
    warnings: dict[str, list[RunWarning]] = defaultdict(list)
    for names, warning in _run_warnings(choice, request):
        named = replace(warning, message=_with_volume_names(warning.message, plans))
        for name in names:
            warnings[name].append(named)
    return [replace(each, noted=limit_warnings((*warnings[each.label], *each.noted))) for each in plans]


def with_refusals(
    plans: Sequence[PlannedRestore], choice: RunChoice, command: Callable[[Sequence[str], str], str]
) -> list[PlannedRestore]:
    """Refuse the plans of groups for which the user has to choose. `command(labels, option)` formats a suggestion."""
    refusals: dict[str, ObjectProblem] = {}
    for held in (each for each in choice.held_back if each.needs_consent):
        action = f"For the newest backups, which may not be consistent, run {command(held.names, '--mixed-runs')}."
        if run := [choice.backups[name] for name in held.names if name in choice.backups]:
            action = f"For the complete run, run {command(held.names, as_of_option(last_snapshot_at(run)))}. {action}"
        elif any(each.history[0].is_restored for each in plans if each.label in held.names):
            action = f"If the volumes were restored from another site, use --site with its name to get its last run. {action}"
        problem = explain_reason(NO_COMMON_RUN, _with_volume_names(held.message, plans))
        refusals |= dict.fromkeys(held.names, replace(problem, action=action))
    return [replace(each, refusal=refusals.get(each.label)) for each in plans]


def _with_volume_names(message: str, plans: Iterable[PlannedRestore]) -> str:
    """Add names to the volume IDs in a message, because the plan table shows names even for a selection by ID."""
    for each in plans:
        if each.label in message and (source := each.restore.status.source) and source.id == each.label and source.name:
            message = message.replace(source.id, f"{source.name[:80]} ({source.id})")
    return message


def _run_warnings(choice: RunChoice, request: UserRestoreRequest) -> Iterator[tuple[Iterable[str], RunWarning]]:
    refused = {name for held in choice.held_back if held.needs_consent for name in held.names}
    for held in (each for each in choice.held_back if not each.needs_consent):
        yield held.names, RunWarning(NEWER_SKIPPED, f"{held.message}. --mixed-runs selects the newest backup of each")
    other = "omit --mixed-runs, or " if request.mixed_runs else "" if request.same_run else "add --same-run, or "
    remedy = f"For one complete run, {other}give an earlier --as-of"
    if request.standby == "as-is":
        remedy = "The standby has no other run; if the bank can be read, use --same-run instead of --standby as-is"
    for names in choice.related:
        backups = {name: choice.backups[name] for name in names if name not in refused}
        found = [*consistency_warnings(backups, remedy)]
        missing = next((each.missing for each in backups.values() if each.missing), "")
        if (
            missing
            and isinstance(request, AllPvcsRequest | AllVolumesRequest)
            and all(it.reason != RUNS_DIFFER for it in found)
        ):
            message = f"the run of {format_names(backups)} lacks {missing}. Check that the plan has all your volumes"
            found.append(RunWarning(RUNS_DIFFER, message))
        yield from ((backups, each) for each in found)


def consistency_warnings(backups: Mapping[str, RunBackup], remedy: str) -> Iterator[RunWarning]:
    times = [each.snapshot_at for each in backups.values()]
    if mixed := describe_mixed_runs(backups):
        yield RunWarning(RUNS_DIFFER, f"{mixed}. {remedy}")
    elif missing := next((each.missing for each in backups.values() if each.group and each.missing), ""):
        yield RunWarning(
            RUNS_DIFFER, f"this run has no usable backup of {missing} of the same consistency group. {remedy}"
        )
    elif times and (spread := max(times) - min(times)) > SAME_RUN_WINDOW:
        yield RunWarning("SnapshotsApart", f"the snapshots of this run are {spread.total_seconds():.0f} seconds apart")
