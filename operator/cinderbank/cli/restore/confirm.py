"""Shows the plan of restores, and asks for confirmation."""

import sys
from collections.abc import Iterable, Sequence
from contextlib import redirect_stdout
from dataclasses import asdict

from cinderbank.bank.catalog.run_choice import NO_COMMON_RUN
from cinderbank.cli import kube_context
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.cluster import print_labeled, print_problems
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import ConfirmOptions
from cinderbank.cli.output.formats import Row, print_json, print_table, say
from cinderbank.cli.output.streams import flush_error
from cinderbank.client.pvc.rollback_target import RollbackPlan
from cinderbank.client.restore.plan import PlanTable, RestorePlan
from cinderbank.client.times import format_local_and_utc
from cinderbank.errors import format_count

FIRST_BACKUP_MAY_BE_FULL = "the first backup of a restored volume may be a full backup"


def review_plan(
    plan: RestorePlan,
    arguments: BackendOptions,
    *,
    asks: bool = True,
    fields: Row | None = None,
    lines: Iterable[tuple[str, str]] = (),
) -> int | None:
    """Show the plan and ask for confirmation. Return None if the plan may start, and otherwise the exit code."""
    show_restore_plan(plan, arguments, fields, lines)
    if arguments.dry_run:
        return FAILED if plan.would_fail else OK
    pods = plan.pods if isinstance(plan, RollbackPlan) else None
    standbys = sum(bool(row.get("standby")) for row in plan.rows)
    if not asks or (plan.objects and confirm_restores(len(plan.objects), arguments, pods, standbys=standbys)):
        return None
    say("Nothing was restored." if pods is None else "Nothing was changed.")
    return FAILED


def show_restore_plan(
    plan: RestorePlan, arguments: BackendOptions, fields: Row | None = None, more_lines: Iterable[tuple[str, str]] = ()
) -> None:
    lines = [("Note:", FIRST_BACKUP_MAY_BE_FULL)] if plan.keeps_new_volumes else []
    if any(row.get("deltaFrom") for row in plan.rows):
        lines.append(
            ("Note:", "a delta restore downloads only what differs, so the size to transfer is an upper limit")
        )
    if isinstance(plan, RollbackPlan):
        fields = {**(fields or {}), "pods": plan.pods}
        if plan.objects:
            lines.insert(0, ("Pods that restart:", ", ".join(plan.pods) or "none"))
    print_plan(plan, arguments, fields, [*lines, *more_lines])


def print_plan(
    table: PlanTable, arguments: BackendOptions, fields: Row | None = None, lines: Iterable[tuple[str, object]] = ()
) -> None:
    """Print a plan, to stdout in a dry run and otherwise to stderr. `fields` extend the JSON, `lines` the text."""
    as_of = arguments.wanted_backups.as_of
    if arguments.dry_run and arguments.output == "json":
        refused = [{"name": label, **asdict(problem)} for label, problem in table.problems.items()]
        document = {
            "asOf": as_of,
            "context": kube_context.context_name(),
            "clouds": table.clouds,
            "plan": table.rows,
            "warnings": table.warnings,
            "problems": refused,
        }
        print_json({**document, **(fields or {})})
        return
    with redirect_stdout(sys.stdout if arguments.dry_run else sys.stderr):
        if as_of:
            print(f"The newest backups up to {format_local_and_utc(as_of)}:")
        print_table(table.columns, table.rows)
        print_labeled([kube_context.plan_line()])
        print_labeled([*(("Cloud:", each) for each in table.clouds), *lines])
        print_labeled(("Warning:", text) for text in table.warnings_for_text())
        print_problems("Not possible:", table.problems.items(), sys.stdout)
        print_labeled(("Attention:", text) for text in table.reminders)


def print_reminders(plan: PlanTable) -> None:
    """Repeat, after the progress output, that runs are mixed, newer backups are skipped, or a group is omitted."""
    refused = dict.fromkeys(it for it in plan.problems.values() if it.reason == NO_COMMON_RUN)
    print_labeled((("Attention:", text) for text in plan.reminders), sys.stderr)
    print_labeled((("Not restored:", f"{each.message}. {each.action}") for each in refused), sys.stderr)


def confirm_restores(
    count: int, arguments: BackendOptions, pods: Sequence[str] | None = None, *, standbys: int = 0
) -> bool:
    """Return True if the user agrees to start `count` restores. They are a rollback unless `pods` is None."""
    if pods is None and standbys:
        return confirm(f"Restore {format_count(count, 'volume')}, and take {standbys} from the standby?", arguments)
    if pods is None:
        return confirm(f"Create {format_count(count, 'new volume')}?", arguments)
    restart = format_count(len(pods), "Pod") if pods else "the Pods that use them at that time"
    question = f"Replace the volumes of {format_count(count, 'PVC')}, and restart {restart}?"
    return confirm(f"{question} The current volumes are retained.", arguments)


def confirm(question: str, arguments: ConfirmOptions) -> bool:
    """Return True if the user agrees or gave --yes. Accept no reply if the plan or question could not be shown."""
    if arguments.yes:
        return True
    if context := kube_context.context_name():
        question += f" (context {context})"
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    if not sys.stdin.isatty():
        say("There is no terminal to ask for confirmation; add --yes.")
        return False
    if flush_error(sys.stdout) or flush_error(sys.stderr):
        say("A part of the output is lost, so no answer is accepted; add --yes.")
        return False
    return sys.stdin.readline().strip().lower() in ("y", "yes")
