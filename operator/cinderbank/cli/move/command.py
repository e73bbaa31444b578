"""The command `cinderbank move`."""

import argparse
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace

from cinderbank.cli.backends.in_cluster import FIRST_STATUS_TIMEOUT_SECONDS, IDLE_TIMEOUT_SECONDS
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE, TIMEOUT, WAIT, request_of
from cinderbank.cli.cluster import print_labeled, problem_lines
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, Option, list_option, options, pair_option
from cinderbank.cli.exit_codes import FAILED, INTERRUPTED, OK, TRY_AGAIN
from cinderbank.cli.move import report
from cinderbank.cli.move.options import MoveOptions
from cinderbank.cli.outages import run_through_outages
from cinderbank.cli.output.formats import say
from cinderbank.cli.progress import ProgressDisplay
from cinderbank.cli.restore.confirm import confirm
from cinderbank.cli.restore.shared_options import MAPPING_OPTIONS
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.cluster import Cluster
from cinderbank.client.move.granting import grant_target
from cinderbank.client.move.marks import unmark
from cinderbank.client.move.plan import MovePlan, plan_move
from cinderbank.client.move.procedure import SOURCE_CHANGED, NamespaceMove, Steps, advance
from cinderbank.client.move.projects import Projects
from cinderbank.client.move.request import MoveRequest
from cinderbank.client.move.site_watch import SiteWatch
from cinderbank.client.pvc.all_namespaces import BANKS_TIMEOUT_SECONDS, prepare_namespaces, problem_of
from cinderbank.client.restore.losses import lost_properties
from cinderbank.errors import CinderbankError, InvalidSpec, format_count
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.objects import Raw

POLL_SECONDS = 2.0
_SETTABLE_FIELDS = ("transport", "timeouts", "retryLimit")


@options(
    MoveOptions,
    Option("--from", dest="from_", required=True, metavar="CONTEXT", help="kubeconfig context of the source"),
    Option("--to", required=True, metavar="CONTEXT", help="kubeconfig context of the target"),
    [
        Option("-n", "--namespace", help="the namespace to move (default: the namespace of the source's context)"),
        Option("-A", "--all-namespaces", action="store_true", help="move every namespace that has PVCs at the source"),
    ],
    list_option("--exclude-namespace", "with --all-namespaces: do not move this namespace"),
    list_option("--exclude-pvc", "do not move the PVCs with this name or pattern", "[NAMESPACE/]NAME"),
    list_option(
        "--force-pvc",
        "replace the target's volumes of the PVCs with this name or pattern, although they may have newer data",
        "[NAMESPACE/]NAME",
    ),
    *(each for each in MAPPING_OPTIONS if each.attribute != "map_namespace"),
    Option(
        "--standby", choices=("auto", "never"), help="auto takes standby volumes (default), never leaves them alone"
    ),
    Option("--no-delta", action="store_true", help="download all data instead of cloning the target's old volumes"),
    ALLOW_INCOMPLETE,
    pair_option("--set", "FIELD=VALUE", "set transport, timeouts or retryLimit of the restores"),
    Option("--bank", metavar="NAME", help="name of the BackupBank at the source (default: the only one, or main)"),
    CONFIRMATION,
    Option(*WAIT.names, action="store_true", help=argparse.SUPPRESS),  # a move always waits
    TIMEOUT,
    *(each for each in CLUSTER if each.attribute == "kubeconfig"),
    OUTPUT,
)
def move(arguments: MoveOptions) -> int:
    """Move the PVCs of namespaces to another site: a failback or a planned move.

    Stop the applications at both sites first, and start them at the target
    afterwards. The command suspends the source's scheduled backups, backs up all
    PVCs, restores those backups at the target, and resumes the backups there. It
    keeps every old volume. If it is interrupted, run it again to continue.
    --dry-run works while the applications run. See docs/failback.md.

    Examples:
      cinderbank move --from site-b --to site-a -n shop --dry-run
      cinderbank move --from site-b --to site-a --all-namespaces
    """
    request = _read_request(arguments)
    source = _connect(arguments, arguments.from_)
    target = Cluster(_connect(arguments, arguments.to).api, source.namespace)
    if source.api.kubeconfig_warning:
        say(f"Warning: {source.api.kubeconfig_warning}")
    return run_through_outages([source, target], arguments, lambda: _plan_and_move(source, target, request, arguments))


def _plan_and_move(source: Cluster, target: Cluster, request: MoveRequest, arguments: MoveOptions) -> int:
    say(f"Reading both sites. The operator of {arguments.to} plans the restores.")
    with ExitStack() as connections:
        plan = plan_move(source, target, request, Projects(connections))
        report.print_move_plan(plan, source, target, arguments)
        if arguments.dry_run:
            return FAILED if plan.problems else OK
        if plan.problems:
            return _refuse(plan, arguments)
        if plan.namespaces and not confirm(_question(plan, arguments), arguments):
            say("Nothing was changed.")
            return FAILED
        _prepare_new_namespaces(plan, target)
        if not plan.problems:
            _grant_namespaces(plan)
        if plan.problems:
            report.print_problems(plan.problems)
            return _refuse(plan, arguments)
        return _carry_out(plan, arguments)


