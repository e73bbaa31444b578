"""Shows the plan of restores, and asks the user whether to begin them."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import asdict, dataclass, field

from cinderbank.cli.cluster import print_labeled, problem_lines, say
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import Row, print_json, print_table
from cinderbank.cli.output.streams import loss_of
from cinderbank.client.advice import Problem
from cinderbank.client.restore.dry_run import Planned, quota_warning
from cinderbank.client.times import told
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw

FIRST_BACKUP_IS_FULL = "the first backup of a restored volume is a full backup"


def confirm_plans(
    specs: dict[str, Raw], planner: Callable[[dict[str, Raw]], list[Planned]], arguments: argparse.Namespace
) -> tuple[list[Planned], int]:
    """Shows the plan and asks. Returns the restores to begin, and the exit code if all of them succeed."""
    require_one_volume(specs, arguments)
    plans = planner(specs)
    show_plan(plans, arguments)
    possible = [each for each in plans if each.problem is None]
    complete = OK if len(possible) == len(plans) else FAILED
    if arguments.dry_run:
        return [], complete
    # After the loss of a site, one volume without a good backup must not hold back the others.
    if not possible or (complete != OK and not arguments.all) or not confirmed(len(possible), arguments):
        say("Nothing was restored.")
        return [], FAILED
    return possible, complete


def require_one_volume(labels: Collection[str], arguments: argparse.Namespace) -> None:
    """Raises InvalidSpec if an option names the one new volume, and there are several."""
    if len(labels) > 1 and (arguments.name or arguments.to_claim):
        raise InvalidSpec(f"--name and --to-claim are for one volume, and this restores {len(labels)}")


@dataclass(frozen=True, slots=True)
class PlanTable:
    """What a plan shows."""

    columns: str
    rows: Sequence[Row]
    warnings: Sequence[str]
    problems: Mapping[str, Problem] = field(default_factory=dict)
    clouds: Sequence[str] = ()
    """Cloud, project and region."""

    @classmethod
    def of(
        cls,
        columns: str,
        rows: Sequence[Row],
        plans: Sequence[Planned],
        notes: Sequence[str] = (),
        problems: Mapping[str, Problem] | None = None,
    ) -> PlanTable:
        """Takes the warnings and problems of the plans, and adds the others."""
        # What the command has noted of a set or a catalogue is the same for many volumes.
        shared = [it.message for it, count in Counter(it for each in plans for it in each.noted).items() if count > 1]
        own = (f"{each.label}: {text}" for each in plans for text in each.warnings if text not in shared)
        warnings = [*notes, *shared, *own, *filter(None, [quota_warning(plans)])]
        refused = {**{it.label: it.problem for it in plans if it.problem}, **(problems or {})}
        return cls(columns, rows, warnings, refused, sorted({each.cloud for each in plans}))


def show_plan(plans: Sequence[Planned], arguments: argparse.Namespace) -> None:
    rows = [each.row for each in plans if each.problem is None]
    claims = "claim" if any(row["claim"] for row in rows) else ""
    columns = f"volume site snapshotAt backupID target {claims} type zone sizeBytes transferBytes"
    is_kept = any(not each.problem and not each.restore.spec.drill for each in plans)
    show_sheet(
        PlanTable.of(columns, rows, plans), arguments, lines=[("Note:", FIRST_BACKUP_IS_FULL)] if is_kept else []
    )


def show_sheet(
    sheet: PlanTable, arguments: argparse.Namespace, fields: Row | None = None, lines: Iterable[tuple[str, object]] = ()
) -> None:
    """Prints to stdout if the plan is the result of the command, else to stderr. JSON also gets the `fields`, and text
    the `lines`."""
    as_of = vars(arguments).get("as_of")
    if arguments.dry_run and arguments.output == "json":
        refused = [{"name": label, **asdict(problem)} for label, problem in sheet.problems.items()]
        plan = {
            "asOf": as_of,
            "clouds": sheet.clouds,
            "plan": sheet.rows,
            "warnings": sheet.warnings,
            "problems": refused,
        }
        print_json({**plan, **(fields or {})})
        return
    with redirect_stdout(sys.stdout if arguments.dry_run else sys.stderr):
        if as_of:
            print(f"The newest backups up to {told(as_of)}:")
        print_table(sheet.columns, sheet.rows)
        print_labeled(
            [*(("Cloud:", each) for each in sheet.clouds), *lines, *(("Warning:", text) for text in sheet.warnings)]
        )
        for label, problem in sheet.problems.items():
            print_labeled([("Not possible:", label), *problem_lines(problem)])


def confirmed(count: int, arguments: argparse.Namespace) -> bool:
    return asked(f"Create {count} new volume{'s' * (count > 1)}?", arguments)


def asked(question: str, arguments: argparse.Namespace) -> bool:
    """True if the user agrees. Nobody can agree to a plan or a question that could not be shown."""
    if arguments.yes:
        return True
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    if not sys.stdin.isatty():
        say("There is no terminal to ask; add --yes.")
        return False
    if loss_of(sys.stdout) or loss_of(sys.stderr):
        say("A part of the output is lost, so no answer is accepted; add --yes.")
        return False
    return sys.stdin.readline().strip().lower() in ("y", "yes")
