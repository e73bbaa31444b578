"""The command `cinderbank drill`."""

import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, fields
from datetime import UTC, datetime

from cinderbank.api.view import VolumeRestore
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import has_waited_enough
from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.backends.select import TIMEOUT
from cinderbank.cli.cluster import CREDENTIALS, cluster_of, print_problems
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, Option, int_arg, list_option, not_empty, options
from cinderbank.cli.drill.old_drills import tidy_up_drills
from cinderbank.cli.drill.report import EXCLUDED, PLANNED, is_success, label_of, print_report, problem_of, to_row
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.outages import run_through_outages
from cinderbank.cli.output.formats import Row, say
from cinderbank.cli.progress import ProgressDisplay
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.drill.continuation import find_unreported, outdated_drills, remove_marks
from cinderbank.client.drill.runner import Attempt, DrillRunner
from cinderbank.client.drill.targets import DrillRequest, TargetFinder
from cinderbank.errors import CinderbankError
from cinderbank.kube.drill_records import DrillResult
from cinderbank.kube.objects import Raw

_HOW_TO_CONTINUE = (
    "The drills that have begun continue in the cluster. Repeat this command for the rest and the report."
)


@dataclass(frozen=True, kw_only=True)
class DrillOptions(FollowOptions):
    volumes: list[str]
    pvc: list[str]
    all_namespaces: bool
    exclude: list[str]
    bank: str | None
    parallel: int
    volume_type: str | None
    availability_zone: str | None
    credentials: Raw | None


@options(
    DrillOptions,
    Option("volumes", nargs="*", metavar="VOLUME", help="name or ID of a volume, or the name of its PVC"),
    list_option("--pvc", "test this PVC, given as NAME or NAMESPACE/NAME"),
    Option("-A", "--all-namespaces", action="store_true", help="test the PVCs and volumes of all namespaces"),
    list_option("--exclude", "report the PVCs and volumes with this ID, name or pattern as excluded"),
    Option("--parallel", type=int_arg(1, 100), default=2, metavar="N", help="drills that run at a time (default: 2)"),
    Option(
        "--volume-type",
        type=not_empty,
        metavar="TYPE",
        help="type of the temporary volumes (default: that of the policy's drills, or of the backed-up volume)",
    ),
    Option(
        "--availability-zone",
        type=not_empty,
        metavar="ZONE",
        help="zone of the temporary volumes (default: that of the policy's drills, or of the backed-up volume)",
    ),
    TIMEOUT,
    CONFIRMATION,
    Option("--bank", type=not_empty, metavar="NAME", help="test the newest backups in this BackupBank, such as a copy"),
    CREDENTIALS,
    *CLUSTER,
    OUTPUT,
)
def drill(arguments: DrillOptions) -> int:
    """Test the restore of the newest backups now, and print a report.

    Each backup is restored into a temporary volume, which is compared with the
    backup and deleted. Without names, the command tests the whole namespace. It
    exits with 0 only if everything that is not excluded has passed. If it is
    interrupted, repeat it to continue. See docs/verification.md.

    Examples:
      cinderbank drill --pvc data
      cinderbank drill -n shop
      cinderbank drill -A -o json
    """
    cluster = cluster_of(arguments)
    return run_through_outages([cluster], arguments, lambda: _drill(cluster, arguments))


def _drill(cluster: Cluster, arguments: DrillOptions) -> int:
    request = DrillRequest(**{each.name: getattr(arguments, each.name) for each in fields(DrillRequest)})
    finder = TargetFinder(cluster, request)
    targets, gaps = finder.find()
    unreported = [] if arguments.dry_run else _drills_to_continue(cluster, request)
    runner = DrillRunner(
        cluster.api, targets, unreported, mark=request.digest, max_running=arguments.parallel, finder=finder
    )
    if not arguments.dry_run:
        kube_context.announce()
        _run(cluster, runner, arguments)
    rows = [to_row(each, is_dry_run=arguments.dry_run) for each in runner.attempts]
    print_report(rows, gaps, request.describe(cluster.namespace), arguments.output)
    _advise(runner.attempts, rows)
    if not arguments.dry_run:
        if not runner.is_done:
            say(_HOW_TO_CONTINUE)
            return TRY_AGAIN
        _tidy_up(cluster, request, runner.attempts)
    return OK if is_success(rows, gaps) else FAILED


def _drills_to_continue(cluster: Cluster, request: DrillRequest) -> list[VolumeRestore]:
    unreported = find_unreported(cluster, request.digest, everywhere=request.all_namespaces)
    outdated = outdated_drills(unreported, datetime.now(UTC))
    remove_marks(cluster, outdated)  # or they would look recent beside the drills of this command
    return [each for each in unreported if each not in outdated]


def _run(cluster: Cluster, runner: DrillRunner, arguments: DrillOptions) -> None:
    """Run the drills until all are done, or the command has waited enough."""
    if continued := sum(each.is_continued for each in runner.attempts):
        say(f"Continuing an interrupted command, which has begun {continued} of the drills.")
    progress = ProgressDisplay()
    began = time.monotonic()
    changed_at = began
    running: list[Raw] = []
    try:
        while True:
            runner.advance()
            if runner.running != running:
                running = runner.running
                changed_at = time.monotonic()
                _show_progress(progress, runner.attempts)
            if runner.is_done or has_waited_enough(running, arguments, began, changed_at):
                return
            cluster.pause()
    except KeyboardInterrupt, CinderbankError:
        say(_HOW_TO_CONTINUE)
        raise


def _show_progress(progress: ProgressDisplay, attempts: Sequence[Attempt]) -> None:
    if drills := [each.drill for each in attempts if each.drill]:
        progress.show(drills, to_come=sum(not (each.drill or each.is_done) for each in attempts))


def _advise(attempts: Sequence[Attempt], rows: Sequence[Row]) -> None:
    problems = []
    for attempt, row in zip(attempts, rows, strict=True):
        if attempt.is_done and row["result"] not in (DrillResult.PASSED, PLANNED, EXCLUDED):
            problems.append((label_of(row), problem_of(attempt)))
        cleaned_up = VolumeRestore(attempt.drill).condition("CleanedUp")
        if attempt.drill and cleaned_up.reason == "CleanUpFailing":
            say(f"Warning: {title(attempt.drill)} in {row['namespace']} cannot clean up yet: {cleaned_up.message}")
    print_problems("Name:", problems, sys.stderr)


def _tidy_up(cluster: Cluster, request: DrillRequest, attempts: Sequence[Attempt]) -> None:
    """Let the next command test again, and delete old drills. A failure does not change the reported result."""
    try:
        remove_marks(cluster, find_unreported(cluster, request.digest, everywhere=request.all_namespaces))
    except CinderbankError as error:
        say(f"Warning: a repeat of this command within a day may report these drills again: {error.message}.")
    for namespace in sorted({each.target.drill_namespace for each in attempts if each.drill}):
        tidy_up_drills(Cluster(cluster.api, namespace))
