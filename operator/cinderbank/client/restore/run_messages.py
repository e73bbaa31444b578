"""Explains a `RunChoice` in terms of a command's options. Nothing here changes which backup a volume gets."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import SAME_RUN_WINDOW
from cinderbank.bank.catalog.run_choice import (
    NO_COMMON_RUN,
    RUNS_DIFFER,
    RunChoice,
    describe_mixed_runs,
    last_snapshot_at,
)
from cinderbank.bank.catalog.selector import NEWER_SKIPPED, limit_warnings
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import AllPvcsRequest, AllVolumesRequest, RollbackRequest, ServerRequest
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.errors import format_names
from cinderbank.facts import RunWarning
from cinderbank.model import kubernetes_time

SuggestCommand = Callable[[Sequence[str], str], str]
"""Returns the command for these labels, with this option to select their run."""


def as_of_option(snapshot_at: datetime) -> str:
    """Return the option that includes this snapshot, in whole seconds."""
    next_second = snapshot_at.replace(microsecond=0) + timedelta(seconds=1)
    return f"--as-of={kubernetes_time(next_second)}"


def with_refusals(restores: Sequence[PlannedRestore], choice: RunChoice) -> list[PlannedRestore]:
    """Refuse the restores of groups for which the user has to choose. `with_run_commands` adds the commands."""
    refusals: dict[str, ObjectProblem] = {}
    for held in choice.held_back:
        if held.needs_consent:
            problem = explain_reason(NO_COMMON_RUN, _with_volume_names(held.message, restores))
            refusals |= dict.fromkeys(held.names, problem)
    return [replace(each, refusal=refusals.get(each.label)) for each in restores]


def with_run_commands(
    restores: Sequence[PlannedRestore], choice: RunChoice, command: SuggestCommand
) -> list[PlannedRestore]:
    """Give each refusal of `with_refusals` one command for old data, and one for mixed runs."""
    actions: dict[str, str] = {}
    for held in (each for each in choice.held_back if each.needs_consent):
        action = f"For the newest backups, which may not be consistent, run {command(held.names, '--mixed-runs')}."
        if run := [choice.backups[name] for name in held.names if name in choice.backups]:
            action = f"For the complete run, run {command(held.names, as_of_option(last_snapshot_at(run)))}. {action}"
        elif any(each.history[0].is_restored for each in restores if each.label in held.names):
            action = f"If the volumes were restored from another site, use --site with its name to get its last run. {action}"
        actions |= dict.fromkeys(held.names, action)
    return [
        replace(each, refusal=replace(each.refusal, action=actions[each.label])) if each.refusal else each
        for each in restores
    ]


def with_run_warnings(
    restores: Sequence[PlannedRestore], choice: RunChoice, request: UserRestoreRequest
) -> list[PlannedRestore]:
    """Add the warnings about runs. They come first, because a restore keeps only the first few."""
    warnings: dict[str, list[RunWarning]] = defaultdict(list)
    for names, warning in _run_warnings(choice, request):
        named = replace(warning, message=_with_volume_names(warning.message, restores))
        for name in names:
            warnings[name].append(named)
    return [replace(each, noted=limit_warnings((*warnings[each.label], *each.noted))) for each in restores]


def _with_volume_names(message: str, restores: Iterable[PlannedRestore]) -> str:
    """Add names to the volume IDs in a message, because the plan table shows names even for a selection by ID."""
    for each in restores:
        if each.label in message and (backup := each.backup) and backup.volume_id == each.label and backup.name:
            message = message.replace(each.label, f"{backup.name[:80]} ({each.label})")
    return message


def _run_warnings(choice: RunChoice, request: UserRestoreRequest) -> Iterator[tuple[Iterable[str], RunWarning]]:
    for held in (each for each in choice.held_back if not each.needs_consent):
        yield held.names, RunWarning(NEWER_SKIPPED, f"{held.message}. --mixed-runs selects the newest backup of each")
    refused = choice.without_consent()
    finds_the_volumes = isinstance(request, AllPvcsRequest | AllVolumesRequest | ServerRequest)
    for names in choice.related:
        backups = {name: choice.backups[name] for name in names if name not in refused}
        found = [*consistency_warnings(backups, _remedy(request))]
        missing = next((each.run.missing for each in backups.values() if each.run.missing), "")
        if missing and finds_the_volumes and all(each.reason != RUNS_DIFFER for each in found):
            message = f"the run of {format_names(backups)} lacks {missing}. Check that the plan has all your volumes"
            found.append(RunWarning(RUNS_DIFFER, message))
        yield from ((backups, each) for each in found)


def _remedy(request: UserRestoreRequest) -> str:
    if request.standby == "as-is":
        return "The standby has no other run; if the bank can be read, use --same-run instead of --standby as-is"
    if request.mixed_runs:
        return "For one complete run, omit --mixed-runs, or give an earlier --as-of"
    if request.same_run or isinstance(request, RollbackRequest):
        return "For one complete run, give an earlier --as-of"
    return "For one complete run, add --same-run, or give an earlier --as-of"


def consistency_warnings(backups: Mapping[str, Backup], remedy: str) -> Iterator[RunWarning]:
    times = [each.at for each in backups.values()]
    if mixed := describe_mixed_runs(backups):
        yield RunWarning(RUNS_DIFFER, f"{mixed}. {remedy}")
    elif missing := next((each.run.missing for each in backups.values() if each.run.group and each.run.missing), ""):
        yield RunWarning(
            RUNS_DIFFER, f"this run has no usable backup of {missing} of the same consistency group. {remedy}"
        )
    elif times and (spread := max(times) - min(times)) > SAME_RUN_WINDOW:
        yield RunWarning("SnapshotsApart", f"the snapshots of this run are {spread.total_seconds():.0f} seconds apart")