def _read_request(arguments: MoveOptions) -> MoveRequest:
    if not (arguments.from_ and arguments.to) or arguments.namespace == "":
        raise InvalidSpec(
            "--from, --to and --namespace must not be empty; `kubectl config get-contexts` lists the contexts"
        )
    if arguments.from_ == arguments.to:
        raise InvalidSpec(f"--from and --to are both {arguments.to}; name the contexts of two clusters")
    if arguments.exclude_namespace and not arguments.all_namespaces:
        raise InvalidSpec("--exclude-namespace needs --all-namespaces")
    for field, _ in arguments.set:
        if field.removeprefix("spec.").partition(".")[0] not in _SETTABLE_FIELDS:
            raise InvalidSpec(f"--set {field}: a move can set only {', '.join(_SETTABLE_FIELDS)}")
    return replace(request_of(MoveRequest, arguments), given_options=arguments.given_options)


def _connect(arguments: MoveOptions, context: str) -> Cluster:
    api, namespace = connect_as_user(arguments.kubeconfig, context)
    return Cluster(api, arguments.namespace or namespace)


def _question(plan: MovePlan, arguments: MoveOptions) -> str:
    pvcs = format_count(sum(len(each.pvcs) for each in plan.namespaces), "PVC")
    return f"Move {pvcs} from {arguments.from_} to {arguments.to}? The old volumes are retained."


def _prepare_new_namespaces(plan: MovePlan, target: Cluster) -> None:
    by_parent: dict[str, list[str]] = {}
    for each in plan.namespaces:
        if not each.target.bank.exists:
            by_parent.setdefault(each.target.bank.name, []).append(each.namespace)
    for parent, namespaces in by_parent.items():
        say("Waiting for the BackupBanks of the new namespaces.")
        problems = prepare_namespaces(target, parent, namespaces, time.monotonic() + BANKS_TIMEOUT_SECONDS)
        plan.problems |= {f"namespace {name}": problem for name, problem in problems.items()}


def _grant_namespaces(plan: MovePlan) -> None:
    for each in plan.namespaces:
        try:
            if grant_target(each):
                say(f"Namespace {each.namespace} at {each.target.site} is granted the backups that the source sees.")
        except CinderbankError as error:
            plan.problems[f"namespace {each.namespace}"] = problem_of(error)


def _refuse(plan: MovePlan, arguments: MoveOptions) -> int:
    """Start nothing. End the interrupted moves whose final runs are outdated, so that their sources get backups."""
    watches = _watch_sites(plan)
    outdated = [NamespaceMove(each, *watches) for each in plan.namespaces if each.is_outdated]
    problem = explain_reason(SOURCE_CHANGED, "the source's volumes were used after an earlier move was interrupted")
    _follow(outdated, [each.give_up(problem) for each in outdated], watches, arguments.timeout)
    report.print_refusal(plan, outdated, arguments)
    return FAILED


def _carry_out(plan: MovePlan, arguments: MoveOptions) -> int:
    for each in plan.completed:
        unmark(each)  # the earlier command may have been killed just before that step
    watches = _watch_sites(plan)
    moves = [NamespaceMove(each, *watches) for each in plan.namespaces]
    if moves:
        say("The final backups begin when Cinder has detached the source's volumes.")
    code = _follow(moves, [each.run() for each in moves], watches, arguments.timeout)
    if code == OK:  # one namespace may have ended hours before the last
        code = _follow([], [each.check_again() for each in moves if each.is_completed], watches, None)
    losses: dict[str, ObjectProblem] = {}
    for namespace_move in moves:
        # What the final backup has left out is missing at the target, too.
        runs = [*namespace_move.backups.values(), *namespace_move.objects]
        losses |= lost_properties(runs, is_accepted=arguments.allow_incomplete)
    report.print_results(plan, moves, losses, arguments)
    return code or (FAILED if losses or any(each.problem for each in moves) else OK)


def _watch_sites(plan: MovePlan) -> list[SiteWatch]:
    """Return the watches of the source and the target."""
    if not plan.namespaces:
        return []
    first = plan.namespaces[0]
    return [SiteWatch(side.cluster, everywhere=len(plan.namespaces) > 1) for side in (first.source, first.target)]


def _follow(
    moves: Sequence[NamespaceMove],
    steps: list[Steps[None]],
    watches: Sequence[SiteWatch],
    timeout_seconds: float | None,
) -> int:
    """Run the steps and show the progress. Return OK if they have ended, whatever their results are."""
    display = ProgressDisplay()
    changed_at = time.monotonic()
    deadline = changed_at + (timeout_seconds or 0)
    shown: list[Raw] = []
    try:
        while True:
            if all(each.is_due() for each in watches):
                for watch in watches:
                    watch.begin_round()
                steps = advance(steps)
            objects: list[Raw] = []
            for each in moves:
                objects += each.objects
            if objects and objects != shown:
                display.show(objects)
                shown = objects
                changed_at = time.monotonic()
            if not steps:
                return OK
            for watch in watches:
                watch.reported_outages.endure()
            is_seen = all(raw.get("status", {}).get("observedGeneration") for raw in objects)
            idle_until = changed_at + (IDLE_TIMEOUT_SECONDS if is_seen else FIRST_STATUS_TIMEOUT_SECONDS)
            if _has_waited_enough(moves, deadline if timeout_seconds else None, idle_until):
                return TRY_AGAIN
            time.sleep(POLL_SECONDS)
    except KeyboardInterrupt:
        say("")
        return INTERRUPTED
    except CinderbankError as error:
        print_labeled(problem_lines(problem_of(error)), sys.stderr)
        return TRY_AGAIN


def _has_waited_enough(moves: Sequence[NamespaceMove], deadline: float | None, idle_until: float) -> bool:
    if deadline is not None:
        return time.monotonic() > deadline
    return any(each.plan.source.cluster.outages.is_past(idle_until) for each in moves)
