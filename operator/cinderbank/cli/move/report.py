"""Prints the plan and the results of a move."""

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import asdict, replace
from typing import TextIO

from cinderbank.api.view import VolumeBackup
from cinderbank.cli.cluster import print_labeled, problem_lines
from cinderbank.cli.move.options import MoveOptions
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.formats import Row, print_json, print_table, say
from cinderbank.cli.restore.confirm import FIRST_BACKUP_MAY_BE_FULL
from cinderbank.cli.suggestions import complete_commands, shell_line
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import Cluster
from cinderbank.client.move.plan import MovePlan
from cinderbank.client.move.plan_namespace import TARGET_MAY_BE_NEWER
from cinderbank.client.move.preview import COLUMNS
from cinderbank.client.move.procedure import NamespaceMove
from cinderbank.client.move.sides import Side
from cinderbank.client.pvc.operator_managed import SyncReadiness
from cinderbank.client.pvc.reserved_volumes import VOLUMES_UNCHECKED
from cinderbank.errors import format_count

Lines = Iterator[tuple[str, str]]


def print_move_plan(plan: MovePlan, source: Cluster, target: Cluster, arguments: MoveOptions) -> None:
    """Print the plan, to stdout in a dry run and otherwise to stderr."""
    rows: list[Row] = []
    subjects: dict[str, list[str]] = {}
    problems = dict(plan.problems)
    for each in plan.namespaces:
        problems |= {label: _for_side(it, each.target, arguments) for label, it in each.problems.items()}
        rows += each.rows
        for label, text in each.warnings:
            subjects.setdefault(_with_context(text, each.target, arguments), []).append(label)
    advice = "If the source has deleted it, delete it at the target first, or its outdated data gets new backups"
    subjects[f"exists only at the target, and stays unchanged. {advice}"] = plan.only_at_target
    warnings = [f"{', '.join(labels)}: {text}" for text, labels in subjects.items() if labels]
    new = [each.namespace for each in plan.namespaces if not each.target.bank.exists]
    if arguments.dry_run and arguments.output == "json":
        fields = {"plan": rows, "warnings": warnings, "newNamespaces": new}
        print_json(fields | _summary(plan, plan.problems, arguments))
        return
    with redirect_stdout(sys.stdout if arguments.dry_run else sys.stderr):
        print_table(COLUMNS, map(_with_missing_times, rows))
        lines = [
            ("Source:", _describe(source, [each.source for each in plan.namespaces])),
            ("Target:", _describe(target, [each.target for each in plan.namespaces])),
            ("New there:", ", ".join(new)),
            ("Moved before:", ", ".join(plan.already_moved)),
            ("Left out:", ", ".join(plan.left_out)),
        ]
        print_labeled([*lines, *(("Warning:", text) for text in warnings)])
        print_problems(problems, sys.stdout)
        if doubtful := [label for label, each in plan.problems.items() if each.reason == TARGET_MAY_BE_NEWER]:
            print_labeled([("To override:", f"add {shell_line(f'--force-pvc={each}' for each in doubtful)}")])


def _with_missing_times(row: Row) -> Row:
    return {**row, **{name: row[name] or "(none)" for name in ("sourceBackupAt", "targetBackupAt")}}


def _describe(cluster: Cluster, sides: Sequence[Side]) -> str:
    sites = sorted({f"site {each.site}" for each in sides})
    return ", ".join([f"context {cluster.api.context} ({cluster.api.address})", *sites])


def print_problems(problems: Mapping[str, ObjectProblem], file: TextIO | None = None) -> None:
    """Print the problems. Those with the same advice share it, because a whole cluster may have one cause."""
    by_advice: dict[tuple[str, str], list[str]] = {}
    for label, each in problems.items():
        by_advice.setdefault((each.meaning, each.action), []).append(label)
    for (meaning, action), labels in by_advice.items():
        lines = [("Not possible:", f"{it}: {problems[it].reason}: {problems[it].message}") for it in labels]
        print_labeled([*lines, ("Meaning:", meaning), ("What to do:", action)], file or sys.stderr)


def _summary(plan: MovePlan, problems: Mapping[str, ObjectProblem], arguments: MoveOptions) -> dict[str, object]:
    return {
        "from": arguments.from_,
        "to": arguments.to,
        "alreadyMoved": plan.already_moved,
        "leftOut": plan.left_out,
        "problems": [{"name": label, **asdict(each)} for label, each in problems.items()],
    }


def print_refusal(plan: MovePlan, given_up: Sequence[NamespaceMove], arguments: MoveOptions) -> None:
    if arguments.output == "json":
        print_json({"items": [], "unfinished": []} | _summary(plan, plan.problems, arguments))
    for move in given_up:
        _print_failure(move, arguments)
    for each in plan.namespaces:
        if each.interrupted and not each.is_outdated:
            say(f"An earlier move of namespace {each.namespace} is unfinished. {_how_to_go_on(each.source)}")
    say("Nothing was moved.")


