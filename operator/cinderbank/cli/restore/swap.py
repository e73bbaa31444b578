"""Confirms a rollback or its undo, follows its progress, and prints the result."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout, suppress
from functools import partial

from cinderbank.cli.backends.in_cluster import InCluster, follow, watch
from cinderbank.cli.backends.restarted_pods import wait_for_pods
from cinderbank.cli.backends.select import request_of
from cinderbank.cli.cluster import command, print_labeled
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.cli.restore.confirm import remind, review, show_sheet
from cinderbank.client.advice import is_ready, is_stalled
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.plan_rollback_and_undo import plan_rollback, plan_undo
from cinderbank.client.pvc.swaps import REPORTED_ANNOTATION, ClaimRestore, Swap
from cinderbank.client.restore.plan import Earlier, PlanTable, RestorePlan, start_plan
from cinderbank.client.restore.requests import RollbackRequest, UndoRequest
from cinderbank.errors import CinderbankError, format_names
from cinderbank.kube.objects import Raw

_CONTINUED = {
    Earlier.RUNNING: "has already started this rollback, and it is in progress",
    Earlier.COMPLETED: "started this rollback, and the operator has completed it, so it is not repeated",
}


def replace(backend: InCluster, arguments: argparse.Namespace) -> int:
    return run_swap(backend.cluster, arguments, partial(plan_rollback, backend, request_of(RollbackRequest, arguments)))


def undo(backend: InCluster, arguments: argparse.Namespace) -> int:
    return run_swap(backend.cluster, arguments, partial(plan_undo, backend, request_of(UndoRequest, arguments)))


def run_swap(cluster: Cluster, arguments: argparse.Namespace, planner: Callable[[], RestorePlan]) -> int:
    """Plan and run a rollback or undo, or resume that of an earlier command. Return the exit code."""
    while (plan := planner()).earlier:
        earlier = Swap([*map(ClaimRestore, plan.existing.values())])
        if plan.earlier is Earlier.UNDONE:
            _say_that_it_is_undone(arguments, earlier.members)
            return OK
        if plan.earlier in _CONTINUED:
            return _continue(cluster, arguments, earlier, _CONTINUED[plan.earlier])
        if not _cancel(cluster, arguments, earlier):
            return TRY_AGAIN
    if review(plan, arguments) is not None:
        return OK if arguments.dry_run and plan.objects else FAILED
    try:
        created = list(start_plan(cluster, plan))
    except BaseException:
        say("No volume is replaced until all VolumeRestores of the set exist. Run the same command to continue.")
        raise
    code = _follow(cluster, arguments, created)
    remind(plan)
    return code


def _continue(cluster: Cluster, arguments: argparse.Namespace, earlier: Swap, state: str) -> int:
    text = f"An earlier command {state}: {format_names([each.title for each in earlier.members])}."
    if arguments.dry_run:
        show_sheet(PlanTable("", [], [f"{text} Without --dry-run this command only shows the result."]), arguments)
        return OK
    say(text)
    return _follow(cluster, arguments, [each.raw for each in earlier.members])


def _cancel(cluster: Cluster, arguments: argparse.Namespace, found: Swap) -> bool:
    """Cancel the restores of an earlier rollback and wait for them. Return True if all have ended."""
    say(f"An earlier command has left a set that cannot continue. It is canceled first: {format_names(found.claims)}.")
    for each in found.members:
        if not each.has_ended and not each.is_given_up:
            cluster.api.merge_patch(cluster.path(each.raw), {"spec": {"cancel": True}})
    ended = watch(cluster, [each.raw for each in found.members], arguments, lambda raw: ClaimRestore(raw).has_ended)
    if remaining := [it.title for it in map(ClaimRestore, ended) if not it.has_ended]:
        say(f"The cleanup of {format_names(remaining)} has not finished. Run this command again.")
    return not remaining


def _follow(cluster: Cluster, arguments: argparse.Namespace, restores: list[Raw]) -> int:
    began = time.monotonic()

    def finish(found: Sequence[Raw]) -> int:
        _say_what_is_kept(arguments, [ClaimRestore(raw) for raw in found if is_ready(raw)])
        if all(map(is_ready, found)):
            if code := wait_for_pods(cluster, found, arguments, began):
                return code  # not marked as reported, so a repeated command checks the Pods and does not roll back
            patch = {"metadata": {"annotations": {REPORTED_ANNOTATION: "true"}}}
            with suppress(CinderbankError):  # the next command then only repeats the result
                cluster.api.merge_patch(cluster.path(found[0]), patch)
        elif not any(ClaimRestore(raw).is_given_up for raw in found):
            cancel = command(arguments, "cancel", ClaimRestore(found[0]).title)
            say("The operator replaces the volumes and restarts the Pods as soon as it can, even without this command.")
            say(
                f"Run the same command to see the progress. Until a Pod starts on a new volume, {cancel} reverts the whole set."
            )
        return OK

    def is_blocked(found: Sequence[Raw]) -> bool:
        """Return True if a member needs the user's attention, because all other members wait for it."""
        return any(is_stalled(raw) and not ClaimRestore(raw).is_given_up for raw in found)

    return follow(cluster, restores, arguments, is_stalled, finish, is_blocked)


def _say_what_is_kept(arguments: argparse.Namespace, completed: Sequence[ClaimRestore]) -> None:
    kept = [each for each in completed if each.swap.old_volume]
    if not kept:
        return
    with redirect_stdout(sys.stderr if arguments.output == "json" else sys.stdout):
        print("\nThe previous volumes of the PVCs are retained until you delete them (docs/rollback.md):")
        rows = ({"claim": it.claim, "retained": it.swap.old_volume, "volumeID": it.swap.old_volume_id} for it in kept)
        print_table("claim retained volumeID", rows)
        print_labeled([("To undo:", command(arguments, "rollback", "--undo", kept[0].title))], width=9)


def _say_that_it_is_undone(arguments: argparse.Namespace, undos: Sequence[ClaimRestore]) -> None:
    text = f"This rollback is already undone, so nothing is changed: {format_names([each.claim for each in undos])}."
    if undos[0].undoes:
        text += f" {command(arguments, 'rollback', '--undo', undos[0].title)} reverts the undo."
    if arguments.dry_run:
        show_sheet(PlanTable("", [], [text]), arguments)
        return
    say(text)
    if arguments.output == "json":
        print_json({"items": [each.raw for each in undos]})
