"""Released functions that today's code no longer calls."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from contextlib import suppress

from cinderbank.cli.backends.select import request_of
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.restore.confirm import review_plan, show_restore_plan
from cinderbank.cli.restore.in_place import run_plan
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.plan_rollback_and_undo import NamespaceState, RollbackProposal, plan_replacement
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.plan_volumes import plan_from_dry_runs
from cinderbank.client.restore.requests import RollbackRequest, require_one_volume
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.kube.objects import Raw


def agreed(
    specs: dict[str, Raw], planner: Callable[[dict[str, Raw]], list[PlannedRestore]], arguments: argparse.Namespace
) -> tuple[list[PlannedRestore], int]:
    """Show the plan and ask for confirmation. Return the restores to start, and the exit code if all succeed."""
    require_one_volume(specs, request_of(UserRestoreRequest, arguments))
    plan = plan_from_dry_runs(planner(specs), allow_partial=vars(arguments).get("all", False))
    if (code := review_plan(plan, arguments)) is not None:
        return [], code
    return [each for each in plan.dry_runs if not each.problem], FAILED if plan.problems else OK


def show_plan(plans: Sequence[PlannedRestore], arguments: argparse.Namespace) -> None:
    show_restore_plan(plan_from_dry_runs(plans), arguments)


class _NothingToDo(Exception):
    pass


def swap(
    cluster: Cluster, arguments: argparse.Namespace, propose: Callable[[NamespaceState], RollbackProposal | None]
) -> int:
    """Run a rollback and return the exit code. `propose` returns None after printing that there is nothing to do."""

    def proposal(now: NamespaceState) -> RollbackProposal:
        if (found := propose(now)) is None:
            raise _NothingToDo
        return found

    request = request_of(RollbackRequest, arguments)
    with suppress(_NothingToDo):
        return run_plan(cluster, arguments, lambda: plan_replacement(cluster, request, proposal))
    return OK
