"""Shows the plan of restores, and asks the user whether to begin them."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout
from dataclasses import asdict

from cinderbank.cli.answers import print_json, print_table
from cinderbank.cli.cluster import print_labeled, problem_lines, say
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.client.plan import Planned, quota_warning
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw


def agreed(
    specs: dict[str, Raw], planner: Callable[[dict[str, Raw]], list[Planned]], arguments: argparse.Namespace
) -> tuple[list[Planned], int]:
    """Shows the plan and asks. Returns the restores to begin, and the exit code if all of them succeed."""
    if len(specs) > 1 and (arguments.name or arguments.to_claim):
        raise InvalidSpec(f"--name and --to-claim are for one volume, and this restores {len(specs)}")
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


def show_plan(plans: Sequence[Planned], arguments: argparse.Namespace) -> None:
    """Prints to stdout if the plan is the result of the command, else to stderr."""
    rows = [each.row for each in plans if each.problem is None]
    problems = {each.label: each.problem for each in plans if each.problem}
    # What the command has noted of a set or a catalogue is the same for many volumes.
    shared = [each.message for each, count in Counter(it for each in plans for it in each.noted).items() if count > 1]
    warnings = [*shared, *(f"{each.label}: {text}" for each in plans for text in each.warnings if text not in shared)]
    warnings += filter(None, [quota_warning(plans)])
    if arguments.dry_run and arguments.output == "json":
        refused = [{"name": label, **asdict(problem)} for label, problem in problems.items()]
        print_json({"asOf": arguments.as_of, "plan": rows, "warnings": warnings, "problems": refused})
        return
    with redirect_stdout(sys.stdout if arguments.dry_run else sys.stderr):
        if moment := arguments.as_of:
            print(f"The newest backups up to {moment.astimezone():%A %H:%M %Z} ({moment:%Y-%m-%d %H:%M:%S}Z):")
        claims = "claim" if any(row["claim"] for row in rows) else ""
        print_table(f"volume site snapshotAt backupID target {claims} type zone sizeBytes transferBytes", rows)
        print_labeled(("Warning:", text) for text in warnings)
        for label, problem in problems.items():
            print_labeled([("Not possible:", label), *problem_lines(problem)])


def confirmed(count: int, arguments: argparse.Namespace) -> bool:
    if arguments.yes:
        return True
    print(f"Create {count} new volume{'s' * (count > 1)}? [y/N] ", end="", file=sys.stderr, flush=True)
    if not sys.stdin.isatty():
        say("There is no terminal to ask; add --yes.")
        return False
    return sys.stdin.readline().strip().lower() in ("y", "yes")