def print_results(
    plan: MovePlan, moves: Sequence[NamespaceMove], losses: Mapping[str, ObjectProblem], arguments: MoveOptions
) -> None:
    """Print the moved PVCs to stdout, and the next steps to stderr. The last lines name what has not moved."""
    moved = [each for each in moves if each.is_completed and not each.problem]
    unfinished = [each for each in moves if not each.is_completed and not each.problem]
    problems = {f"namespace {each.plan.namespace}": each.problem for each in moves if each.problem}
    rows: list[Row] = []
    for each in moved:
        rows += _result_rows(each)
    if arguments.output == "json":
        fields = {"items": rows, "unfinished": [each.plan.namespace for each in unfinished]}
        print_json(fields | _summary(plan, {**problems, **losses}, arguments))
    else:
        print_table("namespace claim state snapshotAt backupID volumeID retained", rows)
    sys.stdout.flush()
    for each in moved:
        print_labeled(_next_steps(each), sys.stderr)
    for name, loss in losses.items():
        print_labeled([("Incomplete:", name), *problem_lines(loss)], sys.stderr)
    if any(each.has_unchecked_volumes for each in moved):
        say(f"Warning: at {arguments.to}, {VOLUMES_UNCHECKED}.")
    if moved:
        _print_success(moved, arguments)
    if plan.already_moved:
        say(f"These namespaces had already moved, and were not changed: {', '.join(plan.already_moved)}.")
    for each in moves:
        _print_failure(each, arguments)
    for each in unfinished:
        say(f"The move of namespace {each.plan.namespace} is unfinished. {_how_to_go_on(each.plan.source)}")
    if plan.left_out:
        say(f"These PVCs were left out, and their data was NOT moved: {', '.join(plan.left_out)}.")


def _result_rows(move: NamespaceMove) -> Iterator[Row]:
    for pvc, restore in sorted(move.restores.items()):
        backup = VolumeBackup(move.backups[pvc]).status
        yield {
            "namespace": move.plan.namespace,
            "claim": pvc,
            "state": "Bound" if restore.is_completed else "Reserved",
            "snapshotAt": backup.snapshot_taken_at,
            "backupID": backup.backup_id,
            "volumeID": restore.view.status.created_volume_id,
            "retained": restore.rollback.old_volume or None,
            "restore": restore.name,
        }


def _next_steps(move: NamespaceMove) -> Lines:
    plan = move.plan
    readiness = SyncReadiness()
    for pvc, restore in move.restores.items():
        if not restore.is_rollback:
            readiness.add(f"{plan.namespace}/{pvc}", restore)
    yield from (("Note:", text) for text in readiness.notes())
    if replaced := [each for each in move.restores.values() if each.rollback.old_volume]:
        undo = _command(plan.target, "cinderbank", "rollback", "--undo", replaced[0].title)
        yield "Old volumes:", f"{undo} gives them back to the target's PVCs. To return to the source, move back instead"
    if standbys := sorted({it.name for each in move.restores.values() if (it := each.view.status.standby)}):
        yield "Used up:", _command(plan.target, "kubectl", "delete", "volumestandby", *standbys)
    reverse = _command(plan.source, "cinderbank", "standby", "--all-pvcs", "--delta", f"--site={plan.target.site}")
    yield "Standby:", f"{reverse} lets the source follow the target"


def _print_success(moved: Sequence[NamespaceMove], arguments: MoveOptions) -> None:
    scope = "--all-namespaces" if len(moved) > 1 else f"--namespace={moved[0].plan.namespace}"
    overview = shell_line(["cinderbank", "get", f"--context={arguments.to}", scope])
    clean_up = (
        f"once the applications work and are backed up at the target, `{overview}`"
        " lists the retained volumes with the commands that delete"
        " them. They may have data that is in no backup. Then delete the moved PVCs at the source (docs/failback.md)"
    )
    print_labeled([("Clean up:", clean_up)], sys.stderr)
    count = format_count(sum(len(each.restores) for each in moved), "PVC")
    names = ", ".join(each.plan.namespace for each in moved)
    say(
        f"Moved {count}. The source stays suspended, and the target's scheduled backups are resumed;"
        f" {FIRST_BACKUP_MAY_BE_FULL}. Start the applications of these namespaces at {arguments.to}: {names}."
    )


def _print_failure(move: NamespaceMove, arguments: MoveOptions) -> None:
    if move.problem is None:
        return
    if move.is_reverted:
        state = "No PVC of the target has changed, and the scheduled backups of the source are as before the move."
    else:
        state = f"PVCs of the target may have changed. {_how_to_go_on(move.plan.source)}"
    lines = [
        ("Not moved:", f"namespace {move.plan.namespace}"),
        *problem_lines(_for_side(move.problem, move.working_at, arguments)),
        ("State:", state),
    ]
    print_labeled(lines, sys.stderr)


def _how_to_go_on(source: Side) -> str:
    return (
        "Do not start its applications; run the same command to continue. To stay at the source instead, cancel the"
        f" restores at the target, and run {_command(source, 'cinderbank', 'resume')} (docs/reference/move.md)."
    )


def _for_side(problem: ObjectProblem, side: Side, arguments: MoveOptions) -> ObjectProblem:
    message = _with_context(problem.message, side, arguments)
    return replace(problem, message=message, action=_with_context(problem.action, side, arguments))


def _with_context(text: str, side: Side, arguments: MoveOptions) -> str:
    """Direct the commands in an operator's advice to its cluster, because the current context may be the other one."""
    cluster = side.cluster
    where = ClusterOptions(context=cluster.api.context, namespace=cluster.namespace, kubeconfig=arguments.kubeconfig)
    return complete_commands(text, where)


def _command(side: Side, *words: str) -> str:
    where = [f"--context={side.cluster.api.context}", f"--namespace={side.cluster.namespace}"]
    return f"`{shell_line([*words, *where])}`"
