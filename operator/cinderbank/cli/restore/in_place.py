"""Confirms a rollback or its undo, follows its progress, and prints the result."""

import sys
import time
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout, suppress

from cinderbank.cli.backends.in_cluster import follow, watch
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.restarted_pods import wait_for_pods
from cinderbank.cli.cluster import print_labeled, suggest
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.cli.restore.confirm import print_plan, print_reminders, review_plan
from cinderbank.client.advice import is_ready, is_stalled
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.rollback_target import EarlierRollback, RollbackPlan, RollbackState
from cinderbank.client.pvc.rollbacks import REPORTED_ANNOTATION, PvcRestore, RollbackRestores
from cinderbank.client.restore.losses import lost_properties
from cinderbank.client.restore.plan import PlanTable
from cinderbank.client.restore.planner import start_restores
from cinderbank.errors import CinderbankError, format_names
from cinderbank.kube.objects import Raw

_RESUME_TEXTS = {
    RollbackState.RUNNING: "has already started this rollback, and it is in progress",
    RollbackState.COMPLETED: "started this rollback, and the operator has completed it, so it is not repeated",
}


def run_plan(cluster: Cluster, arguments: BackendOptions, planner: Callable[[], RollbackPlan | EarlierRollback]) -> int:
    """Run the rollback or undo that `planner` plans, or continue an earlier one. Return the exit code."""
    while isinstance(plan := planner(), EarlierRollback):
        earlier = plan.restores
        if plan.state is RollbackState.UNDONE:
            _print_already_undone(arguments, earlier.members)
            return OK
        if plan.state in _RESUME_TEXTS:
            return _resume(cluster, arguments, earlier, _RESUME_TEXTS[plan.state])
        if not _cancel_set(cluster, arguments, earlier):
            return TRY_AGAIN
    if review_plan(plan, arguments) is not None:
        return OK if arguments.dry_run and plan.objects and not plan.lacks_data else FAILED
    try:
        created = list(start_restores(cluster, plan.objects.values()))
    except BaseException:
        say("No volume is replaced until all VolumeRestores of the set exist. Run the same command to continue.")
        raise
    code = _follow_rollback(cluster, arguments, created)
    print_reminders(plan)
    return code


def _resume(cluster: Cluster, arguments: BackendOptions, earlier: RollbackRestores, state: str) -> int:
    text = f"An earlier command {state}: {format_names([each.title for each in earlier.members])}."
    if arguments.dry_run:
        print_plan(PlanTable("", [], [f"{text} Without --dry-run this command only shows the result."]), arguments)
        return OK
    say(text)
    return _follow_rollback(cluster, arguments, [each.raw for each in earlier.members])


def _cancel_set(cluster: Cluster, arguments: BackendOptions, found: RollbackRestores) -> bool:
    say(f"An earlier command has left a set that cannot continue. It is canceled first: {format_names(found.pvcs)}.")
    for each in found.members:
        if not each.has_ended and not each.is_given_up:
            cluster.api.merge_patch(cluster.path(each.raw), {"spec": {"cancel": True}})
    ended = watch(cluster, [each.raw for each in found.members], arguments, lambda raw: PvcRestore(raw).has_ended)
    if remaining := [it.title for it in map(PvcRestore, ended) if not it.has_ended]:
        say(f"The cleanup of {format_names(remaining)} has not finished. Run this command again.")
    return not remaining


def _follow_rollback(cluster: Cluster, arguments: BackendOptions, restores: list[Raw]) -> int:
    began = time.monotonic()

    def finish(found: Sequence[Raw]) -> int:
        _print_retained_volumes(arguments, [PvcRestore(raw) for raw in found if is_ready(raw)])
        if all(map(is_ready, found)):
            if code := wait_for_pods(cluster, found, arguments, began):
                return code  # not marked as reported, so a repeated command checks the Pods and does not roll back
            if lost_properties(found, is_accepted=arguments.allow_incomplete):
                return FAILED  # likewise, so that a script that retries does not roll back again
            patch = {"metadata": {"annotations": {REPORTED_ANNOTATION: "true"}}}
            with suppress(CinderbankError):  # the next command then only repeats the result
                cluster.api.merge_patch(cluster.path(found[0]), patch)
        elif not any(PvcRestore(raw).is_given_up for raw in found):
            cancel = suggest(arguments, "cancel", PvcRestore(found[0]).title)
            say("The operator replaces the volumes and restarts the Pods as soon as it can, even without this command.")
            say(
                f"Run the same command to see the progress. Until a Pod starts on a new volume, {cancel} reverts the whole set."
            )
        return OK

    def is_blocked(found: Sequence[Raw]) -> bool:
        """Return True if a member needs the user's attention, because all other members wait for it."""
        return any(is_stalled(raw) and not PvcRestore(raw).is_given_up for raw in found)

    return follow(cluster, restores, arguments, is_stalled, finish, is_blocked)


def _print_retained_volumes(arguments: BackendOptions, completed: Sequence[PvcRestore]) -> None:
    kept = [each for each in completed if each.rollback.old_volume]
    if not kept:
        return
    with redirect_stdout(sys.stderr if arguments.output == "json" else sys.stdout):
        who = "an administrator deletes" if completed[0].view.spec.cloud_credentials_ref.cluster_bank else "you delete"
        print(f"\nThe previous volumes of the PVCs are retained until {who} them (docs/rollback.md):")
        rows = (
            {"claim": it.pvc, "retained": it.rollback.old_volume, "volumeID": it.rollback.old_volume_id} for it in kept
        )
        print_table("claim retained volumeID", rows)
        print_labeled([("To undo:", suggest(arguments, "rollback", "--undo", kept[0].title))], width=9)


def _print_already_undone(arguments: BackendOptions, undos: Sequence[PvcRestore]) -> None:
    text = f"This rollback is already undone, so nothing is changed: {format_names([each.pvc for each in undos])}."
    if undos[0].undoes:
        text += f" {suggest(arguments, 'rollback', '--undo', undos[0].title)} reverts the undo."
    if arguments.dry_run:
        print_plan(PlanTable("", [], [text]), arguments)
        return
    say(text)
    if arguments.output == "json":
        print_json({"items": [each.raw for each in undos]})
