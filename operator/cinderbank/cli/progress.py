"""Shows the progress of backups and restores while they run, and their results at the end."""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from cinderbank.api.view import VolumeBackup, VolumeRestore
from cinderbank.cli.cluster import print_problems
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.object_lookup import run_of
from cinderbank.cli.output.formats import bar_text, print_json, print_table, say
from cinderbank.client.advice import ObjectProblem, describe_activity, find_problems, has_succeeded, is_ready
from cinderbank.client.cluster import title
from cinderbank.client.object_lock import format_lock
from cinderbank.facts import DELTA_NOT_USED, SNAPSHOT_NOT_USED
from cinderbank.kube.objects import Raw
from cinderbank.ports.ceph import CEPH_NOT_ALLOWED
from cinderbank.restore.pvc_state import REVERT_DECISIONS, RollbackStage
from cinderbank.runs.state import Phase

if TYPE_CHECKING:
    from cinderbank.cli.output.terminal import TerminalLines

BAR_CHARACTERS = 20
_STAGE_TEXTS: dict[str, str] = {
    RollbackStage.RESERVED: "the volume is restored, and reserved for its PVC",
    RollbackStage.COMMITTED: "the checks have passed",
    RollbackStage.CLOSED: "stopping the Pods that use the old volume",
    RollbackStage.STOPPED: "no Pod uses the old volume",
    **dict.fromkeys(REVERT_DECISIONS, "reverting to the old volumes"),
}
"""Descriptions of the rollback stages. Unless a rollback is waiting, its conditions describe only the phase."""


class ProgressDisplay:
    """Shows progress on stderr: redrawn on a terminal, else a line for each phase, problem and tenth of the data."""

    def __init__(self) -> None:
        self._terminal: TerminalLines | None = None
        if sys.stderr.isatty():
            from cinderbank.cli.output import terminal

            self._terminal = terminal.TerminalLines()
        self._logged: dict[str, object] = {}

    def show(self, objects: Sequence[Raw], *, to_come: int = 0) -> None:
        """`to_come` is the number of objects that the command has yet to create."""
        width = max(len(title(raw)) for raw in objects)
        if self._terminal:
            self._terminal.show(_screen_lines(objects, width, self._terminal.height, to_come))
            return
        for raw in objects:
            state = (_phase_of(raw), [each.reason for each in find_problems(raw)], _percent_done(raw) // 10)
            if self._logged.get(title(raw)) != state:
                self._logged[title(raw)] = state
                say(_format_line(raw, width))


def _screen_lines(objects: Sequence[Raw], width: int, screen_height: int, to_come: int = 0) -> list[str]:
    max_lines = max(screen_height - 2, 1)  # the total and the cursor need a line each
    shown = objects if len(objects) <= max_lines else sorted(objects, key=_display_order)[:max_lines]
    lines = [_format_line(raw, width) for raw in shown]
    if len(objects) + to_come > 1:
        lines.append(f"{sum(map(has_succeeded, objects))} of {len(objects) + to_come} completed")
    return lines


def _display_order(raw: Raw) -> tuple[bool, bool]:
    return has_succeeded(raw), run_of(raw).status.phase in (Phase.PENDING, Phase.QUEUED)


def _percent_done(raw: Raw) -> int:
    progress = run_of(raw).status.progress
    return 100 if is_ready(raw) else progress.percent if progress else 0


def _format_line(raw: Raw, width: int) -> str:
    status = run_of(raw).status
    if found := find_problems(raw):
        text = f"{found[0].reason}: {found[0].message}"
    elif status.progress and status.progress.summary and _phase_of(raw) == status.phase:
        text = f"{bar_text(_percent_done(raw), BAR_CHARACTERS)} {status.progress.summary}"
    elif _phase_of(raw) in _STAGE_TEXTS and run_of(raw).condition("Ready").reason == status.phase:
        text = _STAGE_TEXTS[_phase_of(raw)]
    else:
        text = describe_activity(raw)
    return f"{title(raw):<{width}}  {_phase_of(raw):<14}  {text}"


def _phase_of(raw: Raw) -> str:
    """Return the phase of a run, or its stage while a rollback or reservation is in progress."""
    run = run_of(raw)
    rollback = run.status.rollback if isinstance(run, VolumeRestore) and not run.status.outcome else None
    if rollback and rollback.decision in REVERT_DECISIONS:
        return str(rollback.decision)
    return str((rollback and rollback.stage) or run.status.phase or "")


def report_results(
    objects: Sequence[Raw],
    output: str,
    skipped: Mapping[str, ObjectProblem] | None = None,
    fields: Mapping[str, object] | None = None,
) -> int:
    """Print the results to stdout, and each problem with its advice to stderr. Return the exit code for `objects`.
    `skipped` has the reasons why other work was not started, by name. `fields` extend the JSON."""
    skipped = skipped or {}
    shows_namespace = len({run_of(raw).metadata.namespace for raw in objects}) > 1
    if output == "json":
        refused = [{"name": name, **asdict(problem)} for name, problem in skipped.items()]
        print_json({"items": objects, **({"problems": refused} if refused else {}), **(fields or {})})
    else:
        rows = list(map(_result_row, objects))
        locks = "locked-until" if any(row["locked-until"] for row in rows) else ""
        namespace = "namespace" if shows_namespace else ""
        print_table(f"{namespace} name phase snapshotAt backupID volumeID {locks}", rows)
    sys.stdout.flush()
    problems: list[tuple[str, ObjectProblem]] = []
    for raw in objects:
        _warn_about_fallbacks(raw)
        name = f"{title(raw)} in {run_of(raw).metadata.namespace}" if shows_namespace else title(raw)
        problems += [(name, each) for each in find_problems(raw)]
    print_problems("Name:", [*problems, *skipped.items()], sys.stderr)
    return OK if all(map(has_succeeded, objects)) else FAILED


def _warn_about_fallbacks(raw: Raw) -> None:
    """Warn if a run could not use Ceph or a clone, or found a missed change. None of these fails the run."""
    run = run_of(raw)
    if (cause := run.status.no_ceph) and cause.reason != CEPH_NOT_ALLOWED:
        say(f"Warning: {title(raw)} could not use the Ceph transport: {cause.message}.")
    if isinstance(run, VolumeBackup) and run.status.missed_change:
        say(f"Warning: {title(raw)}: {run.status.missed_change}.")
    if isinstance(run, VolumeRestore) and run.status.placement:
        for each in run.status.placement.warnings:
            if each.reason in (DELTA_NOT_USED, SNAPSHOT_NOT_USED):
                say(f"Warning: {title(raw)}: {each.message}")


def _result_row(raw: Raw) -> dict[str, object]:
    run = run_of(raw)
    source = run.status.source
    volume_id = run.status.created_volume_id if isinstance(run, VolumeRestore) else source and source.id
    ids = {"backupID": run.status.backup_id, "volumeID": volume_id}
    return {
        "name": title(raw),
        "namespace": run.metadata.namespace,
        "phase": _phase_of(raw),
        "snapshotAt": run.status.snapshot_taken_at,
        "locked-until": ""
        if isinstance(run, VolumeRestore)
        else format_lock(run.status.locked_until, datetime.now(UTC)),
        **{name: value if value and has_succeeded(raw) else "" for name, value in ids.items()},
    }
